#include "gateway/core/gateway_reads.h"

#include <assert.h>
#include <string.h>

#include "common/mutant.h"

#define TRIES_MAX 3
#define WAIT_LEAST_US 20000 /* a node may let one wait for its epoch for 10 ms */
#define WAIT_MOST_US 500000
#define TICK_US \
    (WAIT_LEAST_US / 5) /* while reads are outstanding; below what note_tick calls a pause */
#define AWAY_US 100000
#define SILENT_MAX 4 /* then the node gets only probes, until it responds */
#define PROBE_FIRST_US 50000
#define PROBE_MOST_US 10000000
#define RECHECK_US 100000 /* between probes of a node that lags */
#define SHORT_BYTES 2048  /* responses up to this length need no window */
#define STALL_US 1000000  /* after this much silence, queued reads become transactions */
#define BUSY_US (2 * WIRE_READ_REPORT_US)
#define PULLS_PER_WAIT 4 /* an unanswered READ_PULL is repeated so often within a timeout */

void gateway_reads_init(struct gateway_reads *r, const struct gateway_reads_shell *shell,
                        uint8_t node_count) {
    memset(r, 0, sizeof *r);
    r->shell = *shell;
    r->node_count = node_count;
    r->members = r->eligible = (uint8_t)((1u << node_count) - 1);
    r->latency_us = 1000;
    TAILQ_INIT(&r->queue);
}

void gateway_reads_reset_node(struct gateway_reads *r, uint8_t node) {
    r->nodes[node] = (struct gateway_reads_node){0};
}

void gateway_reads_set_members(struct gateway_reads *r, const struct gateway_reads_members *m) {
    for (uint8_t node = 0; node < WIRE_NODES_MAX; node++) {
        if (wire_nodes_have(r->members ^ m->members, node))
            gateway_reads_reset_node(r, node);
        if (wire_nodes_have(m->members, node))
            r->node_count = (uint8_t)(node + 1);
    }
    r->members = m->members;
    r->eligible = m->voters | m->local;
    r->non_voters = m->local & (uint8_t)~m->voters;
    r->preferred = m->prefers_local ? m->local : 0;
}

/* Whether the choice of this node depends on gateway_reads_node.lags. */
static bool lag_matters(const struct gateway_reads *r, uint8_t node) {
    return wire_nodes_have(r->preferred | r->non_voters, node);
}

void gateway_reads_forget(struct gateway_reads *r) {
    r->newest_seq = 0;
    memset(r->nodes, 0, sizeof r->nodes);
}

/* The lowest epoch that a response may have. */
static uint64_t needed_seq(const struct gateway_read *read) {
    const uint64_t from_seq = read->waives_from_seq ? 0 : read->from_seq;
    return from_seq > read->own.seen_seq ? from_seq : read->own.seen_seq;
}

static void end(struct gateway_reads *r, struct gateway_read *read,
                const struct gateway_reads_done *done) {
    gateway_reads_cancel(r, read);
    r->shell.done(r->shell.context, read, done);
}

static void order(struct gateway_reads *r, struct gateway_read *read) {
    const struct gateway_reads_done done = {.ordered = true};
    end(r, read, &done);
}

/* ---- asking ---- */

/* Reads are spread over the nodes that are known to have the epoch, busy ones last. One that may lack
 * it is asked only when none has it: the leader first. 255: nobody. */
static uint8_t choose_among(struct gateway_reads *r, uint64_t now_us, uint64_t from_seq,
                            uint8_t leader, uint32_t nodes) {
    uint8_t best = 255, busy = 255;
    for (uint8_t i = 0; i < r->node_count; i++) {
        uint8_t node = (uint8_t)((r->turn + i) % r->node_count);
        const struct gateway_reads_node *n = &r->nodes[node];
        if (!n->able || !(nodes >> node & 1) || now_us < n->away_until_us)
            continue;
        if (n->exec_seq >= from_seq && now_us < n->busy_until_us) {
            busy = busy == 255 ? node : busy;
        } else if (n->exec_seq >= from_seq) {
            r->turn = (uint8_t)(node + 1);
            return node;
        }
        if (node == leader || best == 255 ||
            (best != leader && n->exec_seq > r->nodes[best].exec_seq))
            best = node;
    }
    if (busy == 255)
        return best;
    r->turn = (uint8_t)(busy + 1);
    return busy;
}

