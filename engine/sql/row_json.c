#include "sql/row_json.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "proto/minmax.h"
#include "runtime/observer.h"
#include "schema/descriptors.h"
#include "schema/spans.h"
#include "schema/stored.h"
#include "sql/json_integers.h"
#include "transcode/camel.h"
#include "transcode/json_read.h"
#include "transcode/plan.h"
#include "transcode/transcode.h"

#define ALL_FIELDS 0 /* in place of a field number */

/* ---- types ---- */

/* A version's message type with the integer types of a stored one, whose encoding it can thus read. */
struct wide_type {
    struct wide_type *next;
    const ProtobufCMessageDescriptor *declared, *stored;
    ProtobufCMessageDescriptor message;
    ProtobufCFieldDescriptor fields[];
};

static bool is_number(ProtobufCType type) {
    return type != PROTOBUF_C_TYPE_STRING && type != PROTOBUF_C_TYPE_BYTES &&
           type != PROTOBUF_C_TYPE_MESSAGE;
}

/* Finds the type in the list, or adds it. After NULL, the list is incomplete. */
/* NOLINTNEXTLINE(misc-no-recursion): once for each pair of types */
static const ProtobufCMessageDescriptor *widen(struct wide_type **list,
                                               const ProtobufCMessageDescriptor *declared,
                                               const ProtobufCMessageDescriptor *stored) {
    for (const struct wide_type *known = *list; known != NULL; known = known->next)
        if (known->declared == declared && known->stored == stored)
            return &known->message;
    struct wide_type *wide = malloc(sizeof *wide + declared->n_fields * sizeof *wide->fields);
    if (wide == NULL)
        return NULL;
    *wide = (struct wide_type){*list, declared, stored, *declared};
    wide->message.fields = wide->fields;
    *list = wide;
    for (unsigned i = 0; i < declared->n_fields; i++) {
        ProtobufCFieldDescriptor *to = &wide->fields[i];
        *to = declared->fields[i];
        const ProtobufCFieldDescriptor *from =
            protobuf_c_message_descriptor_get_field(stored, to->id);
        if (from == NULL ||
            (to->type == PROTOBUF_C_TYPE_ENUM && from->type == PROTOBUF_C_TYPE_INT32))
            continue;
        if (is_number(from->type) && is_number(to->type))
            to->type = from->type;
        else if (to->type == PROTOBUF_C_TYPE_MESSAGE && from->type == to->type &&
                 (to->descriptor = widen(list, to->descriptor, from->descriptor)) == NULL)
            return NULL;
    }
    return &wide->message;
}

/* A table's message type, made as a gateway makes it. */
struct table_type {
    const struct schema_table *table;
    struct plan_owner plans;
    struct descriptors *descriptors;
    const ProtobufCMessageDescriptor *message; /* NULL: a gateway could not read it either */
    struct schema_conversion *from_stored;     /* NULL for the stored type itself */
};

static void type_open(struct table_type *type, const struct schema *schema,
                      const struct schema_table *table) {
    type->table = table;
    type->descriptors = descriptors_of_schema(schema, &type->plans);
    type->plans.declared = type->descriptors;
    type->plans.raw_known = true;
    type->message = descriptors_message(type->descriptors, table->message->name);
}

static void type_close(struct table_type *type) {
    schema_conversion_close(type->from_stored);
    plan_owner_end(&type->plans);
    descriptors_close(type->descriptors);
}

static char *transcode(const struct table_type *type, uint32_t number, const uint8_t *encoded,
                       size_t length_bytes) {
    char *text = NULL;
    if (type->message == NULL || encoded == NULL)
        return NULL;
    int error =
        number == ALL_FIELDS
            ? gateway_transcode_out(type->message, encoded, length_bytes, &text)
            : gateway_transcode_out_styled(type->message, number, 0, encoded, length_bytes, &text);
    return error == 0 ? text : NULL;
}

/* ---- fields that only earlier versions have ---- */

static const char *json_name(const ProtobufCFieldDescriptor *field, char room[SCHEMA_NAME_BYTES]) {
    const char *name = field->name;
    if (field->reserved2) /* schema/descriptors.h */
        return field->reserved2;
    for (size_t i = 0; i < SCHEMA_NAME_BYTES - 1 && (room[i] = camel_next(&name)); i++)
        room[i + 1] = '\0';
    return room;
}

/* The stored form of a map is a list of entries. Returns the map's value for one of them, or NULL. */
static json_t *value_of_entry(const json_t *map, const json_t *entry) {
    const json_t *key = json_object_get(entry, "key");
    char *text = json_is_string(key) ? NULL : json_dumps(key, JSON_ENCODE_ANY);
    json_t *value = text ? json_object_get(map, text)
                         : json_object_getn(map, json_string_value(key), json_string_length(key));
    free(text);
    return value;
}

