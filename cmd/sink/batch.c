#include "sink/batch.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "sink/catalog.h"
#include "sink/memory.h"
#include "sink/status.h"
#include "sink/values.h"

#define ENTRY_OVERHEAD_BYTES 160 /* Jansson's memory for one member, beyond its name and value */

struct column {
    const char *json_name;
    enum value_type type;
    bool is_key;
    struct token *value; /* in the record that is being added */
};

/* The temporary table has the columns seq, op, and c0, c1, ... for the fields. The seq of an entry of an archive
 * is its epoch. */
struct table {
    const json_t *json;
    const char *name;
    struct column *columns;
    size_t column_count;
    bool infers_expired; /* from deletes and missing rows */
    bool stores_archive;
    uint64_t confirmed_epoch;
    json_t *pending; /* COPY lines by key */
    char stage[48];
    bool stage_exists, stage_has_rows;
};

struct batch {
    struct database *database;
    const char *schema;
    json_t *catalog;
    struct table *tables;
    size_t table_count, last_table, memory_bytes;
    uint64_t sequence;
    struct buffer line, key, scratch;
};

struct batch *batch_create(struct database *database, const char *schema, json_t *catalog) {
    const json_t *tables = json_object_get(catalog, "tables");
    struct batch *batch = sink_allocate(sizeof *batch);
    batch->database = database;
    batch->schema = schema;
    batch->catalog = json_incref(catalog);
    batch->table_count = json_array_size(tables);
    batch->tables = sink_allocate(batch->table_count * sizeof *batch->tables);
    for (size_t i = 0; i < batch->table_count; i++) {
        struct table *table = &batch->tables[i];
        table->json = json_array_get(tables, i);
        table->name = member_text(table->json, "name");
        table->stores_archive = member_flag(table->json, "storesArchive");
        table->infers_expired =
            json_object_get(table->json, "expiredName") != NULL && !table->stores_archive;
        table->confirmed_epoch = INT64_MAX;
        table->pending = json_object();
        snprintf(table->stage, sizeof table->stage, "pg_temp.maroon_batch_%zu", i);
        if (member_find(tables, "name", json_object_get(table->json, "name")) != table->json)
            database_fail(database, "the feed has two tables named %s", table->name);
        const json_t *fields = json_object_get(table->json, "fields");
        table->column_count = json_array_size(fields);
        table->columns = sink_allocate(table->column_count * sizeof *table->columns);
        for (size_t c = 0; c < table->column_count; c++) {
            const json_t *field = json_array_get(fields, c);
            table->columns[c] = (struct column){.json_name = member_text(field, "jsonName"),
                                                .type = value_type_of(field),
                                                .is_key = member_flag(field, "isKey")};
        }
    }
    return batch;
}

void batch_destroy(struct batch *batch) {
    if (batch == NULL)
        return;
    struct buffer sql = {0};
    for (size_t i = 0; i < batch->table_count; i++) {
        if (batch->tables[i].stage_exists)
            sql_add(&sql, "DROP TABLE %s;", batch->tables[i].stage);
        json_decref(batch->tables[i].pending);
        free(batch->tables[i].columns);
    }
    if (batch->database->connection != NULL)
        database_run(batch->database, buffer_text(&sql));
    buffer_free(&sql);
    buffer_free(&batch->line);
    buffer_free(&batch->key);
    buffer_free(&batch->scratch);
    json_decref(batch->catalog);
    free(batch->tables);
    free(batch);
}

size_t batch_memory_bytes(const struct batch *batch) {
    return batch->memory_bytes;
}

/* ---- collecting ---- */

static struct table *find_table(struct batch *batch, struct token *name) {
    for (size_t i = 0; i < batch->table_count; i++) {
        size_t index = (batch->last_table + i) % batch->table_count;
        if (value_is(name, batch->tables[index].name)) {
            batch->last_table = index;
            return &batch->tables[index];
        }
    }
    return NULL;
}

static bool key_is(const char *key, const char *name) {
    while (*key && *name)
        if (token_key_next(&key) != *name++)
            return false;
    return *key == *name;
}

static bool find_values(struct table *table, struct token *values) {
    if (values == NULL || values->kind != TOKEN_OBJECT)
        return false;
    for (size_t c = 0; c < table->column_count; c++)
        table->columns[c].value = NULL;
    size_t next = 0; /* members usually come in the order of the fields */
    for (struct token *key = values + 1; key < token_after(values); key = token_after(key + 1)) {
        struct column *column = NULL;
        for (size_t tried = 0; tried < table->column_count && column == NULL; tried++) {
            if (key_is(key->text, table->columns[next].json_name))
                column = &table->columns[next];
            next = (next + 1) % table->column_count;
        }
        if (column == NULL)
            return false;
        column->value = key + 1;
    }
    return true;
}

