#include "bounds.h"

#include <string.h>

#include <maroon/scan_positions.h>

#define NS_PER_MS 1000000

static const struct table *table_of(const struct bound *bound) {
    return &layout.tables[bound->table_position];
}

static const struct index *index_of(const struct bound *bound) {
    return &table_of(bound)->indexes[bound->index_position];
}

static bool is_upper(enum role role) {
    return role == ROLE_TO || role == ROLE_BEFORE;
}

static bool is_row(JSValueConst object) {
    return JS_HasProperty(ctx, object, engine.change) > 0;
}

/* `problem` follows the field's name. */
static bool refuse(const struct bound *bound, const struct field *field,
                   JSValue (*throw)(JSContext *, const char *, ...), const char *problem) {
    const char *name = JS_AtomToCString(ctx, field->name);
    throw(ctx, "%s.%s: %s %s", table_of(bound)->name, index_of(bound)->name,
          name != NULL ? name : "", problem);
    JS_FreeCString(ctx, name);
    return false;
}

/* Reads the first row of a scan from the bound's first `given` fields, of which `fixed` must stay. Only the
 * row's inline fields are valid afterwards. */
static bool probe(const struct bound *bound, uint32_t given, uint32_t fixed, uint32_t direction,
                  char *ret_row) {
    uint64_t scan[2 + MRN_POSITION_MAX_WORDS];
    void *mark = scratch_begin(table_of(bound)->row);
    mrn_scan_begin(bound->table_position, bound->index_position, given, fixed, direction,
                   bound->row, scan);
    const bool found = mrn_scan_next(scan, ret_row) != 0;
    scratch_end(mark);
    return found;
}

/* ---- placeholders ---- */

static bool is_zero(const struct field *field, const char *row) {
    if (field->has_offset != NOWHERE)
        return !row[field->has_offset];
    return rows_is_default(field, row);
}

/* Whether the bound's fields from number `first` on are what a request has that leaves them out. */
static bool has_only_defaults(const struct bound *bound, uint32_t first) {
    for (uint32_t i = first; i < bound->given; i++)
        if (!is_zero(index_of(bound)->parts[i], bound->row))
            return false;
    return true;
}

/* A client asks for the first page without a position, so an upper bound gets an undefined field and then
 * defaults. Unless a row is there, that limits nothing. */
static void drop_placeholders(struct bound *bound, uint32_t first, char *room) {
    for (uint32_t i = first; i < bound->given; i++) {
        if (index_of(bound)->parts[i]->has_offset == NOWHERE || !has_only_defaults(bound, i))
            continue;
        if (!probe(bound, bound->given, i, MRN_SCAN_DOWN, room))
            bound->given = i;
        return;
    }
}

/* ---- times: a Date has milliseconds, and a Timestamp nanoseconds ---- */

static int64_t *seconds_in(const struct field *field, char *row) {
    return (int64_t *)(row + field->offset + field->message->fields[0].offset);
}

static int32_t *nanos_in(const struct field *field, char *row) {
    return (int32_t *)(row + field->offset + field->message->fields[1].offset);
}

static bool is_coarse_time(const struct field *field, char *row) {
    return field->kind == KIND_MESSAGE && field->message->form == FORM_TIMESTAMP &&
           row[field->has_offset] && *nanos_in(field, row) % NS_PER_MS == 0;
}

static bool is_same_ms(const struct field *field, char *row, char *other) {
    return other[field->has_offset] && *seconds_in(field, row) == *seconds_in(field, other) &&
           *nanos_in(field, row) / NS_PER_MS == *nanos_in(field, other) / NS_PER_MS;
}

/* Reads the row whose key the bound has, if it has one. */
static bool read_named_row(const struct bound *bound, char *ret_row) {
    if (bound->given < index_of(bound)->part_count)
        return false;
    void *mark = scratch_begin(table_of(bound)->row);
    const bool found = mrn_row_get(bound->table_position, bound->row, ret_row) != 0;
    scratch_end(mark);
    return found;
}

/* Further fields follow the time in part `number`, so the bound lies among the rows of its millisecond. This
 * takes the missing digits from the row that the bound names. Without that row they are unknown: a lower bound then
 * stays at the start of the millisecond, where it skips no row, and an upper bound is refused. */
