/* What nodes and gateways agree on about actions (docs/reference/actions.md).
 *
 * Purity: constants only. */
#ifndef MAROON_PROTO_ACTIONS_H
#define MAROON_PROTO_ACTIONS_H

/* Starts the message with which a gateway returns a call that no worker has started. */
#define ACTIONS_NO_WORKER "no worker has started it: "
/* The longest pause that a gateway chooses for such a call. */
#define ACTIONS_PAUSE_MAX_MS 10000

#endif
