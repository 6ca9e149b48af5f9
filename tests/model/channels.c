/* Exhaustive search of the handshake and of rekeying between two real session tables.
 *
 * A run without faults is deterministic. Each handshake packet, HELLO, first data packet of a key and
 * message of the TLS engine is a point at which a fault can occur. The search runs every combination
 * of up to FAULTS faults, including those at points that only exist after an earlier fault. Each run
 * has the checks of tests/sim/channels/check.c, and must end with data flowing on new keys, or in
 * plaintext after a rollback.
 *
 * usage: channels FAULTS [SCENARIO]            searches
 *        channels --replay SCENARIO POINT:FAULT...  prints the trace of one run */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/sim/channels/world.h"

#define FAULTS_MAX 4
#define POINTS_MAX 256
#define LATENCY_US 100
#define SOON_US (15 * MS)                         /* after the first retry */
#define LATE_US (HANDSHAKE_TIMEOUT_US + 100 * MS) /* after the handshake is given up */

/* The first three also apply to messages of the engine. */
enum fault {
    LOSE,
    DELAY_SOON,
    DELAY_LATE,
    DUPLICATE_SOON,
    DUPLICATE_LATE,
    INVITE_CLIENT,
    RESTART_CLIENT,
    RESTART_SERVER,
    FAULT_COUNT,
    NO_FAULT
};

static const struct scenario {
    const char *name;
    bool gateway;
    int renewing;  /* the process that starts a rekeying; -1: this is the first handshake */
    bool rollback; /* both are permissive, and a process that restarts has security off */
} scenarios[] = {{"nodes-first", false, -1, false},        {"nodes-rekey-client", false, 0, false},
                 {"nodes-rekey-server", false, 1, false},  {"nodes-rollback", false, -1, true},
                 {"gateway-first", true, -1, false},       {"gateway-rekey-client", true, 1, false},
                 {"gateway-rekey-server", true, 0, false}, {"gateway-rollback", true, -1, true}};
#define SCENARIO_COUNT (sizeof scenarios / sizeof scenarios[0])

struct plan {
    uint32_t count;
    uint32_t points[FAULTS_MAX]; /* rising */
    enum fault faults[FAULTS_MAX];
};

struct points {
    uint32_t count;
    bool of_engine[POINTS_MAX];
};

static struct {
    const struct scenario *scenario;
    const struct plan *plan;
    struct points *points; /* NULL: no fault occurs at this time */
    const struct keys *data_keys[2];
    uint64_t drained_us; /* when the last delayed message arrives */
    bool rolled_back;
} run;

static uint64_t runs;

static struct process *side(bool client) {
    return &world.processes[client == run.scenario->gateway];
}

static enum fault next_point(bool of_engine) {
    if (!run.points)
        return NO_FAULT;
    if (run.points->count == POINTS_MAX)
        world_fail("stuck", "no result after %d messages", POINTS_MAX);
    uint32_t point = run.points->count++;
    run.points->of_engine[point] = of_engine;
    for (uint32_t i = 0; i < run.plan->count; i++)
        if (run.plan->points[i] == point) {
            TRACE("fault %u at point %u", run.plan->faults[i], point);
            return run.plan->faults[i];
        }
    return NO_FAULT;
}

static uint64_t delay_of(enum fault fault) {
    uint64_t delay_us = fault == DELAY_SOON || fault == DUPLICATE_SOON   ? SOON_US
                        : fault == DELAY_LATE || fault == DUPLICATE_LATE ? LATE_US
                                                                         : LATENCY_US;
    if (run.drained_us < world.now_us + delay_us)
        run.drained_us = world.now_us + delay_us;
    return delay_us;
}

static void invite_client(void) {
    uint8_t stage = side(false)->endpoints[0].stage;
    struct packet packet = {.source = world_address(side(false), stage),
                            .destination = world_address(side(true), stage)};
    forge_step(&packet, stage, &(struct wire_handshake){.step = WIRE_STEP_INVITE, .pieces = 1},
               NULL, 0);
    world_deliver(&packet, 0);
}

static void transmit(const struct packet *packet) {
    const struct sent *sent = &world.sent[packet->sent];
    const struct keys **data_keys = &run.data_keys[sent->process->number];
    enum fault fault = !sent->data || sent->keys != *data_keys ? next_point(false) : NO_FAULT;
    if (sent->data)
        *data_keys = sent->keys;
    if (fault == DUPLICATE_SOON || fault == DUPLICATE_LATE)
        world_deliver(packet, LATENCY_US);
    if (fault == INVITE_CLIENT)
        invite_client();
    if (fault == RESTART_CLIENT || fault == RESTART_SERVER) {
        world.lossless_from_us = 0;
        run.rolled_back = run.scenario->rollback;
        world_restart_soon(side(fault == RESTART_CLIENT),
                           run.rolled_back ? SECURITY_OFF : SECURITY_REQUIRED);
    }
    if (fault != LOSE)
        world_deliver(packet, delay_of(fault));
}

static uint64_t engine_delay(void) {
    enum fault fault = next_point(true);
    return fault == LOSE ? WORLD_LOST : delay_of(fault);
}

