/* audit_file: appends lines to DIRECTORY/audit.log on a thread of its own, so that a slow disk does not
 * stall the loop. A full file becomes audit.log.1, which replaces the previous one. The file is opened
 * for each write, so an operator may move or remove it at any time.
 *
 * Threads: the loop's; no function waits for the disk, except audit_file_close.
 * Errors: lines that cannot be queued or written are lost and counted. */
#ifndef MAROON_AUDIT_FILE_H
#define MAROON_AUDIT_FILE_H

#include <stddef.h>

#include "common/loop.h"

#define AUDIT_FILE_MAX_BYTES (16 << 20)

struct audit_file;

/* The loop calls `progress` after each attempt to write. NULL without memory or a thread. */
struct audit_file *audit_file_open(struct loop *loop, const char *directory,
                                   loop_timer_handler progress, void *context);

/* Writes what is queued, but gives up after two seconds. NULL is allowed. */
void audit_file_close(struct audit_file *file);

/* Queues `line` and a newline. The line stands for `records` records, which count as lost if it is.
 * Returns a position for audit_file_status.done, or 0 if the queue is full. */
uint64_t audit_file_append(struct audit_file *file, const char *line, uint64_t records, bool sync);

struct audit_file_status {
    uint64_t done;    /* the lines up to this position have been written or lost */
    uint64_t lost;    /* records, since the start */
    uint64_t busy_ms; /* for how long the current write has been running */
    int error;        /* errno of the last write, or 0 */
};
struct audit_file_status audit_file_status(struct audit_file *file);

#endif
