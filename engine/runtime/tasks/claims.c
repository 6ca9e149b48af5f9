/* Outside calls as gateways see them: methods of maroon.v1.Tasks.
 *
 * One gateway has a call at a time, for as long as its lease lasts in time of service. Gateways may end,
 * or hear nothing for a while, so the same call can be made by two: with one idempotency key. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "proto/destinations.h"
#include "runtime/choice.h"
#include "runtime/exec/module.h"
#include "runtime/exec/read.h"
#include "runtime/exec/report.h"
#include "runtime/tasks/actions.h"
#include "runtime/tasks/blocked.h"
#include "runtime/tasks/cleanup.h"
#include "runtime/tasks/keys.h"
#include "runtime/tasks/observe.h"
#include "runtime/tasks/offers.h"
#include "runtime/tasks/orphans.h"
#include "runtime/tasks/room.h"
#include "runtime/tasks/traces.h"
#include "schema/external_routes.h"

#define PAUSED_US (60 * UINT64_C(1000000)) /* until a call that is paused is looked at again */
#define LOOKED_AT_MAX 1000                 /* for one claim */
#define COUNTED_MAX 1000
#define UNTAKEN_US (3 * UINT64_C(1000000)) /* gateways look ten times a second, and more often */
#define UNTAKEN_LOOKED_AT 100
/* A longer request is deleted when its response arrives, so that collecting many responses in one step
 * stays cheap. */
#define KEPT_REQUEST_MAX_BYTES 1024
#define RETRY_AFTER_MAX_US (86400 * UINT64_C(1000000))

static struct runtime *runtime_here(void) {
    return module_current->context->runtime;
}

/* ---- which ---- */

/* The first service from this one on for which something is asked; false: there is none. */
static bool next_service(const struct runtime *runtime, uint64_t from, uint64_t *ret_service) {
    const uint64_t key[3] = {from, 0, 0};
    uint32_t index = tasks_table(runtime, TASKS_TABLE_OUTSIDE)->first_index;
    const uint64_t *found = runtime_btree_above(&runtime->rows.btrees[index], key, true);
    if (found != NULL)
        *ret_service = found[0];
    return found != NULL;
}

/* Of this service, the least time from this one on at which a gateway can have a call; UINT64_MAX: none. */
static uint64_t next_free(const struct runtime *runtime, uint64_t service, uint64_t from_us) {
    const uint64_t key[3] = {service, from_us, 0};
    uint32_t index = tasks_table(runtime, TASKS_TABLE_OUTSIDE)->first_index;
    const uint64_t *found = runtime_btree_above(&runtime->rows.btrees[index], key, true);
    return found != NULL && found[0] == service ? found[1] : UINT64_MAX;
}

uint64_t tasks_externals_free_us(const struct runtime *runtime) {
    const struct row_table *table = tasks_table(runtime, TASKS_TABLE_OUTSIDE);
    uint64_t now_us = tasks_service_us(runtime), least_us = UINT64_MAX, service = 0;
    if (runtime_generations_count(&table->rows) == 0)
        return UINT64_MAX;
    for (; next_service(runtime, service, &service); service++) {
        uint64_t free_us = next_free(runtime, service, now_us + 1);
        uint64_t untaken_us = next_free(runtime, service, 0);
        untaken_us += untaken_us <= now_us ? UNTAKEN_US : 0;
        if (untaken_us > now_us && untaken_us < free_us)
            free_us = untaken_us;
        least_us = free_us < least_us ? free_us : least_us;
    }
    return least_us;
}

bool tasks_externals_due(const struct runtime *runtime, uint64_t service) {
    return next_free(runtime, service, 0) <= tasks_service_us(runtime);
}

bool tasks_external_is_paused(const struct runtime *runtime, const struct maroon_outside *ask) {
    struct maroon_task task;
    return tasks_read(runtime, ask->task, &task) && task.stage == MAROON_STAGE_PAUSED &&
           !tasks_sends_while_blocked(runtime, &task);
}

/* ---- services of which no gateway takes calls ---- */

/* The first call of this service that a gateway can have from this time on, or after the one in `ask` if there
 * is one; `ask` has id 0 before. Also outside of module_system. */
