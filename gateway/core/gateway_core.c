/* Submitting, sending, resending; the rest is in the files core_*.c. */
#include "gateway/core/internal.h"

#include <assert.h>
#include <string.h>

#include "common/cache.h"
#include "proto/minmax.h"
#include <maroon/error.h>

#define PARTS_AHEAD 2 /* room for a body is fetched so many before it is filled; most are alike */
#define PATIENT_FROM_US 1500
#define PATIENCE_SHARE 16 /* of the usual latency */
#define PATIENCE_MOST_US 1000

size_t gateway_core_size(const struct gateway_core_config *g) {
    bool ok = g->owner && g->node_count && g->node_count <= WIRE_NODES_MAX && g->parts_max >= 16 &&
              !(g->parts_max & (g->parts_max - 1)) && g->parts_max <= 1u << 20 &&
              g->transaction_max_bytes;
    size_t head = (sizeof(struct gateway_core) + 63) & ~(size_t)63;
    size_t parts = g->parts_max * (sizeof(struct part) + WIRE_BODY_SENT_BYTES);
    return ok ? head + parts + 2 * (size_t)g->result_max_bytes : 0;
}

/* Where everything lies behind the core. */
static void place(struct gateway_core *c) {
    c->parts = (void *)((uint8_t *)c + ((sizeof *c + 63) & ~(size_t)63));
    uint8_t *bytes = (uint8_t *)(c->parts + c->config.parts_max);
    for (uint32_t i = 0; i < c->config.parts_max; i++, bytes += WIRE_BODY_SENT_BYTES)
        c->parts[i].bytes = bytes;
    c->own.bytes = bytes;
    c->asked.bytes = c->own.bytes + c->config.result_max_bytes;
}

struct gateway_core *gateway_core_init(void *memory, const struct gateway_core_config *config,
                                       const struct gateway_core_shell *shell, uint64_t now_us) {
    struct gateway_core *c = memory;
    memset(c, 0, sizeof *c);
    c->config = *config;
    c->outstanding_max = config->parts_max;
    if (!c->config.lost_after_us)
        c->config.lost_after_us = GATEWAY_CORE_LOST_US;
    if (!c->config.stuck_after_us)
        c->config.stuck_after_us = GATEWAY_CORE_STUCK_US;
    c->shell = *shell;
    place(c);
    c->next_range = WIRE_RANGE_NONE;
    c->leader = c->passer = 255;
    c->lost_bytes = c->certain_bytes = UINT32_MAX;
    c->latency_us = 1000;
    c->quickest_us = RESEND_MIN_US;
    c->ask_at_us = now_us;
    c->ask_wait_us = RANGE_ASK_FIRST_US;
    c->renew_wait_us = RENEW_US;
    c->called_us = now_us;
    c->range_nonce = 1;
    c->close_at_us = UINT64_MAX;
    c->own.id = c->asked.id = c->query.id = NO_ID;
    const uint8_t nodes = (uint8_t)((1u << config->node_count) - 1);
    gateway_core_set_members(c, nodes, nodes);
    return c;
}

struct gateway_core *gateway_core_move(struct gateway_core *from, void *memory,
                                       uint32_t parts_max) {
    assert(parts_max >= from->config.parts_max);
    struct gateway_core *c = memory;
    *c = *from;
    c->config.parts_max = parts_max;
    place(c);
    memcpy(c->own.bytes, from->own.bytes, from->own.have);
    memcpy(c->asked.bytes, from->asked.bytes, from->asked.have);
    for (uint64_t n = from->low; n < from->end; n++) {
        struct part *p = part_at(c, n);
        uint8_t *bytes = p->bytes;
        *p = *part_at(from, n);
        p->bytes = memcpy(bytes, p->bytes, p->length_bytes);
    }
    return c;
}

void gateway_core_allow(struct gateway_core *c, uint32_t transaction_max_bytes,
                        uint32_t outstanding_max) {
    c->config.transaction_max_bytes = transaction_max_bytes;
    c->outstanding_max = outstanding_max;
}

/* ---- submitting ---- */

