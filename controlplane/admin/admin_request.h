/* admin_request: a request on the admin port, as its handler sees it.
 *
 * To add a route, write an admin_handler in any file and add a row to the table in admin_routes.c.
 * A handler runs only after the caller has been authorized, and the audit log needs no help from it.
 * It responds with admin_reply or admin_reply_message, or it uses admin_reply_later.
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_REQUEST_H
#define MAROON_ADMIN_REQUEST_H

#include <microhttpd.h>

#include "controlplane/admin/admin.h"
#include "controlplane/admin/admin_callers.h"
#include "controlplane/admin/admin_reads.h"
#include "proto/peer_identity.h"

struct admin {
    struct loop *loop;
    struct admin_setup setup;        /* from admin_start to admin_stop */
    int fd;                          /* the port; -1 once a daemon owns it */
    struct admin_listener *listener; /* NULL without security: the plain daemon accepts */
    struct MHD_Daemon *daemons[2];   /* plain, TLS; NULL: not started */
    unsigned idle_runs;              /* of the daemons, since a request last made progress */
    struct admin_callers callers;
    struct loop_timer timer, waiting_timer, hangups_timer;
    bool checks_hangups;           /* hangups_timer is set */
    struct admin_request *waiting; /* for an epoch, or for the audit log */
    struct admin_request *uploads; /* who sends a file; one at a time */
    struct admin_reads *reads;
    struct admin_archive *archive; /* NULL before its first request */
    struct admin_change *changes;  /* admin_members_change.h */
    bool stopping, closing;
};

/* One request; waits for a snapshot, an epoch or the state, at most. */
struct admin_request {
    struct admin *admin;
    struct MHD_Connection *connection;
    bool suspended, answered; /* answered: by the callback that it waited for */
    bool abandoned; /* resumed before that callback, which frees it if `connection` is NULL */
    bool http_1_1;
    bool takes_json; /* its body is kept in `file` */
    unsigned status; /* of the state's answer, and its body */
    char *body;
    int error, fd;
    struct snapshot_chain *chain; /* that it asked for; retained */
    uint64_t seq;
    struct admin_request *next_waiting;
    uint64_t epochs_from, epochs_limit, wait_until_ns;
    bool waits, waited;
    uint8_t *file; /* so much of it is there */
    size_t file_bytes, file_room;
    const struct admin_route *route; /* once the caller has been authorized */
    enum admin_proof proof;
    struct peer_identity
        caller;              /* from its certificate, if that is the proof; else the name is "" */
    uint64_t change_number;  /* in the audit log; 0: no change has been recorded */
    uint64_t audit_position; /* for which the change waits */
};

typedef enum MHD_Result admin_handler(struct admin *admin, struct admin_request *request);

/* The value of a query argument, or NULL. It has the type admin_argument. */
const char *admin_request_argument(void *request, const char *name);
/* Returns false if the argument is absent, or is not a decimal number. */
bool admin_request_number(struct admin_request *request, const char *name, uint64_t *ret_number);

/* The body of a route that takes JSON; the caller owns the reference. NULL if it is malformed or longer
 * than ADMIN_JSON_MAX_BYTES. */
#define ADMIN_JSON_MAX_BYTES 1024
json_t *admin_request_json(const struct admin_request *request);

/* These take `body`, which is malloc'ed; NULL gives status 500. `header` may be NULL. */
enum MHD_Result admin_reply(struct MHD_Connection *connection, unsigned status, const char *type,
                            char *body);
enum MHD_Result admin_reply_with(struct MHD_Connection *connection, unsigned status,
                                 const char *type, char *body, const char *header,
                                 const char *value);

/* Sends the first `bytes` of a file without holding them in memory. Takes `fd`, except on failure. */
struct MHD_Response *admin_response_from_file(struct admin_request *request, int fd,
                                              uint64_t bytes);

/* Queues a response and releases it. Every response must pass through here, or the audit log would
 * lack its status. */
enum MHD_Result admin_queue(struct MHD_Connection *connection, unsigned status,
                            struct MHD_Response *response);

/* {"message": ...}, for any text. admin_message_json returns it malloc'ed, or NULL. */
enum MHD_Result admin_reply_message(struct MHD_Connection *connection, unsigned status,
                                    const char *message);
char *admin_message_json(const char *message);

/* For a JSON response that takes time:
 *
 *   if (!request->answered)
 *       start(..., admin_request_done, request);
 *   return admin_reply_later(request);
 *
 * The work must call admin_request_done exactly once, at the latest before admin_close; the handler
 * then runs again. The request stays valid until that call, but its connection may not. */
enum MHD_Result admin_reply_later(struct admin_request *request);
void admin_request_done(void *request, unsigned status, char *body);

/* The parts of the above. admin_request_wake marks the request as answered, and frees it if its
 * connection has closed. */
void admin_request_suspend(struct admin_request *request);
void admin_request_resume(struct admin_request *request);
void admin_request_wake(struct admin_request *request);
void admin_request_free(struct admin_request *request);

/* For a response that does not end: whether its caller could use `route` now (admin.c). */
bool admin_request_is_allowed(struct admin_request *request, const struct admin_route *route);

/* Makes the loop run libmicrohttpd, which may be on the stack now (admin.c). */
void admin_run_soon(struct admin *admin);

#endif
