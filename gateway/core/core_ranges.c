/* Ranges: asked for, renewed, filled, sealed, given back. */
#include "gateway/core/internal.h"
#include "proto/minmax.h"

#include <assert.h>
#include <string.h>

#include <maroon/code.h>

#define UNDELIVERED_HEADERS_BYTES /* of the IP packet that a body alone is */               \
    (28 + (uint32_t)(sizeof(struct wire_packet_header) + sizeof(struct wire_frame_header) + \
                     sizeof(struct wire_tx)))

static void send_all(struct gateway_core *c, enum wire_kind kind, const void *payload,
                     uint32_t bytes) {
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++)
        if (wire_nodes_have(c->members, i))
            c->shell.send(c->shell.context, i, kind, 0, payload, bytes, NULL, 0);
}

static void tell_ranges(struct gateway_core *c) {
    const struct segment *s = segment_now(c);
    bool used = s && (s->live || c->low < s->first_number + (s->next_offset - s->first_offset));
    uint64_t ranges[2] = {used ? s->range : WIRE_RANGE_NONE, c->next_range};
    c->shell.ranges(c->shell.context, c->config.owner, ranges);
}

static void segment_open(struct gateway_core *c, uint64_t range, uint32_t start) {
    assert(c->segment_count < SEGMENTS_MAX);
    struct segment *s = segment_at(c, c->segment_count++);
    memset(s, 0, sizeof *s);
    s->range = range;
    s->first_number = c->placed;
    s->first_offset = s->next_offset = s->committed = s->head = start;
    const uint32_t offsets = c->config.range_offsets, left = WIRE_RANGE_OFFSETS - start;
    s->end_offset = offsets && offsets < left ? start + offsets : WIRE_RANGE_OFFSETS;
    s->limit = start < WIRE_RANGE_OFFSETS - 64 ? start + 64
                                               : WIRE_RANGE_OFFSETS; /* until a node says more */
    s->deferred_from = UINT32_MAX;
    s->live = true;
    tell_ranges(c);
}

/* Nothing of the current range can be ordered after a transaction of the next. A seal comes after all
 * that it leaves in its range, and what was sent in a lost range has ended in doubt. */
static bool has_drained(const struct gateway_core *c) {
    const struct segment *s = segment_now(c);
    return !s || !s->live || c->low == c->placed || MUTANT(client_range_undrained);
}

static bool may_switch(const struct gateway_core *c) {
    return c->next_range != WIRE_RANGE_NONE && c->segment_count < SEGMENTS_MAX &&
           c->release < RELEASE_SEALING && has_drained(c);
}

/* Moves to the next range, and gives the old one back. */
static bool next_segment(struct gateway_core *c) {
    if (!may_switch(c))
        return false;
    uint64_t range = c->next_range;
    c->next_range = WIRE_RANGE_NONE;
    segment_open(c, range, c->next_start);
    gateway_ranges_trim(c);
    return true;
}

/* Accepts NULL. A reserved range takes nothing once there is another, so that it drains. */
static bool segment_takes(const struct gateway_core *c, const struct segment *s, uint32_t parts) {
    return segment_is_usable(s) && (uint64_t)s->next_offset + parts <= s->end_offset &&
           !(s->reserved && c->next_range != WIRE_RANGE_NONE);
}

/* The parts of the first transaction that waits for an id. */
static uint32_t waiting_parts(const struct gateway_core *c) {
    return c->placed < c->end ? part_at(c, c->placed)->parts_following + 1U : 0;
}

static struct segment *segment_with_room(struct gateway_core *c, uint32_t parts) {
    struct segment *s = segment_now(c);
    while (!segment_takes(c, s, parts)) {
        if (!next_segment(c))
            return NULL;
        s = segment_now(c);
    }
    return s;
}

bool gateway_ranges_room(struct gateway_core *c, uint32_t parts) {
    return segment_with_room(c, parts) != NULL;
}

void gateway_ranges_place(struct gateway_core *c) {
    while (c->placed < c->end) {
        uint32_t parts = waiting_parts(c);
        struct segment *s = segment_with_room(c, parts);
        if (!s)
            return;
        for (uint32_t i = 0; i < parts; i++)
            part_at(c, c->placed++)->id = wire_tx_id(s->range, s->next_offset++);
    }
}

const char gateway_ranges_filler = 0;

