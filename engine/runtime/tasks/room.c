#include "runtime/tasks/room.h"

#include <inttypes.h>

#include "runtime/exec/admission.h"
#include "runtime/exec/module.h"
#include "runtime/tasks/children.h"
#include "runtime/tasks/observe.h"

#define FAVOR_US (60 * UINT64_C(1000000))
#define ANCESTORS_MAX 64 /* through which a call inherits the favor */

/* A parked turn is TURN_PARKED | need << NEED_SHIFT | the call's start. The step grows by at most
 * 2^need bytes, or it waits for the key store. */
#define NEED_SHIFT 55
#define NEED_KEYS 62
#define BEGUN_MASK ((UINT64_C(1) << NEED_SHIFT) - 1)

static bool is_favored(const struct runtime *runtime, uint64_t id) {
    const struct tasks_head *head = tasks_head(runtime);
    struct maroon_child link;
    if (head->favored_until_us <= tasks_service_us(runtime))
        return false;
    for (uint32_t i = 0; id != head->favored; i++, id = link.parent)
        if (i == ANCESTORS_MAX || !tasks_child_link(runtime, id, &link))
            return false;
    return true;
}

/* ---- steps ---- */

_Noreturn static void stop_to_park(struct runtime *runtime, uint32_t need, const char *setting) {
    runtime->deployment->step->parks = turn_make(TURN_WOKEN, TURN_PARKED) | (uint64_t)need
                                                                                << NEED_SHIFT;
    module_stop_reason(REASON_STEP_PARKED, NULL, "%s", setting);
}

/* After an inline step, there is no saved memory to return to. */
static bool can_park(const struct task_step *step) {
    return step->in_turn == 0;
}

static void check_step(struct runtime *runtime, const struct task_step *step) {
    const struct state *state = &runtime->state;
    const int64_t headroom_bytes = runtime_state_headroom(runtime);
    if (state->budget_left_bytes >= -headroom_bytes || !can_park(step) ||
        runtime_fits(runtime, (is_favored(runtime, step->task.id) ? -2 : -1) * headroom_bytes, 0))
        return;
    uint32_t need = 0;
    while (INT64_C(1) << need < state->budget_before_bytes - state->budget_left_bytes)
        need++;
    stop_to_park(runtime, need, "state-bytes");
}

void tasks_check_room(struct runtime *runtime) {
    const struct state *state = &runtime->state;
    if (runtime->admits && runtime->deployment->step->stored)
        check_step(runtime, runtime->deployment->step);
    else if (runtime->admits)
        runtime_admit_call(&runtime->context);
    else if (state->budget_left_bytes < 0 && state->budget_left_bytes < state->budget_before_bytes)
        module_stop_reason(REASON_NO_ROOM_TO_WAIT,
                           "the state has no room for more of durable calls: raise state-bytes",
                           "%" PRIu64, runtime->rules.state_bytes);
}

void tasks_check_key_room(struct runtime *runtime, uint32_t length_bytes) {
    if (!runtime_key_store_fits_call(runtime, length_bytes) && can_park(runtime->deployment->step))
        stop_to_park(runtime, NEED_KEYS, "idempotency-bytes");
}

/* The wait is over, so the call no longer watches any rows. */
static void park(void *user) {
    struct runtime *runtime = user;
    const struct task_step *step = runtime->deployment->step;
    struct maroon_task task = tasks_get(runtime, step->task.id);
    struct tasks_head *head = tasks_head_write(runtime);
    if (head->parked == 0 && head->favored_until_us <= tasks_service_us(runtime))
        head->favored = head->favored_begun_us = 0; /* start again with the oldest */
    tasks_unwatch(&task);
    task.woken = step->woken;
    call_set_turn(runtime, &task, step->parks | (task.begun_us & BEGUN_MASK));
}

bool tasks_park(struct runtime *runtime, const struct task_step *step, enum mrn_code code) {
    if (step->parks == 0)
        return false;
    tasks_observe(runtime,
                  (struct runtime_event){.kind = RUNTIME_EVENT_FAILURE,
                                         .call = step->task.id,
                                         .code = (uint32_t)code,
                                         .text = runtime->context.response + sizeof(uint32_t),
                                         .text_bytes = runtime->context.response_bytes});
    tasks_transact_turn(runtime, park, runtime);
    return true;
}

