/* names: what operators see of methods and admin commands. Threads: as the runtime. */
#ifndef MAROON_RUNTIME_NAMES_H
#define MAROON_RUNTIME_NAMES_H

#include "runtime/runtime.h"

#define RUNTIME_METHOD_NAME_BYTES 256

/* Writes "package.Service/Method", or "unknown". `version` is as for report_stats. */
void runtime_method_name(const struct runtime *runtime, uint32_t version, uint32_t service,
                         uint32_t method, char ret_name[RUNTIME_METHOD_NAME_BYTES]);

/* The kind of the admin command (proto/wire_orders.h) in these bytes; NULL if `order` is. */
const char *runtime_order_name(const void *order);

#endif
