#include "interpreter.h"

/* QuickJS polls for interrupts at each call and branch, and the engine has none. It notes its position only
 * at calls, so a loop without one would have no line when the work limit stops it. These macros turn the
 * polls into such notes. They tell them apart by their argument, and rename the function's definition. */
#define js_poll_interrupts(argument) POLL_##argument)
#define POLL_JSContext unused_poll(JSContext
#define POLL_caller_ctx (sf->cur_pc = NULL, 0
#define POLL_ctx (sf->cur_pc = pc + 1, 0

/* For the polls outside the interpreter's loop, which has variables of these names. */
static struct {
    const uint8_t *cur_pc;
} sf[1];
static const uint8_t pc[1];

static JSValue js_Date_parse(JSContext *ctx, JSValueConst this_value, int argc,
                             JSValueConst *argv) {
    struct qjs_string units;
    const JSValue text = JS_ToString(ctx, argv[0]);
    (void)this_value, (void)argc;
    if (JS_IsException(text))
        return text;
    qjs_string_of(text, &units);
    const double time_ms = dates_parse_ms(&units);
    JS_FreeValue(ctx, text);
    return JS_NewFloat64(ctx, time_ms);
}

/* In the same way, QuickJS's function of that name is renamed, so that its callers get the one above. */
#define js_Date_parse(first, ...) DATE_##first, __VA_ARGS__)
#define DATE_JSContext unused_date_parse(JSContext
#define DATE_ctx js_Date_parse(ctx

/* These three get the fast paths below, which fall back on QuickJS's own functions. */
static JSValue get_property(JSContext *ctx, JSValueConst object, JSAtom name);
#define JS_GetProperty get_property

#define JS_DefinePropertyValue(first, ...) DEFINE_##first, __VA_ARGS__)
#define DEFINE_JSContext define_any_property(JSContext
#define DEFINE_ctx JS_DefinePropertyValue(ctx

static int compare_values(JSContext *ctx, JSValue *sp, int opcode);
#define js_relational_slow(first, ...) COMPARE_##first, __VA_ARGS__)
#define COMPARE_JSContext compare_any_values(JSContext
#define COMPARE_ctx compare_values(ctx

#include <quickjs.c> /* NOLINT(bugprone-suspicious-include): its structures are private */

#undef JS_DefinePropertyValue

/* How many atoms and shapes a call can add before a table of the image has to move. A moved table would
 * become part of every waiting call. */
#define SPARE_ATOMS 2048
#define SPARE_SHAPES 512
#define TOP_LEVEL_DEPTH 2 /* the script, and the function in which esbuild wraps a bundle */

enum qjs_class qjs_class_of(JSValueConst value) {
    if (!JS_IsObject(value))
        return QJS_PRIMITIVE;
    switch (JS_VALUE_GET_OBJ(value)->class_id) {
    case JS_CLASS_OBJECT: return QJS_OBJECT;
    case JS_CLASS_ARRAY: return QJS_ARRAY;
    case JS_CLASS_MAP: return QJS_MAP;
    case JS_CLASS_DATE: return QJS_DATE;
    case JS_CLASS_UINT8_ARRAY: return QJS_BYTES;
    case JS_CLASS_PROMISE: return QJS_PROMISE;
    case JS_CLASS_PROXY: return QJS_PROXY;
    default: return QJS_OTHER;
    }
}

/* ---- fast paths ---- */

/* Exotic objects can have properties that their shape does not list. An array has only its elements. */
static inline bool is_listed_by_shape(const JSObject *object, JSAtom name) {
    return !object->is_exotic ||
           (object->class_id == JS_CLASS_ARRAY && !__JS_AtomIsTaggedInt(name));
}

/* Reads a data property of an object or its prototypes. */
__attribute__((noinline)) static JSValue get_property(JSContext *ctx, JSValueConst object,
                                                      JSAtom name) {
    JSObject *holder = JS_IsObject(object) ? JS_VALUE_GET_OBJ(object) : NULL;
    while (holder != NULL) {
        JSProperty *slot;
        const JSShapeProperty *property = find_own_property(&slot, holder, name);
        if (likely(property != NULL && (property->flags & JS_PROP_TMASK) == JS_PROP_NORMAL))
            return JS_DupValue(ctx, slot->u.value);
        if (property != NULL || !is_listed_by_shape(holder, name))
            break;
        holder = holder->shape->proto;
        if (holder == NULL)
            return JS_UNDEFINED;
    }
    return JS_GetPropertyInternal(ctx, object, name, object, false);
}

