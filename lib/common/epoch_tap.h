/* epoch_tap: passes executed epochs from the execute stage to the control plane while a reader follows
 * this node. Each is one record of proto/wire_record.h.
 *
 * Threads: one producer and one consumer; neither waits or makes a system call. If the ring is full, the
 * producer drops the epoch, and the consumer sees a gap in the epoch numbers.
 * Memory: the ring is not touched until the tap is first opened. */
#ifndef MAROON_EPOCH_TAP_H
#define MAROON_EPOCH_TAP_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define EPOCH_TAP_BYTES (UINT32_C(16) << 20) /* two of the largest epochs */

struct epoch_tap {
    /* The control plane sets these two. */
    _Atomic bool open;
    _Atomic uint64_t retain_after; /* readers need the journal above this epoch; UINT64_MAX: none */

    uint8_t *ring;
    uint64_t reserved;           /* the producer's: `head` after the reserved record */
    _Atomic uint64_t head, tail; /* bytes ever put in and taken out */
};

struct epoch_tap *epoch_tap_create(void);      /* NULL without memory */
void epoch_tap_destroy(struct epoch_tap *tap); /* accepts NULL */

/* The producer writes a record of this size to the result, and then commits it. NULL: no space. */
void *epoch_tap_reserve(struct epoch_tap *tap, uint32_t record_bytes);
void epoch_tap_commit(struct epoch_tap *tap);

/* The consumer's oldest record, or NULL. It is valid until epoch_tap_consume. */
const void *epoch_tap_peek(struct epoch_tap *tap, uint32_t *ret_record_bytes);
void epoch_tap_consume(struct epoch_tap *tap, uint32_t record_bytes);

#endif
