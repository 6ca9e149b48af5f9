/* Answers a playback's reads from the history, and compares its writes. */
#include "runtime/tasks/repair/playback_private.h"

static const char *name_of(const struct row_table *table) {
    return playback_short_name(table->code->message->name);
}

static struct bytes key_of(const struct row_table *table, const void *row) {
    struct bytes key;
    if (!history_key(table, row, playback_here()->room, &key))
        playback_differ("uses an invalid key of %s", name_of(table));
    return key;
}

static void set_change(const struct row_table *table, void *row, uint64_t change) {
    memcpy((uint8_t *)row + table->code->message->change_offset, &change, sizeof change);
}

/* A prune frees the numbers of hidden fields, so a recorded value may belong to an older field of that number. */
static const struct schema_message *known_type(const struct row_table *table) {
    const struct playback *p = playback_here();
    if (!p->is_pruned)
        return table->code->message;
    const struct row_table *own = tasks_table_with_id(p->own, table->lasting);
    return own != NULL && own->code != NULL ? own->code->message : NULL;
}

static bool is_exact(void) {
    return runtime_has(module_current->runtime, FEATURE_EXACT_HISTORIES);
}

_Noreturn static void stop_at_misfit(const struct row_table *table,
                                     const struct schema_field *field) {
    if (field == NULL)
        playback_differ("reads %s, whose recorded value does not fit", name_of(table));
    playback_differ("reads %s, whose recorded value of %s does not fit", name_of(table),
                    field->name);
}

static void decode_row(const struct row_table *table, struct bytes row,
                       const struct schema_memory *memory, uint64_t ret_row[ROW_WORDS]) {
    const struct schema_field *misfit;
    playback_charge(pb_length(row));
    if (!history_decode_row(table, row, memory, ret_row, &misfit))
        stop_at_misfit(table, misfit);
}

static void give_row(const struct row_table *table, struct bytes row, uint64_t change,
                     void *ret_row) {
    const struct schema_message *type = table->code->message;
    if (!is_exact()) {
        playback_decode(type, known_type(table), row, ret_row);
        set_change(table, ret_row, change);
        return;
    }

    const struct schema_field *reused = history_lacking_field(type, known_type(table), row);
    if (reused != NULL)
        stop_at_misfit(table, reused);

    uint64_t decoded[ROW_WORDS]; /* a module could place its struct where the node allocates */
    const uint64_t mark = module_scratch_mark();
    decode_row(table, row, module_memory(), decoded);
    module_scratch_release(mark);
    memcpy(ret_row, decoded, type->bytes);
    set_change(table, ret_row, change);
}

/* Like give_row, but the spans are in scratch memory. */
static void decode_privately(const struct row_table *table, struct bytes row,
                             uint64_t ret_row[ROW_WORDS]) {
    if (is_exact()) {
        decode_row(table, row, &module_scratch_memory, ret_row);
        return;
    }

    const struct schema_message *type = table->code->message;
    char error[SCHEMA_ERROR_BYTES];
    memset(ret_row, 0, type->bytes);
    playback_charge(pb_length(row));
    if (history_misfit(type, type, row) != NULL ||
        !schema_decode_spans(type, row.at, pb_length(row), ret_row, &module_scratch_memory, error))
        playback_differ("has a row of %s that does not fit its type", name_of(table));
}

/* ---- rows by key ---- */

static bool is_about_row(const struct history_entry *entry, const struct row_table *table,
                         struct bytes key) {
    if (entry->subject == table->lasting)
        playback_charge(pb_length(entry->output) / PLAYBACK_ENTRY_WORK);
    return history_is_about_row(entry, table, key);
}

/* Returns the entry that shows the row as it is at this point of the step, or NULL if the row is absent. */
static const struct history_entry *find_row(const struct row_table *table, struct bytes key) {
    const struct playback *p = playback_here();
    const struct history_entry *found = NULL;
    playback_charge(PLAYBACK_ENTRY_WORK * (uint64_t)(p->end - p->step));
    for (const struct history_entry *e = p->step; e < p->end && (e < p->next || found == NULL); e++)
        if (is_about_row(e, table, key))
            found = e;

    if (found != NULL && (found < p->next || found->kind < HISTORY_SAVE))
        return found->kind != HISTORY_DELETE && found->result != 0 ? found : NULL;
    if (found != NULL && (found->kind == HISTORY_SAVE ? found->argument : found->result) == 0)
        return NULL; /* the step inserts it next, or finds nothing to delete */

    /* The step later saves a copy from an earlier step, so that copy was current. */
    playback_charge(PLAYBACK_ENTRY_WORK * (uint64_t)(p->step - p->entries));
    for (const struct history_entry *e = p->entries;
         found != NULL && found->kind == HISTORY_SAVE && e < p->step; e++)
        if (e->change == found->argument && is_about_row(e, table, key))
            return e;
    playback_differ("reads a row of %s that the call did not read there", name_of(table));
}

uint32_t playback_row_get(uint32_t table, const void *key, void *ret_row) {
    const struct row_table *t = module_table(table);
    const struct bytes encoded = key_of(t, key);
    const struct history_entry *found = find_row(t, encoded);
    give_row(t, found != NULL ? found->output : encoded, found != NULL ? found->change : 0,
             ret_row);
    return found != NULL;
}

