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
#include "gateway/server/tls_hello.h"

#define MIB ((size_t)1 << 20)
#define CHARGES 100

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

static void test_requests_replace_only_stalled_bodies(void **state) {
    (void)state;
    for (size_t i = 0; i < 8; i++)
        assert_true(buffers_reserve(&charges[i], MIB, false));
    assert_false(buffers_reserve(&charges[8], MIB, false));
    stall(&charges[0]);
    assert_false(buffers_reserve(&charges[0], 2 * MIB, false)); /* it does not evict itself */
    assert_int_equal(charges[0].bytes, MIB);
    assert_true(buffers_reserve(&charges[8], MIB, false));
    assert_int_equal(evicted_count, 1);
    assert_int_equal(buffers_used_bytes(), 8 * MIB);
}

static void test_long_json_gets_half(void **state) {
    (void)state;
    assert_true(buffers_reserve(&charges[0], 2 * MIB, true));
    assert_true(buffers_reserve(&charges[0], 4 * MIB, true));
    assert_false(buffers_reserve(&charges[1], MIB, true));
    assert_true(buffers_reserve(&charges[1], 4 * MIB, false));
}

static void test_one_body_may_exceed_the_limit(void **state) {
    (void)state;
    assert_true(buffers_reserve(&charges[0], 32 * MIB, true));
    assert_false(buffers_reserve(&charges[1], 32 * MIB, true));
    assert_true(buffers_reserve(&charges[1], 4 * MIB, false));
    stall(&charges[0]);
    buffers_tick();
    assert_int_equal(buffers_used_bytes(), 36 * MIB);
    assert_true(buffers_reserve(&charges[1], 32 * MIB, true));
    assert_int_equal(buffers_used_bytes(), 32 * MIB);
}

static void test_responses_are_bounded(void **state) {
    (void)state;
    for (size_t i = 0; i < CHARGES; i++)
        buffers_force(&charges[i], MIB);
    assert_int_equal(buffers_used_bytes(), 8 * MIB + BUFFERS_SLACK_BYTES);
    assert_int_equal(charges[0].bytes, 0);
    for (size_t i = 0; i < CHARGES; i++)
        stall(&charges[i]);
    buffers_tick();
    assert_int_equal(evicted_count, CHARGES - 8);
    assert_int_equal(charges[CHARGES - 8].bytes, MIB);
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
        cmocka_unit_test(test_hello_in_pieces),
        cmocka_unit_test(test_damaged_hello)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
