#include "capture/describe.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "capture/note.h"
#include "runtime/observer.h"
#include "runtime/stored_archive.h"
#include "schema/descriptor.pb-c.h"
#include "schema/join.h"
#include "schema/stored.h"
#include "transcode/camel.h"

/* A stored message, and what each version that has it declares, best first. */
struct type {
    struct type *next;
    const struct schema_message *stored;
    uint32_t declared_count;
    const struct schema_message *declared[RUNTIME_VERSIONS_MAX];
};

struct describing {
    struct type *types; /* in the order of "messages"; a queue, because types may be recursive */
    json_t *requests, *responses;
    bool marks_secrets; /* not for tables, whose description is part of the change feed */
    bool failed;
};

uint32_t capture_method_key(const char *service, const char *method) {
    return wire_method_key(wire_name_id(service, strlen(service)),
                           wire_name_id(method, strlen(method)));
}

static void set(struct describing *d, json_t *object, const char *key, json_t *value) {
    d->failed |= json_object_set_new(object, key, value) != 0;
}

static void push(struct describing *d, json_t *array, json_t *value) {
    d->failed |= json_array_append_new(array, value) != 0;
}

/* Returns the type's index in "messages". */
static json_int_t enqueue(struct describing *d, const struct type *type) {
    struct type **link = &d->types;
    json_int_t index = 0;
    for (; *link; link = &(*link)->next, index++)
        if ((*link)->stored == type->stored && (*link)->declared[0] == type->declared[0])
            return index;
    *link = malloc(sizeof **link);
    d->failed |= !*link;
    if (*link)
        **link = *type;
    return index;
}

/* ---- fields ---- */

static const struct schema_field *element_of(const struct schema_field *field) {
    return field->element ? field->element : field;
}

static const char *scalar_name(enum schema_kind kind) {
    static const char *const NAMES[] = {
        [SCHEMA_BOOL] = "bool",   [SCHEMA_INT32] = "int32",  [SCHEMA_UINT32] = "uint32",
        [SCHEMA_ENUM] = "int32",  [SCHEMA_INT64] = "int64",  [SCHEMA_UINT64] = "uint64",
        [SCHEMA_TEXT] = "string", [SCHEMA_BYTES] = "bytes",  [SCHEMA_MESSAGE] = "message",
        [SCHEMA_FLOAT] = "float", [SCHEMA_DOUBLE] = "double"};
    return NAMES[kind];
}

static json_t *scalar_default(enum schema_kind kind) {
    if (kind == SCHEMA_BOOL)
        return json_false();
    if (kind == SCHEMA_INT64 || kind == SCHEMA_UINT64)
        return json_string("0");
    return kind == SCHEMA_TEXT || kind == SCHEMA_BYTES ? json_string("") : json_integer(0);
}

static json_t *json_name(const struct type *type, const struct schema_field *field) {
    const Schema__Message *declared = type->declared_count > 0 ? type->declared[0]->declared : NULL;
    char name[SCHEMA_NAME_BYTES];
    const char *from = field->name;
    size_t length = 0;
    if (strchr(from, '#'))
        return json_string(from);
    for (size_t i = 0; declared && i < declared->n_field; i++)
        if (declared->field[i]->number == (int32_t)field->number && declared->field[i]->json_name)
            return json_string(declared->field[i]->json_name);
    while (length < sizeof name && (name[length] = camel_next(&from)) != '\0')
        length++;
    return json_stringn(name, length);
}

/* The field as the best version declares it, or NULL. */
static const struct schema_field *declared_field(const struct type *type, uint32_t number) {
    for (uint32_t i = 0; i < type->declared_count; i++)
        if (join_find(type->declared[i], number))
            return join_find(type->declared[i], number);
    return NULL;
}

