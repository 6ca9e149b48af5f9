/* Lists how a table differs between the active version and the next one. */
#include <string.h>

#include "schema/app_config.h"
#include "schema/changes/changes.h"

static void set_rows(struct schema_change *change, const struct changes_table *t) {
    if (change != NULL)
        change->rows = t->rows;
}

/* ---- fields ---- */

/* `in_span`: the field is inside a list, a map or a recursive message that has no bound. */
static const char *field_note(const struct schema_field *active, const struct schema_field *next,
                              bool in_span) {
    if (next == NULL)
        return in_span ? "hidden; its number cannot be used again" : "hidden until it is pruned";
    if (active == NULL)
        return "";
    if (!changes_holds(next, active))
        return "calls stop at a row whose value does not fit";
    if (!in_span && active->kind != SCHEMA_SPAN && next->kind == SCHEMA_SPAN)
        return "rows keep room for the old bound until a prune";
    bool was_optional = active->has_offset != SCHEMA_NOWHERE;
    if (was_optional == (next->has_offset != SCHEMA_NOWHERE))
        return "";
    return was_optional ? "unset values read as zero or empty"
                        : "zero or empty values read as unset";
}

/* A type is compared once per outermost span, under the first path that leads to it. */
static void compare_fields(struct changes *c, const char *table,
                           const struct schema_message *active, const struct schema_message *next,
                           const char *path, bool in_span) {
    char text[SCHEMA_WHAT_BYTES];
    if (c->depth == CHANGES_DEPTH_MAX ||
        (in_span && changes_seen(c, (struct changes_seen){active, active, next, CHANGES_ROW})))
        return;
    c->depth++;
    for (uint32_t i = 0; i < next->field_count; i++) {
        const struct schema_field *n = &next->fields[i], *a = join_find(active, n->number);
        if (changes_field_text(path, a, n, text))
            changes_add(c, 0, table, field_note(a, n, in_span), "%s", text);
        if (changes_message(a) == NULL || changes_message(n) == NULL)
            continue;
        snprintf(text, sizeof text, "%.100s%.60s.", path, n->name);
        if (!in_span)
            c->seen_count = 0;
        /* NOLINTNEXTLINE(misc-no-recursion): CHANGES_DEPTH_MAX */
        compare_fields(c, table, changes_message(a), changes_message(n), text,
                       in_span || n->kind == SCHEMA_SPAN);
    }
    for (uint32_t i = 0; i < active->field_count; i++) {
        const struct schema_field *a = &active->fields[i];
        if (join_find(next, a->number) == NULL && changes_field_text(path, a, NULL, text))
            changes_add(c, 0, table, field_note(a, NULL, in_span), "%s", text);
    }
    c->depth--;
}

/* ---- indexes ---- */

static const struct schema_index *find_index(const struct schema_table *table, const char *name) {
    for (uint32_t i = 0; table != NULL && i < table->index_count; i++)
        if (strcmp(table->indexes[i].name, name) == 0)
            return &table->indexes[i];
    return NULL;
}

void changes_index_text(const struct schema_table *active, const struct schema_index *index,
                        char ret_text[SCHEMA_WHAT_BYTES]) {
    snprintf(ret_text, SCHEMA_WHAT_BYTES, "%s %sindex %.200s",
             find_index(active, index->name) == NULL ? "+" : "changed",
             index->unique ? "unique " : "", index->name);
}

static void compare_indexes(struct changes *c, const struct changes_table *t) {
    char text[SCHEMA_WHAT_BYTES];
    for (uint32_t i = 0; i < t->next->index_count; i++) {
        const struct schema_index *n = &t->next->indexes[i], *a = find_index(t->active, n->name);
        if (a != NULL && a->unique == n->unique && changes_same_index(a, n))
            continue;
        const char *note = n->unique ? "refused if two rows have the same values" : "";
        changes_index_text(t->active, n, text);
        set_rows(changes_add(c, 0, t->name, note, "%s", text), t);
    }
    for (uint32_t i = 0; i < t->active->index_count; i++)
        if (find_index(t->next, t->active->indexes[i].name) == NULL)
            changes_add(c, 0, t->name, "", "- index %s", t->active->indexes[i].name);
}