static void part_fill(struct part *p, struct wire_body_header header, const uint8_t *key,
                      const uint8_t *hash, const struct gateway_key_options *key_options,
                      const struct mrn_gateway_caller *caller,
                      const struct wire_trace_context *trace, const uint8_t *payload,
                      uint32_t bytes) {
    header.flags |= key ? WIRE_BODY_EXTENDED : 0;
    unpoison(p->bytes, WIRE_BODY_SENT_BYTES);
    memcpy(p->bytes, &header, sizeof header);
    uint32_t at = sizeof header;
    if (key) {
        memcpy(p->bytes + at, key, 16);
        memcpy(p->bytes + at + 16, hash, 16);
        at += sizeof(struct wire_body_extension);
    }
    if (key_options && (header.flags & WIRE_BODY_RETRIES_BUGS)) {
        memcpy(p->bytes + at, &key_options->first_attempt_us, sizeof(uint64_t));
        at += sizeof(uint64_t);
    }
    if (key_options && (header.flags & WIRE_BODY_GUEST_KEY)) {
        memcpy(p->bytes + at, key_options->guest_key, WIRE_GUEST_KEY_BYTES);
        at += WIRE_GUEST_KEY_BYTES;
    }
    if (trace && (header.flags & WIRE_BODY_TRACE)) {
        memcpy(p->bytes + at, trace, wire_trace_context_bytes(trace));
        at += wire_trace_context_bytes(trace);
    }
    if (header.flags & WIRE_BODY_CALLER)
        at += caller_write_prefix(caller, p->bytes + at);
    memcpy(p->bytes + at, payload, bytes);
    p->length_bytes = (uint16_t)(at + bytes);
    p->parts_following = header.parts_following;
}

static void part_new(struct part *p, uint64_t now_us, void *user, bool first) {
    p->id = NO_ID;
    p->first = first;
    p->answered = p->committed = p->kept = p->stuck = p->was_skipped = false;
    p->try_count = 0;
    p->kept_bytes = 0;
    p->since_us = now_us;
    p->user = user;
}

#define PART_ROOM_BYTES (WIRE_BODY_SENT_BYTES - (uint32_t)sizeof(struct wire_body_header))
_Static_assert(sizeof(struct wire_body_extension) + sizeof(uint64_t) + WIRE_GUEST_KEY_BYTES +
                       sizeof(struct wire_trace_context) + sizeof(uint16_t) +
                       MRN_CALLER_MAX_BYTES <=
                   PART_ROOM_BYTES,
               "all that precedes the payload fits the first part");

/* `first_bytes`: the room for the payload in the first part. */
static uint32_t count_parts(uint32_t length_bytes, uint32_t first_bytes) {
    return length_bytes <= first_bytes
               ? 1
               : 1 + (length_bytes - first_bytes + PART_ROOM_BYTES - 1) / PART_ROOM_BYTES;
}

/* An epoch may have no room for more parts than the largest request has, and a narrow path loses long packets. */
static bool trace_fits(const struct gateway_core *c, const struct wire_trace_context *trace,
                       uint32_t length_bytes, uint32_t first_bytes) {
    return c->lost_bytes == UINT32_MAX &&
           count_parts(length_bytes + wire_trace_context_bytes(trace), first_bytes) <=
               count_parts(c->config.transaction_max_bytes, first_bytes);
}

