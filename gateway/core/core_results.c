/* Results: whole ones, pieces of long ones, states of ids that were asked for. */
#include "gateway/core/internal.h"

#include <string.h>

#include "proto/minmax.h"
#include "proto/refusals.h"

#define KEPT_RESULT_HEAD_BYTES 40 /* what nodes keep beside a result's bytes, at most */

/* With which an id of this gateway is asked for. */
static uint32_t mark_of(const struct gateway_core *c, uint64_t id) {
    uint32_t mark = own_mark(c);
    (void)gateway_ranges_gave(c, id, &mark);
    return mark;
}

/* `for_caller`: on behalf of the caller of gateway_core_query_as, if it has one. */
static void query_send(struct gateway_core *c, uint8_t node, const struct wire_tx_query *query,
                       bool for_caller) {
    if (!for_caller || !c->query.nonce) {
        c->shell.send(c->shell.context, node, WIRE_TX_QUERY, 0, query, sizeof *query, NULL, 0);
        return;
    }
    struct wire_tx_query_as as = {.query = *query,
                                  .nonce = c->query.nonce & WIRE_QUERY_NONCE_MAX,
                                  .is_operator = c->query.is_operator};
    memcpy(as.caller_digest, c->query.caller_digest, sizeof as.caller_digest);
    c->shell.send(c->shell.context, node, WIRE_TX_QUERY_AS, 0, &as, sizeof as, NULL, 0);
}

static void ask(struct gateway_core *c, uint64_t id, uint32_t owner_mark, uint32_t offset_bytes,
                uint32_t turn, bool for_caller) {
    struct wire_tx_query query = {id, owner_mark, offset_bytes, PIECES_AHEAD_BYTES};
    uint8_t voter = WIRE_NODES_MAX - 1;
    for (uint32_t i = 0; i <= turn % wire_nodes_count(c->voters); i++)
        voter = gateway_members_after(c->voters, voter);
    uint8_t node = c->leader != 255 && turn % 2 == 0 ? c->leader : voter;
    query_send(c, node, &query, for_caller);
    c->queries++;
}

static void ask_all(struct gateway_core *c, uint64_t id, uint32_t owner_mark, bool for_caller) {
    struct wire_tx_query query = {id, owner_mark, 0, PIECES_AHEAD_BYTES};
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++)
        if (wire_nodes_have(voters_and_leader(c), i))
            query_send(c, i, &query, for_caller);
    c->queries++;
}

void gateway_results_ask_leader(struct gateway_core *c, uint64_t id) {
    ask(c, id, mark_of(c, id), 0, 0, false);
}

void gateway_results_ask_all(struct gateway_core *c, uint64_t id) {
    ask_all(c, id, mark_of(c, id), false);
}

bool gateway_results_take_credit(struct gateway_core *c, uint64_t now_us) {
    uint64_t quiet_us = now_us - c->long_piece_us;
    if (!c->long_piece_us || quiet_us >= LONG_RESULT_US)
        return true;
    uint64_t wait_us = quiet_us >= QUERY_QUIET_US ? QUERY_QUIET_US : QUERY_REFILL_US;
    if (!c->query_credit && now_us - c->credit_taken_us >= wait_us)
        c->query_credit = QUERY_CREDIT;
    if (!c->query_credit)
        return false;
    c->query_credit--;
    c->credit_taken_us = now_us;
    return true;
}

/* Short results double the credit, so that a few long ones do not slow their recovery. */
static void return_credit(struct gateway_core *c, uint32_t result_bytes) {
    bool is_long = result_bytes > LONG_RESULT_BYTES;
    uint32_t credit = c->query_credit + (is_long ? 1 : 2),
             most = is_long ? QUERY_CREDIT : RESENDS_MAX;
    c->query_credit = credit < most ? credit : most;
}

