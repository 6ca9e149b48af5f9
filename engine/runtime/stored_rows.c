#include "runtime/stored_rows.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/internal.h"
#include "runtime/tables/row_values.h"

#define BUFFER_FIRST_BYTES 16384

static_assert(STORED_TABLES_MAX == REGION_TABLES_MAX && STORED_ROW_WORDS == ROW_WORDS &&
                  STORED_INDEX_KEY_WORDS == BTREE_KEY_WORDS_MAX,
              "the public limits are those of the runtime");

/* ---- the catalog ---- */

static struct stored_table with_schema(const struct runtime *runtime, const char *application,
                                       const struct schema *stored,
                                       const struct row_application *owner,
                                       const struct row_table *rows) {
    return (struct stored_table){.runtime = runtime,
                                 .application = application,
                                 .name = schema_table_name(stored, rows->schema),
                                 .lasting_id = rows->lasting,
                                 .hidden = rows->code == NULL,
                                 .key_bytes = rows->schema->key_bytes,
                                 .row_bytes = rows->schema->message->bytes,
                                 .stored_schema = stored,
                                 .active_schema = owner->schema,
                                 .changes = owner->changes,
                                 .stored = rows->schema,
                                 .active = rows->code,
                                 .rows = rows};
}

static uint32_t list_configured(const struct runtime *runtime, struct stored_table *ret_tables) {
    uint32_t count = 0, number = 0;
    for (uint32_t a = 0; a < runtime->config.application_count; a++) {
        const struct mrn_application *application = runtime->config.applications[a];
        const struct row_application *rows = runtime_rows_application(runtime, application);
        for (uint32_t t = 0; rows != NULL && t < rows->table_count; t++)
            ret_tables[count++] = with_schema(runtime, application->name,
                                              rows->stored != NULL ? rows->stored : rows->schema,
                                              rows, &rows->tables[t]);
        for (uint32_t t = 0; rows == NULL && t < application->table_count; t++) {
            const struct mrn_table_spec *spec = &application->tables[t];
            ret_tables[count++] =
                (struct stored_table){.runtime = runtime,
                                      .application = application->name,
                                      .name = spec->name,
                                      .lasting_id = number + t + 1,
                                      .key_bytes = spec->key_bytes,
                                      .row_bytes = spec->key_bytes + spec->value_bytes,
                                      .entries = &runtime->tables[number + t]};
        }
        number += application->table_count;
    }
    return count;
}

uint32_t stored_tables(const struct runtime *runtime,
                       struct stored_table ret_tables[STORED_TABLES_MAX]) {
    uint32_t count = list_configured(runtime, ret_tables);
    for (uint32_t a = 0; runtime->deployment != NULL && a < CATALOGUE_SYSTEM; a++) {
        const struct deployed_application *application = &runtime->deployment->applications[a];
        for (uint32_t t = 0; t < application->rows.table_count; t++) {
            assert(count < STORED_TABLES_MAX);
            ret_tables[count] =
                with_schema(runtime, application->described->name, application->stored,
                            &application->rows, runtime_deployed_rows(application, t));
            ret_tables[count++].version =
                runtime_catalogue(runtime)->codes[application->rows.code - 1].version;
        }
    }
    return count;
}

struct stored_table stored_change_counter(const struct stored_table *table) {
    return (struct stored_table){.runtime = table->runtime,
                                 .application = table->application,
                                 .name = "changes",
                                 .key_bytes = sizeof(uint64_t),
                                 .row_bytes = 2 * sizeof(uint64_t),
                                 .entries = table->changes};
}

const struct schema_field *stored_active_field(const struct schema_message *active,
                                               const struct schema_field *stored) {
    for (uint32_t i = 0; active != NULL && i < active->field_count; i++)
        if (active->fields[i].number == stored->number)
            return &active->fields[i];
    return NULL;
}

/* ---- sizes ---- */

uint64_t stored_row_count(const struct stored_table *table) {
    return table->rows != NULL ? runtime_generations_count(&table->rows->rows)
                               : runtime_table_count(table->entries);
}