/* Returns the default value. */
static json_t *describe_enum(struct describing *d, const struct schema_enum *type, json_t *to) {
    const Schema__Enum *declared = type->declared;
    json_t *values = json_object();
    for (size_t i = 0; i < declared->n_value; i++) {
        char number[16];
        snprintf(number, sizeof number, "%" PRId32, declared->value[i]->number);
        if (!json_object_get(values, number)) /* of aliases, the first counts */
            set(d, values, number, json_string(declared->value[i]->name));
    }
    json_t *zero = json_incref(json_object_get(values, "0"));
    set(d, to, "type", json_string("enum"));
    set(d, to, "values", values);
    return zero ? zero : json_integer(0);
}

static void describe_held(struct describing *d, const struct type *outer,
                          const struct schema_field *field, json_t *to) {
    struct type held = {.stored = element_of(field)->message};
    for (uint32_t i = 0; i < outer->declared_count; i++) {
        const struct schema_field *declared = join_find(outer->declared[i], field->number);
        if (declared && element_of(declared)->message)
            held.declared[held.declared_count++] = element_of(declared)->message;
    }
    const enum well_known known =
        held.declared_count > 0 ? held.declared[0]->well_known : WELL_KNOWN_NONE;
    bool is_time = held.stored->field_count == 2;
    if (is_time && known == WELL_KNOWN_TIMESTAMP) {
        set(d, to, "type", json_string("timestamp"));
    } else if (is_time && known == WELL_KNOWN_DURATION) {
        set(d, to, "type", json_string("duration"));
    } else {
        set(d, to, "type", json_string(field->span == SCHEMA_SPAN_MAP ? "map" : "message"));
        set(d, to, "message", json_integer(enqueue(d, &held)));
    }
}

static json_t *describe_field(struct describing *d, const struct type *type,
                              const struct schema_field *field) {
    const struct schema_field *element = element_of(field);
    const struct schema_field *declared = declared_field(type, field->number);
    enum schema_kind kind = join_value_kind(element);
    bool is_map = field->span == SCHEMA_SPAN_MAP, repeated = join_is_repeated(field) && !is_map;
    /* A stored field stays optional for a rollback, but methods see zero where it is unset. */
    bool has_presence = field->has_offset != SCHEMA_NOWHERE &&
                        (!declared || declared->has_offset != SCHEMA_NOWHERE);
    bool optional = !join_is_repeated(field) && (kind == SCHEMA_MESSAGE || has_presence);
    json_t *to = json_pack("{s:I,s:s#,s:o,s:s,s:b,s:b,s:b}", "number", (json_int_t)field->number,
                           "name", field->name, (int)strcspn(field->name, "#"), "jsonName",
                           json_name(type, field), "type", scalar_name(kind), "repeated", repeated,
                           "optional", optional, "hidden", strchr(field->name, '#') != NULL);
    json_t *zero = NULL;
    if (kind == SCHEMA_MESSAGE)
        describe_held(d, type, field, to);
    else if ((kind == SCHEMA_INT32 || kind == SCHEMA_ENUM) && declared &&
             element_of(declared)->kind == SCHEMA_ENUM)
        zero = describe_enum(d, element_of(declared)->values, to);
    else
        zero = scalar_default(kind);
    set(d, to, "default",
        optional   ? json_null()
        : repeated ? json_array()
        : is_map   ? json_object()
                   : json_incref(zero));
    json_decref(zero);
    if (d->marks_secrets && note_is_secret(type->stored, field))
        set(d, to, "secret", json_true());
    if (kind <= SCHEMA_UINT64 && element->coding != SCHEMA_VARINT)
        set(d, to, "encoding", json_string(element->coding == SCHEMA_ZIGZAG ? "zigzag" : "fixed"));
    return to;
}

static json_t *describe_fields(struct describing *d, const struct type *type) {
    const struct schema_message *stored = type->stored;
    json_t *fields = json_array();
    for (uint32_t i = 0; i < stored->field_count; i++)
        push(d, fields, describe_field(d, type, &stored->fields[stored->by_number[i]]));
    return fields;
}

/* ---- documents ---- */

