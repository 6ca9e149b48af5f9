/* Ends a step and starts the next one without suspending the method. The call is not stored in
 * between. That cannot be observed, because every node executes an epoch as a whole. */
#include <assert.h>

#include "runtime/choice.h"
#include "runtime/exec/module.h"
#include "runtime/tasks/room.h"

/* A call yields to others after this many steps, or this much work (about 0.1 ms). */
#define TURN_STEPS_MAX 100
#define TURN_SPENT_MAX 200000

/* Whether the step changes nothing in the call's row except the step count. */
static bool is_plain(const struct task_step *step) {
    return step->stored && step->plain && step->first_deferred == NULL;
}

static bool keeps_turn(const struct mrn_context *context, const struct task_step *step) {
    uint64_t spent = module_spent();
    spent = RUNTIME_CHOOSE(context->runtime, spent, .kind = RUNTIME_CHOICE_TURN_WORK);
    return step->in_turn < TURN_STEPS_MAX && spent < TURN_SPENT_MAX && !context->exhausted &&
           !context->runtime->state.failed;
}

static void report_step(const struct runtime *runtime, struct runtime_step *made) {
    made->keeps_turn = true;
    if (runtime->stepped != NULL)
        runtime->stepped(runtime->stepped_user, made);
    made->keeps_turn = false;
    made->waited_us = 0;
}

uint32_t tasks_step_count(const struct task_step *step) {
    return step->task.steps;
}

bool tasks_step_inline(struct task_step *step) {
    struct mrn_context *context = module_current->context;
    struct runtime *runtime = context->runtime;
    assert(step == module_current->step);
    if (!is_plain(step) || !keeps_turn(context, step))
        return false;
    /* The steps after this one cannot park, so they overdraw. */
    if (runtime->admits && runtime->state.budget_left_bytes < step->task.reserved_bytes)
        return false;
    tasks_take_back(runtime, &step->task);
    if (!runtime->admits)
        tasks_check_room(runtime);
    runtime_transaction_end(runtime, MRN_CODE_OK);
    report_step(runtime, step->made);
    runtime_state_transaction_begin(&runtime->state);
    tasks_lend(runtime, &step->task);
    /* The method's own memory is elsewhere. */
    runtime_arena_release(context, module_current->arena_bytes);
    step->task.steps += step->task.steps < UINT32_MAX;
    step->watch_count = 0;
    step->in_turn++;
    return true;
}
