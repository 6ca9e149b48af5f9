/* openapi: the parts of an OpenAPI operation that describe a REST route. gateway/server/services.c assembles them.
 *
 * Threads: any.
 * Ownership: results are the caller's. Named schemas that they refer to are put into `schemas`.
 * Errors: NULL without memory. */
#ifndef MAROON_REST_OPENAPI_H
#define MAROON_REST_OPENAPI_H

#include <jansson.h>

#include "gateway/rest/table.h"

/* Returns the key in `paths`, as a string. */
json_t *rest_openapi_path(const struct http_rule *rule);

/* Returns the array of path and query parameters. OpenAPI allows only one spelling of a path, so the path parameters get
 * their names from `naming`, a rule with the same path. */
json_t *rest_openapi_parameters(json_t *schemas, const struct rest_route *route,
                                const struct http_rule *naming);

/* Returns the requestBody of a route other than GET. */
json_t *rest_openapi_request(json_t *schemas, const struct rest_route *route);

/* Returns the schema of the response. */
json_t *rest_openapi_response(json_t *schemas, const struct rest_route *route);

/* Adds what (maroon.header) and (maroon.rest) say to `responses`, which has "200" and "default". */
void rest_openapi_adapt(json_t *schemas, const struct rest_route *route, json_t *responses);

#endif
