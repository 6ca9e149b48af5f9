/* Checks that rows and stored requests keep their meaning, and that waiting calls can still read them.
 *
 * Values are stored by field number and enum number, and any version that the cluster has may have
 * written them. So each such version is compared with the next one. A difference that the active
 * version has already is not reported: this deployment does not cause it, and reporting it would block
 * every deployment until a prune. */
#include <inttypes.h>
#include <string.h>

#include "schema/changes/changes.h"
#include "schema/patch.h"
#include "schema/route_actions.h"

/* One message in each schema. `active` may be NULL; `stored` is set for rows only. */
struct walk {
    struct changes *c;
    enum changes_use use;
    const char *subject, *path;
    const struct schema_message *old, *active, *next, *stored;
    bool in_span; /* of a row: inside a list, a map or a recursive message that has no bound */
    bool has_rows;
    bool of_action;
    bool to_worker;   /* a worker that knows the request as `next` gets it as `old` */
    bool from_worker; /* such a worker writes the response */
};

static bool is_response(enum changes_use use) {
    return use == CHANGES_EXTERNAL_RESPONSE || use == CHANGES_CHILD_RESPONSE;
}

/* Whether to compare these messages. A row's fixed part is compared under each of its paths. */
static bool is_new(const struct walk *w, const struct schema_message *old) {
    return w->c->depth < CHANGES_DEPTH_MAX &&
           ((w->use == CHANGES_ROW && !w->in_span) ||
            !changes_seen(w->c, (struct changes_seen){old, w->active, w->next, w->use}));
}

/* A rollback must stay possible, so it only needs a flag. */
static uint32_t refusal(const struct changes *c) {
    return c->rollback ? SCHEMA_NEEDS_STORED_VALUES : SCHEMA_REFUSED;
}

static const char *holders(enum changes_use use) {
    return use == CHANGES_ROW ? "rows"
           : is_response(use) ? "responses to waiting calls"
                              : "stored requests";
}

/* What goes wrong if the next version can write an enum value or a oneof member that c->old lacks.
 * NULL: no call of c->old would read it. */
static const char *unknown_value_hazard(const struct walk *w) {
    if (w->of_action)
        return w->from_worker ? "waiting calls are held if an action returns it" : NULL;
    if (w->use == CHANGES_ROW)
        return changes_old_code_runs(w->c)
                   ? "waiting calls do not know it, and may read it in a row"
                   : NULL;
    return is_response(w->use) ? "waiting calls do not know it, and may get it in a response"
                               : NULL;
}

/* ---- enums ---- */

static const Schema__EnumValue *find_value(const struct schema_enum *values, const char *name) {
    const Schema__Enum *declared = values != NULL ? values->declared : NULL;
    for (size_t i = 0; declared != NULL && i < declared->n_value; i++)
        if (strcmp(declared->value[i]->name, name) == 0)
            return declared->value[i];
    return NULL;
}

/* Whether both enums have a name in common for this number. */
static bool share_name(const struct schema_enum *one, const struct schema_enum *other,
                       int32_t number) {
    const Schema__Enum *declared = one->declared;
    for (size_t i = 0; i < declared->n_value; i++) {
        if (declared->value[i]->number != number)
            continue;
        const Schema__EnumValue *same = find_value(other, declared->value[i]->name);
        if (same != NULL && same->number == number)
            return true;
    }
    return false;
}

struct enums {
    const struct schema_enum *old, *active, *next; /* `active` may be NULL */
};

