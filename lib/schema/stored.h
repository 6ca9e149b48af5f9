/* stored: the layout of rows whose application has had several versions.
 *
 * All versions since the last prune share one layout. It has every field number that any of them
 * declares, at its greatest width. A rollback therefore moves no rows, and the older version
 * finds the values that it wrote. The layout is a schema with only tables, and is part of the
 * state. Each version's code sees rows as its own .proto declares them.
 *
 *   stored schema + next version --schema_stored_next--> the next stored schema, or a refusal
 *   stored row --schema_convert--> the version's row --schema_convert_values_over--> stored row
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
    /* For each table: its index in the previous stored schema, or SCHEMA_NOWHERE if it is new. */
    uint32_t before[SCHEMA_TABLES_MAX];
    uint32_t table_count;
    const char *crowded_table; /* SCHEMA_REFUSAL_INDEXES: its name, owned by `stored` */
    char refused_field[160];   /* "Table.field", for the refusals that follow that one */
};

/* Merges the next version into the stored schema, which is NULL before the first version.
 * `prune` drops everything that `next` lacks. On failure, returns false, and ret_error has the
 * reason and the fix, or no_memory. The rules are symmetric: if `next` is accepted, so is a
 * rollback. */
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

/* Opens a stored schema; close it with schema_close. Returns NULL if the bytes are invalid or
 * memory runs out. `ret_no_memory` may be NULL. */
struct schema *schema_stored_open(const void *bytes, size_t length_bytes, bool *ret_no_memory);

/* Returns a table's index in the stored schema. `active` may be any version since the last
 * prune. */
uint32_t schema_stored_place(const struct schema *stored, const struct schema *active,
                             uint32_t table);

/* Whether both have the same layout, so that rows need no migration or conversion. */
bool schema_message_same(const struct schema_message *a, const struct schema_message *b);

/* ---- rows from one layout to another ---- */

struct schema_conversion;

/* Precomputes the copies between two layouts of a table. Fields that only `to` has are left
 * unchanged, and those that only `from` has are skipped. A field of another kind counts as a
 * different field. Returns NULL if out of memory. */
struct schema_conversion *schema_conversion_open(const struct schema_table *from,
                                                 const struct schema_table *to);
/* The same between two versions of a message that is not a table. Only schema_convert accepts it. */
struct schema_conversion *schema_conversion_open_message(const struct schema_message *from,
                                                         const struct schema_message *to);
void schema_conversion_close(struct schema_conversion *conversion);

/* Whether any field has another width in `to`, or a bound that a slot's value may exceed. If not, every
 * row fits. */
bool schema_conversion_resizes(const struct schema_conversion *conversion);

/* For a conversion from a version's row to a stored one: while `spills`, an unbounded value that it
 * writes treats its slot as the narrowest one, so a longer value goes into a blob. */
void schema_conversion_spill(struct schema_conversion *conversion, bool spills);

/* Converts into a zeroed row, so new fields have their defaults. `from` must be canonical
 * (schema_copy), and so is the result. Never truncates: returns the first field whose value does
 * not fit, or NULL. */
const struct schema_field *schema_convert(const struct schema_conversion *conversion,
                                          const void *from, void *ret_to);

/* Converts only the key at the start of a row. */
const struct schema_field *schema_convert_key(const struct schema_conversion *conversion,
                                              const void *from, void *ret_to);

/* Converts the first `given` parts of an index key, and fills the remainder with the byte
 * `rest`. Both indexes must have the same field numbers, and no field of `to` may be narrower. */
void schema_index_convert(const struct schema_index *from, const uint64_t *key, uint32_t given,
                          uint8_t rest, const struct schema_index *to, uint64_t *ret_key);

#endif
