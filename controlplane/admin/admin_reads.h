/* admin_reads: queries the state for admin routes, through the stage that owns it
 * (common/question.h). One query runs at a time, and the others are queued.
 *
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_READS_H
#define MAROON_ADMIN_READS_H

#include "common/loop.h"
#include "common/question.h"

struct admin_reads;

/* `answer` is valid until the callback returns. It is NULL after a 5 s timeout, or at shutdown. */
typedef void (*admin_reads_done)(void *context, const struct question *answer);

struct admin_reads *admin_reads_open(struct loop *loop,
                                     struct question *question); /* NULL: no memory */
/* Completes all pending queries. Accepts NULL. */
void admin_reads_close(struct admin_reads *reads);

/* Calls a read-only method of maroon.v1.Tasks or, if `method` is NULL, lists the scheduled
 * methods. Copies the request, of up to QUESTION_REQUEST_BYTES. `done` is called once, possibly
 * before this returns. */
void admin_reads_ask(struct admin_reads *reads, const char *method, const void *request,
                     size_t request_bytes, admin_reads_done done, void *context);

/* Whether a query of this method is running or queued. */
bool admin_reads_pending(const struct admin_reads *reads, const char *method);

#endif
