/* Makes a plan: works out the next stored schema, then runs each check. */
#include "schema/changes/plan.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "schema/changes/changes.h"

/* ---- the package ---- */

/* Length of "acme.shop" in "acme.shop.v1". */
static size_t unversioned_length(const char *package) {
    const char *dot = strrchr(package, '.');
    bool versioned = dot != NULL && dot[1] == 'v' && dot[2] >= '0' && dot[2] <= '9';
    return versioned ? (size_t)(dot - package) : strlen(package);
}

/* An application is named after the last word of its package, so two packages can collide. */
static void check_package(struct changes *c) {
    const char *active = c->active->package, *next = c->next->package;
    size_t length = unversioned_length(next);
    if (length != unversioned_length(active) || strncmp(active, next, length) != 0)
        changes_add(c, SCHEMA_NEEDS_PACKAGE, "package",
                    "replaces that application and takes over its tables; to run both, change the "
                    "word before the version",
                    "%.120s -> %.120s", active, next);
    else if (strcmp(active, next) != 0)
        changes_add(c, SCHEMA_BREAKS_CLIENTS, "package", "the path of every method changes",
                    "%.120s -> %.120s", active, next);
}

/* Every build has semantics 2, but a stored version, or a module from an earlier release, may not. */
static void check_semantics(struct changes *c) {
    if (c->active->semantics < c->next->semantics)
        changes_add(c, SCHEMA_WARNS, "semantics",
                    "bugs pause durable calls, and clients no longer get the details of internal "
                    "errors; maroon's CHANGELOG.md lists all differences",
                    "legacy -> current");
    else if (c->active->semantics > c->next->semantics)
        changes_add(c, SCHEMA_WARNS, "semantics",
                    "bugs fail durable calls, and clients get the details of internal errors; "
                    "build the module again to avoid that",
                    "current -> legacy");
}

/* ---- tables ---- */

/* `place`: in c->after. Returns whether existing rows become larger. */
static bool check_table(struct changes *c, uint32_t place) {
    struct changes_table t = {.after = &c->after->tables[place], .rows = SCHEMA_NO_ROWS};
    uint32_t before = c->made.before[place], lines = c->plan->count;
    t.name = schema_table_name(c->after, t.after);
    t.active = changes_table_in(c, c->active, t.after);
    t.next = changes_table_in(c, c->next, t.after);
    if (before != SCHEMA_NOWHERE)
        t.before = &c->before->tables[before];
    if (before != SCHEMA_NOWHERE && c->basis->row_bytes != NULL) {
        t.rows = c->basis->tables[before].rows;
        t.settled_bytes = c->basis->tables[before].settled_bytes;
    }
    changes_tables(c, &t);
    if (t.before != NULL) {
        changes_stored_rows(c, &t);
        changes_waiting(c, &t);
        changes_elements(c, &t);
    }
    return changes_table_size(c, &t, c->plan->count > lines);
}

/* Works out c->made as the nodes will. */
static bool make_stored(struct changes *c, struct schema_error *ret_error) {
    const struct schema **keeping = calloc(c->basis->version_count + 1, sizeof(struct schema *));
    uint32_t count = 0;
    *ret_error = (struct schema_error){.text = "no memory", .no_memory = true};
    if (keeping == NULL)
        return false;
    for (uint32_t i = 0; i < c->basis->version_count; i++)
        if (changes_keeps_indexes(c, c->basis->versions[i].schema))
            keeping[count++] = c->basis->versions[i].schema;
    bool made = schema_stored_next_keeping(c->before, c->next, keeping, count,
                                           c->basis->indexes_slots, &c->made, ret_error);
    free((void *)keeping);
    return made;
}

static void check_tables(struct changes *c) {
    struct schema_error error;
    bool rows_grow = false;
    if (!make_stored(c, &error)) {
        c->failed |= error.no_memory;
        changes_add(c, SCHEMA_REFUSED, "tables", error.text, "%s", "");
        return;
    }
    struct schema *after = schema_stored_open(c->made.bytes, c->made.length_bytes, NULL);
    c->after = after;
    c->failed |= after == NULL;
    for (uint32_t i = 0; after != NULL && i < after->table_count; i++)
        rows_grow |= check_table(c, i);
    changes_state_size(c, rows_grow);
    c->after = NULL;
    schema_close(after);
    free(c->made.bytes);
}

/* The stored schema of an application that has had only this version. NULL: no memory. */
static struct schema *stored_alone(const struct schema *version) {
    struct schema_stored made;
    struct schema_error error;
    if (!schema_stored_next(NULL, version, false, &made, &error))
        return NULL;
    struct schema *stored = schema_stored_open(made.bytes, made.length_bytes, NULL);
    free(made.bytes);
    return stored;
}

/* ---- the plan ---- */

static void check_all(struct changes *c) {
    for (uint32_t i = 0; i < c->basis->version_count; i++) {
        const struct schema_plan_version *version = &c->basis->versions[i];
        c->rollback |= version->schema == c->next;
        c->keeps_requests[i] = version->calls > 0 && version->schema != c->next &&
                               changes_keeps_requests(c, version->schema);
    }
    if (c->active != NULL && c->basis->version_count > 0)
        check_package(c);
    check_tables(c);
    changes_routes(c);
    if (c->active != NULL) {
        check_semantics(c);
        changes_stored_requests(c);
        changes_compensations(c);
        changes_clients(c);
        changes_partners(c);
        changes_exclusions(c);
        changes_actions(c);
    }
    changes_access(c);
}

struct schema_plan *schema_plan_open(const struct schema_plan_basis *basis,
                                     const struct schema *next) {
    struct changes c = {.plan = calloc(1, sizeof *c.plan),
                        .keeps_requests = calloc(basis->version_count + 1, sizeof(bool)),
                        .basis = basis,
                        .active = basis->active,
                        .next = next,
                        .before = basis->stored};
    struct schema *derived = NULL;
    if (c.before == NULL && c.active != NULL)
        c.before = derived = stored_alone(c.active);
    c.failed = c.plan == NULL || c.keeps_requests == NULL || (c.before == NULL && c.active != NULL);
    if (!c.failed) {
        c.plan->after_bytes = basis->settled_bytes;
        check_all(&c);
    }
    schema_close(derived);
    free(c.seen);
    free(c.counted);
    free(c.keeps_requests);
    if (!c.failed)
        return c.plan;
    schema_plan_close(c.plan);
    return NULL;
}

void schema_plan_close(struct schema_plan *plan) {
    if (plan != NULL)
        free(plan->changes);
    free(plan);
}
