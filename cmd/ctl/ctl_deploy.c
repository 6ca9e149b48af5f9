/* deploy, versions, activate, prune. */
#include "ctl/ctl_deploy.h"
#include "common/io.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/text.h"
#include "controlplane/dump/dump_object.h"
#include "ctl/app/app_language.h"
#include "ctl/compare/compare_command.h"
#include "ctl/ctl_admin.h"
#include "ctl/ctl_app.h"
#include "ctl/ctl_http.h"
#include "ctl/ctl_partitions.h"
#include "ctl/ctl_progress.h"
#include "proto/wire_orders.h"
#include "proto/wire_settings.h"
#include "schema/changes/plan.h"
#include "wasm/wasm.h"

#define READY_PAUSE_US 20000
#define PREPARE_EVERY 50
#define SERVED_TRIES 500 /* ten seconds: an epoch */
#define PLAN_TRIES 1500
#define SHORT_DIGITS 12 /* of a hash, for people */

/* ---- upload ---- */

struct file {
    void *bytes;
    size_t count;
    char code[65];
};

static void hash_file(struct file *file) {
    const struct wire_hash hash = wire_hash_blake2b(file->bytes, file->count);
    dump_name_text(&hash, file->code);
}

static bool read_file(const char *path, struct file *ret_file) {
    size_t room = WIRE_CODE_MAX_BYTES + 1;
    *ret_file = (struct file){.bytes = malloc(room)};
    ssize_t got = ret_file->bytes ? io_read_file(path, ret_file->bytes, room) : -1;
    bool good = got > 0 && got <= WIRE_CODE_MAX_BYTES;
    if (got < 0)
        fprintf(stderr, "maroonctl: %s: %s\n", path, strerror(errno));
    else if (!good)
        fprintf(stderr, "maroonctl: %s: a module must be a readable file of 1 byte to %u MiB%s\n",
                path, WIRE_CODE_MAX_BYTES >> 20,
                got > 0 ? "; use fewer libraries, or keep large constant data in tables" : "");
    if (good) {
        ret_file->count = (size_t)got;
        hash_file(ret_file);
    } else {
        free(ret_file->bytes);
    }
    return good;
}

static bool is_folder(const char *path) {
    struct stat facts;
    return stat(path, &facts) == 0 && S_ISDIR(facts.st_mode);
}

/* `node` is the leader's list. It checks an uploaded file in the background. */
static enum ctl_admin_state upload_state(const struct file *file, const json_t *node,
                                         const struct ctl_admin_attempt *attempt) {
    /* A new cluster is ready before its last step. */
    if (ctl_number(node, "level") < ctl_number(node, "targetLevel"))
        return CTL_ADMIN_WAIT;
    const json_t *version = ctl_list_code(node, file->code);
    bool complete = ctl_list_complete(version);
    ctl_progress("Uploading", complete ? file->count : ctl_number(version, "receivedBytes"),
                 file->count, "bytes");
    if (complete)
        return CTL_ADMIN_DONE;
    if (!strcmp(ctl_said(node, "uploads"), file->code))
        return CTL_ADMIN_WAIT;

    const char *error = ctl_said(node, "uploadError");
    if (attempt->is_accepted && error[0] && admin_reason_of(409, NULL, error) != ADMIN_NOT_LEADER) {
        fprintf(stderr, "maroonctl: %s: %s\n", attempt->address, error);
        return CTL_ADMIN_FAILED;
    }
    return CTL_ADMIN_SEND;
}

static enum ctl_admin_state check_upload(void *file, struct ctl_admin_attempt *attempt) {
    struct ctl_listed listed;
    ctl_list(attempt->options, &listed);
    attempt->progress = ctl_list_progress(&listed);

    /* If no node has a list, the leader's refusal will explain why. */
    enum ctl_admin_state state = listed.answered ? CTL_ADMIN_WAIT : CTL_ADMIN_SEND;
    if (listed.leader >= 0)
        state = upload_state(file, listed.nodes[listed.leader], attempt);
    ctl_list_free(&listed);
    return state;
}

static bool upload(const struct ctl_options *options, struct file file) {
    const struct ctl_admin_command command = {.path = "/v1/applications/upload",
                                              .body = file.bytes,
                                              .body_bytes = file.count,
                                              .check = check_upload,
                                              .context = &file,
                                              .wait_s = CTL_STALL_S};
    return ctl_admin_run(options, &command);
}

