#include "ctl/app/app_outside.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "ctl/ctl.h"
#include "gateway/outside/rest.h"
#include "proto/parts.h"
#include "proto/reasons.h"
#include "proto/tasks.pb-c.h"
#include "runtime/exec/read.h"
#include "runtime/runtime.h"
#include "schema/descriptors.h"

#define GATEWAY 1
#define CLAIM_MAX 100
#define CHILD_DEPTH_MAX 1000
#define RESPONSE_MAX_BYTES (UINT32_C(1) << 20)

#define MESSAGE_MAX_BYTES 1024 /* AnswerRequest.message */

/* A copy of an app_outcome. */
struct answer {
    enum mrn_code code;
    bool is_fault;
    char *message;
    size_t response_bytes;
    uint8_t response[];
};

struct request {
    uint64_t ask;
    uint8_t *bytes;
    size_t length_bytes;
    struct answer *answer; /* its own, until it is delivered */
    bool offered;          /* to the listener */
    bool answered;
    bool faulted; /* its latest answer was a fault, so the node may retry it */
};

struct method {
    struct answer *answer; /* to all requests; NULL: none */
    bool intercepted;
    struct request *requests;
    uint32_t request_count, request_capacity;
    uint32_t first_open; /* all requests before it are answered */
};

struct app_outside {
    const struct schema *schema;
    struct app_epochs *epochs;
    struct method *methods;
    struct descriptors *types; /* for routes; NULL until the first request */
    struct plan_owner plans;
    app_outside_listener listener;
    void *user;
    uint32_t child_depth; /* of children_wait_for */
};

struct app_outside *app_outside_open(const struct schema *schema, struct app_epochs *epochs) {
    struct app_outside *outside = calloc(1, sizeof *outside);
    if (!outside)
        return NULL;
    outside->schema = schema;
    outside->epochs = epochs;
    outside->methods = calloc(schema->outside_count + 1, sizeof *outside->methods);
    if (outside->methods)
        return outside;
    free(outside);
    return NULL;
}

void app_outside_close(struct app_outside *outside) {
    if (!outside)
        return;
    for (uint32_t i = 0; i < outside->schema->outside_count; i++) {
        struct method *method = &outside->methods[i];
        for (uint32_t number = 0; number < method->request_count; number++) {
            free(method->requests[number].bytes);
            free(method->requests[number].answer);
        }
        free(method->requests);
        free(method->answer);
    }
    plan_owner_end(&outside->plans);
    descriptors_close(outside->types);
    free(outside->methods);
    free(outside);
}

/* ---- what a test says and sees ---- */

/* Cuts a long message at a character boundary, as a gateway does. */
static struct answer *copy_answer(const struct app_outcome *from) {
    size_t response_bytes = from->response.length_bytes;
    size_t message_bytes = strnlen(from->message, MESSAGE_MAX_BYTES);
    while (message_bytes > 0 && (from->message[message_bytes] & 0xc0) == 0x80)
        message_bytes--;
    struct answer *answer =
        ctl_must(calloc(1, sizeof *answer + response_bytes + message_bytes + 1));
    answer->code = from->code;
    answer->is_fault = from->is_fault;
    answer->response_bytes = response_bytes;
    answer->message = memcpy(answer->response + response_bytes, from->message, message_bytes);
    if (response_bytes > 0)
        memcpy(answer->response, from->response.bytes, response_bytes);
    return answer;
}

/* A gateway does not take these codes for a service's refusal, whereas an action's Failure always is one. */
static struct answer *mock_answer(const struct schema_method *method,
                                  const struct app_outcome *from) {
    struct answer *answer = copy_answer(from);
    const enum mrn_code code = from->code;
    answer->is_fault |= method->reads && !method->action &&
                        (code == MRN_CODE_UNKNOWN || code == MRN_CODE_INTERNAL ||
                         code == MRN_CODE_UNAVAILABLE || code == MRN_CODE_DATA_LOSS ||
                         code == MRN_CODE_DEADLINE_EXCEEDED || code == MRN_CODE_CANCELED);
    return answer;
}

void app_outside_answer(struct app_outside *outside, uint32_t method,
                        const struct app_outcome *answer) {
    struct method *to = &outside->methods[method];
    free(to->answer);
    to->answer = mock_answer(&outside->schema->outside[method], answer);
    to->intercepted = false;
}

