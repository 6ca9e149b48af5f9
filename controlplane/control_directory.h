/* Preparing the data directory for the control plane. Each function logs why it failed.
 *
 * Threads: the one that calls control_prepare. The functions block. */
#ifndef MAROON_CONTROL_DIRECTORY_H
#define MAROON_CONTROL_DIRECTORY_H

#include "controlplane/control.h"

/* The lock lasts until *ret_fd is closed. Returns as files_lock does. */
int control_directory_lock(const struct control_config *config, int *ret_fd);

/* Removes the incarnation of a locked directory that has lost its journal. */
void control_directory_check_journal(const struct control_config *config);

/* Fills config->dump_key if an object store is configured, and creates the key if necessary. */
int control_directory_read_dump_key(struct control_config *config);

#endif
