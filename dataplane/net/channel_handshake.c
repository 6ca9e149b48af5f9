/* Handshakes: the HANDSHAKE steps on the wire, and the messages of the TLS engine (protocol.md §11).
 *
 *   client: STARTING -> CLIENT_HELLO -> FINISHING -> CLIENT_FLIGHT -> FREE
 *   server: CLIENT_HELLO -> STARTING -> SERVER_FLIGHT -> FINISHING -> ENDED
 *
 * Only the client has a resend timer. The server repeats its last step when the client repeats its own. */
#include "dataplane/net/channel_private.h"

#include <sodium.h>
#include <string.h>

#define BUSY_US 100000         /* after progress, the next message is expected within this time */
#define RESPOND_US 5000        /* between two copies of a server's flight */
#define RETRY_MIN_US 250000    /* after a failure; quadruples up to HANDSHAKE_TIMEOUT_US */
#define PAUSE_US 500000        /* a longer gap between two passes counts as this much */
#define PROMPT_COOKIES_MAX 3   /* later cookies wait for the resend timer */
#define NODE_PORT_STRANGERS 16 /* the other handshakes of a node port are reserved for members */
#define PACKET_BYTES                                                        \
    (sizeof(struct wire_packet_header) + sizeof(struct wire_frame_header) + \
     sizeof(struct wire_handshake) + WIRE_HANDSHAKE_PIECE_BYTES)

static_assert(PACKET_BYTES <= WIRE_PACKET_SENT_BYTES, "a piece fits the smallest MTU");

static uint32_t number_of(const struct net_channels *all, const struct channel_handshake *h) {
    return (uint32_t)(h - all->handshakes);
}

/* ---- sending ---- */

void channel_send_step(struct net_channels *all, struct net_address to,
                       struct wire_handshake step) {
    if (all->step_count == CHANNEL_STEPS_MAX)
        return;
    step.pieces = 1;
    all->steps[(all->step_first + all->step_count++) % CHANNEL_STEPS_MAX] =
        (struct channel_step){to, step};
}

void channel_send_refused(struct net_channels *all, struct net_address to, bool server,
                          uint32_t own_key, uint32_t peer_key, uint8_t reason) {
    channel_send_step(all, to,
                      (struct wire_handshake){.step = WIRE_STEP_REFUSED,
                                              .reason = reason,
                                              .client_key = server ? peer_key : own_key,
                                              .server_key = server ? own_key : peer_key});
}

static uint8_t pieces_of(uint32_t flight_bytes) {
    return (uint8_t)((flight_bytes + WIRE_HANDSHAKE_PIECE_BYTES - 1) / WIRE_HANDSHAKE_PIECE_BYTES);
}

static bool client_sends(const struct channel_handshake *h) {
    return !h->server && (h->phase == PHASE_CLIENT_HELLO || h->phase == PHASE_CLIENT_FLIGHT);
}

static void send_flight(struct net_channels *all, struct channel_handshake *h) {
    h->out_left = pieces_of(h->out_bytes);
    h->sent_us = all->now_us;
    all->flights_due = true;
    if (h->server)
        return;
    h->resend_us = all->now_us + h->resend_delay_us;
    /* A full server ignores us. Clients that resend in step would fill it again at the same moment. */
    if (h->resend_delay_us > NET_HELLO_MIN_US)
        h->resend_us -= channel_random(all) % (h->resend_delay_us / 2);
    h->resend_delay_us = session_backoff(h->resend_delay_us);
    channel_due_at(&all->due_us, h->resend_us);
}

static void send_new_flight(struct net_channels *all, struct channel_handshake *h) {
    h->resend_delay_us = NET_HELLO_MIN_US;
    all->busy_until_us = all->now_us + BUSY_US;
    send_flight(all, h);
}

void channel_handshake_hurry(struct net_channels *all, struct channel_handshake *h) {
    if (!client_sends(h) || h->refusal)
        return;
    channel_due_at(&h->resend_us, h->sent_us + NET_HELLO_MIN_US);
    channel_due_at(&all->due_us, h->resend_us);
}