/* Adds a new property to an ordinary object, as each field of an object literal does. */
__attribute__((noinline)) int JS_DefinePropertyValue(JSContext *ctx, JSValueConst object,
                                                     JSAtom name, JSValue value, int flags) {
    JSObject *holder = JS_IsObject(object) ? JS_VALUE_GET_OBJ(object) : NULL;
    JSProperty *slot;
    const bool is_addition = holder != NULL && holder->extensible && !holder->is_exotic &&
                             (flags & (JS_PROP_HAS_GET | JS_PROP_HAS_SET)) == 0 &&
                             find_own_property(&slot, holder, name) == NULL;
    if (!is_addition)
        return define_any_property(ctx, object, name, value, flags);

    slot = add_property(ctx, holder, name, flags & JS_PROP_C_W_E);
    if (slot == NULL) {
        JS_FreeValue(ctx, value);
        return -1;
    }
    slot->u.value = value;
    return true;
}

/* Applies <, <=, > or >= to the top of the stack. Bigints, such as amounts, need no conversions. */
__attribute__((noinline)) static int compare_values(JSContext *ctx, JSValue *sp, int opcode) {
    if (!JS_IsBigInt(ctx, sp[-2]) || !JS_IsBigInt(ctx, sp[-1]))
        return compare_any_values(ctx, sp, opcode);
    sp[-2] = JS_NewBool(ctx, js_compare_bigint(ctx, opcode, sp[-2], sp[-1]));
    return 0;
}

/* ---- objects ---- */

struct JSShape *qjs_shape_of(JSValueConst object) {
    return JS_VALUE_GET_OBJ(object)->shape;
}

JSValue qjs_new_object(JSContext *ctx, struct JSShape *shape, JSValue **ret_slots) {
    _Static_assert(sizeof(JSProperty) == sizeof(JSValue), "slots are an array of values");
    JSValue object = JS_NewObjectFromShape(ctx, js_dup_shape(shape), JS_CLASS_OBJECT);
    if (!JS_IsException(object))
        *ret_slots = &JS_VALUE_GET_OBJ(object)->prop->u.value;
    return object;
}

JSValue *qjs_slots(JSValueConst value, const struct JSShape *shape) {
    if (!JS_IsObject(value) || JS_VALUE_GET_OBJ(value)->shape != shape)
        return NULL;
    return &JS_VALUE_GET_OBJ(value)->prop->u.value;
}

/* ---- other values ---- */

void qjs_string_of(JSValueConst string, struct qjs_string *ret_string) {
    JSString *s = JS_VALUE_GET_STRING(string);
    *ret_string = (struct qjs_string){s->u.str8, s->len, s->is_wide_char};
}

JSValue qjs_new_string(JSContext *ctx, uint32_t count, bool wide, void **ret_units) {
    JSString *s = js_alloc_string(ctx, (int)count, wide);
    if (s == NULL)
        return JS_EXCEPTION;
    if (!wide)
        s->u.str8[count] = '\0';
    *ret_units = s->u.str8;
    return JS_MKPTR(JS_TAG_STRING, s);
}

uint32_t qjs_bigint_limbs(JSValueConst bigint, const uint32_t **ret_limbs) {
    const JSBigInt *number = JS_VALUE_GET_PTR(bigint);
    *ret_limbs = number->tab;
    return number->len;
}

double qjs_date_ms(JSValueConst date) {
    JSValueConst time = JS_VALUE_GET_OBJ(date)->u.object_data;
    return JS_VALUE_GET_TAG(time) == JS_TAG_INT ? JS_VALUE_GET_INT(time)
                                                : JS_VALUE_GET_FLOAT64(time);
}

uint8_t *qjs_bytes_of(JSValueConst bytes, uint32_t *ret_length_bytes) {
    const JSObject *object = JS_VALUE_GET_OBJ(bytes);
    *ret_length_bytes = object->u.array.count;
    return object->u.array.u.uint8_ptr;
}

JSValue qjs_new_array(JSContext *ctx, uint32_t count, JSValue **ret_elements) {
    JSValue array = js_allocate_fast_array(ctx, count);
    if (JS_IsException(array))
        return array;
    JSObject *object = JS_VALUE_GET_OBJ(array);
    object->prop[0].u.value = JS_NewUint32(ctx, count); /* length */
    for (uint32_t i = 0; i < count; i++)
        object->u.array.u.values[i] = JS_UNDEFINED;
    *ret_elements = object->u.array.u.values;
    return array;
}

JSValue qjs_new_map(JSContext *ctx) {
    return js_map_constructor(ctx, JS_UNDEFINED, 0, NULL, 0);
}

int qjs_map_set(JSContext *ctx, JSValueConst map, JSValueConst key, JSValueConst value) {
    JSValue result = js_map_set(ctx, map, 2, (JSValueConst[]){key, value}, 0);
    JS_FreeValue(ctx, result);
    return JS_IsException(result) ? -1 : 0;
}

