/* rest: serves requests that come by a REST route (docs/reference/rest-routes.md).
 *
 * Such a request becomes an ordinary call: rest_start passes it to server_start_call, which asks rest_read_request for
 * the request message.
 *
 * Threads: the loop's.
 * Ownership: a match points into r->catalog and r->url. r->route is valid only during server_start_call, and
 * r->rest until the response is complete. */
#ifndef MAROON_REST_H
#define MAROON_REST_H

#include "gateway/grpc/bytes.h"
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

/* Empties r->rest. */
void rest_release(struct request *r);

/* ---- headers.c ---- */

/* Adds the header fields to the request that rest_fill has made. Results as for gateway_transcode_check. */
int rest_add_headers(const struct request *r, struct bytes filled, uint8_t **ret_bytes,
                     size_t *ret_length_bytes, char ret_error[TRANSCODE_TEXT_BYTES]);

/* ---- respond.c: only rest_respond needs a request with a route ---- */

/* Makes the response from r->answer.bytes, which are a message of the type r->output. */
void rest_respond(struct request *r);
/* Gives the request's error its own status, unless that is 0, and its own JSON body, unless that is empty. */
void rest_customize_error(struct request *r, unsigned status, struct bytes body);
/* Adds those two to the JSON of a Connect error, so that a route action can pass them on. */
void rest_add_to_connect_error(const struct request *r, struct buffer *error);
/* Adds r->cookies to the response as headers, or replaces it with an error if HTTP cannot carry them. */
void rest_send_cookies(struct request *r);
/* Names the request's bound headers in `Vary`. */
void rest_add_vary(struct request *r);
/* Applies (maroon.rest) to an error. Returns false if its body is to have Connect's form. */
bool rest_encode_error(struct request *r);

#endif
