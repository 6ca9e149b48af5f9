/* What a deployment does to queues. The rows of Queue follow the active versions. A queue that loses its
 * option has no limits any more, and one that loses its method keeps them for the calls that it has. */
#include <stdio.h>

#include "runtime/exec/module.h"
#include "runtime/tasks/queues/queues.h"
#include "schema/queue.h"

static bool is_occupied(const struct maroon_queue *queue) {
    return queue->queued > 0 || queue->running > 0;
}

static void set_limits(struct runtime *runtime, struct maroon_queue *queue,
                       const struct schema_queue *limits) {
    if (is_occupied(queue) &&
        (queue->concurrency != limits->concurrency || queue->interval_us != limits->interval_us))
        tasks_head_write(runtime)->refit_key = 1;
    queue->concurrency = limits->concurrency;
    queue->interval_us = limits->interval_us;
    queue->backlog = limits->backlog;
    queue->total_backlog = limits->total_backlog;
    if (runtime_has(runtime, FEATURE_LINES) && limits->has_default_total)
        queue->total_backlog = UINT32_MAX;
    if (runtime_has(runtime, FEATURE_LINES) && limits->has_default_backlog)
        queue->backlog = QUEUE_DEFAULT_BACKLOG;
}

static void retire_undeclared(struct runtime *runtime) {
    static const struct schema_queue NONE = {.backlog = UINT32_MAX, .total_backlog = UINT32_MAX};
    const struct generations *rows = &tasks_table(runtime, TASKS_TABLE_QUEUE)->rows;
    for (uint64_t i = runtime_generations_count(rows); i-- > 0;) { /* the last one fills a hole */
        struct maroon_queue queue;
        runtime_generations_at(rows, i, &queue);
        const struct schema_method *method =
            tasks_method_of(runtime, 0, (uint32_t)(queue.method >> 32), (uint32_t)queue.method);
        if (method != NULL && method->queue != NULL)
            continue;
        if (!is_occupied(&queue)) {
            (void)maroon_queue_delete(queue.method);
            continue;
        }
        if (method != NULL)
            set_limits(runtime, &queue, &NONE);
        queue.position = 0;
        maroon_queue_save(&queue);
    }
}

static void fit(void *user) {
    struct runtime *runtime = user;
    retire_undeclared(runtime);
    for (uint32_t i = 0; i <= runtime->method_mask; i++) {
        const struct method_entry *entry = &runtime->methods[i];
        const struct schema_method *method = entry->schema;
        struct maroon_queue queue;
        if (entry->handler == NULL || method == NULL || method->queue == NULL)
            continue;
        (void)maroon_queue_get(entry->ids, &queue);
        set_limits(runtime, &queue, method->queue);
        queue.key_number = schema_queue_key_number(method->queue);
        queue.position = (uint32_t)(method - entry->application->schema->methods) + 1;
        snprintf(queue.name, sizeof queue.name, TASKS_NAME_FORMAT, method->service, method->name);
        maroon_queue_save(&queue);
    }
}

void tasks_queues_fit(struct runtime *runtime) {
    if (tasks_has_queues(runtime))
        tasks_transact(runtime, fit, runtime);
}

static bool find_queue(const struct runtime *runtime, const struct schema_method *method,
                       struct maroon_queue *ret_queue) {
    return method->queue != NULL &&
           tasks_queue_row(runtime, TASKS_TABLE_QUEUE, tasks_method_ids(method), ret_queue);
}

/* Among the queues that `next` declares before the current one, `last` had the highest position so far,
 * and `last_occupied` the highest of those with calls. */
bool tasks_queues_allow(const struct runtime *runtime, const struct schema *next,
                        char ret_reason[REASON_STORED_BYTES]) {
    struct maroon_queue queue, last = {0}, last_occupied = {0};
    for (uint32_t i = 0; tasks_has_queues(runtime) && i < next->method_count; i++) {
        if (!find_queue(runtime, &next->methods[i], &queue))
            continue;
        if (is_occupied(&queue) &&
            queue.key_number != schema_queue_key_number(next->methods[i].queue)) {
            reason_print(ret_reason, REASON_QUEUE_REKEYED, "%s", queue.name);
            return false;
        }
        const struct maroon_queue *other = is_occupied(&queue) ? &last : &last_occupied;
        if (queue.position != 0 && queue.position < other->position) {
            reason_print(ret_reason, REASON_QUEUES_REORDERED, "%.100s|%.100s", queue.name,
                         other->name);
            return false;
        }
        if (queue.position > last.position)
            last = queue;
        if (queue.position > last_occupied.position && is_occupied(&queue))
            last_occupied = queue;
    }
    return true;
}