static void check_value(const struct walk *w, const struct enums *e,
                        const Schema__EnumValue *value) {
    const char *subject = changes_short_name(e->next->name);
    const Schema__EnumValue *next = find_value(e->next, value->name);
    char note[SCHEMA_ERROR_BYTES];
    if (next != NULL && next->number == value->number)
        return;
    const Schema__EnumValue *active = find_value(e->active, value->name);
    if (next != NULL && (active == NULL || active->number != next->number)) {
        snprintf(note, sizeof note,
                 "%s hold it as %d (version %" PRIu64
                 "): keep the numbers, and add values with new ones",
                 holders(w->use), value->number, w->c->old->number);
        changes_add(w->c, refusal(w->c), subject, note, "%s = %d -> %d", value->name, value->number,
                    next->number);
        return;
    }
    const char *name = changes_value_name(e->next, value->number, NULL);
    if (name == NULL) {
        if (e->active != NULL && changes_value_name(e->active, value->number, NULL) == NULL)
            return;
        snprintf(note, sizeof note, "%s keep the number %d, which has no name any more",
                 holders(w->use), value->number);
        changes_add(w->c, SCHEMA_NEEDS_STORED_VALUES, subject, note, "- %s", value->name);
    } else if (!share_name(e->old, e->next, value->number) &&
               (e->active == NULL || !share_name(e->active, e->next, value->number))) {
        snprintf(note, sizeof note, "%s read as the new name", holders(w->use));
        changes_add(w->c, SCHEMA_NEEDS_STORED_VALUES, subject, note, "%s -> %s", value->name, name);
    }
}

static void check_enum(const struct walk *w, const struct schema_field *o,
                       const struct schema_field *a, const struct schema_field *n) {
    const struct enums e = {changes_value(o)->values, a != NULL ? changes_value(a)->values : NULL,
                            changes_value(n)->values};
    char text[SCHEMA_WHAT_BYTES], note[SCHEMA_ERROR_BYTES];
    if (e.next == NULL) {
        snprintf(note, sizeof note, "%s keep the numbers, which have no names any more",
                 holders(w->use));
        if ((a == NULL || e.active != NULL) && changes_field_text(w->path, o, n, text))
            changes_add(w->c, SCHEMA_NEEDS_STORED_VALUES, w->subject, note, "%s", text);
        return;
    }
    const Schema__Enum *old = e.old->declared, *next = e.next->declared;
    if (changes_seen(w->c, (struct changes_seen){e.old, e.active, e.next, w->use}))
        return;
    for (size_t i = 0; i < old->n_value; i++) {
        bool in_place = i < next->n_value && next->value[i]->number == old->value[i]->number &&
                        strcmp(next->value[i]->name, old->value[i]->name) == 0;
        if (!in_place)
            check_value(w, &e, old->value[i]);
    }
    const char *unknown = unknown_value_hazard(w);
    for (size_t i = 0; unknown != NULL && i < next->n_value; i++) {
        const int32_t number = next->value[i]->number;
        if (changes_value_name(e.old, number, NULL) == NULL &&
            (e.active == NULL || changes_value_name(e.active, number, NULL) == NULL))
            changes_add(w->c, SCHEMA_NEEDS_WAITING_CALLS, changes_short_name(e.next->name), unknown,
                        "+ %s", next->value[i]->name);
    }
}

/* ---- field numbers ---- */

static const struct schema_field *find_name(const struct schema_message *message,
                                            const char *name) {
    for (uint32_t i = 0; message != NULL && i < message->field_count; i++)
        if (strcmp(message->fields[i].name, name) == 0)
            return &message->fields[i];
    return NULL;
}

static bool is_similar(const struct schema_field *one, const struct schema_field *other) {
    enum schema_kind joined;
    return one != NULL && join_kinds(changes_kind(one), changes_kind(other), &joined) &&
           changes_same_shape(one, other) && (one->element == NULL) == (other->element == NULL);
}

/* The name of `o` has another number in the next version. */
static void check_moved(const struct walk *w, const struct schema_field *o) {
    const struct schema_field *n = find_name(w->next, o->name), *a = find_name(w->active, o->name);
    char note[SCHEMA_ERROR_BYTES];
    if (n == NULL || (a != NULL && a->number == n->number))
        return;
    const struct schema_field *other = join_find(w->old, n->number);
    if (other != NULL)
        snprintf(note, sizeof note,
                 "in %s, number %u is %.60s (version %" PRIu64
                 "): keep the numbers of existing fields",
                 holders(w->use), n->number, other->name, w->c->old->number);
    else if (is_similar(o, n) || (is_similar(a, n) && a->number == o->number))
        snprintf(note, sizeof note,
                 "%s keep the value under number %u, so the field reads as empty", holders(w->use),
                 o->number);
    else
        return; /* a new number is the documented way to give a field another type */
    changes_add(w->c, other != NULL ? refusal(w->c) : SCHEMA_NEEDS_STORED_VALUES, w->subject, note,
                "%.40s%.60s = %u -> %u", w->path, o->name, o->number, n->number);
}

