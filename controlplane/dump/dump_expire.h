/* dump_expire: deletes the dumps that are beyond a cluster's retention. Paths alone decide what goes.
 *
 * The newest `keep` dumps of the cluster stay, with the base that the oldest of them needs and all that follows
 * it. A cluster that precedes the oldest of them (dump_catalog.h) is deleted as a whole, and so is format 1.
 * A base without a manifest is deleted once it has had no new object for `grace_s`.
 *
 * Threads: one that may wait.
 * Errors, with a message in `text` (DUMP_TEXT_BYTES): NOT_FOUND (the cluster has no dump of format 2), those of the store, and
 * NO_MEMORY. A later call completes an interrupted one. */
#ifndef MAROON_DUMP_EXPIRE_H
#define MAROON_DUMP_EXPIRE_H

#include "controlplane/dump/dump_catalog.h"

struct dump_pruned {
    uint32_t manifests, objects; /* removed */
    uint64_t bytes;
    uint32_t young; /* unused objects that stay because they are younger than the grace period */
};

/* `keep` is at least 1. `cluster_id` 0 is the newest cluster, and then it fails as dump_catalog_check_order does. */
int dump_expire(struct dump_store *store, uint64_t cluster_id, uint32_t keep, uint64_t grace_s,
                struct dump_pruned *ret_pruned, char *text);

/* Deletes the chunks and indexes of a base whose manifest is not stored and never will be. If that fails,
 * dump_expire deletes them later. */
void dump_expire_failed_base(struct dump_store *store, const struct dump_manifest *base);

#endif