struct part *gateway_results_part(const struct gateway_core *c, uint64_t id) {
    const struct segment *s = segment_of(c, wire_tx_range(id));
    uint32_t offset = wire_tx_offset(id);
    if (!s || offset < s->first_offset || offset >= s->next_offset)
        return NULL;
    uint64_t number = s->first_number + (offset - s->first_offset);
    struct part *p = part_at(c, number);
    return number >= c->low && number < c->sent && p->first && !p->answered ? p : NULL;
}

static void finish(struct gateway_core *c, uint64_t now_us, struct part *p,
                   const struct wire_result *r, uint32_t code, const uint8_t *bytes) {
    struct gateway_core_done done = {
        .user = p->user,
        .id = p->id,
        .epoch_seq = r->epoch_seq,
        .logical_time_us = r->logical_time_us,
        .latency_us = now_us - p->since_us,
        .code = code,
        .bytes = bytes,
        .length_bytes = r->total_bytes,
    };
    if (done.latency_us < c->quickest_us)
        c->quickest_us = done.latency_us;
    /* An answer after a resend tells how late nodes are at most: it may raise the timer, not lower
     * it. The bound keeps a long pause from distorting the average for long. */
    if (p->try_count == 1 || done.latency_us > c->latency_us)
        c->latency_us = (7 * c->latency_us + min_of(done.latency_us, RESEND_MAX_US) + 7) / 8;
    if (p->try_count > 1)
        return_credit(c, r->total_bytes);
    /* the transaction's parts are answered together */
    const struct segment *s = segment_of(c, wire_tx_range(p->id));
    uint64_t number = s->first_number + (wire_tx_offset(p->id) - s->first_offset);
    for (uint32_t i = 0; i <= p->parts_following; i++)
        part_at(c, number + i)->answered = true;
    if (p->kept)
        c->kept_until = c->end + WIRE_RESULTS_LAG;
    p->kept_bytes = KEPT_RESULT_HEAD_BYTES + r->total_bytes;
    c->answered_us = now_us;
    c->resume_wait_us = 0;
    parts_retire(c);
    if (c->own.id == p->id)
        c->own.id = NO_ID;
    if (!p->committed)
        event_tell(c, GATEWAY_CORE_COMMITTED, p);
    gateway_ranges_trim(c);
    report_done(c, &done);
}

/* The part that an answer under this mark is about, if it is about this gateway's transaction. */
static struct part *own_part(const struct gateway_core *c, uint64_t id, uint32_t owner_mark) {
    return owner_mark == own_mark(c) || owner_mark == mark_of(c, id) ? gateway_results_part(c, id)
                                                                     : NULL;
}

enum taken { TAKEN_NOT, TAKEN_PIECE, TAKEN_ALL };

/* Adds a piece to a long result; pieces come in order, what is missing is asked for again. */
static enum taken assembly_take(struct gateway_core *c, struct assembly *a, uint64_t now_us,
                                const struct wire_result *r, const uint8_t *piece, uint32_t bytes) {
    if (a->id != r->id || a->owner_mark != r->owner_mark) {
        if (a->id != NO_ID || r->offset_bytes)
            return TAKEN_NOT; /* one at a time; the others are asked for later */
        a->id = r->id;
        a->owner_mark = r->owner_mark;
        a->have = a->turn = 0;
        a->total = r->total_bytes;
    }
    if (r->offset_bytes != a->have || r->total_bytes != a->total)
        return TAKEN_NOT;
    memcpy(a->bytes + a->have, piece, bytes);
    uint32_t before = a->have;
    a->have += bytes;
    a->at_us = now_us + RESEND_MIN_US;
    a->turn = 0;
    if (a->have == a->total)
        return TAKEN_ALL;
    if (a->have / PIECES_AHEAD_BYTES != before / PIECES_AHEAD_BYTES)
        ask(c, a->id, a->owner_mark, a->have, 0, a == &c->asked);
    return TAKEN_PIECE;
}

/* Each query makes a node send PIECES_AHEAD_BYTES. Without a backoff, a slow node would receive
 * queries faster than it can answer them, and send nothing but duplicates. */
