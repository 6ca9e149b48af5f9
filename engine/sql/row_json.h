/* row_json: stored rows as the JSON that a gateway would return for them.
 *
 * The stored schema has no type names, so enums and well-known types come from the active version.
 * Hidden fields are added under their stored names, such as "note#4". If a value is too wide for the
 * active version, the row's integers have their stored types.
 *
 * Threads: one at a time, as the runtime.
 * Ownership: a printer is valid as long as its table (runtime/stored_rows.h). The caller frees texts.
 * Errors: NULL if there is no memory, or a value has no JSON form. */
#ifndef MAROON_SQL_ROW_JSON_H
#define MAROON_SQL_ROW_JSON_H

#include "runtime/stored_rows.h"

struct row_json;

/* The table must have a schema. The struct is copied. */
struct row_json *row_json_open(const struct stored_table *table);
void row_json_close(struct row_json *printer); /* accepts NULL */

/* `row` is in the stored layout. */
char *row_json_row(struct row_json *printer, const void *row);

/* The value of one field of the stored message, in the form of json_integers.h. */
char *row_json_field(struct row_json *printer, const void *row, const struct schema_field *field);

/* A field of the stored message as the active version declares it, or else the newest stored version
 * that has it. NULL if there is none. */
const ProtobufCFieldDescriptor *row_json_declared_field(struct row_json *printer,
                                                        const struct schema_field *field);

/* Whether the field can be unset, according to that same version. */
bool row_json_has_presence(struct row_json *printer, const struct schema_field *field);

#endif
