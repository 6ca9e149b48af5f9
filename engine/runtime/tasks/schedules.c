/* Methods that are called by the clock: (maroon.every). Each has a row among those of calls, whose turn is
 * its next time. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/choice.h"
#include "runtime/exec/module.h"
#include "runtime/exec/read.h"
#include "runtime/exec/report.h"
#include "runtime/tasks/past_runs.h"
#include "runtime/tasks/queues/queues.h"
#include "runtime/tasks/tasks.h"
#include "schema/clock.h"

static const struct schema_zone *zone_of(const struct runtime *runtime,
                                         const struct maroon_schedule *schedule) {
    static const struct schema_zone UTC;
    const struct method_entry *method =
        runtime_method_find(runtime, schedule->service, schedule->method);
    return runtime_has(runtime, FEATURE_TIME_ZONES) && method != NULL ? &method->schema->zone
                                                                      : &UTC;
}

static uint64_t next_turn(const struct runtime *runtime, const struct maroon_schedule *schedule) {
    const uint64_t now_us = region(runtime)->logical_time_us;
    struct schema_clock clock;
    const char *wrong = schema_clock_parse(schedule->every, &clock);
    assert(wrong == NULL); /* the schema was read */
    (void)wrong;
    return turn_make(TURN_TIME, schema_zone_next(zone_of(runtime, schedule), &clock, now_us));
}

/* ---- which there are ---- */

static void delete_row(struct runtime *runtime, uint64_t id) {
    const struct maroon_task task = tasks_get(runtime, id);
    past_runs_delete(&task);
    call_delete(runtime, id);
}

static void begin(struct runtime *runtime, const struct method_entry *method,
                  struct maroon_schedule *schedule) {
    memset(schedule->every, 0, sizeof schedule->every);
    memcpy(schedule->every, method->schema->every, strlen(method->schema->every));
    schedule_set_zone_hash(schedule, schema_zone_hash(zone_of(runtime, schedule)));
    uint64_t id = tasks_id(runtime);
    id = RUNTIME_CHOOSE(runtime, id, .kind = RUNTIME_CHOICE_SCHEDULE,
                        wire_method_key(schedule->service, schedule->method));
    if (schedule->task != 0)
        delete_row(runtime, schedule->task);
    schedule->task = id;
    call_create_schedule(runtime, schedule, next_turn(runtime, schedule));
    maroon_schedule_save(schedule);
}

static bool goes_on(const struct runtime *runtime, const struct maroon_schedule *schedule) {
    const struct method_entry *method =
        runtime_method_find(runtime, schedule->service, schedule->method);
    return method != NULL && method->schema != NULL && *method->schema->every != '\0';
}

static void fit(void *user) {
    struct runtime *runtime = user;
    const struct generations *rows = &tasks_table(runtime, TASKS_TABLE_SCHEDULE)->rows;
    for (uint64_t i = runtime_generations_count(rows); i-- > 0;) { /* the last one fills a hole */
        struct maroon_schedule schedule;
        runtime_generations_at(rows, i, &schedule);
        if (goes_on(runtime, &schedule))
            continue;
        delete_row(runtime, schedule.task);
        (void)maroon_schedule_delete(schedule.service, schedule.method);
    }
    for (uint32_t i = 0; i <= runtime->method_mask; i++) {
        const struct method_entry *method = &runtime->methods[i];
        struct maroon_schedule schedule;
        if (method->handler == NULL || method->schema == NULL || *method->schema->every == '\0')
            continue;
        if (!maroon_schedule_get((uint32_t)(method->ids >> 32), (uint32_t)method->ids, &schedule) ||
            strcmp(schedule.every, method->schema->every) != 0 ||
            schedule_zone_hash(&schedule) != schema_zone_hash(zone_of(runtime, &schedule)))
            begin(runtime, method, &schedule);
    }
}

void tasks_schedules_fit(struct runtime *runtime) {
    bool any = runtime_generations_count(&tasks_table(runtime, TASKS_TABLE_SCHEDULE)->rows) > 0;
    for (uint32_t i = 0; i <= runtime->method_mask && !any; i++)
        any = runtime->methods[i].handler != NULL && runtime->methods[i].schema != NULL &&
              *runtime->methods[i].schema->every != '\0';
    if (any)
        tasks_transact(runtime, fit, runtime);
}

uint64_t tasks_schedule_next_turn(const struct runtime *runtime, const struct maroon_task *task) {
    struct maroon_schedule schedule;
    bool there = maroon_schedule_get(task->service, task->method, &schedule);
    assert(there);
    (void)there;
    return next_turn(runtime, &schedule);
}

