#include "gateway/server/failures.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "gateway/server/server.h"
#include "proto/caller.h"
#include "proto/reasons.h"
#include "schema/patch.h"

bool failures_are_visible(const struct request *r) {
    return r->server->config.auth_dev_tokens == CONFIG_ON ||
           (r->caller &&
            caller_has_role(r->caller->bytes, r->caller->length_bytes, CALLER_ROLE_OPERATOR));
}

static const char *generic_message(uint32_t code, bool may_retry) {
    switch (code) {
    case MRN_CODE_RESOURCE_EXHAUSTED:
        return may_retry ? "there is no room for the call; retry later"
                         : "the call exceeds a limit";
    case MRN_CODE_ALREADY_EXISTS: return "a value that must be unique already exists";
    case MRN_CODE_INVALID_ARGUMENT: return "a value is invalid or too long";
    case MRN_CODE_INTERNAL: return "internal error";
    default: return "the call failed"; /* all other codes */
    }
}

/* A node's error about a field starts with the request's type. Clients know only the declared one. */
static void name_declared_type(struct failure_view *view) {
    const char *text = (const char *)view->message.at;
    const size_t length_bytes = pb_length(view->message);
    if (view->code != MRN_CODE_INVALID_ARGUMENT || length_bytes >= sizeof view->text)
        return;
    const char *suffix =
        memmem(text, length_bytes, PATCH_COPY_SUFFIX ".", sizeof PATCH_COPY_SUFFIX);
    if (!suffix || memchr(text, ' ', (size_t)(suffix - text)))
        return;

    const char *rest = suffix + strlen(PATCH_COPY_SUFFIX);
    snprintf(view->text, sizeof view->text, "%.*s%.*s", (int)(suffix - text), text,
             (int)(text + length_bytes - rest), rest);
    view->message = pb_text(view->text);
}

void failure_view(const struct request *r, const struct mrn_gateway_answer *answer,
                  struct failure_view *ret_view) {
    struct bytes message = bytes_of(answer->bytes, answer->length_bytes);
    const uint8_t *zero = memchr(message.at, 0, pb_length(message)); /* gateway_keep_marks */
    struct reason_mark mark = {.kind = REASON_UNMARKED};
    if (zero) {
        mark = reason_mark_of(zero + 1, (size_t)(message.end - zero - 1));
        message.end = zero;
    }
    *ret_view =
        (struct failure_view){.code = mark.kind == REASON_HIDDEN ? MRN_CODE_INTERNAL : answer->code,
                              .message = message,
                              .status = mark.status,
                              .body = bytes_of(mark.body, mark.body_bytes)};
    name_declared_type(ret_view);
    if (mark.kind == REASON_UNMARKED || mark.kind == REASON_HTTP || failures_are_visible(r))
        return;
    const char *generic = generic_message(ret_view->code, answer->no_room);
    snprintf(ret_view->text, sizeof ret_view->text, "%s (call %" PRIu64 ")", generic, mark.call);
    ret_view->message = pb_text(mark.call ? ret_view->text : generic);
}
