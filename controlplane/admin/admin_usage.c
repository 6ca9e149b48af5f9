#include "controlplane/admin/admin_usage.h"

#include <inttypes.h>
#include <sys/statvfs.h>

#include "common/clock.h"
#include "common/forecast.h"
#include "common/metrics.h"
#include "controlplane/arbiter/arbiter_values.h"
#include "controlplane/arbiter/budget.h"
#include "proto/minmax.h"
#include "runtime/state/key_files.h"

#define ALARM_PERCENT 80
#define DISK_FULL_BYTES (UINT64_C(128) << 20)
#define PARKED_ALARM_MS 10000
#define ARCHIVE_LATE_S 3600
#define LARGE_ARCHIVE_LATE_S 10
#define LARGE_ARCHIVE_PERCENT 2 /* of state-bytes */

struct limit {
    const char *name;
    uint64_t max, used, needed, full_in_s; /* as in struct mailbox_usage */
};

/* Returns false if the setting at this index limits nothing. */
static bool read_limit(const struct mailbox_status *status, uint32_t index,
                       struct limit *ret_limit) {
    const struct mailbox_usage *usage = &status->usage[index];
    ret_limit->name = index == MAILBOX_USAGE_MAX_ROWS ? "max_rows" : wire_setting_at(index)->name;
    ret_limit->max = atomic_load(&usage->limit); /* first, because it is written last */
    ret_limit->used = atomic_load(&usage->used);
    ret_limit->needed = atomic_load(&usage->needed);
    ret_limit->full_in_s = atomic_load(&usage->full_in_s);
    return ret_limit->max != 0;
}

static struct limit limit_of(const struct mailbox_status *status, enum wire_setting setting) {
    struct limit limit;
    (void)read_limit(status, wire_setting_index(setting), &limit);
    return limit;
}