void app_outside_listen(struct app_outside *outside, app_outside_listener listener, void *user) {
    outside->listener = listener;
    outside->user = user;
}

void app_outside_intercept(struct app_outside *outside, uint32_t method) {
    struct method *to = &outside->methods[method];
    free(to->answer);
    to->answer = NULL;
    to->intercepted = true;
}

uint32_t app_outside_count(const struct app_outside *outside, uint32_t method) {
    return outside->methods[method].request_count;
}

struct app_bytes app_outside_request(const struct app_outside *outside, uint32_t method,
                                     uint32_t number) {
    const struct request *request = &outside->methods[method].requests[number];
    return (struct app_bytes){request->bytes, request->length_bytes};
}

bool app_outside_respond(struct app_outside *outside, uint32_t method, uint32_t number,
                         const struct app_outcome *answer) {
    struct request *request = &outside->methods[method].requests[number];
    if ((request->answered && !request->faulted) || request->answer)
        return false;
    request->answer = mock_answer(&outside->schema->outside[method], answer);
    return true;
}

/* ---- as a gateway ---- */

static void pack(const ProtobufCMessage *request, struct app_transaction *to) {
    static uint8_t buffer[RESPONSE_MAX_BYTES + 2048];
    if (protobuf_c_message_get_packed_size(request) > sizeof buffer)
        abort();
    to->bytes = buffer;
    to->length_bytes = (uint32_t)protobuf_c_message_pack(request, buffer);
}

/* A call of maroon.v1.Tasks that changes something. NULL in *ret_response: it was refused. */
static int change(struct app_outside *outside, const char *name, const ProtobufCMessage *request,
                  const ProtobufCMessageDescriptor *type, void **ret_response) {
    struct app_transaction transaction = {
        .caller = APP_GATEWAY, .service = "maroon.v1.Tasks", .method = name};
    uint64_t id;
    pack(request, &transaction);
    int error = app_epochs_call(outside->epochs, &transaction, &id);
    const struct app_result *result = error ? NULL : app_epochs_result(outside->epochs, id);
    *ret_response = result && result->code == MRN_CODE_OK
                        ? protobuf_c_message_unpack(type, NULL, result->length_bytes, result->bytes)
                        : NULL;
    return error;
}

void *app_outside_read(struct app_epochs *epochs, const char *name, const ProtobufCMessage *request,
                       const ProtobufCMessageDescriptor *type) {
    static const char SERVICE[] = "maroon.v1.Tasks";
    struct app_transaction transaction;
    struct runtime_result result;
    pack(request, &transaction);
    int error = runtime_read(app_epochs_runtime(epochs), wire_name_id(SERVICE, strlen(SERVICE)),
                             wire_name_id(name, strlen(name)), transaction.bytes,
                             transaction.length_bytes, &result);
    return !error && result.code == MRN_CODE_OK
               ? protobuf_c_message_unpack(type, NULL, result.length_bytes, result.bytes)
               : NULL;
}

/* What a test can do about a service that is silent. */
static void add_advice(const struct app_outside *outside, char text[APP_OUTSIDE_TEXT_BYTES]) {
    char name[SCHEMA_NAME_BYTES];
    for (uint32_t i = 0; i < outside->schema->outside_count; i++) {
        const struct schema_method *method = &outside->schema->outside[i];
        snprintf(name, sizeof name, "%.100s/%.50s", method->service, method->name);
        if (outside->methods[i].answer || strcmp(name, text) != 0)
            continue;
        schema_method_name(method, name);
        char *end = text + strlen(text);
        size_t room_bytes = APP_OUTSIDE_TEXT_BYTES - strlen(text);
        if (outside->listener) /* the test is not in C */
            snprintf(end, room_bytes, ", which has no mock response: set one in the test");
        else
            snprintf(end, room_bytes,
                     ", which has no mock response: set one with mrn_answer(%.100s, ...)", name);
        return;
    }
}

/* For a call that waits only for its children: describes one of them, preferably one with a timer. */
/* NOLINTNEXTLINE(misc-no-recursion): CHILD_DEPTH_MAX */
static bool children_wait_for(struct app_outside *outside, const Maroon__V1__TaskFacts *facts,
                              char ret_text[APP_OUTSIDE_TEXT_BYTES]) {
    char text[APP_OUTSIDE_TEXT_BYTES];
    bool has_timer = false;
    if (outside->child_depth == CHILD_DEPTH_MAX)
        return false;
    outside->child_depth++;
    for (size_t i = 0; i < facts->n_children && i < facts->open_children && !has_timer; i++) {
        has_timer = app_outside_waits_for(outside, facts->children[i]->id, text);
        if (i == 0 || has_timer)
            snprintf(ret_text, APP_OUTSIDE_TEXT_BYTES,
                     "its child call %.80s, which waits for %.280s", facts->children[i]->method,
                     text);
    }
    outside->child_depth--;
    return has_timer;
}

