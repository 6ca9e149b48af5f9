/* name_log: logs the results of resolving the nodes' host names.
 *
 * Threads: any. Never fails. */
#ifndef MAROON_NAME_LOG_H
#define MAROON_NAME_LOG_H

#include "dataplane/net/names.h"

/* A callback for net_names_config.told. */
void name_log(void *context, const struct net_names_news *news);

#endif
