/* ctl_rows: the rows of applications' tables as text. A row of a table with a schema is the JSON that a
 * gateway would return for it.
 *
 * Threads: one. Errors: exits when out of memory. */
#ifndef MAROON_CTL_ROWS_H
#define MAROON_CTL_ROWS_H

#include "runtime/stored_rows.h"

/* Valid during the callback. */
struct ctl_row {
    const struct stored_table *table;
    const char *key;   /* "id 17"; it may hold any character. Without a schema, a number or hex */
    const char *value; /* the whole row if is_json; otherwise a number or hex */
    bool is_json;
    bool starts_table;
};
typedef void (*ctl_row_callback)(void *user, const struct ctl_row *row);

/* Visits the rows in key order. Sorting takes up to 8 bytes per row. */
void ctl_rows_visit_table(const struct stored_table *table, ctl_row_callback callback, void *user);

/* The same for all tables, and for each application's change counter. */
void ctl_rows_visit(const struct runtime *runtime, ctl_row_callback callback, void *user);

#endif
