#include "runtime/tasks/queues/queues.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/mutant.h"
#include "proto/minmax.h"
#include "runtime/exec/module.h"
#include "runtime/exec/observe.h"
#include "runtime/tables/key_text.h"
#include "runtime/tasks/children.h"
#include "runtime/tasks/ids.h"
#include "runtime/tasks/module_rules.h"
#include "runtime/tasks/observe.h"
#include "runtime/tasks/room.h"
#include "schema/codec/bytes.h"
#include "schema/codec/pb_reader.h"
#include "schema/join.h"
#include "schema/queue.h"

#define CARRY_US 100000 /* of the rate that a late start has left unused */
#define REFUSAL_BYTES 448
#define SHOWN_BYTES 54        /* of a key; a longer one gets a suffix that tells it from others */
#define REFIT_KEYS 250        /* per epoch */
#define TURN_LEAST_US 1000000 /* for which a turn covers a call's requests */
#define ANCESTORS_MAX 64
#define BOOKED (UINT64_C(1) << 63) /* in QueueCall.number, with the time of an extra turn */

/* ---- keys ---- */

bool tasks_queue_first(const struct runtime *runtime, uint32_t index, uint64_t owner,
                       struct maroon_queue_call *ret_call) {
    const uint64_t from[4] = {QUEUE_IN_LINE, owner};
    const uint64_t *found =
        runtime_btree_above(tasks_queue_index(runtime, TASKS_TABLE_QUEUE_CALL, index), from, true);
    return found != NULL && found[0] == QUEUE_IN_LINE && found[1] == owner &&
           tasks_queue_row(runtime, TASKS_TABLE_QUEUE_CALL, found[3], ret_call);
}

static uint64_t next_start_us(const struct maroon_queue *queue,
                              const struct maroon_queue_key *key) {
    return key->started_us != 0 ? key->started_us + queue->interval_us : 0;
}

static uint64_t free_slots(const struct maroon_queue *queue, const struct maroon_queue_key *key) {
    return queue->concurrency > key->running ? queue->concurrency - key->running : 0;
}

static bool is_idle(const struct maroon_queue_key *key) {
    return key->queued + key->running == 0;
}

uint64_t tasks_queue_key_due_us(const struct runtime *runtime, const struct maroon_queue *queue,
                                const struct maroon_queue_key *key) {
    struct maroon_queue_call first;
    const bool has_slot = queue->concurrency == 0 || free_slots(queue, key) > 0;
    if (!is_idle(key) &&
        (!has_slot || !tasks_queue_first(runtime, QUEUE_CALL_BY_KEY, key->id, &first)))
        return QUEUE_NEVER;
    return max_of(next_start_us(queue, key), tasks_service_us(runtime));
}

uint32_t tasks_queue_backlog(const struct maroon_queue *queue) {
    return queue->backlog != QUEUE_DEFAULT_BACKLOG ? queue->backlog : SCHEMA_QUEUE_BACKLOG;
}

uint64_t tasks_queue_backlog_used(const struct runtime *runtime, const struct maroon_queue *queue,
                                  const struct maroon_queue_key *key) {
    const uint64_t first[4] = {QUEUE_IN_LINE, key->id},
                   end[4] = {QUEUE_IN_LINE, key->id, UINT64_MAX}, *last;
    if (queue->backlog != QUEUE_DEFAULT_BACKLOG)
        return key->queued;
    return runtime_btree_skip(tasks_queue_index(runtime, TASKS_TABLE_QUEUE_CALL, QUEUE_CALL_BY_KEY),
                              (struct btree_bound){first, true}, (struct btree_bound){end, true},
                              false, UINT32_MAX, &last);
}

/* Stores a key after any change to it or to its line. A key that stays due keeps its turn. */
static void key_store(struct runtime *runtime, const struct maroon_queue *queue,
                      struct maroon_queue_key *key) {
    const uint64_t now_us = tasks_service_us(runtime);
    const uint64_t due_us = tasks_queue_key_due_us(runtime, queue, key);
    if (is_idle(key) && (due_us == now_us || MUTANT(queue_forgets_rate))) {
        (void)maroon_queue_key_delete(key->id);
        return;
    }
    if (due_us != max_of(key->due_us, now_us)) {
        key->due_us = due_us;
        key->number = tasks_queue(runtime);
    }
    maroon_queue_key_save(key);
}

