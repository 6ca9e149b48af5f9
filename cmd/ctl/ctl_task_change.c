/* maroonctl task: commands that change durable calls. The leader orders them
 * (controlplane/admin/admin_tasks.h). */
#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/text.h"
#include "controlplane/admin/admin_tasks.h"
#include "ctl/ctl_commands.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_progress.h"
#include "ctl/ctl_task.h"
#include "ctl/ctl_task_resolve.h"
#include "maroon/error.h"
#include "proto/levels.h"
#include "proto/minmax.h"
#include "proto/parts.h"
#include "schema/descriptors.h"
#include "schema/schema.h"
#include "transcode/plan.h"
#include "transcode/transcode.h"

#define QUESTION_BYTES 1024
#define PROGRESS_LABEL "Updating durable calls"
#define RESUME_SETTLE_US 200000

struct changed {
    uint64_t count, after;
};

/* One order, repeated until its outcome is known. */
static bool order(const struct ctl_options *options, const char *change, const char *query,
                  uint64_t after, struct changed *ret_changed) {
    char path[CTL_TASK_PATH_BYTES + 160], *message = NULL;
    uint64_t nonce = ctl_nonce();
    int length = snprintf(path, sizeof path, "/v1/tasks/change?change=%s&nonce=%" PRIu64 "%s",
                          change, nonce, query);
    if (after)
        (void)snprintf(path + length, sizeof path - (size_t)length, "&after=%" PRIu64, after);
    bool done = ctl_order_told(options, path, nonce, &message) == CTL_DONE;
    json_t *told = message ? json_loads(message, 0, NULL) : NULL;
    *ret_changed = (struct changed){ctl_number(told, "count"), ctl_number(told, "after")};
    json_decref(told);
    free(message);
    return done;
}

static bool order_id(const struct ctl_options *options, const char *change, uint64_t id,
                     struct changed *ret_changed) {
    char query[160];
    snprintf(query, sizeof query, "&id=%" PRIu64 "%s%.64s", id, options->key ? "&key=" : "",
             options->key ? options->key : "");
    return order(options, change, query, 0, ret_changed);
}

/* In portions, so that other calls continue meanwhile. */
bool ctl_task_send(const struct ctl_options *options, const char *change, const char *query,
                   uint64_t *count) {
    struct changed changed = {0};
    do {
        if (!order(options, change, query, changed.after, &changed))
            return false;
        *count += changed.count;
        ctl_progress(PROGRESS_LABEL, *count, 0, "changed");
    } while (changed.after);
    return true;
}

/* `task resume --reconciled` does this first, so that the resumed calls hold nothing. */
static bool reconcile(const struct ctl_options *options, const char *query) {
    uint64_t count = 0;
    if (!ctl_task_send(options, "reconcile", query, &count))
        return false;
    printf("reconciled: %" PRIu64 " call%s\n", count, count == 1 ? "" : "s");
    return true;
}

struct marks {
    uint64_t count, without_hold, failed;
};

static bool count_mark(void *user, const json_t *page, const json_t *task) {
    struct marks *marks = user;
    (void)page;
    if (json_is_true(json_object_get(task, "restored"))) {
        marks->count++;
        marks->without_hold += !strstr(ctl_said(task, "waitsFor"), "(held)");
        marks->failed += !strcmp(ctl_said(task, "stage"), "undoing");
    }
    return true;
}

/* Precedes the confirmation. `task held` cannot show the requests that calls have yet to make. */
static bool print_marks(const struct ctl_options *options, const char *method, const char *filter) {
    char query[CTL_TASK_PATH_BYTES + 16];
    struct marks marks = {0};
    snprintf(query, sizeof query, "%s&ended=1", filter);
    struct ctl_task_walk walk = {
        .query = query, .method = method, .loud = true, .visit = count_mark, .user = &marks};
    if (ctl_task_walk(options, &walk) != CTL_WALKED_ALL)
        return false;
    if (marks.count > 0)
        printf("restored calls: %" PRIu64 ", of which %" PRIu64 " wait for no held request yet; "
               "their later writes will be sent unchecked\n",
               marks.count, marks.without_hold);
    if (marks.failed > 0)
        printf("restored calls that have failed: %" PRIu64 "; reverse by hand any work that only "
               "the old cluster has done for them (`maroonctl task list --stage undoing`)\n",
               marks.failed);
    return true;
}