/* A local node that keeps up is asked even if it is not known to have the epoch: it will in a moment. */
static uint8_t choose(struct gateway_reads *r, uint64_t now_us, uint64_t from_seq, uint8_t leader,
                      uint32_t avoided_nodes) {
    uint32_t nodes = r->eligible & ~avoided_nodes, lagging = 0;
    if (!(r->preferred | r->non_voters))
        return choose_among(r, now_us, from_seq, leader, nodes);
    for (uint8_t i = 0; i < r->node_count; i++)
        lagging |= (uint32_t)r->nodes[i].lags << i;
    uint8_t node = choose_among(r, now_us, from_seq, leader, nodes & r->preferred & ~lagging);
    if (node != 255)
        return node;
    return choose_among(r, now_us, from_seq, leader, nodes & ~(lagging & r->non_voters));
}

static uint8_t flags_of(const struct gateway_read *read) {
    return WIRE_READ_PULLS | (read->tracked ? WIRE_READ_TRACKED : 0);
}

static void send_pull(struct gateway_reads *r, uint8_t node, uint8_t flags,
                      struct wire_read_pull pull) {
    r->shell.send(r->shell.context, node, WIRE_READ_PULL, flags, &pull, sizeof pull, NULL, 0);
}

/* Gives up the large response that a node keeps for the read, if there is one. */
static void release(struct gateway_reads *r, struct gateway_read *read) {
    if (read->own.phase == GATEWAY_READ_ASKED)
        return;
    if (!MUTANT(pending_not_cancelled))
        send_pull(r, read->own.node, WIRE_READ_PULL_CANCEL,
                  (struct wire_read_pull){.nonce = read->own.nonce, .slot = read->own.slot});
    r->pull_count -= read->own.phase == GATEWAY_READ_PULLED;
    read->own.phase = GATEWAY_READ_ASKED;
    read->own.memory = NULL;
}

static void send_as(struct gateway_reads *r, const struct gateway_read *read,
                    const struct wire_read *head) {
    uint8_t payload[sizeof *head + CALLER_PREFIX_MAX_BYTES];
    memcpy(payload, head, sizeof *head);
    uint32_t payload_bytes =
        (uint32_t)sizeof *head + caller_write_prefix(read->caller, payload + sizeof *head);
    r->shell.send(r->shell.context, read->own.node, WIRE_READ_AS, flags_of(read), payload,
                  payload_bytes, read->bytes, read->length_bytes);
}

static void ask(struct gateway_reads *r, uint64_t now_us, uint8_t leader,
                struct gateway_read *read) {
    release(r, read);
    uint8_t before = read->own.try_count ? read->own.node : (uint8_t)255;
    uint32_t avoided = read->own.try_count ? 1u << before : read->avoided_nodes;
    uint8_t node = choose(r, now_us, needed_seq(read), leader, avoided);
    if (node == 255 && avoided && !read->own.try_count)
        node = choose(r, now_us, needed_seq(read), leader, 0);
    if (node == 255) /* there may be no other one */
        node = before;
    if (node == 255 || !r->nodes[node].able || read->own.try_count == TRIES_MAX) {
        order(r, read);
        return;
    }
    struct wire_read head = {read->own.nonce, needed_seq(read), read->service, read->method};
    read->own.node = node;
    read->own.try_count++;
    read->own.sent_us = now_us;
    if (caller_prefix_bytes(read->caller))
        send_as(r, read, &head);
    else
        r->shell.send(r->shell.context, node, WIRE_READ, flags_of(read), &head, sizeof head,
                      read->bytes, read->length_bytes);
}

static uint32_t slot_of(uint64_t nonce) {
    return (uint32_t)(nonce & (GATEWAY_READS_MAX - 1));
}

/* ---- flow control ---- */

