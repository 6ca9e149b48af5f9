#include "gateway/auth/auth.h"

#include "gateway/server/server.h"

bool auth_refuse(struct request *r, enum auth_need need) {
    if (!*r->server->config.auth_file || need == AUTH_ANYONE || r->caller)
        return false;
    server_refuse(r, MRN_CODE_UNAUTHENTICATED, 0, "this request needs a credential");
    return true;
}

bool auth_refuse_webhook(struct request *r, const char *name) {
    (void)name;
    server_refuse(r, MRN_CODE_UNAUTHENTICATED, 0, "the gateway has no secret for this webhook");
    return true;
}