/* The call, with its open external calls in "outside"; NULL: reported on stderr. */
static json_t *fetch_call(const struct ctl_options *options, uint64_t id) {
    char path[64];
    snprintf(path, sizeof path, "/v1/tasks/show?id=%" PRIu64, id);
    json_t *call = ctl_task_ask(options, path, true);
    if (call && !json_object_set_new(call, "outside", ctl_task_externals(options, call)))
        return call;
    json_decref(call);
    return NULL;
}

/* The schema of a version that has the call's service; NULL: there is none. */
static struct schema *fetch_schema(const struct ctl_options *options, const json_t *call,
                                   uint64_t version) {
    char path[CTL_TASK_PATH_BYTES];
    struct schema_error error;
    struct schema *schema = NULL;
    const char *method = ctl_said(call, "method");
    snprintf(path, sizeof path, "/v1/tasks/schema?service=%.*s&version=%" PRIu64,
             (int)strcspn(method, "/"), method, version);
    json_t *answer = ctl_task_ask(options, path, false);
    const char *text = ctl_said(answer, "descriptorSet");
    size_t set_bytes = 0, length = strlen(text);
    uint8_t *set = answer ? malloc(length + 1) : NULL;
    if (set && !sodium_base642bin(set, length, text, length, NULL, &set_bytes, NULL,
                                  sodium_base64_VARIANT_ORIGINAL))
        schema = schema_open(set, set_bytes, &error);
    free(set);
    json_decref(answer);
    return schema;
}

/* Ignoring a flag that narrows the selection would change more than the operator meant. */
static bool has_no_filter(const struct ctl_options *options) {
    if (!options->stage && !options->older)
        return true;
    fprintf(stderr, "maroonctl: --stage and --older cannot be combined with an id\n");
    return false;
}

/* ---- move ---- */

/* Nodes restart a call in its own version if the active one lacks its method. That would run the
 * compensations for nothing, so all calls are checked before any is moved. */
struct move_check {
    const struct ctl_options *options;
    json_t *methods; /* the names that have been checked */
    bool refused;
    uint64_t count;         /* of the calls that wait or are paused */
    uint64_t current_count; /* of those, the calls that run in the active version */
};

/* 0: the application has no active version, or no node answered. */
static uint64_t active_version(const struct ctl_options *options, const char *application) {
    json_t *answer = ctl_task_ask(options, "/v1/applications", true);
    const json_t *entry;
    uint64_t version = 0;
    size_t place;
    json_array_foreach(json_object_get(answer, "applications"), place, entry) {
        if (!strcmp(ctl_said(entry, "name"), application) &&
            !strcmp(ctl_said(entry, "status"), "active"))
            version = ctl_number(entry, "version");
    }
    json_decref(answer);
    return version;
}

struct schema *ctl_task_active_schema(const struct ctl_options *options, const json_t *call) {
    struct schema *own = fetch_schema(options, call, ctl_number(call, "version"));
    if (!own || !ctl_number(call, "version"))
        return own;
    uint64_t version = active_version(options, own->name);
    schema_close(own);
    return version ? fetch_schema(options, call, version) : NULL;
}

static bool has_method(const struct schema *schema, const char *full_name) {
    char name[2 * SCHEMA_NAME_BYTES];
    for (uint32_t i = 0; schema && i < schema->method_count; i++) {
        snprintf(name, sizeof name, "%s/%s", schema->methods[i].service, schema->methods[i].name);
        if (!strcmp(name, full_name))
            return true;
    }
    return false;
}

static bool can_move(const struct ctl_options *options, const json_t *call) {
    struct schema *own = fetch_schema(options, call, ctl_number(call, "version"));
    if (!own)
        return ctl_fail("no node returned the schema of %s; try again", ctl_said(call, "method"));
    uint64_t version = active_version(options, own->name);
    struct schema *active = version ? fetch_schema(options, call, version) : NULL;
    bool found = has_method(active, ctl_said(call, "method"));
    if (!found)
        fprintf(stderr,
                "maroonctl: call %" PRIu64 " cannot be moved, because the active version has no "
                "method %s; let it finish in its own version, or cancel it\n",
                ctl_number(call, "id"), ctl_said(call, "method"));
    schema_close(active);
    schema_close(own);
    return found;
}

