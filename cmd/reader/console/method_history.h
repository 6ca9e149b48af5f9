/* method_history: the recent cost of each method, for the console's Methods screen.
 *
 * Every five seconds, the reader fetches /metrics from each node and from its gateway, and keeps how much
 * the series of methods grew, summed over the nodes. A process that missed this round or the last is left
 * out of that sample. The history is in memory, and holds 15 minutes or 8 MiB, whichever is less.
 *
 *   GET /console/api/methods?seconds=N     {"samples": [...]}, oldest first; see Sample in
 *                                          web/screens/methods/costs.js
 *
 * Threads: the main loop opens, samples and closes. Any thread may serve. There is one per process. */
#ifndef MAROON_READER_CONSOLE_METHOD_HISTORY_H
#define MAROON_READER_CONSOLE_METHOD_HISTORY_H

#include "common/loop.h"
#include "reader/request.h"

/* Needs reader->nodes. Returns false without memory. */
bool method_history_open(struct reader *reader, struct loop *loop);
/* Call it before nodes_close, also if the history was never opened. */
void method_history_close(void);

request_handler method_history_get;

#endif
