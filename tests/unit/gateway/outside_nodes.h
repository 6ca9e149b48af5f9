/* The nodes that test_outside.c plays, in place of the gateway library. Include it once, after cmocka.h.
 *
 * Threads: `nodes.mutex` guards what the test shares with the thread of external calls. */
#ifndef MAROON_TESTS_OUTSIDE_NODES_H
#define MAROON_TESTS_OUTSIDE_NODES_H

#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "gateway/client_system.h"
#include "proto/caller.h"
#include "proto/levels.h"
#include "proto/tasks.pb-c.h"
#include "proto/wire.h"
#include <maroon/code.h>
#include <maroon/error.h>

#define ASKS_MAX 64
#define OFFERS_MAX 4
#define SHORT_PAUSE_US \
    500000 /* after a shorter one, a returned call can be claimed again at once */

struct ask {
    const char *service;
    uint32_t attempts;
    bool in_doubt, claimed, answered, over;
    uint32_t outcome, code;
    char message[600], text[100];
};

struct offer {
    uint32_t service, lease_count;
    uint64_t ids[ASKS_MAX]; /* by the number of the lease */
};

static struct {
    pthread_mutex_t mutex;
    pthread_cond_t cond;
    struct ask asks[ASKS_MAX]; /* ids from 1 on */
    uint32_t count;
    uint32_t looks, claims; /* how often the gateway asked what waits, and wanted some of it */
    bool late;              /* nobody needs answers any more */
    bool full;              /* they refuse responses and errors */
    bool older;             /* requests are of outside_older.proto */
    bool names_owner;       /* an Ask has task_method */
    bool no_room;           /* claims return nothing */
    bool unreachable;       /* renewals fail */
    bool withholds;         /* Asked fails */
    bool outdated;          /* the system tables are those of level 7 */
    uint32_t shows, failed_renewals;
    uint32_t offers, offered; /* Claims with an offer, and the `max` of the last one */
    struct offer leases[OFFERS_MAX];
    bool delays; /* the response to the next Answer is left to the test */
    mrn_gateway_callback delayed;
    void *delayed_user;
    void (*begun)(void *user);
    void *begun_user;
    gateway_lease_callback leased;
    void *leased_user;
} nodes = {.mutex = PTHREAD_MUTEX_INITIALIZER, .cond = PTHREAD_COND_INITIALIZER};

static int reply(mrn_gateway_callback callback, void *user, const void *message) {
    uint8_t bytes[1024];
    struct mrn_gateway_answer answer = {
        .bytes = bytes, .epoch_seq = 1, .logical_time_us = clock_read_us(CLOCK_REALTIME)};
    answer.length_bytes = protobuf_c_message_pack(message, bytes);
    callback(user, &answer);
    return 0;
}

static bool is_named(const uint32_t *services, size_t count, const char *service) {
    for (size_t i = 0; i < count; i++)
        if (services[i] == wire_name_id(service, strlen(service)))
            return true;
    return false;
}

static struct offer *offer_of(uint32_t service) {
    struct offer *offer = nodes.leases;
    while (offer->service && offer->service != service)
        assert_true(++offer < nodes.leases + OFFERS_MAX);
    offer->service = service;
    return offer;
}

static uint32_t add_lease(struct offer *offer, uint64_t id) {
    assert_true(offer->lease_count < ASKS_MAX);
    offer->ids[offer->lease_count] = id;
    return offer->lease_count++;
}

