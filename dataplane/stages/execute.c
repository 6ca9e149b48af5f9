/* The runtime: committed epochs in, results out. */
#include <stdlib.h>

#include "common/epoch_tap.h"
#include "dataplane/stages/internal.h"
#include "dataplane/stages/marks.h"
#include "runtime/exec/import.h"
#include "runtime/leases.h"
#include "runtime/reclaim.h"
#include "runtime/reporting.h"
#include "runtime/state/sealed_keys.h"
#include "runtime/tables/row_values.h"
#include <rte_cycles.h>

#define EPOCHS_PER_PASS 8
#define HASH_INTERVAL_NS UINT64_C(100000000)
#define HASH_INTERVAL_MAX_NS UINT64_C(1000000000)
#define HASH_SHARE 50 /* hashing takes no more than one part in so many of the time */
#define HASH_PAGES 8
#define HASH_SLICE_NS 40000 /* in a pass; the last HASH_PAGES may exceed it */
#define HASH_SLICE_PAGES 32
#define HASH_LAST_PAGES 128
#define HASH_RETRY_SHARE 500        /* as HASH_SHARE, for turns that fail */
#define HASH_QUIET_TRANSACTIONS 100 /* between two checks */
#define SETTINGS_INTERVAL_NS 100000000u
#define UNTAKEN_GRACE_NS UINT64_C(3000000000)
#define SHORT_CALLS_NS 10000   /* one, or those between two looks */
#define SHORT_CALLS_TICKS 8192 /* of the time stamp counter: less than that from 1 GHz on */
#define USUAL_WAITS 64         /* a long one is forgotten within some of these */

/* A slow service with a backlog also has no gateway, but only between a result and the next claim. */
static bool stays_untaken(struct execute *x, bool untaken) {
    if (!untaken)
        x->untaken_at_ns = 0;
    else if (!x->untaken_at_ns)
        x->untaken_at_ns = x->worker->now_ns + UNTAKEN_GRACE_NS;
    return untaken && x->worker->now_ns >= x->untaken_at_ns;
}

static void tell_calls(struct stage *s) {
    _Static_assert(sizeof((struct runtime_calls_facts){0}.untaken) == MAILBOX_SERVICE_BYTES,
                   "a name fits");
    struct runtime_calls_facts calls;
    struct runtime_facts facts;
    runtime_calls_facts(s->execute.runtime, &calls);
    runtime_facts(s->execute.runtime, &facts);
    const uint64_t late_us = runtime_calls_late_us(s->execute.runtime, &s->execute.lateness);
    atomic_store_explicit(&s->status->calls.living, calls.living, memory_order_relaxed);
    atomic_store_explicit(&s->status->calls.undoing, calls.undoing, memory_order_relaxed);
    atomic_store_explicit(&s->status->calls.held, calls.held, memory_order_relaxed);
    atomic_store_explicit(&s->status->calls.omitted, calls.omitted, memory_order_relaxed);
    atomic_store_explicit(&s->status->calls.tables_short, calls.tables_short, memory_order_relaxed);
    atomic_store_explicit(&s->status->calls.late_us, late_us, memory_order_relaxed);
    atomic_store_explicit(&s->status->calls.archive_bytes, calls.archive_bytes,
                          memory_order_relaxed);
    atomic_store_explicit(&s->status->calls.archive_age_s, calls.archive_age_s,
                          memory_order_relaxed);
    atomic_store_explicit(&s->status->calls.paused, calls.paused, memory_order_relaxed);
    atomic_store_explicit(&s->status->calls.restored, calls.restored, memory_order_relaxed);
    if (facts.late_answers >
        atomic_load_explicit(&s->status->calls.late_answers, memory_order_relaxed))
        atomic_store_explicit(&s->status->calls.late_answer_ns, s->execute.worker->now_ns,
                              memory_order_relaxed);
    atomic_store_explicit(&s->status->calls.late_answers, facts.late_answers, memory_order_relaxed);
    atomic_store_explicit(&s->status->calls.runs_left_out, facts.runs_left_out,
                          memory_order_relaxed);
    atomic_store_explicit(&s->status->calls.rows_expired, facts.rows_expired, memory_order_relaxed);
    if (facts.missing_workers >
        atomic_exchange(&s->status->calls.missing_workers, facts.missing_workers))
        atomic_store(&s->status->calls.missing_worker_ns, s->execute.worker->now_ns);
    if (!stays_untaken(&s->execute, *calls.untaken != '\0'))
        memset(calls.untaken, 0, sizeof calls.untaken);
    mailbox_text_store(s->status->calls.untaken, calls.untaken, sizeof calls.untaken);
    atomic_store_explicit(&s->status->calls.blocked_id, calls.blocked_id, memory_order_relaxed);
    atomic_store_explicit(&s->status->calls.has_blocked, calls.blocked[0] != '\0',
                          memory_order_release);
    atomic_store_explicit(&s->status->calls.contradicted_id, calls.contradicted_id,
                          memory_order_relaxed);
    atomic_store_explicit(&s->status->calls.has_contradiction, calls.has_contradiction,
                          memory_order_relaxed);
    atomic_store_explicit(&s->status->calls.held_failure_id, calls.held_failure_id,
                          memory_order_relaxed);
    atomic_store_explicit(&s->status->calls.has_held_failure, calls.has_held_failure,
                          memory_order_release);
}

