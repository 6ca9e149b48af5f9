/* rows: tables of applications with a schema. Rows lie in hashed tables of the state, like all
 * tables; their indexes in plain memory.
 *
 *   state:   table Order: key -> rest of the row ...      table changes: the number of the last change
 *   derived: a btree for each index, of the rows' index keys
 *
 * What a scan gives follows from the rows alone, so indexes are not hashed and not in snapshots.
 * They are built anew when the state is another one, and undone with the transaction by a list of
 * what it changed.
 *
 * An index has a number: that of its table, and its place among the table's indexes. Those that are
 * made for a staged version of an application (runtime/deploy/deployment.h) have numbers from
 * ROWS_STAGED on. Such an index may lack rows, and a unique one have keys with equal values: it knows
 * them.
 *
 * Threads: as the runtime. */
#ifndef MAROON_RUNTIME_ROWS_H
#define MAROON_RUNTIME_ROWS_H

#include "runtime/deployed.h"
#include "runtime/state/crew.h"
#include "runtime/tables/btree.h"
#include "runtime/tables/generations.h"
#include "runtime/tables/prefetch.h"
#include "runtime/tables/readahead.h"
#include "runtime/tables/row_blobs.h"
#include "schema/index_extended.h"

#define ROWS_TABLES_MAX 144
#define ROWS_STAGED (ROWS_TABLES_MAX * SCHEMA_INDEXES_MAX)
#define ROWS_INDEXES_MAX (2 * ROWS_STAGED)
/* From level 8 on, a call whose undo log has reached undo_bytes may still write this many rows. Fuel
 * stops a method of ABI 1 sooner, however large the stored rows are, but not ABI 2 or native code. */
#define ROWS_LATE_WRITES_MAX 2000
#define KEY_WORDS (SCHEMA_LONG_KEY_MAX_BYTES / sizeof(uint64_t))
#define ROW_WORDS (KEY_WORDS + MRN_TABLE_VALUE_MAX_BYTES / sizeof(uint64_t) + 1)

struct row_table {
    const struct schema_table *schema; /* as rows lie */
    const struct schema_table *code;   /* as the application's code has them; NULL: hidden */
    struct schema_conversion *to_code, *to_rows; /* NULL: that is the same */
    struct generations rows;
    uint32_t first_index;     /* number */
    struct row_table *staged; /* the same rows in the staged version, or NULL */
    uint32_t *index_places; /* of the code's indexes among the schema's; NULL: they are the same */
    uint32_t lasting;       /* the same number for all that becomes of the table */
};

struct row_application {
    const struct schema *schema;
    struct row_table *tables; /* as the schema numbers them; behind them those that are hidden */
    uint32_t table_count;     /* with those */
    struct table *changes;    /* of one entry: the last number given to a row */
    bool narrow;              /* runtime_rows_narrow */
    uint32_t code;            /* place in the catalogue + 1; 0: it is of the config */
    void *instance; /* the first argument of the functions of `machine`; NULL: not compiled yet */
    struct runtime_machine machine; /* runs its methods */
    struct schema *stored;          /* of an application of the config with ABI 2; otherwise NULL */
};

struct row_index {
    const struct schema_index *schema; /* NULL: there is none of this number */
    const struct row_table *table;
};

struct rows {
    struct state *state;
    struct row_application *applications; /* those of the config with a schema */
    uint32_t application_count;
    struct row_table *tables;  /* theirs */
    struct row_index *indexes; /* by number */
    struct btree *btrees;      /* by number; of key_words 0: not made yet */
    struct btree
        *doubles; /* of number ROWS_STAGED + i: keys whose values another has, or do not fit */
    const struct table *watches; /* rows for which calls wait (runtime/tasks/); NULL: none can */
    struct span dropped; /* what a btree had; it begins with that of the next one, or zeros */
    uint8_t *undo;       /* changes of btrees in this transaction */
    uint64_t undo_used_bytes, undo_room_bytes;
    uint64_t grown_tables;      /* runtime_table_bit of those with index entries added in it */
    struct scan_visits *visits; /* of its scans (runtime/exec/scan_visits.h), or NULL */
    struct prefetch prefetch;   /* of the scan under way */
    struct readahead readahead;
    struct row_blobs blobs;
    struct read_set *read_set;       /* of the current tracked read, or NULL (runtime/watch/) */
    struct change_ring *change_ring; /* NULL: changes are not recorded */
};