/* Version 0 is an application from the configuration, which has no other versions. */
static bool check_move(void *user, const json_t *page, const json_t *call) {
    struct move_check *check = user;
    const char *stage = ctl_said(call, "stage");
    (void)page;
    if (strcmp(stage, "waiting") != 0 && strcmp(stage, "paused") != 0)
        return true;

    check->count++;
    check->current_count += !strcmp(stage, "waiting") &&
                            !strcmp(ctl_said(call, "repair"), "current") &&
                            ctl_number(call, "steps") > 0;
    if (!ctl_number(call, "version") || json_object_get(check->methods, ctl_said(call, "method")))
        return true;
    (void)json_object_set_new(check->methods, ctl_said(call, "method"), json_true());
    check->refused |= !can_move(check->options, call);
    return true;
}

/* Returns whether the calls may be moved, and tells the operator what follows. */
static bool finish_move_check(struct move_check *check) {
    json_decref(check->methods);
    fputs(check->refused ? "maroonctl: nothing was changed\n"
                         : "maroonctl: a moved call runs its compensations, and then restarts from "
                           "the beginning in the active version\n",
          stderr);
    return !check->refused;
}

static bool can_move_ids(const struct ctl_options *options, const uint64_t *ids, uint32_t count) {
    struct move_check check = {.options = options, .methods = ctl_must(json_object())};
    for (uint32_t i = 0; i < count; i++) {
        char path[64];
        snprintf(path, sizeof path, "/v1/tasks/show?id=%" PRIu64, ids[i]);
        json_t *call = ctl_task_ask(options, path, false); /* the order reports an unknown id */
        if (call)
            (void)check_move(&check, NULL, call);
        check.refused |= !call && ctl_http_was_denied();
        json_decref(call);
    }
    return finish_move_check(&check);
}

/* *ret_count: the calls that should move. */
static bool can_move_many(const struct ctl_options *options, const char *method, const char *query,
                          uint64_t *ret_count) {
    struct move_check check = {.options = options, .methods = ctl_must(json_object())};
    struct ctl_task_walk walk = {
        .query = query, .method = method, .loud = true, .visit = check_move, .user = &check};
    if (ctl_task_walk(options, &walk) != CTL_WALKED_ALL)
        check.refused = true;

    *ret_count = check.count - check.current_count;
    if (check.current_count > 0)
        printf("left alone in the active version: %" PRIu64 "\n", check.current_count);
    return finish_move_check(&check);
}

/* ---- by id ---- */

/* Reports the external calls that a retry does not reach. Returns false if there are any. */
static bool retry_reaches(const json_t *call, uint64_t id) {
    const json_t *external;
    size_t place;
    bool reaches = true;
    json_array_foreach(json_object_get(call, "outside"), place, external) {
        bool held = json_is_true(json_object_get(external, "held"));
        if (held && !json_is_true(json_object_get(external, "resolvable")))
            printf("%" PRIu64 ": gateways send %s/%s again only if their "
                   "outside-file releases it\n",
                   id, ctl_said(external, "service"), ctl_said(external, "method"));
        if (held || !ctl_number(external, "gateway"))
            continue;
        printf("%" PRIu64 ": a gateway is already calling %s/%s and schedules its attempts\n", id,
               ctl_said(external, "service"), ctl_said(external, "method"));
        reaches = false;
    }
    return reaches;
}

static bool is_key(const char *text) {
    return text[0] && strlen(text) <= 64 && !text[strspn(text, "0123456789abcdef-")];
}

static int retry_key(const struct ctl_options *options) {
    struct changed changed = {0};
    uint64_t id;
    if (!ctl_task_id(options->words[2], &id) || !has_no_filter(options))
        return 2;
    if (!order_id(options, "retry", id, &changed))
        return 1;
    if (changed.count > 0)
        printf("%" PRIu64 ": done\n", id);
    else
        fprintf(stderr,
                "maroonctl: call %" PRIu64 " has no held external call with the key \"%s\"; "
                "`maroonctl task held` lists them\n",
                id, options->key);
    return changed.count == 0;
}

/* Why a bug or a deployment keeps the call from running, or "". An operator's pause has no reason. */
static const char *blocked_reason(const json_t *call) {
    return strcmp(ctl_said(call, "stage"), "paused") ? "" : ctl_said(call, "message");
}

