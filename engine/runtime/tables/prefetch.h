/* prefetch: looks up the rows of an index scan before the scan needs them.
 *
 *   index keys:  current | row found | entry prefetched | bucket prefetched | ...
 *
 * Finding a row in its hash table takes several dependent memory accesses. This pipeline
 * overlaps the accesses for several rows.
 *
 * The state is valid within one call only, so reset it before each call. Threads: as the
 * runtime. */
#ifndef MAROON_RUNTIME_PREFETCH_H
#define MAROON_RUNTIME_PREFETCH_H

#include "runtime/tables/btree.h"
#include "runtime/tables/generations.h"

#define PREFETCH_ROWS 16 /* a power of two */

struct prefetch_row {
    const void *from; /* runtime_btree_identity of the index key */
    uint64_t key[SCHEMA_LONG_KEY_MAX_BYTES / sizeof(uint64_t)];
    struct table_finding finding;
};

struct prefetch {
    const struct btree *btree;               /* NULL: nothing is prefetched */
    uint64_t changes;                        /* the btree's change counter */
    uint32_t at;                             /* number of the row that was returned last */
    uint32_t buckets, firsts, nexts;         /* rows below these numbers have passed that stage */
    struct prefetch_row rows[PREFETCH_ROWS]; /* a ring, by row number */
};

/* `found` is the key that the btree returned last. Returns the lookup state of its row, and
 * prefetches the following rows whose first `fixed_bytes` are the same. */
const struct prefetch_row *runtime_prefetch(struct prefetch *prefetch,
                                            const struct generations *generations,
                                            const struct schema_index *index,
                                            const struct btree *btree, const uint64_t *found,
                                            uint32_t fixed_bytes, bool down);

static inline void runtime_prefetch_reset(struct prefetch *prefetch) {
    prefetch->btree = NULL;
}

#endif