int gateway_ranges_fill(struct gateway_core *c, uint64_t now_us, uint64_t *ret_id) {
    void *user = (void *)&gateway_ranges_filler;
    return gateway_core_submit(c, now_us, 0, 0, "", 0, NULL, NULL, user, ret_id);
}

/* A call id of 0 means "no call" or "all calls", so no caller may get it. A range has no gaps, so an
 * empty transaction without a method takes that id. */
static void fill_id_zero(struct gateway_core *c, uint64_t now_us) {
    uint64_t id = 0;
    int error = gateway_ranges_fill(c, now_us, &id);
    assert(c->left || c->release != RELEASE_NONE || (error == 0 && id == 0));
}

void gateway_ranges_trim(struct gateway_core *c) {
    while (c->segment_count > 1) {
        struct segment *s = segment_at(c, 0);
        if (c->low < s->first_number + (s->next_offset - s->first_offset))
            return;
        struct wire_range_close close = {c->config.owner, s->range, s->next_offset};
        if (s->live)
            send_all(c, WIRE_RANGE_CLOSE, &close, sizeof close);
        c->segment_first = (c->segment_first + 1) % SEGMENTS_MAX;
        c->segment_count--;
        tell_ranges(c);
    }
}

static void ended_keep(struct gateway_core *c, const struct segment *s, uint32_t end) {
    c->ended[c->ended_count++ % ENDED_MAX] =
        (struct ended){s->range, s->first_offset, s->next_offset, end};
}

bool gateway_ranges_gave(const struct gateway_core *c, uint64_t id, uint32_t *ret_mark) {
    uint64_t range = wire_tx_range(id);
    uint32_t offset = wire_tx_offset(id);
    for (uint32_t i = 0; i < ENDED_MAX && i < c->ended_count; i++) {
        const struct ended *e = &c->ended[i];
        if (e->range != range || offset < e->from || offset >= e->to)
            continue;
        *ret_mark = offset < e->end ? 0 : own_mark(c);
        return true;
    }
    const struct segment *s = segment_of(c, range);
    if (!s || offset < s->first_offset || offset >= s->next_offset)
        return false;
    *ret_mark = own_mark(c);
    return true;
}

/* ---- asking ---- */

static bool needs_range(const struct gateway_core *c) {
    const struct segment *s = segment_now(c);
    if (c->release >= RELEASE_SEALING)
        return c->is_asking; /* only to learn which range to give back */
    if (c->next_range != WIRE_RANGE_NONE)
        return false;
    if (!segment_is_usable(s) || s->given_up || s->reserved)
        return true;
    const uint32_t offsets = c->config.range_offsets;
    const uint32_t spare = offsets ? offsets / 2 : WIRE_RANGE_OFFSETS - WIRE_RANGE_OFFSETS / 10 * 9;
    return s->end_offset - s->next_offset <= spare;
}

static void ask_range(struct gateway_core *c, uint64_t now_us) {
    if (now_us < c->ask_at_us)
        return;
    const bool is_first = c->ask_wait_us == RANGE_ASK_FIRST_US;
    /* A node ignores a repeated request, but another node would repeat the work in etcd. */
    const uint64_t patience_us = c->ask_node_began ? RANGE_ASK_US : RANGE_ASK_NEXT_NODE_US;
    if (is_first || c->ask_wait_us >= patience_us || !wire_nodes_have(c->voters, c->ask_node)) {
        c->ask_node = gateway_members_after(c->voters, c->ask_node);
        c->ask_node_began = false;
    }
    c->ask_at_us = now_us + c->ask_wait_us;
    c->ask_wait_us = min_of(2 * c->ask_wait_us, RANGE_ASK_US);
    c->is_asking = true;
    struct wire_range_request request = {c->range_nonce, c->config.owner,
                                         c->had_range ? WIRE_RANGE_NONE : c->config.pinned_range};
    c->shell.send(c->shell.context, c->ask_node, WIRE_RANGE_REQUEST, 0, &request, sizeof request,
                  NULL, 0);
}

/* One owner token never holds the same range twice (docs/internals/protocol.md): an answer meant for the
 * first hold could be taken for the second's. So the pinned range is held under a token that its
 * grant names, and no other grant; it is asked for until the first grant only, and a grant of what
 * is held, or of the pinned range once more, is refused and asked for anew. */
