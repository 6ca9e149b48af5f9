/* Durable calls that go on, against nodes that the test plays: their end is told, lost, too long for a
 * packet, another gateway's; nobody waits for ever, and nobody is told twice. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "gateway/core/gateway_core.h"
#include "gateway/core/gateway_tasks.h"

#define LEADER 0
#define ID 77
#define WORDS "it is done"

struct world {
    struct gateway_reads reads;
    struct gateway_tasks tasks;
    uint64_t now_us, asked_us; /* asked: the last Look */
    uint64_t asked_nonce;
    uint32_t asked_count, done_count;
    struct gateway_tasks_done done; /* the last one */
    char bytes[64];
};

static void on_send(void *context, uint8_t node, enum wire_kind kind, uint8_t flags,
                    const void *payload, uint32_t payload_bytes, const void *tail,
                    uint32_t tail_bytes) {
    assert_int_equal(flags, WIRE_READ_PULLS);
    struct world *w = context;
    struct wire_read head;
    (void)node;
    assert_true(kind == WIRE_READ && payload_bytes == sizeof head);
    memcpy(&head, payload, sizeof head);
    if (!head.nonce)
        return; /* whether it answers such things */
    const uint8_t key[] = {1 << 3, ID};
    assert_true(tail_bytes == sizeof key && !memcmp(tail, key, sizeof key));
    assert_int_equal(head.service, wire_name_id("maroon.v1.Tasks", 15));
    w->asked_nonce = head.nonce;
    w->asked_us = w->now_us;
    w->asked_count++;
}

static void on_read(void *context, struct gateway_read *read,
                    const struct gateway_reads_done *done) {
    struct world *w = context;
    gateway_tasks_looked(&w->tasks, w->now_us, read->user, done);
}

static uint8_t *on_room(void *context, struct gateway_read *read, uint32_t length_bytes) {
    (void)context;
    (void)read;
    (void)length_bytes;
    return NULL;
}

static void on_done(void *context, struct gateway_task *task,
                    const struct gateway_tasks_done *done) {
    struct world *w = context;
    assert_int_equal(task->id, ID);
    assert_true(done->length_bytes < sizeof w->bytes);
    w->done = *done;
    w->done_count++;
    memset(w->bytes, 0, sizeof w->bytes);
    if (done->length_bytes)
        memcpy(w->bytes, done->bytes, done->length_bytes);
}

static void answer_read(struct world *w, uint64_t nonce, const void *bytes, uint32_t length) {
    uint8_t frame_bytes[sizeof(struct wire_read_result) + 256];
    struct wire_read_result result = {
        .nonce = nonce, .epoch_seq = 9, .outcome = WIRE_READ_DONE, .total_bytes = length};
    memcpy(frame_bytes, &result, sizeof result);
    if (length)
        memcpy(frame_bytes + sizeof result, bytes, length);
    struct wire_frame frame = {WIRE_READ_RESULT, 0, (uint16_t)(sizeof result + length),
                               frame_bytes};
    (void)gateway_reads_frame(&w->reads, w->now_us, LEADER, LEADER, &frame);
}

/* TaskState: {id, stage, code, message, response}. */
static void answer_look(struct world *w, uint8_t stage, uint8_t code) {
    uint8_t bytes[64] = {1 << 3, ID, 2 << 3, stage, 3 << 3, code};
    uint32_t length = 6;
    bytes[length++] = (uint8_t)((code ? 4 : 5) << 3 | 2);
    bytes[length++] = sizeof WORDS - 1;
    memcpy(bytes + length, WORDS, sizeof WORDS - 1);
    answer_read(w, w->asked_nonce, bytes, length + (uint32_t)sizeof WORDS - 1);
}

/* A RESULT of the id, with the first `bytes` of `total`. */
static bool tell(struct world *w, uint64_t id, uint32_t code, uint32_t bytes, uint32_t total) {
    uint8_t frame_bytes[sizeof(struct wire_result) + 64] = {0};
    struct wire_result result = {
        .id = id, .epoch_seq = 8, .code = (uint8_t)code, .total_bytes = total};
    memcpy(frame_bytes, &result, sizeof result);
    memcpy(frame_bytes + sizeof result, WORDS, sizeof WORDS);
    struct wire_frame frame = {WIRE_RESULT, 0, (uint16_t)(sizeof result + bytes), frame_bytes};
    return gateway_tasks_frame(&w->tasks, w->now_us, &frame);
}

