#include "sql/catalog.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "schema/codec/bytes.h"
#include "schema/join.h"
#include "sql/lookup.h"
#include "sql/row_json.h"

/* ---- tables ---- */

static bool is_name_taken(const struct sql_catalog *catalog, const struct sql_table *table) {
    for (uint32_t i = 0; i < catalog->count; i++)
        if (&catalog->tables[i] != table && strcmp(catalog->tables[i].name, table->name) == 0)
            return true;
    return false;
}

static void name_table(const struct sql_catalog *catalog, struct sql_table *table) {
    char full[SCHEMA_NAME_BYTES];
    snprintf(full, sizeof full, "%s.%s", table->stored.application, table->stored.name);
    schema_snake(full, table->name);
    for (char *c = table->name; (c = strchr(c, '-')) != NULL;)
        *c = '_';
    if (is_name_taken(catalog, table))
        snprintf(table->name + strlen(table->name), 16, "_%u", table->stored.lasting_id);
}

struct sql_catalog *sql_catalog_open(const struct runtime *runtime, uint64_t time_us) {
    struct stored_table stored[STORED_TABLES_MAX];
    struct sql_catalog *catalog = calloc(1, sizeof *catalog);
    if (catalog == NULL)
        return NULL;
    catalog->runtime = runtime;
    catalog->time_us = time_us;
    catalog->stored_count = stored_tables(runtime, stored);
    catalog->count = catalog->stored_count + SQL_SYSTEM_TABLES;
    for (uint32_t i = 0; i < catalog->count; i++)
        catalog->tables[i].catalog = catalog;
    for (uint32_t i = 0; i < SQL_SYSTEM_TABLES; i++)
        sql_system_table_init(&catalog->tables[catalog->stored_count + i], i);
    for (uint32_t i = 0; i < catalog->stored_count; i++) {
        catalog->tables[i].stored = stored[i];
        name_table(catalog, &catalog->tables[i]);
    }
    return catalog;
}

void sql_catalog_close(struct sql_catalog *catalog) {
    for (uint32_t t = 0; catalog != NULL && t < catalog->stored_count; t++) {
        struct sql_table *table = &catalog->tables[t];
        for (uint32_t i = 0; i < table->column_count; i++)
            free(table->columns[i].owned_name);
        free((void *)table->columns);
        row_json_close(table->printer);
    }
    free(catalog);
}

/* ---- columns ---- */

static enum sql_type type_of(const struct schema_field *field) {
    static const enum sql_type TYPES[] = {
        [SCHEMA_BOOL] = SQL_BOOL,   [SCHEMA_INT32] = SQL_INT32,   [SCHEMA_UINT32] = SQL_UINT32,
        [SCHEMA_ENUM] = SQL_INT32,  [SCHEMA_INT64] = SQL_INT64,   [SCHEMA_UINT64] = SQL_UINT64,
        [SCHEMA_TEXT] = SQL_STRING, [SCHEMA_BYTES] = SQL_BYTES,   [SCHEMA_MESSAGE] = SQL_JSON,
        [SCHEMA_FLOAT] = SQL_FLOAT, [SCHEMA_DOUBLE] = SQL_DOUBLE, [SCHEMA_SPAN] = SQL_JSON};
    return join_is_repeated(field) ? SQL_JSON : TYPES[join_value_kind(field)];
}

/* Gives a message the form of its well-known type, if the stored fields still have that type's kinds. */
static void use_well_known_type(struct sql_column *column, enum well_known known) {
    const struct schema_field *field = column->field;
    const struct schema_field *first = join_find(field->message, 1);
    const struct schema_field *second = join_find(field->message, 2);
    if (first == NULL)
        return;
    if (known == WELL_KNOWN_WRAPPER && type_of(first) != SQL_JSON) {
        column->type = type_of(first);
    } else if (well_known_is_time(known) && type_of(first) == SQL_INT64 && second != NULL &&
               type_of(second) == SQL_INT32) {
        column->type = known == WELL_KNOWN_TIMESTAMP ? SQL_TIMESTAMP : SQL_DURATION;
        column->nanos_offset = field->offset + second->offset;
    } else {
        return;
    }
    column->value = *first;
    column->value.offset += field->offset;
    if (first->length_offset != SCHEMA_NOWHERE)
        column->value.length_offset += field->offset;
}

