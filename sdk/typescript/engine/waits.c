/* The event loop of a durable call: timers, row changes, external calls and child calls.
 *
 * Each step delivers one event. That gives authors one rule for where a step commits, and keeps a step's
 * fuel independent of how many events are ready. */
#include <math.h>
#include <string.h>

#include <maroon/code.h>

#include "engine.h"
#include "heap.h"
#include "text.h"
#include "waiters.h"

#define TIME_MAX_US 0x1p62
#define ERROR_MAX_BYTES 1024
#define EXTERNAL 0x4000 /* in `magic`, with the position of an external method */

/* Cycles are collected when the call's memory has doubled, and more often near the limit for a saved call. */
#define COLLECT_STEP_BYTES (8U << 10)
#define COLLECT_OFTEN_BYTES (384U << 10)
#define COLLECT_APART_BYTES (64U << 10)
#define SAVED_MAX_BYTES (1U << 20)
/* Between collections, each wait looks for losers among this many timers and row waits. That is more than a
 * wait can watch. */
#define EXAMINED_MAX 128

#define OUTAGE_LEAST_US UINT64_C(30000000) /* the node counts a shorter gap as service time */

/* docs/internals/abi.md describes these flags of mrn_task_wait, and the import. */
enum { WAIT_CLOCK_LOW = 16, WAIT_CLOCK_HIGH = 32, WAIT_TICKS = 64 };
void MRN_NODE_4(mrn_task_deadline)(uint32_t place, uint32_t low_us, uint32_t high_us);

static struct {
    struct waiter *first, **end; /* in the order of their creation */
    uint32_t last_timer_id;
    uint32_t fault_count; /* of waiters with a postponed Failure */
    uint32_t collect_at_bytes;
    uint64_t outages_us, outages_read_us; /* the node's sum of them, and when that was read */
} waits = {.end = &waits.first, .collect_at_bytes = COLLECT_STEP_BYTES};

/* ---- the list ---- */

struct waiter *add_waiter(uint64_t due_us, uint32_t row_bytes) {
    struct waiter *waiter = js_malloc(ctx, sizeof *waiter + row_bytes);
    if (waiter == NULL)
        return NULL;
    *waiter = (struct waiter){
        .target = JS_UNDEFINED, .check = JS_UNDEFINED, .due_us = due_us, .place = MRN_WAIT_OVER};
    *waits.end = waiter;
    waits.end = &waiter->next;
    return waiter;
}

static void remove_waiter(struct waiter **link) {
    struct waiter *waiter = *link;
    *link = waiter->next;
    if (waiter->next == NULL)
        waits.end = link;
    JS_FreeValue(ctx, waiter->target);
    JS_FreeValue(ctx, waiter->check);
    js_free(ctx, waiter);
}

static bool has_fault(const struct waiter *waiter) {
    return waiter->response != NULL && !JS_IsUndefined(waiter->fault);
}

struct waiter **find_waiter(JSValueConst promise) {
    struct waiter **link = &waits.first;
    while (*link != NULL && JS_VALUE_GET_PTR((*link)->target) != JS_VALUE_GET_PTR(promise))
        link = &(*link)->next;
    return link;
}

/* Removes the timers and row waits whose end the program could not notice, such as the losers of races. */
static void drop_losers(uint32_t examined_max) {
    for (struct waiter **link = &waits.first; *link != NULL && examined_max > 0;) {
        const struct waiter *waiter = *link;
        bool stays = waiter->response != NULL || waiter->interval_us > 0;
        if (!stays && !(waiter->timer_id != 0 ? qjs_has_effect : qjs_is_observed)(waiter->target)) {
            remove_waiter(link);
            continue;
        }
        examined_max -= !stays;
        link = &(*link)->next;
    }
}

JSValue promise_for(struct waiter *waiter) {
    if (waiter == NULL)
        return JS_EXCEPTION;
    waiter->target = qjs_new_promise(ctx);
    return JS_DupValue(ctx, waiter->target);
}

/* ---- timers ---- */

bool to_us(JSValueConst value, const char *operation, uint64_t *ret_us) {
    double time_ms = NAN;
    if (JS_IsNumber(value))
        (void)JS_ToFloat64(ctx, &time_ms, value);
    if (isnan(time_ms)) {
        JS_ThrowTypeError(ctx, "%s: expected a number of milliseconds", operation);
        return false;
    }
    double time_us = rint(time_ms * 1000);
    *ret_us = time_us <= 0 ? 0 : time_us < TIME_MAX_US ? (uint64_t)time_us : NEVER;
    return true;
}

