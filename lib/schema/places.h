/* places: builds the lookup tables of protobuf-c descriptors: indexes sorted by name, and ranges
 * of numbers. Allocations are chained, and places_free frees them together.
 *
 * `name_at` and `number_at` are offsets within an item. Purity: memory only. Errors: NULL if out
 * of memory. */
#ifndef MAROON_SCHEMA_PLACES_H
#define MAROON_SCHEMA_PLACES_H

#include <stdbool.h>
#include <stddef.h>

#include <protobuf-c/protobuf-c.h>

#include "schema/descriptor.pb-c.h"

/* Allocates zeroed memory, of at least one byte. */
void *places_keep(void **chain, size_t count, size_t size);
void places_free(void *chain);

/* Returns the indexes 0 .. count - 1, sorted by the items' names. */
unsigned *places_by_name(void **chain, unsigned count, const void *items, size_t item_bytes,
                         size_t name_at);

/* Returns the ranges of consecutive numbers, followed by a sentinel. */
ProtobufCIntRange *places_ranges(void **chain, unsigned count, const void *items, size_t item_bytes,
                                 size_t number_at, unsigned *ret_count);

/* Fills in the values of `to`, by number and by name. Returns false if out of memory. */
bool places_enum(void **chain, const Schema__Enum *declared, ProtobufCEnumDescriptor *to);

/* Whether json_name differs from the field's default JSON name (aB for a_b). */
bool places_json_name(const char *name, const char *json_name);

#endif
