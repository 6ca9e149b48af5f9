/* The methods of a table object. `magic` is the table's position in the schema. */
#include <stdio.h>
#include <string.h>

#include <maroon/code.h>

#include "bounds.h"
#include "engine.h"
#include "moves.h"

static inline bool encode_key(const struct table *table, JSValueConst *arguments, char *ret_row) {
    memset(ret_row, 0, table->key_bytes);
    for (uint32_t i = 0; i < table->key_count; i++)
        if (!encode_field(table->row, &table->row->fields[i], arguments[i], ret_row))
            return false;
    return true;
}

static inline JSValue read_row(int position, JSValueConst *key, bool or_default) {
    const struct table *table = &layout.tables[position];
    char *row = STACK_STRUCT(table->row);
    if (!call_allows(NEED_CALL, table->name, "get") || !encode_key(table, key, row))
        return JS_EXCEPTION;
    void *mark = scratch_begin(table->row);
    bool found = mrn_row_get((uint32_t)position, row, row) != 0;
    JSValue object = found || or_default ? decode_row(table, row) : JS_UNDEFINED;
    scratch_end(mark);
    return object;
}

static JSValue table_get(NATIVE_PARAMETERS) {
    return read_row(magic, argv, false);
}

static JSValue table_get_or_default(NATIVE_PARAMETERS) {
    return read_row(magic, argv, true);
}

/* ---- change numbers ---- */

/* Returns false if the object has none, because it did not come from a table. */
static bool encode_change(const struct table *table, JSValueConst object, char *row) {
    const JSValue *slots = qjs_slots(object, table->shape);
    int64_t *change = (int64_t *)(row + table->change_offset);
    if (slots != NULL && JS_VALUE_GET_TAG(slots[table->row->field_count]) == JS_TAG_INT) {
        *change = JS_VALUE_GET_INT(slots[table->row->field_count]);
        return true;
    }
    JSValue value = JS_GetProperty(ctx, object, engine.change);
    bool found = JS_IsNumber(value) || JS_IsBigInt(ctx, value);
    if (found)
        (void)JS_ToInt64Ext(ctx, change, value);
    JS_FreeValue(ctx, value);
    return found;
}

/* Returns false if the object is frozen. */
static bool update_change(const struct table *table, JSValueConst object, const char *row) {
    JSValue *slots = qjs_slots(object, table->shape), change = decode_change(table, row);
    if (slots == NULL)
        return JS_DefinePropertyValue(ctx, object, engine.change, change, JS_PROP_C_W_E) > 0;
    JS_FreeValue(ctx, slots[table->row->field_count]);
    slots[table->row->field_count] = change;
    return true;
}

bool rows_identify(const struct table *table, JSValueConst object, char *ret_row) {
    if (!JS_IsObject(object) || !encode_change(table, object, ret_row)) {
        JS_ThrowTypeError(ctx, "%s.changed needs a row that was read; use get or getOrDefault",
                          table->name);
        return false;
    }
    bool encoded = true;
    for (uint32_t i = 0; i < table->key_count && encoded; i++) {
        const struct field *field = &table->row->fields[i];
        JSValue value = JS_GetProperty(ctx, object, field->name);
        encoded = !JS_IsException(value) && encode_field(table->row, field, value, ret_row);
        JS_FreeValue(ctx, value);
    }
    return encoded;
}

/* ---- writes ---- */

/* The node would refuse such a save as a conflict, which hides the mistake and its line. */
__attribute__((noinline)) static bool check_is_new(int position, const char *row) {
    const struct table *table = &layout.tables[position];
    if (mrn_row_get((uint32_t)position, row, STACK_STRUCT(table->row)) == 0)
        return true;
    JS_ThrowTypeError(ctx,
                      "%s.save: the row exists, and this object was not read from the table; save "
                      "{ ...%s.getOrDefault(key), ...changes }",
                      table->name, table->name);
    return false;
}

static void warn_of_changed_row(const struct table *table) {
    if (engine.has_logged_stale_row)
        return;
    engine.has_logged_stale_row = true;
    JS_ThrowTypeError(ctx,
                      "%s.save: the row was changed after it was read, which pauses the call "
                      "unless only fields of a newer version differ",
                      table->name);
    call_warn();
}

