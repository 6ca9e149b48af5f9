/* served: describes this node's applications to gateways (proto/wire_served.h).
 *
 * Threads: the execute stage's.
 * Ownership: descriptor sets are borrowed. */
#ifndef MAROON_STAGE_SERVED_H
#define MAROON_STAGE_SERVED_H

#include <stdbool.h>

#include "proto/wire_served.h"
#include "runtime/runtime.h"

/* The longest response. */
#define SERVED_ANSWER_BYTES \
    (sizeof(struct wire_served_head) + WIRE_SERVED_MAX * sizeof(struct wire_served))

struct served_schema { /* of a built-in application */
    const void *bytes;
    size_t length_bytes;
    struct wire_hash hash;
};

struct served {
    const struct runtime *runtime;
    const struct mrn_application *const *applications;
    uint32_t application_count;
    struct served_schema schemas[WIRE_SERVED_MAX]; /* parallel to `applications` */
};

/* `schema_of` returns an application's descriptor set. With NULL, no schema is served. */
void served_open(struct served *served, const struct runtime *runtime,
                 const struct mrn_application *const *applications, uint32_t application_count,
                 const void *(*schema_of)(const struct mrn_application *application,
                                          size_t *ret_bytes));

/* Whether the node itself implements this service. */
bool served_is(uint32_t service);

/* Writes the response into `buffer`, which must hold the larger of SERVED_ANSWER_BYTES and
 * WIRE_SCHEMA_PIECE_BYTES. Returns MRN_CODE_OK, or UNIMPLEMENTED, INVALID_ARGUMENT or NOT_FOUND
 * with a message in the buffer. */
enum mrn_code served_answer(const struct served *served, uint32_t method, const void *request,
                            size_t request_bytes, uint8_t *buffer, uint32_t *ret_bytes);

#endif
