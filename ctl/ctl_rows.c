#include "ctl/ctl_rows.h"

#include <assert.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "ctl/ctl.h"
#include "gateway/transcode/camel.h"
#include "gateway/transcode/plan.h"
#include "gateway/transcode/transcode.h"
#include "runtime/deployed.h"
#include "runtime/tables/row_values.h"
#include "schema/bytes.h"
#include "schema/descriptor.pb-c.h"
#include "schema/descriptors.h"
#include "schema/stored.h"

#define ENCODED_BYTES 65536 /* enough for a row without spans */
#define ROW_WORDS ((SCHEMA_LONG_KEY_MAX_BYTES + MRN_TABLE_VALUE_MAX_BYTES) / sizeof(uint64_t))
#define KEY_TEXT_BYTES 4096

/* ---- JSON ---- */

/* A schema's message types, made as a gateway makes them. */
struct types {
    struct types *next;
    const struct schema *schema;
    struct plan_owner plans;
    struct descriptors *descriptors; /* NULL: a gateway could not read the schema either */
};

static struct types *types_open(const struct schema *schema) {
    struct types *types = ctl_must(calloc(1, sizeof *types));
    uint8_t *set = ctl_must(malloc(schema__file_set__get_packed_size(schema->set)));
    types->schema = schema;
    types->descriptors =
        descriptors_open(set, schema__file_set__pack(schema->set, set), &types->plans);
    types->plans.declared = types->descriptors;
    free(set);
    return types;
}

static void types_close(struct types *types) {
    if (!types)
        return;
    plan_owner_end(&types->plans);
    descriptors_close(types->descriptors);
    free(types);
}

static const ProtobufCMessageDescriptor *type_of(const struct types *types,
                                                 const struct schema_table *table) {
    for (uint32_t i = 0; types->descriptors && i < types->descriptors->message_count; i++)
        if (!strcmp(types->descriptors->messages[i].name, table->message->name))
            return &types->descriptors->messages[i];
    return NULL;
}

static char *to_json(const ProtobufCMessageDescriptor *type, const struct schema_table *table,
                     const void *row) {
    char error[SCHEMA_ERROR_BYTES], *text = NULL;
    struct schema_heap heap; /* the row's spans hold pointers */
    assert(table != NULL);
    size_t room_bytes = ENCODED_BYTES, bytes;
    uint8_t *encoded;
    schema_heap_open(&heap, UINT64_MAX);
    for (;; room_bytes *= 4) {
        encoded = ctl_must(malloc(room_bytes));
        bytes = schema_encode_spans(table->message, row, &heap.memory, encoded, room_bytes, error);
        if (bytes != SIZE_MAX || *error)
            break;
        free(encoded);
    }
    if (!type || bytes == SIZE_MAX ||
        gateway_transcode_out(type, encoded + room_bytes - bytes, bytes, &text))
        text = NULL;
    schema_heap_close(&heap);
    free(encoded);
    return text;
}