static int submit(struct gateway_core *c, uint64_t now_us, struct wire_body_header header,
                  const struct mrn_gateway_caller *caller, const struct wire_trace_context *trace,
                  const struct gateway_key_options *key_options, const void *payload,
                  uint32_t length_bytes, const uint8_t *key, const uint8_t *request_hash,
                  void *user, uint64_t *ret_id) {
    if (length_bytes > c->config.transaction_max_bytes)
        return MRN_ERR_TOO_LARGE;
    if (c->left || c->is_moving || c->release != RELEASE_NONE)
        return MRN_ERR_UNAVAILABLE;
    uint32_t first = PART_ROOM_BYTES - (key ? (uint32_t)sizeof(struct wire_body_extension) : 0);
    if (header.flags & WIRE_BODY_RETRIES_BUGS)
        first -= (uint32_t)sizeof(uint64_t);
    if (header.flags & WIRE_BODY_GUEST_KEY)
        first -= WIRE_GUEST_KEY_BYTES;
    if (header.flags & WIRE_BODY_CALLER)
        first -= caller_prefix_bytes(caller);
    if (trace && trace_fits(c, trace, length_bytes, first)) {
        header.flags |= WIRE_BODY_TRACE;
        header.flags |= wire_trace_state_bytes(&trace->state) ? WIRE_BODY_TRACE_STATE : 0;
        first -= wire_trace_context_bytes(trace);
    }
    uint32_t parts = count_parts(length_bytes, first);
    if (parts > c->config.parts_max)
        return MRN_ERR_TOO_LARGE;
    uint64_t outstanding = c->end - c->low;
    uint32_t most = outstanding ? c->outstanding_max : c->config.parts_max;
    if (outstanding + parts > (most < c->config.parts_max ? most : c->config.parts_max)) {
        c->window_full++;
        return MRN_ERR_FULL;
    }
    if (c->placed < c->end || !gateway_ranges_room(c, parts) ||
        segment_is_deferring(segment_now(c)))
        return segment_is_usable(segment_now(c)) ? MRN_ERR_FULL : MRN_ERR_UNAVAILABLE;
    const uint8_t *at = payload;
    uint64_t number = c->end;
    for (uint32_t i = 0; i < parts; i++) {
        struct part *p = part_at(c, c->end++);
        uint32_t bytes = i ? PART_ROOM_BYTES : first;
        bytes = bytes < length_bytes ? bytes : length_bytes;
        header.parts_following = (uint16_t)(parts - 1 - i);
        part_fill(p, header, i ? NULL : key, request_hash, key_options, caller, trace, at, bytes);
        cache_fetch(part_at(c, c->end + PARTS_AHEAD)->bytes, p->length_bytes);
        part_new(p, now_us, i ? NULL : user, i == 0);
        header.flags = 0; /* nodes refuse these flags on any part but the first */
        at += bytes;
        length_bytes -= bytes;
    }
    gateway_ranges_place(c);
    assert(c->placed == c->end);
    c->submitted += user != &gateway_ranges_filler;
    *ret_id = part_at(c, number)->id;
    return 0;
}

int gateway_core_submit(struct gateway_core *c, uint64_t now_us, uint32_t service, uint32_t method,
                        const void *payload, uint32_t length_bytes, const uint8_t *key,
                        const uint8_t *request_hash, void *user, uint64_t *ret_id) {
    const struct wire_body_header header = {.service = service, .method = method};
    return submit(c, now_us, header, NULL, NULL, NULL, payload, length_bytes, key, request_hash,
                  user, ret_id);
}

int gateway_core_submit_traced(struct gateway_core *c, uint64_t now_us,
                               const struct mrn_gateway_caller *caller,
                               const struct wire_trace_context *trace,
                               const struct gateway_key_options *key_options, uint32_t service,
                               uint32_t method, const void *payload, uint32_t length_bytes,
                               const uint8_t *key, const uint8_t *request_hash, void *user,
                               uint64_t *ret_id) {
    const struct wire_body_header header = {
        .service = service,
        .method = method,
        .flags = (key_options ? key_options->flags : 0) |
                 (caller_prefix_bytes(caller) ? WIRE_BODY_CALLER : 0)};
    return submit(c, now_us, header, caller, trace, key_options, payload, length_bytes, key,
                  request_hash, user, ret_id);
}

int gateway_core_submit_system(struct gateway_core *c, uint64_t now_us, uint32_t service,
                               uint32_t method, const void *payload, uint32_t length_bytes,
                               void *user, uint64_t *ret_id) {
    const struct wire_body_header header = {
        .service = service, .method = method, .flags = WIRE_BODY_SYSTEM};
    return submit(c, now_us, header, NULL, NULL, NULL, payload, length_bytes, NULL, NULL, user,
                  ret_id);
}

bool gateway_core_keep_id(struct gateway_core *c, uint64_t id) {
    const struct segment *s = segment_of(c, wire_tx_range(id));
    struct part *p = gateway_results_part(c, id);
    if (!p)
        return false;
    uint64_t number = s->first_number + (wire_tx_offset(id) - s->first_offset);
    for (uint32_t i = 0; i <= p->parts_following; i++)
        part_at(c, number + i)->kept = true;
    return true;
}

/* A range has no gaps, so the parts stay, as a transaction without a method, key or caller. */
bool gateway_core_withdraw(struct gateway_core *c, const void *user) {
    for (uint64_t n = c->sent; n < c->end; n++) {
        struct part *p = part_at(c, n);
        if (!p->first || p->user != user)
            continue;
        *(struct wire_body_header *)(void *)p->bytes =
            (struct wire_body_header){.parts_following = p->parts_following};
        p->user = (void *)&gateway_ranges_filler;
        c->answered++; /* it was counted as submitted, and report_done will ignore it */
        return true;
    }
    return false;
}