/* Changes the counts of a key and of its queue, and stores both. */
static void count(struct runtime *runtime, struct maroon_queue *queue, struct maroon_queue_key *key,
                  int32_t queued, int32_t running) {
    queue->queued += (uint32_t)queued;
    queue->running += (uint32_t)running;
    key->queued += (uint64_t)queued;
    key->running += (uint64_t)running;
    maroon_queue_save(queue);
    key_store(runtime, queue, key);
}

static void count_call(struct runtime *runtime, const struct maroon_queue_call *call,
                       int32_t queued, int32_t running) {
    struct maroon_queue queue;
    struct maroon_queue_key key;
    (void)maroon_queue_get(call->method, &queue);
    (void)maroon_queue_key_get(call->queue_key, &key);
    count(runtime, &queue, &key, queued, running);
}

/* ---- the key of a request ---- */

static struct pb_value find_value(const struct schema_field *field, struct bytes request) {
    return pb_last_as_decoded(request, field->number, wire_of(field));
}

/* A number has several encodings, and only one text. */
static void print_number(const struct schema_field *field, uint64_t bits, char *ret_text,
                         size_t room_bytes) {
    const bool is_narrow = field->value_bytes == 4;
    if (is_narrow)
        bits = (uint32_t)bits;
    if (field->coding == SCHEMA_ZIGZAG)
        bits = pb_unzigzag(bits);
    if (field->kind == SCHEMA_BOOL)
        snprintf(ret_text, room_bytes, "%s", bits != 0 ? "true" : "false");
    else if (field->kind == SCHEMA_UINT32 || field->kind == SCHEMA_UINT64)
        snprintf(ret_text, room_bytes, "%" PRIu64, bits);
    else
        snprintf(ret_text, room_bytes, "%" PRId64, is_narrow ? (int32_t)bits : (int64_t)bits);
}

/* Sets the key's text, and its id to the hash of its value. `field` may be NULL. */
static void read_key(const struct runtime *runtime, const struct schema_field *field,
                     struct bytes request, struct maroon_queue_key *key) {
    struct bytes value = bytes_of(NULL, 0);
    size_t shown_bytes = 0;
    if (field != NULL && field->coding != SCHEMA_DELIMITED) {
        print_number(field, find_value(field, request).bits, key->text, sizeof key->text);
        value = bytes_of(key->text, shown_bytes = strlen(key->text));
    } else if (field != NULL && field->kind != SCHEMA_BYTES && field->span != SCHEMA_SPAN_BYTES) {
        value = pb_bytes(find_value(field, request));
        (void)tasks_copy_message(key->text, SHOWN_BYTES + 1, value.at, pb_length(value));
        shown_bytes = strlen(key->text);
    } else if (field != NULL) {
        value = pb_bytes(find_value(field, request));
        for (; shown_bytes < pb_length(value) && shown_bytes < SHOWN_BYTES / 2; shown_bytes++)
            snprintf(key->text + 2 * shown_bytes, 3, "%02x", value.at[shown_bytes]);
    }
    const struct wire_hash hash = wire_hash_blake2b(value.at, pb_length(value));
    memcpy(&key->id, hash.bytes, sizeof key->id);
    if (field != NULL && runtime_masks_keys(runtime) && secrets_is_name(field->name)) {
        strncpy(key->text, SECRETS_HIDDEN, sizeof key->text);
        shown_bytes = 0;
    }
    if (shown_bytes < pb_length(value))
        snprintf(key->text + strlen(key->text), sizeof key->text - SHOWN_BYTES, "#%08" PRIx32,
                 (uint32_t)key->id);
}

/* ---- new calls ---- */

static bool find_queue(const struct runtime *runtime, const struct schema_method *method,
                       struct maroon_queue *ret_queue) {
    return tasks_has_queues(runtime) &&
           tasks_queue_row(runtime, TASKS_TABLE_QUEUE, tasks_method_ids(method), ret_queue);
}

