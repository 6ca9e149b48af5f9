/* admin_app_config_legacy: orders a change of the configuration below FEATURE_PARTIAL_CONFIG.
 *
 * There, a command damages the values of variable length that it does not name, so the leader adds
 * them. They must still be current when the command executes. The leader therefore completes one
 * command at a time, and first orders a barrier: a command that changes nothing. Once that has an
 * outcome, every earlier command has been executed or lost, including those of earlier leaders.
 *
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_APP_CONFIG_LEGACY_H
#define MAROON_ADMIN_APP_CONFIG_LEGACY_H

#include "controlplane/admin/admin_tasks.h"

/* Copies a WIRE_ORDER_CONFIGURE. `done` is called once, perhaps at once, with the response of
 * admin_orders_give or a refusal. */
void admin_app_config_complete(const struct admin_setup *setup, struct admin_reads *reads,
                               const void *order, size_t order_bytes, admin_tasks_done done,
                               void *context);

#endif
