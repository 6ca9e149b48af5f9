/* The transport's parts that need no socket: the account of buffered bodies, and the look at a ClientHello. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "gateway/server/buffers.h"
#include "gateway/server/limits.h"
#include "gateway/server/shares.h"
#include "gateway/server/tls_hello.h"

#define MIB ((size_t)1 << 20)
#define CHARGES 10000
#define RESPONSES 100

enum { ANN = 1, BOB, EVE };

static struct charge charges[CHARGES];
static unsigned evicted_count;

void limits_reached(enum limits_kind kind, uint64_t most) {
    (void)most;
    assert_int_equal(kind, LIMITS_BUFFERS);
}

static void evict(struct charge *charge) {
    assert_int_equal(charge->bytes, 0);
    evicted_count++;
}

static int start(void **state) {
    (void)state;
    buffers_start(8 * MIB);
    evicted_count = 0;
    for (size_t i = 0; i < CHARGES; i++) {
        buffers_release(&charges[i]);
        charges[i].evict = evict;
    }
    return buffers_used_bytes() != 0;
}

static void stall(struct charge *charge) {
    charge->since_ms -= BUFFERS_STALLED_MS;
}

static bool fits(struct charge *charge, size_t bytes, enum charge_kind kind) {
    return buffers_reserve(charge, SHARES_NOBODY, bytes, kind) == BUFFERS_OK;
}

/* Pins bodies in the unused charges until one is refused. Returns their number. */
static size_t fill(uint16_t holder, size_t bytes, enum buffers_verdict expected) {
    size_t count = 0;
    enum buffers_verdict verdict = BUFFERS_OK;
    for (size_t i = 0; i < CHARGES && verdict == BUFFERS_OK; i++)
        if (!charges[i].bytes) {
            verdict = buffers_reserve(&charges[i], holder, bytes, CHARGE_PINNED);
            count += verdict == BUFFERS_OK;
        }
    assert_int_equal(verdict, expected);
    return count;
}

static void test_requests_replace_only_stalled_bodies(void **state) {
    (void)state;
    for (size_t i = 0; i < 8; i++)
        assert_true(fits(&charges[i], MIB, CHARGE_TRANSFER));
    assert_false(fits(&charges[8], MIB, CHARGE_TRANSFER));
    stall(&charges[0]);
    assert_true(fits(&charges[8], MIB, CHARGE_TRANSFER));
    assert_int_equal(evicted_count, 1);
    assert_int_equal(buffers_used_bytes(), 8 * MIB);
    stall(&charges[1]);
    assert_false(fits(&charges[1], 2 * MIB, CHARGE_TRANSFER));
    assert_int_equal(evicted_count, 1); /* a refused body is released, not evicted */
    assert_int_equal(buffers_used_bytes(), 7 * MIB);
}

static void test_long_json_gets_half(void **state) {
    (void)state;
    assert_true(fits(&charges[0], 2 * MIB, CHARGE_LONG_JSON));
    assert_true(fits(&charges[0], 4 * MIB, CHARGE_LONG_JSON));
    assert_false(fits(&charges[1], MIB, CHARGE_LONG_JSON));
    assert_true(fits(&charges[1], 4 * MIB, CHARGE_TRANSFER));
}

static void test_one_body_may_exceed_the_limit(void **state) {
    (void)state;
    assert_true(fits(&charges[0], 32 * MIB, CHARGE_LONG_JSON));
    assert_false(fits(&charges[1], 32 * MIB, CHARGE_LONG_JSON));
    assert_true(fits(&charges[1], 4 * MIB, CHARGE_TRANSFER));
    stall(&charges[0]);
    buffers_tick();
    assert_int_equal(buffers_used_bytes(), 36 * MIB);
    assert_true(fits(&charges[1], 32 * MIB, CHARGE_LONG_JSON));
    assert_int_equal(buffers_used_bytes(), 32 * MIB);
}

static void test_responses_are_bounded(void **state) {
    (void)state;
    for (size_t i = 0; i < RESPONSES; i++)
        buffers_force(&charges[i], SHARES_NOBODY, MIB);
    assert_int_equal(buffers_used_bytes(), 8 * MIB + BUFFERS_SLACK_BYTES);
    assert_int_equal(charges[0].bytes, 0);
    for (size_t i = 0; i < RESPONSES; i++)
        stall(&charges[i]);
    buffers_tick();
    assert_int_equal(evicted_count, RESPONSES - 8);
    assert_int_equal(charges[RESPONSES - 8].bytes, MIB);
}

static void test_pinned_bodies_stay_and_are_bounded(void **state) {
    (void)state;
    assert_int_equal(fill(SHARES_NOBODY, 5 * MIB, BUFFERS_FULL), 1);
    assert_int_equal(fill(SHARES_NOBODY, MIB, BUFFERS_FULL), 8);
    assert_int_equal(fill(SHARES_NOBODY, BUFFERS_SMALL_BYTES, BUFFERS_FULL),
                     BUFFERS_SLACK_BYTES / 2 / BUFFERS_SMALL_BYTES);
    for (size_t i = 0; i < CHARGES; i++)
        stall(&charges[i]);
    buffers_tick();
    assert_false(fits(&charges[CHARGES - 1], 5 * MIB, CHARGE_TRANSFER));
    assert_int_equal(evicted_count, 0);
}

