/* bounds: converts the `where` and the bounds of a scan to the fields of a row.
 *
 * An index orders some values more finely than JavaScript shows them. A bound selects the rows that it
 * appears to select in JavaScript, which may take a look at the table.
 *
 * Threads: one. Errors: false, with a pending exception. */
#ifndef MAROON_TYPESCRIPT_BOUNDS_H
#define MAROON_TYPESCRIPT_BOUNDS_H

#include "engine.h"

enum role { ROLE_WHERE, ROLE_FROM, ROLE_AFTER, ROLE_TO, ROLE_BEFORE };

/* The first `given` fields of an index, in a row that is otherwise zeros. */
struct bound {
    uint32_t table_position, index_position;
    uint32_t given;
    char *row;
    bool has_after; /* the scan has the option `after` */
};

/* Adds the next fields of the index to the bound, as far as the object has them. */
bool bounds_encode(struct bound *bound, JSValueConst object, enum role role);

/* Whether a field has its default value (rows.c). */
bool rows_is_default(const struct field *field, const char *from);

#endif
