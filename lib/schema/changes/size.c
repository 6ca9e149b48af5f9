/* Bytes per row, and the size of the state once all rows have moved. */
#include <inttypes.h>

#include "schema/changes/changes.h"
#include "schema/slots.h"

#define KIB UINT64_C(1024)
#define MIB (KIB * KIB)
#define GIB (KIB * MIB)
#define SIZE_TEXT_BYTES 32

_Static_assert(SCHEMA_SLOT_BYTES == 32 && SCHEMA_SLOT_INLINE_BYTES == 28, "as the notes say");

static uint32_t index_bytes(const struct changes *c, const struct schema_table *table) {
    uint32_t bytes = 0;
    if (c->basis->indexes_bytes != NULL)
        return c->basis->indexes_bytes(table);
    for (uint32_t i = 0; i < table->index_count; i++)
        bytes += table->indexes[i].words * (uint32_t)sizeof(uint64_t);
    return bytes;
}

bool changes_table_size(struct changes *c, const struct changes_table *t, bool changed) {
    uint32_t (*row_bytes)(const struct schema_table *table) = c->basis->row_bytes;
    char note[128];
    if (row_bytes == NULL)
        return false;
    uint32_t state_bytes = row_bytes(t->after), indexes_bytes = index_bytes(c, t->after);
    uint32_t after_bytes = state_bytes + indexes_bytes, before_bytes = after_bytes;
    if (t->before != NULL)
        before_bytes = row_bytes(t->before) + index_bytes(c, t->before);
    snprintf(note, sizeof note, "%u in the state, %u in indexes%s", state_bytes, indexes_bytes,
             t->after->message->spans ? ", plus unbounded values of more than 28 bytes" : "");
    if (before_bytes != after_bytes)
        changes_add(c, 0, t->name, note, "%u -> %u bytes per row", before_bytes, after_bytes);
    else if (changed)
        changes_add(c, 0, t->name, note, "%u bytes per row", after_bytes);
    if (t->before != NULL && c->basis->indexes_bytes != NULL) {
        /* Sizes of string keys are estimates, so this can exceed what a dropped index took. */
        const uint64_t dropped_bytes = t->rows * index_bytes(c, t->before);
        c->plan->after_bytes += t->rows * indexes_bytes;
        c->plan->after_bytes -=
            dropped_bytes < c->plan->after_bytes ? dropped_bytes : c->plan->after_bytes;
    }
    if (t->before == NULL || schema_message_same(t->before->message, t->after->message))
        return false;
    c->plan->after_bytes += t->rows * state_bytes - t->settled_bytes;
    return t->rows > 0 && state_bytes > row_bytes(t->before);
}

static const char *size_text(uint64_t bytes, char ret_text[SIZE_TEXT_BYTES]) {
    uint64_t unit = bytes >= GIB ? GIB : bytes >= MIB ? MIB : KIB;
    uint64_t tenths = (10 * bytes + unit / 2) / unit;
    const char *name = unit == GIB ? "GiB" : unit == MIB ? "MiB" : "KiB";
    snprintf(ret_text, SIZE_TEXT_BYTES, "%" PRIu64 ".%" PRIu64 " %s", tenths / 10, tenths % 10,
             name);
    return ret_text;
}

void changes_state_size(struct changes *c, bool rows_grow) {
    const struct schema_plan_basis *basis = c->basis;
    char used[SIZE_TEXT_BYTES], after[SIZE_TEXT_BYTES], total[SIZE_TEXT_BYTES];
    char note[SCHEMA_ERROR_BYTES] = "";
    if (basis->row_bytes == NULL)
        return;
    uint64_t needed_bytes =
        (100 * c->plan->after_bytes + SCHEMA_PLAN_FULL_PERCENT - 1) / SCHEMA_PLAN_FULL_PERCENT;
    bool refused = rows_grow && needed_bytes > basis->state_bytes;
    if (refused)
        snprintf(note, sizeof note,
                 "larger rows may fill at most %d %% of state-bytes: first run `maroonctl set "
                 "state-bytes %" PRIu64
                 "M` or more, or leave out max_bytes and max_count: from level 8 "
                 "on, an unbounded field takes 32 bytes per row plus the size of a longer value",
                 SCHEMA_PLAN_FULL_PERCENT, (needed_bytes + MIB - 1) / MIB);
    changes_add(c, refused ? SCHEMA_REFUSED : 0, "state", note, "%s -> %s of %s",
                size_text(basis->used_bytes, used), size_text(c->plan->after_bytes, after),
                size_text(basis->state_bytes, total));
}