static bool next_ask(const struct runtime *runtime, uint64_t service, uint64_t from_us,
                     struct maroon_outside *ask) {
    const struct row_table *table = tasks_table(runtime, TASKS_TABLE_OUTSIDE);
    const uint64_t key[3] = {service, ask->id != 0 ? ask->free_us : from_us, ask->id};
    const uint64_t *found =
        runtime_btree_above(&runtime->rows.btrees[table->first_index], key, ask->id == 0);
    return found != NULL && found[0] == service &&
           runtime_generations_read(&table->rows, &found[2], ask);
}

/* Gateways that can call it have as many as they may, and keep them. */
static bool is_under_way(const struct runtime *runtime, uint64_t service) {
    uint64_t now_us = tasks_service_us(runtime);
    struct maroon_outside ask = {.id = 0};
    for (uint32_t i = 0;
         next_ask(runtime, service, now_us + 1, &ask) && ask.free_us <= now_us + TASKS_LEASE_US;
         i++)
        if (ask.gateway != 0 || i == UNTAKEN_LOOKED_AT)
            return true;
    return false;
}

/* The name of the service, if one of its calls could be made and is not. */
static bool waits_long(const struct runtime *runtime, uint64_t service, char ret_name[200]) {
    uint64_t now_us = tasks_service_us(runtime);
    struct maroon_outside ask = {.id = 0};
    for (uint32_t i = 0; i < UNTAKEN_LOOKED_AT && next_ask(runtime, service, 0, &ask) &&
                         ask.free_us <= now_us && now_us - ask.free_us >= UNTAKEN_US;
         i++) {
        if (tasks_external_is_paused(runtime, &ask))
            continue;
        pieces_read(runtime, ask.text, PIECE_ASK, 0, ret_name,
                    ask.names_bytes < 200 ? ask.names_bytes : 200);
        ret_name[199] = '\0';
        return true;
    }
    return false;
}

bool tasks_untaken(const struct runtime *runtime, uint64_t service, char ret_name[200]) {
    return tasks_head(runtime)->paused == 0 && tasks_claims_have_room(runtime) &&
           !is_under_way(runtime, service) && waits_long(runtime, service, ret_name);
}

bool tasks_untaken_first(const struct runtime *runtime, char ret_name[200]) {
    for (uint64_t service = 0; next_service(runtime, service, &service); service++)
        if (tasks_untaken(runtime, service, ret_name))
            return true;
    return false;
}

/* ---- Claim ---- */

static void renew(const struct maroon_claim_request *request, uint64_t now_us,
                  struct maroon_claim_response *response) {
    for (uint32_t i = 0; i < request->held_count; i++) {
        struct maroon_outside ask;
        if (maroon_outside_get(request->held[i], &ask) && !ask.answered &&
            ask.gateway == request->gateway) {
            ask.free_us = now_us + TASKS_LEASE_US;
            maroon_outside_save(&ask);
        } else {
            response->over[response->over_count++] = request->held[i];
        }
    }
}

/* `schema` may be NULL. */
static bool has_routes(const struct schema *schema, uint64_t service) {
    for (uint32_t i = 0; schema != NULL && i < schema->outside_count; i++)
        if (wire_name_id(schema->outside[i].service, strlen(schema->outside[i].service)) ==
                service &&
            schema_external_route(schema, i) != SCHEMA_ROUTE_NONE)
            return true;
    return false;
}

/* Stands in for the version of a call that has ended, or that no deployment made. */
static bool has_active_routes(const struct runtime *runtime, uint64_t service) {
    for (uint32_t i = 0; i < runtime->rows.application_count; i++)
        if (has_routes(runtime->rows.applications[i].schema, service))
            return true;
    for (uint32_t i = 0; i < RUNTIME_APPLICATIONS_MAX; i++) {
        uint32_t active = runtime_catalogue(runtime)->applications[i].active;
        if (active != 0 && has_routes(runtime->deployment->codes[active - 1], service))
            return true;
    }
    return false;
}

/* Older gateways would fail a long request, and misread the types of ABI 2. They would also ignore a
 * route, and report the service's 404 as a refusal. */
