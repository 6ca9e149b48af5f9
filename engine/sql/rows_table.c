/* The virtual table of an application's rows, which are read in place. */
#include <assert.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "sql/lookup.h"
#include "sql/pushdown.h"
#include "sql/row_json.h"

#define PREFETCH_ROWS 16

struct cursor {
    sqlite3_vtab_cursor base;
    const struct sql_table *table;
    const uint8_t *row; /* NULL at the end */
    bool by_index;
    uint64_t position, end; /* of a full scan */
    uint64_t run_left;      /* rows that lie directly behind this one */
    uint32_t stride_bytes;
    struct lookup *lookup; /* NULL, or it counts the rows of this scan */
    struct lookup_rows found;
    struct stored_scan scan;
    struct stored_buffer blob;
    uint64_t buffer[STORED_ROW_WORDS];
};

static int cursor_open(sqlite3_vtab *vtab, sqlite3_vtab_cursor **ret_cursor) {
    struct cursor *cursor = sqlite3_malloc(sizeof *cursor);
    if (cursor == NULL)
        return SQLITE_NOMEM;
    *cursor = (struct cursor){.table = ((struct sql_vtab *)vtab)->table};
    *ret_cursor = &cursor->base;
    return SQLITE_OK;
}

static int cursor_close(sqlite3_vtab_cursor *base) {
    free(((struct cursor *)base)->blob.memory);
    sqlite3_free(base);
    return SQLITE_OK;
}

__attribute__((noinline)) static int next_run(struct cursor *cursor) {
    if (cursor->found.next != cursor->found.end) {
        cursor->row = stored_at(&cursor->table->stored, *cursor->found.next++, cursor->buffer);
        return SQLITE_OK;
    }
    if (cursor->position == cursor->end) {
        cursor->row = cursor->by_index ? stored_scan_next(&cursor->scan, cursor->buffer) : NULL;
        if (cursor->lookup != NULL)
            cursor->lookup->scanned_rows += cursor->row != NULL;
        return SQLITE_OK;
    }
    const struct stored_run run =
        stored_run_at(&cursor->table->stored, cursor->position, cursor->buffer);
    assert(run.count > 0 && run.count <= cursor->end - cursor->position); /* each row once */
    cursor->row = run.first;
    cursor->run_left = run.count - 1;
    cursor->stride_bytes = run.stride_bytes;
    cursor->position += run.count;
    if (cursor->lookup != NULL)
        cursor->lookup->scanned_rows += run.count;
    return SQLITE_OK;
}

static int cursor_next(sqlite3_vtab_cursor *base) {
    struct cursor *cursor = (struct cursor *)base;
    if (cursor->run_left == 0)
        return next_run(cursor);
    cursor->run_left--;
    cursor->row += cursor->stride_bytes;
    __builtin_prefetch(cursor->row + PREFETCH_ROWS * (size_t)cursor->stride_bytes);
    return SQLITE_OK;
}

static int cursor_is_at_end(sqlite3_vtab_cursor *base) {
    return ((struct cursor *)base)->row == NULL;
}

/* ---- starting a scan ---- */

/* False: the values don't determine a key, so all rows must be read. */
static bool start_by_key(struct cursor *cursor, uint32_t count, sqlite3_value **values) {
    const struct sql_table *table = cursor->table;
    uint64_t key[STORED_ROW_WORDS];
    memset(key, 0, table->stored.key_bytes);
    for (uint32_t i = 0; i < count; i++) {
        const enum pushdown_result result = pushdown_bound(pushdown_key_column(table, i), values[i],
                                                           PUSHDOWN_EQUAL, (uint8_t *)key);
        if (result != PUSHDOWN_BOUND)
            return result == PUSHDOWN_EMPTY;
    }
    cursor->row = stored_find(&table->stored, key, cursor->buffer);
    return true;
}

