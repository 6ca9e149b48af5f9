/* The life of a watch: its first response, its later ones, and the reasons to end it. */
#include "gateway/watch/watch.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "gateway/rest/rest.h"
#include "gateway/server/connections.h"
#include "gateway/server/failures.h"
#include "gateway/server/learn.h"
#include "gateway/server/shares.h"
#include "gateway/watch/events.h"
#include "proto/wire.h"
#include "schema/access.h"
#include <maroon/error.h>

#define KEEP_ALIVE_MS 15000
/* How long a client may take to read the error that ends its watch. */
#define CLOSING_MS 10000
#define CLOSING_AT_STOP_MS 1000
/* How long a response with unknown fields waits for the gateway to learn the new version. */
#define SCHEMA_WAIT_MS 3000
/* After a change of the auth-file, each credential is verified again. This spreads the signature checks over time. */
#define RENEWALS_PER_TICK 200

enum phase {
    PHASE_WAITING = 0, /* for its first response; the request is held or suspended */
    PHASE_RESUMED,     /* it has been resumed, or has an ordinary error response */
    PHASE_STREAMING,
    PHASE_ABORTED
};

struct failure {
    uint32_t code; /* 0: the watch has not failed */
    unsigned status;
    const char *reason; /* NULL: the error is the method's own */
    char *message;      /* NULL if there was no memory */
    uint64_t since_ms;
};

struct watch {
    struct query_member member; /* the first member */
    struct request *request;
    LIST_ENTRY(watch) link;
    TAILQ_ENTRY(watch) due_link;
    enum phase phase;
    bool due;
    uint16_t holder;
    struct failure failure;
    struct query_view view;
    struct auth_lease lease;
    uint64_t deadline_ms; /* the client's; UINT64_MAX if it has none */
    uint64_t sent_ms; /* when the transport last took something, or could have taken a keep-alive */
    const char *method, *stream; /* in `names`; `stream` is "" for a plain read method */
    char names[];                /* starts with the service */
};

static struct {
    struct server *server;
    LIST_HEAD(, watch) watches;
    TAILQ_HEAD(, watch) due;
    uint32_t count, renewals_left;
    uint64_t responses;
    struct catalog *catalog; /* held only while there are watches */
    uint64_t generation;     /* of `catalog` */
    bool stopped;            /* all watches have been told that the gateway stops */
} all = {.due = TAILQ_HEAD_INITIALIZER(all.due)};

static void schedule(struct watch *w) {
    if (w->due)
        return;
    w->due = true;
    TAILQ_INSERT_TAIL(&all.due, w, due_link);
}

/* ---- failing ---- */

/* `status` is 0 for the code's own. The first failure of a watch is the one that its client sees. */
static void fail_with(struct watch *w, uint32_t code, unsigned status, const char *reason,
                      struct bytes message) {
    if (w->failure.code)
        return;
    w->failure = (struct failure){
        code, status, reason,
        strndup(message.at ? (const char *)message.at : "", pb_length(message)), clock_now_ms()};
    query_leave(&w->member);
    schedule(w);
}

static void fail(struct watch *w, uint32_t code, const char *reason, const char *message) {
    fail_with(w, code, 0, reason, pb_text(message));
}

static void fail_for_error(struct watch *w, int error) {
    switch (error) {
    case MRN_ERR_TOO_LARGE:
        fail_with(w, MRN_CODE_RESOURCE_EXHAUSTED, 422, "LIMIT_EXCEEDED",
                  pb_text("the response is too large to watch; watch one page at a time"));
        break;
    case MRN_ERR_UNSUPPORTED:
        fail(w, MRN_CODE_UNIMPLEMENTED, "UNSUPPORTED",
             "the nodes cannot watch this method: it was removed, it may write, or it has no "
             "schema");
        break;
    case MRN_ERR_UNAVAILABLE:
        fail(w, MRN_CODE_UNAVAILABLE, "NOT_AVAILABLE",
             "the gateway now serves another cluster, such as a restored one; connect again");
        break;
    case MRN_ERR_FULL:
        fail(w, MRN_CODE_UNAVAILABLE, "NOT_AVAILABLE",
             "the gateway holds 64 MiB of large responses for watches whose clients read slowly; "
             "connect again, or watch one page at a time");
        break;
    default: /* the other values of enum mrn_error */
        fail(w, MRN_CODE_UNAVAILABLE, "NOT_AVAILABLE", mrn_error_text(error));
    }
}