static void assembly_tick(struct gateway_core *c, struct assembly *a, uint64_t now_us) {
    if (a->id == NO_ID || now_us < a->at_us)
        return;
    a->at_us =
        now_us + (RESEND_MIN_US << (a->turn < PIECES_DOUBLINGS ? a->turn : PIECES_DOUBLINGS));
    ask(c, a->id, a->owner_mark, a->have, a->turn++, a == &c->asked);
}

static bool is_queried(const struct gateway_core *c, uint64_t now_us, uint64_t id,
                       uint32_t owner_mark) {
    return id == c->query.id && owner_mark == c->query.owner_mark && now_us < c->query.until_us;
}

static void query_withhold(struct gateway_core *c) {
    struct gateway_core_state state = {
        .id = c->query.id, .outcome = WIRE_TX_EXPIRED, .has_caller = true, .withheld = true};
    c->query.id = c->asked.id = NO_ID;
    c->shell.state(c->shell.context, &state);
}

/* A caller's result also arrives because this gateway submitted it, and in answer to earlier queries.
 * It counts only if a node has checked it against this query's caller. */
static enum wire_drop asked_result(struct gateway_core *c, uint64_t now_us, uint8_t flags,
                                   const struct wire_result *r, const uint8_t *piece,
                                   uint32_t bytes) {
    bool has_caller = (flags & WIRE_RESULT_HAS_CALLER) != 0;
    if (!is_queried(c, now_us, r->id, r->owner_mark))
        return WIRE_DROP_STALE;
    if (has_caller && !c->query.nonce) {
        query_withhold(c);
        return WIRE_DROP_NONE;
    }
    if (has_caller && (!(flags & WIRE_RESULT_AUTHORIZED) || r->logical_time_us != c->query.nonce))
        return WIRE_DROP_STALE;
    bool whole = bytes == r->total_bytes;
    if (!whole) {
        enum taken taken = assembly_take(c, &c->asked, now_us, r, piece, bytes);
        if (taken != TAKEN_ALL)
            return taken == TAKEN_NOT ? WIRE_DROP_STALE : WIRE_DROP_NONE;
    }
    c->query.id = c->asked.id = NO_ID;
    struct gateway_core_state state = {.id = r->id,
                                       .epoch_seq = r->epoch_seq,
                                       .outcome = WIRE_TX_EXECUTED,
                                       .code = r->code,
                                       .method_key = r->method_key,
                                       .bytes = whole ? piece : c->asked.bytes,
                                       .length_bytes = r->total_bytes,
                                       .has_caller = has_caller};
    c->shell.state(c->shell.context, &state);
    return WIRE_DROP_NONE;
}

/* Long results are assembled one at a time, so the next one need not wait for its resend timer. */
static void ask_for_skipped(struct gateway_core *c) {
    for (uint64_t n = c->low; c->has_skipped && n < c->sent; n++) {
        struct part *p = part_at(c, n);
        if (p->was_skipped && !p->answered) {
            p->was_skipped = false;
            gateway_results_ask_leader(c, p->id);
            return;
        }
    }
    c->has_skipped = false;
}

/* A result that has no room here takes the place of none: what waits for it would wait for ever,
 * and in the end everybody with it. */
static const char too_long[] = REFUSAL_RESULT_TOO_LONG;

