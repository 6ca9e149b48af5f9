/* Where the fields of a message lie. */
#include <stdlib.h>
#include <string.h>

#include "schema/build/build.h"
#include "schema/spans.h"

/* Numbers of types in protobuf's descriptors. */
enum {
    TYPE_DOUBLE = 1,
    TYPE_FLOAT,
    TYPE_INT64,
    TYPE_UINT64,
    TYPE_INT32,
    TYPE_FIXED64,
    TYPE_FIXED32,
    TYPE_BOOL,
    TYPE_STRING,
    TYPE_GROUP,
    TYPE_MESSAGE,
    TYPE_BYTES,
    TYPE_UINT32,
    TYPE_ENUM,
    TYPE_SFIXED32,
    TYPE_SFIXED64,
    TYPE_SINT32,
    TYPE_SINT64,
    TYPE_COUNT
};
#define LABEL_REPEATED 3

static const struct {
    bool taken;
    uint8_t value_bytes;
    enum schema_kind kind;
    enum schema_coding coding;
} TYPES[TYPE_COUNT] = {
    [TYPE_DOUBLE] = {true, 8, SCHEMA_DOUBLE, SCHEMA_FIXED},
    [TYPE_FLOAT] = {true, 4, SCHEMA_FLOAT, SCHEMA_FIXED},
    [TYPE_INT64] = {true, 8, SCHEMA_INT64, SCHEMA_VARINT},
    [TYPE_UINT64] = {true, 8, SCHEMA_UINT64, SCHEMA_VARINT},
    [TYPE_INT32] = {true, 4, SCHEMA_INT32, SCHEMA_VARINT},
    [TYPE_FIXED64] = {true, 8, SCHEMA_UINT64, SCHEMA_FIXED},
    [TYPE_FIXED32] = {true, 4, SCHEMA_UINT32, SCHEMA_FIXED},
    [TYPE_BOOL] = {true, 1, SCHEMA_BOOL, SCHEMA_VARINT},
    [TYPE_STRING] = {true, 0, SCHEMA_TEXT, SCHEMA_DELIMITED},
    [TYPE_MESSAGE] = {true, 0, SCHEMA_MESSAGE, SCHEMA_DELIMITED},
    [TYPE_BYTES] = {true, 0, SCHEMA_BYTES, SCHEMA_DELIMITED},
    [TYPE_UINT32] = {true, 4, SCHEMA_UINT32, SCHEMA_VARINT},
    [TYPE_ENUM] = {true, 4, SCHEMA_ENUM, SCHEMA_VARINT},
    [TYPE_SFIXED32] = {true, 4, SCHEMA_INT32, SCHEMA_FIXED},
    [TYPE_SFIXED64] = {true, 8, SCHEMA_INT64, SCHEMA_FIXED},
    [TYPE_SINT32] = {true, 4, SCHEMA_INT32, SCHEMA_ZIGZAG},
    [TYPE_SINT64] = {true, 8, SCHEMA_INT64, SCHEMA_ZIGZAG},
};

/* A field that is being read, and where it stands. */
struct reading {
    struct build *build;
    struct build_message *from;
    const Schema__Field *declared;
    int32_t at;
    uint32_t depth;
};

