/* What the rest of the runtime reports to read sets and to the ring of changes.
 *
 * `rows.read_set` is set only during a tracked read, and `rows.change_ring` only while changes are
 * recorded. Callers test these pointers, so that a node without watches pays one branch per access.
 *
 * Tables and indexes are named by their numbers in `struct rows`. Keys are in the newest stored
 * layout, whichever version of the code runs and wherever the row is stored. Numbers and layouts
 * change only in epochs that invalidate everything.
 *
 * Threads: as the runtime. */
#ifndef MAROON_RUNTIME_WATCH_HOOKS_H
#define MAROON_RUNTIME_WATCH_HOOKS_H

#include "runtime/tables/rows.h"

#define WATCH_DURABLE_CALLS ROWS_TABLES_MAX /* stands for all tables of the application `maroon` */
#define WATCH_TABLES (ROWS_TABLES_MAX + 1)

#define WATCH_ACTIVE(pointer) __builtin_expect((pointer) != NULL, 0)

static inline uint32_t watch_table_number(const struct row_table *table) {
    return table->first_index / SCHEMA_INDEXES_MAX;
}

/* ---- tracked_read.c ---- */

/* Reserves address space for `runtime->watch`. NO_MEMORY. */
int runtime_watch_open(struct runtime *runtime);
void runtime_watch_close(struct runtime *runtime);

/* ---- read_set.c ---- */

/* The method looked up a key, whether or not the row exists. */
void read_set_add_key(struct read_set *set, uint32_t table, const void *key, uint32_t key_bytes);
/* The method scans the entries of an index that share their first `fixed_bytes` with `key`. */
void read_set_add_prefix(struct read_set *set, uint32_t number, const struct schema_index *index,
                         const uint64_t *key, uint32_t fixed_bytes);
void read_set_add_table(struct read_set *set, uint32_t table);
/* The method read the time or a random number. */
void read_set_add_volatile(struct read_set *set);
/* A handler without a schema tried to write, so it cannot be watched. */
void read_set_refuse_write(struct read_set *set);

/* ---- change_ring.c. Changes stay recorded if their transaction fails. ---- */

void change_ring_add_key(struct change_ring *ring, uint32_t table, const void *key,
                         uint32_t key_bytes);
/* `key` enters or leaves an index. */
void change_ring_add_entry(struct change_ring *ring, uint32_t number,
                           const struct schema_index *index, const uint64_t *key);
void change_ring_add_durable_call(struct change_ring *ring);
/* Called after each epoch. */
void change_ring_end_epoch(struct change_ring *ring, const struct runtime *runtime,
                           const struct runtime_epoch *epoch);

#endif
