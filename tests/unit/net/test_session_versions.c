/* Which version, and how long packets, two peers speak over links and paths of different sizes. Tables
 * exchange packets by hand; an older build is one whose HELLOs have no version and no flags. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <setjmp.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>

#include "dataplane/net/session.h"

#define JUMBO_BYTES WIRE_PACKET_LONGEST_BYTES
#define USUAL_BYTES (WIRE_PACKET_SENT_BYTES + WIRE_SEAL_BYTES)
#define STEP_US 50000

struct side {
    struct net_sessions *table;
    struct net_peer *peer; /* the other one */
    struct net_address address;
    bool older; /* its HELLOs are changed on the way */
};

struct pair {
    struct side a, b;
    uint32_t path_bytes; /* longer packets are lost */
    uint64_t now_us;
    bool refuses; /* a may, what b sends */
};

static struct side side(uint8_t role, uint8_t number, uint32_t payload_bytes) {
    struct net_session_config c = {.session = 100u + number,
                                   .role = role,
                                   .index = role == WIRE_ROLE_NODE ? number : 0,
                                   .stage = WIRE_STAGE_INGRESS,
                                   .incarnation = 1,
                                   .process_token = 1000u + number,
                                   .configuration_id = role == WIRE_ROLE_NODE ? 77 : 0,
                                   .ranges = {WIRE_RANGE_NONE, WIRE_RANGE_NONE},
                                   .capacity = 16,
                                   .payload_bytes = payload_bytes};
    void *memory = aligned_alloc(64, (net_sessions_size(c.capacity) + 63) & ~(size_t)63);
    assert_non_null(memory);
    return (struct side){.table = net_sessions_init(memory, &c),
                         .address = {.ipv4 = 0x0a000001u + number, .port = 3000}};
}

/* Node 0 with node 1, or with a gateway, which alone knows an address then. */
static struct pair pair(uint8_t role, uint32_t a_bytes, uint32_t b_bytes) {
    struct pair p = {.a = side(WIRE_ROLE_NODE, 0, a_bytes),
                     .b = side(role, 1, b_bytes),
                     .path_bytes = UINT32_MAX,
                     .now_us = 1000000};
    p.b.peer = net_session_add_node(p.b.table, 0, p.a.address);
    if (role == WIRE_ROLE_NODE)
        p.a.peer = net_session_add_node(p.a.table, 1, p.b.address);
    return p;
}

static void gone(struct pair *p) {
    net_sessions_check(p->a.table);
    net_sessions_check(p->b.table);
    free(p->a.table);
    free(p->b.table);
}

static void make_older(uint8_t *packet, uint32_t length) {
    struct wire_packet_header header;
    struct wire_frame_header frame;
    memcpy(&header, packet, sizeof header);
    memcpy(&frame, packet + sizeof header, sizeof frame);
    if (header.session || frame.kind != WIRE_HELLO)
        return;
    packet[sizeof header + offsetof(struct wire_frame_header, flags)] &= WIRE_HELLO_WANT_REPLY;
    packet[sizeof header + sizeof frame + offsetof(struct wire_hello, newest)] = 0;
    struct wire_writer writer = {packet, length, length, sizeof header};
    assert_int_equal(wire_writer_end(&writer, header.packet_number, 0), length);
}

static void carry(struct pair *p, struct side *from, struct side *to, uint8_t *packet,
                  uint32_t length) {
    struct net_received received;
    if (from->older)
        make_older(packet, length);
    if (length > p->path_bytes)
        return;
    enum wire_drop drop =
        net_session_receive(to->table, packet, length, from->address, p->now_us, &received);
    if (drop != WIRE_DROP_NONE && p->refuses && to == &p->a)
        return;
    assert_int_equal(drop, WIRE_DROP_NONE);
    assert_true(!received.hello || received.cursor.at == received.cursor.end);
    if (received.peer)
        to->peer = received.peer;
}

/* HELLOs, probes and their answers, and one packet of data. */
static void speak(struct pair *p, struct side *from, struct side *to) {
    uint8_t bytes[JUMBO_BYTES];
    uint32_t length;
    struct net_address address;
    while (net_session_hello_next(from->table, p->now_us, bytes, &length, &address))
        carry(p, from, to, bytes, length);
    while (net_session_probe_due(from->table, p->now_us) &&
           net_session_probe_next(from->table, p->now_us, bytes, sizeof bytes, &length, &address))
        carry(p, from, to, bytes, length);
    if (!from->peer || !from->peer->knows_us)
        return;
    struct wire_writer writer;
    net_session_packet_begin(from->table, from->peer, &writer, bytes, from->peer->packet_bytes);
    assert_non_null(wire_writer_frame(&writer, WIRE_PING, 0, sizeof(struct wire_ping)));
    carry(p, from, to, bytes, net_session_packet_end(from->table, &writer));
}

static void run(struct pair *p, uint64_t for_us) {
    for (uint64_t end_us = p->now_us + for_us; p->now_us < end_us; p->now_us += STEP_US) {
        speak(p, &p->a, &p->b);
        speak(p, &p->b, &p->a);
    }
}