enum wire_drop gateway_ranges_granted(struct gateway_core *c, uint64_t now_us,
                                      const struct wire_range_grant *grant) {
    if (grant->nonce != c->range_nonce || grant->owner != c->config.owner)
        return WIRE_DROP_STALE;
    c->is_asking = false;
    c->ask_wait_us = RANGE_ASK_US; /* unless it is granted, the next request would fare no better */
    c->range_outcome = grant->outcome;
    c->range_held_by = grant->held_by;
    if (grant->outcome == WIRE_RANGE_EXHAUSTED && !c->had_range &&
        c->config.pinned_range != WIRE_RANGE_NONE) {
        c->had_range = true; /* an earlier process used it up, so any range will do */
        c->range_nonce++;
    }
    if (grant->outcome != WIRE_RANGE_GRANTED)
        return WIRE_DROP_NONE;
    c->range_nonce++;
    bool again = segment_of(c, grant->range) || grant->range == c->next_range ||
                 (c->had_range && grant->range == c->config.pinned_range);
    bool names_owner = !c->had_range && grant->range == c->config.pinned_range;
    /* Range numbers can wrap around to 0, but only a first grant has no transactions waiting. */
    bool has_id_zero = grant->range == 0 && grant->start == 0;
    c->had_range = true;
    if (again || grant->start >= WIRE_RANGE_OFFSETS ||
        ((grant->held_by != c->config.owner || has_id_zero) && !names_owner))
        return WIRE_DROP_FRAME_VALUE;
    c->config.owner = grant->held_by;
    c->next_range = grant->range;
    c->next_start = grant->start;
    c->next_denial = (struct denial){0};
    c->ask_wait_us = RANGE_ASK_FIRST_US;
    c->ask_at_us = now_us;
    c->renew_at_us = 0; /* shown at once: it may be needed now */
    c->renew_wait_us = RENEW_FIRST_US;
    if (c->release == RELEASE_SEALING)
        c->close_at_us = now_us;
    struct segment *s = segment_now(c);
    if (segment_is_usable(s) || !next_segment(c))
        tell_ranges(c);
    if (has_id_zero)
        fill_id_zero(c, now_us);
    gateway_ranges_place(c);
    return WIRE_DROP_NONE;
}

/* The first time ends the range, the next one brings the answer: what waits for it is sent again. */
static void close_given_up(struct gateway_core *c, uint64_t now_us) {
    if (now_us < c->close_at_us)
        return;
    c->close_at_us = UINT64_MAX;
    for (uint32_t i = 0; i < c->segment_count; i++) {
        const struct segment *s = segment_at(c, i);
        struct wire_range_close close = {c->config.owner, s->range, s->next_offset};
        if (!s->live || !s->given_up)
            continue;
        send_all(c, WIRE_RANGE_CLOSE, &close, sizeof close);
        c->close_at_us = now_us + c->close_wait_us;
    }
    if (c->release == RELEASE_SEALING && c->next_range != WIRE_RANGE_NONE &&
        !MUTANT(client_next_range_kept)) {
        struct wire_range_close close = {c->config.owner, c->next_range, c->next_start};
        send_all(c, WIRE_RANGE_CLOSE, &close, sizeof close);
        c->close_at_us = now_us + c->close_wait_us;
    }
    c->close_wait_us = min_of(2 * c->close_wait_us, RENEW_US);
}

void gateway_ranges_close(struct gateway_core *c, uint64_t first_wait_us) {
    c->close_at_us = 0;
    c->close_wait_us = first_wait_us;
}

/* A node takes a renewal as a sign of life, which would delay the seal. */
static bool renews(const struct gateway_core *c) {
    return c->segment_count && c->release < RELEASE_SEALING;
}

static bool must_switch(const struct gateway_core *c) {
    return !segment_takes(c, segment_now(c), waiting_parts(c)) && may_switch(c);
}

uint64_t gateway_ranges_deadline_us(const struct gateway_core *c) {
    if (must_switch(c))
        return 0;
    uint64_t at_us = c->close_at_us;
    if (needs_range(c))
        at_us = min_of(at_us, c->ask_at_us);
    if (renews(c))
        at_us = min_of(at_us, c->renew_at_us);
    return at_us;
}

