/* What nodes need to know about the routes (http_rule.h) of external methods. Only level 8 uses it.
 *
 * Purity: memory only.
 * Threads: any. */
#ifndef MAROON_SCHEMA_EXTERNAL_ROUTES_H
#define MAROON_SCHEMA_EXTERNAL_ROUTES_H

#include "schema/schema.h"

enum schema_route { SCHEMA_ROUTE_NONE, SCHEMA_ROUTE_GET, SCHEMA_ROUTE_OTHER };

/* `index` is a position in `schema->outside`. */
enum schema_route schema_external_route(const struct schema *schema, uint32_t index);

#endif