uint64_t from_now(uint64_t delay_us) {
    return delay_us == NEVER ? NEVER : mrn_call_time_us() + delay_us;
}

/* `magic`: the time is absolute. */
static JSValue native_sleep(NATIVE_PARAMETERS) {
    const char *name = magic ? "sleepUntil" : "sleep";
    uint64_t time_us;
    if (!call_allows(NEED_DURABLE, name, NULL) || !to_us(argv[0], name, &time_us))
        return JS_EXCEPTION;
    struct waiter *waiter = add_waiter(magic ? time_us : from_now(time_us), 0);
    if (waiter != NULL)
        waiter->is_date = magic;
    return promise_for(waiter);
}

/* `magic`: the timer repeats. */
static JSValue native_set_timer(NATIVE_PARAMETERS) {
    const char *name = magic ? "setInterval" : "setTimeout";
    uint64_t delay_us;
    if (!call_allows(NEED_DURABLE, name, NULL) || !to_us(argv[1], name, &delay_us))
        return JS_EXCEPTION;
    if (magic && delay_us < 1000)
        delay_us = 1000;
    struct waiter *waiter = add_waiter(from_now(delay_us), 0);
    if (waiter == NULL)
        return JS_EXCEPTION;
    waiter->target = JS_DupValue(ctx, argv[0]);
    waiter->interval_us = magic ? delay_us : 0;
    waiter->timer_id = ++waits.last_timer_id;
    return JS_NewUint32(ctx, waiter->timer_id);
}

static JSValue native_clear_timer(NATIVE_PARAMETERS) {
    uint32_t id = 0;
    if (JS_IsNumber(argv[0]))
        (void)JS_ToUint32(ctx, &id, argv[0]);
    for (struct waiter **link = &waits.first; id != 0 && *link != NULL; link = &(*link)->next)
        if ((*link)->timer_id == id) {
            remove_waiter(link);
            break;
        }
    return JS_UNDEFINED;
}

void limit_waiter(struct waiter *waiter, uint64_t deadline_us) {
    if (waiter->response != NULL && (waiter->deadline_us == 0 || deadline_us < waiter->deadline_us))
        waiter->deadline_us = deadline_us;
    if (!has_fault(waiter) && deadline_us < waiter->due_us) {
        waiter->due_us = deadline_us;
        waiter->expires = true;
        waiter->is_date = false;
    }
}

static JSValue native_with_timeout(NATIVE_PARAMETERS) {
    uint64_t timeout_us;
    if (!call_allows(NEED_DURABLE, "withTimeout", NULL) ||
        !to_us(argv[1], "withTimeout", &timeout_us))
        return JS_EXCEPTION;
    bool is_promise = qjs_class_of(argv[0]) == QJS_PROMISE;
    struct waiter *waiter = is_promise ? *find_waiter(argv[0]) : NULL;
    if (waiter == NULL && (!is_promise || JS_PromiseState(ctx, argv[0]) == JS_PROMISE_PENDING))
        return JS_ThrowTypeError(ctx, "withTimeout: expected the promise of a call, a row wait or "
                                      "a sleep; to limit an async function, make it a child call");
    if (waiter != NULL)
        limit_waiter(waiter, from_now(timeout_us));
    return JS_DupValue(ctx, argv[0]);
}

static JSValue native_with_name(NATIVE_PARAMETERS) {
    if (!call_allows(NEED_DURABLE, "withName", NULL))
        return JS_EXCEPTION;
    const struct waiter *call = qjs_class_of(argv[0]) == QJS_PROMISE ? *find_waiter(argv[0]) : NULL;
    if (call == NULL || call->response == NULL || !JS_IsString(argv[1]))
        return JS_ThrowTypeError(ctx,
                                 "withName: expected the promise of an external call that this "
                                 "step has started, and a string");

    size_t name_bytes;
    const char *name = JS_ToCStringLen(ctx, &name_bytes, argv[1]);
    if (name == NULL)
        return JS_EXCEPTION;
    mrn_task_name(call->place, name, (uint32_t)name_bytes);
    JS_FreeCString(ctx, name);
    return JS_DupValue(ctx, argv[0]);
}

/* ---- rows ---- */

static void remember_row(struct waiter *waiter, const char *row) {
    const struct table *table = waiter->table;
    memcpy(waiter->row, row, table->key_bytes);
    memcpy(waiter->row + table->key_bytes, row + table->change_offset, sizeof(uint64_t));
}

