/* The stored form is a count, and then that many of struct kept_row, the newest first. */
#include "runtime/tasks/repair/seen_rows.h"

#include "runtime/exec/module.h"
#include "runtime/exec/observe.h"
#include "runtime/tasks/children.h"
#include "runtime/tasks/repair/checkpoints.h"

#define KEPT_MIN 13 /* these fit into one piece */
#define CHANGE_UNREAD \
    UINT64_MAX /* the call has deleted or created the row, and not read it since */

struct kept_row {
    uint64_t hash, change;
};

struct kept_rows {
    uint64_t count;
    struct kept_row rows[SEEN_ROWS_KEPT_MAX];
};

static uint32_t kept_bytes(uint64_t count) {
    assert(count <= SEEN_ROWS_KEPT_MAX);
    return count == 0 ? 0 : (uint32_t)(sizeof count + count * sizeof(struct kept_row));
}

static uint64_t mix(uint64_t hash, uint64_t word) {
    hash = (hash ^ word) * UINT64_C(0x9e3779b97f4a7c15);
    return hash ^ hash >> 32;
}

/* ---- the running step ---- */

static uint64_t hash_stored_key(const struct row_table *table, const void *row) {
    const uint32_t word_count = (table->schema->key_bytes + 7) / 8;
    uint64_t key[KEY_WORDS], hash = mix(0, table->lasting);
    module_stored_key(table, row, key);
    key[word_count - 1] &= UINT64_MAX >> 8 * (8 * word_count - table->schema->key_bytes);
    for (uint32_t i = 0; i < word_count; i++)
        hash = mix(hash, key[i]);
    return hash;
}

void seen_rows_begin(struct seen_rows *seen) {
    seen->noted_count = seen->checked_count = 0;
    seen->has_earlier = false;
    seen->warned_tables = 0;
}

void seen_rows_note(struct seen_rows *seen, const struct row_table *table, const void *row) {
    seen->noted[seen->noted_count++ % SEEN_ROWS_MAX] = hash_stored_key(table, row);
}

bool seen_rows_in_step(const struct seen_rows *seen, const struct row_table *table,
                       const void *row) {
    const uint64_t hash = hash_stored_key(table, row);
    for (uint32_t age = 1; age <= seen->noted_count && age <= SEEN_ROWS_MAX; age++)
        if (seen->noted[(seen->noted_count - age) % SEEN_ROWS_MAX] == hash)
            return true;
    return false;
}

/* ---- earlier rows ---- */

/* The result is the same in every version, and for a row and its key. */
static uint64_t hash_recorded_key(const struct row_table *table, struct bytes row) {
    uint64_t hash = mix(0, table->lasting);
    for (struct pb_reader field = {.rest = row}; pb_next(&field); row = field.rest)
        if (history_is_key_field(table->schema, field.number))
            while (row.at < field.rest.at)
                hash = mix(hash, *row.at++);
    return hash;
}

static const struct seen_row *find(const struct seen_row *rows, uint32_t count, uint64_t hash) {
    for (uint32_t i = 0; i < count; i++)
        if (rows[i].hash == hash)
            return &rows[i];
    return NULL;
}

/* `before` has the preceding entries of the same history, the newest first. Level 10 takes a save for a read. */
static bool is_unread(const struct history_entry *entry, uint64_t hash,
                      const struct seen_row *before, uint32_t before_count) {
    if (entry->kind != HISTORY_SAVE || !runtime_has(module_current->runtime, FEATURE_BLIND_DELETES))
        return entry->kind == HISTORY_DELETE;

    const struct seen_row *previous = find(before, before_count, hash);
    return previous != NULL ? previous->change == CHANGE_UNREAD : entry->argument == 0;
}

/* Appends the rows of a history, the newest first. Returns false, and appends none, if they have no room. */
static bool add_history(struct seen_rows *seen, const struct row_application *version,
                        uint64_t call, struct bytes history) {
    struct history_entry entry;
    uint32_t at = SEEN_ROWS_MAX;
    while (history_next(&history, &entry)) {
        if (!history_has_row(&entry) || history_is_skipped(&entry))
            continue;
        const struct row_table *table = tasks_table_with_id(version, entry.subject);
        if (table == NULL)
            continue;
        if (at == seen->earlier_count)
            return false;

        const uint64_t hash = hash_recorded_key(table, entry.output);
        const bool is_blind = is_unread(&entry, hash, seen->earlier + at, SEEN_ROWS_MAX - at);
        seen->earlier[--at] =
            (struct seen_row){hash, is_blind ? CHANGE_UNREAD : entry.change, call};
    }

    while (at < SEEN_ROWS_MAX)
        seen->earlier[seen->earlier_count++] = seen->earlier[at++];
    return true;
}

static void add_kept(struct seen_rows *seen, const struct maroon_task *task) {
    const struct runtime *runtime = module_current->runtime;
    struct kept_rows *kept = module_scratch(sizeof *kept);
    kept->count = 0;
    pieces_read(runtime, task->id, PIECE_SEEN, 0, kept, seen_rows_bytes(runtime, task));
    for (uint32_t i = 0; i < kept->count && seen->earlier_count < SEEN_ROWS_MAX; i++)
        seen->earlier[seen->earlier_count++] =
            (struct seen_row){kept->rows[i].hash, kept->rows[i].change, task->id};
}

