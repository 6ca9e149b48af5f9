/* `maroonctl app config`. */
#include <curl/curl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/buffer.h"
#include "ctl/app/app_config_values.h"
#include "ctl/ctl_admin.h"
#include "ctl/ctl_app.h"
#include "ctl/ctl_commands.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_http.h"
#include "ctl/ctl_task.h"
#include "transcode/json_write.h"

#define FIRST_FIELD 4 /* app config set NAME FIELD=VALUE */

static int misused(const struct ctl_options *options, const char *problem) {
    return ctl_command_misused(ctl_command_find(options->words, options->word_count), problem);
}

/* Jansson has one precision for all doubles, which either rounds some or prints 0.1 with 17 digits. */
static void print_json(const json_t *json) {
    char *text = ctl_must(json_dumps(json, JSON_INDENT(2))), *rest = NULL;
    struct buffer out = {0};
    for (char *line = strtok_r(text, "\n", &rest); line; line = strtok_r(NULL, "\n", &rest)) {
        const char *word = strrchr(line, ' '); /* a number is the last word of its line */
        if (word && strpbrk(word, ".e") && !word[strspn(word, " +-.0123456789e,")]) {
            buffer_add(&out, line, (size_t)(word + 1 - line));
            json_write_double(&out, strtod(word, &line));
        }
        buffer_printf(&out, "%s\n", line);
    }

    fputs(buffer_text(&out), stdout);
    buffer_free(&out);
    free(text);
}

static int show(const struct ctl_options *options, const char *path) {
    struct ctl_options current = *options;
    ctl_discovery_prefer_current(&current);
    json_t *response = ctl_task_ask(&current, path, true);
    if (!response)
        return 1;
    print_json(json_object_get(response, "values"));
    json_decref(response);
    return 0;
}

/* Returns what is wrong with the arguments, or NULL. */
static const char *read_fields(const struct ctl_options *options, bool sets, json_t *values) {
    for (uint32_t i = FIRST_FIELD; i < options->word_count; i++) {
        const char *word = options->words[i];
        const size_t name_bytes = strcspn(word, "=");
        if (sets != (word[name_bytes] == '='))
            return sets ? "expected FIELD=VALUE"
                        : "unset takes the names of fields, without values";
        if (json_object_getn(values, word, name_bytes))
            return "a field is given twice";
        if (json_object_setn_new(values, word, name_bytes,
                                 sets ? json_string(word + name_bytes + 1) : json_null()))
            return "an argument is not UTF-8";
    }
    return json_object_size(values) > 0 ? NULL : "name at least one field";
}

struct schema_request {
    char path[600];
    json_t *schema; /* stays NULL if the leader has none */
};

static enum ctl_admin_state fetch_schema(void *context, struct ctl_admin_attempt *attempt) {
    struct schema_request *request = context;
    char *body = NULL;
    const long status =
        ctl_http_wait(attempt->address, "GET", request->path, CTL_STALL_TIMEOUT_MS, &body);
    request->schema = status == 200 && body ? json_loads(body, 0, NULL) : NULL;

    enum ctl_admin_state state = CTL_ADMIN_WAIT;
    if (request->schema || status == 404) {
        state = CTL_ADMIN_DONE;
    } else if (status / 100 == 4) {
        fprintf(stderr, "maroonctl: %s: %s\n", attempt->address, ctl_message(body));
        state = CTL_ADMIN_FAILED;
    }
    free(body);
    return state;
}

/* Without a schema, the leader gets the texts, and explains why it refuses the application's name.
 * `rules` is NULL for unset. */
static bool write_values(const struct ctl_options *options, const char *path,
                         const struct import_rules *rules, json_t *values, struct buffer *out) {
    struct schema_request request = {0};
    snprintf(request.path, sizeof request.path, "/v1/applications/config/schema%s",
             path + strcspn(path, "?"));
    const struct ctl_admin_command fetch = {
        .path = request.path, .check = fetch_schema, .context = &request};
    if (rules && !ctl_admin_run(options, &fetch))
        return false;

    if (!request.schema) {
        char *text = ctl_must(json_dumps(values, JSON_COMPACT));
        buffer_add_text(out, text);
        free(text);
        return true;
    }
    const bool valid = app_config_values_write(request.schema, rules, values, out);
    json_decref(request.schema);
    return valid;
}

static bool send_values(const struct ctl_options *options, const char *path, const char *text) {
    char *escaped = ctl_must(curl_easy_escape(NULL, text, 0));
    const uint64_t nonce = ctl_nonce();
    struct buffer whole = {0};
    buffer_printf(&whole, "%s&nonce=%" PRIu64 "&values=%s", path, nonce, escaped);
    const bool done = ctl_order(options, buffer_text(&whole), nonce) == CTL_DONE;
    if (done)
        printf("the configuration of %s is changed\n", options->words[3]);
    buffer_free(&whole);
    curl_free(escaped);
    return done;
}

static int change(const struct ctl_options *options, const char *path, bool sets) {
    char error[IMPORT_MESSAGE_BYTES];
    struct import_rules rules;
    if (!import_rules_read(options, &rules, error))
        return misused(options, error);
    rules.exponents = true; /* no spreadsheet has written these values */

    json_t *values = ctl_must(json_object());
    struct buffer text = {0};
    const char *problem = read_fields(options, sets, values);
    const bool done = !problem &&
                      write_values(options, path, sets ? &rules : NULL, values, &text) &&
                      send_values(options, path, buffer_text(&text));
    buffer_free(&text);
    json_decref(values);
    return problem ? misused(options, problem) : !done;
}

int ctl_app_config(const struct ctl_options *options) {
    const char *verb = options->words[2];
    char path[512], *name = ctl_must(curl_easy_escape(NULL, options->words[3], 0));
    snprintf(path, sizeof path, "/v1/applications/config?name=%.400s", name);
    curl_free(name);
    if (!strcmp(verb, "set") || !strcmp(verb, "unset"))
        return change(options, path, !strcmp(verb, "set"));
    if (strcmp(verb, "show") != 0)
        return misused(options, "expected show, set or unset");
    return options->word_count == FIRST_FIELD ? show(options, path)
                                              : misused(options, "too many arguments");
}