struct ctl_options ctl_task_newest_node(const struct ctl_options *options) {
    struct ctl_listed listed;
    struct ctl_options one = *options;
    int newest = 0;
    ctl_list(options, &listed);
    for (int i = 1; i < listed.count; i++)
        if (ctl_number(listed.nodes[i], "execSeq") > ctl_number(listed.nodes[newest], "execSeq"))
            newest = i;
    ctl_list_free(&listed);
    one.nodes[0] = listed.addresses[newest];
    one.node_count = 1;
    return one;
}

static json_t *fetch_newest(const struct ctl_options *options, uint64_t id) {
    char path[64];
    const struct ctl_options one = ctl_task_newest_node(options);
    snprintf(path, sizeof path, "/v1/tasks/show?id=%" PRIu64, id);
    return ctl_task_ask(&one, path, false);
}

static bool is_blocked(const struct ctl_options *options, uint64_t id) {
    json_t *call = fetch_newest(options, id);
    bool blocked = *blocked_reason(call);
    json_decref(call);
    return blocked;
}

/* A resumed call repeats its step, which blocks it again unless the cause was fixed. */
static bool report_blocked_again(const struct ctl_options *options, uint64_t id) {
    (void)usleep(RESUME_SETTLE_US);
    json_t *call = fetch_newest(options, id);
    bool blocked = *blocked_reason(call);
    if (blocked)
        printf("%" PRIu64 ": resumed, but blocked again: %s\n", id, blocked_reason(call));
    json_decref(call);
    return blocked;
}

static int change_one(const struct ctl_options *options, const char *change, uint64_t id) {
    struct changed changed;
    bool retries = !strcmp(change, "retry");
    bool was_blocked = !strcmp(change, "resume") && is_blocked(options, id);
    json_t *call = retries ? fetch_call(options, id) : NULL;
    bool done = (call || !retries) && order_id(options, change, id, &changed);
    bool blocked = done && was_blocked && report_blocked_again(options, id);
    if (done && !blocked && retry_reaches(call, id))
        printf(changed.count ? "%" PRIu64 ": done\n" : "%" PRIu64 ": there was nothing to %s\n", id,
               change);
    json_decref(call);
    return done ? 0 : 1;
}

/* The call may have ended, and be forgotten, while calls that it started are still held. */
static int resume_reconciled(const struct ctl_options *options, uint64_t id) {
    char query[64];
    snprintf(query, sizeof query, "&id=%" PRIu64, id);
    if (!reconcile(options, query))
        return 1;
    json_t *call = fetch_newest(options, id);
    bool paused = !strcmp(ctl_said(call, "stage"), "paused");
    json_decref(call);
    return paused ? change_one(options, "resume", id) : 0;
}

static int change_ids(const struct ctl_options *options, const char *change) {
    uint64_t ids[CTL_WORDS_MAX] = {0};
    int status = 0;
    for (uint32_t i = 2; i < options->word_count; i++)
        if (!ctl_task_id(options->words[i], &ids[i]))
            return 2;
    if (!has_no_filter(options))
        return 2;
    if (!strcmp(change, "repair"))
        return ctl_task_repair(options);
    if (!strcmp(change, "move") && !can_move_ids(options, ids + 2, options->word_count - 2))
        return 1;
    for (uint32_t i = 2; i < options->word_count; i++)
        status |= options->reconciled ? resume_reconciled(options, ids[i])
                                      : change_one(options, change, ids[i]);
    return status;
}

/* ---- by filter ---- */

struct batch {
    const struct ctl_options *options;
    const char *change;
    uint64_t count;
};

static bool change_listed(void *user, const json_t *page, const json_t *task) {
    struct batch *batch = user;
    struct changed changed;
    (void)page;
    if (!order_id(batch->options, batch->change, ctl_number(task, "id"), &changed))
        return false;
    batch->count += changed.count;
    ctl_progress(PROGRESS_LABEL, batch->count, 0, "changed");
    return true;
}

/* Returns false, and reports it, if the name selects nothing. With the system tables of level 7, a change
 * matches any prefix of a name: *ret_by_id is set if it would select other calls. */
static bool check_method(const struct ctl_options *options, const char *method, const char *query,
                         bool *ret_by_id) {
    char path[CTL_TASK_PATH_BYTES + 64];
    snprintf(path, sizeof path, "/v1/tasks?after=0%s", query);
    json_t *page = ctl_task_ask(options, path, true);
    const bool is_known = page && ctl_task_knows_method(page, method);
    *ret_by_id = json_is_true(json_object_get(page, "ambiguous"));
    json_decref(page);
    return is_known;
}

