/* The runtime, and the functions for the SDK that belong to neither tables nor waits. */
#include <stdlib.h>

#include <maroon/caller.h>
#include <maroon/log.h>

#include "engine.h"
#include "heap.h"
#include "text.h"

JSContext *ctx;
struct engine engine;

void engine_define(JSValueConst object, const char *name, JSCFunctionMagic *function, int length,
                   int magic) {
    JSValue value =
        JS_NewCFunctionMagic(ctx, function, name, length, JS_CFUNC_generic_magic, magic);
    JS_DefinePropertyValueStr(ctx, object, name, value, JS_PROP_C_W_E);
}

/* ---- setting up ---- */

static JSValue native_define(NATIVE_PARAMETERS) {
    layout_read(argv[0]);
    return JS_UNDEFINED;
}

static JSValue native_serve(NATIVE_PARAMETERS) {
    for (uint32_t i = 0; i < layout.method_count; i++)
        layout.methods[i].function = JS_GetPropertyUint32(ctx, argv[0], i);
    engine.new_failure = JS_DupValue(ctx, argv[1]);
    engine.describe = JS_DupValue(ctx, argv[2]);
    return JS_UNDEFINED;
}

/* ---- the call ---- */

static JSValue native_id(NATIVE_PARAMETERS) {
    return call_allows(NEED_CALL, "id", NULL) ? JS_NewBigUint64(ctx, mrn_call_id()) : JS_EXCEPTION;
}

static JSValue native_caller(NATIVE_PARAMETERS) {
    char bytes[MRN_CALLER_MAX_BYTES];
    if (!call_allows(NEED_CALL, "caller", NULL))
        return JS_EXCEPTION;
    return text_decode((const uint8_t *)bytes, mrn_call_caller(bytes, sizeof bytes));
}

static JSValue native_note_failure(NATIVE_PARAMETERS) {
    call_note_failure(argv[0]);
    return JS_UNDEFINED;
}

static JSValue native_random(NATIVE_PARAMETERS) {
    return JS_NewFloat64(ctx, (double)(mrn_call_random() >> 11) * 0x1p-53);
}

static JSValue native_fill_random(NATIVE_PARAMETERS) {
    uint32_t length_bytes;
    if (!call_allows(NEED_WRITES, "crypto", "getRandomValues"))
        return JS_EXCEPTION;
    if (qjs_class_of(argv[0]) != QJS_BYTES)
        return JS_ThrowTypeError(ctx, "expected a Uint8Array");
    uint8_t *bytes = qjs_bytes_of(argv[0], &length_bytes);
    mrn_call_secure_random(bytes, length_bytes);
    return JS_UNDEFINED;
}

/* Version 4 of RFC 9562. */
static JSValue native_random_uuid(NATIVE_PARAMETERS) {
    char text[] = "xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx";
    uint8_t bytes[sizeof text - 1];
    if (!call_allows(NEED_WRITES, "crypto", "randomUUID"))
        return JS_EXCEPTION;
    mrn_call_secure_random(bytes, sizeof bytes);
    for (uint32_t i = 0; i < sizeof bytes; i++)
        if (text[i] == 'x' || text[i] == 'y')
            text[i] = "0123456789abcdef"[text[i] == 'x' ? bytes[i] % 16 : 8 + bytes[i] % 4];
    return JS_NewStringLen(ctx, text, sizeof bytes);
}

/* ---- text ---- */

/* One unit too many tells the node that the line was longer. */
static JSValue native_log(NATIVE_PARAMETERS) {
    uint32_t length_bytes;
    uint8_t *bytes = text_to_utf8(argv[1], MRN_LOG_MAX_BYTES + 1, &length_bytes);
    if (bytes == NULL)
        return JS_EXCEPTION;
    mrn_call_log((uint32_t)JS_VALUE_GET_INT(argv[0]), (const char *)bytes, length_bytes);
    js_free(ctx, bytes);
    return JS_UNDEFINED;
}

static JSValue native_encode_text(NATIVE_PARAMETERS) {
    uint32_t length_bytes;
    uint8_t *bytes = text_to_utf8(argv[0], UINT32_MAX, &length_bytes);
    JSValue array = bytes != NULL ? decode_bytes(bytes, length_bytes) : JS_EXCEPTION;
    js_free(ctx, bytes);
    return array;
}

