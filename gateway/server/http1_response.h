/* Writes the status line and the headers of an HTTP/1.1 response.
 *
 * Threads: the loop's. Ownership: it keeps nothing. Errors: as for link_append. */
#ifndef MAROON_SERVER_HTTP1_RESPONSE_H
#define MAROON_SERVER_HTTP1_RESPONSE_H

#include "gateway/server/link.h"
#include "gateway/server/response.h"

/* `http_1_1` is the request's version. A streamed response is chunked if it is true, and otherwise ends with the connection. */
bool http1_append_head(struct link *link, const struct response *response, bool http_1_1,
                       bool keeps_alive);

#endif
