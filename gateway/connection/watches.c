/* The watches of a connection. Each has two calls, which make the driver open and free it. */
#include "gateway/connection/connection.h"

#include <stdlib.h>
#include <string.h>

struct mrn_client_watch {
    struct mrn_client *client;
    struct client_closure closure;
    struct call *unwatch; /* reserved, since mrn_client_unwatch cannot fail */
    bool is_unwatched;    /* guarded by gateway_lock */

    /* The driver's. */
    LIST_ENTRY(mrn_client_watch) link;
    struct gateway_watch *reads; /* NULL once it has ended */
    uint64_t after_epoch, since_us;
    bool has_result;
    uint32_t code;
    struct wire_hash hash; /* of the latest result's bytes */
};

static void deliver(struct mrn_client_watch *watch, const struct mrn_client_result *result) {
    struct mrn_client *client = watch->client;
    struct mrn_gateway *g = client->gateway;
    gateway_lock(g);
    const bool is_wanted = !watch->is_unwatched;
    if (is_wanted)
        client->running_watch = watch;
    gateway_unlock(g);
    if (!is_wanted)
        return;

    connection_deliver(client, &watch->closure, result, &watch->is_unwatched);

    gateway_lock(g);
    client->running_watch = NULL;
    if (!g->is_polled)
        pthread_cond_broadcast(&client->watch_returned);
    gateway_unlock(g);
}

static void stop_reading(struct mrn_client_watch *watch) {
    if (watch->reads)
        gateway_watch_close(watch->client->gateway, watch->reads);
    watch->reads = NULL;
}

/* Delivers the watch's last result. */
static void end_with(struct mrn_client_watch *watch, struct mrn_client_result result) {
    stop_reading(watch);
    deliver(watch, &result);
}

static void end(struct mrn_client_watch *watch, int error) {
    struct mrn_client_result result = connection_refusal(error);
    if (error == MRN_ERR_UNSUPPORTED) {
        result.message = "the method cannot be watched: it does not exist, or it may write";
    } else if (error == MRN_ERR_TOO_LARGE) {
        result.message = "the response is too large to watch";
    } else if (error == MRN_ERR_UNAVAILABLE) {
        result.code = MRN_CODE_UNAVAILABLE;
        result.is_retryable = true;
        result.message = "the cluster was restored or replaced; start the watch again";
    }
    end_with(watch, result);
}

static void take_answer(void *user, const struct mrn_gateway_answer *answer) {
    struct mrn_client_watch *watch = user;
    struct mrn_gateway *g = watch->client->gateway;
    if (answer->error) {
        end(watch, answer->error);
        return;
    }
    if (answer->epoch_seq < watch->after_epoch) {
        if (gateway_watch_may_reach(g, watch->reads, watch->since_us))
            gateway_watch_refresh(g, watch->reads, watch->after_epoch);
        else
            end_with(watch, connection_other_epoch());
        return;
    }

    const struct wire_hash hash = wire_hash_blake2b(answer->bytes, answer->length_bytes);
    if (watch->has_result && watch->code == answer->code &&
        memcmp(&watch->hash, &hash, sizeof hash) == 0)
        return;
    watch->has_result = true;
    watch->code = answer->code;
    watch->hash = hash;

    char message[CONNECTION_MESSAGE_BYTES];
    struct mrn_client_result result =
        connection_result(g, answer, (struct connection_progress){.is_read = true}, message);
    result.is_running = true;
    deliver(watch, &result);
}

static void start_watch(struct mrn_gateway *g, struct call *call) {
    struct mrn_client_watch *watch = call->user;
    const struct gateway_watch_request request = {
        .bytes = call->bytes, .length_bytes = call->length_bytes, .caller = call->caller};
    watch->since_us = g->now_us;
    LIST_INSERT_HEAD(&watch->client->watches, watch, link);
    const int error = gateway_watch_open_by_id(g, call->service, call->method, &request,
                                               take_answer, watch, &watch->reads);
    gateway_call_free(call);
    if (error)
        end(watch, error);
}

