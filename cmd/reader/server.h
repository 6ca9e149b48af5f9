/* server: the reader's HTTP port. It accepts plain HTTP and, with an identity, TLS.
 *
 * Threads: the main loop accepts connections, and libmicrohttpd gives each a thread. The functions
 * below are the main thread's.
 * Errors: enum mrn_error; the cause is logged. */
#ifndef MAROON_READER_SERVER_H
#define MAROON_READER_SERVER_H

#include "common/loop.h"
#include "controlplane/admin/admin.h"
#include "reader/reader.h"

struct server;

int server_open(struct reader *reader, struct loop *loop, struct server **ret_server);

/* admin_audit_alarms for this port. Any thread. */
void server_audit_alarms(struct server *server, struct alarms *alarms);

/* Waits for all handlers, so reader_is_stopping must be true. Accepts NULL. */
void server_close(struct server *server);

#endif
