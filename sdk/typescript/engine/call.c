/* One call of a method, from the request to the response or the error. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <maroon/code.h>
#include <maroon/log.h>

#include "engine.h"
#include "heap.h"
#include "text.h"

void call_refuse(enum need need, const char *owner, const char *name) {
    const char *dot = name != NULL ? "." : "";
    name = name != NULL ? name : "";
    if (engine.method == NULL)
        JS_ThrowTypeError(ctx,
                          "%s%s%s cannot be used at the top level, which runs during the build; "
                          "use it inside a method",
                          owner, dot, name);
    else if (need == NEED_WRITES)
        JS_ThrowTypeError(ctx,
                          "%s%s%s cannot be used in %s, which is read-only; remove its option "
                          "NO_SIDE_EFFECTS",
                          owner, dot, name, engine.method->name);
    else
        JS_ThrowTypeError(ctx,
                          "%s%s%s needs a durable method; add option (maroon.durable) = true to %s",
                          owner, dot, name, engine.method->name);
}

/* ---- limits ---- */

#define FILE_MAX_BYTES 80 /* the node keeps 95 bytes of a location */

static char location[FILE_MAX_BYTES + sizeof ":2147483647"];

static bool note_own_line(const char *file, int line) {
    size_t length = strlen(file);
    if (strcmp(file, SDK_NAME) == 0 || strstr(file, "node_modules/") == file)
        return false;
    snprintf(location, sizeof location, "%s:%d",
             length > FILE_MAX_BYTES ? file + length - FILE_MAX_BYTES : file, line);
    return true;
}

/* Returns the innermost running line of the author's code, or else the method's first line, or NULL. */
__attribute__((noinline)) const char *EXPORT(mrn_locate)(void) {
    return engine.method != NULL && qjs_visit_lines(ctx, engine.method->function, note_own_line)
               ? location
               : NULL;
}

/* QuickJS could not even create an exception, if small objects have filled the heap. */
void heap_on_full(void) {
    char text[300];
    if (engine.method == NULL)
        return;
    const char *line = mrn_locate();
    snprintf(
        text, sizeof text,
        "out of memory: the JavaScript heap is limited to %u MiB, and frees cycles only when a "
        "call waits; allocate less, or split the work (stopped in %s)",
        HEAP_ARENA_BYTES >> 20, line != NULL ? line : engine.method->name);
    mrn_call_stop(MRN_CODE_INTERNAL, text);
}

/* ---- promises ---- */

/* The promises that had no handler when they were rejected, the newest first. */
static struct rejection {
    struct rejection *next;
    JSValue promise;
    bool from_call;
    bool is_failure; /* so a later step may still handle it */
} *rejections;

/* Whether `test` holds for the error, or for all that a Promise.any has gathered in it. */
static bool all_errors(JSValueConst reason, bool (*test)(JSValueConst error)) {
    uint32_t count;
    if (!JS_IsError(ctx, reason))
        return false;
    const JSValue *array = qjs_parts_of(reason, &count);
    if (array == NULL)
        return test(reason);

    const JSValue *errors = qjs_parts_of(*array, &count);
    for (uint32_t i = 0; i < count; i++)
        if (!JS_IsError(ctx, errors[i]) || !test(errors[i]))
            return false;
    return count > 0;
}

static bool is_from_call(JSValueConst error) {
    return JS_GetOwnProperty(ctx, NULL, error, engine.from_call) > 0;
}

/* Only in durable methods: see call_note_failure. */
static bool is_failure(JSValueConst error) {
    return is_from_call(error) || JS_GetOwnProperty(ctx, NULL, error, engine.writes_before) > 0;
}

void call_track_rejection(JSContext *context, JSValueConst promise, JSValueConst reason,
                          JS_BOOL handled, void *user) {
    (void)user;
    if (handled || all_errors(reason, outcomes_has)) /* the node logs what is never collected */
        return;
    struct rejection *rejection = malloc(sizeof *rejection);
    if (rejection == NULL)
        abort();
    *rejection =
        (struct rejection){rejections, JS_DupValue(context, promise),
                           all_errors(reason, is_from_call), all_errors(reason, is_failure)};
    rejections = rejection;
}

bool call_run_jobs(void) {
    JSContext *context;
    int status;
    do {
        if (engine.unreceived_count > 0)
            outcomes_receive(qjs_next_received(engine.runtime));
    } while ((status = JS_ExecutePendingJob(engine.runtime, &context)) > 0);
    return status == 0;
}

