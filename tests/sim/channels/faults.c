#include "tests/sim/channels/faults.h"

#include <stdio.h>

static struct {
    struct sim_random random;
    bool active;
    uint32_t enabled;                                             /* bit mask over `faults` */
    uint32_t loss, duplication, delay, engine_loss, engine_delay; /* per million */
    uint64_t delay_mean_us;
    uint32_t isolated_ipv4;
    uint64_t isolated_until_us;
    enum security_mode target_mode;
    bool burst_done;
} state;

static bool chance(uint32_t per_million) {
    return sim_random_chance(&state.random, per_million);
}

static uint32_t below(uint32_t bound) {
    return (uint32_t)sim_random_below(&state.random, bound);
}

static struct process *any_process(void) {
    return &world.processes[below(world.process_count)];
}

static struct process *any_node(void) {
    return &world.processes[below(world.config.nodes)];
}

static struct process *any_gateway(void) {
    return &world.processes[world.config.nodes + below(world.config.gateways)];
}

/* ---- the network and the TLS engine ---- */

static uint64_t random_delay(void) {
    return sim_random_exponential(&state.random, state.delay_mean_us) % (12 * SECONDS);
}

void faults_transmit(const struct packet *packet) {
    uint64_t delay_us = world.config.latency_us;
    attacker_observe(packet);
    if (!state.active) {
        world_deliver(packet, delay_us);
        return;
    }
    if (world.now_us < state.isolated_until_us && (packet->source.ipv4 == state.isolated_ipv4 ||
                                                   packet->destination.ipv4 == state.isolated_ipv4))
        return;
    if (chance(state.loss)) {
        COUNT(packet_lost);
        return;
    }
    if (chance(state.duplication)) {
        COUNT(packet_duplicated);
        world_deliver(packet, delay_us + random_delay());
    }
    if (chance(state.delay)) {
        COUNT(packet_delayed);
        delay_us += random_delay();
    }
    world_deliver(packet, delay_us);
}

uint64_t faults_engine_delay(void) {
    if (state.active && chance(state.engine_loss)) {
        COUNT(engine_message_lost);
        return WORLD_LOST;
    }
    if (state.active && chance(state.engine_delay)) {
        COUNT(engine_event_delayed);
        return random_delay() % (6 * SECONDS);
    }
    return 650;
}

static void isolate(void) {
    COUNT(partition);
    state.isolated_ipv4 = any_process()->address.ipv4;
    state.isolated_until_us = world.now_us + sim_random_exponential(&state.random, 3 * SECONDS);
}

/* Cookies, old keys and idle gateways expire. */
static void leap(void) {
    if (below(4) != 0)
        return;
    COUNT(clock_leap);
    world.now_us += sim_random_between(&state.random, SECONDS, UINT64_C(3) * NET_COOKIE_SECRET_US);
    TRACE("the clock has leapt");
}

static void burst(void) {
    struct endpoint *endpoint = &any_gateway()->endpoints[0];
    struct net_peer *peer = net_session_peer(endpoint->sessions, 0);
    if (state.burst_done || !endpoint->process->up || endpoint->process->mode == SECURITY_OFF)
        return;
    COUNT(burst_beyond_window);
    state.burst_done = true;
    net_channels_pass(endpoint->sessions, world.now_us);
    for (uint32_t i = 0; i < NET_REPLAY_WINDOW_PACKETS + 200; i++)
        world_send_data(endpoint, peer);
}

/* ---- processes ---- */

static bool has_usable_certificate(const struct process *process) {
    for (uint32_t i = 0; i < world.revoked_count; i++)
        if (strcmp(world.revoked[i], process->identity.name) == 0)
            return false;
    return !process->node || process->identity.roles & IDENTITY_ROLE_NODE;
}

static void start(struct process *process) {
    char name[IDENTITY_NAME_BYTES];
    snprintf(name, sizeof name, "new%u", world.serials);
    if (!has_usable_certificate(process))
        world_issue(process, name, process->node ? IDENTITY_ROLE_NODE : IDENTITY_ROLE_GATEWAY);
    world.tallies[process->node ? TALLY_node_restarted : TALLY_gateway_restarted]++;
    world_start(process);
}

static void restart(void) {
    struct process *process = any_process();
    if (process->up && below(4) == 0) {
        TRACE("process %u stops", process->number);
        process->up = false;
        return;
    }
    if (!process->node && below(2) == 0)
        process->address.port++;
    start(process);
}