static bool needs_long_messages(const struct runtime *runtime, const struct maroon_outside *ask) {
    struct maroon_task task;
    if (!tasks_has_large_calls(runtime))
        return false;
    if (ask->request_bytes > tasks_part_bytes(runtime))
        return true;
    const struct schema *schema = tasks_read(runtime, ask->task, &task) && task.code != 0
                                      ? runtime->deployment->codes[task.code - 1]
                                      : NULL;
    return schema != NULL ? schema->abi == 2 : has_active_routes(runtime, ask->service);
}

bool tasks_external_lease(struct maroon_outside *ask, uint64_t gateway, uint32_t mark) {
    struct runtime *runtime = runtime_here();
    const bool paused = tasks_external_is_paused(runtime, ask) || ask->id >= RUNTIME_FRESH_NUMBER;
    if (ask->gateway != 0 && !tasks_is_legacy(runtime)) /* its lease was lost */
        tasks_claim_ended(ask, 0, true);
    ask->gateway = paused ? 0 : gateway;
    ask->free_us = tasks_service_us(runtime) + (paused ? PAUSED_US : TASKS_LEASE_US);
    if (!paused) {
        ask->code = mark;
        if (ask->taken++ == 0 && !tasks_is_legacy(runtime))
            ask->claimed_us = region(runtime)->logical_time_us;
        tasks_observe_external(runtime, RUNTIME_EVENT_EXTERNAL_ATTEMPT, ask);
    }
    tasks_claim_save(ask);
    return !paused;
}

static bool makes_offer(const struct maroon_claim_request *request) {
    return request->offers && request->services_count == 1 &&
           runtime_has(runtime_here(), FEATURE_OFFERS);
}

static void take(const struct maroon_claim_request *request, uint64_t service, uint64_t now_us,
                 uint32_t *looked_at, struct maroon_claim_response *response) {
    struct runtime *runtime = runtime_here();
    const uint32_t room = sizeof response->asks / sizeof response->asks[0];
    struct maroon_outside_scan scan = maroon_outside_by_service(service);
    while (response->asks_count < request->max && response->asks_count < room &&
           (*looked_at)++ < LOOKED_AT_MAX) {
        struct maroon_outside ask;
        if (!maroon_outside_next(&scan, &ask) || ask.free_us > now_us)
            return;
        if ((!request->long_messages && needs_long_messages(runtime, &ask)) ||
            (!request->actions && tasks_may_be_action(runtime, &ask)) ||
            !tasks_claim_fits(runtime, &ask))
            continue;
        uint32_t mark =
            makes_offer(request) ? tasks_lease_mark(request->next_lease + response->asks_count) : 0;
        if (tasks_external_lease(&ask, request->gateway, mark))
            response->asks[response->asks_count++].id = ask.id;
    }
}

enum mrn_code tasks_claim(const struct maroon_claim_request *request,
                          struct maroon_claim_response *response) {
    struct runtime *runtime = runtime_here();
    uint64_t now_us = tasks_service_us(runtime);
    uint32_t looked_at = 0;
    if (request->gateway == 0)
        return mrn_fail(module_current->context, MRN_CODE_INVALID_ARGUMENT,
                        "the gateway has no number");
    response->lease_us = TASKS_LEASE_US;
    renew(request, now_us, response);
    if (makes_offer(request))
        tasks_offer_list_missed(request, response);
    for (uint32_t i = 0; tasks_head(runtime)->paused == 0 && i < request->services_count; i++)
        take(request, request->services[i], now_us, &looked_at, response);
    if (makes_offer(request))
        tasks_offer_store(request, response);
    return MRN_CODE_OK;
}

enum mrn_code tasks_waiting(const struct maroon_waiting_request *request,
                            struct maroon_waiting_response *response) {
    struct runtime *runtime = runtime_here();
    uint64_t now_us = tasks_service_us(runtime);
    for (uint32_t i = 0; tasks_head(runtime)->paused == 0 && i < request->services_count; i++) {
        struct maroon_outside_scan scan = maroon_outside_by_service(request->services[i]);
        struct maroon_outside ask;
        for (uint64_t seen = response->count;
             seen < COUNTED_MAX && maroon_outside_next(&scan, &ask) && ask.free_us <= now_us;
             seen++)
            response->count += tasks_claim_fits(runtime, &ask);
    }
    (void)tasks_untaken_first(runtime, response->untaken);
    tasks_offers_show(request, response);
    response->level = tasks_is_legacy(runtime) ? 0 : runtime_level(runtime);
    if (runtime_has(runtime, FEATURE_PARTITIONS))
        response->idempotency_span_s = (uint32_t)runtime->rules.idempotency_span_s;
    return MRN_CODE_OK;
}

