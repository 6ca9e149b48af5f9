/* Scans of indexes. The node's scans have a start but no end, so a cursor compares the position of its scan
 * with that of a second one, which it opens at the end and never advances. */
#include <string.h>

#include <maroon/code.h>

#include "bounds.h"
#include "engine.h"
#include "moves.h"
#include "text.h"

struct cursor {
    const struct table *table;
    uint32_t table_position, index_position, words;
    uint32_t fixed;     /* the number of leading fields that all rows share */
    uint32_t direction; /* MRN_SCAN_DOWN or 0 */
    bool tracks_moves;
    uint64_t remaining; /* of its limit; 0 once it has reached its end */
    struct mrn_scan *scan;
    struct mrn_scan_end *end;
    struct mrn_moves *moves; /* if it tracks them: from its first row until its last */
    /* A copy only looks ahead, and uses the moves of its original. Otherwise these are itself and undefined. */
    const struct cursor *original;
    JSValue original_object;
    uint64_t storage[];
};

/* The arguments of native.scan. */
enum {
    TABLE,
    INDEX,
    WHERE,
    REVERSE,
    START,
    START_EXCLUDED,
    END,
    END_EXCLUDED,
    OFFSET,
    LIMIT,
    PREFIX,
    ARGUMENT_COUNT
};

static JSClassID cursor_class;
struct mrn_moves *scans_moves;

static const struct index *index_of(const struct cursor *cursor) {
    return &cursor->table->indexes[cursor->index_position];
}

static void begin(const struct cursor *cursor, uint32_t given, uint32_t flags, const char *row,
                  struct mrn_scan *ret_scan) {
    mrn_scan_begin(cursor->table_position, cursor->index_position, given, cursor->fixed, flags, row,
                   ret_scan);
}

/* The node can only skip one exact position. To skip all rows that share some fields, find the last of
 * them by a scan in the other direction. */
static void begin_beyond(const struct cursor *cursor, uint32_t given, const char *row) {
    const uint32_t all = index_of(cursor)->part_count;
    char *last = STACK_STRUCT(cursor->table->row);
    if (given == all) {
        begin(cursor, all, cursor->direction | MRN_SCAN_BEHIND, row, cursor->scan);
        return;
    }
    void *mark = scratch_begin(cursor->table->row);
    begin(cursor, given, cursor->direction ^ MRN_SCAN_DOWN, row, cursor->scan);
    if (mrn_scan_next(cursor->scan, last) != 0)
        begin(cursor, all, cursor->direction | MRN_SCAN_BEHIND, last, cursor->scan);
    else
        begin(cursor, given, cursor->direction, row, cursor->scan);
    scratch_end(mark);
}

/* A bound without fields excludes no rows, unless `where` has left it none to give. */
static bool can_exclude(const struct cursor *cursor, uint32_t given) {
    return given > cursor->fixed || given == index_of(cursor)->part_count;
}

static enum role role_of(bool is_upper, bool is_excluded) {
    if (is_upper)
        return is_excluded ? ROLE_BEFORE : ROLE_TO;
    return is_excluded ? ROLE_AFTER : ROLE_FROM;
}

static bool open_cursor(struct cursor *cursor, JSValueConst *argv) {
    const bool down = cursor->direction == MRN_SCAN_DOWN;
    const struct message *message = cursor->table->row;
    const bool has_after = !JS_IsUndefined(argv[down ? END : START]) &&
                           JS_ToBool(ctx, argv[down ? END_EXCLUDED : START_EXCLUDED]);
    struct bound start = {cursor->table_position, cursor->index_position, 0,
                          memset(STACK_STRUCT(message), 0, message->bytes), has_after};
    if (!JS_IsUndefined(argv[WHERE]) && !bounds_encode(&start, argv[WHERE], ROLE_WHERE))
        return false;
    cursor->fixed = start.given;

    if (!JS_IsUndefined(argv[END])) {
        struct bound end = start;
        end.row = memcpy(STACK_STRUCT(message), start.row, message->bytes);
        bool is_excluded = JS_ToBool(ctx, argv[END_EXCLUDED]);
        if (!bounds_encode(&end, argv[END], role_of(!down, is_excluded)))
            return false;
        is_excluded &= can_exclude(cursor, end.given);
        cursor->end->kind = is_excluded ? MRN_END_EXCLUDED : MRN_END_INCLUDED;
        /* A scan fills the fields that are not given with the values that come first in its direction. */
        begin(cursor, end.given, cursor->direction ^ (is_excluded ? 0 : MRN_SCAN_DOWN), end.row,
              &cursor->end->scan);
    }

    const bool has_start = !JS_IsUndefined(argv[START]);
    const bool is_excluded = has_start && JS_ToBool(ctx, argv[START_EXCLUDED]);
    if (has_start && !bounds_encode(&start, argv[START], role_of(down, is_excluded)))
        return false;
    if (is_excluded && can_exclude(cursor, start.given))
        begin_beyond(cursor, start.given, start.row);
    else
        begin(cursor, start.given, cursor->direction, start.row, cursor->scan);
    return true;
}