/* Without a journal, no old snapshot needs a file. */
static void tell_key_files(struct stage *s) {
    struct execute *x = &s->execute;
    if (s->setup.config->durability != CONFIG_DURABILITY_DISK)
        key_files_collect(x->key_files, runtime_exec_seq(x->runtime));
    const struct key_files_stats stats = key_files_stats(x->key_files);
    atomic_store(&s->wants_truncation, stats.wants_collection);
    atomic_store(&s->status->key_files.bytes, stats.disk_bytes);
    atomic_store(&s->status->key_files.reads, stats.read_count);
    atomic_store(&s->status->key_files.damaged, stats.damaged_count);
    atomic_store(&s->status->storage.keys.found, stats.damage_count);
    atomic_store(&s->status->storage.keys.repaired, stats.repair_count);
}

void stage_settings_tell(struct stage *s) {
    struct execute *x = &s->execute;
    const struct wire_setting_spec *spec;
    struct wire_setting_fact fact;
    usage_publish(&x->usage, x->runtime, x->worker->now_ns, s->status);
    for (uint32_t i = 0; (spec = wire_setting_at(i)) != NULL; i++) {
        runtime_setting_fact(x->runtime, spec->setting, &fact);
        atomic_store_explicit(&s->status->settings[i].value, fact.value, memory_order_relaxed);
        atomic_store_explicit(&s->status->settings[i].least, fact.least, memory_order_relaxed);
        atomic_store_explicit(&s->status->settings[i].busy_s, fact.busy_s, memory_order_relaxed);
        atomic_store_explicit(&s->status->settings[i].fixed, fact.fixed, memory_order_relaxed);
        atomic_store_explicit(&s->status->settings[i].was_set, fact.was_set, memory_order_release);
        if (spec->setting == WIRE_SETTING_idempotency_keys)
            atomic_store_explicit(&s->status->idempotency_keys_max, fact.value,
                                  memory_order_relaxed);
    }
    atomic_store_explicit(&s->status->blob_bytes, runtime_blobs_used_bytes(x->runtime),
                          memory_order_relaxed);
    tell_calls(s);
    tell_key_files(s);
    atomic_store(&s->status->level, runtime_level(x->runtime));
    runtime_report_methods(x->runtime);
    runtime_report_schedules(x->runtime);
    x->settings_seq = runtime_exec_seq(x->runtime);
    x->settings_at_ns = x->worker->now_ns + SETTINGS_INTERVAL_NS;
}

/* After epochs, and not after each of them. */
static void settings_look(struct stage *s) {
    struct execute *x = &s->execute;
    if (x->worker->now_ns < x->settings_at_ns || x->handed_over ||
        (x->settings_seq == runtime_exec_seq(x->runtime) && !x->untaken_at_ns))
        return;
    stage_settings_tell(s);
}