JSValue qjs_map_entries(JSContext *ctx, JSValueConst map, uint32_t *ret_entry_count) {
    JSMapState *state = JS_VALUE_GET_OBJ(map)->u.map_state;
    JSValue *next, array = qjs_new_array(ctx, 2 * state->record_count, &next);
    struct list_head *link;
    if (JS_IsException(array))
        return array;
    *ret_entry_count = state->record_count;
    list_for_each(link, &state->records) {
        const JSMapRecord *record = list_entry(link, JSMapRecord, link);
        if (record->empty)
            continue;
        *next++ = JS_DupValue(ctx, record->key);
        *next++ = JS_DupValue(ctx, record->value);
    }
    return array;
}

/* ---- promises ---- */

static JSPromiseData *promise_data(JSValueConst promise) {
    return JS_GetOpaque(promise, JS_CLASS_PROMISE);
}

JSValue qjs_new_promise(JSContext *ctx) {
    JSPromiseData *data = js_malloc(ctx, sizeof *data);
    JSValue promise = data != NULL ? JS_NewObjectClass(ctx, JS_CLASS_PROMISE) : JS_EXCEPTION;
    if (JS_IsException(promise)) {
        js_free(ctx, data);
        return promise;
    }
    *data = (JSPromiseData){.promise_state = JS_PROMISE_PENDING, .promise_result = JS_UNDEFINED};
    init_list_head(&data->promise_reactions[0]);
    init_list_head(&data->promise_reactions[1]);
    JS_SetOpaque(promise, data);
    return promise;
}

void qjs_settle(JSContext *ctx, JSValueConst promise, JSValueConst value, bool reject) {
    fulfill_or_reject_promise(ctx, promise, value, reject);
}

bool qjs_is_handled(JSValueConst promise) {
    return promise_data(promise)->is_handled;
}

static JSValue outcome_of(JSContext *ctx, const JSPromiseData *data) {
    bool rejected = data->promise_state == JS_PROMISE_REJECTED;
    JSValue outcome = JS_NewObject(ctx);
    if (JS_IsException(outcome) ||
        JS_DefinePropertyValue(ctx, outcome, JS_ATOM_status,
                               JS_NewAtomString(ctx, rejected ? "rejected" : "fulfilled"),
                               JS_PROP_C_W_E) < 0 ||
        JS_DefinePropertyValue(ctx, outcome, rejected ? JS_ATOM_reason : JS_ATOM_value,
                               JS_DupValue(ctx, data->promise_result), JS_PROP_C_W_E) < 0) {
        JS_FreeValue(ctx, outcome);
        return JS_EXCEPTION;
    }
    return outcome;
}

enum { ALL_REMAINING, ALL_ARRAY, ALL_RESOLVE, ALL_DATA_COUNT };

/* The one handler of all promises. Its last call replaces each promise in the array by its result. */
static JSValue count_settled(JSContext *ctx, JSValueConst self, int argc, JSValueConst *argv,
                             int magic, JSValue *data) {
    int remaining = JS_VALUE_GET_INT(data[ALL_REMAINING]) - 1;
    data[ALL_REMAINING] = JS_NewInt32(ctx, remaining);
    if (remaining > 0)
        return JS_UNDEFINED;
    const JSObject *array = JS_VALUE_GET_OBJ(data[ALL_ARRAY]);
    for (uint32_t i = 0; i < array->u.array.count; i++) {
        JSValue *element = &array->u.array.u.values[i];
        const JSPromiseData *promise = promise_data(*element);
        JSValue result = magic == PROMISE_MAGIC_all ? JS_DupValue(ctx, promise->promise_result)
                                                    : outcome_of(ctx, promise);
        if (JS_IsException(result))
            return result;
        set_value(ctx, element, result);
    }
    return JS_Call(ctx, data[ALL_RESOLVE], JS_UNDEFINED, 1, &data[ALL_ARRAY]);
}

static bool are_ordinary_promises(JSContext *ctx, const JSValue *values, uint32_t count) {
    const JSObject *prototype = JS_VALUE_GET_OBJ(ctx->class_proto[JS_CLASS_PROMISE]);
    for (uint32_t i = 0; i < count; i++)
        if (promise_data(values[i]) == NULL || qjs_shape_of(values[i])->proto != prototype ||
            qjs_shape_of(values[i])->prop_count > 0)
            return false;
    return true;
}

