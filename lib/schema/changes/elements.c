/* Checks the fields of list elements. An element has no identity, so a version that changes one cannot
 * keep the fields that it lacks. */
#include "schema/changes/changes.h"

/* One message in the version that saves it, in the one that has written it, and in the active one. */
struct element_types {
    const struct schema_message *saver, *writer, *active;
    bool in_list;
    bool is_removal; /* the saver is the next version, rather than an older one */
};

static void add_loss(struct changes *c, const char *table, const char *path,
                     const struct schema_field *field, bool is_removed) {
    char text[SCHEMA_WHAT_BYTES];
    (void)changes_field_text(path, is_removed ? field : NULL, is_removed ? NULL : field, text);
    if (is_removed && c->old != NULL)
        changes_add(c, SCHEMA_NEEDS_WAITING_CALLS, table,
                    "waiting calls would read its default once an element is changed", "%s", text);
    else if (is_removed)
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
        if (types.in_list && saved == NULL && (active != NULL) == types.is_removal)
            add_loss(c, table, path, written, types.is_removal);

        const bool is_list = join_is_repeated(written) && written->span != SCHEMA_SPAN_MAP;
        snprintf(inner, sizeof inner, "%.100s%.60s.", path, written->name);
        if (c->depth == 1)
            c->seen_count = 0;
        check_fields(c, table,
                     (struct element_types){changes_message(saved), changes_message(written),
                                            changes_message(active), types.in_list || is_list,
                                            types.is_removal},
                     inner);
    }
    c->depth--;
}

static void check_row(struct changes *c, const char *table, struct element_types types) {
    c->seen_count = 0;
    check_fields(c, table, types, "");
}

void changes_elements(struct changes *c, const struct changes_table *t) {
    const struct schema_message *active = t->active != NULL ? t->active->message : NULL;
    if (t->next == NULL)
        return;

    const struct schema_message *next = t->next->message;
    check_row(c, t->name, (struct element_types){next, active, active, .is_removal = true});
    for (uint32_t i = 0; i < c->basis->version_count; i++) {
        c->old = &c->basis->versions[i];
        const struct schema_table *old = changes_table_in(c, c->old->schema, t->after);
        if (old == NULL || !changes_old_code_runs(c))
            continue;

        check_row(c, t->name,
                  (struct element_types){old->message, next, active, .is_removal = false});
        check_row(c, t->name,
                  (struct element_types){next, old->message, active, .is_removal = true});
    }
    c->old = NULL;
}
