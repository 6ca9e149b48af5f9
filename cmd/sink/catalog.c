#include "sink/catalog.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "sink/columns.h"
#include "sink/memory.h"
#include "sink/names.h"
#include "sink/values.h"

/* This comment identifies the sink's tables if the catalog is lost. */
#define TABLE_COMMENT "Written by maroon-sink"
#define SCHEMA_TABLES                                                                             \
    "SELECT relname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = " \
    "$1"

struct plan {
    struct database *database;
    const struct catalog_change *change;
    struct buffer *ddl;
    json_t *taken;                  /* the names of relations in the schema */
    json_t *commented, *identified; /* those with a comment, and with a replica identity */
    char pruned[40];                /* the suffix of what is pruned now */
};

/* A table or field of the new catalog, and the same one in the old catalog, or NULL. */
struct pair {
    const json_t *before;
    json_t *after;
};

static const char *const name_members[] = {"sqlName", "expiredName"};

/* Returns an object whose keys are the query's first column. */
static json_t *query_names(struct database *database, const char *sql,
                           const char *const *parameters) {
    json_t *names = json_object();
    PGresult *result = database_query(database, sql, parameters);
    for (int i = 0; i < PQntuples(result); i++)
        json_object_set_new(names, PQgetvalue(result, i, 0), json_true());
    PQclear(result);
    return names;
}

static bool is_paired(const struct pair *pairs, size_t count, const json_t *before) {
    for (size_t i = 0; i < count; i++)
        if (pairs[i].before == before)
            return true;
    return false;
}

/* Sets `sqlName`. What was visible under the same name keeps its SQL name. Then the other visible ones choose,
 * and hidden ones keep theirs only if it is still free. */
static void choose_names(struct pair *pairs, size_t count, json_t *taken,
                         json_t *(*claim)(json_t *taken, const char *name)) {
    for (int turn = 0; turn < 3; turn++) {
        for (size_t i = 0; i < count; i++) {
            const json_t *before = pairs[i].before;
            json_t *after = pairs[i].after;
            const char *name = member_text(after, "name"), *had = member_text(before, "sqlName");
            bool is_hidden = member_flag(after, "hidden");
            bool keeps = before != NULL && strcmp(member_text(before, "name"), name) == 0 &&
                         (is_hidden || !member_flag(before, "hidden"));
            if (turn != (is_hidden ? 2 : keeps ? 0 : 1))
                continue;
            json_object_set_new(after, "sqlName",
                                keeps && json_object_get(taken, had) == NULL
                                    ? name_claim(taken, had, "")
                                    : claim(taken, name));
        }
    }
}

/* Renames happen in two steps, because names may be swapped. */
struct renames {
    struct buffer away, back;
    unsigned count;
};

/* `table` is the quoted table of a column, or NULL to rename a table. */
static void add_rename(const struct plan *plan, struct renames *renames, const char *table,
                       const char *from, const char *to) {
    if (strcmp(from, to) == 0)
        return;
    char parked[32];
    snprintf(parked, sizeof parked, "maroon rename %u", renames->count++);
    if (table != NULL) {
        sql_add(&renames->away, "ALTER TABLE %s RENAME COLUMN %I TO %I;", table, from, parked);
        sql_add(&renames->back, "ALTER TABLE %s RENAME COLUMN %I TO %I;", table, parked, to);
    } else {
        const char *schema = plan->change->schema;
        sql_add(&renames->away, "ALTER TABLE %I.%I RENAME TO %I;", schema, from, parked);
        sql_add(&renames->back, "ALTER TABLE %I.%I RENAME TO %I;", schema, parked, to);
    }
}

static void finish_renames(const struct plan *plan, struct renames *renames) {
    sql_add(plan->ddl, "%s%s", buffer_text(&renames->away), buffer_text(&renames->back));
    buffer_free(&renames->away);
    buffer_free(&renames->back);
}

/* ---- columns ---- */

/* The columns that no field may be named after: PostgreSQL's own, pruned ones, and those that a user added. */
static json_t *foreign_columns(const struct plan *plan, const json_t *before) {
    json_t *taken = query_names(
        plan->database,
        "SELECT attname FROM pg_attribute a JOIN pg_class c ON c.oid = attrelid"
        " JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = $1 AND relname IN ($2, $3)"
        " UNION SELECT attname FROM pg_attribute WHERE attrelid = 'pg_class'::regclass AND attnum "
        "< 0",
        (const char *[]){plan->change->schema, member_text(before, "sqlName"),
                         member_text(before, "expiredName"), NULL});
    const json_t *fields = json_object_get(before, "fields");
    for (size_t i = 0; i < json_array_size(fields); i++)
        json_object_del(taken, member_text(json_array_get(fields, i), "sqlName"));
    return taken;
}