void tasks_queue_look(const struct runtime *runtime, const struct schema_method *method,
                      const uint8_t *request, uint32_t request_bytes,
                      struct queue_ticket *ret_ticket) {
    const struct maroon_queue *queue = &ret_ticket->queue;
    struct maroon_queue_key *key = &ret_ticket->key;
    ret_ticket->is_full = false;
    ret_ticket->has_queue = find_queue(runtime, method, &ret_ticket->queue);
    if (!ret_ticket->has_queue)
        return;
    struct maroon_queue_key fresh = {.method = queue->method, .due_us = QUEUE_NEVER};
    /* The request may be that of another version, in which the field is absent or not a key. */
    read_key(runtime, join_find(method->request, queue->key_number),
             bytes_of(request, request_bytes), &fresh);
    fresh.id = max_of(fresh.id ^ queue->method, 1);
    while (tasks_queue_row(runtime, TASKS_TABLE_QUEUE_KEY, fresh.id, key) &&
           key->method != queue->method) /* a collision must not mix the counts of two queues */
        fresh.id = max_of(fresh.id + 1, 1);
    if (key->method != queue->method)
        *key = fresh;
    /* Calls for which a slot is free do not count, so it does not matter how soon they start. */
    const uint64_t slots = free_slots(queue, key) + MUTANT(queue_overfills);
    const uint64_t backlog = tasks_queue_backlog(queue) + slots;
    ret_ticket->is_full =
        (key->queued >= backlog && tasks_queue_backlog_used(runtime, queue, key) >= backlog) ||
        queue->queued >= queue->total_backlog + slots;
}

/* Returns the length. Methods read this text, so it is not a stored reason. */
static uint32_t describe_full(const struct queue_ticket *ticket, char ret_text[REFUSAL_BYTES]) {
    const struct maroon_queue *queue = &ticket->queue;
    const uint32_t backlog = tasks_queue_backlog(queue);
    const bool of_key = backlog < queue->total_backlog && ticket->key.queued >= backlog;
    const bool names_key = of_key && queue->key_number != 0;
    return (uint32_t)snprintf(ret_text, REFUSAL_BYTES,
                              "the queue of %s is full%s%s%s: its %s is %" PRIu32 "; retry later",
                              queue->name, names_key ? " for the key \"" : "",
                              names_key ? ticket->key.text : "", names_key ? "\"" : "",
                              of_key ? "backlog" : "total_backlog",
                              of_key ? backlog : queue->total_backlog);
}

void tasks_queue_refuse(struct runtime *runtime, const struct queue_ticket *ticket) {
    char text[REFUSAL_BYTES];
    (void)describe_full(ticket, text);
    (void)runtime_fail(&runtime->context, MRN_CODE_RESOURCE_EXHAUSTED, text);
    runtime->deployment->refused_call = runtime->context.id + 1;
}

static void line_up(struct runtime *runtime, struct maroon_queue_call *call) {
    call->state = QUEUE_IN_LINE;
    if (call->number != 0 && call->number < BOOKED && !MUTANT(queue_place_lost))
        return;
    call->number = tasks_queue(runtime);
    call->since_us = tasks_service_us(runtime);
}

static void add(struct runtime *runtime, struct queue_ticket *ticket, uint64_t id, bool delayed) {
    struct maroon_queue_call call = {.task = id,
                                     .state = QUEUE_ASIDE,
                                     .method = ticket->queue.method,
                                     .queue_key = ticket->key.id};
    if (!delayed)
        line_up(runtime, &call);
    maroon_queue_call_insert(&call);
    count(runtime, &ticket->queue, &ticket->key, 1, 0);
}

uint64_t tasks_queue_begin(struct runtime *runtime, struct queue_ticket *ticket,
                           const struct schema_method *method, uint32_t code, const void *request,
                           uint32_t request_bytes, uint64_t turn) {
    const uint64_t ids = tasks_method_ids(method);
    const bool delayed = turn_kind(turn) != TURN_WOKEN;
    const uint64_t id =
        tasks_begin(runtime, (uint32_t)(ids >> 32), (uint32_t)ids, code, request, request_bytes,
                    ticket->has_queue && !delayed ? TURN_NEVER : turn);
    if (ticket->has_queue)
        add(runtime, ticket, id, delayed);
    return id;
}

/* ---- calls of clients ---- */

static void enqueue(void *user) {
    struct runtime *runtime = user;
    struct task_step *step = runtime->deployment->step;
    const struct schema_method *method = runtime->context.method->schema;
    const uint32_t request_bytes = step->task.request_bytes;
    struct queue_ticket ticket;
    char text[SCHEMA_ERROR_BYTES];
    void *request = memset(module_scratch(method->request->bytes), 0, method->request->bytes);
    if (!schema_decode_spans(method->request, step->request, request_bytes, request,
                             &module_scratch_memory, text))
        module_stop(MRN_CODE_INVALID_ARGUMENT, text);
    tasks_queue_look(runtime, method, step->request, request_bytes, &ticket);
    if (ticket.is_full) {
        tasks_queue_refuse(runtime, &ticket);
        (void)describe_full(&ticket, text);
        module_stop_reason(REASON_QUEUE_FULL, NULL, "%s", text);
    }
    tasks_store_unstarted(runtime, step);
    add(runtime, &ticket, step->task.id, false);
    tasks_check_room(runtime);
    if (!tasks_observed(runtime))
        return;
    runtime_observe_request(runtime, runtime->context.method, step->task.id, step->request,
                            request_bytes, false);
    tasks_observe_wait(runtime, &step->task);
}