static int claim(const Maroon__V1__ClaimRequest *request, mrn_gateway_callback callback,
                 void *user) {
    Maroon__V1__ClaimResponse response = MAROON__V1__CLAIM_RESPONSE__INIT;
    Maroon__V1__AskKey keys[ASKS_MAX], *places[ASKS_MAX];
    uint64_t over[ASKS_MAX];
    response.lease_us = 1000000;
    response.asks = places;
    response.over = over;
    nodes.claims += request->max > 0;
    pthread_cond_broadcast(&nodes.cond);
    if (nodes.unreachable && request->n_held) {
        nodes.failed_renewals++;
        callback(user, &(struct mrn_gateway_answer){.error = MRN_ERR_TIMEOUT});
        return 0;
    }
    struct offer *offer = request->offers ? offer_of(request->services[0]) : NULL;
    for (uint32_t i = request->next_lease; offer && i < offer->lease_count; i++) {
        maroon__v1__ask_key__init(&keys[response.n_asks]);
        keys[response.n_asks].id = offer->ids[i];
        places[response.n_asks] = &keys[response.n_asks];
        response.n_asks++;
    }
    for (uint32_t i = 0; i < nodes.count && response.n_asks < request->max; i++) {
        struct ask *ask = &nodes.asks[i];
        if (ask->claimed || nodes.no_room ||
            !is_named(request->services, request->n_services, ask->service))
            continue;
        ask->claimed = true;
        if (offer)
            (void)add_lease(offer, i + 1);
        maroon__v1__ask_key__init(&keys[response.n_asks]);
        keys[response.n_asks].id = i + 1;
        places[response.n_asks] = &keys[response.n_asks];
        response.n_asks++;
    }
    if (request->offers) {
        nodes.offers++;
        nodes.offered = request->max;
    }
    for (size_t i = 0; i < request->n_held; i++)
        if (nodes.asks[request->held[i] - 1].over)
            over[response.n_over++] = request->held[i];
    return reply(callback, user, &response);
}

static int take_answer(const Maroon__V1__AnswerRequest *request, mrn_gateway_callback callback,
                       void *user) {
    Maroon__V1__AnswerResponse response = MAROON__V1__ANSWER_RESPONSE__INIT;
    struct ask *ask = &nodes.asks[request->ask - 1];
    assert_true(ask->claimed && !ask->answered);
    if (nodes.full && request->outcome == MAROON__V1__OUTCOME__OUTCOME_ANSWERED) {
        callback(user, &(struct mrn_gateway_answer){.code = MRN_CODE_RESOURCE_EXHAUSTED,
                                                    .epoch_seq = 1,
                                                    .bytes = (const uint8_t *)"full",
                                                    .length_bytes = 4});
        return 0;
    }
    ask->attempts += request->attempts;
    ask->in_doubt |= request->outcome == MAROON__V1__OUTCOME__OUTCOME_UNKNOWN;
    if (request->retry_after_us > 0 && request->retry_after_us < SHORT_PAUSE_US) {
        ask->claimed = false;
        return reply(callback, user, &response);
    }

    ask->outcome = request->outcome;
    ask->code = request->code;
    snprintf(ask->message, sizeof ask->message, "%s", request->message);
    if (request->response.len > 2) /* field 1: the text, first */
        snprintf(ask->text, sizeof ask->text, "%.*s", request->response.data[1],
                 (const char *)request->response.data + 2);
    ask->answered = true;
    response.late = nodes.late;
    pthread_cond_broadcast(&nodes.cond);
    if (nodes.delays) {
        nodes.delays = false;
        nodes.delayed = callback;
        nodes.delayed_user = user;
        return 0;
    }
    return reply(callback, user, &response);
}

int mrn_gateway_read_as(struct mrn_gateway *gateway, const struct mrn_gateway_caller *caller,
                        const struct mrn_gateway_read *read, mrn_gateway_callback callback,
                        void *user) {
    assert_true(caller_has_role(caller->bytes, caller->length_bytes, CALLER_ROLE_OPERATOR));
    return mrn_gateway_read(gateway, read, callback, user);
}

