/* The channel simulator: runs seeds until a check fails. See ../README.md. */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "tests/sim/channels/faults.h"
#include "tests/sim/command_line.h"

#define STEP_US (20 * MS)
#define LONGEST_DELAY_US (12 * SECONDS) /* of a packet in faults.c */

static uint64_t seeds_run, slowest_recovery_us;

static struct world_config draw_config(struct sim_random *random, uint64_t seed) {
    static const enum security_mode modes[] = {SECURITY_REQUIRED, SECURITY_REQUIRED,
                                               SECURITY_PERMISSIVE, SECURITY_OFF};
    struct world_config config = {.seed = seed,
                                  .stages = (1u << WIRE_STAGE_COUNT) - 1,
                                  .probes = true,
                                  .transmit = faults_transmit,
                                  .engine_delay = faults_engine_delay};
    config.nodes = sim_random_u32(random, 2, seed % 8 ? 3 : WORLD_NODES_MAX);
    config.gateways = sim_random_u32(random, 1, WORLD_GATEWAYS_MAX);
    config.queues = sim_random_u32(random, 1, WORLD_QUEUES_MAX);
    config.capacity = sim_random_u32(random, 2 * config.gateways, WORLD_CAPACITY_MAX);
    config.mode = modes[sim_random_below(random, 4)];
    config.suite = (uint8_t)sim_random_u32(random, PACKET_AES_256_GCM, PACKET_CHACHA20_POLY1305);
    config.flight_max_bytes = WIRE_HANDSHAKE_PIECE_BYTES * sim_random_u32(random, 1, 4);
    config.shared_gateway_name = sim_random_below(random, 4) == 0;
    config.tick_us = sim_random_between(random, 10 * MS, 50 * MS);
    config.data_us = sim_random_between(random, 100 * MS, 400 * MS);
    config.latency_us = sim_random_below(random, 4) ? 100 : sim_random_between(random, MS, 40 * MS);
    uint64_t silent = sim_random_below(random, 3);
    config.client_silent[WIRE_STAGE_FETCH] = silent == 1;
    config.server_silent[WIRE_STAGE_FETCH] = silent == 2;
    if (sim_random_below(random, 4) != 0)
        config.rekey_us = sim_random_between(random, SECONDS, 8 * SECONDS);
    if (sim_random_below(random, 4) == 0)
        config.rekey_bytes = sim_random_between(random, 4000, 40000);
    if (sim_random_below(random, 4) == 0) {
        config.key_limit_us = 4 * config.rekey_us;
        config.key_limit_bytes = 4 * config.rekey_bytes;
    }
    return config;
}

static void await_recovery(void) {
    uint64_t recovery_us = world_await_data();
    if (recovery_us > slowest_recovery_us)
        slowest_recovery_us = recovery_us;
}

static bool all_secured(void) {
    for (uint32_t p = 0; p < world.process_count; p++)
        if (world.processes[p].mode == SECURITY_OFF)
            return false;
    return true;
}

/* On a reliable network, an attacker without keys must not cause the loss of one data packet. */
static void besiege(struct sim_random *random) {
    world_run(LONGEST_DELAY_US);
    await_recovery();
    TRACE("the siege begins");
    world.lossless_from_us = world.now_us;
    attacker_set(ATTACKER_OUTSIDER);
    for (uint64_t steps = sim_random_between(random, 100, 600); steps > 0; steps--) {
        attacker_step();
        world_run(STEP_US);
    }
    attacker_set(ATTACKER_ABSENT);
    world.lossless_from_us = 0;
    TRACE("the siege ends");
    world_start(&world.processes[sim_random_below(random, world.process_count)]);
    await_recovery();
}

static void run_seed(uint64_t seed) {
    struct sim_random random;
    sim_random_seed(&random, seed, 1);
    struct world_config config = draw_config(&random, seed);
    snprintf(world.label, sizeof world.label, "seed %" PRIu64, seed);
    seeds_run++;
    world_open(&config);
    faults_open(seed);
    attacker_open(seed);
    enum attacker_power power =
        (enum attacker_power)sim_random_below(&random, ATTACKER_INSIDER + 1);
    attacker_set(power);
    uint64_t steps_per_fault = sim_random_between(&random, 2, 30);
    for (uint64_t steps = sim_random_between(&random, 50, 1000); steps > 0; steps--) {
        if (sim_random_below(&random, steps_per_fault) == 0)
            faults_step();
        attacker_step();
        world_run(STEP_US);
    }
    attacker_set(ATTACKER_ABSENT);
    faults_stop();
    if (power == ATTACKER_INSIDER && !all_secured()) {
        /* Without a channel, nothing corrects a gateway that a forged HELLO has misled. */
        world_run(3 * config.latency_us);
        for (uint32_t p = config.nodes; p < world.process_count; p++)
            world_start(&world.processes[p]);
    }
    await_recovery();
    /* An attacker can prevent rekeying, so a short key limit would end the channel. */
    if (all_secured() && !config.key_limit_us && !config.key_limit_bytes)
        besiege(&random);
    world_close();
}

/* Both a failed check and an assertion of the table end here. */
static void on_abort(int signal_number) {
    (void)signal_number;
    /* NOLINTBEGIN(bugprone-signal-handler): abort is called synchronously, outside stdio */
    if (world.label[0])
        printf("FAILED %s at 0 ms: assert\n    see the message above\n", world.label);
    printf("%" PRIu64 " seeds, 1 failed; repeat it with --seed %" PRIu64 " --trace\n", seeds_run,
           world.config.seed);
    fflush(stdout);
    /* NOLINTEND(bugprone-signal-handler) */
    _exit(1);
}

static int report(const struct command_line *options) {
    static const char *const names[] = {
#define TALLY(name) #name,
#include "tests/sim/channels/tally.def"
#undef TALLY
    };
    int status = command_line_report(options, names, world.tallies, TALLY_COUNT);
    printf("%" PRIu64 " seeds, 0 failed; %" PRIu64 " handshakes, %" PRIu64
           " nonces; slowest recovery %.1f s\n",
           seeds_run, world.tallies[TALLY_handshake_done] / 2, world.tallies[TALLY_nonce_checked],
           (double)slowest_recovery_us / 1e6);
    return status;
}

int main(int argc, char **argv) {
    const struct command_line options = command_line_parse(argc, argv, "--trace");
    world.trace = options.has_own_flag;
    signal(SIGABRT, on_abort);
    for (uint64_t i = 0; i < options.seeds; i++)
        run_seed(options.first_seed + i);
    return report(&options);
}
