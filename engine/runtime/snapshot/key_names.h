/* key_names: lists the key files that a snapshot names, without loading it.
 *
 * Threads: any; it blocks on the disk.
 * Errors: CORRUPT, NO_MEMORY. */
#ifndef MAROON_RUNTIME_SNAPSHOT_KEY_NAMES_H
#define MAROON_RUNTIME_SNAPSHOT_KEY_NAMES_H

#include "runtime/snapshot/chain.h"
#include "runtime/state/key_file.h"

/* The files that expire first come first, so a slow copy stays ahead of their deletion. The caller frees
 * *ret_names. */
int snapshot_key_names(struct snapshot_chain *chain, struct key_file_name **ret_names,
                       uint32_t *ret_count);

/* The directory of the key files for the snapshot at this path. */
void snapshot_key_directory(const char *path, char ret_directory[KEY_FILE_PATH_BYTES]);

#endif
