/* Gateways: their frames become asks for gossip; answers and results become frames. */
#include "dataplane/stages/internal.h"
#include "dataplane/stages/marks.h"
#include <rte_cycles.h>

static void send(struct ingress *in, struct net_peer *peer, enum wire_kind kind,
                 const void *payload, uint32_t bytes, const void *tail, uint32_t tail_bytes) {
    outbox_frame(&in->port.outbox, peer, in->worker->now_us, kind, 0, payload, bytes, tail,
                 tail_bytes);
}

/* ---- in ---- */

/* What lies in the port's queue when the replica steps looks lost to it, and is asked for from
 * others. */
#define BURSTS_PER_PASS 4
#define ASKS_PER_BURST (NET_BURST_COUNT * 30) /* bodies of 20 bytes and more */

static bool holds(const struct net_peer *peer, uint64_t range) {
    return peer->ranges[0] == range || peer->ranges[1] == range;
}

/* Written only when it changes: all ingresses and execute read it. */
static void remember_gateway(struct stage *s, uint64_t range, uint32_t gateway) {
    _Atomic uint64_t *place = &s->range_gateways[range % RANGE_CACHE];
    uint64_t entry = range << 16 | gateway;
    if (atomic_load_explicit(place, memory_order_relaxed) != entry)
        atomic_store_explicit(place, entry, memory_order_relaxed);
}

/* What does not fit is lost like a packet: gateways repeat all they ask. */
static void queue_bodies(struct ingress *in, uint32_t count) {
    struct ask asks[INGRESS_BODIES];
    for (uint32_t i = 0; i < count; i++) {
        asks[i].kind = ASK_BODY;
        asks[i].gateway = in->bodies[i].gateway;
        asks[i].body = in->bodies[i];
    }
    for (uint32_t i = queue_put_some(&in->asks, asks, count); i < count; i++) {
        port_drop(&in->port, WIRE_DROP_RING_FULL);
        stage_return_slot(in->stage, in->worker, in->slots, &in->slot_count, in->bodies[i].slot);
    }
}

/* Its time counts as gossip's. */
static void step_bodies(struct ingress *in, uint32_t count) {
    uint64_t before = rte_rdtsc();
    stage_step_bodies(in->stage, in->bodies, count);
    uint64_t ticks = rte_rdtsc() - before;
    in->worker->ticks.of[WIRE_STAGE_GOSSIP] += ticks;
    in->worker->ticks.at += ticks;
    in->stepped_count += count;
}

/* On gossip's thread they need no queue, whose ring would push the state out of the cache; but they overtake
 * nothing that waits there. */
static void put_bodies(struct ingress *in) {
    struct stage *s = in->stage;
    struct wire_digest digests[INGRESS_BODIES];
    const uint32_t count = in->body_count;
    if (!count)
        return;
    in->body_count = 0;
    wire_digest_bodies(&s->body_key, in->body_bytes, count, digests);
    for (uint32_t i = 0; i < count; i++)
        in->bodies[i].digest = digests[i];
    if (in->worker == s->gossip.worker && !queue_count(&in->asks))
        step_bodies(in, count);
    else
        queue_bodies(in, count);
}

static void put(struct ingress *in, const struct ask *ask) {
    put_bodies(in); /* they came before it */
    if (!queue_put(&in->asks, ask))
        port_drop(&in->port, WIRE_DROP_RING_FULL);
}

static inline void take_body(struct ingress *in, uint64_t owner, uint32_t number,
                             const struct wire_frame *frame) {
    struct stage *s = in->stage;
    struct wire_tx tx;
    struct wire_body_header header;
    const uint8_t *bytes = frame->payload + sizeof tx;
    uint32_t length = frame->length_bytes - (uint32_t)sizeof tx;
    memcpy(&tx, frame->payload, sizeof tx);
    memcpy(&header, bytes, sizeof header);
    stage_watch_received(tx.id);
    uint32_t slot =
        stage_free_slot(s, in->worker, &in->free_slots, in->slots, &in->slot_count, length);
    if (slot == BODIES_SLOT_NONE) {
        port_drop(&in->port, WIRE_DROP_BODY_POOL);
        return;
    }
    uint32_t nth = in->body_count++;
    struct replica_event_body *body = &in->bodies[nth];
    body->id = tx.id;
    body->slot = slot;
    body->gateway = number;
    body->owner = owner;
    body->parts_following = header.parts_following;
    body->peer = REPLICA_NODE_NONE;
    body->alone = frame->flags & WIRE_TX_ALONE;
    in->body_bytes[nth] = (struct wire_body_bytes){
        tx.id, stage_bodies_fill(&s->bodies, slot, tx.id, bytes, length), length};
    if (nth + 1 == INGRESS_BODIES)
        put_bodies(in);
}