char *ctl_row_json(const struct schema *schema, const struct schema_table *table, const void *row) {
    static struct types *cache;
    struct types *types = cache;
    while (types && types->schema != schema)
        types = types->next;
    if (!types) {
        types = types_open(schema);
        types->next = cache;
        cache = types;
    }
    return to_json(type_of(types, table), table, row);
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
    json_t *value = json_object_get(map, text ? text : json_string_value(key));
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

/* Replaces an enum's number, or a list of numbers, by the names. Returns a new reference. */
static json_t *enum_names(const ProtobufCEnumDescriptor *type,
                          json_t *value) { /* NOLINT(misc-no-recursion) */
    for (size_t i = 0; i < json_array_size(value); i++)
        (void)json_array_set_new(value, i, enum_names(type, json_array_get(value, i)));
    json_int_t number = json_integer_value(value);
    const ProtobufCEnumValue *named = json_is_integer(value) && number == (int32_t)number
                                          ? protobuf_c_enum_descriptor_get_value(type, (int)number)
                                          : NULL;
    return named ? json_string(named->name) : json_incref(value);
}

/* Names the enum values in the stored form of a message, or of a list of messages. */
/* NOLINTNEXTLINE(misc-no-recursion): at most SCHEMA_DEPTH_MAX messages deep */
static void name_enums(const ProtobufCMessageDescriptor *stored, json_t *message,
                       const ProtobufCMessageDescriptor *active) {
    for (size_t i = 0; i < json_array_size(message); i++)
        name_enums(stored, json_array_get(message, i), active);
    for (unsigned i = 0; json_is_object(message) && i < stored->n_fields; i++) {
        char room[SCHEMA_NAME_BYTES];
        const ProtobufCFieldDescriptor *field = &stored->fields[i];
        const ProtobufCFieldDescriptor *kept =
            protobuf_c_message_descriptor_get_field(active, field->id);
        const char *name = json_name(field, room);
        json_t *value = json_object_get(message, name);
        if (value && kept && kept->type == PROTOBUF_C_TYPE_ENUM)
            (void)json_object_set_new(message, name, enum_names(kept->descriptor, value));
        else if (kept && kept->type == PROTOBUF_C_TYPE_MESSAGE && field->type == kept->type)
            name_enums(field->descriptor, value, kept->descriptor);
    }
}

/* ---- one table ---- */

/* The state stores a deployed application's rows in a layout that has the fields of all versions, but
 * no type names. Enums and well-known types need the active version's schema. */
struct printer {
    const struct runtime *runtime;
    const struct schema_table *stored; /* NULL: the table has no schema */
    struct types *stored_types, *active_types;
    const ProtobufCMessageDescriptor *stored_type, *active_type;
    struct schema *active_schema;
    const struct schema_table *active;    /* NULL: not deployed, or the table is hidden */
    struct schema_conversion *conversion; /* from `stored` to `active` */
    bool same_layout;
};

static struct schema *open_active(const struct runtime *runtime, const char *application) {
    struct runtime_code code;
    struct schema_error error;
    for (uint32_t place = 0; place < RUNTIME_CODES_MAX; place++)
        if (runtime_code_at(runtime, place, &code) && code.status == RUNTIME_CODE_ACTIVE &&
            !strcmp(code.application, application))
            return ctl_must(schema_open(code.schema, code.schema_bytes, &error));
    return NULL;
}

static void printer_open(struct printer *p, const struct runtime *runtime,
                         const struct mrn_application *application, size_t place) {
    const struct schema *schema = application->schema;
    *p = (struct printer){.runtime = runtime};
    if (!schema || place >= schema->table_count)
        return;
    p->stored = &schema->tables[place];
    p->stored_types = types_open(schema);
    p->stored_type = type_of(p->stored_types, p->stored);
    p->active_schema = open_active(runtime, application->name);
    for (uint32_t i = 0; p->active_schema && i < p->active_schema->table_count; i++)
        if (schema_stored_place(schema, p->active_schema, i) == place)
            p->active = &p->active_schema->tables[i];
    if (!p->active)
        return;
    p->active_types = types_open(p->active_schema);
    p->active_type = type_of(p->active_types, p->active);
    p->conversion = ctl_must(schema_conversion_open(p->stored, p->active));
    p->same_layout = schema_message_same(p->stored->message, p->active->message);
}

static void printer_close(struct printer *p) {
    if (p->conversion)
        schema_conversion_close(p->conversion);
    types_close(p->stored_types);
    types_close(p->active_types);
    schema_close(p->active_schema);
}

/* Falls back to the stored form if the active version cannot represent the row. */
static char *printer_json(const struct printer *p, const void *row,
                          const struct schema_memory *memory) {
    uint64_t converted[ROW_WORDS];
    char *text = NULL;
    assert(p->stored != NULL);
    if (p->active && runtime_row_convert(p->runtime, p->conversion, row, converted, memory))
        text = to_json(p->active_type, p->active, converted);
    if (text && p->same_layout)
        return text;
    memcpy(converted, row, p->stored->message->bytes);
    char *stored_text = runtime_row_expand(p->runtime, p->stored->message, converted, memory)
                            ? to_json(p->stored_type, p->stored, converted)
                            : NULL;
    if (!stored_text || !p->active_type)
        return text ? text : stored_text;
    json_t *from = ctl_must(json_loads(stored_text, JSON_ALLOW_NUL, NULL));
    json_t *to = text ? ctl_must(json_loads(text, JSON_ALLOW_NUL, NULL)) : json_incref(from);
    if (text)
        add_hidden(p->stored_type, from, p->active_type, to);
    else
        name_enums(p->stored_type, to, p->active_type);
    free(stored_text);
    free(text);
    text = ctl_must(json_dumps(to, JSON_COMPACT));
    json_decref(from);
    json_decref(to);
    return text;
}

/* ---- all tables ---- */

struct visit {
    const struct runtime *runtime;
    const char *application_name, *table_name;
    ctl_row_callback callback;
    void *user;
    /* The current table, and copies of its rows if it is selected. */
    const struct mrn_application *application;
    const struct mrn_table_spec *table;
    const struct schema_table *schema;
    bool selected;
    uint8_t *rows;
    size_t row_bytes, count, capacity_bytes;
};

/* A number, mapped so that unsigned comparison orders it. */
static uint64_t ordered(const struct schema_field *field, const uint8_t *row) {
    uint64_t value = 0;
    memcpy(&value, row + field->offset, field->value_bytes);
    if (field->kind == SCHEMA_INT32 || field->kind == SCHEMA_INT64 || field->kind == SCHEMA_ENUM)
        value ^= UINT64_C(1) << (8 * field->value_bytes - 1);
    return value;
}

/* Unused bytes are zeros, so the length decides only if all bytes are equal. */
static int compare_bytes(const struct schema_field *field, const uint8_t *a, const uint8_t *b) {
    int order = memcmp(a + field->offset, b + field->offset, field->value_bytes);
    uint32_t a_bytes = bytes_length(field, a), b_bytes = bytes_length(field, b);
    return order ? order : (a_bytes > b_bytes) - (a_bytes < b_bytes);
}

static int compare_rows(const void *left, const void *right, void *context) {
    static const struct schema_field WORD = {.kind = SCHEMA_UINT64, .value_bytes = 8};
    const struct visit *v = context;
    const uint8_t *a = left, *b = right;
    if (!v->schema && v->table->key_bytes != WORD.value_bytes)
        return memcmp(a, b, v->table->key_bytes);
    int order = 0;
    for (uint32_t i = 0; !order && i < (v->schema ? v->schema->key_count : 1); i++) {
        const struct schema_field *field = v->schema ? v->schema->key[i] : &WORD;
        if (field->kind == SCHEMA_TEXT)
            order = memcmp(a + field->offset, b + field->offset, field->value_bytes);
        else if (field->kind == SCHEMA_BYTES)
            order = compare_bytes(field, a, b);
        else
            order =
                (ordered(field, a) > ordered(field, b)) - (ordered(field, a) < ordered(field, b));
    }
    return order;
}

static void number_or_hex(const uint8_t *bytes, uint32_t count, char *text, size_t room) {
    uint64_t value;
    if (count == sizeof value) {
        memcpy(&value, bytes, sizeof value);
        snprintf(text, room, "%" PRIu64, value);
        return;
    }
    sodium_bin2hex(text, room, bytes, count);
}

static void finish_table(struct visit *v) {
    struct printer printer;
    if (!v->count)
        return;
    printer_open(&printer, v->runtime, v->application, (size_t)(v->table - v->application->tables));
    v->schema = printer.stored;
    qsort_r(v->rows, v->count, v->row_bytes, compare_rows, v);
    for (size_t i = 0; i < v->count; i++) {
        char key[KEY_TEXT_BYTES], hex[2 * MRN_TABLE_VALUE_MAX_BYTES + 1];
        const uint8_t *row = v->rows + i * v->row_bytes;
        struct schema_heap heap;
        schema_heap_open(&heap, UINT64_MAX);
        char *json = v->schema ? printer_json(&printer, row, &heap.memory) : NULL;
        schema_heap_close(&heap);
        if (v->schema)
            schema_key_text(v->schema, row, key, sizeof key);
        else
            number_or_hex(row, v->table->key_bytes, key, sizeof key);
        if (!json)
            number_or_hex(row + v->table->key_bytes, v->table->value_bytes, hex, sizeof hex);
        v->callback(v->user, &(struct ctl_row){v->application, v->table, key, json ? json : hex,
                                               json != NULL, i == 0});
        free(json);
    }
    printer_close(&printer);
    v->count = 0;
}

static void on_entry(void *user, const struct mrn_application *application,
                     const struct mrn_table_spec *table, const void *key, const void *value) {
    struct visit *v = user;
    if (table != v->table) {
        finish_table(v);
        v->application = application;
        v->table = table;
        v->row_bytes = ((size_t)table->key_bytes + table->value_bytes + 7) / 8 * 8;
        v->selected = (!v->application_name || !strcmp(v->application_name, application->name)) &&
                      (!v->table_name || !strcmp(v->table_name, table->name));
    }
    if (!v->selected)
        return;
    if ((v->count + 1) * v->row_bytes > v->capacity_bytes) {
        v->capacity_bytes = 2 * (v->count + 1) * v->row_bytes;
        v->rows = ctl_must(realloc(v->rows, v->capacity_bytes));
    }
    uint8_t *row = v->rows + v->count++ * v->row_bytes;
    memcpy(row, key, table->key_bytes);
    memcpy(row + table->key_bytes, value, table->value_bytes);
}

void ctl_rows_visit(const struct runtime *runtime, const char *application, const char *table,
                    ctl_row_callback callback, void *user) {
    struct visit v = {.runtime = runtime,
                      .application_name = application,
                      .table_name = table,
                      .callback = callback,
                      .user = user};
    runtime_entries(runtime, on_entry, &v);
    finish_table(&v);
    free(v.rows);
}