/* ---- results ---- */

/* Into a queue that ingress empties. An epoch's results are not given up for want of room: ingress
 * makes some, here when it shares our thread. */
static bool wait_for_ingress(struct stage *s) {
    if (s->execute.worker->ingress)
        stage_ingress_send(s->execute.worker->ingress);
    return !atomic_load_explicit(&s->stop, memory_order_relaxed) &&
           !atomic_load_explicit(&s->failed, memory_order_relaxed);
}

static bool take_piece(struct stage *s, uint8_t **ret_piece) {
    for (uint32_t i = 0; i < s->ingress_count; i++)
        if (queue_take(&s->ingress[i].free_pieces, ret_piece, 1))
            return true;
    return false;
}

static void queue_piece(struct stage *s, struct ingress *to, struct answer *answer,
                        const uint8_t *bytes, uint32_t length) {
    if (length <= RESULT_INLINE_BYTES) {
        if (length)
            memcpy(answer->result.bytes, bytes, length);
    } else {
        while (!take_piece(s, &answer->result.piece))
            if (!wait_for_ingress(s))
                return;
        unpoison(answer->result.piece, length);
        memcpy(answer->result.piece, bytes, length);
    }
    while (!queue_put(&to->results, answer))
        if (!wait_for_ingress(s))
            return;
}

void stage_put_piece(struct stage *s, struct ingress *to, struct answer *answer,
                     const uint8_t *bytes, uint32_t length) {
    const bool held = standby_hold(&s->standby);
    answer->length_bytes = (uint16_t)length;
    if (to->worker == s->execute.worker)
        stage_ingress_piece(to, answer, bytes);
    else
        queue_piece(s, to, answer, bytes, length);
    if (held)
        standby_release(&s->standby);
}

static void put_result(struct stage *s, uint32_t gateway, const struct runtime_result *result,
                       uint8_t flags, const uint8_t *bytes, uint32_t from, uint32_t length) {
    uint32_t end = from + length;
    struct ingress *to = stage_ingress_of(s, gateway, wire_tx_range(result->id));
    struct answer answer; /* nobody reads what is not set: the rest of a short result's room */
    answer.kind = ANSWER_RESULT;
    answer.frame_flags = flags;
    answer.gateway = gateway;
    answer.result.owner = result->owner;
    do {
        uint32_t piece = end - from < RESULT_PIECE_BYTES ? end - from : RESULT_PIECE_BYTES;
        answer.result.head =
            (struct wire_result){.id = result->id,
                                 .epoch_seq = result->epoch_seq,
                                 .logical_time_us = result->logical_time_us,
                                 .method_key = result->method_key,
                                 .code = (uint8_t)result->code,
                                 .total_bytes = result->length_bytes,
                                 .offset_bytes = from,
                                 .owner_mark = retired_mark(result->owner) & RETIRED_MARK_MAX};
        stage_put_piece(s, to, &answer, bytes, piece);
        bytes += piece;
        from += piece;
    } while (from < end);
}

/* "The leader sends the result", or who was chosen; "other nodes answer when they are asked". */
static bool sends_results(const struct stage *s) {
    uint8_t teller = s->execute.teller;
    return teller == REPLICA_NODE_NONE ? atomic_load_explicit(&s->leads, memory_order_relaxed)
                                       : teller == s->setup.identity->node_index;
}

static void send_leases(struct stage *s) {
    static_assert(WIRE_LEASE_MAX_BYTES <= RESULT_PIECE_BYTES, "a lease is one frame");
    uint8_t buffer[WIRE_LEASE_MAX_BYTES];
    for (uint32_t i = 0; i < runtime_lease_count(s->execute.runtime) && sends_results(s); i++) {
        const struct runtime_result lease = runtime_lease(s->execute.runtime, i, buffer);
        put_result(s, GATEWAY_NONE, &lease, WIRE_RESULT_LEASE, buffer, 0, lease.length_bytes);
    }
}

