/* Opens a descriptor set from protoc as one of ABI 2, so that its routes count. */
#ifndef MAROON_TESTS_ROUTED_SET_H
#define MAROON_TESTS_ROUTED_SET_H

#include <stdlib.h>
#include <string.h>

#include "schema/descriptors.h"
#include "schema/schema.h"

static inline struct descriptors *routed_set_open(const void *set, size_t set_bytes, void *owner) {
    char *marked = malloc(set_bytes + sizeof SCHEMA_ABI_2_MARK);
    if (!marked)
        return NULL;
    memcpy(marked, set, set_bytes);
    memcpy(marked + set_bytes, SCHEMA_ABI_2_MARK, sizeof SCHEMA_ABI_2_MARK);
    struct descriptors *descriptors =
        descriptors_open(marked, set_bytes + SCHEMA_ABI_2_MARK_BYTES, owner);
    free(marked);
    return descriptors;
}

#endif