void gateway_ranges_tick(struct gateway_core *c, uint64_t now_us) {
    if (must_switch(c) && next_segment(c))
        gateway_ranges_place(c);
    if (needs_range(c))
        ask_range(c, now_us);
    close_given_up(c, now_us);
    if (!renews(c) || now_us < c->renew_at_us)
        return;
    c->renew_at_us = now_us + c->renew_wait_us;
    c->renew_wait_us = min_of(2 * c->renew_wait_us, RENEW_US);
    for (uint32_t i = 0; i < c->segment_count; i++) {
        const struct segment *held = segment_at(c, i);
        struct wire_range_renew renew = {c->config.owner, held->range};
        if (held->live && !held->given_up)
            send_all(c, WIRE_RANGE_RENEW, &renew, sizeof renew);
    }
    struct wire_range_renew renew = {c->config.owner, c->next_range};
    if (c->next_range != WIRE_RANGE_NONE)
        send_all(c, WIRE_RANGE_RENEW, &renew, sizeof renew);
}

bool gateway_core_leave(struct gateway_core *c, uint64_t now_us) {
    const struct segment *s = segment_now(c);
    if (!c->left)
        c->renew_at_us = now_us;
    c->left = true;
    if (!s || !s->live || s->range != c->config.pinned_range || c->low < c->end)
        return false;
    struct wire_range_close close = {c->config.owner, s->range, s->next_offset};
    if (now_us >= c->renew_at_us) {
        c->renew_at_us = now_us + CLOSE_AGAIN_US;
        send_all(c, WIRE_RANGE_CLOSE, &close, sizeof close);
    }
    return true;
}

/* ---- what reaches no node ---- */

static void count_undelivered(struct gateway_core *c, uint32_t body_bytes) {
    c->undelivered++;
    c->undelivered_bytes = body_bytes + UNDELIVERED_HEADERS_BYTES;
    if (c->lost_bytes != UINT32_MAX && body_bytes < c->lost_bytes) /* the path is still narrower */
        c->lost_bytes = body_bytes;
}

static void say_undelivered(struct gateway_core_done *done) {
    static const char why[] = "not executed: its packets reach no node, and later ones do; the "
                              "gateway's log says more";
    done->code = MRN_CODE_ABORTED;
    done->bytes = (const uint8_t *)why;
    done->length_bytes = sizeof why - 1;
}

void gateway_core_narrow(struct gateway_core *c, uint32_t takes_bytes) {
    const uint32_t headers_bytes = UNDELIVERED_HEADERS_BYTES + WIRE_SEAL_BYTES;
    if (!takes_bytes)
        c->lost_bytes = c->certain_bytes = UINT32_MAX;
    else if (c->lost_bytes == UINT32_MAX)
        c->lost_bytes = WIRE_BODY_SENT_BYTES;
    if (takes_bytes)
        c->certain_bytes = takes_bytes > headers_bytes ? takes_bytes - headers_bytes : 0;
}

bool gateway_core_refuse(struct gateway_core *c, uint32_t length_bytes, bool key,
                         struct gateway_core_done *ret_done) {
    uint32_t body = (uint32_t)sizeof(struct wire_body_header) + length_bytes +
                    (key ? (uint32_t)sizeof(struct wire_body_extension) : 0);
    body = body < WIRE_BODY_SENT_BYTES ? body : WIRE_BODY_SENT_BYTES;
    if (body < c->lost_bytes)
        return false;
    count_undelivered(c, body);
    *ret_done = (struct gateway_core_done){0};
    say_undelivered(ret_done);
    return true;
}

void gateway_ranges_give_up(struct gateway_core *c, struct segment *s) {
    uint64_t n = s->first_number + (s->head - s->first_offset);
    count_undelivered(c, part_at(c, n)->length_bytes);
    while (!part_at(c, n)->first)
        n--;
    for (uint64_t end = n + part_at(c, n)->parts_following; n <= end; n++)
        part_at(c, n)->stuck = true;
    s->given_up = true;
    gateway_ranges_close(c, CLOSE_AGAIN_US);
}

/* ---- sealed ---- */

static void parts_swap(struct part *a, struct part *b) {
    struct part kept = *a;
    *a = *b;
    *b = kept;
}

/* A part whose id was told to somebody, or that reaches nobody, and is sealed off: with it the
 * transaction ends. */
static void part_end(struct gateway_core *c, const struct part *p) {
    struct gateway_core_done done = {.user = p->user, .id = p->id, .code = MRN_CODE_ABORTED};
    if (p->stuck)
        say_undelivered(&done);
    if (p->first)
        report_done(c, &done);
}

/* Takes the ids away from the numbers from `from` on, which are of the newest range. They stay before all that still waits for an
 * id. */