static void answer_first(struct stage *s, const struct runtime_result *result) {
    if (!sends_results(s))
        return;
    stage_watch_executed(result->id);
    uint32_t ahead =
        result->length_bytes < RESULT_AHEAD_BYTES ? result->length_bytes : RESULT_AHEAD_BYTES;
    const uint8_t flags =
        (result->has_caller ? WIRE_RESULT_HAS_CALLER : 0) | (result->ended ? WIRE_RESULT_ENDED : 0);
    put_result(s, GATEWAY_NONE, result, flags, result->bytes, 0, ahead);
}

/* Calls can take a millisecond, and an epoch has thousands: heartbeats and votes go on in between. The clock takes
 * as long as a part of a short call. While they are short the time stamp counter, which takes less, says behind every
 * fourth whether a look is worth it. */
static void perhaps_pause(struct stage *s) {
    struct execute *x = &s->execute;
    if (x->unlooked) {
        x->unlooked--;
        return;
    }
    uint64_t ticks = rte_rdtsc();
    x->unlooked = 3;
    if (ticks - x->looked_ticks < SHORT_CALLS_TICKS)
        return;
    uint64_t now_ns = stage_clock_ns();
    bool are_short = now_ns - x->looked_ns < SHORT_CALLS_NS;
    x->unlooked = are_short ? 3 : 0;
    x->looked_ticks = are_short ? ticks : 0;
    x->looked_ns = now_ns;
    standby_next_call(&s->standby, now_ns);
    x->ended = now_ns >= x->end_ns;
    if (x->ended)
        runtime_pause(x->runtime);
}

/* The more epochs wait the longer: bodies come in as long as there are any, and under load take the rest of the
 * pass. What was put off would grow for good. A follower that executes says less often what it holds, and so
 * the others wait for it. */
static void begin_turn(struct stage *s) {
    struct execute *x = &s->execute;
    uint32_t turns = 1 + queue_count(&s->orders);
    uint32_t most = atomic_load_explicit(&s->leads, memory_order_relaxed) ? EXECUTE_TURNS_LEADER
                                                                          : EXECUTE_TURNS_FOLLOWER;
    x->looked_ns = stage_clock_ns();
    x->end_ns = x->looked_ns + (turns < most ? turns : most) * EXECUTE_PASS_NS;
    x->looked_ticks = 0;
    x->unlooked = 0;
}

/* A transaction is, or a durable call has ended. */
static void executed(void *user, const struct runtime_result *result) {
    struct stage *s = user;
    s->execute.transactions += !result->ended;
    if (!result->ended || result->owner)
        answer_first(s, result);
    perhaps_pause(s);
}

/* How long calls of the method usually wait. */
static void learn_wait(struct stage *s, const struct runtime_step *step) {
    uint64_t method = (uint64_t)step->service << 32 | step->method;
    struct mailbox_wait *wait = &s->status->calls.waits[mailbox_wait_place(method)];
    uint64_t usual_us = atomic_load_explicit(&wait->usual_us, memory_order_relaxed);
    if (atomic_load_explicit(&wait->method, memory_order_relaxed) != method)
        usual_us = 0;
    usual_us -= usual_us / USUAL_WAITS;
    atomic_store_explicit(&wait->method, method, memory_order_relaxed);
    atomic_store_explicit(&wait->usual_us, usual_us > step->waited_us ? usual_us : step->waited_us,
                          memory_order_relaxed);
}

/* A step of a durable call is. */
static void stepped(void *user, const struct runtime_step *step) {
    struct stage *s = user;
    atomic_fetch_add_explicit(step->undoes ? &s->status->calls.undo_steps : &s->status->calls.steps,
                              1, memory_order_relaxed);
    if (step->waited_us) /* else it only followed another one */
        learn_wait(s, step);
    /* the next step may be near, as after a body: threads stay awake for it */
    atomic_store_explicit(&s->body_ns, s->execute.looked_ns, memory_order_relaxed);
    perhaps_pause(s);
}

