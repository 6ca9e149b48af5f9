#include "proto/caller.h"

#include <string.h>

#include "proto/utf8.h"
#include "proto/wire_hash.h"
#include <maroon/error.h>

/* ---- reading ---- */

static const char *next_string(const char *string) {
    return string + strlen(string) + 1;
}

/* Returns the empty string that follows the roles, or `end` if there is none. */
static const char *roles_end(const char *bytes, const char *end) {
    const char *at = next_string(bytes);
    while (at < end && *at != '\0')
        at = next_string(at);
    return at;
}

bool caller_is_valid(const char *bytes, size_t length_bytes) {
    if (length_bytes == 0)
        return true;
    const char *end = bytes + length_bytes;
    if (length_bytes > MRN_CALLER_MAX_BYTES || end[-1] != '\0' || *bytes == '\0' ||
        strlen(bytes) > MRN_CALLER_ID_MAX_BYTES || !utf8_is_valid(bytes, length_bytes))
        return false;
    const char *at = roles_end(bytes, end);
    if (at == end)
        return false;
    for (at++; at < end; at = next_string(next_string(at)))
        if (*at == '\0' || next_string(at) == end)
            return false;
    return true;
}

const char *caller_id(const char *bytes, size_t length_bytes) {
    return length_bytes > 0 ? bytes : "";
}

bool caller_has_role(const char *bytes, size_t length_bytes, const char *role) {
    if (length_bytes == 0)
        return false;
    for (const char *at = next_string(bytes); *at != '\0'; at = next_string(at))
        if (strcmp(at, role) == 0)
            return true;
    return false;
}

const char *caller_claim(const char *bytes, size_t length_bytes, const char *name) {
    if (length_bytes == 0)
        return NULL;
    const char *end = bytes + length_bytes;
    for (const char *at = roles_end(bytes, end) + 1; at < end; at = next_string(next_string(at)))
        if (strcmp(at, name) == 0)
            return next_string(at);
    return NULL;
}

static bool is_webhook(const char *name) {
    return strncmp(name, CALLER_WEBHOOK_PREFIX, sizeof CALLER_WEBHOOK_PREFIX - 1) == 0;
}

bool caller_matches_rule(const char *bytes, size_t length_bytes, const char *rule) {
    if (strcmp(rule, "anyone") == 0)
        return true;
    if (length_bytes == 0)
        return false;
    if (strcmp(rule, "authenticated") == 0)
        return !is_webhook(bytes);
    return is_webhook(rule) ? strcmp(bytes, rule) == 0 : caller_has_role(bytes, length_bytes, rule);
}

void caller_digest(const char *id, uint8_t ret_digest[CALLER_DIGEST_BYTES]) {
    struct wire_hash hash = wire_hash_blake2b(id, strlen(id));
    memcpy(ret_digest, hash.bytes, CALLER_DIGEST_BYTES);
}

/* ---- in front of a request ---- */

uint32_t caller_write_prefix(const struct mrn_gateway_caller *caller, uint8_t *to) {
    uint32_t prefix_bytes = caller_prefix_bytes(caller);
    if (prefix_bytes == 0)
        return 0;
    memcpy(to, &caller->length_bytes, sizeof caller->length_bytes);
    memcpy(to + sizeof caller->length_bytes, caller->bytes, caller->length_bytes);
    return prefix_bytes;
}

uint32_t caller_read_prefix(const uint8_t *from, size_t room_bytes, const char **ret_bytes,
                            uint32_t *ret_length_bytes) {
    uint16_t length_bytes;
    if (room_bytes < sizeof length_bytes)
        return 0;
    memcpy(&length_bytes, from, sizeof length_bytes);
    const char *bytes = (const char *)from + sizeof length_bytes;
    if (length_bytes == 0 || length_bytes > room_bytes - sizeof length_bytes ||
        !caller_is_valid(bytes, length_bytes))
        return 0;
    *ret_bytes = bytes;
    *ret_length_bytes = length_bytes;
    return (uint32_t)sizeof length_bytes + length_bytes;
}

/* ---- building ---- */

static bool is_text(const char *string) {
    return string != NULL && utf8_is_valid(string, strlen(string));
}

int mrn_gateway_caller_init(struct mrn_gateway_caller *caller, const char *id) {
    if (!is_text(id) || *id == '\0')
        return MRN_ERR_INVALID;
    size_t id_bytes = strlen(id);
    if (id_bytes > MRN_CALLER_ID_MAX_BYTES)
        return MRN_ERR_TOO_LARGE;
    memmove(caller->bytes, id, id_bytes + 1);
    caller->bytes[id_bytes + 1] = '\0';
    caller->length_bytes = (uint16_t)(id_bytes + 2);
    return 0;
}

int mrn_gateway_caller_add_role(struct mrn_gateway_caller *caller, const char *role) {
    if (caller->length_bytes == 0 || !is_text(role) || *role == '\0')
        return MRN_ERR_INVALID;
    if (caller_has_role(caller->bytes, caller->length_bytes, role))
        return 0;
    size_t role_bytes = strlen(role) + 1;
    if (caller->length_bytes + role_bytes > MRN_CALLER_MAX_BYTES)
        return MRN_ERR_TOO_LARGE;
    size_t at =
        (size_t)(roles_end(caller->bytes, caller->bytes + caller->length_bytes) - caller->bytes);
    memmove(caller->bytes + at + role_bytes, caller->bytes + at, caller->length_bytes - at);
    memcpy(caller->bytes + at, role, role_bytes);
    caller->length_bytes = (uint16_t)(caller->length_bytes + role_bytes);
    return 0;
}

int mrn_gateway_caller_add_claim(struct mrn_gateway_caller *caller, const char *name,
                                 const char *value) {
    if (caller->length_bytes == 0 || !is_text(name) || *name == '\0' || !is_text(value) ||
        caller_claim(caller->bytes, caller->length_bytes, name) != NULL)
        return MRN_ERR_INVALID;
    size_t name_bytes = strlen(name) + 1, value_bytes = strlen(value) + 1;
    if (caller->length_bytes + name_bytes + value_bytes > MRN_CALLER_MAX_BYTES)
        return MRN_ERR_TOO_LARGE;
    memcpy(caller->bytes + caller->length_bytes, name, name_bytes);
    memcpy(caller->bytes + caller->length_bytes + name_bytes, value, value_bytes);
    caller->length_bytes = (uint16_t)(caller->length_bytes + name_bytes + value_bytes);
    return 0;
}