bool tasks_enqueue(struct mrn_context *context, enum mrn_code *ret_code) {
    struct maroon_queue queue;
    if (!find_queue(context->runtime, context->method->schema, &queue))
        return false;
    *ret_code = module_system(context, enqueue, context->runtime);
    if (*ret_code == MRN_CODE_OK) {
        (void)mrn_respond_bytes(context, &context->id, sizeof context->id);
        *ret_code = (enum mrn_code)WIRE_CODE_BEGUN;
    }
    return true;
}

/* ---- children ---- */

static bool find_call(const struct runtime *runtime, uint64_t id,
                      struct maroon_queue_call *ret_call) {
    return tasks_has_queues(runtime) &&
           tasks_queue_row(runtime, TASKS_TABLE_QUEUE_CALL, id, ret_call);
}

/* Finds the row that names the call's nearest queued ancestor. */
static bool find_below(const struct runtime *runtime, uint64_t id,
                       struct maroon_queue_call *ret_call) {
    return tasks_id_is_assigned(runtime, id) &&
           ((find_call(runtime, id, ret_call) && ret_call->state == QUEUE_BELOW) ||
            (find_call(runtime, ~id, ret_call) && ret_call->state == QUEUE_BELOW));
}

bool tasks_queue_has_call(const struct runtime *runtime, uint64_t id) {
    struct maroon_queue_call call;
    return find_call(runtime, id, &call);
}

/* Returns the key of a descendant's row, or 0. */
static uint64_t first_descendant(const struct runtime *runtime, uint64_t id) {
    const uint64_t from[4] = {QUEUE_BELOW, id};
    const uint64_t *found = runtime_btree_above(
        tasks_queue_index(runtime, TASKS_TABLE_QUEUE_CALL, QUEUE_CALL_BY_KEY), from, true);
    return found != NULL && found[0] == QUEUE_BELOW && found[1] == id ? found[3] : 0;
}

bool tasks_queue_has_descendants(const struct runtime *runtime, uint64_t id) {
    return first_descendant(runtime, id) != 0;
}

/* Positions rise from parent to child, so the nearest holder has the highest one. */
static void check_order(const struct runtime *runtime, const struct maroon_queue_call *above,
                        const struct maroon_queue *wanted) {
    struct maroon_queue held;
    if (tasks_queue_row(runtime, TASKS_TABLE_QUEUE, above->method, &held) &&
        wanted->position != 0 && wanted->position <= held.position)
        module_stop_reason(REASON_QUEUE_ORDER, NULL, "%.150s|%.150s", wanted->name, held.name);
}

void tasks_queue_check_child(const struct runtime *runtime, uint64_t parent,
                             const struct schema_method *method) {
    struct maroon_queue_call call;
    struct maroon_queue wanted;
    if (find_call(runtime, parent, &call) && find_queue(runtime, method, &wanted))
        check_order(runtime, &call, &wanted);
}

/* A refused child stores its error in place of its request. */
uint64_t tasks_queue_begin_child(struct runtime *runtime, const struct maroon_task *parent,
                                 const struct deferred_call *deferred, uint32_t code) {
    const uint64_t turn = call_turn_now(runtime);
    struct queue_ticket ticket;
    struct maroon_queue_call above;
    tasks_queue_look(runtime, deferred->method, deferred->bytes, deferred->request_bytes, &ticket);
    if (ticket.is_full) {
        char text[REFUSAL_BYTES];
        const uint32_t text_bytes = describe_full(&ticket, text);
        ticket.has_queue = false;
        struct maroon_task child =
            tasks_get(runtime, tasks_queue_begin(runtime, &ticket, deferred->method, code, text,
                                                 text_bytes, turn));
        call_refuse(runtime, &child);
        return child.id;
    }
    const uint64_t id = tasks_queue_begin(runtime, &ticket, deferred->method, code, deferred->bytes,
                                          deferred->request_bytes, turn);
    if (!find_call(runtime, parent->id, &above) || MUTANT(queue_ancestor_lost))
        return id;

    struct maroon_queue_call below = {
        .task = ticket.has_queue ? ~id : id, .state = QUEUE_BELOW, .method = above.method};
    if (above.state == QUEUE_BELOW)
        below.queue_key = above.queue_key;
    else if (runtime_has(runtime, FEATURE_SETTLED_WRITES) &&
             !tasks_keeps_level_9(runtime, parent, code))
        below.queue_key = parent->id;
    if (!ticket.has_queue || below.queue_key != 0)
        maroon_queue_call_insert(&below);
    return id;
}

