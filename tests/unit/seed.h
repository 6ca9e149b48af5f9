/* Lets the soak run a random test with new seeds. */
#ifndef MAROON_TEST_SEED_H
#define MAROON_TEST_SEED_H

#include <stdint.h>
#include <stdlib.h>

/* What a test adds to each of its seeds: $SEED_OFFSET, or 0. */
static inline uint64_t seed_offset(void) {
    const char *offset = getenv("SEED_OFFSET");
    return offset ? strtoull(offset, NULL, 10) : 0;
}

#endif
