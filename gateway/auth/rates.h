/* Token buckets in a table of fixed size.
 *
 * A bucket is stored as its debt: the time that it needs to fill up again. A full bucket therefore takes no slot. If all the
 * slots of a key are in use, the bucket with the least debt is forgotten.
 *
 * Threads: one for each table.
 * Ownership: the caller's; a zeroed table is empty. Keys must be hashes that clients cannot predict. */
#ifndef MAROON_AUTH_RATES_H
#define MAROON_AUTH_RATES_H

#include <stdint.h>

#define RATES_SETS 8192
#define RATES_WAYS 8
#define RATES_SECOND_NS UINT64_C(1000000000)

/* `count` requests in each period, which may all come at once. */
struct rate {
    uint32_t count; /* 0: no limit */
    uint32_t period_s;
};

struct rates {
    struct rates_bucket {
        uint64_t key, full_ns;
    } sets[RATES_SETS][RATES_WAYS];
};

/* Takes one token. Returns 0, or the number of seconds after which there will be one. */
uint32_t rates_take(struct rates *rates, uint64_t key, struct rate rate, uint64_t now_ns);

uint64_t rates_debt_ns(struct rates *rates, uint64_t key, uint64_t now_ns);
void rates_add_debt(struct rates *rates, uint64_t key, uint64_t debt_ns, uint64_t now_ns);

#endif
