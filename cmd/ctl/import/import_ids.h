/* import_ids: keeps the cluster from giving a new call an id that an imported row has as its key.
 *
 * Threads: one. Errors: reported on stderr. */
#ifndef MAROON_CTL_IMPORT_IDS_H
#define MAROON_CTL_IMPORT_IDS_H

#include "ctl/import/import_gateway.h"
#include "proto/wire_import.h"
#include "schema/schema.h"

/* Extends `ids`, which starts as zeros, to the 64-bit numbers in a row's key and unique indexes. */
void import_ids_add(struct wire_import_reserve *ids, const struct schema_table *table,
                    const void *row);

/* Reserves the ids, and waits until no gateway uses them. It only prints a note if the cluster or one of
 * its gateways is too old for that. No request may be in flight. */
bool import_ids_reserve(struct import_gateway *gateway, const struct wire_import_reserve *ids);

#endif
