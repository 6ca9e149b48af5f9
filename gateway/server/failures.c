#include "gateway/server/failures.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "gateway/server/server.h"
#include "proto/caller.h"
#include "proto/caller_denial.h"
#include "proto/reasons.h"
#include "proto/refusals.h"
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

/* The library has put the mark behind the message (gateway_keep_marks). */
static struct reason_mark split(const struct mrn_gateway_answer *answer,
                                struct bytes *ret_message) {
    const struct bytes both = bytes_of(answer->bytes, answer->length_bytes);
    const uint8_t *zero = memchr(both.at, 0, pb_length(both));
    *ret_message = (struct bytes){both.at, zero ? zero : both.end};
    return zero ? reason_mark_of(zero + 1, (size_t)(both.end - zero - 1))
                : (struct reason_mark){.kind = REASON_UNMARKED};
}

static bool is_refusal(struct bytes message) {
    static const char *const texts[] = {
        REFUSAL_NO_METHOD,        REFUSAL_INTERNAL_METHOD,  REFUSAL_KEY_REUSED,
        REFUSAL_KEY_FORGOTTEN,    REFUSAL_RESULT_LOST,      REFUSAL_RESULT_TOO_LONG,
        REFUSAL_KEY_NEEDS_CALLER, REFUSAL_KEY_OTHER_CALLER, REFUSAL_RETRY_HELD};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        if (pb_length(message) == strlen(texts[i]) &&
            !memcmp(message.at, texts[i], pb_length(message)))
            return true;
    return false;
}

enum failure_origin failure_origin(const struct request *r) {
    const struct mrn_gateway_answer *a = &r->answer;
    struct bytes message;
    const struct reason_mark mark = split(a, &message);

    if (r->route_call)
        return FAILURE_DECISION;
    if (!a->epoch_seq || a->code == UINT32_MAX)
        return FAILURE_CLUSTER;
    if (a->method_key) /* only the end of a durable call names its method */
        return FAILURE_DECISION;

    if (a->no_room || mrn_gateway_is_misdirected(a))
        return FAILURE_CLUSTER;
    if (mark.kind == REASON_DETAIL && a->code == MRN_CODE_INVALID_ARGUMENT)
        return FAILURE_REQUEST;
    if (mark.kind == REASON_DETAIL || mark.kind == REASON_HIDDEN)
        return FAILURE_BUG;
    if (a->permanent)
        return a->code == MRN_CODE_RESOURCE_EXHAUSTED ? FAILURE_LIMIT : FAILURE_REQUEST;
    return is_refusal(message) || caller_is_denial(r->service, message.at, pb_length(message))
               ? FAILURE_CLUSTER
               : FAILURE_DECISION;
}

void failure_view(const struct request *r, const struct mrn_gateway_answer *answer,
                  struct failure_view *ret_view) {
    struct bytes message;
    const struct reason_mark mark = split(answer, &message);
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
