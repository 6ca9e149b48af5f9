/* idempotency: the steps of a transaction that has an idempotency key.
 *
 * Threads, determinism: as the runtime. A refusal leaves its message in the context. */
#ifndef MAROON_RUNTIME_IDEMPOTENCY_H
#define MAROON_RUNTIME_IDEMPOTENCY_H

#include "runtime/exec/key_markers.h"
#include "runtime/internal.h"

/* Before the method runs. Returns true, and sets the result, if it must not run: the transaction is a
 * retry, it reuses a key, or its key has no room. With `may_be_forgotten`, an unknown key is refused too. */
bool runtime_idempotency_answer(struct runtime *runtime, const struct wire_body_extension *key,
                                const struct key_marker *marker, bool may_be_forgotten,
                                enum mrn_code *ret_code);

/* After the method, within its transaction. Returns whether the result is to be stored. If it has no
 * room, *code becomes a refusal. */
bool runtime_idempotency_admit(struct runtime *runtime, enum mrn_code *code);

/* After the transaction: stores the context's result. */
void runtime_idempotency_store(struct runtime *runtime, const struct wire_body_extension *key,
                               enum mrn_code code);

/* Returns the context's caller, as the key store identifies it. */
uint64_t runtime_idempotency_caller(const struct runtime *runtime);

#endif
