/* learn_take: what a node that catches up takes of a peer's journal, record by record
 * (proto/wire_record.h): each committed epoch, then its bodies, as fast as the log and the bodies'
 * space have room.
 *
 * Pure but for its callers' functions, so that the simulator takes log ranges by the same code.
 * Threads: the replica's.
 * Ownership: nothing is kept. */
#ifndef MAROON_LEARN_TAKE_H
#define MAROON_LEARN_TAKE_H

#include "dataplane/replica/replica.h"
#include "proto/wire_record.h"

struct learn_shell {
    void *context;
    const struct replica *replica;
    uint32_t log_epochs;
    uint8_t peer;                       /* whose journal it is */
    const struct wire_salvage *salvage; /* NULL: the records are committed and complete */
    void (*step)(void *context, struct replica_event *event);
    /* Puts a body into a slot; false when there is none. */
    bool (*store)(void *context, uint64_t id, const uint8_t *bytes, uint32_t length_bytes,
                  struct replica_event_body *ret_body);
    /* Room for so many bodies, and for others besides? */
    bool (*room)(void *context, uint32_t bodies);
};

/* 1: taken with all its bodies, or passed over; 0: no room now, again after a TICK; MISMATCH when
 * it does not continue what is committed here; NOT_FOUND when a salvaged record lacks a body that is
 * missing here too. */
int learn_take(const struct learn_shell *shell, const struct wire_record *record);

#endif
