/* json_integers: the 64-bit integers within a JSON column.
 *
 * A gateway quotes them, so `->>` would return text, which compares wrongly. In SQL they have the form of
 * a column (types.h): a number, or 20 quoted digits from 2^63 up. A space precedes each, which SQLite
 * ignores, so that a result column can show the gateway's form again without knowing the message type.
 *
 * Internal to sql/. Threads: any. Errors: `out->failed`. */
#ifndef MAROON_SQL_JSON_INTEGERS_H
#define MAROON_SQL_JSON_INTEGERS_H

#include <protobuf-c/protobuf-c.h>

#include "transcode/json_write.h"

/* `json` is the transcoder's text for the field. */
void json_integers_to_sql(const ProtobufCFieldDescriptor *field, const char *json,
                          struct buffer *out);

/* The reverse. `text` may be anything, but a NUL must follow it. */
void json_integers_from_sql(const char *text, size_t length_bytes, struct buffer *out);

#endif