bool batch_set_confirmed(struct batch *batch, struct token *name, uint64_t epoch) {
    struct table *table = find_table(batch, name);
    if (table != NULL)
        table->confirmed_epoch = epoch;
    return table != NULL;
}

bool batch_add(struct batch *batch, enum change_kind kind, struct token *name, struct token *values,
               uint64_t epoch) {
    struct table *table = find_table(batch, name);
    if (table == NULL || !find_values(table, values))
        return false;
    if (kind == CHANGE_ARCHIVE && !table->stores_archive)
        return true;
    struct buffer *line = &batch->line, *key = &batch->key;
    const uint64_t sequence = batch->sequence++;
    key->length_bytes = line->length_bytes = 0;
    line->length_bytes = (size_t)snprintf(buffer_reserve(line, 32), 32, "%" PRIu64 "\t%c",
                                          kind == CHANGE_ARCHIVE ? epoch : sequence, (char)kind);
    /* A row that expires needs its last value, so no change replaces another in such a table. */
    if (table->infers_expired || kind == CHANGE_ARCHIVE)
        buffer_printf(key, "%" PRIu64, sequence);
    for (size_t c = 0; c < table->column_count; c++) {
        const struct column *column = &table->columns[c];
        size_t start = line->length_bytes;
        buffer_add(line, "\t", 1);
        enum value_result result = value_copy(column->type, column->value, &batch->scratch, line);
        if (result == VALUE_MALFORMED || (column->is_key && column->value == NULL))
            return false;
        if (result == VALUE_ALTERED) {
            sink_status.values_altered++;
            mrn_log_warning("value_altered", "table=%s field=%s why=%s", mrn_log_quote(table->name),
                            mrn_log_quote(column->json_name),
                            "\"PostgreSQL cannot store U+0000 or an invalid time\"");
        }
        if (column->is_key)
            buffer_add(key, line->text + start, line->length_bytes - start);
    }
    buffer_add(line, "\n", 1);
    const json_t *replaced = json_object_get(table->pending, buffer_text(key));
    if (replaced != NULL)
        batch->memory_bytes -= json_string_length(replaced);
    else
        batch->memory_bytes += key->length_bytes + ENTRY_OVERHEAD_BYTES;
    batch->memory_bytes += line->length_bytes;
    json_object_set_new_nocheck(table->pending, key->text,
                                json_stringn_nocheck(line->text, line->length_bytes));
    return true;
}

/* ---- writing ---- */

static const json_t *field_at(const struct table *table, size_t index) {
    return json_array_get(json_object_get(table->json, "fields"), index);
}

static void stage_table(struct batch *batch, struct table *table) {
    struct buffer sql = {0}, data = {0};
    if (!table->stage_exists) {
        sql_add(&sql, "CREATE TABLE %s (seq bigint, op \"char\"", table->stage);
        for (size_t c = 0; c < table->column_count; c++)
            buffer_printf(&sql, ", c%zu %s%s", c, member_text(field_at(table, c), "sqlType"),
                          table->columns[c].type == VALUE_STRING ? " COLLATE \"C\"" : "");
        sql_add(&sql, ") ON COMMIT DELETE ROWS;");
    }
    sql_add(&sql, "COPY %s FROM STDIN", table->stage);
    const char *key;
    json_t *line;
    json_object_foreach(table->pending, key, line) {
        buffer_add(&data, json_string_value(line), json_string_length(line));
    }
    json_decref(table->pending);
    table->pending = json_object();
    database_copy(batch->database, buffer_text(&sql), &data);
    table->stage_exists = table->stage_has_rows = true;
    buffer_free(&sql);
    buffer_free(&data);
}

void batch_stage(struct batch *batch) {
    for (size_t i = 0; i < batch->table_count; i++)
        if (json_object_size(batch->tables[i].pending) > 0)
            stage_table(batch, &batch->tables[i]);
    batch->memory_bytes = 0;
}

/* Parts of the statements for one table, in which t is the table and s its temporary table. */
enum part {
    TARGET,
    EXPIRED,
    UNDONE,
    NAMES,
    TARGET_VALUES,
    STAGED_VALUES,
    NEW_VALUES,
    KEY_NAMES,
    STAGED_KEY,
    SAME_KEY,
    TARGET_TIME, /* of expiry; both are empty if the feed names no such field */
    STAGED_TIME,
    INFERRED, /* the expired row t is not from the table's archive */
    PART_COUNT
};