static void start_by_index(struct cursor *cursor, union pushdown_plan plan,
                           sqlite3_value **values) {
    const struct sql_table *table = cursor->table;
    const struct schema_part *parts = table->stored.stored->indexes[plan.index].parts;
    uint64_t low[STORED_ROW_WORDS], high[STORED_ROW_WORDS];
    enum pushdown_result equal = PUSHDOWN_BOUND;
    enum pushdown_result from = PUSHDOWN_UNBOUNDED, to = PUSHDOWN_UNBOUNDED;
    uint32_t fixed = 0;
    memset(low, 0, table->stored.row_bytes);
    while (fixed < plan.equal_count && equal == PUSHDOWN_BOUND) {
        equal = pushdown_bound(sql_table_column(table, parts[fixed].field), *values++,
                               PUSHDOWN_EQUAL, (uint8_t *)low);
        fixed += equal == PUSHDOWN_BOUND;
    }
    memcpy(high, low, table->stored.row_bytes);
    if (equal == PUSHDOWN_BOUND && plan.has_low)
        from = pushdown_bound(sql_table_column(table, parts[fixed].field), *values++, PUSHDOWN_LOW,
                              (uint8_t *)low);
    if (equal == PUSHDOWN_BOUND && plan.has_high)
        to = pushdown_bound(sql_table_column(table, parts[fixed].field), *values, PUSHDOWN_HIGH,
                            (uint8_t *)high);
    if (equal == PUSHDOWN_EMPTY || from == PUSHDOWN_EMPTY || to == PUSHDOWN_EMPTY)
        return;
    stored_scan_begin(&cursor->scan, &table->stored, plan.index,
                      (struct stored_bound){low, fixed + (from == PUSHDOWN_BOUND)},
                      (struct stored_bound){high, fixed + (to == PUSHDOWN_BOUND)}, plan.descending);
    cursor->by_index = true;
}

static int cursor_filter(sqlite3_vtab_cursor *base, int number, const char *description, int count,
                         sqlite3_value **values) {
    struct cursor *cursor = (struct cursor *)base;
    const union pushdown_plan plan = {.number = number};
    (void)description;
    assert(count >= plan.equal_count + plan.has_low + plan.has_high); /* as the plan requested */
    cursor->row = NULL;
    cursor->by_index = false;
    cursor->found = (struct lookup_rows){0};
    cursor->position = cursor->end = cursor->run_left = 0;
    if (plan.by_key && start_by_key(cursor, plan.equal_count, values))
        return SQLITE_OK;
    cursor->lookup =
        plan.lookup > 0 ? &((struct sql_vtab *)base->pVtab)->lookups[plan.lookup - 1] : NULL;
    if (cursor->lookup != NULL &&
        lookup_find(cursor->lookup, cursor->table, values, &cursor->found))
        return cursor_next(base);
    if (plan.by_index)
        start_by_index(cursor, plan, values);
    else
        cursor->end = stored_row_count(&cursor->table->stored);
    return cursor_next(base);
}

/* ---- values ---- */

static inline int64_t load_integer(const struct schema_field *field, const uint8_t *row) {
    int64_t wide;
    uint32_t narrow;
    if (field->value_bytes == sizeof wide) {
        memcpy(&wide, row + field->offset, sizeof wide);
        return wide;
    }
    if (field->kind == SCHEMA_BOOL)
        return row[field->offset] != 0;
    memcpy(&narrow, row + field->offset, sizeof narrow);
    return field->kind == SCHEMA_UINT32 ? (int64_t)narrow : (int64_t)(int32_t)narrow;
}

static void result_real(sqlite3_context *context, double value) {
    if (isnan(value)) /* SQLite would turn it into NULL */
        sqlite3_result_text(context, "NaN", -1, SQLITE_STATIC);
    else
        sqlite3_result_double(context, value);
}

