/* import_batches: keeps validated rows in a temporary file, and sends them to the cluster in batches.
 *
 * Threads: one. Errors: reported on stderr; exits when out of memory. */
#ifndef MAROON_CTL_IMPORT_BATCHES_H
#define MAROON_CTL_IMPORT_BATCHES_H

#include "ctl/import/import_file.h"
#include "ctl/import/import_gateway.h"
#include "proto/wire_import.h"

struct import_spool {
    FILE *file;
    uint64_t rows;
    const char *source; /* the input's name, for messages */
};

struct import_totals {
    uint64_t inserted, replaced, unchanged;
};

/* Opens a file without a name in $TMPDIR or /var/tmp. Returns NULL after reporting why not. */
FILE *import_temporary_file(void);

/* A failure to write is reported by import_batches_send. */
void import_spool_add(struct import_spool *spool, const struct import_row *row);

/* The longest row that fits in a batch. */
size_t import_row_max_bytes(const struct wire_import_table *table);

/* Sends all rows; `mode` is an enum wire_import_mode. After a failure, it waits for the batches in
 * flight, so that *ret_totals counts what was done. */
bool import_batches_send(struct import_gateway *gateway, const struct wire_import_table *table,
                         uint32_t mode, const struct import_spool *spool,
                         struct import_totals *ret_totals);

#endif
