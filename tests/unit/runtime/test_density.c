/* The resident memory of a table of orders: when it is full, and after it has been emptied.
 *
 *   test_runtime_density density.set ROWS [LEVEL] */
#include <inttypes.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <time.h>

#include "orders.h"
#include "runtime/exec/module.h"
#include "runtime/reclaim.h"

#define ROWS_PER_CALL 250
#define ORDERS_PER_CUSTOMER 5
#ifdef __SANITIZE_ADDRESS__
#    define MEASURES false /* the sanitizer's own memory is resident too */
#else
#    define MEASURES true
#endif

static const char *set_path;
static uint64_t row_count, level;
static struct feed *feed;
static uint64_t first_row;
static void (*row_job)(uint64_t number);

static uint64_t mix(uint64_t number) {
    number = (number + 1) * UINT64_C(0x9e3779b97f4a7c15);
    number = (number ^ number >> 29) * UINT64_C(0xbf58476d1ce4e5b9);
    return number ^ number >> 32;
}

static uint8_t *put_text(uint8_t *at, uint8_t field, uint64_t length_bytes, uint64_t seed) {
    *at++ = (uint8_t)(field << 3 | 2);
    *at++ = (uint8_t)length_bytes;
    for (uint64_t i = 0; i < length_bytes; i++)
        *at++ = (uint8_t)('a' + mix(seed + i) % 26);
    return at;
}

/* Customers and payments are UUIDs. An email address has 18 to 32 bytes, a name 10 to 24, and a postal
 * address 40 to 80. */
static void insert_order(uint64_t number) {
    const uint64_t customer = mix(mix(number) % (row_count / ORDERS_PER_CUSTOMER));
    char error[SCHEMA_ERROR_BYTES];
    uint64_t row[ROW_WORDS] = {0};
    uint8_t bytes[512], *at = bytes;
    at += feed_put_number(at, 1, number + 1);
    at = put_text(at, 2, 36, customer);
    at = put_text(at, 3, 18 + customer % 15, customer + 100);
    at = put_text(at, 4, 10 + customer / 15 % 15, customer + 200);
    at = put_text(at, 5, 40 + customer % 41, customer + 300);
    at = put_text(at, 6, 36, mix(~number));
    at += feed_put_number(at, 7, customer % 100000);
    at += feed_put_number(at, 8, UINT64_C(1800000000000000) + number);
    at += feed_put_number(at, 9, 1);
    assert_true(schema_decode_spans(module_table(0)->code->message, bytes, (size_t)(at - bytes),
                                    row, &module_scratch_memory, error));
    mrn_row_insert(0, row);
}

static void delete_order(uint64_t number) {
    assert_true(mrn_row_delete(0, &(uint64_t){number + 1}));
}

static uint32_t call(void *machine, uint32_t method, const void *request, void *response) {
    (void)machine, (void)method, (void)request, (void)response;
    for (uint64_t i = first_row; i < first_row + ROWS_PER_CALL && i < row_count; i++)
        row_job(i);
    return MRN_CODE_OK;
}

static void for_each_row(void (*job)(uint64_t number)) {
    row_job = job;
    for (first_row = 0; first_row < row_count; first_row += ROWS_PER_CALL) {
        const uint64_t id = feed_call(feed, "density.v1.Jobs", "Run", "", 0);
        assert_int_equal(feed_try(feed), 0);
        assert_int_equal(feed_result(feed, id)->code, MRN_CODE_OK);
    }
    while (runtime_due_us(feed->runtime) <= feed->time_us)
        assert_int_equal(feed_try(feed), 0);
    (void)runtime_state_hash(feed->runtime);
}

static int64_t resident_bytes(void) {
    char line[128];
    int64_t kib = -1;
    FILE *status = fopen("/proc/self/status", "re");
    assert_non_null(status);
    while (fgets(line, sizeof line, status) != NULL)
        if (strncmp(line, "RssAnon:", 8) == 0)
            kib = strtoll(line + 8, NULL, 10);
    fclose(status);
    assert_true(kib > 0);
    return kib * 1024;
}

static double thread_ms(void) {
    struct timespec time;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return (double)time.tv_sec * 1e3 + (double)time.tv_nsec / 1e6;
}

/* Returns the CPU time of the longest step. */
static double reclaim(void) {
    double longest_ms = 0;
    for (uint32_t sweeps = 0; sweeps < 2;) {
        const double begin_ms = thread_ms();
        sweeps += !runtime_reclaim(feed->runtime);
        const double step_ms = thread_ms() - begin_ms;
        longest_ms = step_ms > longest_ms ? step_ms : longest_ms;
    }
    return longest_ms;
}

static struct schema *open_schema(void) {
    static uint8_t set[1 << 14];
    struct schema_error error;
    FILE *file = fopen(set_path, "rbe");
    assert_non_null(file);
    const size_t set_bytes = fread(set, 1, sizeof set, file);
    fclose(file);
    struct schema *schema = schema_open_abi(set, set_bytes, 2, &error);
    if (schema == NULL)
        fail_msg("%s", error.text);
    else
        schema->call = call;
    return schema;
}

static void orders_are_dense_and_their_memory_is_returned(void **state) {
    struct schema *schema = open_schema();
    const struct mrn_application *application = schema_application(schema);
    struct runtime_config config = small_config();
    (void)state;
    config.applications = &application;
    config.application_count = 1;
    config.state_bytes = 1 << 20;
    feed = orders_feed_of(&config);
    orders_raise_level(feed, (uint32_t)level);
    assert_int_equal(
        runtime_setting(feed->runtime, WIRE_SETTING_state_bytes, 2000 * row_count + (1 << 20)), 0);

    const int64_t empty_bytes = resident_bytes();
    const double begin_ms = thread_ms();
    for_each_row(insert_order);
    const double insert_ms = thread_ms() - begin_ms;
    const int64_t full_bytes = resident_bytes() - empty_bytes;
    assert(row_count > 0 && full_bytes > 0);
    const uint64_t used_bytes = runtime_growth_used_bytes(feed->runtime);
    printf("per row: %" PRIu64 " bytes resident, %" PRIu64 " charged, %" PRIu64
           " of those for indexes; %.0f ns to insert\n",
           (uint64_t)full_bytes / row_count, used_bytes / row_count,
           runtime_indexes_bytes(feed->runtime) / row_count, 1e6 * insert_ms / (double)row_count);
    assert_true(!MEASURES || !level_has(level, FEATURE_DENSE_ROWS) ||
                (uint64_t)full_bytes <= 650 * row_count);

    for_each_row(delete_order);
    const struct wire_hash hash = runtime_state_hash(feed->runtime);
    const double step_ms = reclaim();
    const int64_t left_bytes = resident_bytes() - empty_bytes;
    printf("emptied: %" PRId64 " %% returned; longest step %.2f ms\n",
           100 - 100 * left_bytes / full_bytes, step_ms);
    assert_true(!MEASURES || left_bytes < full_bytes / 5);
    assert_same_hash(runtime_state_hash(feed->runtime), hash);
    assert_null(runtime_check(feed->runtime));
    feed_free(feed);
    schema_close(schema);
}

int main(int argc, char **argv) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(orders_are_dense_and_their_memory_is_returned)};
    if (argc < 3)
        return 2;
    set_path = argv[1];
    row_count = strtoull(argv[2], NULL, 10);
    level = argc > 3 ? strtoull(argv[3], NULL, 10) : LEVEL_NEWEST;
    if (row_count < 200000) /* the unused ends of huge pages would distort the figures */
        (void)prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
