/* maroonctl task: external calls, and the list of those that are held. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/text.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_http.h"
#include "ctl/ctl_task.h"
#include "transcode/json_read.h"

#define SHOWN 100
#define HOLD_PREFIX "unusable: " /* proto/tasks.proto */
#define NAME_BYTES 320
#define MESSAGE_BYTES 2048
#define REQUEST_SHOWN_BYTES 200

static bool is_set(const json_t *object, const char *name) {
    return json_is_true(json_object_get(object, name));
}

static bool is_marked(const json_t *external) {
    return !strncmp(ctl_said(external, "message"), HOLD_PREFIX, strlen(HOLD_PREFIX));
}

/* Returns false if no node answered. *ret_external is NULL if the call has been answered meanwhile. */
static bool fetch(const struct ctl_options *options, uint64_t id, json_t **ret_external) {
    char path[64];
    snprintf(path, sizeof path, "/v1/tasks/outside?id=%" PRIu64, id);
    for (int i = 0; i < options->node_count; i++) {
        char *body = NULL;
        long status = ctl_http_wait(options->nodes[i], "GET", path, CTL_STALL_TIMEOUT_MS, &body);
        *ret_external = status == 200 ? json_read_plain(body) : NULL;
        free(body);
        if (*ret_external || status == 404)
            return true;
    }
    fprintf(stderr, "maroonctl: no node returned external call %" PRIu64 "; try again\n", id);
    return false;
}

json_t *ctl_task_externals(const struct ctl_options *options, const json_t *call) {
    json_t *externals = json_array(), *external = NULL;
    const json_t *listed;
    size_t place;
    json_array_foreach(json_object_get(call, "outside"), place, listed) {
        if (!fetch(options, ctl_number(listed, "id"), &external)) {
            json_decref(externals);
            return NULL;
        }
        if (external)
            (void)json_array_append_new(externals, external);
    }
    return externals;
}

/* The message may quote the service. Its prefix marks every hold, whatever the reason. */
static const char *message_of(const json_t *external, char ret_text[MESSAGE_BYTES]) {
    const char *message = ctl_said(external, "message");
    snprintf(ret_text, MESSAGE_BYTES, "%s",
             message + (is_marked(external) ? strlen(HOLD_PREFIX) : 0));
    return text_clean_string(ret_text);
}

/* Control characters are escaped. `--json` has all of a long one. */
static const char *request_of(const json_t *external, char ret_text[MESSAGE_BYTES]) {
    char *json = json_dumps(json_object_get(external, "request"), JSON_COMPACT | JSON_ENCODE_ANY);
    if (json)
        snprintf(ret_text, MESSAGE_BYTES, "%.*s%s", REQUEST_SHOWN_BYTES, json,
                 strlen(json) > REQUEST_SHOWN_BYTES ? "..." : "");
    else
        snprintf(ret_text, MESSAGE_BYTES, "(%s bytes)", ctl_text(external, "requestBytes"));
    free(json);
    return text_clean_string(ret_text);
}

/* "transfer.v1.Partner@2/Receive" */
static const char *name_of(const json_t *external, char ret_name[NAME_BYTES]) {
    const bool has_partition = json_object_get(external, "partition") != NULL;
    snprintf(ret_name, NAME_BYTES, "%s%s%s/%s", ctl_said(external, "service"),
             has_partition ? "@" : "", has_partition ? ctl_text(external, "partition") : "",
             ctl_said(external, "method"));
    return ret_name;
}

void ctl_task_external_print(const json_t *external, const char *label) {
    char name[NAME_BYTES], message[MESSAGE_BYTES];
    bool held = is_set(external, "held");
    const char *remedy = ctl_said(external, "remedy");
    const bool has_failed = *ctl_said(external, "message") || ctl_number(external, "unknown");
    printf("%-11s %s, %s", label, name_of(external, name), ctl_said(external, "state"));
    if (*remedy && !has_failed)
        printf(": %s", remedy);
    if (!held && ctl_number(external, "unknown"))
        printf("; attempts with an unknown outcome: %s", ctl_text(external, "unknown"));
    if (!held && *message_of(external, message))
        printf(", the last one: %s", message);
    printf("\n%-11s   key     %s\n", "", ctl_said(external, "key"));
    if (held) {
        printf("%-11s   request %s\n", "", request_of(external, message));
        printf("%-11s   reason  %s\n", "", message_of(external, message));
    }
    if (held || is_set(external, "inDoubt"))
        printf("%-11s   the service may have done the work\n", "");
    if (*remedy && has_failed)
        printf("%-11s   remedy  %s\n", "", remedy);
}

/* ---- task held ---- */

/* Adds a page to `held`, an object by id, because a call may appear on two pages. Returns false if no
 * node answered. */
static bool read_page(const struct ctl_options *options, json_t *held, uint64_t *after) {
    char path[64];
    json_t *external;
    size_t place;
    snprintf(path, sizeof path, "/v1/tasks/held?after=%" PRIu64, *after);
    json_t *page = ctl_task_ask(options, path, true);
    json_t *externals = page ? ctl_task_externals(options, page) : NULL;
    bool answered = externals != NULL;
    json_array_foreach(externals, place, external) {
        if (is_set(external, "held"))
            (void)json_object_set(held, ctl_text(external, "id"), external);
    }
    *after = ctl_number(page, "after");
    json_decref(externals);
    json_decref(page);
    return answered;
}

static void print_table(const json_t *externals) {
    struct ctl_table table = {0};
    const json_t *external;
    size_t place;
    ctl_table_row(&table, 6, "ID", "EXTERNAL CALL", "KEY", "HELD FOR", "REQUEST", "REASON");
    json_array_foreach(externals, place, external) {
        char name[NAME_BYTES], span[CTL_SPAN_BYTES], message[MESSAGE_BYTES], request[MESSAGE_BYTES];
        uint64_t held_us = ctl_number(external, "heldUs");
        uint64_t now_us = ctl_number(external, "logicalTimeUs");
        ctl_table_row(&table, 6, ctl_text(external, "task"), name_of(external, name),
                      ctl_said(external, "key"),
                      held_us ? ctl_task_span(now_us > held_us ? now_us - held_us : 0, span) : "-",
                      request_of(external, request), message_of(external, message));
    }
    ctl_table_print(&table, stdout);
}

json_t *ctl_task_all_held(const struct ctl_options *options, uint64_t max) {
    json_t *held = json_object();
    uint64_t after = 0;
    bool answered;
    do
        answered = read_page(options, held, &after);
    while (answered && after && json_object_size(held) <= max);
    if (answered)
        return held;
    json_decref(held);
    return NULL;
}

int ctl_task_held(const struct ctl_options *options) {
    const uint64_t max = options->count ? options->count : options->json ? UINT64_MAX : SHOWN;
    json_t *held = ctl_task_all_held(options, max), *shown = json_array(), *external;
    const bool answered = held != NULL;
    const char *id;
    json_object_foreach(held, id, external) {
        if (json_array_size(shown) < max)
            (void)json_array_append(shown, external);
    }
    if (answered && options->json) {
        (void)json_dumpf(shown, stdout, JSON_INDENT(2));
        printf("\n");
    } else if (answered) {
        print_table(shown);
    }
    if (answered && json_object_size(held) > max)
        fprintf(options->json ? stderr : stdout, "more calls are held; use --count N\n");
    json_decref(shown);
    json_decref(held);
    return answered ? 0 : 1;
}
