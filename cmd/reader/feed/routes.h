/* The routes of the change feed, searches, call histories and log lines (docs/reference/reader-api.md), and their
 * metrics.
 *
 * Threads: any. */
#ifndef MAROON_READER_FEED_ROUTES_H
#define MAROON_READER_FEED_ROUTES_H

#include <stdio.h>

#include "reader/request.h"

request_handler feed_calls, feed_changes, feed_history, feed_logs;

void feed_write_metrics(struct reader *reader, FILE *out);

#endif
