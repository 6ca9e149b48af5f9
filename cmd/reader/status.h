/* status: the routes that describe the reader itself (docs/reference/reader-api.md). */
#ifndef MAROON_READER_STATUS_H
#define MAROON_READER_STATUS_H

#include "reader/request.h"

request_handler status_healthz, status_readyz, status_metrics, status_get;

#endif
