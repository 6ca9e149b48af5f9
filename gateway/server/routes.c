/* Which path, which method, whose page. */
#include "gateway/server/server.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/log.h"
#include "common/percent.h"
#include "gateway/grpc/grpc.h"
#include "gateway/rest/rest.h"
#include "gateway/server/connections.h"
#include "gateway/server/cookies.h"
#include "gateway/server/import.h"
#include "gateway/server/learn.h"

#define PATH_BYTES 256

/* ---- pages of other origins ---- */

static void judge_page(struct request *r) {
    r->page = origins_judge(r->server->config.http_allowed_origins, r->head.values[HEAD_ORIGIN],
                            r->head.values[HEAD_FETCH_SITE], r->head.values[HEAD_HOST]);
    if (r->head.values[HEAD_COOKIE] && !cookies_are_allowed(r))
        r->head.values[HEAD_COOKIE] = NULL;
}

bool server_page_is_trusted(const struct request *r) {
    return origins_trusts(r->server->config.http_allowed_origins, r->head.values[HEAD_ORIGIN],
                          r->head.values[HEAD_FETCH_SITE], r->head.values[HEAD_HOST]);
}

bool server_is_navigation(const struct request *r) {
    const char *destination = server_find_header(r, "Sec-Fetch-Dest");
    return destination && !strcasecmp(destination, "document");
}

/* Whether another site links to a GET route, or embeds it as an image. Its page cannot read the response. */
static bool is_link(const struct request *r) {
    const char *accept = r->head.values[HEAD_ACCEPT];
    return r->get && r->route && r->route->route->service->semantics >= 2 &&
           (!r->head.values[HEAD_ORIGIN] || server_is_navigation(r)) &&
           !(accept && strcasestr(accept, "text/event-stream"));
}

bool server_refuse_foreign(struct request *r) {
    if (r->page != ORIGINS_FOREIGN || is_link(r))
        return false;
    const char *origin = r->head.values[HEAD_ORIGIN];
    char text[512];
    snprintf(text, sizeof text,
             "a web page of another origin may not do this%s%s; http-allowed-origins names those "
             "that may",
             origin ? ": " : "", origin ? origin : "");
    server_refuse(r, MRN_CODE_PERMISSION_DENIED, 0, text);
    r->reason = "ORIGIN_NOT_ALLOWED";
    mrn_log_warning("origin_refused", "origin=%s do=\"http-allowed-origins names pages that may\"",
                    mrn_log_quote(origin ? origin : "unknown"));
    return true;
}

bool server_refuse_crowded(struct request *r) {
    if (r->crowded)
        server_refuse_for_now(r, MRN_CODE_UNAVAILABLE,
                              "as many connections as may be are served (http-connections-max); "
                              "try again");
    else if (!connections_claim(r->slot, auth_holder(r)))
        auth_refuse_share(r, limits_name(LIMITS_CONNECTIONS));
    else
        return false;
    return true;
}

void server_add_origin(struct request *r) {
    const char *allowed = r->server->config.http_allowed_origins;
    if (!*allowed)
        return;
    server_header(r, "Vary", "Origin");
    const char *origin = r->page == ORIGINS_ALLOWED ? r->head.values[HEAD_ORIGIN] : NULL;
    if (!origin)
        return;
    server_header(r, "Access-Control-Allow-Origin", origin);
    if (server_page_is_trusted(r))
        server_header(r, "Access-Control-Allow-Credentials", "true");
    server_header(r, "Access-Control-Expose-Headers",
                  "Maroon-Tx-Id, Maroon-Epoch, Maroon-Cluster, ETag, Location, Retry-After, "
                  "Maroon-Outcome, Preference-Applied, Allow, WWW-Authenticate, "
                  "Accept-Post, Accept-Encoding, Content-Encoding, Connect-Accept-Encoding, "
                  "Connect-Content-Encoding, Grpc-Status, Grpc-Message, Grpc-Encoding");
}

