/* Keys from STS: for a web identity (EKS service accounts), or for a role that other keys may
 * assume. */
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/words.h"
#include "controlplane/store/s3_credentials_internal.h"
#include "controlplane/store/s3_internal.h"
#include "controlplane/store/s3_xml.h"
#include "maroon/error.h"

#define URL_BYTES 1024

static void on_error_element(void *context, const char *parent, const char *name,
                             const char *text) {
    char *words = context;
    size_t used = strlen(words);
    if (used < 300 && strcmp(parent, "Error") == 0 &&
        (strcmp(name, "Code") == 0 || strcmp(name, "Message") == 0))
        words_format(words + used, 400 - used, "%s%.250s", used ? ": " : "", text);
}

static void on_keys(void *context, const struct http_answer *answer) {
    struct s3_credentials *credentials = context;
    char words[420] = "";
    credentials->call = NULL;
    if (answer->error) {
        s3_credentials_finish(credentials, MRN_ERR_UNAVAILABLE, "STS does not answer: %s",
                              answer->text);
    } else if (answer->status != 200) {
        (void)s3_xml_walk(answer->body, answer->body_bytes, on_error_element, words);
        bool transient = strstr(words, "IDPCommunicationError") || strstr(words, "Throttl");
        s3_credentials_finish(
            credentials,
            transient ? MRN_ERR_UNAVAILABLE : s3_credentials_status_error(answer->status),
            "STS gives no keys for role %s: HTTP %ld %s", credentials->role, answer->status, words);
    } else if (s3_credentials_read_sts(answer->body, answer->body_bytes, &credentials->fetched)) {
        s3_credentials_finish(credentials, MRN_ERR_DENIED, "STS gave no valid keys");
    } else {
        s3_credentials_finish(credentials, 0, "%s", "");
    }
}

static void find_url(const char *region, char ret_url[URL_BYTES]) {
    const char *variable = s3_endpoint_variable("AWS_ENDPOINT_URL_STS");
    if (variable)
        snprintf(ret_url, URL_BYTES, "%s", getenv(variable));
    else
        snprintf(ret_url, URL_BYTES, "https://sts.%s.amazonaws.com%s/", region,
                 strncmp(region, "cn-", 3) == 0 ? ".cn" : "");
}

/* token NULL: AssumeRole. */
static void write_form(const struct s3_role *role, const char *token, struct buffer *form) {
    const struct {
        const char *name, *value;
    } fields[] = {{"Action", token ? "AssumeRoleWithWebIdentity" : "AssumeRole"},
                  {"Version", "2011-06-15"},
                  {"RoleArn", role->arn},
                  {"RoleSessionName", *role->session_name ? role->session_name : "maroon"},
                  {"DurationSeconds", role->duration_s},
                  {token ? "WebIdentityToken" : "ExternalId", token ? token : role->external_id}};
    for (size_t i = 0; i < sizeof fields / sizeof *fields; i++) {
        if (!*fields[i].value)
            continue;
        buffer_printf(form, "%s%s=", i ? "&" : "", fields[i].name);
        s3_escape(form, fields[i].value, strlen(fields[i].value));
    }
}

/* token NULL: the request is signed with the keys in `fetched`. */
static void ask(struct s3_credentials *credentials, const struct s3_role *role, const char *token) {
    const struct s3_keys *keys = &credentials->fetched;
    const struct http_aws_keys aws_keys = {"sts", credentials->region, keys->access_key,
                                           keys->secret_key, keys->token};
    struct buffer form = {0};
    char url[URL_BYTES];
    write_form(role, token, &form);
    find_url(credentials->region, url);
    snprintf(credentials->role, sizeof credentials->role, "%.159s", role->arn);
    struct http_options options = {
        .url = url,
        .body = buffer_text(&form),
        .body_bytes = form.length_bytes,
        .headers = {"Content-Type: application/x-www-form-urlencoded"},
        .aws_keys = token ? NULL : &aws_keys,
        .timeout_ms = S3_CREDENTIALS_TIMEOUT_MS,
        .answer_max_bytes = S3_CREDENTIALS_ANSWER_MAX_BYTES,
        .tls = &(struct http_tls){.ca_file = credentials->ca_file},
        .done = on_keys,
        .context = credentials,
    };
    if (form.failed || http_client_call(credentials->http, &options, &credentials->call))
        s3_credentials_finish(credentials, MRN_ERR_INVALID, "STS cannot be asked at %.200s", url);
    if (form.bytes)
        sodium_memzero(form.bytes, form.length_bytes);
    buffer_free(&form);
}

void s3_credentials_assume_role(struct s3_credentials *credentials) {
    ask(credentials, &credentials->roles[--credentials->role_count], NULL);
}

void s3_credentials_assume_web_identity(struct s3_credentials *credentials,
                                        const struct s3_role *role, const char *setting,
                                        const char *token_file) {
    char *token = s3_credentials_read_token(credentials, setting, token_file);
    if (!token)
        return;
    ask(credentials, role, token);
    sodium_memzero(token, strlen(token));
    free(token);
}

bool s3_credentials_ask_sts(struct s3_credentials *credentials) {
    const char *file = getenv("AWS_WEB_IDENTITY_TOKEN_FILE"), *arn = getenv("AWS_ROLE_ARN");
    const char *session = getenv("AWS_ROLE_SESSION_NAME");
    struct s3_role role = {0};
    if (!file || !*file || !arn || !*arn)
        return false;
    snprintf(role.arn, sizeof role.arn, "%s", arn);
    snprintf(role.session_name, sizeof role.session_name, "%s", session ? session : "");
    s3_credentials_assume_web_identity(credentials, &role, "AWS_WEB_IDENTITY_TOKEN_FILE", file);
    return true;
}
