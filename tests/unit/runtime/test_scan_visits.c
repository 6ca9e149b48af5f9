/* Several open scans among random writes, against a model of the rows that each may still return. */
#include "keys.h"
#include "tests/unit/seed.h"

enum { PAGES = 24, SIZES = 4, SCANS = 3, BY_TEXT = 0, BY_KEY = 1 };

struct scan {
    uint64_t cursor[2 + BTREE_KEY_WORDS_MAX];
    uint32_t index;
    int direction; /* 1 or -1; 0: not open */
    int size;      /* fixed, or -1 */
    int position;  /* a rank */
    bool due[PAGES];
};

static struct {
    struct {
        bool exists;
        int size, letter;
    } pages[PAGES];
    struct scan scans[SCANS];
    uint32_t steps;
} model;

static int below(int count) {
    static uint64_t seed;
    if (!seed)
        seed = seed_offset() + 1;
    seed = seed * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (int)((seed >> 33) % (uint64_t)count);
}

static void *field_of(uint64_t *row, const char *name) {
    return (char *)row + keys_field(keys_table(KEYS_PAGE), name)->offset;
}

/* Ascends in the direction of the scan. */
static int rank(const struct scan *scan, int page) {
    int fields =
        scan->index == BY_TEXT ? model.pages[page].size * 26 + model.pages[page].letter : 0;
    return scan->direction * (fields * PAGES + page);
}

static bool matches(const struct scan *scan, int page) {
    return model.pages[page].exists && (scan->size < 0 || scan->size == model.pages[page].size);
}

static void start_step(struct scan *scan) {
    for (int page = 0; page < PAGES; page++)
        scan->due[page] = matches(scan, page) && rank(scan, page) > scan->position;
}

static void open_scan(struct scan *scan) {
    uint64_t row[ROW_WORDS] = {0};
    *scan = (struct scan){.index = below(3) == 0 ? BY_KEY : BY_TEXT, .position = INT32_MIN};
    scan->direction = 2 * below(2) - 1;
    scan->size = scan->index == BY_TEXT && below(2) == 0 ? below(SIZES) : -1;
    memcpy(field_of(row, "size"), &scan->size, sizeof scan->size);
    mrn_scan_begin(KEYS_PAGE, scan->index, scan->size >= 0, scan->size >= 0,
                   scan->direction < 0 ? (uint32_t)MRN_SCAN_DOWN : 0, row, scan->cursor);
    start_step(scan);
}

static void write_page(int page) {
    uint64_t row[ROW_WORDS] = {(uint64_t)('a' + page)};
    for (struct scan *scan = model.scans; scan < model.scans + SCANS; scan++)
        scan->due[page] &= !matches(scan, page) || rank(scan, page) > scan->position;
    model.pages[page].exists = below(4) != 0;
    model.pages[page].size = below(SIZES);
    model.pages[page].letter = below(26);
    if (!model.pages[page].exists || below(4) == 0)
        (void)mrn_row_delete(KEYS_PAGE, row);
    if (!model.pages[page].exists)
        return;
    (void)mrn_row_get(KEYS_PAGE, row, row);
    memcpy(field_of(row, "size"), &model.pages[page].size, sizeof(int));
    *(char *)field_of(row, "text") = (char)('a' + model.pages[page].letter);
    mrn_row_save(KEYS_PAGE, row);
}

/* Moves the model's scan. Returns the page, or -1 at the end. */
static int pass_page(struct scan *scan) {
    int next = -1;
    for (int page = 0; page < PAGES; page++)
        if (scan->due[page] && matches(scan, page) && rank(scan, page) > scan->position &&
            (next < 0 || rank(scan, page) < rank(scan, next)))
            next = page;
    if (next >= 0)
        scan->position = rank(scan, next);
    return next;
}

static void skip_pages(struct scan *scan, uint64_t most) {
    uint64_t count = 0;
    while (count < most && pass_page(scan) >= 0)
        count++;
    assert_int_equal(keys_skip(scan->cursor, most), count);
}

