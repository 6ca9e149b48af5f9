#include "sink/feed_client.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/clock.h"
#include "common/config_lines.h"
#include "common/http/http_handle.h"
#include "security/identity.h"
#include "sink/values.h"

#define LINE_MAX_BYTES ((size_t)512 << 20)
#define REFUSAL_MAX_BYTES 65536
#define TOKEN_MAX_BYTES 900
#define CONNECT_TIMEOUT_MS 5000L
#define RECEIVE_BYTES (256L << 10)
#define WAIT_MAX_MS 1000
#define CONFIRM_TIMEOUT_MS 5000L

struct credentials {
    char token[TOKEN_MAX_BYTES + 1];
    struct identity *identity;
};

struct transfer {
    const struct feed_request *request;
    struct http_handle http;
    struct buffer partial; /* an incomplete line */
    uint64_t heard_ms;
    bool stopped;
    char *error;
};

static bool load_credentials(const struct sink_options *options, struct credentials *credentials,
                             char *ret_error) {
    char why[CONFIG_LINES_WHY_BYTES];
    if (options->token_file[0] != '\0' &&
        config_lines_load_token(options->token_file, credentials->token, TOKEN_MAX_BYTES, why) !=
            0) {
        snprintf(ret_error, FEED_ERROR_BYTES, "admin-token-file %.300s: %s", options->token_file,
                 why);
        return false;
    }
    return options->identity_file[0] == '\0' ||
           identity_load(options->identity_file, &credentials->identity, ret_error) == 0;
}

bool feed_check_credentials(const struct sink_options *options, char ret_error[FEED_ERROR_BYTES]) {
    struct credentials credentials = {0};
    bool usable = load_credentials(options, &credentials, ret_error);
    identity_release(credentials.identity);
    return usable;
}

static bool split_lines(struct transfer *transfer, const char *at, const char *end) {
    struct buffer *partial = &transfer->partial;
    for (const char *newline; (newline = memchr(at, '\n', (size_t)(end - at))) != NULL;
         at = newline + 1) {
        size_t length_bytes = (size_t)(newline - at);
        if (partial->length_bytes > 0) {
            buffer_add(partial, at, length_bytes);
            at = partial->text;
            length_bytes = partial->length_bytes;
            partial->length_bytes = 0;
        }
        transfer->stopped =
            !transfer->request->on_line(transfer->request->context, at, length_bytes);
        if (transfer->stopped)
            return false;
    }
    if (partial->length_bytes > LINE_MAX_BYTES) {
        snprintf(transfer->error, FEED_ERROR_BYTES, "a record is longer than %zu bytes",
                 LINE_MAX_BYTES);
        return false;
    }
    buffer_add(partial, at, (size_t)(end - at));
    return true;
}

static size_t on_data(char *bytes, size_t size, size_t count, void *context) {
    struct transfer *transfer = context;
    if (http_handle_status(&transfer->http) != 200)
        return http_handle_collect(bytes, size, count, &transfer->http);
    count *= size;
    bool continues = split_lines(transfer, bytes, bytes + count);
    transfer->heard_ms = clock_now_ms(); /* time spent in PostgreSQL is not silence */
    return continues ? count : 0;
}

/* Runs the transfer to its end, and returns libcurl's result. */
static CURLcode run(struct transfer *transfer, CURLM *multi) {
    const struct feed_request *request = transfer->request;
    transfer->heard_ms = clock_now_ms();
    for (int running = 1;;) {
        if (curl_multi_perform(multi, &running) != CURLM_OK)
            return CURLE_RECV_ERROR;
        if (running == 0)
            break;
        uint64_t wait_ms = WAIT_MAX_MS, silence_ms = clock_now_ms() - transfer->heard_ms;
        if (silence_ms > request->silence_max_ms) {
            snprintf(transfer->error, FEED_ERROR_BYTES, "the reader sent nothing for %" PRIu64 " s",
                     silence_ms / 1000);
            return CURLE_OPERATION_TIMEDOUT;
        }
        transfer->stopped = !request->on_pause(request->context, &wait_ms);
        if (transfer->stopped)
            return CURLE_OK;
        transfer->heard_ms = clock_now_ms() - silence_ms;
        curl_multi_poll(multi, NULL, 0, (int)wait_ms, NULL);
    }
    int queued;
    const CURLMsg *message = curl_multi_info_read(multi, &queued);
    return message != NULL ? message->data.result : CURLE_RECV_ERROR;
}

static void describe_refusal(struct transfer *transfer, long status) {
    json_t *body = json_loads(buffer_text(&transfer->http.body), 0, NULL);
    const char *remedy = "";
    if (status == 401 || status == 403 || status == 426)
        remedy = "; check --admin-token-file, or --identity-file and its role data";
    else if (status == 404)
        remedy = "; --from must name readers, whose default port is 5100";
    snprintf(transfer->error, FEED_ERROR_BYTES, "HTTP %ld: %.400s%s", status,
             member_text(body, "message"), remedy);
    json_decref(body);
}

