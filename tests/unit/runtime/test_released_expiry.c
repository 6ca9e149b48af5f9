/* Level 8 expires rows, a limited number in each epoch, and indexes long keys. After each random step,
 * the result hash and the state hash must be as recorded.
 *
 *   test_runtime_released_expiry LEVEL SET SET SET SET FILE    compares with tests/released/level-LEVEL/expiry.txt
 *   test_runtime_released_expiry LEVEL SET SET SET SET         prints what this build makes
 *
 * The sets are the versions of keys.proto as it was when the file was recorded. The state steps from
 * level 8 to LEVEL after a quarter of the steps. */
#include "keys.h"
#include "recorded.h"

#define SECOND_US UINT64_C(1000000)

enum { STEPS = 200, LEASES = 12, BURST_ROWS = 1500, BURSTS = 3 };

static uint32_t level;

static void put_time(struct stream *s, uint32_t table, void *row, const char *name) {
    const struct schema_field *field = keys_field(keys_table(table), name);
    const int64_t seconds = (int64_t)(keys_feed->time_us / SECOND_US + below(s, 60)) - 5;
    const int32_t nanos = (int32_t)below(s, 1000000000);
    uint8_t *bytes = row;
    bytes[field->has_offset] = below(s, 8) != 0;
    memcpy(mempcpy(bytes + field->offset, &seconds, sizeof seconds), &nanos, sizeof nanos);
}

/* Fails if another lease has the same owner. */
static uint32_t lease_job(void *user) {
    struct stream *s = user;
    const struct schema_field *owner = keys_field(keys_table(KEYS_LEASE), "owner");
    const uint64_t owner_id = below(s, LEASES);
    uint64_t row[ROW_WORDS];
    char name[160] = "";
    memset(name, 'a', 1 + below(s, LEASES) * 14);
    (void)mrn_row_get(KEYS_LEASE, name, row);
    put_time(s, KEYS_LEASE, row, "until");
    put_time(s, KEYS_LEASE, row, "since");
    ((uint8_t *)row)[owner->has_offset] = owner_id != 0;
    memcpy((uint8_t *)row + owner->offset, &owner_id, sizeof owner_id);
    mrn_row_save(KEYS_LEASE, row);
    return MRN_CODE_OK;
}

/* More rows than one epoch expires. */
static uint32_t burst_job(void *user) {
    struct stream *s = user;
    const uint64_t first_id = below(s, BURSTS) * BURST_ROWS;
    for (uint64_t id = first_id; id < first_id + BURST_ROWS; id++) {
        uint64_t row[ROW_WORDS];
        (void)mrn_row_get(KEYS_TOKEN, &id, row);
        put_time(s, KEYS_TOKEN, row, "until");
        put_time(s, KEYS_TOKEN, row, "since");
        mrn_row_save(KEYS_TOKEN, row);
    }
    return MRN_CODE_OK;
}

static uint32_t pass_time(uint64_t duration_us) {
    keys_feed->time_us += duration_us;
    feed_run(keys_feed);
    return MRN_CODE_OK;
}

static uint32_t step(struct stream *s) {
    static const enum keys_version VERSIONS[] = {KEYS_FULL, KEYS_OTHER, KEYS_PLAIN};
    switch (below(s, 16)) {
    case 0: return keys_try_deploy(VERSIONS[below(s, 3)]).code;
    case 1: keys_restart(); return MRN_CODE_OK;
    case 2: return keys_try(burst_job, s)->code;
    case 3: return pass_time(60 * SECOND_US);
    case 4:
    case 5: return pass_time(below(s, 10 * SECOND_US));
    default: return keys_try(lease_job, s)->code;
    }
}

static void test_expiry(void **state) {
    struct stream s = {88172645463325252};
    uint32_t succeeded = 0, full_epochs = 0;
    keys_open(KEYS_FULL, UINT64_C(16) << 20);
    for (uint32_t number = 1; number <= STEPS; number++) {
        if (number == STEPS / 4)
            orders_raise_level(keys_feed, level);
        uint32_t code = step(&s);
        succeeded += code == MRN_CODE_OK;
        full_epochs += runtime_due_us(keys_feed->runtime) <= keys_feed->time_us;
        recorded_compare(*state, keys_feed->runtime, number, code);
    }
    assert_in_range(succeeded, STEPS / 2, STEPS - 1);
    assert_true(full_epochs > 0);
    keys_close();
}

int main(int argc, char **argv) {
    const int file_at = 2 + KEYS_VERSIONS;
    FILE *released = argc > file_at ? fopen(argv[file_at], "re") : NULL;
    if (argc < file_at || (argc > file_at && released == NULL))
        return 2;
    level = (uint32_t)strtoul(argv[1], NULL, 10);
    keys_sets = argv + 2;
    const struct CMUnitTest tests[] = {cmocka_unit_test_prestate(test_expiry, released)};
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    if (released != NULL)
        fclose(released);
    return failed;
}
