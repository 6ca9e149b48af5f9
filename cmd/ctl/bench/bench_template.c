#include "ctl/bench/bench_template.h"

#include <assert.h>
#include <endian.h>
#include <stdlib.h>

#include "common/decimal.h"
#include "ctl/ctl.h"
#include "proto/minmax.h"
#include "transcode/from_json.h"
#include "transcode/unpack.h"

#define REPEAT_MAX 1000000
#define POLL_EVERY_BYTES 2048

/* A template compiles to a tree of nodes, each of which appends bytes to the request. */
enum node_kind {
    NODE_CONSTANT,  /* `bytes` */
    NODE_LIST,      /* all children, `count` times */
    NODE_CHOICE,    /* one of `count` children */
    NODE_DELIMITED, /* all children, after their length */
    NODE_GENERATED, /* the generator's value as text, or as raw bytes */
    NODE_INTEGER,   /* the generator's value in the field's encoding */
    NODE_TIMESTAMP, /* the fields of a Timestamp with the current time */
    NODE_CONVERTED  /* the children's text, converted like a JSON string in this field */
};

struct field {
    const ProtobufCFieldDescriptor *descriptor;
    const struct plan_field *plan;
};

struct node {
    enum node_kind kind;
    struct node *children, *last_child, *next;
    uint64_t count;
    uint64_t sequence_end; /* of a choice, as in bench_source */
    struct buffer bytes;
    struct bench_generator generator;
    struct field field;
};

struct bench_template {
    struct node root;
    struct take take; /* `out` is the request that is being written */
    struct bench_source source;
    void (*poll)(void *context);
    void *poll_context;
    size_t polled_bytes; /* the length of the request at the last poll */
    char error[TRANSCODE_TEXT_BYTES];
};

static struct field field_of(const struct plan_type *type, unsigned index) {
    return (struct field){&type->shape.fields[index], &type->fields[index]};
}

/* Appends a JSON value without a tag. */
static bool encode_value(struct take *take, struct field field, struct token *value) {
    if (!field.plan->type)
        return take_scalar(take, field.descriptor, field.plan, value) == 0;
    const size_t start = take_begin_delimited(take);
    const int error = take_message(take, field.plan->type, field.descriptor->name, value);
    (void)take_end_delimited(take, start);
    return error == 0;
}

/* ---- Generating ---- */

static bool emit(struct bench_template *template, struct node *node);

static bool emit_children(struct bench_template *template, struct node *node) {
    for (struct node *child = node->children; child; child = child->next) {
        if (!emit(template, child))
            return false;
        const size_t length_bytes = template->take.out.length_bytes;
        if (length_bytes > BENCH_REQUEST_MAX_BYTES) {
            snprintf(template->error, sizeof template->error, "a request has more than %u bytes",
                     BENCH_REQUEST_MAX_BYTES);
            return false;
        }
        if (template->poll && length_bytes > template->polled_bytes + POLL_EVERY_BYTES) {
            template->polled_bytes = length_bytes;
            template->poll(template->poll_context);
        }
    }
    return true;
}

static bool emit_list(struct bench_template *template, struct node *node) {
    for (uint64_t i = 0; i < node->count; i++)
        if (!emit_children(template, node))
            return false;
    return true;
}

/* The sequences of the chosen alternative continue after those of all alternatives so far. */
static bool emit_choice(struct bench_template *template, struct node *node) {
    struct bench_source *source = &template->source;
    struct node *chosen = node->children;
    for (uint64_t i = bench_source_draw(source, node->count - 1); chosen && i > 0; i--)
        chosen = chosen->next;
    assert(chosen);

    const uint64_t outer_start = source->sequence_start, outer_end = source->sequence_end;
    source->sequence_start = source->sequence_end = max_of(outer_start, node->sequence_end);
    const bool is_valid = emit_children(template, chosen);
    node->sequence_end = source->sequence_end;
    source->sequence_start = outer_start;
    source->sequence_end = max_of(outer_end, node->sequence_end);
    return is_valid;
}

