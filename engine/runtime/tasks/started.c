#include "runtime/tasks/started.h"

#include "runtime/tasks/children.h"
#include "runtime/tasks/repair/checkpoints.h"

/* ---- changes ---- */

void tasks_started_add(const struct runtime *runtime, uint32_t version) {
    if (version == 0)
        return;
    struct started_calls *started = &runtime->deployment->started[version - 1];
    started->most++;
    started->in_pass++;
}

static bool has_run(const struct maroon_task *task) {
    return task->steps > 0 || task->undos > 0 || task->asks > 0 || tasks_has_checkpoint(task);
}

void tasks_started_note(const struct runtime *runtime, const struct maroon_task *task) {
    if (!call_has_ended(task) && has_run(task))
        tasks_started_add(runtime, call_version(task));
}

/* ---- the scan: each function returns the version that a row counts for, or 0 ---- */

static uint32_t version_of_call(const struct runtime *runtime, const void *row) {
    const struct maroon_task *task = row;
    struct maroon_child link;
    const bool counts =
        !call_has_ended(task) && (has_run(task) || tasks_child_link(runtime, task->id, &link));
    return counts ? call_version(task) : 0;
}

static uint32_t version_of_pin(const struct runtime *runtime, struct request_label label) {
    struct pin pin;
    return tasks_pin_read(runtime, label, &pin) ? (uint32_t)pin.code : 0;
}

/* A compensation that is being sent shares the pin of its registration. */
static uint32_t version_of_external(const struct runtime *runtime, const void *row) {
    const struct maroon_outside *external = row;
    return external->undoes == 0 ? version_of_pin(runtime, external_label(external)) : 0;
}

static uint32_t version_of_compensation(const struct runtime *runtime, const void *row) {
    return version_of_pin(runtime, compensation_label(row));
}

static const struct scanned_table {
    uint32_t table;
    uint32_t (*version_of)(const struct runtime *runtime, const void *row);
} SCANNED[STARTED_TABLES] = {{TASKS_TABLE_TASK, version_of_call},
                             {TASKS_TABLE_OUTSIDE, version_of_external},
                             {TASKS_TABLE_ON_FAILURE, version_of_compensation}};

/* Deleting a row moves the last one into its slot, so a pass from the end misses no row that stays. */
static void scan(const struct runtime *runtime, const struct scanned_table *scanned,
                 uint32_t rows_max, uint64_t *rows_left) {
    const struct generations *rows = &tasks_table(runtime, scanned->table)->rows;
    if (*rows_left > runtime_generations_count(rows))
        *rows_left = runtime_generations_count(rows);

    uint64_t buffer[ROW_WORDS];
    for (uint32_t i = 0; i < rows_max && *rows_left != 0; i++) {
        const uint32_t version =
            scanned->version_of(runtime, runtime_generations_row(rows, --*rows_left, buffer));
        if (version != 0)
            runtime->deployment->started[version - 1].in_pass++;
    }
}

void tasks_started_advance(const struct runtime *runtime, uint32_t rows_max) {
    struct deployment *deployment = runtime->deployment;
    struct started_scan *pass = &deployment->started_scan;
    for (uint32_t i = 0; !pass->is_running && i < deployment->slot_count; i++)
        deployment->started[i].in_pass = 0;

    bool has_ended = true;
    for (uint32_t i = 0; i < STARTED_TABLES; i++) {
        if (!pass->is_running)
            pass->rows_left[i] = UINT64_MAX;
        scan(runtime, &SCANNED[i], rows_max, &pass->rows_left[i]);
        has_ended &= pass->rows_left[i] == 0;
    }

    pass->is_running = !has_ended;
    pass->has_passed |= has_ended;
    for (uint32_t i = 0; has_ended && i < deployment->slot_count; i++)
        deployment->started[i].most = deployment->started[i].in_pass;
}

uint32_t tasks_unstarted_count(const struct runtime *runtime, uint32_t slot) {
    const struct deployment *deployment = runtime->deployment;
    const uint32_t calls = runtime_version_calls(runtime, slot);
    const uint64_t started = deployment->started[slot].most;
    return deployment->started_scan.has_passed && started < calls ? calls - (uint32_t)started : 0;
}