static bool is_key(const json_t *table, const json_t *field) {
    const json_t *key = json_object_get(table, "key");
    for (size_t i = 0; i < json_array_size(key); i++)
        if (json_equal(json_array_get(key, i), json_object_get(field, "number")))
            return true;
    return false;
}

/* Before a snapshot, a prune that the sink has missed may have freed the number for another field. So there
 * the name must fit too, except in the key, which no version can change. */
static bool is_same_field(const struct plan *plan, const json_t *before, const json_t *after) {
    return column_is_convertible(before, after) &&
           (!plan->change->is_snapshot || member_flag(before, "isKey") ||
            strcmp(member_text(before, "name"), member_text(after, "name")) == 0);
}

/* Completes the fields of the new table, and returns them with their predecessors. The caller frees the array. */
static struct pair *pair_fields(const struct plan *plan, struct pair table, json_t *taken) {
    const json_t *fields = json_object_get(table.after, "fields");
    struct pair *pairs = sink_allocate(json_array_size(fields) * sizeof *pairs);
    for (size_t i = 0; i < json_array_size(fields); i++) {
        json_t *after = json_array_get(fields, i);
        const json_t *before = member_find(json_object_get(table.before, "fields"), "number",
                                           json_object_get(after, "number"));
        if (value_type_of(after) == VALUE_UNKNOWN)
            database_fail(plan->database,
                          "field %s of %s has the unknown type \"%s\"; upgrade maroon-sink",
                          member_text(after, "name"), member_text(table.after, "name"),
                          member_text(after, "type"));
        if (before != NULL && !is_same_field(plan, before, after))
            before = NULL;
        json_object_set_new(after, "sqlType", json_string(column_sql_type(before, after)));
        json_object_set_new(after, "isKey", json_boolean(is_key(table.after, after)));
        pairs[i] = (struct pair){before, after};
    }
    choose_names(pairs, json_array_size(fields), taken, name_claim_column);
    return pairs;
}

static void create_table(const struct plan *plan, const char *quoted, const json_t *table) {
    const json_t *fields = json_object_get(table, "fields"), *key = json_object_get(table, "key");
    sql_add(plan->ddl, "CREATE TABLE %s (", quoted);
    for (size_t i = 0; i < json_array_size(fields); i++) {
        const json_t *field = json_array_get(fields, i);
        /* Keys sort by their bytes, as they do in maroon. */
        bool is_text_key = member_flag(field, "isKey") && value_type_of(field) == VALUE_STRING;
        sql_add(plan->ddl, "%I %s%s, ", member_text(field, "sqlName"),
                member_text(field, "sqlType"), is_text_key ? " COLLATE \"C\"" : "");
    }
    json_t *index = name_claim(plan->taken, member_text(table, "sqlName"), "_pkey");
    sql_add(plan->ddl, "CONSTRAINT %I PRIMARY KEY (", json_string_value(index));
    json_decref(index);
    for (size_t i = 0; i < json_array_size(key); i++)
        sql_add(plan->ddl, "%s%I", i > 0 ? ", " : "",
                member_text(member_find(fields, "number", json_array_get(key, i)), "sqlName"));
    sql_add(plan->ddl, "));");
}

/* Notes that a snapshot retires a column, which may belong to a field that was only renamed. */
static void note_retired(json_t *table, const char *name, json_t *new_name) {
    if (json_object_get(table, "retired") == NULL)
        json_object_set_new(table, "retired", json_array());
    json_array_append(json_object_get(table, "retired"), new_name);
    mrn_log_always(MRN_LOG_WARNING, "column_retired", "table=%s column=%s new_name=%s do=%s",
                   mrn_log_quote(member_text(table, "name")), name, json_string_value(new_name),
                   "\"if its field was renamed, copy the values of expired rows to the new column, "
                   "and update views\"");
}

