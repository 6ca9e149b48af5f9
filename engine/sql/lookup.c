#include "sql/lookup.h"

#include <assert.h>
#include <ctype.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "sql/pushdown.h"

#define SCANS_BEFORE_INDEX 2
#define EXACT_INTEGER_MAX 0x1p53

unsigned lookup_add(struct sql_vtab *vtab, const struct lookup_key *key) {
    for (unsigned i = 0; i < vtab->lookup_count; i++)
        if (memcmp(&vtab->lookups[i].key, key, sizeof *key) == 0)
            return i + 1;
    if (vtab->lookup_count == LOOKUPS_MAX)
        return 0;
    struct lookup *more = sqlite3_realloc64(vtab->lookups, (vtab->lookup_count + 1) * sizeof *more);
    if (more == NULL)
        return 0;
    more[vtab->lookup_count] = (struct lookup){.key = *key};
    vtab->lookups = more;
    return ++vtab->lookup_count;
}

void lookups_free(struct sql_vtab *vtab) {
    for (unsigned i = 0; i < vtab->lookup_count; i++)
        sqlite3_free(vtab->lookups[i].starts);
    sqlite3_free(vtab->lookups);
}

/* ---- hashes: values that SQLite can find equal have the same ---- */

static void add_bytes(uint64_t *hash, const void *bytes, size_t length_bytes) {
    *hash = wire_hash_packet(*hash, length_bytes > 0 ? bytes : "", length_bytes);
}

static void add_real(uint64_t *hash, double value) {
    if (value == 0)
        value = 0; /* not -0.0 */
    add_bytes(hash, &value, sizeof value);
}

static bool is_exact_integer(double value) {
    return fabs(value) < EXACT_INTEGER_MAX && value == floor(value);
}

/* Both '1' and '01' equal the 1 of an integer column. False: no memory. */
static bool add_text(uint64_t *hash, const char *text, size_t length_bytes) {
    char *copy = strndup(text, length_bytes), *end;
    if (copy == NULL)
        return false;
    const double number = strtod(copy, &end);
    while (isspace((unsigned char)*end))
        end++;
    if (*end == '\0' && is_exact_integer(number))
        add_real(hash, number);
    else
        add_bytes(hash, text, length_bytes);
    free(copy);
    return true;
}

/* For any column but a string or bytes. */
static void add_fixed(uint64_t *hash, const struct sql_column *column, const uint8_t *row) {
    if (column->type == SQL_FLOAT || column->type == SQL_DOUBLE)
        add_real(hash, sql_column_real(column, row));
    else
        add_bytes(hash, row + column->value.offset, column->value.value_bytes);
    if (column->type == SQL_TIMESTAMP || column->type == SQL_DURATION)
        add_bytes(hash, row + column->nanos_offset, sizeof(int32_t));
}

/* False: no memory. */
static bool add_stored(uint64_t *hash, const struct sql_table *table,
                       const struct sql_column *column, const uint8_t *row,
                       struct stored_buffer *blob) {
    size_t length_bytes;
    if (column->nullable && row[column->field->has_offset] == 0)
        return true;
    if (column->type != SQL_STRING && column->type != SQL_BYTES) {
        add_fixed(hash, column, row);
        return true;
    }
    const void *bytes = sql_column_bytes(table, column, row, blob, &length_bytes);
    if (bytes != NULL && column->type == SQL_STRING)
        return add_text(hash, bytes, length_bytes);
    if (bytes != NULL)
        add_bytes(hash, bytes, length_bytes);
    return bytes != NULL;
}

