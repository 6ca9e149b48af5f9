#include "runtime/state/pages.h"

#include <assert.h>

static struct pages_head *head_change(struct state *state, uint64_t head_offset) {
    return runtime_state_change(state, head_offset, sizeof(struct pages_head));
}

static uint32_t *link_change(struct state *state, uint32_t page) {
    return runtime_state_change(state, (uint64_t)page << STATE_PAGE_SHIFT, sizeof(uint32_t));
}

/* The smallest free run that is large enough; its upper halves stay free. */
static uint32_t take_free(struct state *state, struct pages_head *head, uint32_t order) {
    uint32_t from = order;
    while (from < PAGES_ORDERS && head->free[from] == 0)
        from++;
    if (from == PAGES_ORDERS)
        return 0;
    uint32_t page = head->free[from];
    uint32_t *link = link_change(state, page);
    head->free[from] = *link;
    *link = 0;
    while (from > order) {
        uint32_t upper = page + (UINT32_C(1) << --from);
        *link_change(state, upper) = head->free[from];
        head->free[from] = upper;
    }
    return page;
}

uint32_t runtime_pages_take(struct state *state, uint64_t head_offset, uint32_t order) {
    struct pages_head *head = head_change(state, head_offset);
    assert(head->page_count == state->page_count && order < PAGES_ORDERS);
    uint32_t page = take_free(state, head, order);
    if (page != 0)
        return page;
    uint64_t end = state->page_count + (UINT64_C(1) << order);
    if (end > head->page_limit)
        return 0;
    page = state->page_count;
    if (runtime_state_extend(state, end) != 0) {
        state->failed = true;
        return 0;
    }
    head->page_count = (uint32_t)end;
    return page;
}

void runtime_pages_give_back(struct state *state, uint64_t head_offset, uint32_t page,
                             uint32_t order) {
    struct pages_head *head = head_change(state, head_offset);
    *link_change(state, page) = head->free[order];
    head->free[order] = page;
}