static void await_new_keys(uint64_t since_us) {
    for (uint32_t p = 0; p < 2; p++)
        while (!run.rolled_back && (!run.data_keys[p] || run.data_keys[p]->done_us < since_us)) {
            if (world.now_us - since_us > run.plan->count * LATE_US + WORLD_RECOVERY_US)
                world_fail("stuck", "process %u does not send data with a new key", p);
            world_run(world.config.tick_us);
        }
}

static void execute(const struct scenario *scenario, const struct plan *plan,
                    struct points *ret_points) {
    int length = snprintf(world.label, sizeof world.label, "--replay %s", scenario->name);
    for (uint32_t i = 0; i < plan->count; i++)
        length += snprintf(world.label + length, sizeof world.label - (size_t)length, " %u:%u",
                           plan->points[i], plan->faults[i]);
    memset(&run, 0, sizeof run);
    run.scenario = scenario;
    run.plan = plan;
    runs++;
    world_open(&(struct world_config){
        .nodes = scenario->gateway ? 1 : 2,
        .gateways = scenario->gateway ? 1 : 0,
        .queues = 1,
        .capacity = 2,
        .stages = 1u << (scenario->gateway ? WIRE_STAGE_INGRESS : WIRE_STAGE_GOSSIP),
        .mode = scenario->rollback ? SECURITY_PERMISSIVE : SECURITY_REQUIRED,
        .suite = PACKET_AES_256_GCM,
        .flight_max_bytes = STUB_TLS_FLIGHT_MIN_BYTES,
        .tick_us = 10 * MS,
        .data_us = 400 * MS,
        .latency_us = LATENCY_US,
        .transmit = transmit,
        .engine_delay = engine_delay});
    if (scenario->renewing >= 0) {
        world_await_data();
        world.lossless_from_us = world.now_us; /* a rekeying loses no data, however it goes */
        world_renew(&world.processes[scenario->renewing]);
    }
    ret_points->count = 0;
    run.points = ret_points;
    await_new_keys(world.now_us);
    run.points = NULL;
    if (run.drained_us > world.now_us)
        world_run(run.drained_us - world.now_us);
    world_await_data();
    world_close();
}

static void search(const struct scenario *scenario, const struct plan *plan, uint32_t faults_max) {
    struct points points;
    execute(scenario, plan, &points);
    if (plan->count == faults_max)
        return;
    uint32_t packet_faults = FAULT_COUNT;
    for (uint32_t i = 0; i < plan->count; i++)
        if (plan->faults[i] >= RESTART_CLIENT)
            packet_faults = RESTART_CLIENT; /* at most one restart */
    struct plan longer = *plan;
    longer.count++;
    for (uint32_t point = plan->count ? plan->points[plan->count - 1] + 1 : 0; point < points.count;
         point++)
        for (uint32_t fault = 0; fault < (points.of_engine[point] ? DUPLICATE_SOON : packet_faults);
             fault++) {
            longer.points[plan->count] = point;
            longer.faults[plan->count] = (enum fault)fault;
            search(scenario, &longer, faults_max);
        }
}

static int usage(void) {
    fprintf(stderr,
            "usage: channels FAULTS [SCENARIO]    FAULTS: 0 to %d\n"
            "       channels --replay SCENARIO POINT:FAULT...\nscenarios:",
            FAULTS_MAX);
    for (size_t i = 0; i < SCENARIO_COUNT; i++)
        fprintf(stderr, " %s", scenarios[i].name);
    fputc('\n', stderr);
    return 2;
}

static int replay(const struct scenario *scenario, int count, char **faults) {
    struct plan plan = {0};
    struct points points;
    for (; (int)plan.count < count; plan.count++) {
        char *colon;
        unsigned long point = strtoul(faults[plan.count], &colon, 10);
        unsigned long fault = *colon == ':' ? strtoul(colon + 1, NULL, 10) : FAULT_COUNT;
        if (plan.count == FAULTS_MAX || fault >= FAULT_COUNT)
            return usage();
        plan.points[plan.count] = (uint32_t)point;
        plan.faults[plan.count] = (enum fault)fault;
    }
    world.trace = true;
    execute(scenario, &plan, &points);
    return 0;
}

int main(int argc, char **argv) {
    const struct scenario *only = NULL;
    for (size_t i = 0; argc > 2 && i < SCENARIO_COUNT; i++)
        if (strcmp(argv[2], scenarios[i].name) == 0)
            only = &scenarios[i];
    if (only && strcmp(argv[1], "--replay") == 0)
        return replay(only, argc - 3, argv + 3);
    char *end = NULL;
    unsigned long faults_max = argc > 1 ? strtoul(argv[1], &end, 10) : 0;
    if (!end || *end || faults_max > FAULTS_MAX || argc != (only ? 3 : 2))
        return usage();
    for (size_t i = 0; i < SCENARIO_COUNT; i++) {
        if (only && only != &scenarios[i])
            continue;
        runs = 0;
        search(&scenarios[i], &(struct plan){0}, (uint32_t)faults_max);
        printf("PASS %s: %" PRIu64 " runs with up to %lu faults\n", scenarios[i].name, runs,
               faults_max);
    }
    return 0;
}