/* Only after a wait, where stale rows are common: the node would refuse the save too, but has no line.
 * The message omits the key, which may be a secret. Only the node can tell whether a change is
 * invisible to this version, so this function logs the line and returns false. */
__attribute__((noinline)) static bool check_is_current(int position, const char *row) {
    const struct table *table = &layout.tables[position];
    uint64_t change = *(const uint64_t *)(row + table->change_offset);
    if (change == engine.latest_change)
        return true;
    char *stored = STACK_STRUCT(table->row);
    bool found = mrn_row_get((uint32_t)position, row, stored) != 0;
    if (change == (found ? *(const uint64_t *)(stored + table->change_offset) : 0))
        return true;

    if (found && change != 0) {
        warn_of_changed_row(table);
        return false;
    }
    JS_ThrowTypeError(ctx, "%s.save: the row was %s after it was read; read it again after a wait",
                      table->name, found ? "created" : "deleted");
    call_stop(MRN_CODE_ABORTED);
}

bool rows_is_default(const struct field *field, const char *from) {
    const void *at = from + field->offset;
    switch (field->kind) {
    case KIND_BOOL:
    case KIND_INLINE_STRING: return *(const char *)at == 0;
    case KIND_INT32:
    case KIND_UINT32:
    case KIND_FLOAT: return *(const uint32_t *)at == 0;
    case KIND_INT64:
    case KIND_UINT64:
    case KIND_DOUBLE: return *(const uint64_t *)at == 0;
    case KIND_INLINE_BYTES:
    case KIND_INLINE_LIST: return *(const uint32_t *)(from + field->count_offset) == 0;
    case KIND_STRING:
    case KIND_BYTES:
    case KIND_LIST:
    case KIND_MAP: return ((const struct span *)at)->count == 0;
    case KIND_MESSAGE:
    case KIND_BOXED: return !from[field->has_offset];
    }
    __builtin_unreachable();
}

static JSValue cleared; /* see runtime/native.ts */

/* Throws if a field that cannot be unset has a stored value, and the object sets it to undefined. */
/* NOLINTNEXTLINE(misc-no-recursion): as deep as the struct */
static bool check_not_erased(const struct message *message, JSValueConst object,
                             const char *stored) {
    bool kept = true;
    for (uint32_t i = 0; kept && i < message->field_count; i++) {
        const struct field *field = &message->fields[i];
        if (rows_is_default(field, stored))
            continue;
        JSValue value = JS_GetProperty(ctx, object, field->name);
        kept = !JS_IsException(value);
        if (field->kind == KIND_MESSAGE && field->message->form == FORM_PLAIN &&
            JS_IsObject(value)) {
            kept = check_not_erased(field->message, value, stored + field->offset);
        } else if (field->has_offset == NOWHERE && JS_IsUndefined(value) &&
                   JS_HasProperty(ctx, object, field->name) != 0 &&
                   JS_HasProperty(ctx, cleared, field->name) == 0) {
            const char *name = JS_AtomToCString(ctx, field->name);
            JS_ThrowTypeError(ctx,
                              "%s.%s: undefined would erase the stored value; keep it with ??, or "
                              "reset it with a value such as 0 or \"\"",
                              message->name, name != NULL ? name : "");
            JS_FreeCString(ctx, name);
            kept = false;
        }
        JS_FreeValue(ctx, value);
    }
    return kept;
}

__attribute__((noinline)) static bool check_incomplete(int position, JSValueConst object,
                                                       const char *row) {
    const struct message *message = layout.tables[position].row;
    char *stored = STACK_STRUCT(message);
    return mrn_row_get((uint32_t)position, row, stored) == 0 ||
           check_not_erased(message, object, stored);
}

static inline bool may_save(int position, JSValueConst object, char *row, bool complete) {
    if (!encode_change(&layout.tables[position], object, row))
        return check_is_new(position, row);
    const bool is_current = !engine.has_waited || check_is_current(position, row);
    if (complete || check_incomplete(position, object, row))
        return true;
    if (!is_current) /* a `catch` must not hide the conflict */
        call_stop(MRN_CODE_ABORTED);
    return false;
}