static uint32_t write_step(struct net_sessions *s, void *bytes, const struct wire_handshake *step,
                           const uint8_t *piece, uint32_t piece_bytes) {
    struct wire_writer writer;
    wire_writer_begin(&writer, bytes, PACKET_BYTES, s->own.stage, 0);
    uint8_t *at =
        wire_writer_frame(&writer, WIRE_HANDSHAKE, 0, (uint32_t)sizeof *step + piece_bytes);
    assert(at);
    memcpy(at, step, sizeof *step);
    if (piece_bytes)
        memcpy(at + sizeof *step, piece, piece_bytes);
    return wire_writer_end(&writer, ++s->packet_number, 0);
}

static uint32_t write_piece(struct net_sessions *s, void *bytes, struct channel_handshake *h) {
    struct wire_handshake step = {.step = WIRE_STEP_CLIENT_HELLO,
                                  .pieces = pieces_of(h->out_bytes),
                                  .client_key = h->server ? h->peer_key : h->own_key};
    step.piece = (uint8_t)(step.pieces - h->out_left--);
    if (h->phase == PHASE_CLIENT_HELLO) {
        memcpy(step.cookie, h->cookie, sizeof step.cookie);
    } else {
        step.step = h->server ? WIRE_STEP_SERVER_FLIGHT : WIRE_STEP_CLIENT_FLIGHT;
        step.server_key = h->server ? h->own_key : h->peer_key;
    }
    uint32_t at = step.piece * (uint32_t)WIRE_HANDSHAKE_PIECE_BYTES;
    return write_step(s, bytes, &step, s->channels->flights[number_of(s->channels, h)].out + at,
                      h->out_left ? WIRE_HANDSHAKE_PIECE_BYTES : h->out_bytes - at);
}

bool channel_handshake_next(struct net_sessions *s, void *bytes, uint32_t *ret_length_bytes,
                            struct net_address *ret_address) {
    struct net_channels *all = s->channels;
    if (all->now_us >= all->due_us)
        channel_timers(s);
    for (uint32_t i = 0; all->flights_due && i < CHANNEL_HANDSHAKES; i++) {
        struct channel_handshake *h = &all->handshakes[i];
        if (!h->out_left)
            continue;
        *ret_address = h->address;
        *ret_length_bytes = write_piece(s, bytes, h);
        return true;
    }
    all->flights_due = false;
    if (!all->step_count)
        return false;
    const struct channel_step *step = &all->steps[all->step_first];
    all->step_first = (all->step_first + 1) % CHANNEL_STEPS_MAX;
    all->step_count--;
    *ret_address = step->address;
    *ret_length_bytes = write_step(s, bytes, &step->frame, NULL, 0);
    return true;
}

/* ---- start and end ---- */

static void begin(struct net_channels *all, struct channel_handshake *h, bool server,
                  struct net_address address) {
    *h = (struct channel_handshake){.phase = PHASE_CLIENT_HELLO,
                                    .server = server,
                                    .address = address,
                                    .own_key = channel_key_reserve(all),
                                    .serial = ++all->serial,
                                    .deadline_us = all->now_us + HANDSHAKE_TIMEOUT_US};
    all->counters.pending++;
    channel_due_at(&all->due_us, h->deadline_us);
}

static void ask_engine(struct net_channels *all, struct channel_handshake *h,
                       enum handshake_request_kind kind) {
    h->phase = kind == HANDSHAKE_START ? PHASE_STARTING : PHASE_FINISHING;
    h->request = (uint8_t)kind;
    h->out_left = 0;
    all->requests_due = true;
    all->busy_until_us = all->now_us + BUSY_US;
}

void channel_handshake_start(struct net_sessions *s, uint32_t node_number, struct net_address to) {
    struct channel_handshake *h = &s->channels->handshakes[node_number];
    begin(s->channels, h, false, to);
    ask_engine(s->channels, h, HANDSHAKE_START);
}

static void end(struct net_channels *all, struct channel_handshake *h) {
    if (h->phase != PHASE_CLIENT_FLIGHT) /* there, the number has passed to the channel */
        channel_key_release(all, h->own_key);
    h->phase = h->server ? PHASE_ENDED : PHASE_FREE;
    h->request = h->out_left = h->refusal = 0;
    all->counters.pending--;
    if (!h->server)
        all->due_us = 0;
}

void channel_handshake_cancel(struct net_channels *all, struct channel_handshake *h) {
    if (!channel_handshake_pending(h))
        return;
    bool engine_knows = h->request != HANDSHAKE_START && h->phase != PHASE_CLIENT_FLIGHT &&
                        !(h->server && h->phase == PHASE_CLIENT_HELLO);
    if (engine_knows && all->cancel_count < CHANNEL_CANCELS_MAX)
        all->cancels[all->cancel_count++] = h->own_key;
    end(all, h);
}

