/* What server.c, guard.c and request.c share. */
#ifndef MAROON_READER_SERVER_PRIVATE_H
#define MAROON_READER_SERVER_PRIVATE_H

#include <pthread.h>

#include "common/buffer.h"
#include "controlplane/admin/admin_request.h"
#include "reader/routes.h"

#define SERVER_SILENCE_S 60

struct server {
    struct reader *reader;
    struct loop *loop;
    struct loop_timer timer;
    int socket;
    struct admin_listener *listener;
    struct MHD_Daemon *daemons[2]; /* plain, TLS */

    /* The admin port's code is single-threaded, so this lock covers the members below and the
     * admin_connection of each connection. It is never held while a handler runs. */
    pthread_mutex_t lock;
    struct admin_callers callers;
    struct admin_audit *audit; /* NULL: security is off */
    struct loop *audit_loop;
};

struct request {
    struct server *server;
    struct MHD_Connection *connection;
    const char *method, *path;
    const struct route *route;
    struct admin_request audited; /* the connection, the proof and the caller */
    uint64_t authorized_ms;
    bool lapsed;
    struct buffer body;
    bool body_too_large;
    json_t *headers; /* of the response: an array of [name, value] */
    unsigned status; /* 0 until a response is queued */
    struct request_stream stream;
    unsigned streams; /* 1 until the stream is closed */
};

/* The connection and the stream each call this when they end; the last call frees the request. */
void request_release(struct request *request);

/* ---- guard.c ---- */

/* Authorizes a new request and sets its route. If it returns false, it has replied. */
bool guard_admit(struct request *request);

/* Whether the credential of an admitted request is still valid. */
bool guard_still_admits(struct request *request);

/* Records an admitted request in the audit log, if its route requires that. */
void guard_audit(struct request *request);

#endif
