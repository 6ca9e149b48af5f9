/* key_sources: fetches key files (runtime/state/key_file.h) from other nodes, or from the newest base in
 * the object store. Every file is verified against its name, so any source is as good as another.
 *
 * Threads: any. The fetches block, and give up when the process is interrupted.
 * Errors: CORRUPT (no source has an intact copy), CLOSED, and those of writing a key file. */
#ifndef MAROON_KEY_SOURCES_H
#define MAROON_KEY_SOURCES_H

#include <pthread.h>

#include "controlplane/arbiter/arbiter.h"
#include "runtime/state/key_files.h"

#define KEY_FILE_ROUTE "/v1/key-file"

struct key_sources {
    const struct control_config *config;
    uint64_t cluster_id;
    _Atomic bool stop;
    pthread_mutex_t lock;
    char peers[WIRE_NODES_MAX][CONTROL_ADDRESS_MAX]; /* admin addresses; "": none */
};

void key_sources_init(struct key_sources *ret_sources, const struct control_config *config);
void key_sources_set_peers(struct key_sources *sources, const struct arbiter_member *members);

/* Its context is a struct key_sources. It always fetches the whole file. */
key_files_fetch key_sources_fetch;

/* Fetches the files that the snapshot at `path` names and `directory` lacks. It prefers the peer that
 * sent the snapshot, or the store if `peer` is WIRE_NODES_MAX. */
int key_sources_fetch_all(struct key_sources *sources, const char *path, uint8_t peer,
                          const char *directory, _Atomic uint64_t *fetched_bytes);

/* Fetches one file from one node. `stop` may be NULL. */
int key_sources_fetch_from(const struct control_config *config, const char *address,
                           const struct key_file_name *name, const char *directory,
                           const _Atomic bool *stop);

#endif
