/* sim_clients: what gateway/core promises to a connection of the client library.
 *
 * The checks of the order of submission and of the deadline apply to every seed that runs the core.
 * Client seeds add ranges of a few ids, and clients that close, keep ids, have transactions deferred,
 * lose their replies until the cluster is restored, or are not polled for longer than every timer. */
#ifndef MAROON_SIM_CLIENTS_H
#define MAROON_SIM_CLIENTS_H

#include "gateway/core/gateway_core.h"
#include "tests/sim/sim_random.h"

/* More than can be outstanding. Transactions that are further apart are checked as "linearizability". */
#define SIM_CLIENT_EXECUTED 128

struct sim;
struct sim_config;
struct sim_gateway;
struct sim_packet;
struct sim_transaction;

struct sim_clients_config {
    bool are_on;
    bool pause_long;        /* and the core has its default stuck_after_us */
    bool tick_at_deadline;  /* and never before */
    bool are_deferred;      /* the nodes sometimes have no room for a result */
    uint32_t range_offsets; /* of gateway_core_config */
};

struct sim_client {
    uint64_t submissions;
    uint64_t effects;                /* calls of the core's shell */
    uint64_t polled_ns, attended_ns; /* the latter counts a pause as one second */
    uint64_t closing_ns;             /* 0: it is open */
    uint64_t resumed_ns;             /* into a healthy cluster; 0: not, or all is answered since */
    uint64_t closed_ranges[2];       /* of the newest RANGE_CLOSE frames, plus 1 */
    uint32_t buffer_packets;         /* room in the socket during this pause */
    uint64_t restore_ns;             /* it receives nothing until that restore; 0: none is due */
    struct wire_sealed restore_seal; /* at the point to which it goes back */
    bool is_deaf;                    /* it receives nothing while it closes */
    bool is_paused, has_kept_id;
    struct sim_client_executed {
        uint64_t submission, order;
    } executed[SIM_CLIENT_EXECUTED];
    uint64_t executed_count;
};

void sim_clients_draw(struct sim_config *config, uint64_t seed);
uint64_t sim_clients_stuck_us(const struct sim *sim);

/* Returns false to leave the fault to the caller, which kills or briefly pauses the gateway. */
bool sim_client_fault(struct sim *sim, struct sim_gateway *gateway, struct sim_random *random);

/* Returns true if it has taken the packet, which is then lost or arrives again after the pause. */
bool sim_client_buffers(struct sim *sim, struct sim_gateway *gateway, struct sim_packet *packet);

bool sim_client_range_is_reserved(const struct sim *sim, const struct sim_gateway *gateway);

/* Call at the start of each poll. Returns true after a long pause. */
bool sim_client_resumes(struct sim *sim, struct sim_gateway *gateway);

/* Ticks the core. Ends the gateway's life once it has released its ranges. */
void sim_client_tick(struct sim *sim, struct sim_gateway *gateway);

void sim_client_sends(struct sim_gateway *gateway, enum wire_kind kind, const void *payload);
void sim_client_submitted(struct sim_gateway *gateway, struct sim_transaction *t);

/* Checks the end of a transaction. Returns true if the client forgets it without a result. */
bool sim_client_done(struct sim *sim, struct sim_gateway *gateway, const struct sim_transaction *t,
                     const struct gateway_core_done *done);

#endif