struct runtime;
struct runtime_config;
struct runtime_epoch;

/* After the tables were placed; before methods are looked for. NO_MEMORY. */
int runtime_rows_open(struct runtime *runtime);
void runtime_rows_close(struct rows *rows);

/* NULL: it has no schema. */
struct row_application *runtime_rows_application(const struct runtime *runtime,
                                                 const struct mrn_application *application);

/* Sets the machine and instance of an application that is not deployed, from its schema: either the
 * schema's engine (a .wasm file of the configuration, for example) or its native functions. Must be
 * repeated when `schema` changes. */
void runtime_rows_bind_schema(struct row_application *application);

/* What indexes come to take at most when rows take `state_bytes`. */
uint64_t runtime_rows_memory(const struct runtime_config *config);

/* Whether its code can meet a stored value that is too wide for it, or an index that is gone. */
bool runtime_rows_narrow(const struct row_application *application);

/* Opens the conversions between `schema` and `code`, if they are needed. False: no memory. */
bool runtime_row_table_convert(struct row_table *table);

/* Conversions, and which generations there are. */
void runtime_row_table_close(struct row_table *table);

/* ---- indexes.c ---- */

/* There is an index of this number, without a btree. */
void runtime_index_declare(struct rows *rows, uint32_t number, const struct schema_index *schema,
                           const struct row_table *table);
/* There is none any more. */
void runtime_index_drop(struct rows *rows, uint32_t number);
/* Nobody needs this btree, or there is none: its memory goes in steps. */
void runtime_index_forget(struct rows *rows, struct btree *btree);
/* One of them. False: none is left over. */
bool runtime_indexes_trim(struct rows *rows);

/* Room for what a transaction can change. Between transactions. NO_MEMORY. */
int runtime_indexes_fit(struct runtime *runtime);

/* Makes the btrees that are missing, by the crew (NULL: the caller). NO_MEMORY. */
int runtime_indexes_build(struct runtime *runtime, const struct runtime_crew *crew);

/* Whether both have the same keys. */
bool runtime_index_same(const struct schema_index *a, const struct schema_index *b);

/* NULL, or what is broken: every row is in each index, and nothing else. */
const char *runtime_rows_check(const struct runtime *runtime);

/* As schema_index_key, for a stored row. Its blobs must not have been discarded. */
static inline void runtime_index_key(const struct rows *rows, const struct schema_index *index,
                                     const void *row, uint32_t count, uint64_t *ret_key) {
    if (index->extended)
        index_extended_stored_key(index, row, count, runtime_row_blob_read_start, &rows->blobs,
                                  ret_key);
    else
        schema_index_key(index, row, count, 0, ret_key);
}

/* A key goes into the index, or out of it. When the system has no memory for it the state has
 * failed. In a transaction it can be undone. */
void runtime_index_change(struct rows *rows, uint32_t number, const uint64_t *key, bool in);

/* Puts the indexes back; a transaction ends with it or with runtime_index_keep. */
void runtime_index_undo(struct rows *rows);
static inline void runtime_index_keep(struct rows *rows) {
    rows->undo_used_bytes = rows->grown_tables = 0;
    rows->visits = NULL;
}

/* The same on all nodes. Tables may share a bit. */
static inline uint64_t runtime_table_bit(const struct row_table *table) {
    return UINT64_C(1) << table->lasting % 64;
}

struct index_change {
    const uint64_t *key; /* in the undo log */
    uint32_t index;
    bool added;
};
/* Returns the change that ends at *offset in the undo log, and moves *offset to its start. */
struct index_change runtime_index_change_before(const struct rows *rows, uint64_t *offset);

/* ---- module.c ---- */

/* The handler of all methods with a schema. */
enum mrn_code runtime_module_call(struct mrn_context *context, const void *request,
                                  size_t request_bytes);
/* The same for a method that goes on: mrn_task_wait returns `woken`. */
enum mrn_code runtime_module_resume(struct mrn_context *context, const void *saved,
                                    uint32_t saved_bytes, uint32_t woken);

#endif