static void result_bytes(sqlite3_context *context, struct cursor *cursor,
                         const struct sql_column *column) {
    size_t length_bytes;
    const uint8_t *bytes =
        sql_column_bytes(cursor->table, column, cursor->row, &cursor->blob, &length_bytes);
    if (bytes == NULL)
        sqlite3_result_error_nomem(context);
    else if (column->type == SQL_STRING)
        sqlite3_result_text(context, (const char *)bytes, (int)length_bytes, SQLITE_TRANSIENT);
    else
        sqlite3_result_blob(context, bytes, (int)length_bytes, SQLITE_TRANSIENT);
}

static void result_enum(sqlite3_context *context, const struct sql_column *column,
                        const uint8_t *row) {
    const int64_t number = load_integer(&column->value, row);
    const ProtobufCEnumValue *named =
        number == (int32_t)number ? protobuf_c_enum_descriptor_get_value(column->names, (int)number)
                                  : NULL;
    char digits[SQL_UINT64_DIGITS + 1];
    if (named != NULL) {
        sqlite3_result_text(context, named->name, -1, SQLITE_STATIC);
        return;
    }
    snprintf(digits, sizeof digits, "%" PRId64, number);
    sqlite3_result_text(context, digits, -1, SQLITE_TRANSIENT);
}

static void result_time(sqlite3_context *context, const struct sql_column *column,
                        const uint8_t *row) {
    struct known_time time = {.seconds = load_integer(&column->value, row)};
    memcpy(&time.nanos, row + column->nanos_offset, sizeof time.nanos);
    if (column->is_only_output)
        sql_result_exact_duration(context, time);
    else
        sql_result_time(context, column->type, time);
}

static void result_json(sqlite3_context *context, const struct cursor *cursor,
                        const struct sql_column *column) {
    char *text = row_json_field(cursor->table->printer, cursor->row, column->field);
    if (text != NULL) /* the copy counts against the memory limit */
        sqlite3_result_text(context, text, -1, SQLITE_TRANSIENT);
    else
        sqlite3_result_error(context, "cannot convert a stored value to JSON", -1);
    free(text);
}

__attribute__((noinline)) static void result_any(sqlite3_context *context, struct cursor *cursor,
                                                 const struct sql_column *column) {
    const uint8_t *row = cursor->row;
    if (column->nullable && row[column->field->has_offset] == 0)
        return;
    switch (column->type) {
    case SQL_BOOL:
    case SQL_INT32:
    case SQL_UINT32:
    case SQL_INT64: sqlite3_result_int64(context, load_integer(&column->value, row)); break;
    case SQL_UINT64: sql_result_uint64(context, (uint64_t)load_integer(&column->value, row)); break;
    case SQL_FLOAT:
    case SQL_DOUBLE: result_real(context, sql_column_real(column, row)); break;
    case SQL_STRING:
    case SQL_BYTES: result_bytes(context, cursor, column); break;
    case SQL_ENUM: result_enum(context, column, row); break;
    case SQL_TIMESTAMP:
    case SQL_DURATION: result_time(context, column, row); break;
    case SQL_JSON: result_json(context, cursor, column); break;
    case SQL_EXPRESSION: break;
    }
}

/* Plain 64-bit integers, which most sums and joins read, have a short path. */
static int cursor_column(sqlite3_vtab_cursor *base, sqlite3_context *context, int position) {
    struct cursor *cursor = (struct cursor *)base;
    const struct sql_column *column = &cursor->table->columns[position];
    int64_t value = -1;
    if ((column->type == SQL_UINT64 || column->type == SQL_INT64) && !column->nullable)
        memcpy(&value, cursor->row + column->value.offset, sizeof value);
    if (value >= 0)
        sqlite3_result_int64(context, value);
    else
        result_any(context, cursor, column);
    return SQLITE_OK;
}

const sqlite3_module sql_rows_module = {.xConnect = sql_vtab_connect,
                                        .xBestIndex = pushdown_best_index,
                                        .xDisconnect = sql_vtab_disconnect,
                                        .xOpen = cursor_open,
                                        .xClose = cursor_close,
                                        .xFilter = cursor_filter,
                                        .xNext = cursor_next,
                                        .xEof = cursor_is_at_end,
                                        .xColumn = cursor_column};
