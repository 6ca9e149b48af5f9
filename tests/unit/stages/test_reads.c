/* Reads take no more of the thread than epochs do while both wait. The clock is the test's: it moves by what
 * reads and epochs take, so the shares are counted. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "dataplane/stages/internal.h"
#include "runtime/exec/read.h"
#include "runtime/reporting.h"
#include "runtime/watch/watch.h"

#define US UINT64_C(1000)
#define QUEUED 1024
#define HELD 64
#define TURN_MOST_NS (100 * US) /* reads may have so much of a pass, however short epochs are */

/* ---- the rest of the node ---- */

static uint64_t clock_ns, read_ns;
static uint64_t reads_count, exec_seq;
static int read_error;
static bool recording;
static uint32_t response_bytes, answers_count;
static uint8_t outcome; /* of the last answer */
static struct question question;

uint64_t stage_clock_ns(void) {
    return clock_ns;
}

int runtime_read(struct runtime *runtime, uint32_t service, uint32_t method, const void *request,
                 size_t request_bytes, struct runtime_result *ret_result) {
    (void)runtime, (void)service, (void)method, (void)request, (void)request_bytes;
    static const uint8_t response[1 << 20];
    *ret_result = (struct runtime_result){.bytes = response, .length_bytes = response_bytes};
    clock_ns += read_ns;
    reads_count++;
    return read_error;
}

int runtime_read_as(struct runtime *runtime, uint64_t nonce, const char *caller,
                    uint32_t caller_bytes, uint32_t service, uint32_t method, const void *request,
                    size_t request_bytes, struct runtime_result *ret_result) {
    (void)nonce, (void)caller, (void)caller_bytes;
    return runtime_read(runtime, service, method, request, request_bytes, ret_result);
}

int runtime_read_tracked(struct runtime *runtime, uint64_t nonce, const char *caller,
                         uint32_t caller_bytes, uint32_t service, uint32_t method,
                         const void *request, size_t request_bytes,
                         struct runtime_result *ret_result) {
    recording = true;
    return runtime_read_as(runtime, nonce, caller, caller_bytes, service, method, request,
                           request_bytes, ret_result);
}

void runtime_stop_recording(struct runtime *runtime) {
    (void)runtime;
    recording = false;
}

uint32_t runtime_clock_methods(struct runtime *runtime, struct runtime_clock_method *ret_methods,
                               uint32_t max, uint64_t *ret_logical_time_us) {
    (void)runtime, (void)ret_methods, (void)max, (void)ret_logical_time_us;
    return 0;
}

uint64_t runtime_exec_seq(const struct runtime *runtime) {
    (void)runtime;
    return exec_seq;
}

void stage_put_piece(struct stage *s, struct ingress *to, struct answer *answer,
                     const uint8_t *bytes, uint32_t length) {
    (void)s, (void)bytes, (void)length;
    if (answer->kind == ANSWER_READ_RETURN) {
        read_table_offer(&to->read_table, answer->result.of);
        return;
    }
    outcome = answer->result.read.outcome;
    answers_count++;
    read_table_close(&to->read_table, answer->result.of);
}

static void on_send(void *context, uint32_t gateway, enum wire_kind kind, uint8_t flags,
                    const void *payload, uint32_t payload_bytes, const void *tail,
                    uint32_t tail_bytes) {
    (void)context, (void)gateway, (void)flags, (void)payload, (void)payload_bytes;
    (void)tail, (void)tail_bytes;
    assert_int_equal(kind, WIRE_READ_PENDING);
}

void standby_lend(struct standby *standby) {
    (void)standby;
}

void standby_reclaim(struct standby *standby) {
    (void)standby;
}

struct question *mailbox_question(const struct mailbox *mailbox) {
    (void)mailbox;
    return &question;
}

void runtime_report_read_start(struct runtime *runtime) {
    (void)runtime;
}

void runtime_report_read(struct runtime *runtime, uint32_t service, uint32_t method,
                         uint32_t code) {
    (void)runtime, (void)service, (void)method, (void)code;
}

bool served_is(uint32_t service) {
    (void)service;
    return false;
}

enum mrn_code served_answer(const struct served *served, uint32_t method, const void *request,
                            size_t request_bytes, uint8_t *buffer, uint32_t *ret_bytes) {
    (void)served, (void)method, (void)request, (void)request_bytes, (void)buffer, (void)ret_bytes;
    return MRN_CODE_UNIMPLEMENTED;
}

void replica_reads(const struct replica *replica, struct replica_reads *ret_reads) {
    (void)replica, (void)ret_reads;
}

uint64_t fresh_look(struct fresh *fresh, const struct replica_reads *reads, uint64_t now_ns) {
    (void)fresh, (void)reads;
    return now_ns;
}

/* ---- passes ---- */