#define REPORT(r, advice, format, ...)                                                \
    build_report((r)->build, &(r)->from->place, PLACE_MESSAGE_FIELD, (r)->at, advice, \
                 "%s.%s: " format, (r)->from->name, (r)->declared->name, ##__VA_ARGS__)

static const char SHRINK[] = "remove or lower (maroon.max_bytes) or (maroon.max_count)";

/* After an error, the field continues as a number. */
static void substitute(struct schema_field *field) {
    field->kind = SCHEMA_UINT32;
    field->coding = SCHEMA_VARINT;
    field->value_bytes = sizeof(uint32_t);
}

static void use_enum(struct reading *r, struct schema_field *field) {
    struct build *build = r->build;
    struct build_enum *found = build_find_enum(build, r->declared->type_name);
    if (found == NULL) {
        REPORT(r, "declare your own enum", "the set does not have its type");
        substitute(field);
        return;
    }
    if (found->made.name == NULL) {
        build_count(build, found->declared->n_value);
        found->made = (struct schema_enum){.name = found->name, .declared = found->declared};
        build->schema->enums[build->schema->enum_count++] = &found->made;
    }
    field->values = &found->made;
}

/* Returns false for a map, which protoc presents as a repeated message. */
static bool use_message(struct reading *r, struct schema_field *field) {
    const struct build_use use = {&r->from->place, PLACE_MESSAGE_FIELD, r->at, r->from->name,
                                  r->declared->name};
    const struct build_message *held = build_lookup_message(r->build, r->declared->type_name);
    if (held != NULL && held->declared->options != NULL && held->declared->options->map_entry) {
        REPORT(r, NULL, "maps are not supported: repeat a message that has a key, or use a table");
        substitute(field);
        return false;
    }
    if (held != NULL && held->under_way) {
        REPORT(r, "store the nested messages in a table and refer to them by key",
               "%s would hold itself: messages have a fixed size", held->name);
        substitute(field);
        return true;
    }
    field->message = build_used_message(r->build, &use, r->declared->type_name, r->depth + 1);
    field->value_bytes = field->message->bytes;
    return true;
}

static uint32_t read_max(struct reading *r, uint32_t said, const char *option, const char *what) {
    if (said == 0)
        REPORT(r,
               strcmp(option, "max_bytes") == 0 ? "for example, add [(maroon.max_bytes) = 64]"
                                                : "for example, add [(maroon.max_count) = 16]",
               "%s needs (maroon.%s)", what, option);
    else if (said > SCHEMA_MESSAGE_MAX_BYTES)
        REPORT(r, SHRINK, "(maroon.%s) = %u is more than %u", option, said,
               SCHEMA_MESSAGE_MAX_BYTES);
    else
        return said;
    return 1;
}

/* Returns false if the field's type cannot be used. */
static bool check_type(struct reading *r) {
    const Schema__Field *declared = r->declared;
    const Schema__FieldOptions *options = declared->options;
    uint32_t type = (uint32_t)declared->type;
    bool usable = type < TYPE_COUNT && TYPES[type].taken;
    bool first_abi = r->build->schema->abi == 1;
    if (first_abi && (type == TYPE_DOUBLE || type == TYPE_FLOAT)) {
        usable = false;
        REPORT(r, NULL,
               "no float or double: nodes could round differently. Use a whole number of small "
               "units, such as cents");
    } else if (!usable) {
        REPORT(r, "use a message instead of a group", "its type is not supported");
    }
    if (declared->label != LABEL_REPEATED && options != NULL && options->has_max_count)
        REPORT(r, "remove the option", "(maroon.max_count) is for repeated fields");
    if (type != TYPE_STRING && type != TYPE_BYTES && options != NULL && options->has_max_bytes)
        REPORT(r, "remove the option", "(maroon.max_bytes) is for string and bytes");
    if ((type == TYPE_MESSAGE || type == TYPE_ENUM) && declared->type_name == NULL) {
        REPORT(r, NULL, "its type has no name");
        usable = false;
    }
    if (first_abi && type == TYPE_BYTES && declared->label == LABEL_REPEATED)
        REPORT(r, NULL, "repeated bytes are not supported: repeat a message that has them");
    return usable;
}

/* ---- spans (ABI 2) ---- */

/* An element that is a message, which may be one that is being laid out. */
struct build_element {
    struct build_element *next;
    struct reading reading;
    struct schema_field *element;
    bool entry; /* of a map */
};

static void make_span(struct schema_field *field, enum schema_span_kind span, uint32_t limit,
                      const struct schema_field *element) {
    *field = (struct schema_field){.name = field->name,
                                   .number = field->number,
                                   .choice = field->choice,
                                   .kind = SCHEMA_SPAN,
                                   .coding = SCHEMA_DELIMITED,
                                   .value_bytes = sizeof(struct schema_span),
                                   .has_offset = SCHEMA_NOWHERE,
                                   .count_offset = SCHEMA_NOWHERE,
                                   .length_offset = SCHEMA_NOWHERE,
                                   .span = span,
                                   .limit = limit,
                                   .element = element};
}

/* Returns the size that a stored schema gives the field's slot, or 0. */
static uint32_t slot_bytes(const struct reading *r) {
    const ProtobufCMessageUnknownField *option =
        build_option(r->declared->options, OPTION_SLOT_BYTES, PROTOBUF_C_WIRE_TYPE_32BIT);
    uint32_t bytes = 0;
    if (r->build->stored && option != NULL)
        memcpy(&bytes, option->data, sizeof bytes);
    return bytes;
}

static enum schema_span_kind span_kind(const struct reading *r, const struct schema_field *field) {
    const Schema__FieldOptions *options = r->declared->options;
    bool sized = options != NULL && options->max_bytes != 0;
    bool counted = options != NULL && options->max_count != 0;
    struct build_message *held = field->kind == SCHEMA_MESSAGE
                                     ? build_lookup_message(r->build, r->declared->type_name)
                                     : NULL;
    bool recursive =
        held != NULL && (build_in_cycle(r->build, r->from, held) || slot_bytes(r) != 0);
    if (r->declared->label == LABEL_REPEATED) {
        if (held != NULL && held->declared->options != NULL && held->declared->options->map_entry)
            return SCHEMA_SPAN_MAP;
        bool fixed = counted && !recursive && field->kind != SCHEMA_BYTES &&
                     (field->kind != SCHEMA_TEXT || sized);
        return fixed ? SCHEMA_SPAN_NONE : SCHEMA_SPAN_LIST;
    }
    if (recursive)
        return SCHEMA_SPAN_MESSAGE;
    if (sized || (field->kind != SCHEMA_TEXT && field->kind != SCHEMA_BYTES))
        return SCHEMA_SPAN_NONE;
    return field->kind == SCHEMA_TEXT ? SCHEMA_SPAN_TEXT : SCHEMA_SPAN_BYTES;
}

/* Returns false if the field has a fixed size. */
static bool read_span(struct reading *r, struct schema_field *field) {
    const Schema__FieldOptions *options = r->declared->options;
    enum schema_span_kind span = span_kind(r, field);
    struct schema_field *element = NULL;
    if (span == SCHEMA_SPAN_NONE)
        return false;
    if (span != SCHEMA_SPAN_TEXT && span != SCHEMA_SPAN_BYTES) {
        element = build_keep(r->build, 1, sizeof *element);
        *element = *field;
        element->choice = 0;
        element->has_offset = element->count_offset = element->length_offset = SCHEMA_NOWHERE;
    }
    if (element != NULL && element->kind == SCHEMA_MESSAGE) {
        struct build_element *later = build_keep(r->build, 1, sizeof *later);
        *later = (struct build_element){r->build->elements, *r, element, span == SCHEMA_SPAN_MAP};
        r->build->elements = later;
    } else if (element != NULL && element->coding == SCHEMA_DELIMITED) {
        make_span(element, element->kind == SCHEMA_TEXT ? SCHEMA_SPAN_TEXT : SCHEMA_SPAN_BYTES,
                  options != NULL ? options->max_bytes : 0, NULL);
    }
    make_span(field, span, options != NULL && element != NULL ? options->max_count : 0, element);
    if (r->build->stored)
        field->value_bytes = slot_bytes(r) > SCHEMA_SLOT_BYTES ? slot_bytes(r) : SCHEMA_SLOT_BYTES;
    return true;
}

/* protoc writes only such entries, but a set may come from anywhere. */
static bool is_entry(const struct schema_message *message) {
    if (message->field_count != 2)
        return false;
    const struct schema_field *key = &message->fields[message->by_number[0]];
    const struct schema_field *value = &message->fields[message->by_number[1]];
    return (key->kind <= SCHEMA_UINT64 || key->span == SCHEMA_SPAN_TEXT) && key->max_count == 0 &&
           key->has_offset == SCHEMA_NOWHERE && value->max_count == 0 && value->choice == 0 &&
           value->element == NULL;
}

void build_elements(struct build *build) {
    for (struct build_element *next; (next = build->elements) != NULL;) {
        struct reading *r = &next->reading;
        const struct build_use use = {&r->from->place, PLACE_MESSAGE_FIELD, r->at, r->from->name,
                                      r->declared->name};
        build->elements = next->next;
        next->element->message = build_used_message(build, &use, r->declared->type_name, 0);
        next->element->value_bytes = next->element->message->bytes;
        if (next->entry && !is_entry(next->element->message))
            REPORT(r, "declare it as map<K, V>", "its entries are not a key and a value");
    }
}

/* ---- fields ---- */

static void read_field(struct reading *r, struct schema_field *field) {
    const Schema__Field *declared = r->declared;
    const Schema__FieldOptions *options = declared->options;
    uint32_t max_bytes = options != NULL ? options->max_bytes : 0;
    field->name = declared->name;
    if (declared->has_oneof_index && !declared->proto3_optional &&
        declared->label != LABEL_REPEATED)
        field->choice = (uint32_t)declared->oneof_index + 1;
    field->number = (uint32_t)declared->number;
    if (check_type(r)) {
        field->kind = TYPES[declared->type].kind;
        field->coding = TYPES[declared->type].coding;
        field->value_bytes = TYPES[declared->type].value_bytes;
    } else {
        substitute(field);
    }
    if (field->kind == SCHEMA_ENUM)
        use_enum(r, field);
    if (r->build->schema->abi == 2 && read_span(r, field))
        return;
    if (field->kind == SCHEMA_TEXT)
        field->max_bytes = read_max(r, max_bytes, "max_bytes", "a string");
    if (field->kind == SCHEMA_BYTES)
        field->max_bytes = read_max(r, max_bytes, "max_bytes", "a field of bytes");
    if (field->max_bytes > 0)
        field->value_bytes = field->max_bytes + (field->kind == SCHEMA_TEXT);
    if (field->kind == SCHEMA_MESSAGE && !use_message(r, field))
        return;
    if (declared->label == LABEL_REPEATED)
        field->max_count =
            read_max(r, options != NULL ? options->max_count : 0, "max_count", "a repeated field");
}

/* ---- places ---- */

/* The next place for so many bytes, and *at behind it. */
static uint32_t put(struct schema_message *message, uint64_t *at, uint64_t bytes, uint32_t align) {
    uint64_t offset = (*at + align - 1) / align * align;
    *at = offset + bytes;
    if (align > message->align)
        message->align = align;
    return (uint32_t)offset;
}

static uint32_t align_of(const struct schema_field *field) {
    if (field->kind == SCHEMA_MESSAGE)
        return field->message->align;
    if (field->kind == SCHEMA_SPAN)
        return sizeof(uint64_t);
    return field->kind == SCHEMA_TEXT || field->kind == SCHEMA_BYTES ? 1 : field->value_bytes;
}

static void put_field(struct schema_message *message, struct schema_field *field, bool optional,
                      uint64_t *at) {
    field->has_offset = field->count_offset = field->length_offset = SCHEMA_NOWHERE;
    if (field->max_count > 0)
        field->count_offset = put(message, at, sizeof(uint32_t), sizeof(uint32_t));
    else if (field->span == SCHEMA_SPAN_LIST || field->span == SCHEMA_SPAN_MAP)
        ; /* an empty one is absent */
    else if (optional || field->kind == SCHEMA_MESSAGE || field->span == SCHEMA_SPAN_MESSAGE)
        field->has_offset = put(message, at, sizeof(bool), sizeof(bool));
    if (field->kind == SCHEMA_BYTES)
        field->length_offset = put(message, at, sizeof(uint32_t), sizeof(uint32_t));
    uint64_t count = field->max_count > 0 ? field->max_count : 1;
    field->offset = put(message, at, count * field->value_bytes, align_of(field));
}

/* Whether it is among the first `count` fields of the key. */
static bool is_key(const Schema__Table *table, size_t count, const char *name) {
    for (size_t i = 0; i < count; i++)
        if (strcmp(table->key[i], name) == 0)
            return true;
    return false;
}

/* Places of the declared fields in the order of the struct: the key as the table names it, then the
 * others. */
static void order_fields(const struct build_message *from, uint32_t *order) {
    const Schema__Message *declared = from->declared;
    const Schema__Table *table = build_table_of(declared);
    size_t key_count = table != NULL ? table->n_key : 0;
    uint32_t count = 0;
    for (size_t k = 0; k < key_count; k++)
        for (uint32_t i = 0; i < declared->n_field; i++)
            if (strcmp(table->key[k], declared->field[i]->name) == 0 &&
                !is_key(table, k, table->key[k]))
                order[count++] = i;
    for (uint32_t i = 0; i < declared->n_field; i++)
        if (!is_key(table, key_count, declared->field[i]->name))
            order[count++] = i;
}

static int compare(const void *a, const void *b) {
    uint64_t one = *(const uint64_t *)a, other = *(const uint64_t *)b;
    return (one > other) - (one < other);
}

/* Places of the fields by their numbers. */
static void sort_numbers(struct build *build, const struct build_message *from,
                         struct schema_message *message) {
    uint64_t *keys = build_keep(build, message->field_count, sizeof keys[0]);
    for (uint32_t i = 0; i < message->field_count; i++)
        keys[i] = (uint64_t)message->fields[i].number << 32 | i;
    qsort(keys, message->field_count, sizeof keys[0], compare);
    for (uint32_t i = 0; i < message->field_count; i++) {
        message->by_number[i] = (uint32_t)keys[i];
        if (i > 0 && keys[i] >> 32 == keys[i - 1] >> 32)
            build_fail(build, &from->place, 0, -1, "%s: two fields have the number %u", from->name,
                       (uint32_t)(keys[i] >> 32));
    }
}

static void lay_out(struct build *build, struct build_message *from, struct schema_message *message,
                    const uint32_t *order, uint32_t depth) {
    const Schema__Message *declared = from->declared;
    uint64_t at = 0;
    for (uint32_t i = 0; i < message->field_count; i++) {
        const Schema__Field *field = declared->field[order[i]];
        struct reading r = {build, from, field, (int32_t)order[i], depth};
        read_field(&r, &message->fields[i]);
        put_field(message, &message->fields[i],
                  field->proto3_optional || message->fields[i].choice != 0, &at);
        const struct schema_field *made = &message->fields[i];
        message->chooses |= made->choice != 0 || (made->message != NULL && made->message->chooses);
        message->spans |=
            made->kind == SCHEMA_SPAN || (made->message != NULL && made->message->spans);
        if (at > SCHEMA_MESSAGE_MAX_BYTES) {
            REPORT(&r, SHRINK, "with it the message takes %llu bytes, more than %u",
                   (unsigned long long)at, SCHEMA_MESSAGE_MAX_BYTES);
            at = 0; /* messages that contain this one do not repeat the error */
        }
    }
    if (build_table_of(declared) != NULL)
        message->change_offset = put(message, &at, sizeof(uint64_t), sizeof(uint64_t));
    if (at == 0) /* C has no empty structs */
        at = 1;
    message->bytes = (uint32_t)((at + message->align - 1) / message->align * message->align);
}

static bool is_plain(const struct schema_message *message) {
    uint32_t used_bytes = 0;
    for (uint32_t i = 0; i < message->field_count; i++) {
        const struct schema_field *field = &message->fields[i];
        if (field->max_count > 0 || field->has_offset != SCHEMA_NOWHERE ||
            field->kind == SCHEMA_MESSAGE || field->kind == SCHEMA_SPAN)
            return false;
        used_bytes += field->kind == SCHEMA_TEXT ? field->max_bytes : field->value_bytes;
        if (field->kind == SCHEMA_BYTES)
            used_bytes += sizeof(uint32_t);
    }

    /* Generated Rust code contains this flag, so a tiny message with padding stays excluded. */
    return message->bytes >= sizeof(uint64_t) || used_bytes == message->bytes;
}

const struct schema_message *build_message(struct build *build, struct build_message *from,
                                           uint32_t depth) {
    if (from->made != NULL)
        return from->made;
    if (depth == SCHEMA_DEPTH_MAX)
        build_report(build, &from->place, 0, -1, "nest fewer messages",
                     "%s: messages hold one another more than %d deep", from->name,
                     SCHEMA_DEPTH_MAX);
    const Schema__Message *declared = from->declared;
    build_count(build, declared->n_field);
    if (build_table_of(declared) != NULL &&
        build_table_of(declared)->n_key > MRN_TABLE_KEY_MAX_BYTES)
        build_report(build, &from->place, 0, -1, "use fewer fields",
                     "%s: its key has more than %d fields", from->name, MRN_TABLE_KEY_MAX_BYTES);
    struct schema_message *message = build_keep(build, 1, sizeof *message);
    message->name = from->name;
    message->well_known = well_known_of(from->name);
    message->declared = declared;
    message->field_count = (uint32_t)declared->n_field;
    message->fields = build_keep(build, declared->n_field, sizeof message->fields[0]);
    message->by_number = build_keep(build, declared->n_field, sizeof message->by_number[0]);
    uint32_t *order = build_keep(build, declared->n_field, sizeof order[0]);
    message->align = 1;
    message->change_offset = SCHEMA_NOWHERE;
    order_fields(from, order);
    from->under_way = true;
    lay_out(build, from, message, order, depth);
    from->under_way = false;
    sort_numbers(build, from, message);
    message->plain = is_plain(message);
    message->plan = build_codec_plan(build, message);
    from->made = message;
    build->schema->messages[build->schema->message_count++] = message;
    return message;
}
