/* `maroonctl app config`. The nodes parse the values, because only they have the schema. */
#include <curl/curl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/buffer.h"
#include "ctl/ctl_app.h"
#include "ctl/ctl_commands.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_task.h"

#define FIRST_FIELD 4 /* app config set NAME FIELD=VALUE */

static int misused(const struct ctl_options *options, const char *problem) {
    return ctl_command_misused(ctl_command_find(options->words, options->word_count), problem);
}

/* Prefers the leader, because another node may not have executed the last change yet. */
static int show(const struct ctl_options *options, const char *path) {
    struct ctl_options leader_first = *options;
    struct ctl_listed listed;
    ctl_list(options, &listed);
    if (listed.leader > 0) {
        leader_first.nodes[0] = listed.addresses[listed.leader];
        leader_first.nodes[listed.leader] = options->nodes[0];
    }
    ctl_list_free(&listed);
    json_t *response = ctl_task_ask(&leader_first, path, true);
    if (!response)
        return 1;
    char *text = ctl_must(
        json_dumps(json_object_get(response, "values"), JSON_INDENT(2) | JSON_REAL_PRECISION(15)));
    puts(text);
    free(text);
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

static int change(const struct ctl_options *options, const char *path, bool sets) {
    json_t *values = ctl_must(json_object());
    const char *problem = read_fields(options, sets, values);
    char *text = ctl_must(json_dumps(values, JSON_COMPACT));
    char *escaped = ctl_must(curl_easy_escape(NULL, text, 0));
    const uint64_t nonce = ctl_nonce();
    struct buffer whole = {0};
    buffer_printf(&whole, "%s&nonce=%" PRIu64 "&values=%s", path, nonce, escaped);
    const int status = problem ? misused(options, problem)
                               : ctl_order(options, buffer_text(&whole), nonce) != CTL_DONE;
    if (status == 0)
        printf("the configuration of %s is changed\n", options->words[3]);
    buffer_free(&whole);
    curl_free(escaped);
    free(text);
    json_decref(values);
    return status;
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
