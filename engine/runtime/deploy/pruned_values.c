/* What a prune does to the slots of rows, before they start to move to the new layout: it discards the
 * blobs of the tables and fields that go, and moves values out of slots that become narrower. A move
 * then copies slots as they are, and never has to write or free a blob. Each step exists for one row
 * (prune_job.c), and for a whole application. */
#include "runtime/internal.h"
#include "schema/join.h"

/* A pass over the slots of one generation. */
struct pass {
    const struct row_blobs *blobs;
    const struct generation *generation;
    uint64_t value_offset; /* in the state, of the current row's bytes after its key */
    bool failed;
};

static uint64_t slot_offset(const struct pass *pass, uint32_t offset) {
    return pass->value_offset + (offset - pass->generation->schema->key_bytes);
}

static void seek(struct pass *pass, uint32_t row) {
    const struct table *rows = pass->generation->rows;
    pass->value_offset = runtime_segments_at(&rows->entries, row) + rows->value_at;
}

static void count_slot(void *user, const struct schema_field *field, uint32_t offset) {
    (void)field, (void)offset;
    ++*(uint32_t *)user;
}

/* ---- narrowing ---- */

static bool estimate_value(void *user, const struct schema_value *value, struct schema_slot slot,
                           struct schema_span *ret_span) {
    struct prune_estimate *estimate = user;
    *ret_span = (struct schema_span){0};
    estimate->saved_bytes += value->stored->value_bytes - SCHEMA_SLOT_BYTES;
    if (slot.flags == 0 && slot.length_bytes > SCHEMA_SLOT_INLINE_BYTES)
        estimate->blob_bytes += runtime_row_blob_cost_bytes(slot.length_bytes);
    return true;
}

bool runtime_prune_resizes(const struct row_table *table) {
    return table->to_code != NULL && schema_conversion_resizes(table->to_code);
}

/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
static bool bounds_fit_slots(const struct schema_message *stored,
                             const struct schema_message *code) {
    for (uint32_t i = 0; stored->spans && i < stored->field_count; i++) {
        const struct schema_field *field = &stored->fields[i];
        const struct schema_field *own = join_find(code, field->number);
        if (own == NULL)
            continue;
        if (schema_is_slot(field) && own->kind != SCHEMA_SPAN &&
            own->max_bytes > schema_slot_room_bytes(field))
            return false;
        if (field->message != NULL && !bounds_fit_slots(field->message, own->message))
            return false;
    }
    return true;
}

bool runtime_prune_writes_fit(const struct row_table *table) {
    return bounds_fit_slots(table->schema->message, table->code->message);
}

bool runtime_prune_row_fits(const struct rows *rows, const struct row_table *table, uint64_t nth,
                            struct prune_estimate *estimate) {
    uint64_t stored[ROW_WORDS], narrow[ROW_WORDS];
    const struct schema_values values = {.give = estimate_value, .user = estimate};
    const void *row = runtime_generations_row(&table->rows, nth, stored);
    if (schema_convert_values(table->to_code, row, narrow, &values) != NULL)
        return false;
    /* A row in an older layout may have no slot for a blob's id. */
    return estimate->blob_bytes == 0 ||
           (nth < runtime_table_count(table->rows.list[0].rows) && rows->blobs.large != NULL);
}

bool runtime_prune_can_narrow(const struct rows *rows, const struct row_table *table) {
    struct prune_estimate estimate = {0};
    if (!runtime_prune_resizes(table))
        return false;
    for (uint64_t i = runtime_generations_count(&table->rows); i-- > 0;)
        if (!runtime_prune_row_fits(rows, table, i, &estimate))
            return false;
    return estimate.blob_bytes <= estimate.saved_bytes;
}

static void spill_slot(void *user, const struct schema_field *field, uint32_t offset) {
    struct pass *pass = user;
    struct state *state = pass->generation->rows->state;
    struct schema_slot slot = schema_slot_read(runtime_state_at(state, slot_offset(pass, offset)));
    if (pass->failed || slot.flags != 0 || slot.length_bytes <= SCHEMA_SLOT_INLINE_BYTES)
        return;
    slot.flags = SCHEMA_SLOT_BLOB;
    slot.reference = runtime_row_blob_write(pass->blobs, slot.bytes, slot.length_bytes);
    pass->failed = slot.reference == 0;
    if (!pass->failed)
        schema_slot_write(
            field, runtime_state_change(state, slot_offset(pass, offset), field->value_bytes),
            slot);
}

/* Visits the slots of a row that are narrower in the next layout, and stay slots. `next` may also be a
 * version's message, whose spans need the narrowest slot. */
