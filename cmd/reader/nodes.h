/* nodes: what the reader knows about the cluster's nodes.
 *
 * Every second, the reader asks each node for its state. The same request tells the node which epochs
 * to retain, so that the reader can fail over to it. Nodes also supply the list of revoked names, and
 * the members, which the reader then contacts as well (nodes_view.h).
 *
 * Threads: the main loop makes the requests, and opens and closes. Any thread may call the rest. */
#ifndef MAROON_READER_NODES_H
#define MAROON_READER_NODES_H

#include <time.h>

#include "common/loop.h"
#include "controlplane/catchup/key_sources.h"
#include "controlplane/catchup/peer_request.h"
#include "reader/nodes_view.h"
#include "reader/reader.h"

struct nodes;

/* Returns 0 or an error, which it logs. */
int nodes_open(struct reader *reader, struct loop *loop, struct nodes **ret_nodes);
void nodes_close(struct nodes *nodes); /* accepts NULL */

void nodes_view(struct nodes *nodes, struct nodes_view *ret_view);

/* Asks all nodes now, and waits for the voters that are not known to be down. Returns false if the
 * deadline (CLOCK_MONOTONIC) came first. Not for the main thread. */
bool nodes_refresh(struct nodes *nodes, const struct timespec *deadline,
                   struct nodes_view *ret_view);

/* Makes nodes_refresh notice that the reader is stopping. */
void nodes_wake(struct nodes *nodes);

/* The reader's credentials, for peer_request.h. */
const struct control_config *nodes_credentials(const struct nodes *nodes);

/* Sends a POST to the leader, and waits for its response. Returns whether that was 202. Not for the main thread. */
bool nodes_command(struct reader *reader, const char *path, char ret_error[READER_ERROR_BYTES]);

/* A key_files_fetch from any node. Its context is the struct reader. */
key_files_fetch nodes_fetch_key_file;

/* Describes why a request failed. */
void nodes_describe_failure(const struct http_answer *answer, char *ret_text, size_t text_bytes);

#endif
