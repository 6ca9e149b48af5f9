/* fill: makes the request message of a route from the path, the query and the body.
 *
 * Pure, any thread.
 * Ownership: the caller frees the bytes.
 * Errors: MRN_ERR_MALFORMED or MRN_ERR_NO_MEMORY, with a sentence for the client. */
#ifndef MAROON_REST_FILL_H
#define MAROON_REST_FILL_H

#include "common/buffer.h"
#include "gateway/rest/table.h"
#include "gateway/server/head.h"
#include "transcode/plan.h"
#include "transcode/transcode.h"

struct rest_input {
    const struct rest_match *match;
    const struct argument *arguments; /* the query; the last one has no name */
    const char *body;
    size_t body_bytes;
    struct buffer *derived; /* receives the fields of patch.h */
};

/* The request of a webhook comes from the body alone, and what its type lacks is skipped. */
int rest_fill(const struct rest_input *input, uint8_t **ret_bytes, size_t *ret_length_bytes,
              char ret_error[TRANSCODE_TEXT_BYTES]);

/* Moves `derived` to the end of the request. Frees the request if there is no memory. */
int rest_append_derived(struct buffer *derived, uint8_t **bytes, size_t *length_bytes);

/* Whether the route passes the body on as it is, instead of reading it as JSON. */
bool rest_takes_raw_body(const struct rest_route *route);

/* Whether the text of one query parameter can be a value of this type. NULL stands for scalars and enums. */
bool rest_is_text_value(const struct plan_type *type);

#endif