/* NOLINTNEXTLINE(misc-no-recursion) */
bool app_outside_waits_for(struct app_outside *outside, uint64_t task,
                           char ret_text[APP_OUTSIDE_TEXT_BYTES]) {
    Maroon__V1__TaskKey key = MAROON__V1__TASK_KEY__INIT;
    key.id = task;
    Maroon__V1__TaskFacts *facts =
        app_outside_read(outside->epochs, "Show", &key.base, &maroon__v1__task_facts__descriptor);
    bool waits = facts && facts->line && *facts->line->waits_for;
    const Maroon__V1__Undo *undo = facts && facts->n_undo ? facts->undo[0] : NULL;
    bool undoes = undo && undo->attempts > 0; /* it failed so often */
    struct reason_message reason;
    if (undoes)
        snprintf(ret_text, APP_OUTSIDE_TEXT_BYTES, "its compensation %.100s, which fails: %.200s",
                 undo->method, reason_text(MRN_CODE_UNKNOWN, undo->message, &reason));
    else
        snprintf(ret_text, APP_OUTSIDE_TEXT_BYTES, "%s",
                 waits ? facts->line->waits_for : "nothing");
    add_advice(outside, ret_text);
    bool has_timer = !undoes && strstr(ret_text, "until ") != NULL;
    if (facts && !undoes && !has_timer)
        has_timer = children_wait_for(outside, facts, ret_text);
    if (facts)
        maroon__v1__task_facts__free_unpacked(facts, NULL);
    return has_timer;
}

int app_outside_cancel(struct app_outside *outside, uint64_t task, bool *ret_cancelled) {
    Maroon__V1__ChangeRequest request = MAROON__V1__CHANGE_REQUEST__INIT;
    Maroon__V1__ChangeResponse *response;
    request.change = MAROON__V1__CHANGE__CHANGE_CANCEL;
    request.id = task;
    int error = change(outside, "Change", &request.base, &maroon__v1__change_response__descriptor,
                       (void **)&response);
    *ret_cancelled = response && response->count > 0;
    if (response)
        maroon__v1__change_response__free_unpacked(response, NULL);
    return error;
}

static struct method *find_method(struct app_outside *outside, const Maroon__V1__Ask *ask) {
    const struct schema *schema = outside->schema;
    for (uint32_t i = 0; i < schema->outside_count; i++)
        if (!strcmp(schema->outside[i].service, ask->service) &&
            !strcmp(schema->outside[i].name, ask->method))
            return &outside->methods[i];
    return NULL;
}

/* Returns a copy of the request, which is read in parts if it is long. */
static uint8_t *copy_request(struct app_outside *outside, const Maroon__V1__Ask *ask) {
    uint8_t *bytes = ctl_must(malloc(ask->request.len + ask->long_request_bytes + 1));
    Maroon__V1__PartRequest request = MAROON__V1__PART_REQUEST__INIT;
    if (ask->request.len > 0)
        memcpy(bytes, ask->request.data, ask->request.len);
    request.ask = ask->id;
    while (request.offset_bytes < ask->long_request_bytes) {
        Maroon__V1__PartResponse *part = ctl_must(app_outside_read(
            outside->epochs, "Part", &request.base, &maroon__v1__part_response__descriptor));
        memcpy(bytes + request.offset_bytes, part->data.data, part->data.len);
        request.offset_bytes += (uint32_t)part->data.len;
        maroon__v1__part_response__free_unpacked(part, NULL);
    }
    return bytes;
}

/* The service is still silent: it is asked again after a pause, which doubles. So a wait of months for it takes
 * a few epochs, and not one for each lease. */