static void build_parts(const struct batch *batch, const struct table *table,
                        struct buffer parts[PART_COUNT]) {
    sql_add(&parts[TARGET], "%I.%I", batch->schema, member_text(table->json, "sqlName"));
    sql_add(&parts[EXPIRED], "%I.%I", batch->schema, member_text(table->json, "expiredName"));
    sql_add(&parts[UNDONE], "%I.%I", batch->schema, member_text(table->json, "undoneName"));
    if (table->stores_archive)
        sql_add(&parts[INFERRED], "t." CATALOG_ARCHIVE_COLUMN " IS DISTINCT FROM %L",
                member_text(table->json, "archive"));
    else
        sql_add(&parts[INFERRED], "true");
    for (size_t c = 0; c < table->column_count; c++) {
        const char *name = member_text(field_at(table, c), "sqlName"), *comma = c > 0 ? ", " : "";
        char staged[32];
        snprintf(staged, sizeof staged, "s.c%zu", c);
        sql_add(&parts[NAMES], "%s%I", comma, name);
        sql_add(&parts[TARGET_VALUES], "%st.%I", comma, name);
        sql_add(&parts[STAGED_VALUES], "%s%s", comma, staged);
        sql_add(&parts[NEW_VALUES], "%sexcluded.%I", comma, name);
        if (member_number(field_at(table, c), "number") ==
            member_number(table->json, "expiryField")) {
            sql_add(&parts[TARGET_TIME], "t.%I", name);
            sql_add(&parts[STAGED_TIME], "%s", staged);
        }
        if (!table->columns[c].is_key)
            continue;
        bool is_first = parts[KEY_NAMES].length_bytes == 0;
        sql_add(&parts[KEY_NAMES], "%s%I", is_first ? "" : ", ", name);
        sql_add(&parts[STAGED_KEY], "%s%s", is_first ? "" : ", ", staged);
        sql_add(&parts[SAME_KEY], "%st.%I = %s", is_first ? "" : " AND ", name, staged);
    }
}

/* Runs the statements, and empties the buffer. */
static void run(struct batch *batch, struct buffer *sql) {
    database_run(batch->database, buffer_text(sql));
    sql->length_bytes = 0;
}

/* The last value of an expired row is the change before its expiry, or else in the table. */
static void add_expired_rows(struct buffer *sql, const char *stage, const char *const *part) {
    sql_add(sql,
            "INSERT INTO %s (%s) SELECT %s FROM %s t JOIN"
            " (SELECT DISTINCT ON (%s) * FROM %s s ORDER BY %s, seq) s ON %s WHERE s.op = 'x';",
            part[EXPIRED], part[NAMES], part[TARGET_VALUES], part[TARGET], part[STAGED_KEY], stage,
            part[STAGED_KEY], part[SAME_KEY]);
    sql_add(sql,
            "INSERT INTO %s (%s) SELECT %s FROM"
            " (SELECT *, lead(op) OVER (PARTITION BY %s ORDER BY seq) AS next_op FROM %s s) s"
            " WHERE op = 'p' AND next_op = 'x';",
            part[EXPIRED], part[NAMES], part[STAGED_VALUES], part[STAGED_KEY], stage);
}

/* A restore brings back rows that expired after the backup, and they will expire again. A key may also
 * have expired before the backup, whose time the feed lacks. So these expired rows leave: those that are
 * not due before the row that is back, and the last one of a key that the table no longer has. */
static void add_returned_rows(struct buffer *sql, const char *stage, const char *const *part,
                              const struct batch_snapshot *snapshot) {
    const char *kept = part[TARGET_TIME], *staged = part[STAGED_TIME];
    struct buffer same = {0};
    sql_add(&same, "ROW(%s) IS NOT DISTINCT FROM ROW(%s)", part[TARGET_VALUES],
            part[STAGED_VALUES]);
    sql_add(sql,
            "WITH back AS (SELECT * FROM %s s WHERE op = 'p'"
            " AND NOT EXISTS (SELECT FROM %s t WHERE %s AND %s)),"
            " found AS (SELECT t.tableoid AS part, t.ctid AS place, %s AS same, ",
            stage, part[TARGET], part[SAME_KEY], buffer_text(&same), buffer_text(&same));
    if (kept[0] != '\0')
        sql_add(sql, "%s >= %s OR ", kept, staged);
    sql_add(sql, "%s AND (%s", snapshot->is_other_cluster ? "true" : "false", buffer_text(&same));
    if (kept[0] != '\0')
        sql_add(sql,
                " OR row_number() OVER (PARTITION BY %s ORDER BY %s DESC) = 1"
                " AND NOT EXISTS (SELECT FROM %s t WHERE %s)",
                part[STAGED_KEY], kept, part[TARGET], part[SAME_KEY]);
    sql_add(sql,
            ") AS leaves FROM %s t JOIN back s ON %s WHERE %s),"
            " gone AS (DELETE FROM %s t USING found f WHERE (t.tableoid, t.ctid) = (f.part, "
            "f.place) AND f.leaves)"
            " INSERT INTO %s SELECT t.* FROM %s t JOIN found f ON (t.tableoid, t.ctid) = (f.part, "
            "f.place)"
            " WHERE f.leaves AND NOT f.same;",
            part[EXPIRED], part[SAME_KEY], part[INFERRED], part[EXPIRED], part[UNDONE],
            part[EXPIRED]);
    buffer_free(&same);
}

