/* The life of a request, on any transport. */
#include "gateway/server/server.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/cache.h"
#include "common/percent.h"
#include "gateway/client_system.h"
#include "gateway/rest/rest.h"
#include "gateway/server/loop.h"
#include "gateway/server/tracing.h"
#include "gateway/watch/watch.h"

struct mrn_gateway_limits server_limits(const struct server *server) {
    struct mrn_gateway_limits limits;
    mrn_gateway_limits(server->gateway, &limits);
    return limits;
}

struct request *server_request_new(struct server *server, const struct transport *transport,
                                   void *connection, const char *method, const char *url) {
    struct request *r = calloc(1, sizeof *r);
    if (!r)
        return NULL;
    r->server = server;
    r->transport = transport;
    r->connection = connection;
    r->method = method;
    r->url = url;
    r->answer.id = MRN_GATEWAY_ID_NONE;
    server_body_start(r);
    return r;
}

void server_request_free(struct request *r) {
    server_call_ended(r);
    if (r->span)
        tracing_end_request(r);
    if (r->watch)
        watch_free(r->watch);
    server_free_action(r);
    catalog_give(r->catalog);
    rest_release(r);
    auth_request_free(r);
    free(r->malformed);
    free(r->tag);
    free(r->cookies.bytes);
    free(r->waits_for);
    free(r->arguments);
    free((void *)(uintptr_t)r->answer.bytes);
    response_clear(&r->response);
    server_body_free(r);
    buffers_release(&r->response_charge);
    free(r);
}

/* A body is read a second time only if the applications have changed. */
static bool refuse_malformed(struct request *r) {
    struct catalog *catalog = catalog_take();
    bool refused = r->malformed && catalog == r->catalog;
    catalog_give(catalog);
    if (refused)
        server_refuse(r, MRN_CODE_INVALID_ARGUMENT, 0, r->malformed);
    free(r->malformed);
    r->malformed = NULL;
    return refused;
}

bool server_advance(struct request *r) {
    if (!r->submitted) {
        r->submitted = true;
        atomic_fetch_add(&r->server->requests, 1);
        loop_count(r->body_bytes);
        server_choose_protocol(r);
        if (!server_has_response(r) && server_route(r))
            return true;
    } else if (r->routes_again) {
        r->routes_again = false;
        if (!refuse_malformed(r) && server_route(r))
            return true;
    } else if (r->watch)
        watch_respond(r);
    else if (!server_has_response(r) && server_answer(r))
        return true;
    if ((r->rest.route && r->rest.error_status ? r->rest.error_status : r->response.status) == 401)
        auth_add_challenge(r);
    /* Some proxies cache the response to a GET although the request had a credential. */
    if (r->caller && !r->tag && !r->response.stream && strcmp(r->method, "POST") != 0 &&
        !response_has_header(&r->response, "Cache-Control"))
        server_header(r, "Cache-Control", "no-store");
    if (r->get && auth_uses_cookies())
        server_header(r, "Vary", "Cookie");
    server_call_ended(r);
    server_add_origin(r);
    rest_add_vary(r);
    server_encode_response(r);
    if (r->span)
        tracing_end_request(r);
    rest_release(r);
    if (r->response.no_memory)
        response_clear(&r->response);
    return false;
}

/* ---- resuming ---- */

static _Atomic(struct request *) resumed; /* newest first */

void server_resume(struct request *r) {
    struct mrn_gateway *sleeper = r->wait == REQUEST_SUSPENDED ? r->server->gateway : NULL;
    r->next_resumed = atomic_load(&resumed);
    while (!atomic_compare_exchange_weak(&resumed, &r->next_resumed, r))
        continue;
    if (sleeper) /* the request may have been freed by now */
        gateway_wake(sleeper);
}

bool server_has_resumed(void) {
    return atomic_load(&resumed) != NULL;
}

void server_run_resumed(void) {
    if (!server_has_resumed())
        return;
    struct request *oldest = NULL, *next;
    for (struct request *r = atomic_exchange(&resumed, NULL); r; r = next) {
        next = r->next_resumed;
        r->next_resumed = oldest;
        oldest = r;
    }
    for (struct request *r = oldest; r; r = next) {
        next = r->next_resumed;
        if (next) /* hundreds of other requests have used the cache since */
            cache_fetch(next, sizeof *next);
        r->wait = REQUEST_GOES_ON;
        r->transport->proceed(r);
    }
}

/* ---- headers and arguments ---- */

struct search {
    const char *name, *value;
};

static void match_header(void *user, const char *name, const char *value) {
    struct search *search = user;
    if (!search->value && !strcasecmp(name, search->name))
        search->value = value;
}

const char *server_find_header(const struct request *r, const char *name) {
    struct search search = {name, NULL};
    r->transport->each(r, TRANSPORT_HEADER, match_header, &search);
    return search.value;
}

struct decoding {
    size_t count, text_bytes;
    struct argument *next;
    char *text;
};

static void measure_argument(void *user, const char *name, const char *value) {
    struct decoding *decoding = user;
    decoding->count++;
    decoding->text_bytes += strlen(name) + (value ? strlen(value) : 0) + 2;
}

static const char *decode(struct decoding *decoding, const char *text, size_t *ret_length_bytes) {
    char *decoded = decoding->text;
    *ret_length_bytes = percent_decode(decoded, text, strlen(text));
    decoding->text += *ret_length_bytes + 1;
    return decoded;
}

static void decode_argument(void *user, const char *name, const char *value) {
    struct decoding *decoding = user;
    struct argument *argument = decoding->next++;
    argument->name = decode(decoding, name, &argument->name_bytes);
    argument->value = value ? decode(decoding, value, &argument->value_bytes) : NULL;
}

const struct argument *server_arguments(struct request *r) {
    static const struct argument none;
    if (r->arguments)
        return r->arguments;
    struct decoding decoding = {0};
    r->transport->each(r, TRANSPORT_ARGUMENT, measure_argument, &decoding);
    r->arguments = calloc(1, (decoding.count + 1) * sizeof *r->arguments + decoding.text_bytes);
    if (!r->arguments) {
        server_refuse_for_now(r, MRN_CODE_UNAVAILABLE, "the gateway has no memory for the query");
        return &none;
    }
    decoding.next = r->arguments;
    decoding.text = (char *)(r->arguments + decoding.count + 1);
    r->transport->each(r, TRANSPORT_ARGUMENT, decode_argument, &decoding);
    return r->arguments;
}

const struct argument *server_find_argument(struct request *r, const char *name) {
    for (const struct argument *argument = server_arguments(r); argument->name; argument++)
        if (argument->name_bytes == strlen(name) && !strcasecmp(argument->name, name))
            return argument;
    return NULL;
}

const char *server_argument(struct request *r, const char *name) {
    const struct argument *argument = server_find_argument(r, name);
    return argument ? argument->value : NULL;
}
