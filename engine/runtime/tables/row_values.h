/* row_values: reads the values without a bound that stored rows hold, and checks their blobs.
 *
 * Threads: as the runtime. Nothing here changes the state. */
#ifndef MAROON_RUNTIME_ROW_VALUES_H
#define MAROON_RUNTIME_ROW_VALUES_H

#include "runtime/tables/row_blobs.h"

struct row_reader {
    const struct row_blobs *blobs;         /* NULL: the row has pending values instead (slots.h) */
    const struct schema_memory *memory;    /* receives the spans, and is charged for the work */
    const struct schema_memory *temporary; /* for the bytes of a blob while it is decoded */
};

/* Converts a stored row to a version's struct, which must not lie where `memory` allocates. Returns
 * NULL, or the first field that is too narrow for its value, or for which there is no memory. */
const struct schema_field *runtime_row_values_read(const struct row_reader *reader,
                                                   const struct schema_conversion *to_code,
                                                   const void *stored, void *ret_row);

/* Returns the bytes of a slot's value, in the row or in temporary memory; NULL if there is none. */
const uint8_t *runtime_row_value_bytes(const struct row_reader *reader, struct schema_slot slot);

struct runtime;

/* For tools: replaces each slot in a copy of a stored row by a span in `memory`, so that the row can be
 * encoded with the stored schema's types. Returns false if a value cannot be decoded. */
bool runtime_row_expand(const struct runtime *runtime, const struct schema_message *stored,
                        void *row, const struct schema_memory *memory);

/* What all blobs count against state-bytes, garbage included. O(1). */
uint64_t runtime_blobs_used_bytes(const struct runtime *runtime);

typedef void runtime_slots_walk(const struct runtime *runtime,
                                void (*visit)(void *user, struct schema_slot slot), void *user);

/* Returns NULL if every slot is valid and every chunk has one owner or is garbage, or else what is
 * wrong. `discarded` visits the slots of removed tables. O(rows with slots + chunks). */
const char *runtime_row_values_check(const struct runtime *runtime, runtime_slots_walk *discarded);

#endif