void channel_handshakes_abandon(struct net_channels *all, struct net_address address) {
    for (uint32_t i = 0; i < CHANNEL_HANDSHAKES; i++) {
        struct channel_handshake *h = &all->handshakes[i];
        if (!channel_handshake_pending(h) || !h->peer_key ||
            !net_address_equal(h->address, address))
            continue;
        channel_handshake_cancel(all, h);

        /* The new process may have begun it, so a resent ClientHello must not count as a duplicate. */
        h->deadline_us = 0;
    }
}

static void note_refusal_of(struct net_sessions *s, const struct net_peer *peer,
                            const struct channel_handshake *h, uint8_t reason) {
    struct channel_binding *binding = channel_binding(s, peer);
    if (binding->sending.serial < h->serial) /* otherwise a later handshake has succeeded */
        binding->refusal = reason;
}

/* Records for net_channel_facts why the handshake failed. */
static void note_refusal(struct net_sessions *s, const struct channel_handshake *h,
                         uint8_t reason) {
    const struct net_peer *node = channel_node_near(s, h->address);
    if (node)
        note_refusal_of(s, node, h, reason);
    if (s->channels->config.mode != SECURITY_PERMISSIVE)
        return; /* a gateway has no record without a channel */
    for (uint32_t i = s->oldest; i != NONE; i = s->peers[i].newer)
        if (net_address_equal(s->peers[i].address, h->address))
            note_refusal_of(s, &s->peers[i], h, reason);
}

static void fail(struct net_sessions *s, struct channel_handshake *h, uint8_t reason) {
    struct net_channels *all = s->channels;
    all->counters.handshakes_failed++;
    note_refusal(s, h, reason);
    if (h->peer_key)
        channel_send_refused(all, h->address, h->server, h->own_key, h->peer_key, reason);
    end(all, h);
    h->refusal = reason;
    if (h->server)
        return;
    struct channel_link *link = &all->links[number_of(all, h)];
    link->retry_delay_us = link->retry_delay_us ? 4 * link->retry_delay_us : RETRY_MIN_US;
    if (link->retry_delay_us > HANDSHAKE_TIMEOUT_US)
        link->retry_delay_us = HANDSHAKE_TIMEOUT_US;
    link->failed_us = all->now_us;
    link->retry_us = all->now_us + link->retry_delay_us;
}

void channel_handshake_confirmed(struct net_sessions *s, struct channel *channel) {
    struct net_channels *all = s->channels;
    all->counters.handshakes++;
    for (uint32_t i = 0; i < s->node_count; i++) {
        struct channel_handshake *h = &all->handshakes[i];
        if (h->phase != PHASE_CLIENT_FLIGHT || h->serial != channel->serial)
            continue;
        end(all, h);
        /* At another address, the channel waits for the HELLO that moves the node. */
        if (net_address_equal(s->peers[i].address, channel->address))
            channel_attach(s, &s->peers[i], channel);
    }
}

/* The node has ignored a whole handshake: it is not running, or has security off. */
static void note_silence(struct net_channels *all, uint32_t node_number) {
    struct channel_link *link = &all->links[node_number];
    if (all->config.mode != SECURITY_REQUIRED || link->silent)
        return;
    link->silent = true;
    all->counters.silent_nodes |= UINT32_C(1) << node_number;
}

struct net_address net_channels_take_silent(struct net_sessions *s) {
    uint32_t *nodes = &s->channels->counters.silent_nodes;
    assert(*nodes);
    int number = __builtin_ctz(*nodes);
    *nodes &= *nodes - 1;
    return s->peers[number].address;
}

/* A handshake takes several passes, and a pause between them is not the node's failure. After a long one, the
 * node has forgotten the handshake, so a new one starts at once. */
void channel_handshakes_resume(struct net_channels *all, uint64_t gap_us) {
    for (uint32_t i = 0; gap_us > PAUSE_US && i < WIRE_NODES_MAX; i++) {
        if (gap_us >= HANDSHAKE_TIMEOUT_US)
            channel_handshake_cancel(all, &all->handshakes[i]);
        else
            all->handshakes[i].deadline_us += gap_us - PAUSE_US;
    }
}

