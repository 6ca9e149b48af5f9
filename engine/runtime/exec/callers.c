#include "runtime/exec/callers.h"

#include <assert.h>
#include <string.h>

#include "common/mutant.h"
#include "proto/caller_denial.h"
#include "proto/caller_key.h"
#include "runtime/upcalls.h"
#include "schema/access.h"

void runtime_caller_begin(struct mrn_context *context, const char *bytes, uint32_t length_bytes) {
    assert(length_bytes <= sizeof context->caller);
    if (length_bytes > 0)
        memcpy(context->caller, bytes, length_bytes);
    context->caller_bytes = length_bytes;
}

/* ---- access rules ---- */

bool runtime_rules_admit(const struct mrn_context *context, const struct method_entry *method) {
    const struct schema_access *allow = &method->schema->allow;
    if (!runtime_has(context->runtime, FEATURE_CALLERS))
        return true;
    for (uint32_t i = 0; i < allow->count; i++)
        if (caller_matches_rule(context->caller, context->caller_bytes, allow->rules[i]))
            return true;
    return false;
}

enum mrn_code runtime_rules_refuse(struct mrn_context *context, const struct method_entry *method) {
    const struct schema_method *schema = method->schema;
    char message[CALLER_DENIAL_BYTES];
    _Static_assert(sizeof message <= REASON_STORED_BYTES, "the message is stored whole");
    caller_describe_denial(context->caller, context->caller_bytes, schema->service, schema->name,
                           schema->allow.rules, schema->allow.count, message);
    return mrn_fail(
        context, context->caller_bytes == 0 ? MRN_CODE_UNAUTHENTICATED : MRN_CODE_PERMISSION_DENIED,
        message);
}

/* ---- idempotency keys ---- */

void runtime_callers_note(struct runtime *runtime) {
    if (runtime_catalogue(runtime)->tasks.callers_since_us == 0)
        runtime_catalogue_change(runtime)->tasks.callers_since_us = tasks_key_time_us(runtime) + 1;
}

bool runtime_key_is_known(const struct runtime *runtime, const uint8_t key[16]) {
    struct maroon_joined joined;
    struct stored_key stored;
    return runtime_keys_find(runtime, key) != NULL ||
           runtime_key_store_find(runtime, key, &stored) ||
           tasks_joined(runtime, key, &joined) != NULL;
}

/* Whether the transaction may be the retry of an anonymous call, sent before its client had a
 * credential. Such a record holds no caller's result, and anyone who knew its key and request could
 * read it. A method that admits anonymous calls explicitly keeps getting them beside authenticated
 * ones, so only its older records count: a stranger must not preempt a caller's key. */
static bool retries_anonymous_call(const struct runtime *runtime, const struct method_entry *method,
                                   const struct wire_body_extension *extension) {
    uint64_t since_us = runtime_catalogue(runtime)->tasks.callers_since_us;
    if (tasks_key_time_us(runtime) >= since_us + runtime->span_us)
        return false;
    const struct key_record *record = runtime_keys_find(runtime, extension->idempotency_key);
    struct maroon_joined joined;
    struct maroon_task task;
    struct stored_key stored;
    /* Converted to service time, a call from before a jump of the clock seems older. */
    const uint64_t leaped_us = runtime_catalogue(runtime)->tasks.leaped_us;
    const void *request_hash;
    bool older;
    if (record != NULL) {
        request_hash = record->request_hash;
        older = record->logical_time_us < since_us;
    } else if (runtime_key_store_find(runtime, extension->idempotency_key, &stored)) {
        request_hash = stored.request_hash;
        older = stored.call.id != 0 ? stored.call.begun_us < since_us + leaped_us
                                    : stored.time_us < since_us;
    } else if (tasks_joined(runtime, extension->idempotency_key, &joined) != NULL &&
               tasks_read(runtime, joined.task, &task)) {
        request_hash = &joined.hash_low;
        older = task.begun_us < since_us + leaped_us;
    } else {
        return false;
    }
    if (memcmp(request_hash, extension->request_hash, sizeof extension->request_hash) != 0)
        return false;
    return older || method == NULL || method->schema == NULL ||
           !schema_access_has(&method->schema->allow, SCHEMA_ALLOW_ANYONE);
}

struct wire_hash runtime_callers_key(const uint8_t key[16], const char *caller) {
    const struct caller_key input = caller_key_make(key, caller);
    return wire_hash_blake2b(&input, sizeof input);
}

void runtime_callers_scope_key(const struct runtime *runtime, const struct method_entry *method,
                               struct wire_body_extension *extension) {
    if (MUTANT(key_unscoped))
        return;
    struct wire_hash scoped =
        runtime_callers_key(extension->idempotency_key, runtime->context.caller);
    if (!retries_anonymous_call(runtime, method, extension) ||
        runtime_key_is_known(runtime, scoped.bytes))
        memcpy(extension->idempotency_key, scoped.bytes, sizeof extension->idempotency_key);
}

/* ---- results ---- */

static uint64_t keyed_hash(const struct runtime *runtime, const uint8_t *digest) {
    return wire_hash_body(&runtime->digest_key, 0, digest, CALLER_DIGEST_BYTES).low;
}

uint64_t runtime_caller_hash(const struct runtime *runtime) {
    uint8_t digest[CALLER_DIGEST_BYTES];
    caller_digest(runtime->context.caller, digest);
    return keyed_hash(runtime, digest);
}

bool runtime_result_is_visible(const struct runtime *runtime, const struct runtime_result *result,
                               const struct runtime_viewer *viewer) {
    if (!result->has_caller || viewer->is_operator || MUTANT(result_not_withheld))
        return true;
    if (viewer->caller_digest != NULL)
        return keyed_hash(runtime, viewer->caller_digest) == result->caller_hash;
    /* A seal drops the results of a range, so those that are kept were submitted by this owner. */
    const struct range_record *range =
        runtime_state_at(&runtime->state, runtime_range_place(runtime, wire_tx_range(result->id)));
    return range->owner == viewer->owner;
}
