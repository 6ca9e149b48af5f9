#include "schema/descriptors.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "schema/build/build.h"
#include "schema/descriptor.pb-c.h"
#include "schema/patch.h"
#include "schema/places.h"
#include "schema/route_actions.h"
#include "schema/schema.h"
#include "schema/watch.h"

#define DEPTH_MAX 32 /* of messages declared in messages */

struct making {
    struct descriptors *d;
    void *owner;
    bool failed;
    const char *package; /* of the file under way */
    bool proto3;
    ProtobufCEnumDescriptor *enums;
    const Schema__Enum **enum_from;
    const Schema__Message **message_from;
    bool *message_proto3;
    uint32_t enum_count;
};

static void *keep(struct making *m, size_t count, size_t size) {
    void *memory = places_keep(&m->d->memory, count, size);
    m->failed |= memory == NULL;
    return memory;
}

static const char *name_in(struct making *m, const char *scope, const char *name) {
    size_t bytes = strlen(scope) + strlen(name) + 2;
    char *full = keep(m, bytes, 1);
    if (full == NULL)
        return "";
    snprintf(full, bytes, "%s%s%s", scope, *scope != '\0' ? "." : "", name);
    return full;
}

/* ---- what is declared: counted, then named ---- */

static uint32_t count_messages(Schema__Message *const *list, size_t count, uint32_t *enums,
                               uint32_t depth) {
    uint32_t total = 0;
    for (size_t i = 0; i < count && depth < DEPTH_MAX; i++) {
        *enums += (uint32_t)list[i]->n_enum_type;
        total += 1 + count_messages(list[i]->nested_type, list[i]->n_nested_type, enums,
                                    depth + 1); /* NOLINT(misc-no-recursion) */
    }
    return total;
}

static void declare_enums(struct making *m, const char *scope, Schema__Enum *const *list,
                          size_t count) {
    for (size_t i = 0; i < count; i++) {
        ProtobufCEnumDescriptor *to = &m->enums[m->enum_count];
        m->enum_from[m->enum_count++] = list[i];
        to->magic = PROTOBUF_C__ENUM_DESCRIPTOR_MAGIC;
        to->name = name_in(m, scope, list[i]->name);
        to->short_name = to->c_name = list[i]->name;
        to->package_name = m->package;
    }
}

static void declare_messages(struct making *m, const char *scope, Schema__Message *const *list,
                             size_t count, uint32_t depth) {
    for (size_t i = 0; i < count && depth < DEPTH_MAX; i++) {
        uint32_t place = m->d->message_count++;
        ProtobufCMessageDescriptor *to = &m->d->messages[place];
        m->message_from[place] = list[i];
        m->message_proto3[place] = m->proto3;
        to->magic = PROTOBUF_C__MESSAGE_DESCRIPTOR_MAGIC;
        to->name = name_in(m, scope, list[i]->name);
        to->short_name = to->c_name = list[i]->name;
        to->package_name = m->package;
        to->reserved1 = m->owner;
        declare_enums(m, to->name, list[i]->enum_type, list[i]->n_enum_type);
        declare_messages(m, to->name, list[i]->nested_type, list[i]->n_nested_type,
                         depth + 1); /* NOLINT(misc-no-recursion) */
    }
}

static void declare(struct making *m, const Schema__FileSet *set) {
    uint32_t messages = 0, enums = 0;
    for (size_t i = 0; i < set->n_file; i++) {
        enums += (uint32_t)set->file[i]->n_enum_type;
        messages +=
            count_messages(set->file[i]->message_type, set->file[i]->n_message_type, &enums, 0);
    }
    m->enums = keep(m, enums, sizeof m->enums[0]);
    m->enum_from = keep(m, enums, sizeof(void *));
    m->d->messages = keep(m, messages, sizeof m->d->messages[0]);
    m->message_from = keep(m, messages, sizeof(void *));
    m->message_proto3 = keep(m, messages, sizeof(bool));
    for (size_t i = 0; i < set->n_file && !m->failed; i++) {
        const Schema__File *file = set->file[i];
        m->package = file->package != NULL ? file->package : "";
        m->proto3 = file->syntax != NULL && strcmp(file->syntax, "proto3") == 0;
        declare_enums(m, m->package, file->enum_type, file->n_enum_type);
        declare_messages(m, m->package, file->message_type, file->n_message_type, 0);
    }
}

