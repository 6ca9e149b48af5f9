/* The codec: hashes against their references, damage is found, every truncation is refused, epochs
 * are checked. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <sodium.h>

#include "proto/wire.h"
#include "proto/wire_orders.h"

static uint32_t packet_make(uint8_t *bytes, uint64_t seed) {
    struct wire_writer writer;
    wire_writer_begin(&writer, bytes, WIRE_PACKET_MAX_BYTES, WIRE_STAGE_GOSSIP, 7);
    struct wire_ack ack = {3, 9, 8};
    memcpy(wire_writer_frame(&writer, WIRE_ACK, WIRE_ACK_AGAIN, sizeof ack), &ack, sizeof ack);
    struct wire_fetch fetch = {wire_tx_id(5, 10), 4};
    memcpy(wire_writer_frame(&writer, WIRE_FETCH, 0, sizeof fetch), &fetch, sizeof fetch);
    return wire_writer_end(&writer, 42, seed);
}

static void siphash_is_libsodiums(void **state) {
    (void)state;
    static uint8_t bytes[1500], buffer[1600];
    struct wire_digest_key key;
    for (uint32_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (uint8_t)(i * 7 + 1);
    for (uint8_t i = 0; i < 16; i++)
        key.bytes[i] = i;
    for (uint64_t length = 0; length < sizeof bytes; length++) {
        uint64_t id = 0x123456789abc + length;
        uint8_t expected[16];
        memcpy(buffer, &id, 8);
        memcpy(buffer + 8, &length, 8);
        memcpy(buffer + 16, bytes, length);
        crypto_shorthash_siphashx24(expected, buffer, length + 16, key.bytes);
        struct wire_digest digest = wire_hash_body(&key, id, bytes, length);
        assert_memory_equal(expected, &digest, 16);
    }
}

static void digests_add_modulo_2_128(void **state) {
    (void)state;
    struct wire_digest a = {UINT64_MAX, UINT64_MAX}, b = {1, 0};
    struct wire_digest sum = wire_digest_add(a, b);
    assert_true(sum.low == 0 && sum.high == 0);
}

static void packets_come_back(void **state) {
    (void)state;
    uint8_t bytes[WIRE_PACKET_MAX_BYTES];
    uint32_t length = packet_make(bytes, 77);
    struct wire_packet_header header;
    struct wire_cursor cursor;
    struct wire_frame frame;
    enum wire_drop drop;
    assert_int_equal(wire_packet_open(bytes, length, 77, &header, &cursor), WIRE_DROP_NONE);
    assert_int_equal(header.packet_number, 42);
    assert_int_equal(wire_frame_next(&cursor, &frame, &drop), 1);
    assert_int_equal(frame.kind, WIRE_ACK);
    assert_int_equal(frame.flags, WIRE_ACK_AGAIN);
    assert_int_equal(wire_frame_next(&cursor, &frame, &drop), 1);
    assert_int_equal(((const struct wire_fetch *)(const void *)frame.payload)->count, 4);
    assert_int_equal(wire_frame_next(&cursor, &frame, &drop), 0);
    assert_int_equal(wire_packet_open(bytes, length, 78, &header, &cursor),
                     WIRE_DROP_CHECKSUM); /* another configuration */
    assert_int_equal(wire_packet_open(bytes, 23, 77, &header, &cursor), WIRE_DROP_SHORT);
}

