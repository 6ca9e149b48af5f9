/* stored_rows: read-only access to the applications' tables as they are stored.
 *
 * A stored row has the fields of all versions since the last prune (schema/stored.h). Fields that the
 * active version lacks are hidden, and have names such as "note#4". Rows that have not moved to the
 * newest layout yet are converted when they are read. sql/row_json.h turns rows into JSON.
 *
 * Threads: as the runtime. All functions work between epochs, and from the result and step callbacks
 * within one, where they see the committed transactions and steps. Nothing here changes the state.
 * Ownership: a `struct stored_table`, and all that it points to, is valid until the runtime executes an
 * epoch with an admin command or a change of level, is restored, or is closed. */
#ifndef MAROON_RUNTIME_STORED_ROWS_H
#define MAROON_RUNTIME_STORED_ROWS_H

#include "runtime/runtime.h"
#include "schema/schema.h"

#define STORED_TABLES_MAX 144
#define STORED_ROW_WORDS ((SCHEMA_LONG_KEY_MAX_BYTES + MRN_TABLE_VALUE_MAX_BYTES) / 8 + 1)
#define STORED_INDEX_KEY_WORDS (SCHEMA_LONG_INDEX_KEY_MAX_BYTES / 8)

struct row_table;
struct table;

struct stored_table {
    const struct runtime *runtime;
    const char *application; /* "shop" */
    const char *name;        /* "Order" */
    /* The same on all nodes, and through renames and new layouts. No other table ever has it. */
    uint32_t lasting_id;
    uint64_t version; /* the active one; 0: the application is built in or from the configuration */
    bool hidden;      /* only earlier versions have this table */
    uint32_t key_bytes, row_bytes; /* a row starts with its key */
    /* All four are NULL for a table without a schema, and `active` is NULL for a hidden one. */
    const struct schema *stored_schema, *active_schema;
    const struct schema_table *stored, *active;
    const struct row_table *rows; /* private */
    const struct table *entries;  /* private */
    const struct table *changes;  /* the same for all tables of an application with a schema */
};

/* Lists the tables of all applications except the system's own: first those of the configuration, then
 * the deployed ones, each in the order of its stored schema. Returns their number. O(tables). */
uint32_t stored_tables(const struct runtime *runtime,
                       struct stored_table ret_tables[STORED_TABLES_MAX]);

/* For a table with a schema: the one-row table in which its application counts changes. */
struct stored_table stored_change_counter(const struct stored_table *table);

/* The active version's field for a field of a stored message, or NULL if that is hidden. `active` may
 * be NULL. */
const struct schema_field *stored_active_field(const struct schema_message *active,
                                               const struct schema_field *stored);

uint64_t stored_row_count(const struct stored_table *table);

struct stored_usage {
    uint64_t rows;
    uint32_t bytes_per_row; /* in the newest layout, with its hash bucket */
    uint64_t table_bytes;   /* allocated in the state, without blobs */
    uint64_t index_bytes;   /* outside the state */
};
/* O(indexes). */
struct stored_usage stored_usage(const struct stored_table *table);
/* What the table's blobs count against state-bytes. O(rows) if it has fields without a bound. */
uint64_t stored_blob_bytes(const struct stored_table *table);

/* ---- rows ----
 *
 * These functions return a row in the stored layout, with slots (schema/slots.h). It lies either in the
 * state, at any alignment and until the next write, or in `buffer`. */

/* `key` has key_bytes in the stored layout, with zeros in all unused bytes. NULL: there is no such row. */
const void *stored_find(const struct stored_table *table, const void *key,
                        uint64_t buffer[STORED_ROW_WORDS]);

/* Row number `position`, which is below stored_row_count. The order is arbitrary, and changes with writes. */
const void *stored_at(const struct stored_table *table, uint64_t position,
                      uint64_t buffer[STORED_ROW_WORDS]);

/* Rows that follow each other in memory, for a fast scan. */
struct stored_run {
    const uint8_t *first;
    uint64_t count; /* at least 1 */
    uint32_t stride_bytes;
};
/* The row that stored_at returns, and as many of the next ones as lie behind it. */
struct stored_run stored_run_at(const struct stored_table *table, uint64_t position,
                                uint64_t buffer[STORED_ROW_WORDS]);

/* A range of an index of table->stored. The runtime must not execute anything while it is in use. */
struct stored_scan {
    const struct stored_table *table;
    uint32_t index;
    bool descending, started;
    uint64_t position[STORED_INDEX_KEY_WORDS], end[STORED_INDEX_KEY_WORDS];
};

/* A bound is the first `parts` parts of the index, taken from a struct in the stored layout. It is
 * inclusive. With 0 parts there is no bound. */
struct stored_bound {
    const void *row;
    uint32_t parts;
};

void stored_scan_begin(struct stored_scan *ret_scan, const struct stored_table *table,
                       uint32_t index, struct stored_bound low, struct stored_bound high,
                       bool descending);
/* NULL at the end of the range. */
const void *stored_scan_next(struct stored_scan *scan, uint64_t buffer[STORED_ROW_WORDS]);

/* ---- values without a bound, and protobuf ---- */

/* Grows as needed. Start with zeros, and free `memory` at the end. */
struct stored_buffer {
    uint8_t *memory;
    size_t capacity_bytes;
};

/* Returns the value of the slot at `slot`: in the row itself, or in `buffer`. NULL: no memory. */
const uint8_t *stored_slot_value(const struct stored_table *table, const void *slot,
                                 struct stored_buffer *buffer, size_t *ret_length_bytes);

/* Encodes a row as a message of type table->stored->message, with its blobs. The encoding is canonical,
 * and lies somewhere in `buffer`. A row of zeros behind a key gives the key alone. NULL: no memory. */
const uint8_t *stored_encode(const struct stored_table *table, const void *row,
                             struct stored_buffer *buffer, size_t *ret_length_bytes);

/* The same for a struct that has pointers in its spans. NULL also if a value is invalid. */
const uint8_t *stored_encode_struct(const struct schema_message *message, const void *value,
                                    struct stored_buffer *buffer, size_t *ret_length_bytes);

#endif