/* ---- resuming ---- */

struct parked_call {
    uint64_t begun_us, id; /* id 0: none */
};

static bool need_fits(const struct runtime *runtime, uint32_t need) {
    if (need == NEED_KEYS)
        return runtime_key_store_fits_call(runtime, PARTS_MESSAGE_BYTES);
    return INT64_C(1) << need <= runtime->state.budget_left_bytes + runtime_state_headroom(runtime);
}

/* Returns the oldest parked call that is younger than `after`, with one lookup for each need. */
static struct parked_call find_oldest(const struct runtime *runtime, struct parked_call after,
                                      bool must_fit) {
    struct btree *turns =
        &runtime->rows.btrees[tasks_table(runtime, TASKS_TABLE_TASK)->first_index];
    struct parked_call oldest = {0};
    for (uint32_t need = 0; need <= NEED_KEYS;) {
        const uint64_t from[2] = {TURN_PARKED | (uint64_t)need << NEED_SHIFT | after.begun_us,
                                  after.id};
        const uint64_t *found = runtime_btree_above(turns, from, false);
        if (found == NULL || !turn_is_parked(found[0]))
            break;
        const uint32_t found_need = (uint32_t)((found[0] ^ TURN_PARKED) >> NEED_SHIFT);
        const struct parked_call call = {found[0] & BEGUN_MASK, found[1]};
        if (found_need != need) {
            need = found_need;
            continue;
        }
        if ((oldest.id == 0 || call.begun_us < oldest.begun_us ||
             (call.begun_us == oldest.begun_us && call.id < oldest.id)) &&
            (!must_fit || need_fits(runtime, need)))
            oldest = call;
        need++;
    }
    return oldest;
}

uint64_t tasks_parked_due_us(const struct runtime *runtime) {
    return find_oldest(runtime, (struct parked_call){0}, true).id != 0
               ? 0
               : tasks_head(runtime)->favored_until_us;
}

uint64_t tasks_next_parked(const struct runtime *runtime) {
    const struct parked_call none = {0};
    const struct tasks_head *head = tasks_head(runtime);
    if (head->favored_until_us > tasks_service_us(runtime))
        return find_oldest(runtime, none, true).id;
    const struct parked_call last = {head->favored_begun_us, head->favored};
    const uint64_t next = find_oldest(runtime, last, false).id;
    return next != 0 ? next : find_oldest(runtime, none, false).id;
}

void tasks_offer_favor(struct runtime *runtime, const struct maroon_task *task) {
    if (tasks_head(runtime)->favored_until_us > tasks_service_us(runtime))
        return;
    struct tasks_head *head = tasks_head_write(runtime);
    head->favored = task->id;
    head->favored_begun_us = task->turn & BEGUN_MASK;
    head->favored_until_us = tasks_service_us(runtime) + FAVOR_US;
}

/* ---- external calls ---- */

/* Claims go further than steps, or parked steps would take all the room that responses free. One claim
 * at a time may go as far as the favored call, so that the queue keeps moving. */
static bool claim_fits(const struct runtime *runtime, uint64_t task, int64_t bytes) {
    const int64_t left_bytes = runtime->state.budget_left_bytes - bytes,
                  headroom_bytes = runtime_state_headroom(runtime);
    return left_bytes >= -headroom_bytes / 2 * 3 ||
           (left_bytes >= -2 * headroom_bytes &&
            (tasks_head(runtime)->claimed_bytes == 0 || is_favored(runtime, task)));
}

bool tasks_claims_have_room(const struct runtime *runtime) {
    return !runtime->admits || claim_fits(runtime, 0, pieces_room(TASKS_RESERVED_MAX_BYTES));
}

bool tasks_claim_fits(const struct runtime *runtime, const struct maroon_outside *external) {
    return !external_get(external, EXTERNAL_RESERVES_WHEN_CLAIMED) ||
           external_get(external, EXTERNAL_HAS_ROOM) ||
           claim_fits(runtime, external->task, external_get(external, EXTERNAL_ROOM_BYTES));
}

bool tasks_response_fits(const struct runtime *runtime, const struct maroon_outside *external,
                         int64_t more_bytes) {
    return runtime->admits ? claim_fits(runtime, external->task, more_bytes)
                           : runtime->state.budget_left_bytes >= more_bytes;
}