void channel_handshake_timers(struct net_sessions *s) {
    struct net_channels *all = s->channels;
    for (uint32_t i = 0; all->counters.pending && i < CHANNEL_HANDSHAKES; i++) {
        struct channel_handshake *h = &all->handshakes[i];
        if (!channel_handshake_pending(h))
            continue;
        if (all->now_us >= h->deadline_us) {
            if (h->server || h->cookies) {
                all->counters.handshakes_failed++;
                note_refusal(s, h, h->refusal ? h->refusal : IDENTITY_TLS_FAILED);
            } else if (h->phase == PHASE_CLIENT_HELLO) {
                note_silence(all, i);
            }
            channel_handshake_cancel(all, h);
            continue;
        }
        channel_due_at(&all->due_us, h->deadline_us);
        if (!client_sends(h))
            continue;
        if (all->now_us >= h->resend_us)
            send_flight(all, h);
        channel_due_at(&all->due_us, h->resend_us);
    }
}

/* ---- the TLS engine ---- */

static bool is_stranger(const struct channel_handshake *h) {
    return h->server && !h->member;
}

/* Members first, then the oldest, so that no handshake starves while the engine is behind. */
static struct channel_handshake *next_to_request(struct net_channels *all) {
    struct channel_handshake *best = NULL;
    for (uint32_t i = 0; i < CHANNEL_HANDSHAKES; i++) {
        struct channel_handshake *h = &all->handshakes[i];
        if (h->request && (!best || (is_stranger(h) == is_stranger(best) ? h->serial < best->serial
                                                                         : is_stranger(best))))
            best = h;
    }
    return best;
}

bool net_channels_request_next(struct net_sessions *s, struct handshake_request *ret_request) {
    struct net_channels *all = s->channels;
    if (all->now_us >= all->due_us)
        channel_timers(s);
    if (all->cancel_count) {
        memset(ret_request, 0, offsetof(struct handshake_request, flight));
        ret_request->kind = HANDSHAKE_CANCEL;
        ret_request->stage = s->own.stage;
        ret_request->own_key = all->cancels[--all->cancel_count];
        return true;
    }
    struct channel_handshake *h = all->requests_due ? next_to_request(all) : NULL;
    if (h) {
        ret_request->kind = h->request;
        ret_request->server = h->server;
        ret_request->stage = s->own.stage;
        ret_request->own_key = h->own_key;
        ret_request->peer_key = h->peer_key;
        ret_request->roles = channel_roles_wanted(s);
        ret_request->ipv4 = h->address.ipv4;
        ret_request->port = h->address.port;
        ret_request->flight_bytes = h->in_bytes;
        memcpy(ret_request->flight, all->flights[number_of(all, h)].in, h->in_bytes);
        h->request = h->in_pieces = h->in_mask = 0;
        h->in_bytes = 0;
        return true;
    }
    all->requests_due = false;
    return false;
}

static bool has_flight(const struct handshake_event *event) {
    return event->flight_bytes > 0 && event->flight_bytes <= WIRE_FLIGHT_MAX_BYTES;
}

static void take_flight(struct net_channels *all, struct channel_handshake *h,
                        const struct handshake_event *event, enum handshake_phase phase) {
    memcpy(all->flights[number_of(all, h)].out, event->flight, event->flight_bytes);
    h->out_bytes = event->flight_bytes;
    h->phase = (uint8_t)phase;
    send_new_flight(all, h);
}

static void take_keys(struct net_sessions *s, struct channel_handshake *h,
                      const struct handshake_event *event) {
    struct net_channels *all = s->channels;
    bool runs_here = event->suite == PACKET_CHACHA20_POLY1305 ||
                     (event->suite == PACKET_AES_256_GCM && packet_cipher_has_aes());
    if (!runs_here || (!h->server && !has_flight(event))) {
        fail(s, h, IDENTITY_TLS_FAILED);
        return;
    }
    if (!(event->peer.roles & channel_roles_wanted(s))) {
        fail(s, h, IDENTITY_WRONG_ROLE);
        return;
    }
    struct channel *channel = channel_open(s, h, event);
    if (!h->server) {
        take_flight(all, h, event, PHASE_CLIENT_FLIGHT);
        return;
    }
    all->counters.handshakes++;
    end(all, h);
    struct net_peer *node = session_node_at(s, channel->address);
    if (node)
        channel_attach(s, node, channel); /* which sends a HELLO */
    else
        session_ask(s, channel->address, channel, all->now_us);
}

