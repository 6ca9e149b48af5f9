/* The reader's SQL routes (docs/reference/reader-api.md). Threads: as reader/request.h. */
#ifndef MAROON_READER_SQL_ROUTES_H
#define MAROON_READER_SQL_ROUTES_H

#include "reader/request.h"

request_handler sql_route_query;  /* POST /v1/sql */
request_handler sql_route_tables; /* GET /v1/tables */

#endif
