/* app_config_values: reads the values of `app config set` as import reads cells (docs/reference/csv.md), and
 * writes them in protobuf's JSON, which has only one reading.
 *
 * Threads: one.
 * Ownership: arguments are borrowed.
 * Errors: printed; exits when out of memory. */
#ifndef MAROON_CTL_APP_CONFIG_VALUES_H
#define MAROON_CTL_APP_CONFIG_VALUES_H

#include <jansson.h>

#include "common/buffer.h"
#include "ctl/import/import_file.h"

/* Appends a JSON object with the same members as `texts`, whose values are strings. `schema` is the response of
 * GET /v1/applications/config/schema. */
bool app_config_values_write(const json_t *schema, const struct import_rules *rules, json_t *texts,
                             struct buffer *out);

#endif