void net_channels_event(struct net_sessions *s, const struct handshake_event *event,
                        uint64_t now_us) {
    struct net_channels *all = s->channels;
    all->now_us = now_us;
    for (uint32_t i = 0; i < CHANNEL_HANDSHAKES; i++) {
        struct channel_handshake *h = &all->handshakes[i];
        if (h->own_key != event->own_key || h->request ||
            (h->phase != PHASE_STARTING && h->phase != PHASE_FINISHING))
            continue;
        if (event->kind == HANDSHAKE_FAILED)
            fail(s, h, event->refusal ? event->refusal : IDENTITY_TLS_FAILED);
        else if (event->kind == HANDSHAKE_FLIGHT && h->phase == PHASE_STARTING && has_flight(event))
            take_flight(all, h, event, h->server ? PHASE_SERVER_FLIGHT : PHASE_CLIENT_HELLO);
        else if (event->kind == HANDSHAKE_DONE && h->phase == PHASE_FINISHING)
            take_keys(s, h, event);
        return;
    }
}

bool net_channels_busy(const struct net_sessions *s) {
    const struct net_channels *all = s->channels;
    return all && all->counters.pending && all->now_us < all->busy_until_us;
}

/* ---- receiving: both sides ---- */

/* Adds a piece to the peer's flight, and gives the flight to the engine once it is whole. */
static enum wire_drop collect(struct net_channels *all, struct channel_handshake *h,
                              const struct wire_frame *frame, enum handshake_request_kind kind) {
    const struct wire_handshake *step = (const void *)frame->payload;
    size_t piece_bytes = frame->length_bytes - sizeof *step;
    size_t at = step->piece * (size_t)WIRE_HANDSHAKE_PIECE_BYTES;
    if (h->in_pieces && h->in_pieces != step->pieces)
        return WIRE_DROP_FRAME_VALUE;
    if (h->in_mask >> step->piece & 1)
        return WIRE_DROP_NONE;
    h->in_pieces = step->pieces;
    h->in_mask |= (uint8_t)(1 << step->piece);
    memcpy(all->flights[number_of(all, h)].in + at, step + 1, piece_bytes);
    if (step->piece + 1 == step->pieces)
        h->in_bytes = (uint16_t)(at + piece_bytes);
    if (h->in_mask == (1 << step->pieces) - 1)
        ask_engine(all, h, kind);
    return WIRE_DROP_NONE;
}

static struct channel_handshake *as_client(struct net_sessions *s, uint32_t client_key,
                                           struct net_address source) {
    for (uint32_t i = 0; i < s->node_count; i++) {
        struct channel_handshake *h = &s->channels->handshakes[i];
        if (channel_handshake_pending(h) && h->own_key == client_key &&
            net_address_equal(h->address, source))
            return h;
    }
    return NULL;
}

/* Also finds a handshake that has ended. */
static struct channel_handshake *as_server(struct net_channels *all, uint32_t client_key,
                                           struct net_address source) {
    for (uint32_t i = WIRE_NODES_MAX; i < CHANNEL_HANDSHAKES; i++) {
        struct channel_handshake *h = &all->handshakes[i];
        if (h->peer_key == client_key && net_address_equal(h->address, source) &&
            all->now_us < h->deadline_us)
            return h;
    }
    return NULL;
}

/* REFUSED changes nothing but what is reported: a refused client resends until its handshake times out,
 * which also limits its rate. */
static enum wire_drop take_refused(struct net_sessions *s, const struct wire_handshake *step,
                                   struct net_address source) {
    struct net_channels *all = s->channels;
    uint8_t reason =
        step->reason && step->reason < IDENTITY_REFUSAL_COUNT ? step->reason : IDENTITY_TLS_FAILED;
    struct channel_handshake *h = as_client(s, step->client_key, source);
    if (!h && (h = as_server(all, step->client_key, source)) != NULL &&
        (!channel_handshake_pending(h) || h->own_key != step->server_key))
        h = NULL;
    struct channel *channel = channel_find(all, step->client_key, source);
    if (!channel)
        channel = channel_find(all, step->server_key, source);
    /* A channel from before our identity changed says nothing about the current one. */
    if (h ? h->refusal != 0
          : !channel || channel->refused || channel->serial <= all->renewed_serial)
        return WIRE_DROP_STALE;
    if (h) {
        h->refusal = reason;
        note_refusal(s, h, reason);
    }
    if (channel)
        channel->refused = true;
    all->counters.refusals_received++;
    all->counters.refused_by = source;
    all->counters.refusal = reason;
    return WIRE_DROP_NONE;
}