struct stored_usage stored_usage(const struct stored_table *table) {
    const struct row_table *rows = table->rows;
    const struct table *newest = rows != NULL ? rows->rows.list[0].rows : table->entries;
    struct stored_usage usage = {.rows = stored_row_count(table),
                                 .bytes_per_row = newest->entry_bytes + (uint32_t)sizeof(uint32_t),
                                 .table_bytes = runtime_table_owned_bytes(newest)};
    for (uint32_t i = 1; rows != NULL && i < rows->rows.count; i++)
        usage.table_bytes += runtime_table_owned_bytes(rows->rows.list[i].rows);
    for (uint32_t i = 0; rows != NULL && i < rows->schema->index_count; i++) {
        const struct btree *btree = &table->runtime->rows.btrees[rows->first_index + i];
        usage.index_bytes += (uint64_t)btree->node_count * btree->node_bytes;
    }
    return usage;
}

struct blob_sum {
    const uint8_t *row;
    uint64_t bytes;
};

static void add_blob(void *user, const struct schema_field *field, uint32_t offset) {
    struct blob_sum *sum = user;
    const struct schema_slot slot = schema_slot_read(sum->row + offset);
    (void)field;
    if (slot.bytes == NULL)
        sum->bytes += runtime_row_blob_bytes(runtime_row_blob_of(slot));
}

uint64_t stored_blob_bytes(const struct stored_table *table) {
    uint64_t buffer[STORED_ROW_WORDS];
    struct blob_sum sum = {0};
    if (table->stored == NULL || !table->stored->message->spans)
        return 0;
    for (uint64_t i = stored_row_count(table); i-- > 0;) {
        sum.row = stored_at(table, i, buffer);
        schema_slots_each(table->stored->message, NULL, add_blob, &sum);
    }
    return sum.bytes;
}

/* ---- rows ---- */

static const void *join_entry(const struct stored_table *table, const void *key, const void *value,
                              uint64_t *buffer) {
    memmove(buffer, key, table->key_bytes);
    memcpy((uint8_t *)buffer + table->key_bytes, value, table->row_bytes - table->key_bytes);
    return buffer;
}

const void *stored_find(const struct stored_table *table, const void *key,
                        uint64_t buffer[STORED_ROW_WORDS]) {
    if (table->rows != NULL)
        return runtime_generations_read(&table->rows->rows, key, buffer) ? buffer : NULL;
    uint64_t offset = runtime_table_find(table->entries, key);
    if (offset == 0)
        return NULL;
    return join_entry(table, key, runtime_state_at(table->entries->state, offset), buffer);
}

const void *stored_at(const struct stored_table *table, uint64_t position,
                      uint64_t buffer[STORED_ROW_WORDS]) {
    if (table->rows != NULL)
        return runtime_generations_row(&table->rows->rows, position, buffer);
    const uint8_t *entry = runtime_table_at(table->entries, (uint32_t)position);
    if (table->entries->value_at == table->key_bytes)
        return entry;
    return join_entry(table, entry, entry + table->entries->value_at, buffer);
}

struct stored_run stored_run_at(const struct stored_table *table, uint64_t position,
                                uint64_t buffer[STORED_ROW_WORDS]) {
    const void *row = stored_at(table, position, buffer);
    if (row == buffer)
        return (struct stored_run){row, 1, 0};
    const struct table *newest =
        table->rows != NULL ? table->rows->rows.list[0].rows : table->entries;
    const uint64_t adjacent = runtime_segments_run(&newest->entries, (uint32_t)position);
    const uint64_t left = runtime_table_count(newest) - position;
    return (struct stored_run){row, adjacent < left ? adjacent : left, newest->entry_bytes};
}

void stored_scan_begin(struct stored_scan *ret_scan, const struct stored_table *table,
                       uint32_t index, struct stored_bound low, struct stored_bound high,
                       bool descending) {
    assert(table->stored != NULL && index < table->stored->index_count);
    const struct schema_index *schema = &table->stored->indexes[index];
    assert(low.parts <= schema->part_count && high.parts <= schema->part_count);
    ret_scan->table = table;
    ret_scan->index = index;
    ret_scan->descending = descending;
    ret_scan->started = false;
    schema_index_key(schema, low.row, low.parts, 0,
                     descending ? ret_scan->end : ret_scan->position);
    schema_index_key(schema, high.row, high.parts, UINT8_MAX,
                     descending ? ret_scan->position : ret_scan->end);
}

