/* Scans of long keys and of the index kinds of ABI 2, against a model that compares the fields,
 * and what these indexes count against state-bytes. */
#include <float.h>
#include <math.h>

#include "keys.h"
#include "tests/unit/seed.h"

#define ROWS_MAX 1200
#define ROW_BYTES 1088
#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define ORDER(a, b) (((a) > (b)) - ((a) < (b)))

struct row {
    _Alignas(8) uint8_t bytes[ROW_BYTES];
};

static uint64_t seed = 1;

static uint32_t below(uint64_t count) {
    seed = seed * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (uint32_t)((seed >> 33) % count);
}

/* ---- random rows ---- */

/* Mostly of an extreme length, and different only at the start and at the end. */
static uint32_t random_bytes(uint8_t *to, uint32_t max_bytes, bool text) {
    const uint32_t lengths[] = {0, 1, 2, 8, 9, max_bytes - 1, max_bytes, max_bytes};
    const uint8_t *letters = (const uint8_t *)(text ? "\1a\177" : "\0\1\377");
    uint32_t length = lengths[below(COUNT(lengths))];
    for (uint32_t i = 0; i < length; i++)
        to[i] = letters[i == 0 || i + 3 >= length ? below(3) : 0];
    return length;
}

/* NOLINTNEXTLINE(misc-no-recursion): a Timestamp has only numbers */
static void random_fields(const struct schema_message *message, uint8_t *row, uint32_t max_bytes) {
    static const int64_t INTEGERS[] = {INT32_MIN, -257, -1, 0, 1, 256, INT32_MAX};
    static const double REALS[] = {-INFINITY,    -FLT_MAX, -1.5,    -FLT_TRUE_MIN, -0.0, 0.0,
                                   FLT_TRUE_MIN, 1.5,      FLT_MAX, INFINITY,      NAN,  -NAN};
    for (uint32_t i = 0; i < message->field_count; i++) {
        const struct schema_field *field = &message->fields[i];
        uint8_t *to = row + field->offset;
        int64_t integer = INTEGERS[below(COUNT(INTEGERS))];
        double real = REALS[below(COUNT(REALS))];
        float narrow = (float)real;
        if (field->has_offset != SCHEMA_NOWHERE)
            row[field->has_offset] = below(4) != 0; /* an unset field still gets a value */
        if (max_bytes == UINT32_MAX && field->value_bytes == 8 && below(4) == 0)
            integer = integer < 0 ? INT64_MIN : INT64_MAX;
        if (field->kind == SCHEMA_MESSAGE) {
            random_fields(field->message, to, max_bytes);
        } else if (field->max_bytes > 0) {
            uint32_t length =
                random_bytes(to, field->max_bytes < max_bytes ? field->max_bytes : max_bytes,
                             field->kind == SCHEMA_TEXT);
            if (field->kind == SCHEMA_BYTES)
                memcpy(row + field->length_offset, &length, sizeof length);
        } else if (field->kind == SCHEMA_BOOL) {
            *to = (uint8_t)below(2);
        } else {
            memcpy(to,
                   field->kind == SCHEMA_DOUBLE  ? (void *)&real
                   : field->kind == SCHEMA_FLOAT ? (void *)&narrow
                                                 : (void *)&integer,
                   field->value_bytes);
        }
    }
}

/* ---- the model ---- */

static int compare_reals(double a, double b) {
    return isnan(a) || isnan(b) ? ORDER(isnan(a) != 0, isnan(b) != 0) : ORDER(a, b);
}

static int compare_bytes(const struct schema_field *field, const uint8_t *a, const uint8_t *b) {
    uint32_t a_bytes, b_bytes;
    memcpy(&a_bytes, a + field->length_offset, sizeof a_bytes);
    memcpy(&b_bytes, b + field->length_offset, sizeof b_bytes);
    int order = memcmp(a + field->offset, b + field->offset, a_bytes < b_bytes ? a_bytes : b_bytes);
    return order != 0 ? order : ORDER(a_bytes, b_bytes);
}

/* NOLINTNEXTLINE(misc-no-recursion): a Timestamp has only numbers */
static int compare_field(const struct schema_field *field, const uint8_t *a, const uint8_t *b) {
    union {
        uint64_t u64;
        int64_t i64;
        int32_t i32;
        float f32;
        double f64;
    } x = {0}, y = {0};
    if (field->has_offset != SCHEMA_NOWHERE && (!a[field->has_offset] || !b[field->has_offset]))
        return ORDER(a[field->has_offset], b[field->has_offset]);
    if (field->kind == SCHEMA_BYTES)
        return compare_bytes(field, a, b);
    a += field->offset;
    b += field->offset;
    if (field->kind == SCHEMA_TEXT)
        return strcmp((const char *)a, (const char *)b);
    if (field->kind == SCHEMA_MESSAGE) {
        int order = compare_field(&field->message->fields[0], a, b);
        return order != 0 ? order : compare_field(&field->message->fields[1], a, b);
    }
    memcpy(&x, a, field->value_bytes);
    memcpy(&y, b, field->value_bytes);
    return field->kind == SCHEMA_FLOAT    ? compare_reals(x.f32, y.f32)
           : field->kind == SCHEMA_DOUBLE ? compare_reals(x.f64, y.f64)
           : field->kind == SCHEMA_INT32  ? ORDER(x.i32, y.i32)
           : field->kind == SCHEMA_INT64  ? ORDER(x.i64, y.i64)
                                          : ORDER(x.u64, y.u64);
}