/* One step of a rolling restart. `off` and `required` never run at the same time. */
static void migrate(void) {
    uint32_t first = below(world.process_count);
    for (uint32_t i = 0; i < world.process_count; i++) {
        struct process *process = &world.processes[(first + i) % world.process_count];
        if (process->mode == state.target_mode)
            continue;
        if (state.target_mode == SECURITY_PERMISSIVE)
            world.tallies[process->mode == SECURITY_OFF ? TALLY_off_to_permissive
                                                        : TALLY_required_to_permissive]++;
        else
            world.tallies[state.target_mode == SECURITY_OFF ? TALLY_permissive_to_off
                                                            : TALLY_permissive_to_required]++;
        process->mode = state.target_mode;
        start(process);
        return;
    }
    if (state.target_mode != SECURITY_PERMISSIVE)
        state.target_mode = SECURITY_PERMISSIVE;
    else
        state.target_mode = below(2) ? SECURITY_REQUIRED : SECURITY_OFF;
}

static void change_queue(void) {
    struct process *node = any_node(), *gateway = any_gateway();
    const struct endpoint *before = world_route(gateway->address, node->address);
    node->steering = sim_random_next(&state.random);
    TRACE("process %u steers its flows differently", node->number);
    if (world_route(gateway->address, node->address) != before)
        COUNT(gateway_changed_queue);
}

/* As behind NAT, the gateway does not notice, and may get an earlier port again. */
static void change_address(void) {
    struct process *gateway = any_gateway();
    COUNT(gateway_changed_address);
    gateway->address.port = (uint16_t)(3000 + below(4));
    if (below(4) == 0)
        gateway->address.ipv4 ^= 0x100;
    TRACE("process %u moves to port %u", gateway->number, gateway->address.port);
}

static void change_session(void) {
    struct endpoint *endpoint = &any_gateway()->endpoints[0];
    COUNT(gateway_changed_session);
    TRACE("%s takes a new session", world_name(endpoint));
    if (below(4) == 0) {
        net_session_set_configuration(endpoint->sessions, 0);
        return;
    }
    endpoint->session = sim_random_u32(&state.random, 1, UINT32_MAX);
    net_session_set_owner(endpoint->sessions, endpoint->session, endpoint->session);
}

static void renew(void) {
    COUNT(identity_renewed);
    world_renew(any_process());
}

/* Processes learn of a revocation one by one. */
static void revoke(void) {
    if (below(3) == 0 && world.revoked_count < WORLD_REVOKED_MAX) {
        COUNT(name_revoked);
        memcpy(world.revoked[world.revoked_count++], any_process()->identity.name,
               IDENTITY_NAME_BYTES);
    }
    world_learn_revocations(any_process());
    world_learn_revocations(any_node());
}

static void impersonate_node(void) {
    struct process *node = any_node();
    if (below(2) != 0)
        return;
    COUNT(node_with_gateway_certificate);
    world_issue(node, "impostor", IDENTITY_ROLE_GATEWAY);
    world_start(node);
}

static void (*const faults[])(void) = {isolate,        leap,    burst,        restart,
                                       migrate,        migrate, change_queue, change_address,
                                       change_session, renew,   revoke,       impersonate_node};
#define FAULT_COUNT (sizeof faults / sizeof faults[0])

void faults_step(void) {
    uint32_t fault = below(FAULT_COUNT);
    if (state.enabled >> fault & 1)
        faults[fault]();
}

void faults_open(uint64_t seed) {
    static const uint32_t rates[] = {0, 10000, 100000, 300000};
    static const uint64_t delays_us[] = {MS, 30 * MS, 500 * MS, 3 * SECONDS};
    memset(&state, 0, sizeof state);
    sim_random_seed(&state.random, seed, 2);
    state.active = true;
    state.enabled = below(1u << FAULT_COUNT);
    state.loss = rates[below(4)];
    state.duplication = rates[below(4)];
    state.delay = rates[below(4)];
    state.engine_loss = rates[below(3)];
    state.engine_delay = rates[below(4)];
    state.delay_mean_us = delays_us[below(4)];
    state.burst_done = below(4) != 0;
    state.target_mode = world.config.mode;
}

void faults_stop(void) {
    TRACE("faults stop");
    state.active = false;
    for (uint32_t p = 0; p < world.process_count; p++)
        if (!world.processes[p].up || !has_usable_certificate(&world.processes[p]))
            start(&world.processes[p]);
}
