#include "controlplane/admin/admin_reason.h"

#include <string.h>

static const struct {
    const char *name;
    bool is_transient;
} REASONS[] = {
    [ADMIN_ACCEPTED] = {"", false},
    [ADMIN_NO_RESPONSE] = {"", true},
    [ADMIN_NOT_LEADER] = {"not_leader", true},
    [ADMIN_BUSY] = {"busy", true},
    [ADMIN_CONFLICT] = {"conflict", true},
    [ADMIN_SILENT] = {"silent", true},
    [ADMIN_UNRECOVERED] = {"unrecovered", true},
    [ADMIN_LAGS] = {"lags", true},
    [ADMIN_IS_LEADER] = {"is_leader", false},
    [ADMIN_ZONES] = {"zones", false},
    [ADMIN_LEVEL] = {"level", false},
    [ADMIN_INVALID] = {"invalid", false},
    [ADMIN_DENIED] = {"denied", false},
    [ADMIN_NOT_FOUND] = {"not_found", false},
    [ADMIN_REFUSED] = {"refused", false},
};

static bool starts_with(const char *text, const char *prefix) {
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* Released programs send and match these phrases, so they cannot be reworded. */
static enum admin_reason reason_of_phrase(const char *message) {
    if (starts_with(message, "this node does not lead") ||
        starts_with(message, "another node leads"))
        return ADMIN_NOT_LEADER;
    if (starts_with(message, "another upload is under way"))
        return ADMIN_BUSY;
    return strstr(message, "maroonctl upgrade") ? ADMIN_LEVEL : ADMIN_REFUSED;
}

enum admin_reason admin_reason_of(long status, const char *name, const char *message) {
    if (status / 100 == 2)
        return ADMIN_ACCEPTED;

    if (name) {
        enum admin_reason reason = ADMIN_NOT_LEADER;
        while (reason < ADMIN_REFUSED && strcmp(name, REASONS[reason].name) != 0)
            reason++;
        return reason;
    }

    switch (status) {
    case 0: return ADMIN_NO_RESPONSE;
    case 400:
    case 405:
    case 413: return ADMIN_INVALID;
    case 401:
    case 403:
    case 426: return ADMIN_DENIED;
    case 404: return ADMIN_NOT_FOUND;
    case 409: return reason_of_phrase(message);
    case 503: return ADMIN_BUSY;
    default: return ADMIN_REFUSED; /* an HTTP status */
    }
}

const char *admin_reason_name(enum admin_reason reason) {
    return REASONS[reason].name;
}

bool admin_reason_is_transient(enum admin_reason reason) {
    return REASONS[reason].is_transient;
}