static int compare_parts(const struct schema_index *index, uint32_t count, const struct row *a,
                         const struct row *b) {
    int order = 0;
    for (uint32_t i = 0; order == 0 && i < count; i++)
        order = compare_field(index->parts[i].field, a->bytes, b->bytes);
    return order;
}

static int compare_rows(const void *a, const void *b, void *user) {
    const struct schema_index *index = user;
    return compare_parts(index, index->part_count, *(const struct row *const *)a,
                         *(const struct row *const *)b);
}

/* ---- jobs ---- */

struct work {
    uint32_t table, count, max_bytes;
    bool fails;
};

/* Inserts, replaces and deletes random rows. */
static uint32_t write_rows(void *user) {
    const struct work *work = user;
    const struct schema_message *message = keys_table(work->table)->message;
    assert_true(message->bytes <= ROW_BYTES);
    for (uint32_t i = 0; i < work->count; i++) {
        struct row row = {0}, old;
        random_fields(message, row.bytes, work->max_bytes);
        bool exists = mrn_row_get(work->table, &row, &old);
        memcpy(row.bytes + message->change_offset, old.bytes + message->change_offset, 8);
        if (below(8) == 0)
            assert_int_equal(mrn_row_delete(work->table, &row), exists);
        else
            mrn_row_save(work->table, &row);
    }
    return work->fails ? MRN_CODE_ABORTED : MRN_CODE_OK;
}

static struct row rows[ROWS_MAX];
static const struct row *sorted[ROWS_MAX];
static uint32_t row_count;

/* `wanted` has the `count` rows of the scan. */
static void check_skips(const uint64_t *begun, const struct row *const *wanted, uint32_t count) {
    struct {
        struct mrn_scan head;
        uint64_t key[BTREE_KEY_WORDS_MAX];
    } scan;
    const uint32_t offset = below(count + 2), last = below(count + 1);
    struct row row;
    assert_int_equal(keys_skip(memcpy(&scan, begun, sizeof scan), UINT64_MAX), count);
    assert_int_equal(keys_skip(memcpy(&scan, begun, sizeof scan), offset),
                     offset < count ? offset : count);
    assert_int_equal(mrn_scan_next(&scan, &row), offset < count);
    const struct schema_table *table = keys_table(scan.head.table);
    if (offset < count)
        assert_memory_equal(&row, wanted[offset], table->message->bytes);
    if (last == count || !module_scans_skip())
        return;
    struct mrn_skip *request = (struct mrn_skip *)&row;
    const bool included = below(2) == 0;
    *request = (struct mrn_skip){UINT64_MAX, included ? MRN_END_INCLUDED : MRN_END_EXCLUDED};
    mrn_scan_begin(scan.head.table, scan.head.index, table->indexes[scan.head.index].part_count, 0,
                   0, wanted[last], request + 1);
    memcpy(&scan, begun, sizeof scan);
    scan.head.flags |= MRN_SCAN_SKIP;
    assert_int_equal(mrn_scan_next(&scan, request), last + included);
}

static void check_scan(uint32_t table, uint32_t number, uint32_t given, uint32_t fixed,
                       uint32_t flags, const struct row *from) {
    const struct schema_table *schema = keys_table(table);
    const struct schema_index *index = &schema->indexes[number];
    uint64_t scan[2 + BTREE_KEY_WORDS_MAX];
    uint64_t begun[2 + BTREE_KEY_WORDS_MAX];
    const struct row *returned[ROWS_MAX];
    uint32_t count = 0;
    struct row row;
    mrn_scan_begin(table, number, given, fixed, flags, from, scan);
    memcpy(begun, scan, sizeof begun);
    for (uint32_t i = 0; i < row_count; i++) {
        const struct row *wanted = sorted[flags & MRN_SCAN_DOWN ? row_count - 1 - i : i];
        int order = compare_parts(index, given, wanted, from);
        if ((flags & MRN_SCAN_DOWN ? order > 0 : order < 0) ||
            (order == 0 && (flags & MRN_SCAN_BEHIND)) ||
            compare_parts(index, fixed, wanted, from) != 0)
            continue;
        if (!mrn_scan_next(scan, &row) || memcmp(&row, wanted, schema->message->bytes) != 0)
            fail_msg("%s: given %u, fixed %u, flags %u: row %u differs", index->name, given, fixed,
                     flags, i);
        returned[count++] = wanted;
    }
    assert_false(mrn_scan_next(scan, &row));
    check_skips(begun, returned, count);
}