/* ---- until enough nodes have it ready ---- */

static const char *error_of(const struct ctl_listed *listed, const char *code, int *ret_place) {
    for (*ret_place = 0; *ret_place < listed->count; ++*ret_place) {
        const char *error = ctl_said(ctl_list_code(listed->nodes[*ret_place], code), "error");
        if (error[0])
            return error;
    }
    return "";
}

/* It is activated next: nodes make what it needs. */
static void prepare(const struct ctl_listed *listed, const char *code, uint64_t nonce) {
    char path[160];
    snprintf(path, sizeof path, "/v1/applications/prepare?code=%s&nonce=%" PRIu64, code, nonce);
    if (listed->leader >= 0)
        (void)ctl_admin_post(listed->addresses[listed->leader], path, NULL, 0);
}

/* All that answer, or as many as --quorum says. */
static bool wait_ready(const struct ctl_options *options, const char *code) {
    uint64_t nonce = ctl_nonce();
    int ready = 0, wanted = 1, place;
    struct ctl_stall stall = {0};
    uint64_t stalled_s = 0;
    for (int i = 0; stalled_s < CTL_STALL_S && ready < wanted; i++) {
        struct ctl_listed listed;
        ctl_list(options, &listed);
        stalled_s = ctl_stalled_s(&stall, &listed);
        wanted = options->quorum == UINT64_MAX ? listed.answered : (int)options->quorum;
        wanted = wanted ? wanted : 1;
        ready = 0;
        for (int n = 0; n < listed.count; n++) {
            const json_t *version = ctl_list_code(listed.nodes[n], code);
            ready += json_is_true(json_object_get(version, "ready"));
        }
        ctl_progress("Compiling and preparing", (uint64_t)ready, (uint64_t)wanted, "nodes");
        const char *error = ready < wanted ? error_of(&listed, code, &place) : "";
        if (error[0])
            fprintf(stderr, "maroonctl: %s cannot compile the module: %s\n",
                    listed.addresses[place], error);
        else if (ready < wanted && i % PREPARE_EVERY == 0) /* a leader may have lost it */
            prepare(&listed, code, nonce);
        ctl_list_free(&listed);
        if (error[0])
            return false;
        if (ready < wanted)
            (void)usleep(READY_PAUSE_US);
    }
    if (ready < wanted)
        fprintf(stderr,
                "maroonctl: only %d of %d nodes are ready, and none has made progress for %d s; "
                "nothing was changed\n",
                ready, wanted, CTL_STALL_S);
    return ready >= wanted;
}

/* ---- plan and activation ---- */

/* A node refreshes its row and call counts periodically, so this waits for a plan that includes epoch
 * `seq`. Returns NULL on failure, and prints the reason if `reports`. */
static json_t *ask_plan(const char *node, const char *path, uint64_t seq, bool reports) {
    for (int i = 0; i < PLAN_TRIES; i++) {
        char *body = NULL;
        long status = ctl_http(node, "GET", path, &body);
        json_t *plan = status == 200 && body ? json_loads(body, 0, NULL) : NULL;
        if (!plan && reports)
            fprintf(stderr, "maroonctl: %s: %s\n", node, ctl_message(body));
        free(body);
        if (!plan || ctl_number(plan, "execSeq") >= seq)
            return plan;
        json_decref(plan);
        (void)usleep(READY_PAUSE_US);
    }
    if (reports)
        fprintf(stderr, "maroonctl: %s: no plan for epoch %" PRIu64 " after %d s; try again\n",
                node, seq, PLAN_TRIES * READY_PAUSE_US / 1000000);
    return NULL;
}

/* The leader's plan. Returns NULL on failure, and prints the reason if `reports`. */
static json_t *fetch_plan(const struct ctl_options *options, const char *code, bool reports) {
    char path[192], flags[SCHEMA_ALLOW_TEXT_BYTES];
    struct ctl_listed listed;
    ctl_list(options, &listed);
    const int leader = listed.best;
    uint64_t seq = ctl_number(listed.nodes[leader], "execSeq");
    snprintf(path, sizeof path, "/v1/applications/plan?code=%s&allow=%s", code,
             schema_allow_text(options->allow, flags));
    json_t *plan = ask_plan(listed.addresses[leader], path, seq, reports);
    ctl_list_free(&listed);
    return plan;
}