static void alter_table(const struct plan *plan, const char *quoted, struct pair table,
                        const struct pair *pairs, const json_t *taken, bool is_archive) {
    const json_t *old_fields = json_object_get(table.before, "fields");
    size_t count = json_array_size(json_object_get(table.after, "fields"));
    struct renames renames = {0};
    json_t *names = json_deep_copy(taken);
    for (size_t i = 0; i < json_array_size(old_fields); i++) {
        const char *name = member_text(json_array_get(old_fields, i), "sqlName");
        if (is_paired(pairs, count, json_array_get(old_fields, i)))
            continue;
        json_t *pruned = name_claim(names, name, plan->pruned);
        add_rename(plan, &renames, quoted, name, json_string_value(pruned));
        if (plan->change->is_snapshot && !is_archive)
            note_retired(table.after, name, pruned);
        json_decref(pruned);
    }
    json_decref(names);
    for (size_t i = 0; i < count; i++)
        if (pairs[i].before != NULL)
            add_rename(plan, &renames, quoted, member_text(pairs[i].before, "sqlName"),
                       member_text(pairs[i].after, "sqlName"));
    finish_renames(plan, &renames);
    for (size_t i = 0; i < count; i++) {
        struct column_change change = {pairs[i].before,
                                       pairs[i].after,
                                       json_object_get(plan->change->before, "messages"),
                                       json_object_get(plan->change->record, "messages"),
                                       is_archive,
                                       plan->change->is_snapshot};
        if (change.before != NULL)
            column_convert(plan->ddl, quoted, &change);
        else
            column_add(plan->ddl, quoted, change.after);
    }
}

/* Creates or alters a table and its table of expired rows. They already have their new names. */
static void plan_table(const struct plan *plan, struct pair table, const json_t *existing) {
    const char *schema = plan->change->schema;
    json_t *taken = foreign_columns(plan, table.before);
    struct pair *pairs = pair_fields(plan, table, taken);
    for (size_t i = 0; i < sizeof name_members / sizeof *name_members; i++) {
        const char *name = member_text(table.after, name_members[i]);
        if (name[0] == '\0')
            continue;
        struct buffer quoted = {0};
        sql_add(&quoted, "%I.%I", schema, name);
        const char *had = member_text(table.before, name_members[i]);
        bool exists = json_object_get(existing, had) != NULL, is_archive = i > 0;
        if (!exists && !is_archive)
            create_table(plan, buffer_text(&quoted), table.after);
        else if (!exists) /* with the values of the columns that a user added */
            sql_add(plan->ddl,
                    "CREATE TABLE %s (LIKE %I.%I INCLUDING DEFAULTS INCLUDING GENERATED"
                    " INCLUDING IDENTITY);",
                    buffer_text(&quoted), schema, member_text(table.after, "sqlName"));
        /* Without a replica identity, a published table refuses updates and deletes. */
        if (is_archive && json_object_get(plan->identified, had) == NULL)
            sql_add(plan->ddl, "ALTER TABLE %s REPLICA IDENTITY FULL;", buffer_text(&quoted));
        if (json_object_get(plan->commented, had) == NULL)
            sql_add(plan->ddl, "COMMENT ON TABLE %s IS %L;", buffer_text(&quoted), TABLE_COMMENT);
        if (is_archive && member_flag(table.after, "storesArchive") &&
            !(exists && member_flag(table.before, "storesArchive")))
            sql_add(plan->ddl,
                    "ALTER TABLE %s ADD IF NOT EXISTS " CATALOG_ARCHIVE_COLUMN " bigint,"
                    " ADD IF NOT EXISTS " CATALOG_EPOCH_COLUMN " bigint;",
                    buffer_text(&quoted));
        if (exists)
            alter_table(plan, buffer_text(&quoted), table, pairs, taken, is_archive);
        buffer_free(&quoted);
    }
    free(pairs);
    json_decref(taken);
}

/* ---- tables ---- */

static bool has_same_key(const json_t *before, const json_t *after) {
    const json_t *key = json_object_get(after, "key");
    if (!json_equal(json_object_get(before, "key"), key))
        return false;
    for (size_t i = 0; i < json_array_size(key); i++) {
        const json_t *number = json_array_get(key, i);
        if (!column_is_convertible(member_find(json_object_get(before, "fields"), "number", number),
                                   member_find(json_object_get(after, "fields"), "number", number)))
            return false;
    }
    return true;
}

/* Tables are matched by id. Another cluster's ids mean other tables, so there the name must fit too. In any
 * snapshot, the name suffices for the remaining tables. */
