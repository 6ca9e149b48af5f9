/* Checks that waiting calls keep the tables, fields, indexes and limits that their version relies on. */
#include <inttypes.h>

#include "schema/changes/changes.h"

/* ---- calls that stay in their version ---- */

bool changes_keeps_requests(const struct changes *c, const struct schema *version) {
    for (uint32_t i = 0; i < version->method_count; i++) {
        const struct schema_method *method = &version->methods[i];
        if (method->reads)
            continue;
        const struct schema_method *next =
            changes_find_method(c->next->methods, c->next->method_count, method);
        if (next == NULL || (c->basis->find_misread != NULL &&
                             c->basis->find_misread(method->request, next->request) != NULL))
            return true;
    }
    return false;
}

static bool keeps_requests(const struct changes *c, const struct schema_plan_version *version) {
    return c->keeps_requests[version - c->basis->versions];
}

uint32_t changes_staying_calls(const struct changes *c, const struct schema_plan_version *version) {
    return version->calls - (keeps_requests(c, version) ? 0 : version->unstarted_calls);
}

static bool has_durable_method(const struct schema *version) {
    for (uint32_t i = 0; i < version->method_count; i++)
        if (version->methods[i].durable)
            return true;
    return false;
}

bool changes_old_code_runs(const struct changes *c) {
    return changes_staying_calls(c, c->old) > 0 && c->old->schema != c->next &&
           (keeps_requests(c, c->old) || has_durable_method(c->old->schema));
}

/* ---- indexes that stay ---- */

static const struct schema_index *find_same(const struct schema_table *table,
                                            const struct schema_index *like) {
    for (uint32_t i = 0; table != NULL && i < table->index_count; i++)
        if (schema_index_same_fields(&table->indexes[i], like))
            return &table->indexes[i];
    return NULL;
}

bool changes_keeps_indexes(const struct changes *c, const struct schema *version) {
    return c->basis->keeps_indexes && version != c->next && has_durable_method(version);
}

/* Returns the number of the newest version that keeps this index. */
static uint64_t keeper_of(const struct changes *c, const struct changes_table *t,
                          const struct schema_index *index) {
    uint64_t number = 0;
    for (uint32_t i = 0; i < c->basis->version_count; i++) {
        const struct schema_plan_version *version = &c->basis->versions[i];
        if (version->number > number && changes_keeps_indexes(c, version->schema) &&
            find_same(changes_table_in(c, version->schema, t->after), index) != NULL)
            number = version->number;
    }
    return number;
}

/* In the stored schema they follow the indexes of the next version. */
static void list_kept_indexes(struct changes *c, const struct changes_table *t) {
    char note[SCHEMA_ERROR_BYTES];
    for (uint32_t i = t->next != NULL ? t->next->index_count : 0; i < t->after->index_count; i++) {
        const struct schema_index *index = &t->after->indexes[i],
                                  *was = find_same(t->before, index);
        if (was != NULL && find_same(t->active, index) == NULL)
            continue; /* an earlier plan has listed it */
        snprintf(note, sizeof note, "until version %" PRIu64 " is pruned%s", keeper_of(c, t, index),
                 was != NULL && was->unique ? "; no longer unique" : "");
        changes_add(c, 0, t->name, note, "index %s stays", index->name);
    }
}

/* ---- indexes that go ---- */

/* Below level 8 an older version can use an index only if its entries have exactly the format that
 * the version knows. An enum never qualifies, because the stored schema makes it an int32. */
static bool has_exact_index(const struct schema_table *stored, const struct schema_index *wanted) {
    for (uint32_t i = 0; i < stored->index_count; i++) {
        const struct schema_index *index = &stored->indexes[i];
        bool same = changes_same_index(index, wanted) && index->part_count == wanted->part_count;
        for (uint32_t p = 0; same && p < index->part_count; p++)
            same = index->parts[p].field->kind == wanted->parts[p].field->kind &&
                   index->parts[p].bytes == wanted->parts[p].bytes;
        if (same)
            return true;
    }
    return false;
}

