/* Takes the calls of a connection. Transactions pass `incoming` and `waiting` in order, and none
 * overtakes one that has to wait. */
#include "gateway/connection/connection.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define TIMEOUT_MAX_US (UINT64_C(1) << 60) /* can be added to any time */

struct mrn_client_method mrn_client_method_of(const char *service, const char *name) {
    return (struct mrn_client_method){wire_name_id(service, strlen(service)),
                                      wire_name_id(name, strlen(name))};
}

/* ---- on the driver ---- */

void connection_call_deliver(const struct call *call, const struct mrn_client_result *result) {
    struct mrn_client *client = connection_of(call);
    gateway_lock(client->gateway);
    client->open_calls--;
    gateway_unlock(client->gateway);
    struct mrn_client_result marked = *result;
    if (marked.id.number)
        marked.id.cluster = call->cluster_mark;
    connection_deliver(client, &call->closure, &marked, NULL);
}

static void take_answer(void *user, const struct mrn_gateway_answer *answer) {
    const struct call *call = user;
    const struct connection_progress progress = {.is_read = call->reads,
                                                 .is_durable = call->task != NULL};
    char message[CONNECTION_MESSAGE_BYTES];
    struct mrn_gateway *g = connection_of(call)->gateway;
    struct mrn_client_result result = connection_result(g, answer, progress, message);
    if (call->reads && !answer->error && answer->epoch_seq < call->read.from_seq)
        result = connection_other_epoch();
    connection_call_deliver(call, &result);
}

/* A call that is submitted before a pause in polling thus gets its full timeout. */
void connection_call_start_clock(struct mrn_gateway *g, struct call *call) {
    call->since_us = call->queued_us = g->now_us;
    call->deadline_us = g->now_us + call->timeout_us;
    gateway_calls_expire_at(g, call->deadline_us);
}

static void start_transaction(struct mrn_gateway *g, struct call *call) {
    connection_call_start_clock(g, call);
    gateway_list_push(&g->waiting, call);
}

static void start_read(struct mrn_gateway *g, struct call *call) {
    connection_call_start_clock(g, call);
    gateway_list_push(&g->reading, call);
    gateway_calls_reads_start(g, call);
}

/* ---- submitting ---- */

/* See proto/caller_key.h: the keys of callers are longer than 64 bytes, and end with a zero. */
static bool is_valid_key(const uint8_t *key, size_t key_bytes) {
    if (!key || key_bytes == 0)
        return !key && key_bytes == 0;
    return key_bytes <= MRN_GATEWAY_KEY_MAX_BYTES ||
           (key_bytes <= MRN_CLIENT_KEY_MAX_BYTES && key[key_bytes - 1] != 0);
}

int connection_request_check(const struct mrn_client_request *request) {
    const struct mrn_client_options *options = &request->options;
    if ((uint32_t)options->kind > MRN_CLIENT_AWAIT || (!request->bytes && request->length_bytes))
        return MRN_ERR_INVALID;
    if (options->kind == MRN_CLIENT_AWAIT &&
        (options->id.number == 0 || options->id.number == MRN_GATEWAY_ID_NONE))
        return MRN_ERR_INVALID;
    return is_valid_key(options->key, options->key_bytes) ? 0 : MRN_ERR_INVALID;
}

struct call *connection_call_new(struct mrn_client *client, size_t request_bytes) {
    struct call *call = call_pool_take(&client->pool, sizeof *call + request_bytes);
    if (call)
        *call = (struct call){.pool = &client->pool, .id = MRN_GATEWAY_ID_NONE, .user = call};
    return call;
}

void connection_call_push(struct mrn_client *client, struct call *call) {
    struct mrn_gateway *g = client->gateway;
    gateway_lock(g);
    gateway_list_push(&g->incoming, call);
    gateway_unlock(g);
    if (!g->is_polled)
        gateway_wake(g);
}

static void make_transaction(struct call *call, const struct mrn_client_options *options) {
    call->start = start_transaction;
    call->answer_when_accepted = options->kind == MRN_CLIENT_START;
    if (!options->key)
        return;
    const struct mrn_gateway_request keyed = {
        .length_bytes = call->length_bytes, .key = options->key, .key_bytes = options->key_bytes};
    gateway_call_set_key(call, &keyed, &(struct gateway_submit_options){0});
}