/* If the leader fails during the first attempt, the second one goes to another node. */
static json_t *plan_of(const struct ctl_options *options, const char *code, bool required) {
    json_t *plan = fetch_plan(options, code, false);
    return plan || !required ? plan : fetch_plan(options, code, true);
}

static void print_plan(const json_t *plan, const char *code) {
    const char *replaces = ctl_said(plan, "replaces"), *name = ctl_text(plan, "name");
    char line[1024];
    size_t place;
    const json_t *said;
    printf("%s %.*s", name, SHORT_DIGITS, code);
    if (replaces[0])
        printf(" over %s %.*s", name, SHORT_DIGITS, replaces);
    printf("\n");
    json_array_foreach(json_object_get(plan, "plan"), place, said) {
        snprintf(line, sizeof line, "%s", json_string_value(said) ? json_string_value(said) : "");
        printf("%s\n", text_clean_string(line));
    }
}

static void print_waiting(const json_t *plan) {
    const uint64_t count = ctl_number(plan, "waitingCalls");
    if (count == 1)
        printf("  1 call waits, and stays in its version until a checkpoint or a repair\n");
    else if (count > 0)
        printf("  %" PRIu64
               " calls wait, and stay in their versions until a checkpoint or a repair\n",
               count);
}

/* Returns whether the deployment may proceed. Prints why not, or a warning. */
static bool accept_plan(const json_t *plan) {
    char needs[SCHEMA_ALLOW_TEXT_BYTES];
    bool refused = json_is_true(json_object_get(plan, "refused"));
    snprintf(needs, sizeof needs, "%s", ctl_said(plan, "needs"));
    text_clean_string(needs);
    fflush(stdout);
    if (refused && needs[0] && !json_is_true(json_object_get(plan, "impossible")))
        fprintf(
            stderr,
            "maroonctl: nothing was changed: this deployment needs --allow %s, which --yes does "
            "not imply\n",
            needs);
    else if (refused)
        fprintf(stderr, "maroonctl: the plan cannot be carried out; nothing was changed\n");
    else if (needs[0])
        fprintf(stderr, "maroonctl: warning: accepting changes that need --allow %s\n", needs);
    if (!refused && json_is_true(json_object_get(plan, "widensAccess")))
        fprintf(stderr, "maroonctl: warning: this version admits callers that the active one "
                        "refuses; see WIDER ACCESS in the plan\n");
    return !refused;
}

static void show_plan(const json_t *plan, const char *code) {
    print_plan(plan, code);
    if (ctl_said(plan, "replaces")[0])
        print_waiting(plan);
}

/* Returns whether a new plan stops the deployment, and prints it after `heading` if so. A failure to get
 * the plan stops it only if the plan is `required`. */
static bool plan_stops(const struct ctl_options *options, const char *code, bool required,
                       const char *heading) {
    json_t *plan = plan_of(options, code, required);
    bool stops = plan ? json_is_true(json_object_get(plan, "refused")) : required;
    if (plan && stops) {
        printf("%s", heading);
        show_plan(plan, code);
        (void)accept_plan(plan);
    }
    json_decref(plan);
    return stops;
}

/* Calls may have started, or rows may have been added, since the plan was shown. */
static bool still_accepted(const struct ctl_options *options, const char *code) {
    return !plan_stops(options, code, true, "the plan has changed in the meantime:\n");
}

/* How many nodes serve it, of those that answer. */
static int count_active(const struct ctl_options *options, const char *name, const char *code,
                        uint64_t *ret_version, int *ret_answered) {
    struct ctl_listed listed;
    ctl_list(options, &listed);
    int active = 0;
    for (int i = 0; i < listed.count; i++) {
        const json_t *now = ctl_list_active(listed.nodes[i], name);
        bool ours = now && !strcmp(ctl_text(now, "code"), code);
        active += ours;
        *ret_version = ours ? ctl_number(now, "version") : *ret_version;
    }
    *ret_answered = listed.answered;
    ctl_list_free(&listed);
    return active;
}

