/* External calls: requests from a durable method to a service outside the cluster.
 *
 *   requested --step commits--> free --Claim--> claimed --Answer--> answered --read--> deleted
 *                                ^--- outcome unknown, or lease expired ---'
 *                                ^--- task retry --- held <--- unusable response
 *
 * This file has the method's side. The gateway's side is in claims.c, and in offers.c, which claims
 * calls for gateways that have offered to take them. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "common/mutant.h"
#include "runtime/exec/module.h"
#include "runtime/tasks/children.h"
#include "runtime/tasks/destinations.h"
#include "runtime/tasks/keys.h"
#include "runtime/tasks/observe.h"
#include "runtime/tasks/restored.h"
#include "runtime/tasks/room.h"
#include "runtime/tasks/traces.h"

/* Per call, counting those whose response is unread; below level 8, and from then on. */
#define EXTERNAL_CALLS_LEGACY_MAX 50
#define EXTERNAL_CALLS_MAX 1000

/* The undo log limits what one transaction can delete. A call that ends hands the rest of its external
 * calls to this owner, and later epochs delete them. */
#define DELETED_MAX_BYTES (UINT32_C(1) << 20)
#define DISCARDED_OWNER UINT64_MAX
#define SWEPT_MAX_BYTES (UINT32_C(4) << 20) /* per epoch */

static struct runtime *runtime_here(void) {
    return module_current->context->runtime;
}

/* ---- rows: within module_system or module_enter ---- */

/* An encoded value can be slightly larger than its struct. */
static uint32_t answer_most_bytes(const struct runtime *runtime,
                                  const struct schema_message *response) {
    uint32_t bytes = response->bytes + response->bytes / 4 + 256;
    bool capped =
        response->spans || (bytes > TASKS_RESERVED_MAX_BYTES && tasks_has_large_calls(runtime));
    return capped ? TASKS_RESERVED_MAX_BYTES : bytes;
}

void tasks_external_store(const struct runtime *runtime, struct maroon_task *task,
                          const struct deferred_call *deferred, uint64_t text) {
    assert(deferred->outside && !deferred->undoes);
    struct maroon_outside ask = {
        .id = text, /* unique */
        .task = task->id,
        .service = tasks_destination_id(runtime, deferred),
        .free_us = tasks_service_us(runtime),
        .begun_us = region(runtime)->logical_time_us,
        .text = text,
        .place = deferred->place,
        .method = tasks_take_key(runtime, task, text, deferred->outside_place),
        .names_bytes = deferred->names_bytes,
        .request_bytes = deferred->request_bytes,
        .room_bytes = pieces_room(answer_most_bytes(runtime, deferred->method->response)) |
                      (runtime->admits ? ROOM_WHILE_CLAIMED : 0),
        .cluster = task->cluster};
    if (runtime->context.traced)
        tasks_trace_external(runtime, &ask);
    maroon_outside_insert(&ask);
    tasks_observe_external(runtime, RUNTIME_EVENT_EXTERNAL_REQUESTED, &ask);
    if (tasks_is_unreconciled(task))
        tasks_hold_unreconciled(task, &ask);
}

void tasks_external_delete(const struct maroon_outside *ask) {
    if (ask->undoes == 0) { /* otherwise the compensation owns the request */
        pieces_cut(ask->text, PIECE_ASK, ask->names_bytes + ask->request_bytes, 0);
        tasks_pin_delete(ask->text, ask->method);
    }
    if (ask->method & TASKS_ASK_TRACED)
        tasks_trace_delete_external(ask);
    pieces_cut(ask->id, PIECE_ANSWER, ask->answer_bytes, 0);
    tasks_hold_forget(ask);
    tasks_claim_release(ask);
    (void)maroon_outside_delete(ask->id);
}

uint32_t tasks_externals_room(const struct maroon_task *task) {
    if (task->asks == 0)
        return 0;
    struct maroon_outside_scan scan = maroon_outside_by_task(task->id);
    struct maroon_outside ask;
    uint32_t bytes = 0;
    while (maroon_outside_next(&scan, &ask))
        bytes += ask.answered ? 0 : tasks_queued_room(&ask);
    return bytes;
}

static void discard(struct maroon_outside *ask) {
    tasks_hold_forget(ask);
    ask->task = DISCARDED_OWNER;
    ask->answered = 3;
    ask->free_us = UINT64_MAX;
    tasks_claim_save(ask);
}

bool tasks_externals_discarded(const struct runtime *runtime) {
    const struct row_table *table = tasks_table(runtime, TASKS_TABLE_OUTSIDE);
    const uint64_t from[3] = {DISCARDED_OWNER, 0, 0};
    return runtime_generations_count(&table->rows) > 0 &&
           runtime_btree_above(&runtime->rows.btrees[table->first_index + 1], from, true) != NULL;
}

