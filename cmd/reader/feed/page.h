/* page: the arguments and the response that the routes with a search have in common.
 *
 * Threads: that of the request.
 * Errors: a function that returns false has replied with an error. */
#ifndef MAROON_READER_FEED_PAGE_H
#define MAROON_READER_FEED_PAGE_H

#include "reader/feed/search.h"
#include "reader/request.h"

/* Reads `after` and `limit`, whose default is `limit`. */
bool feed_read_page(struct request *request, uint64_t limit, uint64_t limit_max,
                    struct search *search);
bool feed_read_view(struct reader *reader, struct request *request, struct search *search);

/* Writes the members from "epoch" to "more". */
void feed_write_page(const struct search *search, struct buffer *out);

/* Replies with `out`, or with the error of a search. `list` names what was searched. */
void feed_reply(struct request *request, const struct buffer *out, int error, const char *list);

#endif
