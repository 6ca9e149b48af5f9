/* codes: the execute stage's report to the control plane on deployed modules ("codes"): which
 * exist, whether this node has compiled them, and the outcomes of admin commands.
 *
 * Threads: one writer, which never blocks: if a reader is active, it retries on its next pass.
 * Any thread may read, which takes microseconds.
 * Ownership: schemas are copied in and out. */
#ifndef MAROON_CODES_H
#define MAROON_CODES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/wire_orders.h"

#define CODES_MAX 64
#define CODES_OUTCOMES_MAX 16
#define CODES_TEXT_BYTES 512

enum codes_status {
    CODES_COMING, /* pieces are missing */
    CODES_STORED, /* complete, and never active */
    CODES_ACTIVE,
    CODES_REPLACED /* was active, and can be again */
};

struct codes_entry {
    struct wire_hash hash;
    char application[WIRE_APPLICATION_NAME_BYTES]; /* "" until the upload is complete */
    uint64_t version;                              /* 0: never active */
    uint64_t changed_us;                           /* logical time of its status */
    uint32_t length_bytes, received_bytes;
    uint32_t place; /* in the runtime's catalogue */
    uint32_t calls; /* unfinished durable calls that belong to it */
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
    struct codes_entry entries[CODES_MAX];
    struct codes_outcome outcomes[CODES_OUTCOMES_MAX];
    struct codes_usage usage;
};

struct codes;

struct codes *codes_create(void); /* NULL: no memory */
void codes_destroy(struct codes *codes);

/* For the writer. A new schema is copied, and kept while the page lists its module. If
 * codes_write returns false, retry on the next pass. */
struct codes_schema {
    const void *bytes;
    size_t length_bytes;
    const void *stored; /* of an active version: its application's stored schema; otherwise NULL */
    size_t stored_bytes;
};
bool codes_write(struct codes *codes, const struct codes_page *page,
                 const struct codes_schema *schemas);

void codes_read(struct codes *codes, struct codes_page *ret_page);

/* Returns NULL if the page does not list this code. */
const struct codes_entry *codes_find(const struct codes_page *page, const struct wire_hash *code);

/* The page, and from the same moment some of the schemas, by position on the page. */
struct codes_copy {
    struct codes_page page;
    struct codes_schema schemas[CODES_MAX]; /* NULL bytes: not copied, or no memory */
};
/* Copies those of the application that `code` belongs to, and of every active version. */
void codes_copy_open(struct codes *codes, const struct wire_hash *code,
                     struct codes_copy *ret_copy);
void codes_copy_close(struct codes_copy *copy);

#endif
