/* The query and the path become a JSON tree. That is merged into the tokens of the body, which the transcoder then checks and encodes. */
#include "gateway/rest/fill.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/percent.h"
#include "gateway/rest/patch.h"
#include "schema/descriptors.h"
#include "transcode/from_json.h"
#include <maroon/error.h>

#define PARAMETER_NAME_BYTES 512
#define PARAMETER_IGNORED 1 /* errors are negative */

struct fill {
    const struct http_rule *rule;
    const struct plan *plan;
    json_t *root;
    char *error;
    bool ignores_unknown;
};

/* A field, and the JSON object that holds its value. */
struct slot {
    const struct plan_type *type;
    unsigned index;
    json_t *object;
};

__attribute__((format(printf, 2, 3))) static int refuse(const struct fill *fill, const char *format,
                                                        ...) {
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(fill->error, TRANSCODE_TEXT_BYTES, format, arguments);
    va_end(arguments);
    return MRN_ERR_MALFORMED;
}

/* ---- slots ---- */

static json_t *slot_get(const struct slot *slot) {
    return json_object_get(slot->object, slot->type->fields[slot->index].json_name);
}

/* Takes `value`, and returns it; NULL without memory. */
static json_t *slot_set(const struct slot *slot, json_t *value) {
    const char *key = slot->type->fields[slot->index].json_name;
    return json_object_set_new(slot->object, key, value) ? NULL : value;
}

/* Returns the slot's value, after setting it to make() if it has none. */
static json_t *slot_get_or_make(const struct slot *slot, json_t *(*make)(void)) {
    json_t *value = slot_get(slot);
    return value ? value : slot_set(slot, make());
}

/* Moves into the message that the slot holds. */
static int slot_enter(struct slot *slot) {
    slot->object = slot_get_or_make(slot, json_object);
    slot->type = slot->type->fields[slot->index].type;
    return slot->object ? 0 : MRN_ERR_NO_MEMORY;
}

/* ---- values from text ---- */

bool rest_is_text_value(const struct plan_type *type) {
    if (type && type->kind == PLAN_BARE) /* a wrapper, but not Struct or ListValue */
        return type->shape.fields[0].label != PROTOBUF_C_LABEL_REPEATED;
    return !type || (type->kind != PLAN_MESSAGE && type->kind != PLAN_ANY);
}

/* The transcoder reads numbers from strings, so only booleans and enum numbers need another JSON type. Returns NULL if
 * the text is not UTF-8. */
static json_t *value_of(const struct plan_type *type, unsigned index, const char *text,
                        size_t length_bytes) {
    const struct plan_type *inner = type->fields[index].type;
    ProtobufCType kind = inner && inner->kind == PLAN_BARE ? inner->shape.fields[0].type
                                                           : type->shape.fields[index].type;
    bool has_zero_byte = strlen(text) != length_bytes;
    if (kind == PROTOBUF_C_TYPE_BOOL && !has_zero_byte) {
        if (!strcmp(text, "true") || !strcmp(text, "True") || !strcmp(text, "1"))
            return json_true();
        if (!strcmp(text, "false") || !strcmp(text, "False") || !strcmp(text, "0"))
            return json_false();
    }
    if (kind == PROTOBUF_C_TYPE_ENUM && !has_zero_byte) {
        const char *digits = text + (*text == '-');
        size_t count = strspn(digits, "0123456789");
        if (count && count <= 10 && !digits[count])
            return json_integer(strtoll(text, NULL, 10));
    }
    return json_read_make_string(text, length_bytes);
}

/* ---- the query ---- */

static int refuse_parameter(const struct fill *fill, const struct argument *argument,
                            const char *why) {
    char name[81];
    size_t length_bytes = 0;
    for (const char *c = argument->name; *c && length_bytes + 1 < sizeof name; c++)
        name[length_bytes++] = (char)(*c >= ' ' && *c <= '~' ? *c : '?');
    name[length_bytes] = '\0';
    return refuse(fill, "query parameter \"%s\": %s", name, why);
}