static int await_each(JSContext *ctx, const JSValue *promises, uint32_t count, int magic,
                      JSValueConst *resolving) {
    JSValue *copies, array = qjs_new_array(ctx, count, &copies);
    if (JS_IsException(array))
        return -1;
    for (uint32_t i = 0; i < count; i++)
        copies[i] = JS_DupValue(ctx, promises[i]);
    JSValueConst data[ALL_DATA_COUNT] = {JS_NewUint32(ctx, count), array, resolving[0]};
    JSValue counter = JS_NewCFunctionData(ctx, count_settled, 1, magic, ALL_DATA_COUNT, data);
    JSValueConst handlers[] = {counter, magic == PROMISE_MAGIC_all ? resolving[1] : counter};
    JSValueConst no_promise[] = {JS_UNDEFINED, JS_UNDEFINED};
    int status = JS_IsException(counter) ? -1 : 0;
    for (uint32_t i = 0; i < count && status == 0; i++)
        status = perform_promise_then(ctx, promises[i], handlers, no_promise);
    JS_FreeValue(ctx, counter);
    JS_FreeValue(ctx, array);
    return status;
}

static JSValue promise_all(JSContext *ctx, JSValueConst self, int argc, JSValueConst *argv,
                           int magic) {
    JSValue *promises, resolving[2];
    uint32_t count;
    if (!js_same_value(ctx, self, ctx->promise_ctor) ||
        !js_get_fast_array(ctx, argv[0], &promises, &count) || count == 0 ||
        !are_ordinary_promises(ctx, promises, count))
        return js_promise_all(ctx, self, argc, argv, magic);
    JSValue all = JS_NewPromiseCapability(ctx, resolving);
    if (JS_IsException(all))
        return all;
    if (await_each(ctx, promises, count, magic, resolving) < 0)
        set_value(ctx, &all, JS_EXCEPTION);
    JS_FreeValue(ctx, resolving[0]);
    JS_FreeValue(ctx, resolving[1]);
    return all;
}

int qjs_add_fast_promise_all(JSContext *ctx) {
    static const char *const NAMES[] = {[PROMISE_MAGIC_all] = "all",
                                        [PROMISE_MAGIC_allSettled] = "allSettled"};
    for (int magic = 0; magic < countof(NAMES); magic++) {
        JSValue function =
            JS_NewCFunctionMagic(ctx, promise_all, NAMES[magic], 1, JS_CFUNC_generic_magic, magic);
        if (JS_SetPropertyStr(ctx, ctx->promise_ctor, NAMES[magic], function) < 0)
            return -1;
    }
    return 0;
}

/* ---- the losers of races ---- */

#define CHAIN_MAX 8 /* a longer chain of promises counts as observed */

/* Whether the function only returns a literal, as in `() => "timeout"`. */
static bool returns_literal(const JSObject *function) {
    const JSFunctionBytecode *code = function->u.func.function_bytecode;
    for (int at = 0; at < code->byte_code_len;) {
        uint8_t op = code->byte_code_buf[at];
        if (!(op >= OP_push_minus1 && op <= OP_push_const8) && op != OP_push_i32 &&
            op != OP_push_const && op != OP_push_atom_value && op != OP_push_empty_string &&
            op != OP_undefined && op != OP_null && op != OP_push_false && op != OP_push_true &&
            op != OP_object && op != OP_define_field && op != OP_return && op != OP_return_undef)
            return false;
        at += short_opcode_info(op).size;
    }
    return true;
}

static bool is_observed(JSValueConst promise, int known_references, int depth);

/* Whether a call of this resolving function can be noticed. `quiet`: it fulfills the promise, which
 * nothing else could reject. */
/* NOLINTNEXTLINE(misc-no-recursion): CHAIN_MAX */
static bool settles_observed(JSValueConst function, bool quiet, int depth) {
    const JSPromiseFunctionData *data = JS_GetOpaque(function, JS_CLASS_PROMISE_RESOLVE_FUNCTION);
    if (data == NULL)
        data = JS_GetOpaque(function, JS_CLASS_PROMISE_REJECT_FUNCTION);
    if (data == NULL)
        return true;
    return !data->presolved->already_resolved &&
           ((!quiet && !qjs_is_handled(data->promise)) ||
            is_observed(data->promise, data->presolved->ref_count, depth + 1));
}

/* NOLINTNEXTLINE(misc-no-recursion): CHAIN_MAX */
static bool handler_has_effect(JSValueConst handler, int depth) {
    const JSCFunctionDataRecord *element = JS_GetOpaque(handler, JS_CLASS_C_FUNCTION_DATA);
    if (element != NULL && element->func == count_settled)
        return settles_observed(element->data[ALL_RESOLVE], false, depth);
    if (element != NULL && element->func == js_promise_all_resolve_element)
        return settles_observed(element->data[3], false, depth);
    if (JS_VALUE_GET_OBJ(handler)->class_id == JS_CLASS_BYTECODE_FUNCTION)
        return !returns_literal(JS_VALUE_GET_OBJ(handler));
    return settles_observed(handler, false, depth);
}