/* Copies the fields that `active` lacks from the stored form of a message, a list or a map. */
/* NOLINTNEXTLINE(misc-no-recursion): as deep as the codec allows */
static void add_hidden(const ProtobufCMessageDescriptor *stored, const json_t *from,
                       const ProtobufCMessageDescriptor *active, json_t *to) {
    bool is_map = json_is_object(to) && stored->n_fields == 2 && active->n_fields == 2 &&
                  active->fields[1].type == PROTOBUF_C_TYPE_MESSAGE;
    for (size_t i = 0; i < json_array_size(from); i++) {
        const json_t *element = json_array_get(from, i);
        if (is_map)
            add_hidden(stored->fields[1].descriptor, json_object_get(element, "value"),
                       active->fields[1].descriptor, value_of_entry(to, element));
        else
            add_hidden(stored, element, active, json_array_get(to, i));
    }
    for (unsigned i = 0; json_is_object(to) && i < stored->n_fields; i++) {
        char room[SCHEMA_NAME_BYTES];
        const ProtobufCFieldDescriptor *field = &stored->fields[i];
        const ProtobufCFieldDescriptor *kept =
            protobuf_c_message_descriptor_get_field(active, field->id);
        const char *name = json_name(field, room);
        json_t *value = json_object_get(from, name);
        if (value && !kept && !json_object_get(to, name))
            (void)json_object_set(to, name, value);
        else if (kept && kept->type == PROTOBUF_C_TYPE_MESSAGE && field->type == kept->type)
            add_hidden(field->descriptor, value, kept->descriptor,
                       json_object_get(to, json_name(kept, room)));
    }
}

/* ---- one table ---- */

struct row_json {
    struct stored_table table;
    struct table_type stored, active;
    struct table_type *earlier[RUNTIME_VERSIONS_MAX]; /* opened when a hidden field needs one */
    struct wide_type *wide; /* made when a value is too wide for its version */
    bool wide_failed, hides_fields;
    struct stored_buffer buffer;
};

/* Whether the stored type has a field, at any depth, that the active one lacks. */
/* NOLINTNEXTLINE(misc-no-recursion): bounded by `budget` */
static bool hides_fields(const struct schema_message *stored, const struct schema_message *active,
                         uint32_t *budget) {
    if (*budget == 0)
        return true; /* probably a recursive type */
    --*budget;
    for (uint32_t i = 0; i < stored->field_count; i++) {
        const struct schema_field *from = &stored->fields[i];
        const struct schema_field *to = stored_active_field(active, from);
        if (to == NULL)
            return true;
        from = from->element != NULL ? from->element : from;
        to = to->element != NULL ? to->element : to;
        if (from->message != NULL && hides_fields(from->message, to->message, budget))
            return true;
    }
    return false;
}

struct row_json *row_json_open(const struct stored_table *table) {
    struct row_json *printer = calloc(1, sizeof *printer);
    uint32_t budget = 200;
    if (printer == NULL)
        return NULL;
    printer->table = *table;
    type_open(&printer->stored, table->stored_schema, table->stored);
    if (table->active == NULL)
        return printer;
    type_open(&printer->active, table->active_schema, table->active);
    printer->hides_fields = hides_fields(table->stored->message, table->active->message, &budget);
    printer->active.from_stored = schema_conversion_open(table->stored, table->active);
    if (printer->active.from_stored != NULL)
        return printer;
    row_json_close(printer);
    return NULL;
}

void row_json_close(struct row_json *printer) {
    if (printer == NULL)
        return;
    for (uint32_t i = 0; i < RUNTIME_VERSIONS_MAX; i++) {
        if (printer->earlier[i] != NULL)
            type_close(printer->earlier[i]);
        free(printer->earlier[i]);
    }
    type_close(&printer->stored);
    type_close(&printer->active);
    for (struct wide_type *next; printer->wide != NULL; printer->wide = next) {
        next = printer->wide->next;
        free(printer->wide);
    }
    free(printer->buffer.memory);
    free(printer);
}

/* The type of the active version, or else of the newest one that declares the field. May be NULL. */
static const struct table_type *declaring_type(struct row_json *printer,
                                               const struct schema_field *field) {
    const struct stored_table *table = &printer->table;
    const struct schema *versions[RUNTIME_VERSIONS_MAX];
    if (table->active != NULL && stored_active_field(table->active->message, field) != NULL)
        return &printer->active;
    const uint32_t count = runtime_version_schemas(table->runtime, table->application, versions);
    const uint32_t place = (uint32_t)(table->stored - table->stored_schema->tables);
    for (uint32_t v = 0; v < count; v++) {
        for (uint32_t t = 0; t < versions[v]->table_count; t++) {
            const struct schema_table *declared = &versions[v]->tables[t];
            if (stored_active_field(declared->message, field) == NULL ||
                schema_stored_place(table->stored_schema, versions[v], t) != place)
                continue;
            if (printer->earlier[v] == NULL &&
                (printer->earlier[v] = calloc(1, sizeof(struct table_type))) != NULL) {
                type_open(printer->earlier[v], versions[v], declared);
                printer->earlier[v]->from_stored = schema_conversion_open(table->stored, declared);
            }
            return printer->earlier[v];
        }
    }
    return NULL;
}

