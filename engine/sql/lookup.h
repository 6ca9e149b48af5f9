/* lookup: a temporary hash index for a join on columns that have no index.
 *
 * SQLite builds no automatic index for a virtual table, so it would scan the inner table once for each
 * outer row. A lookup counts the rows of those scans, and hashes the table once that is cheaper. Like any
 * plan (pushdown.h), it may return too many rows, but never too few.
 *
 * Internal to sql/. Threads: as the catalog.
 * Ownership: a lookup belongs to its virtual table, because SQLite opens a new cursor for each run of a
 * correlated subquery.
 * Errors: none. If the index does not fit SQLite's memory limit, the scans continue. */
#ifndef MAROON_SQL_LOOKUP_H
#define MAROON_SQL_LOOKUP_H

#include "sql/catalog.h"

#define LOOKUP_COLUMNS_MAX 8
#define LOOKUPS_MAX 1023 /* of a table, as pushdown_plan can number them */

/* The columns that must equal arguments of xFilter. None is JSON. Unused entries are zero. */
struct lookup_key {
    uint32_t count;
    struct {
        int column, argument; /* both from 0 */
        int matches_null;     /* the operator is IS */
    } parts[LOOKUP_COLUMNS_MAX];
};

struct lookup {
    struct lookup_key key;
    uint64_t scan_count, scanned_rows; /* the cursors count the rows */
    /* One allocation, or NULL. Bucket b has the rows from positions[starts[b]] to before
     * positions[starts[b + 1]]. There are as many buckets as rows. */
    uint32_t *starts, *positions;
};

struct lookup_rows {
    const uint32_t *next, *end; /* positions, for stored_at */
};

/* Returns the number of the table's lookup with this key, from 1, or 0 if there is no room for it. */
unsigned lookup_add(struct sql_vtab *vtab, const struct lookup_key *key);

/* Finds the rows that may equal the arguments of xFilter. False: the caller must scan. */
bool lookup_find(struct lookup *lookup, const struct sql_table *table, sqlite3_value **arguments,
                 struct lookup_rows *ret_rows);

void lookups_free(struct sql_vtab *vtab);

#endif
