/* app_config: changes and reads an application's configuration (schema/app_config.h) for operators.
 * runtime/upcalls.h declares the command.
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_APP_CONFIG_H
#define MAROON_RUNTIME_APP_CONFIG_H

#include <stdint.h>

/* A method that only runtime_read finds, in any service. Its request is the hash of an active module,
 * and its response is that module's configuration message. */
#define RUNTIME_APP_CONFIG_READ "maroon.Configuration"
/* Another such method, for the levels of app_config_legacy.h. It turns a WIRE_ORDER_CONFIGURE into one
 * that also sets all other values of variable length to what they are now. */
#define RUNTIME_APP_CONFIG_COMPLETE "maroon.CompleteConfiguration"

struct method_entry;
struct schema_field;

/* Returns NULL unless `method` is the id of one of these names. */
const struct method_entry *runtime_app_config_reader(uint32_t method);

/* Copies a field between two structs of its message. */
void runtime_app_config_copy_field(const struct schema_field *field, void *to, const void *from);

#endif