/* ---- sending ---- */

/* Everything below is answered. Nodes that do not defer drop those results at once, so the mark
 * trails for them. */
static uint32_t low_water(const struct gateway_core *c, const struct segment *s) {
    const uint64_t lag = c->defers ? 0 : WIRE_RESULTS_LAG, low = c->low > lag ? c->low - lag : 0;
    return low <= s->first_number ? s->first_offset
                                  : s->first_offset + (uint32_t)(low - s->first_number);
}

static void part_send(struct gateway_core *c, const struct part *p, uint8_t node, uint8_t flags) {
    struct wire_tx tx = {p->id};
    c->shell.send(c->shell.context, node, WIRE_TX, flags, &tx, sizeof tx, p->bytes,
                  p->length_bytes);
}

/* Returns whether any node needed it. */
static bool part_send_all(struct gateway_core *c, const struct part *p, const struct segment *s,
                          bool again) {
    const uint8_t first = c->leader != 255 ? c->leader : c->first_member; /* all wait for it */
    uint8_t node = first;
    bool sent = false;
    do {
        if (!again || (wire_nodes_have(voters_and_leader(c), node) &&
                       s->received[node] <= wire_tx_offset(p->id))) {
            part_send(c, p, node, 0);
            sent = true;
        }
        node = c->next_member[node];
    } while (node != first);
    return sent;
}

/* The leader has to send the others a proposal in any case: with the body in it, each of them gets one
 * packet, not two. Under load packets are full, and the leader would send more than its share. */
static bool goes_alone(const struct gateway_core *c, const struct part *p, uint64_t now_us) {
    return c->passer != 255 && c->passer == c->leader && now_us >= c->alone_from_us &&
           c->end - c->low <= ALONE_PARTS_MAX && p->first && !p->parts_following &&
           p->length_bytes <= ALONE_BYTES_MAX;
}

static void part_send_first(struct gateway_core *c, struct part *p, const struct segment *s,
                            uint64_t now_us) {
    struct wire_body_header *header = (void *)p->bytes; /* a resend must be the same bytes */
    header->low_water = low_water(c, s);
    /* It may have been sent in another range, or to another cluster. */
    header->flags &= (uint16_t) ~(WIRE_BODY_FOLDED | WIRE_BODY_DEFERRABLE);
    if (p->first) {
        header->flags |= c->defers ? WIRE_BODY_DEFERRABLE : 0;
        c->unreported_bytes = 0;
    }
    if (s->folds && p->length_bytes >= FOLDED_FROM_BYTES)
        header->flags |= WIRE_BODY_FOLDED;
    if (goes_alone(c, p, now_us))
        part_send(c, p, c->passer, WIRE_TX_ALONE);
    else
        (void)part_send_all(c, p, s, false);
}

/* Whatever was lost: for a while nothing depends on the leader alone. */
static void part_send_again(struct gateway_core *c, struct part *p, const struct segment *s,
                            uint64_t now_us) {
    if (!s->given_up && part_send_all(c, p, s, true))
        c->resent++;
    c->alone_from_us = now_us + ALONE_PAUSE_US;
    p->sent_us = now_us;
}

static uint64_t first_wait_us(const struct gateway_core *c) {
    uint64_t wait_us = 4 * c->latency_us;
    return wait_us < RESEND_MIN_US         ? RESEND_MIN_US
           : wait_us > RESEND_FIRST_MAX_US ? RESEND_FIRST_MAX_US
                                           : wait_us;
}

/* The body that a range's head waits for, if it was sent. */
static struct part *head_part(const struct gateway_core *c, const struct segment *s) {
    if (s->head < s->first_offset || s->head >= s->next_offset)
        return NULL;
    uint64_t number = s->first_number + (s->head - s->first_offset);
    struct part *p = part_at(c, number);
    return number >= c->low && number < c->sent && !p->answered ? p : NULL;
}

static void head_wait(struct gateway_core *c, struct segment *s) {
    const struct part *p = head_part(c, s);
    uint64_t wait_us = 2 * c->quickest_us > RESEND_MIN_US ? 2 * c->quickest_us : RESEND_MIN_US;
    s->head_tries = 0;
    s->overtaken_us = 0;
    s->head_at_us = p ? p->sent_us + wait_us : UINT64_MAX;
}

