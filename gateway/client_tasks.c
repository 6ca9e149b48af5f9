/* Durable calls that go on after their transaction, and questions for them by their ids. */
#include "gateway/client_internal.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/client_system.h"
#include "proto/retired.h"
#include <maroon/error.h>

#define LOOK_TIMEOUT_US 3000000
#define LOOK_REPEAT_US 50000

static_assert(MRN_GATEWAY_WAITING - MRN_GATEWAY_PAUSED == TASK_WAITING - TASK_PAUSED &&
                  MRN_GATEWAY_UNDOING - MRN_GATEWAY_PAUSED == TASK_UNDOING - TASK_PAUSED,
              "outcomes are in the order of stages");

struct looked { /* what the nodes said of the id as a transaction's */
    uint64_t epoch_seq;
    uint32_t outcome;
    uint8_t key[TASK_KEY_MAX_BYTES];
};

static bool is_begun(uint32_t code, const uint8_t *bytes, uint32_t length_bytes, uint64_t *ret_id) {
    if (code != WIRE_CODE_BEGUN || length_bytes != sizeof *ret_id)
        return false;
    memcpy(ret_id, bytes, sizeof *ret_id);
    return true;
}

/* ---- calls that go on ---- */

static void done(void *context, struct gateway_task *task, const struct gateway_tasks_done *d) {
    struct mrn_gateway *g = context;
    struct call *call = gateway_list_remove(&g->lasting, task->read.user);
    struct mrn_gateway_event event = {MRN_GATEWAY_EXECUTED, task->id, d->epoch_seq,
                                      g->now_us - call->since_us, d->code};
    struct mrn_gateway_answer answer = {.id = task->id,
                                        .has_caller = d->has_caller,
                                        .withheld = d->withheld,
                                        .epoch_seq = d->epoch_seq,
                                        .logical_time_us = d->logical_time_us,
                                        .latency_us = event.latency_us,
                                        .code = d->code,
                                        .outcome = WIRE_TX_EXECUTED,
                                        .method_key = d->method_key,
                                        .bytes = d->bytes,
                                        .length_bytes = d->length_bytes};
    gateway_reads_saw(&g->reads, d->epoch_seq);
    if (call->awaits && d->code == GATEWAY_CORE_EXPIRED) {
        answer.outcome = WIRE_TX_EXPIRED;
        answer.code = 0;
    }
    if (g->config.observer && !call->awaits)
        g->config.observer(g->config.observer_user, &event);
    gateway_call_answer(g, call, &answer);
    gateway_call_free(call);
}

void gateway_calls_tasks_open(struct mrn_gateway *g) {
    gateway_tasks_init(&g->tasks, &g->reads, g, done);
}

static void wait_for(struct mrn_gateway *g, struct call *call, uint64_t id, bool own) {
    call->id = call->task->id = id;
    call->task->read.user = call;
    call->task->read.caller = call->caller;
    call->task->observes = call->awaits;
    gateway_list_push(&g->lasting, call);
    gateway_tasks_begin(&g->tasks, g->now_us, call->task, own);
}

void gateway_calls_begun(struct mrn_gateway *g, struct call *call,
                         const struct gateway_core_done *begun) {
    uint64_t id;
    void (*tell)(void *) = atomic_load(&g->begun);
    struct gateway_task *task = gateway_call_alloc(call, sizeof *task);
    gateway_list_remove(&g->outstanding, call);
    if (tell)
        tell(g->begun_user);
    if (!is_begun(begun->code, begun->bytes, begun->length_bytes, &id) || !task) {
        gateway_call_release(call, task);
        gateway_call_fail(g, call, MRN_ERR_NO_MEMORY);
        gateway_call_free(call);
        return;
    }
    call->owner_mark = id == begun->id ? retired_mark(g->owner) : 0;
    call->task = task;
    if (call->answer_when_accepted) {
        const struct mrn_gateway_answer accepted = {
            .id = id, .epoch_seq = begun->epoch_seq, .outcome = WIRE_TX_PENDING};
        gateway_call_answer(g, call, &accepted);
    }
    if (call->answered) { /* whoever wants to know asks for it by its id */
        gateway_call_free(call);
        return;
    }
    /* Its request is no longer needed. */
    struct call *slim = call->pool ? NULL : realloc(call, sizeof *call);
    call = slim ? slim : call;
    wait_for(g, call, id, id == begun->id);
}