/* ---- messages ---- */

/* `name` begins with a dot, as protoc writes it. */
static const void *find_type(struct making *m, const char *name) {
    if (name != NULL && *name == '.') {
        for (uint32_t i = 0; i < m->d->message_count; i++)
            if (strcmp(m->d->messages[i].name, name + 1) == 0)
                return &m->d->messages[i];
        for (uint32_t i = 0; i < m->enum_count; i++)
            if (strcmp(m->enums[i].name, name + 1) == 0)
                return &m->enums[i];
    }
    m->failed = true;
    return NULL;
}

/* By protobuf's numbers of types. A group, which nobody uses any more, is none. */
static bool type_of(int32_t type, ProtobufCType *ret_type) {
    static const int TYPES[] = {
        -1,
        PROTOBUF_C_TYPE_DOUBLE,
        PROTOBUF_C_TYPE_FLOAT,
        PROTOBUF_C_TYPE_INT64,
        PROTOBUF_C_TYPE_UINT64,
        PROTOBUF_C_TYPE_INT32,
        PROTOBUF_C_TYPE_FIXED64,
        PROTOBUF_C_TYPE_FIXED32,
        PROTOBUF_C_TYPE_BOOL,
        PROTOBUF_C_TYPE_STRING,
        -1,
        PROTOBUF_C_TYPE_MESSAGE,
        PROTOBUF_C_TYPE_BYTES,
        PROTOBUF_C_TYPE_UINT32,
        PROTOBUF_C_TYPE_ENUM,
        PROTOBUF_C_TYPE_SFIXED32,
        PROTOBUF_C_TYPE_SFIXED64,
        PROTOBUF_C_TYPE_SINT32,
        PROTOBUF_C_TYPE_SINT64,
    };
    if (type < 0 || (size_t)type >= sizeof TYPES / sizeof TYPES[0] || TYPES[type] < 0)
        return false;
    *ret_type = (ProtobufCType)TYPES[type];
    return true;
}

static bool is_packed(const Schema__Field *from, ProtobufCType type, bool proto3) {
    if (type == PROTOBUF_C_TYPE_STRING || type == PROTOBUF_C_TYPE_BYTES ||
        type == PROTOBUF_C_TYPE_MESSAGE)
        return false;
    return from->options != NULL && from->options->has_packed ? from->options->packed : proto3;
}

struct field_options { /* a field's `reserved3` */
    struct descriptors_limits limits;
    const char *header;
};

static struct field_options *describe_options(struct making *m, const Schema__FieldOptions *from) {
    struct field_options *options = from != NULL ? keep(m, 1, sizeof *options) : NULL;
    size_t name_bytes;
    if (options == NULL)
        return NULL;
    options->limits = (struct descriptors_limits){from->max_bytes, from->max_count};
    const uint8_t *name = build_option_bytes(from, HTTP_OPTION_HEADER, &name_bytes);
    char *copy = name != NULL && m->d->semantics >= 2 ? keep(m, name_bytes + 1, 1) : NULL;
    if (copy != NULL)
        options->header = memcpy(copy, name, name_bytes);
    return options;
}

static void describe_field(struct making *m, const Schema__Field *from, bool proto3,
                           ProtobufCFieldDescriptor *to) {
    enum { REQUIRED = 2, REPEATED = 3 };
    bool may_be_absent = !proto3 || from->proto3_optional;
    m->failed |= !type_of(from->type, &to->type);
    to->name = from->name;
    to->id = (uint32_t)from->number;
    to->label = from->label == REPEATED   ? PROTOBUF_C_LABEL_REPEATED
                : from->label == REQUIRED ? PROTOBUF_C_LABEL_REQUIRED
                : may_be_absent           ? PROTOBUF_C_LABEL_OPTIONAL
                                          : PROTOBUF_C_LABEL_NONE;
    if (to->type == PROTOBUF_C_TYPE_MESSAGE || to->type == PROTOBUF_C_TYPE_ENUM)
        to->descriptor = find_type(m, from->type_name);
    if (from->has_oneof_index && !from->proto3_optional)
        to->flags |= PROTOBUF_C_FIELD_FLAG_ONEOF;
    if (to->label == PROTOBUF_C_LABEL_REPEATED && is_packed(from, to->type, proto3))
        to->flags |= PROTOBUF_C_FIELD_FLAG_PACKED;
    to->reserved2 = places_json_name(from->name, from->json_name) ? from->json_name : NULL;
    to->reserved3 = describe_options(m, from->options);
}