/* The same under the field's current name, for a request that was stored before a rename. */
static void check_renamed_moved(const struct walk *w, const struct schema_field *a) {
    struct walk renamed = *w;
    renamed.old = w->active;
    check_moved(&renamed, a);
}

/* Rows have changed without the hidden field. If its table or message returns too, that has the line. */
static void check_revived(const struct walk *w, const struct schema_field *n) {
    char text[SCHEMA_WHAT_BYTES];
    if (w->has_rows && w->active != NULL && changes_field_text(w->path, NULL, n, text))
        changes_add(w->c, SCHEMA_NEEDS_STORED_VALUES, w->subject,
                    "its values date from its removal, and may be stale", "%s", text);
}

/* The active version lacks the number of `n`, which last belonged to a field of this name. */
static void check_reused(const struct walk *w, const struct schema_field *n, const char *name) {
    char note[SCHEMA_ERROR_BYTES];
    size_t length = strcspn(name, "#"); /* the stored schema appends "#number" to hidden fields */
    if (strlen(n->name) == length && strncmp(n->name, name, length) == 0) {
        check_revived(w, n);
        return;
    }
    snprintf(note, sizeof note, "in %s, number %u is the removed field %.*s: use a new number%s",
             holders(w->use), n->number, length < 60 ? (int)length : 60, name,
             w->use != CHANGES_ROW ? ", or let the waiting calls finish"
             : w->in_span          ? ", because lists and maps keep it even after a prune"
                                   : ", or prune first");
    changes_add(w->c, refusal(w->c), w->subject, note, "%.40s%.60s = %u", w->path, n->name,
                n->number);
}

/* A request may reuse a number while no calls wait, so a rollback cannot assume that a different name
 * is a rename. An action's request is not affected, because the workers stay. */
static void check_request_name(const struct walk *w, const struct schema_field *o,
                               const struct schema_field *a, const struct schema_field *n) {
    if (a == NULL)
        check_reused(w, n, o->name);
    else if (w->c->rollback && !w->of_action && strcmp(o->name, n->name) != 0 &&
             strcmp(a->name, n->name) != 0)
        changes_add(w->c, SCHEMA_NEEDS_STORED_VALUES, w->subject,
                    "stored requests keep their meaning only if this is the same field",
                    "%.60s -> %.60s", o->name, n->name);
}

/* The stored schema remembers hidden fields even when their versions have been evicted. */
static void check_hidden(const struct walk *w) {
    char path[SCHEMA_WHAT_BYTES];
    if (!is_new(w, w->stored))
        return;
    w->c->depth++;
    for (uint32_t i = 0; i < w->next->field_count; i++) {
        const struct schema_field *n = &w->next->fields[i], *s = join_find(w->stored, n->number);
        const struct schema_field *a = join_find(w->active, n->number);
        if (s != NULL && a == NULL)
            check_reused(w, n, s->name);
        if (changes_message(s) == NULL || changes_message(n) == NULL)
            continue;
        struct walk inner = *w;
        snprintf(path, sizeof path, "%.100s%.60s.", w->path, n->name);
        inner.path = path;
        inner.active = changes_message(a);
        inner.next = changes_message(n);
        inner.stored = changes_message(s);
        inner.in_span |= n->kind == SCHEMA_SPAN;
        check_hidden(&inner); /* NOLINT(misc-no-recursion): CHANGES_DEPTH_MAX */
    }
    w->c->depth--;
}

/* ---- types ---- */

static const char *row_hazard(const struct changes *c, const struct schema_field *old,
                              const struct schema_field *next) {
    if (changes_holds(old, next) || !changes_old_code_runs(c))
        return NULL;
    return c->basis->pauses_calls ? "waiting calls are paused if they read a value that is too wide"
                                  : "waiting calls fail if they read a value that is too wide";
}

