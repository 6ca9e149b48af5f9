#include "gateway/rest/patch.h"

#include "schema/patch.h"

#define MASK_PATHS 1 /* the field of google.protobuf.FieldMask */

struct walk {
    const struct http_rule *rule;
    const ProtobufCFieldDescriptor *mask_field; /* NULL: there is no mask to fill */
    const ProtobufCFieldDescriptor *mask_root;
    struct buffer names, numbers; /* the path to the current field */
    struct buffer mask, given;
};

/* A mask leaves out the path's variables, which only select what changes. */
static void add_to_mask(struct walk *walk) {
    const char *path = buffer_text(&walk->names);
    if (patch_is_variable(walk->rule, path))
        return;

    if (walk->mask_root) {
        const size_t name_bytes = strlen(walk->mask_root->name);
        if (strncmp(path, walk->mask_root->name, name_bytes) != 0 || path[name_bytes] != '.')
            return;
        path += name_bytes + 1;
    }
    pb_put_bytes(&walk->mask, MASK_PATHS, bytes_of(path, strlen(path)));
}

/* NOLINTNEXTLINE(misc-no-recursion): the transcoder has limited the depth */
static void walk_object(struct walk *walk, const struct plan_type *type, struct token *object) {
    const size_t names_bytes = walk->names.length_bytes, numbers_bytes = walk->numbers.length_bytes;
    const char *dot = names_bytes ? "." : "";
    for (struct token *key = object + 1; key < token_after(object); key = token_after(key + 1)) {
        const unsigned index = plan_field_match(type, key->text, key->length_bytes);
        if (key->consumed || index == type->shape.n_fields)
            continue;

        const ProtobufCFieldDescriptor *field = &type->shape.fields[index];
        const struct plan_type *inner = type->fields[index].type;
        struct token *value = key + 1;
        const bool is_mask = !names_bytes && walk->mask_field && field->id == walk->mask_field->id;
        if (is_mask && value->kind == TOKEN_NULL)
            continue;

        buffer_printf(&walk->names, "%s%s", dot, field->name);
        buffer_printf(&walk->numbers, "%s%u", dot, field->id);
        buffer_printf(&walk->given, "%s,", buffer_text(&walk->numbers));

        const bool has_fields = inner && inner->kind == PLAN_MESSAGE &&
                                field->label != PROTOBUF_C_LABEL_REPEATED && value->span > 1;
        if (has_fields)
            walk_object(walk, inner, value);
        else if (!is_mask)
            add_to_mask(walk);
        else /* the client's own mask wins */
            walk->mask_field = NULL;
        walk->names.length_bytes = names_bytes;
        walk->numbers.length_bytes = numbers_bytes;
    }
}

void rest_patch_derive(const struct rest_route *route, const struct plan *plan,
                       struct token *request, struct buffer *out) {
    const ProtobufCMessageDescriptor *type = rest_method(route)->input;
    if (!patch_is_route(route->rule) || plan->types->kind != PLAN_MESSAGE)
        return;

    const struct http_rules *routes = &route->service->routes[route->method];
    struct walk walk = {.rule = route->rule,
                        .mask_field = patch_mask_field(type),
                        .mask_root = patch_mask_root(routes, type)};
    buffer_add_text(&walk.given, ",");
    if (walk.mask_field || patch_has_copy(type))
        walk_object(&walk, plan->types, request);
    if (walk.mask_field)
        pb_put_message(out, walk.mask_field->id, &walk.mask);
    if (patch_has_copy(type))
        pb_put_message(out, PATCH_GIVEN_NUMBER, &walk.given);

    out->failed |= walk.names.failed || walk.numbers.failed;
    buffer_free(&walk.names);
    buffer_free(&walk.numbers);
    buffer_free(&walk.mask);
    buffer_free(&walk.given);
}

void rest_patch_keep(const ProtobufCMessageDescriptor *type, struct bytes body,
                     struct buffer *out) {
    if (!patch_has_copy(type))
        return;

    const struct bytes given = pb_bytes(pb_last(body, PATCH_GIVEN_NUMBER));
    for (const uint8_t *at = given.at; at != given.end; at++)
        if (*at != ',' && *at != '.' && (*at < '0' || *at > '9'))
            return;
    if (given.at != given.end)
        pb_put_bytes(out, PATCH_GIVEN_NUMBER, given);
}

/* Stored keys depend on it. Each byte passes the finalizer of SplitMix64, so that sums do not collide. */
static uint64_t hash_path(struct bytes path) {
    uint64_t hash = 0;
    for (const uint8_t *at = path.at; at != path.end; at++) {
        hash += *at;
        hash = (hash ^ hash >> 30) * 0xbf58476d1ce4e5b9U;
        hash = (hash ^ hash >> 27) * 0x94d049bb133111ebU;
        hash ^= hash >> 31;
    }
    return hash;
}

void rest_patch_digest(struct bytes derived, struct buffer *out) {
    struct pb_reader fields = {.rest = derived};
    if (!pb_next(&fields))
        return;

    /* The given fields are preferred to the mask, because numbers survive a rename. */
    uint64_t sum = 0;
    const struct bytes given = pb_bytes(pb_last(derived, PATCH_GIVEN_NUMBER));
    for (const uint8_t *start = given.at, *at = start; at != given.end; at++)
        if (*at == ',') {
            sum += hash_path((struct bytes){start, at});
            start = at + 1;
        }
    struct pb_reader mask = {.rest = pb_bytes(fields.value)};
    while (given.at == given.end && pb_next(&mask))
        sum += hash_path(pb_bytes(mask.value));
    pb_put_number(out, PATCH_GIVEN_NUMBER, sum);
}
