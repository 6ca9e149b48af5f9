/* clock: a leader's logical time, and the samples of the wall clocks that correct it (protocol.md §4).
 * Part of internal.h, with the purity and threading of replica.h. No errors. */
#ifndef MAROON_REPLICA_CLOCK_H
#define MAROON_REPLICA_CLOCK_H

#include "dataplane/replica/replica.h"

struct clock {
    uint64_t time_us, read_ns; /* and when it was read */
    uint64_t lag_us;           /* the part of its lag that it may make up by a jump */
    uint64_t unslewed_us;      /* elapsed, and too little to slew by a microsecond */
    /* 0 once a majority of the clocks has ruled out a lag since the last failover or stall. Until then,
     * the end of the wait for a clock that breaks a tie. */
    uint64_t unsettled_ns;
};

/* wrong_ns, logical_wrong_ns and lags_ns: when that condition will have lasted; 0: it does not hold. */
struct walls {
    struct {
        uint64_t offset_us, until_ns; /* from now_ns; when the sample expires */
        uint64_t wrong_ns;
    } each[WIRE_NODES_MAX];
    bool known; /* a majority of the voters' clocks is at or above low, and one at or below high */
    uint64_t low_offset_us, high_offset_us;
    uint64_t lags_ns, logical_wrong_ns, poll_ns;
    struct time_facts facts;
};

void replica_clock_promise(struct replica *r, uint8_t peer, const struct wire_promise *promise);
void replica_clock_pong(struct replica *r, uint8_t peer, const struct wire_pong *pong);
void replica_clock_tick(struct replica *r); /* with each round of PINGs */

/* The rest is for a leader. */

void replica_clock_start(struct replica *r);          /* the log is adopted */
uint64_t replica_clock_read(struct replica *r);       /* the next epoch's time */
uint64_t replica_clock_look(const struct replica *r); /* the same, without advancing the clock */
/* replica_clock_read for an admin command of this kind, which may set the clock. */
uint64_t replica_clock_command(struct replica *r, uint16_t kind);
/* A time that a majority of the wall clocks has reached, or else our own. */
uint64_t replica_clock_wall_us(const struct replica *r);
/* Whether the next epoch's time will jump, once all epochs before it are executed. */
bool replica_clock_waits(const struct replica *r);
/* Whether transactions and timers must wait, because they might get a time from before an outage. */
bool replica_clock_holds_work(const struct replica *r);

#endif
