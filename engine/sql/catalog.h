/* catalog: the tables that SQL sees, with their names and columns. It is internal to sql/.
 *
 * Threads and ownership: as runtime/stored_rows.h. */
#ifndef MAROON_SQL_CATALOG_H
#define MAROON_SQL_CATALOG_H

#include "runtime/stored_rows.h"
#include "sql/types.h"

#define SQL_SYSTEM_TABLES 7

struct sql_column {
    const char *name;
    enum sql_type type;
    bool nullable, hidden;
    uint32_t key_position; /* from 1; 0: it is not in the key */
    /* The rest is unset in a system table. */
    const struct schema_field *field; /* in the stored row; NULL without a schema */
    struct schema_field value; /* that field or the one that it wraps, at its offset in the row */
    uint32_t nanos_offset;     /* of a time, whose seconds are `value` */
    const ProtobufCEnumDescriptor *names;
    char *owned_name;
    bool is_only_output; /* a duration that the statement neither compares nor computes with */
};

struct sql_system_table;

struct sql_table {
    struct sql_catalog *catalog;
    char name[SCHEMA_NAME_BYTES + 16];
    const struct sql_system_table *system; /* NULL: it is an application's table */
    struct stored_table stored;
    /* sql_table_prepare sets the rest. */
    const struct sql_column *columns;
    uint32_t column_count;
    struct row_json *printer; /* NULL without a schema */
    bool is_queried;
};

struct sql_catalog {
    const struct runtime *runtime;
    uint64_t time_us;             /* of the state's epoch */
    uint32_t stored_count, count; /* the system tables follow the stored ones */
    bool equates_text_and_number; /* the statement may; see comparisons.h */
    struct sql_table tables[STORED_TABLES_MAX + SQL_SYSTEM_TABLES];
};

/* NULL: no memory. */
struct sql_catalog *sql_catalog_open(const struct runtime *runtime, uint64_t time_us);
void sql_catalog_close(struct sql_catalog *catalog); /* accepts NULL */

/* Derives the columns, unless that has been done. False: no memory. */
bool sql_table_prepare(struct sql_table *table);

/* The column of a field of the stored message. */
static inline const struct sql_column *sql_table_column(const struct sql_table *table,
                                                        const struct schema_field *field) {
    for (uint32_t i = 0;; i++)
        if (table->columns[i].field == field)
            return &table->columns[i];
}

/* The value of a float or double column. */
double sql_column_real(const struct sql_column *column, const uint8_t *row);

/* The value of a string or bytes column, in the row or in `blob`. NULL: no memory. */
const uint8_t *sql_column_bytes(const struct sql_table *table, const struct sql_column *column,
                                const uint8_t *row, struct stored_buffer *blob,
                                size_t *ret_length_bytes);

/* ---- the virtual tables ---- */

struct sql_vtab {
    sqlite3_vtab base;
    struct sql_table *table;
    struct lookup *lookups; /* lookup.h; the array grows only while statements are prepared */
    unsigned lookup_count;
};

/* xConnect and xDisconnect of both modules, whose client data is the sql_table. */
int sql_vtab_connect(sqlite3 *db, void *table, int argc, const char *const *argv,
                     sqlite3_vtab **ret_vtab, char **ret_error);
int sql_vtab_disconnect(sqlite3_vtab *vtab);

extern const sqlite3_module sql_rows_module;   /* rows_table.c */
extern const sqlite3_module sql_system_module; /* system_tables.c */

/* Fills in system table `index`, which is below SQL_SYSTEM_TABLES. */
void sql_system_table_init(struct sql_table *table, uint32_t index);

#endif
