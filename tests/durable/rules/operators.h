/* Operators, who use the commands of `maroonctl`, the log and the provider's ledger. The node must be up. */
#ifndef MAROON_TESTS_RULES_OPERATORS_H
#define MAROON_TESTS_RULES_OPERATORS_H

#include "scenario.h"

void operator_cancel(const struct action *action);
void operator_move(const struct action *action);
void operator_pause_all(bool pauses);
void operator_pause(const struct action *action);
void operator_resume(const struct action *action);
void operator_retry(const struct action *action);
void operator_repair(const struct action *action);
void operator_repair_at(const struct action *action);
void operator_resolve(const struct action *action);
/* One round of the runbook for restored calls. */
void operator_reconcile(const struct action *action);
void operator_deploy(const struct action *action);
void operator_configure(const struct action *action);
void operator_upgrade(const struct action *action);

/* Does what the manual requires for all calls to end, and no more: deploys the correct version, repairs
 * bugs, ends its own pauses, and resolves holds. */
void operator_heal(void);

#endif