enum wire_drop gateway_results_frame(struct gateway_core *c, uint64_t now_us,
                                     const struct wire_frame *frame) {
    struct wire_result r;
    memcpy(&r, frame->payload, sizeof r);
    const uint8_t *piece = frame->payload + sizeof r;
    uint32_t bytes = frame->length_bytes - (uint32_t)sizeof r;
    if (r.total_bytes > LONG_RESULT_BYTES)
        c->long_piece_us = now_us;
    if (r.total_bytes > c->config.result_max_bytes) {
        r.code = 15; /* data_loss */
        r.total_bytes = bytes = sizeof too_long - 1;
        piece = (const uint8_t *)too_long;
    }
    struct part *p = own_part(c, r.id, r.owner_mark);
    if (!p || frame->flags & WIRE_RESULT_AUTHORIZED)
        return asked_result(c, now_us, frame->flags, &r, piece, bytes);
    if (bytes == r.total_bytes) {
        finish(c, now_us, p, &r, r.code, piece);
        return WIRE_DROP_NONE;
    }
    enum taken taken = assembly_take(c, &c->own, now_us, &r, piece, bytes);
    if (taken == TAKEN_NOT && p->id != c->own.id)
        p->was_skipped = c->has_skipped = true;
    if (taken == TAKEN_ALL) {
        finish(c, now_us, p, &r, r.code, c->own.bytes);
        ask_for_skipped(c);
    }
    return taken == TAKEN_NOT ? WIRE_DROP_STALE : WIRE_DROP_NONE;
}

static void query_end(struct gateway_core *c, uint32_t outcome) {
    struct gateway_core_state state = {.id = c->query.id, .outcome = outcome};
    if (outcome == WIRE_TX_UNKNOWN && own_part(c, state.id, c->query.owner_mark))
        state.outcome = WIRE_TX_PENDING; /* here */
    else if (outcome == WIRE_TX_UNKNOWN && c->query.sealed)
        state.outcome = WIRE_TX_SEALED;
    c->query.id = c->asked.id = NO_ID;
    c->shell.state(c->shell.context, &state);
}

enum wire_drop gateway_results_state(struct gateway_core *c, uint64_t now_us, uint8_t node,
                                     const struct wire_frame *frame) {
    struct wire_tx_state t;
    memcpy(&t, frame->payload, sizeof t);
    if (frame->flags & WIRE_TX_STATE_WITHHELD) {
        if (is_queried(c, now_us, t.id, t.owner_mark) && t.epoch_seq == c->query.nonce)
            query_withhold(c);
        return WIRE_DROP_NONE;
    }
    struct part *p = own_part(c, t.id, t.owner_mark);
    if (p && t.outcome == WIRE_TX_EXPIRED) {
        struct segment *s = segment_of(c, wire_tx_range(t.id));
        /* Once the range has ended, later transactions may have overtaken this one. */
        if (s->live && frame->flags & WIRE_TX_STATE_DEFERRED) {
            gateway_deferral_note(c, now_us, s, p);
            return_credit(c, UINT32_MAX);
        }
        if (wire_tx_offset(t.id) >= s->deferred_from)
            return WIRE_DROP_NONE;
        struct wire_result r = {.id = t.id, .epoch_seq = t.epoch_seq};
        finish(c, now_us, p, &r, GATEWAY_CORE_EXPIRED, NULL);
        return WIRE_DROP_NONE;
    }
    if (p && (t.outcome == WIRE_TX_PENDING)) { /* held: did it overtake what all wait for? */
        struct segment *s = segment_of(c, wire_tx_range(t.id));
        if (wire_tx_offset(t.id) > s->head && !s->overtaken_us)
            s->overtaken_us = now_us;
    }
    if (p && t.outcome == WIRE_TX_SEALED) /* the body goes again to all: answered with the end */
        memset(segment_of(c, wire_tx_range(t.id))->received, 0, sizeof segment_of(c, 0)->received);
    if (p && t.outcome == WIRE_TX_UNKNOWN) { /* to this node: it lost it, or says whose it is */
        uint32_t *received = &segment_of(c, wire_tx_range(t.id))->received[node];
        *received = *received < wire_tx_offset(t.id) ? *received : wire_tx_offset(t.id);
    }
    if (!is_queried(c, now_us, t.id, t.owner_mark))
        return WIRE_DROP_NONE;
    if (frame->flags & WIRE_TX_STATE_DEFERRED) /* its client may send it again */
        t.outcome = WIRE_TX_UNKNOWN;
    /* Whoever's: one that is behind does not know that the range went on. */
    if (t.outcome == WIRE_TX_EXPIRED || (t.outcome == WIRE_TX_SEALED && t.owner_mark)) {
        query_end(c, t.outcome);
        return WIRE_DROP_NONE;
    }
    c->query.sealed |= t.outcome == WIRE_TX_SEALED;
    c->query.answered |= 1u << node;
    if (t.outcome > c->query.outcome && t.outcome <= WIRE_TX_COMMITTED)
        c->query.outcome = t.outcome;
    if (!(voters_and_leader(c) & ~c->query.answered))
        query_end(c, c->query.outcome);
    return WIRE_DROP_NONE;
}