static int say_active(const struct ctl_options *options, const char *name, const char *code) {
    uint64_t version = 0;
    int answered, active = count_active(options, name, code, &version, &answered);
    for (int i = 0; active < answered && i < SERVED_TRIES; i++) { /* some are an epoch behind */
        ctl_progress("Activating", (uint64_t)active, (uint64_t)answered, "nodes");
        (void)usleep(READY_PAUSE_US);
        active = count_active(options, name, code, &version, &answered);
    }
    printf("%s %" PRIu64 " (%.*s) is served by %d of %d nodes\n", name, version, SHORT_DIGITS, code,
           active, answered);
    return 0;
}

static bool order_activation(const struct ctl_options *options, const char *code,
                             const char *replaces) {
    char path[320];
    enum ctl_ordered ordered = CTL_NOT_YET;
    while (ordered == CTL_NOT_YET) {
        uint64_t nonce = ctl_nonce();
        snprintf(path, sizeof path, "/v1/applications/activate?code=%s%s%s&nonce=%" PRIu64, code,
                 replaces[0] ? "&replaces=" : "", replaces, nonce);
        ctl_progress("Activating", 0, 0, NULL);
        ordered = ctl_order(options, path, nonce);
        if (ordered == CTL_NOT_YET &&
            (!wait_ready(options, code) || !still_accepted(options, code)))
            return false;
    }
    return ordered == CTL_DONE;
}

/* Shows the report of --replay. Returns the exit status if it stops the deployment, and otherwise 0. */
static int replay_stops(const struct ctl_options *options, const json_t *replayed) {
    const enum compare_status status = replayed ? compare_show(options, replayed) : COMPARE_SAME;
    if (status == COMPARE_SAME || !options->yes)
        return 0;
    fprintf(stderr, "maroonctl: the version was not activated%s\n",
            status == COMPARE_DIFFERENT
                ? ": calls differ; accept intended differences with --ignore"
                : "");
    return (int)status;
}

/* A version that is to become active in one cluster, or in all partitions. */
struct rollout {
    char name[WIRE_APPLICATION_NAME_BYTES], code[65];
    char replaces[CTL_PARTITIONS_MAX][65]; /* equals `code` where nothing is left to do */
    uint32_t idle_count;                   /* of partitions in which --replay found no calls */
};

/* Prepares the version in one partition, and shows its plan. Returns the exit status if that stops the
 * deployment, and otherwise 0. `replayed` may be NULL. */
static int review(const struct ctl_options *options, struct rollout *rollout, uint32_t partition,
                  const json_t *replayed) {
    const char *code = rollout->code;
    /* Stop before nodes build indexes. Preparing a version also protects it from the next prune. */
    if (plan_stops(options, code, false, "") || !wait_ready(options, code))
        return 1;
    json_t *plan = plan_of(options, code, true);
    if (!plan)
        return 1;
    snprintf(rollout->name, sizeof rollout->name, "%s", ctl_text(plan, "name"));
    snprintf(rollout->replaces[partition], sizeof *rollout->replaces, "%s",
             ctl_said(plan, "replaces"));
    bool same = !strcmp(rollout->replaces[partition], code);
    if (!same)
        show_plan(plan, code);
    bool accepted = same || accept_plan(plan);
    json_decref(plan);
    if (same)
        return say_active(options, rollout->name, code);
    const int stopped = replay_stops(options, replayed);
    return stopped ? stopped : !accepted;
}

/* Asks once, and then activates the reviewed version wherever it is not active, up to the first failure. */
static int activate(const struct ctl_options *options, const struct rollout *rollout) {
    uint32_t pending[CTL_PARTITIONS_MAX], count = 0;
    for (uint32_t i = 0; i < ctl_partitions_count(options); i++)
        if (strcmp(rollout->replaces[i], rollout->code) != 0)
            pending[count++] = i;
    if (count > 0 && !ctl_agreed(options, "activate?"))
        return 1;
    /* Plans age while the operator reads them, and while other partitions compile. */
    for (uint32_t i = 0; (!options->yes || options->partitions) && i < count; i++) {
        if (still_accepted(ctl_partitions_select(options, pending[i]), rollout->code))
            continue;
        if (options->partitions)
            fprintf(stderr, "maroonctl: stopped by partition %" PRIu32 "\n", pending[i]);
        return 1;
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct ctl_options *partition = ctl_partitions_announce(options, pending[i]);
        if (!order_activation(partition, rollout->code, rollout->replaces[pending[i]]))
            return 1;
        (void)say_active(partition, rollout->name, rollout->code);
    }
    return 0;
}