static void free_watch(struct mrn_client_watch *watch) {
    stop_reading(watch);
    LIST_REMOVE(watch, link);
    gateway_call_free(watch->unwatch);
    free(watch);
}

static void start_unwatch(struct mrn_gateway *g, struct call *call) {
    (void)g;
    free_watch(call->user);
}

static int check(struct mrn_client *client, const struct mrn_client_request *request) {
    if (mrn_client_is_inherited(client) || client->is_closing)
        return MRN_ERR_CLOSED;
    const struct mrn_client_options *options = &request->options;
    const int error = connection_request_check(request);
    if (error || options->kind == MRN_CLIENT_START || options->kind == MRN_CLIENT_AWAIT)
        return MRN_ERR_INVALID;
    if (request->length_bytes + caller_prefix_bytes(options->caller) > WIRE_READ_MAX_BYTES)
        return MRN_ERR_TOO_LARGE;
    return 0;
}

int client_watch_closure(struct mrn_client *client, const struct mrn_client_request *request,
                         const struct client_closure *closure,
                         struct mrn_client_watch **ret_watch) {
    int error = check(client, request);
    if (error)
        return error;
    struct mrn_client_watch *watch = malloc(sizeof *watch);
    struct call *start = connection_call_new(client, request->length_bytes);
    struct call *unwatch = connection_call_new(client, 0);
    if (!watch || !start || !unwatch)
        error = MRN_ERR_NO_MEMORY;
    else
        error = gateway_call_set_caller(start, request->options.caller);
    if (error) {
        free(watch);
        if (start)
            gateway_call_free(start);
        if (unwatch)
            gateway_call_free(unwatch);
        return error;
    }

    *watch = (struct mrn_client_watch){.client = client,
                                       .closure = *closure,
                                       .unwatch = unwatch,
                                       .after_epoch = request->options.after_epoch};
    start->start = start_watch;
    unwatch->start = start_unwatch;
    start->user = unwatch->user = watch;
    start->service = request->method.service;
    start->method = request->method.name;
    start->length_bytes = (uint32_t)request->length_bytes;
    if (request->length_bytes)
        memcpy(start->bytes, request->bytes, request->length_bytes);
    *ret_watch = watch; /* before the callback can run */
    connection_call_push(client, start);
    return 0;
}

int mrn_client_watch(struct mrn_client *client, const struct mrn_client_request *request,
                     mrn_client_callback callback, void *user,
                     struct mrn_client_watch **ret_watch) {
    const struct client_closure closure = connection_closure(callback, user);
    return callback ? client_watch_closure(client, request, &closure, ret_watch) : MRN_ERR_INVALID;
}

void mrn_client_unwatch(struct mrn_client *client, struct mrn_client_watch *watch) {
    struct mrn_gateway *g = client->gateway;
    if (!watch || mrn_client_is_inherited(client))
        return;
    gateway_lock(g);
    watch->is_unwatched = true;
    const bool is_closing = g->closing; /* then connection_watches_free frees it */
    while (!is_closing && client->running_watch == watch && !connection_is_driver(client))
        pthread_cond_wait(&client->watch_returned, &g->mutex);
    gateway_unlock(g);
    if (!is_closing)
        connection_call_push(client, watch->unwatch);
}

void connection_watches_end(struct mrn_client *client) {
    struct mrn_client_watch *watch;
    LIST_FOREACH(watch, &client->watches, link) {
        if (watch->reads)
            end(watch, MRN_ERR_CLOSED);
    }
}

void connection_watches_free(struct mrn_client *client) {
    for (struct mrn_client_watch *watch = LIST_FIRST(&client->watches); watch;) {
        struct mrn_client_watch *next = LIST_NEXT(watch, link);
        free_watch(watch);
        watch = next;
    }
}
