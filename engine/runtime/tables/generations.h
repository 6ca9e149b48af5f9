/* generations: rows of one table while they move to another layout.
 *
 *   newest:  the layout that counts; all writes go here
 *   older:   rows that nobody has written since; converted when they are read
 *
 * A row is in one generation only. Callers know the newest layout alone. After each epoch some rows
 * move, as many on every node, until the older generations are empty. A row passes each layout
 * between its own and the newest: what one of them did not have is gone, also if it is in a later one
 * again.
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
    struct schema_conversion *to_next; /* newer layout; NULL: it is the same, or there is none */
    struct schema_conversion *from_newest; /* of keys; NULL: it is the same */
};

struct generations {
    struct generation list[GENERATIONS_MAX]; /* the newest first */
    uint32_t count;
    const struct schema_table *schema; /* the layout that callers know */
};

/* The newest one so far becomes the second. False: no memory, or there are GENERATIONS_MAX. */
bool runtime_generations_add(struct generations *generations, struct table *rows,
                             const struct schema_table *schema);
/* The same rows as `from` has, in another layout: to be read only. */
bool runtime_generations_view(struct generations *view, const struct generations *from,
                              const struct schema_table *schema);
/* The last one, which is empty, is forgotten; or all, when the table is. */
void runtime_generations_drop(struct generations *generations);
void runtime_generations_close(struct generations *generations);

uint64_t runtime_generations_count(const struct generations *generations);

/* False: there is none. The row is then zeros and the key. */
bool runtime_generations_read(const struct generations *generations, const void *key,
                              void *ret_row);
/* The same for a key that is being looked for in the newest generation's table. */
bool runtime_generations_read_found(const struct generations *generations, const void *key,
                                    const struct table_finding *finding, void *ret_row);
/* The same, and where its bytes behind the key are written; 0: runtime_generations_add_row says where. */
bool runtime_generations_look(const struct generations *generations, const void *key, void *ret_row,
                              uint64_t *ret_place);

/* Row number `nth` of all, in any layout: for what looks at each. */
void runtime_generations_at(const struct generations *generations, uint64_t nth, void *ret_row);

/* The last row of a generation that is not empty. */
void runtime_generations_last(const struct generations *generations, uint32_t generation,
                              void *ret_row);

/* Like runtime_generations_at, without a copy where possible: the row as it lies, or in `room`. */
const void *runtime_generations_row(const struct generations *generations, uint64_t nth,
                                    uint64_t *room);

/* Where the row's bytes behind the key are to be written, all of them; 0: there is no room. */
uint64_t runtime_generations_place(const struct generations *generations, const void *key);
/* The same for a key that the newest layout surely does not have. */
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
