/* mirrored_file: a small text file with a second copy, NAME.copy, that stands in if it is damaged.
 *
 * The copy is written first, so it is never the older one, unless a release up to 0.3.0 wrote last. Those
 * ignore the copy. It is therefore read only if the file exists and is damaged, and owners write the file
 * again when they start, which also repairs it.
 *
 * Threads: any; the functions block. Errors: those of files.h. */
#ifndef MAROON_MIRRORED_FILE_H
#define MAROON_MIRRORED_FILE_H

#include <stdbool.h>
#include <stddef.h>

#define MIRRORED_FILE_SUFFIX ".copy"

/* As files_read, and modifies nothing. Returns MRN_ERR_CORRUPT if neither copy is intact. */
int mirrored_file_read(const char *dir, const char *name, size_t max_bytes,
                       bool (*is_intact)(const char *text), char **ret_text);

/* As files_replace, for each copy that does not hold `text` already. */
int mirrored_file_write(const char *dir, const char *name, const char *text);

#endif