static void sweep(void *user) {
    struct maroon_outside_scan scan = maroon_outside_by_task(DISCARDED_OWNER);
    struct maroon_outside ask;
    (void)user;
    for (uint32_t bytes = 0; bytes < SWEPT_MAX_BYTES && maroon_outside_next(&scan, &ask);) {
        bytes += (uint32_t)sizeof ask + ask.request_bytes + ask.answer_bytes;
        tasks_external_delete(&ask);
    }
}

void tasks_externals_sweep(struct runtime *runtime) {
    if (tasks_externals_discarded(runtime))
        tasks_transact(runtime, sweep, NULL);
}

void tasks_externals_end(struct maroon_task *task, enum task_end how) {
    if (task->asks == 0)
        return;
    struct maroon_outside_scan scan = maroon_outside_by_task(task->id);
    struct maroon_outside ask;
    uint32_t left = 0, deleted_bytes = 0;
    bool bounded = tasks_has_large_calls(runtime_here());
    while (maroon_outside_next(&scan, &ask)) {
        bool in_flight = !ask.answered && ask.taken > 0;
        uint32_t bytes = ask.request_bytes + ask.answer_bytes;
        if ((how == TASK_SUCCEEDS && !ask.answered) || (how == TASK_UNDOES && in_flight)) {
            left++;
        } else if (bounded && deleted_bytes + bytes > DELETED_MAX_BYTES) {
            discard(&ask);
        } else {
            deleted_bytes += bytes;
            tasks_external_delete(&ask);
        }
    }
    task->asks = left;
}

uint32_t tasks_externals_inherit(struct maroon_task *task, uint32_t expired, uint32_t next) {
    struct maroon_outside_scan scan = maroon_outside_by_task(task->id);
    struct maroon_outside ask;
    uint32_t deleted_bytes = 0;
    while (task->asks > 0 && maroon_outside_next(&scan, &ask) &&
           ask.place != TASKS_PLACE_DETACHED) {
        if (ask.place < expired && (ask.answered || MUTANT(workflow_checkpoint_drops_request))) {
            task->asks--;
            deleted_bytes += ask.request_bytes + ask.answer_bytes;
            if (deleted_bytes > DELETED_MAX_BYTES)
                discard(&ask);
            else
                tasks_external_delete(&ask);
            continue;
        }
        if (!(ask.method & TASKS_PINNED))
            tasks_pin_external(task, &ask);
        ask.place = ask.place < expired ? TASKS_PLACE_DETACHED : next++;
        maroon_outside_save(&ask);
    }
    return next;
}

bool tasks_externals_retry(const struct maroon_task *task) {
    struct maroon_outside_scan scan = maroon_outside_by_task(task->id);
    struct maroon_outside ask;
    uint64_t now_us = tasks_service_us(runtime_here());
    bool any = false;
    while (maroon_outside_next(&scan, &ask)) {
        bool held = ask.free_us == UINT64_MAX && !MUTANT(hold_released_by_itself);
        if (ask.answered || held || ask.gateway != 0 || ask.free_us <= now_us)
            continue;
        ask.free_us = now_us;
        maroon_outside_save(&ask);
        any = true;
    }
    return any;
}

/* Writes the name of the first external call that the call waits for, such as
 * "payments.v1.Payments/Pay". Writes nothing if there is none. */
void tasks_externals_text(const struct runtime *runtime, const struct maroon_task *task,
                          char text[160]) {
    struct maroon_outside_scan scan = maroon_outside_by_task(task->id);
    struct maroon_outside ask;
    char names[512] = "", service[DESTINATION_NAME_BYTES];
    bool all = runtime_has(runtime, FEATURE_SETTLED_CHILDREN) &&
               (task->stage == MAROON_STAGE_ENDED || tasks_is_compensating(task));
    while (maroon_outside_next(&scan, &ask)) {
        bool awaited = all || ask.undoes || tasks_waits_for(task->waits_for, ask.place);
        if (ask.answered || !awaited || ask.names_bytes > sizeof names)
            continue;
        pieces_read(runtime, ask.text, PIECE_ASK, 0, names, ask.names_bytes);
        (void)destination_name(names, destination_of(names, ask.service, runtime->partitions),
                               service);
        snprintf(text, 160, "%.100s/%.50s", service, names + strlen(names) + 1);
        if (!tasks_is_legacy_call() && tasks_is_held(runtime, &ask))
            snprintf(text + strlen(text), 160 - strlen(text), " (held)");
        else if (tasks_untaken(runtime, ask.service, names))
            snprintf(text + strlen(text), 160 - strlen(text), ", which no gateway may call");
        return;
    }
}