static CURLcode prepare(struct http_handle *http, const struct credentials *credentials,
                        const char *reader, struct buffer *path) {
    struct buffer url = {0};
    CURLcode code = CURLE_OK;
    buffer_printf(&url, "%s://%s%s", credentials->identity != NULL ? "https" : "http", reader,
                  buffer_text(path));
    curl_easy_setopt(http->easy, CURLOPT_URL, buffer_text(&url));
    buffer_free(&url);
    curl_easy_setopt(http->easy, CURLOPT_CONNECTTIMEOUT_MS, CONNECT_TIMEOUT_MS);
    if (credentials->token[0] != '\0')
        code = http_handle_use_token(http, credentials->token);
    if (code == CURLE_OK && credentials->identity != NULL) {
        const struct identity_facts *facts = identity_facts(credentials->identity);
        struct http_identity tls = {facts->key_pem, facts->chain_pem, facts->ca_pem, reader};
        code = http_handle_use_identity(http, &tls);
    }
    return code;
}

static long perform(struct transfer *transfer, const struct credentials *credentials,
                    CURLM *multi) {
    const struct feed_request *request = transfer->request;
    const struct sink_options *options = request->options;
    CURL *easy = transfer->http.easy;
    struct buffer path = {0};
    buffer_printf(&path, "/v1/changes?after=%s%s%s%s", request->after,
                  options->tables[0] != '\0' ? "&tables=" : "", options->tables,
                  options->once ? "&follow=0" : "");
    CURLcode code = prepare(&transfer->http, credentials, request->reader, &path);
    buffer_free(&path);
    curl_easy_setopt(easy, CURLOPT_BUFFERSIZE, RECEIVE_BYTES);
    curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_data);
    curl_easy_setopt(easy, CURLOPT_WRITEDATA, transfer);
    if (code == CURLE_OK) {
        curl_multi_add_handle(multi, easy);
        code = run(transfer, multi);
        curl_multi_remove_handle(multi, easy);
    }
    long status = http_handle_status(&transfer->http);
    if (status != 0 && status != 200)
        describe_refusal(transfer, status);
    else if (code != CURLE_OK && !transfer->stopped && transfer->error[0] == '\0')
        snprintf(transfer->error, FEED_ERROR_BYTES, "%s%s",
                 http_handle_error(&transfer->http, code),
                 code == CURLE_PEER_FAILED_VERIFICATION
                     ? "; the reader needs a certificate from the same CA, issued with the --host "
                       "that --from uses"
                     : "");
    return status;
}

long feed_read(const struct feed_request *request, char ret_error[FEED_ERROR_BYTES]) {
    struct credentials credentials = {0};
    struct transfer transfer = {.request = request, .error = ret_error};
    CURLM *multi = curl_multi_init();
    long status = 0;
    ret_error[0] = '\0';
    if (http_handle_open(&transfer.http, REFUSAL_MAX_BYTES) != CURLE_OK || multi == NULL)
        snprintf(ret_error, FEED_ERROR_BYTES, "libcurl is out of memory or file descriptors");
    else if (load_credentials(request->options, &credentials, ret_error))
        status = perform(&transfer, &credentials, multi);
    http_handle_close(&transfer.http);
    curl_multi_cleanup(multi);
    identity_release(credentials.identity);
    buffer_free(&transfer.partial);
    return status;
}

long feed_confirm(const struct sink_options *options, const char *reader, const char *cursor,
                  uint64_t table_id, const char *owner, char ret_error[FEED_ERROR_BYTES]) {
    struct credentials credentials = {0};
    struct transfer transfer = {.error = ret_error};
    struct buffer path = {0};
    long status = 0;
    buffer_printf(&path, "/v1/changes/confirm?cursor=%s&id=%" PRIu64 "&owner=%s%s", cursor,
                  table_id, owner, options->take_over ? "&takeOver=1" : "");
    if (http_handle_open(&transfer.http, REFUSAL_MAX_BYTES) != CURLE_OK) {
        snprintf(ret_error, FEED_ERROR_BYTES, "libcurl is out of memory or file descriptors");
    } else if (load_credentials(options, &credentials, ret_error)) {
        curl_easy_setopt(transfer.http.easy, CURLOPT_POSTFIELDS, "");
        curl_easy_setopt(transfer.http.easy, CURLOPT_TIMEOUT_MS, CONFIRM_TIMEOUT_MS);
        CURLcode code = prepare(&transfer.http, &credentials, reader, &path);
        code = code == CURLE_OK ? curl_easy_perform(transfer.http.easy) : code;
        status = code == CURLE_OK ? http_handle_status(&transfer.http) : 0;
        if (status == 0)
            snprintf(ret_error, FEED_ERROR_BYTES, "%s", http_handle_error(&transfer.http, code));
        else if (status != 200 && status != 202)
            describe_refusal(&transfer, status);
    }
    http_handle_close(&transfer.http);
    identity_release(credentials.identity);
    buffer_free(&path);
    return status;
}