static void on_failed(struct query_member *member, const struct mrn_gateway_answer *answer) {
    struct watch *w = (struct watch *)member;
    if (answer->error) {
        fail_for_error(w, answer->error);
        return;
    }
    bool hit_limit = answer->permanent && answer->code == MRN_CODE_RESOURCE_EXHAUSTED;
    w->request->answer.epoch_seq = answer->epoch_seq;
    struct failure_view view;
    failure_view(w->request, answer, &view);
    if (mrn_gateway_is_misdirected(answer)) {
        fail_with(w, view.code, 421, "WRONG_PARTITION", view.message);
        return;
    }
    fail_with(w, view.code < MRN_CODE_COUNT ? view.code : MRN_CODE_UNKNOWN, hit_limit ? 422 : 0,
              hit_limit ? "LIMIT_EXCEEDED" : NULL, view.message);
    if (w->phase == PHASE_WAITING) /* the failure is the HTTP response */
        rest_customize_error(w->request, view.status, view.body);
}

static void on_pending(struct query_member *member) {
    schedule((struct watch *)member);
}

static const char *failure_message(const struct watch *w) {
    return w->failure.message ? w->failure.message : "";
}

/* ---- deployments and credentials ---- */

static void take_catalog(void) {
    struct catalog *newest = catalog_take();
    all.generation += newest != all.catalog;
    catalog_give(all.catalog);
    all.catalog = newest;
}

static const ProtobufCMethodDescriptor *find_method(const struct catalog_service *service,
                                                    const char *name) {
    return service ? protobuf_c_service_descriptor_get_method_by_name(service->descriptor, name)
                   : NULL;
}

/* Nodes apply a method's access rules to every read. They know neither streams, nor that an auth-file closes methods without
 * rules to anonymous callers. */
static void check_version(struct watch *w) {
    const struct catalog_service *service = catalog_find(all.catalog, w->names);
    const ProtobufCMethodDescriptor *method = find_method(service, w->method);
    const ProtobufCMethodDescriptor *stream = *w->stream ? find_method(service, w->stream) : NULL;
    const ProtobufCMethodDescriptor *watched =
        stream ? service->watches[stream - service->descriptor->methods] : NULL;
    w->view.generation = all.generation;
    w->view.type = method ? method->output : NULL;
    if (w->request->json) /* the new type may show the same bytes differently */
        query_repeat(&w->member);
    if (watched && watched != method)
        fail(w, MRN_CODE_UNAVAILABLE, "NOT_AVAILABLE",
             "a deployment has changed the method that this stream watches; connect again");
    else if (!method || (*w->stream && !watched))
        fail(w, MRN_CODE_UNIMPLEMENTED, "NOT_FOUND", "a deployment has removed the method");
    else if (auth_admits(w->request, &service->allow[method - service->descriptor->methods]))
        return;
    else if (w->request->caller)
        fail(w, MRN_CODE_PERMISSION_DENIED, "ACCESS_DENIED",
             "a deployment has changed the method's access rules, and they exclude this caller");
    else
        fail(w, MRN_CODE_UNAUTHENTICATED, "UNAUTHENTICATED",
             "a deployment has changed the method's access rules; send `Authorization: Bearer "
             "TOKEN`");
}

/* Returns false while the credential is bad, or waits for its turn to be verified. */
static bool check_credential(struct watch *w) {
    struct verdict verdict;
    if (!auth_lease_ended(w->lease))
        return true;
    if (!all.renewals_left)
        return false;
    all.renewals_left--;
    if (auth_renew(w->request, &verdict))
        w->lease = auth_lease_of(w->request);
    else if (verdict.kind == VERDICT_UNAVAILABLE || verdict.kind == VERDICT_THROTTLED)
        fail(w, MRN_CODE_UNAVAILABLE, "NOT_AVAILABLE", verdict.text);
    else
        fail(w, MRN_CODE_UNAUTHENTICATED, "UNAUTHENTICATED", verdict.text);
    return !w->failure.code;
}

/* Whether the client may get responses now. It may fail the watch. */
static bool is_valid(struct watch *w) {
    if (!w->failure.code && w->view.generation != all.generation)
        check_version(w);
    return !w->failure.code && check_credential(w);
}

/* ---- responses ---- */

/* Returns whether there is a response to send. It may fail the watch. */
static bool find_message(struct watch *w, struct bytes *ret_message) {
    if (!w->member.pending || !is_valid(w))
        return false;
    query_remove_cookies(&w->member, w->view.type);
    struct query_response response = query_response(&w->member);
    *ret_message = response.bytes;
    if (!w->request->json)
        return true;
    bool whole;
    const char *json = query_json(&w->member, &w->view, &whole);
    if (!whole && clock_now_ms() - response.since_ms < SCHEMA_WAIT_MS && learn_soon())
        return false;
    if (!json)
        fail(w, MRN_CODE_INTERNAL, "RESULT_NOT_JSON", "the response cannot be shown as JSON");
    else if (query_json_is_taken(&w->member))
        query_take(&w->member);
    else
        *ret_message = pb_text(json);
    return w->member.pending;
}