static struct stage *begin(void) {
    static struct mailbox_status status;
    static struct worker worker;
    struct stage *s = calloc(1, sizeof *s);
    assert_non_null(s);
    s->status = &status;
    s->execute.worker = &worker;
    assert_int_equal(read_table_init(&s->ingress[0].read_table, on_send, NULL), 0);
    s->ingress_count = 1;
    assert_int_equal(queue_open(&s->ingress[0].reads, QUEUED, sizeof(struct read *)), 0);
    assert_int_equal(queue_open(&s->orders, 2, sizeof(struct order)), 0);
    atomic_store(&s->reads_until_ns, UINT64_MAX);
    clock_ns = 1000000 * US;
    reads_count = exec_seq = read_ns = response_bytes = answers_count = 0;
    return s;
}

static void end(struct stage *s) {
    queue_close(&s->ingress[0].reads);
    queue_close(&s->orders);
    read_table_free(&s->ingress[0].read_table);
    free(s);
}

static struct read *add(struct stage *s, uint8_t flags, uint64_t from_seq) {
    const struct wire_read head = {.from_seq = from_seq};
    const struct wire_frame frame = {WIRE_READ, flags, sizeof head, (const uint8_t *)&head};
    struct read *read = read_table_open(&s->ingress[0].read_table, clock_ns / US, 0, &frame);
    assert_true(read && queue_put(&s->ingress[0].reads, (const void *)&read));
    return read;
}

static void fill(struct stage *s, uint32_t count) {
    while (queue_count(&s->ingress[0].reads) < count)
        add(s, 0, 0);
}

/* As stage_execute_poll: an epoch that takes so long, unless reads are first. Returns whether it was executed. */
static bool pass(struct stage *s, uint64_t epoch_ns) {
    bool executed = epoch_ns && !stage_reads_first(s);
    s->execute.began_ns = s->execute.worker->now_ns = clock_ns;
    clock_ns += executed ? epoch_ns : 0;
    stage_reads_poll(s, executed);
    return executed;
}

/* Always so many reads wait, and an epoch. */
static void share(uint64_t epoch_ns, uint64_t one_read_ns, uint32_t waiting) {
    struct stage *s = begin();
    const struct order order = {.kind = ORDER_EPOCH};
    uint64_t epochs_ns = 0, slack_ns = TURN_MOST_NS + one_read_ns;
    read_ns = one_read_ns;
    assert_true(queue_put(&s->orders, &order));
    for (uint32_t epochs = 0; epochs < 100;) {
        fill(s, waiting);
        uint64_t before = reads_count;
        bool executed = pass(s, epoch_ns);
        epochs += executed;
        epochs_ns += executed ? epoch_ns : 0;
        assert_true((reads_count - before) * read_ns <= EXECUTE_PASS_NS + read_ns);
        uint64_t least_ns = epoch_ns > TURN_MOST_NS ? epoch_ns : TURN_MOST_NS;
        assert_true(reads_count * read_ns <= epochs * least_ns + slack_ns);
    }
    assert_true(reads_count * read_ns + EXECUTE_PASS_NS + epoch_ns + slack_ns >= epochs_ns);
    end(s);
}

static void test_they_share_with_epochs(void **state) {
    (void)state;
    share(10 * US, 2 * US, QUEUED);
    share(400 * US, 2 * US, QUEUED);
    share(5000 * US, 2 * US, QUEUED);
    share(5000 * US, 70 * US, QUEUED);
}

/* One read cannot be cut short: epochs have their time afterwards. */
static void test_long_ones_share_too(void **state) {
    (void)state;
    share(10 * US, 3000 * US, QUEUED);
    share(400 * US, 3000 * US, QUEUED);
    share(5000 * US, 3000 * US, QUEUED);
    share(10 * US, 3000 * US, 1); /* of one client, who asks again once he is answered */
    share(400 * US, 3000 * US, 1);
}

/* What nobody else needs is theirs. */
static void test_without_epochs_they_go_on(void **state) {
    (void)state;
    struct stage *s = begin();
    read_ns = 3000 * US;
    fill(s, QUEUED);
    for (uint64_t passes = 1; passes <= 10; passes++) {
        pass(s, 0);
        assert_int_equal(reads_count, passes);
    }
    end(s);
}

/* Many wait for the same epoch: when it is there, they are answered in several passes. */
static void test_held_ones_share_too(void **state) {
    (void)state;
    struct stage *s = begin();
    read_ns = 50 * US;
    for (uint32_t i = 0; i < HELD; i++)
        add(s, 0, 1);
    pass(s, 0);
    assert_int_equal(reads_count, 0);
    exec_seq = 1;
    for (uint64_t before = 0; reads_count < HELD; before = reads_count) {
        pass(s, 0);
        assert_in_range(reads_count - before, 1, TURN_MOST_NS / read_ns);
    }
    end(s);
}

