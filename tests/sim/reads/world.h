/* The simulator of slow reads and large responses (../README.md): the gateway's gateway_reads against
 * the nodes' read_table, with a model of execution. One thread, virtual time. */
#ifndef MAROON_SIM_READS_WORLD_H
#define MAROON_SIM_READS_WORLD_H

#include "dataplane/stages/read_table.h"
#include "tests/sim/sim_random.h"

#define MS UINT64_C(1000)
#define NODES 3
#define RESPONSE_MAX_BYTES (2 << 20)

enum tally {
#define TALLY(name) TALLY_##name,
#include "tests/sim/reads/tally.def"
#undef TALLY
    TALLY_COUNT
};

struct request {
    uint32_t id, duration_us, response_bytes;
};

struct node {
    struct read_table table;
    struct read *queue[READ_TABLE_READS]; /* a ring */
    uint32_t first, end;
    struct read *running;
    uint64_t epoch_seq, busy_until_us, down_until_us, stalled_until_us;
};

struct world {
    struct sim_random random;
    uint64_t now_us;
    struct node nodes[NODES];
    uint64_t tallies[TALLY_COUNT];
};
extern struct world world;

/* ---- main.c ---- */

__attribute__((noreturn, format(printf, 2, 3))) void fail(const char *check, const char *format,
                                                          ...);
void network_send(bool to_gateway, uint8_t node, enum wire_kind kind, uint8_t flags,
                  const void *payload, uint32_t payload_bytes, const void *tail,
                  uint32_t tail_bytes);
void check_start(const struct request *request); /* a node starts to run it */

/* ---- nodes.c ---- */

/* The first response_bytes of the response. They differ between reads and epochs. */
const uint8_t *response_of(const struct request *request, uint64_t epoch_seq);
void node_restart(struct node *node);
void node_receive(struct node *node, const struct wire_frame *frame);
void node_step(struct node *node);
/* Whether the node will answer this read, or keeps its response, and reports it meanwhile. */
bool node_has(const struct node *node, uint64_t nonce);

#endif
