#include "runtime/state/page_log.h"

#define RUN_PAGES (UINT32_C(1) << PAGE_LOG_ORDER)

struct page_link {
    uint32_t next; /* 0: this is the log's last page */
    uint32_t run;  /* the first page of its run */
};

static uint32_t page_of(uint64_t position) {
    return (uint32_t)(position >> STATE_PAGE_SHIFT);
}

static uint64_t start_of(uint32_t page) {
    return ((uint64_t)page << STATE_PAGE_SHIFT) + sizeof(struct page_link);
}

static uint32_t bytes_after(uint64_t position) {
    return STATE_PAGE_BYTES - (uint32_t)(position % STATE_PAGE_BYTES);
}

static struct page_link link_of(const struct state *state, uint32_t page) {
    return *(const struct page_link *)runtime_state_at(state, (uint64_t)page << STATE_PAGE_SHIFT);
}

static struct page_link *link_change(struct state *state, uint32_t page) {
    return runtime_state_change(state, (uint64_t)page << STATE_PAGE_SHIFT,
                                sizeof(struct page_link));
}

static bool ends_run(const struct state *state, uint32_t page) {
    return page == link_of(state, page).run + RUN_PAGES - 1;
}

/* Starts the page after `last`, which is 0 in an empty log. Returns its first position, or 0. */
static uint64_t add_page(struct state *state, uint64_t pages_offset, uint32_t last) {
    const bool new_run = last == 0 || ends_run(state, last);
    const uint32_t page =
        new_run ? runtime_pages_take(state, pages_offset, PAGE_LOG_ORDER) : last + 1;
    if (page == 0) {
        state->failed = true;
        return 0;
    }
    link_change(state, page)->run = new_run ? page : link_of(state, last).run;
    if (last != 0)
        link_change(state, last)->next = page;
    return start_of(page);
}

uint64_t runtime_page_log_append(struct state *state, uint64_t pages_offset, struct page_log *log,
                                 const void *bytes, uint32_t length_bytes) {
    if (log->next == 0)
        log->first = log->next = add_page(state, pages_offset, 0);
    const uint64_t position = log->next;
    for (uint32_t done = 0, part; done < length_bytes && !state->failed; done += part) {
        const uint32_t room_bytes = bytes_after(log->next);
        part = length_bytes - done < room_bytes ? length_bytes - done : room_bytes;
        memcpy(runtime_state_change(state, log->next, part), (const uint8_t *)bytes + done, part);
        if (runtime_page_log_padded(part) == room_bytes)
            log->next = add_page(state, pages_offset, page_of(log->next));
        else
            log->next += runtime_page_log_padded(part);
    }
    return position;
}

uint64_t runtime_page_log_read(const struct state *state, uint64_t position, void *ret_bytes,
                               uint64_t length_bytes) {
    for (uint64_t done = 0, part; done < length_bytes; done += part) {
        const uint32_t room_bytes = bytes_after(position);
        part = length_bytes - done < room_bytes ? length_bytes - done : room_bytes;
        if (ret_bytes != NULL)
            memcpy((uint8_t *)ret_bytes + done, runtime_state_at(state, position), part);
        position =
            part == room_bytes ? start_of(link_of(state, page_of(position)).next) : position + part;
    }
    return position;
}

/* Returns the page's link. */
static struct page_link clear_page(struct state *state, uint32_t page) {
    const struct page_link link = link_of(state, page);
    memset(runtime_state_change(state, (uint64_t)page << STATE_PAGE_SHIFT, STATE_PAGE_BYTES), 0,
           STATE_PAGE_BYTES);
    return link;
}

void runtime_page_log_drop(struct state *state, uint64_t pages_offset, struct page_log *log,
                           uint64_t position) {
    for (uint32_t page = page_of(log->first); page != page_of(position);) {
        const bool frees = ends_run(state, page);
        const struct page_link link = clear_page(state, page);
        if (frees)
            runtime_pages_give_back(state, pages_offset, link.run, PAGE_LOG_ORDER);
        page = link.next;
    }
    log->first = position;
    if (position != log->next)
        return;
    runtime_pages_give_back(state, pages_offset, clear_page(state, page_of(position)).run,
                            PAGE_LOG_ORDER);
    *log = (struct page_log){0};
}

static bool is_position(const struct state *state, uint64_t position) {
    return position < state->length_bytes && position % 8 == 0 &&
           position >= start_of(page_of(position));
}

bool runtime_page_log_valid(const struct state *state, const struct page_log *log,
                            uint64_t *ret_length_bytes) {
    *ret_length_bytes = 0;
    if (log->first == 0 || !is_position(state, log->first) || !is_position(state, log->next))
        return log->first == 0 && log->next == 0;
    uint64_t position = log->first;
    for (uint32_t count = 0; count < state->page_count; count++) {
        const uint32_t page = page_of(position);
        const struct page_link link = link_of(state, page);
        if (link.run == 0 || link.run > page || page - link.run >= RUN_PAGES)
            return false;
        if (page == page_of(log->next)) {
            *ret_length_bytes += log->next - position;
            return position <= log->next && *ret_length_bytes > 0;
        }
        if (link.next >= state->page_count || (!ends_run(state, page) && link.next != page + 1) ||
            link_of(state, link.next).run != (ends_run(state, page) ? link.next : link.run))
            return false;
        *ret_length_bytes += bytes_after(position);
        position = start_of(link.next);
    }
    return false; /* a cycle */
}

void runtime_page_log_runs(const struct state *state, const struct page_log *log,
                           void (*take)(void *user, uint32_t page, uint32_t order), void *user) {
    for (uint32_t page = page_of(log->first); page != 0;) {
        const uint32_t run = link_of(state, page).run;
        take(user, run, PAGE_LOG_ORDER);
        page = link_of(state, page_of(log->next)).run == run
                   ? 0
                   : link_of(state, run + RUN_PAGES - 1).next;
    }
}