static bool refine_time(struct bound *bound, uint32_t number, enum role role, char *room) {
    const struct field *field = index_of(bound)->parts[number];
    int32_t *nanos = nanos_in(field, bound->row);
    const int32_t start_ns = *nanos;

    *nanos = start_ns + NS_PER_MS - 1;
    const bool has_rows = probe(bound, number + 1, number, MRN_SCAN_DOWN, room) &&
                          is_same_ms(field, bound->row, room);
    *nanos = start_ns;
    if (!has_rows || *nanos_in(field, room) == start_ns)
        return true;

    if (read_named_row(bound, room) && is_same_ms(field, bound->row, room)) {
        *nanos = *nanos_in(field, room);
        return true;
    }
    return !is_upper(role) || has_only_defaults(bound, number + 1) ||
           refuse(bound, field, JS_ThrowRangeError,
                  "has only milliseconds, but rows of that millisecond have more digits; "
                  "use page(), or a row as the bound");
}

/* ---- strings ---- */

/* JavaScript orders strings by UTF-16, where U+FFFF is the last character, so `prefix + "\uffff"` stands for the
 * end of a prefix. In UTF-8 it precedes emoji. A string that a row has means only itself. */
static void widen_last_character(struct bound *bound, char *room) {
    static const char LAST[] = "\xef\xbf\xbf";
    const size_t last_bytes = sizeof LAST - 1;
    const struct field *field = index_of(bound)->parts[bound->given - 1];
    char *text = bound->row + field->offset;
    const size_t length_bytes = field->kind == KIND_INLINE_STRING ? strlen(text) : 0;
    if (length_bytes >= last_bytes && strcmp(text + length_bytes - last_bytes, LAST) == 0 &&
        !probe(bound, bound->given, bound->given, 0, room))
        memset(text + length_bytes - last_bytes, 0xff, last_bytes);
}

/* ---- bounds ---- */

/* The bound's own fields start at number `first`. */
__attribute__((noinline)) static bool interpret(struct bound *bound, uint32_t first,
                                                enum role role) {
    char *room = STACK_STRUCT(table_of(bound)->row);
    if (is_upper(role))
        drop_placeholders(bound, first, room);
    if (bound->given == first)
        return true;

    for (uint32_t i = first; i + 1 < bound->given; i++)
        if (is_coarse_time(index_of(bound)->parts[i], bound->row) &&
            !refine_time(bound, i, role, room))
            return false;

    const struct field *last = index_of(bound)->parts[bound->given - 1];
    /* `after` is exact, so `to` must be too, or consecutive ranges (after, to] would overlap. */
    if (role == ROLE_TO && !bound->has_after && is_coarse_time(last, bound->row))
        *nanos_in(last, bound->row) += NS_PER_MS - 1;
    if (is_upper(role))
        widen_last_character(bound, room);
    return true;
}

/* Whether an undefined field stands for the rows in which it is unset. Otherwise it limits nothing. Those
 * rows sort first, so an upper bound means them only if it is a row itself. */
static bool means_unset(JSValueConst object, const struct field *field, enum role role) {
    if (role != ROLE_WHERE && field->has_offset == NOWHERE)
        return false;
    if (role != ROLE_WHERE && is_row(object))
        return true;
    return !is_upper(role) &&
           (JS_HasProperty(ctx, object, field->name) > 0 || decode_declares(object, field->name));
}

bool bounds_encode(struct bound *bound, JSValueConst object, enum role role) {
    const struct index *index = index_of(bound);
    const struct field *missing = NULL;
    const uint32_t first = bound->given;
    if (!JS_IsObject(object)) {
        JS_ThrowTypeError(ctx, "%s.%s: expected an object with fields of the index",
                          table_of(bound)->name, index->name);
        return false;
    }

    for (uint32_t i = first; i < index->part_count; i++) {
        const struct field *field = index->parts[i];
        JSValue value = JS_GetProperty(ctx, object, field->name);
        if (JS_IsUndefined(value) && !means_unset(object, field, role)) {
            missing = missing == NULL && field->has_offset == NOWHERE ? field : missing;
            continue;
        }
        const bool encoded =
            !JS_IsException(value) &&
            (missing == NULL ||
             refuse(bound, missing, JS_ThrowTypeError,
                    "is missing, and comes before the other fields in the index")) &&
            encode_field(table_of(bound)->row, field, value, bound->row);
        JS_FreeValue(ctx, value);
        if (!encoded)
            return false;
        bound->given = i + 1;
    }

    /* A row that was read has its exact position. */
    return role == ROLE_WHERE || is_row(object) || interpret(bound, first, role);
}
