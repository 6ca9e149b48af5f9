/* Checks the fields of list elements. An element has no identity, so a version that changes one cannot
 * keep the fields that it lacks. */
#include "schema/changes.h"

/* One message in the version that saves it, in the one that has written it, and in the active one. */
struct element_types {
    const struct schema_message *saver, *writer, *active;
    bool in_list;
};

static void add_loss(struct changes *c, const char *table, const char *path,
                     const struct schema_field *field) {
    char text[SCHEMA_WHAT_BYTES];
    const bool is_removed = c->old == NULL;
    (void)changes_field_text(path, is_removed ? field : NULL, is_removed ? NULL : field, text);
    if (is_removed)
        changes_add(c, c->rollback ? SCHEMA_NEEDS_STORED_VALUES : SCHEMA_WARNS, table,
                    "a change of an element erases it", "%s", text);
    else
        changes_add(
            c, SCHEMA_NEEDS_WAITING_CALLS, table,
            "waiting calls are paused if they change an element, or erase it below level 10", "%s",
            text);
}

/* NOLINTNEXTLINE(misc-no-recursion): CHANGES_DEPTH_MAX */
static void check_fields(struct changes *c, const char *table, struct element_types types,
                         const char *path) {
    char inner[SCHEMA_WHAT_BYTES];
    if (types.saver == NULL || types.writer == NULL || c->depth == CHANGES_DEPTH_MAX ||
        changes_seen(c, (struct changes_seen){types.saver, types.active, types.writer,
                                              types.in_list ? CHANGES_ELEMENT : CHANGES_ROW}))
        return;

    c->depth++;
    for (uint32_t i = 0; i < types.writer->field_count; i++) {
        const struct schema_field *written = &types.writer->fields[i];
        const struct schema_field *saved = join_find(types.saver, written->number);
        const struct schema_field *active = join_find(types.active, written->number);
        if (types.in_list && saved == NULL && active == NULL)
            add_loss(c, table, path, written);

        const bool is_list = join_is_repeated(written) && written->span != SCHEMA_SPAN_MAP;
        snprintf(inner, sizeof inner, "%.100s%.60s.", path, written->name);
        if (c->depth == 1)
            c->seen_count = 0;
        check_fields(c, table,
                     (struct element_types){changes_message(saved), changes_message(written),
                                            changes_message(active), types.in_list || is_list},
                     inner);
    }
    c->depth--;
}

void changes_elements(struct changes *c, const struct changes_table *t) {
    const struct schema_message *active = t->active != NULL ? t->active->message : NULL;
    if (t->next == NULL)
        return;

    c->seen_count = 0;
    check_fields(c, t->name, (struct element_types){.saver = t->next->message, .writer = active},
                 "");
    for (uint32_t i = 0; i < c->basis->version_count; i++) {
        c->old = &c->basis->versions[i];
        c->seen_count = 0;
        const struct schema_table *old = changes_table_in(c, c->old->schema, t->after);
        if (old != NULL && changes_old_code_runs(c))
            check_fields(c, t->name,
                         (struct element_types){old->message, t->next->message, active, false}, "");
    }
    c->old = NULL;
}
