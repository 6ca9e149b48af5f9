/* app_config: an application's configuration, the message with the option (maroon.config).
 *
 * The generator makes it a table of one row, by adding a bool key that is always false. The row is
 * missing until a field is set.
 *
 * Purity: memory only. Threads: any. */
#ifndef MAROON_SCHEMA_APP_CONFIG_H
#define MAROON_SCHEMA_APP_CONFIG_H

#include "schema/schema.h"

#define SCHEMA_CONFIG_OPTION 50702
#define SCHEMA_CONFIG_KEY "singleton"
#define SCHEMA_CONFIG_KEY_NUMBER 50702

/* Returns NULL if the application has no configuration. */
const struct schema_table *schema_config(const struct schema *schema);

#endif
