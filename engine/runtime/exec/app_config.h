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

struct method_entry;

/* Returns NULL unless `method` is the id of that name. */
const struct method_entry *runtime_app_config_reader(uint32_t method);

#endif
