/* Processes, their passes, the network and the event queue. */
#include "tests/sim/channels/world.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/poison.h"

#define START_US (1000 * SECONDS)
#define GATEWAY_TIMEOUT_US (3 * SECONDS)
#define OUTPUTS_PER_PASS_MAX 2000

struct world world;

enum event_kind { EVENT_TICK, EVENT_PACKET, EVENT_ENGINE, EVENT_RESTART };

struct engine_event {
    bool server;
    uint32_t peer_key;
    struct handshake_event event;
};

struct event {
    uint64_t at_us, order;
    enum event_kind kind;
    struct endpoint *endpoint;
    uint64_t token; /* of the endpoint's process: a restart cancels the event */
    void *payload;  /* owned: struct packet, struct engine_event or enum security_mode */
};

static struct {
    struct event *heap;
    uint32_t count, capacity;
    uint64_t order;
} events;

/* ---- reports ---- */

void world_trace(const char *format, ...) {
    va_list arguments;
    printf("%11.3f  ", (double)(world.now_us - START_US) / 1000);
    va_start(arguments, format);
    vprintf(format, arguments);
    va_end(arguments);
    putchar('\n');
}

void world_fail(const char *check, const char *format, ...) {
    va_list arguments;
    printf("FAILED %s at %.3f ms: %s\n    ", world.label, (double)(world.now_us - START_US) / 1000,
           check);
    va_start(arguments, format);
    vprintf(format, arguments);
    va_end(arguments);
    putchar('\n');
    fflush(stdout);
    world.label[0] = 0; /* reported */
    abort();
}

const char *world_name(const struct endpoint *endpoint) {
    static const char *const stages[] = {"ingress", "gossip", "fetch"};
    static char text[40];
    const struct process *process = endpoint->process;
    if (process->node)
        snprintf(text, sizeof text, "node%u.%s%u", process->number, stages[endpoint->stage],
                 endpoint->queue);
    else
        snprintf(text, sizeof text, "gateway%u", process->number);
    return text;
}

/* ---- the event queue: a binary heap ---- */

static bool earlier(const struct event *a, const struct event *b) {
    return a->at_us != b->at_us ? a->at_us < b->at_us : a->order < b->order;
}

static void schedule(uint64_t at_us, enum event_kind kind, struct endpoint *endpoint,
                     const void *payload, size_t payload_bytes) {
    struct event event = {at_us, events.order++, kind, endpoint, 0, NULL};
    if (endpoint)
        event.token = endpoint->process->token;
    if (payload) {
        event.payload = malloc(payload_bytes);
        assert(event.payload);
        memcpy(event.payload, payload, payload_bytes);
    }
    if (events.count == events.capacity) {
        events.capacity = events.capacity ? 2 * events.capacity : 256;
        events.heap = reallocarray(events.heap, events.capacity, sizeof event);
        assert(events.heap);
    }
    uint32_t at = events.count++;
    for (; at > 0 && earlier(&event, &events.heap[(at - 1) / 2]); at = (at - 1) / 2)
        events.heap[at] = events.heap[(at - 1) / 2];
    events.heap[at] = event;
}

static struct event take_earliest(void) {
    struct event first = events.heap[0], last = events.heap[--events.count];
    uint32_t at = 0;
    for (uint32_t child = 1; child < events.count; at = child, child = 2 * at + 1) {
        child += child + 1 < events.count && earlier(&events.heap[child + 1], &events.heap[child]);
        if (!earlier(&events.heap[child], &last))
            break;
        events.heap[at] = events.heap[child];
    }
    events.heap[at] = last;
    return first;
}

/* ---- the network ---- */

struct net_address world_address(const struct process *process, uint8_t stage) {
    struct net_address address = process->address;
    address.port = (uint16_t)(address.port + stage * WIRE_STAGE_PORT_STEP);
    return address;
}