static void pass_time(struct world *w, uint64_t us) {
    for (uint64_t end_us = w->now_us + us; w->now_us < end_us;) {
        w->now_us += 1000;
        gateway_reads_tick(&w->reads, w->now_us, LEADER);
        gateway_tasks_tick(&w->tasks, w->now_us, LEADER);
    }
}

/* Until a node is asked once more. */
static void await_look(struct world *w) {
    for (uint32_t count = w->asked_count; w->asked_count == count;)
        pass_time(w, 1000);
}

static void begin(struct world *w, struct gateway_task *task, bool own) {
    *task = (struct gateway_task){.id = ID, .read.user = task};
    gateway_tasks_begin(&w->tasks, w->now_us, task, own);
}

/* One node, which answers reads. */
static struct world *world_new(void) {
    struct world *w = calloc(1, sizeof *w);
    assert_non_null(w);
    const struct gateway_reads_shell shell = {w, on_send, on_read, on_room};
    w->now_us = 1000000;
    gateway_reads_init(&w->reads, &shell, 1);
    gateway_tasks_init(&w->tasks, &w->reads, w, on_done);
    answer_read(w, 0, NULL, 0);
    return w;
}

static void test_the_end_is_told(void **state) {
    (void)state;
    struct world *w = world_new();
    struct gateway_task task;
    begin(w, &task, true);
    pass_time(w, 100000);
    assert_int_equal(w->asked_count, 0); /* the leader says it */
    assert_false(tell(w, ID, WIRE_CODE_BEGUN, 8, 8));
    assert_false(tell(w, ID + GATEWAY_TASKS_PLACES, 0, sizeof WORDS, sizeof WORDS));
    assert_int_equal(w->done_count, 0);
    assert_true(tell(w, ID, 9, sizeof WORDS, sizeof WORDS));
    assert_true(w->done_count == 1 && w->done.code == 9 && w->done.epoch_seq == 8);
    assert_string_equal(w->bytes, WORDS);
    assert_false(tell(w, ID, 9, sizeof WORDS, sizeof WORDS)); /* nobody waits any more */
    pass_time(w, 60000000);
    assert_true(w->asked_count == 0 && w->done_count == 1 && w->tasks.count == 0);
    free(w);
}

/* The leader's word is for the gateway that submitted the call, whoever else waits there. */
static void test_an_observer_reads_the_end_of_a_callers_call(void **state) {
    (void)state;
    static const uint8_t withheld[] = {1 << 3, ID, 10 << 3, 1, 11 << 3, 1};
    const struct wire_result result = {.id = ID};
    const struct wire_frame frame = {WIRE_RESULT, WIRE_RESULT_HAS_CALLER, sizeof result,
                                     (const uint8_t *)&result};
    struct world *w = world_new();
    struct gateway_task submitter, observer;
    begin(w, &submitter, true);
    begin(w, &observer, false);
    observer.observes = true;
    assert_true(gateway_tasks_frame(&w->tasks, w->now_us, &frame));
    assert_true(w->done_count == 1 && w->done.has_caller && !w->done.withheld);
    await_look(w);
    answer_read(w, w->asked_nonce, withheld, sizeof withheld);
    assert_true(w->done_count == 2 && w->done.withheld && w->done.code == GATEWAY_CORE_EXPIRED);
    free(w);
}

static void test_an_end_that_got_lost_is_asked_for(void **state) {
    (void)state;
    struct world *w = world_new();
    struct gateway_task task;
    uint64_t since_us = w->now_us;
    begin(w, &task, true);
    while (w->now_us - since_us < 100 * UINT64_C(1000000)) {
        uint64_t before_us = w->asked_us ? w->asked_us : since_us;
        await_look(w);
        uint64_t pause_us = w->now_us - before_us;
        assert_true(pause_us <= 17000000 && pause_us <= 2 * (before_us - since_us) + 300000);
        answer_look(w, TASK_WAITING, 0);
    }
    assert_true(w->asked_count < 20 && w->done_count == 0);
    await_look(w);
    answer_look(w, TASK_ENDED, 0);
    assert_true(w->done_count == 1 && w->done.code == 0 && w->done.epoch_seq == 9);
    assert_string_equal(w->bytes, WORDS);
    free(w);
}

