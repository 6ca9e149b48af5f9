#include "dataplane/stages/usage.h"

#include <stdio.h>

#include "runtime/runtime.h"
#include "runtime/stored_queues.h"

#define SMALL_TABLE_ROWS 100 /* a smaller max_rows describes the data, and is meant to be reached */

static bool keys_level_off(const struct usage *usage, const struct runtime_capacity *capacity,
                           enum wire_setting setting, uint64_t limit) {
    double plateau = forecast_rate(&usage->key_byte_seconds);
    if (setting == WIRE_SETTING_idempotency_keys && capacity->keys_bytes)
        plateau *= (double)capacity->keys / (double)capacity->keys_bytes;
    return plateau < (double)limit;
}

/* Older levels don't count new keys. There, growth counts only if it fills the store within one span. */
static bool keys_expire_first(const struct usage *usage, const struct runtime *runtime,
                              const struct runtime_capacity *capacity, enum wire_setting setting,
                              uint64_t limit, uint64_t full_in_s) {
    struct wire_setting_fact span;
    if (capacity->keys_added)
        return keys_level_off(usage, capacity, setting, limit);
    runtime_setting_fact(runtime, WIRE_SETTING_idempotency_span_s, &span);
    return full_in_s > span.value;
}

static void publish_limit(struct usage *usage, const struct runtime *runtime,
                          const struct runtime_capacity *capacity, uint32_t index,
                          struct mailbox_usage *page) {
    const struct wire_setting_spec *spec = wire_setting_at(index);
    bool is_state = spec->setting == WIRE_SETTING_state_bytes;
    bool is_key_count = spec->setting == WIRE_SETTING_idempotency_keys;
    struct wire_setting_fact fact;
    runtime_setting_fact(runtime, spec->setting, &fact);
    uint64_t used = is_state ? capacity->state_used_bytes : fact.least;
    uint64_t needed = is_state ? used - capacity->finished_bytes : used;
    forecast_observe(&usage->limits[index], capacity->service_time_us, needed);
    uint64_t full_in_s = forecast_full_in_s(&usage->limits[index], needed, fact.value);
    if ((is_key_count || spec->setting == WIRE_SETTING_idempotency_bytes) && needed < fact.value &&
        keys_expire_first(usage, runtime, capacity, spec->setting, fact.value, full_in_s))
        full_in_s = FORECAST_NEVER;
    bool uncapped =
        is_key_count && fact.value == WIRE_KEYS_UNCAPPED && runtime_has(runtime, FEATURE_KEY_LOGS);
    atomic_store(&page->used, used);
    atomic_store(&page->needed, needed);
    atomic_store(&page->full_in_s, full_in_s);
    atomic_store(&page->limit, uncapped ? 0 : fact.value);
}

/* The table with the fewest seconds until it is full, within a day; otherwise the fullest one. */
struct tightest {
    struct usage *usage;
    uint64_t time_us, rows, max_rows, full_in_s;
    char name[MAILBOX_TABLE_NAME_BYTES];
};

static void observe_table(void *user, const struct runtime_bounded_table *table) {
    struct tightest *tightest = user;
    struct forecast *forecast = &tightest->usage->tables[table->number].rows;
    if (table->max_rows < SMALL_TABLE_ROWS)
        return;
    if (tightest->usage->tables[table->number].lasting != table->lasting)
        *forecast = (struct forecast){0};
    tightest->usage->tables[table->number].lasting = table->lasting;
    forecast_observe(forecast, tightest->time_us, table->rows);
    const uint64_t full_in_s = forecast_full_in_s(forecast, table->rows, table->max_rows);
    const bool is_urgent = full_in_s < FORECAST_ALARM_S || tightest->full_in_s < FORECAST_ALARM_S;
    if (is_urgent ? full_in_s > tightest->full_in_s
                  : table->rows * tightest->max_rows < tightest->rows * table->max_rows)
        return;
    tightest->rows = table->rows;
    tightest->max_rows = table->max_rows;
    tightest->full_in_s = full_in_s;
    snprintf(tightest->name, sizeof tightest->name, "%s", table->name);
}

