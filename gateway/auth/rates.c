#include "gateway/auth/rates.h"

/* Returns the key's bucket, or the one that it would replace. */
static struct rates_bucket *find(struct rates *rates, uint64_t key) {
    struct rates_bucket *set = rates->sets[key % RATES_SETS], *fullest = set;
    for (struct rates_bucket *bucket = set; bucket < set + RATES_WAYS; bucket++) {
        if (bucket->key == key)
            return bucket;
        if (bucket->full_ns < fullest->full_ns)
            fullest = bucket;
    }
    return fullest;
}

static uint64_t debt_of(const struct rates_bucket *bucket, uint64_t key, uint64_t now_ns) {
    return bucket->key == key && bucket->full_ns > now_ns ? bucket->full_ns - now_ns : 0;
}

uint64_t rates_debt_ns(struct rates *rates, uint64_t key, uint64_t now_ns) {
    return debt_of(find(rates, key), key, now_ns);
}

void rates_add_debt(struct rates *rates, uint64_t key, uint64_t debt_ns, uint64_t now_ns) {
    struct rates_bucket *bucket = find(rates, key);
    *bucket = (struct rates_bucket){key, now_ns + debt_of(bucket, key, now_ns) + debt_ns};
}

uint32_t rates_take(struct rates *rates, uint64_t key, struct rate rate, uint64_t now_ns) {
    if (!rate.count)
        return 0;
    struct rates_bucket *bucket = find(rates, key);
    uint64_t period_ns = rate.period_s * RATES_SECOND_NS, token_ns = period_ns / rate.count;
    uint64_t debt_ns = debt_of(bucket, key, now_ns);
    if (debt_ns > period_ns) { /* The rate was changed to a shorter period. */
        debt_ns = period_ns;
        bucket->full_ns = now_ns + debt_ns;
    }
    debt_ns += token_ns;
    if (debt_ns > period_ns)
        return (uint32_t)((debt_ns - period_ns + RATES_SECOND_NS - 1) / RATES_SECOND_NS);
    *bucket = (struct rates_bucket){key, now_ns + debt_ns};
    return 0;
}