void tasks_externals_show(const struct maroon_task *task, struct maroon_task_facts *facts) {
    struct maroon_outside_scan scan = maroon_outside_by_task(task->id);
    struct maroon_outside ask;
    while (!facts->more_asks && maroon_outside_next(&scan, &ask)) {
        if (ask.answered)
            continue;
        facts->more_asks = facts->asks_count == sizeof facts->asks / sizeof facts->asks[0];
        if (!facts->more_asks)
            facts->asks[facts->asks_count++].id = ask.id;
    }
}

/* ---- functions that methods call ---- */

uint32_t mrn_task_ask(uint32_t method, const void *request) {
    struct task_step *step = tasks_waiting_step();
    const struct schema *schema = module_current->application->schema;
    if (method >= schema->outside_count)
        module_stop(MRN_CODE_INTERNAL, "a service outside that the schema does not have");
    if (step->task.asks == EXTERNAL_CALLS_MAX)
        module_stop_reason(REASON_EXTERNAL_CALLS_LIMIT, NULL, "%d", EXTERNAL_CALLS_MAX);
    if (step->task.asks == EXTERNAL_CALLS_LEGACY_MAX && !tasks_has_large_calls(runtime_here()))
        module_stop(MRN_CODE_RESOURCE_EXHAUSTED,
                    "the call has asked for 50 answers and not taken one of them");
    struct deferred_call *deferred = tasks_defer(step, &schema->outside[method], true, request);
    deferred->outside_place = method;
    deferred->place = step->task.places++;
    step->task.asks++;
    return deferred->place;
}

/* Finds the answered external call at `place`, or stops the call. Enters the built-in
 * application, and returns the method's application for the caller to restore. */
static const struct row_application *enter_answered(uint32_t place,
                                                    struct maroon_outside *ret_ask) {
    const struct task_step *step = tasks_waiting_step();
    const struct row_application *application = module_enter(tasks_application(runtime_here()));
    struct maroon_outside_scan scan = maroon_outside_by_task_from(step->task.id, place);
    if (!maroon_outside_next(&scan, ret_ask) || ret_ask->place != place || !ret_ask->answered)
        module_stop(MRN_CODE_INTERNAL, "the method takes an answer that is not there");
    return application;
}

/* Returns the method of an external call in the running version, or NULL if that version lacks it. */
static const struct schema_method *method_of(const struct schema *schema,
                                             const struct maroon_outside *ask) {
    const struct schema *pinned =
        ask->method & TASKS_PINNED
            ? tasks_external_schema(runtime_here(), &module_current->step->task, ask)
            : schema;
    const struct schema_method *method = &pinned->outside[tasks_external_method(ask)];
    if (pinned == schema)
        return method;
    for (uint32_t i = 0; i < schema->outside_count; i++)
        if (strcmp(schema->outside[i].name, method->name) == 0 &&
            strcmp(schema->outside[i].service, method->service) == 0)
            return &schema->outside[i];
    return NULL;
}

static const struct schema_message *response_of(const struct schema *schema,
                                                const struct maroon_outside *ask) {
    const struct schema_method *method = method_of(schema, ask);
    if (method == NULL)
        module_stop(MRN_CODE_INTERNAL, "this version does not declare the external call's method");
    return method->response;
}

bool tasks_external_adopt(struct task_step *step, uint32_t place,
                          const struct schema_method *wanted) {
    const struct row_application *application = module_enter(tasks_application(runtime_here()));
    struct maroon_outside_scan scan = maroon_outside_by_task_from(step->task.id, place);
    struct maroon_outside ask;
    const bool found = maroon_outside_next(&scan, &ask) && ask.place == place &&
                       method_of(application->schema, &ask) == wanted;
    if (found && ask.answered == 2 && !MUTANT(workflow_inherited_stays_notified)) {
        ask.answered = 1;
        maroon_outside_save(&ask);
        step->quiet_below = 0;
    }
    (void)module_enter(application);
    return found;
}

const struct schema_message *module_task_response(uint32_t place) {
    struct maroon_outside ask;
    const struct schema_message *of_child = tasks_child_response(place);
    if (of_child != NULL)
        return of_child;
    const struct row_application *application = enter_answered(place, &ask);
    (void)module_enter(application);
    return response_of(application->schema, &ask);
}