__attribute__((noinline)) static bool apply_prefix(struct cursor *cursor, JSValueConst prefix) {
    const struct index *index = index_of(cursor);
    const struct field *field =
        cursor->fixed < index->part_count ? index->parts[cursor->fixed] : NULL;
    const bool is_bytes = qjs_class_of(prefix) == QJS_BYTES;
    if (field == NULL || field->kind != (is_bytes ? KIND_INLINE_BYTES : KIND_INLINE_STRING) ||
        !(is_bytes || JS_IsString(prefix))) {
        JS_ThrowTypeError(ctx,
                          "%s.%s: startsWith and the next field of the index must both be strings, "
                          "or both be bytes",
                          cursor->table->name, index->name);
        return false;
    }

    /* One unit more than the bound is enough to match no row. */
    uint32_t length_bytes;
    uint8_t *text = is_bytes ? NULL : text_to_utf8(prefix, field->limit + 2, &length_bytes);
    if (!is_bytes && text == NULL)
        return false;
    const uint8_t *bytes = is_bytes ? qjs_bytes_of(prefix, &length_bytes) : text;
    const struct mrn_text_part part = {cursor->fixed, field->limit, field->has_offset != NOWHERE,
                                       is_bytes};
    mrn_prefix_apply(cursor->scan, cursor->end, cursor->words, &part, (const char *)bytes,
                     length_bytes);
    js_free(ctx, text);
    return true;
}

static size_t cursor_bytes(uint32_t words) {
    return sizeof(struct cursor) + offsetof(struct mrn_scan_end, scan) + 2 * mrn_scan_bytes(words);
}

static void point_to_storage(struct cursor *cursor) {
    cursor->scan = (struct mrn_scan *)cursor->storage;
    cursor->end = (struct mrn_scan_end *)((char *)cursor->storage + mrn_scan_bytes(cursor->words));
}

static void (*release_of(const struct cursor *cursor))(const void *) {
    return cursor->table->row->spans ? mrn_call_release : NULL;
}

/* Passes over up to `count` rows, and returns their number. */
static uint64_t skip(const struct cursor *cursor, uint64_t count) {
    return mrn_skip_rows_within(cursor->scan, cursor->end, cursor->words, count,
                                cursor->table->row->bytes, release_of(cursor));
}

/* The SDK has checked that the value is a number from 0 on. */
static uint64_t row_count_of(JSValueConst number) {
    if (JS_VALUE_GET_TAG(number) == JS_TAG_INT)
        return (uint64_t)JS_VALUE_GET_INT(number);
    const double value = JS_VALUE_GET_FLOAT64(number);
    return value < 0x1p63 ? (uint64_t)value : UINT64_MAX;
}

static bool can_move_rows(const struct table *table, const struct index *index) {
    for (uint32_t i = 0; i < index->part_count; i++)
        if (index->parts[i] >= table->row->fields + table->key_count)
            return true;
    return false;
}

/* Returns an object that owns the cursor. */
static JSValue wrap_cursor(struct cursor *cursor) {
    JSValue object = JS_NewObjectClass(ctx, (int)cursor_class);
    if (JS_IsException(object))
        js_free(ctx, cursor);
    else
        JS_SetOpaque(object, cursor);
    return object;
}

static JSValue native_scan(NATIVE_PARAMETERS) {
    uint32_t table_position = (uint32_t)JS_VALUE_GET_INT(argv[TABLE]);
    uint32_t index_position = (uint32_t)JS_VALUE_GET_INT(argv[INDEX]);
    const struct table *table = &layout.tables[table_position];
    const struct index *index = &table->indexes[index_position];
    if (!call_allows(NEED_CALL, table->name, index->name))
        return JS_EXCEPTION;
    struct cursor *cursor = js_malloc(ctx, cursor_bytes(index->words));
    if (cursor == NULL)
        return JS_EXCEPTION;
    *cursor = (struct cursor){.table = table,
                              .table_position = table_position,
                              .index_position = index_position,
                              .words = index->words,
                              .direction = JS_ToBool(ctx, argv[REVERSE]) ? MRN_SCAN_DOWN : 0,
                              .tracks_moves = engine.method->durable && can_move_rows(table, index),
                              .original = cursor,
                              .original_object = JS_UNDEFINED};
    point_to_storage(cursor);
    cursor->end->kind = MRN_END_NONE;
    cursor->end->prefix_hash = 0;
    if (!open_cursor(cursor, argv) ||
        (!JS_IsUndefined(argv[PREFIX]) && !apply_prefix(cursor, argv[PREFIX]))) {
        js_free(ctx, cursor);
        return JS_EXCEPTION;
    }
    const uint64_t offset = row_count_of(argv[OFFSET]);
    if (offset == 0 || skip(cursor, offset) == offset)
        cursor->remaining = row_count_of(argv[LIMIT]);
    return wrap_cursor(cursor);
}

