#include "ctl/compare/compare_command.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "common/buffer.h"
#include "ctl/compare/compare.h"
#include "ctl/history/history.h"
#include "proto/wire_import.h"
#include "runtime/observer.h"
#include "runtime/replay.h"
#include "schema/schema.h"

/* An import's request follows the body's header, its idempotency key and its caller. */
#define IMPORT_HEAD_MAX_BYTES 1024

struct replay {
    const struct ctl_options *options;
    struct history *history;
    struct history_version version;
    struct runtime *baseline, *candidate;
    struct comparison *comparison; /* NULL: the baseline runs alone */
    struct runtime_code recorded;  /* the baseline's active version; only `hash` and `version` */
    bool is_refused;               /* the new version cannot follow that one */
    bool is_cut;                   /* too much differed */
    uint64_t deployed_epoch;       /* the window's last deployment or prune; 0: none */
    uint64_t first_epoch, first_us, last_epoch, last_us;
    struct buffer order, bodies, imports; /* of the candidate's copy of an epoch */
};

/* ---- the candidate's epoch ---- */

static uint32_t own_table(const struct replay *replay, uint32_t recorded_table) {
    const struct schema *schemas[RUNTIME_CODES_MAX], *next = replay->version.schema;
    if (runtime_version_schemas(replay->baseline, next->name, schemas) == 0 ||
        recorded_table >= schemas[0]->table_count)
        return UINT32_MAX;
    const char *name = schema_table_name(schemas[0], &schemas[0]->tables[recorded_table]);
    for (uint32_t i = 0; i < next->table_count; i++) {
        bool found = strcmp(schema_table_name(next, &next->tables[i]), name) == 0;
        for (uint32_t j = 0; j < next->tables[i].was_count; j++)
            found |= strcmp(next->tables[i].was[j], name) == 0;
        if (found)
            return i;
    }
    return UINT32_MAX;
}

/* Returns the offset of the wire_import_rows in a body that imports into the recorded version, or 0. */
static size_t find_import(const struct replay *replay, const struct runtime_body *body) {
    struct wire_body_header header;
    if (body->length_bytes < sizeof header)
        return 0;
    memcpy(&header, body->bytes, sizeof header);
    if (!(header.flags & WIRE_BODY_SYSTEM) ||
        header.service != wire_name_id(WIRE_IMPORT_SERVICE, strlen(WIRE_IMPORT_SERVICE)))
        return 0;
    const uint8_t *hash = memmem(body->bytes,
                                 body->length_bytes < IMPORT_HEAD_MAX_BYTES ? body->length_bytes
                                                                            : IMPORT_HEAD_MAX_BYTES,
                                 &replay->recorded.hash, sizeof replay->recorded.hash);
    const size_t at = hash ? (size_t)(hash - (const uint8_t *)body->bytes) : 0;
    return at + sizeof(struct wire_import_rows) <= body->length_bytes ? at : 0;
}

static void redirect_imports(struct replay *replay, struct runtime_epoch *epoch) {
    size_t total_bytes = 0;
    for (uint32_t i = 0; i < epoch->body_count; i++)
        total_bytes += find_import(replay, &epoch->bodies[i]) ? epoch->bodies[i].length_bytes : 0;
    if (total_bytes == 0)
        return;
    uint8_t *copy = buffer_reserve(&replay->imports, total_bytes);
    struct runtime_body *bodies =
        buffer_reserve(&replay->bodies, epoch->body_count * sizeof *bodies);
    for (uint32_t i = 0; i < epoch->body_count; i++) {
        struct wire_import_rows rows;
        const size_t at = find_import(replay, &epoch->bodies[i]);
        bodies[i] = epoch->bodies[i];
        if (at == 0)
            continue;
        bodies[i].bytes = memcpy(copy, bodies[i].bytes, bodies[i].length_bytes);
        memcpy(&rows, copy + at, sizeof rows);
        rows.code = replay->version.hash;
        rows.table = own_table(replay, rows.table);
        memcpy(copy + at, &rows, sizeof rows);
        copy += bodies[i].length_bytes;
    }
    epoch->bodies = bodies;
}