static bool next_piece(struct request *r) {
    struct watch *w = r->watch;
    struct bytes message;
    uint64_t now_ms = clock_now_ms();
    if (find_message(w, &message)) {
        events_add_message(r, message, query_response(&w->member).epoch_seq);
        query_take(&w->member);
        all.responses++;
        w->sent_ms = now_ms;
    } else if (w->failure.code) {
        events_add_error(r, w->failure.code, w->failure.reason, pb_text(failure_message(w)));
        return false;
    } else if (now_ms - w->sent_ms >= KEEP_ALIVE_MS) {
        events_add_keep_alive(r);
        w->sent_ms = now_ms;
    }
    return true;
}

void watch_respond(struct request *r) {
    static const struct response_stream STREAM = {next_piece, NULL};
    struct watch *w = r->watch;
    const struct failure *failure = &w->failure;
    if (failure->code) {
        server_refuse(r, failure->code, failure->status, failure_message(w));
        r->reason = failure->reason;
        if (failure->reason && failure->code == MRN_CODE_UNAVAILABLE)
            server_header(r, "Retry-After", "1");
    } else {
        w->phase = PHASE_STREAMING;
        w->sent_ms = clock_now_ms();
        r->answer.epoch_seq = query_response(&w->member).epoch_seq;
        events_start(r, &STREAM);
    }
    server_add_id(r);
}

/* ---- opening and closing ---- */

/* Any further watch may need a connection of its own. */
static uint32_t watches_left(void) {
    uint32_t left = all.server->config.watches_max - all.count;
    return left < connections_streams_left() ? left : connections_streams_left();
}

static bool refuse_at_limit(struct request *r) {
    char text[160];
    uint32_t max = all.server->config.watches_max, left = watches_left();
    if (atomic_load(&all.server->stopping)) {
        server_refuse_for_now(r, MRN_CODE_UNAVAILABLE, "the gateway is stopping");
        r->reason = "GATEWAY_STOPPING";
    } else if (!max)
        server_refuse(r, MRN_CODE_UNIMPLEMENTED, 0,
                      "this gateway serves no watches, because watches-max is 0");
    else if (!left) {
        limits_reached(LIMITS_WATCHES, max);
        snprintf(text, sizeof text,
                 "the gateway has %" PRIu32 " watches, the most that %s allows; try again, or use "
                 "another gateway",
                 all.count, all.count >= max ? "watches-max" : "its limit on open files");
        server_refuse_for_now(r, MRN_CODE_UNAVAILABLE, text);
        r->reason = "TOO_MANY_WATCHES";
    } else if (!shares_allow(SHARES_WATCHES, auth_holder(r), 1, left - 1)) {
        limits_reached(LIMITS_WATCHES, max);
        auth_refuse_share(r, limits_name(LIMITS_WATCHES));
    }
    return server_has_response(r);
}

static void refuse_for_error(struct request *r, int error, size_t request_bytes) {
    char text[200];
    if (error != MRN_ERR_TOO_LARGE) {
        server_refuse_for_now(r, MRN_CODE_UNAVAILABLE, mrn_error_text(error));
        return;
    }
    snprintf(text, sizeof text,
             "the request has %zu bytes and its caller %u, but a watch allows %d for both; send a "
             "shorter request",
             request_bytes, r->caller ? r->caller->length_bytes : 0U, WIRE_READ_MAX_BYTES);
    server_refuse(r, MRN_CODE_RESOURCE_EXHAUSTED, 413, text);
}

static struct watch *new_watch(const struct target *target) {
    const char *stream = target->stream ? target->stream->name : "";
    struct watch *w = calloc(1, sizeof *w + strlen(target->service) + strlen(target->method->name) +
                                    strlen(stream) + 3);
    if (!w)
        return NULL;
    char *method = stpcpy(w->names, target->service) + 1;
    char *after = stpcpy(method, target->method->name) + 1;
    memcpy(after, stream, strlen(stream) + 1);
    w->method = method;
    w->stream = after;
    return w;
}

