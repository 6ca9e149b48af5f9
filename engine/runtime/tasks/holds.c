/* Held external calls, and calls in doubt.
 *
 * A call is held when its work may be done but its method cannot be told the result. It is not sent
 * again until an operator releases it (task retry) or ends it (task resolve). From level 8 on, a held
 * call is a row of Outside that is never due, with its reason in `message` and a row of Delivery.
 * Below level 8 only the message marks it, and gateways keep the hold (proto/tasks.proto). */
#include <string.h>

#include "common/mutant.h"
#include "runtime/exec/module.h"
#include "runtime/tasks/observe.h"
#include "runtime/tasks/queues.h"
#include "runtime/tasks/restored.h"
#include "runtime/tasks/room.h"

#define LOOKED_AT_MAX 2000 /* rows, for one page of Holds */

static struct runtime *runtime_here(void) {
    return module_current->context->runtime;
}

bool tasks_has_hold_message(const struct maroon_outside *ask) {
    return strncmp(ask->message, TASKS_HOLD_PREFIX, strlen(TASKS_HOLD_PREFIX)) == 0;
}

bool tasks_is_held(const struct runtime *runtime, const struct maroon_outside *ask) {
    return tasks_is_legacy(runtime) ? external_is_open(ask) && tasks_has_hold_message(ask)
                                    : external_state_of(ask) == EXTERNAL_HELD;
}

uint64_t tasks_held_count(const struct runtime *runtime) {
    return tasks_is_legacy(runtime) ? tasks_legacy_held_count(runtime) : tasks_head(runtime)->held;
}

/* ---- doubt ---- */

/* The cluster that was dumped may have run on and sent the call, with the same key. */
static bool is_restored(const struct runtime *runtime, const struct maroon_outside *ask) {
    return ask->cluster != tasks_cluster(runtime);
}

/* `taken` counts the current claim, and every earlier one that did not end with OUTCOME_LEFT. */
bool tasks_in_doubt(const struct runtime *runtime, const struct maroon_outside *ask) {
    return (ask->taken > (ask->gateway != 0) && !MUTANT(doubt_forgotten)) ||
           (!tasks_is_legacy(runtime) && is_restored(runtime, ask));
}

void tasks_hold_show(const struct maroon_outside *ask, struct maroon_ask *response) {
    const struct runtime *runtime = runtime_here();
    struct maroon_delivery delivery;
    response->held = tasks_is_held(runtime, ask);
    response->in_doubt = tasks_in_doubt(runtime, ask);
    if (tasks_is_legacy(runtime))
        return;
    (void)maroon_delivery_get(ask->id, &delivery);
    response->level = runtime_level(runtime);
    response->has_queue_key =
        runtime_has(runtime, FEATURE_LINES) && tasks_queue_has_key(runtime, ask->task);
    response->attempts = delivery.attempts;
    response->released = delivery.released != 0;
    response->held_us = delivery.held_us;
    if (response->held)
        response->lease_us = 0;
    if (is_restored(runtime, ask) || (ask->taken > 0 && ask->claimed_us == 0))
        response->first_claimed_us = ask->begun_us; /* not recorded: assume the earliest */
    else if (ask->taken > 0)
        response->first_claimed_us = ask->claimed_us;
}

void tasks_claim_ended(const struct maroon_outside *ask, uint32_t attempts, bool sent) {
    struct maroon_delivery delivery;
    if (!maroon_delivery_get(ask->id, &delivery) && attempts == 0)
        return;
    delivery.attempts +=
        attempts < UINT32_MAX - delivery.attempts ? attempts : UINT32_MAX - delivery.attempts;
    if (sent)
        delivery.released = 0;
    maroon_delivery_save(&delivery);
}

/* ---- holding and releasing ---- */

bool tasks_holds_release(uint64_t task, bool named) {
    struct runtime *runtime = runtime_here();
    struct maroon_outside_scan scan = maroon_outside_by_task(task);
    struct maroon_outside ask;
    bool any = false;
    while (maroon_outside_next(&scan, &ask)) {
        if (!tasks_is_held(runtime, &ask) || (!named && tasks_awaits_reconciliation(&ask)))
            continue;
        external_release(&ask, true);
        any = true;
    }
    return any;
}

static void adopt(void *user) {
    struct maroon_outside *ask = user;
    external_hold(ask, ask->message);
}

/* If there is no room for a row of Delivery, the call keeps its message: the next gateway that claims
 * it returns it unsent, which holds it. */
void tasks_holds_adopt(struct runtime *runtime) {
    const struct generations *asks = &tasks_table(runtime, TASKS_TABLE_OUTSIDE)->rows;
    for (uint64_t i = 0; i < runtime_generations_count(asks); i++) {
        struct maroon_outside ask;
        runtime_generations_at(asks, i, &ask);
        if (external_is_open(&ask) && tasks_has_hold_message(&ask))
            (void)tasks_try(runtime, adopt, &ask);
    }
}

/* ---- Holds ---- */

/* Pages go from the last row to the first. Deleting a row moves the last one into its slot, so this
 * order misses no call that stays held. */
enum mrn_code tasks_holds(const struct maroon_holds_request *request,
                          struct maroon_holds_response *response) {
    const struct runtime *runtime = runtime_here();
    const struct generations *asks = &tasks_table(runtime, TASKS_TABLE_OUTSIDE)->rows;
    const uint32_t room = sizeof response->asks / sizeof response->asks[0];
    uint64_t left = runtime_generations_count(asks), row[ROW_WORDS];
    if (request->after != 0 && request->after < left)
        left = request->after;
    for (uint32_t i = 0; left > 0 && i < LOOKED_AT_MAX && response->asks_count < room; i++) {
        const struct maroon_outside *ask = runtime_generations_row(asks, --left, row);
        if (tasks_is_held(runtime, ask))
            response->asks[response->asks_count++].id = ask->id;
    }
    response->after = left;
    return MRN_CODE_OK;
}