static const char *request_hazard(enum changes_use use, const struct schema_field *old,
                                  const struct schema_field *next) {
    bool text_as_bytes = changes_kind(old) == SCHEMA_TEXT && changes_kind(next) == SCHEMA_BYTES &&
                         changes_same_shape(old, next) && use == CHANGES_STORED_REQUEST;
    if (!text_as_bytes && !changes_same_encoding(old, next))
        return "stored requests of waiting calls are misread or fail";
    if (!text_as_bytes && !changes_holds_numbers(next, old))
        return "stored requests of waiting calls are misread if a number does not fit";
    if (use == CHANGES_STORED_REQUEST && /* gateways ignore the bounds */
        !changes_holds_lengths(next, old))
        return "waiting calls cannot run if their stored request does not fit";
    return NULL;
}

static const char *child_hazard(const struct schema_field *old, const struct schema_field *next) {
    if (next == NULL)
        return "waiting calls no longer get it from their child calls";
    return changes_same_encoding(old, next) && changes_holds(old, next)
               ? NULL
               : "waiting calls misread the response of a child call, or it does not fit";
}

/* What goes wrong for calls that know a field as `old`; NULL: nothing. `next` may be NULL. */
static const char *hazard(const struct walk *w, const struct schema_field *old,
                          const struct schema_field *next) {
    if (w->use == CHANGES_CHILD_RESPONSE)
        return child_hazard(old, next);
    if (w->from_worker && next == NULL)
        return "new workers turn away waiting calls, which read it";
    if (w->use == CHANGES_EXTERNAL_RESPONSE && next == NULL)
        return "waiting calls no longer get it from the external service";
    if (w->use == CHANGES_STORED_REQUEST && next == NULL)
        return "stored requests of waiting calls lose its value";
    if (w->to_worker && next == NULL)
        return "new workers turn away the requests of waiting calls that set it";
    if (next == NULL)
        return NULL;
    if (w->use == CHANGES_EXTERNAL_RESPONSE)
        return changes_same_encoding(old, next) && changes_holds_numbers(old, next)
                   ? NULL
                   : "waiting calls misread the response of the external service";
    return w->use == CHANGES_ROW ? row_hazard(w->c, old, next) : request_hazard(w->use, old, next);
}

static void check_type(const struct walk *w, const struct schema_field *o,
                       const struct schema_field *a, const struct schema_field *n) {
    char text[SCHEMA_WHAT_BYTES];
    const char *note = hazard(w, o, n);
    bool caused = a != NULL ? hazard(w, a, n) != NULL : n != NULL || w->active == NULL;
    if (note != NULL && caused && changes_field_text(w->path, o, n, text))
        changes_add(w->c, SCHEMA_NEEDS_WAITING_CALLS, w->subject, note, "%s", text);
    if (w->use == CHANGES_STORED_REQUEST && changes_joins_oneof(w->old, w->next, o) &&
        (a == NULL || changes_joins_oneof(w->active, w->next, a)))
        changes_add(w->c, SCHEMA_NEEDS_WAITING_CALLS, w->subject,
                    "stored requests of waiting calls keep only one of its fields",
                    "%.60s joins a oneof", n->name);
}

/* A worker can tell that an older call lacks a field only if the field can be unset. */
static void check_added(const struct walk *w, const struct schema_field *n) {
    char text[SCHEMA_WHAT_BYTES];
    if (n->has_offset == SCHEMA_NOWHERE && n->number != PATCH_GIVEN_NUMBER &&
        join_find(w->old, n->number) == NULL && join_find(w->active, n->number) == NULL &&
        changes_field_text(w->path, NULL, n, text))
        changes_add(w->c, SCHEMA_NEEDS_WAITING_CALLS, w->subject,
                    join_is_repeated(n) ? "new workers read it as empty from waiting calls"
                                        : "new workers turn away waiting calls: make it optional",
                    "%s", text);
}

/* An older call would see none of the oneof's fields. */
static void check_added_choice(const struct walk *w, const struct schema_field *n) {
    char text[SCHEMA_WHAT_BYTES];
    if (n->choice == 0 || join_find(w->old, n->number) != NULL ||
        join_find(w->active, n->number) != NULL)
        return;
    const char *unknown = unknown_value_hazard(w);
    for (uint32_t i = 0; unknown != NULL && i < w->next->field_count; i++)
        if (w->next->fields[i].choice == n->choice &&
            join_find(w->old, w->next->fields[i].number) != NULL &&
            changes_field_text(w->path, NULL, n, text))
            changes_add(w->c, SCHEMA_NEEDS_WAITING_CALLS, w->subject, unknown, "%s", text);
}