static JSValue table_changed(NATIVE_PARAMETERS) {
    const struct table *table = &layout.tables[magic];
    char *row = memset(STACK_STRUCT(table->row), 0, table->row->bytes);
    uint64_t timeout_us = NEVER;
    if (!call_allows(NEED_DURABLE, table->name, "changed") || !rows_identify(table, argv[0], row) ||
        (!JS_IsUndefined(argv[1]) && !to_us(argv[1], "changed", &timeout_us)))
        return JS_EXCEPTION;
    struct waiter *waiter = add_waiter(from_now(timeout_us), table->key_bytes + sizeof(uint64_t));
    if (waiter == NULL)
        return JS_EXCEPTION;
    waiter->table = table;
    remember_row(waiter, row);
    if (argc > 2 && JS_IsFunction(ctx, argv[2]))
        waiter->check = JS_DupValue(ctx, argv[2]);
    return promise_for(waiter);
}

static JSValue native_add_changed(NATIVE_PARAMETERS) {
    engine_define(argv[0], "changed", table_changed, 2, JS_VALUE_GET_INT(argv[1]));
    return JS_UNDEFINED;
}

/* Waiters for the same copy of a row share a watch, from `first` on. */
__attribute__((noinline)) static uint32_t watch_row(const struct waiter *waiter,
                                                    const struct waiter *first) {
    const struct table *table = waiter->table;
    for (const struct waiter *other = first; other != waiter; other = other->next)
        if (other->table == table &&
            memcmp(other->row, waiter->row, table->key_bytes + sizeof(uint64_t)) == 0)
            return other->place;
    char *row = memcpy(STACK_STRUCT(table->row), waiter->row, table->key_bytes);
    memcpy(row + table->change_offset, waiter->row + table->key_bytes, sizeof(uint64_t));
    return mrn_task_watch((uint32_t)(table - layout.tables), row);
}

/* A watch lasts for one wait. Returns whether anything other than a timer can end the wait. */
static bool watch_rows(void) {
    bool any = false;
    for (struct waiter *waiter = waits.first; waiter != NULL; waiter = waiter->next) {
        if (waiter->table != NULL)
            waiter->place = watch_row(waiter, waits.first);
        any |= waiter->place != MRN_WAIT_OVER;
    }
    return any;
}

/* ---- calls ---- */

enum action { ACTION_CALL, ACTION_BEGIN, ACTION_COMPENSATE, ACTION_CLEAN_UP, ACTION_CONTINUE };

static const struct method *method_of(int magic) {
    return magic & EXTERNAL ? &layout.externals[magic & ~EXTERNAL] : &layout.methods[magic];
}

static JSValue new_failure(uint32_t code, JSValue message);
static JSValue error_message(void);

static JSValue begin(uint32_t position, const char *request, uint64_t delay_us) {
    uint64_t id = mrn_task_begin(position, request, delay_us);
    if (id != 0)
        return JS_NewBigUint64(ctx, id);
    JSValue failure =
        new_failure(MRN_CODE_RESOURCE_EXHAUSTED, error_message()); /* its queue is full */
    if (JS_IsException(failure))
        return failure;
    JS_DeleteProperty(ctx, failure, engine.from_call, 0); /* no promise will deliver it later */
    return JS_Throw(ctx, failure);
}

static JSValue submit(int magic, enum action action, const char *request, uint64_t delay_us) {
    uint32_t position = (uint32_t)(magic & ~EXTERNAL);
    uint32_t method = magic & EXTERNAL ? MRN_OUTSIDE + position : position;
    engine.write_count += action == ACTION_BEGIN || action == ACTION_CALL;
    if (action == ACTION_CONTINUE)
        mrn_task_continue(position, request);
    if (action == ACTION_BEGIN)
        return begin(position, request, delay_us);
    if (action == ACTION_COMPENSATE) {
        mrn_task_on_failure(method, request);
        return JS_UNDEFINED;
    }
    if (action == ACTION_CLEAN_UP) {
        mrn_task_on_end(method, request);
        return JS_UNDEFINED;
    }
    struct waiter *waiter = add_waiter(NEVER, 0);
    if (waiter == NULL)
        return JS_EXCEPTION;
    waiter->response = method_of(magic)->response;
    waiter->place =
        magic & EXTERNAL ? mrn_task_ask(position, request) : mrn_task_call(position, request);
    return promise_for(waiter);
}

