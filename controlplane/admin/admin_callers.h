/* admin_callers: the connections of the admin port. When most slots are taken, the connections
 * that have been idle longest are closed, so that they cannot lock out other clients. This is
 * logged at most once a minute.
 *
 * Threads: the loop's. A connection is busy from its request to the end of the response. */
#ifndef MAROON_ADMIN_CALLERS_H
#define MAROON_ADMIN_CALLERS_H

#include <microhttpd.h>
#include <stdbool.h>
#include <stdint.h>

#include "controlplane/admin/admin_guard.h"

#define ADMIN_CALLERS_MAX 256
#define ADMIN_CALLERS_OPENING_MAX 32 /* TLS connections before their first request */
#define ADMIN_HOST_BYTES 46          /* an IPv6 address */

/* What the handlers know about a connection. */
struct admin_connection {
    struct admin_tls tls;
    char host[ADMIN_HOST_BYTES], address[ADMIN_HOST_BYTES + 8]; /* the client's; "HOST:PORT" */
    unsigned status;   /* of the response to the current request; 0: none is queued */
    bool omits_reason; /* from a refusal of the current request */
    bool changing;     /* the current request is a change that has started */
};

struct admin_caller_entry;

struct admin_callers {                       /* all zero: none */
    struct admin_caller_entry *first, *last; /* longest idle first */
    unsigned count;
    uint64_t told_ms, told_closed; /* the time and count at the last log line */
    struct security *security;     /* NULL: security is off */
    unsigned opening;              /* TLS connections before their first request */
};

/* Returns the number of idle connections that this process has closed. Any thread. */
uint64_t admin_callers_closed(void);

/* For MHD_OPTION_NOTIFY_CONNECTION; context: struct admin_callers. */
void admin_callers_notify(void *context, struct MHD_Connection *connection, void **socket_context,
                          enum MHD_ConnectionNotificationCode code);

/* NULL if there was no memory for it. On a secured port, such a connection must not be served. */
struct admin_connection *admin_callers_connection(struct MHD_Connection *connection);

/* Whether a secured port can take another connection. If too many are opening, this closes one that
 * has had enough time. */
bool admin_callers_have_space(struct admin_callers *callers, bool tls);

/* The headers of a request have arrived. */
void admin_callers_begin(struct admin_callers *callers, struct MHD_Connection *connection);

/* Closes the connections whose certificate is no longer valid, and TLS connections that have sent no
 * request in time; call it regularly. A change that has started still gets its response. */
void admin_callers_check_tls(struct admin_callers *callers);

/* These mark the start and the end of a response. */
void admin_callers_busy(struct MHD_Connection *connection);
void admin_callers_idle(struct admin_callers *callers, struct MHD_Connection *connection);

/* Records that `request` is suspended, until admin_callers_busy or admin_callers_idle. may_probe:
 * the client speaks HTTP/1.1. */
void admin_callers_suspend(struct MHD_Connection *connection, void *request, bool may_probe);

/* Checks for clients that have hung up (common/hangup.h); call it regularly. Calls `abandon` once
 * for each suspended request whose client is gone, or has half-closed while slots are scarce. */
void admin_callers_check_hangups(struct admin_callers *callers, void (*abandon)(void *request));

#endif
