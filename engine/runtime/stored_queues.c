#include "runtime/stored_queues.h"

#include "runtime/tasks/queues/queues.h"

static_assert(sizeof(struct maroon_queue){0}.name == STORED_QUEUE_NAME_BYTES &&
                  sizeof(struct maroon_queue_key){0}.text == STORED_QUEUE_KEY_BYTES,
              "texts are copied whole");

static bool has_queues(const struct runtime *runtime) {
    return runtime->deployment != NULL && tasks_has_queues(runtime);
}

static bool row_at(const struct runtime *runtime, uint32_t table, uint64_t position,
                   void *ret_row) {
    if (!has_queues(runtime) ||
        position >= runtime_generations_count(&tasks_table(runtime, table)->rows))
        return false;
    runtime_generations_at(&tasks_table(runtime, table)->rows, position, ret_row);
    return true;
}

static uint64_t oldest_us(const struct runtime *runtime, uint32_t index, uint64_t owner) {
    struct maroon_queue_call first;
    return tasks_queue_first(runtime, index, owner, &first)
               ? tasks_service_us(runtime) - first.since_us
               : 0;
}

static uint32_t limit_of(uint32_t backlog) {
    return backlog != UINT32_MAX ? backlog : 0;
}

static uint32_t percent_of(uint64_t queued, uint32_t backlog) {
    return backlog != 0 ? (uint32_t)(queued * 100 / backlog) : 0;
}

static struct stored_queue describe(const struct runtime *runtime, const struct maroon_queue *queue,
                                    const struct maroon_queue_key *key) {
    struct stored_queue described = {
        .queued = key->queued,
        .running = key->running,
        .percent =
            percent_of(tasks_queue_backlog_used(runtime, queue, key), tasks_queue_backlog(queue)),
        .concurrency = queue->concurrency,
        .backlog = limit_of(tasks_queue_backlog(queue)),
        .total_backlog = limit_of(queue->total_backlog),
        .interval_us = queue->interval_us};
    memcpy(described.method, queue->name, sizeof described.method - 1);
    memcpy(described.key, key->text, sizeof described.key - 1);
    return described;
}

bool stored_queue_next(const struct runtime *runtime, uint32_t *position,
                       struct stored_queue *ret_queue) {
    struct maroon_queue queue;
    struct maroon_queue_key fullest = {0};
    do {
        if (!row_at(runtime, TASKS_TABLE_QUEUE, (*position)++, &queue))
            return false;
    } while (queue.position == 0 && queue.queued == 0 && queue.running == 0);

    const uint64_t end[3] = {queue.method, UINT64_MAX, UINT64_MAX};
    const uint64_t *found = runtime_btree_below(
        tasks_queue_index(runtime, TASKS_TABLE_QUEUE_KEY, QUEUE_KEY_BY_QUEUED), end, true);
    if (found != NULL && found[0] == queue.method && found[1] > 0)
        (void)tasks_queue_row(runtime, TASKS_TABLE_QUEUE_KEY, found[2], &fullest);
    *ret_queue = describe(runtime, &queue, &fullest);
    ret_queue->queued = queue.queued;
    ret_queue->running = queue.running;
    ret_queue->queued_unlimited = ret_queue->total_backlog == 0 ? queue.queued : 0;
    ret_queue->oldest_us = oldest_us(runtime, QUEUE_CALL_BY_METHOD, queue.method);
    if (percent_of(queue.queued, queue.total_backlog) > ret_queue->percent)
        ret_queue->percent = percent_of(queue.queued, queue.total_backlog);
    return true;
}

bool stored_queue_key_at(const struct runtime *runtime, uint64_t position,
                         struct stored_queue *ret_key) {
    struct maroon_queue_key key;
    struct maroon_queue queue;
    if (!row_at(runtime, TASKS_TABLE_QUEUE_KEY, position, &key))
        return false;
    (void)tasks_queue_row(runtime, TASKS_TABLE_QUEUE, key.method, &queue);
    *ret_key = describe(runtime, &queue, &key);
    ret_key->oldest_us = oldest_us(runtime, QUEUE_CALL_BY_KEY, key.id);
    return true;
}

bool stored_queue_of_call(const struct runtime *runtime, uint64_t id,
                          char ret_key[STORED_QUEUE_KEY_BYTES], bool *ret_holds_slot) {
    struct maroon_queue_call call;
    struct maroon_queue_key key;
    if (!has_queues(runtime) || !tasks_queue_row(runtime, TASKS_TABLE_QUEUE_CALL, id, &call) ||
        call.state == QUEUE_BELOW)
        return false;
    (void)tasks_queue_row(runtime, TASKS_TABLE_QUEUE_KEY, call.queue_key, &key);
    memcpy(ret_key, key.text, STORED_QUEUE_KEY_BYTES);
    *ret_holds_slot = call.state == QUEUE_RUNNING;
    return true;
}