/* With those of its range that follow it in the packet: what holds for one holds for them all. */
static void take_txs(struct ingress *in, struct net_received *received, uint32_t number,
                     struct wire_frame frame) {
    struct net_peer *peer = received->peer;
    struct wire_tx tx;
    memcpy(&tx, frame.payload, sizeof tx);
    const uint64_t range = wire_tx_range(tx.id), owner = peer->incarnation;
    if (!holds(peer, range)) { /* before memory is taken */
        struct wire_not_owner answer = {range, 0, 0};
        send(in, peer, WIRE_NOT_OWNER, &answer, sizeof answer, NULL, 0);
        port_drop(&in->port, WIRE_DROP_RANGE_UNKNOWN);
        return;
    }
    remember_gateway(in->stage, range, number);
    if (!stage_takes_bodies(in->stage, in->worker)) {
        port_drop(&in->port, WIRE_DROP_BODY_POOL);
        return;
    }
    struct wire_cursor cursor = received->cursor;
    do
        take_body(in, owner, number, &frame);
    while (wire_frame_next_tx(&cursor, range, &frame));
    received->cursor = cursor;
}

static void take_renew(struct ingress *in, struct net_peer *peer, uint32_t number,
                       const struct wire_frame *frame) {
    struct ask ask = {ASK_RENEW, number, {{0}}};
    memcpy(&ask.renew, frame->payload, sizeof ask.renew);
    if (ask.renew.owner != peer->incarnation) {
        port_drop(&in->port, WIRE_DROP_FRAME_VALUE);
        return;
    }
    if (!holds(peer, ask.renew.range))
        net_session_request_hello(in->port.sessions, peer, in->worker->now_us);
    remember_gateway(in->stage, ask.renew.range, number);
    stage_limits_heard(in, peer, number);
    put(in, &ask);
}

static void take_close(struct ingress *in, const struct net_peer *peer, uint32_t number,
                       const struct wire_frame *frame) {
    struct ask ask = {ASK_RANGE_CLOSE, number, {{0}}};
    memcpy(&ask.close, frame->payload, sizeof ask.close);
    if (ask.close.owner == peer->incarnation)
        put(in, &ask);
    else
        port_drop(&in->port, WIRE_DROP_FRAME_VALUE);
}

static void take_query_as(struct ingress *in, uint32_t number, const struct wire_frame *frame) {
    struct wire_tx_query_as query;
    memcpy(&query, frame->payload, sizeof query);
    struct ask ask = {.kind = ASK_QUERY,
                      .gateway = number,
                      .query = query.query,
                      .asker = {.nonce = query.nonce, .is_operator = query.is_operator}};
    memcpy(ask.asker.caller_digest, query.caller_digest, sizeof query.caller_digest);
    put(in, &ask);
}

static void take_question(struct ingress *in, struct net_peer *peer, uint32_t number,
                          const struct wire_frame *frame) {
    struct ask ask = {ASK_QUERY, number, {{0}}};
    if (frame->kind == WIRE_RANGE_REQUEST) {
        ask.kind = ASK_RANGE_REQUEST;
        memcpy(&ask.request, frame->payload, sizeof ask.request);
        stage_directory_send(in, peer);
    } else {
        memcpy(&ask.query, frame->payload, sizeof ask.query);
        ask.asker = (struct asker){0};
        memcpy(ask.asker.owner, &peer->incarnation, sizeof ask.asker.owner);
    }
    put(in, &ask);
}

static void take_read(struct ingress *in, uint32_t number, const struct wire_frame *frame) {
    struct read *read = read_table_open(&in->read_table, in->worker->now_us, number, frame);
    if (!read) {
        port_drop(&in->port, WIRE_DROP_RING_FULL);
        return;
    }
    bool taken = queue_put(&in->reads, (const void *)&read);
    assert(taken); /* the ring has room for the whole table */
    (void)taken;
}