/* Returns false if the node does not respond. */
static bool fetch_global_pause(const struct ctl_options *options, bool *ret_is_paused) {
    const struct ctl_options one = ctl_task_newest_node(options);
    json_t *status = ctl_task_ask(&one, "/v1/status", true);
    if (!status)
        return false;
    *ret_is_paused =
        json_is_true(json_object_get(json_object_get(status, "durableCalls"), "paused"));
    json_decref(status);
    return true;
}

static int change_many(const struct ctl_options *options, const char *change, const char *method) {
    char query[CTL_TASK_PATH_BYTES], question[QUESTION_BYTES];
    struct batch batch = {options, change, 0};
    bool by_id = false;
    uint64_t movable_count = 0;
    if (!ctl_task_filter(options, method, query))
        return 2;
    if (!*query && !options->all) {
        fprintf(stderr, "maroonctl: --older %.40s selects every call; use --all for that\n",
                options->older);
        return 2;
    }
    if (method && !check_method(options, method, query, &by_id))
        return 1;
    if (!strcmp(change, "repair"))
        return ctl_task_repair(options);
    if (!strcmp(change, "move") && !can_move_many(options, method, query, &movable_count))
        return 1;
    if (options->reconciled && !print_marks(options, method, query))
        return 1;
    snprintf(question, sizeof question, "%s all durable calls%s%.300s%s%s?", change,
             method ? " of " : "", method ? method : "",
             options->stage || options->older ? " that match" : "",
             options->reconciled ? ", and send the external calls that the restore held"
             : !strcmp(change, "retry")
                 ? ", and send their held calls, which can repeat work that a service has done"
                 : "");
    if (!ctl_agreed(options, question) || (options->reconciled && !reconcile(options, query)))
        return 1;

    /* Reconciling ends the restore's pause of all calls, but not the pause of a single one. */
    bool is_paused = false;
    if (options->reconciled && !*query && !fetch_global_pause(options, &is_paused))
        return 1;
    if (options->reconciled && !is_paused)
        return 0;

    ctl_progress(PROGRESS_LABEL, 0, 0, "changed");
    struct ctl_task_walk walk = {
        .query = query, .method = method, .loud = true, .visit = change_listed, .user = &batch};
    if (by_id ? ctl_task_walk(options, &walk) != CTL_WALKED_ALL
              : !ctl_task_send(options, change, query, &batch.count)) {
        fprintf(stderr, "maroonctl: %" PRIu64 " calls were changed before the failure\n",
                batch.count);
        return 1;
    }
    printf("%s: %" PRIu64 " call%s\n", change, batch.count, batch.count == 1 ? "" : "s");
    if (batch.count < movable_count)
        printf("skipped: %" PRIu64 "; `maroonctl task move ID` gives the reason\n",
               movable_count - batch.count);
    return 0;
}

int ctl_task_change(const struct ctl_options *options) {
    const char *change = options->words[1];
    if (options->reconciled && strcmp(change, "resume") != 0)
        return ctl_command_misused(options->command, "--reconciled applies only to `task resume`");
    if ((options->at && strcmp(change, "repair") != 0) || (options->request && !options->at))
        return ctl_command_misused(
            options->command, "--at applies only to `task repair`, and --request only with --at");
    if (options->dry_run && (strcmp(change, "repair") != 0 || options->at))
        return ctl_command_misused(options->command,
                                   "--dry-run applies only to `task repair` without --at");
    if (options->key &&
        (strcmp(change, "retry") != 0 || options->word_count != 3 || !is_key(options->key)))
        return ctl_command_misused(
            options->command, "--key applies only to `task retry ID`, with a key from `task held`");
    if (options->key)
        return retry_key(options);
    if (options->word_count == 2)
        return options->all || options->stage || options->older
                   ? change_many(options, change, NULL)
                   : ctl_command_misused(
                         options->command,
                         "name the calls, or select them with --all, --stage or --older");
    const char *first = options->words[2];
    if (first[0] && strspn(first, "0123456789") == strlen(first))
        return change_ids(options, change);
    return options->word_count == 3
               ? change_many(options, change, first)
               : ctl_command_misused(options->command, "give either call IDs or one method name");
}

/* ---- skip ---- */

