#include "runtime/exec/key_markers.h"

#include "proto/refusals.h"
#include "runtime/exec/callers.h"
#include "runtime/exec/idempotency.h"
#include "runtime/upcalls.h"
#include "schema/access.h"

struct key_marker runtime_key_marker(const struct runtime *runtime,
                                     const struct method_entry *method, uint16_t flags,
                                     const struct wire_body_extension *extension,
                                     const uint8_t *guest_key) {
    struct key_marker marker = {0};
    if (method == NULL || method->schema == NULL || !runtime_has(runtime, FEATURE_DECISIONS))
        return marker;

    const bool has_caller = runtime->context.caller_bytes > 0;
    const bool has_cookie = flags & WIRE_BODY_GUEST_KEY;
    const bool is_service = has_caller && !has_cookie && (flags & WIRE_BODY_RETRIES_BUGS);
    if (is_service) {
        marker.is_checked = marker.is_stored = true;
    } else if ((has_cookie || !has_caller) &&
               schema_access_has(&method->schema->allow, SCHEMA_ALLOW_ANYONE)) {
        marker.is_checked = !has_cookie;
        marker.is_stored = has_cookie;
    } else {
        return marker;
    }

    /* No caller has an empty id, so no call is stored under a marker's key. */
    const uint64_t scope[2] = {method->ids, is_service};
    const struct wire_hash hash =
        wire_hash_blake2b_pair(has_cookie ? guest_key : extension->idempotency_key,
                               sizeof extension->idempotency_key, scope, sizeof scope);
    memcpy(marker.key, runtime_callers_key(hash.bytes, "").bytes, sizeof marker.key);
    return marker;
}

enum mrn_code runtime_key_marker_check(struct runtime *runtime, const struct key_marker *marker) {
    struct mrn_context *context = &runtime->context;
    struct stored_key stored;
    struct maroon_joined running;
    if (!marker->is_checked)
        return MRN_CODE_OK;
    if (tasks_joined(runtime, marker->key, &running))
        stored.caller = running.hash_low; /* tasks/markers.h */
    else if (!runtime_key_store_find(runtime, marker->key, &stored))
        return MRN_CODE_OK;
    if (context->caller_bytes == 0)
        return runtime_fail(context, MRN_CODE_UNAUTHENTICATED, REFUSAL_KEY_NEEDS_CALLER);

    /* A caller's own marker may expire a little later than its key. */
    return stored.caller == runtime_idempotency_caller(runtime)
               ? MRN_CODE_OK
               : runtime_fail(context, MRN_CODE_FAILED_PRECONDITION, REFUSAL_KEY_OTHER_CALLER);
}

void runtime_key_marker_store(struct runtime *runtime, const struct schema_method *method,
                              const struct key_marker *marker) {
    struct stored_key stored;
    if (!marker->is_stored || runtime_key_store_find(runtime, marker->key, &stored))
        return;

    stored = (struct stored_key){.time_us = tasks_key_time_us(runtime),
                                 .caller = runtime_idempotency_caller(runtime)};
    memcpy(stored.key, marker->key, sizeof stored.key);
    runtime_key_store_add(runtime, &stored, "", method != NULL ? method->idempotency_span_s : 0);
}