/* A row that vanished while the sink was away may have expired, so it is kept as if it had. If another
 * cluster lacks a row that is not due yet, a restore has lost it, and a client may create it again. If the table had
 * an archive all along, or cannot expire, no row has expired unnoticed. */
static void add_vanished_rows(struct buffer *sql, const struct table *table,
                              const char *const *part, const struct batch_snapshot *snapshot) {
    const char *stage = table->stage;
    const bool none_expired =
        member_flag(table->json, "hadArchive") || member_flag(table->json, "cannotExpire");
    struct buffer due = {0}, retired = {0};
    if (none_expired && !snapshot->is_other_cluster)
        return;
    if (none_expired)
        buffer_add_text(&due, "false");
    else if (snapshot->is_other_cluster && part[TARGET_TIME][0] != '\0')
        buffer_printf(&due, "%s <= timestamptz 'epoch' + interval '%" PRIu64 " us'",
                      part[TARGET_TIME], snapshot->time_us);
    else
        buffer_add_text(&due, "true");
    const json_t *names = json_object_get(table->json, "retired");
    for (size_t i = 0; i < json_array_size(names); i++)
        sql_add(&retired, ", %I", json_string_value(json_array_get(names, i)));
    for (enum part to = EXPIRED; to <= UNDONE; to++)
        sql_add(sql,
                "INSERT INTO %s (%s%s) SELECT %s%s FROM %s t WHERE (%s) %s"
                " AND NOT EXISTS (SELECT FROM %s s WHERE %s);",
                part[to], part[NAMES], buffer_text(&retired), part[TARGET_VALUES],
                buffer_text(&retired), part[TARGET], buffer_text(&due),
                to == EXPIRED ? "IS TRUE" : "IS NOT TRUE", stage, part[SAME_KEY]);
    buffer_free(&due);
    buffer_free(&retired);
}

/* The cluster deletes an entry once it is confirmed, so the commit must be durable. */
static void add_entries(struct buffer *sql, const struct table *table, const char *const *part) {
    sql_add(sql,
            "INSERT INTO %s (%s, " CATALOG_ARCHIVE_COLUMN ", " CATALOG_EPOCH_COLUMN ")"
            " SELECT %s, %L, seq FROM %s s WHERE op = 'a';"
            "SELECT set_config('synchronous_commit', 'on', true)"
            " WHERE current_setting('synchronous_commit') = 'off';",
            part[EXPIRED], part[NAMES], part[STAGED_VALUES], member_text(table->json, "archive"),
            table->stage);
}

/* The snapshot replaces the entries that are not confirmed. After a restore, it may lack some of them. */
static void add_replaced_entries(struct buffer *sql, const struct table *table,
                                 const char *const *part, const struct batch_snapshot *snapshot) {
    char epoch[24];
    snprintf(epoch, sizeof epoch, "%" PRIu64, table->confirmed_epoch);
    sql_add(sql,
            "WITH gone AS (DELETE FROM %s t WHERE NOT (%s) AND t." CATALOG_EPOCH_COLUMN " > %s"
            " RETURNING t.*) INSERT INTO %s SELECT * FROM gone t WHERE %s AND NOT EXISTS"
            " (SELECT FROM %s s WHERE %s AND ROW(%s) IS NOT DISTINCT FROM ROW(%s));",
            part[EXPIRED], part[INFERRED], epoch, part[UNDONE],
            snapshot->is_other_cluster ? "true" : "false", table->stage, part[SAME_KEY],
            part[TARGET_VALUES], part[STAGED_VALUES]);
}

