/* catalog: maps the feed's tables to PostgreSQL's, and plans the DDL for a new schema record.
 *
 * A catalog is a schema record with more members. Each table has `sqlName`, and `expiredName` if its expired
 * rows are kept; in a snapshot also `undoneName`, a free name for the rows that a restore has undone.
 * `storesArchive` says that the expired rows come from its archive, and `hadArchive`, in a snapshot, that the
 * previous catalog had that archive too. In a snapshot, `retired` lists the columns that it takes out of use,
 * and `cannotExpire` says that neither catalog lets the rows expire.
 * Each of its fields has `sqlName`, `sqlType` and `isKey`. The cursor row stores the catalog,
 * so it changes in the same transaction as the tables.
 * Threads: the database's. Errors are recorded in the database. */
#ifndef MAROON_SINK_CATALOG_H
#define MAROON_SINK_CATALOG_H

#include <jansson.h>

#include "sink/database.h"

/* The source of an expired row that comes from an archive. No field can have such a name. */
#define CATALOG_ARCHIVE_COLUMN "maroon$archive"
#define CATALOG_EPOCH_COLUMN "maroon$epoch"

struct catalog_change {
    const char *schema;       /* in PostgreSQL */
    const char *keep_expired; /* the option's list */
    const json_t *before;     /* the current catalog, or NULL */
    const json_t *record;     /* the schema record */
    bool is_snapshot;         /* all rows follow, so missing tables may be created again */
    bool is_same_cluster;     /* the snapshot names the cluster that `before` followed */
};

/* Appends the statements to `ddl`, and returns the new catalog, which the caller owns. It only reads the database. */
json_t *catalog_plan(struct database *database, const struct catalog_change *change,
                     struct buffer *ddl);

/* Returns the name of a table whose archive `after` stores, although `before` has skipped its entries; or NULL. */
const char *catalog_find_skipped_archive(const json_t *before, const json_t *after);

#endif
