/* What a prune does to the slots of rows, before they start to move to the new layout: it discards the
 * blobs of the tables and fields that go, and moves values out of slots that become narrower. A move
 * then copies slots as they are, and never has to write or free a blob. O(rows with slots). */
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

static void run_pass(struct pass *pass, const struct schema_message *kept,
                     schema_slot_callback callback) {
    const struct table *rows = pass->generation->rows;
    for (uint32_t i = 0; i < runtime_table_count(rows); i++) {
        pass->value_offset = runtime_segments_at(&rows->entries, i) + rows->value_at;
        schema_slots_each(pass->generation->schema->message, kept, callback, pass);
    }
}

static void count_slot(void *user, const struct schema_field *field, uint32_t offset) {
    (void)field, (void)offset;
    ++*(uint32_t *)user;
}

/* ---- narrowing ---- */

struct estimate {
    uint64_t saved_bytes, blob_bytes;
};

static bool estimate_value(void *user, const struct schema_value *value, struct schema_slot slot,
                           struct schema_span *ret_span) {
    struct estimate *estimate = user;
    *ret_span = (struct schema_span){0};
    estimate->saved_bytes += value->stored->value_bytes - SCHEMA_SLOT_BYTES;
    if (slot.flags == 0 && slot.length_bytes > SCHEMA_SLOT_INLINE_BYTES)
        estimate->blob_bytes += runtime_row_blob_cost_bytes(slot.length_bytes);
    return true;
}

bool runtime_prune_can_narrow(const struct rows *rows, const struct row_table *table) {
    uint64_t stored[ROW_WORDS], narrow[ROW_WORDS];
    struct estimate estimate = {0};
    const struct schema_values values = {.give = estimate_value, .user = &estimate};
    const uint64_t newest_count = runtime_table_count(table->rows.list[0].rows);
    if (table->to_code == NULL || !schema_conversion_resizes(table->to_code))
        return false;
    for (uint64_t i = runtime_generations_count(&table->rows); i-- > 0;) {
        const void *row = runtime_generations_row(&table->rows, i, stored);
        if (schema_convert_values(table->to_code, row, narrow, &values) != NULL)
            return false;
        if (estimate.blob_bytes > 0 && (i >= newest_count || rows->blobs.large == NULL))
            return false; /* a row in an older layout may have no slot for the blob's id */
    }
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

/* Visits the slots of a row that are narrower in the next layout, and stay slots. */
/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
static void spill_message(struct pass *pass, const struct schema_message *message,
                          const struct schema_message *next, uint32_t offset) {
    for (uint32_t i = 0; message->spans && i < message->field_count; i++) {
        const struct schema_field *field = &message->fields[i];
        const struct schema_field *later = join_find(next, field->number);
        if (later == NULL)
            continue;
        if (schema_is_slot(later) && later->value_bytes < field->value_bytes)
            spill_slot(pass, field, offset + field->offset);
        for (uint32_t n = 0; field->message != NULL && (n == 0 || n < field->max_count); n++)
            spill_message(pass, field->message, later->message,
                          offset + field->offset + n * field->value_bytes);
    }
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
            pass.value_offset = runtime_segments_at(&rows->entries, i) + rows->value_at;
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

void runtime_prune_discard_values(struct runtime *runtime, uint32_t place) {
    const struct deployed_application *application = &runtime->deployment->applications[place];
    for (uint32_t t = 0; t < application->rows.table_count; t++) {
        const struct row_table *table = &application->rows.tables[t];
        const struct schema_message *kept =
            table->staged != NULL ? table->staged->schema->message : NULL;
        for (uint32_t g = 0; g < table->rows.count; g++) {
            struct pass pass = {.blobs = &runtime->rows.blobs, .generation = &table->rows.list[g]};
            uint32_t dropped_count = 0;
            schema_slots_each(pass.generation->schema->message, kept, count_slot, &dropped_count);
            if (dropped_count > 0)
                run_pass(&pass, kept, discard_slot);
        }
    }
}
