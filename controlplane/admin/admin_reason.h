/* admin_reason: why a node refused a request on its admin port. Nodes send the name as `reason`, and
 * clients decide by it whether to retry.
 *
 * Threads: any. Ownership: names are static. */
#ifndef MAROON_ADMIN_REASON_H
#define MAROON_ADMIN_REASON_H

#include <stdbool.h>

enum admin_reason {
    ADMIN_ACCEPTED,    /* not a refusal */
    ADMIN_NO_RESPONSE, /* the node may or may not have received the request */
    ADMIN_NOT_LEADER,
    ADMIN_BUSY,
    ADMIN_CONFLICT,
    ADMIN_SILENT,
    ADMIN_UNRECOVERED,
    ADMIN_LAGS,
    ADMIN_IS_LEADER,
    ADMIN_ZONES,
    ADMIN_LEVEL,
    ADMIN_INVALID,
    ADMIN_DENIED,
    ADMIN_NOT_FOUND,
    ADMIN_REFUSED /* any other reason */
};

/* Classifies a response. `status` is 0 if there was none. `name` is its `reason`; if that is NULL,
 * the status and the message decide. */
enum admin_reason admin_reason_of(long status, const char *name, const char *message);

const char *admin_reason_name(enum admin_reason reason);

/* Whether a retry may succeed without the operator's help. */
bool admin_reason_is_transient(enum admin_reason reason);

#endif
