/* restore_key_file: gets a node's key file back without its peers. Execution writes every key file, so any
 * earlier state and the log after it are a copy. It tries these sources in order:
 *
 *   the newest base in the object store, if that has the file
 *   the node's snapshot, or the empty state if the snapshot names the file, and the node's journal
 *   the newest base that is older than the file, the stored log, and then the node's journal
 *
 * The node may be running. A replay takes as much memory as the state, and borrows the node's other key
 * files instead of writing them again.
 *
 * Threads: one, in a process that executes nothing else, because built-in applications are not reentrant.
 * Errors, with a message in `text` (DUMP_TEXT_BYTES): CORRUPT if no source has the file. After any other
 * error, a later attempt may succeed. */
#ifndef MAROON_RESTORE_KEY_FILE_H
#define MAROON_RESTORE_KEY_FILE_H

#include "controlplane/control.h"
#include "runtime/state/key_file.h"

/* Writes the file into `directory`, which has the node's key files. `scratch` is an empty directory on the
 * same file system, which the caller removes. */
int restore_key_file(const struct control_config *config, uint64_t cluster_id,
                     const struct key_file_name *name, const char *directory, const char *scratch,
                     char *text);

#endif