static int give_back(struct app_outside *outside, uint64_t ask) {
    Maroon__V1__AnswerRequest said = MAROON__V1__ANSWER_REQUEST__INIT;
    Maroon__V1__AnswerResponse *response;
    said.ask = ask;
    said.gateway = GATEWAY;
    said.outcome = MAROON__V1__OUTCOME__OUTCOME_UNKNOWN;
    int error = change(outside, "Answer", &said.base, &maroon__v1__answer_response__descriptor,
                       (void **)&response);
    if (response)
        maroon__v1__answer_response__free_unpacked(response, NULL);
    return error;
}

static int deliver(struct app_outside *outside, uint64_t ask, struct answer *answer) {
    Maroon__V1__AnswerRequest said = MAROON__V1__ANSWER_REQUEST__INIT;
    Maroon__V1__AnswerResponse *response;
    said.ask = ask;
    said.gateway = GATEWAY;
    said.outcome = answer->is_fault ? MAROON__V1__OUTCOME__OUTCOME_FAULT
                                    : MAROON__V1__OUTCOME__OUTCOME_ANSWERED;
    said.code = answer->code;
    said.message = answer->message;
    if (answer->response_bytes > PARTS_PART_BYTES) {
        said.total_bytes = (uint32_t)answer->response_bytes;
        said.checksum = parts_checksum(answer->response, answer->response_bytes);
    }
    for (;;) {
        size_t left_bytes = answer->response_bytes - said.offset_bytes;
        said.response.data = answer->response + said.offset_bytes;
        said.response.len = left_bytes < PARTS_PART_BYTES ? left_bytes : PARTS_PART_BYTES;
        int error = change(outside, "Answer", &said.base, &maroon__v1__answer_response__descriptor,
                           (void **)&response);
        if (!response)
            return error;
        bool continues = response->incomplete && response->stored_bytes > said.offset_bytes;
        said.offset_bytes = response->stored_bytes;
        maroon__v1__answer_response__free_unpacked(response, NULL);
        if (!continues)
            return error;
    }
}

/* Returns the error that a gateway gives if the method's route cannot carry the request, or NULL. */
static struct answer *check_route(struct app_outside *outside, const Maroon__V1__Ask *ask,
                                  const struct request *request) {
    char why[TRANSCODE_TEXT_BYTES], message[MESSAGE_MAX_BYTES];
    const struct http_rules *routes;
    struct rest_request rest;
    if (!outside->types)
        outside->plans.declared = outside->types =
            descriptors_of_schema(outside->schema, &outside->plans);
    const ProtobufCMethodDescriptor *method =
        descriptors_method(outside->types, ask->service, ask->method, &routes);
    if (!method || routes->count == 0 || routes->list->error)
        return NULL;
    if (!rest_request_make(routes->list, (struct rest_style){0}, method->input, request->bytes,
                           request->length_bytes, &rest, why)) {
        rest_request_free(&rest);
        return NULL;
    }
    snprintf(message, sizeof message, "cannot send %.100s/%.60s: %.300s", ask->service, ask->method,
             why);
    return copy_answer(&(struct app_outcome){
        .code = MRN_CODE_INVALID_ARGUMENT, .message = message, .is_fault = true});
}

/* The retry of a crashed read gets a new answer from the mock. */
static int take_again(struct app_outside *outside, struct method *method, uint32_t number) {
    struct request *request = &method->requests[number];
    if (!request->faulted)
        return give_back(outside, request->ask);

    request->answered = request->offered = request->faulted = false;
    if (method->first_open > number)
        method->first_open = number;
    return 0;
}

bool app_outside_retries_read(struct app_outside *outside) {
    Maroon__V1__AskKey key = MAROON__V1__ASK_KEY__INIT;
    for (uint32_t i = 0; i < outside->schema->outside_count; i++)
        for (uint32_t number = 0; number < outside->methods[i].request_count; number++) {
            const struct request *request = &outside->methods[i].requests[number];
            key.id = request->ask;
            Maroon__V1__Ask *ask = request->faulted
                                       ? app_outside_read(outside->epochs, "Asked", &key.base,
                                                          &maroon__v1__ask__descriptor)
                                       : NULL;
            if (ask) {
                maroon__v1__ask__free_unpacked(ask, NULL);
                return true;
            }
        }
    return false;
}