static void parts_uproot(struct gateway_core *c, uint64_t from) {
    c->sent = c->sent > from ? from : c->sent;
    c->placed = from;
    uint64_t end = c->end;
    c->end = c->placed;
    c->is_moving = true;
    for (uint64_t n = c->placed; n < end; n++) {
        struct part *p = part_at(c, n);
        if (p->answered) /* by a node that lies: what is sealed off was never executed */
            continue;
        const bool had_id = p->id != NO_ID;
        if (p->first && had_id)
            event_tell(c, GATEWAY_CORE_SEALED, p);
        if (p->kept || p->stuck) {
            part_end(c, p);
            continue;
        }
        p->id = NO_ID;
        p->committed = false;
        p->try_count = 0;
        c->resubmitted += p->first && had_id;
        if (c->end != n)
            parts_swap(part_at(c, c->end), p); /* with its bytes */
        c->end++;
    }
    c->is_moving = false;
}

/* "Any frame for an id at or above the end is answered SEALED(range, end): not executed and never
 * will be; only then may a gateway send that work under another id."
 *
 * Why exactly once holds: the end is the `to` of the range's last interval in the log when SEAL was
 * ordered, and a node says SEALED after it executed SEAL, so it is committed. An id at or above the
 * end is in no interval before SEAL (the end would be greater) and in none after it (those are
 * invalid on every replica): it commits never, and its body under a new id is the only one that
 * can. An id below the end is in a committed interval: it keeps its id and is asked for until
 * answered, never sent again under another. An end inside a transaction cannot come from the log
 * (intervals end where transactions do) and is refused. The owner never holds the range again, so a
 * late frame cannot be about a second life of these ids. The seal of a restore proves none of this,
 * and never gets here: gateway_core_change_cluster has ended the range. */
enum wire_drop gateway_ranges_sealed(struct gateway_core *c, const struct wire_sealed *seal) {
    if (seal->owner_mark != own_mark(c))
        return WIRE_DROP_STALE; /* of who held the range before us, asked from our address */
    if (seal->range == c->next_range && c->next_range != WIRE_RANGE_NONE) {
        c->next_range = WIRE_RANGE_NONE;
        c->sealed++;
        tell_ranges(c);
        return WIRE_DROP_NONE;
    }
    struct segment *s = segment_of(c, seal->range);
    if (!segment_is_usable(s))
        return WIRE_DROP_STALE;
    /* Deferred transactions are below the end, but were not executed either. */
    const uint32_t end = seal->end < s->deferred_from ? seal->end : s->deferred_from;
    uint64_t to = s->first_number + (s->next_offset - s->first_offset), from = to;
    if (end < s->next_offset)
        from = end <= s->first_offset ? s->first_number : s->first_number + (end - s->first_offset);
    from = from < c->low ? c->low : from;
    if (from < to && !part_at(c, from)->first)
        return WIRE_DROP_FRAME_VALUE;
    s->live = false;
    s->deferred_from = UINT32_MAX;
    c->sealed++;
    ended_keep(c, s, end);
    if (from < to) {
        if (c->own.id != NO_ID && wire_tx_range(c->own.id) == s->range &&
            wire_tx_offset(c->own.id) >= end)
            c->own.id = NO_ID;
        s->next_offset = s->first_offset + (uint32_t)(from - s->first_number);
        parts_uproot(c, from);
    }
    gateway_ranges_trim(c);
    gateway_ranges_place(c);
    return WIRE_DROP_NONE;
}

/* ---- lost ---- */

/* What was sent of it may be executed or not: who held the range since then may have used its ids,
 * so no answer about them would be one about us. Returns the first number that was not sent. */
static uint64_t parts_doubt(struct gateway_core *c, uint64_t from, uint64_t to, bool moved) {
    static const char MOVED[] = GATEWAY_CORE_MOVED_TEXT;
    static const char TAKEN[] =
        "another holds this gateway's key range now: whether the transaction "
        "was executed is not known";
    uint64_t unsent = c->sent < from ? from : c->sent;
    while (unsent < to && !part_at(c, unsent)->first)
        unsent++; /* it went out in part */
    to = unsent < to ? unsent : to;
    c->is_moving = true;
    for (uint64_t n = from; n < to; n++) {
        struct part *p = part_at(c, n);
        if (p->answered)
            continue;
        p->answered = true;
        if (!p->first)
            continue;
        struct gateway_core_done done = {.user = p->user,
                                         .id = p->id,
                                         .code = GATEWAY_CORE_DOUBT,
                                         .bytes = (const uint8_t *)(moved ? MOVED : TAKEN),
                                         .length_bytes =
                                             moved ? sizeof MOVED - 1 : sizeof TAKEN - 1};
        report_done(c, &done);
    }
    c->is_moving = false;
    c->sent = c->sent < to ? to : c->sent;
    parts_retire(c);
    return to;
}