/* Without a handler, the outcome passes to the promise that `then` returned. */
/* NOLINTNEXTLINE(misc-no-recursion): CHAIN_MAX */
static bool reaction_has_effect(const struct list_head *link, int depth) {
    const JSPromiseReactionData *reaction = list_entry(link, JSPromiseReactionData, link);
    bool handles = !JS_IsUndefined(reaction->handler);
    return (handles && handler_has_effect(reaction->handler, depth)) ||
           (!JS_IsUndefined(reaction->resolving_funcs[0]) &&
            settles_observed(reaction->resolving_funcs[0], handles, depth));
}

/* NOLINTNEXTLINE(misc-no-recursion): CHAIN_MAX */
static bool is_observed(JSValueConst promise, int known_references, int depth) {
    if (depth == CHAIN_MAX || JS_VALUE_GET_OBJ(promise)->header.ref_count > known_references)
        return true;
    struct list_head *link;
    for (int rejects = 0; rejects < 2; rejects++)
        list_for_each(link, &promise_data(promise)->promise_reactions[rejects]) {
            if (reaction_has_effect(link, depth))
                return true;
        }
    return false;
}

bool qjs_is_observed(JSValueConst promise) {
    return is_observed(promise, 1, 0);
}

bool qjs_has_effect(JSValueConst function) {
    return handler_has_effect(function, 0);
}

/* Freeing a reaction can free objects, so that waits until the walk is over. */
void qjs_drop_lost_reactions(JSRuntime *rt) {
    struct list_head lost, *object, *link, *next;
    init_list_head(&lost);
    list_for_each(object, &rt->gc_obj_list) {
        JSGCObjectHeader *header = list_entry(object, JSGCObjectHeader, link);
        JSPromiseData *data = header->gc_obj_type == JS_GC_OBJ_TYPE_JS_OBJECT
                                  ? promise_data(JS_MKPTR(JS_TAG_OBJECT, header))
                                  : NULL;
        for (int rejects = 0; data != NULL && rejects < 2; rejects++)
            list_for_each_safe(link, next, &data->promise_reactions[rejects]) {
                if (reaction_has_effect(link, 0))
                    continue;
                list_del(link);
                list_add_tail(link, &lost);
            }
    }
    list_for_each_safe(link, next, &lost) {
        promise_reaction_data_free(rt, list_entry(link, JSPromiseReactionData, link));
    }
}

/* ---- following an outcome ---- */

#define FOLLOWED_MAX 64 /* promises in one walk; beyond them, an outcome counts as noticed */

struct walk {
    JSValueConst result;
    uint32_t together, followed;
};

/* What an exception would meet in a suspended async function. Each open `try` has an offset on the stack.
 * Without a `catch`, the code there calls the `finally` block, unless that is empty, and throws again. */
static enum qjs_fate fate_in_frame(const JSStackFrame *frame) {
    const JSFunctionBytecode *code = JS_VALUE_GET_OBJ(frame->cur_func)->u.func.function_bytecode;
    enum qjs_fate fate = QJS_LOST;
    for (const JSValue *slot = frame->var_buf + code->var_count; slot < frame->cur_sp; slot++) {
        if (JS_VALUE_GET_TAG(*slot) != JS_TAG_CATCH_OFFSET || JS_VALUE_GET_INT(*slot) == 0)
            continue;
        const uint8_t op = code->byte_code_buf[JS_VALUE_GET_INT(*slot)];
        if (op != OP_gosub && op != OP_throw)
            return QJS_RECEIVED;
        fate = QJS_NOTICED;
    }
    return fate;
}

/* Whether a promise's handler gives its argument to the author's code, rather than passing it on. */
static bool receives(const JSObject *handler) {
    switch (handler->class_id) {
    case JS_CLASS_PROMISE_RESOLVE_FUNCTION:
    case JS_CLASS_PROMISE_REJECT_FUNCTION: return false;
    case JS_CLASS_ASYNC_FUNCTION_REJECT:
        return fate_in_frame(&handler->u.async_function_data->frame) == QJS_RECEIVED;
    case JS_CLASS_C_FUNCTION_DATA: {
        JSCFunctionData *function = handler->u.c_function_data_record->func;
        return function != count_settled && function != js_promise_all_resolve_element &&
               function != js_promise_then_finally_func;
    }
    default: return true;
    }
}

/* NOLINTBEGIN(misc-no-recursion): FOLLOWED_MAX */

static enum qjs_fate fate_in_handler(struct walk *walk, JSValueConst handler);

