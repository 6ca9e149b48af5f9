#include "runtime/exec/read.h"

#include <assert.h>
#include <string.h>

#include "common/mutant.h"
#include "runtime/exec/app_config.h"
#include "runtime/exec/callers.h"
#include "runtime/exec/partition.h"
#include "runtime/internal.h"
#include "runtime/upcalls.h"

/* Handlers of maroon/application.h may write, whatever their .proto says: only a schema's methods are
 * held to it, by the functions that write rows. A tracked read refuses the writes of such handlers. */
static bool changes_nothing(const struct runtime *runtime, const struct method_entry *method) {
    return method != NULL &&
           (method->schema != NULL ? method->schema->reads : runtime->rows.read_set != NULL);
}

static const struct method_entry *find_method(struct runtime *runtime, uint32_t service,
                                              uint32_t method) {
    const struct method_entry *current = NULL;
    if (runtime->deployment != NULL && runtime->context.local_read)
        current = runtime_app_config_reader(method);
    if (current == NULL && runtime->deployment != NULL && tasks_is_legacy(runtime))
        current = tasks_legacy_read_method(runtime, service, method);
    return current != NULL ? current : runtime_method_find(runtime, service, method);
}

static uint64_t call_hash(const struct runtime *runtime, const struct method_entry *method,
                          const char *caller, uint32_t caller_bytes, const void *request,
                          size_t request_bytes) {
    uint64_t hash = method->ids;
    if (caller_bytes > 0)
        hash = wire_hash_body(&runtime->digest_key, hash, caller, caller_bytes).low;
    return request_bytes > 0
               ? wire_hash_body(&runtime->digest_key, hash, request, request_bytes).low
               : hash;
}

static enum mrn_code read_checked(struct mrn_context *context, const struct method_entry *method,
                                  const void *request, size_t request_bytes) {
    const struct schema_field *key = runtime_partition_key(method);
    if (runtime_has_rules(method) && !runtime_rules_admit(context, method) &&
        !MUTANT(rule_unchecked_in_read))
        return runtime_rules_refuse(context, method);
    if (runtime_is_foreign(context->runtime, key, request, request_bytes) &&
        !MUTANT(partition_unchecked_in_read))
        return runtime_refuse_foreign(context, key, request, request_bytes);
    return runtime_handle(context, request, request_bytes);
}

int runtime_read_as(struct runtime *runtime, uint64_t nonce, const char *caller,
                    uint32_t caller_bytes, uint32_t service, uint32_t method, const void *request,
                    size_t request_bytes, struct runtime_result *ret_result) {
    const struct region_header *header = region(runtime);
    const struct method_entry *found = find_method(runtime, service, method);
    struct mrn_context *context = &runtime->context;
    uint64_t seed;
    assert(!runtime->paused);
    if (runtime->stopped)
        return MRN_ERR_CLOSED;
    if (!runtime_deployment_ready(runtime) ||
        (caller_bytes > 0 && !runtime_has(runtime, FEATURE_CALLERS)))
        return MRN_ERR_AGAIN;
    if (!changes_nothing(runtime, found) || request_bytes > runtime->rules.max_transaction_bytes)
        return MRN_ERR_UNSUPPORTED;
    memcpy(&seed, header->epoch_hash.bytes, sizeof seed);
    if (runtime_has(runtime, FEATURE_INDEPENDENT_RANDOM))
        seed += nonce != 0
                    ? nonce
                    : call_hash(runtime, found, caller, caller_bytes, request, request_bytes);
    runtime_context_begin(context, found, 0, header->logical_time_us, seed);
    if (caller_bytes > 0)
        runtime_caller_begin(context, caller, caller_bytes);
    enum mrn_code code = read_checked(context, found, request, request_bytes);
    runtime->state.failed = false; /* an unreadable key file fails only this read */
    runtime_caller_end(context);
    *ret_result = (struct runtime_result){.epoch_seq = header->exec_seq,
                                          .logical_time_us = header->logical_time_us,
                                          .code = (uint32_t)code,
                                          .method_key = wire_method_key(service, method),
                                          .length_bytes = context->response_bytes,
                                          .bytes = context->response + sizeof(uint32_t)};
    return 0;
}

int runtime_read(struct runtime *runtime, uint32_t service, uint32_t method, const void *request,
                 size_t request_bytes, struct runtime_result *ret_result) {
    runtime->context.local_read = true;
    int error =
        runtime_read_as(runtime, 0, NULL, 0, service, method, request, request_bytes, ret_result);
    runtime->context.local_read = false;
    return error;
}
