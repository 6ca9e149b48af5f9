/* The cluster's members as this gateway sees them, in its log and its status.
 *
 * Threads: members_log on the main thread only; members_json on any. */
#ifndef MAROON_GATEWAY_SERVER_MEMBERS_H
#define MAROON_GATEWAY_SERVER_MEMBERS_H

#include <stddef.h>

#include "gateway/gateway.h"

#define MEMBERS_JSON_BYTES 3072

/* Logs a new membership, and warns if no seed is a member. Call it a few times a second. */
void members_log(const struct mrn_gateway_members *members, const char *node_urls);

/* Writes the fields "generation" and "members", each preceded by a comma, into MEMBERS_JSON_BYTES.
 * Returns the length. */
size_t members_json(const struct mrn_gateway_members *members, char *ret_text);

#endif