/* ---- its time has come ---- */

struct run {
    struct runtime *runtime;
    struct maroon_task *task;
    bool full;     /* the state has no room for a call */
    bool left_out; /* set: it was busy or full */
    bool repeats;  /* set: it ran for this time before a clock rewind */
};

/* A schedule has one call at a time, so a full backlog does not refuse it. */
static uint64_t begin_run(struct runtime *runtime, const struct maroon_task *task) {
    const struct method_entry *method = runtime_method_find(runtime, task->service, task->method);
    struct queue_ticket ticket;
    tasks_queue_look(runtime, method->schema, NULL, 0, &ticket);
    return tasks_queue_begin(runtime, &ticket, method->schema, method->application->code, NULL, 0,
                             call_turn_now(runtime));
}

static void run(void *user) {
    struct run *r = user;
    struct runtime *runtime = r->runtime;
    struct maroon_task *task = r->task, last;
    struct maroon_schedule schedule;
    bool there = maroon_schedule_get(task->service, task->method, &schedule);
    assert(there);
    (void)there;
    bool busy = tasks_read(runtime, schedule.running, &last) && !call_has_ended(&last);
    const uint64_t next = next_turn(runtime, &schedule); /* what was missed is one run */
    const struct run_period period = {region(runtime)->logical_time_us, turn_at(next)};

    r->repeats = past_runs_overlap(runtime, task, period);
    r->left_out = !r->repeats && (busy || r->full);
    if (r->left_out) {
        schedule.missed++;
    } else if (!r->repeats) {
        schedule.running = begin_run(runtime, task);
        past_runs_add(runtime, task, period);
    }

    maroon_schedule_save(&schedule);
    task->changed_us = region(runtime)->logical_time_us;
    call_set_turn(runtime, task, next);
}

void tasks_schedule_run(struct runtime *runtime, struct maroon_task *task) {
    struct run r = {.runtime = runtime, .task = task};
    struct maroon_task before = *task;
    if (!tasks_try(runtime, run, &r)) {
        *task = before;
        r.full = true;
        report_run_skipped(runtime, task, MRN_CODE_RESOURCE_EXHAUSTED,
                           "the state is full; raise state-bytes");
        tasks_transact_turn(runtime, run, &r);
    }
    if (r.repeats)
        report_run_skipped(runtime, task, MRN_CODE_ALREADY_EXISTS,
                           "it ran for this time before the clock was rewound");
    runtime->counters.runs_left_out += r.left_out;
}

/* ---- for operators ---- */

static_assert(sizeof(((struct runtime_clock_method *)NULL)->zone) == SCHEMA_ZONE_NAME_BYTES,
              "it fits");

static int compare_next(const void *a, const void *b) {
    const struct runtime_clock_method *left = a, *right = b;
    return left->next_us != right->next_us ? (left->next_us > right->next_us ? 1 : -1)
                                           : strcmp(left->name, right->name);
}

uint32_t runtime_clock_methods(struct runtime *runtime, struct runtime_clock_method *ret_methods,
                               uint32_t max, uint64_t *ret_logical_time_us) {
    *ret_logical_time_us = region(runtime)->logical_time_us;
    if (runtime->deployment == NULL)
        return 0;
    const struct generations *rows = &tasks_table(runtime, TASKS_TABLE_SCHEDULE)->rows;
    uint64_t count = runtime_generations_count(rows);
    count = count < max ? count : max;
    for (uint64_t i = 0; i < count; i++) {
        struct runtime_clock_method *method = &ret_methods[i];
        struct maroon_schedule schedule;
        struct maroon_task task;
        runtime_generations_at(rows, i, &schedule);
        *method = (struct runtime_clock_method){.left_out = schedule.missed};
        tasks_method_name(runtime, 0, schedule.service, schedule.method, method->name);
        snprintf(method->every, sizeof method->every, "%s", schedule.every);
        memcpy(method->zone, zone_of(runtime, &schedule)->name, sizeof method->zone);
        if (tasks_head(runtime)->paused == 0 && tasks_read(runtime, schedule.task, &task))
            method->next_us = turn_at(task.turn);
        if (tasks_read(runtime, schedule.running, &task) && !call_has_ended(&task))
            method->running = task.id;
    }
    qsort(ret_methods, count, sizeof *ret_methods, compare_next);
    return (uint32_t)count;
}