/* Adds a row with the version that a partition serves now. Returns whether it is the new one. */
static bool outcome_row(struct ctl_table *table, const struct ctl_options *options,
                        const struct rollout *rollout, uint32_t partition) {
    char number[16], digits[SHORT_DIGITS + 1];
    struct ctl_listed listed;
    ctl_list(ctl_partitions_select(options, partition), &listed);
    const bool is_known = listed.leader >= 0;
    const char *code =
        is_known ? ctl_said(ctl_list_active(listed.nodes[listed.leader], rollout->name), "code")
                 : "";
    const bool is_done = !strcmp(code, rollout->code);
    snprintf(number, sizeof number, "%" PRIu32, partition);
    snprintf(digits, sizeof digits, "%s", *code ? code : "-");
    ctl_table_row(table, 3, number, digits,
                  is_done    ? "done"
                  : is_known ? "not done"
                             : "unknown: no leader responds");
    ctl_list_free(&listed);
    return is_done;
}

/* `status` is that of the reviews. Returns the exit status. */
static int finish(const struct ctl_options *options, const struct rollout *rollout, int status) {
    status = status ? status : activate(options, rollout);
    if (!options->partitions || !rollout->name[0])
        return status;
    struct ctl_table table = {0};
    uint32_t done = 0;
    ctl_table_row(&table, 3, "PARTITION", "ACTIVE", "STATUS");
    for (uint32_t i = 0; i < ctl_partitions_count(options); i++)
        done += outcome_row(&table, options, rollout, i);
    printf("\n");
    ctl_table_print(&table, stdout);
    printf("%s %.*s is active in %" PRIu32 " of %" PRIu32 " partitions%s\n", rollout->name,
           SHORT_DIGITS, rollout->code, done, ctl_partitions_count(options),
           status ? "; fix the cause, and run the command again" : "");
    return status;
}

/* Nodes accept any (maroon.work), so that a lowered max-work prevents no deployment or rollback. */
static void warn_about_work(const struct ctl_options *options, const struct file *file) {
    struct schema_error error;
    struct schema *schema = wasm_schema_open(file->bytes, file->count, &error);
    uint64_t most = 0;
    for (uint32_t i = 0; schema && i < schema->method_count; i++) {
        const struct schema_method *method = &schema->methods[i];
        if (method->work == SCHEMA_WORK_DEFAULT)
            continue;
        most = most ? most : ctl_setting(options, "max-work");
        if (most && method->work > most)
            fprintf(stderr,
                    "maroonctl: warning: %s/%s has (maroon.work) = %" PRIu32
                    ", but max-work limits it to %" PRIu64 "; run `maroonctl set max-work %" PRIu32
                    "`\n",
                    method->service, method->name, method->work, most, method->work);
    }
    schema_close(schema);
}

/* Returns whether the version is active. Sets the application's name if the cluster has the version. */
static bool look_up(const struct ctl_options *options, struct rollout *rollout) {
    struct ctl_listed listed;
    ctl_list(options, &listed);
    const json_t *version =
        listed.leader < 0 ? NULL : ctl_list_code(listed.nodes[listed.leader], rollout->code);
    if (*ctl_said(version, "name"))
        snprintf(rollout->name, sizeof rollout->name, "%s", ctl_said(version, "name"));
    const bool is_active = !strcmp(ctl_said(version, "status"), "active");
    ctl_list_free(&listed);
    return is_active;
}