/* The warning is printed with --yes too. Returns true if the operator agreed and the order was done. */
static bool skip_step(const struct ctl_options *options, uint64_t id, uint64_t step,
                      char *warning) {
    char query[128];
    struct changed changed;
    printf("WARNING: %s\n", text_clean_string(warning));
    if (!ctl_agreed(options, "Skip it?"))
        return false;
    snprintf(query, sizeof query, "&id=%" PRIu64 "&step=%" PRIu64, id, step);
    if (!order(options, "skip", query, 0, &changed))
        return false;
    printf("%" PRIu64 ": %s\n", id,
           changed.count ? "skipped" : "the call no longer waits for that");
    return true;
}

static bool skip_external(const struct ctl_options *options, uint64_t id, const json_t *call,
                          const json_t *external) {
    const json_t *undo;
    size_t place;
    json_array_foreach(json_object_get(call, "undo"), place, undo) {
        if (ctl_number(undo, "attachedTo") == ctl_number(external, "id"))
            printf("WARNING: the compensation %s needs the response of %s, and will never run.\n",
                   ctl_said(undo, "method"), ctl_said(external, "method"));
    }

    char warning[QUESTION_BYTES];
    snprintf(warning, sizeof warning,
             "the outcome of %.200s/%.100s is not known (Idempotency-Key %.64s). If you skip it, "
             "%s. Ask the service first%s.",
             ctl_said(external, "service"), ctl_said(external, "method"), ctl_said(external, "key"),
             json_is_true(json_object_get(external, "undoes"))
                 ? "this compensation counts as done although it may not be, and is never retried"
             : !strcmp(ctl_said(call, "stage"), "ended")
                 ? "it is never retried, and nothing waits for it any longer"
                 : "the call will compensate and fail, although the work may be done or still in "
                   "progress",
             json_is_true(json_object_get(external, "resolvable"))
                 ? ", and enter its answer with `maroonctl task resolve`"
                 : "");
    return skip_step(options, id, ctl_number(external, "id"), warning);
}

static bool skip_compensation(const struct ctl_options *options, uint64_t id, const json_t *undo) {
    char warning[QUESTION_BYTES];
    snprintf(warning, sizeof warning,
             "%.200s has failed %s times: %.300s. If you skip it, what it would undo stays as it "
             "is, and the next compensation runs.",
             ctl_said(undo, "method"), ctl_text(undo, "attempts"), ctl_said(undo, "message"));
    return skip_step(options, id, ctl_number(undo, "step"), warning);
}

/* Skips what the call waits for at this moment, and nothing that comes after it. */
int ctl_task_skip(const struct ctl_options *options) {
    const json_t *external;
    uint64_t id;
    size_t place;
    if (!ctl_task_id(options->words[2], &id))
        return 2;
    json_t *call = fetch_call(options, id);
    const json_t *externals = json_object_get(call, "outside");
    const json_t *undo = json_array_get(json_object_get(call, "undo"), 0);
    const bool undoing = !strcmp(ctl_said(call, "stage"), "undoing");
    bool skipped =
        undoing || (!strcmp(ctl_said(call, "stage"), "ended") && json_array_size(externals));
    if (call && !skipped)
        fprintf(stderr,
                "maroonctl: %" PRIu64
                " is %s, so it has no compensation to skip; cancel or resume it first\n",
                id, ctl_said(call, "stage"));
    json_array_foreach(externals, place, external) {
        skipped = skipped && skip_external(options, id, call, external);
    }
    if (undoing && !json_array_size(externals) && ctl_number(undo, "attempts"))
        skipped = skip_compensation(options, id, undo);
    else if (undoing && !json_array_size(externals))
        printf("%" PRIu64 ": no compensation has failed yet\n", id);
    json_decref(call);
    return skipped ? 0 : 1;
}

/* ---- resolve ---- */

/* The outcome to enter for an external call: a response, or the name of an error code. */
struct resolution {
    const char *key, *response, *refused;
    bool is_listed; /* by a restore, perhaps with the schema of another version or with none */
};

struct encoded {
    uint8_t *bytes;
    size_t length_bytes;
};

/* A restore lists a message that no schema describes as a string in base64. */
static bool decode_base64(const char *json, struct encoded *ret_response) {
    const size_t json_bytes = strlen(json);
    if (json_bytes < 2 || json[0] != '"')
        return false;
    ret_response->bytes = ctl_must(malloc(json_bytes));
    return !sodium_base642bin(ret_response->bytes, json_bytes, json + 1, json_bytes - 2, NULL,
                              &ret_response->length_bytes, NULL, sodium_base64_VARIANT_ORIGINAL);
}