static void emit_integer(struct buffer *out, struct field field, uint64_t number) {
    const ProtobufCType type = field.descriptor->type;
    const uint64_t fixed = htole64(number);
    if (field.plan->wire_type == PB_FIXED64)
        buffer_add(out, &fixed, sizeof(uint64_t));
    else if (field.plan->wire_type == PB_FIXED32)
        buffer_add(out, &fixed, sizeof(uint32_t));
    else if (type == PROTOBUF_C_TYPE_SINT32 || type == PROTOBUF_C_TYPE_SINT64)
        pb_put_varint(out, number << 1 ^ (0 - (number >> 63)));
    else
        pb_put_varint(out, number);
}

static bool emit_converted(struct bench_template *template, struct node *node) {
    struct buffer *out = &template->take.out;
    const size_t start = out->length_bytes;
    if (!emit_children(template, node))
        return false;
    node->bytes.length_bytes = 0;
    buffer_add(&node->bytes, out->bytes + start, out->length_bytes - start);
    out->length_bytes = start;

    struct token text = {.text = buffer_text(&node->bytes),
                         .length_bytes = (uint32_t)node->bytes.length_bytes,
                         .span = 1,
                         .kind = TOKEN_STRING};
    return encode_value(&template->take, node->field, &text);
}

static bool emit(struct bench_template *template, struct node *node) {
    struct buffer *out = &template->take.out;
    struct bench_source *source = &template->source;
    switch (node->kind) {
    case NODE_CONSTANT: buffer_add(out, node->bytes.bytes, node->bytes.length_bytes); break;
    case NODE_LIST: return emit_list(template, node);
    case NODE_CHOICE: return emit_choice(template, node);
    case NODE_DELIMITED: {
        const size_t start = take_begin_delimited(&template->take);
        const bool is_valid = emit_children(template, node);
        (void)take_end_delimited(&template->take, start);
        return is_valid;
    }
    case NODE_GENERATED: bench_generator_append(&node->generator, source, out); break;
    case NODE_INTEGER:
        emit_integer(out, node->field, bench_generator_number(&node->generator, source));
        break;
    case NODE_TIMESTAMP:
        pb_put_number(out, 1, source->now_us / 1000000);
        pb_put_number(out, 2, source->now_us % 1000000 * 1000);
        break;
    case NODE_CONVERTED: return emit_converted(template, node);
    }
    return true;
}

const char *bench_template_next(struct bench_template *template, uint64_t now_us,
                                struct buffer *request) {
    template->source.now_us = now_us;
    template->polled_bytes = 0;
    template->take.out = *request;
    template->take.out.length_bytes = 0;
    const bool is_valid = emit(template, &template->root);
    *request = template->take.out;
    template->take.out = (struct buffer){0};
    (void)ctl_must(request->failed ? NULL : request);
    return is_valid ? NULL : template->error;
}

/* ---- Compiling: each function appends nodes to `parent`, and returns false after an error ---- */

static struct node *add_node(struct node *parent, enum node_kind kind) {
    struct node *node = ctl_must(calloc(1, sizeof *node));
    node->kind = kind;
    if (parent->last_child)
        parent->last_child->next = node;
    else
        parent->children = node;
    parent->last_child = node;
    return node;
}

/* Returns the buffer to which constant bytes are appended. Adjacent constants share a node. */
static struct buffer *constant_of(struct node *parent) {
    if (!parent->last_child || parent->last_child->kind != NODE_CONSTANT)
        (void)add_node(parent, NODE_CONSTANT);
    return &parent->last_child->bytes;
}

/* Turns what the transcoder has just encoded into a constant. */
static bool keep_encoded(struct bench_template *template, struct node *parent, bool is_valid) {
    buffer_add(constant_of(parent), template->take.out.bytes, template->take.out.length_bytes);
    template->take.out.length_bytes = 0;
    return is_valid;
}

static bool refuse(struct bench_template *template, const char *field, const char *why) {
    (void)take_refuse(&template->take, field, why, NULL);
    return false;
}

static bool has_generator(struct token *value) {
    for (const struct token *token = value; token < token_after(value); token++)
        if (token->kind == TOKEN_STRING && memchr(token->text, '$', token->length_bytes))
            return true;
    return false;
}

