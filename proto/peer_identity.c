#include "proto/peer_identity.h"

#include <stdio.h>
#include <string.h>

#define COUNT(array) (sizeof(array) / sizeof *(array))

/* In the order of the bits of enum identity_role. */
static const char *const ROLE_NAMES[] = {"read",  "data", "operate", "deploy",
                                         "admin", "node", "gateway"};

const char *identity_refusal_name(uint32_t refusal) {
    static const char *const names[IDENTITY_REFUSAL_COUNT] = {
        "accepted", "no_certificate", "wrong_ca", "wrong_cluster",         "wrong_role",
        "expired",  "not_yet_valid",  "revoked",  "malformed_certificate", "tls_failed"};
    return refusal < COUNT(names) ? names[refusal] : "unknown";
}

const char *security_mode_name(enum security_mode mode) {
    return mode == SECURITY_REQUIRED     ? "required"
           : mode == SECURITY_PERMISSIVE ? "permissive"
                                         : "off";
}

bool identity_name_is_valid(const char *name) {
    size_t length = strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789._-");
    return length > 0 && length < IDENTITY_NAME_BYTES && name[length] == '\0' &&
           strchr("._-", name[0]) == NULL;
}

uint32_t identity_roles_parse(const char *text) {
    uint32_t roles = 0;
    do {
        size_t length = strcspn(text, ","), i = 0;
        while (i < COUNT(ROLE_NAMES) &&
               (strlen(ROLE_NAMES[i]) != length || memcmp(ROLE_NAMES[i], text, length) != 0))
            i++;
        if (i == COUNT(ROLE_NAMES))
            return 0;
        roles |= 1u << i;
        text += length;
    } while (*text++ == ',');
    return roles;
}

void identity_roles_format(uint32_t roles, char ret_text[IDENTITY_ROLES_TEXT_BYTES]) {
    size_t at = 0;
    ret_text[0] = '\0';
    for (size_t i = 0; i < COUNT(ROLE_NAMES); i++)
        if (roles & 1u << i)
            at += (size_t)snprintf(ret_text + at, IDENTITY_ROLES_TEXT_BYTES - at, "%s%s",
                                   at ? "," : "", ROLE_NAMES[i]);
}

bool identity_roles_allow(uint32_t roles, enum identity_role needed) {
    if (roles & IDENTITY_ROLE_ADMIN)
        roles |= IDENTITY_ROLE_DATA | IDENTITY_ROLE_OPERATE | IDENTITY_ROLE_DEPLOY;
    if (roles & IDENTITY_ROLE_NODE)
        roles |= IDENTITY_ROLE_DATA;
    if (roles & (IDENTITY_ROLE_DATA | IDENTITY_ROLE_OPERATE | IDENTITY_ROLE_DEPLOY))
        roles |= IDENTITY_ROLE_READ;
    return (roles & needed) != 0;
}
