#include "runtime/tables/prefetch.h"
#include "proto/minmax.h"

#include <string.h>

/* How many rows ahead of the scan each stage of a lookup runs. */
enum { NEXT_DISTANCE = 4, FIRST_DISTANCE = 8, BUCKET_DISTANCE = 12 };
static_assert(BUCKET_DISTANCE < PREFETCH_ROWS, "the ring holds every row in flight");

static struct prefetch_row *row_at(struct prefetch *prefetch, uint32_t number) {
    return &prefetch->rows[number % PREFETCH_ROWS];
}

/* Advances to the next row of the same scan, or restarts for another scan. */
static void turn_to(struct prefetch *prefetch, const struct btree *btree, const uint64_t *found) {
    if (prefetch->btree == btree && prefetch->changes == btree->changes &&
        prefetch->at + 1 < prefetch->buckets &&
        row_at(prefetch, prefetch->at + 1)->from == runtime_btree_identity(btree, found)) {
        prefetch->at++;
        return;
    }
    prefetch->btree = btree;
    prefetch->changes = btree->changes;
    prefetch->at = prefetch->buckets = prefetch->firsts = prefetch->nexts = 0;
}

const struct prefetch_row *runtime_prefetch(struct prefetch *prefetch,
                                            const struct generations *generations,
                                            const struct schema_index *index,
                                            const struct btree *btree, const uint64_t *found,
                                            uint32_t fixed_bytes, bool down) {
    const struct table *rows = generations->list[0].rows;
    turn_to(prefetch, btree, found);
    /* Start with a short distance: interleaved scans, and scans that write to their table,
     * restart at every row. */
    uint32_t at = prefetch->at, end = at + min_of(2 + 2 * at, BUCKET_DISTANCE) + 1;
    for (; prefetch->buckets < end; prefetch->buckets++) {
        int32_t places = (int32_t)(prefetch->buckets - at);
        const uint64_t *key = runtime_btree_near(btree, down ? -places : places);
        if (key == NULL || !schema_index_same(key, found, fixed_bytes))
            break;
        struct prefetch_row *row = row_at(prefetch, prefetch->buckets);
        memset(row->key, 0, MRN_TABLE_KEY_MAX_BYTES);
        if (index->key_bytes > MRN_TABLE_KEY_MAX_BYTES)
            memset(row->key, 0, sizeof row->key);
        schema_index_row(index, key, row->key);
        row->from = runtime_btree_identity(btree, key);
        runtime_table_find_bucket(rows, row->key, &row->finding);
    }
    for (end = min_of(prefetch->buckets, at + FIRST_DISTANCE + 1); prefetch->firsts < end;
         prefetch->firsts++)
        runtime_table_find_first(rows, &row_at(prefetch, prefetch->firsts)->finding);
    for (end = min_of(prefetch->buckets, at + NEXT_DISTANCE + 1); prefetch->nexts < end;
         prefetch->nexts++) {
        struct prefetch_row *row = row_at(prefetch, prefetch->nexts);
        runtime_table_find_next(rows, row->key, &row->finding);
    }
    return row_at(prefetch, at);
}