static struct gateway_reads_size *size_of(struct gateway_reads *r,
                                          const struct gateway_read *read) {
    return &r->sizes[(read->service ^ read->method) % GATEWAY_READS_SIZES];
}

/* Returns the share of the window that the read needs: 0 if a short response is expected. */
static uint32_t expected_bytes(struct gateway_reads *r, const struct gateway_read *read) {
    const struct gateway_reads_size *size = size_of(r, read);
    bool known = size->service == read->service && size->method == read->method;
    return known && size->length_bytes > SHORT_BYTES ? size->length_bytes : 0;
}

/* The estimate rises at once and falls gradually. */
static void learn_size(struct gateway_reads *r, const struct gateway_read *read, uint32_t bytes) {
    uint32_t before = expected_bytes(r, read);
    if (!before && bytes <= SHORT_BYTES)
        return;
    if (bytes < before)
        bytes += (before - bytes) / 8 * 7;
    *size_of(r, read) = (struct gateway_reads_size){
        read->service, read->method,
        bytes < WIRE_READ_PUSHED_BYTES ? bytes : WIRE_READ_PUSHED_BYTES};
}

/* No node answers reads now, but one did a moment ago. Long reads wait for it: as transactions, they
 * would have no window. */
static bool is_stalled(const struct gateway_reads *r, uint64_t now_us) {
    for (uint8_t i = 0; i < r->node_count; i++)
        if (r->nodes[i].able && wire_nodes_have(r->eligible, i))
            return false;
    return now_us - r->heard_us < STALL_US;
}

static bool may_start(const struct gateway_reads *r, uint64_t now_us, uint32_t bytes) {
    return r->count < GATEWAY_READS_MAX &&
           (!bytes ||
            (r->window_bytes + bytes <= GATEWAY_READS_WINDOW_BYTES && !is_stalled(r, now_us)));
}

static void start(struct gateway_reads *r, uint64_t now_us, uint8_t leader,
                  struct gateway_read *read, uint32_t bytes) {
    do
        r->counter++; /* 0 is that of empty ones */
    while (r->slots[slot_of(r->counter)]);
    read->own.nonce = r->counter;
    read->own.started_us = now_us;
    read->own.reported = false;
    read->own.window_bytes = bytes;
    r->slots[slot_of(r->counter)] = read;
    r->used_slots[slot_of(r->counter) / 64] |= UINT64_C(1) << slot_of(r->counter) % 64;
    r->count++;
    r->window_bytes += bytes;
    ask(r, now_us, leader, read);
}

static void enqueue(struct gateway_reads *r, struct gateway_read *read) {
    read->own.queued = true;
    r->queued_count++;
    TAILQ_INSERT_TAIL(&r->queue, read, own.link);
}

static void start_queued(struct gateway_reads *r, uint64_t now_us, uint8_t leader) {
    for (struct gateway_read *read; (read = TAILQ_FIRST(&r->queue)) != NULL;) {
        uint32_t bytes = expected_bytes(r, read);
        if (!may_start(r, now_us, bytes))
            return;
        gateway_reads_cancel(r, read);
        start(r, now_us, leader, read, bytes);
    }
}

void gateway_reads_begin(struct gateway_reads *r, uint64_t now_us, uint8_t leader,
                         struct gateway_read *read) {
    memset(&read->own, 0, sizeof read->own);
    r->wanted = true;
    if (!MUTANT(watch_read_of_any_epoch))
        read->own.seen_seq = r->newest_seq;
    read->own.since_us = now_us;
    uint32_t bytes = expected_bytes(r, read);
    if (read->length_bytes > WIRE_READ_MAX_BYTES - caller_prefix_bytes(read->caller))
        order(r, read);
    else if (may_start(r, now_us, bytes) && !(bytes && r->queued_count))
        start(r, now_us, leader, read, bytes);
    else if (r->queued_count < GATEWAY_READS_QUEUED_MAX)
        enqueue(r, read);
    else
        order(r, read);
}

