#include "security/revocations.h"

#include <assert.h>
#include <pthread.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include <maroon/error.h>

#define SLOTS 32768 /* a power of two, well above REVOCATIONS_MAX */

/* A writer stores the name, and then its slot and the count with release; readers load them with acquire. */
struct revocations {
    pthread_mutex_t writing;
    _Atomic uint32_t count;
    _Atomic uint16_t slots[SLOTS]; /* index + 1; 0: empty */
    char names[REVOCATIONS_MAX][IDENTITY_NAME_BYTES];
    uint64_t digests[REVOCATIONS_MAX + 1]; /* by count */
};

struct revocations *revocations_create(void) {
    struct revocations *revocations = calloc(1, sizeof *revocations);
    if (revocations != NULL)
        pthread_mutex_init(&revocations->writing, NULL);
    return revocations;
}

void revocations_destroy(struct revocations *revocations) {
    if (revocations != NULL)
        pthread_mutex_destroy(&revocations->writing);
    free(revocations);
}

/* Returns whether the set has the name. *ret_slot is its slot, or the empty one that it would get. */
static bool find(const struct revocations *revocations, const char *name, uint32_t *ret_slot) {
    uint32_t hash = 2166136261u; /* FNV-1a; only operators choose the names */
    for (const char *next = name; *next != '\0'; next++)
        hash = (hash ^ (uint8_t)*next) * 16777619u;
    for (*ret_slot = hash % SLOTS;; *ret_slot = (*ret_slot + 1) % SLOTS) {
        uint16_t entry = atomic_load_explicit(&revocations->slots[*ret_slot], memory_order_acquire);
        if (entry == 0 || strcmp(revocations->names[entry - 1], name) == 0)
            return entry != 0;
    }
}

/* SipHash-2-4 with a key of zeros. Peers compare sums of these, so it must not change. */
static uint64_t name_digest(const char *name) {
    static const uint8_t key[crypto_shorthash_KEYBYTES];
    uint64_t digest;
    (void)crypto_shorthash((uint8_t *)&digest, (const uint8_t *)name, strlen(name), key);
    return digest;
}

int revocations_add(struct revocations *revocations, const char *name) {
    if (!identity_name_is_valid(name))
        return MRN_ERR_INVALID;
    pthread_mutex_lock(&revocations->writing);
    uint32_t slot, count = revocations_count(revocations);
    int error = find(revocations, name, &slot) ? MRN_ERR_EXISTS
                : count == REVOCATIONS_MAX     ? MRN_ERR_FULL
                                               : 0;
    if (error == 0) {
        memcpy(revocations->names[count], name, strlen(name) + 1);
        revocations->digests[count + 1] = revocations->digests[count] + name_digest(name);
        atomic_store_explicit(&revocations->slots[slot], (uint16_t)(count + 1),
                              memory_order_release);
        atomic_store_explicit(&revocations->count, count + 1, memory_order_release);
        assert(revocations_contain(revocations, name)); /* it takes effect at once */
    }
    pthread_mutex_unlock(&revocations->writing);
    return error;
}

bool revocations_contain(const struct revocations *revocations, const char *name) {
    uint32_t slot;
    return revocations != NULL && find(revocations, name, &slot);
}

uint32_t revocations_count(const struct revocations *revocations) {
    return revocations != NULL ? atomic_load_explicit(&revocations->count, memory_order_acquire)
                               : 0;
}

const char *revocations_name(const struct revocations *revocations, uint32_t index) {
    assert(index < revocations_count(revocations)); /* later entries may be half written */
    return revocations->names[index];
}

uint64_t revocations_digest(const struct revocations *revocations, uint32_t count) {
    assert(count <= revocations_count(revocations));
    return count != 0 ? revocations->digests[count] : 0;
}
