/* names: fields that a .proto file gives another name in JSON (json_name). protobuf-c's descriptors
 * do not tell it; protoc's descriptor sets do.
 *
 * Threads: read at start, by one; found from then on, by any.
 * Ownership: for the life of the program. */
#ifndef MAROON_TRANSCODE_NAMES_H
#define MAROON_TRANSCODE_NAMES_H

#include <stddef.h>
#include <stdint.h>

/* Learns those of a FileDescriptorSet. MRN_ERR_MALFORMED: it is none, or a
 * json_name has a quote, a backslash or a control character; MRN_ERR_NO_MEMORY. */
int transcode_names_read(const void *descriptor_set, size_t length_bytes);

/* The same of several: `schema` gives the set at each place from 0 on, then NULL. */
int transcode_names_read_all(const void *(*schema)(uint32_t place, size_t *ret_bytes));

/* The field's own name in JSON, or NULL; field 0: that of any field of the type. */
const char *transcode_name_find(const char *type, uint32_t field);

#endif
