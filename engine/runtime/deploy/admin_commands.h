/* admin_commands: what the handlers of admin commands share.
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_ADMIN_COMMANDS_H
#define MAROON_RUNTIME_ADMIN_COMMANDS_H

#include "runtime/internal.h"

/* Runs `method` as a transaction whose request is the epoch's command, from `offset_bytes` on. Returns
 * whether it committed; otherwise `outcome` has the refusal. */
bool runtime_order_transaction(struct runtime *runtime, const struct method_entry *method,
                               const struct runtime_epoch *epoch, uint32_t offset_bytes,
                               struct runtime_order_outcome *outcome);

#endif