static bool is_past_end(const struct stored_scan *scan, const uint64_t *key, uint32_t words) {
    for (uint32_t i = 0; i < words; i++)
        if (key[i] != scan->end[i])
            return (key[i] < scan->end[i]) == scan->descending;
    return false;
}

const void *stored_scan_next(struct stored_scan *scan, uint64_t buffer[STORED_ROW_WORDS]) {
    const struct stored_table *table = scan->table;
    const struct schema_index *index = &table->stored->indexes[scan->index];
    struct btree *btree = &table->runtime->rows.btrees[table->rows->first_index + scan->index];
    const uint64_t *found = scan->descending
                                ? runtime_btree_below(btree, scan->position, !scan->started)
                                : runtime_btree_above(btree, scan->position, !scan->started);
    if (found == NULL || is_past_end(scan, found, index->words))
        return NULL;
    uint64_t key[KEY_WORDS] = {0};
    scan->started = true;
    memcpy(scan->position, found, index->words * sizeof found[0]);
    schema_index_row(index, found, key);
    const void *row = stored_find(table, key, buffer);
    assert(row != NULL);
    return row;
}

/* ---- values without a bound, and protobuf ---- */

/* The contents are not kept. */
static bool reserve(struct stored_buffer *buffer, size_t length_bytes) {
    if (length_bytes <= buffer->capacity_bytes)
        return true;
    free(buffer->memory);
    buffer->memory = malloc(length_bytes);
    buffer->capacity_bytes = buffer->memory != NULL ? length_bytes : 0;
    return buffer->memory != NULL;
}

const uint8_t *stored_slot_value(const struct stored_table *table, const void *slot,
                                 struct stored_buffer *buffer, size_t *ret_length_bytes) {
    const struct schema_slot value = schema_slot_read(slot);
    *ret_length_bytes = value.length_bytes;
    if (value.bytes != NULL)
        return value.bytes;
    if (!reserve(buffer, value.length_bytes))
        return NULL;
    runtime_row_blob_read(&table->runtime->rows.blobs, runtime_row_blob_of(value), buffer->memory);
    return buffer->memory;
}

const uint8_t *stored_encode_struct(const struct schema_message *message, const void *value,
                                    struct stored_buffer *buffer, size_t *ret_length_bytes) {
    char error[SCHEMA_ERROR_BYTES];
    struct schema_heap heap;
    size_t length_bytes = SIZE_MAX;
    error[0] = '\0';
    schema_heap_open(&heap, UINT64_MAX);
    for (size_t wanted_bytes = BUFFER_FIRST_BYTES;
         length_bytes == SIZE_MAX && error[0] == '\0' && reserve(buffer, wanted_bytes);
         wanted_bytes = 4 * buffer->capacity_bytes)
        length_bytes = schema_encode_spans(message, value, &heap.memory, buffer->memory,
                                           buffer->capacity_bytes, error);
    schema_heap_close(&heap);
    if (length_bytes == SIZE_MAX)
        return NULL;
    *ret_length_bytes = length_bytes;
    return buffer->memory + buffer->capacity_bytes - length_bytes;
}

const uint8_t *stored_encode(const struct stored_table *table, const void *row,
                             struct stored_buffer *buffer, size_t *ret_length_bytes) {
    const struct schema_message *message = table->stored->message;
    uint64_t copy[STORED_ROW_WORDS];
    struct schema_heap heap;
    const uint8_t *encoded = NULL;
    memcpy(copy, row, message->bytes);
    schema_heap_open(&heap, UINT64_MAX);
    if (!message->spans || runtime_row_expand(table->runtime, message, copy, &heap.memory))
        encoded = stored_encode_struct(message, copy, buffer, ret_length_bytes);
    schema_heap_close(&heap);
    return encoded;
}
