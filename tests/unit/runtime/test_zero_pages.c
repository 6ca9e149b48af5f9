/* Sweeps release the pages that hold only zeros, and change neither content nor hashes. */
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "runtime/internal.h"
#include "runtime/reclaim.h"
#include "runtime/state/zero_pages.h"
#include "support.h"

#define PAGES 4096
#define RUN_PAGES 16
#define COLLAPSE 25 /* MADV_COLLAPSE: what khugepaged does, at once. Linux 6.1 */

static struct state region_state;

static uint8_t *page_change(struct state *state, uint64_t page) {
    return runtime_state_change(state, page << STATE_PAGE_SHIFT, STATE_PAGE_BYTES);
}

static void fill_pages(struct state *state, int value) {
    for (uint64_t page = 0; page < PAGES; page++)
        memset(page_change(state, page), value, STATE_PAGE_BYTES);
}

static void sweep(struct state *state) {
    while (runtime_zero_pages_release(state))
        ;
}

/* A page counts again once it has been read. */
static uint32_t resident_pages(const struct state *state) {
    unsigned char resident[PAGES];
    uint32_t count = 0;
    assert_int_equal(mincore(state->base, state->length_bytes, resident), 0);
    for (uint32_t i = 0; i < PAGES; i++)
        count += resident[i] & 1;
    return count;
}

static int open_full(void **state) {
    *state = &region_state;
    assert_int_equal(runtime_state_open(&region_state, (uint64_t)PAGES * STATE_PAGE_BYTES, 4096),
                     0);
    runtime_span_large(region_state.base, region_state.length_bytes);
    fill_pages(&region_state, 1);
    return 0;
}

static int close_state(void **state) {
    runtime_state_close(*state);
    return 0;
}

static void the_second_sweep_releases_pages_that_were_never_hashed(void **opened) {
    struct state *state = *opened;
    fill_pages(state, 0);
    sweep(state);
    assert_int_equal(resident_pages(state), PAGES);
    sweep(state);
    assert_int_equal(resident_pages(state), 0);
}

static void a_write_at_any_stage_keeps_the_page(void **opened) {
    struct state *state = *opened;
    for (uint32_t sweeps = 0; sweeps < 4; sweeps++) {
        fill_pages(state, 0);
        (void)runtime_state_root(state);
        for (uint32_t i = 0; i < sweeps; i++)
            sweep(state);
        for (uint64_t page = 0; page < PAGES; page += 3) {
            page_change(state, page)[STATE_PAGE_BYTES - 1] = 7;
            (void)page_change(state, page + 1 < PAGES ? page + 1 : 1);
        }
        sweep(state);
        sweep(state);
        for (uint64_t page = 0; page < PAGES; page++)
            assert_int_equal(state->base[((page + 1) << STATE_PAGE_SHIFT) - 1], page % 3 ? 0 : 7);
    }
}

/* The links of free runs keep a page of each block in use. */
static void a_partly_released_block_does_not_become_a_huge_page_again(void **opened) {
    struct state *state = *opened;
    fill_pages(state, 0);
    for (uint64_t page = 0; page < PAGES; page += RUN_PAGES)
        *page_change(state, page) = 1;
    const struct wire_hash hash = runtime_state_root(state);
    sweep(state);
    sweep(state);
    for (uint64_t at = -(uintptr_t)state->base % SPAN_LARGE_BYTES; at < state->length_bytes;
         at += SPAN_LARGE_BYTES)
        (void)madvise(state->base + at, SPAN_LARGE_BYTES, COLLAPSE);
    assert_int_equal(resident_pages(state), PAGES / RUN_PAGES);
    runtime_state_touch(state, 0, state->length_bytes);
    assert_same_hash(runtime_state_root(state), hash);
    fill_pages(state, 1);
    sweep(state);
    assert_int_equal(state->sweep.split_count, 0);
}

/* Whether one mapping that asks for huge pages has the whole block of this address. */
static bool may_be_huge(uintptr_t address) {
    const uintptr_t block = address / SPAN_LARGE_BYTES * SPAN_LARGE_BYTES;
    FILE *maps = fopen("/proc/self/smaps", "re");
    bool inside = false, advised = false;
    unsigned long first, end;
    assert_non_null(maps);
    for (char line[512]; fgets(line, sizeof line, maps) != NULL;)
        if (sscanf(line, "%lx-%lx", &first, &end) == 2)
            inside = first <= block && block + SPAN_LARGE_BYTES <= end;
        else if (inside && strstr(line, "VmFlags:") != NULL)
            advised = strstr(line, " hg") != NULL;
    assert_int_equal(fclose(maps), 0);
    return advised;
}

static void a_table_smaller_than_a_huge_page_gets_one(void **unused) {
    struct state state;
    struct segments segments;
    (void)unused;
    if (access("/sys/kernel/mm/transparent_hugepage", F_OK) != 0)
        skip();
    assert_int_equal(runtime_state_open(&state, (uint64_t)PAGES * STATE_PAGE_BYTES, 4096), 0);
    *(struct pages_head *)page_change(&state, 1) =
        (struct pages_head){.page_count = PAGES, .page_limit = 2 * PAGES};
    runtime_segments_shape(&segments, 0, 0, STATE_PAGE_BYTES);
    assert_true(
        runtime_segments_load(&segments, &state, UINT64_C(2) * STATE_PAGE_BYTES, STATE_PAGE_BYTES));
    for (uint32_t i = 0; i < 8; i++) { /* segments of 4 to 512 KiB */
        assert_true(runtime_segments_add(&segments, &state));
        assert_int_equal(may_be_huge((uintptr_t)state.base + state.length_bytes - 1), i >= 6);
    }
    runtime_state_close(&state);
}

static int discard(void *user, const void *bytes, size_t length_bytes) {
    (void)user, (void)bytes, (void)length_bytes;
    return 0;
}

static void a_snapshot_in_progress_keeps_released_pages(void **unused) {
    const struct runtime_config config = small_config();
    struct feed *feed = feed_new(&config);
    struct state *state = &feed->runtime->state;
    const uint64_t first = state->page_count - 1024;
    struct runtime_snapshot_info info;
    (void)unused;
    for (uint64_t page = first; page < state->page_count; page++)
        *page_change(state, page) = page % 2;
    const struct wire_hash hash = runtime_state_hash(feed->runtime);
    assert_int_equal(runtime_snapshot_begin(feed->runtime), 0);
    for (uint64_t page = first + 1; page < state->page_count; page += 2)
        *page_change(state, page) = 0;
    for (uint32_t sweeps = 0; sweeps < 2;)
        sweeps += !runtime_reclaim(feed->runtime);
    assert_int_equal(runtime_snapshot_step(feed->runtime, UINT32_MAX, discard, NULL, &info), 0);
    assert_same_hash(info.state_hash, hash);
    feed_free(feed);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_second_sweep_releases_pages_that_were_never_hashed,
                                        open_full, close_state),
        cmocka_unit_test_setup_teardown(a_write_at_any_stage_keeps_the_page, open_full,
                                        close_state),
        cmocka_unit_test_setup_teardown(a_partly_released_block_does_not_become_a_huge_page_again,
                                        open_full, close_state),
        cmocka_unit_test(a_table_smaller_than_a_huge_page_gets_one),
        cmocka_unit_test(a_snapshot_in_progress_keeps_released_pages)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
