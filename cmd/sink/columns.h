/* columns: the SQL that converts a column when its field changes.
 *
 * The feed sends no rows after a deployment, although it may describe the stored values differently: in a
 * wider type, with other enum names, or with other members in a nested message. These statements give
 * existing rows the values that a snapshot would have.
 * Threads: any. Fields are those of a catalog (catalog.h). */
#ifndef MAROON_SINK_COLUMNS_H
#define MAROON_SINK_COLUMNS_H

#include <jansson.h>
#include <stdbool.h>

#include "common/buffer.h"

struct column_change {
    const json_t *before, *after;
    const json_t *messages_before, *messages_after; /* `messages` of the two schema records */
    /* Expired rows keep their zeros and NULLs when `optional` changes, because no other copy tells them apart. */
    bool is_archive;
    /* Schema records may be missing in between, so a nested field is the same only under the same name. */
    bool has_gap;
};

/* False if the number now belongs to a field of an unrelated type. */
bool column_is_convertible(const json_t *before, const json_t *after);

/* The type of the column after a change. An integer column never becomes narrower. `before` may be NULL. */
const char *column_sql_type(const json_t *before, const json_t *after);

/* These append statements for `table`, which is already quoted. The column has its new name. */
void column_add(struct buffer *sql, const char *table, const json_t *field);
void column_convert(struct buffer *sql, const char *table, const struct column_change *change);

#endif