/* Each node is asked: one that is behind does not know what others have executed. */
void gateway_core_query_as(struct gateway_core *c, uint64_t now_us,
                           const struct mrn_gateway_caller *caller, uint64_t id,
                           uint32_t owner_mark) {
    uint8_t digest[CALLER_DIGEST_BYTES] = {0};
    bool has_caller = caller_prefix_bytes(caller) != 0, is_operator = false;
    if (has_caller) {
        caller_digest(caller->bytes, digest);
        is_operator = caller_has_role(caller->bytes, caller->length_bytes, CALLER_ROLE_OPERATOR);
    }
    if (!owner_mark || owner_mark == own_mark(c))
        (void)gateway_ranges_gave(c, id, &owner_mark);
    if (c->query.id != id || c->query.owner_mark != owner_mark ||
        c->query.is_operator != is_operator ||
        memcmp(c->query.caller_digest, digest, sizeof digest) != 0) {
        c->asked.id = NO_ID;
        memset(&c->query, 0, sizeof c->query);
        c->query.id = id;
        c->query.owner_mark = owner_mark;
        c->query.since_us = now_us;
        c->query.is_operator = is_operator;
        memcpy(c->query.caller_digest, digest, sizeof digest);
        if (has_caller)
            c->query.nonce = c->last_nonce = c->last_nonce % WIRE_QUERY_NONCE_MAX + 1;
    }
    c->query.until_us = now_us + QUERY_KEEP_US;
    if (c->asked.id == id) {
        ask(c, id, owner_mark, c->asked.have, (uint32_t)c->queries, true);
        return;
    }
    ask_all(c, id, owner_mark, true);
}

void gateway_core_query(struct gateway_core *c, uint64_t now_us, uint64_t id, uint32_t owner_mark) {
    gateway_core_query_as(c, now_us, NULL, id, owner_mark);
}

/* When the query ends with the responses that it has. */
static uint64_t query_settles_at_us(const struct gateway_core *c) {
    if (c->asked.id != NO_ID)
        return UINT64_MAX;
    if (c->query.outcome != WIRE_TX_UNKNOWN)
        return c->query.since_us + QUERY_WAIT_US;
    return most_voters(c, c->query.answered) ? c->query.since_us + QUERY_DOUBT_US : UINT64_MAX;
}

static void query_tick(struct gateway_core *c, uint64_t now_us) {
    if (c->query.id == NO_ID)
        return;
    if (now_us >= c->query.until_us) {
        c->query.id = c->asked.id = NO_ID;
        return;
    }
    if (now_us >= query_settles_at_us(c))
        query_end(c, c->query.outcome);
}

void gateway_results_tick(struct gateway_core *c, uint64_t now_us) {
    assembly_tick(c, &c->own, now_us);
    query_tick(c, now_us);
    assembly_tick(c, &c->asked, now_us);
}

uint64_t gateway_results_deadline_us(const struct gateway_core *c) {
    uint64_t at_us = UINT64_MAX;
    if (c->own.id != NO_ID)
        at_us = c->own.at_us;
    if (c->asked.id != NO_ID)
        at_us = min_of(at_us, c->asked.at_us);
    if (c->query.id != NO_ID)
        at_us = min_of(at_us, min_of(c->query.until_us, query_settles_at_us(c)));
    return at_us;
}