static bool can_use(const struct changes *c, const struct schema_table *stored,
                    const struct schema_index *index) {
    return c->basis->keeps_indexes ? find_same(stored, index) != NULL
                                   : has_exact_index(stored, index);
}

static void check_lost_indexes(struct changes *c, const struct changes_table *t,
                               const struct schema_table *old) {
    for (uint32_t i = 0; i < old->index_count; i++) {
        const struct schema_index *index = &old->indexes[i];
        if (can_use(c, t->after, index) || (old != t->active && !can_use(c, t->before, index)))
            continue;
        if (find_same(t->after, index) == NULL)
            changes_add(c, SCHEMA_NEEDS_WAITING_CALLS, t->name,
                        c->basis->pauses_calls ? "waiting calls are paused if they scan it"
                                               : "waiting calls fail if they scan it",
                        "- index %s", index->name);
        else
            changes_add(
                c, SCHEMA_NEEDS_WAITING_CALLS, t->name,
                "waiting calls fail if they scan it: below level 8, older versions cannot use "
                "an index on an enum, or one whose fields or key changed",
                "index %s", index->name);
    }
}

/* ---- new limits ---- */

/* Whether `table` has a unique index on some of the fields of `index`, which implies `index`. */
static bool enforces(const struct schema_table *table, const struct schema_index *index) {
    for (uint32_t i = 0; table != NULL && i < table->index_count; i++) {
        const struct schema_index *own = &table->indexes[i];
        uint32_t shared = 0;
        for (uint32_t p = 0; p < own->named_count; p++)
            for (uint32_t q = 0; q < index->named_count; q++)
                shared += own->parts[p].field->number == index->parts[q].field->number;
        if (own->unique && shared == own->named_count)
            return true;
    }
    return false;
}

static bool allows_more_rows(const struct schema_table *table, const struct schema_table *other) {
    return other->max_rows != 0 && (table->max_rows == 0 || table->max_rows > other->max_rows);
}

static void check_limits(struct changes *c, const struct changes_table *t,
                         const struct schema_table *old) {
    char text[SCHEMA_WHAT_BYTES];
    for (uint32_t i = 0; t->next != NULL && i < t->next->index_count; i++) {
        const struct schema_index *index = &t->next->indexes[i];
        if (!index->unique || enforces(old, index) || enforces(t->active, index))
            continue;
        changes_index_text(t->active, index, text);
        changes_add(c, SCHEMA_NEEDS_WAITING_CALLS, t->name,
                    "waiting calls fail if they write a duplicate", "%s", text);
    }
    if (allows_more_rows(old, t->after) && allows_more_rows(t->before, t->after))
        changes_add(c, SCHEMA_NEEDS_WAITING_CALLS, t->name,
                    "waiting calls fail if they insert more rows", "max_rows %u",
                    t->after->max_rows);
    if (!c->basis->charges_caller && t->after->message->bytes > t->before->message->bytes)
        changes_add(c, SCHEMA_NEEDS_WAITING_CALLS, t->name,
                    "waiting calls fail if larger rows take a step over its limits", "rows move");
}

/* ---- tables and fields that go ---- */

/* They stay in the state, hidden, but the next version no longer writes them. */
static void add_removal(struct changes *c, const struct changes_table *t, bool is_watched,
                        const char *text) {
    changes_add(c, SCHEMA_NEEDS_WAITING_CALLS, t->name,
                is_watched
                    ? "calls wait for rows of this table, and would read stale values or wait in "
                      "vain for this"
                    : "waiting calls that use it would read stale values, and write unseen ones",
                "%s", text);
}

struct row_types {
    const struct schema_message *old, *active, *next;
};

