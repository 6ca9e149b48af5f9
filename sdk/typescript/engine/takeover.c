/* The native functions behind takeOver. */
#include <string.h>

#include <maroon/code.h>

#include "waiters.h"

/* Sets *ret_call to NULL if the promise has settled. */
static bool find_external(JSValueConst promise, const char *operation, struct waiter **ret_call) {
    if (!call_allows(NEED_DURABLE, operation, NULL))
        return false;
    const bool is_promise = qjs_class_of(promise) == QJS_PROMISE;
    *ret_call = is_promise ? *find_waiter(promise) : NULL;
    const bool is_valid = *ret_call != NULL
                              ? (*ret_call)->response != NULL
                              : is_promise && JS_PromiseState(ctx, promise) != JS_PROMISE_PENDING;
    if (!is_valid)
        JS_ThrowTypeError(ctx,
                          "%s: expected the promise of an external call, not that of an async "
                          "function or of `then`",
                          operation);
    return is_valid;
}

/* Returns whether the outcome is unknown, or a promise of that. */
static JSValue native_take_over(NATIVE_PARAMETERS) {
    struct waiter *call;
    uint32_t attempts;
    uint64_t timeout_us;
    if (!find_external(argv[0], "takeOver", &call) || JS_ToUint32(ctx, &attempts, argv[1]) < 0 ||
        !to_us(argv[2], "takeOver", &timeout_us))
        return JS_EXCEPTION;
    const uint32_t state =
        call != NULL ? mrn_task_take_over(call->place, attempts) : MRN_OUTCOME_KNOWN;
    if (state != MRN_OUTCOME_PENDING)
        return JS_NewBool(ctx, state == MRN_OUTCOME_UNKNOWN);

    struct waiter *waiter = add_waiter(NEVER, 0);
    if (waiter != NULL)
        waiter->place = call->place;
    call->may_be_unknown = true;
    limit_waiter(call, from_now(timeout_us));
    return promise_for(waiter);
}

/* `magic`: the write is done. */
static JSValue native_settle(NATIVE_PARAMETERS) {
    struct waiter *call;
    if (!find_external(argv[0], "takeOver", &call))
        return JS_EXCEPTION;
    if (call == NULL)
        return JS_UNDEFINED;

    char *response = memset(STACK_STRUCT(call->response), 0, call->response->bytes);
    void *mark = scratch_begin(call->response);
    const bool is_valid = !magic || encode_message(call->response, argv[1], response);
    if (is_valid)
        mrn_task_settle(call->place, (uint32_t)magic, response);
    scratch_end(mark);
    engine.write_count += is_valid;
    return is_valid ? JS_UNDEFINED : JS_EXCEPTION;
}

/* Stops the call as a bug, which no `catch` can take for a refusal. */
static JSValue native_stop(NATIVE_PARAMETERS) {
    JS_Throw(ctx, JS_DupValue(ctx, argv[0]));
    call_stop(MRN_CODE_INTERNAL);
}

bool takeover_deliver(struct waiter *call) {
    const uint32_t state = mrn_task_take_over(call->place, 0);
    if (state == MRN_OUTCOME_PENDING)
        return false;
    for (struct waiter **link = &call->next; *link != NULL;)
        if ((*link)->place == call->place && (*link)->response == NULL)
            end_wait(link, JS_NewBool(ctx, state == MRN_OUTCOME_UNKNOWN), false);
        else
            link = &(*link)->next;
    return state == MRN_OUTCOME_KNOWN;
}

void takeover_define(JSValueConst native) {
    engine_define(native, "takeOverWrite", native_take_over, 3, 0);
    engine_define(native, "settleDone", native_settle, 2, true);
    engine_define(native, "settleNotDone", native_settle, 1, false);
    engine_define(native, "stop", native_stop, 1, 0);
}