static JSValue send(int magic, enum action action, JSValueConst value, uint64_t delay_us) {
    const struct message *message = method_of(magic)->request;
    char *request = memset(STACK_STRUCT(message), 0, message->bytes);
    void *mark = scratch_begin(message);
    JSValue result = encode_message(message, value, request)
                         ? submit(magic, action, request, delay_us)
                         : JS_EXCEPTION;
    scratch_end(mark);
    return result;
}

static JSValue client_call(NATIVE_PARAMETERS) {
    if (!call_allows(NEED_DURABLE, method_of(magic)->name, NULL))
        return JS_EXCEPTION;
    return send(magic, ACTION_CALL, argv[0], 0);
}

static JSValue client_begin(NATIVE_PARAMETERS) {
    if (!call_allows(NEED_WRITES, method_of(magic)->name, "begin"))
        return JS_EXCEPTION;
    return send(magic, ACTION_BEGIN, argv[0], 0);
}

static JSValue client_later(NATIVE_PARAMETERS) {
    uint64_t delay_us;
    if (!call_allows(NEED_WRITES, method_of(magic)->name, "later") ||
        !to_us(argv[0], "later", &delay_us))
        return JS_EXCEPTION;
    return send(magic, ACTION_BEGIN, argv[1], delay_us);
}

static JSValue client_on_failure(NATIVE_PARAMETERS) {
    if (!call_allows(NEED_DURABLE, method_of(magic)->name, "onFailure"))
        return JS_EXCEPTION;
    return send(magic, ACTION_COMPENSATE, argv[0], 0);
}

static JSValue client_on_failure_of(NATIVE_PARAMETERS) {
    const struct method *method = method_of(magic);
    if (!call_allows(NEED_DURABLE, method->name, "onFailureOf"))
        return JS_EXCEPTION;
    const struct waiter *call = qjs_class_of(argv[0]) == QJS_PROMISE ? *find_waiter(argv[0]) : NULL;
    if (call == NULL || call->response == NULL)
        return JS_ThrowTypeError(ctx, "onFailureOf: expected the promise of a call that this step "
                                      "has started, not that of an async function or of `then`");

    struct attached_fields fields;
    if (!attach_describe(method->request, call->response, argv[2], &fields) ||
        JS_IsException(send(magic, ACTION_COMPENSATE, argv[1], 0)))
        return JS_EXCEPTION;
    mrn_task_attach(call->place, fields.text, fields.length_bytes);
    return JS_UNDEFINED;
}

static JSValue client_on_end(NATIVE_PARAMETERS) {
    if (!call_allows(NEED_DURABLE, method_of(magic)->name, "onEnd"))
        return JS_EXCEPTION;
    return send(magic, ACTION_CLEAN_UP, argv[0], 0);
}

static JSValue native_cancel(NATIVE_PARAMETERS) {
    int64_t id;
    if (!call_allows(NEED_WRITES, "cancel", NULL))
        return JS_EXCEPTION;
    if (!JS_IsBigInt(ctx, argv[0]) || JS_ToBigInt64(ctx, &id, argv[0]) < 0)
        return JS_ThrowTypeError(ctx, "cancel: expected a call's id, which is a bigint");
    bool canceled = mrn_task_cancel((uint64_t)id) != 0;
    engine.write_count += canceled;
    return JS_NewBool(ctx, canceled);
}

/* As at the end of a method, an error that nobody has handled is thrown, or logged if it is a call's. */
static JSValue client_continue_with(NATIVE_PARAMETERS) {
    if (!call_allows(NEED_DURABLE, method_of(magic)->name, "continueWith") ||
        !call_check_rejections(true))
        return JS_EXCEPTION;
    for (const struct waiter *w = waits.first; w != NULL; w = w->next)
        if (w->response != NULL && w->due_us != NEVER)
            mrn_task_deadline(w->place, (uint32_t)w->due_us, (uint32_t)(w->due_us >> 32));
    return send(magic, ACTION_CONTINUE, argv[0], 0);
}

static JSValue client_inherited(NATIVE_PARAMETERS) {
    const uint32_t method = (uint32_t)(magic & ~EXTERNAL) + (magic & EXTERNAL ? MRN_OUTSIDE : 0);
    if (!call_allows(NEED_DURABLE, method_of(magic)->name, "inherited"))
        return JS_EXCEPTION;
    JSValue promises = JS_NewArray(ctx);
    uint32_t count = 0, found;
    for (uint32_t place = 0; (found = mrn_task_inherited(method, place)) != MRN_WAIT_OVER;
         place++) {
        if (!found)
            continue;
        struct waiter *waiter = add_waiter(NEVER, 0);
        if (waiter == NULL)
            return JS_EXCEPTION;
        waiter->response = method_of(magic)->response;
        waiter->place = place;
        waiter->is_inherited = true;
        JS_SetPropertyUint32(ctx, promises, count++, promise_for(waiter));
    }
    return promises;
}