/* Version 4: 16 bytes more, all of them in the sum, none but `takes_bytes` in use. */
static void a_seal_has_its_place(void **state) {
    (void)state;
    uint8_t bytes[256];
    struct wire_writer writer;
    struct wire_packet_header header;
    struct wire_cursor cursor;
    struct wire_frame frame;
    enum wire_drop drop;
    struct wire_ack ack = {3, 9, 8};
    wire_writer_begin_4(&writer, bytes, sizeof bytes, WIRE_STAGE_GOSSIP, 7, 8972);
    assert_true(wire_writer_empty(&writer));
    memcpy(wire_writer_frame(&writer, WIRE_ACK, 0, sizeof ack), &ack, sizeof ack);
    assert_false(wire_writer_empty(&writer));
    uint32_t length = wire_writer_end(&writer, 42, 77);
    assert_int_equal(length, 40 + 4 + sizeof ack);
    assert_int_equal(wire_packet_open(bytes, length, 77, &header, &cursor), WIRE_DROP_NONE);
    assert_int_equal(header.version, 4);
    assert_int_equal(wire_packet_takes_bytes(bytes), 8972);
    assert_int_equal(wire_frame_next(&cursor, &frame, &drop), 1);
    assert_memory_equal(frame.payload, &ack, sizeof ack);
    assert_int_equal(wire_frame_next(&cursor, &frame, &drop), 0);
    for (uint32_t at = sizeof header; at < 40; at++) {
        bool used = at == 36 || at == 37;
        bytes[at] ^= 1;
        assert_int_equal(wire_packet_open(bytes, length, 77, &header, &cursor),
                         used ? WIRE_DROP_CHECKSUM : WIRE_DROP_SEAL);
        wire_writer_end(&writer, 42, 77); /* a right sum makes it no better */
        assert_int_equal(wire_packet_open(bytes, length, 77, &header, &cursor),
                         used ? WIRE_DROP_NONE : WIRE_DROP_SEAL);
        bytes[at] ^= 1;
    }
    wire_writer_end(&writer, 42, 77);
    assert_int_equal(wire_packet_open(bytes, 39, 77, &header, &cursor), WIRE_DROP_SHORT);
    memset(bytes + offsetof(struct wire_packet_header, session), 0, 4); /* for everybody */
    wire_writer_end(&writer, 42, 0);
    assert_int_equal(wire_packet_open(bytes, length, 77, &header, &cursor), WIRE_DROP_VERSION);
}

/* One and two flipped bits anywhere in a packet: the lanes must not cancel each other. */
static void damage_is_found(void **state) {
    (void)state;
    uint8_t bytes[WIRE_PACKET_MAX_BYTES];
    uint32_t length = packet_make(bytes, 77), bits = length * 8;
    struct wire_packet_header header;
    struct wire_cursor cursor;
    for (uint32_t a = 0; a < bits; a++) {
        bytes[a / 8] ^= (uint8_t)(1u << a % 8);
        assert_int_not_equal(wire_packet_open(bytes, length, 77, &header, &cursor), WIRE_DROP_NONE);
        for (uint32_t b = a + 1; b < bits; b++) {
            bytes[b / 8] ^= (uint8_t)(1u << b % 8);
            assert_int_not_equal(wire_packet_open(bytes, length, 77, &header, &cursor),
                                 WIRE_DROP_NONE);
            bytes[b / 8] ^= (uint8_t)(1u << b % 8);
        }
        bytes[a / 8] ^= (uint8_t)(1u << a % 8);
    }
}

/* No kind accepts a payload shorter than its struct; kinds without a tail accept no longer one. */
static void truncated_frames_are_refused(void **state) {
    (void)state;
    static const struct {
        uint8_t kind;
        uint16_t bytes;
    } exact[] = {{WIRE_HELLO, sizeof(struct wire_hello)},
                 {WIRE_FETCH, sizeof(struct wire_fetch)},
                 {WIRE_GONE, sizeof(struct wire_gone)},
                 {WIRE_PREPARE, sizeof(struct wire_prepare)},
                 {WIRE_PROMISE, sizeof(struct wire_promise)},
                 {WIRE_ACK, sizeof(struct wire_ack)},
                 {WIRE_HEARTBEAT, sizeof(struct wire_heartbeat)},
                 {WIRE_RECOVERED, sizeof(struct wire_recovered)},
                 {WIRE_PING, sizeof(struct wire_ping)},
                 {WIRE_PONG, sizeof(struct wire_pong)},
                 {WIRE_RANGE_GRANT, sizeof(struct wire_range_grant)},
                 {WIRE_TX_QUERY_AS, sizeof(struct wire_tx_query_as)},
                 {WIRE_TX_QUERY, sizeof(struct wire_tx_query)}};
    uint8_t bytes[512] = {0};
    for (uint32_t i = 0; i < sizeof exact / sizeof exact[0]; i++)
        for (uint16_t length = 0; length < exact[i].bytes + 2; length++) {
            struct wire_frame_header header = {exact[i].kind, 0, length};
            struct wire_frame frame;
            enum wire_drop drop = WIRE_DROP_NONE;
            memcpy(bytes, &header, sizeof header);
            struct wire_cursor cursor = {bytes, bytes + sizeof header + length};
            if (length != exact[i].bytes) {
                assert_int_equal(wire_frame_next(&cursor, &frame, &drop), -1);
                assert_int_equal(drop, WIRE_DROP_FRAME_LENGTH);
            }
        }
    struct wire_frame_header longer = {WIRE_ACK, 0, 400}; /* reaches over the packet's end */
    struct wire_frame frame;
    enum wire_drop drop = WIRE_DROP_NONE;
    memcpy(bytes, &longer, sizeof longer);
    struct wire_cursor cursor = {bytes, bytes + 100};
    assert_int_equal(wire_frame_next(&cursor, &frame, &drop), -1);
    assert_int_equal(wire_frame_next(&cursor, &frame, &drop), 0);
    struct wire_frame_header unknown = {200, 0, 4};
    memcpy(bytes, &unknown, sizeof unknown);
    cursor = (struct wire_cursor){bytes, bytes + 8};
    assert_int_equal(wire_frame_next(&cursor, &frame, &drop), -1);
    assert_int_equal(drop, WIRE_DROP_FRAME_KIND);
}