struct descriptors_limits descriptors_limits(const ProtobufCFieldDescriptor *field) {
    const struct field_options *options = field->reserved3;
    return options ? options->limits : (struct descriptors_limits){0, 0};
}

const char *descriptors_header(const ProtobufCFieldDescriptor *field) {
    const struct field_options *options = field->reserved3;
    return options ? options->header : NULL;
}

const ProtobufCFieldDescriptor *descriptors_header_field(const ProtobufCMessageDescriptor *type,
                                                         const char *header) {
    for (unsigned i = 0; i < type->n_fields; i++) {
        const char *name = descriptors_header(&type->fields[i]);
        if (name != NULL && (header == NULL || strcasecmp(name, header) == 0))
            return &type->fields[i];
    }
    return NULL;
}

/* Where fields lie in a message: each has a word that says whether or how often it is there, and
 * then room for any value. Those of a oneof share both. */
static size_t lay_out(const Schema__Field *const *from, ProtobufCFieldDescriptor *fields,
                      unsigned count) {
    size_t bytes = sizeof(ProtobufCMessage);
    for (unsigned i = 0; i < count; i++) {
        unsigned with = i;
        for (unsigned j = 0; j < i && fields[i].flags & PROTOBUF_C_FIELD_FLAG_ONEOF; j++)
            if (fields[j].flags & PROTOBUF_C_FIELD_FLAG_ONEOF &&
                from[j]->oneof_index == from[i]->oneof_index)
                with = j;
        if (with != i) {
            fields[i].quantifier_offset = fields[with].quantifier_offset;
            fields[i].offset = fields[with].offset;
            continue;
        }
        if (fields[i].label != PROTOBUF_C_LABEL_NONE ||
            fields[i].flags & PROTOBUF_C_FIELD_FLAG_ONEOF) {
            fields[i].quantifier_offset = (unsigned)bytes;
            bytes += sizeof(uint64_t);
        }
        fields[i].offset = (unsigned)bytes;
        bytes +=
            fields[i].type == PROTOBUF_C_TYPE_BYTES || fields[i].flags & PROTOBUF_C_FIELD_FLAG_ONEOF
                ? sizeof(ProtobufCBinaryData)
                : sizeof(uint64_t);
    }
    return bytes;
}

static void describe_message(struct making *m, const Schema__Message *declared, bool proto3,
                             ProtobufCMessageDescriptor *to) {
    unsigned count = (unsigned)declared->n_field;
    ProtobufCFieldDescriptor *fields = keep(m, count, sizeof fields[0]);
    const Schema__Field **sorted = keep(m, count, sizeof(void *));
    if (m->failed)
        return;
    for (unsigned i = 0; i < count; i++) { /* by their numbers */
        unsigned j = i;
        for (; j > 0 && sorted[j - 1]->number > declared->field[i]->number; j--)
            sorted[j] = sorted[j - 1];
        sorted[j] = declared->field[i];
    }
    for (unsigned i = 0; i < count; i++)
        describe_field(m, sorted[i], proto3, &fields[i]);
    to->sizeof_message = lay_out(sorted, fields, count);
    to->n_fields = count;
    to->fields = fields;
    to->fields_sorted_by_name = places_by_name(&m->d->memory, count, fields, sizeof fields[0],
                                               offsetof(ProtobufCFieldDescriptor, name));
    to->field_ranges = places_ranges(&m->d->memory, count, fields, sizeof fields[0],
                                     offsetof(ProtobufCFieldDescriptor, id), &to->n_field_ranges);
    m->failed |= to->fields_sorted_by_name == NULL || to->field_ranges == NULL;
}

/* ---- services ---- */

/* SCHEMA_ABI_2_MARK */
static bool is_abi_2(const Schema__FileSet *set) {
    enum { MARK_FIELD = 50701 };
    for (unsigned i = set->base.n_unknown_fields; i-- > 0;) {
        const ProtobufCMessageUnknownField *field = &set->base.unknown_fields[i];
        if (field->tag == MARK_FIELD && field->wire_type == PROTOBUF_C_WIRE_TYPE_VARINT)
            return field->len == 1 && field->data[0] == 2;
    }
    return false;
}