static void two_new_ones_speak_the_newest(void **state) {
    (void)state;
    struct pair p = pair(WIRE_ROLE_NODE, 0, 0);
    assert_int_equal(p.a.peer->version, WIRE_PACKET_VERSION_FIRST); /* until it has said more */
    run(&p, 1000000);
    assert_int_equal(p.a.peer->version, WIRE_PACKET_VERSION_NEWEST);
    assert_int_equal(p.b.peer->version, WIRE_PACKET_VERSION_NEWEST);
    assert_int_equal(p.a.peer->packet_bytes, USUAL_BYTES);
    gone(&p);
}

static void older_nodes_and_gateways_are_refused(void **state) {
    (void)state;
    const uint8_t roles[] = {WIRE_ROLE_NODE, WIRE_ROLE_GATEWAY};
    for (int i = 0; i < 2; i++) {
        struct pair p = pair(roles[i], 0, 0);
        p.b.older = p.refuses = true;
        run(&p, 3000000);
        assert_true(p.a.peer == NULL || p.a.peer->session == 0);
        assert_int_equal(net_session_last_refusal(p.a.table)->drop, WIRE_DROP_VERSION);
        gone(&p);
    }
}

static void the_smaller_link_decides(void **state) {
    (void)state;
    const uint32_t links[][3] = {{JUMBO_BYTES, JUMBO_BYTES, JUMBO_BYTES},
                                 {JUMBO_BYTES, 4000, 4000},
                                 {JUMBO_BYTES, 1472, USUAL_BYTES},
                                 {1472, 1472, USUAL_BYTES}};
    const uint8_t roles[] = {WIRE_ROLE_NODE, WIRE_ROLE_GATEWAY};
    for (int i = 0; i < 8; i++) {
        const uint32_t *link = links[i / 2];
        struct pair p = pair(roles[i & 1], link[0], link[1]);
        run(&p, 2000000);
        assert_in_range(p.a.peer->packet_bytes, link[2] > USUAL_BYTES ? link[2] - 100 : link[2],
                        link[2]);
        assert_in_range(p.b.peer->packet_bytes, link[2] > USUAL_BYTES ? link[2] - 100 : link[2],
                        link[2]);
        gone(&p);
    }
}

static void a_path_may_take_less_than_both_links(void **state) {
    (void)state;
    const uint8_t roles[] = {WIRE_ROLE_NODE, WIRE_ROLE_GATEWAY};
    for (int i = 0; i < 2; i++) {
        struct pair p = pair(roles[i], JUMBO_BYTES, JUMBO_BYTES);
        run(&p, 2000000);
        assert_true(p.a.peer->packet_bytes > 8000 && p.b.peer->packet_bytes > 8000);
        p.path_bytes = 1472; /* from now on */
        run(&p, 2000000);
        assert_int_equal(p.a.peer->packet_bytes, USUAL_BYTES);
        assert_int_equal(p.b.peer->packet_bytes, USUAL_BYTES);
        run(&p, 20000000);
        struct net_path path = net_session_path(p.b.table, p.b.peer);
        assert_in_range(path.takes_bytes, 1400, 1500);
        assert_true(path.tried_bytes > 8000);
        p.path_bytes = UINT32_MAX;
        run(&p, 15000000);
        assert_true(p.a.peer->packet_bytes > 8000 && p.b.peer->packet_bytes > 8000);
        gone(&p);
    }
}

static void a_pause_does_not_suspend_long_packets(void **state) {
    (void)state;
    struct pair p = pair(WIRE_ROLE_GATEWAY, JUMBO_BYTES, JUMBO_BYTES);
    run(&p, 2000000);
    p.path_bytes = 0;
    run(&p, 2000000);
    assert_true(p.b.peer->packet_bytes > 8000);
    p.path_bytes = 1472; /* the pause was a change of route */
    run(&p, 600000);
    assert_int_equal(p.b.peer->packet_bytes, USUAL_BYTES);
    p.path_bytes = UINT32_MAX;
    run(&p, 15000000);
    assert_true(p.b.peer->packet_bytes > 8000);
    p.path_bytes = 0; /* a long outage, during which probes become rare */
    run(&p, 8000000);
    assert_int_equal(p.b.peer->packet_bytes, USUAL_BYTES);
    gone(&p);
}

/* Packets that no frame fits into would end the node that makes them. */
static void no_gateway_makes_packets_too_short(void **state) {
    (void)state;
    struct pair p = pair(WIRE_ROLE_GATEWAY, 1472, 1472);
    run(&p, 2000000);
    uint8_t bytes[USUAL_BYTES];
    struct wire_writer writer;
    p.b.peer->packet_bytes = 40; /* it says that no longer ones reach it */
    net_session_packet_begin(p.b.table, p.b.peer, &writer, bytes, sizeof bytes);
    assert_non_null(wire_writer_frame(&writer, WIRE_PING, 0, sizeof(struct wire_ping)));
    carry(&p, &p.b, &p.a, bytes, net_session_packet_end(p.b.table, &writer));
    assert_int_equal(p.a.peer->takes_bytes, 40);
    assert_int_equal(p.a.peer->packet_bytes, 576 - 28);
    gone(&p);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(two_new_ones_speak_the_newest),
        cmocka_unit_test(older_nodes_and_gateways_are_refused),
        cmocka_unit_test(the_smaller_link_decides),
        cmocka_unit_test(a_path_may_take_less_than_both_links),
        cmocka_unit_test(a_pause_does_not_suspend_long_packets),
        cmocka_unit_test(no_gateway_makes_packets_too_short),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
