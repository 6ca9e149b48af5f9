#include "runtime/state/secret.h"

#include <sodium.h>
#include <string.h>

#include "runtime/choice.h"
#include "runtime/internal.h"

#define SECRET_OFFSET 3520 /* in page 0 */

struct secret {
    uint8_t key[RUNTIME_SECRET_BYTES];
    uint64_t draw_count;
};
static_assert(REGION_DEPLOYED_OFFSET + sizeof(struct deployed_head) <= SECRET_OFFSET &&
                  SECRET_OFFSET + sizeof(struct secret) <= ROW_BLOBS_HEAD_OFFSET,
              "it fits between the other heads");
static_assert(RUNTIME_SECRET_BYTES == crypto_stream_chacha20_KEYBYTES &&
                  sizeof(uint64_t) == crypto_stream_chacha20_NONCEBYTES,
              "a key and a nonce");

static struct secret *secret_change(struct runtime *runtime) {
    return runtime_state_change(&runtime->state, SECRET_OFFSET, sizeof(struct secret));
}

void runtime_secret_set(struct runtime *runtime, const uint8_t key[RUNTIME_SECRET_BYTES]) {
    memcpy(secret_change(runtime)->key, key, RUNTIME_SECRET_BYTES);
}

void runtime_secret_erase(struct runtime *runtime) {
    memset(secret_change(runtime)->key, 0, RUNTIME_SECRET_BYTES);
}

bool runtime_secret_draw(struct runtime *runtime, void *ret_bytes, uint32_t length_bytes) {
    struct secret *secret = secret_change(runtime);
    if (sodium_is_zero(secret->key, sizeof secret->key))
        return false;
    uint64_t nonce = secret->draw_count++;
    nonce = RUNTIME_CHOOSE(runtime, nonce, .kind = RUNTIME_CHOICE_NONCE, length_bytes);
    if (length_bytes > 0)
        crypto_stream_chacha20(ret_bytes, length_bytes, (const uint8_t *)&nonce, secret->key);
    return true;
}
