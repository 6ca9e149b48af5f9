#include "runtime/tasks/rewind.h"

#include "runtime/exec/module.h"

#define BATCH_ROWS 250 /* of each table, per epoch */
#define DONE UINT64_MAX

void tasks_rewind_begin(struct runtime *runtime, uint64_t from_us, uint64_t to_us) {
    struct tasks_head *head = &runtime_catalogue_change(runtime)->tasks;
    head->rewound_us = from_us - to_us;
    head->rewind_call = head->rewind_external = 0;
    if (head->resumed_us != UINT64_MAX && head->resumed_us > to_us)
        head->resumed_us = to_us;
    struct loaded_code *loaded = runtime_versions_head_change(runtime)->loaded;
    for (uint32_t i = 0; i < CATALOGUE_LOADED_MAX; i++)
        if (loaded[i].added_us >= to_us)
            loaded[i].added_us = to_us - 1;
}

/* Moves a time out of the future, and returns by how much. It needs more than rewound_us if it has
 * missed the pass of an earlier rewind. */
static uint64_t move_back(const struct runtime *runtime, uint64_t *time_us) {
    const uint64_t now_us = region(runtime)->logical_time_us;
    const uint64_t rewound_us = tasks_head(runtime)->rewound_us, before_us = *time_us;
    if (before_us > now_us)
        *time_us = before_us - now_us < rewound_us && before_us > rewound_us
                       ? before_us - rewound_us
                       : now_us;
    return before_us - *time_us;
}

static void rewind_call(struct runtime *runtime, struct maroon_task *task) {
    const struct maroon_held held = call_unpaused(runtime, task);
    const uint64_t begun_by_us = move_back(runtime, &task->begun_us);
    const uint64_t by_us = move_back(runtime, &task->changed_us); /* when its sleep began */
    uint64_t turn = held.turn;
    if (turn_kind(turn) == TURN_TIME && call_state_of(task) == CALL_SCHEDULE) {
        const uint64_t next = tasks_schedule_next_turn(runtime, task);
        turn = next < turn ? next : turn;
    } else if (turn_kind(turn) == TURN_TIME) {
        turn = turn_make(TURN_TIME, turn_at(turn) > by_us ? turn_at(turn) - by_us : 0);
    }
    if (turn != held.turn || by_us != 0 || begun_by_us != 0)
        call_set_turn(runtime, task, turn);
}

/* These return the id of the call at which to continue, or DONE. */
static uint64_t rewind_calls(struct runtime *runtime, uint64_t from) {
    struct maroon_task_scan scan = maroon_task_all_from(from);
    struct maroon_task task;
    for (uint32_t rows = 0; maroon_task_next(&scan, &task); rows++) {
        if (rows == BATCH_ROWS)
            return task.id;
        rewind_call(runtime, &task);
    }
    return DONE;
}

/* Gateways hold an external call by its age. It can outlive the row of its durable call. */
static uint64_t rewind_externals(struct runtime *runtime, uint64_t from) {
    struct btree *by_task =
        &runtime->rows.btrees[tasks_table(runtime, TASKS_TABLE_OUTSIDE)->first_index + 1];
    for (uint32_t rows = 0; rows < BATCH_ROWS; from++) {
        const uint64_t key[BTREE_KEY_WORDS_MAX] = {from};
        const uint64_t *found = runtime_btree_above(by_task, key, true);
        if (found == NULL)
            return DONE;
        from = found[0];
        struct maroon_outside_scan scan = maroon_outside_by_task(from);
        for (struct maroon_outside external; maroon_outside_next(&scan, &external); rows++) {
            const uint64_t by_us = move_back(runtime, &external.begun_us);
            if (move_back(runtime, &external.claimed_us) != 0 || by_us != 0)
                external_save(&external);
        }
    }
    return from;
}

static void rewind_batch(void *user) {
    struct runtime *runtime = user;
    const uint64_t call = rewind_calls(runtime, tasks_head(runtime)->rewind_call);
    const uint64_t external = rewind_externals(runtime, tasks_head(runtime)->rewind_external);
    struct tasks_head *head = tasks_head_write(runtime);
    head->rewind_call = call;
    head->rewind_external = external;
    if (call == DONE && external == DONE)
        head->rewound_us = head->rewind_call = head->rewind_external = 0;
}

void tasks_rewind_continue(struct runtime *runtime) {
    (void)tasks_try(runtime, rewind_batch, runtime); /* or else again in the next epoch */
}
