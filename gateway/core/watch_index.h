/* watch_index: finds the read sets that a list of changes affects (proto/wire_watch.h).
 *
 * Tables become hashes here, so that one hash table holds the entries of all read sets. A change costs
 * one lookup, plus a step for each set that it matches. The index also remembers the latest epoch of
 * recent changes, because a read set can arrive after changes that are newer than it.
 *
 * Purity: memory comes from the allocator.
 * Threads: one at a time.
 * Ownership: a struct watch_set is the caller's, and must be removed before it is freed. */
#ifndef MAROON_GATEWAY_WATCH_INDEX_H
#define MAROON_GATEWAY_WATCH_INDEX_H

#include <sys/queue.h>

#include "proto/wire_watch.h"

/* Beyond this many entries (32 MiB), new read sets depend on their whole tables. */
#define WATCH_INDEX_ENTRIES_MAX (UINT32_C(1) << 20)

struct watch_allocator {
    void *(*calloc)(size_t count, size_t bytes);
    void (*free)(void *memory);
};

struct watch_set {
    uint64_t epoch_seq;          /* of the read */
    struct watch_entry *entries; /* NULL: not in the index */
    uint32_t count;
    bool matched;
    struct watch_set *next_match;
};

struct watch_index {
    struct watch_allocator allocator;
    LIST_HEAD(watch_bucket, watch_entry) * buckets;
    uint32_t bucket_count, entry_count;
    struct watch_recent *recent;
    uint64_t unknown_seq; /* anything may have changed up to this epoch */
};

/* Forgets all changes and frees the memory. The index must hold no set, and stays usable. */
void watch_index_reset(struct watch_index *index);

enum watch_index_outcome { WATCH_INDEX_ADDED, WATCH_INDEX_OUTDATED, WATCH_INDEX_NO_MEMORY };

/* Adds the read set of a read at set->epoch_seq, unless a later change that the index has already seen
 * may affect it. */
enum watch_index_outcome watch_index_add(struct watch_index *index, struct watch_set *set,
                                         const struct wire_watch_list *read_set);

/* Does nothing if the set is not in the index. */
void watch_index_remove(struct watch_index *index, struct watch_set *set);

/* Takes the changes up to `epoch_seq`. Removes the older sets that they affect, and returns them linked
 * by next_match. */
struct watch_set *watch_index_match(struct watch_index *index, uint64_t epoch_seq,
                                    const struct wire_watch_list *changes);

#endif
