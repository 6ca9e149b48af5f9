/* Gateways, with the real code of gateway/outside. clock.c stands in for its event loop, provider.c for
 * its HTTP client, and this module for its link to the nodes. `index` counts modulo their number. */
#ifndef MAROON_TESTS_RULES_GATEWAYS_H
#define MAROON_TESTS_RULES_GATEWAYS_H

#include <stdint.h>

/* Call it once. The path must stay valid. */
void gateways_prepare(const char *outside_file);

void gateway_start(uint32_t index);
/* Each starts a successor. */
void gateway_crash(uint32_t index);
void gateway_drain(uint32_t index);
void gateways_crash_all(void); /* also those that are draining */

/* Calls a method of the application as a client, and returns the call's id. */
uint64_t gateway_call(uint32_t index, const char *method, const void *request);

#endif
