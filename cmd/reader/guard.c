/* Decides who may use the reader's port. Certificates, roles and the token are checked as on an admin
 * port (admin_guard.h). The rules for browsers differ, because the console is a page of this origin. */
#include <arpa/inet.h>
#include <sodium.h>
#include <string.h>
#include <strings.h>

#include "common/clock.h"
#include "common/log.h"
#include "config/config.h"
#include "controlplane/admin/admin_audit.h"
#include "reader/server_private.h"

#define RECHECK_MS 1000
#define AUTHORIZATION_BYTES (sizeof "Bearer " + ADMIN_TOKEN_BYTES)

/* ---- browsers ---- */

/* Whether no site on the internet can make a browser use this host name for us (DNS rebinding). */
static bool is_local_name(const char *authority) {
    char host[256];
    struct in_addr address;
    if (authority[0] == '[')
        return true;
    snprintf(host, sizeof host, "%.*s", (int)strcspn(authority, ":"), authority);
    const char *dot = strrchr(host, '.');
    return !dot || !strcasecmp(dot, ".localhost") || inet_pton(AF_INET, host, &address) == 1;
}

/* A proxy in front of the reader may end TLS, so a plain request may come from an https page. */
static bool is_own_origin(const struct request *request, const char *origin, const char *host) {
    size_t scheme = !strncmp(origin, "https://", 8)                              ? 8
                    : !strncmp(origin, "http://", 7) && !request_is_tls(request) ? 7
                                                                                 : 0;
    return scheme && host && !strcasecmp(origin + scheme, host);
}

static bool follows_a_link(const struct request *request, enum route_access access) {
    const char *mode = request_header(request, "Sec-Fetch-Mode");
    return access <= ROUTE_PUBLIC && !strcmp(request->method, "GET") && mode &&
           !strcmp(mode, "navigate");
}

static const char *browser_refusal(const struct request *request, enum route_access access) {
    const char *host = request_header(request, "Host"), *origin = request_header(request, "Origin");
    const char *site = request_header(request, "Sec-Fetch-Site");
    bool has_token = reader_config(request->server->reader)->admin_token_file[0] != '\0';
    if (access == ROUTE_HEALTH)
        return NULL;
    /* A page under a foreign name has no credential of ours, so this matters only where none is needed. */
    if (host && !has_token && !request_is_tls(request) && !is_local_name(host) &&
        security_mode(reader_security(request->server->reader)) != SECURITY_REQUIRED)
        return "without admin-token-file, the reader accepts only localhost or an IP address as "
               "Host";
    if ((origin && !is_own_origin(request, origin, host)) ||
        (site && strcmp(site, "same-origin") != 0 && strcmp(site, "none") != 0 &&
         !follows_a_link(request, access)))
        return "a page of another origin may not use the reader";
    return NULL;
}

/* ---- credentials ---- */

static struct admin_rules rules_of(const struct request *request) {
    const struct config *config = reader_config(request->server->reader);
    return (struct admin_rules){
        .token_file = config->admin_token_file, .token_for_data = true, .own_address = ""};
}

static const char *authorization_of(const struct request *request,
                                    char buffer[AUTHORIZATION_BYTES]) {
    const char *header = request_header(request, "Authorization");
    char token[ADMIN_TOKEN_BYTES];
    if (header || !route_session_token ||
        !route_session_token(request->server->reader, request, token))
        return header;
    snprintf(buffer, AUTHORIZATION_BYTES, "Bearer %s", token);
    sodium_memzero(token, sizeof token);
    return buffer;
}

static struct admin_demand demand_of(const struct request *request, enum route_access access) {
    bool plain_metrics =
        reader_config(request->server->reader)->admin_plain == CONFIG_PLAIN_METRICS;
    return (struct admin_demand){.role = access == ROUTE_DATA   ? IDENTITY_ROLE_DATA
                                         : access == ROUTE_READ ? IDENTITY_ROLE_READ
                                                                : ADMIN_ROLE_NONE,
                                 .open_to_plain = access == ROUTE_HEALTH ||
                                                  (access == ROUTE_READ && plain_metrics &&
                                                   !strcmp(request->path, "/metrics"))};
}

