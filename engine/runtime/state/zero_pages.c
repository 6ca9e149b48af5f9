#include "runtime/state/zero_pages.h"

#include <stdlib.h>

#define BLOCK_PAGES (SPAN_LARGE_BYTES >> STATE_PAGE_SHIFT)
#define STEP_BLOCKS 256        /* whose flags one call reads */
#define STEP_CHANGED_BLOCKS 16 /* of those, the blocks with recently written pages */
/* Each can cost the process two of its mappings, of which Linux allows 65,530 by default. */
#define SPLIT_BLOCKS_MAX 8192

struct block {
    uint64_t number;
    uint64_t first, end; /* pages; the region's first and last block may be incomplete */
};

static uint8_t *page_at(const struct state *state, uint64_t page) {
    return state->base + (page << STATE_PAGE_SHIFT);
}

static struct block block_from(const struct state *state, uint64_t first) {
    const uint64_t lead_pages = ((uintptr_t)state->base >> STATE_PAGE_SHIFT) % BLOCK_PAGES;
    const uint64_t number = (lead_pages + first) / BLOCK_PAGES;
    const uint64_t end = (number + 1) * BLOCK_PAGES - lead_pages;
    return (struct block){number, first, end < state->page_count ? end : state->page_count};
}

/* ---- finding empty pages ---- */

static bool is_empty(uint8_t flags) {
    return !(flags & STATE_PAGE_TOUCHED) || (flags & STATE_PAGE_ZERO);
}

/* Whether a page of the block was written, and has not been examined since. */
static bool has_changed(const struct state *state, struct block block) {
    const uint64_t touched = STATE_PAGE_TOUCHED * UINT64_C(0x0101010101010101);
    uint64_t page = block.first, changed = 0;
    for (uint64_t flags; page + sizeof flags <= block.end; page += sizeof flags) {
        memcpy(&flags, &state->flags[page], sizeof flags);
        changed |= flags & ~(flags / STATE_PAGE_EXAMINED);
    }
    for (; page < block.end; page++)
        changed |= state->flags[page] & ~(state->flags[page] / STATE_PAGE_EXAMINED);
    return (changed & touched) != 0;
}

/* A current hash saves the cache miss of reading a page that is in use. */
static bool is_zero(const struct state *state, uint64_t page) {
    static const uint8_t ZEROS[STATE_PAGE_BYTES];
    if (!(state->flags[page] & STATE_PAGE_DIRTY) &&
        memcmp(&state->tree.levels[0].nodes[page], ZEROS, sizeof(struct wire_hash)) != 0)
        return false;
    return memcmp(page_at(state, page), ZEROS, STATE_PAGE_BYTES) == 0;
}

struct survey {
    uint64_t examined_count, emptied_count; /* in this sweep */
    uint64_t empty_count;
};

static struct survey survey_block(struct state *state, struct block block) {
    struct survey survey = {0};
    for (uint64_t page = block.first; page < block.end; page++) {
        uint8_t *flags = &state->flags[page];
        if ((*flags & (STATE_PAGE_IDLE | STATE_PAGE_EXAMINED)) == STATE_PAGE_IDLE) {
            *flags |= STATE_PAGE_EXAMINED | (is_zero(state, page) ? STATE_PAGE_ZERO : 0);
            survey.examined_count++;
            survey.emptied_count += is_empty(*flags);
        } else if (*flags & STATE_PAGE_TOUCHED) {
            *flags |= STATE_PAGE_IDLE;
        }
        survey.empty_count += is_empty(*flags);
    }
    return survey;
}

/* ---- releasing them ---- */

/* The kernel would gradually refill a partly released block in order to make a huge page of it. */
static void set_split(struct state *state, struct block block, bool split) {
    struct state_sweep *sweep = &state->sweep;
    const bool was_split = block.number < sweep->block_count && sweep->split[block.number];
    if (split == was_split || block.end - block.first < BLOCK_PAGES ||
        (split && sweep->split_count == SPLIT_BLOCKS_MAX))
        return;
    if (block.number >= sweep->block_count) {
        const uint64_t count = 2 * block.number + 1;
        bool *larger = realloc(sweep->split, count * sizeof *larger);
        if (larger == NULL)
            return;
        memset(larger + sweep->block_count, 0, (count - sweep->block_count) * sizeof *larger);
        sweep->split = larger;
        sweep->block_count = count;
    }
    sweep->split[block.number] = split;
    sweep->split_count = split ? sweep->split_count + 1 : sweep->split_count - 1;
    if (split)
        runtime_span_small(page_at(state, block.first), SPAN_LARGE_BYTES);
    else
        runtime_span_large(page_at(state, block.first), SPAN_LARGE_BYTES);
}

/* Pages that were never written are resident too if they share a huge page with others. */
static void release_empty(const struct state *state, struct block block) {
    for (uint64_t first = block.first, end; first < block.end; first = end + 1) {
        for (end = first; end < block.end && is_empty(state->flags[end]);)
            end++;
        if (end > first)
            runtime_span_discard(page_at(state, first), (end - first) << STATE_PAGE_SHIFT);
    }
}

/* Returns whether it has examined any page. */
static bool sweep_block(struct state *state, struct block block) {
    const struct survey survey = survey_block(state, block);
    if (survey.empty_count < (block.end - block.first) / 4) {
        set_split(state, block, false);
    } else if (survey.emptied_count > 0) {
        set_split(state, block, survey.empty_count < block.end - block.first);
        release_empty(state, block);
    }
    return survey.examined_count > 0;
}

bool runtime_zero_pages_release(struct state *state) {
    struct state_sweep *sweep = &state->sweep;
    bool examined = false;
    assert(!state->undo_on);
    for (uint32_t blocks = 0, changed_blocks = 0; sweep->next_page < state->page_count; blocks++) {
        if (examined || blocks == STEP_BLOCKS || changed_blocks == STEP_CHANGED_BLOCKS)
            return true;
        const struct block block = block_from(state, sweep->next_page);
        sweep->next_page = block.end;
        if (has_changed(state, block)) {
            changed_blocks++;
            examined = sweep_block(state, block);
        }
    }
    sweep->next_page = 0;
    return false;
}