static enum wire_drop epoch(const struct wire_interval *intervals, uint8_t count) {
    uint8_t bytes[WIRE_EPOCH_MAX_BYTES] = {0};
    struct wire_epoch_head head = {.seq = 1, .term = 1, .interval_count = count};
    memcpy(bytes, &head, sizeof head);
    memcpy(bytes + sizeof head, intervals, count * sizeof intervals[0]);
    return wire_epoch_check(bytes, wire_epoch_bytes(0, count));
}

static void epochs_are_checked(void **state) {
    (void)state;
    struct wire_interval good[2] = {{wire_tx_id(1, 0), 3}, {wire_tx_id(2, 7), 1}};
    assert_int_equal(epoch(good, 2), WIRE_DROP_NONE);
    struct wire_interval unsorted[2] = {good[1], good[0]};
    assert_int_equal(epoch(unsorted, 2), WIRE_DROP_FRAME_VALUE);
    struct wire_interval twice[2] = {{wire_tx_id(1, 0), 3}, {wire_tx_id(1, 3), 1}};
    assert_int_equal(epoch(twice, 2), WIRE_DROP_FRAME_VALUE);
    struct wire_interval empty[1] = {{wire_tx_id(1, 0), 0}};
    assert_int_equal(epoch(empty, 1), WIRE_DROP_FRAME_VALUE);
    struct wire_interval last[1] = {{wire_tx_id(1, WIRE_RANGE_OFFSETS - 1), 1}};
    assert_int_equal(epoch(last, 1), WIRE_DROP_NONE);
    last[0].count = 2;
    assert_int_equal(epoch(last, 1), WIRE_DROP_FRAME_VALUE);
    struct wire_interval many[2] = {{wire_tx_id(1, 0), WIRE_EPOCH_BODIES_MAX},
                                    {wire_tx_id(2, 0), 1}};
    assert_int_equal(epoch(many, 2), WIRE_DROP_FRAME_VALUE);
    uint8_t bytes[WIRE_EPOCH_MAX_BYTES] = {0};
    for (uint32_t length = 0; length < sizeof(struct wire_epoch_head); length++)
        assert_int_equal(wire_epoch_check(bytes, length), WIRE_DROP_FRAME_LENGTH);
}

/* An epoch is as long as its order says; cut anywhere, or longer, it is refused and not read behind
 * its end. */