/* Converts the response to protobuf, which the caller frees in any case. The nodes check its bounds. False: reported. */
static bool encode_response(const struct ctl_options *options, const json_t *call,
                            const json_t *external, const struct resolution *resolution,
                            struct encoded *ret_response) {
    char error[TRANSCODE_TEXT_BYTES] = "the call's version does not declare this method";
    const char *stage = ctl_said(call, "stage"), *json = resolution->response;
    if (!strcmp(stage, "ended") || !strcmp(stage, "unknown"))
        return true; /* no method reads the response, and the version may be pruned */
    struct schema *schema = fetch_schema(options, call, ctl_number(call, "version"));
    if (!schema)
        return ctl_fail("cannot read the schema of the call's version");

    struct plan_owner plans = {.declared = NULL};
    struct descriptors *types = descriptors_of_schema(schema, &plans);
    plans.declared = types;
    const ProtobufCMethodDescriptor *method = descriptors_method(
        types, ctl_said(external, "service"), ctl_said(external, "method"), NULL);
    const bool is_encoded =
        (method && !(resolution->is_listed ? gateway_transcode_lenient : gateway_transcode_in)(
                       method->output, json, strlen(json), &ret_response->bytes,
                       &ret_response->length_bytes, error)) ||
        (resolution->is_listed && decode_base64(json, ret_response));
    plan_owner_end(&plans);
    descriptors_close(types);
    schema_close(schema);
    return is_encoded || ctl_fail("%s is not a response of %s/%s in version %s: %s",
                                  resolution->is_listed ? "the listed value" : "--response",
                                  ctl_said(external, "service"), ctl_said(external, "method"),
                                  ctl_text(call, "version"), text_clean_string(error));
}

static bool check_length(const struct ctl_options *options, size_t length_bytes) {
    if (length_bytes <= ADMIN_TASKS_RESPONSE_BYTES)
        return true;
    if (length_bytes > PARTS_MESSAGE_BYTES)
        return ctl_fail("the response has %zu bytes as protobuf, and the limit is %" PRIu32,
                        length_bytes, PARTS_MESSAGE_BYTES);

    json_t *status = ctl_task_ask(options, "/v1/status", true);
    const bool is_allowed =
        level_has((uint32_t)ctl_number(status, "level"), FEATURE_LONG_RESOLUTIONS);
    if (status && !is_allowed)
        (void)ctl_fail(
            "the response has %zu bytes as protobuf, and below cluster level 12 the limit is %d; "
            "run `maroonctl upgrade`, or leave out what the method does not read",
            length_bytes, ADMIN_TASKS_RESPONSE_BYTES);
    json_decref(status);
    return is_allowed;
}

static bool order_resolve(const struct ctl_options *options, uint64_t id, const char *key,
                          const char *argument, const char *value) {
    char query[CTL_TASK_PATH_BYTES];
    struct changed changed;
    snprintf(query, sizeof query, "&id=%" PRIu64 "&key=%.64s&%s=%s", id, key, argument, value);
    return order(options, "resolve", query, 0, &changed);
}

static bool send_bytes(const struct ctl_options *options, uint64_t id, const char *key,
                       const void *bytes, size_t length_bytes) {
    char hex[2 * ADMIN_TASKS_RESPONSE_BYTES + 1] = "";
    if (length_bytes > 0)
        (void)sodium_bin2hex(hex, sizeof hex, bytes, length_bytes);
    return order_resolve(options, id, key, "response", hex);
}

static bool send_response(const struct ctl_options *options, uint64_t id, const char *key,
                          struct encoded response) {
    if (response.length_bytes <= ADMIN_TASKS_RESPONSE_BYTES)
        return send_bytes(options, id, key, response.bytes, response.length_bytes);

    struct {
        struct parts_resolution head;
        uint8_t bytes[ADMIN_TASKS_RESPONSE_BYTES - sizeof(struct parts_resolution)];
    } part = {.head = {.total_bytes = (uint32_t)response.length_bytes,
                       .checksum = parts_checksum(response.bytes, response.length_bytes)}};
    bool is_sent = true;
    for (size_t at = 0; is_sent && at < response.length_bytes; at += sizeof part.bytes) {
        const size_t length_bytes = min_of(sizeof part.bytes, response.length_bytes - at);
        part.head.offset_bytes = (uint32_t)at;
        memcpy(part.bytes, response.bytes + at, length_bytes);
        ctl_progress("Sending the response", at, response.length_bytes, "bytes");
        is_sent = send_bytes(options, id, key, &part, sizeof part.head + length_bytes);
    }
    ctl_progress_end();
    return is_sent;
}