const ProtobufCFieldDescriptor *row_json_declared_field(struct row_json *printer,
                                                        const struct schema_field *field) {
    const struct table_type *type = declaring_type(printer, field);
    return type != NULL && type->message != NULL
               ? protobuf_c_message_descriptor_get_field(type->message, field->number)
               : NULL;
}

bool row_json_has_presence(struct row_json *printer, const struct schema_field *field) {
    const struct table_type *type = declaring_type(printer, field);
    return field->has_offset != SCHEMA_NOWHERE &&
           (type == NULL ||
            stored_active_field(type->table->message, field)->has_offset != SCHEMA_NOWHERE);
}

/* NULL if the version cannot represent the row. */
static char *version_form(struct row_json *printer, const struct table_type *type, const void *row,
                          uint32_t number) {
    uint64_t converted[STORED_ROW_WORDS];
    struct schema_heap heap;
    const uint8_t *encoded = NULL;
    size_t length_bytes = 0;
    schema_heap_open(&heap, UINT64_MAX);
    if (type->from_stored != NULL && runtime_row_convert(printer->table.runtime, type->from_stored,
                                                         row, converted, &heap.memory))
        encoded =
            stored_encode_struct(type->table->message, converted, &printer->buffer, &length_bytes);
    schema_heap_close(&heap);
    return transcode(type, number, encoded, length_bytes);
}

static char *stored_form(struct row_json *printer, const struct table_type *type, const void *row,
                         uint32_t number) {
    size_t length_bytes = 0;
    const uint8_t *encoded = stored_encode(&printer->table, row, &printer->buffer, &length_bytes);
    return transcode(type, number, encoded, length_bytes);
}

/* A version's type that can read any stored value. Its `message` is NULL if there is none. */
static struct table_type wide_type_of(struct row_json *printer, const struct table_type *type) {
    struct table_type wide = {0};
    if (type->message == NULL || printer->stored.message == NULL || printer->wide_failed)
        return wide;
    wide.message = widen(&printer->wide, type->message, printer->stored.message);
    printer->wide_failed = wide.message == NULL;
    return wide;
}

char *row_json_row(struct row_json *printer, const void *row) {
    char *text = version_form(printer, &printer->active, row, ALL_FIELDS);
    if (text == NULL) {
        const struct table_type wide = wide_type_of(printer, &printer->active);
        text = stored_form(printer, &wide, row, ALL_FIELDS);
    }
    if (text != NULL && !printer->hides_fields)
        return text;
    char *stored_text = stored_form(printer, &printer->stored, row, ALL_FIELDS);
    if (stored_text == NULL || text == NULL)
        return text != NULL ? text : stored_text;
    json_t *from = json_read_plain(stored_text);
    json_t *to = json_read_plain(text);
    add_hidden(printer->stored.message, from, printer->active.message, to);
    char *merged = from != NULL ? json_dumps(to, JSON_COMPACT) : NULL;
    json_decref(from);
    json_decref(to);
    free(stored_text);
    free(text);
    return merged;
}

char *row_json_field(struct row_json *printer, const void *row, const struct schema_field *field) {
    /* Other fields are left out: they might be long, or too wide for the active version. */
    uint64_t alone[STORED_ROW_WORDS];
    const uint32_t start = min_of(min_of(field->offset, field->has_offset),
                                  min_of(field->count_offset, field->length_offset));
    const uint32_t end =
        field->offset + field->value_bytes * (field->max_count > 0 ? field->max_count : 1);
    memset(alone, 0, printer->table.row_bytes);
    memcpy((uint8_t *)alone + start, (const uint8_t *)row + start, end - start);
    const struct table_type *type = declaring_type(printer, field);
    char *text = type != NULL ? version_form(printer, type, alone, field->number) : NULL;
    struct table_type wide;
    if (text == NULL && type != NULL) {
        wide = wide_type_of(printer, type);
        type = &wide;
        text = stored_form(printer, type, alone, field->number);
    }
    if (text == NULL) {
        type = &printer->stored;
        text = stored_form(printer, type, alone, field->number);
    }
    if (text == NULL)
        return NULL;
    struct buffer out;
    json_write_begin(&out);
    json_integers_to_sql(protobuf_c_message_descriptor_get_field(type->message, field->number),
                         text, &out);
    free(text);
    return json_write_end(&out);
}