/* Returns false if the field is not an integer or an enum. */
static bool find_integer_range(struct field field, struct bench_range *ret) {
    switch (plan_json_type(field.descriptor, field.plan)) {
    case PROTOBUF_C_TYPE_UINT32:
    case PROTOBUF_C_TYPE_FIXED32: *ret = (struct bench_range){0, UINT32_MAX, false}; return true;
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64: *ret = (struct bench_range){0, UINT64_MAX, false}; return true;
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_SINT32:
    case PROTOBUF_C_TYPE_SFIXED32:
    case PROTOBUF_C_TYPE_ENUM:
        *ret = (struct bench_range){(uint64_t)INT32_MIN, INT32_MAX, true};
        return true;
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_SFIXED64:
        *ret = (struct bench_range){(uint64_t)INT64_MIN, INT64_MAX, true};
        return true;
    case PROTOBUF_C_TYPE_FLOAT:
    case PROTOBUF_C_TYPE_DOUBLE:
    case PROTOBUF_C_TYPE_BOOL:
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_BYTES:
    case PROTOBUF_C_TYPE_MESSAGE: break;
    }
    return false;
}

/* Splits a string into constant text and generators. */
static bool compile_pieces(struct bench_template *template, struct node *parent, struct field field,
                           const struct token *string, struct bench_range allowed) {
    const bool is_bytes = field.descriptor->type == PROTOBUF_C_TYPE_BYTES && !field.plan->is_text;
    for (const char *at = string->text; at < string->text + string->length_bytes;) {
        if (at[0] != '$' || at[1] == '$') {
            buffer_add(constant_of(parent), at, 1);
            at += at[0] == '$' ? 2 : 1;
            continue;
        }
        at++;
        struct bench_generator *generator = &add_node(parent, NODE_GENERATED)->generator;
        const char *problem = bench_generator_parse(&at, allowed, &template->source, generator);
        if (!problem && generator->kind == BENCH_GENERATOR_BYTES && !is_bytes)
            problem = "is not a bytes field; use $text instead of $bytes";
        if (problem)
            return refuse(template, field.descriptor->name, problem);
    }
    return true;
}

static void free_children(struct node *parent) {
    for (struct node *child = parent->children, *next; child; child = next) {
        next = child->next;
        free_children(child);
        buffer_free(&child->bytes);
        free(child);
    }
    parent->children = parent->last_child = NULL;
}

static bool compile_string(struct bench_template *template, struct node *parent, struct field field,
                           const struct token *string) {
    const struct plan_type *type = field.plan->type;
    if (type && type->kind == PLAN_TIMESTAMP && strcmp(string->text, "$now") == 0) {
        (void)add_node(add_node(parent, NODE_DELIMITED), NODE_TIMESTAMP);
        return true;
    }

    struct bench_range allowed = {(uint64_t)INT64_MIN, INT64_MAX, true};
    const bool is_integer = find_integer_range(field, &allowed);
    const bool is_raw = !type && field.plan->wire_type == PB_DELIMITED;
    struct node *node = add_node(parent, is_raw ? NODE_DELIMITED : NODE_CONVERTED);
    node->field = field;
    if (!compile_pieces(template, node, field, string, allowed))
        return false;

    /* The usual case needs no detour through text. */
    const struct node *only = node->children == node->last_child ? node->children : NULL;
    if (is_integer && only && only->kind == NODE_GENERATED &&
        bench_generator_is_number(&only->generator)) {
        node->kind = NODE_INTEGER;
        node->generator = only->generator;
        free_children(node);
    }
    return true;
}

static bool compile_message(struct bench_template *template, struct node *parent,
                            const struct plan_type *type, struct token *object);
static bool compile_field(struct bench_template *template, struct node *parent,
                          const struct plan_type *type, unsigned index, struct token *value);

static bool is_plain(const struct plan_type *type) {
    return type && type->kind == PLAN_MESSAGE;
}

/* Returns the alternatives of {"$choice": [...]}, or NULL for any other value. */
static struct token *choices_of(struct token *value) {
    struct token *choices = token_member(value, "$choice");
    const bool is_only_member = choices && value->span == choices->span + 2;
    return is_only_member && choices->kind == TOKEN_ARRAY && choices->span > 1 ? choices : NULL;
}