/* Finds the field of a path such as "filter.minTotal", which it modifies. */
static int find_parameter(const struct fill *fill, const struct argument *argument, char *path,
                          struct slot *ret_slot) {
    struct slot *slot = ret_slot;
    *slot = (struct slot){.type = fill->plan->types, .object = fill->root};
    for (unsigned depth = 0; depth < HTTP_RULE_FIELD_DEPTH_MAX; depth++) {
        const char *name = strsep(&path, ".");
        slot->index = plan_field_find(slot->type, name);
        if (slot->type->kind != PLAN_MESSAGE || slot->index == slot->type->shape.n_fields ||
            (depth == 0 && descriptors_header(&slot->type->shape.fields[slot->index])))
            return fill->ignores_unknown
                       ? PARAMETER_IGNORED
                       : refuse_parameter(fill, argument, "the request has no such field");
        const ProtobufCFieldDescriptor *field = &slot->type->shape.fields[slot->index];
        const struct http_rule *rule = fill->rule;
        if (rule->whole_body || (depth == 0 && rule->body && rule->body->id == field->id))
            return refuse_parameter(fill, argument, "this route takes that field from the body");
        if (!path)
            return 0;
        if (field->type != PROTOBUF_C_TYPE_MESSAGE || field->label == PROTOBUF_C_LABEL_REPEATED)
            return refuse_parameter(fill, argument, "only a single message can precede a dot");
        int error = slot_enter(slot);
        if (error)
            return error;
    }
    return refuse_parameter(fill, argument, "it is nested too deep");
}

/* `key` is NULL unless the field is a map. */
static int set_parameter(const struct fill *fill, const struct argument *argument,
                         const struct slot *slot, const char *key) {
    const struct plan_type *type = key ? slot->type->fields[slot->index].type : slot->type;
    unsigned index = key ? 1 : slot->index;
    bool is_list = type->shape.fields[index].label == PROTOBUF_C_LABEL_REPEATED;
    if (!rest_is_text_value(type->fields[index].type))
        return refuse_parameter(fill, argument,
                                is_list || key ? "a query cannot hold a list or map of messages"
                                               : "it is a message; name one of its fields");
    if (!is_list && (key ? json_object_get(slot_get(slot), key) : slot_get(slot)))
        return refuse_parameter(fill, argument, "it is given twice, but is not repeated");
    json_t *value =
        value_of(type, index, argument->value ? argument->value : "", argument->value_bytes);
    if (!value)
        return refuse_parameter(fill, argument, "its value is not valid UTF-8");
    if (key)
        return json_object_set_new(slot_get_or_make(slot, json_object), key, value)
                   ? refuse_parameter(fill, argument, "its key is not valid UTF-8")
                   : 0;
    if (is_list)
        return json_array_append_new(slot_get_or_make(slot, json_array), value) ? MRN_ERR_NO_MEMORY
                                                                                : 0;
    return slot_set(slot, value) ? 0 : MRN_ERR_NO_MEMORY;
}

static int add_parameter(const struct fill *fill, const struct argument *argument) {
    char name[PARAMETER_NAME_BYTES];
    if (!argument->name_bytes && !argument->value) /* as in "?a=1&" */
        return 0;
    if (argument->name_bytes >= sizeof name)
        return refuse_parameter(fill, argument, "its name is longer than 511 bytes");
    for (size_t i = 0; i < argument->name_bytes; i++)
        if ((unsigned char)argument->name[i] < ' ')
            return refuse_parameter(fill, argument, "its name has a control character");
    memcpy(name, argument->name, argument->name_bytes + 1);
    char *key = strchr(name, '[');
    if (key && name[argument->name_bytes - 1] == ']') {
        name[argument->name_bytes - 1] = '\0';
        *key++ = '\0';
    } else {
        key = NULL;
    }
    struct slot slot;
    int error = find_parameter(fill, argument, name, &slot);
    if (error)
        return error == PARAMETER_IGNORED ? 0 : error;
    bool is_map = slot.type->fields[slot.index].is_map;
    if (key && !*key && !is_map &&
        slot.type->shape.fields[slot.index].label == PROTOBUF_C_LABEL_REPEATED)
        key = NULL; /* some clients write a list as "ids[]=1&ids[]=2" */
    if (is_map != (key != NULL))
        return refuse_parameter(fill, argument,
                                is_map ? "it is a map; write NAME[KEY]=VALUE" : "it is not a map");
    return set_parameter(fill, argument, &slot, key);
}

