/* maroonctl task repair. It starts with a dry run on a single node, so that a crash in a playback cannot stop the
 * others. */
#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "common/text.h"
#include "controlplane/admin/admin_tasks.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_dry_run.h"
#include "ctl/ctl_task.h"
#include "schema/descriptors.h"
#include "schema/schema.h"
#include "transcode/plan.h"
#include "transcode/transcode.h"

#define NAME_BYTES (2 * SCHEMA_NAME_BYTES)
#define HEX_BYTES (2 * ADMIN_TASKS_RESPONSE_BYTES + 1)

struct repair {
    const struct ctl_options *options;
    struct ctl_options one_node; /* for the dry run */
    bool by_id;
    json_t *first;                     /* of the calls to repair */
    json_t *groups;                    /* ctl_dry_run.h */
    json_t *ids;                       /* of those calls, as strings */
    uint64_t count, restarts, skipped; /* the first includes the second */
    bool has_operator_pause;
    bool needs_target;                        /* a paused call differs */
    char target[NAME_BYTES + HEX_BYTES + 16]; /* "&at=...&request=..." */
};

/* ---- the calls ---- */

/* Returns why the call is skipped, or NULL. */
static const char *obstacle(const struct ctl_options *options, const json_t *call) {
    const char *stage = ctl_said(call, "stage"), *repair = ctl_said(call, "repair");
    if (!*repair)
        return strcmp(stage, "ended") && strcmp(stage, "unknown") ? "run `maroonctl upgrade` first"
                                                                  : "it has ended";
    if (options->at && strcmp(repair, "ending") != 0)
        return strcmp(stage, "paused") ? "--at applies only to paused calls" : NULL;
    if (!strcmp(repair, "possible") || !strcmp(repair, "moves"))
        return NULL;
    return *ctl_said(call, "difference") ? ctl_said(call, "difference")
                                         : ctl_said(call, "repairNote");
}

static bool visit(void *user, const json_t *page, const json_t *call) {
    struct repair *repair = user;
    const char *why = obstacle(repair->options, call), *verdict = ctl_said(call, "repair");
    (void)page;
    if (!repair->by_id && !strcmp(verdict, "current") && why)
        return true;

    ctl_dry_run_add(repair->groups,
                    &(struct ctl_dry_run_call){ctl_number(call, "id"), ctl_number(call, "version"),
                                               ctl_said(call, "method"), why ? "" : verdict,
                                               why ? why : "", ctl_said(call, "difference")});
    repair->has_operator_pause |= !why && !strcmp(ctl_said(call, "stage"), "paused") &&
                                  !*ctl_said(call, "message") &&
                                  !json_is_true(json_object_get(call, "blocked"));
    if (!why)
        (void)json_array_append_new(repair->ids, ctl_must(json_string(ctl_text(call, "id"))));
    if (!why && repair->count++ == 0)
        repair->first = json_deep_copy(call);

    repair->restarts += !why && !strcmp(verdict, "possible");
    repair->skipped += why != NULL;
    repair->needs_target |=
        why && !strcmp(verdict, "differs") && !strcmp(ctl_said(call, "stage"), "paused");
    if (why && !repair->options->dry_run)
        printf("skipped %s %s: %s\n", ctl_text(call, "id"), ctl_said(call, "method"), why);
    return true;
}

static bool visit_id(struct repair *repair, const char *word) {
    char path[96];
    snprintf(path, sizeof path, "/v1/tasks/show?id=%.24s", word);
    json_t *call = ctl_task_ask(&repair->one_node, path, true);
    if (!call)
        return false;

    const uint64_t id = ctl_number(call, "id");
    const bool may_differ =
        ctl_number(call, "historyBytes") > 0 || !strcmp(ctl_said(call, "repair"), "possible");
    const bool plays = !repair->options->at && may_differ;
    snprintf(path, sizeof path, "/v1/tasks?after=%" PRIu64 "&single=1&ended=1&dry_run=1", id - 1);
    json_t *page = plays ? ctl_task_ask(&repair->one_node, path, true) : NULL;
    const json_t *tried = json_array_get(json_object_get(page, "tasks"), 0);
    const bool done = !plays || page;
    if (done)
        (void)visit(repair, NULL, tried ? tried : call);
    json_decref(page);
    json_decref(call);
    return done;
}