/* When the head `p` is given up, unless a node takes it before. */
static uint64_t stuck_at_us(const struct gateway_core *c, const struct segment *s,
                            const struct part *p) {
    if (!s->live || s->given_up)
        return UINT64_MAX;
    if (p->length_bytes >= c->lost_bytes)
        return 0;
    const uint64_t after_us =
        p->length_bytes > c->certain_bytes ? GATEWAY_CORE_NARROW_US : c->config.stuck_after_us;
    return s->overtaken_us ? s->overtaken_us + after_us : UINT64_MAX;
}

static uint64_t head_resend_at_us(const struct segment *s, const struct part *p) {
    const uint64_t soonest_us = p->sent_us + RESEND_MIN_US;
    if (s->head_tries == HEAD_TRIES_MAX)
        return UINT64_MAX;
    return s->head_at_us > soonest_us ? s->head_at_us : soonest_us;
}

/* A body that no node holds keeps all behind it waiting, whose answers then come so late that the
 * timers of the others rise. It does not wait for those. */
static void resend_heads(struct gateway_core *c, uint64_t now_us) {
    for (uint32_t i = 0; i < c->segment_count; i++) {
        struct segment *s = segment_at(c, i);
        struct part *p = head_part(c, s);
        if (p && now_us >= stuck_at_us(c, s, p))
            gateway_ranges_give_up(c, s);
        if (!p || now_us < head_resend_at_us(s, p))
            continue;
        part_send_again(c, p, s, now_us);
        s->head_at_us = now_us + (RESEND_MIN_US << s->head_tries++);
    }
}

/* The segment of the first unsent part, if that may be sent now. */
static inline struct segment *segment_to_send(const struct gateway_core *c) {
    if (c->sent == c->placed)
        return NULL;
    const uint64_t id = part_at(c, c->sent)->id;
    struct segment *s = segment_of(c, wire_tx_range(id));
    return s && !s->given_up && wire_tx_offset(id) < s->limit ? s : NULL;
}

static void send_new(struct gateway_core *c, uint64_t now_us) {
    for (struct segment *s = segment_to_send(c); s; s = segment_to_send(c)) {
        struct part *p = part_at(c, c->sent);
        part_send_first(c, p, s, now_us);
        p->try_count = 1;
        p->sent_us = now_us;
        p->at_us = now_us + first_wait_us(c);
        c->resend_at_us = p->at_us < c->resend_at_us ? p->at_us : c->resend_at_us;
        c->sent++;
        if (wire_tx_offset(p->id) == s->head)
            head_wait(c, s);
        if (p->first)
            event_tell(c, GATEWAY_CORE_SENT, p);
    }
}

static void resend(struct gateway_core *c, uint64_t now_us) {
    uint32_t budget = RESENDS_MAX;
    uint64_t next_us = UINT64_MAX;
    if (now_us < c->resend_at_us)
        return;
    for (uint64_t n = c->low; n < c->sent; n++) {
        struct part *p = part_at(c, n);
        struct segment *s = segment_of(c, wire_tx_range(p->id));
        if (p->answered || !s)
            continue;
        if (wire_tx_offset(p->id) >= s->deferred_from && wire_tx_offset(p->id) < s->committed)
            continue;
        bool due = now_us >= p->at_us && budget, asks = p->first && p->id != c->own.id;
        if (due && asks && !gateway_results_take_credit(c, now_us)) {
            asks = false;
            due = wire_tx_offset(p->id) >= s->committed; /* a node may still need the body */
        }
        if (!due) {
            next_us = p->at_us < next_us ? p->at_us : next_us;
            continue;
        }
        part_send_again(c, p, s, now_us);
        if (asks) /* the leader may not be reached, nor reach us */
            p->try_count < 2 ? gateway_results_ask_leader(c, p->id)
                             : gateway_results_ask_all(c, p->id);
        uint64_t wait = RESEND_MIN_US << (p->try_count < 8 ? p->try_count : 8);
        p->at_us = now_us + (wait < RESEND_MAX_US ? wait : RESEND_MAX_US);
        next_us = p->at_us < next_us ? p->at_us : next_us;
        if (p->try_count < 250)
            p->try_count++;
        budget--;
    }
    uint64_t pause_us = now_us + (budget ? RESEND_LOOK_US : RESEND_PAUSE_US);
    c->resend_at_us = next_us > pause_us ? next_us : pause_us;
}

