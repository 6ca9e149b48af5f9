/* places: what protobuf-c's descriptors have beside their lists: the lists' places by name, and runs
 * of numbers. Memory is kept in a chain that places_free gives back at once.
 *
 * Purity: memory only. `name_at`, `number_at`: where an item has it. NULL: no memory. */
#ifndef MAROON_SCHEMA_PLACES_H
#define MAROON_SCHEMA_PLACES_H

#include <stdbool.h>
#include <stddef.h>

#include <protobuf-c/protobuf-c.h>

#include "schema/descriptor.pb-c.h"

/* Zeros, at least one byte. */
void *places_keep(void **chain, size_t count, size_t size);
void places_free(void *chain);

/* Places 0 .. count - 1 by the names of the items. */
unsigned *places_by_name(void **chain, unsigned count, const void *items, size_t item_bytes,
                         size_t name_at);

/* Runs of ascending numbers without a gap, and behind them the end. */
ProtobufCIntRange *places_ranges(void **chain, unsigned count, const void *items, size_t item_bytes,
                                 size_t number_at, unsigned *ret_count);

/* The values of `to`, by number and by name; false: no memory. */
bool places_enum(void **chain, const Schema__Enum *declared, ProtobufCEnumDescriptor *to);

/* Is this json_name another than JSON makes of the field's name by itself (a_b is aB)? */
bool places_json_name(const char *name, const char *json_name);

#endif