/* ---- the path ---- */

/* Returns the variable's decoded text, or NULL without memory. Where slashes separate segments, %2F stays encoded. */
static char *decode_variable(const struct http_rule_variable *variable,
                             const struct rest_text *segments, size_t *ret_length_bytes) {
    const struct rest_text *last = &segments[variable->first + variable->segment_count - 1];
    const char *at = segments[variable->first].at, *end = last->at + last->length_bytes;
    char *text = calloc(1, (size_t)(end - at) + 1);
    *ret_length_bytes = 0;
    while (text && at < end) {
        char decoded[4];
        bool escape = *at == '%' && end - at >= 3 && percent_decode(decoded, at, 3) == 1 &&
                      !(variable->has_slashes && *decoded == '/');
        text[(*ret_length_bytes)++] = *(escape ? decoded : at);
        at += escape ? 3 : 1;
    }
    return text;
}

/* Compares a value in the path with another by what they mean: 5 equals "5", and an enum's name its number. */
static int check_equal(const struct fill *fill, const struct plan_type *type, unsigned index,
                       const char *name, struct token left, struct token right) {
    struct take take = {.plan = fill->plan, .error = fill->error};
    int error = take_scalar(&take, &type->shape.fields[index], &type->fields[index], &left);
    const size_t left_bytes = take.out.length_bytes;
    if (!error)
        error = take_scalar(&take, &type->shape.fields[index], &type->fields[index], &right);
    if (!error && take.out.failed)
        error = MRN_ERR_NO_MEMORY;
    if (!error && (take.out.length_bytes != 2 * left_bytes ||
                   memcmp(take.out.text, take.out.text + left_bytes, left_bytes) != 0))
        error = refuse(fill,
                       "field \"%.80s\": the body or the query contradicts the path; leave it out",
                       name);
    free(take.out.text);
    return error;
}

static int find_variable(const struct fill *fill, const struct http_rule_variable *variable,
                         struct slot *ret_slot) {
    *ret_slot = (struct slot){.type = fill->plan->types, .object = fill->root};
    for (uint32_t i = 0; i < variable->depth; i++) {
        int error = i ? slot_enter(ret_slot) : 0;
        if (error)
            return error;
        if (!json_is_object(ret_slot->object))
            return refuse(fill, "field \"%.80s\": must be an object",
                          i ? variable->fields[i - 1]->name : ret_slot->type->shape.short_name);
        ret_slot->index = plan_field_index(ret_slot->type, variable->fields[i]->id);
    }
    return 0;
}

static int add_variable(const struct fill *fill, const struct http_rule_variable *variable,
                        const struct rest_text *segments) {
    struct slot slot;
    size_t length_bytes;
    int error = find_variable(fill, variable, &slot);
    if (error)
        return error;
    char *text = decode_variable(variable, segments, &length_bytes);
    if (!text)
        return MRN_ERR_NO_MEMORY;
    json_t *value = value_of(slot.type, slot.index, text, length_bytes), *given = slot_get(&slot);
    free(text);
    if (!value)
        return refuse(fill, "field \"%.80s\": its value in the path is not valid UTF-8",
                      variable->name);
    if (!given)
        return slot_set(&slot, value) ? 0 : MRN_ERR_NO_MEMORY;
    char digits[2][JSON_READ_NUMBER_BYTES];
    error = check_equal(fill, slot.type, slot.index, variable->name,
                        token_from_tree(value, digits[0]), token_from_tree(given, digits[1]));
    json_decref(value);
    return error;
}

/* ---- the body ---- */

