/* The HTTP/1.1 transport: libmicrohttpd's callbacks.
 *
 * Threads: the loop's.
 * Ownership: a request belongs to its connection until http1_on_completed. One that is held at that moment is freed when it
 * is resumed. */
#ifndef MAROON_SERVER_HTTP1_H
#define MAROON_SERVER_HTTP1_H

#include <microhttpd.h>

#include <maroon/gateway.h>

/* libmicrohttpd's memory for each connection. It zeroes half of it for each request. */
#define HTTP1_CONNECTION_BYTES 24576

/* `user` is the server. */
enum MHD_Result http1_on_request(void *user, struct MHD_Connection *connection, const char *url,
                                 const char *method, const char *version, const char *data,
                                 size_t *data_bytes, void **context);
void http1_on_completed(void *user, struct MHD_Connection *connection, void **context,
                        enum MHD_RequestTerminationCode code);

/* Leaves percent escapes in the path and the query, because a path must be split before it is decoded. */
size_t http1_keep_escapes(void *user, struct MHD_Connection *connection, char *text);

/* Makes the requests whose clients are gone time out now. */
void http1_time_out_abandoned(struct mrn_gateway *gateway);

#endif
