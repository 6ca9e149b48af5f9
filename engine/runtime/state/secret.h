/* secret: the replicated key from which methods draw secure random values (level 9).
 *
 * A draw is a ChaCha20 stream whose nonce is the number of earlier draws. That number is part of the state,
 * and a rollback leaves it alone, so no two draws share a stream. Each leader replaces the key when its term
 * starts, and hourly (WIRE_ORDER_SECRET). A restore erases the key, because the lost cluster has used it.
 *
 * Threads: as the runtime. */
#ifndef MAROON_RUNTIME_SECRET_H
#define MAROON_RUNTIME_SECRET_H

#include <stdbool.h>
#include <stdint.h>

#define RUNTIME_SECRET_BYTES 32

struct runtime;

/* Requires FEATURE_SECURE_RANDOM. A key of zeros counts as none. */
void runtime_secret_set(struct runtime *runtime, const uint8_t key[RUNTIME_SECRET_BYTES]);
void runtime_secret_erase(struct runtime *runtime);

/* Changes the state, so it is not for reads. Returns false, and writes nothing, if there is no key. */
bool runtime_secret_draw(struct runtime *runtime, void *ret_bytes, uint32_t length_bytes);

#endif
