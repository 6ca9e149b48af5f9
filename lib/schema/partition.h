/* partition: the option (maroon.partition_key), and the partition that a request names
 * (docs/reference/schema.md).
 *
 * A uint32 key is the partition's number. A string key that starts with "pN.", where N is 0 to 99
 * without a leading zero, names partition N. Any other string, and an absent key, names partition 0.
 * This is a rule of level 9.
 *
 * schema_open ignores an invalid option, because released levels ignore it whatever it holds. The
 * generator reports it.
 *
 * Purity, threads: as schema.h. */
#ifndef MAROON_SCHEMA_PARTITION_H
#define MAROON_SCHEMA_PARTITION_H

#include "schema/schema.h"

#define SCHEMA_PARTITION_OPTION 50704

/* Returns the first field that has the option and a suitable type, or NULL. The option counts only
 * with semantics 2. For a request, use schema_method.partition_key instead. */
const struct schema_field *schema_partition_key(const struct schema_message *message);

/* Returns the partition that an encoded message names, which need not exist. It finds the value
 * that schema_decode would; for bytes that schema_decode rejects, it returns some number. */
uint32_t schema_partition_of(const struct schema_field *key, const void *bytes,
                             size_t length_bytes);

#endif