/* One value, without a tag. */
static bool compile_value(struct bench_template *template, struct node *parent, struct field field,
                          struct token *value) {
    const struct plan_type *type = field.plan->type;
    const char *name = field.descriptor->name;
    if (!has_generator(value))
        return keep_encoded(template, parent, encode_value(&template->take, field, value));

    struct token *choices = choices_of(value);
    if (choices) {
        struct node *choice = add_node(parent, NODE_CHOICE);
        for (struct token *one = choices + 1; one < token_after(choices); one = token_after(one)) {
            choice->count++;
            if (!compile_value(template, add_node(choice, NODE_LIST), field, one))
                return false;
        }
        return true;
    }
    if (token_member(value, "$choice"))
        return refuse(template, name, "needs a choice of the form {\"$choice\": [VALUE, ...]}");
    if (token_member(value, "$repeat"))
        return refuse(template, name, "is not a list, so it cannot have $repeat");

    const bool is_wrapper = type && type->kind == PLAN_BARE && !type->fields[0].type;
    if (is_wrapper)
        return compile_field(template, add_node(parent, NODE_DELIMITED), type, 0, value);
    if (value->kind == TOKEN_STRING)
        return compile_string(template, parent, field, value);
    if (value->kind == TOKEN_OBJECT && is_plain(type))
        return compile_message(template, add_node(parent, NODE_DELIMITED), type, value);
    const bool is_free_form = type && !is_plain(type);
    return refuse(template, name,
                  is_free_form ? "has a type that cannot contain generators"
                               : "has a value of the wrong type");
}

/* An element of a list, which may be {"$repeat": N, "of": ELEMENT}. */
static bool compile_element(struct bench_template *template, struct node *parent,
                            struct field field, struct token *element) {
    const struct token *count = token_member(element, "$repeat");
    if (!count) {
        if (!(field.descriptor->flags & PROTOBUF_C_FIELD_FLAG_PACKED))
            pb_put_tag(constant_of(parent), field.descriptor->id, field.plan->wire_type);
        return compile_value(template, parent, field, element);
    }
    struct token *of = token_member(element, "of");
    struct node *list = add_node(parent, NODE_LIST);
    const bool has_count = count->kind == TOKEN_NUMBER && decimal_read(count->text, &list->count) &&
                           list->count >= 1 && list->count <= REPEAT_MAX;
    if (!has_count || !of || element->span != of->span + 4)
        return refuse(template, field.descriptor->name,
                      "needs the form {\"$repeat\": N, \"of\": ELEMENT}, with N from 1 to 1000000");
    return compile_element(template, list, field, of);
}

static bool compile_list(struct bench_template *template, struct node *parent, struct field field,
                         struct token *list) {
    if (field.descriptor->flags & PROTOBUF_C_FIELD_FLAG_PACKED) {
        pb_put_tag(constant_of(parent), field.descriptor->id, PB_DELIMITED);
        parent = add_node(parent, NODE_DELIMITED);
    }
    if (token_member(list, "$repeat"))
        return compile_element(template, parent, field, list);
    if (list->kind != TOKEN_ARRAY)
        return refuse(template, field.descriptor->name, "must be an array or a $repeat");
    for (struct token *one = list + 1; one < token_after(list); one = token_after(one))
        if (!compile_element(template, parent, field, one))
            return false;
    return true;
}

static bool compile_map(struct bench_template *template, struct node *parent, struct field field,
                        struct token *object) {
    if (object->kind != TOKEN_OBJECT)
        return refuse(template, field.descriptor->name, "must be an object");
    for (struct token *key = object + 1; key < token_after(object); key = token_after(key + 1)) {
        pb_put_tag(constant_of(parent), field.descriptor->id, PB_DELIMITED);
        struct node *entry = add_node(parent, NODE_DELIMITED);
        if (!compile_field(template, entry, field.plan->type, 0, key) ||
            !compile_field(template, entry, field.plan->type, 1, key + 1))
            return false;
    }
    return true;
}

static bool compile_field(struct bench_template *template, struct node *parent,
                          const struct plan_type *type, unsigned index, struct token *value) {
    const struct field field = field_of(type, index);
    if (!has_generator(value))
        return keep_encoded(template, parent, take_field(&template->take, type, index, value) == 0);
    if (field.plan->is_map)
        return compile_map(template, parent, field, value);
    if (field.descriptor->label == PROTOBUF_C_LABEL_REPEATED)
        return compile_list(template, parent, field, value);
    pb_put_tag(constant_of(parent), field.descriptor->id, field.plan->wire_type);
    return compile_value(template, parent, field, value);
}