static void test_a_holder_leaves_room_for_others(void **state) {
    (void)state;
    assert_int_equal(fill(ANN, MIB / 64, BUFFERS_OVER_SHARE), 512 * 8 / 9);
    assert_int_equal(fill(BOB, MIB / 64, BUFFERS_OVER_SHARE), 57 * 8 / 9);
    assert_true(fill(ANN, BUFFERS_SMALL_BYTES, BUFFERS_OVER_SHARE) > 0);
    assert_true(fill(EVE, BUFFERS_SMALL_BYTES, BUFFERS_OVER_SHARE) > 0);
}

static void test_a_holder_at_its_share_evicts_only_its_own(void **state) {
    (void)state;
    buffers_force(&charges[0], BOB, MIB / 4);
    buffers_force(&charges[1], ANN, MIB);
    stall(&charges[0]);
    assert_int_equal(fill(ANN, MIB, BUFFERS_OVER_SHARE), 5);
    stall(&charges[1]);
    assert_int_equal(fill(ANN, MIB, BUFFERS_OVER_SHARE), 1);
    assert_int_equal(evicted_count, 1);
    assert_int_equal(charges[0].bytes, MIB / 4);
}

/* Ann starts with all that she can get. Then both keep asking, and a hundredth of what they hold ends in each round. */
static void test_competitors_converge_on_equal_shares(void **state) {
    (void)state;
    uint64_t held[] = {[ANN] = 16000, [BOB] = 0}, left = 1000;
    shares_add(SHARES_WATCHES, ANN, held[ANN]);
    for (int round = 0; round < 500; round++)
        for (unsigned holder = ANN; holder <= BOB; holder++) {
            uint64_t ended = held[holder] / 100;
            shares_remove(SHARES_WATCHES, (uint16_t)holder, ended);
            held[holder] -= ended;
            for (left += ended; left && shares_allow(SHARES_WATCHES, (uint16_t)holder, 1, left - 1);
                 left--) {
                shares_add(SHARES_WATCHES, (uint16_t)holder, 1);
                held[holder]++;
            }
        }
    assert_in_range(held[ANN], 7900, 8100);
    assert_in_range(held[BOB], 7900, 8100);
}

/* The smallest ClientHello that offers http/1.1 and h2. */
static const uint8_t HELLO[] = "\1\0\0\x3d\3\3rrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrr\0\0\2\x13\1\1\0"
                               "\0\x12\0\x10\0\x0e\0\x0c\x08http/1.1\2h2";

static size_t split(uint8_t *records, size_t record_bytes) {
    size_t length = 0;
    for (size_t at = 0, left; (left = sizeof HELLO - 1 - at) > 0;) {
        size_t part = left < record_bytes ? left : record_bytes;
        memcpy(records + length, (uint8_t[]){TLS_RECORD_HANDSHAKE, 3, 1, 0, (uint8_t)part}, 5);
        memcpy(records + length + 5, HELLO + at, part);
        length += 5 + part;
        at += part;
    }
    return length;
}

/* The copy has the exact size, so that a sanitizer sees a read past the end. */
static enum tls_hello classify(const uint8_t *records, size_t length) {
    uint8_t *copy = malloc(length);
    assert_non_null(copy);
    enum tls_hello verdict = tls_hello_classify(memcpy(copy, records, length), length);
    free(copy);
    return verdict;
}

static void test_hello_in_pieces(void **state) {
    (void)state;
    uint8_t records[6 * sizeof HELLO];
    for (size_t record_bytes = 1; record_bytes < sizeof HELLO; record_bytes++) {
        size_t length = split(records, record_bytes);
        for (size_t arrived = 1; arrived < length; arrived++)
            assert_int_equal(classify(records, arrived), TLS_HELLO_INCOMPLETE);
        assert_int_equal(classify(records, length), TLS_HELLO_HTTP2);
        records[length - 1] = '3';
        assert_int_equal(classify(records, length), TLS_HELLO_HTTP1);
    }
}

static void test_damaged_hello(void **state) {
    (void)state;
    uint8_t records[6 * sizeof HELLO];
    size_t length = split(records, sizeof HELLO);
    for (size_t at = 0; at < length; at++)
        for (unsigned change = 1; change < 256; change++) {
            records[at] ^= (uint8_t)change;
            enum tls_hello verdict = classify(records, length);
            if (at == 0 || at == 5 || at == 6) /* the two types, and a length above 64 KiB */
                assert_int_equal(verdict, TLS_HELLO_INVALID);
            if (at >= length - 3)
                assert_int_equal(verdict, TLS_HELLO_HTTP1);
            records[at] ^= (uint8_t)change;
        }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_requests_replace_only_stalled_bodies, start),
        cmocka_unit_test_setup(test_long_json_gets_half, start),
        cmocka_unit_test_setup(test_one_body_may_exceed_the_limit, start),
        cmocka_unit_test_setup(test_responses_are_bounded, start),
        cmocka_unit_test_setup(test_pinned_bodies_stay_and_are_bounded, start),
        cmocka_unit_test_setup(test_a_holder_leaves_room_for_others, start),
        cmocka_unit_test_setup(test_a_holder_at_its_share_evicts_only_its_own, start),
        cmocka_unit_test(test_competitors_converge_on_equal_shares),
        cmocka_unit_test(test_hello_in_pieces),
        cmocka_unit_test(test_damaged_hello)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