/* Cuts a history after the step that started the child at `place`, because later reads have not shaped its request.
 * Returns false if the history lacks that step. */
static bool cut_after_start(struct bytes *history, uint32_t place) {
    struct history_entry entry;
    struct bytes rest = *history;
    bool is_started = false;
    while (history_next(&rest, &entry) && !(is_started && entry.kind == HISTORY_STEP))
        is_started |= entry.kind == HISTORY_CHILD && entry.result == place;
    history->end = rest.at;
    return is_started;
}

/* Stops at the first call that may have forgotten a row. */
static void load_earlier(struct seen_rows *seen, struct maroon_task task) {
    const struct runtime *runtime = module_current->runtime;
    seen->has_earlier = true;
    seen->earlier_count = 0;
    for (uint32_t depth = 0; !tasks_checkpoint_of(runtime, &task).advanced; depth++) {
        struct maroon_child link;
        if (depth == SEEN_ROWS_ANCESTORS_MAX || !tasks_child_link(runtime, task.id, &link) ||
            link.state >= CHILD_RELEASED || !tasks_read(runtime, link.parent, &task))
            return;

        struct bytes history = history_read(runtime, &task);
        if (!cut_after_start(&history, link.place) ||
            !add_history(seen, module_current->application, task.id, history))
            return;
    }
    add_kept(seen, &task);
}

bool seen_rows_find_earlier(struct task_step *step, const struct row_table *table, const void *row,
                            uint64_t *ret_change, uint64_t *ret_call) {
    struct seen_rows *seen = &step->seen;
    struct bytes key;
    if (!seen->has_earlier)
        load_earlier(seen, step->task);
    if (seen->earlier_count == 0 ||
        !history_key(table, row, module_scratch(HISTORY_MAX_BYTES), &key))
        return false;

    const struct seen_row *found =
        find(seen->earlier, seen->earlier_count, hash_recorded_key(table, key));
    if (found == NULL || found->change == CHANGE_UNREAD)
        return false;
    *ret_change = found->change;
    *ret_call = found->call;
    return true;
}

/* ---- checkpoints ---- */

void seen_rows_collect(struct task_step *step, const struct row_application *version) {
    const struct history_buffer *buffer = &step->history;
    const struct maroon_task *task = &step->task;
    struct seen_rows *seen = &step->seen;
    struct seen_row *rows = seen->earlier;
    seen->earlier_count = 0;
    if (!version->schema->is_strict || !buffer->is_recording || buffer->overflows)
        return;

    const bool is_whole =
        add_history(seen, version, task->id, bytes_of(buffer->bytes, buffer->length_bytes)) &&
        add_history(seen, version, task->id, history_read(module_current->runtime, task));
    uint32_t new_count = 0;
    for (uint32_t i = 0; i < seen->earlier_count && new_count < SEEN_ROWS_KEPT_MAX; i++)
        if (find(rows, new_count, rows[i].hash) == NULL)
            rows[new_count++] = rows[i];
    seen->earlier_count = new_count;
    if (!is_whole)
        return;

    add_kept(seen, task);
    const uint32_t end = seen->earlier_count, old_count = end - new_count;
    const uint32_t max_count = old_count > KEPT_MIN ? old_count : KEPT_MIN;
    seen->earlier_count = new_count;
    for (uint32_t i = new_count; i < end && seen->earlier_count < max_count; i++)
        if (find(rows, new_count, rows[i].hash) == NULL)
            rows[seen->earlier_count++] = rows[i];
}

void seen_rows_store(struct runtime *runtime, const struct task_step *step) {
    const struct seen_rows *seen = &step->seen;
    const uint32_t length_bytes = kept_bytes(seen->earlier_count);
    if (length_bytes == 0 ||
        history_find_obstacle(runtime, length_bytes, pieces_room(length_bytes)) != NULL)
        return;

    struct kept_rows *kept = module_scratch(sizeof *kept);
    kept->count = seen->earlier_count;
    for (uint32_t i = 0; i < kept->count; i++)
        kept->rows[i] = (struct kept_row){seen->earlier[i].hash, seen->earlier[i].change};
    pieces_write(step->task.id, PIECE_SEEN, 0, kept, length_bytes);
    runtime_histories_head_write(runtime)->bytes += pieces_room(length_bytes);
}

uint32_t seen_rows_bytes(const struct runtime *runtime, const struct maroon_task *task) {
    uint64_t count = 0;
    if (tasks_has_checkpoint(task))
        pieces_read(runtime, task->id, PIECE_SEEN, 0, &count, sizeof count);
    return kept_bytes(count);
}

void seen_rows_delete(struct runtime *runtime, const struct maroon_task *task) {
    const uint32_t length_bytes = seen_rows_bytes(runtime, task);
    if (length_bytes == 0)
        return;

    pieces_cut(task->id, PIECE_SEEN, length_bytes, 0);
    runtime_histories_head_write(runtime)->bytes -= pieces_room(length_bytes);
}
