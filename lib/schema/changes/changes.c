/* The list of changes, and comparisons that several checks share. */
#include "schema/changes/changes.h"

#include <assert.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

/* ---- the list ---- */

static struct schema_change *find_or_append(struct changes *c, const struct schema_change *like) {
    struct schema_plan *plan = c->plan;
    for (uint32_t i = 0; i < plan->count; i++)
        if (strcmp(plan->changes[i].what, like->what) == 0 &&
            strcmp(plan->changes[i].subject, like->subject) == 0)
            return &plan->changes[i];
    if (plan->count == c->capacity) {
        uint32_t capacity = 2 * c->capacity + 16;
        struct schema_change *more = realloc(plan->changes, capacity * sizeof more[0]);
        uint32_t *counted = reallocarray(c->counted, (size_t)capacity * c->basis->version_count + 1,
                                         sizeof *counted);
        plan->changes = more != NULL ? more : plan->changes;
        c->counted = counted != NULL ? counted : c->counted;
        if (more == NULL || counted == NULL) {
            c->failed = true;
            return NULL;
        }
        c->capacity = capacity;
    }
    memset(c->counted + (size_t)plan->count * c->basis->version_count, 0,
           c->basis->version_count * sizeof *c->counted);
    plan->changes[plan->count] = *like;
    return &plan->changes[plan->count++];
}

static void count_calls(const struct changes *c, struct schema_change *change) {
    assert(c->old != NULL);
    const size_t version = (size_t)(c->old - c->basis->versions);
    const uint32_t calls = c->unstarted_matter ? c->old->calls : changes_staying_calls(c, c->old);
    uint32_t *counted =
        &c->counted[(size_t)(change - c->plan->changes) * c->basis->version_count + version];
    if (calls > *counted) {
        change->calls += calls - *counted;
        *counted = calls;
    }
    change->versions |= UINT64_C(1) << version % 64;
}

struct schema_change *changes_add(struct changes *c, uint32_t marks, const char *subject,
                                  const char *note, const char *format, ...) {
    if (c->clients_wait) {
        marks = SCHEMA_NEEDS_WAITING_CALLS;
        note = "waiting calls use it between partitions";
    } else if (c->workers_stay) {
        marks = SCHEMA_NEEDS_WORKERS;
        note = "the newest workers have this change, so run this version's worker instead";
    }
    struct schema_change like = {.marks = marks, .rows = SCHEMA_NO_ROWS};
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(like.what, sizeof like.what, format, arguments);
    va_end(arguments);
    snprintf(like.subject, sizeof like.subject, "%s", subject);
    snprintf(like.note, sizeof like.note, "%s", note);
    struct schema_change *change = find_or_append(c, &like);
    if (change == NULL)
        return NULL;
    if ((marks & ~change->marks) != 0) { /* a second consequence */
        if (*change->note != '\0')
            snprintf(like.note, sizeof like.note, "%.200s; %.300s", note, change->note);
        memcpy(change->note, like.note, sizeof like.note);
    }
    if (marks & SCHEMA_NEEDS_WAITING_CALLS)
        count_calls(c, change);
    change->marks |= marks;
    c->plan->marks |= marks;
    return change;
}

bool changes_seen(struct changes *c, struct changes_seen comparison) {
    for (uint32_t i = 0; i < c->seen_count; i++) {
        const struct changes_seen *seen = &c->seen[i];
        if (seen->old == comparison.old && seen->active == comparison.active &&
            seen->next == comparison.next && seen->use == comparison.use)
            return true;
    }
    if (c->seen_count == c->seen_capacity) {
        uint32_t capacity = 2 * c->seen_capacity + 16;
        struct changes_seen *more = realloc(c->seen, capacity * sizeof more[0]);
        if (more == NULL) {
            c->failed = true;
            return true;
        }
        c->seen = more;
        c->seen_capacity = capacity;
    }
    c->seen[c->seen_count++] = comparison;
    return false;
}

/* ---- text ---- */

const char *changes_short_name(const char *full) {
    const char *dot = strrchr(full, '.');
    return dot != NULL ? dot + 1 : full;
}

