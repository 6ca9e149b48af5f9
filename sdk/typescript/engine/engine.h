/* engine: what the parts of the TypeScript engine share (../README.md).
 *
 * Threads: one.
 * Ownership: as in quickjs.h: JSValueConst is borrowed, and a JSValue result belongs to the caller.
 * Errors: JS_EXCEPTION or false, with a pending exception. The node's functions may also end the call
 * without returning. */
#ifndef MAROON_TYPESCRIPT_ENGINE_H
#define MAROON_TYPESCRIPT_ENGINE_H

#include <maroon/module.h>

#include "layout.h"

/* Raise it, here and in runtime/native.ts, when the engine and the SDK of the last release no longer fit. */
#define ENGINE_VERSION 7

#define SDK_NAME "maroon-sdk" /* the file of generated code, which errors leave out */

#define EXPORT(name) __attribute__((export_name(#name))) name
#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

/* The parameters of a function that JavaScript calls. `argv` has at least the declared length. */
#define NATIVE_PARAMETERS                                                                  \
    JSContext *context __attribute__((unused)), JSValueConst self __attribute__((unused)), \
        int argc __attribute__((unused)), JSValueConst *argv __attribute__((unused)),      \
        int magic __attribute__((unused))

extern JSContext *ctx;
extern struct engine {
    JSRuntime *runtime;
    const struct method *method; /* NULL while the image is built */
    /* Symbols: a row's change number; a Date's time when it was read, and the nanoseconds beyond that. */
    JSAtom change, read_ms, extra_ns;
    JSAtom type;      /* on a decoded object that omits fields: its position in layout.messages */
    JSAtom code;      /* a symbol: the result code of an error that is not `internal` */
    JSAtom from_call; /* a symbol: marks the Failure of an external call or a child call */
    JSAtom writes_before; /* a symbol: `write_count` when a Failure was created */
    uint32_t write_count;
    JSValue new_failure, describe; /* see runtime/native.ts */
    bool has_waited;
    bool has_logged_stale_row; /* in this step, which bounds the cost of a batch */
    uint32_t unreceived_count; /* see outcomes.c */
    JSValueConst result;       /* the promise of the method */
    uint64_t latest_change;    /* of the row that this step read or wrote last */
} engine;

/* ---- native.c ---- */

/* Creates the runtime, and the global object `__maroon` that runtime/native.ts describes. */
void engine_open(void);
/* Adds a function to an object. */
void engine_define(JSValueConst object, const char *name, JSCFunctionMagic *function, int length,
                   int magic);

/* ---- call.c ---- */

enum need { NEED_CALL, NEED_WRITES, NEED_DURABLE };
/* Throws the error for call_allows. The operation is "OWNER.NAME", or only the owner if `name` is NULL. */
void call_refuse(enum need need, const char *owner, const char *name);

static inline bool call_allows(enum need need, const char *owner, const char *name) {
    const struct method *method = engine.method;
    if (method != NULL && (need == NEED_CALL || (need == NEED_WRITES && !method->read_only) ||
                           (need == NEED_DURABLE && method->durable)))
        return true;
    call_refuse(need, owner, name);
    return false;
}

/* Reports the pending exception as the method's error, and returns its code. A bug stops the call. */
uint32_t call_fail(void);
/* Ends the call with the text and the stack of the pending exception. JavaScript cannot catch that. */
_Noreturn void call_stop(uint32_t code);
/* Takes the pending exception, and logs its text and stack as a warning. */
void call_warn(void);

/* Marks a new Failure, so that writes between now and its throw can be reported. */
void call_note_failure(JSValueConst failure);

void call_track_rejection(JSContext *context, JSValueConst promise, JSValueConst reason,
                          JS_BOOL handled, void *user);
/* Runs promise jobs until there are none. */
bool call_run_jobs(void);
/* Throws the reason of a rejected promise that has no handler. The failure of an external call or a
 * child call is only logged, once no code can await it any more or `at_end`. */
bool call_check_rejections(bool at_end);

/* ---- outcomes.c: outcomes that were peeked at ---- */

/* Notes the response or Failure with which the promise of the call at `place` is about to settle. */
void outcomes_add(uint32_t place, JSValueConst promise, JSValueConst value);
bool outcomes_has(JSValueConst value);
/* Collects the outcomes in a value that the author's code gets. */
void outcomes_receive(JSValueConst value);
/* Frees the values that no code can reach. The node keeps their outcomes. */
void outcomes_sweep(void);

/* ---- attach.c ---- */

struct attached_fields {
    uint32_t length_bytes;
    char text[1024];
};
/* `fields` maps fields of the request to paths in the response, or is undefined. */
bool attach_describe(const struct message *request, const struct message *response,
                     JSValueConst fields, struct attached_fields *ret_fields);

/* ---- the node's heap, which holds the spans of a message for the duration of one import ---- */

static inline void *scratch_begin(const struct message *message) {
    return message->spans ? mrn_call_alloc(0) : NULL;
}

static inline void scratch_end(const void *mark) {
    if (mark != NULL)
        mrn_call_release(mark);
}

/* A struct on the stack, which is not saved with a waiting call. */
#define STACK_STRUCT(message) __builtin_alloca_with_align((message)->bytes, 64)

/* ---- decode.c: structs to JavaScript values ---- */

JSValue decode_message(const struct message *message, const char *from);
JSValue decode_row(const struct table *table, const char *from);
/* Whether the object was decoded from a message that has a field of this name, and omits unset fields. */
bool decode_declares(JSValueConst object, JSAtom name);
/* Frees the cached shapes of such objects, so that a waiting call does not save them. */
void decode_forget_shapes(void);
JSValue decode_change(const struct table *table, const char *row);
JSValue decode_bytes(const uint8_t *bytes, uint32_t length_bytes);

/* ---- encode.c: JavaScript values to zeroed structs, with spans in the node's heap ---- */

bool encode_message(const struct message *message, JSValueConst value, char *to);
/* Leaves out the change number. Sets *ret_complete if the value has every field that is not optional. */
bool encode_row(const struct table *table, JSValueConst value, char *to, bool *ret_complete);
/* One field of a key or an index. Only an optional field may be undefined. */
bool encode_field(const struct message *message, const struct field *field, JSValueConst value,
                  char *to);

/* ---- each of these files adds its functions to the object `native` ---- */

void binary_define(JSValueConst native);
void collate_define(JSValueConst native);

void url_define(JSValueConst native);
/* After the top level: erases the parser's tables, unless the bundle has asked for it. */
void url_trim_image(void);

void rows_define(JSValueConst native);
/* Copies the key and the change number of an object that was read from the table into a zeroed row. */
bool rows_identify(const struct table *table, JSValueConst object, char *ret_row);

void scans_define(JSValueConst native);

void waits_define(JSValueConst native);
bool waits_pending(void);
/* Commits the step, waits for one event and delivers it. Returns at once if only the losers of races are
 * pending, and drops them. The call is suspended in here, so JavaScript must not be running. */
bool waits_next(void);

#endif