bool rest_takes_raw_body(const struct rest_route *route) {
    const ProtobufCFieldDescriptor *body = route->rule->body;
    if (!route->webhook)
        return rest_is_raw(rest_method(route)->input, body);
    return body && body->type == PROTOBUF_C_TYPE_BYTES && body->label != PROTOBUF_C_LABEL_REPEATED;
}

/* Frees the bytes if there is no memory. */
static int append_raw_body(const struct rest_input *input, uint8_t **bytes, size_t *length_bytes) {
    enum { HEAD_MAX_BYTES = 15 }; /* a tag and a length */
    uint64_t number = input->match->route->rule->body->id;
    size_t at = *length_bytes;
    uint8_t *longer = realloc(*bytes, at + HEAD_MAX_BYTES + input->body_bytes);
    if (!longer) {
        free(*bytes);
        return MRN_ERR_NO_MEMORY;
    }
    at += pb_write_varint(longer + at, number << 3 | PB_DELIMITED);
    at += pb_write_varint(longer + at, input->body_bytes);
    memcpy(longer + at, input->body, input->body_bytes);
    *bytes = longer;
    *length_bytes = at + input->body_bytes;
    return 0;
}

/* In the body, the name of a header field is unknown. `ret_has_fields`: any other field is given. */
static int skip_headers(const struct fill *fill, struct token *object, bool *ret_has_fields) {
    const struct plan_type *type = fill->plan->types;
    *ret_has_fields = false;
    if (object->kind != TOKEN_OBJECT)
        return 0;
    for (struct token *key = object + 1; key < token_after(object); key = token_after(key + 1)) {
        const unsigned index = plan_field_match(type, key->text, key->length_bytes);
        if (index == type->shape.n_fields)
            continue;
        const char *header = descriptors_header(&type->shape.fields[index]);
        if (header && !fill->ignores_unknown)
            return refuse(fill, "field \"%.80s\": send it as the header %.80s", key->text, header);
        key->consumed = header != NULL;
        *ret_has_fields |= !header;
    }
    return 0;
}

/* Reads the body as a whole request. The caller frees `body`, also after an error. */
static int read_body(const struct fill *fill, const struct rest_input *input,
                     struct json_tokens *body) {
    const struct http_rule *rule = fill->rule;
    const struct plan_type *type = fill->plan->types;
    bool ignored = !rule->body && !rule->whole_body &&
                   (rule->verb == HTTP_RULE_GET || input->match->route->webhook);
    if (!input->body_bytes || ignored || rest_takes_raw_body(input->match->route))
        return json_tokens_read(body, "{}", 2, fill->error, TRANSCODE_TEXT_BYTES);
    int error =
        json_tokens_read(body, input->body, input->body_bytes, fill->error, TRANSCODE_TEXT_BYTES);
    bool has_fields = false;
    if (!error && !rule->body && input->match->route->service->style)
        error = skip_headers(fill, body->tokens, &has_fields);
    if (error || rule->whole_body)
        return error;
    if (rule->body) {
        const char *key = type->fields[plan_field_index(type, rule->body->id)].json_name;
        return json_tokens_wrap(body, key) ? 0 : MRN_ERR_NO_MEMORY;
    }
    if (body->tokens->kind == TOKEN_NULL)
        body->tokens->kind = TOKEN_OBJECT;
    if (body->tokens->kind != TOKEN_OBJECT ||
        (fill->ignores_unknown ? has_fields : body->count > 1))
        return refuse(fill, "this route takes no body; put the fields in the query");
    return 0;
}

/* Returns the value under either spelling. Null counts as absent. */
static struct token *find_given(const struct plan_type *type, unsigned index,
                                struct token *object) {
    struct token *value = token_member(object, type->fields[index].json_name);
    if (!value || value->kind == TOKEN_NULL)
        value = token_member(object, type->shape.fields[index].name);
    return value && value->kind != TOKEN_NULL ? value : NULL;
}