/* One error can reject several promises. Its `from_call` becomes false once it has been reported. */
static bool mark_reported(JSValueConst error) {
    if (is_from_call(error))
        JS_DefinePropertyValue(ctx, error, engine.from_call, JS_FALSE, JS_PROP_CONFIGURABLE);
    return true;
}

static bool log_once(JSValueConst error) {
    char line[MRN_LOG_MAX_BYTES + 2];
    if (outcomes_has(error) || !JS_ToBool(ctx, JS_GetProperty(ctx, error, engine.from_call)))
        return true;

    const char *text = JS_ToCString(ctx, error);
    snprintf(line, sizeof line, "an error was never received: %s", text != NULL ? text : "");
    JS_FreeCString(ctx, text);
    mrn_call_log(MRN_LOG_WARNING, line, strlen(line));
    return mark_reported(error);
}

bool call_check_rejections(bool at_end) {
    for (struct rejection **link = &rejections; *link != NULL;) {
        struct rejection *rejection = *link;
        if (!qjs_is_handled(rejection->promise)) {
            if (rejection->is_failure && !at_end && qjs_is_shared(rejection->promise)) {
                link = &rejection->next;
                continue;
            }
            JSValue reason = JS_PromiseResult(ctx, rejection->promise);
            if (!rejection->from_call) {
                JS_Throw(ctx, reason);
                return false;
            }
            (void)all_errors(reason, log_once);
            JS_FreeValue(ctx, reason);
        }

        *link = rejection->next;
        JS_FreeValue(ctx, rejection->promise);
        free(rejection);
    }
    return true;
}

/* The method fails with `error`, so no code will await the other rejected promises. */
static void log_other_errors(JSValueConst error) {
    (void)all_errors(error, mark_reported);
    for (const struct rejection *other = rejections; other != NULL; other = other->next)
        if (other->from_call && !qjs_is_handled(other->promise))
            (void)all_errors(JS_PromiseResult(ctx, other->promise), log_once);
}

/* ---- lost cleanup ---- */

static uint32_t committed_writes;

void call_note_failure(JSValueConst failure) {
    if (engine.method != NULL && engine.method->durable)
        JS_DefinePropertyValue(ctx, failure, engine.writes_before,
                               JS_NewUint32(ctx, engine.write_count), 0);
}

/* Before the first wait, the rollback also covers whatever the writes were meant to clean up.
 * runtime/testing.ts looks for the start of the text. */
static void warn_of_lost_writes(JSValueConst error) {
    static const char TEXT[] =
        "a throw rolled back writes that followed its Failure, as in `finally` or `catch`; clean "
        "up with onEnd or onFailure, or commit first with `await sleep(0)`";
    if (!engine.has_waited || engine.write_count == committed_writes || !JS_IsError(ctx, error))
        return;
    JSValue before = JS_GetProperty(ctx, error, engine.writes_before);
    if (JS_VALUE_GET_TAG(before) == JS_TAG_INT &&
        (uint32_t)JS_VALUE_GET_INT(before) != engine.write_count)
        mrn_call_log(MRN_LOG_WARNING, TEXT, sizeof TEXT - 1);
}

/* ---- the call ---- */

/* Takes the pending exception, and returns its code. */
static uint32_t describe(bool unhandled, const char **ret_text, bool *ret_is_bug) {
    JSValue arguments[] = {JS_GetException(ctx), engine.method->function,
                           JS_NewBool(ctx, unhandled)};
    JSValue outcome = JS_Call(ctx, engine.describe, JS_UNDEFINED, COUNT(arguments), arguments);
    uint32_t code = MRN_CODE_INTERNAL;
    char *text = NULL;
    *ret_is_bug = true;
    if (!JS_IsException(outcome)) {
        struct qjs_string string;
        qjs_string_of(JS_ToString(ctx, JS_GetPropertyUint32(ctx, outcome, 1)), &string);
        code = (uint32_t)JS_VALUE_GET_INT(JS_GetPropertyUint32(ctx, outcome, 0));
        *ret_is_bug = JS_ToBool(ctx, JS_GetPropertyUint32(ctx, outcome, 2));
        uint32_t max_bytes = text_max_bytes(&string);
        text = mrn_call_alloc(max_bytes + 1);
        (void)text_encode(&string, max_bytes, (uint8_t *)text);
    }
    *ret_text = text != NULL ? text : "the method threw a value that cannot be described";
    return code;
}