bool tasks_queue_fail_refused(struct runtime *runtime, const struct maroon_task *task) {
    char text[REFUSAL_BYTES] = "";
    if (task->result != MRN_CODE_RESOURCE_EXHAUSTED || task->request_bytes >= sizeof text)
        return false;
    pieces_read(runtime, task->id, PIECE_TASK, 0, text, task->request_bytes);
    (void)runtime_fail(&runtime->context, MRN_CODE_RESOURCE_EXHAUSTED, text);
    (void)RUNTIME_MARK(&runtime->context, MRN_CODE_RESOURCE_EXHAUSTED, MRN_MARK_DETAIL);
    return true;
}

static void delete_call(struct runtime *runtime, const struct maroon_queue_call *call) {
    (void)maroon_queue_call_delete(call->task);
    if (call->state == QUEUE_RUNNING)
        count_call(runtime, call, 0, MUTANT(queue_slot_leaked) ? 0 : -1);
    else if (call->state != QUEUE_BELOW)
        count_call(runtime, call, -1, 0);
}

void tasks_queue_leave(struct runtime *runtime, uint64_t id) {
    struct maroon_queue_call call;
    if (!find_call(runtime, id, &call))
        return;
    if (call.state != QUEUE_BELOW)
        delete_call(runtime, &call);
    if (!find_below(runtime, id, &call))
        return;

    delete_call(runtime, &call);
    if (call.queue_key == 0 || tasks_queue_has_descendants(runtime, call.queue_key))
        return;
    struct maroon_task ancestor = tasks_get(runtime, call.queue_key);
    if (call_has_ended(&ancestor))
        call_wake(runtime, &ancestor, 0);
}

/* ---- checkpoints ---- */

static bool needs_slot(const struct runtime *runtime, const struct task_step *step,
                       const struct schema *schema) {
    for (const struct deferred_call *d = step->first_deferred; d != NULL; d = d->next)
        if (d->child || (d->outside && !d->undoes && !tasks_method_reads(schema, d->position)))
            return true;
    return tasks_has_open_write(&step->task) || tasks_queue_has_descendants(runtime, step->task.id);
}

void tasks_queue_continue(struct runtime *runtime, const struct task_step *step,
                          const struct deferred_call *target) {
    const uint64_t id = step->task.id;
    struct maroon_queue_call own, below;
    struct queue_ticket ticket;
    tasks_queue_look(runtime, target->method, target->bytes, target->request_bytes, &ticket);
    const bool is_queued = find_call(runtime, id, &own) && own.state != QUEUE_BELOW;
    if (!runtime_has(runtime, FEATURE_SETTLED_WRITES) || !ticket.has_queue ||
        ticket.queue.position == 0 || (is_queued && own.queue_key == ticket.key.id) ||
        tasks_keeps_level_9(runtime, &step->task, module_current->application->code))
        return;

    const struct row_application *application = module_enter(tasks_application(runtime));
    if (find_below(runtime, id, &below)) {
        check_order(runtime, &below, &ticket.queue);
        delete_call(runtime, &below);
        if (below.queue_key != 0)
            maroon_queue_call_insert(&(struct maroon_queue_call){.task = ~id,
                                                                 .state = QUEUE_BELOW,
                                                                 .method = below.method,
                                                                 .queue_key = below.queue_key});
    }
    if (is_queued && needs_slot(runtime, step, application->schema))
        module_stop(MRN_CODE_FAILED_PRECONDITION,
                    "the call cannot continue in another queue or key, because its unfinished "
                    "writes or child calls need its slot; await them first");
    if (is_queued) {
        delete_call(runtime, &own);
        tasks_queue_look(runtime, target->method, target->bytes, target->request_bytes, &ticket);
    }
    add(runtime, &ticket, id, true); /* it joins the line in its next turn */
    (void)module_enter(application);
}

/* ---- a call's own turn ---- */