void gateway_reads_cancel(struct gateway_reads *r, struct gateway_read *read) {
    if (read->own.queued) {
        TAILQ_REMOVE(&r->queue, read, own.link);
        r->queued_count--;
        read->own.queued = false;
        return;
    }
    struct gateway_read **slot = &r->slots[slot_of(read->own.nonce)];
    if (!read->own.nonce || *slot != read)
        return;
    release(r, read);
    *slot = NULL;
    r->used_slots[slot_of(read->own.nonce) / 64] &= ~(UINT64_C(1) << slot_of(read->own.nonce) % 64);
    r->count--;
    r->window_bytes -= read->own.window_bytes;
}

/* ---- answers ---- */

/* Equal epochs give equal answers, whichever node they come from; but nodes differ in what they track.
 * True: all of it is here. */
static bool assemble(struct gateway_reads *r, struct gateway_read *read, uint8_t node,
                     const struct wire_read_result *result, const uint8_t *piece, uint32_t bytes) {
    bool continues = read->own.memory && read->own.epoch_seq == result->epoch_seq &&
                     read->own.total_bytes == result->total_bytes &&
                     (!read->tracked || read->own.source == node);
    if (!result->offset_bytes && !continues) {
        read->own.memory = r->shell.room(r->shell.context, read, result->total_bytes);
        read->own.epoch_seq = result->epoch_seq;
        read->own.total_bytes = result->total_bytes;
        read->own.source = node;
        read->own.have_bytes = 0;
        continues = read->own.memory != NULL;
    }
    if (!continues || result->offset_bytes != read->own.have_bytes)
        return false;
    memcpy(read->own.memory + read->own.have_bytes, piece, bytes);
    read->own.have_bytes += bytes;
    return read->own.have_bytes == result->total_bytes;
}

/* Timeouts follow the time until a node responds, and not the time that a reported read takes. */
static void learn_latency(struct gateway_reads *r, uint64_t latency_us) {
    r->latency_us = (7 * r->latency_us + latency_us + 7) / 8;
}

static void finish(struct gateway_reads *r, uint64_t now_us, struct gateway_read *read,
                   uint8_t node, const struct wire_read_result *result, const uint8_t *bytes) {
    const struct gateway_reads_done done = {.tracked = result->tracked,
                                            .node = node,
                                            .code = result->code,
                                            .length_bytes = result->total_bytes,
                                            .epoch_seq = result->epoch_seq,
                                            .logical_time_us = result->logical_time_us,
                                            .latency_us = now_us - read->own.since_us,
                                            .bytes = bytes};
    if (!read->own.reported)
        learn_latency(r, now_us - read->own.started_us);
    gateway_reads_saw(r, result->epoch_seq);
    end(r, read, &done);
}

static void answered(struct gateway_reads *r, uint64_t now_us, struct gateway_read *read,
                     uint8_t node, const struct wire_read_result *result, const uint8_t *piece,
                     uint32_t bytes) {
    if (read->own.phase != GATEWAY_READ_ASKED)
        return; /* two nodes were asked */
    bool whole = bytes == result->total_bytes;
    if (node == read->own.node)
        read->own.sent_us = now_us; /* the rest is on its way */
    if (!result->offset_bytes)
        learn_size(r, read, result->total_bytes);
    if (whole || assemble(r, read, node, result, piece, bytes))
        finish(r, now_us, read, node, result, whole ? piece : read->own.memory);
}

static struct gateway_read *find(const struct gateway_reads *r, uint64_t nonce) {
    struct gateway_read *read = r->slots[slot_of(nonce)];
    return read && read->own.nonce == nonce ? read : NULL;
}

static void node_responds(struct gateway_reads_node *n) {
    if (!n->able)
        n->probe_at_us = 0;
    n->able = true;
    n->silent_count = 0;
}

/* ---- pending reads, and large responses ---- */

static void pull_window(struct gateway_reads *r, uint64_t now_us, struct gateway_read *read) {
    read->own.pulled_us = now_us;
    send_pull(r, read->own.node, 0,
              (struct wire_read_pull){read->own.nonce, read->own.pull.missing, read->own.pull.first,
                                      read->own.slot});
}

