/* The store of idempotency keys of level 9. */
#include "orders.h"
#include "runtime/internal.h"
#include "tests/unit/seed.h"

#define SECOND UINT64_C(1000000)

static struct feed *begin(uint32_t level) {
    struct runtime_config config = small_config();
    config.idempotency_slots = 100;
    config.idempotency_bytes = 65536;
    config.idempotency_span_us = 100 * SECOND;
    struct feed *feed = orders_feed_of(&config);
    orders_raise_level(feed, level);
    return feed;
}

static void set(struct feed *feed, enum wire_setting setting, uint64_t value) {
    struct wire_setting_fact fact;
    assert_int_equal(runtime_setting(feed->runtime, (uint16_t)setting, value), 0);
    runtime_setting_fact(feed->runtime, setting, &fact);
    assert_int_equal(fact.value, value);
}

static void pass(struct feed *feed, uint32_t seconds) {
    for (uint32_t step; seconds > 0; seconds -= step) {
        step = seconds < 20 ? seconds : 20;
        feed->time_us += step * SECOND;
        feed_run(feed);
    }
}

/* Deposits 1 under each key of a range, and returns how many calls succeeded. */
static uint32_t deposit(struct feed *feed, uint32_t first, uint32_t count) {
    uint32_t succeeded = 0;
    for (uint32_t key = first; key < first + count; key++) {
        memcpy(feed->key, &key, sizeof key);
        feed_deposit(feed, 1, 1);
    }
    feed_run(feed);
    for (uint32_t i = 0; i < count; i++)
        succeeded += feed_code(feed, i) == MRN_CODE_OK;
    return succeeded;
}

static void test_limits_change_at_any_time(void **state) {
    struct feed *feed = begin(level_of(FEATURE_KEY_LOGS));
    (void)state;
    for (uint32_t limit = 100; limit <= 800; limit *= 2) {
        set(feed, WIRE_SETTING_idempotency_keys, limit);
        assert_int_equal(deposit(feed, 1, 1000), limit);
        assert_int_equal(feed_ask_balance(feed, 1), limit);
    }
    set(feed, WIRE_SETTING_idempotency_keys, WIRE_KEYS_UNCAPPED);
    assert_int_equal(deposit(feed, 1, 1000), 65536 / 72);
    assert_int_equal(reason_number(feed->results[999].bytes, feed->results[999].length_bytes),
                     REASON_NO_ROOM_FOR_KEY);
    assert_int_equal(feed_ask_balance(feed, 1), 65536 / 72);
    set(feed, WIRE_SETTING_idempotency_bytes, 1 << 20);
    assert_int_equal(deposit(feed, 1, 1000), 1000);
    assert_int_equal(feed_ask_balance(feed, 1), 1000);
    feed_free(feed);
}

static void test_keys_of_level_8_expire_in_place(void **state) {
    struct feed *feed = begin(level_of(FEATURE_KEY_LOGS) - 1);
    (void)state;
    assert_int_equal(deposit(feed, 1, 100), 100);
    set(feed, WIRE_SETTING_idempotency_keys, 3000); /* starts a second ring */
    assert_int_equal(deposit(feed, 101, 1900), 1900);
    pass(feed, 50);
    orders_raise_level(feed, level_of(FEATURE_KEY_LOGS));
    assert_int_equal(deposit(feed, 1, 3001), 3000); /* what fit still fits */
    assert_int_equal(feed_ask_balance(feed, 1), 3000);
    pass(feed, 60);
    assert_int_equal(runtime_idempotency_keys(feed->runtime), 1000);
    assert_int_equal(deposit(feed, 1, 3000), 3000);
    assert_int_equal(feed_ask_balance(feed, 1), 5000);
    pass(feed, 120);
    assert_int_equal(runtime_key_store_bytes(feed->runtime), 0);
    assert_int_equal(region_growth(feed->runtime)->keys.rings[0].page, 0);
    struct feed *copy = begin(level_of(FEATURE_KEY_LOGS));
    orders_copy(feed, copy);
    feed_free(copy);
    feed_free(feed);
}

static void test_expired_keys_make_epochs_due(void **state) {
    struct feed *feed = begin(level_of(FEATURE_KEY_LOGS));
    (void)state;
    set(feed, WIRE_SETTING_idempotency_keys, WIRE_KEYS_UNCAPPED);
    set(feed, WIRE_SETTING_idempotency_bytes, 1 << 24);
    for (uint32_t i = 0; i < 10; i++)
        assert_int_equal(deposit(feed, 1 + 4000 * i, 4000), 4000);
    pass(feed, 5);
    set(feed, WIRE_SETTING_idempotency_span_s, 1);
    uint32_t epochs = 0;
    for (; runtime_due_us(feed->runtime) <= feed->time_us; epochs++)
        feed_run(feed);
    assert_int_equal(epochs, 3);
    assert_int_equal(runtime_idempotency_keys(feed->runtime), 0);
    feed_free(feed);
}

/* ---- against a model ---- */

enum { MODEL_KEYS = 3000, MODEL_SPANS = 24, RESULT_MOST_BYTES = 150000 };

static uint64_t random_below(uint64_t *seed, uint64_t bound) {
    *seed = *seed * UINT64_C(6364136223846793005) + 1;
    return (*seed >> 33) % bound;
}

