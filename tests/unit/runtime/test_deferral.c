/* Exact ranges lose no result that their client has not received. Their transactions are deferred instead. */
#include "support.h"

#include "runtime/internal.h"

#define CLIENTS 12
#define CALLS 150
#define LARGE_BYTES 1000000

/* Range 0 is that of an older client. */
struct client {
    uint64_t range;
    uint32_t next, received; /* offsets */
    uint32_t done_count;
};

static struct feed *start(uint32_t level) {
    struct runtime_config config = small_config();
    config.result_bytes = 8 << 20;
    struct feed *feed = feed_new(&config);
    while (runtime_level(feed->runtime) < level) {
        feed->controls[feed->control_count++] = (struct wire_control){
            WIRE_CONTROL_LEVEL, WIRE_RANGE_NONE, runtime_level(feed->runtime) + 1};
        feed_run(feed);
    }
    for (uint64_t range = 0; range < CLIENTS; range++)
        feed_open(feed, range, 5 + range);
    feed_run(feed);
    return feed;
}

static void send_call(struct feed *feed, struct client *client, uint32_t response_bytes) {
    uint8_t request[5] = {'b'};
    memcpy(request + 1, &response_bytes, sizeof response_bytes);
    feed->next_id = wire_tx_id(client->range, client->next++);
    feed->low_water = client->received;
    feed_call(feed, "probe.Probe", "Do", request, sizeof request);

    struct wire_body_header *header = (void *)(uintptr_t)feed->bodies[feed->body_count - 1].bytes;
    header->flags |= client->range != 0 ? WIRE_BODY_DEFERRABLE : 0;
}

static enum runtime_outcome outcome(struct feed *feed, uint64_t range, uint32_t offset) {
    struct runtime_result result;
    uint8_t buffer[8];
    uint32_t copied = 0;
    return runtime_result_find(feed->runtime, wire_tx_id(range, offset), 0, buffer, sizeof buffer,
                               &result, &copied);
}

/* Takes all of the client's answers. Returns how many were results. */
static uint32_t receive(struct feed *feed, struct client *client) {
    uint32_t count = 0;
    while (client->received + count < client->next &&
           outcome(feed, client->range, client->received + count) == RUNTIME_EXECUTED)
        count++;
    for (uint32_t offset = client->received + count; offset < client->next; offset++)
        assert_int_equal(outcome(feed, client->range, offset), RUNTIME_DEFERRED);

    client->received = client->next;
    client->done_count += count;
    return count;
}

static void test_a_full_pool_defers_until_results_are_received(void **state) {
    (void)state;
    struct feed *feed = start(level_of(FEATURE_DEFERRAL));
    struct client large = {.range = 1}, small = {.range = 2};
    for (int i = 0; i < 20; i++)
        send_call(feed, &large, i < 19 ? LARGE_BYTES : 1);
    send_call(feed, &small, 10);
    feed_run(feed);
    const uint32_t reported_count = feed->result_count;
    assert_int_equal(receive(feed, &small), 1);

    send_call(feed, &large, 1); /* it does not know yet */
    feed_run(feed);
    const uint32_t count = receive(feed, &large);
    assert_true(count > 1 && count < 8 && count + 1 == reported_count);

    send_call(feed, &large, LARGE_BYTES);
    feed_run(feed);
    assert_int_equal(receive(feed, &large), 1);
    feed_free(feed);
}

static void test_received_results_stay_while_there_is_room(void **state) {
    (void)state;
    struct feed *feed = start(level_of(FEATURE_DEFERRAL));
    struct client client = {.range = 1};
    for (int i = 0; i <= WIRE_RESULTS_LAG + 1; i++) {
        send_call(feed, &client, 1);
        client.received = client.next;
    }
    feed_run(feed);
    assert_int_equal(outcome(feed, 1, 0), RUNTIME_EXPIRED);
    assert_int_equal(outcome(feed, 1, 1), RUNTIME_EXECUTED);
    feed_free(feed);
}

static void test_an_earlier_level_refuses_the_flag(void **state) {
    (void)state;
    struct feed *feed = start(level_of(FEATURE_DEFERRAL) - 1);
    send_call(feed, &(struct client){.range = 1}, 1);
    feed_run(feed);
    assert_int_equal(feed_code(feed, 0), MRN_CODE_INVALID_ARGUMENT);
    feed_free(feed);
}

/* Clients receive at random times, beside an older client whose results may be dropped. */
static void test_no_client_loses_a_result(void **state) {
    (void)state;
    struct feed *feed = start(level_of(FEATURE_DEFERRAL));
    struct client clients[CLIENTS];
    for (uint32_t i = 0; i < CLIENTS; i++)
        clients[i] = (struct client){.range = i};
    unsigned seed = 102;
    uint32_t finished = 0, executed = 0, received = 0, sent = 0;
    for (uint32_t epoch = 0; finished < CLIENTS - 1; epoch++) {
        assert_true(epoch < 10000);
        struct client *client = &clients[rand_r(&seed) % CLIENTS];
        const bool was_finished = client->done_count >= CALLS;
        if (client->range != 0 && rand_r(&seed) % 2)
            received += receive(feed, client);
        finished += !was_finished && client->done_count >= CALLS;

        const uint32_t count = 1 + (uint32_t)rand_r(&seed) % 12;
        for (uint32_t i = 0; i < count; i++)
            send_call(feed, client, (uint32_t)rand_r(&seed) % (i % 4 ? 3000 : LARGE_BYTES));
        feed_run(feed);
        sent += client->range != 0 ? count : 0;
        executed += client->range != 0 ? feed->result_count : 0;
    }

    for (uint32_t i = 1; i < CLIENTS; i++)
        received += receive(feed, &clients[i]);
    assert_int_equal(received, executed);
    assert_true(executed < sent);
    feed_free(feed);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_full_pool_defers_until_results_are_received),
        cmocka_unit_test(test_received_results_stay_while_there_is_room),
        cmocka_unit_test(test_an_earlier_level_refuses_the_flag),
        cmocka_unit_test(test_no_client_loses_a_result)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