static bool is_error_code(const char *name) {
    for (uint32_t code = MRN_CODE_OK + 1; code < MRN_CODE_COUNT; code++)
        if (!strcmp(name, mrn_code_text(code)))
            return true;
    fprintf(stderr, "maroonctl: --refused takes one of these codes:");
    for (uint32_t code = MRN_CODE_OK + 1; code < MRN_CODE_COUNT; code++)
        fprintf(stderr, " %s", mrn_code_text(code));
    fprintf(stderr, "\n");
    return false;
}

static const char *effect_of(const struct resolution *resolution, const json_t *external) {
    if (resolution->response)
        return "did the work";
    return json_is_true(json_object_get(external, "undoes"))
               ? "did not do the work, so the compensation is repeated under a new key"
               : "did not do the work, so the method gets an error and may compensate";
}

static bool resolve_external(const struct ctl_options *options, uint64_t id, const json_t *call,
                             const json_t *external, const struct resolution *resolution) {
    char question[QUESTION_BYTES];
    struct encoded response = {0};
    if (!json_is_true(json_object_get(external, "resolvable")))
        return ctl_fail("the cluster lacks the system tables for task resolve; run `maroonctl "
                        "upgrade`, and check the alarms in `maroonctl status`");

    snprintf(question, sizeof question, "Record that %.200s/%.100s %s?",
             ctl_said(external, "service"), ctl_said(external, "method"),
             effect_of(resolution, external));
    const bool is_resolved =
        (!resolution->response ||
         encode_response(options, call, external, resolution, &response)) &&
        check_length(options, response.length_bytes) &&
        (resolution->is_listed || ctl_agreed(options, question)) &&
        (resolution->response
             ? send_response(options, id, resolution->key, response)
             : order_resolve(options, id, resolution->key, "refused", resolution->refused));
    free(response.bytes);
    if (is_resolved)
        printf("%" PRIu64 ": resolved\n", id);
    return is_resolved;
}

static bool resolve(const struct ctl_options *options, uint64_t id,
                    const struct resolution *resolution) {
    const json_t *external, *found = NULL;
    size_t place;
    json_t *call = fetch_call(options, id);
    json_array_foreach(json_object_get(call, "outside"), place, external) {
        if (!strcmp(ctl_said(external, "key"), resolution->key))
            found = external;
    }
    if (call && !found)
        fprintf(stderr,
                "maroonctl: call %" PRIu64 " has no open external call with the key \"%.100s\"; "
                "`maroonctl task show %" PRIu64 "` lists them\n",
                id, resolution->key, id);
    const bool is_resolved = found && resolve_external(options, id, call, found, resolution);
    json_decref(call);
    return is_resolved;
}

bool ctl_task_resolve_listed(const struct ctl_options *options, uint64_t id, const json_t *write) {
    const bool is_done = !strcmp(ctl_said(write, "outcome"), "done");
    char *response = is_done ? ctl_must(json_dumps(json_object_get(write, "response"),
                                                   JSON_COMPACT | JSON_ENCODE_ANY))
                             : NULL;
    const struct resolution resolution = {ctl_said(write, "key"), response, ctl_said(write, "code"),
                                          true};
    const bool is_resolved =
        (is_done || is_error_code(resolution.refused)) && resolve(options, id, &resolution);
    free(response);
    return is_resolved;
}

int ctl_task_resolve(const struct ctl_options *options) {
    uint64_t id;
    const bool names_file = options->words[2][strspn(options->words[2], "0123456789")] != '\0';
    if (names_file && !options->key && !options->response && !options->refused)
        return ctl_task_resolve_file(options);
    if (!options->key || !options->response == !options->refused) {
        fprintf(stderr, "maroonctl: task resolve needs --key, and either --response or --refused; "
                        "`maroonctl task show ID` has the key\n");
        return 2;
    }
    if (!ctl_task_id(options->words[2], &id) ||
        (options->refused && !is_error_code(options->refused)))
        return 2;
    return !resolve(options, id,
                    &(struct resolution){options->key, options->response, options->refused, false});
}