static void make_read(struct call *call, const struct mrn_client_options *options) {
    call->start = start_read;
    call->reads = true;
    call->waits_for_reader =
        call->length_bytes + caller_prefix_bytes(call->caller) <= WIRE_READ_MAX_BYTES;
    call->read = (struct gateway_read){.service = call->service,
                                       .method = call->method,
                                       .length_bytes = call->length_bytes,
                                       .bytes = call->bytes,
                                       .from_seq = options->after_epoch,
                                       .user = call,
                                       .caller = call->caller};
}

static int fill(struct mrn_gateway *g, struct call *call, const struct mrn_client_request *request,
                size_t length_bytes) {
    const struct mrn_client_options *options = &request->options;
    const int error = gateway_is_cluster_old(g) ? MRN_ERR_OLD_CLUSTER
                                                : gateway_call_set_caller(call, options->caller);
    if (error)
        return error;

    call->service = request->method.service;
    call->method = request->method.name;
    call->callback = take_answer;
    call->timeout_us = options->timeout_us ? options->timeout_us : g->config.request_timeout_us;
    if (call->timeout_us > TIMEOUT_MAX_US)
        call->timeout_us = TIMEOUT_MAX_US;
    call->length_bytes = (uint32_t)length_bytes;
    if (length_bytes)
        memcpy(call->bytes, request->bytes, length_bytes);

    switch (options->kind) {
    case MRN_CLIENT_CALL:
    case MRN_CLIENT_START: make_transaction(call, options); break;
    case MRN_CLIENT_READ: make_read(call, options); break;
    case MRN_CLIENT_AWAIT:
        call->start = connection_await_start;
        call->id = options->id.number;
        call->owner_mark = options->id.owner;
        call->cluster_mark = options->id.cluster;
        break;
    }
    return 0;
}

static int admit(struct mrn_client *client, struct call *call, bool is_limited) {
    struct mrn_gateway *g = client->gateway;
    int error = 0;
    gateway_lock(g);
    const bool is_full = client->open_calls >= CONNECTION_CALLS_MAX ||
                         client->pool.used_bytes > CONNECTION_BYTES_MAX;
    if (client->is_closing) {
        error = MRN_ERR_CLOSED;
    } else if (is_limited && is_full) {
        error = MRN_ERR_FULL;
    } else {
        client->open_calls++;
        gateway_list_push(&g->incoming, call);
    }
    gateway_unlock(g);
    if (!error && !g->is_polled)
        gateway_wake(g);
    return error;
}

/* Until the cluster has reported its limit, a request may be as long as any cluster allows. */
static uint32_t request_max_bytes(struct mrn_gateway *g) {
    return atomic_load(&g->told) ? atomic_load(&g->transaction_bytes)
                                 : gateway_limits_request_bytes();
}

static int submit(struct mrn_client *client, const struct mrn_client_request *request,
                  const struct client_closure *closure, bool is_limited) {
    if (mrn_client_is_inherited(client))
        return MRN_ERR_CLOSED;
    int error = connection_request_check(request);
    if (error)
        return error;
    struct net_link link;
    net_link(client->net, &link);
    if (link.port_state == NET_PORT_FAILED)
        return MRN_ERR_UNAVAILABLE;
    const size_t length_bytes =
        request->options.kind == MRN_CLIENT_AWAIT ? 0 : request->length_bytes;
    if (length_bytes > request_max_bytes(client->gateway))
        return MRN_ERR_TOO_LARGE;

    struct call *call = connection_call_new(client, length_bytes);
    if (!call)
        return MRN_ERR_NO_MEMORY;
    call->closure = *closure;
    error = fill(client->gateway, call, request, length_bytes);
    if (!error)
        error = admit(client, call, is_limited);
    if (error)
        gateway_call_free(call);
    return error;
}

int client_submit_closure(struct mrn_client *client, const struct mrn_client_request *request,
                          const struct client_closure *closure) {
    return submit(client, request, closure, true);
}

static void call_back(const struct client_closure *closure,
                      const struct mrn_client_result *result) {
    ((mrn_client_callback)closure->callback)(closure->user, result);
}

struct client_closure connection_closure(mrn_client_callback callback, void *user) {
    return (struct client_closure){
        .deliver = call_back, .callback = (void (*)(void))callback, .user = user};
}

int mrn_client_submit(struct mrn_client *client, const struct mrn_client_request *request,
                      mrn_client_callback callback, void *user) {
    const struct client_closure closure = connection_closure(callback, user);
    return callback ? submit(client, request, &closure, true) : MRN_ERR_INVALID;
}

/* ---- blocking calls ---- */

/* Holds the bytes or the message of a thread's latest result. */
struct result_buffer {
    size_t capacity_bytes;
    uint8_t bytes[];
};