static void advance(struct scan *scan) {
    uint64_t row[ROW_WORDS];
    struct scan copy = *scan;
    if (below(4) == 0)
        skip_pages(&copy, UINT64_MAX);
    if (below(4) == 0)
        skip_pages(scan, (uint64_t)below(4));
    const int next = pass_page(scan);
    assert_int_equal(mrn_scan_next(scan->cursor, row) ? *(char *)row - 'a' : -1, next);
    if (next < 0)
        scan->direction = 0;
    else if (below(2) == 0)
        write_page(next);
}

static uint32_t scan_and_write(void *user) {
    uint32_t place;
    (void)user;
    while (model.steps++ < 300) {
        for (int i = 0; i < SCANS; i++)
            start_step(&model.scans[i]);
        for (int left = below(100); left > 0; left--) {
            struct scan *scan = &model.scans[below(SCANS)];
            if (below(3) == 0)
                write_page(below(PAGES));
            else if (scan->direction == 0)
                open_scan(scan);
            else
                advance(scan);
        }
        if (!module_task_wait(below(3) == 0, MRN_WAIT_SLEEP, &place))
            return RUNTIME_CALL_WAITS;
    }
    return MRN_CODE_OK;
}

static void open_at(enum level_feature feature) {
    memset(&model, 0, sizeof model);
    keys_open(KEYS_FULL, 64 << 20);
    for (uint32_t level = level_of(FEATURE_STABLE_SCANS); level <= level_of(feature); level++) {
        keys_feed->controls[keys_feed->control_count++] =
            (struct wire_control){WIRE_CONTROL_LEVEL, WIRE_RANGE_NONE, level};
        feed_run(keys_feed);
    }
}

/* The narrow version's positions are converted for the stored index. */
static void scans_return_each_row_once_in_a_step(void **state) {
    (void)state;
    for (int narrow = 0; narrow < 2; narrow++) {
        open_at(FEATURE_SCANS_AFTER_DELETES);
        if (narrow)
            keys_deploy(KEYS_NARROW);
        assert_int_equal(keys_try(scan_and_write, NULL)->code, WIRE_CODE_BEGUN);
        for (int epoch = 0; epoch < 300; epoch++)
            feed_run(keys_feed);
        assert_int_equal(model.steps, 301);
        keys_close();
    }
}

static uint32_t advance_many_copies(void *user) {
    uint64_t row[ROW_WORDS];
    (void)user;
    open_scan(model.scans);
    for (int i = 0; i < 1000; i++)
        write_page(0);
    for (int i = 0; i < 2000; i++) {
        struct scan copy = model.scans[0];
        (void)mrn_scan_next(copy.cursor, row);
    }
    return MRN_CODE_OK;
}

static void the_work_of_tracking_is_limited(void **state) {
    (void)state;
    open_at(FEATURE_STABLE_SCANS);
    assert_int_equal(keys_try(advance_many_copies, NULL)->code, MRN_CODE_RESOURCE_EXHAUSTED);
    keys_close();
}

static uint32_t replace_during_scan(void *user) {
    uint64_t row[ROW_WORDS] = {'a'};
    (void)mrn_row_delete(KEYS_PAGE, row);
    mrn_scan_begin(KEYS_PAGE, BY_KEY, 0, 0, 0, row, model.scans->cursor);
    mrn_row_insert(KEYS_PAGE, row);
    *(uint32_t *)user += mrn_scan_next(model.scans->cursor, row);
    return MRN_CODE_OK;
}

static void a_row_that_is_inserted_again_is_new_from_level_10_on(void **state) {
    (void)state;
    for (int is_legacy = 0; is_legacy < 2; is_legacy++) {
        uint32_t found = 0;
        open_at(is_legacy ? FEATURE_STABLE_SCANS : FEATURE_SCANS_AFTER_DELETES);
        for (int i = 0; i < 2; i++)
            assert_int_equal(keys_try(replace_during_scan, &found)->code, MRN_CODE_OK);
        assert_int_equal(found, is_legacy);
        keys_close();
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(scans_return_each_row_once_in_a_step),
        cmocka_unit_test(a_row_that_is_inserted_again_is_new_from_level_10_on),
        cmocka_unit_test(the_work_of_tracking_is_limited),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