static void join_line(void *user) {
    struct runtime *runtime = module_current->runtime;
    struct maroon_task *task = user;
    struct maroon_queue_call call;
    if (maroon_queue_call_get(task->id, &call)) {
        line_up(runtime, &call);
        maroon_queue_call_save(&call);
        count_call(runtime, &call, 0, 0);
    } else {
        struct queue_ticket ticket = {0};
        const uint64_t mark = module_scratch_mark();
        uint8_t *request = module_scratch(task->request_bytes);
        pieces_read(runtime, task->id, PIECE_TASK, 0, request, task->request_bytes);
        tasks_queue_look(runtime, tasks_method_of(runtime, 0, task->service, task->method), request,
                         task->request_bytes, &ticket);
        module_scratch_release(mark);
        add(runtime, &ticket, task->id, false);
    }
    call_set_turn(runtime, task, TURN_NEVER);
}

/* Whether this is a delayed call whose method got its queue during the delay. */
static bool predates_queue(const struct runtime *runtime, const struct maroon_task *task) {
    struct maroon_queue queue;
    if (task->steps > 0 || turn_kind(task->turn) != TURN_TIME)
        return false;
    const struct schema_method *method = tasks_method_of(runtime, 0, task->service, task->method);
    return method != NULL && find_queue(runtime, method, &queue);
}

static bool may_start(const struct maroon_task *task) {
    return task->stage == MAROON_STAGE_WAITING && task->result == MRN_CODE_OK;
}

bool tasks_queue_holds_back(struct runtime *runtime, uint64_t id) {
    struct maroon_queue_call call;
    if (!tasks_has_queues(runtime))
        return false;
    const bool has_row = find_call(runtime, id, &call);
    if (has_row && call.state >= QUEUE_RUNNING)
        return false;
    struct maroon_task task = tasks_get(runtime, id);
    if (!may_start(&task) || (!has_row && !predates_queue(runtime, &task)))
        return false;
    tasks_transact_turn(runtime, join_line, &task);
    tasks_set_aside(runtime, id);
    return true;
}

/* ---- starting calls ---- */

/* Returns the index entry {due_us, number, id} of the key that is due first, or NULL. */
static const uint64_t *first_key(const struct runtime *runtime) {
    static const uint64_t FROM[3];
    return tasks_has_queues(runtime)
               ? runtime_btree_above(
                     tasks_queue_index(runtime, TASKS_TABLE_QUEUE_KEY, QUEUE_KEY_BY_DUE), FROM,
                     true)
               : NULL;
}

uint64_t tasks_queues_due_us(const struct runtime *runtime) {
    const uint64_t *first = first_key(runtime);
    return first != NULL ? first[0] : QUEUE_NEVER;
}

/* A line that does not move must still grow older, or no alarm would report it. */
bool tasks_queues_count_time(const struct runtime *runtime) {
    static const uint64_t FROM[4];
    if (!tasks_has_queues(runtime))
        return false;
    const uint64_t *call = runtime_btree_above(
        tasks_queue_index(runtime, TASKS_TABLE_QUEUE_CALL, QUEUE_CALL_BY_KEY), FROM, true);
    return (call != NULL && call[0] == QUEUE_IN_LINE) ||
           tasks_queues_due_us(runtime) != QUEUE_NEVER;
}

static void serve(void *user) {
    struct runtime *runtime = module_current->runtime;
    const uint64_t now_us = tasks_service_us(runtime);
    struct maroon_queue_key key;
    struct maroon_queue queue;
    struct maroon_queue_call call;
    (void)maroon_queue_key_get(first_key(runtime)[2], &key);
    (void)maroon_queue_get(key.method, &queue); /* an idle key may outlive it */
    key.due_us = QUEUE_NEVER;                   /* its next turn follows those of other keys */
    if (tasks_queue_key_due_us(runtime, &queue, &key) > now_us ||
        !tasks_queue_first(runtime, QUEUE_CALL_BY_KEY, key.id, &call)) {
        key_store(runtime, &queue, &key);
        return;
    }
    struct maroon_task task = tasks_get(runtime, call.task);
    const bool starts = may_start(&task);
    call.state = starts ? QUEUE_RUNNING : QUEUE_ASIDE;
    maroon_queue_call_save(&call);
    call_wake(runtime, &task, 0);
    if (starts) {
        const uint64_t carried_us =
            now_us > CARRY_US && !MUTANT(queue_rate_hoarded) ? now_us - CARRY_US : 0;
        key.started_us = max_of(max_of(next_start_us(&queue, &key), call.since_us), carried_us);
        *(uint64_t *)user = task.id;
    }
    count(runtime, &queue, &key, -(int32_t)starts, starts);
}

uint64_t tasks_queues_serve(struct runtime *runtime) {
    uint64_t id = 0;
    return tasks_try(runtime, serve, &id) ? id : 0;
}

