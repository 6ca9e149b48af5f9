/* learn: discovers the cluster's services (proto/wire_served.h). It polls a node every second,
 * and at once when a request names an unknown service. The setting `applications` disables
 * polling. Nodes that do not support discovery serve the built-in applications.
 *
 * Threads: runs its own thread. Any thread may call learn_request. */
#ifndef MAROON_SERVER_LEARN_H
#define MAROON_SERVER_LEARN_H

#include <stdbool.h>

#include "gateway/gateway.h"
#include "gateway/server/catalog.h"

struct request;

/* Builds the initial catalog from `applications`, or from the built-in ones. Call before the
 * first request. On failure, returns false with a message in ret_text. */
bool learn_begin(const char *applications, char ret_text[CATALOG_TEXT_BYTES]);

/* Removes the built-in applications from the current catalog and from all later ones. Returns false if there is no memory. */
bool learn_hide_built_in(void);

/* Starts polling. `resume` is called for each request that learn_request accepted. Returns false
 * if the thread cannot start. */
bool learn_start(struct mrn_gateway *gateway, void (*resume)(struct request *request));
void learn_stop(void); /* resumes all waiting requests; call before closing the gateway */

/* Whether the cluster's services are known. */
bool learn_settled(void);

/* Makes a request wait for the next poll, since its service may just have been deployed. Sets
 * its `unseen` if no node responds. Returns false if polling is off. */
bool learn_request(struct request *request);
/* Triggers a poll without waiting for it. Returns false if polling is off. */
bool learn_soon(void);

#endif