/* ---- Asked ---- */

#define KEY_BYTES sizeof(((struct maroon_ask *)0)->key)

static uint32_t method_offset(const struct runtime *runtime, const struct maroon_outside *ask) {
    char name[RUNTIME_OUTSIDE_NAME_BYTES];
    if (!(ask->method & TASKS_KEYED_BY_NAME))
        return (ask->method & TASKS_KEY_MASK) != 0 ? tasks_external_method(ask) : 0;
    runtime_outside_name(runtime, ask->text, ask->names_bytes, name);
    return wire_name_id(name, strlen(name));
}

void tasks_external_key(const struct runtime *runtime, const struct maroon_outside *ask,
                        char ret_key[KEY_BYTES]) {
    struct pin pin = {.key = tasks_key_number(ask->method, ask->place)};
    (void)tasks_pin_read(runtime, ask->text, ask->method, &pin);
    int length = snprintf(ret_key, KEY_BYTES, "%016" PRIx64 "-%" PRIu64 "-%" PRIu64,
                          ask->cluster + method_offset(runtime, ask), ask->task, pin.key);
    if (ask->undoes > 1)
        snprintf(ret_key + length, KEY_BYTES - (size_t)length, "-%" PRIu32, ask->undoes);
}

enum mrn_code tasks_asked(const struct maroon_ask_key *request, struct maroon_ask *response) {
    struct mrn_context *context = module_current->context;
    struct maroon_outside ask;
    if (!maroon_outside_get(request->id, &ask) || ask.answered)
        return mrn_fail(context, MRN_CODE_NOT_FOUND, "nobody needs this outside call any more");
    if (ask.request_bytes > tasks_part_bytes(context->runtime))
        response->long_request_bytes = ask.request_bytes;
    else
        response->request_bytes = ask.request_bytes;
    uint32_t text_bytes = ask.names_bytes + response->request_bytes;
    char *text = mrn_alloc(context, text_bytes + 1);
    if (text == NULL)
        return runtime_fail_memory(context, "the call takes too much memory");
    pieces_read(context->runtime, ask.text, PIECE_ASK, 0, text, text_bytes);
    const char *method = text + strlen(text) + 1;
    response->id = ask.id;
    response->task = ask.task;
    response->gateway = ask.gateway;
    response->begun_us = ask.begun_us;
    response->unknown = ask.unknown;
    response->undoes = ask.undoes != 0;
    response->destination = destination_of(text, ask.service, context->runtime->partitions);
    response->untaken = ask.free_us <= tasks_service_us(context->runtime) &&
                        tasks_untaken(context->runtime, ask.service, response->service);
    response->lease_us = ask.free_us + tasks_head(context->runtime)->leaped_us;
    snprintf(response->service, sizeof response->service, "%s", text);
    snprintf(response->method, sizeof response->method, "%s", method);
    snprintf(response->message, sizeof response->message, "%s", ask.message);
    tasks_external_key(context->runtime, &ask, response->key);
    tasks_hold_show(&ask, response);
    tasks_describe_owner(context->runtime, &ask, response);
    tasks_trace_show(context->runtime, &ask, response);
    memcpy(response->request, text + ask.names_bytes, response->request_bytes);
    return MRN_CODE_OK;
}

/* ---- Answer ---- */

struct answer {
    uint32_t code;
    const uint8_t *bytes; /* protobuf's, or a message */
    uint32_t length_bytes;
};

static struct answer answer_of(enum mrn_code code, const char *message) {
    return (struct answer){(uint32_t)code, (const uint8_t *)message, (uint32_t)strlen(message)};
}

/* In the schema by which the method was compiled; NULL: it is gone. */
static const struct schema_method *outside_method(const struct maroon_task *task,
                                                  const struct maroon_outside *ask) {
    const struct schema *schema = tasks_external_schema(runtime_here(), task, ask);
    if (schema == NULL)
        return NULL;
    uint32_t place = tasks_external_method(ask);
    return place < schema->outside_count ? &schema->outside[place] : NULL;
}