/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
static void spill_message(struct pass *pass, const struct schema_message *message,
                          const struct schema_message *next, uint32_t offset) {
    for (uint32_t i = 0; message->spans && i < message->field_count; i++) {
        const struct schema_field *field = &message->fields[i];
        const struct schema_field *later = join_find(next, field->number);
        if (later == NULL)
            continue;
        if (later->kind == SCHEMA_SPAN &&
            (schema_is_slot(later) ? later->value_bytes : SCHEMA_SLOT_BYTES) < field->value_bytes)
            spill_slot(pass, field, offset + field->offset);
        for (uint32_t n = 0; field->message != NULL && (n == 0 || n < field->max_count); n++)
            spill_message(pass, field->message, later->message,
                          offset + field->offset + n * field->value_bytes);
    }
}

bool runtime_prune_spill_row(struct runtime *runtime, const struct row_table *table, uint32_t row) {
    struct pass pass = {.blobs = &runtime->rows.blobs, .generation = &table->rows.list[0]};
    seek(&pass, row);
    runtime->state.overdraws = true;
    spill_message(&pass, table->schema->message, table->code->message, 0);
    runtime->state.overdraws = false;
    return !pass.failed;
}

bool runtime_prune_spill_values(struct runtime *runtime, uint32_t place) {
    const struct deployed_application *application = &runtime->deployment->applications[place];
    struct pass pass = {.blobs = &runtime->rows.blobs};
    runtime->state.overdraws = true; /* the rows return more than that as they move */
    for (uint32_t t = 0; t < application->rows.table_count; t++) {
        const struct row_table *table = &application->rows.tables[t];
        const struct table *rows = table->rows.list[0].rows;
        if (!table->schema->message->spans || table->staged == NULL ||
            table->staged->to_rows == NULL)
            continue;
        pass.generation = &table->rows.list[0];
        for (uint32_t i = 0; i < runtime_table_count(rows); i++) {
            seek(&pass, i);
            spill_message(&pass, table->schema->message, table->staged->schema->message, 0);
        }
    }
    runtime->state.overdraws = false;
    return !pass.failed;
}

/* ---- discarding ---- */

static void discard_slot(void *user, const struct schema_field *field, uint32_t offset) {
    const struct pass *pass = user;
    struct state *state = pass->generation->rows->state;
    const uint64_t at = slot_offset(pass, offset);
    const struct schema_slot slot = schema_slot_read(runtime_state_at(state, at));
    if (slot.flags != SCHEMA_SLOT_BLOB)
        return;
    runtime_row_blob_discard(pass->blobs, runtime_row_blob_of(slot));
    memset(runtime_state_change(state, at, field->value_bytes), 0, field->value_bytes);
}

/* NULL: the whole table goes. */
static const struct schema_message *kept_message(const struct row_table *table) {
    return table->staged != NULL ? table->staged->schema->message : NULL;
}

bool runtime_prune_drops_slots(const struct row_table *table, uint32_t generation) {
    uint32_t count = 0;
    schema_slots_each(table->rows.list[generation].schema->message, kept_message(table), count_slot,
                      &count);
    return count > 0;
}

static void discard_slots(const struct rows *rows, const struct row_table *table,
                          uint32_t generation, uint32_t row) {
    struct pass pass = {.blobs = &rows->blobs, .generation = &table->rows.list[generation]};
    seek(&pass, row);
    schema_slots_each(pass.generation->schema->message, kept_message(table), discard_slot, &pass);
}

/* An index that was kept for an older version may read the discarded slots, and exists until the switch. */
void runtime_prune_discard_row(struct rows *rows, const struct row_table *table,
                               uint32_t generation, uint32_t row, uint64_t nth) {
    uint64_t room[ROW_WORDS], before[SCHEMA_INDEXES_MAX][BTREE_KEY_WORDS_MAX],
        key[BTREE_KEY_WORDS_MAX];
    const struct schema_index *indexes = table->schema->indexes;
    const uint32_t first_kept = table->code != NULL ? table->code->index_count : 0;
    for (uint32_t i = first_kept; i < table->schema->index_count; i++)
        runtime_index_key(rows, &indexes[i], runtime_generations_row(&table->rows, nth, room),
                          indexes[i].part_count, before[i]);
    discard_slots(rows, table, generation, row);
    for (uint32_t i = first_kept; i < table->schema->index_count; i++) {
        runtime_index_key(rows, &indexes[i], runtime_generations_row(&table->rows, nth, room),
                          indexes[i].part_count, key);
        if (memcmp(before[i], key, indexes[i].words * sizeof key[0]) == 0)
            continue;
        runtime_index_change(rows, table->first_index + i, before[i], false);
        runtime_index_change(rows, table->first_index + i, key, true);
    }
}

void runtime_prune_discard_values(struct runtime *runtime, uint32_t place) {
    const struct deployed_application *application = &runtime->deployment->applications[place];
    for (uint32_t t = 0; t < application->rows.table_count; t++) {
        const struct row_table *table = &application->rows.tables[t];
        for (uint32_t g = 0; g < table->rows.count; g++) {
            const uint32_t count = runtime_prune_drops_slots(table, g)
                                       ? runtime_table_count(table->rows.list[g].rows)
                                       : 0;
            for (uint32_t i = 0; i < count; i++)
                discard_slots(&runtime->rows, table, g, i);
        }
    }
}