/* `magic`: EXTERNAL or 0. */
static JSValue native_client(NATIVE_PARAMETERS) {
    int target = magic | JS_VALUE_GET_INT(argv[0]);
    const struct method *method = method_of(target);
    JSValue client =
        JS_NewCFunctionMagic(ctx, client_call, method->name, 1, JS_CFUNC_generic_magic, target);
    if (magic != EXTERNAL && !method->read_only) {
        engine_define(client, "begin", client_begin, 1, target);
        engine_define(client, "later", client_later, 2, target);
    }
    if (magic == EXTERNAL || (!method->read_only && !method->durable)) {
        engine_define(client, "onFailure", client_on_failure, 1, target);
        engine_define(client, "onEnd", client_on_end, 1, target);
        engine_define(client, "onFailureOf", client_on_failure_of, 3, target);
    }
    engine_define(client, "inherited", client_inherited, 0, target);
    if (magic != EXTERNAL && method->durable)
        engine_define(client, "continueWith", client_continue_with, 1, target);
    return client;
}

/* ---- delivering events ---- */

/* Takes `message`. */
static JSValue new_failure(uint32_t code, JSValue message) {
    JSValue arguments[] = {JS_NewUint32(ctx, code), message};
    if (JS_IsException(arguments[1]))
        return JS_EXCEPTION;
    JSValue failure = JS_Call(ctx, engine.new_failure, JS_UNDEFINED, COUNT(arguments), arguments);
    JS_FreeValue(ctx, arguments[1]);
    if (!JS_IsException(failure))
        JS_DefinePropertyValue(ctx, failure, engine.from_call, JS_TRUE, JS_PROP_CONFIGURABLE);
    return failure;
}

static JSValue error_message(void) {
    char text[ERROR_MAX_BYTES];
    bool valid;
    const uint32_t length_bytes = mrn_call_error(text, MRN_WITH_MARK);
    if (memmem(text, length_bytes, "\0" MRN_MARK_LONG, sizeof MRN_MARK_LONG) == NULL)
        return text_decode_lossy((const uint8_t *)text, length_bytes, &valid);

    char *whole = mrn_call_alloc(MRN_FAILURE_MAX_BYTES);
    const uint32_t whole_bytes = mrn_call_error(whole, MRN_WITH_BODY);
    JSValue message = whole_bytes > length_bytes
                          ? text_decode_lossy((const uint8_t *)whole, whole_bytes, &valid)
                          : text_decode_lossy((const uint8_t *)text, length_bytes, &valid);
    mrn_call_release(whole);
    return message;
}

__attribute__((noinline)) static bool is_fault(void) {
    char text[ERROR_MAX_BYTES];
    const uint32_t length_bytes = mrn_call_error(text, MRN_WITH_MARK);
    return memmem(text, length_bytes, "\0" MRN_MARK_FAULT_START, sizeof MRN_MARK_FAULT_START) !=
           NULL;
}

/* Whether code gets the outcome in this step, be it a response or an error. */
static bool is_awaited(JSValueConst promise) {
    return qjs_fate_of(promise, false, engine.result, 1) == QJS_RECEIVED &&
           qjs_fate_of(promise, true, engine.result, 1) == QJS_RECEIVED;
}

/* Settles the promise of a call that has finished, or postpones its fault. A postponed one is read again,
 * because a retry may have replaced it. */
__attribute__((noinline)) static bool deliver_response(struct waiter *waiter) {
    if (waiter->deadline_us != 0)
        (void)mrn_task_wait(waiter->deadline_us, MRN_WAIT_DEADLINE | MRN_WAIT_FOR(waiter->place));

    const bool was_postponed = has_fault(waiter);
    const bool peeks = was_postponed || !is_awaited(waiter->target);
    char *response = memset(STACK_STRUCT(waiter->response), 0, waiter->response->bytes);
    void *mark = scratch_begin(waiter->response);
    uint32_t code =
        peeks ? mrn_task_peek(waiter->place, response) : mrn_task_answer(waiter->place, response);
    JSValue outcome = code == MRN_CODE_OK     ? decode_message(waiter->response, response)
                      : code == MRN_WAIT_OVER ? JS_DupValue(ctx, waiter->fault) /* it made room */
                                              : new_failure(code, error_message());
    scratch_end(mark);
    if (JS_IsException(outcome))
        return false;

    if (was_postponed) {
        JS_FreeValue(ctx, waiter->fault);
        waiter->fault = JS_UNDEFINED;
        waits.fault_count--;
    } else if (peeks && code != MRN_CODE_OK && is_fault()) {
        waiter->fault = outcome;
        waiter->due_us = NEVER;
        waits.fault_count++;
        return true;
    }

    if (peeks)
        outcomes_add(waiter->place, waiter->target, outcome);
    qjs_settle(ctx, waiter->target, outcome, code != MRN_CODE_OK);
    JS_FreeValue(ctx, outcome);
    return true;
}