/* Checks a member against the type, and against the members before it. */
static bool check_member(struct bench_template *template, const struct plan_type *type,
                         struct token *object, const struct token *key) {
    const unsigned index = plan_field_find(type, key->text);
    if (index == type->shape.n_fields)
        return refuse(template, key->text, "is unknown");
    const ProtobufCFieldDescriptor *field = &type->shape.fields[index];
    for (struct token *earlier = object + 1; earlier < key; earlier = token_after(earlier + 1)) {
        const ProtobufCFieldDescriptor *other =
            &type->shape.fields[plan_field_find(type, earlier->text)];
        const bool are_both_set = key[1].kind != TOKEN_NULL && earlier[1].kind != TOKEN_NULL;
        const bool share_oneof = (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) &&
                                 field->quantifier_offset == other->quantifier_offset;
        if (other == field)
            return refuse(template, key->text, "is given twice, in both spellings");
        if (are_both_set && share_oneof)
            return refuse(template, key->text, "another field of its oneof is given too");
    }
    return true;
}

/* Writes the fields in the order of their numbers, as every other client does. */
static bool compile_message(struct bench_template *template, struct node *parent,
                            const struct plan_type *type, struct token *object) {
    if (template->take.depth >= UNPACK_DEPTH_MAX)
        return refuse(template, type->shape.short_name, "is nested too deep");
    for (struct token *key = object + 1; key < token_after(object); key = token_after(key + 1))
        if (!check_member(template, type, object, key))
            return false;

    template->take.depth++;
    for (unsigned i = 0; i < type->shape.n_fields; i++) {
        struct token *value = token_member(object, type->fields[i].json_name);
        if (!value)
            value = token_member(object, type->shape.fields[i].name);
        if (value && value->kind != TOKEN_NULL && !compile_field(template, parent, type, i, value))
            return false;
    }
    template->take.depth--;
    return true;
}

static bool compile_request(struct bench_template *template, struct node *parent,
                            struct token *value) {
    const struct plan_type *type = template->take.plan->types;
    const char *name = type->shape.short_name;
    struct token *choices = choices_of(value);
    if (choices) {
        struct node *choice = add_node(parent, NODE_CHOICE);
        for (struct token *one = choices + 1; one < token_after(choices); one = token_after(one)) {
            choice->count++;
            if (!compile_request(template, add_node(choice, NODE_LIST), one))
                return false;
        }
        return true;
    }

    /* A request that is a wrapper may be written as its value, or as {"value": ...}. */
    const bool is_wrapper = type->kind == PLAN_BARE && !type->fields[0].type;
    if (value->kind == TOKEN_OBJECT && (is_plain(type) || is_wrapper))
        return compile_message(template, parent, type, value);
    if (is_wrapper)
        return compile_field(template, parent, type, 0, value);
    if (!is_plain(type) && has_generator(value))
        return refuse(template, name, "has a type that cannot contain generators");
    return keep_encoded(template, parent, take_message(&template->take, type, name, value) == 0);
}

struct bench_template *bench_template_open(const ProtobufCMessageDescriptor *type, const char *json,
                                           size_t json_bytes, struct bench_source source,
                                           char ret_error[TRANSCODE_TEXT_BYTES]) {
    struct bench_template *template = ctl_must(calloc(1, sizeof *template));
    template->root = (struct node){.kind = NODE_LIST, .count = 1};
    template->take =
        (struct take){.plan = ctl_must((void *)(uintptr_t)plan_of(type)), .error = template->error};
    template->source = source;

    struct json_tokens document;
    const bool is_valid =
        json_tokens_read(&document, json, json_bytes, template->error, TRANSCODE_TEXT_BYTES) == 0 &&
        compile_request(template, &template->root, document.tokens);
    json_tokens_free(&document);
    buffer_free(&template->take.out);
    if (is_valid)
        return template;
    memcpy(ret_error, template->error, TRANSCODE_TEXT_BYTES);
    bench_template_close(template);
    return NULL;
}

void bench_template_set_poll(struct bench_template *template, void (*poll)(void *context),
                             void *context) {
    template->poll = poll;
    template->poll_context = context;
}

void bench_template_close(struct bench_template *template) {
    if (template)
        free_children(&template->root);
    free(template);
}