static void pair_tables(const struct catalog_change *change, struct pair *pairs, size_t count) {
    const json_t *old_tables = json_object_get(change->before, "tables");
    for (size_t i = 0; i < count; i++) {
        const json_t *after = pairs[i].after;
        const json_t *before = member_find(old_tables, "id", json_object_get(after, "id"));
        if (has_same_key(before, after) && (!change->is_snapshot || change->is_same_cluster ||
                                            name_is_listed(member_text(before, "name"), after)))
            pairs[i].before = before;
    }
    for (size_t i = 0; i < count && change->is_snapshot; i++) {
        const json_t *after = pairs[i].after;
        const json_t *before = member_find(old_tables, "name", json_object_get(after, "name"));
        if (pairs[i].before == NULL && has_same_key(before, after) &&
            !is_paired(pairs, count, before))
            pairs[i].before = before;
    }
}

static bool keeps_expired_name(struct pair table, const json_t *existing) {
    return json_object_get(existing, member_text(table.before, "expiredName")) != NULL &&
           strcmp(member_text(table.before, "sqlName"), member_text(table.after, "sqlName")) == 0;
}

/* Frees the names of the tables of expired rows that are about to be renamed. */
static void free_expired_names(const struct plan *plan, const struct pair *pairs, size_t count,
                               const json_t *existing) {
    const json_t *old_tables = json_object_get(plan->change->before, "tables");
    for (size_t i = 0; i < json_array_size(old_tables); i++) {
        const char *name = member_text(json_array_get(old_tables, i), "expiredName");
        if (json_object_get(existing, name) != NULL)
            json_object_del(plan->taken, name);
    }
    for (size_t i = 0; i < count; i++)
        if (keeps_expired_name(pairs[i], existing))
            json_object_set_new(plan->taken, member_text(pairs[i].before, "expiredName"),
                                json_true());
}

/* A table keeps its expired rows while it is listed or its table of expired rows exists. So neither a rename
 * nor a sink that was started without the option loses history. */
static void choose_expired_name(const struct plan *plan, struct pair table, const json_t *existing,
                                json_t *taken) {
    const char *had = member_text(table.before, "expiredName");
    const char *name = member_text(table.after, "sqlName");
    if (keeps_expired_name(table, existing))
        json_object_set_new(table.after, "expiredName", json_string(had));
    else if (json_object_get(existing, had) != NULL ||
             name_is_listed(plan->change->keep_expired, table.after))
        json_object_set_new(table.after, "expiredName", name_claim(taken, name, "_expired"));
    else
        return;

    const json_t *archive = json_object_get(table.after, "archive");
    if (archive != NULL)
        json_object_set_new(table.after, "storesArchive", json_true());
    if (plan->change->is_snapshot && json_equal(archive, json_object_get(table.before, "archive")))
        json_object_set_new(table.after, "hadArchive", json_true());
    if (plan->change->is_snapshot && json_is_false(json_object_get(table.before, "expires")) &&
        json_is_false(json_object_get(table.after, "expires")))
        json_object_set_new(table.after, "cannotExpire", json_true());
}

static void rename_tables(const struct plan *plan, const struct pair *pairs, size_t count,
                          const json_t *existing, json_t *taken) {
    const json_t *old_tables = json_object_get(plan->change->before, "tables");
    struct renames renames = {0};
    for (size_t m = 0; m < sizeof name_members / sizeof *name_members; m++) {
        for (size_t i = 0; i < json_array_size(old_tables); i++) {
            const json_t *table = json_array_get(old_tables, i);
            const char *name = member_text(table, name_members[m]);
            if (is_paired(pairs, count, table) || json_object_get(existing, name) == NULL)
                continue;
            json_t *pruned = name_claim(taken, name, plan->pruned);
            add_rename(plan, &renames, NULL, name, json_string_value(pruned));
            mrn_log_always(MRN_LOG_INFO, "table_retired", "table=%s new_name=%s",
                           mrn_log_quote(member_text(table, "name")), json_string_value(pruned));
            json_decref(pruned);
        }
        for (size_t i = 0; i < count; i++) {
            const char *name = member_text(pairs[i].before, name_members[m]);
            if (json_object_get(existing, name) != NULL)
                add_rename(plan, &renames, NULL, name,
                           member_text(pairs[i].after, name_members[m]));
        }
    }
    finish_renames(plan, &renames);
}

/* Without a catalog, the tables of an earlier run would look foreign, and a second set would be filled
 * while queries read the first. So their names are left free, and choosing one is an error. */