struct endpoint *world_route(struct net_address source, struct net_address destination) {
    for (uint32_t p = 0; p < world.process_count; p++) {
        struct process *process = &world.processes[p];
        if (!process->up || process->address.ipv4 != destination.ipv4)
            continue;
        uint64_t flow = (uint64_t)source.ipv4 << 16 | source.port;
        uint64_t queue = sim_random_mix(flow ^ process->steering) % world.config.queues;
        for (uint32_t e = 0; e < process->endpoint_count; e++) {
            struct endpoint *endpoint = &process->endpoints[e];
            bool steered = process->node && endpoint->stage == WIRE_STAGE_INGRESS;
            if (world_address(process, endpoint->stage).port == destination.port &&
                (!steered || endpoint->queue == queue))
                return endpoint;
        }
    }
    return NULL;
}

void world_deliver(const struct packet *packet, uint64_t delay_us) {
    schedule(world.now_us + delay_us, EVENT_PACKET, NULL, packet, sizeof *packet);
}

static void transmit(struct endpoint *endpoint, struct packet *packet, uint32_t id) {
    packet->source = world_address(endpoint->process, endpoint->stage);
    packet->sent = id;
    packet->injected = false;
    packet->authentic = packet_key_number(packet) != 0;
    check_sent(endpoint, packet);
    world.config.transmit(packet);
}

/* ---- data ---- */

/* The first copy of an old packet can make a node respond to a session that its gateway has given up.
 * Either side may have dropped the keys by then. */
static bool is_abandoned(const struct net_peer *peer) {
    for (uint32_t p = world.config.nodes; p < world.process_count; p++)
        if (world.processes[p].endpoints[0].session == peer->session)
            return false;
    return peer->role == WIRE_ROLE_GATEWAY;
}

/* A data packet that is begun but not ended. */
struct draft {
    struct net_peer *peer; /* NULL: there is none */
    uint32_t generation, id;
    bool encrypted;
    struct wire_writer writer;
    struct packet packet;
};

static void draft_begin(struct endpoint *endpoint, struct net_peer *peer, struct draft *draft) {
    draft->peer = NULL;
    if (!net_session_may_send(endpoint->sessions, peer, world.now_us))
        return;
    draft->peer = peer;
    draft->generation = peer->generation;
    draft->encrypted = net_channel_facts(endpoint->sessions, peer).identity != NULL;
    draft->id = check_new_id(endpoint);
    draft->packet.destination = peer->address;
    world.sent[draft->id].abandoned = is_abandoned(peer);

    /* As in the outbox, a frame that is too long for the path gets a packet of its own. */
    uint32_t alone_bytes =
        wire_packet_header_bytes(peer->version) + check_data_frame_bytes(draft->id);
    net_session_packet_begin(endpoint->sessions, peer, &draft->writer, draft->packet.bytes,
                             alone_bytes > peer->packet_bytes ? alone_bytes : peer->packet_bytes);
    check_write_data(&draft->writer, draft->id);
}

static void draft_end(struct endpoint *endpoint, struct draft *draft) {
    if (!draft->peer)
        return;
    draft->packet.length_bytes = net_session_packet_end(endpoint->sessions, &draft->writer);
    if (draft->packet.length_bytes == 0)
        return;
    world.sent[draft->id].data = true;
    transmit(endpoint, &draft->packet, draft->id);
    check_data_sent(endpoint, draft->peer, draft->generation, draft->encrypted,
                    &world.sent[draft->id]);
}

void world_send_data(struct endpoint *endpoint, struct net_peer *peer) {
    struct draft draft;
    draft_begin(endpoint, peer, &draft);
    draft_end(endpoint, &draft);
}

static bool is_silent(bool client, uint8_t stage) {
    return client ? world.config.client_silent[stage] : world.config.server_silent[stage];
}

/* A node sends to a gateway only while it hears from it. */
static bool has_data_for(const struct endpoint *endpoint, const struct net_peer *peer) {
    const struct process *process = endpoint->process;
    if (peer->role == WIRE_ROLE_GATEWAY)
        return world.now_us - peer->heard_us < SECONDS && !is_silent(false, endpoint->stage);
    return peer->role == WIRE_ROLE_NODE &&
           !is_silent(!process->node || process->number < peer->index, endpoint->stage);
}

