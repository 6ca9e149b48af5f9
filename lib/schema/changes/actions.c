/* Checks that workers and calls of different versions understand each other.
 *
 * A worker turns away calls of a higher (maroon.version), and serves all others with its own code. So
 * a change to an action needs a higher version, and must suit the calls of older ones. changes/stored.c
 * compares their fields. */
#include "schema/changes/changes.h"
#include "schema/patch.h"
#include "schema/route_actions.h"

static const struct schema_method *find_external(const struct schema *schema,
                                                 const struct schema_method *like) {
    return changes_find_method(schema->outside, schema->outside_count, like);
}

static int repeatability(const struct schema_method *method) {
    return method->reads ? 2 : method->idempotent;
}

/* ---- messages ---- */

static bool has_values(const struct schema_enum *values, const struct schema_enum *other) {
    const Schema__Enum *declared = other->declared;
    for (size_t i = 0; i < declared->n_value; i++)
        if (changes_value_name(values, declared->value[i]->number, NULL) == NULL)
            return false;
    return true;
}

/* Workers ignore names and bounds. */
static bool has_field(const struct schema_field *field, const struct schema_field *other) {
    return field != NULL && changes_kind(field) == changes_kind(other) &&
           changes_same_encoding(field, other) &&
           (field->has_offset == SCHEMA_NOWHERE) == (other->has_offset == SCHEMA_NOWHERE) &&
           (changes_kind(field) != SCHEMA_ENUM ||
            has_values(changes_value(field)->values, changes_value(other)->values));
}

/* Whether `message` has all fields of `other`, at any depth. */
/* NOLINTNEXTLINE(misc-no-recursion): CHANGES_DEPTH_MAX */
static bool has_fields(struct changes *c, const struct schema_message *message,
                       const struct schema_message *other) {
    if (message == NULL || other == NULL || c->depth == CHANGES_DEPTH_MAX ||
        changes_seen(c, (struct changes_seen){other, NULL, message, CHANGES_EXTERNAL_REQUEST}))
        return true;
    bool has_all = true;
    c->depth++;
    for (uint32_t i = 0; has_all && i < other->field_count; i++) {
        const struct schema_field *wanted = &other->fields[i];
        if (wanted->number == PATCH_GIVEN_NUMBER) /* a worker serves requests without it */
            continue;
        const struct schema_field *field = join_find(message, wanted->number);
        has_all = has_field(field, wanted) &&
                  has_fields(c, changes_message(field), changes_message(wanted));
    }
    c->depth--;
    return has_all;
}

static bool is_same_message(struct changes *c, const struct schema_message *a,
                            const struct schema_message *b) {
    c->seen_count = 0;
    return has_fields(c, a, b) && has_fields(c, b, a);
}

/* ---- outdated workers ---- */

/* A worker of `other` would accept calls of the next version. */
static void check_version(struct changes *c, const struct schema *other) {
    char name[SCHEMA_SUBJECT_BYTES], note[SCHEMA_ERROR_BYTES];
    for (uint32_t i = 0; other->version >= c->next->version && i < other->outside_count; i++) {
        const struct schema_method *o = &other->outside[i], *n = find_external(c->next, o);
        if (!o->action || n == NULL || !n->action ||
            (is_same_message(c, o->request, n->request) &&
             is_same_message(c, o->response, n->response)))
            continue;
        changes_method_name(n, name);
        snprintf(note, sizeof note,
                 "outdated workers would not notice: raise (maroon.version) above %u",
                 other->version);
        changes_add(c, SCHEMA_NEEDS_WORKERS, name, note, "changed messages");
    }
}

/* ---- older calls ---- */

/* Returns the change for which a worker that knows an action as `next` turns away all calls that know
 * it as `old`, or NULL. `next` may be NULL. */
static const char *refusal(const struct schema_method *old, const struct schema_method *next) {
    if (!old->action)
        return next != NULL && next->action ? "now an action" : NULL;
    if (next == NULL || !next->action ||
        schema_is_route_action(next) != schema_is_route_action(old))
        return "- action";
    if (!schema_is_route_action(old) && repeatability(next) < repeatability(old))
        return old->reads ? "- NO_SIDE_EFFECTS" : "- IDEMPOTENT";
    return NULL;
}

static void check_waiting(struct changes *c) {
    char name[SCHEMA_SUBJECT_BYTES];
    const struct schema *old = c->old->schema;
    for (uint32_t i = 0; changes_staying_calls(c, c->old) > 0 && i < old->outside_count; i++) {
        const struct schema_method *o = &old->outside[i];
        if (schema_is_route_action(o) || refusal(o, find_external(c->active, o)) != NULL)
            continue; /* no call waits for it, or an earlier deployment has caused it */
        const char *change = refusal(o, find_external(c->next, o));
        changes_method_name(o, name);
        if (change != NULL)
            changes_add(c, SCHEMA_NEEDS_WAITING_CALLS, name,
                        "new workers turn away the requests of waiting calls", "%s", change);
    }
}

/* Returns the version with the highest (maroon.version), and the active one among equals. */
static const struct schema *newest_version(const struct changes *c) {
    const struct schema *newest = c->active;
    for (uint32_t i = 0; i < c->basis->version_count; i++)
        if (c->basis->versions[i].schema->version > newest->version)
            newest = c->basis->versions[i].schema;
    return newest;
}

/* A rollback leaves the newest workers running, so all calls of the next version are older calls. */
static void check_rollback(struct changes *c) {
    char name[SCHEMA_SUBJECT_BYTES];
    const struct schema *newest = newest_version(c);
    c->workers_stay = true;
    for (uint32_t i = 0; i < c->next->outside_count; i++) {
        const struct schema_method *n = &c->next->outside[i], *served = find_external(newest, n);
        if (!n->action)
            continue;
        const char *change = refusal(n, served);
        changes_method_name(n, name);
        if (change != NULL)
            changes_add(c, SCHEMA_NEEDS_WORKERS, name, "", "%s", change);
        else
            changes_action_messages(c, n, served);
    }
    c->workers_stay = false;
}

void changes_actions(struct changes *c) {
    for (uint32_t i = 0; i < c->basis->version_count; i++) {
        c->old = &c->basis->versions[i];
        if (!c->rollback)
            check_version(c, c->old->schema);
        if (!c->rollback || c->old->schema->version < c->next->version)
            check_waiting(c);
        if (c->old->schema == c->next && c->next != c->active)
            check_rollback(c);
    }
    c->old = NULL;
}
