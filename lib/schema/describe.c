/* protobuf-c's descriptors of a schema, for gateways: they turn JSON into protobuf by them, and need
 * no flat structs. What protoc-c would have written, made here. */
#include <stdlib.h>
#include <string.h>

#include "schema/descriptor.pb-c.h"
#include "schema/places.h"
#include "schema/schema.h"
#include "schema/slots.h"

/* Of one schema. `memory` ends with it; NULL once there was none. */
struct describing {
    struct schema *schema;
    bool failed;
    ProtobufCMessageDescriptor *messages; /* by the schema's places */
    ProtobufCEnumDescriptor *enums;
};

static void *keep(struct describing *d, size_t count, size_t size) {
    void *memory = places_keep(&d->schema->memory, count, size);
    d->failed |= memory == NULL;
    return memory;
}

static const char *short_name(const char *name) {
    const char *dot = strrchr(name, '.');
    return dot != NULL ? dot + 1 : name;
}

static const unsigned *by_name(struct describing *d, unsigned count, const void *items,
                               size_t item_bytes, size_t name_at) {
    const unsigned *places = places_by_name(&d->schema->memory, count, items, item_bytes, name_at);
    d->failed |= places == NULL;
    return places;
}

/* ---- enums ---- */

static void describe_enum(struct describing *d, const struct schema_enum *from,
                          ProtobufCEnumDescriptor *to) {
    *to = (ProtobufCEnumDescriptor){.magic = PROTOBUF_C__ENUM_DESCRIPTOR_MAGIC,
                                    .name = from->name,
                                    .short_name = short_name(from->name),
                                    .c_name = short_name(from->name),
                                    .package_name = d->schema->package};
    d->failed |= !places_enum(&d->schema->memory, from->declared, to);
}

/* ---- messages ---- */

static ProtobufCType type_of(const struct schema_field *field) {
    static const ProtobufCType TYPES[][3] = {
        [SCHEMA_BOOL] = {PROTOBUF_C_TYPE_BOOL},
        [SCHEMA_INT32] = {PROTOBUF_C_TYPE_INT32, PROTOBUF_C_TYPE_SINT32, PROTOBUF_C_TYPE_SFIXED32},
        [SCHEMA_UINT32] = {PROTOBUF_C_TYPE_UINT32, 0, PROTOBUF_C_TYPE_FIXED32},
        [SCHEMA_ENUM] = {PROTOBUF_C_TYPE_ENUM},
        [SCHEMA_INT64] = {PROTOBUF_C_TYPE_INT64, PROTOBUF_C_TYPE_SINT64, PROTOBUF_C_TYPE_SFIXED64},
        [SCHEMA_UINT64] = {PROTOBUF_C_TYPE_UINT64, 0, PROTOBUF_C_TYPE_FIXED64},
        [SCHEMA_FLOAT] = {0, 0, PROTOBUF_C_TYPE_FLOAT},
        [SCHEMA_DOUBLE] = {0, 0, PROTOBUF_C_TYPE_DOUBLE},
    };
    if (field->kind == SCHEMA_SPAN)
        return field->span == SCHEMA_SPAN_TEXT ? PROTOBUF_C_TYPE_STRING : PROTOBUF_C_TYPE_BYTES;
    if (field->coding != SCHEMA_DELIMITED)
        return TYPES[field->kind][field->coding];
    return field->kind == SCHEMA_TEXT    ? PROTOBUF_C_TYPE_STRING
           : field->kind == SCHEMA_BYTES ? PROTOBUF_C_TYPE_BYTES
                                         : PROTOBUF_C_TYPE_MESSAGE;
}

static const void *held_by(const struct describing *d, const struct schema_field *field) {
    const struct schema *schema = d->schema;
    for (uint32_t i = 0; i < schema->message_count; i++)
        if (schema->messages[i] == field->message)
            return &d->messages[i];
    for (uint32_t i = 0; i < schema->enum_count; i++)
        if (schema->enums[i] == field->values)
            return &d->enums[i];
    return NULL;
}

