/* key_markers: recognizes a retry whose caller has changed.
 *
 * Each caller has its own idempotency keys, but two kinds of client can change callers without knowing it: a
 * browser drops its cookie, and an operator renames the API key of a partition or worker. Their calls also store a
 * marker: a record without a result, which the client's key and the method select, whoever the caller is. It lasts
 * as long as the call's key. The request is no part of it, because its fields may come from cookies too.
 *
 * Threads, determinism: as the runtime. Below level 10, no request has a marker. */
#ifndef MAROON_RUNTIME_KEY_MARKERS_H
#define MAROON_RUNTIME_KEY_MARKERS_H

#include "runtime/internal.h"

struct key_marker {
    uint8_t key[16];
    bool is_checked, is_stored;
};

/* `extension` does not yet include the context's caller. `guest_key` is read only with WIRE_BODY_GUEST_KEY
 * among the body's `flags`. `method` may be NULL. */
struct key_marker runtime_key_marker(const struct runtime *runtime,
                                     const struct method_entry *method, uint16_t flags,
                                     const struct wire_body_extension *extension,
                                     const uint8_t *guest_key);

/* For a request whose own key is unknown. Returns OK, or refuses it in the context. */
enum mrn_code runtime_key_marker_check(struct runtime *runtime, const struct key_marker *marker);

/* When the context's call stores its result. The marker may exceed the store's limits. `method` may be NULL. */
void runtime_key_marker_store(struct runtime *runtime, const struct schema_method *method,
                              const struct key_marker *marker);

#endif