/* Returns 0, or the status to refuse with. */
static unsigned check_credential(struct request *request, enum route_access access,
                                 char ret_why[ADMIN_ACCESS_BYTES]) {
    struct server *server = request->server;
    char buffer[AUTHORIZATION_BYTES];
    struct admin_rules rules = rules_of(request);
    struct admin_demand demand = demand_of(request, access);
    struct admin_caller caller = {.authorization = authorization_of(request, buffer)};
    pthread_mutex_lock(&server->lock);
    struct admin_tls *tls = &admin_callers_connection(request->connection)->tls;
    unsigned status = admin_guard_refuses(reader_security(server->reader), &rules, &demand, tls,
                                          &caller, &request->audited.proof, ret_why);
    request->audited.caller = tls->peer;
    pthread_mutex_unlock(&server->lock);
    return status;
}

static void record_refusal(struct request *request, unsigned status, const char *why) {
    struct server *server = request->server;
    mrn_log_warning("reader_refused", "path=%s status=%u why=%s", mrn_log_quote(request->path),
                    status, mrn_log_quote(why));
    pthread_mutex_lock(&server->lock);
    admin_audit_refusal(server->audit, &request->audited, request->method, request->path, status,
                        why);
    pthread_mutex_unlock(&server->lock);
}

static void refuse(struct request *request, unsigned status, const char *why) {
    record_refusal(request, status, why);
    if (status == MHD_HTTP_SERVICE_UNAVAILABLE)
        why = "the reader cannot read its admin-token-file; its log gives the reason";
    if (status == MHD_HTTP_UNAUTHORIZED)
        request_add_header(request, MHD_HTTP_HEADER_WWW_AUTHENTICATE, "Bearer");
    if (status == MHD_HTTP_UPGRADE_REQUIRED)
        request_add_header(request, MHD_HTTP_HEADER_UPGRADE, "TLS/1.3, HTTP/1.1");
    request_reply_error(request, status, "%s", why);
}

/* ---- the interface ---- */

bool guard_admit(struct request *request) {
    const struct route *route = route_find(request->method, request->path);
    bool matches = route && route_takes_method(route, request->method);
    enum route_access access = matches ? route->access : ROUTE_READ;
    char why[ADMIN_ACCESS_BYTES];
    unsigned status = check_credential(request, access, why);
    const char *refusal = browser_refusal(request, access);
    request->authorized_ms = clock_now_ms();
    if (refusal || status) {
        refuse(request, refusal ? MHD_HTTP_FORBIDDEN : status, refusal ? refusal : why);
    } else if (!route) {
        request_reply_error(request, MHD_HTTP_NOT_FOUND, "no such page");
    } else if (!matches) {
        request_add_header(request, MHD_HTTP_HEADER_ALLOW, route->method);
        request_reply_error(request, MHD_HTTP_METHOD_NOT_ALLOWED, "method not allowed; use %s",
                            route->method);
    } else {
        request->route = route;
    }
    return request->route != NULL;
}

bool guard_still_admits(struct request *request) {
    char why[ADMIN_ACCESS_BYTES];
    uint64_t now_ms = clock_now_ms();
    if (!request->lapsed && now_ms - request->authorized_ms >= RECHECK_MS) {
        request->authorized_ms = now_ms;
        request->lapsed = check_credential(request, request->route->access, why) != 0;
    }
    return !request->lapsed;
}

void guard_audit(struct request *request) {
    struct server *server = request->server;
    if (request->route->access != ROUTE_DATA)
        return;
    pthread_mutex_lock(&server->lock);
    admin_audit_result(server->audit, &request->audited, request->method, request->path,
                       request->status);
    pthread_mutex_unlock(&server->lock);
}

bool request_may_read(struct request *request) {
    char why[ADMIN_ACCESS_BYTES];
    return !check_credential(request, ROUTE_DATA, why);
}

bool request_check_token(struct request *request, const char *token) {
    char authorization[AUTHORIZATION_BYTES + 1], why[ADMIN_ACCESS_BYTES];
    struct admin_rules rules = rules_of(request);
    struct admin_caller caller = {.authorization = authorization};
    if (!rules.token_file[0])
        return false;
    snprintf(authorization, sizeof authorization, "Bearer %s", token);
    unsigned status = admin_access_refuses(&rules, ADMIN_NEED_DATA, &caller, why);
    if (status)
        record_refusal(request, status, why);
    return !status;
}
