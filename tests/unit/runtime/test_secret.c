/* The key of the secure random values. tests/cluster/applications/secure_random.py draws them in methods. */
#include "orders.h"
#include "runtime/state/secret.h"

static struct feed *begin(uint32_t level) {
    struct runtime_config config = small_config();
    struct feed *feed = orders_feed_of(&config);
    orders_raise_level(feed, level);
    return feed;
}

static int try_secret(struct feed *feed, uint8_t last_byte) {
    struct wire_order_secret order = {.head = {.kind = WIRE_ORDER_SECRET}};
    order.key[sizeof order.key - 1] = last_byte;
    return orders_try(feed, &order, sizeof order);
}

static void level_8_has_no_such_command(void **state) {
    struct feed *feed = begin(8);
    (void)state;
    assert_int_equal(try_secret(feed, 1), MRN_ERR_INVALID);
    feed_free(feed);
}

static void values_follow_from_the_key(void **state) {
    /* ChaCha20's stream for the key 1 and the nonce 0. */
    static const uint8_t EXPECTED[] = {0x45, 0x40, 0xf0, 0x5a, 0x9f, 0x1f, 0xb2, 0x96};
    struct runtime_order_outcome outcome;
    uint8_t bytes[sizeof EXPECTED];
    (void)state;
    for (uint8_t key = 1; key <= 2; key++) {
        struct feed *feed = begin(9);
        assert_false(runtime_secret_draw(feed->runtime, bytes, sizeof bytes));
        assert_int_equal(try_secret(feed, key), 0);
        assert_false(runtime_order_outcome(feed->runtime, 0, &outcome));
        assert_true(runtime_secret_draw(feed->runtime, bytes, sizeof bytes));
        assert_int_equal(memcmp(bytes, EXPECTED, sizeof bytes) == 0, key == 1);
        feed_free(feed);
    }
}

static void a_restore_erases_the_key(void **state) {
    struct feed *feed = begin(9);
    uint8_t byte;
    (void)state;
    assert_int_equal(try_secret(feed, 1), 0);
    assert_int_equal(runtime_found(feed->runtime, 77, &(struct wire_hash){{7}}), 0);
    assert_false(runtime_secret_draw(feed->runtime, &byte, sizeof byte));
    feed_free(feed);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(level_8_has_no_such_command),
        cmocka_unit_test(values_follow_from_the_key),
        cmocka_unit_test(a_restore_erases_the_key),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
