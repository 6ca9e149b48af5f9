/* Rows for which calls wait. A change of such a row costs the same however many wait for it: it is noted
 * here, and they go on one after the other. */
#include <string.h>

#include "common/mutant.h"
#include "runtime/exec/module.h"
#include "runtime/tasks/repair/copies.h"

__extension__ typedef unsigned __int128 wide;

static uint64_t mix(uint64_t hash, uint64_t word) {
    wide product = (wide)(hash ^ word) * UINT64_C(0x9e3779b97f4a7c15);
    return (uint64_t)product ^ (uint64_t)(product >> 64);
}

/* A field may become wider from version to version, and its value stays. */
static uint64_t field_hash(const struct schema_field *field, const uint8_t *at, uint64_t hash) {
    uint64_t word = 0;
    if (field->kind != SCHEMA_TEXT && field->kind != SCHEMA_BYTES) {
        memcpy(&word, at, field->value_bytes < sizeof word ? field->value_bytes : sizeof word);
        if (field->kind == SCHEMA_INT32)
            word = (uint64_t)(int64_t)(int32_t)word;
        return mix(hash, word);
    }
    uint32_t length_bytes;
    if (field->kind == SCHEMA_TEXT)
        length_bytes = (uint32_t)strnlen((const char *)at, field->max_bytes);
    else
        memcpy(&length_bytes, at - field->offset + field->length_offset, sizeof length_bytes);
    for (size_t i = 0; i < length_bytes; i += sizeof word) {
        word = 0;
        memcpy(&word, at + i, length_bytes - i < sizeof word ? length_bytes - i : sizeof word);
        hash = mix(hash, word);
    }
    return mix(hash, length_bytes);
}

uint64_t tasks_row_hash(const struct runtime *runtime, const struct row_table *table,
                        const void *stored) {
    const struct schema_table *schema = table->schema;
    uint64_t hash;
    memcpy(&hash, runtime->config.origin_hash.bytes, sizeof hash);
    hash = mix(hash, table->lasting);
    for (uint32_t i = 0; i < schema->key_count; i++)
        hash = field_hash(schema->key[i], (const uint8_t *)stored + schema->key[i]->offset, hash);
    return hash;
}

static bool is_watched(struct runtime *runtime, uint64_t row) {
    const uint64_t from[2] = {row, 0};
    uint32_t index = tasks_table(runtime, TASKS_TABLE_WATCH)->first_index;
    const uint64_t *found = runtime_btree_above(&runtime->rows.btrees[index], from, true);
    return found != NULL && found[0] == row;
}

void tasks_wake(struct runtime *runtime, const struct row_table *table, const void *stored) {
    if (module_current->application == tasks_application(runtime))
        return;
    uint64_t row = tasks_row_hash(runtime, table, stored);
    if (!is_watched(runtime, row) || MUTANT(wake_up_lost))
        return;
    const struct row_application *before = module_enter(tasks_application(runtime));
    struct maroon_changed changed;
    bool there = maroon_changed_get(row, &changed);
    changed.below = tasks_queue(runtime);
    if (!there)
        changed.number = changed.below;
    /* Otherwise a full state would refuse to delete a row that a call waits for. */
    bool overdrew = runtime->state.overdraws;
    runtime->state.overdraws |= runtime_has(runtime, FEATURE_FULL_STATE_RECOVERY);
    const int64_t before_bytes = runtime->state.budget_left_bytes;
    maroon_changed_save(&changed);
    module_current->exempt_bytes += (int32_t)(before_bytes - runtime->state.budget_left_bytes);
    runtime->state.overdraws = overdrew;
    (void)module_enter(before);
}

uint32_t tasks_first_change(struct runtime *runtime, const struct maroon_task *task,
                            uint64_t before, uint32_t otherwise) {
    const struct generations *watches = &tasks_table(runtime, TASKS_TABLE_WATCH)->rows;
    const struct generations *changes = &tasks_table(runtime, TASKS_TABLE_CHANGED)->rows;
    uint32_t place = otherwise;
    for (uint32_t i = 0; i < task->watches && runtime_generations_count(changes) > 0; i++) {
        uint64_t number = task->first_watch + i;
        struct maroon_watch watch;
        struct maroon_changed changed;
        if (runtime_generations_read(watches, &number, &watch) &&
            runtime_generations_read(changes, &watch.row, &changed) && number < changed.below &&
            changed.number < before && !copies_change_is_invisible(runtime, task, watch.place)) {
            before = changed.number;
            place = watch.place;
        }
    }
    return place;
}

/* A new number puts a watch behind all changes so far. */
static void renew_watches(void *user) {
    struct runtime *runtime = module_current->runtime;
    struct maroon_task *task = user;
    const uint64_t first = task->first_watch;
    for (uint32_t i = 0; i < task->watches; i++) {
        struct maroon_watch watch;
        (void)maroon_watch_get(first + i, &watch);
        (void)maroon_watch_delete(first + i);
        watch.number = tasks_queue(runtime);
        maroon_watch_insert(&watch);
        if (i == 0)
            task->first_watch = watch.number;
    }
    tasks_store(runtime, task);
}

uint32_t tasks_watch_fired(struct runtime *runtime, const struct maroon_watch *watch) {
    struct maroon_task task = tasks_get(runtime, watch->task);
    if (!copies_change_is_invisible(runtime, &task, watch->place))
        return watch->place;

    const uint32_t place = tasks_first_change(runtime, &task, UINT64_MAX, MRN_WAIT_OVER);
    return place != MRN_WAIT_OVER || tasks_try(runtime, renew_watches, &task) ? place
                                                                              : watch->place;
}

void tasks_unwatch(struct maroon_task *task) {
    for (uint32_t i = 0; i < task->watches; i++)
        (void)maroon_watch_delete(task->first_watch + i);
    task->watches = 0;
}
