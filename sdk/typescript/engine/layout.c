#include "layout.h"

#include <stdlib.h>
#include <string.h>

#include "engine.h"

struct layout layout;

static const char *const KINDS[] = {"bool",  "int32",   "uint32",       "int64",       "uint64",
                                    "float", "double",  "inlineString", "inlineBytes", "string",
                                    "bytes", "message", "boxed",        "inlineList",  "list",
                                    "map",   NULL};
static const char *const FORMS[] = {"plain",  "timestamp", "duration", "wrapper",
                                    "struct", "value",     NULL};

/* ---- members of the description, which keeps all its values alive ---- */

static JSValueConst borrow(JSValue value) {
    JS_FreeValue(ctx, value);
    return value;
}

static JSValueConst member(JSValueConst object, const char *name) {
    return borrow(JS_GetPropertyStr(ctx, object, name));
}

static JSValueConst element(JSValueConst array, uint32_t index) {
    return borrow(JS_GetPropertyUint32(ctx, array, index));
}

static uint32_t number(JSValueConst object, const char *name, uint32_t absent) {
    JSValueConst value = member(object, name);
    return JS_IsUndefined(value) ? absent
                                 : (uint32_t)JS_VALUE_GET_INT(value); /* also of a boolean */
}

/* The text is never freed. */
static const char *text(JSValueConst object, const char *name) {
    return JS_ToCString(ctx, member(object, name));
}

static uint32_t choice(JSValueConst object, const char *name, const char *const *choices) {
    const char *chosen = text(object, name);
    uint32_t i = 0;
    while (choices[i + 1] != NULL && strcmp(choices[i], chosen) != 0)
        i++;
    JS_FreeCString(ctx, chosen);
    return i;
}

static void *new_array(JSValueConst description, size_t element_bytes, uint32_t *ret_count) {
    *ret_count = number(description, "length", 0);
    /* NOLINTNEXTLINE(clang-analyzer-optin.portability.UnixAPI): the engine's heap allocates empty blocks */
    void *array = calloc(*ret_count, element_bytes);
    if (array == NULL)
        abort();
    return array;
}

/* ---- messages ---- */

/* An element of a list or a box is never a list or a box itself. */
/* NOLINTNEXTLINE(misc-no-recursion) */
static void read_field(JSValueConst from, struct field *ret_field) {
    uint32_t message = number(from, "message", NOWHERE);
    *ret_field = (struct field){.name = JS_ValueToAtom(ctx, member(from, "name")),
                                .kind = choice(from, "kind", KINDS),
                                .offset = number(from, "offset", 0),
                                .has_offset = number(from, "hasOffset", NOWHERE),
                                .count_offset = number(from, "countOffset", NOWHERE),
                                .limit = number(from, "limit", UINT32_MAX),
                                .stride = number(from, "stride", 0),
                                .oneof = number(from, "oneof", 0),
                                .message = message != NOWHERE ? &layout.messages[message] : NULL};
    if (!JS_IsUndefined(member(from, "protoName")))
        ret_field->proto_name = JS_ValueToAtom(ctx, member(from, "protoName"));
    if (JS_IsUndefined(member(from, "element")))
        return;
    struct field *inner = malloc(sizeof *inner);
    if (inner == NULL)
        abort();
    read_field(member(from, "element"), inner);
    ret_field->element = inner;
}

/* The object is never freed, so that its shape stays in the image. */
static struct JSShape *keep_shape(const struct message *message, uint32_t count, bool with_change) {
    JSValue object = JS_NewObject(ctx);
    for (uint32_t i = 0; i < count; i++)
        JS_DefinePropertyValue(ctx, object, message->fields[i].name, JS_UNDEFINED, JS_PROP_C_W_E);
    if (with_change)
        JS_DefinePropertyValue(ctx, object, engine.change, JS_UNDEFINED, JS_PROP_C_W_E);
    return qjs_shape_of(object);
}

static void read_message(JSValueConst from, struct message *ret_message) {
    JSValueConst list = member(from, "fields");
    struct field *fields = new_array(list, sizeof *fields, &ret_message->field_count);
    for (uint32_t i = 0; i < ret_message->field_count; i++) {
        read_field(element(list, i), &fields[i]);
        ret_message->optional |= fields[i].has_offset != NOWHERE;
    }
    ret_message->name = text(from, "name");
    ret_message->form = choice(from, "form", FORMS);
    ret_message->bytes = number(from, "bytes", 0);
    ret_message->spans = number(from, "spans", 0) != 0;
    ret_message->fields = fields;
    /* An object literal passes through the shape of each prefix of its properties. */
    for (uint32_t count = 0; count <= ret_message->field_count; count++)
        if (count <= 32 || count == ret_message->field_count)
            ret_message->shape = keep_shape(ret_message, count, false);
}

