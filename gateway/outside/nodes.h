/* nodes: questions and calls to maroon.v1.Tasks from a loop's thread. The gateway library answers on its
 * own thread; answers are handed over, so that whoever asks has no locks.
 *
 * Threads: the loop's; nodes_free: any, after the loop's has ended.
 * Ownership: what an answer points to lives until its callback returns. */
#ifndef MAROON_OUTSIDE_NODES_H
#define MAROON_OUTSIDE_NODES_H

#include <protobuf-c/protobuf-c.h>

#include "common/loop.h"
#include "gateway/outside/messages.h"
#include <maroon/gateway.h>

struct nodes;
struct nodes_question;

/* answer->code and bytes as of a transaction; answer->error: nothing is known. */
typedef void (*nodes_callback)(void *context, const struct mrn_gateway_answer *answer);

/* `woken` is called when a durable call of this gateway has begun to wait. NULL: no memory. */
struct nodes *nodes_open(struct loop *loop, struct mrn_gateway *gateway,
                         void (*woken)(void *context), void *context);

/* Another thread wants the loop's to look up. */
void nodes_wake(struct nodes *nodes);

/* Returns the limits that this cluster puts on responses. `level` is Ask.level. */
struct messages_limits nodes_limits(struct nodes *nodes, uint32_t level);

/* After mrn_gateway_stop: no answer comes any more, and none is told. */
void nodes_free(struct nodes *nodes);

/* Asks one node; `from` is a request of the service's. NULL: it cannot be asked now. */
struct nodes_question *nodes_read(struct nodes *nodes, const char *method, const void *request,
                                  nodes_callback callback, void *context);

/* Submits a call of the system's own. */
struct nodes_question *nodes_call(struct nodes *nodes, const char *method, const void *request,
                                  nodes_callback callback, void *context);

/* Its callback is not called any more. NULL: nothing happens. */
void nodes_forget(struct nodes_question *question);

#endif
