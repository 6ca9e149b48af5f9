/* A record starts with its length, at a multiple of 8, and never wraps. The length 0 marks the unused
 * rest of the ring. */
#include "common/epoch_tap.h"

#include <stdlib.h>
#include <string.h>

static uint32_t padded(uint32_t bytes) {
    return (bytes + 7) & ~UINT32_C(7);
}

struct epoch_tap *epoch_tap_create(void) {
    struct epoch_tap *tap = calloc(1, sizeof *tap);
    if (!tap || !(tap->ring = malloc(EPOCH_TAP_BYTES))) {
        free(tap);
        return NULL;
    }
    atomic_init(&tap->retain_after, UINT64_MAX);
    return tap;
}

void epoch_tap_destroy(struct epoch_tap *tap) {
    if (tap)
        free(tap->ring);
    free(tap);
}

void *epoch_tap_reserve(struct epoch_tap *tap, uint32_t record_bytes) {
    uint64_t head = atomic_load_explicit(&tap->head, memory_order_relaxed);
    uint64_t at = head % EPOCH_TAP_BYTES, bytes = padded(record_bytes);
    uint64_t skipped = at + bytes > EPOCH_TAP_BYTES ? EPOCH_TAP_BYTES - at : 0;
    tap->reserved = head + skipped + bytes;
    if (tap->reserved - atomic_load_explicit(&tap->tail, memory_order_acquire) > EPOCH_TAP_BYTES)
        return NULL;
    if (skipped)
        memset(tap->ring + at, 0, sizeof record_bytes);
    return tap->ring + (skipped ? 0 : at);
}

void epoch_tap_commit(struct epoch_tap *tap) {
    atomic_store_explicit(&tap->head, tap->reserved, memory_order_release);
}

const void *epoch_tap_peek(struct epoch_tap *tap, uint32_t *ret_record_bytes) {
    uint64_t tail = atomic_load_explicit(&tap->tail, memory_order_relaxed);
    uint64_t at = tail % EPOCH_TAP_BYTES;
    if (tail == atomic_load_explicit(&tap->head, memory_order_acquire))
        return NULL;
    memcpy(ret_record_bytes, tap->ring + at, sizeof *ret_record_bytes);
    if (*ret_record_bytes)
        return tap->ring + at;
    atomic_store_explicit(&tap->tail, tail + EPOCH_TAP_BYTES - at, memory_order_release);
    memcpy(ret_record_bytes, tap->ring, sizeof *ret_record_bytes);
    return tap->ring;
}

void epoch_tap_consume(struct epoch_tap *tap, uint32_t record_bytes) {
    atomic_fetch_add_explicit(&tap->tail, padded(record_bytes), memory_order_release);
}
