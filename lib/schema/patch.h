/* patch: how a method learns which fields the JSON of a PATCH request had.
 *
 * In any language, the gateway fills the request's `update_mask`. TypeScript also shows it in the request's
 * properties, without a mask. For that, the generator gives the method a copy of its request type with one
 * more field, since the type itself may be a row. So it does for the methods and external PATCH routes that
 * such a request can be passed on to. Nodes see an ordinary message, and descriptors.h hides the copy.
 *
 * Pure, any thread. */
#ifndef MAROON_SCHEMA_PATCH_H
#define MAROON_SCHEMA_PATCH_H

#include <string.h>

#include "schema/descriptors.h"
#include "schema/well_known.h"

#define PATCH_COPY_SUFFIX "__Patch" /* of the copy's name */
/* The additional field, a string. It has the paths of the given fields by their numbers, which
 * survive a rename: ",1,3,3.2,". It is empty unless the call came by a PATCH route, or from
 * TypeScript: sdk/typescript/runtime/patches.ts reads and writes it. */
#define PATCH_GIVEN_NAME "maroon_given"
#define PATCH_GIVEN_NUMBER 536870911

static inline bool patch_is_route(const struct http_rule *rule) {
    return !rule->error && rule->verb == HTTP_RULE_PATCH && (rule->whole_body || rule->body);
}

static inline bool patch_is_copy(const void *name, size_t name_bytes) {
    const size_t suffix_bytes = strlen(PATCH_COPY_SUFFIX);
    return name_bytes > suffix_bytes &&
           !memcmp((const char *)name + name_bytes - suffix_bytes, PATCH_COPY_SUFFIX, suffix_bytes);
}

/* For a type of descriptors.h. */
static inline bool patch_has_copy(const ProtobufCMessageDescriptor *request) {
    return request->reserved2 != NULL;
}

/* Returns the request's `google.protobuf.FieldMask update_mask`, or NULL. */
static inline const ProtobufCFieldDescriptor *
patch_mask_field(const ProtobufCMessageDescriptor *request) {
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field_by_name(request, "update_mask");
    if (!field || field->label == PROTOBUF_C_LABEL_REPEATED ||
        (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF))
        return NULL;
    return well_known_of_field(field) == WELL_KNOWN_FIELD_MASK ? field : NULL;
}

static inline bool patch_is_variable(const struct http_rule *rule, const char *path) {
    for (uint32_t i = 0; i < rule->variable_count; i++)
        if (!strcmp(path, rule->variables[i].name))
            return true;
    return false;
}

static inline bool patch_is_ever_variable(const struct http_rules *routes, const char *path) {
    for (uint32_t i = 0; i < routes->count; i++)
        if (patch_is_route(&routes->list[i]) && patch_is_variable(&routes->list[i], path))
            return true;
    return false;
}

/* Returns the field that the mask's paths start in, or NULL for the request itself. A method cannot tell
 * its routes apart, so all have the same: the only field that any of them names as its body. By convention,
 * a mask beside a single message names the fields of that message, even if the body is the whole request. */
static inline const ProtobufCFieldDescriptor *
patch_mask_root(const struct http_rules *routes, const ProtobufCMessageDescriptor *request) {
    const ProtobufCFieldDescriptor *mask = patch_mask_field(request), *root = NULL;
    for (const struct http_rule *rule = routes->list; rule < routes->list + routes->count; rule++) {
        if (!patch_is_route(rule) || !rule->body)
            continue;
        if (root && root != rule->body)
            return NULL;
        root = rule->body;
    }
    if (root)
        return root;

    for (unsigned i = 0; i < request->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &request->fields[i];
        if (field == mask || descriptors_header(field) ||
            patch_is_ever_variable(routes, field->name))
            continue;
        const ProtobufCMessageDescriptor *type = field->descriptor;
        if (root || field->type != PROTOBUF_C_TYPE_MESSAGE ||
            field->label == PROTOBUF_C_LABEL_REPEATED || strstr(type->name, WELL_KNOWN_PACKAGE))
            return NULL;
        root = field;
    }
    return root;
}

#endif
