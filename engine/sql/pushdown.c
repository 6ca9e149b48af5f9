#include "sql/pushdown.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "schema/slots.h"
#include "sql/lookup.h"

/* Estimates, in units of one row of a full scan. */
#define INDEX_ROW_COST 3.0
#define SORT_ROW_COST 6.0
#define EQUAL_SELECTIVITY 0.02
#define BOUND_SELECTIVITY 0.25
#define LOOKUP_COST_SHARE 0.25 /* of the scan that it replaces: more than a real index */
#define ROWS_ASSUMED_MIN 100.0

/* Below this, a real number compares with all uint64 values as it would with their integers. */
#define UINT64_REAL_MAX 9e18
/* Below this, different durations are different real numbers. */
#define DURATION_DISTINCT_MAX_S 0x1p23

/* ---- bounds ---- */

/* For a value that no row can equal, and that is of no use as a bound. */
static enum pushdown_result incomparable(enum pushdown_side side) {
    return side == PUSHDOWN_EQUAL ? PUSHDOWN_EMPTY : PUSHDOWN_UNBOUNDED;
}

static enum pushdown_result put_integer(const struct schema_field *field, __int128 value,
                                        enum pushdown_side side, uint8_t *row) {
    const bool is_signed =
        field->kind == SCHEMA_INT32 || field->kind == SCHEMA_INT64 || field->kind == SCHEMA_ENUM;
    const uint32_t bits = field->kind == SCHEMA_BOOL ? 1 : 8 * field->value_bytes - is_signed;
    const __int128 max = ((__int128)1 << bits) - 1, min = is_signed ? -max - 1 : 0;
    if (value < min)
        return side == PUSHDOWN_LOW ? PUSHDOWN_UNBOUNDED : PUSHDOWN_EMPTY;
    if (value > max)
        return side == PUSHDOWN_HIGH ? PUSHDOWN_UNBOUNDED : PUSHDOWN_EMPTY;
    const uint64_t stored = (uint64_t)value;
    memcpy(row + field->offset, &stored, field->value_bytes);
    return PUSHDOWN_BOUND;
}

static enum pushdown_result put_real(const struct schema_field *field, double value,
                                     enum pushdown_side side, uint8_t *row) {
    /* The conversion to the field's type may have rounded inwards. */
    const float outwards = side == PUSHDOWN_LOW ? -INFINITY : INFINITY;
    if (field->kind == SCHEMA_FLOAT) {
        const float bound =
            side == PUSHDOWN_EQUAL ? (float)value : nextafterf((float)value, outwards);
        memcpy(row + field->offset, &bound, sizeof bound);
    } else {
        const double bound = side == PUSHDOWN_EQUAL ? value : nextafter(value, (double)outwards);
        memcpy(row + field->offset, &bound, sizeof bound);
    }
    return PUSHDOWN_BOUND;
}

static enum pushdown_result bound_number(const struct schema_field *field, sqlite3_value *value,
                                         enum pushdown_side side, uint8_t *row) {
    const int type = sqlite3_value_type(value);
    const bool is_real = field->kind == SCHEMA_FLOAT || field->kind == SCHEMA_DOUBLE;
    if (type != SQLITE_INTEGER && type != SQLITE_FLOAT)
        return is_real ? PUSHDOWN_UNBOUNDED : incomparable(side); /* NaN is text */
    if (is_real)
        return put_real(field, sqlite3_value_double(value), side, row);
    if (type == SQLITE_INTEGER)
        return put_integer(field, sqlite3_value_int64(value), side, row);
    double real = fmax(fmin(sqlite3_value_double(value), 1e30), -1e30);
    if (field->kind == SCHEMA_UINT64 && real >= UINT64_REAL_MAX) {
        if (side != PUSHDOWN_LOW)
            return PUSHDOWN_UNBOUNDED;
        real = UINT64_REAL_MAX;
    }
    return put_integer(field, (__int128)floor(real), side, row);
}

