#include "runtime/deploy/waste.h"

#include "runtime/internal.h"

#define CLEANED_PAGES 256 /* in one epoch */
#define SWEPT_SLOTS 4096  /* in one epoch */

/* In the first bytes of a run. */
struct waste {
    uint32_t next; /* run; 0: none */
    uint16_t order;
    uint16_t has_rows; /* 1: the run starts with a struct waste_rows */
    uint32_t left;     /* pages from the first on that may hold anything */
};

/* Overwrites the first rows of a run, whose blobs have been discarded. */
struct waste_rows {
    struct waste waste;
    uint32_t first, end; /* these rows may still own blobs */
    uint32_t row_bytes, slot_count;
    uint32_t slot_offsets[]; /* in a row */
};

static const struct waste *waste_at(const struct runtime *runtime, uint32_t page) {
    return runtime_state_at(&runtime->state, (uint64_t)page << STATE_PAGE_SHIFT);
}

static void *waste_change(struct runtime *runtime, uint32_t page, uint64_t length_bytes) {
    return runtime_state_change(&runtime->state, (uint64_t)page << STATE_PAGE_SHIFT, length_bytes);
}

static uint32_t first_page(const struct runtime *runtime) {
    const struct deployed_head *head = runtime_state_at(&runtime->state, REGION_DEPLOYED_OFFSET);
    return head->waste;
}

static void set_first_page(struct runtime *runtime, uint32_t page) {
    struct deployed_head *head =
        runtime_state_change(&runtime->state, REGION_DEPLOYED_OFFSET, sizeof *head);
    head->waste = page;
}

static uint64_t rows_head_bytes(uint32_t slot_count) {
    return sizeof(struct waste_rows) + (uint64_t)slot_count * sizeof(uint32_t);
}

static void visit_row(const struct waste_rows *rows, uint32_t row,
                      void (*visit)(void *user, struct schema_slot slot), void *user) {
    const uint8_t *at = (const uint8_t *)rows + (uint64_t)row * rows->row_bytes;
    for (uint32_t i = 0; i < rows->slot_count; i++)
        visit(user, schema_slot_read(at + rows->slot_offsets[i]));
}

static void discard_slot(void *blobs, struct schema_slot slot) {
    if (slot.flags == SCHEMA_SLOT_BLOB)
        runtime_row_blob_discard(blobs, runtime_row_blob_of(slot));
}

/* ---- discarding ---- */

void runtime_waste(struct runtime *runtime, uint32_t page, uint32_t order, uint64_t used_pages) {
    struct waste *waste = waste_change(runtime, page, sizeof *waste);
    *waste = (struct waste){.next = first_page(runtime),
                            .order = (uint16_t)order,
                            .left = used_pages == 0 ? 1 : (uint32_t)used_pages};
    set_first_page(runtime, page);
}

/* Returns how many of an array's first `used_count` elements are in its last segment. */
static uint64_t used_in_last(const struct segments *segments, uint64_t used_count) {
    const uint64_t before = runtime_segments_room_without(segments, 1);
    return used_count > before ? used_count - before : 0;
}

static void waste_last_segment(struct runtime *runtime, struct segments *segments,
                               uint64_t used_count) {
    struct segment_list *list =
        runtime_state_change(&runtime->state, segments->list_offset, sizeof *list);
    const uint64_t used_bytes = used_in_last(segments, used_count) * segments->element_bytes;
    const uint64_t pages = (used_bytes + STATE_PAGE_BYTES - 1) / STATE_PAGE_BYTES;
    const uint32_t nth = --segments->more_count, order = runtime_segments_order(segments, nth);
    runtime_waste(runtime, list->pages[nth], order,
                  pages < UINT64_C(1) << order ? pages : UINT64_C(1) << order);
    list->pages[nth] = 0;
}

void runtime_waste_segments(struct runtime *runtime, struct segments *segments,
                            uint64_t used_count) {
    while (segments->more_count > 0)
        waste_last_segment(runtime, segments, used_count);
}

struct slots {
    uint32_t count, base; /* `base` turns an offset in the message into one in the row */
    uint32_t offsets[ROW_WORDS * sizeof(uint64_t) / SCHEMA_SLOT_BYTES];
};

static void add_slot(void *user, const struct schema_field *field, uint32_t offset) {
    struct slots *slots = user;
    (void)field;
    assert(slots->count < sizeof slots->offsets / sizeof slots->offsets[0]);
    slots->offsets[slots->count++] = slots->base + offset;
}