/* NOLINTBEGIN(clang-analyzer-core.NullDereference): each link leads to a waiter */

void end_wait(struct waiter **link, JSValue value, bool reject) {
    reject |= JS_IsException(value);
    value = JS_IsException(value) ? JS_GetException(ctx) : value;
    qjs_settle(ctx, (*link)->target, value, reject);
    JS_FreeValue(ctx, value);
    remove_waiter(link);
}

static JSValue new_timeout(void) {
    return new_failure(MRN_CODE_DEADLINE_EXCEEDED,
                       JS_NewString(ctx, "the wait has exceeded its timeout"));
}

/* A job, with the promise of `until` and whether its timeout has passed. The check returns the row for which to
 * wait next, or else an array with the result. */
static JSValue run_check(JSContext *context, int argc, JSValueConst *argv) {
    (void)context, (void)argc;
    struct waiter *waiter = *find_waiter(argv[0]);
    char *row = memset(STACK_STRUCT(waiter->table->row), 0, waiter->table->row->bytes);
    JSValue next = JS_Call(ctx, waiter->check, JS_UNDEFINED, 1, &argv[1]);
    if (qjs_class_of(next) == QJS_ARRAY)
        end_wait(find_waiter(argv[0]), JS_GetPropertyUint32(ctx, next, 0), false);
    else if (JS_IsException(next) || !rows_identify(waiter->table, next, row))
        end_wait(find_waiter(argv[0]), JS_EXCEPTION, true);
    else if (waiter->expires && waiter->due_us <= mrn_call_time_us())
        end_wait(find_waiter(argv[0]), new_timeout(), true);
    else
        remember_row(waiter, row);
    JS_FreeValue(ctx, next);
    return JS_UNDEFINED;
}

static bool deliver_row(struct waiter **link, bool changed) {
    const bool is_over = !changed || (!(*link)->expires && (*link)->due_us <= mrn_call_time_us());
    JSValueConst arguments[] = {(*link)->target, JS_NewBool(ctx, is_over)};
    if (!JS_IsUndefined((*link)->check)) {
        (*link)->place = MRN_WAIT_OVER;
        return JS_EnqueueJob(ctx, run_check, COUNT(arguments), arguments) == 0;
    }
    end_wait(link, JS_NewBool(ctx, changed), false);
    return true;
}

/* The error of a crashed read is postponed while that makes no difference to the program. If it goes uncaught,
 * the node rolls back one step and retries the read, so the promise must still be pending before that step. */
static bool is_due_fault(const struct waiter *waiter, uint32_t fault_count) {
    return has_fault(waiter) &&
           qjs_fate_of(waiter->target, true, engine.result, fault_count) != QJS_KEPT;
}

static bool deliver_faults(bool all) {
    const uint32_t fault_count = waits.fault_count;
    for (struct waiter **link = &waits.first; *link != NULL;) {
        if (!all && !is_due_fault(*link, fault_count))
            link = &(*link)->next;
        else if (deliver_response(*link))
            remove_waiter(link);
        else
            return false;
    }
    return true;
}

/* Sets *ret_all if none is due, but nothing else could wake the call. */
static bool has_due_faults(bool *ret_all) {
    uint32_t waiter_count = 0;
    *ret_all = false;
    for (const struct waiter *w = waits.first; w != NULL; w = w->next, waiter_count++)
        if (is_due_fault(w, waits.fault_count))
            return true;
    *ret_all = waiter_count == waits.fault_count;
    return *ret_all;
}

static bool deliver_place(uint32_t place) {
    const uint32_t faults_before = waits.fault_count;
    for (struct waiter **link = &waits.first; *link != NULL;) {
        const struct waiter *waiter = *link;
        if (waiter->place != place) {
            link = &(*link)->next;
            continue;
        }
        if (waiter->may_be_unknown && !takeover_deliver(*link))
            return true;
        bool is_call = waiter->table == NULL;
        if (!(is_call ? deliver_response(*link) : deliver_row(link, true)))
            return false;
        if (is_call && has_fault(waiter))
            link = &(*link)->next;
        else if (is_call)
            remove_waiter(link);
    }
    return waits.fault_count <= faults_before || deliver_faults(false);
}