static enum qjs_fate fate_in_promise(struct walk *walk, JSValueConst promise, bool reject,
                                     int known_references) {
    if (JS_VALUE_GET_PTR(promise) == JS_VALUE_GET_PTR(walk->result))
        return QJS_RECEIVED;
    if (++walk->followed > FOLLOWED_MAX)
        return QJS_NOTICED;

    enum qjs_fate fate = QJS_LOST;
    struct list_head *link, *reactions = promise_data(promise)->promise_reactions;
    list_for_each(link, &reactions[reject]) {
        const JSPromiseReactionData *reaction = list_entry(link, JSPromiseReactionData, link);
        JSValueConst next = JS_IsUndefined(reaction->handler) ? reaction->resolving_funcs[reject]
                                                              : reaction->handler;
        fate = max_int(fate, fate_in_handler(walk, next));
    }
    if (fate != QJS_LOST)
        return fate;

    /* The array of await_each refers to the promise too, but no code can reach it there. */
    list_for_each(link, &reactions[0]) {
        JSValueConst handler = list_entry(link, JSPromiseReactionData, link)->handler;
        const JSCFunctionDataRecord *element = JS_GetOpaque(handler, JS_CLASS_C_FUNCTION_DATA);
        known_references += element != NULL && element->func == count_settled;
    }
    return JS_VALUE_GET_OBJ(promise)->header.ref_count > known_references ? QJS_KEPT : QJS_LOST;
}

/* A combinator keeps the outcome until its last promise settles. */
static enum qjs_fate fate_in_combinator(struct walk *walk, const JSCFunctionDataRecord *element) {
    const bool is_fast = element->func == count_settled;
    JSValueConst remaining = is_fast ? element->data[ALL_REMAINING]
                                     : JS_VALUE_GET_OBJ(element->data[4])->u.array.u.values[0];
    const bool may_end = (uint32_t)JS_VALUE_GET_INT(remaining) <= walk->together;
    return min_int(fate_in_handler(walk, element->data[is_fast ? ALL_RESOLVE : 3]),
                   may_end ? QJS_NOTICED : QJS_KEPT);
}

static enum qjs_fate fate_in_handler(struct walk *walk, JSValueConst handler) {
    if (!JS_IsObject(handler))
        return QJS_LOST;
    const JSObject *object = JS_VALUE_GET_OBJ(handler);
    if (receives(object))
        return QJS_RECEIVED;

    if (object->class_id == JS_CLASS_ASYNC_FUNCTION_REJECT) {
        const JSAsyncFunctionState *function = object->u.async_function_data;
        return max_int(fate_in_frame(&function->frame),
                       fate_in_handler(walk, function->resolving_funcs[1]));
    }
    if (object->class_id == JS_CLASS_C_FUNCTION_DATA) {
        const JSCFunctionDataRecord *record = object->u.c_function_data_record;
        return record->func == js_promise_then_finally_func ? QJS_NOTICED
                                                            : fate_in_combinator(walk, record);
    }

    const JSPromiseFunctionData *data = object->u.promise_function_data;
    if (data->presolved->already_resolved)
        return QJS_LOST;
    return fate_in_promise(walk, data->promise,
                           object->class_id == JS_CLASS_PROMISE_REJECT_FUNCTION,
                           data->presolved->ref_count);
}

/* NOLINTEND(misc-no-recursion) */

enum qjs_fate qjs_fate_of(JSValueConst promise, bool reject, JSValueConst result,
                          uint32_t together) {
    return fate_in_promise(&(struct walk){result, together, 0}, promise, reject, 1);
}

JSValueConst qjs_next_received(JSRuntime *rt) {
    enum { HANDLER = 2, ARGUMENT = 4 };
    if (list_empty(&rt->job_list))
        return JS_UNDEFINED;
    const JSJobEntry *job = list_entry(rt->job_list.next, JSJobEntry, link);
    const bool has_handler =
        job->job_func == promise_reaction_job && JS_IsObject(job->argv[HANDLER]);
    return has_handler && receives(JS_VALUE_GET_OBJ(job->argv[HANDLER])) ? job->argv[ARGUMENT]
                                                                         : JS_UNDEFINED;
}

static const JSValue *own_value(JSObject *object, JSAtom name) {
    JSProperty *slot;
    const JSShapeProperty *property = find_own_property(&slot, object, name);
    return property != NULL && (property->flags & JS_PROP_TMASK) == JS_PROP_NORMAL ? &slot->u.value
                                                                                   : NULL;
}

const JSValue *qjs_parts_of(JSValueConst value, uint32_t *ret_count) {
    *ret_count = 0;
    if (!JS_IsObject(value))
        return NULL;
    JSObject *object = JS_VALUE_GET_OBJ(value);
    if (object->class_id == JS_CLASS_ARRAY && object->fast_array) {
        *ret_count = object->u.array.count;
        return object->u.array.u.values;
    }

    const JSValue *part = NULL;
    if (object->class_id == JS_CLASS_ERROR)
        part = own_value(object, JS_ATOM_errors);
    else if (own_value(object, JS_ATOM_status) != NULL)
        part = own_value(object, JS_ATOM_value) ?: own_value(object, JS_ATOM_reason);
    *ret_count = part != NULL;
    return part;
}

