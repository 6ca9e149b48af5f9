/* names: chooses the names of tables and columns in PostgreSQL.
 *
 * Threads: any. `taken` is a JSON object whose keys are the names in use; each function adds the name
 * that it returns. The caller owns the returned string. */
#ifndef MAROON_SINK_NAMES_H
#define MAROON_SINK_NAMES_H

#include <jansson.h>
#include <stdbool.h>

#define NAME_MAX_BYTES 63

/* `stem` and `suffix`, with the stem cut to fit. If that is taken, _2, _3 and so on follow the suffix. */
json_t *name_claim(json_t *taken, const char *stem, const char *suffix);

/* shop.OrderLine becomes shop_order_line. */
json_t *name_claim_table(json_t *taken, const char *table);

/* The field's name in lower case. */
json_t *name_claim_column(json_t *taken, const char *field);

/* Whether a list such as "shop.Order,bank" has the table of a schema record, by its name, one of its
 * former names, or its application. */
bool name_is_listed(const char *list, const json_t *table);

#endif