static pthread_key_t buffer_key;
static bool has_buffer_key;

static void create_buffer_key(void) {
    has_buffer_key = pthread_key_create(&buffer_key, free) == 0;
}

/* Returns NULL if there is no memory. */
static const uint8_t *keep(struct connection_waiter *waiter, const void *bytes,
                           size_t length_bytes) {
    if (!waiter->buffer || waiter->buffer->capacity_bytes < length_bytes) {
        const size_t capacity_bytes = length_bytes + length_bytes / 2 + CONNECTION_MESSAGE_BYTES;
        struct result_buffer *larger = malloc(sizeof *larger + capacity_bytes);
        if (!larger)
            return NULL;
        larger->capacity_bytes = capacity_bytes;
        free(waiter->buffer);
        waiter->buffer = larger;
    }
    return memcpy(waiter->buffer->bytes, bytes, length_bytes);
}

static void wake_waiter(const struct client_closure *closure,
                        const struct mrn_client_result *result) {
    struct connection_waiter *waiter = closure->user;
    if (closure->ticket != waiter->ticket) /* a callback has jumped out of that blocking call */
        return;

    struct mrn_client_result *kept = &waiter->result;
    *kept = *result;
    kept->message = "";
    kept->bytes = (const uint8_t *)"";
    if (result->code == MRN_CODE_OK)
        kept->bytes = keep(waiter, result->bytes, result->length_bytes);
    else
        kept->message = (const char *)keep(waiter, result->message, strlen(result->message) + 1);
    if (!kept->bytes || !kept->message) {
        kept->code = MRN_CODE_RESOURCE_EXHAUSTED;
        kept->message = "the call has ended, but this process has no memory for its result";
        kept->bytes = (const uint8_t *)"";
        kept->length_bytes = 0;
    }

    waiter->is_done = true;
    if (waiter->wake)
        sem_post(waiter->wake);
}

/* Each thread has one blocking call at most, so it need not wait for room. */
static int submit_for(struct mrn_client *client, const struct mrn_client_request *request,
                      struct connection_waiter *waiter) {
    const struct client_closure closure = {
        .deliver = wake_waiter, .user = waiter, .ticket = waiter->ticket};
    return submit(client, request, &closure, false);
}

static int submit_and_poll(struct mrn_client *client, const struct mrn_client_request *request,
                           struct connection_waiter *waiter) {
    free(client->waiter.buffer);
    waiter->ticket = client->waiter.ticket + 1;
    client->waiter = *waiter;
    const int error = submit_for(client, request, &client->waiter);
    if (!error)
        connection_drive_waiter(client);

    *waiter = client->waiter;
    client->waiter.buffer = NULL;
    if (error)
        return error;
    if (!waiter->is_done) { /* the parent gets the result */
        waiter->result = mrn_client_refusal(client, &request->options, MRN_ERR_CLOSED);
        waiter->result.effect = MRN_EFFECT_UNKNOWN;
    }
    connection_leave(client);
    return 0;
}

static int submit_and_sleep(struct mrn_client *client, const struct mrn_client_request *request,
                            struct connection_waiter *waiter) {
    sem_t wake;
    sem_init(&wake, 0, 0);
    waiter->wake = &wake;
    const int error = submit_for(client, request, waiter);
    while (!error && sem_wait(&wake) != 0)
        assert(errno == EINTR);
    waiter->wake = NULL;
    sem_destroy(&wake);
    return error;
}

struct mrn_client_result mrn_client_call(struct mrn_client *client,
                                         const struct mrn_client_request *request) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, create_buffer_key);
    if (!has_buffer_key)
        return mrn_client_refusal(client, &request->options, MRN_ERR_NO_MEMORY);
    if (mrn_client_is_inherited(client))
        return mrn_client_refusal(client, &request->options, MRN_ERR_CLOSED);
    if (connection_is_driver(client))
        return mrn_client_refusal(client, &request->options, MRN_ERR_DENIED);

    /* A callback may call another connection meanwhile, and must get a buffer of its own. */
    struct connection_waiter waiter = {.buffer = pthread_getspecific(buffer_key)};
    (void)pthread_setspecific(buffer_key, NULL);
    const int error = client->gateway->is_polled ? submit_and_poll(client, request, &waiter)
                                                 : submit_and_sleep(client, request, &waiter);
    free(pthread_getspecific(buffer_key));
    (void)pthread_setspecific(buffer_key, waiter.buffer);
    return error ? mrn_client_refusal(client, &request->options, error) : waiter.result;
}