/* The column's numeric affinity turns '17' into 17. */
static enum pushdown_result bound_numeric_text(const struct schema_field *field,
                                               sqlite3_value *value, enum pushdown_side side,
                                               uint8_t *row) {
    sqlite3_value *copy = sqlite3_value_dup(value);
    if (copy == NULL)
        return PUSHDOWN_UNBOUNDED;
    (void)sqlite3_value_numeric_type(copy);
    const enum pushdown_result result = bound_number(field, copy, side, row);
    sqlite3_value_free(copy);
    return result;
}

/* A value that is longer than the field is bounded by its prefix, from both sides. */
static enum pushdown_result put_bytes(const struct schema_field *field, const void *bytes,
                                      size_t length_bytes, enum pushdown_side side, uint8_t *row) {
    if (schema_is_slot(field)) { /* the index cuts the value itself */
        schema_slot_write(field, row + field->offset,
                          (struct schema_slot){.length_bytes = (uint32_t)length_bytes,
                                               .flags = SCHEMA_SLOT_PENDING,
                                               .reference = (uintptr_t)bytes});
        return PUSHDOWN_BOUND;
    }
    const uint32_t used =
        length_bytes < field->max_bytes ? (uint32_t)length_bytes : field->max_bytes;
    if (side == PUSHDOWN_EQUAL && used < length_bytes)
        return PUSHDOWN_EMPTY;
    if (used > 0)
        memcpy(row + field->offset, bytes, used);
    if (field->length_offset != SCHEMA_NOWHERE)
        memcpy(row + field->length_offset, &used, sizeof used);
    return PUSHDOWN_BOUND;
}

static enum pushdown_result put_enum(const struct sql_column *column, const char *text,
                                     uint8_t *row) {
    const ProtobufCEnumDescriptor *names = column->names;
    for (unsigned i = 0; i < names->n_values; i++)
        if (strcmp(names->values[i].name, text) == 0)
            return put_integer(&column->value, names->values[i].value, PUSHDOWN_EQUAL, row);
    char *end;
    const long long number = strtoll(text, &end, 10);
    return *end == '\0' ? put_integer(&column->value, number, PUSHDOWN_EQUAL, row) : PUSHDOWN_EMPTY;
}

static enum pushdown_result put_time(const struct sql_column *column, struct known_time time,
                                     uint8_t *row) {
    memcpy(row + column->value.offset, &time.seconds, sizeof time.seconds);
    memcpy(row + column->nanos_offset, &time.nanos, sizeof time.nanos);
    return PUSHDOWN_BOUND;
}

/* Several long durations can have the same seconds as a real number, so bounds move outwards. */
static enum pushdown_result bound_duration(const struct sql_column *column, double seconds,
                                           enum pushdown_side side, uint8_t *row) {
    struct known_time time;
    if (side != PUSHDOWN_EQUAL)
        seconds = nextafter(seconds, side == PUSHDOWN_LOW ? -HUGE_VAL : HUGE_VAL);
    else if (fabs(seconds) >= DURATION_DISTINCT_MAX_S)
        return PUSHDOWN_UNBOUNDED;
    return sql_duration_of_seconds(seconds, &time) ? put_time(column, time, row)
                                                   : PUSHDOWN_UNBOUNDED;
}

static enum pushdown_result bound_text(const struct sql_column *column, sqlite3_value *value,
                                       enum pushdown_side side, uint8_t *row) {
    const struct schema_field *field = &column->value;
    const char *text = (const char *)sqlite3_value_text(value);
    const size_t length_bytes = (size_t)sqlite3_value_bytes(value);
    struct known_time time;
    uint64_t large;
    if (text == NULL)
        return PUSHDOWN_UNBOUNDED;
    if (column->type == SQL_STRING)
        return put_bytes(field, text, schema_is_slot(field) ? length_bytes : strlen(text), side,
                         row);
    if (column->type == SQL_ENUM)
        return side == PUSHDOWN_EQUAL ? put_enum(column, text, row) : PUSHDOWN_UNBOUNDED;
    if (column->type == SQL_UINT64)
        return sql_uint64_is_large(text, length_bytes, &large)
                   ? put_integer(field, large, side, row)
                   : incomparable(side);
    if (column->type < SQL_STRING)
        return bound_numeric_text(field, value, side, row);
    if (column->type != SQL_TIMESTAMP || !sql_time_read(column->type, text, length_bytes, &time))
        return PUSHDOWN_UNBOUNDED;
    return put_time(column, time, row);
}