void gateway_calls_await(struct mrn_gateway *g, struct call *call) {
    wait_for(g, call, call->id, false);
}

/* Not each time: there may be many, and they wait for long. */
void gateway_calls_tasks_expire(struct mrn_gateway *g) {
    atomic_store_explicit(&g->lasting_count, g->lasting.count, memory_order_relaxed);
    if (g->now_us - g->lasting_seen_us < (uint64_t)g->lasting.count) {
        if (g->lasting.first->deadline_us)
            gateway_calls_expire_at(g, g->lasting_seen_us + g->lasting.count);
        return;
    }
    g->lasting_seen_us = g->now_us;
    for (struct call *call = g->lasting.first, *next; call; call = next) {
        next = call->next;
        if (!gateway_call_is_overdue(g, call))
            continue;
        gateway_tasks_end(&g->tasks, call->task);
        gateway_call_fail(g, gateway_list_remove(&g->lasting, call), MRN_ERR_TIMEOUT);
        gateway_call_free(call);
    }
}

/* A client that only observes a call asks again after a timeout. */
void gateway_calls_tasks_change_cluster(struct mrn_gateway *g) {
    for (struct call *call = g->lasting.first, *next; call; call = next) {
        const struct mrn_gateway_answer doubt = {.id = call->id,
                                                 .code = GATEWAY_CORE_DOUBT,
                                                 .outcome = WIRE_TX_EXECUTED,
                                                 .bytes = (const uint8_t *)GATEWAY_CORE_MOVED_TEXT,
                                                 .length_bytes =
                                                     sizeof GATEWAY_CORE_MOVED_TEXT - 1};
        next = call->next;
        gateway_tasks_end(&g->tasks, call->task);
        gateway_list_remove(&g->lasting, call);
        if (call->awaits)
            gateway_call_fail(g, call, MRN_ERR_TIMEOUT);
        else
            gateway_call_answer(g, call, &doubt);
        gateway_call_free(call);
    }
}

/* The packet may have waited for long, so its arrival says nothing about the age of the lease. But a
 * transaction executes after it is submitted, which relates logical time to this gateway's clock. */
void gateway_calls_leased(struct mrn_gateway *g, const struct wire_frame *frame) {
    gateway_lease_callback leased = atomic_load(&g->leased);
    struct wire_result result;
    memcpy(&result, frame->payload, sizeof result);
    const struct mrn_gateway_answer answer = {.id = MRN_GATEWAY_ID_NONE,
                                              .epoch_seq = result.epoch_seq,
                                              .logical_time_us = result.logical_time_us,
                                              .bytes = frame->payload + sizeof result,
                                              .length_bytes = frame->length_bytes - sizeof result};
    const uint64_t submitted_us = g->last_result.submitted_us;
    const uint64_t earlier_us = g->last_result.logical_time_us > result.logical_time_us
                                    ? g->last_result.logical_time_us - result.logical_time_us
                                    : 0;
    gateway_reads_saw(&g->reads, result.epoch_seq);
    if (leased)
        leased(g->leased_user, &answer, submitted_us > earlier_us ? submitted_us - earlier_us : 0);
}

/* ---- questions by id ---- */

