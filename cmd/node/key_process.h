/* key_process: runs restore_key_file in a child process, which is this program with the node's arguments.
 * A replay there cannot disturb the node's applications, the kernel ends it first if memory runs out, and
 * the node can stop it at any time.
 *
 * Threads: key_process_run may be called from any, and runs one child at a time.
 * Errors: as for key_sources_fetch. The child logs the cause. */
#ifndef MAROON_KEY_PROCESS_H
#define MAROON_KEY_PROCESS_H

#include "config/config.h"
#include "controlplane/catchup/key_sources.h"

/* Call this first. In the child it returns true, and removes the child's own arguments. */
bool key_process_prepare(int *argc, char ***argv);
/* Does the child's work, and returns its exit status. */
int key_process_main(const struct config *config);

/* Removes what a child of an earlier process has left. The caller must hold the directory's lock. */
void key_process_clean(const char *data_dir);
int key_process_run(const struct key_sources *sources, const struct key_file_name *name,
                    const char *directory);

#endif
