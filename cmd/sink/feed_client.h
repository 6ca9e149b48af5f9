/* feed_client: reads the lines of one request for /v1/changes from one reader, and confirms archives.
 *
 * Threads: one; the call blocks. While a callback runs nothing is read, which slows the reader down. */
#ifndef MAROON_SINK_FEED_CLIENT_H
#define MAROON_SINK_FEED_CLIENT_H

#include "sink/options.h"

#define FEED_ERROR_BYTES 600

struct feed_request {
    const struct sink_options *options;
    const char *reader, *after;
    uint32_t silence_max_ms;
    /* Both return false to end the request. `on_pause` is called when all that has arrived is consumed; it
     * may lower *wait_ms, the longest time until its next call. */
    bool (*on_line)(void *context, const char *line, size_t length_bytes);
    bool (*on_pause)(void *context, uint64_t *wait_ms);
    void *context;
};

/* Returns the HTTP status, or 0 without a response. `ret_error` is empty if the response ended properly or a
 * callback ended it. The token and identity are read for each request, so they can be replaced. */
long feed_read(const struct feed_request *request, char ret_error[FEED_ERROR_BYTES]);

/* Tells the cluster that a table's archive is stored up to the cursor. Returns the HTTP status, or 0 without a
 * response: 200 once the cluster has those entries no more, 202 before that, and otherwise sets `ret_error`.
 * It is 409 if another destination than `owner` keeps the archive. */
long feed_confirm(const struct sink_options *options, const char *reader, const char *cursor,
                  uint64_t table_id, const char *owner, char ret_error[FEED_ERROR_BYTES]);

/* Returns whether the token and identity files can be used. */
bool feed_check_credentials(const struct sink_options *options, char ret_error[FEED_ERROR_BYTES]);

#endif
