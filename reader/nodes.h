/* nodes: what the reader knows about the cluster's nodes.
 *
 * Every second, the reader asks each node for its state. The same request tells the node which epochs
 * to retain, so that the reader can fail over to it. Nodes also supply the list of revoked names.
 *
 * Threads: the main loop makes the requests, and opens and closes. Any thread may call the rest. */
#ifndef MAROON_READER_NODES_H
#define MAROON_READER_NODES_H

#include <time.h>

#include "common/loop.h"
#include "controlplane/catchup/peer_request.h"
#include "reader/reader.h"

struct nodes;

struct node_state {
    bool reachable;
    bool streams; /* false for an older release, which must be polled */
    bool durable;
    char role[24];
    char error[256]; /* why it is not reachable */
    uint32_t level;
    uint64_t cluster_id;
    uint64_t newest_epoch; /* committed, or being executed */
    uint64_t executed_epoch;
    struct wire_hash result_hash; /* at executed_epoch */
};

struct nodes_view {
    struct node_state node[WIRE_NODES_MAX];
    uint32_t count, reachable;
    /* These describe the cluster that most voting nodes belong to. All are 0 if no such node responds. */
    uint64_t cluster_id, newest_epoch;
    uint32_t level;
    bool has_leader;
};

/* Returns 0 or an error, which it logs. */
int nodes_open(struct reader *reader, struct loop *loop, struct nodes **ret_nodes);
void nodes_close(struct nodes *nodes); /* accepts NULL */

const char *nodes_address(const struct nodes *nodes, uint32_t index); /* NULL after the last */

void nodes_view(struct nodes *nodes, struct nodes_view *ret_view);

/* Asks all nodes now, and waits for those that are not known to be down. Returns false if the deadline
 * (CLOCK_MONOTONIC) came first. Not for the main thread. */
bool nodes_refresh(struct nodes *nodes, const struct timespec *deadline,
                   struct nodes_view *ret_view);

/* Makes nodes_refresh notice that the reader is stopping. */
void nodes_wake(struct nodes *nodes);

/* Whether the node is a leader or follower of the view's cluster. */
bool nodes_is_voter(const struct nodes_view *view, uint32_t index);

/* peer_request_start with the reader's credentials, on the caller's own HTTP client. */
int nodes_request(const struct nodes *nodes, uint32_t index, struct http_client *http,
                  const char *path, const struct http_options *options,
                  struct peer_request *ret_request);

/* Describes why a request failed. */
void nodes_describe_failure(const struct http_answer *answer, char *ret_text, size_t text_bytes);

#endif