static bool has_actions(const Schema__Service *service) {
    return build_option_number(service->options, OPTION_ACTIONS) != 0;
}

static void describe_routes(struct making *m, const Schema__Service *from,
                            struct descriptors_service *to) {
    struct http_rules *routes = keep(m, from->n_method, sizeof routes[0]);
    for (size_t i = 0; i < from->n_method && !m->failed && is_abi_2(m->d->set); i++) {
        if (has_actions(from) && (to->external || to->internal[i]))
            continue;
        struct http_rule_method method = {.descriptor = &to->descriptor->methods[i],
                                          .options = (const void *)from->method[i]->options,
                                          .reads = to->reads[i],
                                          .internal = to->internal[i],
                                          .external = to->external};
        m->failed |= !http_rule_read(&m->d->memory, &method, &routes[i]);
    }
    to->routes = routes;
}

static void describe_streams(struct making *m, const Schema__Service *from,
                             struct descriptors_service *to) {
    const ProtobufCMethodDescriptor **watches = keep(m, from->n_method, sizeof(void *));
    for (size_t i = 0; i < from->n_method && !m->failed; i++) {
        int watched = schema_watched_method(from, from->method[i]);
        if (watched >= 0 && from->method[i]->server_streaming)
            watches[i] = &to->descriptor->methods[watched];
    }
    to->watches = watches;
}

/* Returns the type that the author declared, in place of its copy for PATCH routes. */
static const ProtobufCMessageDescriptor *find_request(struct making *m, const char *name) {
    const ProtobufCMessageDescriptor *type = find_type(m, name);
    if (type == NULL || !patch_is_copy(name, strlen(name)))
        return type;

    const size_t name_bytes = strlen(type->name) - strlen(PATCH_COPY_SUFFIX);
    for (uint32_t i = 0; i < m->d->message_count; i++) {
        ProtobufCMessageDescriptor *declared = &m->d->messages[i];
        if (strncmp(declared->name, type->name, name_bytes) == 0 &&
            declared->name[name_bytes] == '\0') {
            declared->reserved2 = declared; /* patch_has_copy */
            return declared;
        }
    }
    return type;
}

static void describe_service(struct making *m, const Schema__Service *from, const char *package,
                             struct descriptors_service *to) {
    enum { NO_SIDE_EFFECTS = 1 };
    unsigned count = (unsigned)from->n_method;
    ProtobufCServiceDescriptor *service = keep(m, 1, sizeof *service);
    ProtobufCMethodDescriptor *methods = keep(m, count, sizeof methods[0]);
    bool *reads = keep(m, count, sizeof reads[0]);
    bool *internal = keep(m, count, sizeof internal[0]);
    bool *durable = keep(m, count, sizeof durable[0]);
    struct schema_access *allow = keep(m, count, sizeof allow[0]);
    if (m->failed)
        return;
    for (unsigned i = 0; i < count; i++) {
        const Schema__Method *method = from->method[i];
        methods[i] = (ProtobufCMethodDescriptor){method->name, find_request(m, method->input_type),
                                                 find_type(m, method->output_type)};
        reads[i] = method->options != NULL && method->options->idempotency_level == NO_SIDE_EFFECTS;
        internal[i] = method->options != NULL && method->options->internal;
        durable[i] = method->options != NULL && method->options->durable;
        m->failed |= !schema_access_read(&m->d->memory, method->options, &allow[i]);
    }
    *service = (ProtobufCServiceDescriptor){.magic = PROTOBUF_C__SERVICE_DESCRIPTOR_MAGIC,
                                            .name = name_in(m, package, from->name),
                                            .short_name = from->name,
                                            .c_name = from->name,
                                            .package = package,
                                            .n_methods = count,
                                            .methods = methods};
    service->method_indices_by_name =
        places_by_name(&m->d->memory, count, methods, sizeof methods[0],
                       offsetof(ProtobufCMethodDescriptor, name));
    m->failed |= service->method_indices_by_name == NULL;
    to->descriptor = service;
    to->reads = reads;
    to->internal = internal;
    to->durable = durable;
    to->allow = allow;
    to->external = from->options != NULL && from->options->external;
    describe_routes(m, from, to);
    describe_streams(m, from, to);
}