static void an_order_has_its_bytes(void **state) {
    (void)state;
    const struct wire_order_piece piece = {.head = {WIRE_ORDER_PIECE, 7}};
    const uint32_t order_bytes = sizeof piece + 100;
    struct wire_epoch_head head = {.seq = 1, .term = 1, .control_count = 1};
    struct wire_control control = {WIRE_CONTROL_ORDER, WIRE_RANGE_NONE, order_bytes};
    uint8_t bytes[WIRE_EPOCH_MAX_BYTES] = {0};
    memcpy(bytes, &head, sizeof head);
    memcpy(bytes + sizeof head, &control, sizeof control);
    memcpy(bytes + sizeof head + sizeof control, &piece, sizeof piece);
    uint32_t length = wire_epoch_length(bytes), told;
    assert_int_equal(length, sizeof head + sizeof control + order_bytes);
    assert_ptr_equal(wire_epoch_order(bytes, &told), bytes + sizeof head + sizeof control);
    assert_int_equal(told, order_bytes);
    for (uint32_t cut = 0; cut < length; cut++) {
        uint8_t *exact = malloc(cut + 1); /* so that ASan sees a read behind it */
        assert_non_null(exact);
        memcpy(exact, bytes, cut);
        assert_int_equal(wire_epoch_check(exact, cut), WIRE_DROP_FRAME_LENGTH);
        free(exact);
    }
    assert_int_equal(wire_epoch_check(bytes, length), WIRE_DROP_NONE);
    assert_int_equal(wire_epoch_check(bytes, length + 1), WIRE_DROP_FRAME_LENGTH);
    control.value = order_bytes + (UINT64_C(1) << 32); /* the same in 32 bits */
    memcpy(bytes + sizeof head, &control, sizeof control);
    assert_int_equal(wire_epoch_check(bytes, length), WIRE_DROP_FRAME_VALUE);
    control.value = order_bytes;
    control.range = 1;
    memcpy(bytes + sizeof head, &control, sizeof control);
    assert_int_equal(wire_epoch_check(bytes, length), WIRE_DROP_FRAME_VALUE);
    control.range = WIRE_RANGE_NONE;
    memcpy(bytes + sizeof head, &control, sizeof control);
    bytes[sizeof head + sizeof control] = 99; /* no kind of order */
    assert_int_equal(wire_epoch_check(bytes, length), WIRE_DROP_FRAME_VALUE);
}

static void bodies_are_checked(void **state) {
    (void)state;
    uint8_t bytes[WIRE_BODY_MAX_BYTES + 1] = {0};
    assert_int_equal(wire_body_check(bytes, 15), WIRE_DROP_FRAME_LENGTH);
    assert_int_equal(wire_body_check(bytes, 16), WIRE_DROP_NONE);
    assert_int_equal(wire_body_check(bytes, WIRE_BODY_MAX_BYTES + 1), WIRE_DROP_FRAME_LENGTH);
    struct wire_body_header header = {.flags = WIRE_BODY_EXTENDED};
    memcpy(bytes, &header, sizeof header);
    assert_int_equal(wire_body_check(bytes, 47), WIRE_DROP_FRAME_LENGTH);
    assert_int_equal(wire_body_check(bytes, 48), WIRE_DROP_NONE);
}

static enum wire_drop read_result(struct wire_read_result r, uint16_t piece_bytes) {
    uint8_t bytes[sizeof(struct wire_frame_header) + sizeof r + 100] = {0};
    struct wire_frame_header header = {WIRE_READ_RESULT, 0, (uint16_t)(sizeof r + piece_bytes)};
    struct wire_frame frame;
    enum wire_drop drop = WIRE_DROP_NONE;
    memcpy(bytes, &header, sizeof header);
    memcpy(bytes + sizeof header, &r, sizeof r);
    struct wire_cursor cursor = {bytes, bytes + sizeof header + header.length_bytes};
    return wire_frame_next(&cursor, &frame, &drop) == 1 ? WIRE_DROP_NONE : drop;
}

static void read_results_are_checked(void **state) {
    (void)state;
    struct wire_read_result r = {
        .nonce = 1, .epoch_seq = 9, .total_bytes = 150, .offset_bytes = 50};
    assert_int_equal(read_result(r, 100), WIRE_DROP_NONE);
    assert_int_equal(read_result(r, 0), WIRE_DROP_FRAME_VALUE);
    r.offset_bytes = 51;
    assert_int_equal(read_result(r, 100), WIRE_DROP_FRAME_VALUE);
    r = (struct wire_read_result){.nonce = 1};
    assert_int_equal(read_result(r, 0), WIRE_DROP_NONE);
    r.outcome = WIRE_READ_ORDERED;
    assert_int_equal(read_result(r, 0), WIRE_DROP_NONE);
    assert_int_equal(read_result(r, 1), WIRE_DROP_FRAME_VALUE); /* a refusal has no result */
    r.outcome = WIRE_READ_ORDERED + 1;
    assert_int_equal(read_result(r, 0), WIRE_DROP_FRAME_VALUE);
}