static const char *kind_text(const struct schema_field *field) {
    static const char *const INTEGERS[][4] = {[SCHEMA_INT32] = {"int32", "sint32", "sfixed32"},
                                              [SCHEMA_UINT32] = {"uint32", "", "fixed32"},
                                              [SCHEMA_INT64] = {"int64", "sint64", "sfixed64"},
                                              [SCHEMA_UINT64] = {"uint64", "", "fixed64"}};
    const struct schema_field *value = changes_value(field);
    switch (changes_kind(field)) {
    case SCHEMA_BOOL: return "bool";
    case SCHEMA_TEXT: return "string";
    case SCHEMA_BYTES: return "bytes";
    case SCHEMA_ENUM: return changes_short_name(value->values->name);
    case SCHEMA_MESSAGE: return changes_short_name(value->message->name);
    case SCHEMA_FLOAT: return "float";
    case SCHEMA_DOUBLE: return "double";
    case SCHEMA_SPAN:
    case SCHEMA_INT32:
    case SCHEMA_UINT32:
    case SCHEMA_INT64:
    case SCHEMA_UINT64: break;
    }
    assert(value->kind <= SCHEMA_UINT64);
    return INTEGERS[value->kind][value->coding];
}

/* The declared bounds; 0: none. */
static uint32_t declared_bytes(const struct schema_field *field) {
    const struct schema_field *value = changes_value(field);
    return value->kind == SCHEMA_SPAN ? value->limit : value->max_bytes;
}

static uint32_t declared_count(const struct schema_field *field) {
    return field->element != NULL ? field->limit : field->max_count;
}

/* "optional string 32", "Line x 8", "repeated Line", "map<string, Line>" */
static void type_text(const struct schema_field *field, char *text, size_t room_bytes) {
    const struct schema_message *entry = changes_message(field);
    bool optional = field->has_offset != SCHEMA_NOWHERE && entry == NULL;
    bool repeated = field->span == SCHEMA_SPAN_LIST && field->limit == 0;
    assert(entry != NULL || field->span != SCHEMA_SPAN_MAP);
    int used = field->span == SCHEMA_SPAN_MAP
                   ? snprintf(text, room_bytes, "map<%s, %.50s>",
                              kind_text(&entry->fields[entry->by_number[0]]),
                              kind_text(&entry->fields[entry->by_number[1]]))
                   : snprintf(text, room_bytes, "%s%.60s",
                              optional   ? "optional "
                              : repeated ? "repeated "
                                         : "",
                              kind_text(field));
    if (declared_bytes(field) > 0)
        used += snprintf(text + used, room_bytes - (size_t)used, " %u", declared_bytes(field));
    if (declared_count(field) > 0)
        snprintf(text + used, room_bytes - (size_t)used, " x %u", declared_count(field));
}

bool changes_field_text(const char *path, const struct schema_field *old,
                        const struct schema_field *next, char ret_text[SCHEMA_WHAT_BYTES]) {
    char before[96] = "", after[96] = "";
    if (old != NULL)
        type_text(old, before, sizeof before);
    if (next != NULL)
        type_text(next, after, sizeof after);
    assert(old != NULL || next != NULL);
    bool renamed = old != NULL && next != NULL && strcmp(old->name, next->name) != 0;
    bool changed = strcmp(before, after) != 0;
    if (next == NULL)
        snprintf(ret_text, SCHEMA_WHAT_BYTES, "- %.40s%.60s", path, old->name);
    else if (old == NULL)
        snprintf(ret_text, SCHEMA_WHAT_BYTES, "+ %.40s%.60s %.60s", path, next->name, after);
    else if (renamed)
        snprintf(ret_text, SCHEMA_WHAT_BYTES, "%.40s%.60s -> %.60s%s%.30s", path, old->name,
                 next->name, changed ? " " : "", changed ? after : "");
    else if (changed)
        snprintf(ret_text, SCHEMA_WHAT_BYTES, "%.40s%.60s %.40s -> %.40s", path, next->name, before,
                 after);
    else
        return false;
    return true;
}