/* ---- receiving: the client ---- */

static enum wire_drop take_cookie(struct net_sessions *s, const struct wire_handshake *step,
                                  struct net_address source) {
    struct channel_handshake *h = as_client(s, step->client_key, source);
    if (!h || h->phase != PHASE_CLIENT_HELLO ||
        sodium_memcmp(h->cookie, step->cookie, sizeof h->cookie) == 0)
        return WIRE_DROP_STALE;
    memcpy(h->cookie, step->cookie, sizeof h->cookie);
    if (h->cookies < PROMPT_COOKIES_MAX) {
        h->cookies++;
        send_new_flight(s->channels, h);
    }
    return WIRE_DROP_NONE;
}

static enum wire_drop take_server_flight(struct net_sessions *s, const struct wire_frame *frame,
                                         struct net_address source) {
    const struct wire_handshake *step = (const void *)frame->payload;
    struct channel_handshake *h = as_client(s, step->client_key, source);
    if (!h || h->phase != PHASE_CLIENT_HELLO)
        return WIRE_DROP_STALE;
    if (h->peer_key != step->server_key) { /* the first piece, or the server has started again */
        h->peer_key = step->server_key;
        h->in_pieces = h->in_mask = 0;
    }
    return collect(s->channels, h, frame, HANDSHAKE_CONTINUE);
}

/* ---- receiving: the server ---- */

static void make_cookie(const uint8_t secret[32], struct net_address source, uint32_t client_key,
                        uint8_t ret_cookie[WIRE_COOKIE_BYTES]) {
    const uint32_t input[3] = {source.ipv4, source.port, client_key};
    crypto_generichash(ret_cookie, WIRE_COOKIE_BYTES, (const uint8_t *)input, sizeof input, secret,
                       32);
}

/* Returns whether the step has a valid cookie; if not, sends one. Members have no rate limit, because
 * packets with their forged address would use it up. A COOKIE is shorter than the packet that causes it. */
static bool check_cookie(struct net_channels *all, const struct wire_handshake *step,
                         struct net_address source, bool member) {
    uint64_t period = all->now_us / NET_COOKIE_SECRET_US + 1;
    if (period != all->cookie_period) {
        all->cookie_period = period;
        channel_derive(all, 'c', period, all->cookie_secrets[0]);
        channel_derive(all, 'c', period - 1, all->cookie_secrets[1]);
    }
    struct wire_handshake response = {.step = WIRE_STEP_COOKIE, .client_key = step->client_key};
    make_cookie(all->cookie_secrets[0], source, step->client_key, response.cookie);
    if (!sodium_is_zero(step->cookie, sizeof step->cookie)) {
        uint8_t previous[WIRE_COOKIE_BYTES];
        if (crypto_verify_16(step->cookie, response.cookie) == 0)
            return true;
        make_cookie(all->cookie_secrets[1], source, step->client_key, previous);
        if (crypto_verify_16(step->cookie, previous) == 0)
            return true;
    }
    if (member || session_limits_allow(&all->cookie_limits, source, all->now_us))
        channel_send_step(all, source, response);
    return false;
}

/* Begins a handshake, or returns NULL if a limit is reached. Members are counted by address and port,
 * so that other programs on their hosts cannot lock them out. In a full table, an address without a
 * handshake displaces the newest extra one of another, so that a few hosts cannot hold every slot. */
static struct channel_handshake *admit(struct net_sessions *s, struct net_address source,
                                       bool member) {
    struct net_channels *all = s->channels;
    struct channel_handshake *slot = NULL, *extra = NULL;
    uint32_t neighbors = 0, strangers = 0;
    for (uint32_t i = WIRE_NODES_MAX; i < CHANNEL_HANDSHAKES; i++) {
        struct channel_handshake *h = &all->handshakes[i];
        if (channel_handshake_pending(h)) {
            strangers += !h->member;
            neighbors += h->member == member && h->address.ipv4 == source.ipv4 &&
                         (!member || h->address.port == source.port);
            if (h->extra && (!extra || h->serial > extra->serial))
                extra = h;
        } else if (!slot ||
                   (all->now_us < slot->deadline_us && h->deadline_us < slot->deadline_us)) {
            slot = h;
        }
    }
    if (neighbors >= HANDSHAKES_PER_ADDRESS_MAX ||
        (!member && s->own.stage != WIRE_STAGE_INGRESS && strangers >= NODE_PORT_STRANGERS))
        return NULL;
    if (!slot && !neighbors && extra) {
        channel_handshake_cancel(all, extra);
        slot = extra;
    }
    if (!slot)
        return NULL;
    begin(all, slot, true, source);
    slot->member = member;
    slot->extra = neighbors && !member;
    return slot;
}

