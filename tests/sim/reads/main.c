/* The network, the gateway's clients, the faults and the checks. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/core/gateway_reads.h"
#include "tests/sim/command_line.h"
#include "tests/sim/reads/world.h"

#define STEP_US 500
#define CLIENTS 48
#define FAULTS_US (3000 * MS)
#define LATE_STEPS 400
#define FAILOVER_US (25 * MS)    /* the least timeout, and the network */
#define PULL_STALL_US (900 * MS) /* seven requests at the longest timeout */
#define CANCEL_US (10 * MS)      /* a report, and the reply to it */
#define LEADER 0

struct world world;

static struct client {
    struct gateway_read read;
    struct request request;
    bool reads;
    uint32_t sent_count;
    uint64_t covered_us;   /* it was sent, or its node had it or was answering */
    uint64_t cancelled_us; /* of `cancelled_id` */
    uint32_t cancelled_id;
    uint8_t *memory;
} clients[CLIENTS];

static struct gateway_reads reads;
static uint64_t seed, seeds_run;
static uint32_t next_id;
static struct {
    uint32_t loss_ppm;
    bool harms_nodes, gateway_gone;
} plan;

void fail(const char *check, const char *format, ...) {
    va_list arguments;
    printf("FAILED seed %" PRIu64 " at %" PRIu64 " ms: %s\n    ", seed, world.now_us / MS, check);
    va_start(arguments, format);
    vprintf(format, arguments);
    va_end(arguments);
    printf("\n%" PRIu64 " seeds, 1 failed; repeat it with --seed %" PRIu64 "\n", seeds_run, seed);
    fflush(stdout);
    _Exit(1);
}

static uint32_t below(uint64_t bound) {
    return (uint32_t)sim_random_below(&world.random, bound);
}

static bool is_faultless(void) {
    return !plan.loss_ppm && !plan.harms_nodes;
}

/* ---- the network ---- */

struct packet {
    STAILQ_ENTRY(packet) link;
    bool to_gateway;
    uint8_t node;
    struct wire_frame frame;
    uint8_t payload[];
};

static STAILQ_HEAD(packets, packet) wheel[LATE_STEPS]; /* by the step of their arrival */

static struct packets *packets_in(uint32_t steps) {
    return &wheel[(world.now_us / STEP_US + steps) % LATE_STEPS];
}

/* A READ is never late, and most reports get through, so that every repeat of a read can be judged. */
void network_send(bool to_gateway, uint8_t node, enum wire_kind kind, uint8_t flags,
                  const void *payload, uint32_t payload_bytes, const void *tail,
                  uint32_t tail_bytes) {
    const bool spared = kind == WIRE_READ_PENDING && world.now_us / (5 * MS) % 2;
    const bool harmed = !spared && sim_random_chance(&world.random, plan.loss_ppm);
    const bool late = harmed && kind != WIRE_READ && kind != WIRE_READ_PENDING && below(2);
    world.tallies[late ? TALLY_packet_late : TALLY_packet_lost] += harmed;
    if (plan.gateway_gone || (harmed && !late))
        return;
    struct packet *packet = malloc(sizeof *packet + payload_bytes + tail_bytes);
    if (!packet)
        fail("memory", "out of memory");
    *packet = (struct packet){
        .to_gateway = to_gateway,
        .node = node,
        .frame = {(uint8_t)kind, flags, (uint16_t)(payload_bytes + tail_bytes), packet->payload}};
    memcpy(packet->payload, payload, payload_bytes);
    if (tail_bytes)
        memcpy(packet->payload + payload_bytes, tail, tail_bytes);
    struct packets *packets = packets_in(late ? 1 + below(LATE_STEPS - 1) : 1);
    STAILQ_INSERT_TAIL(packets, packet, link);
}

static void deliver(void) {
    struct packets *packets = packets_in(0);
    for (struct packet *packet; (packet = STAILQ_FIRST(packets)) != NULL; free(packet)) {
        STAILQ_REMOVE_HEAD(packets, link);
        if (packet->to_gateway)
            (void)gateway_reads_frame(&reads, world.now_us, packet->node, LEADER, &packet->frame);
        else
            node_receive(&world.nodes[packet->node], &packet->frame);
    }
}

/* ---- clients ---- */

static bool some_node_has(const struct client *client) {
    for (uint32_t i = 0; i < NODES; i++)
        if (node_has(&world.nodes[i], client->read.own.nonce))
            return true;
    return false;
}