/* The author wrote an action's Failure, but its exceptions and its gateway's errors have these codes. */
static enum mrn_code fail_as_service(const struct schema_method *method, enum mrn_code code,
                                     const char *message) {
    struct mrn_context *context = module_current->context;
    const bool is_authors = method->action && code != MRN_CODE_INTERNAL &&
                            code != MRN_CODE_UNKNOWN && code != MRN_CODE_UNAVAILABLE;
    (void)mrn_fail(context, code, message);
    if (!runtime_has_marks(context) || is_authors)
        return code;
    return code == MRN_CODE_DEADLINE_EXCEEDED /* such as the method's own timeout */
               ? RUNTIME_MARK(context, code, MRN_MARK_DETAIL)
               : RUNTIME_MARK(context, code, MRN_MARK_HIDDEN);
}

static uint32_t collect(uint32_t place, void *ret_response) {
    struct maroon_outside ask;
    char error[SCHEMA_ERROR_BYTES];
    struct mrn_context *context = module_current->context;
    const struct row_application *application = enter_answered(place, &ask);
    const struct schema_method *method = method_of(application->schema, &ask);
    const struct schema_message *response = response_of(application->schema, &ask);
    uint8_t *bytes = tasks_has_large_calls(context->runtime)
                         ? module_scratch(ask.answer_bytes + 1)
                         : mrn_alloc(context, ask.answer_bytes + 1);
    if (bytes == NULL)
        module_stop_memory();
    pieces_read(context->runtime, ask.id, PIECE_ANSWER, 0, bytes, ask.answer_bytes);
    bytes[ask.answer_bytes] = '\0';
    struct maroon_task *task = &module_current->step->task;
    if (place >= tasks_checkpoint_of(context->runtime, task).inherited) {
        tasks_external_delete(&ask);
        task->asks--;
    }
    (void)module_enter(application);
    memset(ret_response, 0, response->bytes);
    if (ask.code != MRN_CODE_OK)
        return fail_as_service(method, (enum mrn_code)ask.code, (const char *)bytes);
    if (!module_decode(response, bytes, ask.answer_bytes, ret_response, error))
        module_stop(MRN_CODE_INTERNAL, error); /* validated when it arrived */
    return MRN_CODE_OK;
}

uint32_t mrn_task_answer(uint32_t place, void *ret_response) {
    uint64_t mark = module_scratch_mark();
    uint32_t code;
    if (!tasks_child_collect(place, ret_response, &code))
        code = collect(place, ret_response);
    module_scratch_release(mark);
    return code;
}

/* After this, the response ends only a wait that names it. Otherwise it would end every later
 * wait for any event. */
static void mark_notified(struct maroon_outside *ask) {
    ask->answered = MUTANT(answer_counted_twice) ? 1 : 2;
    maroon_outside_save(ask);
}

/* For a call with many external calls. No response arrives during a step, so its waits together scan
 * them only once. */
static bool find_among_many(struct task_step *step, uint32_t flags,
                            struct maroon_outside *ret_ask) {
    if (tasks_waits_for_any(flags)) {
        struct maroon_outside_scan scan =
            maroon_outside_by_task_from(step->task.id, step->quiet_below);
        bool found = false;
        while (!found && maroon_outside_next(&scan, ret_ask)) {
            step->quiet_below = ret_ask->place + 1;
            found = ret_ask->answered == 1;
        }
        return found;
    }
    for (uint64_t place = flags >> 8; place < step->task.places; place += TASKS_WAIT_PLACES) {
        struct maroon_outside_scan scan =
            maroon_outside_by_task_from(step->task.id, (uint32_t)place);
        if (maroon_outside_next(&scan, ret_ask) && ret_ask->place == place && ret_ask->answered)
            return true;
    }
    return false;
}

bool tasks_external_ends_wait(struct task_step *step, uint32_t flags, uint32_t *ret_place) {
    if (step->task.asks == 0)
        return false;
    const struct row_application *before = module_enter(tasks_application(runtime_here()));
    struct maroon_outside_scan scan = maroon_outside_by_task(step->task.id);
    struct maroon_outside ask;
    bool many = step->task.asks > EXTERNAL_CALLS_LEGACY_MAX, any = tasks_waits_for_any(flags);
    bool over = many && find_among_many(step, flags, &ask);
    while (!many && !over && maroon_outside_next(&scan, &ask))
        over =
            (ask.answered == 1 || (ask.answered == 2 && !any)) && tasks_waits_for(flags, ask.place);
    if (over)
        mark_notified(&ask);
    (void)module_enter(before);
    if (over)
        *ret_place = ask.place;
    return over;
}

void tasks_external_notified(const struct maroon_task *task, uint32_t place) {
    struct maroon_outside_scan scan = maroon_outside_by_task_from(task->id, place);
    struct maroon_outside ask;
    if (task->asks > 0 && maroon_outside_next(&scan, &ask) && ask.place == place && ask.answered)
        mark_notified(&ask);
}