static void name_tables(const struct plan *plan, struct pair *pairs, size_t count,
                        const json_t *existing) {
    const char *schema = plan->change->schema, *name;
    json_t *orphans = NULL, *value;
    if (plan->change->before == NULL)
        orphans =
            query_names(plan->database,
                        SCHEMA_TABLES " AND starts_with(obj_description(c.oid, 'pg_class'), $2)",
                        (const char *[]){schema, TABLE_COMMENT, NULL});
    json_object_foreach(orphans, name, value) {
        json_object_del(plan->taken, name);
    }
    choose_names(pairs, count, plan->taken, name_claim_table);
    free_expired_names(plan, pairs, count, existing);
    for (size_t i = 0; i < count; i++)
        choose_expired_name(plan, pairs[i], existing, plan->taken);
    json_object_foreach(orphans, name, value) {
        if (json_object_get(plan->taken, name) != NULL)
            database_fail(plan->database,
                          "an earlier sink wrote %s.%s, but its cursor in %s.maroon_sink is gone; "
                          "rename or drop that sink's tables, or use another --schema",
                          schema, name, schema);
    }
    json_decref(orphans);
    char suffix[40];
    snprintf(suffix, sizeof suffix, "_undone%s", strrchr(plan->pruned, '_'));
    for (size_t i = 0; i < count && plan->change->is_snapshot; i++)
        json_object_set_new(
            pairs[i].after, "undoneName",
            name_claim(plan->taken, member_text(pairs[i].after, "sqlName"), suffix));
}

json_t *catalog_plan(struct database *database, const struct catalog_change *change,
                     struct buffer *ddl) {
    struct plan plan = {.database = database, .change = change, .ddl = ddl};
    snprintf(plan.pruned, sizeof plan.pruned, "_pruned_%llu",
             strtoull(member_text(change->record, "epoch"), NULL, 10));
    json_t *tables = json_deep_copy(json_object_get(change->record, "tables"));
    const char *const schema[] = {change->schema, NULL};
    json_t *existing =
        query_names(database,
                    SCHEMA_TABLES " UNION SELECT typname FROM pg_type"
                                  " JOIN pg_namespace n ON n.oid = typnamespace WHERE nspname = $1",
                    schema);
    plan.commented = query_names(
        database, SCHEMA_TABLES " AND obj_description(c.oid, 'pg_class') IS NOT NULL", schema);
    plan.identified = query_names(database, SCHEMA_TABLES " AND relreplident <> 'd'", schema);

    json_t *taken = json_deep_copy(existing);
    plan.taken = taken;
    const json_t *old_tables = json_object_get(change->before, "tables");
    /* The names of tables of expired rows stay taken until all other tables have chosen. */
    for (size_t i = 0; i < json_array_size(old_tables); i++)
        json_object_del(taken, member_text(json_array_get(old_tables, i), "sqlName"));

    size_t count = json_array_size(tables);
    struct pair *pairs = sink_allocate(count * sizeof *pairs);
    for (size_t i = 0; i < count; i++)
        pairs[i].after = json_array_get(tables, i);
    pair_tables(change, pairs, count);
    for (size_t i = 0; i < count; i++) {
        const char *had = member_text(pairs[i].before, "sqlName");
        if (pairs[i].before != NULL && !change->is_snapshot &&
            json_object_get(existing, had) == NULL)
            database_fail(database,
                          "table %s.%s is missing; run once with --resync to load it again",
                          change->schema, had);
    }
    name_tables(&plan, pairs, count, existing);
    rename_tables(&plan, pairs, count, existing, taken);
    for (size_t i = 0; i < count; i++)
        plan_table(&plan, pairs[i], existing);

    free(pairs);
    json_decref(taken);
    json_decref(existing);
    json_decref(plan.commented);
    json_decref(plan.identified);
    return json_pack("{s:o*, s:O*}", "tables", tables, "messages",
                     json_object_get(change->record, "messages"));
}

const char *catalog_find_skipped_archive(const json_t *before, const json_t *after) {
    const json_t *tables = json_object_get(after, "tables");
    for (size_t i = 0; i < json_array_size(tables); i++) {
        const json_t *table = json_array_get(tables, i);
        const json_t *had = member_find(json_object_get(before, "tables"), "archive",
                                        json_object_get(table, "archive"));
        if (member_flag(table, "storesArchive") && had != NULL &&
            !member_flag(had, "storesArchive"))
            return member_text(table, "name");
    }
    return NULL;
}
