/* The outcomes of calls that have settled their promises, but that no code has received yet.
 *
 * The node keeps such an outcome, passes it on at a checkpoint, and logs it if it is an error that is never
 * collected. An outcome can travel through any number of promises and combinators, so it is recognized by the
 * identity of its value when a job passes that to the author's code. */
#include <stdlib.h>

#include "engine.h"

#define BUCKET_COUNT 31
#define NESTING_MAX 6 /* of the results of combinators */

/* Collects the outcome without decoding it again, unless it has made room (docs/internals/abi.md). */
void MRN_NODE_4(mrn_task_collect)(uint32_t place);

static struct outcome {
    struct outcome *next;
    uint32_t place;
    JSValue value;
    JSValue promise; /* only for a primitive value, which has no identity */
} *buckets[BUCKET_COUNT];

static struct outcome **find(JSValueConst value) {
    struct outcome **link = &buckets[(uintptr_t)JS_VALUE_GET_PTR(value) % BUCKET_COUNT];
    while (*link != NULL &&
           ((*link)->value != value || !(JS_IsObject(value) || qjs_is_handled((*link)->promise))))
        link = &(*link)->next;
    return link;
}

static void forget(struct outcome **link) {
    struct outcome *outcome = *link;
    *link = outcome->next;
    JS_FreeValue(ctx, outcome->value);
    JS_FreeValue(ctx, outcome->promise);
    free(outcome);
    engine.unreceived_count--;
}

void outcomes_add(uint32_t place, JSValueConst promise, JSValueConst value) {
    if (!JS_IsObject(value) && qjs_fate_of(promise, false, engine.result, 1) == QJS_LOST)
        return;
    struct outcome **link = find(value), *outcome = malloc(sizeof *outcome);
    if (outcome == NULL)
        abort();
    *outcome = (struct outcome){*link, place, JS_DupValue(ctx, value),
                                JS_IsObject(value) ? JS_UNDEFINED : JS_DupValue(ctx, promise)};
    *link = outcome;
    engine.unreceived_count++;
}

bool outcomes_has(JSValueConst value) {
    return *find(value) != NULL;
}

/* NOLINTNEXTLINE(misc-no-recursion): NESTING_MAX */
static void receive(JSValueConst value, uint32_t depth) {
    struct outcome **link = find(value);
    if (*link != NULL) {
        mrn_task_collect((*link)->place);
        forget(link);
        return;
    }

    uint32_t count;
    const JSValue *parts = qjs_parts_of(value, &count);
    for (uint32_t i = 0; i < count && depth < NESTING_MAX && engine.unreceived_count > 0; i++)
        receive(parts[i], depth + 1);
}

void outcomes_receive(JSValueConst value) {
    if (engine.unreceived_count > 0)
        receive(value, 0);
}

void outcomes_sweep(void) {
    for (uint32_t i = 0; i < BUCKET_COUNT && engine.unreceived_count > 0; i++)
        for (struct outcome **link = &buckets[i]; *link != NULL;) {
            const struct outcome *outcome = *link;
            const bool is_primitive = !JS_IsObject(outcome->value);
            if (qjs_is_shared(is_primitive ? outcome->promise : outcome->value)) {
                link = &(*link)->next;
                continue;
            }

            /* A handler may have copied the value to a place where it cannot be followed. */
            if (is_primitive && qjs_is_handled(outcome->promise))
                mrn_task_collect(outcome->place);
            forget(link);
        }
}