static bool visit_calls(struct repair *repair, const char *method, const char *filter) {
    char query[CTL_TASK_PATH_BYTES + 16];
    for (uint32_t i = 2; repair->by_id && i < repair->options->word_count; i++)
        if (!visit_id(repair, repair->options->words[i]))
            return false;

    snprintf(query, sizeof query, "%s%s", filter, repair->options->at ? "" : "&dry_run=1");
    struct ctl_task_walk walk = {
        .query = query, .method = method, .loud = true, .visit = visit, .user = repair};
    return repair->by_id || ctl_task_walk(&repair->one_node, &walk) == CTL_WALKED_ALL;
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
    const uint64_t restarts = repair->restarts;
    if (at)
        snprintf(question, sizeof question,
                 "Drop the variables of %" PRIu64 " call%s and continue with %.200s?",
                 repair->count, repair->count == 1 ? "" : "s", at);
    else
        snprintf(question, sizeof question,
                 "Move %" PRIu64 " call%s to the active version, and restart %" PRIu64 " there?",
                 repair->count - restarts, repair->count - restarts == 1 ? "" : "s", restarts);
    return (repair->by_id && !at) || ctl_agreed(repair->options, question);
}

static bool send(const struct repair *repair, const char *filter, uint64_t *ret_count) {
    char query[CTL_TASK_PATH_BYTES + sizeof repair->target];
    bool done = true;
    for (uint64_t i = 0; done && i < (repair->by_id ? repair->count : 1); i++) {
        if (repair->by_id)
            snprintf(query, sizeof query, "&id=%.24s%s",
                     json_string_value(json_array_get(repair->ids, i)), repair->target);
        else
            snprintf(query, sizeof query, "%s%s", filter, repair->target);
        done = ctl_task_send(repair->options, "repair", query, ret_count);
    }
    return done;
}

static void print_dry_run(const struct repair *repair) {
    const uint64_t restarts = repair->restarts;
    json_t *list = ctl_dry_run_list(repair->groups);
    ctl_dry_run_print(list, stdout);
    json_decref(list);
    printf("dry run: would move %" PRIu64 ", restart %" PRIu64 " and skip %" PRIu64 "\n",
           repair->count - restarts, restarts, repair->skipped);
}

int ctl_task_repair(const struct ctl_options *options) {
    char filter[CTL_TASK_PATH_BYTES] = "";
    const char *word = options->word_count > 2 ? options->words[2] : NULL;
    struct repair repair = {.options = options,
                            .one_node = ctl_task_newest_node(options),
                            .by_id = word && strspn(word, "0123456789") == strlen(word),
                            .groups = ctl_must(json_object()),
                            .ids = ctl_must(json_array())};
    uint64_t repaired = 0;
    bool done = (repair.by_id || ctl_task_filter(options, word, filter)) &&
                visit_calls(&repair, word, filter);
    if (done && options->dry_run)
        print_dry_run(&repair);
    else if (done && repair.count > 0)
        done = (!options->at || read_target(&repair)) && confirm(&repair) &&
               send(&repair, filter, &repaired);
    json_decref(repair.first);
    json_decref(repair.groups);
    json_decref(repair.ids);
    if (options->dry_run)
        return !done;

    if (done || repaired > 0)
        printf("repaired: %" PRIu64 " call%s, skipped: %" PRIu64 "\n", repaired,
               repaired == 1 ? "" : "s",
               repair.skipped + (repair.count > repaired ? repair.count - repaired : 0));
    if (repair.needs_target)
        printf(
            "a paused call that cannot move needs another fix, or a recovery method with --at\n");
    if (repaired > 0 && repair.has_operator_pause)
        printf("calls that an operator paused wait for `maroonctl task resume`\n");
    return !done || (repair.by_id && repaired < options->word_count - 2);
}