static void send_all_data(struct endpoint *endpoint) {
    for (uint32_t i = 0; i < net_session_peer_max(endpoint->sessions); i++) {
        struct net_peer *peer = net_session_peer(endpoint->sessions, i);
        if (!has_data_for(endpoint, peer))
            continue;
        uint32_t id = world.sent_count;
        world_send_data(endpoint, peer);
        if (world.lossless_from_us && !is_abandoned(peer) &&
            (id == world.sent_count || !world.sent[id].data))
            world_fail("interrupted", "%s cannot send to peer %u", world_name(endpoint), i);
    }
}

/* A stage keeps a packet open while it receives others, which may change the peer's channel. */
static void receive(struct endpoint *endpoint, const struct packet *packet) {
    struct draft draft;
    draft.peer = NULL;
    bool session_0 = ((const struct wire_packet_header *)packet->bytes)->session == 0;
    for (uint32_t i = 0; session_0 && i < net_session_peer_max(endpoint->sessions); i++) {
        struct net_peer *peer = net_session_peer(endpoint->sessions, i);
        if (world.config.probes && !draft.peer && has_data_for(endpoint, peer) &&
            net_address_equal(peer->address, packet->source) &&
            sim_random_below(&world.random, 4) == 0)
            draft_begin(endpoint, peer, &draft);
    }
    check_receive(endpoint, packet);
    draft_end(endpoint, &draft);
}

/* ---- the TLS engine ---- */

bool world_knows_revoked(const struct process *process, const char *name) {
    for (uint32_t i = 0; i < process->revoked_count; i++)
        if (strcmp(world.revoked[i], name) == 0)
            return true;
    return false;
}

static void engine_request(struct endpoint *endpoint, const struct handshake_request *request) {
    struct engine_event response = {.server = request->server};
    uint64_t delay_us = world.config.engine_delay ? world.config.engine_delay() : 0;
    TRACE("%s engine request %u for key %08x%s", world_name(endpoint), request->kind,
          request->own_key, delay_us == WORLD_LOST ? ": lost" : "");
    if (delay_us == WORLD_LOST && sim_random_below(&world.random, 2) == 0)
        return; /* the request is lost; otherwise its event is */
    if (!stub_tls_handle(&endpoint->tls, request, world.now_us, &response.event,
                         &response.peer_key) ||
        delay_us == WORLD_LOST)
        return;
    if (endpoint->engine_at_us < world.now_us + delay_us)
        endpoint->engine_at_us = world.now_us + delay_us;
    schedule(endpoint->engine_at_us, EVENT_ENGINE, endpoint, &response, sizeof response);
}

static void engine_respond(struct endpoint *endpoint, struct engine_event *response) {
    struct handshake_event *event = &response->event;
    if (event->kind == HANDSHAKE_DONE && world_knows_revoked(endpoint->process, event->peer.name)) {
        event->kind = HANDSHAKE_FAILED;
        event->refusal = IDENTITY_REVOKED;
        event->flight_bytes = 0;
    }
    TRACE("%s engine event %u for key %08x: %s", world_name(endpoint), event->kind, event->own_key,
          identity_refusal_name(event->refusal));
    if (event->kind == HANDSHAKE_DONE)
        check_keys(endpoint, event, response->server, response->peer_key);
    world.tallies[TALLY_handshake_failed_tls] += event->refusal == IDENTITY_TLS_FAILED;
    world.tallies[TALLY_handshake_failed_role] += event->refusal == IDENTITY_WRONG_ROLE;
    world.tallies[TALLY_handshake_failed_revoked] += event->refusal == IDENTITY_REVOKED;
    if (event->flight_bytes)
        world.tallies[TALLY_flight_of_1_piece +
                      (event->flight_bytes - 1) / WIRE_HANDSHAKE_PIECE_BYTES]++;
    net_channels_event(endpoint->sessions, event, world.now_us);
}

/* ---- passes ---- */