static void start_pull(struct gateway_reads *r, uint64_t now_us, struct gateway_read *read) {
    read->own.memory = r->shell.room(r->shell.context, read, read->own.total_bytes);
    if (!read->own.memory) {
        order(r, read);
        return;
    }
    read->own.phase = GATEWAY_READ_PULLED;
    read->own.progress_us = now_us;
    r->pull_count++;
    read_pull_begin(&read->own.pull, read->own.total_bytes);
    pull_window(r, now_us, read);
}

static enum wire_drop take_pulled(struct gateway_reads *r, uint64_t now_us, uint8_t node,
                                  const struct wire_read_result *result, const uint8_t *piece) {
    struct gateway_read *read = find(r, result->nonce);
    if (!read || read->own.phase != GATEWAY_READ_PULLED ||
        result->total_bytes != read->own.total_bytes ||
        ((node != read->own.node || result->epoch_seq != read->own.epoch_seq) &&
         !MUTANT(pending_piece_unchecked)))
        return WIRE_DROP_STALE;
    enum read_pull_step step =
        read_pull_take(&read->own.pull, result->offset_bytes / WIRE_READ_PIECE_BYTES);
    if (step == READ_PULL_IGNORE)
        return WIRE_DROP_STALE;
    memcpy(read->own.memory + result->offset_bytes, piece, wire_read_piece_bytes(result));
    read->own.sent_us = read->own.pulled_us = read->own.progress_us = now_us;
    if (step == READ_PULL_ASK)
        pull_window(r, now_us, read);
    else if (step == READ_PULL_DONE)
        finish(r, now_us, read, node, result, read->own.memory);
    return WIRE_DROP_NONE;
}

/* The next tick starts to pull it, if it is its turn. */
static void take_offer(struct gateway_reads *r, struct gateway_read *read, uint8_t node,
                       const struct wire_read_pending *offer) {
    read->own.phase = GATEWAY_READ_OFFERED;
    read->own.node = node;
    read->own.slot = offer->slot;
    read->own.epoch_seq = offer->epoch_seq;
    read->own.total_bytes = offer->total_bytes;
    r->nodes[node].lags = false;
    learn_size(r, read, offer->total_bytes);
}

/* Any node that has the read will do, until one of them offers a response. */
static bool is_wanted(const struct gateway_read *read, uint8_t node,
                      const struct wire_read_pending *pending) {
    return read && (read->own.phase == GATEWAY_READ_ASKED ||
                    (node == read->own.node && pending->slot == read->own.slot));
}

static enum wire_drop take_pending(struct gateway_reads *r, uint64_t now_us, uint8_t node,
                                   const struct wire_frame *frame) {
    struct wire_read_pending pending;
    memcpy(&pending, frame->payload, sizeof pending);
    const struct wire_read_pull reply = {.nonce = pending.nonce, .slot = pending.slot};
    struct gateway_read *read = find(r, pending.nonce);
    node_responds(&r->nodes[node]);
    if (!pending.total_bytes)
        r->nodes[node].busy_until_us = now_us + BUSY_US;
    if (!pending.nonce || MUTANT(pending_report_ignored))
        return WIRE_DROP_NONE;
    if (!is_wanted(read, node, &pending)) {
        if (!MUTANT(pending_not_cancelled))
            send_pull(r, node, WIRE_READ_PULL_CANCEL, reply);
        return WIRE_DROP_NONE;
    }
    if (pending.total_bytes && pending.epoch_seq < needed_seq(read))
        return WIRE_DROP_FRAME_VALUE;
    if (frame->flags & WIRE_READ_PENDING_CONFIRM && !MUTANT(pending_unconfirmed))
        send_pull(r, node, 0, reply);
    const uint64_t waited_us = now_us - read->own.started_us;
    if (!read->own.reported)
        learn_latency(r, waited_us > WIRE_READ_REPORT_US ? waited_us - WIRE_READ_REPORT_US : 0);
    read->own.reported = true;
    read->own.sent_us = now_us;
    if (pending.total_bytes && read->own.phase == GATEWAY_READ_ASKED)
        take_offer(r, read, node, &pending);
    return WIRE_DROP_NONE;
}