static void check_key(const struct runtime *runtime, const struct stored_key *expected,
                      const uint8_t *result, uint32_t span_s, uint64_t now_us) {
    static uint8_t read[RESULT_MOST_BYTES];
    struct stored_key found;
    const uint64_t age_us = now_us - expected->time_us;
    if (!runtime_key_store_find(runtime, expected->key, &found)) {
        assert_true(age_us >= span_s * SECOND);
        assert_false(runtime_key_store_find_call(runtime, expected->call.id, &found));
        return;
    }
    assert_true(age_us < 101 * SECOND);
    assert_int_equal(found.caller, expected->caller);
    assert_memory_equal(&found.call, &expected->call, sizeof found.call);
    assert_int_equal(found.length_bytes, expected->length_bytes);
    const uint32_t from_bytes = found.length_bytes / 3;
    runtime_key_store_read(runtime, &found, from_bytes, read, found.length_bytes - from_bytes);
    assert_true(memcmp(read, result + from_bytes, found.length_bytes - from_bytes) == 0);
}

/* Results end anywhere in a page, there are more spans than logs, and the state is restored. */
static void test_no_key_expires_early(void **state) {
    static struct stored_key keys[MODEL_KEYS];
    static uint32_t spans_s[MODEL_KEYS];
    static uint8_t results[RESULT_MOST_BYTES + MODEL_KEYS];
    struct feed *feed = begin(level_of(FEATURE_KEY_LOGS));
    uint64_t seed = seed_offset() + 1;
    (void)state;
    for (size_t i = 0; i < sizeof results; i++)
        results[i] = (uint8_t)random_below(&seed, 256);
    for (uint32_t i = 0; i < MODEL_KEYS; i++) {
        const uint64_t most_bytes = i % 50 == 0 ? RESULT_MOST_BYTES : i % 5 == 0 ? 9000 : 200;
        const uint32_t span_s = 4 * (uint32_t)random_below(&seed, MODEL_SPANS);
        keys[i] = (struct stored_key){.time_us = feed->time_us,
                                      .length_bytes = (uint32_t)random_below(&seed, most_bytes),
                                      .caller = random_below(&seed, 4)};
        if (i % 3 == 0)
            keys[i].call = (struct stored_key_call){i + 1, 5, 6};
        memcpy(keys[i].key, &i, sizeof i);
        spans_s[i] = span_s != 0 ? span_s : 100;
        runtime_key_store_add(feed->runtime, &keys[i], results + i, span_s);
        if (i % 100 != 99)
            continue;
        pass(feed, 1 + (uint32_t)random_below(&seed, 19));
        if (i % 500 == 499) {
            struct feed *copy = begin(level_of(FEATURE_KEY_LOGS));
            orders_copy(feed, copy);
            feed_free(feed);
            feed = copy;
        }
        for (uint32_t k = 0; k <= i; k++)
            check_key(feed->runtime, &keys[k], results + k, spans_s[k], feed->time_us);
    }
    pass(feed, 101);
    assert_int_equal(runtime_key_store_bytes(feed->runtime), 0);
    for (uint64_t caller = 0; caller < 4; caller++)
        assert_int_equal(runtime_key_store_caller_bytes(feed->runtime, caller), 0);
    feed_free(feed);
}

static void test_a_damaged_log_is_refused(void **state) {
    (void)state;
    for (uint32_t damage = 0; damage < 5; damage++) {
        struct feed *feed = begin(level_of(FEATURE_KEY_LOGS)),
                    *copy = begin(level_of(FEATURE_KEY_LOGS));
        assert_int_equal(deposit(feed, 1, 100), 100);
        struct key_store_head *head = &region_growth_change(feed->runtime)->key_store;
        uint32_t *page =
            runtime_state_change(&feed->runtime->state, head->logs[0].first - 8, STATE_PAGE_BYTES);
        if (damage == 0)
            head->count++;
        else if (damage == 1)
            head->logs[0].next = UINT64_C(1) << 50;
        else if (damage == 2)
            page[0] = page[1]; /* the page links to itself */
        else if (damage == 3)
            page[13] |= 0xffffff; /* the first result's length */
        else
            head->logs[1] = head->logs[0];
        assert_false(orders_try_copy(feed, copy));
        feed_free(copy);
        feed_free(feed);
    }
}

/* Adds keys for a caller until it is refused, and returns its percentage of the store. */
static uint64_t take_share(struct runtime *runtime, uint64_t caller, enum key_room refusal) {
    static uint64_t serial;
    struct stored_key key = {.caller = caller};
    enum key_room room;
    while ((room = runtime_key_store_room(runtime, caller, true, 0)) == KEY_FITS) {
        serial++;
        memcpy(key.key, &serial, sizeof serial);
        runtime_key_store_add(runtime, &key, "", 0);
    }
    assert_int_equal(room, refusal);
    return runtime_key_store_caller_bytes(runtime, caller) * 100 / runtime->rules.idempotency_bytes;
}

static void test_a_caller_leaves_room_for_others(void **state) {
    struct feed *feed = begin(level_of(FEATURE_KEY_LOGS));
    (void)state;
    (void)take_share(feed->runtime, 1, KEY_SHARE_FULL);
    assert_int_equal(runtime_idempotency_keys(feed->runtime), 88); /* of a cap of 100 */
    set(feed, WIRE_SETTING_idempotency_keys, WIRE_KEYS_UNCAPPED);
    assert_int_equal(take_share(feed->runtime, 1, KEY_SHARE_FULL), 88);
    assert_int_equal(take_share(feed->runtime, 2, KEY_SHARE_FULL), 9);
    assert_int_equal(runtime_key_store_room(feed->runtime, 3, true, 0), KEY_FITS);
    feed_free(feed);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_limits_change_at_any_time),
        cmocka_unit_test(test_keys_of_level_8_expire_in_place),
        cmocka_unit_test(test_expired_keys_make_epochs_due),
        cmocka_unit_test(test_no_key_expires_early),
        cmocka_unit_test(test_a_damaged_log_is_refused),
        cmocka_unit_test(test_a_caller_leaves_room_for_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
