/* What programs asked the library for, from submission to answer. */
#include "common/cache.h"
#include "gateway/client_internal.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/client_system.h"
#include "proto/reasons.h"
#include "proto/refusals.h"
#include "proto/retired.h"
#include <maroon/code.h>
#include <maroon/error.h>

#define QUEUE_MAX 65536
#define QUERY_TIMEOUT_US 3000000
#define QUERY_REPEAT_US 100000

/* ---- lists ---- */

void gateway_list_push(struct calls *c, struct call *call) {
    call->next = NULL;
    call->previous = c->last;
    *(c->last ? &c->last->next : &c->first) = call;
    c->last = call;
    c->count++;
}

struct call *gateway_list_remove(struct calls *c, struct call *call) {
    *(call->previous ? &call->previous->next : &c->first) = call->next;
    *(call->next ? &call->next->previous : &c->last) = call->previous;
    c->count--;
    return call;
}

void *gateway_call_alloc(const struct call *call, size_t bytes) {
    if (!call->pool)
        return calloc(1, bytes);
    void *memory = call_pool_take(call->pool, bytes);
    return memory ? memset(memory, 0, bytes) : NULL;
}

void gateway_call_release(const struct call *call, void *memory) {
    if (!memory)
        return;
    if (call->pool)
        call_pool_give(call->pool, memory);
    else
        free(memory);
}

void gateway_call_free(struct call *call) {
    gateway_call_release(call, call->answer_memory);
    gateway_call_release(call, call->task);
    gateway_call_release(call, call->looks);
    gateway_call_release(call, call->parts);
    gateway_call_release(call, call->caller);
    gateway_call_release(call, call);
}

uint32_t gateway_cluster_mark(struct mrn_gateway *g) {
    const uint64_t cluster = mrn_gateway_cluster(g);
    return cluster ? (uint32_t)(cluster % UINT32_MAX) + 1 : 0;
}

bool gateway_call_is_overdue(struct mrn_gateway *g, const struct call *call) {
    uint64_t due_us = call->since_us + call->timeout_us;
    if (call->deadline_us && call->deadline_us < due_us)
        due_us = call->deadline_us;
    if (g->now_us >= due_us)
        return true;
    if (call->deadline_us) /* other calls time out with the next facts */
        gateway_calls_expire_at(g, due_us);
    return false;
}

/* ---- answers ---- */

void gateway_keep_marks(struct mrn_gateway *g) {
    g->keeps_marks = true;
}

/* Gives the answer its formatted message, a zero and its mark. Returns their memory. */
static void *keep_mark(struct mrn_gateway_answer *answer, const void *mark, size_t mark_bytes) {
    uint8_t *both = malloc(answer->length_bytes + 1 + mark_bytes);
    if (!both) { /* without its mark, a private message would reach the client */
        answer->bytes = (const uint8_t *)"the gateway has no memory for the call's error";
        answer->length_bytes = strlen((const char *)answer->bytes);
        return NULL;
    }

    memcpy(both, answer->bytes, answer->length_bytes);
    both[answer->length_bytes] = '\0';
    memcpy(both + answer->length_bytes + 1, mark, mark_bytes);
    answer->bytes = both;
    answer->length_bytes += 1 + mark_bytes;
    return both;
}

void *gateway_format_message(const struct mrn_gateway *g, struct mrn_gateway_answer *answer,
                             struct reason_message *buffer) {
    if (answer->code == 0 ||
        !reason_format(answer->code, answer->bytes, answer->length_bytes, buffer))
        return NULL;
    const uint32_t reason = reason_number(answer->bytes, answer->length_bytes);
    answer->no_room =
        answer->code == MRN_CODE_RESOURCE_EXHAUSTED && !buffer->permanent && reason != 0;
    const uint8_t *mark = answer->bytes;
    const size_t mark_bytes = reason_mark_of(mark, answer->length_bytes).length_bytes;
    answer->bytes = (const uint8_t *)buffer->text;
    answer->length_bytes = buffer->length_bytes;
    /* A method may relay another reason with this code; see mrn_gateway_is_misdirected. */
    answer->permanent = answer->code == MRN_CODE_UNIMPLEMENTED ? reason == REASON_WRONG_PARTITION
                                                               : buffer->permanent;
    return g->keeps_marks && mark_bytes ? keep_mark(answer, mark, mark_bytes) : NULL;
}

