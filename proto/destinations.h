/* destinations: external calls whose request has a partition key wait apart for each partition, so that
 * one partition cannot delay the calls to another. Gateways claim them as if "shop.v1.Stock@2" were
 * a service.
 *
 * A destination is one more than the partition's number. 0 stands for the calls without a key.
 *
 * Purity: memory only. The ids are stored, and are a rule of level 9. */
#ifndef MAROON_PROTO_DESTINATIONS_H
#define MAROON_PROTO_DESTINATIONS_H

#include <stdio.h>
#include <string.h>

#include "proto/wire.h"

#define DESTINATION_NONE 0
#define DESTINATION_NAME_BYTES 216

static inline const char *destination_name(const char *service, uint32_t destination,
                                           char ret_name[DESTINATION_NAME_BYTES]) {
    if (destination == DESTINATION_NONE)
        snprintf(ret_name, DESTINATION_NAME_BYTES, "%.200s", service);
    else
        snprintf(ret_name, DESTINATION_NAME_BYTES, "%.200s@%u", service, destination - 1);
    return ret_name;
}

/* Returns the id that ClaimRequest.services has for these calls. */
static inline uint32_t destination_id(const char *service, uint32_t destination) {
    char name[DESTINATION_NAME_BYTES];
    if (destination != DESTINATION_NONE)
        service = destination_name(service, destination, name);
    return wire_name_id(service, strlen(service));
}

/* The inverse, among this many partitions. Also returns DESTINATION_NONE for another service's id. */
static inline uint32_t destination_of(const char *service, uint64_t id, uint32_t partitions) {
    for (uint32_t destination = DESTINATION_NONE; destination <= partitions; destination++)
        if (destination_id(service, destination) == id)
            return destination;
    return DESTINATION_NONE;
}

#endif