enum pushdown_result pushdown_bound(const struct sql_column *column, sqlite3_value *value,
                                    enum pushdown_side side, uint8_t *row) {
    const int type = sqlite3_value_type(value);
    if (type == SQLITE_NULL)
        return PUSHDOWN_EMPTY;
    if (column->nullable)
        row[column->field->has_offset] = 1;
    if ((type == SQLITE_BLOB) != (column->type == SQL_BYTES))
        return incomparable(side);
    if (type == SQLITE_BLOB) {
        const void *bytes = sqlite3_value_blob(value);
        return put_bytes(&column->value, bytes, (size_t)sqlite3_value_bytes(value), side, row);
    }
    if (type == SQLITE_TEXT)
        return bound_text(column, value, side, row);
    if (column->type == SQL_DURATION)
        return bound_duration(column, sqlite3_value_double(value), side, row);
    return column->type < SQL_STRING ? bound_number(&column->value, value, side, row)
                                     : PUSHDOWN_UNBOUNDED;
}

enum pushdown_result pushdown_uint64(sqlite3_value *value, enum pushdown_side side,
                                     uint64_t *ret_bound) {
    static const struct sql_column COLUMN = {
        .type = SQL_UINT64, .value = {.kind = SCHEMA_UINT64, .value_bytes = sizeof(uint64_t)}};
    return pushdown_bound(&COLUMN, value, side, (uint8_t *)ret_bound);
}

/* ---- plans ---- */

static bool is_operator_of(unsigned char op, enum pushdown_side side) {
    if (side == PUSHDOWN_LOW)
        return op == SQLITE_INDEX_CONSTRAINT_GT || op == SQLITE_INDEX_CONSTRAINT_GE;
    if (side == PUSHDOWN_HIGH)
        return op == SQLITE_INDEX_CONSTRAINT_LT || op == SQLITE_INDEX_CONSTRAINT_LE;
    return op == SQLITE_INDEX_CONSTRAINT_EQ;
}

/* A number can equal several texts, such as '1' and '01', so it fixes no position in an index. */
static bool compares_text_with_number(sqlite3_index_info *info, int constraint,
                                      const struct sql_column *column) {
    sqlite3_value *value;
    if (column->type != SQL_STRING || sqlite3_vtab_rhs_value(info, constraint, &value) != SQLITE_OK)
        return false;
    return sqlite3_value_type(value) == SQLITE_INTEGER || sqlite3_value_type(value) == SQLITE_FLOAT;
}

static bool has_own_collation(sqlite3_index_info *info, int constraint,
                              const struct sql_column *column) {
    return sqlite3_stricmp(sqlite3_vtab_collation(info, constraint),
                           sql_types[column->type].collation) == 0;
}

int pushdown_constraint(sqlite3_index_info *info, const struct sql_table *table,
                        const struct sql_column *column, enum pushdown_side side) {
    for (int i = 0; i < info->nConstraint; i++) {
        const struct sqlite3_index_constraint *constraint = &info->aConstraint[i];
        if (constraint->usable && constraint->iColumn == column - table->columns &&
            is_operator_of(constraint->op, side) && !compares_text_with_number(info, i, column) &&
            has_own_collation(info, i, column))
            return i;
    }
    return -1;
}

const struct sql_column *pushdown_key_column(const struct sql_table *table, uint32_t position) {
    for (uint32_t i = 0; i < table->column_count; i++)
        if (table->columns[i].key_position == position + 1)
            return &table->columns[i];
    return NULL;
}

struct candidate {
    union pushdown_plan plan;
    bool sorts;
    double rows, cost;
};

/* The column of a part of the index, or NULL if the index cannot be used from that part on. */
static const struct sql_column *part_column(const struct sql_table *table,
                                            const struct schema_index *index, uint32_t part) {
    if (part >= index->part_count)
        return NULL;
    const struct sql_column *column = sql_table_column(table, index->parts[part].field);
    return column->type != SQL_JSON && column->nullable == index->parts[part].optional ? column
                                                                                       : NULL;
}