/* A GET is a read, whatever its idempotency_level. */
bool tasks_external_reads(const struct maroon_task *task, const struct maroon_outside *ask) {
    const struct schema *schema = tasks_external_schema(runtime_here(), task, ask);
    if (schema == NULL)
        return false;
    uint32_t place = tasks_external_method(ask);
    return place < schema->outside_count &&
           (schema->outside[place].reads ||
            schema_external_route(schema, place) == SCHEMA_ROUTE_GET);
}

/* To read an answer and to write it anew. */
static bool has_memory(const struct mrn_context *context, const struct schema_message *response) {
    uint64_t left_bytes = context->arena_bytes - context->arena_used_bytes;
    return left_bytes >= 7 * (uint64_t)response->bytes + 4096;
}

/* Replaces the response with its canonical bytes. Returns false if it does not fit the struct of the
 * method's version: ret_error then names the field, or is empty if memory is short. */
static bool fit(const struct schema_method *method, struct answer *answer,
                char ret_error[SCHEMA_ERROR_BYTES]) {
    struct mrn_context *context = module_current->context;
    ret_error[0] = '\0';
    if (!has_memory(context, method->response))
        return false;
    void *response = mrn_alloc(context, method->response->bytes);
    if (response == NULL)
        module_stop_memory();
    memset(response, 0, method->response->bytes);
    if (!schema_decode_spans(method->response, answer->bytes, answer->length_bytes, response,
                             &module_scratch_memory, ret_error))
        return false;
    answer->bytes = method->response->spans
                        ? module_encode_spans(method->response, response, &module_scratch_memory,
                                              &answer->length_bytes)
                        : module_encode(method->response, response, &answer->length_bytes);
    return true;
}

__attribute__((format(printf, 3, 4))) static void
hold_for(struct maroon_outside *ask, enum reason reason, const char *format, ...) {
    char stored[REASON_STORED_BYTES];
    va_list arguments;
    va_start(arguments, format);
    (void)reason_store(stored, reason, format, arguments);
    va_end(arguments);
    tasks_hold(ask, stored);
}

/* The service did the work, so an error would make the method compensate wrongly. */
static void hold_misfit(struct maroon_outside *ask, struct answer answer, const char *error) {
    if (error[0] != '\0')
        hold_for(ask, REASON_EXTERNAL_MISFIT, "%" PRIu32 "|%s", answer.length_bytes, error);
    else
        hold_for(ask, REASON_EXTERNAL_MEMORY, "%" PRIu64, module_current->context->arena_bytes);
}

/* A read did no work, so its method gets an error. Below level 8 every method does. */
static struct answer misfit_error(const struct schema_method *method, struct answer answer,
                                  const char *error, char ret_text[REASON_STORED_BYTES]) {
    if (error[0] == '\0')
        return answer_of(MRN_CODE_RESOURCE_EXHAUSTED,
                         "the answer takes too much memory: raise max-transaction-bytes");
    snprintf(ret_text, REASON_STORED_BYTES,
             "the answer of %.200s/%.100s has %u bytes and does not fit: %.500s", method->service,
             method->name, answer.length_bytes, error);
    return answer_of(MRN_CODE_RESOURCE_EXHAUSTED, ret_text);
}

