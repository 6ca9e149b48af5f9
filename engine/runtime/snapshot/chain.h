/* chain: the open files of one snapshot, which is a full file and the deltas that build on it
 * (docs/internals/snapshot-format.md). Every consumer reads a snapshot through a chain.
 *
 *   snapshot-SEQ <--parent-- delta-SEQ <--parent-- delta-SEQ (the newest file)
 *
 * An *indexed* file lists its pages and their hashes. A *plain* file has no index; it is always a
 * chain of its own. A chain keeps its files open, so it stays readable after they are deleted.
 * Opening checks only the heads and the links; cursor.h reads and checks the pages.
 *
 * Threads: any, also concurrently. The functions block on the disk.
 * Ownership: reference counted.
 * Errors: CORRUPT (a file is damaged, or a parent is missing), IO (errno has the cause), NOT_FOUND,
 * UNSUPPORTED (a newer format), NO_MEMORY. */
#ifndef MAROON_RUNTIME_SNAPSHOT_CHAIN_H
#define MAROON_RUNTIME_SNAPSHOT_CHAIN_H

#include <stdatomic.h>
#include <stddef.h>

#include "runtime/snapshot/snapshot_format.h"

#define SNAPSHOT_PATH_BYTES 512
#define SNAPSHOT_DELTAS_MAX 64 /* each takes a descriptor in every open chain */

struct snapshot_file {
    int fd;
    uint64_t bytes;
    struct snapshot_head head;
    struct snapshot_tail tail;
    struct snapshot_footer footer; /* a plain file has none, and gets only its counts here */
    char path[SNAPSHOT_PATH_BYTES];
};

struct snapshot_chain {
    _Atomic uint32_t references;
    bool is_indexed;
    /* The file in which a read found damage, or NULL. A wrong state hash blames the newest. */
    const struct snapshot_file *_Atomic damaged;
    _Atomic bool *damage_flag; /* also set then; NULL, or assigned before the chain is shared */
    uint32_t file_count;
    struct snapshot_file files[SNAPSHOT_DELTAS_MAX + 1]; /* the full file first */
};

/* Opens the file at `path`, and its ancestors in the same directory. After an error, `ret_culprit`
 * is the path of the file that caused it. */
int snapshot_chain_open(const char *path, struct snapshot_chain **ret_chain,
                        char ret_culprit[SNAPSHOT_PATH_BYTES]);
struct snapshot_chain *snapshot_chain_retain(struct snapshot_chain *chain);
void snapshot_chain_release(struct snapshot_chain *chain); /* accepts NULL */

static inline const struct snapshot_file *snapshot_chain_tip(const struct snapshot_chain *chain) {
    return &chain->files[chain->file_count - 1];
}

/* Reads exactly `count` bytes of one file, or reports it as damaged. */
int snapshot_chain_read(struct snapshot_chain *chain, uint32_t file, uint64_t at_bytes, void *bytes,
                        size_t count);

/* Records that a file is damaged. Returns MRN_ERR_CORRUPT. */
int snapshot_chain_blame(struct snapshot_chain *chain, uint32_t file);

/* Whether the head, the tail and the size of a file fit together. */
bool snapshot_file_is_framed(const struct snapshot_file *file, bool is_indexed);

/* ---- names in a directory ---- */

void snapshot_path_make(const char *directory, uint64_t seq, bool is_delta,
                        char ret_path[SNAPSHOT_PATH_BYTES]);
/* Parses the last component of `path`. False: it is not the name of a snapshot file. */
bool snapshot_path_parse(const char *path, uint64_t *ret_seq, bool *ret_is_delta);

/* Finds the file with the greatest seq below `below_seq`, and prefers a full one. Returns 0,
 * NOT_FOUND or IO. */
int snapshot_path_newest(const char *directory, uint64_t below_seq,
                         char ret_path[SNAPSHOT_PATH_BYTES], uint64_t *ret_seq);

#endif