/* ---- messages ---- */

static void walk_message(const struct walk *w);

static void walk_nested(const struct walk *w, const struct schema_field *o,
                        const struct schema_field *a, const struct schema_field *n) {
    char path[SCHEMA_WHAT_BYTES];
    struct walk inner = *w;
    inner.old = changes_message(o);
    inner.active = changes_message(a);
    inner.next = changes_message(n);
    if (w->use == CHANGES_ROW) {
        snprintf(path, sizeof path, "%.100s%.60s.", w->path, n->name);
        inner.path = path;
        inner.stored = changes_message(join_find(w->stored, o->number));
        inner.in_span |= n->kind == SCHEMA_SPAN;
    } else {
        inner.subject = changes_short_name(inner.next->name);
    }
    w->c->depth++;
    walk_message(&inner); /* NOLINT(misc-no-recursion): CHANGES_DEPTH_MAX */
    w->c->depth--;
}

static void walk_message(const struct walk *w) {
    if (!is_new(w, w->old))
        return;
    for (uint32_t i = 0; i < w->old->field_count; i++) {
        const struct schema_field *o = &w->old->fields[i], *n = join_find(w->next, o->number);
        const struct schema_field *a = join_find(w->active, o->number);
        if (w->use == CHANGES_ROW && join_find(w->stored, o->number) == NULL)
            continue; /* pruned: a version that was offered again survives a prune */
        if (n == NULL || strcmp(n->name, o->name) != 0)
            check_moved(w, o);
        if (w->use != CHANGES_ROW && a != NULL && strcmp(a->name, o->name) != 0)
            check_renamed_moved(w, a);
        check_type(w, o, a, n);
        if (n == NULL)
            continue;
        if (w->use != CHANGES_ROW)
            check_request_name(w, o, a, n);
        if (changes_kind(o) == SCHEMA_ENUM && changes_kind(n) < SCHEMA_TEXT)
            check_enum(w, o, a, n);
        if (changes_message(o) != NULL && changes_message(n) != NULL)
            walk_nested(w, o, a, n); /* NOLINT(misc-no-recursion): CHANGES_DEPTH_MAX */
    }
    for (uint32_t i = 0; w->to_worker && i < w->next->field_count; i++)
        check_added(w, &w->next->fields[i]);
    for (uint32_t i = 0; i < w->next->field_count; i++)
        check_added_choice(w, &w->next->fields[i]);
}

/* Below level 9, once a field is stored without a bound, no version that indexes it can return. */
static void check_indexed_bounds(struct changes *c, const struct changes_table *t,
                                 const struct schema_table *old) {
    char note[SCHEMA_ERROR_BYTES];
    for (uint32_t i = 0; i < old->index_count; i++)
        for (uint32_t p = 0; p < old->indexes[i].named_count; p++) {
            uint32_t number = old->indexes[i].parts[p].field->number;
            const struct schema_field *stored = join_find(t->before->message, number);
            const struct schema_field *next = join_find(t->next->message, number);
            if (stored == NULL || stored->kind == SCHEMA_SPAN || next == NULL ||
                next->kind != SCHEMA_SPAN)
                continue;
            snprintf(note, sizeof note,
                     "a rollback to a version that indexes it will be refused: declare "
                     "(maroon.max_bytes) = %u to keep that possible",
                     stored->max_bytes);
            changes_add(c, SCHEMA_NEEDS_STORED_VALUES, t->name, note, "%.60s loses its bound",
                        next->name);
        }
}