/* NOLINTNEXTLINE(misc-no-recursion): CHANGES_DEPTH_MAX */
static void check_removed_fields(struct changes *c, const struct changes_table *t, bool is_watched,
                                 struct row_types types, const char *path, bool in_span) {
    char text[SCHEMA_WHAT_BYTES];
    if (types.old == NULL || types.active == NULL || types.next == NULL ||
        c->depth == CHANGES_DEPTH_MAX ||
        (in_span && changes_seen(c, (struct changes_seen){types.old, types.active, types.next,
                                                          CHANGES_OLDER_ROW})))
        return;

    c->depth++;
    for (uint32_t i = 0; i < types.active->field_count; i++) {
        const struct schema_field *active = &types.active->fields[i];
        const struct schema_field *old = join_find(types.old, active->number);
        const struct schema_field *next = join_find(types.next, active->number);
        if (old != NULL && next == NULL && changes_field_text(path, active, NULL, text))
            add_removal(c, t, is_watched, text);
        if (next == NULL)
            continue;

        snprintf(text, sizeof text, "%.100s%.60s.", path, next->name);
        check_removed_fields(c, t, is_watched,
                             (struct row_types){changes_message(old), changes_message(active),
                                                changes_message(next)},
                             text, in_span || next->kind == SCHEMA_SPAN);
    }
    c->depth--;
}

static void check_removals(struct changes *c, const struct changes_table *t,
                           const struct schema_table *old) {
    const struct schema_plan_basis *basis = c->basis;
    const bool is_watched = basis->is_watched != NULL &&
                            (basis->census_is_partial || basis->is_watched(basis->census, old));
    if (t->active != NULL && t->next == NULL)
        add_removal(c, t, is_watched, "- table");
    else if (t->active != NULL)
        check_removed_fields(c, t, is_watched,
                             (struct row_types){old->message, t->active->message, t->next->message},
                             "", false);
}

void changes_waiting(struct changes *c, const struct changes_table *t) {
    list_kept_indexes(c, t);
    for (uint32_t i = 0; i < c->basis->version_count; i++) {
        c->old = &c->basis->versions[i];
        const struct schema_table *old = changes_table_in(c, c->old->schema, t->after);
        if (old == NULL || !changes_old_code_runs(c))
            continue;
        check_removals(c, t, old);
        check_lost_indexes(c, t, old);
        check_limits(c, t, old);
    }
    c->old = NULL;
}

/* ---- compensations ---- */

/* The plan cannot compare code, so it names every one that will run in the next version. */
void changes_compensations(struct changes *c) {
    const struct schema_plan_basis *basis = c->basis;
    bool has_older_calls = false;
    for (uint32_t i = 0; i < basis->version_count; i++)
        has_older_calls |= changes_staying_calls(c, &basis->versions[i]) > 0 &&
                           basis->versions[i].schema != c->next;
    if (!has_older_calls || basis->is_registered == NULL || c->next == c->active)
        return;

    for (uint32_t i = 0; i < c->next->method_count; i++) {
        const struct schema_method *method = &c->next->methods[i];
        char name[SCHEMA_SUBJECT_BYTES];
        if (method->durable || !basis->is_registered(basis->census, method))
            continue;
        changes_method_name(method, name);
        changes_add(c, SCHEMA_WARNS, name,
                    "older calls have registered it, so this version must reverse their work too",
                    "compensation");
    }
    for (uint32_t i = 0; i < c->active->method_count; i++) {
        const struct schema_method *method = &c->active->methods[i];
        char name[SCHEMA_SUBJECT_BYTES];
        if (changes_find_method(c->next->methods, c->next->method_count, method) != NULL ||
            !basis->is_registered(basis->census, method))
            continue;
        changes_method_name(method, name);
        changes_add(c, SCHEMA_WARNS, name,
                    "older calls have registered it, so task repair cannot move them",
                    "- compensation");
    }
    if (basis->census_is_partial)
        changes_add(c, SCHEMA_WARNS, "calls",
                    "the node has not listed all that older calls have registered; they run in "
                    "this version",
                    "compensations");
}
