#include "transcode/plan.h"

#include <stdlib.h>
#include <string.h>

#include "schema/descriptors.h"
#include "schema/well_known.h"
#include "transcode/camel.h"
#include "transcode/names.h"
#include "transcode/pb.h"

static struct plan_owner everlasting;

static uint8_t wire_type_of(ProtobufCType type) {
    switch (type) {
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_SINT32:
    case PROTOBUF_C_TYPE_UINT32:
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_BOOL:
    case PROTOBUF_C_TYPE_ENUM: return PB_VARINT;
    case PROTOBUF_C_TYPE_SFIXED32:
    case PROTOBUF_C_TYPE_FIXED32:
    case PROTOBUF_C_TYPE_FLOAT: return PB_FIXED32;
    case PROTOBUF_C_TYPE_SFIXED64:
    case PROTOBUF_C_TYPE_FIXED64:
    case PROTOBUF_C_TYPE_DOUBLE: return PB_FIXED64;
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_BYTES:
    case PROTOBUF_C_TYPE_MESSAGE: break;
    }
    return PB_DELIMITED;
}

/* ---- what a type is ---- */

/* A message with a well-known name has a form of its own only if it also has Google's fields. */
static enum plan_kind kind_of(const ProtobufCMessageDescriptor *type) {
    const struct well_known_message *known = well_known_find(type->name);
    if (type->n_fields != known->field_count)
        return PLAN_MESSAGE;
    for (unsigned i = 0; i < type->n_fields; i++)
        if (type->fields[i].id != i + 1 || type->fields[i].type != known->fields[i])
            return PLAN_MESSAGE;
    switch (known->type) {
    case WELL_KNOWN_ANY: return PLAN_ANY;
    case WELL_KNOWN_TIMESTAMP: return PLAN_TIMESTAMP;
    case WELL_KNOWN_DURATION: return PLAN_DURATION;
    case WELL_KNOWN_FIELD_MASK: return PLAN_FIELD_MASK;
    case WELL_KNOWN_VALUE: return PLAN_VALUE;
    case WELL_KNOWN_STRUCT:
    case WELL_KNOWN_LIST_VALUE:
    case WELL_KNOWN_WRAPPER: return PLAN_BARE;
    case WELL_KNOWN_NONE:
    case WELL_KNOWN_EMPTY: break;
    }
    return PLAN_MESSAGE;
}

/* protoc makes of `map<K, V> my_map` repeated messages MyMapEntry, declared in the same message. */
static bool is_map(const ProtobufCMessageDescriptor *type, const ProtobufCFieldDescriptor *f) {
    if (f->label != PROTOBUF_C_LABEL_REPEATED || f->type != PROTOBUF_C_TYPE_MESSAGE)
        return false;
    const ProtobufCMessageDescriptor *entry = f->descriptor;
    if (entry->n_fields != 2 || strcmp(entry->fields[0].name, "key") || entry->fields[0].id != 1 ||
        strcmp(entry->fields[1].name, "value") || entry->fields[1].id != 2)
        return false;
    size_t outer = strlen(type->name);
    if (strncmp(entry->name, type->name, outer) || entry->name[outer] != '.')
        return false;
    const char *at = entry->name + outer + 1, *name = f->name;
    bool up = true;
    for (; *name; name++) {
        if (*name != '_' && *at++ != (up && *name >= 'a' && *name <= 'z' ? *name - 32 : *name))
            return false;
        up = *name == '_';
    }
    return !strcmp(at, "Entry");
}

/* ---- making a plan ---- */

struct types {
    const ProtobufCMessageDescriptor **at;
    unsigned count, room;
    size_t fields, name_bytes;
};

static unsigned place_of(const struct types *types, const ProtobufCMessageDescriptor *type) {
    unsigned i = 0;
    while (i < types->count && types->at[i] != type)
        i++;
    return i;
}

static bool add(struct types *types, const ProtobufCMessageDescriptor *type) {
    if (place_of(types, type) < types->count)
        return true;
    if (types->count == types->room) {
        unsigned room = 2 * types->room + 8;
        void *more = realloc(types->at, room * sizeof(void *));
        if (!more)
            return false;
        types->at = more;
        types->room = room;
    }
    types->at[types->count++] = type;
    types->fields += type->n_fields;
    for (unsigned i = 0; i < type->n_fields; i++)
        types->name_bytes += strlen(type->fields[i].name) + 1;
    return true;
}

static bool collect(struct types *types, const ProtobufCMessageDescriptor *root) {
    if (!add(types, root))
        return false;
    for (unsigned t = 0; t < types->count; t++)
        for (unsigned i = 0; i < types->at[t]->n_fields; i++) {
            const ProtobufCFieldDescriptor *f = &types->at[t]->fields[i];
            if (f->type == PROTOBUF_C_TYPE_MESSAGE && !add(types, f->descriptor))
                return false;
        }
    return true;
}

/* Gives the field its place in the message. Fields of a oneof share theirs, as protobuf-c wants. */
static void place(const ProtobufCMessageDescriptor *type, ProtobufCFieldDescriptor *fields,
                  unsigned index, size_t *size) {
    if (fields[index].flags & PROTOBUF_C_FIELD_FLAG_ONEOF)
        for (unsigned i = 0; i < index; i++)
            if (type->fields[i].flags & PROTOBUF_C_FIELD_FLAG_ONEOF &&
                type->fields[i].quantifier_offset == type->fields[index].quantifier_offset) {
                fields[index].quantifier_offset = fields[i].quantifier_offset;
                fields[index].offset = fields[i].offset;
                return;
            }
    fields[index].quantifier_offset = (unsigned)*size;
    fields[index].offset = (unsigned)(*size + sizeof(size_t));
    *size += sizeof(size_t) + sizeof(ProtobufCBinaryData);
}