/* `active` is NULL if the field or its table is hidden. */
static struct sql_column make_column(const struct sql_table *table,
                                     const struct schema_field *field,
                                     const struct schema_field *active) {
    const struct schema_table *stored = table->stored.stored;
    const struct schema_field *shown = active != NULL ? active : field;
    struct sql_column column = {.name = shown->name,
                                .type = type_of(field),
                                .nullable = row_json_has_presence(table->printer, field),
                                .hidden = active == NULL && !table->stored.hidden,
                                .field = field,
                                .value = *field};
    for (uint32_t i = 0; i < stored->key_count; i++)
        if (stored->key[i]->number == field->number)
            column.key_position = i + 1;
    const ProtobufCFieldDescriptor *declared = row_json_declared_field(table->printer, field);
    if (declared == NULL || join_is_repeated(field))
        return column;
    if (declared->type == PROTOBUF_C_TYPE_ENUM) {
        column.type = SQL_ENUM;
        column.names = declared->descriptor;
    } else if (declared->type == PROTOBUF_C_TYPE_MESSAGE && field->kind == SCHEMA_MESSAGE) {
        use_well_known_type(&column, well_known_of_field(declared));
    }
    return column;
}

/* SQL ignores case, so a field can have the name of an earlier one. False: no memory. */
static bool make_name_unique(struct sql_column *columns, uint32_t index) {
    struct sql_column *column = &columns[index];
    for (uint32_t i = 0; i < index; i++) {
        /* NOLINTNEXTLINE(clang-analyzer-core.NonNullParamChecker): every column has a name */
        if (strcasecmp(columns[i].name, column->name) != 0)
            continue;
        char *name;
        if (asprintf(&name, "%s#%u", column->name, column->field->number) < 0)
            return false;
        column->name = column->owned_name = name;
        break;
    }
    return true;
}

/* The active version's fields in its own order, and then the hidden ones. */
static bool add_fields(struct sql_table *table, struct sql_column *columns) {
    const struct schema_message *stored = table->stored.stored->message;
    const struct schema_message *active =
        table->stored.active != NULL ? table->stored.active->message : NULL;
    for (uint32_t i = 0; active != NULL && i < active->field_count; i++)
        columns[table->column_count++] =
            make_column(table, join_find(stored, active->fields[i].number), &active->fields[i]);
    for (uint32_t i = 0; i < stored->field_count; i++)
        if (stored_active_field(active, &stored->fields[i]) == NULL)
            columns[table->column_count++] = make_column(table, &stored->fields[i], NULL);
    for (uint32_t i = 0; i < table->column_count; i++)
        if (!make_name_unique(columns, i))
            return false;
    return true;
}

static struct sql_column raw_column(const char *name, uint32_t offset, uint32_t length_bytes) {
    const bool is_number = length_bytes == sizeof(uint64_t);
    return (struct sql_column){.name = name,
                               .type = is_number ? SQL_UINT64 : SQL_BYTES,
                               .key_position = offset == 0,
                               .value = {.kind = is_number ? SCHEMA_UINT64 : SCHEMA_BYTES,
                                         .offset = offset,
                                         .value_bytes = length_bytes,
                                         .max_bytes = length_bytes,
                                         .length_offset = SCHEMA_NOWHERE}};
}