/* Ours is chosen for its speed; libsodium's says what it must give. Lengths around each block's
 * end, and every way to cut a text in two. */
static void blake2b_as_libsodium(void **state) {
    (void)state;
    uint8_t bytes[700];
    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (uint8_t)(i * 131 + i / 256 + 7);
    for (size_t length = 0; length <= sizeof bytes; length++) {
        struct wire_hash expected, one = wire_hash_blake2b(bytes, length);
        assert_int_equal(0, crypto_generichash_blake2b(expected.bytes, sizeof expected.bytes, bytes,
                                                       length, NULL, 0));
        assert_memory_equal(expected.bytes, one.bytes, sizeof expected.bytes);
        for (size_t first = 0; first <= length; first += length < 300 ? 1 : 61) {
            struct wire_hash two =
                wire_hash_blake2b_pair(bytes, first, bytes + first, length - first);
            assert_memory_equal(expected.bytes, two.bytes, sizeof expected.bytes);
        }
    }
}

/* Several at once give what each gives alone: every count around a vector's width, whole blocks and
 * not, inputs that overlap. */
static void blake2b_of_many(void **state) {
    (void)state;
    static const size_t lengths[] = {0, 1, 127, 128, 129, 256, 2048, 4095, 4096};
    enum { MOST = 19 };
    uint8_t bytes[4096 + 8 * MOST];
    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (uint8_t)(i * 197 + i / 256 * 3 + 5);
    for (size_t l = 0; l < sizeof lengths / sizeof *lengths; l++)
        for (uint32_t count = 0; count <= MOST; count++) {
            const void *inputs[MOST];
            struct wire_hash many[MOST + 1];
            memset(many, 0xee, sizeof many);
            for (uint32_t i = 0; i < count; i++)
                inputs[i] = bytes + (size_t)7 * (MOST - i);
            wire_hash_blake2b_many(inputs, lengths[l], count, many);
            for (uint32_t i = 0; i < count; i++) {
                struct wire_hash one = wire_hash_blake2b(inputs[i], lengths[l]);
                assert_memory_equal(one.bytes, many[i].bytes, sizeof one.bytes);
            }
            assert_int_equal(many[count].bytes[0], 0xee);
        }
}

/* The same, of lengths that are all alike, nearly so, and not at all. */
static void siphash_of_many(void **state) {
    (void)state;
    enum { MOST = 11 };
    static const size_t steps[] = {0, 1, 9, 97};
    uint8_t bytes[3000];
    struct wire_digest_key key;
    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (uint8_t)(i * 197 + i / 256 * 3 + 5);
    memcpy(key.bytes, bytes + 100, sizeof key.bytes);
    for (size_t length = 0; length <= 300; length++)
        for (uint32_t count = 0; count <= MOST; count++) {
            struct wire_body_bytes bodies[MOST];
            struct wire_digest many[MOST + 1];
            memset(many, 0xee, sizeof many);
            for (uint32_t i = 0; i < count; i++)
                bodies[i] = (struct wire_body_bytes){length << 30 | i, bytes + (size_t)7 * i,
                                                     length + i % 5 * steps[(length + count) % 4]};
            wire_hash_bodies(&key, bodies, count, many);
            for (uint32_t i = 0; i < count; i++)
                assert_true(wire_digest_equal(
                    wire_hash_body(&key, bodies[i].id, bodies[i].bytes, bodies[i].length_bytes),
                    many[i]));
            assert_int_equal(many[count].low, UINT64_C(0xeeeeeeeeeeeeeeee));
        }
}

/* CRC32C as RFC 3720 defines it, bit by bit. */
static uint32_t crc_plain(uint32_t crc, uint64_t word) {
    for (int bit = 0; bit < 64; bit++, word >>= 1)
        crc = crc >> 1 ^ ((crc ^ word) & 1 ? 0x82f63b78U : 0);
    return crc;
}