/* Adds the members of `url` to the body's object at `position`, whose field path is `path`. Only the path's variables can be in both. */
static int merge(const struct fill *fill, const struct plan_type *type, const char *path,
                 struct token *url, struct json_tokens *body, size_t position) {
    int error = 0;
    for (struct token *key = url + 1; key < token_after(url) && !error;
         key = token_after(key + 1)) {
        struct token *object = &body->tokens[position];
        if (object->kind != TOKEN_OBJECT)
            return refuse(fill, "field \"%.80s\": must be an object",
                          *path ? path : type->shape.short_name);
        unsigned index = 0;
        while (strcmp(type->fields[index].json_name, key->text) != 0)
            index++;
        const struct token *given = find_given(type, index, object);
        const size_t count = body->count;
        if (given) {
            char name[PARAMETER_NAME_BYTES];
            snprintf(name, sizeof name, "%.80s%s%.80s", path, *path ? "." : "",
                     type->shape.fields[index].name);
            error = key[1].kind == TOKEN_OBJECT && !type->fields[index].is_map
                        ? merge(fill, type->fields[index].type, name, key + 1, body,
                                (size_t)(given - body->tokens))
                        : check_equal(fill, type, index, name, key[1], *given);
        } else if (!json_tokens_insert(body, position + object->span, key, 1 + key[1].span))
            error = MRN_ERR_NO_MEMORY;
        body->tokens[position].span += (uint32_t)(body->count - count);
    }
    return error;
}

static int add_url(const struct fill *fill, const struct rest_input *input) {
    int error = 0;
    for (const struct argument *argument = input->arguments; argument->name && !error; argument++)
        error = add_parameter(fill, argument);
    for (uint32_t i = 0; i < fill->rule->variable_count && !error; i++)
        error = add_variable(fill, &fill->rule->variables[i], input->match->segments);
    return error;
}

int rest_fill(const struct rest_input *input, uint8_t **ret_bytes, size_t *ret_length_bytes,
              char ret_error[TRANSCODE_TEXT_BYTES]) {
    const struct rest_route *route = input->match->route;
    const struct http_style *style = route->service->style;
    snprintf(ret_error, TRANSCODE_TEXT_BYTES, "the gateway has no memory for the request");
    struct fill fill = {.rule = route->rule,
                        .plan = plan_of(rest_method(route)->input),
                        .error = ret_error,
                        .ignores_unknown = style && style->ignore_unknown};
    const enum take_mode mode = route->webhook         ? TAKE_LENIENT
                                : fill.ignores_unknown ? TAKE_SKIP_UNKNOWN
                                                       : TAKE_STRICT;
    if (!fill.plan || !(fill.root = json_object()))
        return MRN_ERR_NO_MEMORY;
    struct json_tokens body, url;
    int error = read_body(&fill, input, &body);
    if (!error && !route->webhook)
        error = add_url(&fill, input);
    if (!json_tokens_from_tree(&url, fill.root) && !error)
        error = MRN_ERR_NO_MEMORY;
    if (!error)
        error = merge(&fill, fill.plan->types, "", url.tokens, &body, 0);
    if (!error)
        error = take_document(fill.plan, fill.plan->types, body.tokens, mode, ret_bytes,
                              ret_length_bytes, ret_error);
    if (!error && input->body_bytes && rest_takes_raw_body(route))
        error = append_raw_body(input, ret_bytes, ret_length_bytes);
    if (!error && !rest_takes_raw_body(route))
        rest_patch_derive(route, fill.plan, body.tokens, input->derived);
    json_tokens_free(&url);
    json_tokens_free(&body);
    json_decref(fill.root);
    return error;
}

int rest_append_derived(struct buffer *derived, uint8_t **bytes, size_t *length_bytes) {
    if (!derived->length_bytes && !derived->failed)
        return 0;

    uint8_t *longer =
        derived->failed ? NULL : realloc(*bytes, *length_bytes + derived->length_bytes);
    if (longer)
        memcpy(longer + *length_bytes, derived->bytes, derived->length_bytes);
    else
        free(*bytes);
    *bytes = longer;
    *length_bytes += derived->length_bytes;
    buffer_free(derived);
    return longer ? 0 : MRN_ERR_NO_MEMORY;
}
