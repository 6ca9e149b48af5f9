/* Why a call of ctl_http (ctl.h) did not get through to a secured node. Threads: one. */
#ifndef MAROON_CTL_HTTP_H
#define MAROON_CTL_HTTP_H

#include "ctl/ctl_tls.h"

/* Of the last call to this address. */
enum ctl_obstacle ctl_http_obstacle(const char *address);

/* The last line of a command that could use no node: that access was refused, that TLS failed, or
 * `otherwise`. */
const char *ctl_http_no_node(const char *otherwise);

#endif