void changes_stored_rows(struct changes *c, const struct changes_table *t) {
    if (t->next == NULL)
        return;
    struct walk w = {.c = c,
                     .use = CHANGES_ROW,
                     .subject = t->name,
                     .path = "",
                     .active = t->active != NULL ? t->active->message : NULL,
                     .next = t->next->message,
                     .stored = t->before->message,
                     .has_rows = t->rows != 0};
    c->seen_count = 0;
    check_hidden(&w);
    for (uint32_t i = 0; i < c->basis->version_count; i++) {
        c->old = &c->basis->versions[i];
        c->seen_count = 0;
        const struct schema_table *old = changes_table_in(c, c->old->schema, t->after);
        if (old == NULL)
            continue;
        w.old = old->message;
        walk_message(&w);
        if (!c->basis->indexes_slots)
            check_indexed_bounds(c, t, old);
    }
    c->old = NULL;
}

/* ---- requests ---- */

static const struct schema_message *message_of(const struct schema_method *method,
                                               enum changes_use use) {
    if (method == NULL)
        return NULL;
    return is_response(use) ? method->response : method->request;
}

static const struct schema_method *method_in(const struct schema *schema, enum changes_use use,
                                             const struct schema_method *like) {
    return use == CHANGES_STORED_REQUEST || use == CHANGES_CHILD_RESPONSE
               ? changes_find_method(schema->methods, schema->method_count, like)
               : changes_find_method(schema->outside, schema->outside_count, like);
}

/* Whether calls of c->old would send this method's requests to a worker of another version. */
static bool reaches_worker(const struct changes *c, const struct schema_method *method) {
    return c->workers_stay ||
           (method->action && !schema_is_route_action(method) &&
            changes_staying_calls(c, c->old) > 0 && c->old->schema->version <= c->next->version);
}

static void walk_versions(struct changes *c, enum changes_use use, const struct schema_method *old,
                          const struct schema_method *active, const struct schema_method *next) {
    struct walk w = {.c = c,
                     .use = use,
                     .path = "",
                     .old = message_of(old, use),
                     .active = message_of(active, use),
                     .next = message_of(next, use),
                     .of_action = old->action,
                     .to_worker = use == CHANGES_EXTERNAL_REQUEST && reaches_worker(c, old),
                     .from_worker = use == CHANGES_EXTERNAL_RESPONSE && reaches_worker(c, old) &&
                                    !schema_is_route_action(old)};
    if (w.old == NULL || w.next == NULL)
        return; /* the version that stored the request handles it */
    w.subject = changes_short_name(w.next->name);
    walk_message(&w);
}

static void walk_method(struct changes *c, enum changes_use use, const struct schema_method *old) {
    walk_versions(c, use, old, method_in(c->active, use, old), method_in(c->next, use, old));
}

void changes_action_messages(struct changes *c, const struct schema_method *action,
                             const struct schema_method *served) {
    c->seen_count = 0;
    walk_versions(c, CHANGES_EXTERNAL_REQUEST, action, action, served);
    walk_versions(c, CHANGES_EXTERNAL_RESPONSE, action, action, served);
}

/* A waiting call may store a request for any method that writes, now or in a later step, and that
 * request runs in the active version. A child call may also be to a read, and returns a response. */
void changes_stored_requests(struct changes *c) {
    for (uint32_t v = 0; v < c->basis->version_count; v++) {
        c->old = &c->basis->versions[v];
        c->seen_count = 0;
        const struct schema *old = c->old->schema;
        const bool waiting = changes_staying_calls(c, c->old) > 0;
        for (uint32_t i = 0; c->old->calls > 0 && i < old->method_count; i++) {
            c->unstarted_matter = true;
            if (!old->methods[i].reads || (waiting && c->old->child_calls))
                walk_method(c, CHANGES_STORED_REQUEST, &old->methods[i]);
            c->unstarted_matter = false;
            if (c->old->child_calls && changes_old_code_runs(c))
                walk_method(c, CHANGES_CHILD_RESPONSE, &old->methods[i]);
        }
        for (uint32_t i = 0; i < old->outside_count; i++) {
            c->seen_count =
                0; /* an action may share a message with a service, which has other rules */
            if (waiting || c->basis->external_calls > 0)
                walk_method(c, CHANGES_EXTERNAL_REQUEST, &old->outside[i]);
            if (waiting)
                walk_method(c, CHANGES_EXTERNAL_RESPONSE, &old->outside[i]);
        }
    }
    c->old = NULL;
}
