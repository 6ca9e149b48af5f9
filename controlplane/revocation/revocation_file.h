/* The text form of a list of revoked names, and its file in a data directory.
 *
 * The format is in docs/internals/journal-format.md. Equal sets have equal texts.
 * Threads: any. Loading and saving block. */
#ifndef MAROON_REVOCATION_FILE_H
#define MAROON_REVOCATION_FILE_H

#include <stddef.h>

#include "security/revocations.h"

#define REVOCATION_FILE "revoked"
#define REVOCATION_TEXT_MAX_BYTES ((size_t)REVOCATIONS_MAX * IDENTITY_NAME_BYTES + 128)

/* The text of the first `count` names, which the caller frees. NULL without memory. */
char *revocation_text_encode(const struct revocations *names, uint32_t count);

/* Adds the names in `text`. Returns 0, MRN_ERR_CORRUPT or MRN_ERR_FULL. */
int revocation_text_decode(const char *text, size_t bytes, struct revocations *names);

/* Adds the names in the file. Returns as revocation_text_decode and files_read do. */
int revocation_file_load(const char *data_dir, struct revocations *names);

/* Replaces the file atomically and syncs it. Returns as files_replace does. */
int revocation_file_save(const char *data_dir, const struct revocations *names);

#endif