/* Imports and changes of the configuration name the version that must be active. */
static struct runtime_epoch redirect(struct replay *replay, struct runtime_epoch epoch) {
    const size_t at = offsetof(struct wire_order_configure, code);
    redirect_imports(replay, &epoch);
    if (!epoch.order || wire_order_kind(epoch.order) != WIRE_ORDER_CONFIGURE ||
        memcmp((const uint8_t *)epoch.order + at, &replay->recorded.hash,
               sizeof(struct wire_hash)) != 0)
        return epoch;
    uint8_t *copy = buffer_reserve(&replay->order, epoch.order_bytes);
    epoch.order = memcpy(copy, epoch.order, epoch.order_bytes);
    memcpy(copy + at, &replay->version.hash, sizeof replay->version.hash);
    return epoch;
}

/* ---- the window ---- */

static void stop_comparing(struct replay *replay) {
    compare_close(replay->comparison);
    runtime_close(replay->candidate);
    replay->comparison = NULL;
    replay->candidate = NULL;
}

/* A refusal is no error yet, because a later deployment may remove its reason. */
static bool start_comparing(struct replay *replay, const struct runtime_epoch *epoch) {
    if (!(replay->candidate = history_copy(replay->history, replay->baseline)))
        return false;
    replay->comparison = compare_open(replay->baseline, replay->candidate,
                                      replay->version.schema->name, replay->options->ignore);
    replay->is_refused = !history_activate(replay->history, replay->candidate, &replay->version);
    if (replay->is_refused)
        stop_comparing(replay);
    else
        compare_start(replay->comparison);
    replay->first_epoch = epoch->seq;
    replay->first_us = epoch->logical_time_us;
    return true;
}

/* After the baseline has executed an epoch: whether it deployed, removed or pruned the application. */
static bool has_deployed(struct replay *replay, const struct runtime_epoch *epoch) {
    struct wire_order_prune prune;
    struct runtime_order_outcome outcome;
    if (!epoch->order)
        return false;
    const struct runtime_code before = replay->recorded;
    replay->recorded = history_active_version(replay->baseline, replay->version.schema->name);
    if (wire_order_kind(epoch->order) != WIRE_ORDER_PRUNE)
        return memcmp(&before.hash, &replay->recorded.hash, sizeof before.hash) != 0;
    memcpy(&prune, epoch->order, sizeof prune);
    return strncmp(prune.name, replay->version.schema->name, sizeof prune.name) == 0 &&
           (!runtime_order_outcome(replay->baseline, prune.head.nonce, &outcome) ||
            outcome.code == MRN_CODE_OK);
}

/* Copying the state for such an epoch would probably be wasted. */
static bool only_deploys(const struct runtime_epoch *epoch) {
    const uint16_t kind =
        epoch->order && epoch->body_count == 0 ? wire_order_kind(epoch->order) : 0;
    return kind == WIRE_ORDER_OFFER || kind == WIRE_ORDER_PIECE || kind == WIRE_ORDER_ACTIVATE;
}

static void on_recorded_result(void *comparison, const struct runtime_result *result) {
    compare_result(comparison, COMPARE_BASELINE, result);
}

static void on_new_result(void *comparison, const struct runtime_result *result) {
    compare_result(comparison, COMPARE_CANDIDATE, result);
}

static int visit(void *user, const struct history_epoch *recorded) {
    struct replay *replay = user;
    const struct runtime_epoch *epoch = &recorded->epoch;
    if (!replay->comparison && recorded->is_wanted && replay->recorded.version != 0 &&
        !replay->is_refused && !only_deploys(epoch)) {
        if (runtime_replay_is_pruning(replay->baseline, replay->version.schema->name))
            replay->deployed_epoch = epoch->seq;
        else if (!start_comparing(replay, epoch))
            return -1;
    }
    if (!history_execute(replay->history, replay->baseline, epoch,
                         replay->comparison ? on_recorded_result : NULL, replay->comparison) ||
        !history_verify(replay->baseline, recorded))
        return -1;
    if (has_deployed(replay, epoch)) {
        stop_comparing(replay);
        replay->is_refused = false;
        replay->deployed_epoch = recorded->is_wanted ? epoch->seq : 0;
    }
    if (!replay->comparison)
        return 0;
    const struct runtime_epoch own = redirect(replay, *epoch);
    compare_begin_epoch(replay->comparison);
    if (!history_execute(replay->history, replay->candidate, &own, on_new_result,
                         replay->comparison))
        return -1;
    replay->last_epoch = epoch->seq;
    replay->last_us = epoch->logical_time_us;
    replay->is_cut = !compare_end_epoch(replay->comparison);
    return replay->is_cut;
}

