#include "reader/routes.h"
#include "reader/console/advice.h"
#include "reader/console/files.h"
#include "reader/console/method_history.h"
#include "reader/console/proxy.h"
#include "reader/console/sessions.h"

#include <string.h>

#include "reader/feed/routes.h"
#include "reader/sql/routes.h"
#include "reader/status.h"

route_session_lookup *const route_session_token = console_session_token;

static const struct route routes[] = {
    {"GET", "/", ROUTE_PUBLIC, console_serve_file},
    {"GET", "/console", ROUTE_PUBLIC, console_serve_file},
    {"GET", "/console/api/session", ROUTE_PUBLIC, console_get_session},
    {"POST", "/console/api/sign-in", ROUTE_PUBLIC, console_sign_in},
    {"POST", "/console/api/sign-out", ROUTE_PUBLIC, console_sign_out},
    {"GET", "/console/api/methods", ROUTE_DATA, method_history_get},
    {"POST", "/console/api/advice", ROUTE_DATA, console_advise},
    {"GET", CONSOLE_NODES_PREFIX "*", ROUTE_DATA, console_proxy_node},
    {"POST", CONSOLE_NODES_PREFIX "*", ROUTE_DATA, console_proxy_node},
    {"GET", CONSOLE_GATEWAY_PREFIX "/*", ROUTE_DATA, console_proxy_gateway},
    {"POST", CONSOLE_GATEWAY_PREFIX "/*", ROUTE_DATA, console_proxy_gateway},
    {"GET", "/console/*", ROUTE_PUBLIC, console_serve_file},
    {"GET", "/healthz", ROUTE_HEALTH, status_healthz},
    {"GET", "/readyz", ROUTE_HEALTH, status_readyz},
    {"GET", "/metrics", ROUTE_READ, status_metrics},
    {"GET", "/v1/status", ROUTE_READ, status_get},
    {"GET", "/v1/changes", ROUTE_DATA, feed_changes},
    {"POST", "/v1/changes/confirm", ROUTE_DATA, feed_confirm},
    {"GET", "/v1/calls", ROUTE_DATA, feed_calls},
    {"GET", "/v1/calls/*", ROUTE_DATA, feed_history},
    {"GET", "/v1/logs", ROUTE_DATA, feed_logs},
    {"POST", "/v1/sql", ROUTE_DATA, sql_route_query},
    {"GET", "/v1/tables", ROUTE_DATA, sql_route_tables},
};

static bool matches(const char *pattern, const char *path) {
    size_t length = strlen(pattern);
    return pattern[length - 1] == '*' ? strncmp(pattern, path, length - 1) == 0
                                      : strcmp(pattern, path) == 0;
}

bool route_takes_method(const struct route *route, const char *method) {
    return strcmp(route->method, strcmp(method, "HEAD") == 0 ? "GET" : method) == 0;
}

const struct route *route_find(const char *method, const char *path) {
    const struct route *found = NULL;
    for (size_t i = 0; i < sizeof routes / sizeof *routes; i++) {
        if (!matches(routes[i].path, path))
            continue;
        if (route_takes_method(&routes[i], method))
            return &routes[i];
        found = found ? found : &routes[i];
    }
    return found;
}