void stage_execute_begin(struct stage *s) {
    const struct mailbox *mailbox = s->setup.mailbox;
    s->execute.tap = mailbox_epoch_tap(mailbox);
    runtime_on_step(s->execute.runtime, stepped, s);
    call_stats_set_clock(mailbox_call_stats(mailbox), rte_get_tsc_hz());
    runtime_report_to(s->execute.runtime,
                      &(struct runtime_reporting){.log = mailbox_app_log(mailbox),
                                                  .failures = mailbox_failure_log(mailbox),
                                                  .stats = mailbox_call_stats(mailbox)});
}

static bool may_see(const struct stage *s, const struct asker *asker,
                    const struct runtime_result *result) {
    struct runtime_viewer viewer = {.is_operator = asker->is_operator};
    if (asker->nonce)
        viewer.caller_digest = asker->caller_digest;
    else
        memcpy(&viewer.owner, asker->owner, sizeof viewer.owner);
    return runtime_result_is_visible(s->execute.runtime, result, &viewer);
}

static void stage_execute_result(struct stage *s, const struct order *order) {
    struct runtime_result result;
    uint32_t copied = 0, length = order->length_bytes;
    if (!length || length > RESULT_AHEAD_BYTES)
        length = RESULT_AHEAD_BYTES;
    enum runtime_outcome outcome =
        runtime_result_find(s->execute.runtime, order->id, order->offset_bytes,
                            s->execute.result_buffer, length, &result, &copied);
    if (outcome == RUNTIME_EXECUTED && may_see(s, &order->asker, &result)) {
        uint8_t flags = result.has_caller ? WIRE_RESULT_HAS_CALLER : 0;
        if (result.has_caller && order->asker.nonce) {
            flags |= WIRE_RESULT_AUTHORIZED;
            result.logical_time_us = order->asker.nonce;
        }
        result.owner = order->owner_mark; /* the replica let none ask for another's */
        if (order->offset_bytes <= result.length_bytes && (copied || !result.length_bytes))
            put_result(s, order->gateway, &result, flags, s->execute.result_buffer,
                       order->offset_bytes, copied);
        atomic_fetch_add_explicit(&s->status->results_resent, 1, memory_order_relaxed);
        return;
    }
    struct wire_tx_state state = {order->id, 0,
                                  outcome == RUNTIME_EXPIRED  ? WIRE_TX_EXPIRED
                                  : outcome == RUNTIME_SEALED ? WIRE_TX_SEALED
                                                              : WIRE_TX_COMMITTED,
                                  order->owner_mark & RETIRED_MARK_MAX};
    struct answer answer = {
        .kind = ANSWER_TX_STATE, .length_bytes = sizeof state, .gateway = order->gateway};
    if (outcome == RUNTIME_DEFERRED) {
        answer.frame_flags = WIRE_TX_STATE_DEFERRED;
        state.outcome = WIRE_TX_EXPIRED;
    }
    if (outcome == RUNTIME_EXECUTED) {
        answer.frame_flags = WIRE_TX_STATE_WITHHELD;
        state.outcome = WIRE_TX_EXPIRED;
        state.epoch_seq = order->asker.nonce;
    }
    memcpy(answer.payload, &state, sizeof state);
    (void)queue_put(&stage_ingress_of(s, order->gateway, wire_tx_range(order->id))->results,
                    &answer); /* lost like a packet: asked again */
}

/* ---- epochs ---- */

/* What of an executed epoch nobody waits for: the chain of result hashes, and that gossip lets go
 * of it. Its results are on their way when this is done, at the next pass or before the next epoch.
 */
static void finish_epoch(struct stage *s) {
    struct execute *x = &s->execute;
    if (!x->unfinished_seq)
        return;
    struct done done = {.kind = DONE_EPOCH,
                        .seq = x->unfinished_seq,
                        .of_cluster = x->of_cluster,
                        .keys_held = runtime_idempotency_keys(x->runtime) != 0,
                        .imported_ranges = runtime_import_ranges(x->runtime),
                        .due_us = runtime_due_us(x->runtime),
                        .hash = runtime_result_hash(x->runtime)};
    x->unfinished_seq = 0;
    stage_done(s, &done);
}

