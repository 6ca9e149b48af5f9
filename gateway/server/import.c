#include "gateway/server/import.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/client_system.h"
#include "proto/wire_import.h"

#define PREFIX "/" WIRE_IMPORT_SERVICE "/"

const char *import_method(const char *path) {
    if (!strcmp(path, PREFIX WIRE_IMPORT_ROWS))
        return WIRE_IMPORT_ROWS;
    if (!strcmp(path, PREFIX WIRE_IMPORT_RESERVE))
        return WIRE_IMPORT_RESERVE;
    return !strcmp(path, PREFIX WIRE_IMPORT_DESCRIBE) ? WIRE_IMPORT_DESCRIBE : NULL;
}

static void on_answer(void *user, const struct mrn_gateway_answer *answer) {
    server_take_answer(user, answer);
    server_resume(user);
}

static bool refuse(struct request *r, uint64_t *ret_timeout_us) {
    if (auth_refuse(r, AUTH_OPERATOR) || server_refuse_foreign(r))
        return true;
    if (r->server->config.http_import != CONFIG_ON) {
        server_refuse(r, MRN_CODE_PERMISSION_DENIED, 0,
                      "this gateway does not accept imports; start one with `http-import = on`");
        return true;
    }
    if (!server_check_protocol(r, ret_timeout_us))
        return true;
    if (r->protocol != PROTOCOL_CONNECT || r->json) {
        server_refuse(r, MRN_CODE_UNKNOWN, 415, "this path is only for `maroonctl import`");
        return true;
    }
    return server_refuse_crowded(r) || !server_decode_body(r);
}

bool import_start(struct request *r, const char *method) {
    struct mrn_gateway_request call = {.service = WIRE_IMPORT_SERVICE, .method = method};
    if (refuse(r, &call.timeout_us))
        return false;
    char *body = r->body;
    call.bytes = body;
    call.length_bytes = r->body_bytes;
    r->body = NULL;
    if (!server_body_pin(r, call.length_bytes)) {
        free(body);
        return false;
    }
    r->service = WIRE_IMPORT_SERVICE;
    server_hold(r);
    int error = gateway_submit_system(r->server->gateway, 0, &call, on_answer, r);
    free(body);
    if (error) {
        r->answer.error = error;
        server_resume(r);
    }
    return true;
}
