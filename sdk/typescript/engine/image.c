/* The exports that builder/image.mjs calls to turn a bundle into an image. Nodes never call them.
 *
 * One instance compiles the bundle to bytecode, and a fresh one runs it, so that the image holds none of
 * the parser's garbage. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine.h"
#include "heap.h"

#define BUNDLE_NAME "bundle" /* in stack traces of the top level */

/* The bytes are an error message if `failed` is set. */
static struct outcome {
    uint32_t failed;
    const void *bytes;
    size_t length_bytes;
} outcome;

/* Sorted by line and column. All count from 0. */
struct mapping {
    int32_t line, column, file, source_line, source_column;
};

static struct {
    const struct mapping *mappings;
    uint32_t count;
    JSAtom *files;
} source_map;

static const struct outcome *report_exception(void) {
    JSValue error = JS_GetException(ctx);
    JSValue stack = JS_IsObject(error) ? JS_GetPropertyStr(ctx, error, "stack") : JS_UNDEFINED;
    const char *text = JS_ToCString(ctx, error);
    const char *frames = JS_IsString(stack) ? JS_ToCString(ctx, stack) : "";
    char *joined;
    int length = asprintf(&joined, "%s\n%s", text != NULL ? text : "an unprintable value",
                          frames != NULL ? frames : "");
    if (length < 0)
        abort();
    outcome = (struct outcome){true, joined, (size_t)length};
    return &outcome;
}

/* Takes the last mapping of the line that starts at or before the position, or else the line's first. */
static bool map_position(struct qjs_position *position) {
    const struct mapping *mappings = source_map.mappings;
    uint32_t low = 0, high = source_map.count;
    while (low < high) {
        const struct mapping *middle = &mappings[(low + high) / 2];
        if (middle->line < position->line ||
            (middle->line == position->line && middle->column <= position->column))
            low = (uint32_t)(middle - mappings) + 1;
        else
            high = (uint32_t)(middle - mappings);
    }
    if (low > 0 && mappings[low - 1].line == position->line)
        low--;
    if (low == source_map.count || mappings[low].line != position->line)
        return false;
    *position = (struct qjs_position){source_map.files[mappings[low].file],
                                      mappings[low].source_line, mappings[low].source_column};
    return true;
}

void *EXPORT(image_allocate)(uint32_t length_bytes) {
    return calloc(length_bytes + 1, 1);
}

/* `file_names` has one string after the other, each with its zero. Returns the bytecode. */
const struct outcome *EXPORT(image_compile)(const char *source, const struct mapping *mappings,
                                            uint32_t mapping_count, const char *file_names,
                                            uint32_t file_count) {
    engine_open();
    JS_AddIntrinsicEval(ctx);
    source_map.mappings = mappings;
    source_map.count = mapping_count;
    source_map.files = image_allocate(file_count * sizeof(JSAtom));
    for (uint32_t i = 0; i < file_count; i++, file_names += strlen(file_names) + 1)
        source_map.files[i] = JS_NewAtom(ctx, file_names);
    JSValue script = JS_Eval(ctx, source, strlen(source), BUNDLE_NAME,
                             JS_EVAL_TYPE_GLOBAL | JS_EVAL_FLAG_STRICT | JS_EVAL_FLAG_COMPILE_ONLY);
    if (JS_IsException(script) ||
        qjs_apply_source_map(ctx, script, map_position, JS_NewAtom(ctx, SDK_NAME)) < 0)
        return report_exception();
    outcome.bytes = JS_WriteObject(ctx, &outcome.length_bytes, script, JS_WRITE_OBJ_BYTECODE);
    return outcome.bytes != NULL ? &outcome : report_exception();
}

/* Runs the top level, and frees the bytecode. Returns the arena as far as the image uses it. */
const struct outcome *EXPORT(image_load)(uint8_t *bytecode, uint32_t length_bytes) {
    engine_open();
    JSValue script = JS_ReadObject(ctx, bytecode, length_bytes, JS_READ_OBJ_BYTECODE);
    free(bytecode);
    JSValue result = JS_IsException(script) ? script : JS_EvalFunction(ctx, script);
    if (JS_IsException(result) || !call_run_jobs() || !call_check_rejections(true) ||
        qjs_freeze(ctx) < 0)
        return report_exception();
    url_trim_image();
    outcome = (struct outcome){false, heap_arena, (size_t)((char *)heap_freeze() - heap_arena)};
    return &outcome;
}

/* Returns the stack of the running top level, as that of an exception. The builder calls it from an
 * import, and then discards the instance. */
const struct outcome *EXPORT(image_trace)(void) {
    JS_ThrowTypeError(ctx, "trace");
    return report_exception();
}

/* The builder checks that no other data lies above the arena. */
void *EXPORT(image_arena_end)(void) {
    return heap_arena + HEAP_ARENA_BYTES;
}