static void give_up_slot(void *user) {
    struct maroon_queue_call call;
    (void)maroon_queue_call_get(*(const uint64_t *)user, &call);
    call.state = QUEUE_ASIDE;
    maroon_queue_call_save(&call);
    count_call(module_current->runtime, &call, 1, -1);
}

/* Like the queue's limits, this depends on the active version. */
static bool keeps_order(const struct runtime *runtime, const struct maroon_queue_call *call) {
    const struct method_entry *active =
        runtime_method_find(runtime, (uint32_t)(call->method >> 32), (uint32_t)call->method);
    const struct schema_queue *queue = active != NULL ? active->schema->queue : NULL;
    return queue != NULL && queue->concurrency == 1 && active->application->schema->is_strict &&
           runtime_has(runtime, FEATURE_DECISIONS) && !MUTANT(queue_strict_overtaken);
}

void tasks_queue_stepped(struct runtime *runtime, uint64_t id) {
    struct maroon_queue_call call;
    if (runtime->deployment->step->task.steps == 0 && find_call(runtime, id, &call) &&
        call.state == QUEUE_RUNNING && tasks_get(runtime, id).stage == MAROON_STAGE_PAUSED &&
        !keeps_order(runtime, &call) && !MUTANT(queue_bug_keeps_slot))
        (void)tasks_try(runtime, give_up_slot, &id);
}

/* ---- extra turns ---- */

struct holders { /* a walk from a call up through its ancestors */
    uint64_t id; /* the next to visit, or 0 */
    uint32_t visited;
};

/* Finds the next call that holds a slot. */
static bool next_holder(const struct runtime *runtime, struct holders *walk,
                        struct maroon_queue_call *ret_call) {
    while (walk->id != 0 && walk->visited++ < ANCESTORS_MAX &&
           find_call(runtime, walk->id, ret_call)) {
        struct maroon_child link;
        walk->id = tasks_child_link(runtime, walk->id, &link) ? link.parent : 0;
        if (ret_call->state == QUEUE_RUNNING)
            return true;
    }
    return false;
}

static bool find_keyed_holder(const struct runtime *runtime, uint64_t id,
                              struct maroon_queue_call *ret_call) {
    struct maroon_queue queue;
    for (struct holders walk = {.id = id}; next_holder(runtime, &walk, ret_call);)
        if (tasks_queue_row(runtime, TASKS_TABLE_QUEUE, ret_call->method, &queue) &&
            queue.key_number != 0)
            return true;
    return false;
}

bool tasks_queue_has_key(const struct runtime *runtime, uint64_t id) {
    struct maroon_queue_call call;
    return find_keyed_holder(runtime, id, &call);
}

uint64_t tasks_queue_key_of(const struct runtime *runtime, uint64_t id) {
    struct maroon_queue_call call;
    const bool found = find_keyed_holder(runtime, id, &call) ||
                       next_holder(runtime, &(struct holders){.id = id}, &call);
    return found ? call.queue_key : 0;
}

/* Returns 0 if the number is still the call's place in line. */
static uint64_t booked_us(uint64_t number) {
    return number >= BOOKED ? number - BOOKED : 0;
}

static bool is_kept_for_start(const struct maroon_queue *queue, const struct maroon_queue_key *key,
                              uint64_t turn_us) {
    return key->due_us != QUEUE_NEVER && turn_us / queue->interval_us % 2 == 1;
}

/* The key has a running call, so the search finds one. */
static uint64_t next_unbooked_us(const struct runtime *runtime, const struct maroon_queue *queue,
                                 const struct maroon_queue_key *key) {
    const uint64_t end[4] = {QUEUE_RUNNING, key->id, UINT64_MAX};
    const uint64_t *last = runtime_btree_below(
        tasks_queue_index(runtime, TASKS_TABLE_QUEUE_CALL, QUEUE_CALL_BY_KEY), end, true);
    const uint64_t turn_us = max_of(max_of(next_start_us(queue, key), tasks_service_us(runtime)),
                                    booked_us(last[2]) + queue->interval_us);
    return turn_us + (is_kept_for_start(queue, key, turn_us) ? queue->interval_us : 0);
}

