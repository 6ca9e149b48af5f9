/* The routes of the change feed, searches, call histories and log lines (docs/reference/reader-api.md), and their
 * metrics.
 *
 * Threads: any. */
#ifndef MAROON_READER_FEED_ROUTES_H
#define MAROON_READER_FEED_ROUTES_H

#include <stdio.h>

#include "reader/request.h"

request_handler feed_calls, feed_changes, feed_confirm, feed_history, feed_logs;

/* Returns false unless `text` is a cursor. */
bool feed_parse_cursor(const char *text, uint64_t *ret_cluster_id, uint64_t *ret_epoch);

void feed_write_metrics(struct reader *reader, FILE *out);

#endif