static enum pushdown_result add_argument(uint64_t *hash, const struct sql_column *column,
                                         sqlite3_value *value) {
    const int type = sqlite3_value_type(value);
    if (column->type == SQL_STRING && type == SQLITE_TEXT) {
        const char *text = (const char *)sqlite3_value_text(value);
        return text != NULL && add_text(hash, text, (size_t)sqlite3_value_bytes(value))
                   ? PUSHDOWN_BOUND
                   : PUSHDOWN_UNBOUNDED;
    }
    if (column->type == SQL_STRING && type == SQLITE_INTEGER &&
        is_exact_integer(sqlite3_value_double(value))) {
        add_real(hash, sqlite3_value_double(value));
        return PUSHDOWN_BOUND;
    }
    if (column->type == SQL_BYTES && type == SQLITE_BLOB) {
        const void *bytes = sqlite3_value_blob(value);
        add_bytes(hash, bytes, (size_t)sqlite3_value_bytes(value));
        return PUSHDOWN_BOUND;
    }
    uint64_t row[STORED_ROW_WORDS];
    const enum pushdown_result result =
        pushdown_bound(column, value, PUSHDOWN_EQUAL, (uint8_t *)row);
    if (result == PUSHDOWN_BOUND)
        add_fixed(hash, column, (const uint8_t *)row);
    return result;
}

static uint32_t bucket_of(uint64_t hash, uint64_t count) {
    return (uint32_t)((hash * UINT64_C(0x9e3779b97f4a7c15) >> 32) * count >> 32);
}

/* ---- the index ---- */

/* False: no memory. */
static bool hash_rows(const struct lookup_key *key, const struct sql_table *table, uint64_t count,
                      uint32_t *ret_buckets) {
    uint64_t buffer[STORED_ROW_WORDS];
    struct stored_buffer blob = {0};
    bool good = true;
    for (uint64_t i = 0; good && i < count; i++) {
        const uint8_t *row = stored_at(&table->stored, i, buffer);
        uint64_t hash = 0;
        for (uint32_t p = 0; good && p < key->count; p++)
            good = add_stored(&hash, table, &table->columns[key->parts[p].column], row, &blob);
        ret_buckets[i] = bucket_of(hash, count);
    }
    free(blob.memory);
    return good;
}

/* A counting sort by bucket. SQLite's largest allocation keeps positions below 2^32. */
static void build(struct lookup *lookup, const struct sql_table *table, uint64_t count) {
    uint32_t *starts = sqlite3_malloc64((2 * count + 1) * sizeof *starts);
    uint32_t *buckets = sqlite3_malloc64(count * sizeof *buckets);
    if (starts != NULL && buckets != NULL && hash_rows(&lookup->key, table, count, buckets)) {
        lookup->starts = memset(starts, 0, (count + 1) * sizeof *starts);
        lookup->positions = starts + count + 1;
        for (uint64_t i = 0; i < count; i++)
            starts[buckets[i]]++;
        for (uint64_t b = 0; b < count; b++)
            starts[b + 1] += starts[b];
        for (uint64_t i = count; i-- > 0;)
            lookup->positions[--starts[buckets[i]]] = (uint32_t)i;
        assert(starts[0] == 0 && starts[count] == count); /* the buckets cover every row */
    } else {
        sqlite3_free(starts);
    }
    sqlite3_free(buckets);
}

bool lookup_find(struct lookup *lookup, const struct sql_table *table, sqlite3_value **arguments,
                 struct lookup_rows *ret_rows) {
    const uint64_t count = stored_row_count(&table->stored);
    *ret_rows = (struct lookup_rows){0};
    if (lookup->starts == NULL && lookup->scanned_rows > SCANS_BEFORE_INDEX * count)
        build(lookup, table, count);
    enum pushdown_result result = lookup->starts != NULL ? PUSHDOWN_BOUND : PUSHDOWN_UNBOUNDED;
    uint64_t hash = 0;
    for (uint32_t p = 0; result == PUSHDOWN_BOUND && p < lookup->key.count; p++) {
        sqlite3_value *value = arguments[lookup->key.parts[p].argument];
        if (!lookup->key.parts[p].matches_null || sqlite3_value_type(value) != SQLITE_NULL)
            result = add_argument(&hash, &table->columns[lookup->key.parts[p].column], value);
    }
    if (result == PUSHDOWN_EMPTY)
        return true;
    if (result == PUSHDOWN_BOUND) {
        const uint32_t *start = &lookup->starts[bucket_of(hash, count)];
        /* A range of a real index may have fewer rows than a common value. */
        if ((start[1] - start[0]) * lookup->scan_count <= lookup->scanned_rows) {
            *ret_rows =
                (struct lookup_rows){lookup->positions + start[0], lookup->positions + start[1]};
            return true;
        }
    }
    lookup->scan_count++;
    return false;
}
