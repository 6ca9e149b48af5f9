/* Gateways: their frames become asks for gossip; answers and results become frames. */
#include "dataplane/stages/internal.h"
#include "dataplane/stages/marks.h"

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
static void put_bodies(struct ingress *in) {
    const struct stage *s = in->stage;
    struct wire_body_bytes bytes[INGRESS_BODIES];
    struct wire_digest digests[INGRESS_BODIES];
    if (!in->body_count)
        return;
    for (uint32_t i = 0; i < in->body_count; i++) {
        const struct body *body = &s->bodies.slots[in->bodies[i].body.slot];
        bytes[i] = (struct wire_body_bytes){body->id, body->bytes, body->length_bytes};
    }
    wire_digest_bodies(&s->body_key, bytes, in->body_count, digests);
    for (uint32_t i = 0; i < in->body_count; i++)
        in->bodies[i].body.digest = digests[i];
    for (uint32_t i = queue_put_some(&in->asks, in->bodies, in->body_count); i < in->body_count;
         i++) {
        port_drop(&in->port, WIRE_DROP_RING_FULL);
        stage_return_slot(in->stage, in->worker, in->slots, &in->slot_count,
                          in->bodies[i].body.slot);
    }
    in->body_count = 0;
}

static void put(struct ingress *in, const struct ask *ask) {
    put_bodies(in); /* they came before it */
    if (!queue_put(&in->asks, ask))
        port_drop(&in->port, WIRE_DROP_RING_FULL);
}

static void take_tx(struct ingress *in, struct net_peer *peer, uint32_t number,
                    const struct wire_frame *frame) {
    struct wire_tx tx;
    memcpy(&tx, frame->payload, sizeof tx);
    stage_watch_received(tx.id);
    uint64_t range = wire_tx_range(tx.id);
    if (!holds(peer, range)) { /* before memory is taken */
        struct wire_not_owner answer = {range, 0, 0};
        send(in, peer, WIRE_NOT_OWNER, &answer, sizeof answer, NULL, 0);
        port_drop(&in->port, WIRE_DROP_RANGE_UNKNOWN);
        return;
    }
    remember_gateway(in->stage, range, number);
    struct ask *ask = &in->bodies[in->body_count];
    if (!stage_take_body(in->stage, in->worker, &in->port, &in->free_slots, in->slots,
                         &in->slot_count, frame, &ask->body))
        return;
    ask->kind = ASK_BODY;
    ask->gateway = ask->body.gateway = number;
    ask->body.owner = peer->incarnation;
    ask->body.alone = frame->flags & WIRE_TX_ALONE;
    if (++in->body_count == INGRESS_BODIES)
        put_bodies(in);
}

static void take_renew(struct ingress *in, const struct net_peer *peer, uint32_t number,
                       const struct wire_frame *frame) {
    struct ask ask = {ASK_RENEW, number, {{0}}};
    memcpy(&ask.renew, frame->payload, sizeof ask.renew);
    if (ask.renew.owner != peer->incarnation) {
        port_drop(&in->port, WIRE_DROP_FRAME_VALUE);
        return;
    }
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

static void take_question(struct ingress *in, uint32_t number, const struct wire_frame *frame) {
    struct ask ask = {ASK_QUERY, number, {{0}}};
    if (frame->kind == WIRE_RANGE_REQUEST) {
        ask.kind = ASK_RANGE_REQUEST;
        memcpy(&ask.request, frame->payload, sizeof ask.request);
    } else
        memcpy(&ask.query, frame->payload, sizeof ask.query);
    put(in, &ask);
}

static void take_read(struct ingress *in, uint32_t number, const struct wire_frame *frame) {
    struct read read;
    read.gateway = number;
    read.length_bytes = frame->length_bytes - (uint32_t)sizeof read.head;
    memcpy(&read.head, frame->payload, sizeof read.head);
    memcpy(read.bytes, frame->payload + sizeof read.head, read.length_bytes);
    if (!queue_put(&in->reads, &read))
        port_drop(&in->port, WIRE_DROP_RING_FULL);
}

static void take_frame(void *context, struct net_received *received,
                       const struct wire_frame *frame) {
    struct ingress *in = context;
    struct net_peer *peer = received->peer;
    uint32_t number = in->first_gateway + net_session_number(in->port.sessions, peer);
    if (peer->role != WIRE_ROLE_GATEWAY)
        port_drop(&in->port, WIRE_DROP_FRAME_ROLE);
    else if (frame->kind == WIRE_TX)
        take_tx(in, peer, number, frame);
    else if (frame->kind == WIRE_RANGE_RENEW)
        take_renew(in, peer, number, frame);
    else if (frame->kind == WIRE_LIMITS)
        stage_limits_take(in, peer, number, frame);
    else if (frame->kind == WIRE_RANGE_CLOSE)
        take_close(in, peer, number, frame);
    else if (frame->kind == WIRE_RANGE_REQUEST || frame->kind == WIRE_TX_QUERY)
        take_question(in, number, frame);
    else if (frame->kind == WIRE_READ)
        take_read(in, number, frame);
    else
        port_drop(&in->port, WIRE_DROP_FRAME_ROLE);
}

/* Not more bursts than gossip's queue has room for: in the port's queue bodies wait, in a full queue
 * they are lost. */
uint32_t stage_ingress_poll(struct ingress *in) {
    uint32_t total = 0;
    for (uint32_t i = 0; i < BURSTS_PER_PASS && queue_room(&in->asks) >= ASKS_PER_BURST; i++) {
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
    for (uint32_t i = 0; i < net_session_peer_max(sessions); i++) {
        struct net_peer *peer = net_session_peer(sessions, i);
        if (peer->role == WIRE_ROLE_GATEWAY && peer->incarnation == grant->owner)
            send(in, peer, WIRE_RANGE_GRANT, grant, sizeof *grant, NULL, 0);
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

static void send_result(struct ingress *in, const struct answer *a) {
    struct net_peer *peer =
        a->gateway != GATEWAY_NONE
            ? gateway_of(in, a->gateway)
            : result_peer(in, wire_tx_range(a->result.head.id), a->result.owner);
    bool long_piece = a->length_bytes > RESULT_INLINE_BYTES;
    const uint8_t *bytes = long_piece ? a->result.piece : a->result.bytes;
    if (peer && a->kind == ANSWER_READ)
        send(in, peer, WIRE_READ_RESULT, &a->result.read, sizeof a->result.read, bytes,
             a->length_bytes);
    else if (peer) {
        send(in, peer, WIRE_RESULT, &a->result.head, sizeof a->result.head, bytes, a->length_bytes);
        in->results_sent++;
    }
    if (long_piece) {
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
            outbox_frame(&in->port.outbox, peer, in->worker->now_us, WIRE_VECTOR, a->frame_flags,
                         &a->progress.vector, sizeof a->progress.vector, &a->progress.entry,
                         sizeof a->progress.entry);
        break;
    case ANSWER_GRANT: send_grant(in, &a->grant); break;
    case ANSWER_RESULT:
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

uint32_t stage_ingress_send(struct ingress *in) {
    uint32_t count = drain(in, &in->answers) + drain(in, &in->results);
    outbox_flush(&in->port.outbox, in->worker->now_us);
    if (in->results_sent)
        atomic_fetch_add_explicit(&in->stage->status->results_sent, in->results_sent,
                                  memory_order_relaxed);
    in->results_sent = 0;
    return count;
}