/* Once for each call; its id is then known outside. */
void gateway_call_answer(struct mrn_gateway *g, struct call *call,
                         const struct mrn_gateway_answer *answer) {
    if (call->answered)
        return;
    call->answered = true;
    struct mrn_gateway_answer told = *answer;
    struct reason_message message;
    void *marked = gateway_format_message(g, &told, &message);
    told.user = call->user;
    told.owner_mark = call->query || call->task ? call->owner_mark : retired_mark(g->owner);
    call->callback(call->user, &told);
    free(marked);
}

void mrn_gateway_on_late_as(struct mrn_gateway *g, mrn_gateway_late_callback callback, void *user) {
    g->late = callback;
    g->late_user = user;
}

static void tell_late(struct mrn_gateway *g, const struct call *call,
                      const struct mrn_gateway_answer *answer) {
    struct mrn_gateway_answer told = *answer;
    struct reason_message message;
    void *marked = gateway_format_message(g, &told, &message);
    told.user = g->late_user;
    told.owner_mark = retired_mark(g->owner);
    told.method_key = wire_method_key(call->service, call->method);
    told.has_caller = call->caller != NULL;
    g->late(g->late_user, &told, call->caller ? call->caller->bytes : "");
    free(marked);
}

void gateway_call_fail(struct mrn_gateway *g, struct call *call, int error) {
    struct mrn_gateway_answer answer = {.id = call->id, .error = error};
    gateway_call_answer(g, call, &answer);
}

/* ---- from programs ---- */

int gateway_call_set_caller(struct call *call, const struct mrn_gateway_caller *caller) {
    if (!caller || !caller->length_bytes)
        return 0;
    if (!caller_is_valid(caller->bytes, caller->length_bytes))
        return MRN_ERR_INVALID;
    call->caller = gateway_call_alloc(call, sizeof *call->caller);
    if (!call->caller)
        return MRN_ERR_NO_MEMORY;
    call->caller->length_bytes = caller->length_bytes;
    memcpy(call->caller->bytes, caller->bytes, caller->length_bytes);
    call->read.caller = call->caller;
    return 0;
}

int gateway_call_enqueue_as(struct mrn_gateway *g, const struct mrn_gateway_caller *caller,
                            struct call *call) {
    int error =
        gateway_is_cluster_old(g) ? MRN_ERR_OLD_CLUSTER : gateway_call_set_caller(call, caller);
    if (!error) {
        pthread_mutex_lock(&g->mutex);
        bool full = !call->system && g->incoming.count + g->waiting_count >= QUEUE_MAX;
        error = g->closing ? MRN_ERR_CLOSED : full ? MRN_ERR_FULL : 0;
        if (!error)
            gateway_list_push(&g->incoming, call);
        pthread_mutex_unlock(&g->mutex);
    }
    if (error) {
        gateway_call_free(call);
        return error;
    }
    sleeper_wake(&g->sleeper);
    return 0;
}

static void hash_request(const struct call *call, const uint8_t *bytes, size_t length_bytes,
                         uint8_t ret_hash[16]) {
    const uint32_t names[2] = {call->service, call->method};
    const struct wire_hash hash = wire_hash_blake2b_pair(names, sizeof names, bytes, length_bytes);
    memcpy(ret_hash, hash.bytes, sizeof call->hash);
}

/* A new key is stored with the hash of the fingerprint. A key from below level 10 has that of the request itself. */
void gateway_call_set_key(struct call *call, const struct mrn_gateway_request *request,
                          const struct gateway_submit_options *options) {
    const size_t length_bytes = request->length_bytes - options->derived_bytes;
    const struct wire_hash hash = wire_hash_blake2b(request->key, request->key_bytes);
    call->has_key = true;
    memcpy(call->key, hash.bytes, sizeof call->key);
    call->key_options.flags = (options->retries_bugs ? WIRE_BODY_RETRIES_BUGS : 0) |
                              (options->guest_key ? WIRE_BODY_GUEST_KEY : 0);
    call->key_options.first_attempt_us = options->first_attempt_us;
    if (options->guest_key)
        memcpy(call->key_options.guest_key,
               wire_hash_blake2b(options->guest_key, strlen(options->guest_key)).bytes,
               WIRE_GUEST_KEY_BYTES);

    hash_request(call, call->bytes, length_bytes, call->hash);
    memcpy(call->other_hash, call->hash, sizeof call->hash);
    if (options->fingerprint && (options->fingerprint_bytes != length_bytes ||
                                 memcmp(options->fingerprint, call->bytes, length_bytes) != 0))
        hash_request(call, options->fingerprint, options->fingerprint_bytes, call->hash);
}