/* Whether a scan of the index, in some direction, returns the rows in the order that is asked for. */
static bool provides_order(const struct sql_table *table, const struct schema_index *index,
                           const sqlite3_index_info *info, union pushdown_plan *plan) {
    uint32_t part = plan->equal_count;
    for (uint32_t k = 0; k < part; k++) { /* a long duration fixes no position either */
        const enum sql_type type = part_column(table, index, k)->type;
        if ((type == SQL_STRING && table->catalog->equates_text_and_number) || type == SQL_DURATION)
            return false;
    }
    for (int i = 0; i < info->nOrderBy && part < index->part_count; i++) {
        const struct sqlite3_index_orderby *term = &info->aOrderBy[i];
        bool is_fixed = false;
        for (uint32_t k = 0; k < plan->equal_count; k++)
            is_fixed |= part_column(table, index, k) - table->columns == term->iColumn;
        if (is_fixed)
            continue;
        const struct sql_column *column = part_column(table, index, part);
        if (column == NULL || column->type == SQL_ENUM ||
            schema_is_slot(column->field) || /* values that were cut are out of order */
            column - table->columns != term->iColumn ||
            (part > plan->equal_count && plan->descending != (term->desc != 0)))
            return false;
        plan->descending = term->desc != 0;
        part++;
    }
    return true;
}

static struct candidate index_candidate(const struct sql_table *table, uint32_t number,
                                        sqlite3_index_info *info, double table_rows) {
    const struct schema_index *index = &table->stored.stored->indexes[number];
    struct candidate best = {.plan.number = 0, .rows = table_rows};
    const struct sql_column *column;
    best.plan.by_index = 1;
    best.plan.index = number & 0x1f;
    while ((column = part_column(table, index, best.plan.equal_count)) != NULL &&
           pushdown_constraint(info, table, column, PUSHDOWN_EQUAL) >= 0) {
        best.plan.equal_count++;
        best.rows *= EQUAL_SELECTIVITY;
    }
    if (column != NULL && column->type != SQL_ENUM) {
        best.plan.has_low = pushdown_constraint(info, table, column, PUSHDOWN_LOW) >= 0;
        best.plan.has_high = pushdown_constraint(info, table, column, PUSHDOWN_HIGH) >= 0;
        best.rows *= pow(BOUND_SELECTIVITY, best.plan.has_low + best.plan.has_high);
    }
    if (index->unique && best.plan.equal_count >= index->named_count)
        best.rows = 1;
    best.sorts = info->nOrderBy > 0 && provides_order(table, index, info, &best.plan);
    best.cost = (best.rows + 1) * INDEX_ROW_COST;
    return best;
}

static bool has_whole_key(const struct sql_table *table, sqlite3_index_info *info,
                          union pushdown_plan *plan) {
    for (const struct sql_column *column;
         (column = pushdown_key_column(table, plan->equal_count)) != NULL; plan->equal_count++)
        if (pushdown_constraint(info, table, column, PUSHDOWN_EQUAL) < 0)
            return false;
    plan->by_key = 1;
    return true;
}

static double cost_with_sort(const struct candidate *candidate, const sqlite3_index_info *info) {
    const bool needs_sort = info->nOrderBy > 0 && !candidate->sorts;
    return candidate->cost + (needs_sort ? candidate->rows * SORT_ROW_COST : 0);
}

static struct candidate choose(const struct sql_table *table, sqlite3_index_info *info) {
    const struct schema_table *schema = table->stored.stored;
    const double rows = fmax((double)stored_row_count(&table->stored), ROWS_ASSUMED_MIN);
    struct candidate best = {.plan.number = 0, .rows = 1, .cost = INDEX_ROW_COST};
    if (has_whole_key(table, info, &best.plan))
        return best;
    best = (struct candidate){.plan.number = 0, .rows = rows, .cost = rows};
    for (uint32_t i = 0; schema != NULL && i < schema->index_count; i++) {
        const struct candidate other = index_candidate(table, i, info, rows);
        if (cost_with_sort(&other, info) < cost_with_sort(&best, info))
            best = other;
    }
    return best;
}