/* Returns as `review` does. A partition that an earlier run has finished has no calls to replay. */
static int upload_and_review(const struct ctl_options *options, const char *path,
                             const struct file *file, struct rollout *rollout, uint32_t partition) {
    const bool replays = options->replay && !(options->partitions && look_up(options, rollout));
    bool is_idle = false;
    json_t *replayed = replays ? compare_history(options, path, options->replay, &is_idle) : NULL;
    /* A new partition has no calls, so only the last one stops a deployment that nothing has tested. */
    if (is_idle && ++rollout->idle_count < ctl_partitions_count(options)) {
        json_decref(replayed);
        replayed = NULL;
    } else if (replays && !replayed) {
        return COMPARE_NOTHING;
    }
    int status = 1;
    if (upload(options, *file)) {
        (void)look_up(options, rollout);
        warn_about_work(options, file);
        status = review(options, rollout, partition, replayed);
    }
    json_decref(replayed);
    return status;
}

static int deploy_file(const struct ctl_options *options, const char *path) {
    struct file file;
    struct rollout rollout = {0};
    if (!read_file(path, &file))
        return 1;
    memcpy(rollout.code, file.code, sizeof rollout.code);
    int status = 0;
    for (uint32_t i = 0; !status && i < ctl_partitions_count(options); i++)
        status = upload_and_review(ctl_partitions_announce(options, i), path, &file, &rollout, i);
    free(file.bytes);
    return finish(options, &rollout, status);
}

bool ctl_deploy_file(const struct ctl_options *options, const char *path) {
    struct ctl_options lenient = *options;
    lenient.allow = SCHEMA_NEEDS_ANY;
    return deploy_file(&lenient, path) == 0;
}

int ctl_deploy(const struct ctl_options *options, const char *path) {
    char built[APP_PATH_BYTES];
    if (is_folder(path)) {
        const struct app_language *language = app_language_of(path);
        if (!language || !language->build(path, built))
            return 1;
        path = built;
    }
    return deploy_file(options, path);
}

/* ---- versions ---- */

static void version_row(struct ctl_table *table, const struct ctl_listed *listed,
                        const json_t *version) {
    char ready[32], since[32] = "", digits[SHORT_DIGITS + 1];
    int count = 0;
    for (int i = 0; i < listed->count; i++)
        count += json_is_true(
            json_object_get(ctl_list_code(listed->nodes[i], ctl_text(version, "code")), "ready"));
    time_t at = (time_t)(ctl_number(version, "changedUs") / 1000000);
    struct tm parts;
    if (at && gmtime_r(&at, &parts))
        (void)strftime(since, sizeof since, "%FT%TZ", &parts);
    snprintf(ready, sizeof ready, "%d of %d", count, listed->answered);
    snprintf(digits, sizeof digits, "%s", ctl_text(version, "code"));
    const char *number = ctl_text(version, "version");
    ctl_table_row(table, 7, ctl_text(version, "name"), strcmp(number, "0") ? number : "-", digits,
                  ctl_text(version, "status"), ready, ctl_text(version, "bytes"), since);
}

int ctl_versions(const struct ctl_options *options) {
    struct ctl_listed listed;
    struct ctl_table table = {0};
    ctl_list(options, &listed);
    if (!listed.answered) {
        fprintf(stderr, "maroonctl: %s: %s\n", options->nodes[0],
                ctl_http_no_node("no node answers"));
        ctl_list_free(&listed);
        return 1;
    }
    const json_t *applications = json_object_get(listed.nodes[listed.best], "applications"),
                 *version;
    if (options->json) {
        (void)json_dumpf(applications, stdout, JSON_INDENT(2));
        printf("\n");
    } else {
        size_t place;
        ctl_table_row(&table, 7, "APPLICATION", "VERSION", "CODE", "STATUS", "READY", "BYTES",
                      "SINCE");
        json_array_foreach(applications, place, version) version_row(&table, &listed, version);
        ctl_table_print(&table, stdout);
    }
    ctl_list_free(&listed);
    return 0;
}

/* The one version of this application whose hash begins so; false, said on stderr. */
static bool find_version(const struct ctl_options *options, const char *name, const char *digits,
                         char ret_code[65]) {
    struct ctl_listed listed;
    int found = 0;
    size_t place;
    const json_t *version;
    ctl_list(options, &listed);
    const json_t *node = listed.nodes[listed.best];
    json_array_foreach(json_object_get(node, "applications"), place, version) {
        const char *code = ctl_text(version, "code");
        if (strcmp(ctl_text(version, "name"), name) != 0 ||
            strncmp(code, digits, strlen(digits)) != 0)
            continue;
        snprintf(ret_code, 65, "%s", code);
        found++;
    }
    ctl_list_free(&listed);
    if (found != 1)
        fprintf(stderr,
                "maroonctl: %s version of %s has a hash that starts with %s; see `maroonctl app "
                "versions`\n",
                found ? "more than one" : "no", name, digits);
    return found == 1;
}

