#include "sink/cursor_row.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

bool cursor_parse(const char *text, struct feed_position *position) {
    if (strspn(text, "0123456789abcdef") != CURSOR_CLUSTER_DIGITS ||
        text[CURSOR_CLUSTER_DIGITS] != '-' || strlen(text) >= CURSOR_BYTES)
        return false;
    const char *epoch = text + CURSOR_CLUSTER_DIGITS + 1;
    if (epoch[0] == '\0' || epoch[strspn(epoch, "0123456789")] != '\0')
        return false;
    snprintf(position->cursor, CURSOR_BYTES, "%s", text);
    position->epoch = strtoull(epoch, NULL, 10);
    return true;
}

/* IF NOT EXISTS would need the privilege to create, even where nothing is missing. */
static void create_missing(struct database *database, const char *schema) {
    const char *const parameters[] = {schema, NULL};
    struct buffer sql = {0};
    database_run(database, "SELECT pg_advisory_xact_lock(hashtext('maroon_sink'))");
    if (!database_has_row(database, "SELECT FROM pg_namespace WHERE nspname = $1", parameters))
        sql_add(&sql, "CREATE SCHEMA %I;", schema);
    if (!database_has_row(
            database, "SELECT FROM pg_tables WHERE schemaname = $1 AND tablename = 'maroon_sink'",
            parameters))
        sql_add(&sql,
                "CREATE TABLE %I.maroon_sink (id boolean PRIMARY KEY DEFAULT true CHECK (id),"
                " generation bigint NOT NULL DEFAULT 0, cursor text, epoch_time timestamptz,"
                " tables text NOT NULL DEFAULT '', catalog jsonb);"
                "INSERT INTO %I.maroon_sink DEFAULT VALUES;",
                schema, schema);
    if (!database_has_row(database,
                          "SELECT FROM information_schema.columns WHERE table_schema = $1"
                          " AND table_name = 'maroon_sink' AND column_name = 'destination'",
                          parameters))
        sql_add(&sql,
                "ALTER TABLE %I.maroon_sink ADD destination uuid NOT NULL"
                " DEFAULT md5(random()::text || clock_timestamp()::text)::uuid",
                schema);
    database_run(database, buffer_text(&sql));
    buffer_free(&sql);
}

/* The owner includes the database's oid, so that a copy of the database is another destination. */
void cursor_row_load(struct database *database, const char *schema, const char *tables,
                     struct cursor_row *ret_row) {
    *ret_row = (struct cursor_row){0};
    database_begin(database);
    create_missing(database, schema);
    struct buffer sql = {0};
    sql_add(
        &sql,
        "SELECT generation, cursor, (extract(epoch FROM epoch_time) * 1e6)::bigint, catalog,"
        " tables, string_to_array(tables, ',') @> string_to_array($1, ',')"
        " AND string_to_array(tables, ',') <@ string_to_array($1, ','),"
        " destination || '-' || (SELECT oid FROM pg_database WHERE datname = current_database())"
        " FROM %I.maroon_sink",
        schema);
    PGresult *result = database_query(database, buffer_text(&sql), (const char *[]){tables, NULL});
    buffer_free(&sql);
    if (PQntuples(result) == 1) {
        ret_row->generation = strtoull(PQgetvalue(result, 0, 0), NULL, 10);
        (void)cursor_parse(PQgetvalue(result, 0, 1), &ret_row->position);
        ret_row->position.time_us = strtoull(PQgetvalue(result, 0, 2), NULL, 10);
        ret_row->catalog = json_loads(PQgetvalue(result, 0, 3), 0, NULL);
        snprintf(ret_row->tables, sizeof ret_row->tables, "%s", PQgetvalue(result, 0, 4));
        ret_row->same_tables = PQgetvalue(result, 0, 5)[0] == 't';
        snprintf(ret_row->owner, sizeof ret_row->owner, "%s", PQgetvalue(result, 0, 6));
    } else {
        database_fail(database,
                      "the row of %s.maroon_sink was deleted; restore it, or use another --schema",
                      schema);
    }
    PQclear(result);
    database_run(database, "COMMIT");
}

static bool update(struct database *database, const char *schema, const char *clauses,
                   const char *const *parameters) {
    struct buffer sql = {0};
    sql_add(&sql, "UPDATE %I.maroon_sink SET %s RETURNING id", schema, clauses);
    bool updated = database_has_row(database, buffer_text(&sql), parameters);
    buffer_free(&sql);
    return updated;
}

bool cursor_row_begin(struct database *database, const char *schema, struct cursor_row *row) {
    char expected[24];
    snprintf(expected, sizeof expected, "%" PRIu64, row->generation++);
    database_begin(database);
    return update(database, schema, "generation = generation + 1 WHERE generation = $1",
                  (const char *[]){expected, NULL});
}

void cursor_row_set_catalog(struct database *database, const char *schema, const char *tables,
                            const json_t *catalog) {
    char *text = json_dumps(catalog, JSON_COMPACT);
    (void)update(database, schema, "tables = $1, catalog = $2",
                 (const char *[]){tables, text, NULL});
    free(text);
}

void cursor_row_commit(struct database *database, const char *schema,
                       const struct feed_position *position) {
    char time[32];
    snprintf(time, sizeof time, "%" PRIu64 " us", position->time_us);
    (void)update(database, schema, "cursor = $1, epoch_time = timestamptz 'epoch' + $2::interval",
                 (const char *[]){position->cursor, time, NULL});
    database_run(database, "COMMIT");
}