static void packet_sums_are_those_of_the_format(void **state) {
    (void)state;
    static uint8_t bytes[WIRE_PACKET_LONGEST_BYTES + 1];
    randombytes_buf_deterministic(bytes, sizeof bytes, (const uint8_t[randombytes_SEEDBYTES]){1});
    for (size_t length = 0; length <= WIRE_PACKET_LONGEST_BYTES; length += length < 1600 ? 1 : 97) {
        const uint64_t seed = length * UINT64_C(0x9e3779b97f4a7c15);
        const uint8_t *packet = bytes + length % 2;
        uint32_t lanes[2] = {crc_plain(UINT32_MAX, seed),
                             crc_plain(UINT32_MAX, ~(seed << 32 | seed >> 32))};
        for (size_t at = 0; at <= length; at += 16) { /* the last one is filled up with zeros */
            uint64_t words[2] = {0};
            memcpy(words, packet + at, length - at < 16 ? length - at : 16);
            lanes[0] = crc_plain(lanes[0], words[0]);
            lanes[1] = crc_plain(lanes[1], words[1]);
        }
        assert_int_equal(wire_hash_packet(seed, packet, length),
                         (uint64_t)crc_plain(lanes[1], length) << 32 | crc_plain(lanes[0], length));
    }
}

/* Whether the short way took it. */
static bool next_both_ways(const uint8_t *bytes, size_t length_bytes, uint64_t range) {
    uint8_t *exact =
        malloc(length_bytes + !length_bytes); /* a sanitizer sees what is read behind it */
    memcpy(exact, bytes, length_bytes);
    struct wire_cursor quick = {exact, exact + length_bytes}, full = quick;
    struct wire_frame taken = {0}, frame = {0};
    struct wire_tx tx = {0};
    enum wire_drop drop;
    bool is_tx = wire_frame_next(&full, &frame, &drop) == 1 && frame.kind == WIRE_TX;
    if (is_tx)
        memcpy(&tx, frame.payload, sizeof tx);
    bool wanted = is_tx && wire_tx_range(tx.id) == range;
    assert_int_equal(wire_frame_next_tx(&quick, range, &taken), wanted);
    assert_ptr_equal(quick.at, wanted ? full.at : exact);
    assert_true(!wanted ||
                (taken.kind == frame.kind && taken.flags == frame.flags &&
                 taken.length_bytes == frame.length_bytes && taken.payload == frame.payload));
    free(exact);
    return wanted;
}

static void the_short_way_takes_the_same_txs(void **state) {
    (void)state;
    static struct {
        struct wire_frame_header frame;
        struct wire_tx tx;
        struct wire_body_header body;
        uint8_t payload[WIRE_BODY_MAX_BYTES];
    } sent;
    const size_t head_bytes = sizeof sent - sizeof sent.payload;
    uint8_t *bytes = (uint8_t *)&sent;
    uint32_t taken = 0;
    sent.tx.id = wire_tx_id(5, 9);
    for (size_t length = 0; length <= sizeof sent - sizeof sent.frame; length++) {
        sent.frame = (struct wire_frame_header){WIRE_TX, length % 2, (uint16_t)length};
        taken += next_both_ways(bytes, sizeof sent.frame + length, 5);
        assert_false(next_both_ways(bytes, sizeof sent.frame + length - 1, 5));
        for (size_t bit = 0; length < 64 && bit < 8 * head_bytes; bit++) {
            bytes[bit / 8] ^= (uint8_t)(1U << bit % 8);
            (void)next_both_ways(bytes, sizeof sent.frame + length, 5);
            bytes[bit / 8] ^= (uint8_t)(1U << bit % 8);
        }
    }
    assert_int_equal(taken, WIRE_BODY_MAX_BYTES - sizeof sent.body + 1);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(siphash_of_many),
        cmocka_unit_test(packet_sums_are_those_of_the_format),
        cmocka_unit_test(the_short_way_takes_the_same_txs),
        cmocka_unit_test(blake2b_of_many),
        cmocka_unit_test(blake2b_as_libsodium),
        cmocka_unit_test(siphash_is_libsodiums),
        cmocka_unit_test(digests_add_modulo_2_128),
        cmocka_unit_test(packets_come_back),
        cmocka_unit_test(a_seal_has_its_place),
        cmocka_unit_test(damage_is_found),
        cmocka_unit_test(truncated_frames_are_refused),
        cmocka_unit_test(epochs_are_checked),
        cmocka_unit_test(bodies_are_checked),
        cmocka_unit_test(read_results_are_checked),
        cmocka_unit_test(an_order_has_its_bytes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
