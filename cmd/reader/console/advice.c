#include "reader/console/advice.h"

#include "controlplane/admin/admin_advice.h"

#define CALL_MAX_BYTES (256 << 10) /* a tree of JSON can take 80 times the memory of its text */

void console_advise(struct reader *, struct request *request) {
    size_t body_bytes;
    const char *body = request_body(request, &body_bytes);
    json_t *call =
        body_bytes <= CALL_MAX_BYTES ? json_loadb(body, body_bytes, 0, nullptr) : nullptr;
    if (!json_is_object(call)) {
        json_decref(call);
        request_reply_error(request, 400, "the body must be a JSON object of at most %d bytes",
                            CALL_MAX_BYTES);
        return;
    }
    admin_advice_add(call);
    request_reply_json(request, 200, call);
}