static int submit(struct mrn_gateway *g, const struct mrn_gateway_caller *caller,
                  const struct mrn_gateway_request *request,
                  const struct gateway_submit_options *options, bool system,
                  mrn_gateway_callback callback, void *user) {
    const struct wire_trace_context *trace = options->trace;
    if (request->length_bytes > atomic_load(&g->transaction_bytes))
        return MRN_ERR_TOO_LARGE;
    struct call *call =
        calloc(1, sizeof *call + request->length_bytes + (trace ? sizeof *trace : 0));
    if (!call)
        return MRN_ERR_NO_MEMORY;
    call->id = MRN_GATEWAY_ID_NONE;
    call->service = wire_name_id(request->service, strlen(request->service));
    call->method = wire_name_id(request->method, strlen(request->method));
    call->callback = callback;
    call->user = user;
    call->since_us = call->queued_us = gateway_clock_us();
    call->timeout_us = request->timeout_us ? request->timeout_us : g->config.request_timeout_us;
    call->answer_when_sent = request->answer_when_sent;
    call->answer_when_accepted = options->answer_when_accepted;
    call->length_bytes = (uint32_t)request->length_bytes;
    if (request->length_bytes)
        memcpy(call->bytes, request->bytes, request->length_bytes);
    if (trace) {
        call->traced = true;
        memcpy(call->bytes + call->length_bytes, trace, sizeof *trace);
    }
    call->system = system;
    call->cluster = options->cluster;
    if (request->key && !system)
        gateway_call_set_key(call, request, options);
    return gateway_call_enqueue_as(g, caller, call);
}

int gateway_submit_with(struct mrn_gateway *g, const struct mrn_gateway_caller *caller,
                        const struct mrn_gateway_request *request,
                        const struct gateway_submit_options *options, mrn_gateway_callback callback,
                        void *user) {
    return submit(g, caller, request, options, false, callback, user);
}

int gateway_submit_system(struct mrn_gateway *g, uint64_t cluster,
                          const struct mrn_gateway_request *request, mrn_gateway_callback callback,
                          void *user) {
    const struct gateway_submit_options options = {.cluster = cluster};
    return submit(g, NULL, request, &options, true, callback, user);
}

int mrn_gateway_query_as(struct mrn_gateway *g, const struct mrn_gateway_caller *caller,
                         uint64_t id, uint32_t owner_mark, mrn_gateway_callback callback,
                         void *user) {
    struct call *call = calloc(1, sizeof *call);
    if (!call)
        return MRN_ERR_NO_MEMORY;
    call->query = true;
    call->id = id;
    call->owner_mark = owner_mark;
    call->callback = callback;
    call->user = user;
    call->since_us = gateway_clock_us();
    call->timeout_us = g->config.request_timeout_us;
    return gateway_call_enqueue_as(g, caller, call);
}

void mrn_gateway_shed(struct mrn_gateway *g, uint64_t after_us) {
    atomic_store(&g->shed_after_us, after_us);
}

uint32_t mrn_gateway_window(struct mrn_gateway *g) {
    uint32_t room = atomic_load_explicit(&g->room, memory_order_relaxed);
    pthread_mutex_lock(&g->mutex);
    uint32_t ahead = g->incoming.count;
    pthread_mutex_unlock(&g->mutex);
    return room > ahead ? room - ahead : 0;
}

/* ---- the thread ---- */

void gateway_calls_take(struct mrn_gateway *g) {
    gateway_lock(g);
    struct call *call = g->incoming.first;
    g->incoming = (struct calls){0};
    gateway_unlock(g);
    for (struct call *next; call; call = next) {
        next = call->next;
        if (call->start) {
            call->start(g, call);
            continue;
        }
        if (call->awaits) {
            gateway_calls_await(g, call);
            continue;
        }
        gateway_list_push(call->query   ? &g->queries
                          : call->reads ? &g->reading
                                        : &g->waiting,
                          call);
        if (call->reads)
            gateway_calls_reads_start(g, call);
    }
}

static void run_queries(struct mrn_gateway *g) {
    struct call *call = g->queries.first;
    if (!call || g->now_us < call->repeat_us || g->now_us < call->not_before_us)
        return;
    if (!call->repeat_us)
        call->since_us = g->now_us; /* one at a time: its turn begins */
    if (g->now_us - call->since_us > QUERY_TIMEOUT_US) {
        gateway_call_fail(g, gateway_list_remove(&g->queries, call), MRN_ERR_TIMEOUT);
        gateway_call_free(call);
        return;
    }
    call->repeat_us = g->now_us + QUERY_REPEAT_US;
    gateway_core_query_as(g->core, g->now_us, call->caller, call->id, call->owner_mark);
}