static void on_send(void *context, uint8_t node, enum wire_kind kind, uint8_t flags,
                    const void *payload, uint32_t payload_bytes, const void *tail,
                    uint32_t tail_bytes) {
    (void)context;
    if (kind == WIRE_READ && tail_bytes) {
        struct client *client = &clients[((const struct request *)tail)->id % CLIENTS];
        if (client->sent_count++ && !plan.gateway_gone) {
            world.tallies[TALLY_read_repeated]++;
            if (is_faultless() || (!plan.harms_nodes && some_node_has(client)))
                fail("repeated", "read %u was sent again, although it was not lost",
                     client->request.id);
        }
        client->covered_us = world.now_us;
    }
    network_send(false, node, kind, flags, payload, payload_bytes, tail, tail_bytes);
}

static void end_read(struct client *client) {
    free(client->memory);
    client->memory = NULL;
    client->reads = false;
}

static void on_done(void *context, struct gateway_read *read,
                    const struct gateway_reads_done *done) {
    struct client *client = read->user;
    const struct request *request = &client->request;
    (void)context;
    if (done->ordered && is_faultless() && !plan.gateway_gone)
        fail("ordered", "read %u became a transaction", request->id);
    if (!done->ordered &&
        (done->length_bytes != request->response_bytes ||
         memcmp(done->bytes, response_of(request, done->epoch_seq), done->length_bytes) != 0))
        fail("bytes", "read %u has a wrong response", request->id);
    world.tallies[TALLY_read_slow] += !done->ordered && done->latency_us > READ_TABLE_EXPIRY_US;
    world.tallies[TALLY_read_large] += done->length_bytes > WIRE_READ_PUSHED_BYTES;
    end_read(client);
}

static uint8_t *on_room(void *context, struct gateway_read *read, uint32_t length_bytes) {
    struct client *client = read->user;
    (void)context;
    free(client->memory);
    client->memory = malloc(length_bytes);
    if (reads.pull_count >= GATEWAY_READS_PULLS_MAX && length_bytes > WIRE_READ_PUSHED_BYTES)
        fail("memory", "the gateway pulls %u responses, and starts another", reads.pull_count);
    return client->memory;
}

static void begin_read(struct client *client, uint32_t method, uint32_t duration_us,
                       uint32_t response_bytes) {
    next_id += CLIENTS;
    client->request =
        (struct request){next_id + (uint32_t)(client - clients), duration_us, response_bytes};
    client->read = (struct gateway_read){.method = method,
                                         .length_bytes = sizeof client->request,
                                         .bytes = &client->request,
                                         .user = client};
    client->reads = true;
    client->sent_count = 0;
    gateway_reads_begin(&reads, world.now_us, LEADER, &client->read);
}

static void use_a_client(void) {
    struct client *client = &clients[below(CLIENTS)];
    const uint32_t kind = below(100);
    if (client->reads && kind == 0) {
        gateway_reads_cancel(&reads, &client->read);
        end_read(client);
        client->cancelled_us = world.now_us;
        client->cancelled_id = client->request.id;
        world.tallies[TALLY_read_cancelled]++;
    } else if (!client->reads) {
        uint32_t duration_us = below(300) == 0 ? below(1500 * MS) : below(20) ? 0 : below(100 * MS);
        uint32_t most_bytes = kind < 80 ? 2000 : kind < 90 ? 70000 : 300000;
        begin_read(client, most_bytes, duration_us, 1 + below(most_bytes));
    }
}

/* Of a method whose size the gateway does not know yet, so no window holds them back. */
static void begin_burst(void) {
    const uint32_t method = 1 + below(UINT32_MAX - 1);
    for (struct client *client = clients; client < clients + CLIENTS; client++)
        if (!client->reads)
            begin_read(client, method, 0, RESPONSE_MAX_BYTES - below(RESPONSE_MAX_BYTES / 2));
}

/* ---- checks ---- */

void check_start(const struct request *request) {
    const struct client *client = &clients[request->id % CLIENTS];
    if (is_faultless() && !plan.gateway_gone && request->id == client->cancelled_id &&
        world.now_us > client->cancelled_us + CANCEL_US)
        fail("cancelled", "a node starts read %u long after it was cancelled", request->id);
}

static void check_client(struct client *client) {
    const struct gateway_read *read = &client->read;
    const uint64_t heard_us = reads.nodes[read->own.node].heard_us;
    if (!client->reads || read->own.queued)
        return;
    if (some_node_has(client))
        client->covered_us = world.now_us;
    uint64_t since_us = heard_us > client->covered_us ? heard_us : client->covered_us;
    since_us = read->own.progress_us > since_us ? read->own.progress_us : since_us;
    if (reads.latency_us > 2 * MS || read->own.have_bytes) /* other timers apply */
        client->covered_us = world.now_us;
    else if (world.now_us - since_us > FAILOVER_US)
        fail("failover", "no node has read %u, and the gateway keeps waiting", client->request.id);
    if (read->own.phase == GATEWAY_READ_PULLED && !plan.harms_nodes &&
        world.now_us - read->own.progress_us > PULL_STALL_US)
        fail("pull", "the response of read %u has stopped arriving", client->request.id);
}

