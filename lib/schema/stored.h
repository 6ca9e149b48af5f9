/* stored: how rows lie in the state when their application has had several versions.
 *
 * All versions since the last prune share one layout: each field that any of them has, by its
 * number, as wide as any of them has it. So going back to an older version moves no row, and finds
 * what it wrote. That layout is a schema of tables alone, and its bytes are part of the state. The
 * code of a version sees rows as its own .proto says.
 *
 *   stored schema + next version --schema_stored_next--> the next stored schema, or why not
 *   row as it lies --schema_convert--> row as code has it --schema_convert_over--> row as it lies
 *
 * A table of the stored schema has the key and the indexes of the active version, in that version's
 * order; a table that this version does not have is hidden. Indexes that are kept for older versions
 * follow, and are never unique.
 *
 * A field that is unbounded in any version has a slot (slots.h). From the first version of ABI 2 on,
 * the stored schema is of ABI 2.
 *
 * Purity, threads, ownership: as schema.h. All functions give the same bytes on every node. */
#ifndef MAROON_SCHEMA_STORED_H
#define MAROON_SCHEMA_STORED_H

#include "schema/schema.h"

/* ---- the stored schema ---- */

struct schema_stored {
    uint8_t *bytes; /* malloc'd: the caller's */
    size_t length_bytes;
    /* For each of its tables: its place in the stored schema before, SCHEMA_NOWHERE: it is new. */
    uint32_t before[SCHEMA_TABLES_MAX];
    uint32_t table_count;
    const char *crowded_table; /* SCHEMA_REFUSAL_INDEXES: its name, owned by `stored` */
    char refused_field[160];   /* "Table.field", for the refusals that follow that one */
};

/* What the next version makes of the stored schema; `stored` is NULL before the first version. With
 * `prune`, what `next` does not have is gone. False: ret_error has the reason and what to do
 * instead, or no_memory. Refused is the same both ways: if `next` may follow, the version before may come back. */
bool schema_stored_next(const struct schema *stored, const struct schema *next, bool prune,
                        struct schema_stored *ret_stored, struct schema_error *ret_error);

/* The same without a prune, and the result also has the indexes of the `keeping` versions. With
 * `indexes_slots`, an indexed field may be unbounded in other versions: it stays in its slot. */
bool schema_stored_next_keeping(const struct schema *stored, const struct schema *next,
                                const struct schema *const *keeping, uint32_t keeping_count,
                                bool indexes_slots, struct schema_stored *ret_stored,
                                struct schema_error *ret_error);

/* A prune that also undoes widening: table i of `next` gets its own layout if narrowing[i] is set.
 * The caller has checked that all its rows fit. */
bool schema_stored_prune(const struct schema *stored, const struct schema *next,
                         const bool *narrowing, struct schema_stored *ret_stored,
                         struct schema_error *ret_error);

/* Whether both indexes order rows by the same field numbers, whatever their widths. */
bool schema_index_same_fields(const struct schema_index *a, const struct schema_index *b);

/* From such bytes; NULL: they are none, or no memory (ret_no_memory may be NULL). schema_close ends
 * it. */
struct schema *schema_stored_open(const void *bytes, size_t length_bytes, bool *ret_no_memory);

/* Place of this table of the active version there, or of one since the last prune. */
uint32_t schema_stored_place(const struct schema *stored, const struct schema *active,
                             uint32_t table);

/* Whether rows of both lie in the same way: then none moves, and no conversion is needed. */
bool schema_message_same(const struct schema_message *a, const struct schema_message *b);

/* ---- rows from one layout to another ---- */

struct schema_conversion;

/* A list of copies, worked out once, between rows of one table. Fields that only `to` has are left
 * as they are there, those that only `from` has are left out. One of another kind is another field.
 * NULL: no memory. */
struct schema_conversion *schema_conversion_open(const struct schema_table *from,
                                                 const struct schema_table *to);
/* The same between two versions of a message that is not a table. Only schema_convert accepts it. */
struct schema_conversion *schema_conversion_open_message(const struct schema_message *from,
                                                         const struct schema_message *to);
void schema_conversion_close(struct schema_conversion *conversion);

/* Whether any field has another width in `to`, or a bound that a slot's value may exceed. If not, every
 * row fits. */
bool schema_conversion_resizes(const struct schema_conversion *conversion);

/* Into zeros: fields that are new have their defaults. `from` must be as schema_copy leaves rows; so
 * is `ret_to` then. NULL, or the first field of `from` whose value does not fit: nothing is cut. */
const struct schema_field *schema_convert(const struct schema_conversion *conversion,
                                          const void *from, void *ret_to);

/* Into a row that is there: what `from` does not know stays. In lists, an element that is changed or
 * moved loses what `from` does not know of it. */
const struct schema_field *schema_convert_over(const struct schema_conversion *conversion,
                                               const void *from, void *to);

/* The first bytes of a row alone: its key. */
const struct schema_field *schema_convert_key(const struct schema_conversion *conversion,
                                              const void *from, void *ret_to);

/* Both are the same index, by their fields' numbers, and `to` has fields as wide or wider. A key of
 * `from`, of which the first `given` parts count, becomes one of `to`; the rest of it gets the bits
 * of `rest`, as from schema_index_key. */
void schema_index_convert(const struct schema_index *from, const uint64_t *key, uint32_t given,
                          uint8_t rest, const struct schema_index *to, uint64_t *ret_key);

#endif