/* Records a claimed request for the mocks, unless it was claimed before or cannot be sent. */
static int take(struct app_outside *outside, const Maroon__V1__Ask *ask) {
    struct method *method = find_method(outside, ask);
    if (!method)
        return give_back(outside, ask->id);
    for (uint32_t number = method->request_count; number-- > 0;)
        if (method->requests[number].ask == ask->id)
            return take_again(outside, method, number);
    struct request request = {.ask = ask->id,
                              .bytes = copy_request(outside, ask),
                              .length_bytes = ask->request.len + ask->long_request_bytes};
    struct answer *refusal = check_route(outside, ask, &request);
    if (refusal) {
        int error = deliver(outside, ask->id, refusal);
        free(refusal);
        free(request.bytes);
        return error;
    }
    if (method->request_count == method->request_capacity) {
        method->request_capacity = 2 * method->request_capacity + 16;
        method->requests = ctl_must(
            realloc(method->requests, method->request_capacity * sizeof *method->requests));
    }
    method->requests[method->request_count++] = request;
    return 0;
}

/* All that the application calls. */
static size_t name_services(const struct app_outside *outside, uint32_t services[CLAIM_MAX]) {
    const struct schema *schema = outside->schema;
    size_t count = 0;
    for (uint32_t i = 0; i < schema->outside_count && count < CLAIM_MAX; i++) {
        const char *name = schema->outside[i].service;
        if (i == 0 || strcmp(name, schema->outside[i - 1].service) != 0)
            services[count++] = wire_name_id(name, strlen(name));
    }
    return count;
}

static int claim(struct app_outside *outside) {
    uint32_t services[CLAIM_MAX];
    Maroon__V1__ClaimRequest request = MAROON__V1__CLAIM_REQUEST__INIT;
    Maroon__V1__ClaimResponse *response;
    request.gateway = GATEWAY;
    request.max = CLAIM_MAX;
    request.long_messages = true;
    request.actions = true;
    request.services = services;
    request.n_services = name_services(outside, services);
    int error = change(outside, "Claim", &request.base, &maroon__v1__claim_response__descriptor,
                       (void **)&response);
    for (size_t i = 0; response && i < response->n_asks && !error; i++) {
        Maroon__V1__Ask *ask = app_outside_read(outside->epochs, "Asked", &response->asks[i]->base,
                                                &maroon__v1__ask__descriptor);
        if (ask)
            error = take(outside, ask);
        if (ask)
            maroon__v1__ask__free_unpacked(ask, NULL);
    }
    if (response)
        maroon__v1__claim_response__free_unpacked(response, NULL);
    return error;
}

static bool is_asked(struct app_outside *outside) {
    uint32_t services[CLAIM_MAX];
    Maroon__V1__WaitingRequest request = MAROON__V1__WAITING_REQUEST__INIT;
    request.services = services;
    request.n_services = name_services(outside, services);
    Maroon__V1__WaitingResponse *response = app_outside_read(
        outside->epochs, "Waiting", &request.base, &maroon__v1__waiting_response__descriptor);
    bool asked = response && response->count > 0;
    if (response)
        maroon__v1__waiting_response__free_unpacked(response, NULL);
    return asked;
}

/* Finds a request that has an answer to deliver, or that the listener has not seen. */
static bool find_ready(struct app_outside *outside, uint32_t *ret_method, uint32_t *ret_number) {
    for (*ret_method = 0; *ret_method < outside->schema->outside_count; ++*ret_method) {
        struct method *method = &outside->methods[*ret_method];
        while (method->first_open < method->request_count &&
               method->requests[method->first_open].answered)
            method->first_open++;
        for (*ret_number = method->first_open; *ret_number < method->request_count; ++*ret_number) {
            const struct request *request = &method->requests[*ret_number];
            if (!request->answered &&
                (request->answer || method->answer || (method->intercepted && !request->offered)))
                return true;
        }
    }
    return false;
}

static int serve_request(struct app_outside *outside, uint32_t method, uint32_t number) {
    struct request *request = &outside->methods[method].requests[number];
    struct answer *answer = request->answer ? request->answer : outside->methods[method].answer;
    if (!answer) {
        request->offered = true;
        return outside->listener(outside->user, method, number);
    }
    request->answered = true;
    request->faulted = answer->is_fault;
    int error = deliver(outside, request->ask, answer);
    free(request->answer);
    request->answer = NULL;
    return error;
}

int app_outside_serve(struct app_outside *outside) {
    int error = 0;
    while (!error && outside->schema->outside_count > 0) {
        uint32_t method, number;
        if (find_ready(outside, &method, &number))
            error = serve_request(outside, method, number);
        else if (is_asked(outside))
            error = claim(outside);
        else
            break;
    }
    return error;
}