static inline JSValue store(int position, JSValueConst object, char *row, bool insert) {
    const struct table *table = &layout.tables[position];
    bool complete;
    if (!encode_row(table, object, row, &complete))
        return JS_EXCEPTION;
    if (insert)
        mrn_moves_write(scans_moves, (uint32_t)position, row, MRN_WRITE_INSERT);
    else if (may_save(position, object, row, complete))
        mrn_moves_write(scans_moves, (uint32_t)position, row, MRN_WRITE_SAVE);
    else
        return JS_EXCEPTION;
    return update_change(table, object, row) && complete ? JS_DupValue(ctx, object)
                                                         : decode_row(table, row);
}

static JSValue write_row(int position, JSValueConst object, bool insert) {
    const struct table *table = &layout.tables[position];
    if (!call_allows(NEED_WRITES, table->name, insert ? "insert" : "save"))
        return JS_EXCEPTION;
    char *row = memset(STACK_STRUCT(table->row), 0, table->row->bytes);
    void *mark = scratch_begin(table->row);
    JSValue stored = store(position, object, row, insert);
    scratch_end(mark);
    engine.write_count += !JS_IsException(stored);
    return stored;
}

static JSValue table_save(NATIVE_PARAMETERS) {
    return write_row(magic, argv[0], false);
}

static JSValue table_insert(NATIVE_PARAMETERS) {
    return write_row(magic, argv[0], true);
}

/* Returns the row as it would be stored, or undefined if its table's check must not run. */
static JSValue native_row_to_check(NATIVE_PARAMETERS) {
    const int position = JS_VALUE_GET_INT(argv[0]);
    const struct table *table = &layout.tables[position];
    if (engine.method == NULL || !mrn_row_check((uint32_t)position, MRN_CHECK_BEGIN))
        return JS_UNDEFINED;

    bool complete;
    char *row = memset(STACK_STRUCT(table->row), 0, table->row->bytes);
    void *mark = scratch_begin(table->row);
    const uint64_t latest_change = engine.latest_change;
    JSValue copy =
        encode_row(table, argv[1], row, &complete) ? decode_row(table, row) : JS_EXCEPTION;
    engine.latest_change = latest_change;
    scratch_end(mark);
    return copy;
}

/* Ends the call with the error that a check has thrown. A `catch` would keep the step's earlier writes. */
static JSValue native_violate(NATIVE_PARAMETERS) {
    JS_Throw(ctx, JS_DupValue(ctx, argv[1]));
    (void)mrn_row_check((uint32_t)JS_VALUE_GET_INT(argv[0]), call_fail());
    __builtin_unreachable();
}

static JSValue table_delete(NATIVE_PARAMETERS) {
    const struct table *table = &layout.tables[magic];
    char *key = STACK_STRUCT(table->row);
    if (!call_allows(NEED_WRITES, table->name, "delete") || !encode_key(table, argv, key))
        return JS_EXCEPTION;
    bool deleted = mrn_moves_write(scans_moves, (uint32_t)magic, key, MRN_WRITE_DELETE) != 0;
    engine.write_count += deleted;
    return JS_NewBool(ctx, deleted);
}

static JSValue table_count(NATIVE_PARAMETERS) {
    if (!call_allows(NEED_CALL, layout.tables[magic].name, "count"))
        return JS_EXCEPTION;
    return JS_NewInt64(ctx, (int64_t)mrn_row_count((uint32_t)magic));
}

static JSValue native_table(NATIVE_PARAMETERS) {
    int position = JS_VALUE_GET_INT(argv[0]), key_count = (int)layout.tables[position].key_count;
    JSValue object = JS_NewObject(ctx);
    engine_define(object, "get", table_get, key_count, position);
    engine_define(object, "getOrDefault", table_get_or_default, key_count, position);
    engine_define(object, "save", table_save, 1, position);
    engine_define(object, "insert", table_insert, 1, position);
    engine_define(object, "delete", table_delete, key_count, position);
    engine_define(object, "count", table_count, 0, position);
    return object;
}

void rows_define(JSValueConst native) {
    engine_define(native, "table", native_table, 1, 0);
    engine_define(native, "rowToCheck", native_row_to_check, 2, 0);
    engine_define(native, "violate", native_violate, 2, 0);
    cleared = JS_NewObjectProto(ctx, JS_NULL);
    JS_SetPropertyStr(ctx, native, "cleared", JS_DupValue(ctx, cleared));
}