/* The recorded row may have fields that this version lacks, which a save would have kept. */
static void compare_rows(const struct row_table *table, const void *row, struct bytes recorded) {
    const struct schema_message *type = table->code->message;
    struct mrn_context *context = module_current->context;
    const uint64_t arena_mark = context->arena_used_bytes, mark = module_scratch_mark();
    uint32_t length_bytes;
    const uint8_t *bytes = module_encode(type, row, &length_bytes);
    const struct bytes own = bytes_of(bytes, length_bytes);
    /* The two schemas can encode different numbers as the same bytes, which level 10 takes for a match. */
    if (is_exact() || !playback_equal(own, recorded)) {
        uint64_t visible[ROW_WORDS];
        decode_privately(table, recorded, visible);
        bytes = module_encode_spans(type, visible, &module_scratch_memory, &length_bytes);
        recorded = bytes_of(bytes, length_bytes);
    }

    if (!playback_equal(own, recorded)) {
        char path[HISTORY_PATH_BYTES];
        history_differing_path(type, own, recorded, path);
        playback_differ("saves %s%s differently", name_of(table), path);
    }
    module_scratch_release(mark);
    runtime_arena_release(context, arena_mark);
}

static void write_row(const struct row_table *table, void *row, uint64_t change_before) {
    const struct history_entry *entry = playback_expect(HISTORY_SAVE, table->lasting);
    compare_rows(table, row, entry->output);
    if (change_before != entry->argument)
        playback_differ("saves a copy of %s that was not current", name_of(table));
    set_change(table, row, entry->change);
}

void playback_row_save(uint32_t table, void *row) {
    const struct row_table *t = module_table(table);
    write_row(t, row, module_change_of(t->code, row));
}

void playback_row_insert(uint32_t table, void *row) {
    write_row(module_table(table), row, 0);
}

uint32_t playback_row_delete(uint32_t table, const void *key) {
    const struct row_table *t = module_table(table);
    const struct history_entry *entry = playback_expect(HISTORY_DELETE, t->lasting);
    if (!playback_equal(key_of(t, key), entry->output))
        playback_differ("deletes another row of %s", name_of(t));
    return (uint32_t)entry->result;
}

uint32_t playback_task_watch(uint32_t table, const void *row) {
    const struct row_table *t = module_table(table);
    const struct history_entry *entry = playback_expect(HISTORY_WATCH, t->lasting);
    if (!playback_equal(key_of(t, row), entry->input))
        playback_differ("waits for another row of %s", name_of(t));
    if (module_change_of(t->code, row) != entry->argument)
        playback_differ("waits with another copy of a row of %s", name_of(t));
    return (uint32_t)entry->result;
}

/* ---- scans and counts ---- */

/* Finds the same read between the same writes to the table. Equal reads are taken in their order. */
static const struct history_entry *find_read(enum history_kind kind, const struct row_table *table,
                                             struct bytes input) {
    const struct playback *p = playback_here();
    struct history_entry *found = NULL;
    playback_charge(PLAYBACK_ENTRY_WORK * (uint64_t)(p->end - p->step));
    for (struct history_entry *e = p->step; e < p->end; e++) {
        const bool is_write = e->kind == HISTORY_SAVE || e->kind == HISTORY_DELETE;
        if (e->subject != table->lasting)
            continue;
        if (is_write && e >= p->next)
            break;
        if (is_write)
            found = NULL;
        else if (e->kind == kind && (found == NULL || found->is_used) &&
                 playback_equal(e->input, input))
            found = e;
    }

    if (found == NULL)
        playback_differ("%s rows of %s that the call did not read there",
                        kind == HISTORY_COUNT ? "counts" : "scans", name_of(table));
    found->is_used = true;
    return found;
}

uint64_t playback_row_count(uint32_t table) {
    return find_read(HISTORY_COUNT, module_table(table), (struct bytes){0})->result;
}

void playback_scan_begin(uint32_t table, uint32_t index, uint32_t given, uint32_t fixed,
                         uint32_t flags, const void *row, void *ret_scan) {
    uint8_t text[MODULE_SCAN_TEXT_BYTES];
    mrn_scan_begin(table, index, given, fixed, flags, row, ret_scan); /* it reads no row */
    (void)find_read(HISTORY_SCAN, module_table(table),
                    bytes_of(text, module_scan_describe(ret_scan, NULL, text)));
}

uint32_t playback_scan_next(void *scan, void *ret_row) {
    uint8_t text[MODULE_SCAN_TEXT_BYTES];
    struct mrn_scan *head = scan;
    const struct row_table *table = module_table(head->table);
    const bool skips = (head->flags & MRN_SCAN_SKIP) != 0;
    const struct history_entry *entry =
        find_read(HISTORY_NEXT, table, bytes_of(text, module_scan_describe(scan, ret_row, text)));
    const uint32_t count = (uint32_t)(entry->result / 2);
    if (count > 0) {
        uint64_t row[ROW_WORDS];
        const uint64_t mark = module_scratch_mark();
        decode_privately(table, entry->output, row);
        module_scan_pass(scan, row);
        module_scratch_release(mark);
    }

    head->flags = (head->flags & ~(uint32_t)MRN_SCAN_SKIP) | (entry->result % 2 * MRN_SCAN_SKIP);
    if (!skips && count > 0)
        give_row(table, entry->output, entry->change, ret_row);
    else if (!skips)
        memset(ret_row, 0, table->code->message->bytes);
    return count;
}