/* ---- pauses ---- */

/* The deadline is at most RENEW_US away, so a longer gap was a pause. Nothing was resent during it, and
 * no node could correct itself, so it is no evidence that a range is lost or a body stuck. */
static void skip_pause(struct gateway_core *c, uint64_t pause_us) {
    /* The nodes may have forgotten the session, and then drop the first frames. */
    c->renew_wait_us = RENEW_FIRST_US;
    if (c->close_at_us != UINT64_MAX)
        gateway_ranges_close(c, min_of(c->close_wait_us, CLOSE_AGAIN_US));

    c->query.until_us += pause_us; /* its answers have waited in the socket */
    if (c->next_denial.since_us)
        c->next_denial.since_us += pause_us;
    for (uint32_t i = 0; i < c->segment_count; i++) {
        struct segment *s = segment_at(c, i);
        if (s->denial.since_us)
            s->denial.since_us += pause_us;
        if (s->overtaken_us)
            s->overtaken_us += pause_us;
    }
}

static inline void note_time(struct gateway_core *c, uint64_t now_us) {
    if (now_us > c->called_us + RENEW_US && !MUTANT(client_pause_counted))
        skip_pause(c, now_us - c->called_us - RENEW_US);
    c->called_us = now_us;
}

/* ---- frames ---- */

static void tell_committed(struct gateway_core *c, const struct segment *s, uint32_t from,
                           uint32_t to) {
    for (uint64_t offset = from > s->first_offset ? from : s->first_offset;
         offset < to && offset < s->next_offset; offset++) {
        uint64_t number = s->first_number + (offset - s->first_offset);
        struct part *p = part_at(c, number);
        if (number < c->low || number >= c->sent || !p->first || p->answered || p->committed)
            continue;
        p->committed = true;
        event_tell(c, GATEWAY_CORE_COMMITTED, p);
    }
}

static void vector(struct gateway_core *c, uint8_t node, const struct wire_frame *frame) {
    struct wire_vector v;
    memcpy(&v, frame->payload, sizeof v);
    const struct wire_vector_entry *entries = (const void *)(frame->payload + sizeof v);
    if (v.is_leader)
        c->leader = node;
    if (v.is_leader || node == c->passer)
        c->passer = v.is_leader && v.passes_on ? node : 255;
    for (uint32_t i = 0; i < v.count; i++) {
        gateway_ranges_affirmed(c, node, entries[i].range);
        struct segment *s = segment_of(c, entries[i].range);
        if (!s)
            continue;
        s->folds |= (frame->flags & WIRE_VECTOR_FOLDS) != 0;
        s->reserved |= (frame->flags & WIRE_VECTOR_RESERVED) != 0;
        s->received[node] = entries[i].received;
        if (entries[i].received > s->head && wire_nodes_have(voters_and_leader(c), node)) {
            s->head = entries[i].received;
            head_wait(c, s);
        }
        if (v.commit_seq < s->limit_commit_seq)
            continue;
        s->limit_commit_seq = v.commit_seq;
        uint64_t limit = (uint64_t)entries[i].committed + v.window;
        limit = limit < WIRE_RANGE_OFFSETS ? limit : WIRE_RANGE_OFFSETS;
        if (entries[i].committed > s->committed) {
            if (c->shell.event)
                tell_committed(c, s, s->committed, entries[i].committed);
            s->committed = entries[i].committed;
        }
        if (limit > s->limit) /* "the limit never goes back" */
            s->limit = (uint32_t)limit;
    }
}

enum wire_drop gateway_core_frame(struct gateway_core *c, uint64_t now_us, uint8_t node,
                                  const struct wire_frame *frame) {
    assert(node < WIRE_NODES_MAX);
    note_time(c, now_us);
    c->heard_us[node] = now_us;
    if (frame->kind == WIRE_VECTOR || frame->kind == WIRE_RANGE_GRANT)
        c->defers |= (frame->flags & WIRE_VECTOR_DEFERS) != 0;
    if (frame->kind == WIRE_VECTOR) {
        vector(c, node, frame);
        return WIRE_DROP_NONE;
    }
    if (frame->kind == WIRE_RESULT)
        return gateway_results_frame(c, now_us, frame);
    if (frame->kind == WIRE_RANGE_GRANT)
        return gateway_ranges_granted(c, now_us, (const void *)frame->payload);
    if (frame->kind == WIRE_TX_STATE)
        return gateway_results_state(c, now_us, node, frame);
    if (frame->kind == WIRE_SEALED)
        return gateway_ranges_sealed(c, (const void *)frame->payload);
    if (frame->kind == WIRE_NOT_OWNER)
        return gateway_ranges_denied(c, now_us, node, (const void *)frame->payload);
    return WIRE_DROP_FRAME_ROLE;
}