int ctl_activate(const struct ctl_options *options, const char *name, const char *code) {
    struct rollout rollout = {0};
    char digits[sizeof rollout.code + 1];
    int status = 0;
    for (uint32_t i = 0; !status && i < ctl_partitions_count(options); i++) {
        const struct ctl_options *partition = ctl_partitions_announce(options, i);
        /* The same digits could name another version in a later partition. */
        snprintf(digits, sizeof digits, "%s", i == 0 ? code : rollout.code);
        status = find_version(partition, name, digits, rollout.code)
                     ? review(partition, &rollout, i, NULL)
                     : 1;
    }
    return finish(options, &rollout, status);
}

static bool has_outcome(const json_t *node, uint64_t nonce) {
    size_t place;
    const json_t *order;
    json_array_foreach(json_object_get(node, "orders"), place, order) {
        if (ctl_number(order, "nonce") == nonce)
            return true;
    }
    return false;
}

/* A prune spares versions that were uploaded or prepared after the last activation. */
static void print_pruned(const struct ctl_options *options, const char *name, uint64_t nonce) {
    struct ctl_listed listed;
    const json_t *node = NULL, *version;
    size_t place, spared = 0;
    ctl_list(options, &listed);
    for (int i = 0; i < listed.count && !node; i++)
        node = has_outcome(listed.nodes[i], nonce) ? listed.nodes[i] : NULL;
    json_array_foreach(json_object_get(node, "applications"), place, version) {
        if (strcmp(ctl_said(version, "name"), name) != 0 ||
            !strcmp(ctl_said(version, "status"), "active"))
            continue;
        printf("%s: pruned; %.*s stays, because it was uploaded or prepared after the last "
               "activation\n",
               name, SHORT_DIGITS, ctl_text(version, "code"));
        spared++;
    }
    if (spared == 0)
        printf("%s: only the active version is left\n", name);
    ctl_list_free(&listed);
}

int ctl_prune(const struct ctl_options *options, const char *name) {
    char path[256], question[256];
    uint64_t nonce = ctl_nonce();
    snprintf(question, sizeof question,
             "Permanently delete the inactive versions of %s, and the tables and fields that only "
             "they declare?",
             name);
    if (!ctl_agreed(options, question))
        return 1;
    snprintf(path, sizeof path, "/v1/applications/prune?name=%s&nonce=%" PRIu64, name, nonce);
    ctl_progress("Pruning", 0, 0, NULL);
    enum ctl_ordered ordered = ctl_order(options, path, nonce);
    if (ordered == CTL_NOT_YET)
        fprintf(stderr, "maroonctl: rows are still moving to a new layout; prune again later\n");
    if (ordered != CTL_DONE)
        return 1;
    print_pruned(options, name, nonce);
    return 0;
}

bool ctl_prune_above(const struct ctl_options *options, const char *name, uint64_t limit_bytes) {
    struct ctl_listed listed;
    const json_t *version;
    size_t place;
    uint64_t inactive_bytes = 0, nonce = ctl_nonce();
    char path[256];
    ctl_list(options, &listed);
    json_array_foreach(json_object_get(listed.nodes[0], "applications"), place, version) {
        if (!strcmp(ctl_said(version, "name"), name) &&
            strcmp(ctl_said(version, "status"), "active") != 0)
            inactive_bytes += ctl_number(version, "bytes");
    }
    ctl_list_free(&listed);
    if (inactive_bytes <= limit_bytes)
        return false;
    /* A refusal is no error here: while old versions have waiting calls, the prune is postponed. */
    const int null_fd = open("/dev/null", O_WRONLY | O_CLOEXEC);
    if (null_fd >= 0)
        (void)dup2(null_fd, STDERR_FILENO);
    snprintf(path, sizeof path, "/v1/applications/prune?name=%s&nonce=%" PRIu64, name, nonce);
    return ctl_order(options, path, nonce) == CTL_DONE;
}