/* Asks SQLite for the values that the plan needs, and describes it for `explain query plan`. */
static char *request_arguments(const struct sql_table *table, union pushdown_plan plan,
                               sqlite3_index_info *info) {
    static const char *const OPERATORS[] = {"=", ">", "<"};
    const struct schema_index *index =
        plan.by_index ? &table->stored.stored->indexes[plan.index] : NULL;
    sqlite3_str *text = sqlite3_str_new(NULL);
    if (index != NULL)
        sqlite3_str_appendf(text, "index %s", index->name);
    else
        sqlite3_str_appendall(text, plan.by_key ? "key" : "all rows");
    const uint32_t equal_count = plan.equal_count;
    for (uint32_t i = 0; i < equal_count + plan.has_low + plan.has_high; i++) {
        const enum pushdown_side side = i < equal_count                    ? PUSHDOWN_EQUAL
                                        : i == equal_count && plan.has_low ? PUSHDOWN_LOW
                                                                           : PUSHDOWN_HIGH;
        const struct sql_column *column =
            index != NULL ? part_column(table, index, i < equal_count ? i : equal_count)
                          : pushdown_key_column(table, i);
        info->aConstraintUsage[pushdown_constraint(info, table, column, side)].argvIndex =
            (int)i + 1;
        sqlite3_str_appendf(text, " %s%s?", column->name, OPERATORS[side]);
    }
    return sqlite3_str_finish(text);
}

/* Gives the plan a lookup if it leaves an equality with another table to SQLite, or if that table may have
 * a number for a text column, which gives no bound. A lookup returns its rows in no order. */
static void add_lookup(struct sql_vtab *vtab, sqlite3_index_info *info, struct candidate *best) {
    int constraints[LOOKUP_COLUMNS_MAX];
    int argument_count = best->plan.equal_count + best->plan.has_low + best->plan.has_high;
    struct lookup_key key = {0};
    bool narrows = false, has_text = false;
    for (int i = 0; i < info->nConstraint && key.count < LOOKUP_COLUMNS_MAX; i++) {
        const struct sqlite3_index_constraint *constraint = &info->aConstraint[i];
        const bool matches_null = constraint->op == SQLITE_INDEX_CONSTRAINT_IS;
        const int argument = info->aConstraintUsage[i].argvIndex;
        sqlite3_value *constant;
        if (!constraint->usable ||
            (constraint->op != SQLITE_INDEX_CONSTRAINT_EQ && !matches_null) ||
            (argument == 0 && (best->plan.by_key || sqlite3_vtab_in(info, i, -1))))
            continue;
        const struct sql_column *column = &vtab->table->columns[constraint->iColumn];
        if (column->type == SQL_JSON || !has_own_collation(info, i, column))
            continue;
        if (sqlite3_vtab_rhs_value(info, i, &constant) != SQLITE_OK) {
            narrows |= argument == 0;
            has_text |= column->type == SQL_STRING;
        }
        key.parts[key.count].column = constraint->iColumn;
        key.parts[key.count].argument = argument > 0 ? argument - 1 : argument_count++;
        key.parts[key.count].matches_null = matches_null;
        constraints[key.count++] = i;
    }
    if (best->sorts || (!narrows && !has_text))
        return;
    best->plan.lookup = lookup_add(vtab, &key) & LOOKUPS_MAX;
    for (uint32_t p = 0; p < key.count; p++)
        info->aConstraintUsage[constraints[p]].argvIndex = key.parts[p].argument + 1;
    if (narrows) {
        best->rows *= EQUAL_SELECTIVITY;
        best->cost *= LOOKUP_COST_SHARE;
        info->idxStr = sqlite3_mprintf("%z, or a temporary index", info->idxStr);
    }
}

int pushdown_best_index(sqlite3_vtab *vtab, sqlite3_index_info *info) {
    const struct sql_table *table = ((struct sql_vtab *)vtab)->table;
    struct candidate best = choose(table, info);
    info->idxStr = request_arguments(table, best.plan, info);
    add_lookup((struct sql_vtab *)vtab, info, &best);
    info->idxNum = best.plan.number;
    info->needToFreeIdxStr = 1;
    info->orderByConsumed = best.sorts;
    info->estimatedRows = (int64_t)ceil(best.rows);
    info->estimatedCost = best.cost;
    return SQLITE_OK;
}
