/* key_sources: fetches key files (runtime/state/key_file.h) from other nodes, or from the object store. It
 * combines the intact blocks of all copies, and verifies the result against the file's name.
 *
 * Threads: any. The fetches block, and give up when the process is interrupted.
 * Errors: CORRUPT (every source has responded, and some block is intact nowhere), UNAVAILABLE (a source
 * that may have it cannot be asked now), CLOSED, and those of reading and writing a key file. */
#ifndef MAROON_KEY_SOURCES_H
#define MAROON_KEY_SOURCES_H

#include <pthread.h>

#include "common/mailbox.h"
#include "controlplane/arbiter/arbiter.h"
#include "runtime/state/key_files.h"

#define KEY_FILE_ROUTE "/v1/key-file"

struct key_sources {
    const struct control_config *config;
    uint64_t cluster_id;
    /* Set these two before the first key_sources_fetch; either may be NULL. `recreate` is the source after
     * the peers, and returns as key_sources_fetch does. */
    const struct mailbox_status *status;
    int (*recreate)(const struct key_sources *sources, const struct key_file_name *name,
                    const char *directory);
    _Atomic bool stop;
    pthread_mutex_t lock;
    char peers[WIRE_NODES_MAX][CONTROL_ADDRESS_MAX]; /* admin addresses; "": none */
};

void key_sources_init(struct key_sources *ret_sources, const struct control_config *config);
void key_sources_set_peers(struct key_sources *sources, const struct arbiter_member *members);

bool key_sources_are_stopped(const struct key_sources *sources);

/* Repairs a file. Its context is a struct key_sources. If it fails, the file keeps the blocks that it has
 * gained. */
key_files_fetch key_sources_fetch;

/* Fetches the files that the snapshot at `path` names and `directory` lacks. It prefers the peer that
 * sent the snapshot, or the store if `peer` is WIRE_NODES_MAX. */
int key_sources_fetch_all(struct key_sources *sources, const char *path, uint8_t peer,
                          const char *directory, _Atomic uint64_t *fetched_bytes);

/* Fetches one file from the nodes at these admin addresses. `stop` may be NULL. */
int key_sources_fetch_from(const struct control_config *config, const char *const *addresses,
                           uint32_t count, const struct key_file_name *name, const char *directory,
                           const _Atomic bool *stop);

#endif
