/* learn: which services the cluster has (proto/wire_served.h), asked of a node each second, and at once
 * when a request names what is not known. With the key `applications` nobody is asked; nodes that
 * do not answer such questions serve what is built in.
 *
 * Threads: one of its own; learn_request, learn_end any. */
#ifndef MAROON_SERVER_LEARN_H
#define MAROON_SERVER_LEARN_H

#include <stdbool.h>

#include "gateway/server/catalog.h"
#include <maroon/gateway.h>

struct request;

/* Before the first request: what can be called by the key, or what is built in. false: ret_text. */
bool learn_begin(const char *applications, char ret_text[CATALOG_TEXT_BYTES]);

/* Asks from now on; `resume` is called for each request that learn_request took. Returns whether there
 * is a thread for it. */
bool learn_start(struct mrn_gateway *gateway, void (*resume)(struct request *request));
void learn_stop(void); /* all that were taken are resumed; before the gateway is closed */

/* Is it known what the cluster serves? */
bool learn_settled(void);

/* Lets the request wait for the next look: what it names may just have been deployed. Its `unseen` says that no node
 * answered. False: nobody looks. */
bool learn_request(struct request *request);
/* Asks for a look without waiting for it. Returns false if nobody looks. */
bool learn_soon(void);

#endif