static void pass_end(struct endpoint *endpoint) {
    struct net_sessions *sessions = endpoint->sessions;
    struct packet packet;
    struct handshake_request request;
    uint32_t outputs = 0;
    while (net_session_hello_next(sessions, world.now_us, packet.bytes, &packet.length_bytes,
                                  &packet.destination) ||
           (world.config.probes && net_session_probe_due(sessions, world.now_us) &&
            net_session_probe_next(sessions, world.now_us, packet.bytes, sizeof packet.bytes,
                                   &packet.length_bytes, &packet.destination))) {
        transmit(endpoint, &packet, check_new_id(endpoint));
        if (++outputs > OUTPUTS_PER_PASS_MAX)
            world_fail("busy loop", "%s does not stop sending", world_name(endpoint));
    }
    while (endpoint->process->mode != SECURITY_OFF &&
           net_channels_request_next(sessions, &request)) {
        engine_request(endpoint, &request);
        if (++outputs > OUTPUTS_PER_PASS_MAX)
            world_fail("busy loop", "%s does not stop making requests", world_name(endpoint));
    }
}

/* A node ignores plaintext from a new address until the gateway sends its next HELLO. A real gateway does
 * that when its ranges change, or when it hears no node. Encrypted sessions get no such help here. */
static void introduce_gateway_again(struct endpoint *endpoint) {
    static const uint64_t ranges[2] = {WIRE_RANGE_NONE, WIRE_RANGE_NONE};
    if (endpoint->process->node || endpoint->process->mode == SECURITY_REQUIRED ||
        world.now_us % (4 * SECONDS) > world.config.data_us + world.config.tick_us)
        return;
    for (uint32_t i = 0; i < world.config.nodes; i++) {
        const struct net_peer *node = net_session_peer(endpoint->sessions, i);
        if (node->knows_us && !net_channel_facts(endpoint->sessions, node).identity &&
            world.now_us - node->heard_us > 2 * SECONDS)
            net_session_set_ranges(endpoint->sessions, ranges);
    }
}

static void tick(struct endpoint *endpoint) {
    if (world.now_us >= endpoint->data_at_us) {
        endpoint->data_at_us = world.now_us + world.config.data_us;
        introduce_gateway_again(endpoint);
        send_all_data(endpoint);
        check_table(endpoint);
    }
    schedule(world.now_us + world.config.tick_us, EVENT_TICK, endpoint, NULL, 0);
}

static void handle(const struct event *event) {
    const struct packet *packet = event->payload;
    struct endpoint *endpoint = event->endpoint;
    if (event->kind == EVENT_PACKET)
        endpoint = world_route(packet->source, packet->destination);
    else if (event->token != endpoint->process->token)
        return;
    if (!endpoint || !endpoint->process->up)
        return;
    if (endpoint->process->mode != SECURITY_OFF)
        net_channels_pass(endpoint->sessions, world.now_us);
    switch (event->kind) {
    case EVENT_TICK: tick(endpoint); break;
    case EVENT_PACKET: receive(endpoint, packet); break;
    case EVENT_ENGINE: engine_respond(endpoint, event->payload); break;
    case EVENT_RESTART:
        endpoint->process->mode = *(const enum security_mode *)event->payload;
        world_start(endpoint->process);
        return;
    }
    pass_end(endpoint);
}

void world_run(uint64_t duration_us) {
    uint64_t end_us = world.now_us + duration_us;
    while (events.count && events.heap[0].at_us <= end_us) {
        struct event event = take_earliest();
        if (event.at_us > world.now_us) /* a driver may have moved the clock */
            world.now_us = event.at_us;
        handle(&event);
        free(event.payload);
    }
    world.now_us = end_us;
}

static bool find_silent_pair(uint64_t since_us, char *text, size_t text_bytes) {
    for (uint32_t from = 0; from < world.process_count; from++)
        for (uint32_t to = 0; to < world.process_count; to++)
            for (uint8_t stage = 0; stage < WIRE_STAGE_COUNT; stage++) {
                bool from_node = world.processes[from].node, to_node = world.processes[to].node;
                bool linked = stage == WIRE_STAGE_INGRESS ? from_node != to_node
                                                          : from_node && to_node && from != to;
                if (!linked || !(world.config.stages >> stage & 1) ||
                    is_silent(!from_node || (to_node && from < to), stage) ||
                    world.reached_us[from][to][stage] > since_us)
                    continue;
                if (text)
                    snprintf(text, text_bytes, "process %u (%s) to process %u (%s) on stage %u",
                             from, security_mode_name(world.processes[from].mode), to,
                             security_mode_name(world.processes[to].mode), stage);
                return true;
            }
    return false;
}