static void test_none_within_an_epoch(void **state) {
    (void)state;
    struct stage *s = begin();
    fill(s, QUEUED);
    s->execute.under_way = true;
    pass(s, 500 * US);
    pass(s, 500 * US);
    assert_int_equal(reads_count, 0);
    s->execute.under_way = false;
    read_ns = 10 * US;
    pass(s, 0);
    assert_int_equal(reads_count, EXECUTE_PASS_NS / read_ns); /* of the 1,000 us that it took */
    pass(s, 0);
    assert_int_equal(reads_count, 2 * EXECUTE_PASS_NS / read_ns);
    assert_false(stage_reads_first(s));
    end(s);
}

static void test_recording_stops_when_nobody_asks(void **state) {
    (void)state;
    struct stage *s = begin();
    add(s, WIRE_READ_TRACKED, 0);
    pass(s, 0);
    clock_ns += (WIRE_WATCH_RECORD_US - 10000) * US;
    fill(s, 1); /* an ordinary read does not prolong it */
    pass(s, 0);
    assert_true(recording);
    clock_ns += 10000 * US;
    pass(s, 0);
    assert_false(recording);
    end(s);
}

/* Who asks tries another node, or gives it a place in the order. */
static void test_what_this_node_cannot_answer(void **state) {
    (void)state;
    static const struct {
        int error;
        enum wire_read_outcome outcome;
    } cases[] = {{MRN_ERR_AGAIN, WIRE_READ_BEHIND},
                 {MRN_ERR_CLOSED, WIRE_READ_BEHIND},
                 {MRN_ERR_UNSUPPORTED, WIRE_READ_ORDERED}};
    struct stage *s = begin();
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        read_error = cases[i].error;
        fill(s, 1);
        pass(s, 0);
        assert_int_equal(outcome, cases[i].outcome);
    }
    read_error = 0;
    end(s);
}

/* The state is too old to be shown, or lacks the read's epoch. */
static void test_they_wait_after_a_long_call(void **state) {
    (void)state;
    struct stage *s = begin();
    atomic_store(&s->reads_until_ns, clock_ns);
    atomic_store(&s->catch_up_ns, clock_ns + 500000 * US);
    add(s, 0, 0);
    add(s, 0, 1);
    pass(s, 0);
    clock_ns += 400000 * US;
    pass(s, 0);
    assert_int_equal(answers_count, 0);
    atomic_store(&s->reads_until_ns, UINT64_MAX);
    pass(s, 0);
    assert_true(answers_count == 1 && outcome == WIRE_READ_DONE);
    clock_ns += 100000 * US;
    pass(s, 0);
    assert_true(answers_count == 2 && outcome == WIRE_READ_BEHIND);
    end(s);
}

static void test_a_cancelled_one_does_not_run(void **state) {
    (void)state;
    struct stage *s = begin();
    atomic_store(&add(s, WIRE_READ_PULLS, 0)->cancelled, true);
    pass(s, 0);
    assert_true(reads_count == 0 && TAILQ_EMPTY(&s->ingress[0].read_table.open));
    end(s);
}

static void test_large_responses_wait_for_room(void **state) {
    (void)state;
    struct stage *s = begin();
    response_bytes = 1 << 20;
    add(s, 0, 0); /* of an older gateway */
    pass(s, 0);
    assert_true(answers_count == 1 && outcome == WIRE_READ_ORDERED);
    reads_count = 0;
    struct read *first = add(s, WIRE_READ_PULLS, 0);
    for (uint32_t i = 0; i < HELD; i++)
        add(s, WIRE_READ_PULLS, 0);
    pass(s, 0);
    assert_int_equal(reads_count, READ_TABLE_KEPT_BYTES / response_bytes);
    read_table_close(&s->ingress[0].read_table, first);
    clock_ns += 500000 * US;
    pass(s, 0);
    assert_int_equal(reads_count, READ_TABLE_KEPT_BYTES / response_bytes + 1);
    assert_int_equal(answers_count, 1);
    end(s);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_they_share_with_epochs),
                                       cmocka_unit_test(test_long_ones_share_too),
                                       cmocka_unit_test(test_without_epochs_they_go_on),
                                       cmocka_unit_test(test_held_ones_share_too),
                                       cmocka_unit_test(test_none_within_an_epoch),
                                       cmocka_unit_test(test_they_wait_after_a_long_call),
                                       cmocka_unit_test(test_a_cancelled_one_does_not_run),
                                       cmocka_unit_test(test_large_responses_wait_for_room),
                                       cmocka_unit_test(test_recording_stops_when_nobody_asks),
                                       cmocka_unit_test(test_what_this_node_cannot_answer)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
