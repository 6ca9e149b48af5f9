#include "ctl/ctl_dry_run.h"

#include <inttypes.h>
#include <string.h>

#include "common/text.h"
#include "ctl/ctl.h"
#include "ctl/ctl_deploy.h"
#include "proto/repairs.h"
#include "proto/tasks.pb-c.h"
#include "proto/wire.h"
#include "runtime/exec/read.h"

#define PRINTED_MAX 50 /* an error that quotes a value can give each call a group of its own */
#define TEXT_BYTES 512
#define SERVICE "maroon.v1.Tasks"

void ctl_dry_run_add(json_t *groups, const struct ctl_dry_run_call *call) {
    char reason[TEXT_BYTES], key[2 * TEXT_BYTES], id[24];
    const bool moves = strcmp(call->verdict, "moves") == 0;
    const bool restarts = strcmp(call->verdict, "possible") == 0;
    if (strcmp(call->verdict, "current") == 0)
        return;

    snprintf(reason, sizeof reason, "%s",
             *call->difference || moves || restarts ? call->difference : call->note);
    snprintf(key, sizeof key, "%s %.200s %" PRIu64 " %s", call->verdict, call->method,
             call->version, text_clean_string(reason));
    snprintf(id, sizeof id, "%" PRIu64, call->id);
    json_t *group = json_object_get(groups, key);
    if (!group) {
        group = ctl_must(json_pack("{s:i, s:s, s:s, s:I, s:s, s:s}", "calls", 0, "outcome",
                                   moves      ? "move"
                                   : restarts ? "restart"
                                              : "skip",
                                   "method", call->method, "version", (json_int_t)call->version,
                                   "first", id, "reason", reason));
        (void)json_object_set_new_nocheck(groups, key, group);
    }
    json_t *count = json_object_get(group, "calls");
    (void)json_integer_set(count, json_integer_value(count) + 1);
}

json_t *ctl_dry_run_list(json_t *groups) {
    json_t *list = ctl_must(json_array()), *group;
    const char *key;
    json_object_foreach(groups, key, group) {
        (void)json_array_append(list, group);
    }
    return list;
}

static Maroon__V1__ListResponse *read_page(struct runtime *runtime,
                                           const Maroon__V1__ListRequest *request) {
    uint8_t bytes[TEXT_BYTES];
    struct runtime_result result;
    if (runtime_read(runtime, wire_name_id(SERVICE, strlen(SERVICE)), wire_name_id("List", 4),
                     bytes, maroon__v1__list_request__pack(request, bytes), &result) != 0 ||
        result.code != MRN_CODE_OK)
        return NULL;
    return maroon__v1__list_response__unpack(NULL, result.length_bytes, result.bytes);
}

json_t *ctl_dry_run_local(struct runtime *runtime, const char *selector) {
    json_t *groups = ctl_must(json_object());
    Maroon__V1__ListRequest request = MAROON__V1__LIST_REQUEST__INIT;
    request.method = (char *)(uintptr_t)selector;
    request.dry_run = true;
    do {
        Maroon__V1__ListResponse *page = read_page(runtime, &request);
        if (!page)
            break;

        for (size_t i = 0; i < page->n_tasks; i++) {
            const Maroon__V1__TaskLine *line = page->tasks[i];
            const struct repair_text text = repair_text_of((uint32_t)line->repair);
            if (text.name)
                ctl_dry_run_add(groups,
                                &(struct ctl_dry_run_call){line->id, line->version, line->method,
                                                           text.name, text.note, line->waits_for});
        }
        request.after = page->after;
        maroon__v1__list_response__free_unpacked(page, NULL);
    } while (request.after != 0);

    json_t *list = ctl_dry_run_list(groups);
    json_decref(groups);
    return list;
}

void ctl_dry_run_print(const json_t *list, FILE *out) {
    for (size_t i = 0; i < json_array_size(list) && i < PRINTED_MAX; i++) {
        const json_t *group = json_array_get(list, i);
        fprintf(out, "%9" PRIu64 "  %-7s  %s of version %" PRIu64, ctl_number(group, "calls"),
                ctl_said(group, "outcome"), ctl_said(group, "method"),
                ctl_number(group, "version"));
        if (*ctl_said(group, "reason"))
            fprintf(out, ", first %s: %s", ctl_said(group, "first"), ctl_said(group, "reason"));
        fputc('\n', out);
    }
    if (json_array_size(list) > PRINTED_MAX)
        fprintf(out, "%9s  and %zu more groups\n", "", json_array_size(list) - PRINTED_MAX);
}
