/* key_text: how messages show the key of a row or a queue (docs/concepts/security.md, "Masked secrets").
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_KEY_TEXT_H
#define MAROON_RUNTIME_KEY_TEXT_H

#include <stdio.h>

#include "common/secrets.h"
#include "runtime/internal.h"

static inline bool runtime_row_key_is_secret(const struct schema_table *table) {
    for (uint32_t i = 0; i < table->key_count; i++)
        if (secrets_is_name(table->key[i]->name))
            return true;
    return false;
}

/* Whether texts that are stored or hashed mask secret keys. Those of earlier levels are frozen. */
static inline bool runtime_masks_keys(const struct runtime *runtime) {
    return runtime_has(runtime, FEATURE_DECISIONS);
}

/* As schema_key_text, for such a text. */
static inline void runtime_row_key_text(const struct runtime *runtime,
                                        const struct schema_table *table, const void *row,
                                        char *ret_text, size_t room_bytes) {
    if (runtime_masks_keys(runtime) && runtime_row_key_is_secret(table))
        snprintf(ret_text, room_bytes, SECRETS_HIDDEN);
    else
        schema_key_text(table, row, ret_text, room_bytes);
}

#endif