bool sql_table_prepare(struct sql_table *table) {
    const struct stored_table *stored = &table->stored;
    if (table->columns != NULL)
        return true;
    if (stored->stored != NULL && table->printer == NULL &&
        (table->printer = row_json_open(stored)) == NULL)
        return false;
    struct sql_column *columns =
        calloc(stored->stored != NULL ? stored->stored->message->field_count : 2, sizeof *columns);
    table->columns = columns;
    if (columns == NULL)
        return false;
    if (stored->stored != NULL)
        return add_fields(table, columns);
    columns[0] = raw_column("key", 0, stored->key_bytes);
    columns[1] = raw_column("value", stored->key_bytes, stored->row_bytes - stored->key_bytes);
    table->column_count = 2;
    return true;
}

double sql_column_real(const struct sql_column *column, const uint8_t *row) {
    double wide;
    float narrow;
    if (column->type == SQL_FLOAT) {
        memcpy(&narrow, row + column->value.offset, sizeof narrow);
        return (double)narrow;
    }
    memcpy(&wide, row + column->value.offset, sizeof wide);
    return wide;
}

const uint8_t *sql_column_bytes(const struct sql_table *table, const struct sql_column *column,
                                const uint8_t *row, struct stored_buffer *blob,
                                size_t *ret_length_bytes) {
    const struct schema_field *field = &column->value;
    const uint8_t *bytes = row + field->offset;
    *ret_length_bytes = field->max_bytes;
    if (field->kind == SCHEMA_SPAN)
        return stored_slot_value(&table->stored, bytes, blob, ret_length_bytes);
    if (field->kind == SCHEMA_TEXT)
        *ret_length_bytes = strnlen((const char *)bytes, field->max_bytes);
    else if (field->length_offset != SCHEMA_NOWHERE)
        *ret_length_bytes = bytes_length(field, row);
    return bytes;
}

/* ---- the virtual tables ---- */

static int declare(sqlite3 *db, const struct sql_table *table) {
    sqlite3_str *text = sqlite3_str_new(db);
    const char *separator = "";
    sqlite3_str_appendall(text, "CREATE TABLE x(");
    for (uint32_t i = 0; i < table->column_count; i++) {
        const struct sql_column *column = &table->columns[i];
        sqlite3_str_appendf(text, "\"%w\" %s%s COLLATE \"%w\", ", column->name,
                            sql_types[column->type].declared, column->hidden ? " HIDDEN" : "",
                            sql_types[column->type].collation);
    }
    sqlite3_str_appendall(text, "PRIMARY KEY(");
    for (uint32_t i = 0; i < table->column_count; i++) {
        if (table->columns[i].key_position == 0)
            continue;
        sqlite3_str_appendf(text, "%s\"%w\"", separator, table->columns[i].name);
        separator = ", ";
    }
    sqlite3_str_appendall(text, ")) WITHOUT ROWID");
    char *statement = sqlite3_str_finish(text);
    const int code = statement != NULL ? sqlite3_declare_vtab(db, statement) : SQLITE_NOMEM;
    sqlite3_free(statement);
    return code;
}

int sql_vtab_connect(sqlite3 *db, void *table, int argc, const char *const *argv,
                     sqlite3_vtab **ret_vtab, char **ret_error) {
    (void)argc, (void)argv;
    const int code = sql_table_prepare(table) ? declare(db, table) : SQLITE_NOMEM;
    if (code != SQLITE_OK) {
        *ret_error = sqlite3_mprintf("cannot open the table: %s", sqlite3_errmsg(db));
        return code;
    }
    struct sql_vtab *vtab = sqlite3_malloc(sizeof *vtab);
    if (vtab == NULL)
        return SQLITE_NOMEM;
    *vtab = (struct sql_vtab){.table = table};
    vtab->table->is_queried = true;
    *ret_vtab = &vtab->base;
    return SQLITE_OK;
}

int sql_vtab_disconnect(sqlite3_vtab *vtab) {
    lookups_free((struct sql_vtab *)vtab);
    sqlite3_free(vtab);
    return SQLITE_OK;
}
