/* Callers in the runtime: access rules, the scope of idempotency keys, and who may see a result
 * (protocol.md §8).
 *
 * The context holds the caller of the call that is running. It is anonymous between calls, so
 * anonymous calls need not set it.
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_CALLERS_H
#define MAROON_RUNTIME_CALLERS_H

#include "proto/caller.h"
#include "runtime/internal.h"

/* Returns the encoded caller (proto/caller.h) of the running call. Its length is 0 if the call is
 * anonymous. The bytes are valid until the transaction, read or step ends. */
static inline const char *runtime_caller(const struct mrn_context *context,
                                         uint32_t *ret_length_bytes) {
    *ret_length_bytes = context->caller_bytes;
    return context->caller;
}

/* `bytes` must be a valid caller. */
void runtime_caller_begin(struct mrn_context *context, const char *bytes, uint32_t length_bytes);
static inline void runtime_caller_end(struct mrn_context *context) {
    context->caller_bytes = 0;
}

/* ---- access rules ---- */

static inline bool runtime_has_rules(const struct method_entry *method) {
    return method->schema != NULL && method->schema->allow.count > 0;
}

/* Whether the method admits the context's caller. Requires runtime_has_rules. */
bool runtime_rules_admit(const struct mrn_context *context, const struct method_entry *method);
/* Fails a call that the rules do not admit. */
enum mrn_code runtime_rules_refuse(struct mrn_context *context, const struct method_entry *method);

/* ---- transactions that have a caller ---- */

/* Records when the cluster executed its first such transaction. Not within a transaction. */
void runtime_callers_note(struct runtime *runtime);

/* Whether a result is stored under this key, or a durable call has it. */
bool runtime_key_is_known(const struct runtime *runtime, const uint8_t key[16]);

/* Returns the key under which the caller with this id stores its idempotency key. */
struct wire_hash runtime_callers_key(const uint8_t key[16], const char *caller);

/* Replaces the idempotency key in `extension` by the one under which the context's caller finds its
 * results. `method` may be NULL. */
void runtime_callers_scope_key(const struct runtime *runtime, const struct method_entry *method,
                               struct wire_body_extension *extension);

/* Returns the keyed hash of the context's caller, which is stored with its result. */
uint64_t runtime_caller_hash(const struct runtime *runtime);

#endif
