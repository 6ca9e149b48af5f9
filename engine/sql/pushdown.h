/* pushdown: chooses the key or an index for a query, and turns SQL values into bounds.
 *
 * SQLite checks every condition again, so a plan may return too many rows, but never too few. A value
 * whose comparison depends on SQLite's affinity rules therefore gives no bound at all.
 *
 * Internal to sql/. Threads: any. */
#ifndef MAROON_SQL_PUSHDOWN_H
#define MAROON_SQL_PUSHDOWN_H

#include "sql/catalog.h"

enum pushdown_side { PUSHDOWN_EQUAL, PUSHDOWN_LOW, PUSHDOWN_HIGH };

enum pushdown_result {
    PUSHDOWN_BOUND,     /* an inclusive bound has been written */
    PUSHDOWN_UNBOUNDED, /* any row may match */
    PUSHDOWN_EMPTY      /* no row matches */
};

/* The position of a usable constraint of this kind on the column, or -1. */
int pushdown_constraint(sqlite3_index_info *info, const struct sql_table *table,
                        const struct sql_column *column, enum pushdown_side side);

/* Writes the column's value into a row in the stored layout, where it must be all zeros. */
enum pushdown_result pushdown_bound(const struct sql_column *column, sqlite3_value *value,
                                    enum pushdown_side side, uint8_t *row);

/* The same for a uint64 column that is not part of a row. */
enum pushdown_result pushdown_uint64(sqlite3_value *value, enum pushdown_side side,
                                     uint64_t *ret_bound);

/* xFilter gets the values of the equalities first, then the low bound, the high bound, and the rest
 * of the lookup. */
union pushdown_plan {
    struct {
        unsigned by_key : 1, by_index : 1, index : 5;
        unsigned equal_count : 10, has_low : 1, has_high : 1, descending : 1;
        unsigned lookup : 10; /* its number (lookup.h), or 0 */
    };
    int number; /* idxNum */
};

/* xBestIndex of an application's table. */
int pushdown_best_index(sqlite3_vtab *vtab, sqlite3_index_info *info);

/* Column `position` of the key. */
const struct sql_column *pushdown_key_column(const struct sql_table *table, uint32_t position);

#endif