const struct field *layout_field(const struct message *message, JSAtom name) {
    for (uint32_t i = 0; i < message->field_count; i++)
        if (message->fields[i].name == name)
            return &message->fields[i];
    return NULL;
}

/* Whether some message can hold a field with this member's name beside that of another member. */
static bool coexists(const struct message *message, const struct field *member) {
    for (uint32_t m = 0; m < layout.message_count; m++) {
        const struct field *one = layout_field(&layout.messages[m], member->name);
        for (uint32_t i = 0; one != NULL && i < message->field_count; i++) {
            const struct field *sibling = &message->fields[i];
            if (sibling == member || sibling->oneof != member->oneof)
                continue;
            const struct field *other = layout_field(&layout.messages[m], sibling->name);
            if (other != NULL && (one->oneof == 0 || one->oneof != other->oneof))
                return true;
        }
    }
    return false;
}

/* In { ...row, ...patch }, the member that the patch sets must displace the row's. But a patch may also use
 * a oneof to choose one of the row's ordinary fields, and must then leave the others alone. */
static void mark_displaced(const struct message *message) {
    struct field *fields = (struct field *)message->fields;
    for (uint32_t i = 0; i < message->field_count; i++)
        fields[i].displaced = fields[i].oneof != 0 && !coexists(message, &fields[i]);
}

/* ---- tables and methods ---- */

static void read_index(JSValueConst from, const struct message *row, struct index *ret_index) {
    JSValueConst parts = member(from, "parts");
    ret_index->name = text(from, "name");
    ret_index->words = number(from, "words", 0);
    ret_index->parts = new_array(parts, sizeof(void *), &ret_index->part_count);
    for (uint32_t i = 0; i < ret_index->part_count; i++)
        ret_index->parts[i] = &row->fields[JS_VALUE_GET_INT(element(parts, i))];
}

static void read_table(JSValueConst from, struct table *ret_table) {
    const struct message *row = &layout.messages[number(from, "row", 0)];
    uint32_t count;
    struct index *indexes = new_array(member(from, "indexes"), sizeof *indexes, &count);
    for (uint32_t i = 0; i < count; i++)
        read_index(element(member(from, "indexes"), i), row, &indexes[i]);
    *ret_table = (struct table){.name = text(from, "name"),
                                .row = row,
                                .key_count = number(from, "keyCount", 0),
                                .key_bytes = number(from, "keyBytes", 0),
                                .change_offset = number(from, "changeOffset", 0),
                                .shape = keep_shape(row, row->field_count, true),
                                .indexes = indexes,
                                .index_count = count};
}

static struct method *read_methods(JSValueConst list, uint32_t *ret_count) {
    struct method *methods = new_array(list, sizeof *methods, ret_count);
    for (uint32_t i = 0; i < *ret_count; i++) {
        JSValueConst from = element(list, i);
        methods[i] = (struct method){.name = text(from, "name"),
                                     .request = &layout.messages[number(from, "request", 0)],
                                     .response = &layout.messages[number(from, "response", 0)],
                                     .durable = number(from, "durable", 0) != 0,
                                     .read_only = number(from, "readOnly", 0) != 0,
                                     .function = JS_UNDEFINED};
    }
    return methods;
}

void layout_read(JSValueConst description) {
    JSValueConst messages = member(description, "messages"), tables = member(description, "tables");
    uint32_t count;
    layout.messages = new_array(messages, sizeof(struct message), &layout.message_count);
    for (uint32_t i = 0; i < layout.message_count; i++)
        read_message(element(messages, i), &layout.messages[i]);
    for (uint32_t i = 0; i < layout.message_count; i++)
        mark_displaced(&layout.messages[i]);
    layout.tables = new_array(tables, sizeof(struct table), &layout.table_count);
    for (uint32_t i = 0; i < layout.table_count; i++)
        read_table(element(tables, i), &layout.tables[i]);
    layout.externals = read_methods(member(description, "externals"), &count);
    layout.methods = read_methods(member(description, "methods"), &layout.method_count);
}