/* Reports the pending exception, and returns its code. The node takes a stop for a bug. */
__attribute__((noinline)) static uint32_t fail(bool unhandled) {
    const char *text;
    bool is_bug;
    uint32_t code = describe(unhandled, &text, &is_bug);
    if (is_bug)
        mrn_call_stop(code, text);
    mrn_call_fail(code, text);
    return code & ~MRN_MARKED;
}

uint32_t call_fail(void) {
    return fail(false);
}

void call_stop(uint32_t code) {
    const char *text;
    bool is_bug;
    (void)describe(false, &text, &is_bug);
    mrn_call_stop(code, text);
}

void call_warn(void) {
    JSValue arguments[] = {JS_GetException(ctx), engine.method->function};
    JSValue outcome = JS_Call(ctx, engine.describe, JS_UNDEFINED, COUNT(arguments), arguments);
    JSValue message = JS_IsException(outcome) ? outcome : JS_GetPropertyUint32(ctx, outcome, 1);
    const char *text = JS_ToCString(ctx, message);
    if (text != NULL)
        mrn_call_log(MRN_LOG_WARNING, text, strlen(text));
    else
        JS_FreeValue(ctx, JS_GetException(ctx));

    JS_FreeCString(ctx, text);
    JS_FreeValue(ctx, message);
    JS_FreeValue(ctx, outcome);
    JS_FreeValue(ctx, arguments[0]);
}

/* Runs the event loop until the method's promise settles. Returns the code of a failure, or 0. */
static uint32_t settle(JSValue *result) {
    bool is_promise = qjs_class_of(*result) == QJS_PROMISE;
    engine.result = *result;
    for (;;) {
        if (!call_run_jobs())
            return fail(false);
        JSPromiseStateEnum state =
            is_promise ? JS_PromiseState(ctx, *result) : JS_PROMISE_FULFILLED;
        if (state == JS_PROMISE_REJECTED) {
            JSValue error = JS_PromiseResult(ctx, *result);
            outcomes_receive(error);
            log_other_errors(error);
            warn_of_lost_writes(error);
            JS_Throw(ctx, error);
            return fail(false);
        }
        if (!call_check_rejections(state == JS_PROMISE_FULFILLED))
            return fail(true);
        if (state == JS_PROMISE_FULFILLED)
            break;
        if (!waits_pending()) {
            JS_ThrowTypeError(ctx,
                              "%s awaits a promise that can never settle: no timer, call or row "
                              "change is pending",
                              engine.method->name);
            return fail(false);
        }
        engine.has_waited = true;
        engine.has_logged_stale_row = false;
        committed_writes = engine.write_count;
        engine.latest_change = UINT64_MAX;
        if (!waits_next())
            return fail(false);
    }
    if (is_promise)
        *result = JS_PromiseResult(ctx, *result);
    return MRN_CODE_OK;
}

/* As in C and Rust, the name asks for the rules of level 10. */
uint64_t EXPORT(rules_10)(void) {
    return mrn_abi();
}

/* Nothing is freed at the end, because the node resets the memory. */
uint32_t EXPORT(call_v2)(uint32_t position, char *request, char *response) {
    if (position == MRN_METHOD_LOCATE)
        return (uintptr_t)mrn_locate();
    const struct method *method = engine.method = &layout.methods[position];
    JSValue argument = decode_message(method->request, request);
    if (JS_IsException(argument))
        return fail(false);
    if (method->request->spans)
        mrn_call_release(NULL);
    if (method->durable) /* it would be saved with every wait */
        memset(request, 0, method->request->bytes);
    JSValue result = JS_Call(ctx, method->function, JS_UNDEFINED, 1, &argument);
    if (JS_IsException(result))
        return fail(false);
    if (method->durable)
        JS_FreeValue(ctx, argument);
    if (qjs_class_of(result) == QJS_PROMISE || JS_IsJobPending(engine.runtime) ||
        rejections != NULL) {
        uint32_t code = settle(&result);
        if (code != MRN_CODE_OK)
            return code;
    }
    return encode_message(method->response, result, response) ? MRN_CODE_OK : fail(false);
}
