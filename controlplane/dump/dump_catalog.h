/* dump_catalog: which dumps a store holds, as far as their paths tell.
 *
 * A restored cluster may keep its store, so a store can hold the dumps of several cluster ids. One cluster
 * *precedes* a dump if it wrote its own last dump before that one, by both number and the store's clock.
 * A path of format 1 has no cluster id, so those dumps are listed with every cluster.
 *
 * Threads: one that may wait.
 * Ownership: the caller frees each list.
 * Errors, with a message in `text` (DUMP_TEXT_BYTES): those of the store, and NO_MEMORY. */
#ifndef MAROON_DUMP_CATALOG_H
#define MAROON_DUMP_CATALOG_H

#include "controlplane/dump/dump_state.h"

/* The manifests below `prefix`, ordered by cluster id, epoch and number. */
int dump_catalog_list(struct dump_store *store, const char *prefix, struct dump_listed **ret_list,
                      uint32_t *ret_count, char *text);

/* All manifests: those of format 1, and then those of each cluster, from the oldest cluster to the newest. */
int dump_list(struct dump_store *store, struct dump_listed **ret_list, uint32_t *ret_count,
              char *text);

/* The index after the last dump of the cluster that list[first] belongs to. */
uint32_t dump_catalog_end(const struct dump_listed *list, uint32_t count, uint32_t first);

/* Whether the cluster with these dumps precedes `dump`. */
bool dump_catalog_precedes(const struct dump_listed *list, uint32_t count,
                           const struct dump_listed *dump);

/* Returns MISMATCH if a cluster in the result of dump_list does not precede the last one. */
int dump_catalog_check_order(const struct dump_listed *list, uint32_t count, char *text);

/* The manifests of format 1, and then those of one cluster. If *cluster_id is 0, that is the newest cluster,
 * whose id it receives unless the store has only format 1. It fails as dump_catalog_check_order does. */
int dump_catalog_of(struct dump_store *store, uint64_t *cluster_id, struct dump_listed **ret_list,
                    uint32_t *ret_count, char *text);

/* Calls `each` in order, and ends at its first error. `each` frees the manifest. If that cannot be read, `error`
 * and `text` say why. */
typedef int dump_catalog_each(void *context, const struct dump_listed *listed, int error,
                              struct dump_manifest *manifest);
int dump_catalog_read(struct dump_store *store, const struct dump_key *key,
                      const struct dump_listed *list, uint32_t count, dump_catalog_each *each,
                      void *context, char *text);

#endif
