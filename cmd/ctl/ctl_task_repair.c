/* maroonctl task repair. It first reads the selected calls, to list those that the nodes will skip. */
#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "common/text.h"
#include "controlplane/admin/admin_tasks.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_task.h"
#include "schema/descriptors.h"
#include "schema/schema.h"
#include "transcode/plan.h"
#include "transcode/transcode.h"

#define NAME_BYTES (2 * SCHEMA_NAME_BYTES)
#define HEX_BYTES (2 * ADMIN_TASKS_RESPONSE_BYTES + 1)

struct repair {
    const struct ctl_options *options;
    bool by_id;
    json_t *first; /* of the calls to repair */
    uint64_t ids[CTL_WORDS_MAX];
    uint64_t count, skipped;
    bool has_operator_pause;
    char target[NAME_BYTES + HEX_BYTES + 16]; /* "&at=...&request=..." */
};

/* ---- the calls ---- */

/* Returns why the call is skipped, or NULL. */
static const char *obstacle(const struct ctl_options *options, const json_t *call) {
    const char *stage = ctl_said(call, "stage"), *repair = ctl_said(call, "repair");
    if (!*repair)
        return strcmp(stage, "ended") && strcmp(stage, "unknown") ? "repair needs cluster level 9"
                                                                  : "it has ended";
    if (!options->at || !strcmp(repair, "ending"))
        return strcmp(repair, "possible") ? ctl_said(call, "repairNote") : NULL;
    return strcmp(stage, "paused") ? "--at applies only to paused calls" : NULL;
}

static bool visit(void *user, const json_t *page, const json_t *call) {
    struct repair *repair = user;
    const char *why = obstacle(repair->options, call);
    (void)page;
    repair->has_operator_pause |=
        !why && !strcmp(ctl_said(call, "stage"), "paused") && !*ctl_said(call, "message");
    if (!why && repair->by_id)
        repair->ids[repair->count] = ctl_number(call, "id");
    if (!why && repair->count++ == 0)
        repair->first = json_deep_copy(call);
    if (!why || (!repair->by_id && !strcmp(ctl_said(call, "repair"), "current")))
        return true;
    printf("skipped %s %s: %s\n", ctl_text(call, "id"), ctl_said(call, "method"), why);
    repair->skipped++;
    return true;
}

static bool visit_ids(struct repair *repair) {
    for (uint32_t i = 2; i < repair->options->word_count; i++) {
        char path[64];
        snprintf(path, sizeof path, "/v1/tasks/show?id=%.24s", repair->options->words[i]);
        json_t *call = ctl_task_ask(repair->options, path, true);
        if (!call)
            return false;
        (void)visit(repair, NULL, call);
        json_decref(call);
    }
    return true;
}

/* ---- --at and --request ---- */

/* "Shop/Recover" names "shop.v1.Shop/Recover". */
static const struct schema_method *find_method(const struct schema *schema, const char *wanted) {
    for (uint32_t i = 0; schema && i < schema->method_count; i++) {
        char name[NAME_BYTES + 1];
        const struct schema_method *method = &schema->methods[i];
        int length = snprintf(name, sizeof name, ".%s/%s", method->service, method->name);
        int at = length - (int)strlen(wanted);
        if (method->durable && at > 0 && name[at - 1] == '.' && !strcmp(name + at, wanted))
            return method;
    }
    return NULL;
}