bool gateway_calls_look(struct mrn_gateway *g, struct call *call,
                        const struct gateway_core_state *state) {
    uint64_t id = state->id;
    bool begun = state->outcome == WIRE_TX_EXECUTED &&
                 is_begun(state->code, state->bytes, state->length_bytes, &id);
    if (!begun && (state->withheld || state->outcome == WIRE_TX_EXECUTED ||
                   state->outcome == WIRE_TX_PENDING || state->outcome == WIRE_TX_COMMITTED))
        return false;
    call->looks = gateway_call_alloc(call, sizeof *call->looks);
    if (!call->looks)
        return false;
    *call->looks = (struct looked){.epoch_seq = state->epoch_seq, .outcome = state->outcome};
    if (begun) /* its end is no longer remembered, if nothing is known of it */
        call->looks->outcome = WIRE_TX_EXPIRED;
    if (id != state->id && g->is_connection) /* it has joined a call of any owner */
        call->owner_mark = 0;
    call->id = id;
    call->since_us = g->now_us;
    call->repeat_us = 0;
    call->timeout_us = LOOK_TIMEOUT_US;
    call->read =
        (struct gateway_read){.service = wire_name_id(TASK_SERVICE, sizeof TASK_SERVICE - 1),
                              .method = wire_name_id(TASK_LOOK, sizeof TASK_LOOK - 1),
                              .length_bytes = task_key_write(id, call->looks->key),
                              .bytes = call->looks->key,
                              .user = call,
                              .caller = call->caller};
    gateway_list_push(&g->reading, call);
    gateway_calls_reads_start(g, call);
    return true;
}

static void answer_query(struct mrn_gateway *g, struct call *call,
                         const struct gateway_reads_done *d) {
    if (d->ordered) { /* it may well go on */
        call->repeat_us = g->now_us + LOOK_REPEAT_US;
        gateway_calls_expire_at(g, call->repeat_us);
        return;
    }
    struct task_state task = {.stage = TASK_UNKNOWN};
    struct gateway_core_state state = {
        .id = call->id, .epoch_seq = call->looks->epoch_seq, .outcome = call->looks->outcome};
    if (!d->code && task_state_read(d->bytes, d->length_bytes, &task) &&
        task.stage != TASK_UNKNOWN && task.stage <= TASK_ENDED) {
        bool ended = task.stage == TASK_ENDED;
        state = (struct gateway_core_state){
            .id = call->id,
            .epoch_seq = d->epoch_seq,
            .outcome = ended ? WIRE_TX_EXECUTED : MRN_GATEWAY_WAITING + task.stage - TASK_WAITING,
            .code = task.code,
            .method_key = task.method_key,
            .bytes = ended ? task.bytes : d->bytes,
            .length_bytes = ended ? task.length_bytes : d->length_bytes};
    }
    state.has_caller = task.has_caller;
    state.withheld = task.withheld;
    if (task.withheld)
        state.outcome = WIRE_TX_EXPIRED;
    gateway_calls_tell_state(g, gateway_list_remove(&g->reading, call), &state);
}

void gateway_calls_looked(struct mrn_gateway *g, struct call *call,
                          const struct gateway_reads_done *d) {
    struct gateway_reads_done whole = *d;
    if (gateway_calls_read_parts(g, call, &whole))
        return;
    if (call->task)
        gateway_tasks_looked(&g->tasks, g->now_us, call->task, &whole);
    else
        answer_query(g, call, &whole);
}

/* ---- from the gateway's own server ---- */

int gateway_await_as(struct mrn_gateway *g, const struct mrn_gateway_caller *caller, uint64_t id,
                     uint64_t timeout_us, mrn_gateway_callback callback, void *user) {
    struct call *call = calloc(1, sizeof *call);
    struct gateway_task *task = calloc(1, sizeof *task);
    if (!call || !task) {
        free(call);
        free(task);
        return MRN_ERR_NO_MEMORY;
    }
    call->awaits = true;
    call->id = id;
    call->task = task;
    call->callback = callback;
    call->user = user;
    call->since_us = gateway_clock_us();
    call->timeout_us = timeout_us;
    return gateway_call_enqueue_as(g, caller, call);
}

uint32_t gateway_lasting(struct mrn_gateway *g) {
    return atomic_load_explicit(&g->lasting_count, memory_order_relaxed);
}

void gateway_on_lease(struct mrn_gateway *g, gateway_lease_callback leased, void *user) {
    g->leased_user = user;
    atomic_store(&g->leased, leased);
}

void gateway_on_begun(struct mrn_gateway *g, void (*begun)(void *user), void *user) {
    g->begun_user = user;
    atomic_store(&g->begun, begun);
}