enum wire_drop gateway_reads_frame(struct gateway_reads *r, uint64_t now_us, uint8_t node,
                                   uint8_t leader, const struct wire_frame *frame) {
    struct wire_read_result result;
    if (frame->kind == WIRE_READ_PENDING)
        return take_pending(r, now_us, node, frame);
    memcpy(&result, frame->payload, sizeof result);
    if (result.pulled && result.outcome == WIRE_READ_DONE)
        return take_pulled(r, now_us, node, &result, frame->payload + sizeof result);
    struct gateway_reads_node *n = &r->nodes[node];
    if (result.nonce || !n->able || !lag_matters(r, node)) { /* rechecks must not delay retries */
        n->heard_us = r->heard_us = now_us;
        n->heard_nonce = result.nonce;
    }
    node_responds(n);
    n->lags = result.outcome == WIRE_READ_BEHIND;
    n->exec_seq = result.epoch_seq; /* also less than before: it may have restarted */
    if (!result.nonce)
        return WIRE_DROP_NONE;
    struct gateway_read *read = find(r, result.nonce);
    if (!read)
        return WIRE_DROP_STALE; /* two nodes were asked */
    switch ((enum wire_read_outcome)result.outcome) {
    case WIRE_READ_DONE:
        if (result.epoch_seq < needed_seq(read))
            return WIRE_DROP_FRAME_VALUE;
        answered(r, now_us, read, node, &result, frame->payload + sizeof result,
                 frame->length_bytes - (uint32_t)sizeof result);
        break;
    case WIRE_READ_BEHIND:
        if (result.epoch_seq >= needed_seq(read))
            n->away_until_us = now_us + AWAY_US;
        if (node == read->own.node && read->own.phase == GATEWAY_READ_ASKED)
            ask(r, now_us, leader, read);
        break;
    case WIRE_READ_ORDERED:
        end(r, read,
            &(struct gateway_reads_done){
                .ordered = true, .refused = true, .node = node, .code = result.code});
        break;
    }
    return WIRE_DROP_NONE;
}

/* ---- time ---- */

static void recheck(struct gateway_reads *r, uint64_t now_us, uint8_t node) {
    const struct wire_read empty = {.from_seq = r->newest_seq};
    r->nodes[node].probe_at_us = now_us + RECHECK_US;
    r->shell.send(r->shell.context, node, WIRE_READ, 0, &empty, sizeof empty, NULL, 0);
}

static void probe(struct gateway_reads *r, uint64_t now_us) {
    static const struct wire_read nothing;
    for (uint8_t i = 0; i < r->node_count; i++) {
        struct gateway_reads_node *n = &r->nodes[i];
        if ((n->able && !n->lags) || now_us < n->probe_at_us || !wire_nodes_have(r->members, i))
            continue;
        if (n->able) {
            if (lag_matters(r, i))
                recheck(r, now_us, i);
            continue;
        }
        uint64_t pause_us = n->probe_pause_us ? 2 * n->probe_pause_us : PROBE_FIRST_US;
        n->probe_pause_us = pause_us < PROBE_MOST_US ? pause_us : PROBE_MOST_US;
        n->probe_at_us = now_us + n->probe_pause_us;
        r->shell.send(r->shell.context, i, WIRE_READ, WIRE_READ_PULLS, &nothing, sizeof nothing,
                      NULL, 0);
    }
}

void gateway_reads_node_began(struct gateway_reads *r, uint8_t node) {
    r->nodes[node].probe_at_us = r->nodes[node].probe_pause_us = 0;
    r->nodes[node].lags = true;
}

/* A node that has answered others meanwhile is not silent: this read was lost. */
static void retry(struct gateway_reads *r, uint64_t now_us, uint8_t leader,
                  struct gateway_read *read, bool silent) {
    struct gateway_reads_node *n = &r->nodes[read->own.node];
    n->lags |= silent;
    if (silent && ++n->silent_count >= SILENT_MAX)
        *n = (struct gateway_reads_node){0};
    uint32_t bytes = expected_bytes(r, read);
    if (bytes && (bytes / 2 > read->own.window_bytes || is_stalled(r, now_us))) {
        gateway_reads_cancel(r, read);
        enqueue(r, read);
    } else
        ask(r, now_us, leader, read);
}

