/* ctl_tls: the identity with which maroonctl calls nodes, and messages for its failures. */
#ifndef MAROON_CTL_TLS_H
#define MAROON_CTL_TLS_H

#include <stdbool.h>

#include "common/http/http_handle.h"

#define CTL_TLS_MESSAGE_BYTES 1024

/* What kept a call from a node that is running. */
enum ctl_obstacle {
    CTL_OBSTACLE_NONE,
    CTL_OBSTACLE_NEEDS_IDENTITY, /* the node refused the caller */
    CTL_OBSTACLE_NEEDS_TOKEN,
    CTL_OBSTACLE_IDENTITY_REFUSED,
    CTL_OBSTACLE_FORBIDDEN,
    CTL_OBSTACLE_NO_TLS, /* from here on, the handshake failed */
    CTL_OBSTACLE_WRONG_CLUSTER,
    CTL_OBSTACLE_NODE_EXPIRED,
    CTL_OBSTACLE_WRONG_CA,
    CTL_OBSTACLE_COUNT
};

struct identity_facts;

/* Calls use TLS with this identity from now on; NULL or "": plain HTTP. The path stays the caller's.
 * The file is read at the first call, because many commands call no node; if that fails, the program
 * exits with status 2. */
void ctl_tls_use(const char *identity_path);
bool ctl_tls_is_used(void);

/* While this is set, calls go to a reader, whose certificate names its host instead of the cluster. */
void ctl_tls_expect_reader(bool expect);

/* The caller's identity, valid until the next ctl_tls_use; NULL with plain HTTP. */
const struct identity_facts *ctl_tls_identity(void);

/* Points a handle at a path on a node, with TLS if there is an identity. */
CURLcode ctl_tls_direct(struct http_handle *handle, const char *address, const char *path);

/* Why a transfer failed in its TLS handshake, if it did; then the message gives the cause and the fix.
 * `detail` is libcurl's error text. */
enum ctl_obstacle ctl_tls_explain(CURLcode code, const char *detail,
                                  char ret_message[CTL_TLS_MESSAGE_BYTES]);

#endif
