/* json_file: a JSON object in a mirrored file (common/mirrored_file.h). Its first member is a checksum
 * of the text that follows. Releases up to 0.3.0 ignore that member, and write files without it.
 *
 * Threads and errors: as mirrored_file. */
#ifndef MAROON_ARBITER_JSON_FILE_H
#define MAROON_ARBITER_JSON_FILE_H

#include <stddef.h>

/* The caller frees *ret_text. */
int json_file_read(const char *dir, const char *name, size_t max_bytes, char **ret_text);

/* `object` starts with its brace, and has at least one member. */
int json_file_write(const char *dir, const char *name, const char *object);

#endif