/* Returns the time of the call's extra turn, which may have passed. */
static uint64_t extra_turn_us(const struct runtime *runtime, const struct maroon_queue *queue,
                              const struct maroon_queue_key *key,
                              const struct maroon_queue_call *call) {
    const uint64_t now_us = tasks_service_us(runtime), own_us = booked_us(call->number);
    const bool has_booked = own_us > call->since_us;
    const bool goes_unused = next_start_us(queue, key) + queue->interval_us <= now_us;
    if (goes_unused && !(has_booked && own_us <= now_us))
        return now_us;

    /* A start takes a turn as soon as it comes, before any gateway can. So a booking may take the next
     * turn early, unless another has done that already. */
    const bool is_honored =
        key->started_us <= now_us + CARRY_US && !is_kept_for_start(queue, key, own_us);
    return has_booked && (own_us > now_us || is_honored) ? own_us
                                                         : next_unbooked_us(runtime, queue, key);
}

static uint64_t take_turn(struct runtime *runtime, struct maroon_queue_call call,
                          uint64_t waited_us) {
    struct maroon_queue queue;
    (void)maroon_queue_get(call.method, &queue);
    const uint64_t now_us = tasks_service_us(runtime),
                   covered_us = max_of(queue.interval_us, TURN_LEAST_US);
    const bool is_covered = call.number >= BOOKED && booked_us(call.number) <= call.since_us &&
                            now_us - call.since_us <= covered_us;
    if (queue.interval_us == 0 || waited_us <= covered_us || is_covered)
        return 0;

    struct maroon_queue_key key;
    (void)maroon_queue_key_get(call.queue_key, &key);
    (void)maroon_queue_call_get(call.task, &call);
    const uint64_t turn_us = extra_turn_us(runtime, &queue, &key, &call);
    call.number = BOOKED + turn_us;
    if (turn_us <= now_us) {
        call.since_us = now_us;
        key.started_us = max_of(max_of(next_start_us(&queue, &key), turn_us),
                                max_of(now_us, CARRY_US) - CARRY_US);
        key_store(runtime, &queue, &key);
    }
    maroon_queue_call_save(&call);
    return turn_us > now_us ? turn_us : 0;
}

uint64_t tasks_queue_take_turn(struct runtime *runtime, const struct maroon_outside *external) {
    const uint64_t waited_us =
        max_of(region(runtime)->logical_time_us, external->begun_us) - external->begun_us;
    if (waited_us <= TURN_LEAST_US || !runtime_has(runtime, FEATURE_LINES) ||
        MUTANT(saga_rate_bursts))
        return 0;

    struct maroon_queue_call call;
    uint64_t due_us = 0;
    for (struct holders walk = {.id = external->task};
         due_us == 0 && next_holder(runtime, &walk, &call);)
        due_us = take_turn(runtime, call, waited_us);
    return due_us;
}

/* ---- new limits ---- */

static void refit_batch(void *user) {
    struct runtime *runtime = user;
    struct maroon_queue_key_scan scan = maroon_queue_key_all_from(tasks_head(runtime)->refit_key);
    struct maroon_queue_key key;
    struct maroon_queue queue;
    for (uint32_t keys = 0; maroon_queue_key_next(&scan, &key); keys++) {
        if (keys == REFIT_KEYS) {
            tasks_head_write(runtime)->refit_key = key.id;
            return;
        }
        (void)maroon_queue_get(key.method, &queue);
        if (!MUTANT(queue_limits_stale))
            key_store(runtime, &queue, &key);
    }
    tasks_head_write(runtime)->refit_key = 0;
}

void tasks_queues_refit(struct runtime *runtime) {
    (void)tasks_try(runtime, refit_batch, runtime); /* or else again in the next epoch */
}

/* ---- for operators ---- */

void tasks_queue_text(const struct runtime *runtime, uint64_t id, char text[160]) {
    struct maroon_queue_call call;
    struct maroon_queue_key key;
    if (!find_call(runtime, id, &call) || call.state != QUEUE_IN_LINE)
        return;
    (void)tasks_queue_row(runtime, TASKS_TABLE_QUEUE_KEY, call.queue_key, &key);
    snprintf(text, 160, *key.text != '\0' ? "queue (key %s)" : "queue%s", key.text);
}

void tasks_queue_descendant_text(const struct runtime *runtime, uint64_t id, char text[160]) {
    const uint64_t row = first_descendant(runtime, id);
    char name[200];
    if (row == 0)
        return;
    const struct maroon_task child =
        tasks_get(runtime, tasks_queue_has_call(runtime, ~row) ? ~row : row);
    tasks_method_name(runtime, call_version(&child), child.service, child.method, name);
    snprintf(text, 160, "child call %" PRIu64 " %.100s", child.id, name);
}

bool tasks_queue_holds_slot(const struct runtime *runtime, uint64_t id) {
    struct maroon_queue_call call;
    return find_call(runtime, id, &call) && call.state == QUEUE_RUNNING;
}
