/* A node in virtual time, and a gateway whose packets the test writes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>

#include "dataplane/net/net.h"
#include "perf/clock.h"
#include "perf/cluster.h"
#include "perf/fabric.h"
#include "proto/wire_directory.h"

enum { GUEST = 2, SESSION = 1000003, OWNER = 0xb1a57e5, RANGE = 999, PASSES = 2000 };
#define CONFIGURATION UINT64_C(0x6d61726f6f6e) /* as in perf/cluster.c */

struct received {
    uint32_t node_session, hello_requests, vectors;
};

static struct perf_cluster *cluster;
static struct net_endpoint *guest;
static uint64_t packet_number;

static void send_frame(enum wire_kind kind, uint8_t flags, const void *payload, uint32_t bytes) {
    const bool is_hello = kind == WIRE_HELLO;
    struct net_packet packet;
    struct wire_writer writer;
    assert_true(net_packet_alloc(guest, &packet));
    wire_writer_begin(&writer, packet.bytes, WIRE_PACKET_MAX_BYTES, WIRE_STAGE_INGRESS,
                      is_hello ? 0 : SESSION);
    memcpy(wire_writer_frame(&writer, kind, flags, bytes), payload, bytes);
    packet.length_bytes = wire_writer_end(&writer, ++packet_number, is_hello ? 0 : CONFIGURATION);
    packet.address = (struct net_address){.ipv4 = perf_fabric_ipv4(0), .port = PERF_FABRIC_PORT};
    net_tx(guest, &packet, 1);
    net_flush(guest);
}

static void send_hello(uint32_t node_session, uint64_t range) {
    const struct wire_hello hello = {.session = SESSION,
                                     .your_session = node_session,
                                     .role = WIRE_ROLE_GATEWAY,
                                     .incarnation = OWNER,
                                     .process_token = OWNER,
                                     .configuration_id = CONFIGURATION,
                                     .ranges = {range, WIRE_RANGE_NONE}};
    send_frame(WIRE_HELLO, WIRE_HELLO_WANT_REPLY | WIRE_HELLO_LEVEL_10, &hello, sizeof hello);
}

static void count_frames(const struct net_packet *packet, struct received *received) {
    struct wire_packet_header header;
    struct wire_cursor cursor;
    struct wire_frame frame;
    struct wire_hello hello;
    enum wire_drop drop =
        wire_packet_open(packet->bytes, packet->length_bytes, CONFIGURATION, &header, &cursor);
    assert_int_equal(drop, WIRE_DROP_NONE);
    while (wire_frame_next(&cursor, &frame, &drop) > 0) {
        received->vectors += frame.kind == WIRE_VECTOR;
        if (frame.kind != WIRE_HELLO)
            continue;
        memcpy(&hello, frame.payload, sizeof hello);
        received->node_session = hello.session;
        received->hello_requests += (frame.flags & WIRE_HELLO_WANT_REPLY) != 0;
    }
}

/* Runs the node for 200 ms, and counts what it sends to the guest. */
static struct received run(void) {
    struct received received = {0};
    struct net_packet packets[NET_BURST_COUNT];
    for (uint32_t pass = 0; pass < PASSES; pass++) {
        perf_clock_advance(100000);
        const uint64_t now_us = perf_clock_ns() / 1000;
        perf_cluster_nodes(cluster, now_us);
        perf_cluster_send(cluster, now_us);
        const uint32_t count = net_rx(guest, now_us, packets, NET_BURST_COUNT);
        for (uint32_t i = 0; i < count; i++)
            count_frames(&packets[i], &received);
        net_packets_free(packets, count);
    }
    return received;
}

static struct received renew(void) {
    const struct wire_range_renew frame = {OWNER, RANGE};
    send_frame(WIRE_RANGE_RENEW, 0, &frame, sizeof frame);
    return run();
}

static void test_a_node_asks_for_the_hello_that_it_missed(void **state) {
    (void)state;
    char error[NET_TEXT_BYTES];
    const struct perf_cluster_config config = {.node_count = 1,
                                               .gateway_count = 1,
                                               .guest_count = 1,
                                               .parts_max = 1024,
                                               .transaction_max_bytes = 4096};
    perf_clock_make_virtual();
    cluster = perf_cluster_open(&config, error);
    if (!cluster)
        fail_msg("%s", error);
    guest = net_endpoint(perf_cluster_net(cluster, GUEST), WIRE_STAGE_INGRESS);
    while (!perf_cluster_ready(cluster, perf_clock_ns() / 1000))
        (void)run();

    send_hello(0, WIRE_RANGE_NONE);
    const uint32_t node_session = run().node_session;
    send_hello(node_session, WIRE_RANGE_NONE);
    assert_int_equal(run().hello_requests, 0);
    assert_int_not_equal(renew().hello_requests, 0);

    send_hello(node_session, RANGE);
    (void)run();
    const struct received received = renew();
    assert_int_equal(received.hello_requests, 0);
    assert_int_not_equal(received.vectors, 0);
    perf_cluster_close(cluster);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_node_asks_for_the_hello_that_it_missed)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
