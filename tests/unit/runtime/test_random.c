/* Calls, their steps and reads all draw different random numbers. */
#include "documents.h"
#include "runtime/exec/read.h"
#include "runtime/watch/watch.h"

#define SERVICE "documents.v1.Jobs"
enum { DRAWS = 4, NUMBERS_MAX = 8000 };

static uint64_t numbers[NUMBERS_MAX];
static uint32_t count;

/* A durable call takes several steps, in one epoch and in later ones, and starts other calls. */
static uint32_t draw(const void *user) {
    uint32_t place;
    (void)user;
    for (;;) {
        assert_true(count + DRAWS <= NUMBERS_MAX);
        for (int i = 0; i < DRAWS; i++)
            numbers[count++] = mrn_call_random();
        if (!module_current->method->durable || count > NUMBERS_MAX / 2)
            return MRN_CODE_OK;
        if (count % 3 == 0)
            (void)mrn_task_begin(0, &(uint64_t){0}, 0);
        if (!module_task_wait(count % 5 == 0, MRN_WAIT_SLEEP, &place))
            return RUNTIME_CALL_WAITS;
    }
}

static void read_with(uint64_t nonce) {
    struct runtime_result result;
    assert_int_equal((nonce != 0 ? runtime_read_as
                                 : runtime_read_tracked)(documents_feed->runtime, nonce, NULL, 0,
                                                         wire_name_id(SERVICE, strlen(SERVICE)),
                                                         wire_name_id("Read", 4), "", 0, &result),
                     0);
}

static void no_number_repeats(void **state) {
    (void)state;
    documents_open(DOCUMENTS_OLD, 16 << 20);
    documents_feed->controls[documents_feed->control_count++] = (struct wire_control){
        WIRE_CONTROL_LEVEL, WIRE_RANGE_NONE, level_of(FEATURE_INDEPENDENT_RANDOM)};
    feed_run(documents_feed);
    while (count < NUMBERS_MAX / 2) {
        for (int i = 0; i < 8; i++)
            (void)feed_call(documents_feed, SERVICE, i < 4 ? "Write" : "Wait", "", 0);
        assert_int_equal(documents_run(draw, NULL)->code, MRN_CODE_OK);
        for (uint64_t nonce = 0; nonce <= 5; nonce++)
            read_with(nonce);
    }
    for (uint32_t i = 0; i < count; i++)
        for (uint32_t k = 0; k < i; k++)
            if (numbers[i] == numbers[k])
                fail_msg("numbers %u and %u are equal", k, i);
    read_with(
        5); /* a retry, whose pieces the gateway may combine with those of the first attempt */
    assert_int_equal(numbers[count - 1], numbers[count - 1 - DRAWS]);
    documents_close();
}

int main(int argc, char **argv) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(no_number_repeats)};
    if (argc != 1 + DOCUMENTS_VERSIONS)
        return 2;
    documents_sets = argv + 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