static void take_frame(void *context, struct net_received *received,
                       const struct wire_frame *frame) {
    struct ingress *in = context;
    struct net_peer *peer = received->peer;
    uint32_t number = in->first_gateway + net_session_number(in->port.sessions, peer);
    if (peer->role != WIRE_ROLE_GATEWAY)
        port_drop(&in->port, WIRE_DROP_FRAME_ROLE);
    else if (!atomic_load_explicit(&in->stage->serves, memory_order_relaxed))
        port_drop(&in->port, WIRE_DROP_VERSION);
    else if (frame->kind == WIRE_TX)
        take_txs(in, received, number, *frame);
    else if (frame->kind == WIRE_RANGE_RENEW)
        take_renew(in, peer, number, frame);
    else if (frame->kind == WIRE_LIMITS)
        stage_limits_take(in, peer, number, frame);
    else if (frame->kind == WIRE_RANGE_CLOSE)
        take_close(in, peer, number, frame);
    else if (frame->kind == WIRE_RANGE_REQUEST || frame->kind == WIRE_TX_QUERY)
        take_question(in, peer, number, frame);
    else if (frame->kind == WIRE_READ || frame->kind == WIRE_READ_AS)
        take_read(in, number, frame);
    else if (frame->kind == WIRE_READ_PULL)
        read_table_pull(&in->read_table, in->worker->now_us, number, frame);
    else if (frame->kind == WIRE_TX_QUERY_AS)
        take_query_as(in, number, frame);
    else
        port_drop(&in->port, WIRE_DROP_FRAME_ROLE);
}

/* Not more bursts than gossip's queue has room for: in the port's queue bodies wait, in a full queue
 * they are lost. Those that went past it count, too: the other stages wait for their turn. */
static bool has_room(const struct ingress *in) {
    return queue_room(&in->asks) >= in->stepped_count + ASKS_PER_BURST;
}

uint32_t stage_ingress_poll(struct ingress *in) {
    uint32_t total = 0;
    in->stepped_count = 0;
    if (stage_directory_changed(in->stage, in->directory_version))
        stage_directory_update_ingress(in);
    for (uint32_t i = 0; i < BURSTS_PER_PASS && has_room(in); i++) {
        uint32_t count = port_receive(&in->port, in->worker->now_us, take_frame, in);
        put_bodies(in);
        total += count;
        if (count < NET_BURST_COUNT)
            break;
    }
    stage_refusals(&in->port, WIRE_STAGE_INGRESS, in->worker->now_us, &in->asks);
    return total;
}

/* ---- out ---- */

#define EXECUTE_SILENT_NS UINT64_C(20000000) /* without a pass or a long call, it has stalled */

/* Of ours; the peer's part of the number counts. */
static struct net_peer *gateway_of(struct ingress *in, uint32_t number) {
    uint32_t own = number & ((1u << GATEWAY_BITS) - 1);
    if (number == GATEWAY_NONE || own >= net_session_peer_max(in->port.sessions))
        return NULL;
    struct net_peer *peer = net_session_peer(in->port.sessions, own);
    return peer->role == WIRE_ROLE_GATEWAY ? peer : NULL;
}

/* The arbiter's answer goes to the gateway whose owner token it names. */
static void send_grant(struct ingress *in, const struct wire_range_grant *grant) {
    struct net_sessions *sessions = in->port.sessions;
    /* The gateway sends its first bodies before it has a vector. */
    const bool defers = level_has(atomic_load(&in->stage->status->level), FEATURE_DEFERRAL);
    for (uint32_t i = 0; i < net_session_peer_max(sessions); i++) {
        struct net_peer *peer = net_session_peer(sessions, i);
        if (peer->role == WIRE_ROLE_GATEWAY && peer->incarnation == grant->owner)
            outbox_frame(&in->port.outbox, peer, in->worker->now_us, WIRE_RANGE_GRANT,
                         defers ? WIRE_VECTOR_DEFERS : 0, grant, sizeof *grant, NULL, 0);
    }
}

/* Who has the range and the owner of what was executed; NULL: not heard here. A gateway that lost
 * its pinned range may still send under it, and is in the cache then. */
static struct net_peer *result_peer(struct ingress *in, uint64_t range, uint64_t owner) {
    struct net_sessions *sessions = in->port.sessions;
    struct net_peer *peer = gateway_of(in, stage_range_gateway(in->stage, range));
    if (!peer || peer->incarnation == owner)
        return peer;
    for (uint32_t i = 0; i < net_session_peer_max(sessions); i++) {
        peer = net_session_peer(sessions, i);
        if (peer->role == WIRE_ROLE_GATEWAY && peer->incarnation == owner)
            return peer;
    }
    return NULL;
}

static void send_to_gateway(void *context, uint32_t gateway, enum wire_kind kind, uint8_t flags,
                            const void *payload, uint32_t payload_bytes, const void *tail,
                            uint32_t tail_bytes) {
    struct ingress *in = context;
    struct net_peer *peer = gateway_of(in, gateway);
    if (peer)
        outbox_frame(&in->port.outbox, peer, in->worker->now_us, kind, flags, payload,
                     payload_bytes, tail, tail_bytes);
}

int stage_ingress_open(struct ingress *in) {
    return read_table_init(&in->read_table, send_to_gateway, in);
}