/* The method takes it when it goes on. */
static void keep_answer(struct maroon_task *task, struct maroon_outside *ask,
                        struct answer answer) {
    struct runtime *runtime = runtime_here();
    const struct schema_method *method = outside_method(task, ask);
    char error[SCHEMA_ERROR_BYTES], text[REASON_STORED_BYTES];
    bool fits = answer.code != MRN_CODE_OK || method == NULL || fit(method, &answer, error);
    if (!fits && !tasks_is_legacy(runtime) && !tasks_external_reads(task, ask)) {
        hold_misfit(ask, answer, error);
        return;
    }
    if (!fits)
        answer = misfit_error(method, answer, error, text);
    tasks_hold_forget(ask);
    const uint32_t room_bytes = tasks_queued_room(ask);
    tasks_reserve(runtime, task,
                  task->reserved_bytes > room_bytes ? task->reserved_bytes - room_bytes : 0);
    pieces_write(ask->id, PIECE_ANSWER, 0, answer.bytes, answer.length_bytes);
    if (ask->request_bytes > KEPT_REQUEST_MAX_BYTES && tasks_has_large_calls(runtime)) {
        pieces_cut(ask->text, PIECE_ASK, ask->names_bytes + ask->request_bytes, ask->names_bytes);
        ask->request_bytes = 0;
    }
    ask->answered = 1;
    ask->code = answer.code;
    ask->answer_bytes = answer.length_bytes;
    ask->free_us = UINT64_MAX;
    tasks_claim_save(ask);
    if (tasks_waits_for(task->waits_for, ask->place) && !tasks_woken(task))
        tasks_wake_up(runtime, task, ask->place);
    else
        tasks_store(runtime_here(), task);
}

void tasks_external_settled(struct maroon_task *task, const struct maroon_outside *ask) {
    struct runtime *runtime = runtime_here();
    tasks_external_delete(ask);
    if (task->stage != MAROON_STAGE_ENDED && --task->asks == 0 && task->result != MRN_CODE_OK) {
        tasks_wake_up(runtime, task, 0);
        return;
    }
    if (task->stage == MAROON_STAGE_ENDED) {
        if (task->turn != TURN_NEVER || !runtime_has(runtime, FEATURE_SETTLED_CHILDREN))
            return;
        tasks_wind_down(runtime, task);
    }
    tasks_store(runtime, task);
}

/* A checkpoint has given up the call, and the method keeps running. */
static void settle_detached(struct maroon_task *task, const struct maroon_outside *ask) {
    tasks_external_delete(ask);
    task->asks--;
    tasks_store(runtime_here(), task);
}

static void settle(struct maroon_outside *ask, struct answer answer) {
    struct maroon_task task;
    tasks_observe_response(runtime_here(), ask, answer.code, answer.bytes, answer.length_bytes);
    tasks_parts_drop(ask);
    bool there = maroon_task_get(ask->task, &task),
         ended = !there || task.stage == MAROON_STAGE_ENDED;
    const bool detached = ask->place == TASKS_PLACE_DETACHED && (ask->method & TASKS_PINNED);
    if (ended || detached || ask->undoes ||
        tasks_is_compensating(&task)) /* no method receives this result */
        report_external(runtime_here(), there ? &task : NULL, ask, answer.code, answer.bytes,
                        answer.length_bytes);
    if (!there)
        tasks_external_delete(ask); /* the method did not wait for it */
    else if (ask->undoes)
        tasks_compensation_answered(runtime_here(), &task, ask, answer.code,
                                    (const char *)answer.bytes, answer.length_bytes);
    else if (ended || tasks_is_compensating(&task))
        tasks_external_settled(&task, ask);
    else if (detached)
        settle_detached(&task, ask);
    else
        keep_answer(&task, ask, answer);
}

static void keep_message(struct maroon_outside *ask, const char *message) {
    (void)tasks_copy_message(ask->message, sizeof ask->message, message, strlen(message));
}

/* When the next gateway may claim it. Below level 8, requests have no retry_after_us. */
static uint64_t due_us(const struct maroon_answer_request *request, uint64_t default_pause_us) {
    uint64_t pause_us = request->retry_after_us != 0 ? request->retry_after_us : default_pause_us;
    return tasks_service_us(runtime_here()) +
           (pause_us < RETRY_AFTER_MAX_US ? pause_us : RETRY_AFTER_MAX_US);
}