json_t *admin_usage_json(const struct admin_setup *setup) {
    const struct mailbox_status *status = mailbox_status(setup->mailbox);
    json_t *limits = json_array(), *kinds = json_object();
    struct limit limit;
    for (uint32_t i = 0; i < MAILBOX_USAGE_COUNT; i++)
        if (read_limit(status, i, &limit))
            (void)json_array_append_new(limits,
                                        json_pack("{ss so so so}", "name", limit.name, "used",
                                                  arbiter_json_number(limit.used), "max",
                                                  arbiter_json_number(limit.max), "fullInS",
                                                  limit.full_in_s == FORECAST_NEVER
                                                      ? json_null()
                                                      : arbiter_json_number(limit.full_in_s)));
#define STATE_KIND(label, description) \
    admin_number(kinds, #label, atomic_load(&status->state_bytes.label));
#include "common/state_kinds.def"
    return json_pack("{so so}", "limits", limits, "stateBytes", kinds);
}

uint64_t admin_usage_memory_bytes(const struct admin_setup *setup) {
    const struct mailbox_status *status = mailbox_status(setup->mailbox);
    return budget_memory_needed(
        status->level,
        (struct budget_limits){limit_of(status, WIRE_SETTING_state_bytes).used,
                               limit_of(status, WIRE_SETTING_idempotency_bytes).used,
                               limit_of(status, WIRE_SETTING_idempotency_keys).used});
}

/* Expired files have spare room twice: while a snapshot needs them, and afterwards (key_files.h). */
static uint64_t key_files_most_bytes(const struct mailbox_status *status, uint64_t key_bytes) {
    return level_has(status->level, FEATURE_KEY_FILES)
               ? key_bytes + 2 * max_of(key_bytes / 8, KEY_FILES_SPARE_BYTES)
               : 0;
}

/* Returns false if the free space is not known. */
static bool read_free_disk(const struct admin_setup *setup, uint64_t *ret_bytes) {
    struct statvfs disk;
    *ret_bytes = atomic_load(&mailbox_status(setup->mailbox)->storage.free_bytes);
    if (*ret_bytes)
        return true;

    /* Without a journal, no other thread watches the disk. */
    if (statvfs(setup->config->data_dir, &disk) != 0)
        return false;
    *ret_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
    return true;
}

/* Snapshots count by the state's usage, because `auto` sizes its limit for the memory. */
bool admin_usage_disk_refuses(const struct admin_setup *setup, uint64_t key_bytes,
                              char ret_why[CONTROL_WHY_BYTES]) {
    const struct mailbox_status *status = mailbox_status(setup->mailbox);
    uint64_t free_bytes;
    if (!read_free_disk(setup, &free_bytes))
        return false;

    const uint64_t room_bytes = free_bytes + atomic_load(&status->key_files.bytes) +
                                atomic_load(&status->log_reserved_bytes) +
                                atomic_load(&status->storage.snapshot_bytes);
    const uint64_t keys_bytes = key_files_most_bytes(status, key_bytes);
    const uint64_t journal_bytes = atomic_load(&status->storage.journal_needed_bytes);
    const uint64_t snapshots_bytes =
        journal_bytes ? limit_of(status, WIRE_SETTING_state_bytes).used / 2 * 5 : 0;
    if (room_bytes >= keys_bytes + journal_bytes + snapshots_bytes)
        return false;
    snprintf(ret_why, CONTROL_WHY_BYTES,
             "data-dir has %" PRIu64 " MiB, but needs %" PRIu64 " for idempotency-bytes, %" PRIu64
             " for snapshots and %" PRIu64 " for the journal",
             room_bytes >> 20, keys_bytes >> 20, snapshots_bytes >> 20, journal_bytes >> 20);
    return true;
}

/* ---- metrics ---- */

enum figure { FIGURE_USED, FIGURE_MAX, FIGURE_FULL_IN };

static void by_limit(struct metric metric, const struct mailbox_status *status,
                     enum figure figure) {
    struct limit limit;
    for (uint32_t i = 0; i < MAILBOX_USAGE_COUNT; i++) {
        if (!read_limit(status, i, &limit))
            continue;
        const uint64_t figures[] = {limit.used, limit.max, limit.full_in_s};
        if (figures[figure] == FORECAST_NEVER)
            fprintf(metric.out, "maroon_%s{setting=\"%s\"} +Inf\n", metric.name, limit.name);
        else
            metric_series(metric, "setting", limit.name, figures[figure]);
    }
}

static void by_kind(struct metric metric, const struct mailbox_status *status) {
#define STATE_KIND(label, description) \
    metric_series(metric, "kind", #label, atomic_load(&status->state_bytes.label));
#include "common/state_kinds.def"
}

static uint64_t own_memory_bytes(const struct admin_setup *setup) {
    return budget_node_bytes(arbiter_members(setup->arbiter), setup->config->node_index, 0);
}

void admin_usage_metrics(const struct admin_setup *setup, FILE *out) {
    const struct mailbox_status *status = mailbox_status(setup->mailbox);
#define METRICS_USAGE
#include "common/metrics.def"
}

/* ---- alarms ---- */

static bool is_low(struct limit limit, char ret_cause[ADMIN_ALARM_BYTES]) {
    if (!limit.max)
        return false;
    uint64_t percent = limit.needed * 100 / limit.max;
    bool full_soon = limit.full_in_s < FORECAST_ALARM_S;
    if (full_soon && percent < 100)
        snprintf(ret_cause, ADMIN_ALARM_BYTES,
                 "%" PRIu64 "%% of %s is in use, and it will be full within %" PRIu64 " h", percent,
                 limit.name, limit.full_in_s / 3600 + 1);
    else
        snprintf(ret_cause, ADMIN_ALARM_BYTES, "%" PRIu64 "%% of %s is in use", percent,
                 limit.name);
    return full_soon || percent >= ALARM_PERCENT;
}

static void limit_alarms(const struct mailbox_status *status, struct alarms *alarms) {
    char cause[ADMIN_ALARM_BYTES];
    if (is_low(limit_of(status, WIRE_SETTING_state_bytes), cause))
        ALARM_RAISE(alarms, state_low, cause);
    if (is_low(limit_of(status, WIRE_SETTING_idempotency_bytes), cause) ||
        is_low(limit_of(status, WIRE_SETTING_idempotency_keys), cause))
        ALARM_RAISE(alarms, idempotency_keys_low, cause);
    if (is_low(limit_of(status, WIRE_SETTING_ranges_max), cause) ||
        is_low(limit_of(status, WIRE_SETTING_ranges_retired_max), cause))
        ALARM_RAISE(alarms, key_ranges_low, cause);
}

static void table_alarm(const struct mailbox_status *status, struct alarms *alarms) {
    char cause[ADMIN_ALARM_BYTES], table[MAILBOX_TABLE_NAME_BYTES], name[sizeof table + 24];
    struct limit limit;
    (void)read_limit(status, MAILBOX_USAGE_MAX_ROWS, &limit);
    (void)mailbox_text_load(status->tightest_table, table, sizeof table);
    snprintf(name, sizeof name, "max_rows of %s", table);
    limit.name = name;
    if (is_low(limit, cause))
        ALARM_RAISE(alarms, table_low, cause);
}

static void parked_alarm(const struct mailbox_status *status, struct alarms *alarms) {
    uint64_t parked = atomic_load(&status->calls.parked);
    if (!parked ||
        clock_now_ms() < atomic_load(&status->calls.parked_since_ns) / 1000000 + PARKED_ALARM_MS)
        return;
    const struct limit keys = limit_of(status, WIRE_SETTING_idempotency_bytes),
                       state = limit_of(status, WIRE_SETTING_state_bytes);
    const bool for_keys = keys.used > keys.max && state.used < state.max;
    ALARM_RAISE(alarms, durable_calls_parked,
                for_keys ? "the store of idempotency keys has no room for the results"
                         : "the state has no room for the next step",
                parked,
                for_keys ? "wait until keys expire, or raise idempotency-bytes with maroonctl set"
                         : "delete rows, cancel calls, or raise state-bytes with maroonctl set");
}

static void archive_alarm(const struct mailbox_status *status, struct alarms *alarms) {
    const bool is_large =
        atomic_load(&status->calls.archive_bytes) >
        limit_of(status, WIRE_SETTING_state_bytes).max / 100 * LARGE_ARCHIVE_PERCENT;
    if (atomic_load(&status->calls.archive_age_s) >=
        (is_large ? LARGE_ARCHIVE_LATE_S : ARCHIVE_LATE_S))
        ALARM_RAISE(alarms, archive_late);
}

static void memory_alarm(const struct admin_setup *setup, struct alarms *alarms) {
    const struct mailbox_status *status = mailbox_status(setup->mailbox);
    const uint64_t key_count = limit_of(status, WIRE_SETTING_idempotency_keys).max;
    const struct budget_limits limits = {limit_of(status, WIRE_SETTING_state_bytes).max,
                                         limit_of(status, WIRE_SETTING_idempotency_bytes).max,
                                         key_count ? key_count : WIRE_KEYS_UNCAPPED};
    const uint64_t needed_bytes = budget_memory_needed(status->level, limits);
    const uint64_t own_bytes = own_memory_bytes(setup);
    if (!limits.state_bytes || !own_bytes || own_bytes >= needed_bytes)
        return;
    ALARM_RAISE(alarms, node_too_small, own_bytes >> 20, needed_bytes >> 20);
}

void admin_usage_alarms(const struct admin_setup *setup, struct alarms *alarms) {
    const struct mailbox_status *status = mailbox_status(setup->mailbox);
    limit_alarms(status, alarms);
    table_alarm(status, alarms);
    parked_alarm(status, alarms);
    archive_alarm(status, alarms);
    memory_alarm(setup, alarms);

    uint64_t free_bytes;
    if (read_free_disk(setup, &free_bytes) && free_bytes < DISK_FULL_BYTES)
        ALARM_RAISE(alarms, disk_full, free_bytes >> 20);

    char cause[CONTROL_WHY_BYTES];
    if (admin_usage_disk_refuses(setup, limit_of(status, WIRE_SETTING_idempotency_bytes).max,
                                 cause))
        ALARM_RAISE(alarms, disk_too_small, cause);
}