static json_t *describe_table(struct describing *d, const struct stored_table *table) {
    const struct schema *versions[RUNTIME_VERSIONS_MAX];
    struct type type = {.stored = table->stored->message};
    uint32_t count = runtime_version_schemas(table->runtime, table->application, versions);
    uint32_t place = (uint32_t)(table->stored - table->stored_schema->tables);
    if (count == 0 && table->active)
        type.declared[type.declared_count++] = table->active->message;
    for (uint32_t v = 0; v < count; v++)
        for (uint32_t t = 0; t < versions[v]->table_count; t++)
            if (schema_stored_place(table->stored_schema, versions[v], t) == place) {
                type.declared[type.declared_count++] = versions[v]->tables[t].message;
                break;
            }
    json_t *was = json_array(), *key = json_array();
    for (uint32_t i = 0; i < table->stored->was_count; i++)
        push(d, was, json_sprintf("%s.%s", table->application, table->stored->was[i]));
    for (uint32_t i = 0; i < table->stored->key_count; i++)
        push(d, key, json_integer(table->stored->key[i]->number));
    const struct schema_field *expires = table->active ? table->active->expires : NULL;
    struct stored_archive archive;
    const bool archives = stored_archive_of(table->runtime, table->lasting_id, &archive);
    return json_pack("{s:I,s:o,s:s,s:o,s:b,s:b,s:o*,s:o*,s:o,s:o,s:o}", "id",
                     (json_int_t)table->lasting_id, "name",
                     json_sprintf("%s.%s", table->application, table->name), "application",
                     table->application, "version", json_sprintf("%" PRIu64, table->version),
                     "hidden", table->hidden, "expires", expires != NULL, "expiryField",
                     expires ? json_integer(expires->number) : NULL, "archive",
                     archives ? json_sprintf("%" PRIu64, archive.id) : NULL, "was", was, "key", key,
                     "fields", describe_fields(d, &type));
}

static void describe_method(void *user, const char *service, const char *method,
                            const struct schema_method *schema) {
    struct describing *d = user;
    char key[200];
    if (!schema)
        return;
    const struct type type = {
        .stored = schema->response, .declared_count = 1, .declared = {schema->response}};
    snprintf(key, sizeof key, "%" PRIu32, capture_method_key(service, method));
    set(d, d->responses, key, json_integer(enqueue(d, &type)));
    const struct type request = {
        .stored = schema->request, .declared_count = 1, .declared = {schema->request}};
    snprintf(key, sizeof key, "%.120s/%.70s", service, method);
    set(d, d->requests, key, json_integer(enqueue(d, &request)));
}

/* Takes the document, and returns its text with the queued types as "messages". Empties the queue. */
static char *finish(struct describing *d, json_t *document) {
    json_t *messages = json_array();
    for (const struct type *type = d->types; type; type = type->next)
        push(d, messages,
             json_pack("{s:s,s:o}", "name", type->declared_count > 0 ? type->declared[0]->name : "",
                       "fields", describe_fields(d, type)));
    for (struct type *type; (type = d->types) != NULL; free(type))
        d->types = type->next;
    set(d, document, "messages", messages);
    char *text = document && !d->failed ? json_dumps(document, JSON_COMPACT) : NULL;
    json_decref(document);
    return text;
}

char *capture_describe(const struct runtime *runtime, const struct stored_table *tables,
                       uint32_t table_count, size_t *ret_bytes) {
    struct describing d = {.requests = json_object(), .responses = json_object()};
    json_t *list = json_array();
    for (uint32_t i = 0; i < table_count; i++)
        push(&d, list, describe_table(&d, &tables[i]));
    char *first = finish(&d, json_pack("{s:o}", "tables", list));
    d.marks_secrets = true;
    runtime_visit_methods(runtime, describe_method, &d);
    char *second =
        finish(&d, json_pack("{s:o,s:o}", "responses", d.responses, "requests", d.requests));
    char *both = NULL;
    if (first && second) {
        size_t first_bytes = strlen(first) + 1, second_bytes = strlen(second) + 1;
        *ret_bytes = first_bytes + second_bytes - 1;
        both = malloc(*ret_bytes + 1);
        if (both)
            memcpy(mempcpy(both, first, first_bytes), second, second_bytes);
    }
    free(first);
    free(second);
    return both;
}
