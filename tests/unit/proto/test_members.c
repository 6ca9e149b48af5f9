/* The MEMBERS record: its rules, and the checks of the epochs and frames that carry it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "proto/wire_directory.h"

static struct wire_members record_of(uint64_t generation, uint8_t members, uint8_t voters,
                                     uint8_t quorum, uint8_t next_voters, uint8_t next_quorum) {
    return (struct wire_members){.cluster_id = 9,
                                 .generation = generation,
                                 .members = members,
                                 .voters = voters,
                                 .quorum = quorum,
                                 .next_voters = next_voters,
                                 .next_quorum = next_quorum};
}

/* Why a receiver drops this frame; WIRE_DROP_NONE: it does not. */
static enum wire_drop drop_of(enum wire_kind kind, const void *payload, size_t length_bytes) {
    uint8_t bytes[WIRE_PACKET_MAX_BYTES];
    struct wire_writer writer;
    wire_writer_begin(&writer, bytes, sizeof bytes, WIRE_STAGE_GOSSIP, 7);
    memcpy(wire_writer_frame(&writer, kind, 0, (uint32_t)length_bytes), payload, length_bytes);
    uint32_t packet_bytes = wire_writer_end(&writer, 1, 5);
    struct wire_packet_header header;
    struct wire_cursor cursor;
    struct wire_frame frame;
    enum wire_drop drop = wire_packet_open(bytes, packet_bytes, 5, &header, &cursor);
    assert_int_equal(drop, WIRE_DROP_NONE);
    return wire_frame_next(&cursor, &frame, &drop) == 1 ? WIRE_DROP_NONE : drop;
}

static void a_record_needs_majorities_of_members(void **state) {
    (void)state;
    const struct wire_members valid[] = {
        record_of(1, 0x01, 0x01, 1, 0, 0),
        record_of(1, 0x7f, 0x0f, 3, 0, 0),
        record_of(1, 0x7f, 0x07, 3, 0x70, 2),
    };
    const struct wire_members invalid[] = {
        record_of(0, 0x07, 0x07, 2, 0, 0),    /* genesis is never a record */
        record_of(1, 0x87, 0x07, 2, 0, 0),    /* an eighth index */
        record_of(1, 0x03, 0x07, 2, 0, 0),    /* a voter is no member */
        record_of(1, 0x07, 0x07, 2, 0x08, 1), /* nor is a next voter */
        record_of(1, 0x07, 0x00, 0, 0, 0),    /* no voters */
        record_of(1, 0x0f, 0x0f, 2, 0, 0),    /* half is no majority */
        record_of(1, 0x0f, 0x07, 4, 0, 0),    /* more than the voters */
        record_of(1, 0x0f, 0x07, 2, 0x0f, 2), /* the same in the next set */
        record_of(1, 0x0f, 0x07, 2, 0x01, 2),
        record_of(1, 0x07, 0x07, 2, 0, 1), /* a next quorum without voters */
    };
    for (size_t i = 0; i < sizeof valid / sizeof *valid; i++)
        assert_true(wire_members_valid(&valid[i]));
    for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++)
        assert_false(wire_members_valid(&invalid[i]));
    for (size_t i = 0; i < sizeof valid[0].reserved; i++) {
        struct wire_members record = valid[0];
        record.reserved[i] = 1;
        assert_false(wire_members_valid(&record));
    }
}

static bool follows(struct wire_members before, struct wire_members after) {
    return wire_members_follows(&before, &after);
}

static void voters_change_only_through_a_joint_record(void **state) {
    (void)state;
    struct wire_members genesis = wire_members_genesis(9, 3, 2);
    struct wire_members added = record_of(1, 0x1f, 0x07, 2, 0, 0);
    struct wire_members joint = record_of(2, 0x1f, 0x07, 2, 0x1c, 2);
    assert_true(follows(genesis, added));
    assert_true(follows(added, joint));
    assert_true(follows(joint, record_of(3, 0x1f, 0x1c, 2, 0, 0)));
    assert_false(follows(wire_members_genesis(8, 3, 2), added));          /* another cluster */
    assert_false(follows(genesis, record_of(2, 0x1f, 0x07, 2, 0, 0)));    /* skips a generation */
    assert_false(follows(genesis, record_of(1, 0x1f, 0x07, 2, 0x1c, 2))); /* two changes */
    assert_false(follows(added, record_of(2, 0x1f, 0x1c, 2, 0, 0)));      /* no joint record */
    assert_false(follows(added, record_of(2, 0x1f, 0x07, 3, 0, 0)));      /* nor for the quorum */
    assert_false(follows(joint, record_of(3, 0x1f, 0x07, 2, 0, 0)));      /* an abort */
    assert_false(follows(joint, record_of(3, 0x1f, 0x1c, 3, 0, 0)));      /* another quorum */
    assert_false(follows(joint, record_of(3, 0x1c, 0x1c, 2, 0, 0)));      /* also a removal */
    assert_false(follows(joint, record_of(3, 0x1f, 0x1c, 2, 0x01, 1)));   /* joint again */
}

