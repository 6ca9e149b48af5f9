/* generations: the rows of one table while they migrate to a new layout.
 *
 *   newest:  the current layout, which receives all writes
 *   older:   rows not written since the layout changed; they are converted when read
 *
 * Each row is in exactly one generation, and callers see only the newest layout. After each
 * epoch, every node migrates the same number of rows, until the older generations are empty. A
 * row is converted through each intermediate layout, so a dropped field loses its value even if
 * a later layout restores the field.
 *
 * Threads and undo: as runtime/state/table.h. */
#ifndef MAROON_RUNTIME_GENERATIONS_H
#define MAROON_RUNTIME_GENERATIONS_H

#include "runtime/state/table.h"
#include "schema/stored.h"

#define GENERATIONS_MAX 4

struct generation {
    struct table *rows;
    const struct schema_table *schema;
    struct schema_conversion *to_next;     /* to the next newer layout; NULL: not needed */
    struct schema_conversion *from_newest; /* for keys; NULL: not needed */
};

struct generations {
    struct generation list[GENERATIONS_MAX]; /* the newest first */
    uint32_t count;
    const struct schema_table *schema; /* the layout that callers see */
};

/* Adds a newest generation. Returns false if out of memory, or at GENERATIONS_MAX. */
bool runtime_generations_add(struct generations *generations, struct table *rows,
                             const struct schema_table *schema);
/* Opens a read-only view of the rows of `from` in another layout. */
bool runtime_generations_view(struct generations *view, const struct generations *from,
                              const struct schema_table *schema);
/* _drop removes the oldest generation, which must be empty; _close removes all. */
void runtime_generations_drop(struct generations *generations);
void runtime_generations_close(struct generations *generations);

uint64_t runtime_generations_count(const struct generations *generations);

/* Copies the row with this key. If there is none, returns false and writes a zeroed row with the
 * key. */
bool runtime_generations_read(const struct generations *generations, const void *key,
                              void *ret_row);
/* Like runtime_generations_read, but completes a lookup that was started in the newest table. */
bool runtime_generations_read_found(const struct generations *generations, const void *key,
                                    const struct table_finding *finding, void *ret_row);
/* Like runtime_generations_read, and also returns the offset at which to write the row's value.
 * If that is 0, use runtime_generations_add_row. */
bool runtime_generations_look(const struct generations *generations, const void *key, void *ret_row,
                              uint64_t *ret_place);

/* Copies the `nth` row, counting across all generations. For full scans. */
void runtime_generations_at(const struct generations *generations, uint64_t nth, void *ret_row);

/* Copies the last row of a nonempty generation. */
void runtime_generations_last(const struct generations *generations, uint32_t generation,
                              void *ret_row);

/* Like runtime_generations_at, but returns the row in place if possible, and otherwise in
 * `room`. */
const void *runtime_generations_row(const struct generations *generations, uint64_t nth,
                                    uint64_t *room);

/* Returns the offset of the row's value, which the caller must write in full. 0: no space. */
uint64_t runtime_generations_place(const struct generations *generations, const void *key);
/* The same, for a key that is known to be absent from the newest generation. */
uint64_t runtime_generations_add_row(const struct generations *generations, const void *key);

/* The same for a key that an older generation has. Only a row that grows can fail to fit: any other
 * may exceed state-bytes, and none counts against max_rows. */
uint64_t runtime_generations_move_row(const struct generations *generations, const void *key);

/* 1: removed, 0: there was none. */
int runtime_generations_erase(const struct generations *generations, const void *key);

/* Not in a transaction: moves up to `rows_max` rows, the oldest first, by the rules of
 * runtime_generations_move_row. A generation whose rows don't fit yet is skipped. Returns the number
 * of rows moved. */
uint32_t runtime_generations_move(const struct generations *generations, uint32_t rows_max);

#endif