/* A browser asks whether a page may send what it wants to. */
static void answer_preflight(struct request *r, const char *methods) {
    const char *headers = r->head.values[HEAD_ASKED_HEADERS];
    if (server_refuse_foreign(r))
        return;
    server_respond_text(r, 204, NULL, "");
    server_header(r, "Access-Control-Allow-Methods", r->route ? methods : "GET, HEAD, POST");
    server_header(
        r, "Access-Control-Allow-Headers",
        headers
            ? headers
            : "Content-Type, Connect-Protocol-Version, Connect-Timeout-Ms, "
              "Authorization, Idempotency-Key, Prefer, Maroon-Epoch, Maroon-Cluster, Maroon-Read, "
              "Last-Event-ID");
    server_header(r, "Access-Control-Max-Age", "7200");
}

/* ---- pages ---- */

static void show_health(struct request *r) {
    server_respond_text(r, 200, "text/plain", "ok\n");
}

static void start_monitor(struct request *r) {
    if (server_refuse_foreign(r) || server_refuse_crowded(r))
        return;
    struct monitor_facts facts;
    monitor_facts(r->server->monitor, &facts);
    if (facts.watchers >= MONITOR_WATCHERS_MAX) {
        limits_reached(LIMITS_WATCHERS, MONITOR_WATCHERS_MAX);
        server_refuse_for_now(r, MRN_CODE_UNAVAILABLE, "too many watch already");
        return;
    }
    const char *why = monitor_accept(r);
    if (!why)
        return;
    server_refuse(r, MRN_CODE_UNKNOWN, 426, why);
    server_header(r, "Upgrade", "websocket");
    server_header(r, "Sec-WebSocket-Version", "13");
}

static const struct page {
    const char *path, *methods;
    void (*show)(struct request *r);
    enum auth_need
        need; /* AUTH_ANYONE: a probe, for which credentials and rate limits are ignored */
} pages[] = {{"/healthz", "GET, HEAD", show_health, AUTH_ANYONE},
             {"/readyz", "GET, HEAD", server_ready, AUTH_ANYONE},
             {"/metrics", "GET, HEAD", server_metrics, AUTH_MONITOR},
             {"/v1/status", "GET, HEAD", server_status, AUTH_MONITOR},
             {"/v1/services", "GET, HEAD", server_services, AUTH_CALLER},
             {"/v1/openapi.json", "GET, HEAD", server_openapi, AUTH_CALLER},
             {"/v1/monitor", "GET", start_monitor, AUTH_MONITOR}};

static const struct page *page_find(const char *path) {
    for (size_t i = 0; i < sizeof pages / sizeof pages[0]; i++)
        if (!strcmp(pages[i].path, path))
            return &pages[i];
    return NULL;
}

/* No rate limit applies to a probe, so its credential must cost no signature check and no wait for keys. */
static bool is_probe(const struct page *page, const char *path) {
    return page ? page->need == AUTH_ANYONE : grpc_is_standard(path) && !grpc_is_reflection(path);
}

static bool nodes_answer(const struct request *r) {
    struct mrn_gateway_facts facts;
    mrn_gateway_facts(r->server->gateway, &facts);
    return facts.ready;
}

static bool lists_services(const struct page *page) {
    return page->show == server_services || page->show == server_openapi;
}

/* ---- the way ---- */

/* Returns what follows the host of an absolute URI ("GET http://host/path", as to a proxy). */
static const char *without_host(const char *url) {
    size_t scheme = !strncasecmp(url, "http://", 7) ? 7 : !strncasecmp(url, "https://", 8) ? 8 : 0;
    return scheme ? url + scheme + strcspn(url + scheme, "/") : url;
}

/* The decoded path, with one leading slash and no trailing one. It is "" if it is too long for anything but a REST route. */
static const char *path_of(const char *url, char path[PATH_BYTES]) {
    url = without_host(url);
    while (url[0] == '/' && url[1] == '/')
        url++;
    size_t length = strlen(url);
    while (length > 1 && url[length - 1] == '/')
        length--;
    length = length < PATH_BYTES ? length : 0;
    percent_decode(path, url, length);
    return path;
}

/* May this path be asked so? Else the answer is made: 405, or of OPTIONS. */
static bool method_is(struct request *r, const char *method, const char *methods, const char *why) {
    const char *at = strstr(methods, method);
    size_t length = strlen(method);
    if (at && (at == methods || at[-1] == ' ') && (!at[length] || at[length] == ','))
        return true;
    if (strcmp(method, "OPTIONS"))
        server_refuse(r, MRN_CODE_UNKNOWN, 405, why);
    else if (r->head.values[HEAD_ASKED_METHOD])
        answer_preflight(r, methods);
    else
        server_respond_text(r, 204, NULL, "");
    server_header(r, "Allow", methods);
    return false;
}

