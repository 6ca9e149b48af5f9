#include "transcode/schema.h"

#include <string.h>

#include "schema/descriptors.h"
#include "transcode/plan.h"
#include "transcode/transcode.h"

static json_t *of_type(const struct json_schemas *set, const struct plan_type *type);

static json_t *reference(const char *name) {
    return json_pack("{s:s+}", "$ref", SCHEMA_PREFIX, name);
}

static json_t *number(const char *format) {
    return json_pack("{s:s, s:s}", "type", "integer", "format", format);
}

/* Whole numbers of 64 bits are text, since JavaScript's numbers hold 53. */
static json_t *long_number(const struct json_schemas *set, const char *format,
                           const char *pattern) {
    if (set->style & TRANSCODE_INT64_NUMBERS)
        return number(format);
    return json_pack("{s:s, s:s, s:s}", "type", "string", "format", format, "pattern", pattern);
}

static json_t *of_enum(const ProtobufCEnumDescriptor *type) {
    json_t *names = json_array();
    for (unsigned i = 0; i < type->n_values; i++)
        if (json_array_append_new(names, json_string(type->values[i].name)))
            break;
    return json_pack("{s:s, s:o}", "type", "string", "enum", names);
}

static json_t *of_value(const struct json_schemas *set, const struct plan_type *type,
                        unsigned index) {
    const ProtobufCFieldDescriptor *f = &type->shape.fields[index];
    switch (plan_json_type(f, &type->fields[index])) {
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_SINT32:
    case PROTOBUF_C_TYPE_SFIXED32: return number("int32");
    case PROTOBUF_C_TYPE_UINT32:
    case PROTOBUF_C_TYPE_FIXED32:
        return json_pack("{s:s, s:i, s:I}", "type", "integer", "minimum", 0, "maximum",
                         (json_int_t)UINT32_MAX);
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_SFIXED64: return long_number(set, "int64", "^-?[0-9]+$");
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64: return long_number(set, "uint64", "^[0-9]+$");
    case PROTOBUF_C_TYPE_FLOAT: return json_pack("{s:s, s:s}", "type", "number", "format", "float");
    case PROTOBUF_C_TYPE_DOUBLE:
        return json_pack("{s:s, s:s}", "type", "number", "format", "double");
    case PROTOBUF_C_TYPE_BOOL: return json_pack("{s:s}", "type", "boolean");
    case PROTOBUF_C_TYPE_ENUM:
        return type->fields[index].is_null ? json_pack("{s:s}", "type", "null")
                                           : of_enum(f->descriptor);
    case PROTOBUF_C_TYPE_STRING: return json_pack("{s:s}", "type", "string");
    case PROTOBUF_C_TYPE_BYTES:
        return type->fields[index].is_text
                   ? json_pack("{s:s}", "type", "string")
                   : json_pack("{s:s, s:s}", "type", "string", "contentEncoding", "base64");
    case PROTOBUF_C_TYPE_MESSAGE: return of_type(set, type->fields[index].type);
    }
    return NULL;
}

/* Adds the keyword unless the limit is 0. Returns `schema`. */
static json_t *limited(json_t *schema, const char *keyword, uint64_t limit) {
    if (limit)
        (void)json_object_set_new(schema, keyword, json_integer((json_int_t)limit));
    return schema;
}

/* maxLength counts characters, so it is only an upper bound; x-max-bytes is the exact limit. */
static json_t *limited_text(json_t *schema, bool is_text, uint64_t max_bytes) {
    limited(schema, "maxLength", is_text ? max_bytes : (max_bytes + 2) / 3 * 4);
    return limited(schema, "x-max-bytes", max_bytes);
}

/* JSON writes every key as a string. */
static json_t *of_map(const struct json_schemas *set, const struct plan_type *entry) {
    ProtobufCType key = entry->shape.fields[0].type;
    bool is_unsigned = key == PROTOBUF_C_TYPE_UINT32 || key == PROTOBUF_C_TYPE_FIXED32 ||
                       key == PROTOBUF_C_TYPE_UINT64 || key == PROTOBUF_C_TYPE_FIXED64;
    const char *pattern = key == PROTOBUF_C_TYPE_BOOL ? "^(true|false)$"
                          : is_unsigned               ? "^(0|[1-9][0-9]*)$"
                                                      : "^(0|-?[1-9][0-9]*)$";
    json_t *map =
        json_pack("{s:s, s:o}", "type", "object", "additionalProperties", of_value(set, entry, 1));
    if (!entry->fields[0].is_text)
        (void)json_object_set_new(map, "propertyNames", json_pack("{s:s}", "pattern", pattern));
    return map;
}

static json_t *of_field(const struct json_schemas *set, const struct plan_type *type,
                        unsigned index) {
    struct descriptors_limits limits = descriptors_limits(&type->shape.fields[index]);
    const struct plan_field *field = &type->fields[index];
    if (field->is_map)
        return limited(of_map(set, field->type), "maxProperties", limits.max_count);
    json_t *value = of_value(set, type, index);
    if (type->shape.fields[index].type == PROTOBUF_C_TYPE_BYTES)
        limited_text(value, field->is_text, limits.max_bytes);
    return type->shape.fields[index].label == PROTOBUF_C_LABEL_REPEATED
               ? limited(json_pack("{s:s, s:o}", "type", "array", "items", value), "maxItems",
                         limits.max_count)
               : value;
}

