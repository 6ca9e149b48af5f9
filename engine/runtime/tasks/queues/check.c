/* Recounts the calls of each key and queue, and checks that no queued call has been stranded. */
#include "runtime/tasks/queues/queues.h"

struct counts {
    uint64_t queued, running;
};

static uint64_t count_rows(const struct runtime *runtime, uint32_t table) {
    return runtime_generations_count(&tasks_table(runtime, table)->rows);
}

/* Counts the calls of a key or of a method, depending on `index`. */
static struct counts recount(const struct runtime *runtime, uint32_t index, uint64_t owner) {
    struct btree *calls = tasks_queue_index(runtime, TASKS_TABLE_QUEUE_CALL, index);
    struct counts counts = {0};
    for (uint64_t state = QUEUE_IN_LINE; state <= QUEUE_RUNNING; state++) {
        uint64_t at[4] = {state, owner};
        const uint64_t *found;
        while ((found = runtime_btree_above(calls, at, false)) != NULL && found[0] == state &&
               found[1] == owner) {
            memcpy(at, found, sizeof at);
            counts.running += state == QUEUE_RUNNING;
            counts.queued += state != QUEUE_RUNNING;
        }
    }
    return counts;
}

static const char *check_call(const struct runtime *runtime, const struct maroon_queue_call *call) {
    struct maroon_task task;
    struct maroon_queue_key key;
    struct maroon_queue queue;
    const bool is_second = call->state == QUEUE_BELOW && tasks_queue_has_call(runtime, ~call->task);
    if (!tasks_read(runtime, is_second ? ~call->task : call->task, &task) ||
        call_state_of(&task) == CALL_ENDED || call->state > QUEUE_BELOW)
        return "queues: an entry has no living call";
    if (call->state == QUEUE_BELOW)
        return call->queue_key == 0 || tasks_queue_has_call(runtime, call->queue_key)
                   ? NULL
                   : "queues: a call has left before its descendant";
    if (!tasks_queue_row(runtime, TASKS_TABLE_QUEUE_KEY, call->queue_key, &key) ||
        !tasks_queue_row(runtime, TASKS_TABLE_QUEUE, call->method, &queue) ||
        key.method != call->method)
        return "queues: a call has no key or no queue";
    /* A restored call that is canceled in line keeps its error until it is reconciled. */
    if (call->state != QUEUE_RUNNING && task.saved_bytes > 0 && task.result == MRN_CODE_OK)
        return "queues: a call has started without a slot";
    if (call->state == QUEUE_ASIDE && task.stage == MAROON_STAGE_WAITING && task.turn == TURN_NEVER)
        return "queues: a call is not in line, and has no turn";
    return NULL;
}

static const char *check_key(const struct runtime *runtime, const struct maroon_queue_key *key) {
    const struct counts counts = recount(runtime, QUEUE_CALL_BY_KEY, key->id);
    struct maroon_queue queue;
    if (counts.queued != key->queued || counts.running != key->running)
        return "queues: a key's counts are wrong";
    (void)tasks_queue_row(runtime, TASKS_TABLE_QUEUE, key->method, &queue);
    if (counts.queued + counts.running == 0)
        return key->due_us != QUEUE_NEVER ? NULL : "queues: an idle key is never deleted";
    if (tasks_head(runtime)->refit_key == 0 &&
        key->due_us > tasks_queue_key_due_us(runtime, &queue, key))
        return "queues: a key is due later than its first call can start";
    return NULL;
}

static const char *check_queue(const struct runtime *runtime, const struct maroon_queue *queue) {
    const struct counts counts = recount(runtime, QUEUE_CALL_BY_METHOD, queue->method);
    return counts.queued == queue->queued && counts.running == queue->running
               ? NULL
               : "queues: a queue's counts are wrong";
}

const char *tasks_queues_check(const struct runtime *runtime) {
    const char *broken = NULL;
    if (!tasks_has_queues(runtime))
        return NULL;
    for (uint64_t i = 0; broken == NULL && i < count_rows(runtime, TASKS_TABLE_QUEUE_CALL); i++) {
        struct maroon_queue_call call;
        runtime_generations_at(&tasks_table(runtime, TASKS_TABLE_QUEUE_CALL)->rows, i, &call);
        broken = check_call(runtime, &call);
    }
    for (uint64_t i = 0; broken == NULL && i < count_rows(runtime, TASKS_TABLE_QUEUE_KEY); i++) {
        struct maroon_queue_key key;
        runtime_generations_at(&tasks_table(runtime, TASKS_TABLE_QUEUE_KEY)->rows, i, &key);
        broken = check_key(runtime, &key);
    }
    for (uint64_t i = 0; broken == NULL && i < count_rows(runtime, TASKS_TABLE_QUEUE); i++) {
        struct maroon_queue queue;
        runtime_generations_at(&tasks_table(runtime, TASKS_TABLE_QUEUE)->rows, i, &queue);
        broken = check_queue(runtime, &queue);
    }
    return broken;
}