static void segment_lost(struct gateway_core *c, struct segment *s, bool moved) {
    uint64_t to = s->first_number + (s->next_offset - s->first_offset);
    uint64_t from = s->first_number < c->low ? c->low : s->first_number;
    if (s->live)
        ended_keep(c, s, 0);
    s->live = false;
    s->deferred_from = UINT32_MAX;
    if (c->own.id != NO_ID && wire_tx_range(c->own.id) == s->range)
        c->own.id = NO_ID;
    from = from < to ? parts_doubt(c, from, to, moved) : to;
    if (from < to) { /* never sent: under another id */
        s->next_offset = s->first_offset + (uint32_t)(from - s->first_number);
        parts_uproot(c, from);
    }
}

void gateway_core_change_cluster(struct gateway_core *c) {
    for (uint64_t n = c->sent; n < c->end; n++) {
        struct wire_body_header *header = (void *)part_at(c, n)->bytes;
        if (part_at(c, n)->first && header->flags & WIRE_BODY_SYSTEM)
            header->method = 0;
    }
    c->next_range = WIRE_RANGE_NONE;
    c->defers = false;
    for (uint32_t i = 0; i < c->segment_count && !MUTANT(client_restore_trusted); i++)
        segment_lost(c, segment_at(c, i), true);
    /* The next owner of a pinned range may use again the ids that the successor has left out. */
    for (uint32_t i = 0; i < ENDED_MAX; i++)
        c->ended[i].end = 0;
    tell_ranges(c);
    gateway_ranges_trim(c);
}

static struct denial *denial_of(struct gateway_core *c, uint64_t range) {
    struct segment *s = segment_of(c, range);
    return s && s->live ? &s->denial : range == c->next_range ? &c->next_denial : NULL;
}

static bool denied(const struct gateway_core *c, const struct denial *d) {
    return wire_nodes_have((uint8_t)d->nodes, c->leader) || most_voters(c, d->nodes);
}

void gateway_ranges_affirmed(struct gateway_core *c, uint8_t node, uint64_t range) {
    struct denial *d = denial_of(c, range);
    if (!d)
        return;
    if (node == c->leader && (d == &c->next_denial || c->next_range == WIRE_RANGE_NONE))
        c->renew_wait_us = RENEW_US; /* it knows the newest range */
    d->nodes &= ~(1u << node);
    if (!denied(c, d))
        d->since_us = 0;
}

/* A node that lags says so of a range that was just granted; it is forgotten with the first VECTOR
 * that names the range. Who says so on and on is right: the range was ours and went through another
 * holding that we heard nothing of (else SEALED tells), or it never was. To give up a range that is
 * ours after all costs time and certainty, no more: nothing is sent again that was sent. */
enum wire_drop gateway_ranges_denied(struct gateway_core *c, uint64_t now_us, uint8_t node,
                                     const struct wire_not_owner *answer) {
    struct segment *now = segment_now(c);
    if (answer->is_leader)
        c->leader = node;
    struct denial *d = denial_of(c, answer->range);
    if (!d)
        return WIRE_DROP_STALE;
    bool told = answer->range == c->next_range || (now && now->range == answer->range);
    if (!answer->owner && !told)
        return WIRE_DROP_NONE; /* HELLO names the last two ranges only: it knows no better */
    if (!denied(c, d))
        d->since_us = 0; /* who leads now had not said so */
    d->nodes |= 1u << node;
    if (!denied(c, d))
        return WIRE_DROP_NONE;
    if (!d->since_us) /* or he had before he led: his word counts from now on */
        d->since_us = now_us;
    if (now_us - d->since_us < c->config.lost_after_us)
        return WIRE_DROP_NONE;
    c->lost++;
    if (d == &c->next_denial) {
        c->next_range = WIRE_RANGE_NONE;
        tell_ranges(c);
        return WIRE_DROP_NONE;
    }
    segment_lost(c, segment_of(c, answer->range), false);
    tell_ranges(c);
    gateway_ranges_trim(c);
    gateway_ranges_place(c);
    return WIRE_DROP_NONE;
}
