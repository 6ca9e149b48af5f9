/* What an answer other than 200 means. The messages are etcd's own (api/v3rpc/rpctypes), since one
 * gRPC code stands for many of them. */
#include <stdio.h>
#include <string.h>

#include "common/log.h"
#include "common/words.h"
#include "controlplane/etcd/etcd_internal.h"

/* A refusal that nobody ran into again is forgotten. */
#define DENIED_KEPT_NS UINT64_C(60000000000)

enum etcd_refusal etcd_refusal_of(long status, int code, const char *message) {
    if (strstr(message, "authentication is not enabled"))
        return ETCD_REFUSES_LOGIN;
    /* Users or roles have changed, or authentication was switched on; all three have code 3. */
    if (strstr(message, "revision of auth store is old") || strstr(message, "user name is empty") ||
        strstr(message, "invalid auth token"))
        return ETCD_REFUSES_TOKEN;
    if (code == GRPC_PERMISSION_DENIED || strstr(message, "permission denied"))
        return ETCD_REFUSES_RIGHT;
    if (code == GRPC_UNAUTHENTICATED || (status == 401 && !code))
        return ETCD_REFUSES_TOKEN;
    if (strstr(message, "not supported for learner"))
        return ETCD_REFUSES_LEARNER;
    if (strstr(message, "too many requests") || (status == 429 && !code))
        return ETCD_REFUSES_BUSY;
    if (code == GRPC_RESOURCE_EXHAUSTED && strstr(message, "space"))
        return ETCD_REFUSES_FULL;
    return status == 404 && !code ? ETCD_REFUSES_GATEWAY : ETCD_REFUSES_OTHER;
}

void etcd_refusal_words(const struct etcd *etcd, enum etcd_refusal refusal, uint32_t endpoint,
                        const struct etcd_right *right, long status, const char *message,
                        char ret_text[ETCD_MESSAGE_MAX]) {
    const char *member = etcd->endpoints[endpoint], *user = etcd->user ? etcd->user : "";
    switch (refusal) {
    case ETCD_REFUSES_TOKEN:
        if (etcd->user)
            words_format(ret_text, ETCD_MESSAGE_MAX, "%s does not take the token of user %s: %s",
                         member, user, message);
        else
            words_format(ret_text, ETCD_MESSAGE_MAX,
                         "%s wants a user, and etcd-user is not set: %s", member, message);
        return;
    case ETCD_REFUSES_RIGHT:
        if (right && right->key[0])
            words_format(ret_text, ETCD_MESSAGE_MAX,
                         "%s: user %s lacks the permission %s on %s: %s", member, user,
                         !right->writes ? "read"
                         : right->reads ? "readwrite"
                                        : "write",
                         right->key, message);
        else
            words_format(ret_text, ETCD_MESSAGE_MAX, "%s: user %s may not do this: %s", member,
                         user, message);
        return;
    case ETCD_REFUSES_GATEWAY:
        words_format(ret_text, ETCD_MESSAGE_MAX,
                     "%s has no HTTP gateway: set `enable-grpc-gateway: true` in that etcd's "
                     "configuration file (etcd 3.4 or later): %s",
                     member, message);
        return;
    case ETCD_REFUSES_LEARNER:
    case ETCD_REFUSES_LOGIN:
    case ETCD_REFUSES_BUSY:
    case ETCD_REFUSES_FULL:
    case ETCD_REFUSES_OTHER: break;
    }
    if (status)
        words_format(ret_text, ETCD_MESSAGE_MAX, "%s: HTTP %ld: %s", member, status, message);
    else
        words_format(ret_text, ETCD_MESSAGE_MAX, "%s: %s", member, message);
}

void etcd_right_add(struct etcd_right *right, bool writes, const char *key) {
    bool first = !right->reads && !right->writes;
    if (writes)
        right->writes = true;
    else
        right->reads = true;
    if (first) {
        snprintf(right->key, sizeof right->key, "%s", key);
        return;
    }
    size_t same = 0;
    while (key[same] && key[same] == right->key[same])
        same++;
    right->key[same] = '\0';
}

void etcd_denied(struct etcd *etcd, const struct etcd_right *right, const char *message) {
    struct etcd_metrics *metrics = &etcd->metrics;
    if (metrics->denied_in_a_row++ == 0)
        mrn_log_warning("etcd_refuses", "message=%s", mrn_log_quote(message));
    snprintf(metrics->denied_text, sizeof metrics->denied_text, "%s", message);
    etcd->denied = right ? *right : (struct etcd_right){0};
    etcd->denied_ns = loop_now_ns(etcd->loop);
}

/* Who is let in is let in for everything. But who may read may not yet write: a missing right is
 * shown to be there by a call that reaches as far as the refused one. */
void etcd_permitted(struct etcd *etcd, const struct etcd_right *right) {
    const struct etcd_right *denied = &etcd->denied;
    struct etcd_metrics *metrics = &etcd->metrics;
    if (metrics->denied_in_a_row == 0)
        return;
    bool any = !denied->reads && !denied->writes;
    bool same = any || ((right->writes || !denied->writes) && strcmp(right->key, denied->key) == 0);
    if (!same && loop_now_ns(etcd->loop) - etcd->denied_ns < DENIED_KEPT_NS)
        return;
    mrn_log_info("etcd_permits", "after=%llu", (unsigned long long)metrics->denied_in_a_row);
    metrics->denied_in_a_row = 0;
    metrics->denied_text[0] = '\0';
}
