/* routes: the table of the reader's routes.
 *
 * Threads: any; the table is constant. */
#ifndef MAROON_READER_ROUTES_H
#define MAROON_READER_ROUTES_H

#include "controlplane/admin/admin_access.h"
#include "reader/request.h"

/* What a caller needs. Requests that a page of another origin makes are refused on every route. */
enum route_access {
    ROUTE_HEALTH, /* nothing, not even TLS */
    ROUTE_PUBLIC, /* no credential, but TLS if security is required; other sites may link to it */
    ROUTE_READ,   /* the role `read` if security is on */
    ROUTE_DATA    /* the role `data`, or else the token if there is one; the access is audited */
};

struct route {
    const char *method; /* "GET" includes HEAD */
    const char *path;   /* a final '*' matches any rest; the first matching row wins */
    enum route_access access;
    request_handler *handler;
};

/* The route with this path and method, or else one with this path, or NULL. */
const struct route *route_find(const char *method, const char *path);
bool route_takes_method(const struct route *route, const char *method);

/* For a request without an Authorization header: returns whether it belongs to a console session, and
 * the admin token with which that session signed in. The guard then checks that token, so a session
 * ends when the token changes. It is called before the body has been read. */
typedef bool route_session_lookup(struct reader *reader, const struct request *request,
                                  char ret_token[ADMIN_TOKEN_BYTES]);
extern route_session_lookup *const route_session_token; /* may be NULL */

#endif