/* ---- the report ---- */

static json_t *point_json(uint64_t epoch, uint64_t time_us) {
    char number[24], text[32] = "";
    const time_t at = (time_t)(time_us / 1000000);
    struct tm parts;
    if (gmtime_r(&at, &parts))
        (void)strftime(text, sizeof text, "%FT%TZ", &parts);
    snprintf(number, sizeof number, "%" PRIu64, epoch);
    return json_pack("{s:s, s:s}", "epoch", number, "time", text);
}

static json_t *report_of(const struct replay *replay) {
    const char *name = replay->version.schema->name;
    if (!replay->comparison) {
        if (replay->recorded.version == 0)
            fprintf(stderr,
                    "maroonctl: nothing to compare: the application %s is not deployed, according "
                    "to %s\n",
                    name, history_span(replay->history)->source);
        else if (!replay->is_refused)
            fprintf(stderr, "maroonctl: nothing to compare: %s had no calls %s\n", name,
                    replay->deployed_epoch ? "after its last deployment"
                                           : "in that time; start earlier");
        return NULL;
    }
    json_t *report = compare_report(replay->comparison);
    json_object_set_new(report, "from", point_json(replay->first_epoch, replay->first_us));
    json_object_set_new(report, "to", point_json(replay->last_epoch, replay->last_us));
    json_object_set_new(report, "afterDeployment", json_boolean(replay->deployed_epoch != 0));
    json_object_set_new(report, "stoppedEarly", json_boolean(replay->is_cut));
    return report;
}

json_t *compare_history(const struct ctl_options *options, const char *path, const char *since,
                        bool *ret_is_idle) {
    struct history_request request = {.runtime_count = 2};
    struct replay replay = {.options = options};
    json_t *report = NULL;
    *ret_is_idle = false;
    if (history_read_start(options, since, &request) &&
        history_version_build(path, &replay.version) &&
        (replay.history = history_open(options, &request)) &&
        (replay.baseline = history_runtime(replay.history))) {
        replay.recorded = history_active_version(replay.baseline, replay.version.schema->name);
        if (history_each(replay.history, history_span(replay.history)->base_epoch, "Replaying",
                         visit, &replay)) {
            report = report_of(&replay);
            *ret_is_idle = report ? !ctl_number(report, "calls") && !ctl_number(report, "differing")
                                  : !replay.is_refused;
        }
    }
    stop_comparing(&replay);
    runtime_close(replay.baseline);
    history_close(replay.history);
    history_version_free(&replay.version);
    buffer_free(&replay.order);
    buffer_free(&replay.bodies);
    buffer_free(&replay.imports);
    return report;
}

static void print_window(const json_t *report) {
    const json_t *from = json_object_get(report, "from"), *to = json_object_get(report, "to");
    printf("window: %s to %s (epochs %s to %s)\n", ctl_text(from, "time"), ctl_text(to, "time"),
           ctl_text(from, "epoch"), ctl_text(to, "epoch"));
    if (json_is_true(json_object_get(report, "afterDeployment")))
        printf("the window starts after the last deployment or prune of %s\n",
               ctl_text(report, "application"));
    if (json_is_true(json_object_get(report, "stoppedEarly")))
        printf("the replay stopped early, because too many unfinished calls differ\n");
}

enum compare_status compare_show(const struct ctl_options *options, const json_t *report) {
    if (options->json) {
        (void)json_dumpf(report, stdout, JSON_INDENT(2));
        printf("\n");
    } else {
        compare_print(report);
        print_window(report);
    }
    fflush(stdout);
    if (ctl_number(report, "differing") > 0)
        return COMPARE_DIFFERENT;
    if (ctl_number(report, "calls") > 0 && !json_is_true(json_object_get(report, "stoppedEarly")))
        return COMPARE_SAME;
    fprintf(stderr, "maroonctl: %s\n",
            ctl_number(report, "calls") > 0
                ? "the ignored differences stopped the replay; choose a shorter window"
                : "nothing to compare: the application had no calls in this window");
    return COMPARE_NOTHING;
}

int ctl_app_replay(const struct ctl_options *options) {
    bool is_idle;
    json_t *report = compare_history(options, options->word_count > 2 ? options->words[2] : ".",
                                     options->since, &is_idle);
    const enum compare_status status = report ? compare_show(options, report) : COMPARE_NOTHING;
    json_decref(report);
    return (int)status;
}
