/* child: the process in which the reader runs one query.
 *
 * The reader forks between two epochs, so the child sees one epoch while the parent keeps following.
 * The child writes its result to a pipe. It closes all other descriptors except stderr, and uses no lock
 * of the parent's threads. It dies with the thread that started it.
 *
 * Threads: a child belongs to one thread. The limit on children is shared by all. */
#ifndef MAROON_READER_SQL_CHILD_H
#define MAROON_READER_SQL_CHILD_H

#include <sys/types.h>

#include "reader/request.h"
#include "sql/sql.h"

#define SQL_CHILD_TIMEOUT_MS 30000
#define SQL_CHILD_WAIT_DEFAULT_MS 2000
#define SQL_CHILD_WAIT_MAX_MS 60000

struct sql_job {
    enum sql_status (*run)(const struct sql_query *query, char ret_error[SQL_ERROR_BYTES]);
    struct sql_query query; /* the child sets the runtime, the time, the members and the writer */
    uint32_t timeout_ms;
    uint32_t wait_ms; /* for the cluster's current epoch; 0: the result is stale */
    bool allows_stale;
};

struct sql_child {
    struct reader_position position;
    bool is_stale;
    /* Set when a function has failed. */
    unsigned http_status;
    char error[SQL_ERROR_BYTES];
    /* Private. */
    struct sql_slot *slot;
    struct sql_outcome *outcome;
    pid_t pid;
    int pipe_fd;
    uint32_t timeout_ms;
    uint64_t waited_us;
    bool has_timed_out;
};

/* Waits for the current epoch and for a free slot, and forks. Call sql_child_stop in any case. */
bool sql_child_start(struct sql_child *ret_child, struct reader *reader, struct request *request,
                     const struct sql_job *job);

/* Reads the result as request_stream.read does. Returns REQUEST_STREAM_END only if it is complete. Do not
 * call it again after a negative result. */
int64_t sql_child_read(struct sql_child *child, char *buffer, size_t capacity_bytes);

/* Kills the process if it still runs, and frees its slot. It may be called twice. */
void sql_child_stop(struct sql_child *child);

#endif
