/* maroon/client.h, inside. A connection is a net and a struct mrn_gateway, which has a thread only
 * after mrn_client_start_thread. Its calls are the gateway's, with memory from a pool.
 *
 *   connection.c  opening, closing and polling      results.c  what an answer means for the user
 *   submit.c      calls, in the order of submission  await.c    the result of an earlier call
 *   watches.c     watches
 *
 * Users only append to the gateway's `incoming`, and everything else happens in a pass. A callback
 * can therefore submit from any depth of the core, and one path serves both modes.
 *
 * On the user's threads, a pass only queues its results, and their callbacks run afterwards. The
 * connection is consistent then, so a callback need not return. The queue is emptied before any pass
 * that follows the user's code, because that pass frees the watches which the user has ended.
 *
 * Threads: as maroon/client.h. The "driver" is the thread that runs the passes. */
#ifndef MAROON_GATEWAY_CONNECTION_H
#define MAROON_GATEWAY_CONNECTION_H

#include <semaphore.h>
#include <sys/queue.h>

#include "gateway/client_internal.h"
#include "gateway/stack_mark.h"

#define CONNECTION_CALLS_MAX 65536                /* without a result */
#define CONNECTION_BYTES_MAX CALL_POOL_KEPT_BYTES /* that they take in the pool */
#define CONNECTION_MESSAGE_BYTES REASON_TEXT_BYTES

struct connection_waiter { /* a blocking call */
    struct mrn_client_result result;
    struct result_buffer *buffer;
    uint64_t ticket; /* of the call's closure */
    bool is_done;
    sem_t *wake; /* NULL: the waiting thread is the driver */
};

struct mrn_client {
    struct net *net;
    struct mrn_gateway *gateway;
    struct call_pool pool;
    uint32_t fork_depth; /* of the process that opened it */
    _Atomic bool is_closing;

    /* Guarded by gateway_lock. */
    uint32_t open_calls;
    const struct mrn_client_watch *running_watch; /* whose callback runs */
    pthread_cond_t watch_returned;

    /* The driver's. */
    LIST_HEAD(, mrn_client_watch) watches;
    STAILQ_HEAD(, queued_result) results;
    struct queued_result *running_result; /* whose callback has started, and not returned */
    struct stack_mark callbacks;          /* of the function that runs them */
    struct connection_waiter waiter;      /* not on the stack, which a callback may unwind */
    uint32_t callback_count;              /* in this poll */
    bool is_polling;
};

/* ---- connection.c ---- */

/* Whether this thread is inside a poll, a blocking call or a callback of the connection. */
bool connection_is_driver(struct mrn_client *client);
/* From a pass: gives a result to its callback, or queues a copy. It is dropped if `*is_unwanted` is set
 * by then. `is_unwanted` may be NULL. */
void connection_deliver(struct mrn_client *client, const struct client_closure *closure,
                        const struct mrn_client_result *result, const bool *is_unwanted);
/* Polls until `waiter` is done, or until this process is a child that a callback has forked. */
void connection_drive_waiter(struct mrn_client *client);
/* Follows connection_drive_waiter. Frees the connection if a callback has closed it. */
void connection_leave(struct mrn_client *client);

/* ---- submit.c ---- */

/* Returns a zeroed call with room for a request, or NULL. */
struct call *connection_call_new(struct mrn_client *client, size_t request_bytes);
/* Hands a call to the driver, without any limit. */
void connection_call_push(struct mrn_client *client, struct call *call);
/* Starts the timeout of a call that the driver has taken. */
void connection_call_start_clock(struct mrn_gateway *g, struct call *call);
/* Ends a call for its user. */
void connection_call_deliver(const struct call *call, const struct mrn_client_result *result);
struct client_closure connection_closure(mrn_client_callback callback, void *user);
/* Errors: INVALID. */
int connection_request_check(const struct mrn_client_request *request);

static inline struct mrn_client *connection_of(const struct call *call) {
    return (struct mrn_client *)((char *)call->pool - offsetof(struct mrn_client, pool));
}

/* ---- results.c ---- */

/* What the connection knows about a call, besides its answer. */
struct connection_progress {
    bool is_read;    /* it has not become a transaction */
    bool is_durable; /* it has been accepted as a durable call */
};

/* `ret_message` holds the result's message. */
struct mrn_client_result connection_result(struct mrn_gateway *g,
                                           const struct mrn_gateway_answer *answer,
                                           struct connection_progress progress,
                                           char ret_message[CONNECTION_MESSAGE_BYTES]);
/* The result of a call that was refused with this enum mrn_error, before it was queued. */
struct mrn_client_result connection_refusal(int error);
/* The result of an AWAIT whose id is from another cluster. */
struct mrn_client_result connection_other_cluster(void);
/* The result of a read or a watch whose `after_epoch` is from another cluster. */
struct mrn_client_result connection_other_epoch(void);

/* ---- await.c ---- */

/* The `start` of an AWAIT. */
void connection_await_start(struct mrn_gateway *g, struct call *call);

/* ---- watches.c ---- */

/* After the gateway has stopped: gives each watch its last result, and later frees all of them. */
void connection_watches_end(struct mrn_client *client);
void connection_watches_free(struct mrn_client *client);

#endif