static void publish_tables(struct usage *usage, const struct runtime *runtime, uint64_t time_us,
                           struct mailbox_status *status) {
    struct tightest tightest = {.usage = usage, .time_us = time_us, .full_in_s = FORECAST_NEVER};
    struct mailbox_usage *page = &status->usage[MAILBOX_USAGE_MAX_ROWS];
    runtime_bounded_tables(runtime, observe_table, &tightest);
    mailbox_text_store(status->tightest_table, tightest.name, sizeof tightest.name);
    atomic_store(&page->used, tightest.rows);
    atomic_store(&page->needed, tightest.rows);
    atomic_store(&page->full_in_s, tightest.full_in_s);
    atomic_store(&page->limit, tightest.max_rows);
}

static void publish_parked(uint64_t parked, uint64_t now_ns, struct mailbox_status *status) {
    if (parked && !atomic_load(&status->calls.parked))
        atomic_store(&status->calls.parked_since_ns, now_ns);
    atomic_store(&status->calls.parked, parked);
}

static void publish_queue(const struct stored_queue *queue, struct mailbox_queue *page) {
    static_assert(sizeof queue->method == sizeof page->method, "a name fits");
    atomic_store(&page->figures[MAILBOX_QUEUED], queue->queued);
    atomic_store(&page->figures[MAILBOX_RUNNING], queue->running);
    atomic_store(&page->figures[MAILBOX_OLDEST_S], queue->oldest_us / 1000000);
    atomic_store(&page->figures[MAILBOX_BACKLOG_PERCENT], queue->percent);
    atomic_store(&page->figures[MAILBOX_QUEUED_UNLIMITED], queue->queued_unlimited);
    mailbox_text_store(page->method, queue->method, sizeof queue->method);
}

static void publish_queues(const struct runtime *runtime, struct mailbox_status *status) {
    struct stored_queue queue, rest = {0};
    uint32_t count = 0, position = 0;
    for (; count < MAILBOX_QUEUES - 1 && stored_queue_next(runtime, &position, &queue); count++)
        publish_queue(&queue, &status->queues[count]);
    while (stored_queue_next(runtime, &position, &queue)) {
        memcpy(rest.method, "other", sizeof "other");
        rest.queued += queue.queued;
        rest.running += queue.running;
        rest.queued_unlimited += queue.queued_unlimited;
        rest.oldest_us = queue.oldest_us > rest.oldest_us ? queue.oldest_us : rest.oldest_us;
        rest.percent = queue.percent > rest.percent ? queue.percent : rest.percent;
    }
    publish_queue(&rest, &status->queues[count]);
}

void usage_publish(struct usage *usage, const struct runtime *runtime, uint64_t now_ns,
                   struct mailbox_status *status) {
    struct runtime_capacity capacity;
    runtime_capacity(runtime, &capacity);
    forecast_observe(&usage->key_byte_seconds, capacity.service_time_us,
                     capacity.keys_added_byte_seconds);
    for (uint32_t i = 0; i < WIRE_SETTINGS_COUNT; i++)
        if (wire_setting_is_room(wire_setting_at(i)->setting))
            publish_limit(usage, runtime, &capacity, i, &status->usage[i]);
    publish_tables(usage, runtime, capacity.service_time_us, status);
#define STATE_KIND(label, description) \
    atomic_store(&status->state_bytes.label, capacity.label##_bytes);
#include "common/state_kinds.def"
    publish_queues(runtime, status);
    publish_parked(capacity.parked_calls, now_ns, status);
    atomic_store(&status->calls.histories_bytes, capacity.histories_bytes);
    atomic_store(&status->calls.dropped_histories, capacity.dropped_histories);
}