static uint32_t check_scans(void *user) {
    const struct work *work = user;
    const struct schema_table *table = keys_table(work->table);
    uint64_t scan[2 + BTREE_KEY_WORDS_MAX];
    mrn_scan_begin(work->table, (uint32_t)(table->by_key - table->indexes), 0, 0, 0, NULL, scan);
    for (row_count = 0; mrn_scan_next(scan, &rows[row_count]); row_count++) {
        sorted[row_count] = &rows[row_count];
        assert_true(row_count + 1 < ROWS_MAX);
    }
    assert_int_equal(row_count, mrn_row_count(work->table));
    assert_true(row_count > 50);
    for (uint32_t number = 0; number < table->index_count; number++) {
        struct schema_index *index = &table->indexes[number];
        qsort_r((void *)sorted, row_count, sizeof(void *), compare_rows, index);
        check_scan(work->table, number, 0, 0, 0, &rows[0]);
        for (uint32_t i = 0; i < 12; i++) {
            struct row from = {0};
            uint32_t given = 1 + below(index->part_count), flags = below(4);
            if (below(2) == 0)
                from = rows[below(row_count)];
            else
                random_fields(table->message, from.bytes, work->max_bytes);
            if (given < index->part_count)
                flags &= ~(uint32_t)MRN_SCAN_BEHIND;
            check_scan(work->table, number, given, below(given + 1), flags, &from);
        }
    }
    return MRN_CODE_OK;
}

static void write_all(uint32_t max_bytes) {
    for (uint32_t table = KEYS_ITEM; table <= KEYS_PAGE; table++) {
        keys_do(write_rows, &(struct work){table, 250, max_bytes, false});
        assert_int_equal(keys_try(write_rows, &(struct work){table, 30, max_bytes, true})->code,
                         MRN_CODE_ABORTED);
    }
}

static void check_all(uint32_t max_bytes) {
    for (uint32_t table = KEYS_ITEM; table <= KEYS_PAGE; table++)
        keys_do(check_scans, &(struct work){.table = table, .max_bytes = max_bytes});
}

/* ---- tests ---- */

static uint32_t check_sizes(void *user) {
    (void)user;
    for (uint32_t table = KEYS_ITEM; table <= KEYS_PAGE; table++) {
        const struct schema_index *index = &keys_table(table)->indexes[0];
        assert_int_equal(keys_table(table)->key_bytes, 160);
        assert_int_equal(schema_index_bytes(index, index->part_count), 512);
        assert_int_equal(index->extended, table == KEYS_ITEM);
    }
    assert_int_equal(keys_field(keys_table(KEYS_ITEM), "label")->max_bytes, 64);
    return MRN_CODE_OK;
}

static void scans_follow_the_fields_at_the_limits(void **state) {
    (void)state;
    keys_open(KEYS_FULL, 64 << 20);
    keys_do(check_sizes, NULL);
    write_all(UINT32_MAX);
    write_all(UINT32_MAX);
    check_all(UINT32_MAX);
    keys_restart();
    orders_raise_level(keys_feed, wire_level_newest);
    check_all(UINT32_MAX);
    keys_close();
}

static void a_deployment_builds_the_indexes(void **state) {
    (void)state;
    keys_open(KEYS_PLAIN, 64 << 20);
    write_all(UINT32_MAX);
    keys_deploy(KEYS_FULL);
    check_all(UINT32_MAX);
    keys_close();
}

struct sleeper {
    uint32_t steps;
};

static uint32_t sleep_and_check(void *user) {
    struct sleeper *sleeper = user;
    uint32_t place;
    if (sleeper->steps++ == 0 && !module_task_wait(1000000, MRN_WAIT_SLEEP, &place))
        return RUNTIME_CALL_WAITS;
    assert_int_equal(keys_table(KEYS_PAGE)->key_bytes, 13);
    for (uint32_t table = KEYS_ITEM; table <= KEYS_PAGE; table++)
        (void)check_scans(&(struct work){.table = table, .max_bytes = 12});
    sleeper->steps++;
    return MRN_CODE_OK;
}

