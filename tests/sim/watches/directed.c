/* Scenarios without faults, for what a final comparison cannot show. */
#include "tests/sim/watches/world.h"
#include <maroon/error.h>

#define WATCHES 5000
#define BANK "bank.v1.Bank"

#define EXPECT(condition) \
    ((condition) ? (void)0 : fail("directed", "%s:%d: %s", __func__, __LINE__, #condition))

static struct watch watches[WATCHES];

static struct request read_of(enum board_read kind, uint64_t number) {
    return make_request(BOARD_SERVICE, "Read", kind, number);
}

static void commit(struct request request) {
    cluster_write(&request, 1);
}

static void write_one(enum board_write kind, uint64_t number) {
    commit(make_request(BOARD_SERVICE, "Write", kind, number));
}

static void write_for(uint64_t duration_us, uint64_t counter) {
    for (uint64_t end_us = world.now_us + duration_us; world.now_us < end_us; world_run(10 * MS))
        write_one(WRITE_COUNTER, counter);
}

static void close_all(void) {
    for (uint32_t i = 0; i < WATCHES; i++)
        watch_close(&watches[i]);
    gateway_end();
}

/* 10,000 writes a second to other rows of the watched table, and a node that restarts meanwhile. */
static void unaffected_watches_cause_no_reads(void) {
    world_begin(0, 3);
    for (uint32_t i = 0; i < WATCHES; i++)
        watch_open(&watches[i], read_of(READ_COUNTER, i), i);
    watches_settle(watches, WATCHES);
    world_run(200 * MS);
    const uint64_t reads = world.watches.read_count, polls = world.watches.poll_count;
    for (uint32_t ms = 0; ms < 1000; ms += 2) {
        struct request writes[20];
        for (uint32_t i = 0; i < 20; i++)
            writes[i] = make_request(BOARD_SERVICE, "Write", WRITE_COUNTER, WATCHES + below(50000));
        cluster_write(writes, 20);
        if (ms == 500)
            runtime_stop_recording(world.nodes[1].runtime);
        world_run(2 * MS);
    }
    EXPECT(world.watches.read_count - reads <= 5);
    EXPECT(world.watches.poll_count - polls >= 45 && world.watches.poll_count - polls <= 55);
    write_one(WRITE_COUNTER, 7);
    world_run(30 * MS);
    EXPECT(watches[7].response_hash == cluster_fresh_hash(&watches[7].request, &watches[7].caller));
    close_all();
}

/* Each write affects only the watch that it is meant for, which starts without a row. */
static void rows_appear_and_expire(void) {
    const uint64_t post = 4, span = UINT64_C(60) * (BOARD_SPAN_US - 1); /* topic "a", id 1 */
    const uint64_t topic_scan = 60 * (3 * (1 + 4 * 1)); /* by_topic, with the topic fixed */
    world_begin(0, 1);
    watch_open(&watches[0], read_of(READ_POST, post), 0);
    watch_open(&watches[1], read_of(READ_SCAN, post + topic_scan), 0);
    watch_open(&watches[2], read_of(READ_POST, post + 1), 0);
    watch_open(&watches[3], read_of(READ_SCAN, post + 3 + topic_scan), 0);
    world_run(200 * MS);
    const uint64_t empty = watches[0].response_hash;
    write_one(WRITE_EXPIRING_POST, post + span);
    world_run(100 * MS);
    EXPECT(watches[0].response_hash != empty && watches[1].response_hash != empty);
    world_run(200 * MS);
    EXPECT(watches[0].response_hash == empty && watches[1].response_hash == empty);
    EXPECT(watches[2].answer_count == 1 && watches[3].answer_count == 1);
    close_all();
}

/* One caller has 200 watches of a busy row, and another has one. */
static void callers_share_the_rate(void) {
    world_begin(0, 1);
    world.watches.reads_per_s = 100;
    for (uint32_t i = 0; i <= 200; i++)
        watch_open(&watches[i], read_of(READ_COUNTER, 1), i ? 1 : 2);
    watches_settle(watches, 201);
    const uint64_t reads = world.watches.read_count;
    write_for(2 * SECOND, 1);
    EXPECT(world.watches.read_count - reads >= 180 && world.watches.read_count - reads <= 206);
    EXPECT(watches[0].answer_count >= 16 && watches[0].answer_count <= 21); /* by its interval */
    watches_settle(watches, 201);
    close_all();
}

static void time_causes_a_read_a_second(void) {
    world_begin(0, 1);
    watch_open(&watches[0], read_of(READ_TIME, 1), 0);
    world_run(3500 * MS);
    EXPECT(watches[0].answer_count == 4);
    close_all();
}

static void refreshes_wait_for_their_epoch(void) {
    world_begin(0, 3);
    watch_open(&watches[0], read_of(READ_COUNTER, 1), 0);
    world_run(200 * MS);
    const uint64_t seq = watches[0].epoch_seq;
    gateway_watches_refresh(&world.watches, &watches[0].core, UINT64_MAX);
    gateway_watches_refresh(&world.watches, &watches[0].core, seq + 1);
    world_run(200 * MS);
    EXPECT(watches[0].answer_count == 1);
    write_one(WRITE_COUNTER, 2);
    world_run(100 * MS);
    EXPECT(watches[0].epoch_seq == seq + 1);
    gateway_watches_refresh(&world.watches, &watches[0].core, UINT64_MAX);
    write_one(WRITE_COUNTER, 1);
    watches_settle(watches, 1);
    close_all();
}

static void errors_end_a_watch(void) {
    world_begin(0, 1);
    watch_open(&watches[0], make_request(BOARD_SERVICE, "Write", WRITE_COUNTER, 1), 0);
    watch_open(&watches[1], make_request(BOARD_SERVICE, "Missing", 0, 0), 0);
    watch_open(&watches[2], read_of(READ_COUNTER, 1), 1);
    watch_open(&watches[3], read_of(READ_COUNTER, 1), 0);
    world_run(200 * MS);
    EXPECT(watches[0].error == MRN_ERR_UNSUPPORTED && watches[1].error == MRN_ERR_UNSUPPORTED);
    EXPECT(watches[2].answer_count && watches[3].answer_count);
    gateway_watches_forget(&world.watches);
    world_run(10 * MS);
    EXPECT(watches[3].error == MRN_ERR_UNAVAILABLE);
    close_all();
}

static void handlers_without_a_schema_and_durable_calls(void) {
    world_begin(0, 1);
    watch_open(&watches[0], make_request(BANK, "Balance", 1, 0), 0);
    watch_open(&watches[1], make_request(BANK, "Balance", 2, 0), 0);
    watch_open(&watches[2], make_request(BANK, "Total", 0, 0), 0);
    watch_open(&watches[3], make_request(BANK, "Deposit", 3, 5), 0);
    watch_open(&watches[4], make_request("maroon.v1.Tasks", "Look", wire_tx_id(1, 2), 0), 0);
    world_run(200 * MS);
    for (uint32_t deposits = 1; deposits <= 2; deposits++) {
        const uint64_t balance = watches[0].response_hash, total = watches[2].response_hash;
        commit(make_request(BANK, "Deposit", 1, 5));
        world_run(150 * MS);
        EXPECT(watches[0].response_hash != balance && watches[2].response_hash != total);
    }
    EXPECT(watches[1].answer_count == 1 && watches[3].error == MRN_ERR_UNSUPPORTED);
    const uint64_t unknown = watches[4].response_hash;
    write_one(WRITE_POST_LATER, BOARD_SPAN_US - 1);
    world_run(100 * MS);
    const uint64_t sleeping = watches[4].response_hash;
    world_run(200 * MS);
    EXPECT(sleeping != unknown && watches[4].response_hash != sleeping);
    cluster_compare(); /* the watch of Deposit wrote nothing */
    close_all();
}

static uint8_t changes_after(struct runtime *runtime, uint64_t seq) {
    const struct wire_changes_request request = {seq, UINT32_MAX};
    struct runtime_result result;
    EXPECT(runtime_read_tracked(runtime, 0, NULL, 0, WIRE_WATCH_SERVICE, WIRE_WATCH_CHANGES,
                                &request, sizeof request, &result) == 0);
    return ((const struct wire_watch_list *)result.bytes)->flags;
}

/* At the first level, with more epochs than the ring has room for. */
static void old_epochs_leave_the_ring(void) {
    struct runtime *runtime = open_runtime();
    const struct request deposit = make_request(BANK, "Deposit", 1, 5);
    const struct wire_control open = {WIRE_CONTROL_OPEN, 1, 1};
    const uint32_t epochs = 17000;
    EXPECT(changes_after(runtime, 0) == 0);
    for (uint32_t i = 0; i < epochs; i++) {
        const struct wire_body_header header = {deposit.service, deposit.method, 0, 0, i};
        uint8_t bytes[sizeof header + sizeof deposit.bytes];
        memcpy(mempcpy(bytes, &header, sizeof header), deposit.bytes, deposit.length_bytes);
        const struct runtime_body body = {.id = wire_tx_id(1, i),
                                          .bytes = bytes,
                                          .length_bytes =
                                              (uint32_t)sizeof header + deposit.length_bytes};
        const struct runtime_epoch epoch = {.seq = i + 1,
                                            .logical_time_us = i + 1,
                                            .controls = &open,
                                            .control_count = i == 0,
                                            .bodies = &body,
                                            .body_count = 1};
        EXPECT(runtime_execute_epoch(runtime, &epoch, NULL, NULL) == 0);
    }
    EXPECT(changes_after(runtime, 100) == WIRE_WATCH_TABLES_ONLY);
    EXPECT(changes_after(runtime, 1000) == 0);
    runtime_stop_recording(runtime);
    EXPECT(changes_after(runtime, epochs - 1) == (WIRE_WATCH_EVERYTHING | WIRE_WATCH_UNRECORDED));
    EXPECT(changes_after(runtime, epochs) == 0);
    runtime_close(runtime);
}

void run_directed(void) {
    EXPECT(wire_name_id("maroon.Watch", 12) == WIRE_WATCH_SERVICE);
    EXPECT(wire_name_id("Changes", 7) == WIRE_WATCH_CHANGES);
    unaffected_watches_cause_no_reads();
    rows_appear_and_expire();
    callers_share_the_rate();
    time_causes_a_read_a_second();
    refreshes_wait_for_their_epoch();
    errors_end_a_watch();
    handlers_without_a_schema_and_durable_calls();
    old_epochs_leave_the_ring();
}
