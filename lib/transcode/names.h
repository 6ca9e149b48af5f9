/* names: custom JSON field names (json_name), which descriptor sets have but protobuf-c's
 * descriptors lack.
 *
 * Threads: one thread loads them at startup. After that, any may look them up.
 * Ownership: for the life of the program. */
#ifndef MAROON_TRANSCODE_NAMES_H
#define MAROON_TRANSCODE_NAMES_H

#include <stddef.h>
#include <stdint.h>

/* Loads the names of a FileDescriptorSet. Returns MRN_ERR_MALFORMED if the set is invalid, or a
 * json_name has a quote, a backslash or a control character; or MRN_ERR_NO_MEMORY. */
int transcode_names_read(const void *descriptor_set, size_t length_bytes);

/* Loads several sets: calls `schema` with 0, 1, ... until it returns NULL. */
int transcode_names_read_all(const void *(*schema)(uint32_t place, size_t *ret_bytes));

/* Returns a field's custom JSON name, or NULL. Field 0 matches any field of the type. */
const char *transcode_name_find(const char *type, uint32_t field);

#endif