/* The narrow version sorts an unset `level` as 0, and the full one sorts it first. */
static void a_narrower_version_scans_wider_indexes(void **state) {
    struct sleeper sleeper = {0};
    (void)state;
    keys_open(KEYS_NARROW, 64 << 20);
    write_all(12);
    assert_int_equal(keys_try(sleep_and_check, &sleeper)->code, WIRE_CODE_BEGUN);
    keys_deploy(KEYS_FULL);
    write_all(12);
    check_all(UINT32_MAX);
    keys_feed->time_us += 1000000;
    feed_run(keys_feed);
    assert_int_equal(sleeper.steps, 3);
    keys_deploy(KEYS_NARROW);
    write_all(12);
    keys_restart();
    check_all(12);
    orders_raise_level(keys_feed, wire_level_newest);
    check_all(12);
    keys_close();
}

static void a_unique_lookup_without_a_value_finds_no_row(void **state) {
    (void)state;
    keys_open(KEYS_FULL, 64 << 20);
    keys_do(keys_check_unset_lookup, NULL);
    keys_close();
}

static uint32_t delete_the_previous_page(void *user) {
    uint64_t scan[2 + BTREE_KEY_WORDS_MAX];
    struct row first, second;
    (void)user;
    mrn_scan_begin(KEYS_PAGE, 0, 0, 0, 0, NULL, scan);
    assert_true(mrn_scan_next(scan, &first) && mrn_scan_next(scan, &second));
    assert_true(mrn_row_delete(KEYS_PAGE, &first));
    return MRN_CODE_OK;
}

/* The check after the epoch compares the index with the rows. */
static void a_row_is_deleted_after_the_scan_has_moved_on(void **state) {
    (void)state;
    keys_open(KEYS_PLAIN, 64 << 20);
    write_all(UINT32_MAX);
    keys_do(delete_the_previous_page, NULL);
    keys_close();
}

static int64_t free_bytes(void) {
    return keys_feed->runtime->state.budget_left_bytes;
}

/* A restored runtime has rebuilt its indexes, with other shapes and without a staged version. */
static void assert_charge_follows_from_the_rows(void) {
    const int64_t running_bytes = free_bytes();
    keys_restart();
    assert_int_equal(free_bytes(), running_bytes);
}

static uint32_t insert_token(void *user) {
    struct row row = {{1}};
    (void)user;
    mrn_row_insert(KEYS_TOKEN, &row);
    return MRN_CODE_OK;
}

static void indexes_count_against_state_bytes_from_level_9(void **state) {
    (void)state;
    keys_open(KEYS_PLAIN, 64 << 20);
    write_all(UINT32_MAX);
    assert_int_equal(runtime_indexes_bytes(keys_feed->runtime), 0);
    const int64_t level_8_bytes = free_bytes();
    orders_raise_level(keys_feed, level_of(FEATURE_MEMORY_BUDGET));
    assert_true(runtime_indexes_bytes(keys_feed->runtime) > 0);
    assert_int_equal(keys_feed->runtime->rules.state_bytes,
                     (64 << 20) + runtime_indexes_bytes(keys_feed->runtime));
    assert_int_equal(free_bytes(), level_8_bytes);

    keys_offer(KEYS_FULL);
    while (runtime_prepare(keys_feed->runtime, 1000) > 0)
        ;
    assert_true(keys_feed->runtime->deployment->applications[0].staged.code != 0);
    assert_int_equal(free_bytes(), level_8_bytes);
    write_all(UINT32_MAX);
    assert_charge_follows_from_the_rows();

    keys_deploy(KEYS_FULL);
    write_all(UINT32_MAX);
    assert_charge_follows_from_the_rows();
    const uint64_t full_bytes = runtime_indexes_bytes(keys_feed->runtime);
    keys_do(insert_token, NULL); /* a key of by_expiry has three words */
    assert_int_equal(runtime_indexes_bytes(keys_feed->runtime), full_bytes + 36);

    keys_deploy(KEYS_PLAIN);
    assert_int_equal(orders_prune(keys_feed, "keys").code, MRN_CODE_OK);
    assert_true(runtime_indexes_bytes(keys_feed->runtime) < full_bytes / 2);
    assert_charge_follows_from_the_rows();
    keys_close();
}

static void an_empty_cluster_keeps_its_state_bytes(void **state) {
    (void)state;
    keys_open(KEYS_FULL, 64 << 20);
    orders_raise_level(keys_feed, level_of(FEATURE_MEMORY_BUDGET));
    assert_int_equal(keys_feed->runtime->rules.state_bytes, 64 << 20);
    keys_close();
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(scans_follow_the_fields_at_the_limits),
        cmocka_unit_test(a_deployment_builds_the_indexes),
        cmocka_unit_test(a_narrower_version_scans_wider_indexes),
        cmocka_unit_test(a_unique_lookup_without_a_value_finds_no_row),
        cmocka_unit_test(a_row_is_deleted_after_the_scan_has_moved_on),
        cmocka_unit_test(indexes_count_against_state_bytes_from_level_9),
        cmocka_unit_test(an_empty_cluster_keeps_its_state_bytes),
    };
    seed += seed_offset();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