/* Lists the external service `called` again as clients see it, if it has route actions. */
static void describe_route_actions(struct making *m, const Schema__Service *from,
                                   const struct descriptors_service *called) {
    bool *internal = keep(m, from->n_method, sizeof internal[0]), any = false;
    struct schema_access *allow = keep(m, from->n_method, sizeof allow[0]);
    for (size_t i = 0; i < from->n_method && !m->failed; i++) {
        m->failed = !schema_route_access_read(&m->d->memory, from->method[i]->options, &allow[i]);
        internal[i] = allow[i].count == 0;
        any |= !internal[i];
    }
    if (!any || m->failed)
        return;
    struct descriptors_service *to = &m->d->services[m->d->service_count++];
    *to = *called;
    to->external = false;
    to->route_actions = true;
    to->internal = internal;
    to->allow = allow;
    describe_routes(m, from, to);
}

static void describe_services(struct making *m, const Schema__FileSet *set) {
    size_t count = 0;
    for (size_t i = 0; i < set->n_file; i++)
        count += set->file[i]->n_service;
    m->d->services = keep(m, 2 * count, sizeof m->d->services[0]);
    for (size_t i = 0; i < set->n_file; i++)
        for (size_t s = 0; s < set->file[i]->n_service && !m->failed; s++) {
            struct descriptors_service *to = &m->d->services[m->d->service_count++];
            const char *package = set->file[i]->package;
            to->last = i == set->n_file - 1;
            describe_service(m, set->file[i]->service[s], package != NULL ? package : "", to);
            if (to->last && to->external && has_actions(set->file[i]->service[s]))
                describe_route_actions(m, set->file[i]->service[s], to);
        }
}

/* ---- all of it ---- */

struct descriptors *descriptors_open(const void *set, size_t set_bytes, void *owner) {
    struct descriptors *d = calloc(1, sizeof *d);
    if (d == NULL)
        return NULL;
    struct making m = {.d = d, .owner = owner};
    Schema__FileSet *read = schema__file_set__unpack(NULL, set_bytes, set);
    d->set = read;
    m.failed = read == NULL || read->n_file == 0;
    if (!m.failed) {
        const Schema__File *last = read->file[read->n_file - 1];
        d->semantics = build_semantics(last);
        m.failed = d->semantics >= 2 && !http_style_read(&d->memory, last->options, &d->style);
    }
    if (!m.failed)
        declare(&m, read);
    for (uint32_t i = 0; i < m.enum_count && !m.failed; i++)
        m.failed |= !places_enum(&m.d->memory, m.enum_from[i], &m.enums[i]);
    for (uint32_t i = 0; i < d->message_count && !m.failed; i++)
        describe_message(&m, m.message_from[i], m.message_proto3[i], &d->messages[i]);
    if (!m.failed)
        describe_services(&m, read);
    if (!m.failed)
        return d;
    descriptors_close(d);
    return NULL;
}

void descriptors_close(struct descriptors *d) {
    if (d == NULL)
        return;
    places_free(d->memory);
    if (d->set != NULL)
        schema__file_set__free_unpacked(d->set, NULL);
    free(d);
}

struct descriptors *descriptors_of_schema(const struct schema *schema, void *owner) {
    uint8_t *set = malloc(schema__file_set__get_packed_size(schema->set));
    struct descriptors *descriptors =
        set ? descriptors_open(set, schema__file_set__pack(schema->set, set), owner) : NULL;
    free(set);
    return descriptors;
}

const ProtobufCMessageDescriptor *descriptors_message(const struct descriptors *descriptors,
                                                      const char *name) {
    for (uint32_t i = 0; descriptors != NULL && i < descriptors->message_count; i++)
        if (strcmp(descriptors->messages[i].name, name) == 0)
            return &descriptors->messages[i];
    return NULL;
}

const ProtobufCMethodDescriptor *descriptors_method(const struct descriptors *descriptors,
                                                    const char *service, const char *name,
                                                    const struct http_rules **ret_routes) {
    for (uint32_t i = 0; descriptors && i < descriptors->service_count; i++) {
        const struct descriptors_service *found = &descriptors->services[i];
        const ProtobufCMethodDescriptor *method =
            protobuf_c_service_descriptor_get_method_by_name(found->descriptor, name);
        if (!method || strcmp(found->descriptor->name, service) != 0)
            continue;
        if (ret_routes)
            *ret_routes = &found->routes[method - found->descriptor->methods];
        return method;
    }
    return NULL;
}
