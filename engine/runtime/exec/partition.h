/* Refuses the requests whose partition key (schema/partition.h) names another partition.
 *
 * The check applies to what arrives from outside: transactions, reads and imported rows. It does not
 * apply to the calls that a method starts in its own cluster. A refusal changes nothing, and is not
 * stored under an idempotency key. Its code is one that gateways of all releases report with
 * `Maroon-Outcome: none`.
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_EXEC_PARTITION_H
#define MAROON_RUNTIME_EXEC_PARTITION_H

#include <inttypes.h>

#include "runtime/internal.h"
#include "schema/partition.h"

/* `key` may be NULL. */
static inline bool runtime_is_foreign(const struct runtime *runtime, const struct schema_field *key,
                                      const void *bytes, size_t length_bytes) {
    return key != NULL && schema_partition_of(key, bytes, length_bytes) != runtime->partition &&
           runtime_has(runtime, FEATURE_PARTITIONS) && !runtime->config.serves_all_partitions;
}

static inline const struct schema_field *runtime_partition_key(const struct method_entry *method) {
    return method != NULL && method->schema != NULL ? method->schema->partition_key : NULL;
}

/* Fails a call for which runtime_is_foreign holds. */
__attribute__((cold)) static inline enum mrn_code
runtime_refuse_foreign(struct mrn_context *context, const struct schema_field *key,
                       const void *bytes, size_t length_bytes) {
    return runtime_fail_reason(context, REASON_WRONG_PARTITION, NULL, "%" PRIu32 "|%" PRIu32 "|%s",
                               schema_partition_of(key, bytes, length_bytes),
                               context->runtime->partition, key->name);
}

#endif