int mrn_gateway_read(struct mrn_gateway *gateway, const struct mrn_gateway_read *read,
                     mrn_gateway_callback callback, void *user) {
    (void)gateway;
    pthread_mutex_lock(&nodes.mutex);
    assert_string_equal(read->service, "maroon.v1.Tasks");
    if (!strcmp(read->method, "Waiting")) {
        Maroon__V1__WaitingResponse response = MAROON__V1__WAITING_RESPONSE__INIT;
        Maroon__V1__WaitingRequest *of =
            maroon__v1__waiting_request__unpack(NULL, read->length_bytes, read->bytes);
        assert_non_null(of);
        nodes.looks++;
        response.level = nodes.outdated ? 0 : LEVEL_NEWEST;
        pthread_cond_broadcast(&nodes.cond);
        for (uint32_t i = 0; i < nodes.count; i++)
            response.count += !nodes.asks[i].claimed &&
                              is_named(of->services, of->n_services, nodes.asks[i].service);
        response.claimable = of->starved ? 0 : (uint32_t)response.count;
        (void)reply(callback, user, &response);
        maroon__v1__waiting_request__free_unpacked(of, NULL);
    } else if (!strcmp(read->method, "Show")) { /* the durable call has ended */
        nodes.shows++;
        callback(user, &(struct mrn_gateway_answer){.code = MRN_CODE_NOT_FOUND, .epoch_seq = 1});
    } else if (nodes.withholds) {
        callback(user, &(struct mrn_gateway_answer){.error = MRN_ERR_TIMEOUT});
    } else {
        assert_string_equal(read->method, "Asked");
        Maroon__V1__AskKey *key =
            maroon__v1__ask_key__unpack(NULL, read->length_bytes, read->bytes);
        Maroon__V1__Ask ask = MAROON__V1__ASK__INIT;
        char name[32];
        uint8_t wish[] = {1 << 3 | 2, 3, 't', 'e', 'a', 2 << 3 | 2, 2, 1 << 3, 4};
        assert_non_null(key);
        snprintf(name, sizeof name, "key-%u", (unsigned)key->id);
        ask.id = key->id;
        ask.service = (char *)(uintptr_t)nodes.asks[key->id - 1].service;
        ask.method = (char *)(uintptr_t)"Get";
        ask.level = nodes.outdated ? 0 : LEVEL_NEWEST;
        ask.in_doubt = nodes.asks[key->id - 1].in_doubt;
        ask.attempts = nodes.asks[key->id - 1].attempts;
        ask.key = name;
        ask.begun_us = clock_read_us(CLOCK_REALTIME);
        if (nodes.names_owner)
            ask.task_method = (char *)(uintptr_t)"outside.v1.Own/Run";
        ask.request = (ProtobufCBinaryData){nodes.older ? sizeof wish : 5, wish};
        (void)reply(callback, user, &ask);
        maroon__v1__ask_key__free_unpacked(key, NULL);
    }
    pthread_mutex_unlock(&nodes.mutex);
    return 0;
}

uint64_t mrn_gateway_cluster(struct mrn_gateway *gateway) {
    (void)gateway;
    return 1;
}

int gateway_submit_system(struct mrn_gateway *gateway, uint64_t cluster,
                          const struct mrn_gateway_request *request, mrn_gateway_callback callback,
                          void *user) {
    assert(cluster == mrn_gateway_cluster(gateway));
    pthread_mutex_lock(&nodes.mutex);
    if (!strcmp(request->method, "Claim")) {
        Maroon__V1__ClaimRequest *read =
            maroon__v1__claim_request__unpack(NULL, request->length_bytes, request->bytes);
        (void)claim(read, callback, user);
        maroon__v1__claim_request__free_unpacked(read, NULL);
    } else {
        Maroon__V1__AnswerRequest *read =
            maroon__v1__answer_request__unpack(NULL, request->length_bytes, request->bytes);
        (void)take_answer(read, callback, user);
        maroon__v1__answer_request__free_unpacked(read, NULL);
    }
    pthread_mutex_unlock(&nodes.mutex);
    return 0;
}

static uint32_t transaction_bytes; /* of the cluster */

void mrn_gateway_limits(struct mrn_gateway *gateway, struct mrn_gateway_limits *ret_limits) {
    (void)gateway;
    *ret_limits = (struct mrn_gateway_limits){.transaction_bytes = transaction_bytes};
}

void gateway_on_begun(struct mrn_gateway *gateway, void (*begun)(void *user), void *user) {
    (void)gateway;
    nodes.begun = begun;
    nodes.begun_user = user;
}

void gateway_on_lease(struct mrn_gateway *gateway, gateway_lease_callback leased, void *user) {
    (void)gateway;
    nodes.leased = leased;
    nodes.leased_user = user;
}

/* A method asks; returns its place. */
static uint32_t ask(const char *service, bool in_doubt) {
    pthread_mutex_lock(&nodes.mutex);
    uint32_t place = nodes.count++;
    nodes.asks[place] = (struct ask){.service = service, .in_doubt = in_doubt};
    pthread_mutex_unlock(&nodes.mutex);
    nodes.begun(nodes.begun_user);
    return place;
}

static const struct ask *answer_of(uint32_t place) {
    pthread_mutex_lock(&nodes.mutex);
    while (!nodes.asks[place].answered)
        pthread_cond_wait(&nodes.cond, &nodes.mutex);
    pthread_mutex_unlock(&nodes.mutex);
    return &nodes.asks[place];
}

#endif