bool qjs_is_shared(JSValueConst value) {
    return JS_VALUE_HAS_REF_COUNT(value) &&
           ((const JSRefCountHeader *)JS_VALUE_GET_PTR(value))->ref_count > 1;
}

/* ---- positions ---- */

/* `next`: the instruction after the current one, or NULL for the start of the function. */
static bool visit_function(JSContext *ctx, JSValueConst function, const uint8_t *next,
                           qjs_line_visitor *visit) {
    char file[256];
    int column;
    if (!JS_IsObject(function) || !js_class_has_bytecode(JS_VALUE_GET_OBJ(function)->class_id))
        return false;
    JSFunctionBytecode *code = JS_VALUE_GET_OBJ(function)->u.func.function_bytecode;
    uint32_t offset = next != NULL ? (uint32_t)(next - code->byte_code_buf) - 1 : UINT32_MAX;
    return code->has_debug && visit(JS_AtomGetStr(ctx, file, sizeof file, code->debug.filename),
                                    find_line_num(ctx, code, offset, &column));
}

bool qjs_visit_lines(JSContext *ctx, JSValueConst last, qjs_line_visitor *visit) {
    for (JSStackFrame *frame = ctx->rt->current_stack_frame; frame != NULL;
         frame = frame->prev_frame)
        if (visit_function(ctx, frame->cur_func, frame->cur_pc, visit))
            return true;
    return visit_function(ctx, last, NULL, visit);
}

/* ---- source maps ---- */

/* Reads a function's line table: its own position, and then one step for each change of position. */
struct line_reader {
    const uint8_t *next, *end;
    struct qjs_position position;
    uint32_t pc;
};

static uint32_t read_unsigned(struct line_reader *reader) {
    uint32_t value;
    reader->next += get_leb128(&value, reader->next, reader->end);
    return value;
}

static int32_t read_signed(struct line_reader *reader) {
    int32_t value;
    reader->next += get_sleb128(&value, reader->next, reader->end);
    return value;
}

static struct line_reader read_lines(const JSFunctionBytecode *function) {
    const uint8_t *table = function->debug.pc2line_buf;
    struct line_reader reader = {.next = table, .end = table + function->debug.pc2line_len};
    reader.position.line = (int32_t)read_unsigned(&reader);
    reader.position.column = (int32_t)read_unsigned(&reader);
    return reader;
}

static bool read_step(struct line_reader *reader) {
    if (reader->next >= reader->end)
        return false;
    uint32_t packed = *reader->next++;
    if (packed == 0) {
        reader->pc += read_unsigned(reader);
        reader->position.line += read_signed(reader);
    } else {
        reader->pc += (packed - PC2LINE_OP_FIRST) / PC2LINE_RANGE;
        reader->position.line +=
            (int32_t)(packed - PC2LINE_OP_FIRST) % PC2LINE_RANGE + PC2LINE_BASE;
    }
    reader->position.column += read_signed(reader);
    return true;
}

static void write_step(DynBuf *table, uint32_t pcs, int32_t lines, int32_t columns) {
    uint32_t packed_lines = (uint32_t)(lines - PC2LINE_BASE);
    if (packed_lines < PC2LINE_RANGE && pcs <= PC2LINE_DIFF_PC_MAX) {
        dbuf_putc(table, (uint8_t)(PC2LINE_OP_FIRST + pcs * PC2LINE_RANGE + packed_lines));
    } else {
        dbuf_putc(table, 0);
        dbuf_put_leb128(table, pcs);
        dbuf_put_sleb128(table, lines);
    }
    dbuf_put_sleb128(table, columns);
}

/* A function belongs to the file of its first position that has a source. */
static bool find_source(const JSFunctionBytecode *function, qjs_source_map *map,
                        struct qjs_position *ret_position) {
    struct line_reader reader = read_lines(function);
    do {
        *ret_position = reader.position;
        if (map(ret_position))
            return true;
    } while (read_step(&reader));
    return false;
}

