#include "schema/access.h"

#include <string.h>

#include "schema/places.h"
#include "schema/route_actions.h"

static bool is_rule(const ProtobufCMessageUnknownField *field, uint32_t option) {
    return field->tag == option && field->wire_type == PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED;
}

static uint32_t count_rules(const ProtobufCMessage *options, uint32_t option) {
    uint32_t count = 0;
    for (unsigned i = 0; options != NULL && i < options->n_unknown_fields; i++)
        count += is_rule(&options->unknown_fields[i], option);
    return count;
}

/* protobuf-c keeps the length prefix in the data of an unknown field. */
static const char *copy_rule(void **chain, const ProtobufCMessageUnknownField *field) {
    size_t start = 0;
    while (start < field->len && (field->data[start++] & 0x80) != 0)
        continue;
    size_t length_bytes = field->len - start;
    char *rule = places_keep(chain, length_bytes + 1, 1);
    if (rule != NULL && memchr(field->data + start, '\0', length_bytes) == NULL)
        memcpy(rule, field->data + start, length_bytes);
    return rule;
}

static bool read_rules(void **chain, const ProtobufCMessage *message, uint32_t option,
                       struct schema_access *ret_access) {
    uint32_t count = count_rules(message, option);
    *ret_access = (struct schema_access){0};
    if (count == 0)
        return true;
    const char **rules = places_keep(chain, count, sizeof rules[0]);
    if (rules == NULL)
        return false;
    for (unsigned i = 0, next = 0; i < message->n_unknown_fields; i++) {
        if (!is_rule(&message->unknown_fields[i], option))
            continue;
        rules[next] = copy_rule(chain, &message->unknown_fields[i]);
        if (rules[next++] == NULL)
            return false;
    }
    *ret_access = (struct schema_access){rules, count};
    return true;
}

bool schema_access_read(void **chain, const void *options, struct schema_access *ret_access) {
    return read_rules(chain, options, SCHEMA_ACCESS_OPTION, ret_access);
}

bool schema_route_access_read(void **chain, const void *options, struct schema_access *ret_access) {
    return read_rules(chain, options, SCHEMA_ROUTE_ACCESS_OPTION, ret_access);
}

bool schema_access_has(const struct schema_access *access, const char *rule) {
    for (uint32_t i = 0; i < access->count; i++)
        if (strcmp(access->rules[i], rule) == 0)
            return true;
    return false;
}

const char *schema_rule_webhook(const char *rule) {
    size_t prefix_bytes = strlen(SCHEMA_ALLOW_WEBHOOK);
    return strncmp(rule, SCHEMA_ALLOW_WEBHOOK, prefix_bytes) == 0 ? rule + prefix_bytes : NULL;
}

bool schema_role_is_valid(const char *role) {
    size_t length_bytes =
        strspn(role, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-.:/");
    return length_bytes > 0 && length_bytes <= SCHEMA_ROLE_MAX_BYTES &&
           role[length_bytes] == '\0' && strcmp(role, SCHEMA_ALLOW_ANYONE) != 0 &&
           strcmp(role, SCHEMA_ALLOW_AUTHENTICATED) != 0 && schema_rule_webhook(role) == NULL;
}

static bool file_has_rules(const Schema__File *file) {
    for (size_t s = 0; s < file->n_service; s++)
        for (size_t m = 0; m < file->service[s]->n_method; m++)
            if (count_rules((const ProtobufCMessage *)file->service[s]->method[m]->options,
                            SCHEMA_ACCESS_OPTION) > 0)
                return true;
    return false;
}

bool schema_set_has_rules(const void *set, size_t set_bytes) {
    Schema__FileSet *read = schema__file_set__unpack(NULL, set_bytes, set);
    bool found = false;
    for (size_t f = 0; read != NULL && f < read->n_file; f++)
        found |= file_has_rules(read->file[f]);
    if (read != NULL)
        schema__file_set__free_unpacked(read, NULL);
    return found;
}