static JSValue native_decode_text(NATIVE_PARAMETERS) {
    uint32_t length_bytes;
    bool valid;
    if (qjs_class_of(argv[0]) != QJS_BYTES)
        return JS_ThrowTypeError(ctx, "expected a Uint8Array");
    const uint8_t *bytes = qjs_bytes_of(argv[0], &length_bytes);
    JSValue string = text_decode_lossy(bytes, length_bytes, &valid);
    if (valid || !JS_ToBool(ctx, argv[1]))
        return string;
    JS_FreeValue(ctx, string);
    return JS_ThrowTypeError(ctx, "the data is not valid UTF-8");
}

/* ---- the runtime ---- */

static JSAtom define_symbol(JSValueConst native, const char *name) {
    JSValue global = JS_GetGlobalObject(ctx), description = JS_NewString(ctx, name);
    JSValue symbol =
        JS_Call(ctx, JS_GetPropertyStr(ctx, global, "Symbol"), JS_UNDEFINED, 1, &description);
    JSAtom atom = JS_ValueToAtom(ctx, symbol);
    JS_SetPropertyStr(ctx, native, name, symbol);
    JS_FreeValue(ctx, description);
    JS_FreeValue(ctx, global);
    return atom;
}

/* Everything but `eval`. Compiling takes much of a step's fuel, and libraries that generate code, such as
 * zod, take their ordinary path when they find that they cannot. */
static void add_standard_library(void) {
    JS_AddIntrinsicBaseObjects(ctx);
    JS_AddIntrinsicDate(ctx);
    JS_AddIntrinsicStringNormalize(ctx);
    JS_AddIntrinsicRegExp(ctx);
    JS_AddIntrinsicJSON(ctx);
    JS_AddIntrinsicProxy(ctx);
    JS_AddIntrinsicMapSet(ctx);
    JS_AddIntrinsicTypedArrays(ctx);
    JS_AddIntrinsicPromise(ctx);
    JS_AddIntrinsicWeakRef(ctx);
    if (qjs_add_fast_promise_all(ctx) < 0)
        abort();
}

void engine_open(void) {
    engine.runtime = JS_NewRuntime2(&HEAP_FUNCTIONS, NULL);
    ctx = engine.runtime != NULL ? JS_NewContextRaw(engine.runtime) : NULL;
    if (ctx == NULL)
        abort();
    add_standard_library();
    JS_SetGCThreshold(engine.runtime, SIZE_MAX); /* waits.c collects */
    JS_SetStripInfo(engine.runtime, JS_STRIP_SOURCE);
    JS_SetHostPromiseRejectionTracker(engine.runtime, call_track_rejection, NULL);

    JSValue native = JS_NewObject(ctx), global = JS_GetGlobalObject(ctx);
    engine.change = define_symbol(native, "change");
    engine.read_ms = define_symbol(native, "readMs");
    engine.extra_ns = define_symbol(native, "extraNs");
    engine.type = define_symbol(native, "type");
    engine.code = define_symbol(native, "code");
    engine.from_call = define_symbol(native, "fromCall");
    engine.writes_before = define_symbol(native, "writesBefore");
    engine_define(native, "noteFailure", native_note_failure, 1, 0);
    engine_define(native, "define", native_define, 1, 0);
    engine_define(native, "serve", native_serve, 3, 0);
    engine_define(native, "id", native_id, 0, 0);
    engine_define(native, "caller", native_caller, 0, 0);
    engine_define(native, "random", native_random, 0, 0);
    engine_define(native, "fillRandom", native_fill_random, 1, 0);
    engine_define(native, "randomUUID", native_random_uuid, 0, 0);
    engine_define(native, "log", native_log, 2, 0);
    engine_define(native, "encodeText", native_encode_text, 1, 0);
    engine_define(native, "decodeText", native_decode_text, 2, 0);
    rows_define(native);
    scans_define(native);
    waits_define(native);
    binary_define(native);
    collate_define(native);
    url_define(native);
    JS_SetPropertyStr(ctx, native, "version", JS_NewInt32(ctx, ENGINE_VERSION));
    JS_DefinePropertyValueStr(ctx, global, "__maroon", native, JS_PROP_CONFIGURABLE);
    JS_FreeValue(ctx, global);
}
