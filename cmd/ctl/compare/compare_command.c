#include "ctl/compare/compare_command.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "capture/describe.h"
#include "common/buffer.h"
#include "ctl/compare/compare.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_dry_run.h"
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
    struct comparison *comparison;   /* NULL: the baseline runs alone */
    struct runtime_version recorded; /* the baseline's active version; only `hash` and `version` */
    bool is_refused;                 /* the new version cannot follow that one */
    bool is_cut;                     /* too much differed */
    json_t *report;                  /* of the parts of the window that are done, or NULL */
    uint64_t deployment_count;       /* or prunes, within the window; each starts a new part */
    uint64_t skipped_count;          /* of the calls in the window that no part covers */
    uint64_t skipped_epoch, skipped_us; /* of the last of them */
    struct compare_window window;
    uint64_t first_epoch, first_us, last_epoch, last_us;
    struct buffer order, bodies, imports; /* of the candidate's copy of an epoch */
};

/* ---- the candidate's epoch ---- */

static uint32_t own_table(const struct replay *replay, uint32_t recorded_table) {
    const struct schema *schemas[RUNTIME_VERSIONS_MAX], *next = replay->version.schema;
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

/* Whether the epoch tries to activate a version of the application. */
static bool activates(const struct replay *replay, const struct runtime_epoch *epoch) {
    struct wire_order_activate order;
    struct runtime_version code;
    if (!epoch->order || wire_order_kind(epoch->order) != WIRE_ORDER_ACTIVATE)
        return false;

    memcpy(&order, epoch->order, sizeof order);
    for (uint32_t slot = 0; slot < runtime_version_slots(replay->baseline); slot++)
        if (runtime_version_at(replay->baseline, slot, &code) &&
            memcmp(&code.hash, &order.code, sizeof code.hash) == 0)
            return strcmp(code.application, replay->version.schema->name) == 0;
    return false;
}

/* Imports and changes of the configuration name the version that must be active. An activation that names the
 * candidate's own version changes nothing. */
static struct runtime_epoch redirect(struct replay *replay, struct runtime_epoch epoch) {
    const size_t at = offsetof(struct wire_order_configure, code);
    static_assert(offsetof(struct wire_order_activate, code) ==
                      offsetof(struct wire_order_configure, code),
                  "both are changed alike");
    redirect_imports(replay, &epoch);
    if (!epoch.order)
        return epoch;

    const bool configures = wire_order_kind(epoch.order) == WIRE_ORDER_CONFIGURE &&
                            memcmp((const uint8_t *)epoch.order + at, &replay->recorded.hash,
                                   sizeof(struct wire_hash)) == 0;
    if (!configures && !activates(replay, &epoch))
        return epoch;
    uint8_t *copy = buffer_reserve(&replay->order, epoch.order_bytes);
    epoch.order = memcpy(copy, epoch.order, epoch.order_bytes);
    memcpy(copy + at, &replay->version.hash, sizeof replay->version.hash);
    return epoch;
}

/* ---- the window ---- */

static void discard_comparison(struct replay *replay) {
    compare_close(replay->comparison);
    runtime_close(replay->candidate);
    replay->comparison = NULL;
    replay->candidate = NULL;
}

static void stop_comparing(struct replay *replay) {
    json_t *part = replay->comparison ? compare_report(replay->comparison) : NULL;
    if (part && replay->report)
        compare_merge(replay->report, part);
    else if (part)
        replay->report = json_incref(part);
    json_decref(part);
    discard_comparison(replay);
}

/* A refusal is no error yet, because a later deployment may remove its reason. The calls of an epoch that deploys
 * run after that deployment, so the candidate must follow it. */
static bool start_comparing(struct replay *replay, const struct runtime_epoch *epoch) {
    struct runtime_order_outcome outcome;
    if (!(replay->candidate = history_copy(replay->history, replay->baseline)) ||
        (activates(replay, epoch) && !history_order(replay->history, replay->candidate,
                                                    epoch->order, epoch->order_bytes, &outcome)))
        return false;

    replay->comparison = compare_open(replay->baseline, replay->candidate,
                                      replay->version.schema->name, replay->options->ignore);
    replay->is_refused = !history_activate(replay->history, replay->candidate, &replay->version);
    if (replay->is_refused) {
        discard_comparison(replay);
        return true;
    }

    if (!replay->report) {
        replay->first_epoch = epoch->seq;
        replay->first_us = epoch->logical_time_us;
        replay->window = (struct compare_window){epoch->logical_time_us, replay->recorded.version};
    }
    if (replay->recorded.version < replay->window.first_version) /* after a rollback */
        replay->window.first_version = replay->recorded.version;
    compare_start(replay->comparison, replay->window);
    return true;
}

/* Whether the epoch tries to prune or remove the application. */
static bool prunes(const struct replay *replay, const struct runtime_epoch *epoch) {
    struct wire_order_prune order;
    const uint16_t kind = epoch->order ? wire_order_kind(epoch->order) : 0;
    if (kind != WIRE_ORDER_PRUNE && kind != WIRE_ORDER_REMOVE)
        return false;
    memcpy(&order, epoch->order, sizeof order);
    return strncmp(order.name, replay->version.schema->name, sizeof order.name) == 0;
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

static void skip(struct replay *replay, uint64_t count, uint64_t epoch, uint64_t time_us) {
    if (count == 0)
        return;
    replay->skipped_count += count;
    replay->skipped_epoch = epoch;
    replay->skipped_us = time_us;
}

static void on_skipped_result(void *user, const struct runtime_result *result) {
    struct replay *replay = user;
    const struct schema *schemas[RUNTIME_VERSIONS_MAX];
    if (result->ended ||
        runtime_version_schemas(replay->baseline, replay->version.schema->name, schemas) == 0)
        return;

    for (uint32_t i = 0; i < schemas[0]->method_count; i++) {
        const struct schema_method *method = &schemas[0]->methods[i];
        if (capture_method_key(method->service, method->name) == result->method_key)
            skip(replay, 1, result->epoch_seq, result->logical_time_us);
    }
}

/* Each deployment or prune ends a part of the window. The next part starts from the recorded state. */
static int visit(void *user, const struct history_epoch *recorded) {
    struct replay *replay = user;
    const struct runtime_epoch *epoch = &recorded->epoch;
    const char *name = replay->version.schema->name;
    if (activates(replay, epoch) || prunes(replay, epoch)) {
        replay->deployment_count += replay->comparison != NULL;
        replay->is_refused = false;
        stop_comparing(replay);
    }
    if (!replay->comparison && recorded->is_wanted && replay->recorded.version != 0 &&
        !replay->is_refused && !only_deploys(epoch) && !prunes(replay, epoch) &&
        !runtime_replay_is_pruning(replay->baseline, name) && !start_comparing(replay, epoch))
        return -1;

    const runtime_result_callback callback = replay->comparison    ? on_recorded_result
                                             : recorded->is_wanted ? on_skipped_result
                                                                   : NULL;
    if (!history_execute(replay->history, replay->baseline, epoch, callback,
                         replay->comparison ? (void *)replay->comparison : replay) ||
        !history_verify(replay->baseline, recorded))
        return -1;
    if (epoch->order)
        replay->recorded = history_active_version(replay->baseline, name);
    if (!replay->comparison)
        return 0;
    if (!history_compile(replay->history, replay->candidate))
        return -1;

    const struct runtime_epoch own = redirect(replay, *epoch);
    const uint64_t skipped_before = compare_skipped_count(replay->comparison);
    compare_begin_epoch(replay->comparison);
    skip(replay, compare_skipped_count(replay->comparison) - skipped_before, epoch->seq,
         epoch->logical_time_us);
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

/* Changes the baseline, which must have ended. */
static json_t *waiting_calls_json(struct replay *replay) {
    if (replay->is_cut || replay->is_refused || replay->recorded.version == 0 ||
        !history_activate(replay->history, replay->baseline, &replay->version) ||
        !history_compile(replay->history, replay->baseline))
        return ctl_must(json_array());
    return ctl_dry_run_local(replay->baseline, replay->version.schema->name);
}

static json_t *report_of(struct replay *replay) {
    const char *name = replay->version.schema->name;
    stop_comparing(replay);
    if (!replay->report) {
        if (replay->skipped_count > 0)
            fprintf(stderr,
                    "maroonctl: nothing to compare: all calls of %s in that time were skipped\n",
                    name);
        else if (replay->recorded.version == 0)
            fprintf(stderr,
                    "maroonctl: nothing to compare: the application %s is not deployed, according "
                    "to %s\n",
                    name, history_span(replay->history)->source);
        else if (!replay->is_refused)
            fprintf(stderr,
                    "maroonctl: nothing to compare: %s had no calls in that time; start earlier\n",
                    name);
        return NULL;
    }

    json_t *report = json_incref(replay->report);
    json_object_set_new(report, "from", point_json(replay->first_epoch, replay->first_us));
    json_object_set_new(report, "to", point_json(replay->last_epoch, replay->last_us));
    json_object_set_new(report, "deployments", json_integer((json_int_t)replay->deployment_count));
    json_object_set_new(report, "stoppedEarly", json_boolean(replay->is_cut));
    json_object_set_new(report, "skipped", json_integer((json_int_t)replay->skipped_count));
    if (replay->skipped_count > 0)
        json_object_set_new(report, "lastSkipped",
                            point_json(replay->skipped_epoch, replay->skipped_us));
    json_object_set_new(report, "waitingCalls", waiting_calls_json(replay));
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
            *ret_is_idle =
                replay.skipped_count == 0 &&
                (report ? !ctl_number(report, "calls") && !ctl_number(report, "differing")
                        : !replay.is_refused);
        }
    }
    discard_comparison(&replay);
    json_decref(replay.report);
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
    if (ctl_number(report, "deployments") > 0)
        printf("the window spans a deployment or prune of %s, so each call is compared with the "
               "version that ran it\n",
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
        if (json_array_size(json_object_get(report, "waitingCalls")) > 0)
            printf("after a deployment, `task repair` would do this with the unfinished calls:\n");
        ctl_dry_run_print(json_object_get(report, "waitingCalls"), stdout);
    }
    fflush(stdout);
    const json_t *skipped = json_object_get(report, "lastSkipped");
    if (skipped)
        fprintf(
            stderr,
            "maroonctl: %" PRIu64 " calls were not compared, because they ran during a prune, or "
            "in a version that the new one cannot follow or take over from; start after %s (epoch "
            "%s)\n",
            ctl_number(report, "skipped"), ctl_said(skipped, "time"), ctl_said(skipped, "epoch"));
    if (ctl_number(report, "differing") > 0)
        return COMPARE_DIFFERENT;
    if (skipped)
        return COMPARE_NOTHING;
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