void gateway_calls_run(struct mrn_gateway *g, bool batches) {
    gateway_schedule_run(g, batches);
    run_queries(g);
}

/* A timeout without an id promises that the call never executes. */
static void time_out_outstanding(struct mrn_gateway *g, struct call *call) {
    if (call->id != MRN_GATEWAY_ID_NONE) {
        call->is_id_told = true;
        gateway_core_keep_id(g->core, call->id);
        gateway_call_fail(g, call, MRN_ERR_TIMEOUT); /* it stays until its result comes */
        return;
    }
    if (!gateway_core_withdraw(g->core, call))
        return; /* the core is about to report it as sent or done */
    gateway_schedule_done(g, call, &(struct gateway_core_done){0});
    gateway_call_fail(g, gateway_list_remove(&g->outstanding, call), MRN_ERR_TIMEOUT);
    gateway_call_free(call);
}

void gateway_calls_expire(struct mrn_gateway *g) {
    struct call *next;
    g->expires_us = UINT64_MAX;
    for (struct call *call = g->waiting.first; call; call = next) {
        next = call->next;
        if (gateway_call_is_overdue(g, call))
            gateway_schedule_fail(g, call, g->waiting_error);
    }
    for (struct call *call = g->queries.first; call; call = next) {
        next = call->next; /* who has his turn is told in run_queries */
        if ((call->repeat_us && !call->deadline_us) || !gateway_call_is_overdue(g, call))
            continue;
        gateway_call_fail(g, gateway_list_remove(&g->queries, call), MRN_ERR_TIMEOUT);
        gateway_call_free(call);
    }
    gateway_calls_reads_expire(g);
    gateway_calls_tasks_expire(g);
    for (struct call *call = g->outstanding.first; call; call = next) {
        next = call->next;
        if (!call->answered && gateway_call_is_overdue(g, call))
            time_out_outstanding(g, call);
    }
}

static int compare_users(const void *a, const void *b) {
    uintptr_t left = (uintptr_t) * (void *const *)a, right = (uintptr_t) * (void *const *)b;
    return (left > right) - (left < right);
}

void gateway_time_out(struct mrn_gateway *g, void **users, uint32_t count) {
    struct calls *const lists[] = {&g->waiting, &g->outstanding, &g->queries, &g->reading,
                                   &g->lasting};
    qsort(users, count, sizeof *users, compare_users);
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        for (struct call *call = lists[i]->first; call; call = call->next)
            if (!call->answered && bsearch(&call->user, users, count, sizeof *users, compare_users))
                call->timeout_us = 0;
}

static void observe(struct mrn_gateway *g, const struct mrn_gateway_event *event) {
    if (g->config.observer)
        g->config.observer(g->config.observer_user, event);
}

/* Returns whether the call was refused for its hash, and is submitted again with its other one. */
static bool tries_other_hash(struct mrn_gateway *g, struct call *call,
                             const struct gateway_core_done *done) {
    if (done->code != MRN_CODE_FAILED_PRECONDITION || call->answered ||
        !memcmp(call->hash, call->other_hash, sizeof call->hash) ||
        done->length_bytes != strlen(REFUSAL_KEY_REUSED) ||
        memcmp(done->bytes, REFUSAL_KEY_REUSED, done->length_bytes) != 0)
        return false;

    memcpy(call->hash, call->other_hash, sizeof call->hash);
    call->id = MRN_GATEWAY_ID_NONE;
    call->paced = NULL;
    call->queued_us = g->now_us;
    gateway_list_remove(&g->outstanding, call);
    pthread_mutex_lock(&g->mutex);
    gateway_list_push(&g->incoming, call);
    pthread_mutex_unlock(&g->mutex);
    sleeper_wake(&g->sleeper);
    return true;
}

