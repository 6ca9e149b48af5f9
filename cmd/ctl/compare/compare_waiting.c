/* The candidate starts with calls that wait in recorded versions, whose steps would test nothing. Each moves to the
 * new version just before its next step. A call that cannot move is counted once. */
#include "ctl/compare/compare_private.h"

static bool contains(const struct compare_map *map, uint64_t call) {
    return compare_map_get(map, call).number != 0;
}

static void add(struct compare_map *map, uint64_t call) {
    compare_map_put(map, (struct compare_slot){.key = call, .number = 1});
}

/* The candidate will repeat an operator's command, which comes before the call's step. */
void compare_note_waiting(struct comparison *comparison, const struct runtime_event *event) {
    if (event->kind == RUNTIME_EVENT_OPERATOR && event->number == RUNTIME_OPERATOR_REPAIR)
        add(&comparison->repaired, event->call);
    if (event->kind == RUNTIME_EVENT_TURN && event->turn == RUNTIME_TURN_STEP &&
        !contains(&comparison->repaired, event->call))
        buffer_add(&comparison->due, &event->call, sizeof event->call);
}

void compare_move_waiting(struct comparison *comparison) {
    const uint64_t *calls = (const void *)comparison->due.bytes;
    for (size_t i = 0; i < comparison->due.length_bytes / sizeof *calls; i++) {
        uint64_t begun_us;
        if (contains(&comparison->unmoved, calls[i]) ||
            runtime_replay_move(comparison->sides[COMPARE_CANDIDATE].runtime, calls[i],
                                comparison->application, comparison->window.first_version,
                                &begun_us))
            continue;

        add(&comparison->unmoved, calls[i]);
        comparison->skipped_count += begun_us >= comparison->window.from_us;
    }
    comparison->due.length_bytes = 0;
    compare_map_free(&comparison->repaired);
}

uint64_t compare_skipped_count(const struct comparison *comparison) {
    return comparison->skipped_count;
}
