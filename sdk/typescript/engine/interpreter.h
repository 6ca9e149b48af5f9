/* interpreter: QuickJS, and the few operations on its private structures that the engine needs.
 *
 * interpreter.c includes the unmodified quickjs.c, and is the only file that depends on its internals.
 * build.sh caches its object file, so a change here or there costs a minute of compilation.
 *
 * Threads: one.
 * Ownership: as in quickjs.h: arguments are borrowed, and results belong to the caller.
 * Errors: JS_EXCEPTION or -1, with a pending exception. */
#ifndef MAROON_TYPESCRIPT_INTERPRETER_H
#define MAROON_TYPESCRIPT_INTERPRETER_H

#include <stdbool.h>
#include <stdint.h>

#include <quickjs.h>

enum qjs_class {
    QJS_PRIMITIVE,
    QJS_OBJECT, /* an object literal, or an instance of an author's class */
    QJS_ARRAY,
    QJS_MAP,
    QJS_DATE,
    QJS_BYTES, /* Uint8Array */
    QJS_PROMISE,
    QJS_PROXY,
    QJS_OTHER
};
enum qjs_class qjs_class_of(JSValueConst value);

/* ---- objects: a shape is a list of properties, and an object has one slot for each ---- */

struct JSShape;
/* The shape stays valid for as long as the object does. */
struct JSShape *qjs_shape_of(JSValueConst object);
/* The caller must fill every slot before it frees the object or collects garbage. */
JSValue qjs_new_object(JSContext *ctx, struct JSShape *shape, JSValue **ret_slots);
/* NULL if the value is not an ordinary object of this shape. Valid until JavaScript runs. */
JSValue *qjs_slots(JSValueConst value, const struct JSShape *shape);

/* ---- other values ---- */

struct qjs_string {
    void *units; /* Latin-1, or UTF-16 if `wide` */
    uint32_t count;
    bool wide;
};
/* `string` has the tag JS_TAG_STRING. */
void qjs_string_of(JSValueConst string, struct qjs_string *ret_string);
/* The caller fills *ret_units. */
JSValue qjs_new_string(JSContext *ctx, uint32_t count, bool wide, void **ret_units);

/* Returns the number of 32-bit limbs, in two's complement. `bigint` has the tag JS_TAG_BIG_INT. */
uint32_t qjs_bigint_limbs(JSValueConst bigint, const uint32_t **ret_limbs);
double qjs_date_ms(JSValueConst date);
uint8_t *qjs_bytes_of(JSValueConst bytes, uint32_t *ret_length_bytes);

/* The elements start as undefined. */
JSValue qjs_new_array(JSContext *ctx, uint32_t count, JSValue **ret_elements);
JSValue qjs_new_map(JSContext *ctx);
int qjs_map_set(JSContext *ctx, JSValueConst map, JSValueConst key, JSValueConst value);
/* Returns an array of keys and values in turn. */
JSValue qjs_map_entries(JSContext *ctx, JSValueConst map, uint32_t *ret_entry_count);

/* ---- promises, without the function objects that the standard operations create for each one ---- */

JSValue qjs_new_promise(JSContext *ctx);
/* Resolves or rejects a promise from qjs_new_promise. The value must not have a method `then`. */
void qjs_settle(JSContext *ctx, JSValueConst promise, JSValueConst value, bool reject);
bool qjs_is_handled(JSValueConst promise);
/* Gives Promise.all and Promise.allSettled a fast path for an array of ordinary promises. */
int qjs_add_fast_promise_all(JSContext *ctx);

/* Whether the program could notice that this pending promise is fulfilled. It cannot if the caller has the
 * only reference, and all handlers belong to races that are over. */
bool qjs_is_observed(JSValueConst promise);
/* The same for a call of this function, which may be the one that resolves such a promise. */
bool qjs_has_effect(JSValueConst function);
/* Frees such handlers of all promises. Each would keep the result of its race alive. */
void qjs_drop_lost_reactions(JSRuntime *rt);

/* ---- following an outcome through promises, up to the code that receives it ---- */

/* What settling a promise now would do. With several handlers, the highest value counts. */
enum qjs_fate {
    QJS_LOST,    /* nothing, now or later */
    QJS_KEPT,    /* nothing yet, but code can still await the outcome */
    QJS_NOTICED, /* code may run, such as a `finally` block */
    QJS_RECEIVED /* code gets the outcome, or it settles `result` */
};
/* The caller has one reference to the pending promise. `result` is the method's own promise. `together`
 * counts the promises that would settle at once, which can complete a Promise.any or allSettled. */
enum qjs_fate qjs_fate_of(JSValueConst promise, bool reject, JSValueConst result,
                          uint32_t together);

/* Returns the borrowed value that the next job passes to the author's code, or undefined. */
JSValueConst qjs_next_received(JSRuntime *rt);

/* Returns the borrowed values that a combinator may have wrapped in this one: the elements of an array, the
 * content of a result of allSettled, or the array of an AggregateError. Runs no JavaScript. */
const JSValue *qjs_parts_of(JSValueConst value, uint32_t *ret_count);

/* Whether the value has a reference besides the caller's. */
bool qjs_is_shared(JSValueConst value);

/* ---- positions ---- */

/* Returns true to end the walk. Lines count from 1. */
typedef bool qjs_line_visitor(const char *file, int line);
/* Visits the latest call or branch of each running function, innermost first, and then the start of the
 * function `last`. Allocates nothing, so it works wherever QuickJS was stopped. Returns whether the visitor
 * ended the walk. */
bool qjs_visit_lines(JSContext *ctx, JSValueConst last, qjs_line_visitor *visit);

/* ---- building an image ---- */

struct qjs_position {
    JSAtom file;
    int32_t line, column; /* from 0 */
};
/* Replaces a position in the bundle by one in a source file. Returns false if there is none. */
typedef bool qjs_source_map(struct qjs_position *position);
/* Rewrites the debug information of a compiled bundle, so that stack traces name source files. The
 * bundle's top level spans many files and keeps its positions. Functions without a source get the file
 * name `unmapped`. */
int qjs_apply_source_map(JSContext *ctx, JSValueConst script, qjs_source_map *map, JSAtom unmapped);

/* Does the work that QuickJS would otherwise do lazily in every call, and takes all existing objects out
 * of garbage collection. */
int qjs_freeze(JSContext *ctx);

/* In dates.c. Returns the time since 1970, or NaN if the text is not a date. */
double dates_parse_ms(const struct qjs_string *text);

#endif