/* The callback may clear timers, so the list is updated first. */
static bool deliver_timer(struct waiter **link) {
    struct waiter *waiter = *link;
    if (waiter->table != NULL)
        return deliver_row(link, false);
    if (waiter->timer_id == 0) {
        end_wait(link, JS_UNDEFINED, false);
        return true;
    }
    JSValue callback = JS_DupValue(ctx, waiter->target);
    if (waiter->interval_us > 0)
        waiter->due_us = from_now(waiter->interval_us);
    else
        remove_waiter(link);
    JSValue result = JS_Call(ctx, callback, JS_UNDEFINED, 0, NULL);
    JS_FreeValue(ctx, result);
    JS_FreeValue(ctx, callback);
    return !JS_IsException(result);
}

/* ---- waiting ---- */

/* The timeout of a row wait or a call does not count outages, unlike a sleep. */
static bool has_timeout(const struct waiter *waiter) {
    return waiter->response != NULL ? waiter->deadline_us != 0
                                    : waiter->table != NULL && waiter->due_us != NEVER;
}

/* Returns NEVER if the node has no such time. */
static uint64_t read_clock(uint32_t place) {
    const uint32_t low_us = mrn_task_wait(0, WAIT_CLOCK_LOW | MRN_WAIT_FOR(place));
    if (low_us == MRN_WAIT_OVER)
        return NEVER;
    return (uint64_t)mrn_task_wait(0, WAIT_CLOCK_HIGH | MRN_WAIT_FOR(place)) << 32 | low_us;
}

/* Returns the length of the outages since the previous call, if there are timeouts. */
static uint64_t read_outages(void) {
    const struct waiter *waiter = waits.first;
    const uint64_t now_us = mrn_call_time_us(), before_us = waits.outages_us;
    if (now_us - waits.outages_read_us <= OUTAGE_LEAST_US)
        return 0;
    while (waiter != NULL && !has_timeout(waiter))
        waiter = waiter->next;
    if (waiter == NULL)
        return 0;

    waits.outages_read_us = now_us;
    waits.outages_us = read_clock(MRN_WAIT_OVER);
    const uint64_t length_us = waits.outages_us - before_us; /* a rewind wraps around */
    return before_us != NEVER && length_us <= INT64_MAX ? length_us : 0;
}

/* Follows every wait that may have ended a step. */
static void skip_outages(void) {
    const uint64_t length_us = read_outages();
    for (struct waiter *w = waits.first; length_us > 0 && w != NULL; w = w->next) {
        if (has_timeout(w) && w->due_us != NEVER)
            w->due_us += length_us;
        if (has_timeout(w) && w->response != NULL && w->deadline_us != NEVER)
            w->deadline_us += length_us;
    }
}

static void inherit_deadlines(void) {
    for (struct waiter *w = waits.first; w != NULL; w = w->next) {
        const uint64_t deadline_us = w->is_inherited ? read_clock(w->place) : NEVER;
        if (deadline_us != NEVER)
            limit_waiter(w, deadline_us);
        w->is_inherited = false;
    }
}

/* Returns the link to the timer that is due first, or NULL. */
static struct waiter **first_timer(uint32_t *ret_flags) {
    struct waiter **first = NULL;
    *ret_flags = 0;
    for (struct waiter **link = &waits.first; *link != NULL; link = &(*link)->next) {
        if ((*link)->due_us == NEVER)
            continue;
        if (first == NULL || (*link)->due_us < (*first)->due_us)
            first = link;
        *ret_flags |= has_timeout(*link) ? WAIT_TICKS : MRN_WAIT_SLEEP;
    }
    return first;
}

static void end_step(void) {
    (void)mrn_task_wait(0, MRN_WAIT_SLEEP | MRN_WAIT_FOR(MRN_WAIT_OVER));
    skip_outages();
}

/* The timeout of withTimeout has passed. Timers run before an epoch's transactions, so this yields first: a
 * result that arrives with the deadline wins. The node decides the outcome of a call. */
static bool expire(struct waiter **link) {
    struct waiter *waiter = *link;
    end_step();
    if (waiter->response != NULL) {
        waiter->due_us = NEVER;
        mrn_task_expire(waiter->place);
        return true;
    }
    if (waiter->table != NULL &&
        mrn_task_wait(0, MRN_WAIT_FOR(watch_row(waiter, waiter))) != MRN_WAIT_OVER)
        return deliver_row(link, true);
    end_wait(link, new_timeout(), true);
    return true;
}