static void collect_bodies(struct stage *s, const struct delivery *d) {
    const struct bodies all = {.slots = s->bodies.slots, .is_free = s->bodies.is_free};
    const struct replica_delivered_body *from = d->bodies, *end = from + d->count;
    for (struct runtime_body *to = s->execute.bodies; from < end; from++, to++) {
        const struct body *body = stage_bodies_at(&all, from->slot, from->id);
        *to = (struct runtime_body){body->id, body->bytes, body->length_bytes};
    }
}

static void tap_epoch(const struct execute *x, const struct delivery *d) {
    size_t record_bytes = trail_record(NULL, d->epoch, x->bodies, d->count);
    void *record = epoch_tap_reserve(x->tap, (uint32_t)record_bytes);
    if (!record)
        return;
    (void)trail_record(record, d->epoch, x->bodies, d->count);
    epoch_tap_commit(x->tap);
}

static void fail_execution(struct stage *s, int error) {
    const int keys_error = error == MRN_ERR_IO ? runtime_sealed_keys_error(s->execute.runtime) : 0;
    const char *failure = keys_error ? key_files_failure(s->execute.key_files) : NULL;
    stage_fail(s, failure ? keys_error : error,
               failure ? failure : "the runtime cannot execute a committed epoch");
}

/* A slow or full disk slows calls, instead of filling the memory with key files or copies of pages. */
static bool waits_for_disk(const struct stage *s) {
    const struct execute *x = &s->execute;
    return key_files_are_backlogged(x->key_files) ||
           (x->snapshot_on && runtime_snapshot_is_behind(x->runtime));
}

/* Or goes on with it. An epoch that a restored snapshot covers was ordered before it came, and is passed
 * over. */
static void execute_epoch(struct stage *s, uint64_t seq, uint32_t delivery) {
    struct execute *x = &s->execute;
    x->waits = false;
    if (seq <= runtime_exec_seq(x->runtime))
        return;
    const struct delivery *d = &s->deliveries[delivery];
    if (!x->under_way) {
        collect_bodies(s, d);
        x->transactions = 0;
    }
    x->teller = d->teller;
    atomic_store_explicit(&s->tells, false, memory_order_relaxed);
    uint64_t before = x->transactions;
    struct runtime_epoch epoch = runtime_epoch_of(d->epoch, d->hash);
    epoch.bodies = x->bodies;
    epoch.body_count = d->count;
    atomic_store_explicit(&s->status->executing_seq, seq, memory_order_release);
    standby_lend(&s->standby);
    key_files_set_patient(x->key_files, true); /* unlike a read, an epoch cannot fail */
    int error = runtime_execute_epoch(x->runtime, &epoch, executed, s);
    key_files_set_patient(x->key_files, false);
    standby_reclaim(&s->standby);
    atomic_fetch_add_explicit(&s->status->transactions_executed, x->transactions - before,
                              memory_order_relaxed);
    x->waits = error == MRN_ERR_AGAIN; /* and nothing was changed */
    x->under_way = error > 0;
    if (x->waits)
        atomic_store_explicit(&s->status->executing_seq, seq - 1, memory_order_release);
    if (x->waits || x->under_way)
        return;
    if (error < 0) {
        fail_execution(s, error);
        return;
    }
    send_leases(s);
    atomic_fetch_add_explicit(&s->status->transactions_committed, x->transactions,
                              memory_order_relaxed);
    if (epoch.order)
        stage_deployed_changed(s);
    x->of_cluster = wire_epoch_of_cluster(d->epoch) != NULL;
    if (x->of_cluster) /* before anybody hears that it is executed */
        stage_settings_tell(s);
    x->unfinished_seq = seq;
    if (x->trail_on && trail_goes_on(x->trail))
        trail_add(x->trail, d->epoch, x->bodies, d->count);
    if (atomic_load_explicit(&x->tap->open, memory_order_relaxed))
        tap_epoch(x, d);
}

/* Until the next turn. The more there was to hash, the longer. */
static void hash_rests(struct execute *x) {
    uint64_t rest_ns = x->hash_ns * HASH_SHARE;
    if (rest_ns < HASH_INTERVAL_NS)
        rest_ns = HASH_INTERVAL_NS;
    x->hash_at_ns =
        x->worker->now_ns + (rest_ns < HASH_INTERVAL_MAX_NS ? rest_ns : HASH_INTERVAL_MAX_NS);
    x->hash_pages = 0;
    x->hash_ns = 0;
}

