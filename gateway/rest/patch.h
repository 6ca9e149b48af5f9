/* patch: derives the fields that tell a method what a PATCH request contained (schema/patch.h).
 *
 * Pure, any thread. Errors: `failed` of the buffer. */
#ifndef MAROON_REST_PATCH_H
#define MAROON_REST_PATCH_H

#include "common/buffer.h"
#include "gateway/rest/table.h"
#include "transcode/json_tokens.h"
#include "transcode/pb.h"
#include "transcode/plan.h"

/* Appends the encoded fields, if the route has any. `request` is the JSON of the whole request, with the
 * values of the path and the query, and must be valid. */
void rest_patch_derive(const struct rest_route *route, const struct plan *plan,
                       struct token *request, struct buffer *out);

/* Appends the given fields that a worker has put into `body`, a valid binary request. */
void rest_patch_keep(const ProtobufCMessageDescriptor *type, struct bytes body, struct buffer *out);

/* Appends a digest of the paths in `derived`, whatever their order. With it, a request's fingerprint tells
 * an omitted field from a zero. */
void rest_patch_digest(struct bytes derived, struct buffer *out);

#endif