/* It is as if that gateway had never had it. */
static void leave(struct maroon_outside *ask, const struct maroon_answer_request *request) {
    struct maroon_task task;
    if (ask->gateway != request->gateway || ask->gateway == 0)
        return;
    ask->gateway = 0;
    ask->taken--;
    ask->free_us = due_us(request, 0);
    if (!tasks_is_legacy(runtime_here())) {
        tasks_claim_ended(ask, request->attempts, false);
        if (request->message[0] != '\0')
            keep_message(ask, request->message);
        tasks_note_missing_worker(runtime_here(), ask);
    }
    tasks_observe_external(runtime_here(), RUNTIME_EVENT_EXTERNAL_DUE, ask);
    if (ask->taken == 0 && ask->undoes == 0 && maroon_task_get(ask->task, &task) &&
        task.result != MRN_CODE_OK &&
        (tasks_is_compensating(&task) || task.stage == MAROON_STAGE_ENDED))
        tasks_external_settled(&task, ask);
    else if (tasks_drops_overdue(ask))
        settle(ask, answer_of(MRN_CODE_DEADLINE_EXCEEDED, TASKS_OVERDUE_TEXT));
    else
        tasks_claim_save(ask);
}

/* It may have been done: the same is tried again, with the same key. */
static void give_back(struct maroon_outside *ask, const struct maroon_answer_request *request) {
    bool legacy = tasks_is_legacy(runtime_here());
    if (ask->gateway != request->gateway || (ask->gateway == 0 && !legacy))
        return; /* another one has it, or none does */
    tasks_parts_drop(ask);
    ask->gateway = 0;
    ask->free_us = due_us(request, tasks_pause_us(ask->unknown++));
    keep_message(ask, request->message);
    if (!legacy)
        tasks_claim_ended(ask, request->attempts, true);
    if (!legacy && tasks_has_hold_message(ask)) {
        tasks_hold(ask, ask->message);
        return;
    }
    tasks_claim_save(ask);
    tasks_observe_external(runtime_here(),
                           tasks_has_hold_message(ask) ? RUNTIME_EVENT_EXTERNAL_HELD
                                                       : RUNTIME_EVENT_EXTERNAL_UNKNOWN,
                           ask);
}

/* The operator sees it: something may have been done that nobody undoes. */
static void count_late(uint64_t id) {
    struct maroon_task task;
    if (!maroon_task_get(id, &task) || task.stage == TASKS_SCHEDULE)
        return;
    task.late += task.late < UINT32_MAX;
    tasks_store(runtime_here(), &task);
}

static bool is_sole_claim(const struct maroon_outside *ask,
                          const struct maroon_answer_request *request) {
    if (ask->gateway != request->gateway)
        return false;
    return tasks_is_legacy(runtime_here())
               ? ask->taken == 1
               : ask->gateway != 0 && !tasks_in_doubt(runtime_here(), ask);
}

static bool is_valid_part(const struct maroon_answer_request *request) {
    return request->outcome == MAROON_OUTCOME_ANSWERED && request->code == MRN_CODE_OK &&
           request->total_bytes <= PARTS_MESSAGE_BYTES && request->response_bytes > 0 &&
           (uint64_t)request->offset_bytes + request->response_bytes <= request->total_bytes;
}

/* If no method will read the response, its first part settles the call. */
static void take_part(struct maroon_outside *ask, const struct maroon_answer_request *request,
                      struct maroon_answer_response *response) {
    struct maroon_task task;
    if (ask->undoes || !maroon_task_get(ask->task, &task) || task.stage == MAROON_STAGE_ENDED ||
        tasks_is_compensating(&task)) {
        settle(ask, answer_of(MRN_CODE_OK, ""));
        return;
    }
    if (ask->gateway != request->gateway) { /* the call is made again under the current claim */
        response->late = true;
        return;
    }
    const uint8_t *whole = tasks_parts_add(ask, request, response);
    if (whole != NULL)
        settle(ask, (struct answer){MRN_CODE_OK, whole, request->total_bytes});
}

