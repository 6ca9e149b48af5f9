/* proxy: the console's way to the configured nodes and gateway. It forwards only fixed paths, and only
 * the arguments and headers that they need. docs/reference/reader-api.md lists them.
 *
 *   GET to a node    with the reader's certificate, or else the token of the user's session
 *   POST to a node   with the token of the user's session, and never with the reader's certificate
 *   to the gateway   with no credential but the token that the user typed into Try
 *
 * Threads: any. */
#ifndef MAROON_READER_CONSOLE_PROXY_H
#define MAROON_READER_CONSOLE_PROXY_H

#include "reader/request.h"

#define CONSOLE_NODES_PREFIX "/console/api/nodes/"
#define CONSOLE_GATEWAY_PREFIX "/console/api/gateway"

void console_proxy_node(struct reader *reader, struct request *request);
void console_proxy_gateway(struct reader *reader, struct request *request);

#endif
