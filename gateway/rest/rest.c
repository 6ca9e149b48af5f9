#include "gateway/rest/rest.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "gateway/auth/auth.h"
#include "gateway/rest/fill.h"
#include "gateway/server/server.h"
#include "schema/descriptors.h"
#include <maroon/error.h>

void rest_release(struct request *r) {
    catalog_give(r->rest.catalog);
    free(r->rest.error_body);
    r->rest = (struct rest_request){0};
}

bool rest_find(struct request *r, const char *path, struct rest_match *ret_match) {
    const char *asked = r->head.values[HEAD_ASKED_METHOD];
    catalog_give(r->catalog);
    r->catalog = catalog_take();
    if (!rest_table_find(r->catalog->routes,
                         asked && !strcmp(r->method, "OPTIONS") ? asked : r->method, path,
                         ret_match))
        return false;
    r->rest.route = ret_match->route ? ret_match->route : ret_match->first;
    r->rest.catalog = catalog_share(r->catalog);
    return true;
}

/* application/json, or a type such as application/merge-patch+json. */
static bool is_json(const char *type) {
    type += strspn(type, " \t");
    size_t length = strcspn(type, "; \t");
    return !strncasecmp(type, "application/", 12) &&
           (!strncasecmp(type + length - 5, "+json", 5) || head_type_is(type, "application/json"));
}

/* A browser sends neither of the two to another origin without a preflight. A raw body may have any type, so
 * there only the origin decides. */
static bool refuse_simple_request(struct request *r) {
    const char *type = r->head.values[HEAD_TYPE];
    if ((type && is_json(type)) || r->head.values[HEAD_AUTHORIZATION] ||
        rest_takes_raw_body(r->rest.route) ||
        (r->route->route->service->semantics >= 2 && server_page_is_trusted(r)))
        return false;
    server_refuse(r, MRN_CODE_UNKNOWN, 415,
                  "this request needs `Content-Type: application/json` or an Authorization "
                  "header, even if it has no body");
    return true;
}

/* The signature covers only the body. Whoever replays a delivery must not be able to change its handling. */
static void drop_unsigned_headers(struct request *r) {
    static const enum head_name UNSIGNED[] = {
        HEAD_KEY,   HEAD_PREFER,  HEAD_AUTHORIZATION, HEAD_TIMEOUT,  HEAD_VERSION,
        HEAD_EPOCH, HEAD_CLUSTER, HEAD_READ,          HEAD_ENCODING, HEAD_ACCEPT};
    for (size_t i = 0; i < sizeof UNSIGNED / sizeof UNSIGNED[0]; i++)
        r->head.values[UNSIGNED[i]] = NULL;
}

static bool refuse_webhook(struct request *r, const struct rest_route *route) {
    const char *type = r->head.values[HEAD_TYPE];
    drop_unsigned_headers(r);
    if (server_refuse_body(r) || auth_refuse_webhook(r, route->webhook))
        return true;
    bool reads_json = (route->rule->whole_body || route->rule->body) && !rest_takes_raw_body(route);
    if (!reads_json || !type || !head_type_is(type, "application/x-www-form-urlencoded") ||
        (r->body_bytes && *r->body == '{')) /* curl sends JSON with this type by default */
        return false;
    server_refuse(r, MRN_CODE_UNKNOWN, 415,
                  "this webhook takes JSON, not a form; set the sender's content type to "
                  "application/json");
    return true;
}

bool rest_start(struct request *r, const struct rest_match *match) {
    const struct rest_route *route = match->route;
    const struct catalog_service *service = route->service;
    if (route->clashes) {
        if (server_look(r)) /* one of the two may just have been replaced */
            return r->routes_again = true;
        server_refuse(r, MRN_CODE_UNIMPLEMENTED, 404,
                      "two methods declare this route, so neither is served; the gateway's log "
                      "names them");
        return false;
    }
    r->route = match;
    r->json = true;
    r->get = route->rule->verb == HTTP_RULE_GET;
    if (route->webhook ? refuse_webhook(r, route)
        : r->get       ? server_refuse_rebinding(r)
                       : refuse_simple_request(r))
        return false;
    const struct target target = {.service = service->descriptor->name,
                                  .method = &service->descriptor->methods[route->method],
                                  .reads = service->reads[route->method]};
    r->response_field = route->rule->response_body ? route->rule->response_body->id : 0;
    return server_start_call(r, &target);
}

int rest_read_request(struct request *r, uint8_t **ret_bytes, size_t *ret_length_bytes,
                      char ret_error[TRANSCODE_TEXT_BYTES]) {
    struct buffer derived = {0};
    const struct rest_input input = {r->route, server_arguments(r), r->body, r->body_bytes,
                                     &derived};
    if (server_has_response(r))
        return MRN_ERR_NO_MEMORY;

    int error = rest_fill(&input, ret_bytes, ret_length_bytes, ret_error);
    if (!error && !r->rest.route->webhook &&
        descriptors_header_field(rest_method(r->rest.route)->input, NULL)) {
        uint8_t *filled = *ret_bytes;
        error = rest_add_headers(r, bytes_of(filled, *ret_length_bytes), ret_bytes,
                                 ret_length_bytes, ret_error);
        free(filled);
    }

    r->rest.derived_bytes = (uint32_t)derived.length_bytes;
    if (!error)
        return rest_append_derived(&derived, ret_bytes, ret_length_bytes);
    buffer_free(&derived);
    return error;
}