/* ---- the table ---- */

static void compare_table(struct changes *c, const struct changes_table *t) {
    const char *was = schema_table_name(c->active, t->active);
    if (strcmp(was, t->name) != 0)
        changes_add(c, 0, t->name, "", "was %s", was);
    if (t->next->max_rows == 0 && t->active->max_rows != 0)
        changes_add(c, 0, t->name, "", "- max_rows");
    else if (t->active->max_rows != t->next->max_rows)
        changes_add(c, 0, t->name, "", "max_rows %u", t->next->max_rows);
    compare_fields(c, t->name, t->active->message, t->next->message, "", false);
    compare_indexes(c, t);
}

/* Only the active version's option counts, so a hidden table has none. */
static void compare_expiry(struct changes *c, const struct changes_table *t) {
    const struct schema_field *active = t->active != NULL ? t->active->expires : NULL;
    const struct schema_field *next = t->next->expires;
    if (next == NULL && active != NULL)
        changes_add(c, 0, t->name, "rows no longer expire", "- expires %.60s", active->name);
    if (next == NULL || (active != NULL && active->number == next->number))
        return;
    const char *note = "stored rows whose time has passed are deleted, and a rollback does not "
                       "restore them; those without a time never expire";
    if (active == NULL)
        changes_add(c, SCHEMA_NEEDS_STORED_VALUES, t->name, note, "+ expires %.60s", next->name);
    else
        changes_add(c, SCHEMA_NEEDS_STORED_VALUES, t->name, note, "expires %.60s -> %.60s",
                    active->name, next->name);
}

static void compare_archive(struct changes *c, const struct changes_table *t) {
    const bool has = t->active != NULL && t->active->archives;
    const bool gets = t->next != NULL && t->next->archives;
    if (has && !gets)
        changes_add(c, SCHEMA_NEEDS_STORED_VALUES, t->name,
                    "expired rows that maroon-sink has not stored yet are lost", "- archive");
    if (gets && !has)
        changes_add(
            c, 0, t->name,
            "expired rows stay in the state until `maroon-sink --keep-expired` has stored them",
            "+ archive");
}

/* The table of the next version that is this one under another name, although it does not get its rows:
 * the configuration, or one with a former name that a prune has freed. NULL if there is none. */
static const struct schema_table *find_successor(const struct changes *c,
                                                 const struct schema_table *active) {
    if (active == schema_config(c->active))
        return schema_config(c->next);
    for (uint32_t i = 0; i < c->next->table_count; i++)
        for (uint32_t w = 0; w < active->was_count; w++)
            if (strcmp(schema_table_name(c->next, &c->next->tables[i]), active->was[w]) == 0)
                return &c->next->tables[i];
    return NULL;
}

static void add_removed_table(struct changes *c, const struct changes_table *t) {
    const struct schema_table *successor = find_successor(c, t->active);
    char note[SCHEMA_ERROR_BYTES] = "hidden until it is pruned";
    if (successor != NULL)
        snprintf(note, sizeof note,
                 "%.60s does not get its values: to keep them, give it `option (maroon.table) = "
                 "{was: \"%.60s\"}`",
                 schema_table_name(c->next, successor), t->name);
    changes_add(c, successor != NULL ? SCHEMA_NEEDS_STORED_VALUES : 0, t->name, note, "- table");
}

void changes_tables(struct changes *c, const struct changes_table *t) {
    if (t->active != NULL && t->next != NULL)
        compare_table(c, t);
    else if (t->next != NULL && t->before != NULL && t->rows != 0)
        changes_add(c, SCHEMA_NEEDS_STORED_VALUES, t->name,
                    "its rows date from its removal, and may be stale", "+ table");
    else if (t->next != NULL)
        changes_add(c, 0, t->name, "", "+ table");
    else if (t->active != NULL)
        add_removed_table(c, t);
    if (t->before != NULL && t->next != NULL)
        compare_expiry(c, t);
    compare_archive(c, t);
    if (t->before != NULL && !schema_message_same(t->before->message, t->after->message))
        set_rows(changes_add(c, 0, t->name, "in the background", "rows move"), t);
}
