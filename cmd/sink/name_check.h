/* name_check: finds the items of --tables and --keep-expired that have no effect, such as misspelt ones.
 *
 * Threads: one. Errors: exits when out of memory. */
#ifndef MAROON_SINK_NAME_CHECK_H
#define MAROON_SINK_NAME_CHECK_H

#include <jansson.h>

#include "sink/options.h"

/* From harmless to severe. */
enum name_verdict {
    NAMES_MATCH,
    NAMES_UNMATCHED, /* a later deployment may add the table */
    NAMES_MISSPELT,  /* an item of --keep-expired is another spelling of a table that exists */
};

/* Checks both lists against the tables of a schema record. Logs each problem once while it lasts. */
enum name_verdict name_check(const struct sink_options *options, const json_t *tables);

#endif