static const char *name_of(const struct json_schemas *set, const struct plan_type *type,
                           unsigned index) {
    return set->style & TRANSCODE_PROTO_NAMES ? type->shape.fields[index].name
                                              : type->fields[index].json_name;
}

/* Each member of a oneof excludes the members that follow it. Code generators ignore this keyword, and
 * see optional properties. */
static void add_oneofs(const struct json_schemas *set, json_t *schema,
                       const struct plan_type *type) {
    const ProtobufCFieldDescriptor *fields = type->shape.fields;
    json_t *rules = json_object();
    for (unsigned i = 0; i < type->shape.n_fields; i++) {
        if (!(fields[i].flags & PROTOBUF_C_FIELD_FLAG_ONEOF))
            continue;
        json_t *excluded = json_object();
        for (unsigned j = i + 1; j < type->shape.n_fields; j++)
            if (fields[j].quantifier_offset == fields[i].quantifier_offset)
                (void)json_object_set_new(excluded, name_of(set, type, j), json_false());
        if (json_object_size(excluded))
            (void)json_object_set_new(rules, name_of(set, type, i),
                                      json_pack("{s:O}", "properties", excluded));
        json_decref(excluded);
    }
    if (json_object_size(rules))
        (void)json_object_set(schema, "dependentSchemas", rules);
    json_decref(rules);
}

static json_t *of_property(const struct json_schemas *set, const struct plan_type *type,
                           unsigned index) {
    json_t *value = of_field(set, type, index);
    return (set->style & TRANSCODE_NULLS) && type->fields[index].has_presence &&
                   !(type->shape.fields[index].flags & PROTOBUF_C_FIELD_FLAG_ONEOF)
               ? json_pack("{s:[o, {s:s}]}", "anyOf", value, "type", "null")
               : value;
}

static bool fill_object(const struct json_schemas *set, const struct plan_type *type,
                        bool omits_headers, json_t *object) {
    json_t *properties = json_object(), *required = json_array();
    bool filled = !json_object_set_new(object, "properties", properties);
    for (unsigned i = 0; i < type->shape.n_fields && filled; i++) {
        if (omits_headers && descriptors_header(&type->shape.fields[i]))
            continue;
        filled = !json_object_set_new(properties, name_of(set, type, i), of_property(set, type, i));
        if (type->shape.fields[i].label == PROTOBUF_C_LABEL_REQUIRED)
            json_array_append_new(required, json_string(name_of(set, type, i)));
    }
    if (json_array_size(required))
        json_object_set(object, "required", required);
    json_decref(required);
    add_oneofs(set, object, type);
    return filled;
}

/* An object of its fields, under its name; types may hold themselves. */
static json_t *of_message(const struct json_schemas *set, const struct plan_type *type) {
    json_t *name = json_pack("s+", set->prefix, type->shape.name);
    const char *key = json_string_value(name);
    bool added = key && json_object_get(set->schemas, key);
    if (key && !added) {
        json_t *object = json_pack("{s:s}", "type", "object");
        added = !json_object_set_new(set->schemas, key, object) &&
                fill_object(set, type, false, object);
    }
    json_t *found = added ? reference(key) : NULL;
    json_decref(name);
    return found;
}

static json_t *of_type(const struct json_schemas *set, const struct plan_type *type) {
    switch (type->kind) {
    case PLAN_MESSAGE: return of_message(set, type);
    case PLAN_BARE: return of_field(set, type, 0);
    case PLAN_VALUE: return json_object(); /* anything */
    case PLAN_TIMESTAMP: return json_pack("{s:s, s:s}", "type", "string", "format", "date-time");
    case PLAN_DURATION:
        return json_pack("{s:s, s:s}", "type", "string", "pattern", "^-?[0-9]+(\\.[0-9]{1,9})?s$");
    case PLAN_FIELD_MASK: return json_pack("{s:s}", "type", "string");
    case PLAN_ANY:
        return json_pack("{s:s, s:{s:{s:s}}, s:[s]}", "type", "object", "properties", "@type",
                         "type", "string", "required", "@type");
    }
    return NULL;
}

bool gateway_schema_add(json_t *schemas, const ProtobufCMessageDescriptor *type) {
    const struct plan *plan = plan_of(type);
    json_t *top = plan ? of_type(&(struct json_schemas){schemas, 0, ""}, &plan->types[0]) : NULL;
    if (!top)
        return false;
    /* What is asked for by name has one, also when its form is its own. */
    if (plan->types[0].kind != PLAN_MESSAGE)
        return !json_object_set_new(schemas, type->name, top);
    json_decref(top);
    return true;
}

json_t *gateway_schema_field(const struct json_schemas *set, const struct plan_type *type,
                             unsigned index) {
    return of_field(set, type, index);
}

json_t *gateway_schema_body(const struct json_schemas *set,
                            const ProtobufCMessageDescriptor *type) {
    const struct plan *plan = plan_of(type);
    if (!plan)
        return NULL;
    if (plan->types->kind != PLAN_MESSAGE)
        return gateway_schema_add(set->schemas, type) ? reference(type->name) : NULL;
    if (!descriptors_header_field(type, NULL))
        return of_message(set, plan->types);
    json_t *object = json_pack("{s:s}", "type", "object");
    if (fill_object(set, plan->types, true, object))
        return object;
    json_decref(object);
    return NULL;
}

json_t *gateway_schema_reference(const ProtobufCMessageDescriptor *type) {
    return reference(type->name);
}