/* When much changed: some pages in each pass, until the rest can be hashed at once. More change
 * meanwhile, so in one turn no more than there were at first. Returns whether it is ready. */
static bool hash_ahead(struct execute *x) {
    uint32_t left = runtime_hash_some(x->runtime, 0);
    if (left <= HASH_LAST_PAGES)
        return true;
    uint64_t begun_ns = stage_clock_ns();
    x->hash_pages = x->hash_pages ? x->hash_pages : left;
    uint64_t took_ns = 0;
    for (uint32_t pages = 0; pages < HASH_SLICE_PAGES && took_ns < HASH_SLICE_NS && x->hash_pages;
         pages += HASH_PAGES) {
        (void)runtime_hash_some(x->runtime, HASH_PAGES);
        x->hash_pages -= x->hash_pages < HASH_PAGES ? x->hash_pages : HASH_PAGES;
        took_ns = stage_clock_ns() - begun_ns;
    }
    x->hash_ns += took_ns;
    if (!x->hash_pages) {
        x->hash_retry_ns = x->worker->now_ns + x->hash_ns * HASH_RETRY_SHARE;
        hash_rests(x);
    }
    return false;
}

/* A turn fails when pages change faster than they are hashed, and under the same load the next one
 * would fail too. So it waits much longer, unless the load stops. On a contended core, a long turn
 * would take its time from the transactions of other processes, and so it waits too. */
static bool hash_is_postponed(struct stage *s) {
    struct execute *x = &s->execute;
    uint64_t count = atomic_load_explicit(&s->status->transactions_executed, memory_order_relaxed);
    bool loaded = count - x->hash_transactions > HASH_QUIET_TRANSACTIONS;
    x->hash_transactions = count;
    if (!loaded || x->worker->now_ns >= x->hash_retry_ns)
        x->hash_retry_ns = 0;
    const bool competes =
        loaded && x->worker->blocks && runtime_hash_some(x->runtime, 0) > HASH_LAST_PAGES;
    if (!x->hash_retry_ns && !competes)
        return false;
    x->hash_at_ns = x->worker->now_ns + HASH_INTERVAL_MAX_NS;
    return true;
}

/* The hash costs what changed since the last one: now and then, when there is nothing to do. Returns
 * whether there is more of it. */
static bool hash_state(struct stage *s) {
    struct execute *x = &s->execute;
    uint64_t exec_seq = runtime_exec_seq(x->runtime);
    if (x->worker->now_ns < x->hash_at_ns || exec_seq == x->hash_seq || hash_is_postponed(s))
        return false;
    if (!hash_ahead(x))
        return x->hash_pages != 0;
    const uint64_t began_cpu_ns = stage_housekeeping_begin(s);
    uint64_t at = stage_part_begin(), begun_ns = stage_clock_ns();
    struct done done = {.kind = DONE_HASH, .seq = exec_seq, .hash = runtime_state_hash(x->runtime)};
    (void)stage_part_end(STAGE_PART_HASH, at);
    stage_housekeeping_end(s, began_cpu_ns, "state_hash");
    x->hash_seq = exec_seq;
    x->hash_ns += stage_clock_ns() - begun_ns;
    hash_rests(x);
    stage_done(s, &done);
    return false;
}

/* One step in each pass, under load too. Returns whether the sweep continues. */
static bool reclaim_memory(struct stage *s) {
    struct execute *x = &s->execute;
    if (x->worker->now_ns < x->reclaim_at_ns || x->handed_over)
        return false;
    const uint64_t began_cpu_ns = stage_housekeeping_begin(s);
    const bool continues = snapshot_plan_free_some(&x->plan) || runtime_reclaim(x->runtime);
    stage_housekeeping_end(s, began_cpu_ns, "reclaim");
    if (!continues)
        x->reclaim_at_ns = x->worker->now_ns + RUNTIME_RECLAIM_INTERVAL_NS;
    return continues;
}