void runtime_waste_rows(struct runtime *runtime, const struct generation *generation) {
    struct table *table = generation->rows;
    struct slots slots = {.base = table->value_at - generation->schema->key_bytes};
    schema_slots_each(generation->schema->message, NULL, add_slot, &slots);
    const uint64_t head_bytes = rows_head_bytes(slots.count);
    const uint32_t head_rows = (uint32_t)((head_bytes - 1) / table->entry_bytes + 1);
    assert(table->entries.first_count == 0);
    for (uint32_t end = runtime_table_count(table); slots.count && table->entries.more_count;) {
        const uint32_t count = (uint32_t)used_in_last(&table->entries, end), start = end - count;
        for (uint32_t row = 0; row < count && row < head_rows; row++)
            for (uint32_t i = 0; i < slots.count; i++)
                discard_slot(
                    &runtime->rows.blobs,
                    schema_slot_read(runtime_table_at(table, start + row) + slots.offsets[i]));
        waste_last_segment(runtime, &table->entries, end);
        end = start;
        if (count <= head_rows)
            continue;
        struct waste_rows *rows = waste_change(runtime, first_page(runtime), head_bytes);
        *rows = (struct waste_rows){rows->waste, head_rows, count, table->entry_bytes, slots.count};
        rows->waste.has_rows = 1;
        memcpy(rows->slot_offsets, slots.offsets, slots.count * sizeof slots.offsets[0]);
    }
}

/* ---- after an epoch ---- */

static void sweep(struct runtime *runtime, uint32_t page) {
    struct waste_rows *rows = waste_change(runtime, page, sizeof *rows);
    for (uint32_t swept = 0; swept < SWEPT_SLOTS && rows->first < rows->end;
         swept += rows->slot_count)
        visit_row(rows, rows->first++, discard_slot, &runtime->rows.blobs);
    rows->waste.has_rows = rows->first < rows->end;
}

static void clean(struct runtime *runtime, uint64_t page) {
    if (runtime->state.flags[page] & STATE_PAGE_TOUCHED)
        memset(waste_change(runtime, (uint32_t)page, STATE_PAGE_BYTES), 0, STATE_PAGE_BYTES);
}

/* From the last page to the first, which records the progress. */
void runtime_waste_clean(struct runtime *runtime) {
    uint32_t page = first_page(runtime);
    for (uint32_t cleaned = 0; page != 0 && cleaned < CLEANED_PAGES; cleaned++) {
        struct waste *waste = waste_change(runtime, page, sizeof *waste);
        if (waste->has_rows) {
            sweep(runtime, page);
            return;
        }
        if (--waste->left > 0) {
            clean(runtime, (uint64_t)page + waste->left);
            continue;
        }
        const struct waste last = *waste;
        clean(runtime, page);
        runtime_pages_give_back(&runtime->state, REGION_GROWTH_OFFSET, page, last.order);
        set_first_page(runtime, page = last.next);
    }
}

bool runtime_waste_remains(const struct runtime *runtime) {
    return first_page(runtime) != 0;
}

/* ---- the check ---- */

static bool rows_hold(const struct waste_rows *rows) {
    const uint64_t used_bytes = (uint64_t)rows->waste.left << STATE_PAGE_SHIFT;
    bool holds = rows->slot_count > 0 && rows->first < rows->end &&
                 rows_head_bytes(rows->slot_count) <= (uint64_t)rows->first * rows->row_bytes &&
                 (uint64_t)rows->end * rows->row_bytes <= used_bytes;
    for (uint32_t i = 0; holds && i < rows->slot_count; i++)
        holds = (uint64_t)rows->slot_offsets[i] + SCHEMA_SLOT_BYTES <= rows->row_bytes;
    return holds;
}

bool runtime_waste_holds(const struct runtime *runtime) {
    const uint64_t page_count = runtime->state.page_count;
    uint32_t page = first_page(runtime);
    for (uint64_t runs = 0; page != 0; runs++) {
        if (runs > page_count || page >= page_count)
            return false;
        const struct waste *waste = waste_at(runtime, page);
        if (waste->order >= PAGES_ORDERS || page + (UINT64_C(1) << waste->order) > page_count ||
            waste->left == 0 || waste->left > UINT64_C(1) << waste->order ||
            waste->has_rows > runtime_has(runtime, FEATURE_MANY_VERSIONS) ||
            (waste->has_rows && !rows_hold((const struct waste_rows *)waste)))
            return false;
        page = waste->next;
    }
    return true;
}

void runtime_waste_runs(const struct runtime *runtime,
                        void (*take)(void *user, uint32_t page, uint32_t order), void *user) {
    for (uint32_t page = first_page(runtime); page != 0; page = waste_at(runtime, page)->next)
        take(user, page, waste_at(runtime, page)->order);
}

void runtime_waste_slots(const struct runtime *runtime,
                         void (*visit)(void *user, struct schema_slot slot), void *user) {
    for (uint32_t page = first_page(runtime); page != 0; page = waste_at(runtime, page)->next) {
        const struct waste_rows *rows = (const struct waste_rows *)waste_at(runtime, page);
        for (uint32_t row = rows->first; rows->waste.has_rows && row < rows->end; row++)
            visit_row(rows, row, visit, user);
    }
}