struct room {
    ProtobufCFieldDescriptor *shapes;
    struct plan_field *fields;
    char *names;
};

static void fill(struct plan *plan, const struct types *types, unsigned t, struct room *room) {
    const ProtobufCMessageDescriptor *type = types->at[t];
    struct plan_type *to = &plan->types[t];
    size_t size = sizeof(ProtobufCMessage);
    for (unsigned i = 0; i < type->n_fields; i++) {
        ProtobufCFieldDescriptor *shape = &room->shapes[i];
        struct plan_field *field = &room->fields[i];
        *shape = type->fields[i];
        shape->default_value = NULL;
        place(type, room->shapes, i, &size);
        field->json_name =
            type->reserved1 ? shape->reserved2 : transcode_name_find(type->name, shape->id);
        if (!field->json_name) {
            field->json_name = room->names;
            for (const char *name = shape->name; (*room->names++ = camel_next(&name));)
                ;
        }
        field->json_name_bytes = strlen(field->json_name);
        field->name_bytes = strlen(shape->name);
        field->wire_type = wire_type_of(shape->type);
        field->has_presence =
            shape->label != PROTOBUF_C_LABEL_REPEATED &&
            (shape->label != PROTOBUF_C_LABEL_NONE || shape->type == PROTOBUF_C_TYPE_MESSAGE ||
             shape->flags & PROTOBUF_C_FIELD_FLAG_ONEOF);
        to->required_count += shape->label == PROTOBUF_C_LABEL_REQUIRED;
        field->is_map = is_map(type, shape);
        if (shape->type == PROTOBUF_C_TYPE_STRING) {
            shape->type = PROTOBUF_C_TYPE_BYTES;
            field->is_text = true;
        } else if (shape->type == PROTOBUF_C_TYPE_FLOAT || shape->type == PROTOBUF_C_TYPE_DOUBLE) {
            shape->type = shape->type == PROTOBUF_C_TYPE_FLOAT ? PROTOBUF_C_TYPE_FIXED32
                                                               : PROTOBUF_C_TYPE_FIXED64;
            field->is_real = true;
        } else if (shape->type == PROTOBUF_C_TYPE_ENUM) {
            const ProtobufCEnumDescriptor *e = shape->descriptor;
            field->is_null = !strcmp(e->name, "google.protobuf.NullValue");
        } else if (shape->type == PROTOBUF_C_TYPE_MESSAGE) {
            field->type = &plan->types[place_of(types, shape->descriptor)];
            shape->descriptor = &field->type->shape;
        }
    }
    to->shape = *type;
    to->shape.sizeof_message = size;
    to->shape.fields = type->n_fields ? room->shapes : NULL; /* protobuf-c looks at the first */
    to->shape.message_init = NULL;                           /* all zeros */
    to->kind = kind_of(type);
    to->fields = room->fields;
    room->shapes += type->n_fields;
    room->fields += type->n_fields;
}

__attribute__((noinline)) static struct plan *make(const ProtobufCMessageDescriptor *root) {
    struct types types = {NULL, 0, 0, 0, 0};
    struct plan *plan = NULL;
    if (collect(&types, root)) {
        size_t head = sizeof *plan + types.count * sizeof plan->types[0];
        plan = calloc(1, head +
                             types.fields *
                                 (sizeof(ProtobufCFieldDescriptor) + sizeof(struct plan_field)) +
                             types.name_bytes);
        if (plan) {
            struct room room;
            room.shapes = (void *)((uint8_t *)plan + head);
            room.fields = (void *)(room.shapes + types.fields);
            room.names = (void *)(room.fields + types.fields);
            plan->root = root;
            plan->count = types.count;
            for (unsigned t = 0; t < types.count; t++)
                fill(plan, &types, t, &room);
            plan->root_is_uint64_value =
                plan->types->kind == PLAN_BARE && root->fields->type == PROTOBUF_C_TYPE_UINT64;
        }
    }
    free(types.at);
    return plan;
}

const struct plan *plan_of(const ProtobufCMessageDescriptor *root) {
    struct plan_owner *owner = root->reserved1 ? root->reserved1 : &everlasting;
    struct plan *first = atomic_load_explicit(&owner->plans, memory_order_acquire);
    for (const struct plan *plan = first; plan; plan = plan->next)
        if (plan->root == root)
            return plan;
    struct plan *plan = make(root);
    if (!plan)
        return NULL;
    plan->next = first; /* two threads may make the same one: either is good */
    while (!atomic_compare_exchange_weak_explicit(&owner->plans, &plan->next, plan,
                                                  memory_order_release, memory_order_acquire))
        ;
    return plan;
}

void plan_owner_end(struct plan_owner *owner) {
    for (struct plan *plan = atomic_load(&owner->plans), *next; plan; plan = next) {
        next = plan->next;
        free(plan);
    }
    atomic_store(&owner->plans, NULL);
}

const struct plan_type *plan_find(const struct plan *plan, const char *name) {
    for (unsigned t = 0; t < plan->count; t++)
        if (!strcmp(plan->types[t].shape.name, name))
            return &plan->types[t];
    const struct plan_owner *owner = plan->root->reserved1;
    const ProtobufCMessageDescriptor *declared =
        descriptors_message(owner ? owner->declared : NULL, name);
    const struct plan *other = declared ? plan_of(declared) : NULL;
    return other ? other->types : NULL;
}
