/* limits: counts how often each limit is reached, for /metrics, and logs it at most once every
 * ten minutes.
 *
 * Threads: any. */
#ifndef MAROON_SERVER_LIMITS_H
#define MAROON_SERVER_LIMITS_H

#include <stdint.h>

#include "config/config.h"
#include "gateway/gateway.h"

enum limits_kind {
    LIMITS_CONNECTIONS = 0, /* http-connections-max */
    LIMITS_WINDOW,          /* results-kept */
    LIMITS_REQUEST,         /* max-transaction-bytes */
    LIMITS_RESULTS,         /* http-results-bytes */
    LIMITS_WATCHERS,        /* of /v1/monitor */
    LIMITS_BUFFERS,         /* http-buffer-bytes */
    LIMITS_WATCHES,         /* watches-max */
    LIMITS_COUNT
};

void limits_reached(enum limits_kind kind, uint64_t most);

/* The metric's label and value. */
const char *limits_name(enum limits_kind kind);
uint64_t limits_count(enum limits_kind kind);

/* Logs the cluster settings that override this gateway's, if they have changed. One thread. */
void limits_tell_cluster(const struct config *config, struct mrn_gateway *gateway);

#endif
