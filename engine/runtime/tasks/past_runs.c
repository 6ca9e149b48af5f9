#include "runtime/tasks/past_runs.h"

#include <string.h>

#define PERIODS_MAX 14 /* they fill one piece */

/* Returns their number. They are in ascending order. */
static uint32_t read_periods(const struct runtime *runtime, const struct maroon_task *schedule,
                             struct run_period *ret_periods) {
    const uint32_t stored = schedule->saved_bytes / (uint32_t)sizeof *ret_periods;
    const uint32_t count = stored < PERIODS_MAX ? stored : PERIODS_MAX;
    pieces_read(runtime, schedule->id, PIECE_TASK, 0, ret_periods,
                count * (uint32_t)sizeof *ret_periods);
    return count;
}

bool past_runs_overlap(const struct runtime *runtime, const struct maroon_task *schedule,
                       struct run_period period) {
    struct run_period periods[PERIODS_MAX];
    const uint32_t count = read_periods(runtime, schedule, periods);
    for (uint32_t i = 0; i < count; i++)
        if (periods[i].start_us < period.end_us && period.start_us < periods[i].end_us)
            return true;
    return false;
}

static uint64_t gap_after_us(const struct run_period *period) {
    return period[1].start_us - period[0].end_us;
}

static void join_closest(struct run_period *periods, uint32_t count) {
    uint32_t first = 0;
    for (uint32_t i = 1; i + 1 < count; i++)
        if (gap_after_us(&periods[i]) < gap_after_us(&periods[first]))
            first = i;

    periods[first + 1].start_us = periods[first].start_us;
    memmove(&periods[first], &periods[first + 1], (count - first - 1) * sizeof *periods);
}

void past_runs_add(const struct runtime *runtime, struct maroon_task *schedule,
                   struct run_period period) {
    if (!runtime_has(runtime, FEATURE_KEPT_DATES))
        return;

    struct run_period periods[PERIODS_MAX + 1];
    uint32_t count = read_periods(runtime, schedule, periods), at = count++;
    for (; at > 0 && periods[at - 1].start_us > period.start_us; at--)
        periods[at] = periods[at - 1];
    periods[at] = period;
    if (count > PERIODS_MAX)
        join_closest(periods, count--);

    schedule->saved_bytes = count * (uint32_t)sizeof *periods;
    pieces_write(schedule->id, PIECE_TASK, 0, periods, schedule->saved_bytes);
}

void past_runs_delete(const struct maroon_task *schedule) {
    pieces_cut(schedule->id, PIECE_TASK, schedule->saved_bytes, 0);
}
