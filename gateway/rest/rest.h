/* rest: serves requests that come by a REST route (docs/reference/rest-routes.md).
 *
 * Such a request becomes an ordinary call: rest_start passes it to server_start_call, which asks rest_read_request for
 * the request message.
 *
 * Threads: the loop's.
 * Ownership: a match points into r->catalog and r->url. r->route is valid only during server_start_call. */
#ifndef MAROON_REST_H
#define MAROON_REST_H

#include "gateway/rest/table.h"
#include "transcode/transcode.h"

struct request;

/* Returns whether the newest catalog has a route with this path, which is not decoded yet. For a CORS preflight, the match
 * has the route of the verb that it asks about. */
bool rest_find(struct request *r, const char *path, struct rest_match *ret_match);

/* Calls the method of match->route. Returns true if the request waits, and false if the response is made. */
bool rest_start(struct request *r, const struct rest_match *match);

/* As gateway_transcode_in, for r->route. */
int rest_read_request(struct request *r, uint8_t **ret_bytes, size_t *ret_length_bytes,
                      char ret_error[TRANSCODE_TEXT_BYTES]);

#endif