/* May end the read. */
static void check_timers(struct gateway_reads *r, uint64_t now_us, uint8_t leader,
                         struct gateway_read *read, uint64_t wait_us) {
    const struct gateway_reads_node *n = &r->nodes[read->own.node];
    const bool pulled = read->own.phase == GATEWAY_READ_PULLED;
    const bool busy = now_us < n->busy_until_us;
    if (now_us - read->own.sent_us >= wait_us && !(busy && MUTANT(pending_covers_all))) {
        /* A node answers in order. While it answers earlier reads, this one is waiting its turn. */
        bool silent = now_us - n->heard_us >= wait_us;
        if (silent || n->heard_nonce >= read->own.nonce || read->own.phase != GATEWAY_READ_ASKED)
            retry(r, now_us, leader, read, silent && !busy);
    } else if (pulled && now_us - read->own.progress_us >= STALL_US) {
        retry(r, now_us, leader, read, false); /* the path takes reports, but no full packets */
    } else if (pulled && now_us - read->own.pulled_us >= wait_us / PULLS_PER_WAIT &&
               !MUTANT(pending_pull_not_repeated)) {
        pull_window(r, now_us, read);
    }
}

/* After a pause, reports may wait behind other packets, or the nodes may have been paused too. A grace
 * period never follows another directly, so a thread that is always slow still has timeouts. */
static void note_tick(struct gateway_reads *r, uint64_t now_us) {
    if (now_us - r->ticked_us >= WAIT_LEAST_US / 2 && r->ticked_us >= r->grace_until_us)
        r->grace_until_us = now_us + BUSY_US;
    r->ticked_us = now_us;
}

/* Returns the first used slot from `slot` on, or GATEWAY_READS_MAX. */
static uint32_t next_used(const struct gateway_reads *r, uint32_t slot) {
    for (; slot < GATEWAY_READS_MAX; slot = (slot / 64 + 1) * 64) {
        const uint64_t used = r->used_slots[slot / 64] >> slot % 64;
        if (used)
            return slot + (uint32_t)__builtin_ctzll(used);
    }
    return GATEWAY_READS_MAX;
}

uint64_t gateway_reads_deadline_us(const struct gateway_reads *r) {
    uint64_t at_us = r->count || r->queued_count ? r->ticked_us + TICK_US : UINT64_MAX;
    for (uint8_t i = 0; r->wanted && i < r->node_count; i++) {
        const struct gateway_reads_node *n = &r->nodes[i];
        const bool is_probed = !n->able || (n->lags && lag_matters(r, i));
        if (is_probed && wire_nodes_have(r->members, i) && n->probe_at_us < at_us)
            at_us = n->probe_at_us;
    }
    return at_us;
}

void gateway_reads_tick(struct gateway_reads *r, uint64_t now_us, uint8_t leader) {
    uint64_t wait_us = 8 * r->latency_us, oldest_offer = UINT64_MAX;
    wait_us = wait_us < WAIT_LEAST_US ? WAIT_LEAST_US : wait_us;
    wait_us = wait_us > WAIT_MOST_US ? WAIT_MOST_US : wait_us;
    note_tick(r, now_us);
    if (r->wanted)
        probe(r, now_us);
    for (uint32_t i = 0, left = r->count; left && (i = next_used(r, i)) < GATEWAY_READS_MAX;
         i++, left--) {
        struct gateway_read *read = r->slots[i];
        if (read->own.phase == GATEWAY_READ_OFFERED && read->own.nonce < oldest_offer)
            oldest_offer = read->own.nonce;
        if (now_us >= r->grace_until_us)
            check_timers(r, now_us, leader, read, wait_us);
    }
    struct gateway_read *offered = find(r, oldest_offer);
    if (offered && offered->own.phase == GATEWAY_READ_OFFERED &&
        (r->pull_count < GATEWAY_READS_PULLS_MAX || MUTANT(pending_pulls_unlimited)))
        start_pull(r, now_us, offered);
    start_queued(r, now_us, leader);
}
