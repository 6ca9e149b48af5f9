/* The watch simulator: real runtimes, gateway_reads and gateway_watches, in virtual time. Consensus is
 * not simulated. Nodes execute one committed log, each at its own pace.
 *
 *   app.c        the application
 *   cluster.c    the log, a reference runtime that is always current, and the nodes
 *   gateway.c    the network, the gateway and its watches
 *   audit.c      compares read sets with the changes of each epoch
 *   directed.c   scenarios for rates, fairness, errors and handlers without a schema
 *   main.c       random seeds and their faults
 *
 * One thread. A failed check prints the seed and exits. */
#ifndef MAROON_SIM_WATCHES_WORLD_H
#define MAROON_SIM_WATCHES_WORLD_H

#include "gateway/core/gateway_watches.h"
#include "runtime/watch/watch.h"
#include "tests/sim/sim_random.h"
#include "tests/sim/watches/app.h"

#define NODES_MAX 3
#define MS UINT64_C(1000)
#define SECOND (1000 * MS)

enum tally {
#define TALLY(name) TALLY_##name,
#include "tests/sim/watches/tally.def"
#undef TALLY
    TALLY_COUNT
};

struct request {
    uint32_t service, method, length_bytes;
    uint8_t bytes[24];
};

struct node {
    struct runtime *runtime;
    uint64_t down_until_us, stalled_until_us;
};

struct watch {
    struct watched_read core; /* first */
    struct request request;
    struct mrn_gateway_caller caller;
    bool open, closes_in_callback;
    int error;
    uint64_t answer_count, epoch_seq, response_hash;
    uint64_t wanted_seq; /* it must get an answer of this epoch or later */
};

struct world {
    uint64_t seed, now_us;
    struct sim_random random;
    uint64_t tallies[TALLY_COUNT];
    struct runtime *reference;
    struct node nodes[NODES_MAX];
    uint8_t node_count;
    uint32_t loss_ppm; /* also of duplicates */
    uint64_t latency_us, frames_sent;
    bool audits;
    struct gateway_reads reads;
    struct gateway_watches watches;
};
extern struct world world;

/* ---- main.c ---- */
_Noreturn void fail(const char *check, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
static inline uint64_t below(uint64_t bound) {
    return sim_random_below(&world.random, bound);
}
struct request random_read(void);
/* Starts a run without faults. */
void world_begin(uint64_t seed, uint8_t node_count);
void world_run(uint64_t duration_us);

/* ---- cluster.c ---- */
/* Protobuf fields 1 and 2. */
struct request make_request(const char *service, const char *method, uint64_t first,
                            uint64_t second);
/* A runtime at the first level, with only the built-in applications. */
struct runtime *open_runtime(void);
void cluster_begin(void);
void cluster_close(void);
/* Commits one epoch. */
void cluster_write(const struct request *requests, uint32_t count);
void cluster_activate_other_version(void);
/* Commits an epoch if something is due, and lets the nodes execute. */
void cluster_step(void);
/* Replaces the node's state with a snapshot of the reference. */
void cluster_restore(struct node *node);
void cluster_receive(uint8_t node, const struct wire_frame *frame);
/* Nodes that are current must have equal states and read sets, whether or not they recorded. */
void cluster_compare(void);
/* The hash of the response of an ordinary read of the reference. */
uint64_t cluster_fresh_hash(const struct request *request, const struct mrn_gateway_caller *caller);

/* ---- gateway.c ---- */
uint64_t response_hash(uint32_t code, const uint8_t *bytes, uint32_t length_bytes);
void network_send(bool to_gateway, uint8_t node, enum wire_kind kind, uint8_t flags,
                  const void *payload, uint32_t payload_bytes, const void *tail,
                  uint32_t tail_bytes);
void gateway_begin(void);
void gateway_step(void);
/* Checks that, with all watches closed, the gateway holds no memory and sends nothing. */
void gateway_end(void);
/* `caller`: 0 is anonymous. */
void watch_open(struct watch *watch, struct request request, uint32_t caller);
void watch_close(struct watch *watch);
/* Runs until every open watch equals a fresh read. */
void watches_settle(const struct watch *watches, uint32_t count);

/* ---- audit.c ---- */
void audit_begin(void);
/* After each epoch of the reference. */
void audit_epoch(void);

/* ---- directed.c ---- */
void run_directed(void);

#endif
