/* Forecasts for a real runtime, over hours of service time. */
#include "../runtime/support.h"
#include "dataplane/stages/usage.h"

#define EPOCH_S 20
#define HOUR_EPOCHS (3600 / EPOCH_S)
#define KEYS_MAX 400

struct site {
    struct feed *feed;
    struct usage usage;
    struct mailbox *mailbox;
};

static void open_site(struct site *site, uint32_t level, uint64_t span_s) {
    struct runtime_config config = small_config();
    config.state_bytes = 1 << 20;
    config.application_count = 1;
    config.idempotency_slots = KEYS_MAX;
    config.idempotency_bytes = 1 << 20;
    config.idempotency_span_us = span_s * 1000000;
    *site = (struct site){.feed = feed_new(&config), .mailbox = mailbox_create(64)};
    struct feed *feed = site->feed;
    for (uint32_t next = WIRE_LEVEL_FIRST + 1; next <= level; next++) {
        feed->controls[feed->control_count++] =
            (struct wire_control){WIRE_CONTROL_LEVEL, WIRE_RANGE_NONE, next};
        feed_run(feed);
    }
    feed_open(feed, 1, 7);
    feed->next_id = wire_tx_id(1, 0);
    feed_run(feed);
}

static void close_site(struct site *site) {
    feed_free(site->feed);
    mailbox_destroy(site->mailbox);
}

/* Each epoch opens `accounts` accounts, the first of them under a new key. */
static void run(struct site *site, uint32_t epochs, uint32_t accounts) {
    struct feed *feed = site->feed;
    for (uint32_t i = 0; i < epochs; i++) {
        memcpy(feed->key, &feed->seq, sizeof feed->seq);
        for (uint32_t n = 0; n < accounts; n++) {
            feed_deposit(feed, feed->seq * accounts + n, 1);
            memset(feed->key, 0, sizeof feed->key);
        }
        feed->time_us += EPOCH_S * UINT64_C(1000000);
        assert_int_equal(feed_try(feed), 0);
        usage_publish(&site->usage, feed->runtime, 1, mailbox_status(site->mailbox));
    }
}

static const struct mailbox_usage *usage_of(struct site *site, enum wire_setting setting) {
    return &mailbox_status(site->mailbox)->usage[wire_setting_index(setting)];
}

static void test_the_state_fills_when_it_was_forecast_to(void **state) {
    (void)state;
    struct site site;
    open_site(&site, wire_level_newest, 60);
    const struct mailbox_usage *usage = usage_of(&site, WIRE_SETTING_state_bytes);
    run(&site, HOUR_EPOCHS, 100);
    assert_true(usage->full_in_s == FORECAST_NEVER);
    run(&site, 1, 100);
    run(&site, (uint32_t)(usage->full_in_s / EPOCH_S * 9 / 10), 100);
    assert_in_range(usage->used * 100 / usage->limit, 85, 99);
    close_site(&site);
}

/* 180 keys an hour level off at 360 with a span of two hours, and at 540 with one of three. */
static void test_keys_that_level_off_never_fill_the_store(void **state) {
    (void)state;
    for (uint32_t level = 8; level <= wire_level_newest; level++)
        for (uint64_t span_h = 2; span_h <= 3; span_h++) {
            struct runtime_capacity capacity;
            struct site site;
            open_site(&site, level, span_h * 3600);
            const struct mailbox_usage *usage = usage_of(&site, WIRE_SETTING_idempotency_keys);
            run(&site, HOUR_EPOCHS + 10, 1);
            runtime_capacity(site.feed->runtime, &capacity);
            assert_int_equal(usage->used, HOUR_EPOCHS + 10);
            if (span_h == 3)
                assert_in_range(usage->full_in_s, 4100, 4300);
            else if (capacity.keys_added) /* older levels cannot tell where keys level off */
                assert_true(usage->full_in_s == FORECAST_NEVER);
            close_site(&site);
        }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_state_fills_when_it_was_forecast_to),
        cmocka_unit_test(test_keys_that_level_off_never_fill_the_store),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
