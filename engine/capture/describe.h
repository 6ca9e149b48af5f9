/* describe: the types of a state's rows, requests and responses, as JSON, so that frames can be decoded without
 * the state. The stored layout gives the fields. The application's versions add what it lacks: names of
 * types, enum values and JSON names.
 *
 * A description is two JSON objects with a NUL between them:
 *
 *   {"tables": [...], "messages": [...]}      as in a `schema` record (docs/reference/change-feed.md)
 *   {"responses": {...}, "messages": [...]}   for each method key, the index of its response's type
 *
 * The second also has "requests": for each method's name, the index of its request's type.
 *
 * It depends only on the state, so all readers produce the same bytes.
 *
 * Threads: as the runtime. */
#ifndef MAROON_CAPTURE_DESCRIBE_H
#define MAROON_CAPTURE_DESCRIBE_H

#include "runtime/stored_rows.h"

/* All of `tables` must have a schema. The caller frees the result; NULL: no memory. */
char *capture_describe(const struct runtime *runtime, const struct stored_table *tables,
                       uint32_t table_count, size_t *ret_bytes);

/* As runtime_result.method_key. */
uint32_t capture_method_key(const char *service, const char *method);

#endif