/* ---- comparisons ---- */

static bool holds_bound(uint32_t bound, uint32_t other) {
    return bound == 0 || (other != 0 && bound >= other);
}

bool changes_holds_lengths(const struct schema_field *field, const struct schema_field *other) {
    return holds_bound(declared_bytes(field), declared_bytes(other)) &&
           holds_bound(declared_count(field), declared_count(other));
}

bool changes_same_shape(const struct schema_field *a, const struct schema_field *b) {
    return join_is_repeated(a) == join_is_repeated(b) &&
           (a->span == SCHEMA_SPAN_MAP) == (b->span == SCHEMA_SPAN_MAP);
}

bool changes_holds_numbers(const struct schema_field *field, const struct schema_field *other) {
    enum schema_kind kind = changes_kind(field), joined;
    return join_kinds(kind, changes_kind(other), &joined) &&
           joined == (kind == SCHEMA_ENUM ? SCHEMA_INT32 : kind);
}

bool changes_holds(const struct schema_field *field, const struct schema_field *other) {
    return changes_holds_numbers(field, other) && changes_same_shape(field, other) &&
           changes_holds_lengths(field, other);
}

bool changes_same_encoding(const struct schema_field *a, const struct schema_field *b) {
    const struct schema_field *one = changes_value(a), *other = changes_value(b);
    enum schema_kind joined;
    return join_kinds(changes_kind(a), changes_kind(b), &joined) && one->coding == other->coding &&
           changes_same_shape(a, b) &&
           (one->coding != SCHEMA_FIXED || one->value_bytes == other->value_bytes);
}

bool changes_joins_oneof(const struct schema_message *old, const struct schema_message *next,
                         const struct schema_field *field) {
    const struct schema_field *member = join_find(next, field->number);
    if (member == NULL || member->choice == 0)
        return false;
    for (uint32_t i = 0; i < old->field_count; i++) {
        const struct schema_field *other = &old->fields[i];
        if (other == field || (field->choice != 0 && other->choice == field->choice))
            continue;
        const struct schema_field *other_next = join_find(next, other->number);
        if (other_next != NULL && other_next->choice == member->choice)
            return true;
    }
    return false;
}

const char *changes_value_name(const struct schema_enum *values, int32_t number,
                               const char *preferred) {
    const Schema__Enum *declared = values->declared;
    const char *first = NULL;
    for (size_t i = 0; i < declared->n_value; i++) {
        const Schema__EnumValue *value = declared->value[i];
        if (value->number != number)
            continue;
        if (preferred == NULL || strcmp(value->name, preferred) == 0)
            return value->name;
        if (first == NULL)
            first = value->name;
    }
    return first;
}

const struct schema_method *changes_find_method(const struct schema_method *methods, uint32_t count,
                                                const struct schema_method *like) {
    for (uint32_t i = 0; i < count; i++)
        if (strcmp(methods[i].name, like->name) == 0 &&
            strcmp(methods[i].service, like->service) == 0)
            return &methods[i];
    return NULL;
}

const struct schema_table *changes_table_in(const struct changes *c, const struct schema *version,
                                            const struct schema_table *stored) {
    const char *name = schema_table_name(c->after, stored);
    for (uint32_t i = 0; version != NULL && i < version->table_count; i++) {
        const char *own = schema_table_name(version, &version->tables[i]);
        bool named = strcmp(own, name) == 0;
        for (uint32_t w = 0; !named && w < stored->was_count; w++)
            named = strcmp(own, stored->was[w]) == 0;
        if (named && schema_stored_place(c->after, version, i) == stored - c->after->tables)
            return &version->tables[i];
    }
    return NULL;
}

bool changes_same_index(const struct schema_index *a, const struct schema_index *b) {
    if (a->named_count != b->named_count)
        return false;
    for (uint32_t i = 0; i < a->named_count; i++)
        if (a->parts[i].field->number != b->parts[i].field->number ||
            a->parts[i].optional != b->parts[i].optional)
            return false;
    return true;
}
