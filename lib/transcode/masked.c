#include "transcode/masked.h"

#include <string.h>

#include "common/secrets.h"
#include "schema/descriptors.h"
#include "schema/schema.h"
#include "transcode/camel.h"
#include "transcode/json_read.h"

bool masked_may_be_secret(const json_t *value) {
    const char *text = json_string_value(value);
    return text ? *text && strcmp(text, "0") != 0
                : json_object_size(value) + json_array_size(value) > 0;
}

/* NOLINTNEXTLINE(misc-no-recursion): the transcoder limits the depth */
bool masked_hide_members(json_t *json) {
    bool changed = false;
    for (size_t i = 0; i < json_array_size(json); i++)
        changed |= masked_hide_members(json_array_get(json, i));
    for (void *at = json_object_iter(json); at; at = json_object_iter_next(json, at)) {
        json_t *value = json_object_iter_value(at);
        if (secrets_is_name_bytes(json_object_iter_key(at), json_object_iter_key_len(at)) &&
            masked_may_be_secret(value))
            changed |= !json_object_iter_set_new(json, at, json_string(SECRETS_HIDDEN));
        else
            changed |= masked_hide_members(value);
    }
    return changed;
}

static bool hide_fields(json_t *json, const ProtobufCMessageDescriptor *type) {
    bool changed = false;
    for (unsigned i = 0; type && i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        const char *header = descriptors_header(field), *rest = field->name;
        char camel[SCHEMA_NAME_BYTES] = "";
        for (size_t at = 0; at < sizeof camel - 1 && (camel[at] = camel_next(&rest));)
            at++;
        const char *name = field->reserved2 ? field->reserved2 : camel; /* schema/descriptors.h */
        const bool is_secret = secrets_is_name(field->name) ||
                               (header && secrets_is_name_bytes(header, strcspn(header, ":")));
        if (is_secret && masked_may_be_secret(json_object_get(json, name)))
            changed |= !json_object_set_new(json, name, json_string(SECRETS_HIDDEN));
    }
    return changed;
}

char *masked_json(const char *text, const ProtobufCMessageDescriptor *type) {
    json_t *json = json_read_plain(text);
    if (!json)
        return NULL;
    const bool has_secrets = hide_fields(json, type);
    char *masked =
        masked_hide_members(json) || has_secrets ? json_dumps(json, JSON_COMPACT) : strdup(text);
    json_decref(json);
    return masked;
}