void stage_execute_snapshot(struct stage *s) {
    struct execute *x = &s->execute;
    struct path path;
    if (!queue_take(&s->order_paths, &path, 1))
        return;
    if (!path.text[0])
        x->local_ordered = true;
    else { /* in place of one that its asker gave up */
        x->snapshot.ordered = true;
        x->snapshot.path = path;
    }
}

/* How much had no room, and when that was. */
static void tell_full(const struct execute *x, uint64_t count, _Atomic uint64_t *told,
                      _Atomic uint64_t *told_ns) {
    if (count == atomic_load(told))
        return;
    atomic_store(told_ns, x->worker->now_ns);
    atomic_store(told, count);
}

bool stage_execute_waits(const struct stage *s) {
    const struct execute *x = &s->execute;
    return x->unfinished_seq || x->under_way || (queue_count(&s->orders) && !x->waits);
}

/* First the epoch that was not executed, or not whole, at the last pass. */
static bool next_order(struct stage *s, struct order *ret_order) {
    struct execute *x = &s->execute;
    if (!x->waits && !x->under_way)
        return queue_take(&s->orders, ret_order, 1);
    *ret_order = x->waiting;
    return true;
}

static void take_order(struct stage *s, const struct order *order) {
    struct execute *x = &s->execute;
    switch ((enum order_kind)order->kind) {
    case ORDER_EPOCH:
        finish_epoch(s);
        if (!x->under_way && waits_for_disk(s)) {
            x->waits = true;
        } else {
            execute_epoch(s, order->seq, order->delivery);
            stage_deployed_waits(s, x->waits);
        }
        x->waiting = *order;
        break;
    case ORDER_RESULT: stage_execute_result(s, order); break;
    case ORDER_SNAPSHOT: stage_execute_snapshot(s); break;
    case ORDER_RESTORE:
        x->restore.ordered = queue_take(&s->order_paths, &x->restore.path, 1) == 1;
        x->handed_over = true;
        break;
    case ORDER_CONTINUE: break;
    }
}

/* Until the pass has taken its time. Between an epoch that took several passes and the next one, those
 * have their turn who need the state as a whole. Returns the number of epochs. */
static uint32_t take_orders(struct stage *s, uint32_t *work) {
    struct execute *x = &s->execute;
    uint32_t epochs = 0;
    struct order order;
    x->ended = stage_reads_first(s);
    while (!x->ended && !x->handed_over && epochs < EPOCHS_PER_PASS &&
           !atomic_load_explicit(&s->failed, memory_order_relaxed) && next_order(s, &order)) {
        bool again = x->under_way;
        *work += !x->waits;
        if (order.kind == ORDER_EPOCH && !epochs++)
            begin_turn(s);
        take_order(s, &order);
        x->ended |= again || x->waits || x->under_way;
    }
    return epochs;
}

uint32_t stage_execute_poll(struct stage *s) {
    struct execute *x = &s->execute;
    uint32_t work = x->unfinished_seq != 0;
    x->began_ns = x->worker->now_ns;
    finish_epoch(s);
    uint32_t epochs = take_orders(s, &work);
    if (epochs) {
        atomic_store_explicit(&s->status->idempotency_keys, runtime_idempotency_keys(x->runtime),
                              memory_order_relaxed);
        tell_full(x, runtime_tables_full(x->runtime), &s->status->tables_full,
                  &s->status->tables_full_ns);
        tell_full(x, runtime_keys_full(x->runtime), &s->status->keys_full,
                  &s->status->keys_full_ns);
    }
    work += stage_reads_poll(s, epochs != 0);
    if (x->under_way)
        return work + stage_state_poll(s);
    settings_look(s);
    if (!atomic_load_explicit(&s->leads, memory_order_relaxed) || /* it sent no results */
        stage_state_wanted(s)) /* who looks at the state as a whole */
        finish_epoch(s);
    work += stage_state_poll(s);
    work += stage_deployed_poll(s);
    work += reclaim_memory(s);
    return work ? work : hash_state(s);
}