/* The client has repeated a flight that we have already processed. */
static enum wire_drop respond_again(struct net_channels *all, struct channel_handshake *h) {
    bool refused = h->phase == PHASE_ENDED && h->refusal;
    if ((!refused && h->phase != PHASE_SERVER_FLIGHT) || all->now_us - h->sent_us < RESPOND_US)
        return WIRE_DROP_STALE;
    h->sent_us = all->now_us;
    if (refused)
        channel_send_refused(all, h->address, true, h->own_key, h->peer_key, h->refusal);
    else
        send_flight(all, h);
    return WIRE_DROP_NONE;
}

static enum wire_drop take_client_hello(struct net_sessions *s, const struct wire_frame *frame,
                                        struct net_address source) {
    struct net_channels *all = s->channels;
    const struct wire_handshake *step = (const void *)frame->payload;
    if (s->own.role != WIRE_ROLE_NODE)
        return WIRE_DROP_FRAME_ROLE;
    if (all->cookie_budget == 0)
        return WIRE_DROP_HANDSHAKE_LIMIT;
    all->cookie_budget--;
    bool member = channel_node_near(s, source) != NULL;
    if (!check_cookie(all, step, source, member))
        return sodium_is_zero(step->cookie, sizeof step->cookie) ? WIRE_DROP_NONE
                                                                 : WIRE_DROP_COOKIE;
    struct channel_handshake *h = as_server(all, step->client_key, source);
    if (!h) {
        if ((h = admit(s, source, member)) == NULL)
            return WIRE_DROP_HANDSHAKE_LIMIT;
        h->peer_key = step->client_key;
    }
    return h->phase == PHASE_CLIENT_HELLO ? collect(all, h, frame, HANDSHAKE_START)
                                          : respond_again(all, h);
}

static enum wire_drop take_client_flight(struct net_sessions *s, const struct wire_frame *frame,
                                         struct net_address source) {
    struct net_channels *all = s->channels;
    const struct wire_handshake *step = (const void *)frame->payload;
    if (s->own.role != WIRE_ROLE_NODE)
        return WIRE_DROP_FRAME_ROLE;
    struct channel *channel = channel_find(all, step->server_key, source);
    if (channel) {
        if (channel->received_number || channel->peer_key != step->client_key)
            return WIRE_DROP_STALE;
        session_ask(s, source, channel, all->now_us); /* our HELLO was lost */
        return WIRE_DROP_NONE;
    }
    struct channel_handshake *h = as_server(all, step->client_key, source);
    if (h && h->own_key == step->server_key && (channel_handshake_pending(h) || h->refusal))
        return h->phase == PHASE_SERVER_FLIGHT ? collect(all, h, frame, HANDSHAKE_CONTINUE)
                                               : respond_again(all, h);
    if (session_limits_allow(&all->cookie_limits, source, all->now_us))
        channel_send_step(all, source,
                          (struct wire_handshake){.step = WIRE_STEP_INVITE,
                                                  .client_key = step->client_key,
                                                  .server_key = step->server_key});
    return WIRE_DROP_KEY_UNKNOWN;
}

enum wire_drop channel_handshake_receive(struct net_sessions *s, const struct wire_frame *frame,
                                         struct net_address source) {
    const struct wire_handshake *step = (const void *)frame->payload;
    switch (step->step) {
    case WIRE_STEP_CLIENT_HELLO: return take_client_hello(s, frame, source);
    case WIRE_STEP_COOKIE: return take_cookie(s, step, source);
    case WIRE_STEP_SERVER_FLIGHT: return take_server_flight(s, frame, source);
    case WIRE_STEP_CLIENT_FLIGHT: return take_client_flight(s, frame, source);
    case WIRE_STEP_REFUSED: return take_refused(s, step, source);
    case WIRE_STEP_INVITE: channel_invite_received(s, step, source); return WIRE_DROP_NONE;
    default: return WIRE_DROP_FRAME_VALUE; /* a byte from the network */
    }
}