static void check_idle(void) {
    if (reads.count || reads.queued_count || reads.pull_count || reads.window_bytes)
        fail("idle", "the gateway has %u reads left", reads.count + reads.queued_count);
    for (uint32_t i = 0; i < NODES; i++) {
        const struct read_table *table = &world.nodes[i].table;
        if (!TAILQ_EMPTY(&table->open) || atomic_load(&table->kept_bytes))
            fail("idle", "node %u has reads or responses left", i);
    }
}

/* ---- a seed ---- */

static void step(void) {
    world.now_us += STEP_US;
    deliver();
    for (uint32_t i = 0; i < NODES; i++)
        node_step(&world.nodes[i]);
    gateway_reads_tick(&reads, world.now_us, LEADER);
    for (uint32_t i = 0; i < CLIENTS && !plan.gateway_gone; i++)
        check_client(&clients[i]);
}

static void run_for(uint64_t duration_us) {
    for (uint64_t end_us = world.now_us + duration_us; world.now_us < end_us;)
        step();
}

static void disturb_a_node(void) {
    struct node *node = &world.nodes[below(NODES)];
    const uint64_t until_us = world.now_us + below(300 * MS);
    const uint32_t choice = plan.harms_nodes ? below(3) : 0;
    if (choice == 0 && node->busy_until_us < until_us) { /* a long transaction */
        node->busy_until_us = until_us;
    } else if (choice == 1) {
        node_restart(node);
        node->down_until_us = until_us;
        world.tallies[TALLY_node_down]++;
    } else if (choice == 2) {
        node->stalled_until_us = until_us;
        world.tallies[TALLY_node_stalled]++;
    }
}

static void begin_seed(void) {
    static const struct gateway_reads_shell shell = {NULL, on_send, on_done, on_room};
    sim_random_seed(&world.random, seed, 0);
    world.now_us = 1000 * MS;
    next_id = 0;
    memset(clients, 0, sizeof clients);
    memset(&plan, 0, sizeof plan);
    for (uint32_t i = 0; i < LATE_STEPS; i++)
        STAILQ_INIT(&wheel[i]);
    for (uint32_t i = 0; i < NODES; i++) {
        world.nodes[i] = (struct node){0};
        node_restart(&world.nodes[i]);
    }
    gateway_reads_init(&reads, &shell, NODES);
    reads.wanted = true;
    run_for(10 * MS); /* the probes are answered */
    plan.loss_ppm = seed % 2 ? 10000 + below(90000) : 0;
    plan.harms_nodes = seed % 8 >= 4;
}

static void run_seed(void) {
    seeds_run++;
    begin_seed();
    if (below(4) == 0)
        begin_burst();
    for (const uint64_t end_us = world.now_us + FAULTS_US; world.now_us < end_us; step()) {
        if (below(2))
            use_a_client();
        if (below(500) == 0)
            disturb_a_node();
    }
    if (below(4) == 0) {
        begin_burst();
        run_for(5 * MS);
        plan.gateway_gone = true;
        world.tallies[TALLY_gateway_gone]++;
    }
    for (uint32_t i = 0; i < 60 && (reads.count || reads.queued_count); i++)
        run_for(500 * MS);
    reads.wanted = false;
    run_for(READ_TABLE_EXPIRY_US + 2000 * MS); /* the longest read ends */
    check_idle();
    for (uint32_t i = 0; i < NODES; i++)
        read_table_free(&world.nodes[i].table);
}

int main(int argc, char **argv) {
    static const char *const NAMES[] = {
#define TALLY(name) #name,
#include "tests/sim/reads/tally.def"
#undef TALLY
    };
    const struct command_line options = command_line_parse(argc, argv, "--verbose");
    for (seed = options.first_seed; seed < options.first_seed + options.seeds; seed++) {
        if (options.has_own_flag)
            printf("seed %" PRIu64 "\n", seed);
        run_seed();
    }
    int status = command_line_report(&options, NAMES, world.tallies, TALLY_COUNT);
    printf("%" PRIu64 " seeds, 0 failed; %" PRIu64 " large responses checked\n", seeds_run,
           world.tallies[TALLY_read_large]);
    return status;
}