bool server_look(struct request *r) {
    if (r->looked || !connections_claim(r->slot, auth_holder(r)))
        return false;
    r->looked = true;
    server_suspend(r);
    if (!learn_request(r))
        server_resume(r);
    return true;
}

bool server_refuse_unlearned(struct request *r) {
    if (learn_settled() && !(r->looked && r->unseen))
        return false;
    server_refuse_for_now(r, MRN_CODE_UNAVAILABLE, "no node has said yet which services there are");
    return true;
}

static bool start_call(struct request *r, const char *method, const struct target *target) {
    const char *methods = target->reads ? "GET, HEAD, POST" : "POST";
    r->get = !strcmp(method, "GET") || !strcmp(method, "HEAD");
    if (r->get && !target->reads && server_look(r))
        return r->routes_again = true;
    return method_is(r, method, methods,
                     target->reads ? "this method accepts GET, HEAD or POST"
                                   : "calls are POST: GET is for methods without side effects, as "
                                     "the .proto says by idempotency_level") &&
           server_start_call(r, target);
}

static bool start_route(struct request *r, const struct rest_match *match) {
    if (!match->route && server_look(r)) /* a new version may have added the verb */
        return r->routes_again = true;
    r->route = match;
    return method_is(r, r->method, match->allow, "this path does not accept the verb; see Allow") &&
           rest_start(r, match);
}

bool server_route(struct request *r) {
    const char *method = r->method;
    char path[PATH_BYTES];
    struct target target;
    const char *why;
    struct rest_match match;
    r->route = NULL;
    rest_release(r);
    r->response_field = 0;
    path_of(r->url, path);
    judge_page(r);
    const struct page *page = page_find(path);
    if (r->head.values[HEAD_COOKIE] && (page || grpc_is_standard(path) || import_method(path)))
        r->head.values[HEAD_COOKIE] = NULL; /* cookies are only for applications */
    if ((r->head.values[HEAD_AUTHORIZATION] || r->head.values[HEAD_COOKIE]) &&
        !is_probe(page, path) && auth_identify(r))
        return r->routes_again = true;
    if (page) {
        if (!method_is(r, method, page->methods, "this path is asked with GET") ||
            (page->need != AUTH_ANYONE && auth_refuse(r, page->need)))
            return false;
        /* A list of services must include what was just deployed, if the nodes can be asked. */
        if (lists_services(page) && nodes_answer(r) && server_look(r))
            return r->routes_again = true;
        if (lists_services(page) && !learn_settled() && server_refuse_unlearned(r))
            return false;
        page->show(r);
        return false;
    }
    if (!strncmp(path, "/v1/tx/", 7))
        return method_is(r, method, "GET, HEAD", "transactions are asked for with GET") &&
               !auth_refuse(r, AUTH_CALLER) && server_start_query(r, path + 7);
    if (server_target_find(r, path, &target, &why))
        return start_call(r, method, &target);
    const char *import = import_method(path);
    if (import)
        return method_is(r, method, "POST", "calls are POST") && import_start(r, import);
    if (grpc_is_standard(path))
        return method_is(r, method, "POST", "calls are POST") && grpc_serve_standard(r, path);
    if (!strcmp(method, "OPTIONS") && !strcmp(path, "*"))
        return method_is(r, method, "GET, HEAD, POST", "");
    if (r->protocol == PROTOCOL_CONNECT && rest_find(r, without_host(r->url), &match))
        return start_route(r, &match);
    if (auth_refuse(r, AUTH_ANYONE))
        return false;
    /* A service or a route may just have been deployed. */
    if (((*path && strchr(path + 1, '/')) || nodes_answer(r)) && server_look(r))
        return r->routes_again = true;
    /* Without a preflight, the page could not read the error. */
    if (r->page == ORIGINS_ALLOWED && !strcmp(method, "OPTIONS") &&
        r->head.values[HEAD_ASKED_METHOD])
        return method_is(r, method, "GET, HEAD, POST", "");
    if (server_refuse_unlearned(r))
        return false;
    server_refuse(r, MRN_CODE_UNIMPLEMENTED, 404, why);
    return false;
}
