#include "proto/caller_denial.h"

#include <stdio.h>
#include <string.h>

#define LIST_BYTES 320

/* Appends a name in quotes. If it does not fit, ends the list and returns false. */
static bool append(char list[LIST_BYTES], const char *separator, const char *name) {
    size_t at = strlen(list);
    bool fits = at + 2 * strlen(separator) + strlen(name) + sizeof "\"\"others" <= LIST_BYTES;
    if (fits)
        snprintf(list + at, LIST_BYTES - at, "%s\"%s\"", at > 0 ? separator : "", name);
    else
        snprintf(list + at, LIST_BYTES - at, "%sothers", at > 0 ? separator : "");
    return fits;
}

void caller_describe_denial(const char *caller, size_t caller_bytes, const char *service,
                            const char *method, const char *const *rules, uint32_t rule_count,
                            char ret_text[CALLER_DENIAL_BYTES]) {
    char allowed[LIST_BYTES] = "", roles[LIST_BYTES] = "";
    for (uint32_t i = 0; i < rule_count; i++)
        if (!append(allowed, " or ", rules[i]))
            break;
    if (caller_bytes == 0) {
        snprintf(ret_text, CALLER_DENIAL_BYTES,
                 "%.120s/%.70s allows only %s, and the call is anonymous; send a credential to a "
                 "gateway that has an auth-file",
                 service, method, allowed);
        return;
    }
    for (const char *role = caller + strlen(caller) + 1; *role != '\0'; role += strlen(role) + 1)
        if (!append(roles, " and ", role))
            break;
    snprintf(ret_text, CALLER_DENIAL_BYTES,
             "%.120s/%.70s allows only %s, but the caller %.63s has %s%s", service, method, allowed,
             caller, *roles != '\0' ? "the roles " : "no roles", roles);
}

bool caller_is_denial(const char *service, const void *message, size_t length_bytes) {
    static const char PHRASE[] = " allows only ";
    const size_t service_bytes = strnlen(service, 120);
    return length_bytes > service_bytes && memcmp(message, service, service_bytes) == 0 &&
           memmem(message, length_bytes, PHRASE, sizeof PHRASE - 1) != NULL;
}