static void test_a_failure_found_by_asking_has_its_message(void **state) {
    (void)state;
    struct world *w = world_new();
    struct gateway_task task;
    begin(w, &task, false);
    pass_time(w, 10000); /* nobody will tell it: asked for at once */
    assert_int_equal(w->asked_count, 1);
    answer_look(w, TASK_UNDOING, 9);
    assert_int_equal(w->done_count, 0); /* it is not over before all is undone */
    pass_time(w, 10000);
    answer_look(w, TASK_ENDED, 9);
    assert_true(w->done_count == 1 && w->done.code == 9);
    assert_string_equal(w->bytes, WORDS);
    free(w);
}

static void test_a_long_answer_is_read(void **state) {
    (void)state;
    struct world *w = world_new();
    struct gateway_task task;
    begin(w, &task, true);
    assert_true(tell(w, ID, 0, 5, 5000)); /* its first piece */
    pass_time(w, 5000);
    assert_true(w->asked_count == 1 && w->done_count == 0);
    answer_look(w, TASK_ENDED, 0);
    assert_int_equal(w->done_count, 1);
    free(w);
}

static void test_one_key_several_who_wait(void **state) {
    (void)state;
    struct world *w = world_new();
    struct gateway_task tasks[3];
    for (int i = 0; i < 3; i++)
        begin(w, &tasks[i], true);
    gateway_tasks_end(&w->tasks, &tasks[1]); /* it has no time left */
    assert_true(tell(w, ID, 0, sizeof WORDS, sizeof WORDS));
    assert_true(w->done_count == 2 && w->tasks.count == 0);
    free(w);
}

static void test_what_is_forgotten_ends(void **state) {
    (void)state;
    struct world *w = world_new();
    struct gateway_task task;
    begin(w, &task, false);
    pass_time(w, 10000);
    answer_read(w, w->asked_nonce, NULL, 0); /* stage unknown */
    assert_true(w->done_count == 1 && w->done.code == GATEWAY_CORE_EXPIRED);
    begin(w, &task, false);
    pass_time(w, 10000);
    gateway_tasks_end(&w->tasks, &task); /* while it is asked for */
    answer_look(w, TASK_ENDED, 0);
    assert_true(w->done_count == 1 && w->tasks.looks == 0 && w->reads.count == 0);
    free(w);
}

static void test_nonsense_of_a_node(void **state) {
    (void)state;
    static const uint8_t cut[] = {1 << 3, ID, 5 << 3 | 2, 200, 'x'}, endless[] = {0xff, 0xff, 0xff};
    static const uint8_t later[] = {2 << 3, 4, /* field 99 */ 0x98, 6, 1};
    struct task_state read;
    assert_false(task_state_read(cut, sizeof cut, &read));
    assert_false(task_state_read(endless, sizeof endless, &read));
    assert_true(task_state_read(later, sizeof later, &read) && read.stage == TASK_ENDED);
    uint8_t key[TASK_KEY_MAX_BYTES];
    assert_int_equal(task_key_write(UINT64_MAX, key), TASK_KEY_MAX_BYTES);
    assert_true(task_state_read(key, TASK_KEY_MAX_BYTES, &read) && read.id == UINT64_MAX);
    assert_int_equal(task_key_write(0, key), 0);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_end_is_told),
        cmocka_unit_test(test_an_observer_reads_the_end_of_a_callers_call),
        cmocka_unit_test(test_an_end_that_got_lost_is_asked_for),
        cmocka_unit_test(test_a_failure_found_by_asking_has_its_message),
        cmocka_unit_test(test_a_long_answer_is_read),
        cmocka_unit_test(test_one_key_several_who_wait),
        cmocka_unit_test(test_what_is_forgotten_ends),
        cmocka_unit_test(test_nonsense_of_a_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