static void a_joint_quorum_needs_both_sets(void **state) {
    (void)state;
    struct wire_members joint = record_of(2, 0x7f, 0x07, 2, 0x1c, 2);
    assert_true(wire_members_is_quorum(&joint, 0x0d));
    assert_false(wire_members_is_quorum(&joint, 0x67)); /* all old voters, and the non-voters */
    assert_false(wire_members_is_quorum(&joint, 0x7c));
}

static void the_id_tells_records_of_one_generation_apart(void **state) {
    (void)state;
    struct wire_members genesis = wire_members_genesis(9, 3, 2);
    struct wire_members one = record_of(1, 0x0f, 0x07, 2, 0, 0);
    struct wire_members other = record_of(1, 0x07, 0x07, 2, 0x01, 1);
    assert_int_equal(wire_members_id(&genesis), 0);
    assert_int_not_equal(wire_members_id(&one), 0);
    assert_int_not_equal(wire_members_id(&one), wire_members_id(&other));
}

static enum wire_drop check_epoch(const struct wire_members *record, uint64_t claimed_bytes,
                                  uint32_t record_bytes) {
    struct wire_epoch_head head = {.seq = 2, .term = 1, .control_count = 1};
    struct wire_control control = {WIRE_CONTROL_MEMBERS, WIRE_RANGE_NONE, claimed_bytes};
    uint8_t bytes[WIRE_EPOCH_MAX_BYTES] = {0};
    memcpy(bytes, &head, sizeof head);
    memcpy(bytes + sizeof head, &control, sizeof control);
    memcpy(bytes + sizeof head + sizeof control, record, sizeof *record);
    return wire_epoch_check(bytes, wire_epoch_bytes(1, 0) + record_bytes);
}

static void an_epoch_carries_exactly_one_valid_record(void **state) {
    (void)state;
    struct wire_members record = record_of(1, 0x0f, 0x07, 2, 0, 0);
    for (uint32_t length = 0; length < 2 * sizeof record; length++) {
        bool whole = length == sizeof record;
        assert_int_equal(check_epoch(&record, length, length) == WIRE_DROP_NONE, whole);
        assert_int_equal(check_epoch(&record, sizeof record, length) == WIRE_DROP_NONE, whole);
    }
    assert_int_not_equal(check_epoch(&record, (UINT64_C(1) << 32) + sizeof record, sizeof record),
                         WIRE_DROP_NONE);
    record.quorum = 1;
    assert_int_not_equal(check_epoch(&record, sizeof record, sizeof record), WIRE_DROP_NONE);
}

static void assert_optional_record(enum wire_kind kind, size_t fixed_bytes) {
    struct wire_members record = record_of(1, 0x0f, 0x07, 2, 0, 0);
    uint8_t payload[WIRE_PACKET_MAX_BYTES] = {0};
    memcpy(payload + fixed_bytes, &record, sizeof record);
    for (size_t length = 1; length < fixed_bytes + 2 * sizeof record; length++) {
        bool whole = length == fixed_bytes || length == fixed_bytes + sizeof record;
        assert_int_equal(drop_of(kind, payload, length),
                         whole ? WIRE_DROP_NONE : WIRE_DROP_FRAME_LENGTH);
    }
    record.quorum = 1;
    memcpy(payload + fixed_bytes, &record, sizeof record);
    assert_int_equal(drop_of(kind, payload, fixed_bytes + sizeof record), WIRE_DROP_FRAME_VALUE);
}

static void promise_and_recovered_may_end_with_a_record(void **state) {
    (void)state;
    assert_optional_record(WIRE_PROMISE, sizeof(struct wire_promise));
    assert_optional_record(WIRE_RECOVERED, sizeof(struct wire_recovered));
}

static void a_directory_needs_a_membership_and_terminated_zones(void **state) {
    (void)state;
    struct wire_directory directory = {.members = wire_members_genesis(9, 3, 2)};
    memset(directory.nodes[6].zone, 'z', WIRE_ZONE_BYTES - 1);
    assert_int_equal(drop_of(WIRE_DIRECTORY, &directory, sizeof directory), WIRE_DROP_NONE);
    assert_int_equal(drop_of(WIRE_DIRECTORY, &directory, sizeof directory - 1),
                     WIRE_DROP_FRAME_LENGTH);
    directory.members.voters = 0x0b;
    assert_int_equal(drop_of(WIRE_DIRECTORY, &directory, sizeof directory), WIRE_DROP_FRAME_VALUE);
    directory.members.voters = 0x07;
    directory.nodes[6].zone[WIRE_ZONE_BYTES - 1] = 'z';
    assert_int_equal(drop_of(WIRE_DIRECTORY, &directory, sizeof directory), WIRE_DROP_FRAME_VALUE);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_record_needs_majorities_of_members),
        cmocka_unit_test(voters_change_only_through_a_joint_record),
        cmocka_unit_test(a_joint_quorum_needs_both_sets),
        cmocka_unit_test(the_id_tells_records_of_one_generation_apart),
        cmocka_unit_test(an_epoch_carries_exactly_one_valid_record),
        cmocka_unit_test(promise_and_recovered_may_end_with_a_record),
        cmocka_unit_test(a_directory_needs_a_membership_and_terminated_zones),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
