#include "gateway/server/shares.h"

#include <assert.h>

static uint64_t held[UINT16_MAX + 1][SHARES_KINDS];

uint16_t shares_holder(uint64_t hash) {
    return (uint16_t)(1 + hash % UINT16_MAX);
}

bool shares_allow(enum shares_kind kind, uint16_t holder, uint64_t more, uint64_t left) {
    return !held[holder][kind] || held[holder][kind] + more <= SHARES_FACTOR * left;
}

void shares_add(enum shares_kind kind, uint16_t holder, uint64_t amount) {
    if (holder != SHARES_NOBODY)
        held[holder][kind] += amount;
}

void shares_remove(enum shares_kind kind, uint16_t holder, uint64_t amount) {
    if (holder == SHARES_NOBODY)
        return;
    assert(held[holder][kind] >= amount);
    held[holder][kind] -= amount;
}