static int map_function(JSContext *ctx, JSFunctionBytecode *function, qjs_source_map *map,
                        JSAtom unmapped) {
    struct qjs_position last;
    bool has_source = find_source(function, map, &last);
    JS_FreeAtom(ctx, function->debug.filename);
    function->debug.filename = JS_DupAtom(ctx, has_source ? last.file : unmapped);
    if (!has_source)
        return 0;
    DynBuf table;
    js_dbuf_init(ctx, &table);
    dbuf_put_leb128(&table, (uint32_t)last.line);
    dbuf_put_leb128(&table, (uint32_t)last.column);
    uint32_t last_pc = 0;
    for (struct line_reader reader = read_lines(function); read_step(&reader);) {
        struct qjs_position now = reader.position;
        if (!map(&now) || now.file != last.file)
            continue;
        write_step(&table, reader.pc - last_pc, now.line - last.line, now.column - last.column);
        last = now;
        last_pc = reader.pc;
    }
    js_free(ctx, function->debug.pc2line_buf);
    function->debug.pc2line_buf = table.buf;
    function->debug.pc2line_len = (int)table.size;
    return dbuf_error(&table) ? -1 : 0;
}

/* NOLINTNEXTLINE(misc-no-recursion): as deep as the parser went */
static int map_functions(JSContext *ctx, JSValueConst value, uint32_t depth, qjs_source_map *map,
                         JSAtom unmapped) {
    if (JS_VALUE_GET_TAG(value) != JS_TAG_FUNCTION_BYTECODE)
        return 0;
    JSFunctionBytecode *function = JS_VALUE_GET_PTR(value);
    for (int i = 0; i < function->cpool_count; i++)
        if (map_functions(ctx, function->cpool[i], depth + 1, map, unmapped) < 0)
            return -1;
    if (depth < TOP_LEVEL_DEPTH || !function->has_debug || function->debug.pc2line_buf == NULL)
        return 0;
    return map_function(ctx, function, map, unmapped);
}

int qjs_apply_source_map(JSContext *ctx, JSValueConst script, qjs_source_map *map,
                         JSAtom unmapped) {
    return map_functions(ctx, script, 0, map, unmapped);
}

/* ---- freezing ---- */

/* QuickJS creates a built-in function when it is first read. Returns how many this call created. */
static int create_builtins_of(JSContext *ctx, JSObject *object) {
    int created = 0;
    for (int i = 0; i < object->shape->prop_count; i++) {
        JSShapeProperty *property = &get_shape_prop(object->shape)[i];
        if (property->atom == JS_ATOM_NULL ||
            (property->flags & JS_PROP_TMASK) != JS_PROP_AUTOINIT ||
            js_autoinit_get_id(&object->prop[i]) != JS_AUTOINIT_ID_PROP)
            continue;
        if (JS_AutoInitProperty(ctx, object, property->atom, &object->prop[i], property) < 0)
            return -1;
        created++;
    }
    return created;
}

/* New objects join the end of the list, so the walk reaches them too. */
static int create_builtins(JSContext *ctx) {
    struct list_head *link;
    list_for_each(link, &ctx->rt->gc_obj_list) {
        JSGCObjectHeader *header = list_entry(link, JSGCObjectHeader, link);
        if (header->gc_obj_type == JS_GC_OBJ_TYPE_JS_OBJECT &&
            create_builtins_of(ctx, (JSObject *)header) < 0)
            return -1;
    }
    return 0;
}

static int reserve_tables(JSContext *ctx) {
    JSRuntime *rt = ctx->rt;
    JSAtom atoms[SPARE_ATOMS];
    for (uint32_t i = 0; i < SPARE_ATOMS; i++) {
        char name[32];
        snprintf(name, sizeof name, "spare atom %u", i);
        if ((atoms[i] = JS_NewAtom(ctx, name)) == JS_ATOM_NULL)
            return -1;
    }
    for (uint32_t i = SPARE_ATOMS; i-- > 0;)
        JS_FreeAtom(ctx, atoms[i]);
    while (2 * (rt->shape_hash_count + SPARE_SHAPES) > rt->shape_hash_size)
        if (resize_shape_hash(rt, rt->shape_hash_bits + 1) < 0)
            return -1;
    return 0;
}

/* The collector only walks rt->gc_obj_list, and takes references from elsewhere as roots. The extra
 * reference keeps it from adopting a frozen object. A shape gets none, because QuickJS changes a shape
 * in place only while it has one owner; adopting a shape is harmless. */
int qjs_freeze(JSContext *ctx) {
    JSRuntime *rt = ctx->rt;
    struct list_head *link, *next;
    if (create_builtins(ctx) < 0 || reserve_tables(ctx) < 0)
        return -1;
    JS_RunGC(rt);
    list_for_each_safe(link, next, &rt->gc_obj_list) {
        JSGCObjectHeader *header = list_entry(link, JSGCObjectHeader, link);
        header->ref_count += header->gc_obj_type != JS_GC_OBJ_TYPE_SHAPE;
        init_list_head(link);
    }
    init_list_head(&rt->gc_obj_list);
    return 0;
}
