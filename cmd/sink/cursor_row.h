/* cursor_row: the one row of the table maroon_sink, which records how far the other tables have come.
 *
 * Every transaction of a sink first increments `generation`, provided that it still has the value that this
 * sink read or wrote last. That compare-and-set locks the row until the commit, so of two sinks only one
 * applies a change, and a commit whose outcome was lost is never repeated.
 * Threads: the database's. Errors are recorded in the database. */
#ifndef MAROON_SINK_CURSOR_ROW_H
#define MAROON_SINK_CURSOR_ROW_H

#include <jansson.h>
#include <stdint.h>

#include "sink/database.h"

#define CURSOR_BYTES 38
#define CURSOR_CLUSTER_DIGITS 16

struct feed_position {
    char cursor[CURSOR_BYTES]; /* empty before the first snapshot */
    uint64_t epoch, time_us;
};

struct cursor_row {
    uint64_t generation;
    char owner[64]; /* names this destination to the cluster; safe in a URL */
    struct feed_position position;
    json_t *catalog;  /* or NULL; the caller's */
    bool same_tables; /* the tables were loaded with the given filter */
    char tables[200]; /* the start of the filter with which they were loaded */
};

/* Returns false unless `text` is a cursor. Sets `cursor` and `epoch`. */
bool cursor_parse(const char *text, struct feed_position *position);

/* Creates the schema, table and row if they are missing. */
void cursor_row_load(struct database *database, const char *schema, const char *tables,
                     struct cursor_row *ret_row);

/* Begins a transaction. Returns false after an error, or if another sink has changed the row. */
bool cursor_row_begin(struct database *database, const char *schema, struct cursor_row *row);

void cursor_row_set_catalog(struct database *database, const char *schema, const char *tables,
                            const json_t *catalog);

/* Stores the position and commits. */
void cursor_row_commit(struct database *database, const char *schema,
                       const struct feed_position *position);

#endif
