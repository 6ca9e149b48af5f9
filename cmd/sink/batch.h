/* batch: collects the changes of one PostgreSQL transaction, and applies them to the tables.
 *
 * Memory holds the last change of each key. batch_stage moves these to temporary tables, so the caller
 * can bound the memory of a transaction of any size. Rows reach PostgreSQL only as the data of COPY.
 * Threads: the database's. Errors are recorded in the database. */
#ifndef MAROON_SINK_BATCH_H
#define MAROON_SINK_BATCH_H

#include <jansson.h>
#include <stdint.h>

#include "sink/database.h"
#include "transcode/json_tokens.h"

enum change_kind {
    CHANGE_PUT = 'p',
    CHANGE_DELETE = 'd',
    CHANGE_EXPIRE = 'x',
    CHANGE_ARCHIVE = 'a'
};

struct batch;

/* The batch keeps a reference to the catalog (catalog.h). */
struct batch *batch_create(struct database *database, const char *schema, json_t *catalog);

/* Also drops the temporary tables. Accepts NULL. */
void batch_destroy(struct batch *batch);

/* `values` is the record's row or key. Only an entry of an archive needs `epoch`. Both functions return false if the
 * record does not fit the catalog. */
bool batch_add(struct batch *batch, enum change_kind kind, struct token *table,
               struct token *values, uint64_t epoch);
/* The snapshot has all entries of the table's archive after this epoch. */
bool batch_set_confirmed(struct batch *batch, struct token *table, uint64_t epoch);

size_t batch_memory_bytes(const struct batch *batch);

struct batch_snapshot {
    uint64_t time_us;
    uint64_t stored_epoch; /* of the cursor that the snapshot replaces */
    bool is_other_cluster; /* than the one that the tables followed, as after a restore */
};

/* These need an open transaction. With a `snapshot`, the batch has all rows, and others are deleted.
 * After batch_apply the batch may be used again only in another transaction. */
void batch_stage(struct batch *batch);
void batch_apply(struct batch *batch, const struct batch_snapshot *snapshot);

#endif
