#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/sim/command_line.h"
#include "tests/sim/watches/world.h"

#define STEP_US (2 * MS)
#define WATCHES 40
#define ROUNDS 8
#define HOT_COUNTERS 8
#define FAR_COUNTER 100000

struct world world;
static struct watch watches[WATCHES];
static uint64_t seeds_run;

void fail(const char *check, const char *format, ...) {
    va_list arguments;
    printf("FAILED seed %" PRIu64 " at %" PRIu64 " ms: %s\n    ", world.seed, world.now_us / MS,
           check);
    va_start(arguments, format);
    vprintf(format, arguments);
    va_end(arguments);
    printf("\n%" PRIu64 " seeds, 1 failed; repeat it with --seed %" PRIu64 "\n", seeds_run,
           world.seed);
    fflush(stdout);
    _Exit(1);
}

void world_begin(uint64_t seed, uint8_t node_count) {
    world.seed = seed;
    world.now_us = world.frames_sent = 0;
    world.node_count = node_count;
    world.loss_ppm = 0;
    world.latency_us = MS;
    world.audits = false;
    sim_random_seed(&world.random, seed, 0);
    cluster_begin();
    gateway_begin();
}

void world_run(uint64_t duration_us) {
    for (uint64_t end_us = world.now_us + duration_us; world.now_us < end_us;) {
        world.now_us += STEP_US;
        cluster_step();
        gateway_step();
    }
}

/* ---- work ---- */

struct request random_read(void) {
    uint64_t kind = below(READ_KINDS + 4);
    if (kind >= READ_KINDS || (kind == READ_COUNTERS && below(4) != 0))
        kind = READ_SCAN;
    bool counter = kind == READ_COUNTER || kind == READ_LONG;
    return make_request(BOARD_SERVICE, "Read", kind, below(counter ? HOT_COUNTERS : UINT32_MAX));
}

static struct request random_write(void) {
    uint64_t kind = below(WRITE_ORDINARY_KINDS);
    bool counter = kind == WRITE_COUNTER || kind == WRITE_DELETE_COUNTER;
    return make_request(BOARD_SERVICE, "Write", kind, below(counter ? HOT_COUNTERS : UINT32_MAX));
}

/* Ordinary writes, then so many others that the list needs several packets or exceeds 64 KiB, or that
 * they overwrite the ring. */
static void write_in_bulk(void) {
    static const uint32_t COUNTS[] = {1, 1, 1, 9, 35};
    struct request requests[40];
    const uint32_t count = COUNTS[below(sizeof COUNTS / sizeof COUNTS[0])], ordinary = 5;
    const bool overflows = count * BOARD_BULK_ROWS > 65536;
    for (uint32_t i = 0; i < ordinary; i++)
        requests[i] = random_write();
    for (uint32_t i = 0; i < count; i++)
        requests[ordinary + i] =
            make_request(BOARD_SERVICE, "Write", overflows ? WRITE_REPEATEDLY : WRITE_BULK,
                         FAR_COUNTER + (uint64_t)i * BOARD_BULK_ROWS);
    cluster_write(requests, ordinary + count);
    world.tallies[TALLY_ring_overflow] += overflows;
}

static void use_a_watch(void) {
    struct watch *watch = &watches[below(WATCHES)];
    const uint64_t choice = below(8);
    if (watch->open && choice == 0) {
        watch->closes_in_callback = true;
    } else if (watch->open && choice == 1 && watch->epoch_seq >= watch->wanted_seq) {
        watch->wanted_seq = runtime_exec_seq(world.reference);
        gateway_watches_refresh(&world.watches, &watch->core, watch->wanted_seq);
    } else {
        watch_close(watch);
        watch_open(watch, random_read(), (uint32_t)below(4));
    }
}

/* ---- faults ---- */

static void harm_a_node(void) {
    const uint8_t index = (uint8_t)below(world.node_count);
    struct node *node = &world.nodes[index];
    const uint64_t choice = below(10), until_us = world.now_us + below(400 * MS);
    if (choice < 4) {
        node->stalled_until_us = until_us;
        world.tallies[TALLY_node_stalled]++;
    } else if (choice < 6) {
        node->down_until_us = until_us;
        world.tallies[TALLY_node_down]++;
    } else if (choice < 9) { /* it restarts */
        node->stalled_until_us = 0;
        runtime_stop_recording(node->runtime);
        gateway_reads_node_began(&world.reads, index);
        world.tallies[TALLY_recording_stopped]++;
    } else {
        cluster_restore(node);
        world.tallies[TALLY_node_restored]++;
    }
}

/* A short burst of work and faults, so that no later write hides a missed one. Then all watches must
 * become current. */
static void run_round(void) {
    static const uint32_t LOSSES_PPM[] = {0, 10000, 200000};
    world.loss_ppm = LOSSES_PPM[below(3)];
    for (uint64_t events = 1 + below(40); events > 0; events--) {
        const uint64_t choice = below(400);
        if (choice < 200) {
            const struct request requests[] = {random_write(), random_write()};
            cluster_write(requests, (uint32_t)below(3));
        } else if (choice < 350) {
            use_a_watch();
        } else if (choice < 395) {
            harm_a_node();
        } else if (choice < 398) {
            cluster_activate_other_version();
        } else {
            write_in_bulk();
        }
        world_run(below(4) * below(10 * MS));
    }
    world_run(2 * BOARD_SPAN_US + 10 * MS); /* faults, sleeps and lifetimes end */
    world.loss_ppm = 0;
    watches_settle(watches, WATCHES);
}

static void run_seed(uint64_t seed) {
    seeds_run++;
    world_begin(seed, (uint8_t)(1 + seed % NODES_MAX));
    world.latency_us = 1 + below(8 * MS);
    world.watches.interval_us = (10 + below(100)) * MS;
    world.watches.reads_per_s = below(2) ? 2000 : 100;
    audit_begin();
    for (uint32_t i = 0; i < WATCHES; i++)
        watch_open(&watches[i], random_read(), (uint32_t)below(4));
    for (uint32_t round = 0; round < ROUNDS; round++)
        run_round();
    for (uint32_t i = 0; i < WATCHES; i++)
        watch_close(&watches[i]);
    gateway_end();
    cluster_compare();
}

static int report(const struct command_line *options) {
    static const char *const NAMES[] = {
#define TALLY(name) #name,
#include "tests/sim/watches/tally.def"
#undef TALLY
    };
    int status = command_line_report(options, NAMES, world.tallies, TALLY_COUNT);
    printf("%" PRIu64 " seeds, 0 failed; %" PRIu64 " changed responses audited\n", seeds_run,
           world.tallies[TALLY_audited_change]);
    return status;
}

int main(int argc, char **argv) {
    const struct command_line options = command_line_parse(argc, argv, "--directed");
    for (uint64_t i = 0; i < options.seeds; i++)
        run_seed(options.first_seed + i);
    if (options.has_own_flag)
        run_directed();
    cluster_close();
    return report(&options);
}
