/* The interface between a transport (HTTP/1.1 or HTTP/2) and the routes.
 *
 *   server_request_new -> head_add... -> server_body_add... -> server_advance -> r->response is sent
 *                                                               |       ^                  |
 *                                                   hold or suspend -> resume      server_request_free
 *
 * A transport receives requests and sends responses. It knows no path, protocol or caller.
 *
 * Threads: the loop's.
 * Ownership: the transport owns a request. It must not free one that waits, even if its client has gone.
 * Errors: a request that has no response after server_advance ran out of memory; the transport aborts it. */
#ifndef MAROON_SERVER_TRANSPORT_H
#define MAROON_SERVER_TRANSPORT_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stddef.h>

/* A body that is too large is still read, so that its sender sees the response, but no further than this. */
#define TRANSPORT_DISCARD_MAX_BYTES ((size_t)64 << 20)

struct request;
struct server;

enum transport_field {
    TRANSPORT_HEADER,
    TRANSPORT_ARGUMENT /* of the query; '+' has become a space, but percent escapes remain */
};

/* Both strings are zero-terminated, and live as long as the request. `value` is NULL for an argument without '='. */
typedef void (*transport_visitor)(void *user, const char *name, const char *value);

struct transport {
    void (*each)(const struct request *r, enum transport_field kind, transport_visitor visit,
                 void *user);
    /* Returns the peer's address. An IPv4 address is mapped, and the Unix socket counts as 127.0.0.1. */
    struct in6_addr (*peer)(const struct request *r);
    /* The request has been resumed (server_resume). The transport calls server_advance again, or frees the request. */
    void (*proceed)(struct request *r);
    /* Gives up a response that is being sent, to free its memory. */
    void (*abort)(struct request *r);
    /* The request is a watch: it no longer counts as a call, and its streamed response is not polled. */
    void (*watch)(struct request *r);
    /* The streamed response of a watch may have something to send. Call it from outside the transport. */
    void (*wake)(struct request *r);
};

/* `method` and `url` must live as long as the request. `url` is the path as it was sent, without the query. Returns NULL if
 * there is no memory. */
struct request *server_request_new(struct server *server, const struct transport *transport,
                                   void *connection, const char *method, const char *url);
void server_request_free(struct request *r);

/* HTTP/2 asks this when the headers have arrived. If it is true, server_advance is called at once, and the body goes to the
 * response's stream (response.h) as it arrives. */
bool server_is_duplex(const struct request *r);
/* Whether the body so far will be refused whatever follows. HTTP/2 then calls server_advance without waiting for the rest. */
bool server_is_hopeless(const struct request *r);

/* Call it when the request has arrived, and again in each `proceed`. Returns true if the request waits. Otherwise
 * r->response is complete. */
bool server_advance(struct request *r);

#endif