enum mrn_code tasks_answer(const struct maroon_answer_request *request,
                           struct maroon_answer_response *response) {
    struct maroon_outside ask;
    if (request->code >= MRN_CODE_COUNT || request->outcome > MAROON_OUTCOME_LEFT ||
        (request->outcome == MAROON_OUTCOME_NOT_DONE && request->code == MRN_CODE_OK))
        return mrn_fail(module_current->context, MRN_CODE_INVALID_ARGUMENT,
                        "the outcome or its code is none");
    if (request->total_bytes != 0 && !is_valid_part(request))
        return mrn_fail(module_current->context, MRN_CODE_INVALID_ARGUMENT,
                        "the part does not belong to a successful response of at most 1 MiB");
    if (!maroon_outside_get(request->ask, &ask) || ask.answered) {
        response->late = request->outcome != MAROON_OUTCOME_LEFT && !request->again;
        runtime_here()->counters.late_answers += response->late;
        if (response->late && request->outcome == MAROON_OUTCOME_ANSWERED)
            count_late(request->task);
        return MRN_CODE_OK;
    }
    tasks_offer_update(request, ask.service);
    /* That it was not done is known only if nobody else can have done it. */
    bool known = request->outcome == MAROON_OUTCOME_ANSWERED ||
                 (request->outcome == MAROON_OUTCOME_NOT_DONE && is_sole_claim(&ask, request));
    if (known && ask.undoes && request->outcome == MAROON_OUTCOME_NOT_DONE &&
        request->code == MRN_CODE_UNAVAILABLE)
        tasks_compensation_unsent(ask.task);
    if (request->outcome == MAROON_OUTCOME_LEFT)
        leave(&ask, request);
    else if (!known)
        give_back(&ask, request);
    else if (request->total_bytes != 0)
        take_part(&ask, request, response);
    else if (request->code == MRN_CODE_OK)
        settle(&ask, (struct answer){MRN_CODE_OK, request->response, request->response_bytes});
    else
        settle(&ask, answer_of((enum mrn_code)request->code, request->message));
    return MRN_CODE_OK;
}

/* ---- an operator answers ---- */

static void find_open(uint64_t task, const char *key, struct maroon_outside *ret_ask) {
    struct maroon_outside_scan scan = maroon_outside_by_task(task);
    char has[KEY_BYTES];
    while (maroon_outside_next(&scan, ret_ask)) {
        tasks_external_key(runtime_here(), ret_ask, has);
        if (!ret_ask->answered && strcmp(has, key) == 0)
            return;
    }
    module_stop_reason(REASON_RESOLVE_NO_KEY, NULL, "%" PRIu64 "|%s", task, key);
}

/* A call that has ended reads no response, and its version may be pruned. */
static void check_response(const struct maroon_outside *ask, struct answer answer) {
    struct maroon_task task;
    char error[SCHEMA_ERROR_BYTES];
    if (!maroon_task_get(ask->task, &task) || task.stage == MAROON_STAGE_ENDED)
        return;
    struct mrn_context *context = module_current->context;
    const struct schema_method *method = outside_method(&task, ask);
    uint64_t used_bytes = context->arena_used_bytes;
    if (method == NULL || fit(method, &answer, error)) {
        runtime_arena_release(context, used_bytes); /* keep_answer needs it again */
        return;
    }
    if (error[0] == '\0')
        module_stop_memory();
    module_stop_reason(REASON_RESOLVE_MISFIT, NULL, "%s", error);
}

void tasks_external_resolve(uint64_t task, const struct maroon_resolution *resolution) {
    struct maroon_outside ask;
    struct answer answer = {MRN_CODE_OK, resolution->response, resolution->response_bytes};
    if (resolution->code >= MRN_CODE_COUNT)
        module_stop_reason(REASON_RESOLVE_CODE, NULL, "%" PRIu32, resolution->code);
    find_open(task, resolution->key, &ask);
    if (ask.gateway != 0 && ask.free_us > tasks_service_us(runtime_here()))
        module_stop_reason(REASON_RESOLVE_IN_FLIGHT, NULL, "%" PRIu64, task);
    if (resolution->code == MRN_CODE_OK)
        check_response(&ask, answer);
    else
        answer = answer_of((enum mrn_code)resolution->code, resolution->message);
    settle(&ask, answer);
}

/* ---- a replay answers ---- */

struct recorded {
    uint64_t id;
    struct answer answer;
};

static void settle_recorded(void *user) {
    const struct recorded *recorded = user;
    struct maroon_outside ask;
    if (maroon_outside_get(recorded->id, &ask) && !ask.answered)
        settle(&ask, recorded->answer);
}

void runtime_replay_respond(struct runtime *runtime, uint64_t id, uint32_t code, const void *bytes,
                            uint32_t length_bytes) {
    runtime_scratch_release(&runtime->context, 0);
    (void)tasks_try(runtime, settle_recorded, &(struct recorded){id, {code, bytes, length_bytes}});
}