void gateway_calls_done(struct mrn_gateway *g, const struct gateway_core_done *done) {
    gateway_reads_saw(&g->reads, done->epoch_seq);
    if (done->epoch_seq) {
        g->last_result.submitted_us = g->now_us - done->latency_us;
        g->last_result.logical_time_us = done->logical_time_us;
    }
    struct mrn_gateway_answer answer = {.id = done->id,
                                        .epoch_seq = done->epoch_seq,
                                        .logical_time_us = done->logical_time_us,
                                        .latency_us = done->latency_us,
                                        .code = done->code,
                                        .outcome = WIRE_TX_EXECUTED,
                                        .bytes = done->bytes,
                                        .length_bytes = done->length_bytes};
    if (done->epoch_seq || done->code == GATEWAY_CORE_EXPIRED) {
        struct mrn_gateway_event event = {MRN_GATEWAY_EXECUTED, done->id, done->epoch_seq,
                                          done->latency_us, done->code};
        uint32_t bucket = done->latency_us ? 64 - (uint32_t)__builtin_clzll(done->latency_us) : 0;
        g->latency[bucket < MRN_GATEWAY_BUCKETS ? bucket : MRN_GATEWAY_BUCKETS - 1]++;
        g->latency_count++;
        g->latency_sum_us += done->latency_us;
        observe(g, &event);
    }
    struct call *call = done->user;
    if (call->is_id_told) /* after a deferral, it has executed under another id */
        answer.id = call->id;
    if (call->next) /* results mostly arrive in order, and thousands of calls exceed the cache */
        cache_fetch(call->next, sizeof *call);
    gateway_schedule_done(g, call, done);
    if (tries_other_hash(g, call, done))
        return;
    if (call->answered && g->late && !call->system)
        tell_late(g, call, &answer);
    if (done->code == WIRE_CODE_BEGUN) {
        gateway_calls_begun(g, call, done);
        return;
    }
    gateway_call_answer(g, gateway_list_remove(&g->outstanding, call), &answer);
    gateway_call_free(call);
}

void gateway_calls_state(struct mrn_gateway *g, const struct gateway_core_state *state) {
    struct call *call = g->queries.first;
    if (!call || call->id != state->id || !call->repeat_us) /* of one before it, given up */
        return;
    gateway_reads_saw(&g->reads, state->epoch_seq);
    gateway_list_remove(&g->queries, call);
    if (!gateway_calls_look(g, call, state))
        gateway_calls_tell_state(g, call, state);
}

void gateway_calls_tell_state(struct mrn_gateway *g, struct call *call,
                              const struct gateway_core_state *state) {
    struct mrn_gateway_answer answer = {.id = state->id,
                                        .has_caller = state->has_caller,
                                        .withheld = state->withheld,
                                        .epoch_seq = state->epoch_seq,
                                        .outcome = state->outcome,
                                        .code = state->code,
                                        .method_key = state->method_key,
                                        .bytes = state->bytes,
                                        .length_bytes = state->length_bytes};
    gateway_call_answer(g, call, &answer);
    gateway_call_free(call);
}

void gateway_calls_event(struct mrn_gateway *g, const struct gateway_core_event *event) {
    struct mrn_gateway_event told = {.id = event->id};
    struct call *call = event->user;
    switch (event->kind) {
    case GATEWAY_CORE_SENT:
        told.kind = MRN_GATEWAY_SENT;
        if (call->id == MRN_GATEWAY_ID_NONE)
            call->id = event->id;
        call->cluster_mark = gateway_cluster_mark(g);
        break;
    case GATEWAY_CORE_COMMITTED:
        told.kind = MRN_GATEWAY_COMMITTED;
        gateway_schedule_committed(g, call);
        break;
    case GATEWAY_CORE_SEALED:
    case GATEWAY_CORE_DEFERRED:
        told.kind = MRN_GATEWAY_SEALED;
        g->deferred_count += event->kind == GATEWAY_CORE_DEFERRED;
        if (!call->is_id_told)
            call->id = MRN_GATEWAY_ID_NONE;
        break;
    }
    observe(g, &told);
    if (told.kind == MRN_GATEWAY_SENT && call->answer_when_sent && !call->answered) {
        struct mrn_gateway_answer answer = {.id = call->id, .outcome = WIRE_TX_PENDING};
        call->is_id_told = gateway_core_keep_id(g->core, call->id);
        gateway_call_answer(g, call, &answer);
    }
}

/* ---- stopping ---- */

static void end_all(struct mrn_gateway *g, struct calls *calls) {
    while (calls->first) {
        struct call *call = gateway_list_remove(calls, calls->first);
        gateway_call_fail(g, call, MRN_ERR_CLOSED);
        gateway_call_free(call);
    }
}

void gateway_calls_end(struct mrn_gateway *g) {
    gateway_calls_take(g); /* no more come in */
    /* Watches outlive the calls, and their reads share a queue with these. */
    for (struct call *call = g->reading.first; call; call = call->next)
        gateway_reads_cancel(&g->reads, &call->read);
    for (struct call *call = g->lasting.first; call; call = call->next)
        gateway_tasks_end(&g->tasks, call->task);
    end_all(g, &g->outstanding);
    while (g->waiting.first)
        gateway_schedule_fail(g, g->waiting.first, MRN_ERR_CLOSED);
    end_all(g, &g->queries);
    end_all(g, &g->reading);
    end_all(g, &g->lasting);
}
