/* status: the sink's metrics, and the HTTP server for them.
 *
 * Threads: the main thread writes the values, and the server's thread reads them. So the lag keeps growing
 * while the main thread waits for PostgreSQL. */
#ifndef MAROON_SINK_STATUS_H
#define MAROON_SINK_STATUS_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct sink_status {
    /* The Unix time up to which PostgreSQL has all changes; at first, when the process started. */
    _Atomic uint64_t current_us;
    _Atomic uint64_t epoch, changes, batches, snapshots, conflicts, values_altered;
    _Atomic uint64_t feed_errors, postgres_errors;
};

extern struct sink_status sink_status;

/* Serves /metrics and /healthz on HOST:PORT until the process ends. Logs the cause if it returns false. */
bool status_serve(const char *address);

#endif
