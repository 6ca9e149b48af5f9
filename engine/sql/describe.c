/* The catalog as JSON, for GET /v1/tables. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "sql/pushdown.h"
#include "sql/sql.h"

/* These return NULL if there is no memory. They take the references to their JSON arguments. */

static json_t *number_string(uint64_t value) {
    return json_sprintf("%" PRIu64, value);
}

static json_t *appended(json_t *array, json_t *item) {
    if (json_array_append_new(array, item) == 0)
        return array;
    json_decref(array);
    return NULL;
}

static json_t *with_member(json_t *object, const char *name, json_t *value) {
    if (json_object_set_new(object, name, value) == 0)
        return object;
    json_decref(object);
    return NULL;
}

static json_t *describe_column(const struct sql_column *column) {
    json_t *described = json_pack("{s:s, s:s, s:b, s:b}", "name", column->name, "type",
                                  sql_types[column->type].name, "nullable", column->nullable,
                                  "hidden", column->hidden);
    if (column->field != NULL)
        described = with_member(described, "number", json_integer(column->field->number));
    if (column->names == NULL)
        return described;
    json_t *values = json_array();
    for (unsigned i = 0; i < column->names->n_values; i++)
        values = appended(values, json_string(column->names->values[i].name));
    return with_member(described, "values", values);
}

static json_t *describe_indexes(const struct sql_table *table) {
    const struct schema_table *schema = table->stored.stored;
    json_t *indexes = json_array();
    for (uint32_t i = 0; schema != NULL && i < schema->index_count; i++) {
        const struct schema_index *index = &schema->indexes[i];
        json_t *columns = json_array();
        for (uint32_t p = 0; p < index->part_count; p++)
            columns = appended(columns,
                               json_string(sql_table_column(table, index->parts[p].field)->name));
        indexes = appended(indexes, json_pack("{s:s, s:o, s:b}", "name", index->name, "columns",
                                              columns, "unique", index->unique));
    }
    return indexes;
}

static json_t *describe_sizes(const struct stored_table *table) {
    const struct stored_usage usage = stored_usage(table);
    return json_pack(
        "{s:s, s:s, s:I, s:o, s:o, s:I, s:o, s:o, s:o}", "application", table->application, "table",
        table->name, "id", (json_int_t)table->lasting_id, "version", number_string(table->version),
        "rows", number_string(usage.rows), "bytesPerRow", (json_int_t)usage.bytes_per_row,
        "tableBytes", number_string(usage.table_bytes), "blobBytes",
        number_string(stored_blob_bytes(table)), "indexBytes", number_string(usage.index_bytes));
}

static json_t *describe_table(struct sql_table *table) {
    if (!sql_table_prepare(table))
        return NULL;
    json_t *key = json_array(), *columns = json_array();
    const struct sql_column *column;
    for (uint32_t i = 0; (column = pushdown_key_column(table, i)) != NULL; i++)
        key = appended(key, json_string(column->name));
    for (uint32_t i = 0; i < table->column_count; i++)
        columns = appended(columns, describe_column(&table->columns[i]));
    json_t *described = table->system != NULL ? json_object() : describe_sizes(&table->stored);
    described = with_member(described, "name", json_string(table->name));
    described = with_member(described, "system", json_boolean(table->system != NULL));
    described = with_member(described, "hidden", json_boolean(table->stored.hidden));
    described = with_member(described, "key", key);
    described = with_member(described, "indexes", describe_indexes(table));
    return with_member(described, "columns", columns);
}

static bool write_text(const struct sql_query *query, const char *text) {
    return query->write(query->user, text, strlen(text));
}

enum sql_status sql_describe(const struct sql_query *query, char ret_error[SQL_ERROR_BYTES]) {
    struct sql_catalog *catalog = sql_catalog_open(query->runtime, query->time_us);
    json_t *tables = catalog != NULL ? json_array() : NULL;
    for (uint32_t i = 0; catalog != NULL && i < catalog->count; i++)
        tables = appended(tables, describe_table(&catalog->tables[i]));
    char *text = tables != NULL ? json_dumps(tables, JSON_COMPACT) : NULL;
    enum sql_status status = SQL_OVER_LIMIT;
    if (text != NULL)
        status = write_text(query, "{") && write_text(query, query->members) &&
                         write_text(query, "\"tables\":") && write_text(query, text) &&
                         write_text(query, "}\n")
                     ? SQL_OK
                     : SQL_WRITE_FAILED;
    snprintf(ret_error, SQL_ERROR_BYTES, "cannot %s the list of tables",
             status == SQL_OVER_LIMIT ? "allocate" : "write");
    free(text);
    json_decref(tables);
    sql_catalog_close(catalog);
    return status;
}
