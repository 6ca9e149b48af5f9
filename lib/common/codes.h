/* codes: the execute stage's report to the control plane on deployed modules ("codes"): which
 * exist, whether this node has compiled them, and the outcomes of admin commands.
 *
 * Threads: one writer, which never blocks: if a reader is active, it retries on its next pass.
 * Any thread may read, between codes_lock and codes_unlock.
 * Ownership: schemas are copied in. A reader's pointers are valid until it unlocks. */
#ifndef MAROON_CODES_H
#define MAROON_CODES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/wire_orders.h"

#define CODES_OUTCOMES_MAX 16
#define CODES_TEXT_BYTES 512

enum codes_status {
    CODES_COMING, /* pieces are missing */
    CODES_STORED, /* complete, and never active */
    CODES_ACTIVE,
    CODES_REPLACED /* was active, and can be again */
};

struct codes_schema {  /* a pointer is NULL if there is no such schema, or no memory for it */
    const void *bytes; /* the module's descriptor set */
    size_t length_bytes;
    const void *stored; /* of an active version: its application's stored schema */
    size_t stored_bytes;
};

struct codes_entry {
    struct wire_hash hash;
    char application[WIRE_APPLICATION_NAME_BYTES]; /* "" until the upload is complete */
    uint64_t version;                              /* 0: never active */
    uint64_t changed_us;                           /* logical time of its status */
    uint64_t
        progress; /* changes while this node compiles or indexes it, or prunes its application */
    struct codes_schema schema;
    uint32_t length_bytes, received_bytes;
    uint32_t place;           /* in the runtime's catalogue */
    uint32_t calls;           /* unfinished durable calls that belong to it */
    uint32_t unstarted_calls; /* those of them that have certainly not started */
    enum codes_status status;
    bool child_calls;             /* its module can make child calls */
    bool ready;                   /* this node has its machine code and indexes */
    char error[CODES_TEXT_BYTES]; /* why it does not compile on this node, or "" */
};

struct codes_outcome {
    uint64_t nonce, seq;
    uint32_t code; /* enum mrn_code */
    char text[CODES_TEXT_BYTES];
};

#define CODES_TABLES_MAX 144

struct codes_table {
    uint32_t active; /* codes_entry.place of its application's active version */
    uint32_t place;  /* in the stored schema */
    uint64_t rows;
    uint64_t settled_bytes; /* once all rows have moved to the newest layout */
};

/* Filled by runtime_usage (runtime/deploy/usage.h). */
struct codes_usage {
    uint64_t exec_seq, level;
    uint64_t state_bytes, used_bytes; /* the setting, and how much of it is used or reserved */
    uint64_t settled_bytes;           /* the same once all rows have moved */
    uint64_t external_calls;          /* unfinished */
    uint32_t table_count;
    struct codes_table tables[CODES_TABLES_MAX];
};

struct codes_page {
    uint32_t count, outcome_count;
    struct codes_entry *entries;
    struct codes_outcome outcomes[CODES_OUTCOMES_MAX];
    struct codes_usage usage;
};

struct codes;

struct codes *codes_create(void); /* NULL: no memory */
void codes_destroy(struct codes *codes);

/* Locks the page and empties its entries, whose places will be below `slot_count`. Returns NULL if a
 * reader is active or memory is short: retry on the next pass. */
struct codes_page *codes_write_begin(struct codes *codes, uint32_t slot_count);
/* Adds an entry. A new schema is copied, and kept while the page lists its module. */
void codes_write_entry(struct codes *codes, const struct codes_entry *entry);
void codes_write_end(struct codes *codes);

/* The lock is not recursive. */
const struct codes_page *codes_lock(struct codes *codes);
void codes_unlock(struct codes *codes);

/* Returns NULL if the page does not list this code. */
const struct codes_entry *codes_find(const struct codes_page *page, const struct wire_hash *code);

#endif
