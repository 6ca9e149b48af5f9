#include "proto/wire_lineage.h"

#include <string.h>

static uint64_t shorten(const struct wire_hash *hash) {
    uint64_t number;
    memcpy(&number, hash->bytes, sizeof number);
    return 1 + number % (WIRE_RANGE_COUNT - 1);
}

struct wire_lineage wire_lineage_make(const struct wire_hash *origin, const char *name,
                                      size_t name_bytes, uint8_t founders) {
    struct wire_hash founding = wire_hash_blake2b_pair(&founders, 1, name, name_bytes);
    return (struct wire_lineage){shorten(origin), shorten(&founding)};
}
