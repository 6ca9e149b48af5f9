/* read_table: the reads that one ingress has received and not finished (protocol.md §8).
 *
 *   read_table_open --> with execution --short response, refusal or cancelled--> read_table_close
 *                              '--read_table_keep, read_table_offer--> kept --cancelled--> closed
 *
 * The table reports its reads to their gateways with READ_PENDING, and keeps each large response until
 * the gateway has pulled it. A read is cancelled by its gateway, or when that has not confirmed it for
 * READ_TABLE_EXPIRY_US.
 *
 * Limits: READ_TABLE_READS reads. Kept responses exceed READ_TABLE_KEPT_BYTES by at most one response.
 * Purity: the caller passes the time. Only kept responses are allocated after read_table_init.
 * Threads: the ingress's, except where noted. */
#ifndef MAROON_STAGE_READ_TABLE_H
#define MAROON_STAGE_READ_TABLE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <sys/queue.h>

#include "proto/wire.h"

#define READ_TABLE_READS 4096
#define READ_TABLE_KEPT_BYTES (UINT64_C(16) << 20)
#define READ_TABLE_EXPIRY_US 1000000

struct read {
    /* Constant while the read is open. */
    uint32_t gateway;
    uint16_t length_bytes;
    uint16_t prefix_bytes; /* of `bytes`: the caller of a READ_AS, which was checked; else 0 */
    bool tracked;          /* WIRE_READ_TRACKED */
    bool pulls;            /* WIRE_READ_PULLS, if the level allows it */
    struct wire_read head;
    /* The table's. Execution only reads `cancelled`. */
    _Atomic bool cancelled;
    bool is_open, is_kept;
    uint64_t confirmed_us;
    TAILQ_ENTRY(read) link;
    /* Execution's, until it returns the read. */
    uint64_t until_ns; /* it may wait for its epoch until then */
    struct read *next_held;
    struct wire_read_result result;
    uint8_t *response; /* NULL unless read_table_keep succeeded */
    uint8_t bytes[WIRE_READ_MAX_BYTES];
};

/* Sends one frame to a gateway: payload, then tail. May lose it. */
typedef void (*read_table_send)(void *context, uint32_t gateway, enum wire_kind kind, uint8_t flags,
                                const void *payload, uint32_t payload_bytes, const void *tail,
                                uint32_t tail_bytes);

struct read_table {
    read_table_send send;
    void *context;
    struct read *slots;
    uint32_t used_count; /* slots from here on were never touched */
    TAILQ_HEAD(, read) open, free;
    uint64_t report_at_us;
    _Atomic uint64_t kept_bytes;
};

/* The table must not move afterwards. Returns 0 or MRN_ERR_NO_MEMORY. */
int read_table_init(struct read_table *table, read_table_send send, void *context);
void read_table_free(struct read_table *table); /* also of a zeroed table */

/* Takes a valid READ or READ_AS. Returns NULL if the table is full. */
struct read *read_table_open(struct read_table *table, uint64_t now_us, uint32_t gateway,
                             const struct wire_frame *frame);
void read_table_close(struct read_table *table, struct read *read);

/* Execution: whether a read may start. Its response could be large. */
static inline bool read_table_has_room(const struct read_table *table) {
    return atomic_load_explicit(&table->kept_bytes, memory_order_relaxed) < READ_TABLE_KEPT_BYTES;
}

/* Execution: copies a large response. Returns false if there is no memory. */
bool read_table_keep(struct read_table *table, struct read *read,
                     const struct wire_read_result *result, const uint8_t *bytes);
/* Execution has returned the read without answering it: it has a kept response, or was cancelled. */
void read_table_offer(struct read_table *table, struct read *read);

/* Takes a valid READ_PULL. One for a read that has ended is ignored. */
void read_table_pull(struct read_table *table, uint64_t now_us, uint32_t gateway,
                     const struct wire_frame *frame);

/* While the table has reads, check this at least every millisecond, and then call read_table_report. */
static inline bool read_table_is_due(const struct read_table *table, uint64_t now_us) {
    return !TAILQ_EMPTY(&table->open) && now_us >= table->report_at_us;
}

/* Reports reads, and expires them. Unless the node `executes`, only kept responses are reported, so
 * that gateways take the other reads elsewhere. */
void read_table_report(struct read_table *table, uint64_t now_us, bool executes);

#endif