bool watch_open(struct request *r, const struct target *target,
                const struct mrn_gateway_request *call,
                const struct query_cursor cursors[QUERY_CURSORS]) {
    if (refuse_at_limit(r))
        return false;
    const struct gateway_watch_request request = {call->service, call->method, call->bytes,
                                                  call->length_bytes, r->caller};
    struct watch *w = new_watch(target);
    if (w)
        memcpy(w->member.cursors, cursors, sizeof w->member.cursors);
    int error = w ? query_join(&w->member, &request) : MRN_ERR_NO_MEMORY;
    if (error) {
        free(w);
        refuse_for_error(r, error, call->length_bytes);
        return false;
    }
    uint64_t now_ms = clock_now_ms();
    uint64_t first_ms = now_ms + all.server->config.request_timeout_ms;
    w->request = r;
    w->lease = auth_lease_of(r);
    w->view.field = r->response_field;
    w->view.style = r->rest.route ? rest_json_style(r->rest.route) : 0;
    w->deadline_ms = call->timeout_us ? now_ms + call->timeout_us / 1000 + 1 : UINT64_MAX;
    LIST_INSERT_HEAD(&all.watches, w, link);
    all.count++;
    w->holder = auth_holder(r);
    shares_add(SHARES_WATCHES, w->holder, 1);
    take_catalog();
    /* A watch may outlive many versions, so it keeps no catalog of its own. */
    catalog_give(r->catalog);
    r->catalog = NULL;
    r->service = w->names;
    r->watch = w;
    r->wait_until_ms = first_ms; /* the transport clears it when the client has gone */
    r->transport->watch(r);
    server_hold(r);
    return true;
}

void watch_free(struct watch *w) {
    query_leave(&w->member);
    LIST_REMOVE(w, link);
    shares_remove(SHARES_WATCHES, w->holder, 1);
    if (w->due)
        TAILQ_REMOVE(&all.due, w, due_link);
    free(w->failure.message);
    free(w);
    if (--all.count)
        return;
    catalog_give(all.catalog);
    all.catalog = NULL;
}

/* ---- the loop ---- */

static void stop_all(void) {
    struct watch *w;
    all.stopped = true;
    LIST_FOREACH(w, &all.watches, link) {
        fail(w, MRN_CODE_UNAVAILABLE, "GATEWAY_STOPPING", "the gateway is stopping; connect again");
    }
}

/* A transport may free the watch. */
static void notify(struct watch *w) {
    struct bytes message;
    if (w->phase == PHASE_STREAMING)
        w->request->transport->wake(w->request);
    else if (w->phase == PHASE_WAITING && (find_message(w, &message) || w->failure.code)) {
        w->phase = PHASE_RESUMED;
        server_resume(w->request);
    }
}

void watch_run(void) {
    if (all.count && !all.stopped && atomic_load(&all.server->stopping))
        stop_all();
    for (struct watch *w; (w = TAILQ_FIRST(&all.due)) != NULL;) {
        TAILQ_REMOVE(&all.due, w, due_link);
        w->due = false;
        notify(w);
    }
}

bool watch_has_work(void) {
    return !TAILQ_EMPTY(&all.due);
}

/* Whether the client has stopped reading for so long that its stream is given up. */
static bool is_stalled(const struct watch *w, uint64_t now_ms) {
    if (w->phase == PHASE_STREAMING && !w->failure.code)
        return now_ms >= w->sent_ms + KEEP_ALIVE_MS + UINT64_C(1000) * CONNECTIONS_IDLE_S;
    bool is_sending = w->phase == PHASE_STREAMING ||
                      (w->phase == PHASE_RESUMED && server_has_response(w->request));
    return is_sending && w->failure.code &&
           now_ms >= w->failure.since_ms + (all.stopped ? CLOSING_AT_STOP_MS : CLOSING_MS);
}

static void check(struct watch *w, uint64_t now_ms) {
    if (is_stalled(w, now_ms)) {
        fail(w, MRN_CODE_CANCELED, "TIMEOUT", "the client does not read");
        w->phase = PHASE_ABORTED;
        w->request->transport->abort(w->request);
    } else if (w->phase == PHASE_WAITING && now_ms >= w->request->wait_until_ms)
        fail(w, MRN_CODE_DEADLINE_EXCEEDED, "TIMEOUT",
             "no node answered in time, or none has reached the epoch that the request names");
    else if (now_ms >= w->deadline_ms)
        fail(w, MRN_CODE_DEADLINE_EXCEEDED, "TIMEOUT", "the watch's timeout has passed");
    else if (is_valid(w) && (w->member.pending ||
                             (w->phase == PHASE_STREAMING && now_ms >= w->sent_ms + KEEP_ALIVE_MS)))
        schedule(w);
}

void watch_tick(void) {
    struct watch *w;
    uint64_t now_ms = clock_now_ms();
    all.renewals_left = RENEWALS_PER_TICK;
    if (all.count)
        take_catalog();
    LIST_FOREACH(w, &all.watches, link) {
        check(w, now_ms);
    }
}

bool watch_start(struct server *server) {
    const struct config *config = &server->config;
    all.server = server;
    gateway_watch_limits(server->gateway, config->watch_interval_ms, config->watch_reads_per_s);
    return queries_start(server->gateway, config->watches_max,
                         &(struct query_listener){on_pending, on_failed});
}

void watch_stop(void) {
    queries_stop();
}

struct watch_facts watch_facts(void) {
    return (struct watch_facts){all.count, all.count + watches_left(), queries_count(),
                                all.responses};
}