static void send_read(struct ingress *in, const struct answer *a, const uint8_t *bytes) {
    const struct wire_read_result *head = &a->result.read;
    if (a->kind == ANSWER_READ_RETURN) {
        read_table_offer(&in->read_table, a->result.of);
        return;
    }
    send_to_gateway(in, a->gateway, WIRE_READ_RESULT, 0, head, sizeof *head, bytes,
                    a->length_bytes);
    if (head->offset_bytes + a->length_bytes == head->total_bytes)
        read_table_close(&in->read_table, a->result.of);
}

static inline void send_piece(struct ingress *in, const struct answer *a, const uint8_t *bytes) {
    if (a->kind != ANSWER_RESULT) {
        send_read(in, a, bytes);
        return;
    }
    struct net_peer *peer =
        a->gateway != GATEWAY_NONE
            ? gateway_of(in, a->gateway)
            : result_peer(in, wire_tx_range(a->result.head.id), a->result.owner);
    if (peer) {
        outbox_frame(&in->port.outbox, peer, in->worker->now_us, WIRE_RESULT, a->frame_flags,
                     &a->result.head, sizeof a->result.head, bytes, a->length_bytes);
        in->results_sent++;
    }
}

static void send_result(struct ingress *in, const struct answer *a) {
    bool long_piece = a->length_bytes > RESULT_INLINE_BYTES;
    send_piece(in, a, long_piece ? a->result.piece : a->result.bytes);
    if (long_piece) {
        poison(a->result.piece, RESULT_PIECE_BYTES);
        bool given = queue_put(&in->free_pieces, &a->result.piece);
        assert(given); /* room for all there are */
        (void)given;
    }
}

static void send_answer(struct ingress *in, const struct answer *a) {
    struct net_peer *peer = gateway_of(in, a->gateway);
    switch ((enum answer_kind)a->kind) {
    case ANSWER_FRAME:
        if (peer)
            send(in, peer, (enum wire_kind)a->frame_kind, a->payload, a->length_bytes, NULL, 0);
        break;
    case ANSWER_PROGRESS:
        if (peer && holds(peer, a->progress.entry.range))
            outbox_frame(&in->port.outbox, peer, in->worker->now_us, WIRE_VECTOR,
                         a->frame_flags | WIRE_VECTOR_ENDS, &a->progress.vector,
                         sizeof a->progress.vector, &a->progress.entry, sizeof a->progress.entry);
        break;
    case ANSWER_TX_STATE:
        if (peer)
            outbox_frame(&in->port.outbox, peer, in->worker->now_us, WIRE_TX_STATE, a->frame_flags,
                         a->payload, a->length_bytes, NULL, 0);
        break;
    case ANSWER_GRANT: send_grant(in, &a->grant); break;
    case ANSWER_RESULT:
    case ANSWER_READ_RETURN:
    case ANSWER_READ: send_result(in, a); break;
    }
}

static uint32_t drain(struct ingress *in, struct queue *queue) {
    struct answer answers[32];
    uint32_t count, total = 0;
    while ((count = queue_take(queue, answers, 32)) != 0) {
        for (uint32_t i = 0; i < count; i++)
            send_answer(in, &answers[i]);
        total += count;
    }
    return total;
}

void stage_ingress_piece(struct ingress *in, const struct answer *answer, const uint8_t *bytes) {
    if (queue_count(&in->answers) || queue_count(&in->results)) /* it overtakes nothing */
        in->worker->work += drain(in, &in->answers) + drain(in, &in->results);
    send_piece(in, answer, bytes);
}

/* A thread that loads a snapshot sets its pass_ns far ahead. */
static bool executes(const struct stage *s, uint64_t now_ns) {
    const struct worker *w = s->execute.worker;
    uint64_t pass_ns = atomic_load_explicit(&w->pass_ns, memory_order_relaxed);
    if (standby_is_waiting(&s->standby))
        return false;
    return standby_long_call_ns(&s->standby, now_ns) ||
           (pass_ns + EXECUTE_SILENT_NS > now_ns && pass_ns < now_ns + EXECUTE_SILENT_NS);
}

uint32_t stage_ingress_send(struct ingress *in) {
    uint32_t count = drain(in, &in->answers) + drain(in, &in->results) + in->results_sent;
    if (read_table_is_due(&in->read_table, in->worker->now_us))
        read_table_report(&in->read_table, in->worker->now_us,
                          executes(in->stage, in->worker->now_ns));
    outbox_flush(&in->port.outbox, in->worker->now_us);
    if (in->results_sent)
        atomic_fetch_add_explicit(&in->stage->status->results_sent, in->results_sent,
                                  memory_order_relaxed);
    in->results_sent = 0;
    return count;
}