static JSValue native_copy(NATIVE_PARAMETERS) {
    const struct cursor *cursor = JS_GetOpaque2(ctx, argv[0], cursor_class);
    struct cursor *copy = cursor != NULL ? js_malloc(ctx, cursor_bytes(cursor->words)) : NULL;
    if (copy == NULL)
        return JS_EXCEPTION;
    memcpy(copy, cursor, cursor_bytes(cursor->words));
    point_to_storage(copy);
    copy->tracks_moves = false;
    copy->moves = NULL;

    JSValue object = wrap_cursor(copy);
    if (!JS_IsException(object))
        copy->original_object = JS_DupValue(ctx, argv[0]);
    return object;
}

/* ---- rows that the call has moved ahead of a scan ---- */

static _Noreturn void stop_for_moves(const struct cursor *cursor) {
    JS_ThrowRangeError(ctx, "%s.%s" MRN_MOVES_TOO_MANY, cursor->table->name,
                       index_of(cursor)->name);
    call_stop(MRN_CODE_INTERNAL);
}

__attribute__((noinline)) static bool was_moved(const struct cursor *cursor, const char *row) {
    const enum mrn_moves_verdict verdict =
        mrn_moves_judge(cursor->original->moves, cursor->scan, row);
    if (verdict == MRN_MOVES_STOP)
        stop_for_moves(cursor);
    return verdict == MRN_MOVES_SKIP;
}

static void open_moves(struct cursor *cursor) {
    const struct table *table = cursor->table;
    const struct mrn_index_layout index = {.part_count = index_of(cursor)->part_count,
                                           .words = cursor->words,
                                           .row_bytes = table->row->bytes,
                                           .key_bytes = table->key_bytes,
                                           .change_offset = table->change_offset,
                                           .has_spans = table->row->spans};
    cursor->moves = mrn_moves_open(&scans_moves, cursor->scan, &index);
    if (cursor->moves == NULL) {
        JS_ThrowOutOfMemory(ctx);
        call_stop(MRN_CODE_RESOURCE_EXHAUSTED);
    }

    if (cursor->end->kind != MRN_END_NONE)
        cursor->moves->end = mrn_scan_position(&cursor->end->scan);
    cursor->moves->is_end_excluded = cursor->end->kind == MRN_END_EXCLUDED;
}

static void close_moves(struct cursor *cursor) {
    if (cursor->moves != NULL)
        mrn_moves_close(&scans_moves, cursor->moves);
    cursor->moves = NULL;
}

__attribute__((noinline)) static void track_moves(struct cursor *cursor, const char *row) {
    if (cursor->remaining == 0) {
        close_moves(cursor);
        return;
    }
    if (cursor->moves == NULL)
        open_moves(cursor);
    mrn_moves_advance(cursor->moves, cursor->scan, row);
}

/* ---- reading ---- */

/* The cursor must have rows remaining. `mark` is from scratch_begin. */
__attribute__((always_inline)) static inline bool advance(struct cursor *cursor, const void *mark,
                                                          char *ret_row) {
    while (mrn_scan_next(cursor->scan, ret_row) != 0 &&
           !mrn_scan_is_past(cursor->scan, cursor->end, cursor->words)) {
        if (!mrn_moves_any(cursor->original->moves) || !was_moved(cursor, ret_row)) {
            cursor->remaining--;
            return true;
        }
        scratch_end(mark);
    }
    cursor->remaining = 0;
    return false;
}

/* Returns the next row, or undefined. */
static JSValue next_row(struct cursor *cursor, char *row) {
    if (cursor->remaining == 0)
        return JS_UNDEFINED;
    void *mark = scratch_begin(cursor->table->row);
    JSValue object = advance(cursor, mark, row) ? decode_row(cursor->table, row) : JS_UNDEFINED;
    if (cursor->tracks_moves)
        track_moves(cursor, row);
    scratch_end(mark);
    return object;
}