/* What it takes in a message of protobuf-c: a number, or a pointer, or bytes. */
static size_t room_of(const struct schema_field *field) {
    if ((field->max_count == 0 && field->kind == SCHEMA_BYTES) || field->span == SCHEMA_SPAN_BYTES)
        return sizeof(ProtobufCBinaryData);
    return sizeof(uint64_t);
}

/* Fields of a oneof have one place, and a number before it that says which of them is there. */
static void place(const struct schema_message *from, ProtobufCFieldDescriptor *fields, uint32_t nth,
                  size_t *bytes) {
    const struct schema_field *field = &from->fields[from->by_number[nth]];
    ProtobufCFieldDescriptor *to = &fields[nth];
    for (uint32_t i = 0; field->choice != 0 && i < nth; i++)
        if (from->fields[from->by_number[i]].choice == field->choice) {
            to->quantifier_offset = fields[i].quantifier_offset;
            to->offset = fields[i].offset;
            return;
        }
    if (to->label != PROTOBUF_C_LABEL_NONE || field->choice != 0) {
        to->quantifier_offset = (unsigned)*bytes;
        *bytes += sizeof(size_t);
    }
    to->offset = (unsigned)*bytes;
    *bytes += field->choice != 0 ? sizeof(ProtobufCBinaryData) : room_of(field);
}

static void describe_message(struct describing *d, const struct schema_message *from,
                             ProtobufCMessageDescriptor *to) {
    ProtobufCFieldDescriptor *fields = keep(d, from->field_count + 1u, sizeof fields[0]);
    size_t bytes = sizeof(ProtobufCMessage);
    if (fields == NULL)
        return;
    for (uint32_t i = 0; i < from->field_count; i++) {
        const struct schema_field *field = &from->fields[from->by_number[i]];
        const struct schema_field *value = field->element != NULL ? field->element : field;
        bool repeated = field->max_count > 0 || field->span == SCHEMA_SPAN_LIST ||
                        field->span == SCHEMA_SPAN_MAP;
        bool has = field->has_offset != SCHEMA_NOWHERE && value->kind != SCHEMA_MESSAGE &&
                   field->choice == 0;
        ProtobufCFieldDescriptor *made = &fields[i];
        made->name = field->name;
        made->id = field->number;
        made->label = repeated ? PROTOBUF_C_LABEL_REPEATED
                      : has    ? PROTOBUF_C_LABEL_OPTIONAL
                               : PROTOBUF_C_LABEL_NONE;
        made->type = type_of(value);
        made->descriptor = held_by(d, value);
        if (repeated && value->coding != SCHEMA_DELIMITED)
            made->flags = PROTOBUF_C_FIELD_FLAG_PACKED;
        if (field->choice != 0)
            made->flags = PROTOBUF_C_FIELD_FLAG_ONEOF;
        place(from, fields, i, &bytes);
    }
    *to = (ProtobufCMessageDescriptor){.magic = PROTOBUF_C__MESSAGE_DESCRIPTOR_MAGIC,
                                       .name = from->name,
                                       .short_name = short_name(from->name),
                                       .c_name = short_name(from->name),
                                       .package_name = d->schema->package,
                                       .sizeof_message = bytes,
                                       .n_fields = from->field_count,
                                       .fields = fields,
                                       .fields_sorted_by_name =
                                           by_name(d, from->field_count, fields, sizeof fields[0],
                                                   offsetof(ProtobufCFieldDescriptor, name))};
    to->field_ranges =
        places_ranges(&d->schema->memory, from->field_count, fields, sizeof fields[0],
                      offsetof(ProtobufCFieldDescriptor, id), &to->n_field_ranges);
    d->failed |= to->field_ranges == NULL;
}

/* ---- services ---- */

