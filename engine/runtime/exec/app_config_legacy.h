/* app_config_legacy: the memory of WIRE_ORDER_CONFIGURE below FEATURE_PARTIAL_CONFIG.
 *
 * There, the command releases the scratch memory of the values that it keeps, and overwrites them
 * while it saves the row. The wrong values must stay the same, because other nodes have them in their
 * snapshots. But an overwritten address refuses the command instead of crashing the node.
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_APP_CONFIG_LEGACY_H
#define MAROON_RUNTIME_APP_CONFIG_LEGACY_H

#include "proto/wire_orders.h"
#include "schema/spans.h"

struct legacy_config_memory {
    struct schema_memory memory; /* scratch memory, with the same addresses on every node */
    uint64_t decoded_bytes;      /* an address beyond them is invalid */
    bool is_decoded;             /* the caller sets it before saving */
};

/* The struct must not move afterwards. The transaction must not have used scratch memory yet. */
void legacy_config_memory_init(struct legacy_config_memory *legacy);

/* Responds with a command that has the fields of this one, and all values of variable length in `row`. */
void legacy_config_complete(struct wire_order_configure order, const uint8_t *numbers,
                            const uint8_t *named_values, size_t value_bytes,
                            const struct schema_message *message, const void *row);

#endif