/* Collecting small objects costs about 7 units of fuel per byte. Below level 9 that counts toward the work
 * limit, so many of them get a step of their own. That step may have to be saved with its garbage. Objects
 * shrink when they are saved, and text grows. */
static bool collects_apart(uint32_t used_bytes) {
    if (used_bytes < COLLECT_APART_BYTES)
        return false;
    uint32_t large_bytes = heap_large_bytes(), small_bytes = used_bytes - large_bytes;
    return small_bytes >= COLLECT_APART_BYTES &&
           small_bytes / 3 * 2 + large_bytes / 7 * 8 < SAVED_MAX_BYTES;
}

static void shrink_heap(void) {
    const bool counts =
        mrn_task_wait(0, MRN_WAIT_COLLECT | MRN_WAIT_FOR(MRN_WAIT_OVER)) == MRN_WAIT_OVER;
    outcomes_sweep();
    decode_forget_shapes();
    uint32_t used_bytes = heap_scrub();
    if (used_bytes < waits.collect_at_bytes)
        return;
    if (counts && collects_apart(used_bytes))
        end_step();
    qjs_drop_lost_reactions(engine.runtime);
    JS_RunGC(engine.runtime);
    drop_losers(UINT32_MAX);
    outcomes_sweep();
    used_bytes = heap_scrub();
    waits.collect_at_bytes =
        used_bytes +
        (used_bytes < COLLECT_OFTEN_BYTES ? used_bytes + COLLECT_STEP_BYTES : used_bytes / 32);
}

bool waits_pending(void) {
    return waits.first != NULL;
}

/* If an operator has moved the time back, the timers move with it, except for dates. */
static void follow_rewind(uint64_t expected_us) {
    uint64_t now_us = mrn_call_time_us();
    for (struct waiter *w = waits.first; now_us < expected_us && w != NULL; w = w->next)
        if (w->due_us != NEVER && !w->is_date)
            w->due_us -= w->due_us < expected_us - now_us ? w->due_us : expected_us - now_us;
}

bool waits_next(void) {
    uint32_t flags;
    drop_losers(EXAMINED_MAX);
    inherit_deadlines();
    (void)read_outages(); /* they precede this step's new timeouts */
    shrink_heap();
    if (!waits_pending())
        return true;
    bool all;
    if (waits.fault_count > 0 && has_due_faults(&all)) {
        end_step();
        return deliver_faults(all);
    }
    struct waiter **timer = first_timer(&flags);
    uint64_t now_us = mrn_call_time_us(), due_us = timer != NULL ? (*timer)->due_us : NEVER;
    /* A wait that is over before it starts would not commit, so look first. */
    uint32_t place = watch_rows() ? mrn_task_wait(0, 0) : MRN_WAIT_OVER;
    if (place != MRN_WAIT_OVER || due_us <= now_us) {
        end_step();
    } else {
        (void)watch_rows();
        place = mrn_task_wait(due_us == NEVER ? NEVER : due_us - now_us, flags);
    }
    follow_rewind(place == MRN_WAIT_OVER && timer != NULL && due_us > now_us ? due_us : now_us);
    skip_outages();
    if (place != MRN_WAIT_OVER)
        return deliver_place(place);
    if (timer != NULL && (*timer)->due_us > mrn_call_time_us())
        return true; /* a rewind has woken a date early, or an outage a timeout */
    return timer == NULL || ((*timer)->expires ? expire(timer) : deliver_timer(timer));
}

/* NOLINTEND(clang-analyzer-core.NullDereference) */

void waits_define(JSValueConst native) {
    engine_define(native, "sleep", native_sleep, 1, false);
    engine_define(native, "sleepUntil", native_sleep, 1, true);
    engine_define(native, "setTimeout", native_set_timer, 2, false);
    engine_define(native, "setInterval", native_set_timer, 2, true);
    engine_define(native, "clearTimer", native_clear_timer, 1, 0);
    engine_define(native, "withTimeout", native_with_timeout, 2, 0);
    engine_define(native, "withName", native_with_name, 2, 0);
    takeover_define(native);
    engine_define(native, "cancel", native_cancel, 1, 0);
    engine_define(native, "addChanged", native_add_changed, 2, 0);
    engine_define(native, "ownMethod", native_client, 1, 0);
    engine_define(native, "externalMethod", native_client, 1, EXTERNAL);
}
