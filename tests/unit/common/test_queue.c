/* queue and sleeper: order, room, wrap, and that no message is overlooked by a reader that sleeps. */
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/queue.h"
#include "maroon/error.h"

struct message {
    uint32_t number, again;
};

static void put(struct queue *queue, uint32_t number) {
    assert_true(queue_put(queue, &(struct message){number, ~number}));
}

static void test_is_full_and_empty(void **state) {
    (void)state;
    struct queue queue;
    struct message taken[8] = {{0}};
    assert_int_equal(queue_open(&queue, 6, sizeof taken[0]), MRN_ERR_INVALID);
    assert_int_equal(queue_open(&queue, 0, sizeof taken[0]), MRN_ERR_INVALID);
    assert_int_equal(queue_open(&queue, 4, sizeof taken[0]), 0);
    assert_int_equal(queue_take(&queue, taken, 8), 0);
    for (uint32_t round = 0; round < 5;
         round++) { /* three of four places: each round begins elsewhere */
        for (uint32_t i = 0; i < 3; i++)
            put(&queue, 10 * round + i);
        assert_int_equal(queue_count(&queue), 3);
        assert_int_equal(queue_room(&queue), 1);
        put(&queue, 10 * round + 3);
        assert_false(queue_put(&queue, &taken[0]));
        assert_int_equal(queue_take(&queue, taken, 1), 1);
        assert_int_equal(taken[0].number, 10 * round);
        assert_int_equal(queue_take(&queue, taken, 8), 3);
        for (uint32_t i = 0; i < 3; i++) {
            assert_int_equal(taken[i].number, 10 * round + 1 + i);
            assert_int_equal(taken[i].again, ~taken[i].number);
        }
    }
    queue_close(&queue);
}

static void test_takes_as_many_as_fit(void **state) {
    (void)state;
    struct queue queue;
    const struct message some[3] = {{1, 2}, {3, 4}, {5, 6}};
    struct message taken[4];
    assert_int_equal(queue_open(&queue, 4, sizeof some[0]), 0);
    for (uint32_t round = 0; round < 4; round++) { /* each begins at another place */
        assert_int_equal(queue_put_some(&queue, some, 3), 3);
        assert_int_equal(queue_put_some(&queue, some, 3), 1);
        assert_int_equal(queue_put_some(&queue, some, 3), 0);
        assert_int_equal(queue_take(&queue, taken, 4), 4);
        assert_memory_equal(taken, some, sizeof some);
        assert_memory_equal(&taken[3], some, sizeof some[0]);
        put(&queue, round);
        assert_int_equal(queue_take(&queue, taken, 4), 1);
    }
    queue_close(&queue);
}

#define COUNT 200000u

static void *send_all(void *context) {
    struct queue *queue = context;
    for (uint32_t i = 0; i < COUNT; i++)
        while (!queue_put(queue, &(struct message){i, ~i}))
            sched_yield();
    return NULL;
}

/* The reader sleeps without a limit whenever nothing is there: one message overlooked, and the test
 * never ends. */
static void test_wakes_its_reader(void **state) {
    (void)state;
    struct queue queue;
    struct sleeper reader;
    struct message taken[16] = {{0}};
    pthread_t sender;
    assert_int_equal(queue_open(&queue, 64, sizeof taken[0]), 0);
    assert_int_equal(sleeper_open(&reader), 0);
    queue.reader = &reader;
    assert_int_equal(pthread_create(&sender, NULL, send_all, &queue), 0);
    for (uint32_t next = 0; next < COUNT;) {
        uint32_t count = queue_take(&queue, taken, 16);
        for (uint32_t i = 0; i < count; i++, next++) {
            assert_int_equal(taken[i].number, next);
            assert_int_equal(taken[i].again, ~next);
        }
        if (count)
            continue;
        struct pollfd polled = {reader.fd, POLLIN, 0};
        sleeper_begin(&reader);
        bool woken = !queue_count(&queue) && poll(&polled, 1, -1) > 0;
        sleeper_end(&reader, woken);
    }
    pthread_join(sender, NULL);
    sleeper_close(&reader);
    queue_close(&queue);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_is_full_and_empty),
        cmocka_unit_test(test_takes_as_many_as_fit),
        cmocka_unit_test(test_wakes_its_reader),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
