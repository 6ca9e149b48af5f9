/* lookahead: prefetches the rows that the next transactions of an epoch will use.
 *
 * Most methods build their keys from fields of the request. The runtime samples calls to learn which
 * fields those are, and keeps the result as rules for each method:
 *
 *   key of Stock = (lines[].warehouse, lines[].item)
 *
 * Before a group of transactions runs, the rules turn their requests into keys, and all of those are
 * looked up together, so that their cache misses overlap.
 *
 * Rules are hints. They are not part of the state and may differ between nodes; a wrong or outdated
 * rule only wastes time. Requests need not be valid. Threads: as the runtime. */
#ifndef MAROON_RUNTIME_LOOKAHEAD_H
#define MAROON_RUNTIME_LOOKAHEAD_H

#include "runtime/tables/rows.h"

#define LOOKAHEAD_METHODS 128 /* more than this share slots */
#define LOOKAHEAD_RULES 8     /* per method */
#define LOOKAHEAD_KEY_FIELDS 4

struct lookahead_rule {
    /* For each field of the key, the request fields that have always had its value. Bit n is field n
     * of the request, and bit 32 + n is field n of the nested message. */
    uint64_t sources[LOOKAHEAD_KEY_FIELDS];
    uint32_t table; /* index in the application */
    uint8_t nested; /* number of a message field, each element of which gives a key; 0: none */
    uint8_t score;  /* rises with each sample that confirms the rule, and falls with the others */
    bool confirmed; /* by the current sample */
};

struct lookahead_method {
    uint32_t call_count, rule_count;
    struct lookahead_rule rules[LOOKAHEAD_RULES];
};

struct lookahead {
    struct lookahead_method methods[LOOKAHEAD_METHODS];
    struct lookahead_method *sampled; /* the running call's method, if the call is a sample */
    const uint8_t *request;           /* the sample's */
    size_t request_bytes;
    uint32_t keys_left;   /* that the sample may still examine */
    uint32_t rule_count;  /* of all methods */
    uint64_t found_count; /* rows that have been prefetched */
};

struct runtime_body;

/* Counts a call of the method with this lookahead_slot. Returns whether it is a sample, which
 * must end with runtime_lookahead_end_sample. The request is borrowed until then. */
static inline bool runtime_lookahead_begin_sample(struct lookahead *lookahead, size_t slot,
                                                  const void *request, size_t request_bytes) {
    enum { CALLS_PER_SAMPLE = 127, KEYS_PER_SAMPLE = 16 };
    struct lookahead_method *method = &lookahead->methods[slot];
    if (++method->call_count < CALLS_PER_SAMPLE || lookahead->sampled != NULL)
        return false;
    method->call_count = 0;
    lookahead->sampled = method;
    lookahead->request = request;
    lookahead->request_bytes = request_bytes;
    lookahead->keys_left = KEYS_PER_SAMPLE;
    return true;
}
void runtime_lookahead_end_sample(struct lookahead *lookahead);

/* The sampled call uses this key, in its stored form, of a table of its application. */
void runtime_lookahead_learn(struct runtime *runtime, uint32_t table, const void *key);

/* Prefetches for some of the first bodies, and returns how many: at least one. */
uint32_t runtime_lookahead_prefetch(struct runtime *runtime, const struct runtime_body *bodies,
                                    uint32_t count);

/* Prefetches the slot of the body's idempotency key, if it has one. */
void runtime_lookahead_prefetch_key(const struct runtime *runtime, const struct runtime_body *body);

/* While old calls are being retried, starts the disk reads for the keys of these bodies, so that they
 * overlap. Returns the number of bodies that it has covered: at least one. */
uint32_t runtime_lookahead_read_keys(const struct runtime *runtime,
                                     const struct runtime_body *bodies, uint32_t count);

#endif
