/* ctl_rows: the rows of applications' tables as text. A row of a table with a schema is the JSON that a
 * gateway would return for it.
 *
 * Threads: one. Errors: exits when out of memory. */
#ifndef MAROON_CTL_ROWS_H
#define MAROON_CTL_ROWS_H

#include "runtime/runtime.h"
#include "schema/schema.h"

/* `row` is the struct of one of the schema's tables, with pointers in its spans. The caller frees the result; NULL if the row has an
 * invalid value. The schema's types are cached, by its address, until the program exits. */
char *ctl_row_json(const struct schema *schema, const struct schema_table *table, const void *row);

/* Valid during the callback. */
struct ctl_row {
    const struct mrn_application *application;
    const struct mrn_table_spec *table;
    const char *key;   /* "id 17"; it may hold any character. Without a schema, a number or hex */
    const char *value; /* the whole row if is_json; otherwise a number or hex */
    bool is_json;
    bool starts_table;
};
typedef void (*ctl_row_callback)(void *user, const struct ctl_row *row);

/* Visits the rows table by table, in key order. `application` and `table` select by name; NULL selects
 * all. It needs memory for a copy of the largest selected table. */
void ctl_rows_visit(const struct runtime *runtime, const char *application, const char *table,
                    ctl_row_callback callback, void *user);

#endif