static bool encode_request(const struct schema *schema, const struct schema_method *method,
                           const char *json, char ret_hex[HEX_BYTES]) {
    char error[TRANSCODE_TEXT_BYTES] = "out of memory";
    uint8_t *bytes = NULL;
    size_t length_bytes = 0;
    struct plan_owner plans = {.declared = NULL};
    struct descriptors *types = descriptors_of_schema(schema, &plans);
    plans.declared = types;
    const ProtobufCMethodDescriptor *found =
        descriptors_method(types, method->service, method->name, NULL);
    bool done = found && !gateway_transcode_in(found->input, json, strlen(json), &bytes,
                                               &length_bytes, error);
    if (!done)
        fprintf(stderr, "maroonctl: --request is not a request of %s: %s\n", method->name,
                text_clean_string(error));
    else if (length_bytes > ADMIN_TASKS_RESPONSE_BYTES)
        fprintf(
            stderr,
            "maroonctl: --request has %zu bytes as protobuf, and the limit is %d; pass the keys "
            "of rows instead\n",
            length_bytes, ADMIN_TASKS_RESPONSE_BYTES);
    else if (length_bytes > 0)
        (void)sodium_bin2hex(ret_hex, HEX_BYTES, bytes, length_bytes);
    free(bytes);
    plan_owner_end(&plans);
    descriptors_close(types);
    return done && length_bytes <= ADMIN_TASKS_RESPONSE_BYTES;
}

static bool read_target(struct repair *repair) {
    const struct ctl_options *options = repair->options;
    char hex[HEX_BYTES] = "";
    struct schema *schema = ctl_task_active_schema(options, repair->first);
    const struct schema_method *method = find_method(schema, options->at);
    if (!method)
        fprintf(stderr, "maroonctl: --at %.200s: the active version has no such durable method\n",
                options->at);
    bool done =
        method && (!options->request || encode_request(schema, method, options->request, hex));
    if (done)
        snprintf(repair->target, sizeof repair->target, "&at=%s/%s%s%s", method->service,
                 method->name, options->request ? "&request=" : "", hex);
    schema_close(schema);
    return done;
}

/* ---- the command ---- */

static bool confirm(const struct repair *repair) {
    char question[400];
    const char *at = repair->options->at;
    snprintf(question, sizeof question, "%s %" PRIu64 " call%s %s%.200s?",
             at ? "Drop the variables of" : "Restart", repair->count, repair->count == 1 ? "" : "s",
             at ? "and continue with " : "in the active version", at ? at : "");
    return (repair->by_id && !at) || ctl_agreed(repair->options, question);
}

static bool send(const struct repair *repair, const char *filter, uint64_t *ret_count) {
    char query[CTL_TASK_PATH_BYTES + sizeof repair->target];
    bool done = true;
    for (uint64_t i = 0; done && i < (repair->by_id ? repair->count : 1); i++) {
        if (repair->by_id)
            snprintf(query, sizeof query, "&id=%" PRIu64 "%s", repair->ids[i], repair->target);
        else
            snprintf(query, sizeof query, "%s%s", filter, repair->target);
        done = ctl_task_send(repair->options, "repair", query, ret_count);
    }
    return done;
}

int ctl_task_repair(const struct ctl_options *options) {
    char filter[CTL_TASK_PATH_BYTES] = "";
    const char *word = options->word_count > 2 ? options->words[2] : NULL;
    struct repair repair = {.options = options,
                            .by_id = word && strspn(word, "0123456789") == strlen(word)};
    struct ctl_task_walk walk = {
        .query = filter, .method = word, .loud = true, .visit = visit, .user = &repair};
    uint64_t repaired = 0;
    bool done = repair.by_id ? visit_ids(&repair)
                             : ctl_task_filter(options, word, filter) &&
                                   ctl_task_walk(options, &walk) == CTL_WALKED_ALL;
    if (done && repair.count > 0)
        done = (!options->at || read_target(&repair)) && confirm(&repair) &&
               send(&repair, filter, &repaired);
    json_decref(repair.first);
    if (done || repaired > 0)
        printf("repaired: %" PRIu64 " call%s, skipped: %" PRIu64 "\n", repaired,
               repaired == 1 ? "" : "s",
               repair.skipped + (repair.count > repaired ? repair.count - repaired : 0));
    if (repaired > 0 && repair.has_operator_pause)
        printf("calls that an operator paused wait for `maroonctl task resume`\n");
    return !done || (repair.by_id && repaired < options->word_count - 2);
}
