/* The external services and the worker, behind common/http/http_client.h. They keep the history's ledger.
 *
 * Work that has started continues when its gateway gives up, and ends only if its service crashes. A
 * keyed write happens once for each key, and its retry waits for a running attempt. */
#ifndef MAROON_TESTS_RULES_PROVIDER_H
#define MAROON_TESTS_RULES_PROVIDER_H

#include "history.h"

void provider_crash(enum service service, uint32_t down_ms);
/* The method responds with 429 for this long. */
void provider_throttle(Target target, uint32_t length_ms);

bool provider_is_idle(void);
/* Looks up a request in the ledger. */
struct entry *provider_entry(const char *method, const Effect *effect);

#endif