/* Makes the expired rows agree with a snapshot. Values that only the sink has are set aside, never deleted. */
static void reconcile_expired(struct batch *batch, const struct table *table,
                              const char *const *part, const struct batch_snapshot *snapshot) {
    /* A sink confirms only the cursor that it has stored. */
    if (member_flag(table->json, "hadArchive") && !snapshot->is_other_cluster &&
        table->confirmed_epoch > snapshot->stored_epoch)
        mrn_log_always(MRN_LOG_WARNING, "expired_rows_missing",
                       "table=%s after_epoch=%" PRIu64 " until_epoch=%" PRIu64 " why=%s do=%s",
                       mrn_log_quote(table->name), snapshot->stored_epoch, table->confirmed_epoch,
                       "\"the cluster has freed any rows that expired in these epochs, but this "
                       "database has not stored them\"",
                       "\"if PostgreSQL was restored, restore it again and start without --resync, "
                       "while a reader still has these epochs\"");
    struct buffer sql = {0};
    sql_add(&sql, "CREATE TABLE %s AS TABLE %s WITH NO DATA; ALTER TABLE %s REPLICA IDENTITY FULL;",
            part[UNDONE], part[EXPIRED], part[UNDONE]);
    if (table->stores_archive)
        add_replaced_entries(&sql, table, part, snapshot);
    add_returned_rows(&sql, table->stage, part, snapshot);
    add_vanished_rows(&sql, table, part, snapshot);
    run(batch, &sql);
    sql_add(&sql, "SELECT FROM %s LIMIT 1", part[UNDONE]);
    bool has_rows = database_has_row(batch->database, buffer_text(&sql), (const char *[]){NULL});
    sql.length_bytes = 0;
    if (has_rows)
        mrn_log_always(MRN_LOG_WARNING, "rows_undone", "table=%s moved_to=%s why=%s",
                       mrn_log_quote(table->name), member_text(table->json, "undoneName"),
                       "\"the cluster no longer has these changes, as after a restore\"");
    else
        sql_add(&sql, "DROP TABLE %s", part[UNDONE]);
    run(batch, &sql);
    buffer_free(&sql);
}

static void apply_table(struct batch *batch, struct table *table,
                        const struct batch_snapshot *snapshot) {
    struct buffer parts[PART_COUNT] = {0}, sql = {0};
    const char *part[PART_COUNT];
    build_parts(batch, table, parts);
    for (size_t i = 0; i < PART_COUNT; i++)
        part[i] = buffer_text(&parts[i]);
    if (snapshot != NULL) {
        sql_add(&sql, "ANALYZE %s", table->stage);
        run(batch, &sql);
        if (table->infers_expired || table->stores_archive)
            reconcile_expired(batch, table, part, snapshot);
        /* TRUNCATE would block queries, and show an empty table to older snapshots. */
        sql_add(&sql, "DELETE FROM %s t WHERE NOT EXISTS (SELECT FROM %s s WHERE op = 'p' AND %s);",
                part[TARGET], table->stage, part[SAME_KEY]);
    } else if (table->infers_expired) {
        add_expired_rows(&sql, table->stage, part);
    }
    if (table->stores_archive)
        add_entries(&sql, table, part);
    sql_add(&sql,
            "WITH latest AS (SELECT DISTINCT ON (%s) * FROM %s s WHERE op <> 'a'"
            " ORDER BY %s, seq DESC),"
            " gone AS (DELETE FROM %s t USING latest s WHERE s.op <> 'p' AND %s)"
            " INSERT INTO %s (%s) SELECT %s FROM latest s WHERE op = 'p'"
            " ON CONFLICT (%s) DO UPDATE SET (%s) = ROW(%s)",
            part[STAGED_KEY], table->stage, part[STAGED_KEY], part[TARGET], part[SAME_KEY],
            part[TARGET], part[NAMES], part[STAGED_VALUES], part[KEY_NAMES], part[NAMES],
            part[NEW_VALUES]);
    /* Otherwise the table stays: a new one in each transaction bloats the system catalogs. */
    if (batch->database->is_pooled) {
        sql_add(&sql, "; DROP TABLE %s", table->stage);
        table->stage_exists = false;
    }
    run(batch, &sql);
    table->stage_has_rows = false;
    buffer_free(&sql);
    for (size_t i = 0; i < PART_COUNT; i++)
        buffer_free(&parts[i]);
}

void batch_apply(struct batch *batch, const struct batch_snapshot *snapshot) {
    batch_stage(batch);
    for (size_t i = 0; i < batch->table_count; i++) {
        struct table *table = &batch->tables[i];
        if (snapshot != NULL && !table->stage_has_rows)
            stage_table(batch, table);
        if (table->stage_has_rows)
            apply_table(batch, table, snapshot);
    }
}