uint64_t world_await_data(void) {
    uint64_t since_us = world.now_us;
    char pair[128];
    while (find_silent_pair(since_us, NULL, 0)) {
        if (world.now_us - since_us > WORLD_RECOVERY_US &&
            find_silent_pair(since_us, pair, sizeof pair))
            world_fail("stuck", "no data from %s", pair);
        world_run(world.config.tick_us);
    }
    return world.now_us - since_us;
}

/* ---- processes ---- */

static void *allocate_aligned(size_t bytes) {
    void *memory = aligned_alloc(64, (bytes + 63) / 64 * 64);
    assert(memory);
    return memory;
}

static void endpoint_secure(struct endpoint *endpoint) {
    const struct world_config *c = &world.config;
    struct net_channels_config config = {.mode = endpoint->process->mode,
                                         .rekey_us = c->rekey_us,
                                         .rekey_bytes = c->rekey_bytes,
                                         .key_limit_us = c->key_limit_us,
                                         .key_limit_bytes = c->key_limit_bytes};
    for (size_t i = 0; i < sizeof config.seed; i++)
        config.seed[i] = (uint8_t)sim_random_next(&world.random);
    if (!endpoint->channel_memory)
        endpoint->channel_memory = allocate_aligned(net_channels_size(WORLD_CAPACITY_MAX));
    unpoison(endpoint->channel_memory, net_channels_size(c->capacity)); /* of an earlier process */
    memset(endpoint->channel_memory, 0, net_channels_size(c->capacity));
    net_channels_init(endpoint->sessions, endpoint->channel_memory, &config);
    endpoint->tls = (struct stub_tls){.identity = &endpoint->process->identity,
                                      .suite = c->suite,
                                      .flight_max_bytes = c->flight_max_bytes};
    sim_random_seed(&endpoint->tls.random, sim_random_next(&world.random), 0);
}

static void endpoint_start(struct process *process, uint8_t stage, uint8_t queue,
                           uint32_t session) {
    struct endpoint *endpoint = &process->endpoints[process->endpoint_count++];
    struct net_session_config config = {.session = session,
                                        .role = process->node ? WIRE_ROLE_NODE : WIRE_ROLE_GATEWAY,
                                        .index = (uint8_t)(process->node ? process->number : 0),
                                        .stage = stage,
                                        .incarnation = 1,
                                        .process_token = process->token,
                                        .configuration_id = process->node ? WORLD_CONFIGURATION : 0,
                                        .ranges = {WIRE_RANGE_NONE, WIRE_RANGE_NONE},
                                        .capacity = world.config.capacity,
                                        .gateway_timeout_us = GATEWAY_TIMEOUT_US,
                                        .packet_number = (uint64_t)queue << 56};
    if (!endpoint->table_memory)
        endpoint->table_memory = allocate_aligned(net_sessions_size(WORLD_CAPACITY_MAX));
    endpoint->process = process;
    endpoint->stage = stage;
    endpoint->queue = queue;
    endpoint->session = session;
    endpoint->engine_at_us = endpoint->data_at_us = 0;
    endpoint->keys = NULL;
    memset(endpoint->views, 0, sizeof endpoint->views);
    endpoint->sessions = net_sessions_init(endpoint->table_memory, &config);
    if (process->mode != SECURITY_OFF)
        endpoint_secure(endpoint);
    for (uint32_t i = 0; i < world.config.nodes; i++)
        if (!process->node || (stage != WIRE_STAGE_INGRESS && i != process->number))
            net_session_add_node(endpoint->sessions, process->node ? (uint8_t)i : NET_INDEX_UNKNOWN,
                                 world_address(&world.processes[i], stage));
    schedule(world.now_us + sim_random_below(&world.random, world.config.tick_us), EVENT_TICK,
             endpoint, NULL, 0);
}

