/* Stores and loads histories. An entry is its kind, a bit for each member that is not 0 or empty, and those
 * members as varints, with their bytes. */
#include "runtime/tasks/repair/history.h"

#include "runtime/exec/module.h"
#include "runtime/exec/report.h"

#define NUMBER_COUNT 4
#define STRING_COUNT 2
#define HEAD_MAX_BYTES (2 + (NUMBER_COUNT + STRING_COUNT) * PB_VARINT_MAX_BYTES)
/* A history leaves this much of the state free, so that the rest of its step's commit fits. */
#define SPARE_BYTES (INT64_C(128) << 10)

/* ---- entries ---- */

void history_append(struct history_buffer *buffer, const struct history_entry *entry) {
    const uint64_t numbers[NUMBER_COUNT] = {entry->subject, entry->argument, entry->result,
                                            entry->change};
    const struct bytes strings[STRING_COUNT] = {entry->input, entry->output};
    buffer->overflows |= HEAD_MAX_BYTES + pb_length(entry->input) + pb_length(entry->output) >
                         buffer->room_bytes - buffer->length_bytes;
    if (buffer->overflows)
        return;

    uint8_t *head = buffer->bytes + buffer->length_bytes, *to = head + 2, present = 0;
#pragma GCC unroll 4
    for (uint32_t i = 0; i < NUMBER_COUNT; i++) {
        if (numbers[i] == 0)
            continue;
        present |= (uint8_t)(1U << i);
        to += pb_write_varint(to, numbers[i]);
    }
#pragma GCC unroll 2
    for (uint32_t i = 0; i < STRING_COUNT; i++) {
        const size_t length_bytes = pb_length(strings[i]);
        if (length_bytes == 0)
            continue;
        present |= (uint8_t)(1U << (NUMBER_COUNT + i));
        to += pb_write_varint(to, length_bytes);
        memcpy(to, strings[i].at, length_bytes);
        to += length_bytes;
    }
    head[0] = (uint8_t)entry->kind;
    head[1] = present;
    buffer->length_bytes = (uint32_t)(to - buffer->bytes);
}

bool history_next(struct bytes *in, struct history_entry *ret_entry) {
    struct pb_value members[NUMBER_COUNT + STRING_COUNT] = {{0}};
    if (pb_length(*in) < 2 || in->at[0] >= HISTORY_END)
        return false;

    const uint8_t kind = *in->at++, present = *in->at++;
    for (uint32_t i = 0; i < NUMBER_COUNT + STRING_COUNT; i++)
        if ((present >> i & 1) &&
            !pb_read_value(in, i < NUMBER_COUNT ? PB_VARINT : PB_DELIMITED, &members[i]))
            return false;
    *ret_entry = (struct history_entry){.kind = kind,
                                        .subject = members[0].bits,
                                        .argument = members[1].bits,
                                        .result = members[2].bits,
                                        .change = members[3].bits,
                                        .input = pb_bytes(members[4]),
                                        .output = pb_bytes(members[5])};
    return true;
}

struct bytes history_read(const struct runtime *runtime, const struct maroon_task *task) {
    const uint32_t length_bytes = history_bytes(task);
    uint8_t *bytes = module_scratch(length_bytes + 1);
    pieces_read(runtime, task->id, PIECE_HISTORY, 0, bytes, length_bytes);
    return bytes_of(bytes, length_bytes);
}

struct history_list history_load(const struct runtime *runtime, const struct maroon_task *task) {
    struct bytes in = history_read(runtime, task);
    struct history_list history = {
        module_scratch((pb_length(in) / 2 + 1) * sizeof *history.entries), 0};
    for (; in.at != in.end; history.count++)
        if (!history_next(&in, &history.entries[history.count]))
            return (struct history_list){0};
    const bool is_whole = history.count > 0 && history.entries[0].kind == HISTORY_STEP &&
                          history.entries[history.count - 1].kind == HISTORY_WAIT;
    return is_whole ? history : (struct history_list){0};
}

/* ---- the stored history ---- */

void history_delete(struct runtime *runtime, struct maroon_task *task) {
    if (tally_get(task, TALLY_HISTORY_BYTES) == 0)
        return;

    struct histories_head *head = runtime_histories_head_write(runtime);
    head->bytes -= pieces_room(history_bytes(task));
    head->dropped_count -= history_is_dropped(task);
    pieces_cut(task->id, PIECE_HISTORY, history_bytes(task), 0);
    tally_set(task, TALLY_HISTORY_BYTES, 0);
}

const char *history_find_obstacle(const struct runtime *runtime, uint32_t length_bytes,
                                  uint32_t more_bytes) {
    if (runtime_histories_head(runtime)->bytes + more_bytes >
        runtime->rules.state_bytes / HISTORY_STATE_SHARE)
        return "the histories of all calls have reached a sixteenth of state-bytes";
    if (runtime->state.budget_left_bytes < SPARE_BYTES + more_bytes)
        return "the state is full";
    return pieces_have_undo_room(runtime, length_bytes) ? NULL : "its step has changed too much";
}

void history_commit(struct runtime *runtime, struct task_step *step) {
    const struct history_buffer *buffer = &step->history;
    struct maroon_task *task = &step->task;
    if (!buffer->is_recording)
        return;

    const uint32_t before_bytes = history_bytes(task);
    const uint32_t after_bytes = before_bytes + buffer->length_bytes;
    const uint32_t more_bytes = pieces_room(after_bytes) - pieces_room(before_bytes);
    const char *obstacle = buffer->overflows
                               ? "it would exceed 64 KiB"
                               : history_find_obstacle(runtime, buffer->length_bytes, more_bytes);
    if (obstacle != NULL) {
        history_delete(runtime, task);
        tally_set(task, TALLY_HISTORY_BYTES, RECORD_HISTORY_DROPPED);
        runtime_histories_head_write(runtime)->dropped_count++;
        report_history_dropped(runtime, obstacle);
        return;
    }

    pieces_write(task->id, PIECE_HISTORY, before_bytes, buffer->bytes, buffer->length_bytes);
    tally_set(task, TALLY_HISTORY_BYTES, after_bytes);
    if (more_bytes > 0)
        runtime_histories_head_write(runtime)->bytes += more_bytes;
}