static const ProtobufCMessageDescriptor *described(const struct describing *d,
                                                   const struct schema_message *message) {
    const struct schema_field field = {.message = message};
    return held_by(d, &field);
}

const ProtobufCMessageDescriptor *schema_descriptor(const struct schema *schema,
                                                    const struct schema_message *message) {
    for (uint32_t i = 0; i < schema->message_count; i++)
        if (schema->messages[i] == message)
            return &schema->descriptors[i];
    return NULL;
}

/* From method `first` of the schema on; returns how many are of that service. */
static uint32_t describe_service(struct describing *d, uint32_t first, struct mrn_service *to) {
    const struct schema_method *from = &d->schema->methods[first];
    uint32_t count = 0, left = d->schema->method_count - first;
    while (count < left && from[count].service == from->service)
        count++;
    ProtobufCServiceDescriptor *service = keep(d, 1, sizeof *service);
    ProtobufCMethodDescriptor *methods = keep(d, count, sizeof methods[0]);
    struct mrn_method *names = keep(d, count, sizeof names[0]);
    if (d->failed)
        return count;
    for (uint32_t i = 0; i < count; i++) {
        methods[i] = (ProtobufCMethodDescriptor){from[i].name, described(d, from[i].request),
                                                 described(d, from[i].response)};
        names[i].name = from[i].name;
    }
    *service = (ProtobufCServiceDescriptor){.magic = PROTOBUF_C__SERVICE_DESCRIPTOR_MAGIC,
                                            .name = from->service,
                                            .short_name = short_name(from->service),
                                            .c_name = short_name(from->service),
                                            .package = d->schema->package,
                                            .n_methods = count,
                                            .methods = methods,
                                            .method_indices_by_name =
                                                by_name(d, count, methods, sizeof methods[0],
                                                        offsetof(ProtobufCMethodDescriptor, name))};
    *to = (struct mrn_service){service, names, count};
    return count;
}

/* ---- the application ---- */

static void describe_tables(struct describing *d, struct mrn_application *application) {
    const struct schema *schema = d->schema;
    uint32_t count = schema->table_count;
    struct mrn_table_spec *tables = keep(d, count + 1, sizeof tables[0]);
    if (count == 0 || tables == NULL)
        return;
    for (uint32_t i = 0; i < count; i++) {
        const struct schema_table *table = &schema->tables[i];
        tables[i] = (struct mrn_table_spec){.name = short_name(table->message->name),
                                            .key_bytes = table->key_bytes,
                                            .value_bytes = schema_stored_bytes(table->message) -
                                                           table->key_bytes,
                                            .entries_max = table->max_rows,
                                            .share = 1};
    }
    tables[count] = (struct mrn_table_spec){
        .name = "changes", .key_bytes = 8, .value_bytes = 8, .entries_max = 1};
    application->tables = tables;
    application->table_count = count + 1;
}

const struct mrn_application *schema_application(struct schema *schema) {
    struct describing d = {.schema = schema};
    d.messages = keep(&d, schema->message_count, sizeof d.messages[0]);
    d.enums = keep(&d, schema->enum_count, sizeof d.enums[0]);
    struct mrn_application *application = keep(&d, 1, sizeof *application);
    struct mrn_service *services = keep(&d, schema->method_count, sizeof services[0]);
    if (d.failed)
        return NULL;
    for (uint32_t i = 0; i < schema->enum_count; i++)
        describe_enum(&d, schema->enums[i], &d.enums[i]);
    for (uint32_t i = 0; i < schema->message_count; i++)
        describe_message(&d, schema->messages[i], &d.messages[i]);
    for (uint32_t i = 0; i < schema->method_count;)
        i += describe_service(&d, i, &services[application->service_count++]);
    schema->descriptors = d.messages;
    application->name = schema->name;
    application->version = schema->version;
    application->services = services;
    application->schema = schema;
    describe_tables(&d, application);
    return d.failed ? NULL : application;
}