void world_start(struct process *process) {
    TRACE("process %u starts: %s, certificate %s", process->number,
          security_mode_name(process->mode), process->identity.name);
    process->up = true;
    process->lies = false;
    process->token = sim_random_next(&world.random);
    process->endpoint_count = 0;
    for (uint8_t stage = 0; stage < (process->node ? WIRE_STAGE_COUNT : 1); stage++) {
        uint32_t session = sim_random_u32(&world.random, 1, UINT32_MAX);
        uint32_t queues = process->node && stage == WIRE_STAGE_INGRESS ? world.config.queues : 1;
        for (uint8_t queue = 0; queue < queues && world.config.stages >> stage & 1; queue++)
            endpoint_start(process, stage, queue, session);
    }
}

void world_restart_soon(struct process *process, enum security_mode mode) {
    schedule(world.now_us, EVENT_RESTART, &process->endpoints[0], &mode, sizeof mode);
}

void world_issue(struct process *process, const char *name, uint32_t roles) {
    struct peer_identity identity;
    memset(&identity, 0, sizeof identity);
    snprintf(identity.name, sizeof identity.name, "%s", name);
    snprintf(identity.serial, sizeof identity.serial, "%x", ++world.serials);
    identity.roles = roles;
    identity.ca_id = 1;
    identity.expires_s = IDENTITY_NEVER_EXPIRES;
    process->identity = identity;
}

static bool is_secured(const struct process *process) {
    return process->up && process->mode != SECURITY_OFF;
}

void world_renew(struct process *process) {
    TRACE("process %u renews its certificate", process->number);
    world_issue(process, process->identity.name, process->identity.roles);
    for (uint32_t e = 0; is_secured(process) && e < process->endpoint_count; e++)
        net_channels_renew(process->endpoints[e].sessions, world.now_us);
}

static enum identity_refusal recheck(void *process, const struct peer_identity *identity,
                                     struct net_address address) {
    (void)address;
    return world_knows_revoked(process, identity->name) ? IDENTITY_REVOKED : IDENTITY_ACCEPTED;
}

void world_learn_revocations(struct process *process) {
    TRACE("process %u rechecks its peers against %u names", process->number, world.revoked_count);
    process->revoked_count = world.revoked_count;
    for (uint32_t e = 0; is_secured(process) && e < process->endpoint_count; e++) {
        net_channels_recheck(process->endpoints[e].sessions, world.now_us, recheck, process);
        check_table(&process->endpoints[e]);
    }
}

void world_open(const struct world_config *config) {
    if (sodium_init() < 0)
        abort();
    world.config = *config;
    if (!packet_cipher_has_aes())
        world.config.suite = PACKET_CHACHA20_POLY1305;
    world.now_us = START_US;
    world.process_count = config->nodes + config->gateways;
    world.serials = world.revoked_count = 0;
    world.sent_count = 1;
    world.lossless_from_us = 0;
    memset(world.reached_us, 0, sizeof world.reached_us);
    sim_random_seed(&world.random, config->seed, 0);
    for (uint32_t p = 0; p < world.process_count; p++) {
        struct process *process = &world.processes[p];
        char name[IDENTITY_NAME_BYTES];
        process->number = p;
        process->node = p < config->nodes;
        process->mode = config->mode;
        process->address = (struct net_address){.ipv4 = 0x0a000001 + p, .port = 3000};
        process->steering = sim_random_next(&world.random);
        process->revoked_count = 0;
        snprintf(name, sizeof name, "%s%u", process->node ? "node" : "gateway",
                 !process->node && config->shared_gateway_name ? 0 : p);
        world_issue(process, name, process->node ? IDENTITY_ROLE_NODE : IDENTITY_ROLE_GATEWAY);
    }
    for (uint32_t p = 0; p < world.process_count; p++)
        world_start(&world.processes[p]);
}

void world_close(void) {
    while (events.count)
        free(events.heap[--events.count].payload);
    check_close();
}