void gateway_core_tick(struct gateway_core *c, uint64_t now_us) {
    if (c->release != RELEASE_NONE)
        gateway_release_tick(c, now_us);
    if (c->left)
        return;
    note_time(c, now_us);
    gateway_deferral_tick(c, now_us);
    gateway_ranges_tick(c, now_us);
    send_new(c, now_us);
    resend_heads(c, now_us);
    resend(c, now_us);
    gateway_results_tick(c, now_us);
}

uint64_t gateway_core_deadline_us(const struct gateway_core *c) {
    if (c->left)
        return UINT64_MAX;
    if (segment_to_send(c))
        return 0;
    uint64_t at_us = min_of(gateway_ranges_deadline_us(c), gateway_results_deadline_us(c));
    at_us = min_of(at_us, gateway_release_deadline_us(c));
    at_us = min_of(at_us, gateway_deferral_deadline_us(c));
    if (c->low < c->sent && !MUTANT(client_resend_overslept))
        at_us = min_of(at_us, c->resend_at_us);
    for (uint32_t i = 0; i < c->segment_count; i++) {
        const struct segment *s = segment_at(c, i);
        const struct part *p = head_part(c, s);
        if (p)
            at_us = min_of(at_us, min_of(stuck_at_us(c, s, p), head_resend_at_us(s, p)));
    }
    return at_us;
}

uint32_t gateway_core_patience_us(const struct gateway_core *c) {
    uint64_t us = c->latency_us < PATIENT_FROM_US ? 0 : c->latency_us / PATIENCE_SHARE;
    return us < PATIENCE_MOST_US ? (uint32_t)us : PATIENCE_MOST_US;
}

void gateway_core_facts(const struct gateway_core *c, uint64_t now_us,
                        struct gateway_core_facts *f) {
    const struct segment *s = segment_now(c);
    memset(f, 0, sizeof *f);
    f->owner = c->config.owner;
    f->range = segment_is_usable(s) ? s->range : WIRE_RANGE_NONE;
    f->next_range = c->next_range;
    f->offset = s ? s->next_offset : 0;
    f->committed = s ? s->committed : 0;
    f->limit = s ? s->limit : 0;
    f->outstanding_parts = (uint32_t)(c->end - c->low);
    f->leader = c->leader;
    for (uint32_t i = 0; c->members >> i; i++) /* heard_us is 0 for other nodes */
        f->nodes_heard += c->heard_us[i] && now_us - c->heard_us[i] < 1000000;
    f->submitted = c->submitted;
    f->answered = c->answered;
    f->resent = c->resent;
    f->resubmitted = c->resubmitted;
    f->window_full = c->window_full;
    f->sealed = c->sealed;
    f->lost = c->lost;
    f->undelivered = c->undelivered;
    f->undelivered_bytes = c->undelivered_bytes;
    f->doubt = c->doubt;
    f->queries = c->queries;
    f->range_outcome = c->range_outcome;
    f->range_held_by = c->range_held_by;
}

const char *gateway_core_check(const struct gateway_core *c) {
    if (c->low > c->sent || c->sent > c->placed || c->placed > c->end ||
        c->end - c->low > c->config.parts_max || c->warm > c->low + c->config.parts_max)
        return "I1 low <= sent <= placed <= end, bounded";
    for (uint64_t n = c->low; n < c->placed; n++) {
        const struct part *p = part_at(c, n);
        const struct segment *s = segment_of(c, wire_tx_range(p->id));
        if (!s || s->first_number + (wire_tx_offset(p->id) - s->first_offset) != n)
            return "I2 ids follow numbers";
        if (n < c->sent && wire_tx_offset(p->id) >= s->limit)
            return "I3 nothing beyond the limit";
        if (s->live && s != segment_now(c) && !MUTANT(client_range_undrained))
            return "I4 a range drains before the next is used";
    }
    return NULL;
}
