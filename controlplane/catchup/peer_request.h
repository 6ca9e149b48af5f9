/* peer_request: a request to another node's admin port, in the way that the security mode demands.
 *
 *   off          plain HTTP, with the token if there is one
 *   required     TLS with the current identity, on a connection of its own
 *   permissive   the same; plain HTTP if the handshake fails or the peer refuses our certificate
 *
 * Over TLS, the peer must have a node's certificate that is not revoked, for the whole transfer.
 * Threads: the loop's. */
#ifndef MAROON_PEER_REQUEST_H
#define MAROON_PEER_REQUEST_H

#include "common/http/http_client.h"
#include "controlplane/control.h"
#include "proto/peer_identity.h"

struct peer_file {
    const char *path; /* stays the caller's until the request ends */
    bool syncs;       /* a complete file is flushed to the disk before `done` */
};

/* The members are private. All zero: idle. */
struct peer_request {
    struct http_client *http;
    const struct control_config *config;
    char address[CONTROL_ADDRESS_MAX], path[256];
    struct http_options options;
    struct http_call *call;
    struct identity *identity; /* NULL: plain HTTP */
    struct peer_identity peer; /* from its certificate */
    const char *refusal;       /* why we refuse that certificate */
    struct peer_file file;     /* its path is NULL unless it is open */
    int fd, write_errno;
};

/* `options` needs `done`, and no URL or headers. Without `data`, `done` gets the body in memory. `done` may start
 * the next request. Returns as http_client_call does. */
int peer_request_start(struct peer_request *request, struct http_client *http,
                       const struct control_config *config, const char *address, const char *path,
                       const struct http_options *options);

/* The same, but the body of a 200 response goes into a new file, which replaces any other at that path. `data`
 * is optional, and sees what has been written. The file is closed before `done`, and the caller deletes it.
 * If it cannot be created, this returns MRN_ERR_IO and sets errno. If it cannot be written, `done` gets that error. */
int peer_request_download(struct peer_request *request, struct http_client *http,
                          const struct control_config *config, const char *address,
                          const char *path, const struct http_options *options,
                          struct peer_file file);

/* `done` will not be called. Does nothing to an idle request. */
void peer_request_cancel(struct peer_request *request);

#endif