static JSValue native_next(NATIVE_PARAMETERS) {
    struct cursor *cursor = JS_GetOpaque2(ctx, argv[0], cursor_class);
    return cursor != NULL ? next_row(cursor, STACK_STRUCT(cursor->table->row)) : JS_EXCEPTION;
}

static JSValue native_rest(NATIVE_PARAMETERS) {
    struct cursor *cursor = JS_GetOpaque2(ctx, argv[0], cursor_class);
    JSValue rows = cursor != NULL ? JS_NewArray(ctx) : JS_EXCEPTION;
    if (JS_IsException(rows))
        return rows;
    char *room = STACK_STRUCT(cursor->table->row);
    for (uint32_t count = 0;; count++) {
        JSValue row = next_row(cursor, room);
        if (JS_IsUndefined(row))
            return rows;
        if (JS_IsException(row) || JS_SetPropertyUint32(ctx, rows, count, row) < 0) {
            JS_FreeValue(ctx, rows);
            return JS_EXCEPTION;
        }
    }
}

static uint64_t count_unmoved(struct cursor *cursor) {
    char *row = STACK_STRUCT(cursor->table->row);
    void *mark = scratch_begin(cursor->table->row);
    uint64_t count = 0;
    while (cursor->remaining > 0) {
        count += advance(cursor, mark, row);
        scratch_end(mark);
    }
    return count;
}

static JSValue native_count(NATIVE_PARAMETERS) {
    struct cursor *cursor = JS_GetOpaque2(ctx, argv[0], cursor_class);
    if (cursor == NULL)
        return JS_EXCEPTION;
    const uint64_t count = mrn_moves_any(cursor->original->moves) ? count_unmoved(cursor)
                                                                  : skip(cursor, cursor->remaining);
    cursor->remaining = 0;
    return JS_NewInt64(ctx, (int64_t)count);
}

/* ---- pages ---- */

static struct mrn_index_shape shape_of(const struct cursor *cursor, JSValueConst signature) {
    return (struct mrn_index_shape){(uint32_t)row_count_of(signature) + cursor->end->prefix_hash,
                                    cursor->words, index_of(cursor)->part_count};
}

static JSValue native_start_page(NATIVE_PARAMETERS) {
    struct cursor *cursor = JS_GetOpaque2(ctx, argv[0], cursor_class);
    uint32_t length_bytes;
    uint8_t *token =
        cursor != NULL ? text_to_utf8(argv[2], MRN_PAGE_TOKEN_MAX_BYTES + 2, &length_bytes) : NULL;
    if (token == NULL)
        return JS_EXCEPTION;

    const bool is_valid =
        mrn_token_apply(cursor->scan, shape_of(cursor, argv[1]), (const char *)token, length_bytes);
    js_free(ctx, token);
    return JS_NewBool(ctx, is_valid);
}

static JSValue native_page_token(NATIVE_PARAMETERS) {
    const struct cursor *cursor = JS_GetOpaque2(ctx, argv[0], cursor_class);
    if (cursor == NULL)
        return JS_EXCEPTION;

    char text[MRN_PAGE_TOKEN_MAX_BYTES];
    const uint32_t length_bytes =
        mrn_token_of_rest(cursor->scan, cursor->end, shape_of(cursor, argv[1]),
                          cursor->table->row->bytes, release_of(cursor), text);
    return JS_NewStringLen(ctx, text, length_bytes);
}

/* ---- the class ---- */

static void free_cursor(JSRuntime *runtime, JSValue object) {
    struct cursor *cursor = JS_GetOpaque(object, cursor_class);
    close_moves(cursor);
    JS_FreeValueRT(runtime, cursor->original_object);
    js_free_rt(runtime, cursor);
}

static void mark_cursor(JSRuntime *runtime, JSValueConst object, JS_MarkFunc *mark) {
    const struct cursor *cursor = JS_GetOpaque(object, cursor_class);
    JS_MarkValue(runtime, cursor->original_object, mark);
}

void scans_define(JSValueConst native) {
    JS_NewClass(
        engine.runtime, JS_NewClassID(&cursor_class),
        &(JSClassDef){.class_name = "Cursor", .finalizer = free_cursor, .gc_mark = mark_cursor});
    engine_define(native, "scan", native_scan, ARGUMENT_COUNT, 0);
    engine_define(native, "copy", native_copy, 1, 0);
    engine_define(native, "next", native_next, 1, 0);
    engine_define(native, "rest", native_rest, 1, 0);
    engine_define(native, "count", native_count, 1, 0);
    engine_define(native, "startPage", native_start_page, 3, 0);
    engine_define(native, "pageToken", native_page_token, 2, 0);
}
