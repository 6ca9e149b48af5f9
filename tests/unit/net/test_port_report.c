/* TRUST and REVOKED between ports, over a network that loses, duplicates and reorders frames.
 * The session table, the outbox and `security` are replaced by the structs below. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <setjmp.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "dataplane/net/channels.h"
#include "dataplane/port/port_report.h"
#include "security/report.h"
#include "security/revocations.h"
#include "security/security.h"

#define PEERS_MAX (WIRE_NODES_MAX + NET_SESSIONS_DEFAULT_COUNT)
#define IN_FLIGHT_MAX 4096
#define PASS_US 1000
#define SECOND_US 1000000

struct identity {
    struct identity_facts facts;
};

struct security {
    struct identity identity;
    uint32_t version;
    struct revocations *revocations;
    struct security_report *report;
};

/* One port. */
struct net_sessions {
    struct security *security;
    struct net_session_config config;
    struct outbox outbox;
    struct port_report *report;
    struct net_channel_counters counters;
    uint32_t peer_max;
    struct net_peer peers[PEERS_MAX];
    struct link {
        struct net_sessions *to; /* NULL: frames are lost */
        uint32_t number;         /* ours, at `to` */
        struct net_channel_facts facts;
    } links[PEERS_MAX];
};

static struct network {
    uint64_t now_us, random, frames_sent;
    uint32_t loss_percent, port_count, count;
    struct net_sessions *ports[8];
    struct datagram {
        struct link link;
        uint64_t due_us;
        uint32_t length_bytes;
        uint8_t bytes[WIRE_PACKET_MAX_BYTES];
    } in_flight[IN_FLIGHT_MAX];
} *network;

static uint32_t random_below(uint32_t limit) {
    network->random = network->random * UINT64_C(6364136223846793005) + 1;
    return (uint32_t)(network->random >> 33) % limit;
}

/* ---- what port_report.c calls ---- */

enum security_mode security_mode(const struct security *security) {
    (void)security;
    return SECURITY_REQUIRED;
}
struct identity *security_identity(struct security *security) {
    return &security->identity;
}
uint32_t security_identity_version(const struct security *security) {
    return security->version;
}
struct revocations *security_revocations(struct security *security) {
    return security->revocations;
}
struct security_report *security_report(struct security *security) {
    return security->report;
}
const struct identity_facts *identity_facts(const struct identity *identity) {
    return &identity->facts;
}
void identity_release(struct identity *identity) {
    (void)identity;
}
uint32_t net_session_peer_max(const struct net_sessions *sessions) {
    return sessions->peer_max;
}
struct net_peer *net_session_peer(struct net_sessions *sessions, uint32_t number) {
    assert_true(number < sessions->peer_max);
    return &sessions->peers[number];
}
uint32_t net_session_number(const struct net_sessions *sessions, const struct net_peer *peer) {
    return (uint32_t)(peer - sessions->peers);
}
struct net_channel_facts net_channel_facts(const struct net_sessions *sessions,
                                           const struct net_peer *peer) {
    return sessions->links[peer - sessions->peers].facts;
}
const struct net_channel_counters *net_channel_counters(const struct net_sessions *sessions) {
    return &sessions->counters;
}

uint8_t *outbox_room(struct outbox *outbox, struct net_peer *peer, uint64_t now_us,
                     enum wire_kind kind, uint8_t flags, uint32_t length_bytes) {
    struct wire_frame_header header = {(uint8_t)kind, flags, (uint16_t)length_bytes};
    assert_true(network->count < IN_FLIGHT_MAX);
    struct datagram *datagram = &network->in_flight[network->count++];
    datagram->link = outbox->sessions->links[peer - outbox->sessions->peers];
    assert_non_null(datagram->link.facts.identity); /* nothing is sent in plaintext */
    datagram->due_us = now_us + (network->loss_percent != 0 ? random_below(3 * PASS_US) : 0);
    datagram->length_bytes = sizeof header + length_bytes;
    memcpy(datagram->bytes, &header, sizeof header);
    network->frames_sent++;
    return datagram->bytes + sizeof header;
}

/* ---- the network ---- */

static enum wire_drop receive(struct net_sessions *port, uint32_t number, const void *bytes,
                              size_t length_bytes) {
    struct wire_cursor cursor = {bytes, (const uint8_t *)bytes + length_bytes};
    struct wire_frame frame;
    enum wire_drop drop;
    if (wire_frame_next(&cursor, &frame, &drop) < 0)
        return drop;
    assert_true(port_report_takes(&frame));
    return port_report_frame(port->report, &port->peers[number], &frame, network->now_us);
}

static void deliver(void) {
    for (uint32_t i = 0; i < network->count;) {
        if (network->in_flight[i].due_us >= network->now_us) {
            i++;
            continue;
        }
        struct datagram datagram = network->in_flight[i];
        if (random_below(100) < network->loss_percent / 4)
            network->in_flight[i].due_us += random_below(50 * PASS_US); /* a late duplicate */
        else if (network->loss_percent != 0 || datagram.link.to == NULL)
            network->in_flight[i] = network->in_flight[--network->count];
        else
            memmove(&network->in_flight[i], &network->in_flight[i + 1],
                    (--network->count - i) * sizeof datagram);
        if (datagram.link.to == NULL || random_below(100) < network->loss_percent)
            continue;
        enum wire_drop drop =
            receive(datagram.link.to, datagram.link.number, datagram.bytes, datagram.length_bytes);
        assert_true(drop == WIRE_DROP_NONE || drop == WIRE_DROP_STALE);
    }
}

static void run(uint64_t duration_us) {
    for (uint64_t end_us = network->now_us + duration_us; network->now_us < end_us;) {
        network->now_us += PASS_US;
        for (uint32_t i = 0; i < network->port_count; i++) {
            struct net_sessions *port = network->ports[i];
            for (uint32_t number = 0; number < 16; number++)
                if (port->links[number].to != NULL)
                    port->peers[number].heard_us = network->now_us;
            uint64_t before = network->frames_sent;
            port_report_pass(port->report, network->now_us);
            assert_true(network->frames_sent - before <=
                        PORT_REPORT_FRAMES_PER_PASS + PORT_REPORT_BURST_FRAMES);
        }
        deliver();
    }
}

static struct security *new_process(const char *name, uint32_t role) {
    struct security *security = calloc(1, sizeof *security);
    struct identity_facts *facts = &security->identity.facts;
    snprintf(facts->own.name, sizeof facts->own.name, "%s", name);
    facts->own.roles = role;
    facts->own.ca_id = facts->ca_ids[0] = 0xa;
    security->revocations = revocations_create();
    security->report = security_report_create();
    return security;
}

/* A port of that process; it owns the process if it is the last one opened for it. */
static struct net_sessions *new_port(struct security *security, uint64_t process_token) {
    struct net_sessions *port = calloc(1, sizeof *port);
    bool is_node = security->identity.facts.own.roles == IDENTITY_ROLE_NODE;
    port->security = security;
    port->config.role = is_node ? WIRE_ROLE_NODE : WIRE_ROLE_GATEWAY;
    port->config.process_token = process_token;
    port->peer_max = is_node ? PEERS_MAX : 16;
    port->outbox.sessions = port;
    port->report = port_report_open(security, &port->outbox, &port->config);
    return network->ports[network->port_count++] = port;
}

static struct net_sessions *new_node(uint64_t process_token) {
    return new_port(new_process("node", IDENTITY_ROLE_NODE), process_token);
}

static struct net_sessions *new_gateway(void) {
    return new_port(new_process("gateway", IDENTITY_ROLE_GATEWAY), 100);
}

static void introduce(struct net_sessions *port, uint32_t number, struct net_sessions *to,
                      uint32_t number_there) {
    port->peers[number] = (struct net_peer){.role = to->config.role,
                                            .address = {.ipv4 = 0x0a000001, .port = 4000},
                                            .process_token = to->config.process_token};
    port->links[number] =
        (struct link){to, number_there, {.identity = &to->security->identity.facts.own}};
}

/* The gateway is number 8 at the node. What the gateway's record `number` stood for is cut off. */
static void connect_to(struct net_sessions *gateway, uint32_t number, struct net_sessions *node) {
    if (gateway->links[number].to != NULL)
        gateway->links[number].to->links[8].to = NULL;
    network->count = 0;
    introduce(gateway, number, node, 8);
    introduce(node, 8, gateway, number);
}

static const char *long_name(uint32_t number) {
    static char name[IDENTITY_NAME_BYTES];
    snprintf(name, sizeof name, "%063u", number);
    return name;
}

static void add_name(struct net_sessions *node, uint32_t number) {
    assert_int_equal(revocations_add(node->security->revocations, long_name(number)), 0);
}

static bool knows(const struct net_sessions *gateway, uint32_t number) {
    return revocations_contain(gateway->security->revocations, long_name(number));
}

/* The only gateway in the node's report. */
static struct report_peer reported(struct net_sessions *node) {
    struct report_snapshot snapshot;
    assert_int_equal(security_report_read(node->security->report, &snapshot), 0);
    assert_int_equal(snapshot.peer_count, 1);
    struct report_peer peer = snapshot.peers[0];
    report_snapshot_free(&snapshot);
    return peer;
}

static uint64_t frames_during(uint64_t duration_us) {
    uint64_t before = network->frames_sent;
    run(duration_us);
    return network->frames_sent - before;
}

static int set_up(void **state) {
    (void)state;
    network = calloc(1, sizeof *network);
    network->now_us = 100 * SECOND_US;
    return 0;
}

static int tear_down(void **state) {
    (void)state;
    for (uint32_t i = 0; i < network->port_count; i++) {
        struct net_sessions *port = network->ports[i];
        port_report_close(port->report);
        if (i + 1 == network->port_count || network->ports[i + 1]->security != port->security) {
            revocations_destroy(port->security->revocations);
            security_report_destroy(port->security->report);
            free(port->security);
        }
        free(port);
    }
    free(network);
    return 0;
}

/* ---- tests ---- */

static void a_full_list_arrives_despite_loss(void **state) {
    (void)state;
    struct net_sessions *node = new_node(1), *gateway = new_gateway();
    network->loss_percent = 20;
    for (uint32_t i = 0; i < REVOCATIONS_MAX - 1; i++)
        add_name(node, i);
    connect_to(gateway, 0, node);
    run(SECOND_US);
    assert_false(knows(gateway, REVOCATIONS_MAX / 2));
    add_name(node, REVOCATIONS_MAX - 1); /* it overtakes the backlog */
    run(SECOND_US);
    assert_true(knows(gateway, REVOCATIONS_MAX - 1));
    run(60 * SECOND_US);
    assert_int_equal(revocations_count(gateway->security->revocations), REVOCATIONS_MAX);
    assert_int_equal(reported(node).revoked_received, REVOCATIONS_MAX);
    assert_true(frames_during(10 * SECOND_US) <= 2);
}

static void a_full_list_takes_under_a_second_without_loss(void **state) {
    (void)state;
    struct net_sessions *node = new_node(1), *gateway = new_gateway();
    connect_to(gateway, 0, node);
    run(SECOND_US);
    for (uint32_t i = 0; i < REVOCATIONS_MAX; i++)
        add_name(node, i);
    assert_true(frames_during(SECOND_US) < 700);
    assert_int_equal(revocations_count(gateway->security->revocations), REVOCATIONS_MAX);
}

static void a_restarted_node_counts_from_the_start(void **state) {
    (void)state;
    struct net_sessions *first = new_node(1), *same = new_node(2), *other = new_node(3);
    struct net_sessions *gateway = new_gateway();
    for (uint32_t i = 0; i < 1000; i++) {
        add_name(first, i);
        add_name(same, 999 - i);
        add_name(other, i == 0 ? 5000 : i);
    }
    connect_to(gateway, 0, first);
    run(SECOND_US);
    connect_to(gateway, 0, same); /* the same names in another order are not sent again */
    assert_true(frames_during(SECOND_US) <= 4);
    assert_int_equal(reported(same).revoked_received, 1000);

    /* The gateway has a name that this node lacks, so the digests no longer agree. */
    assert_int_equal(revocations_add(gateway->security->revocations, "elsewhere"), 0);
    add_name(same, 1000);
    run(SECOND_US);
    assert_int_equal(reported(same).revoked_received, 1001);

    connect_to(gateway, 0, other);
    run(SECOND_US);
    assert_true(knows(gateway, 5000) && knows(gateway, 0));
    assert_int_equal(reported(other).revoked_received, 1000);
    assert_true(frames_during(5 * SECOND_US) <= 1);
}

static void a_gateway_moves_to_another_queue(void **state) {
    (void)state;
    struct net_sessions *first = new_node(1), *second = new_port(first->security, 1);
    struct net_sessions *gateway = new_gateway();
    network->loss_percent = 20;
    add_name(first, 0);
    connect_to(gateway, 0, first);
    run(2 * SECOND_US);
    connect_to(gateway, 0, second);
    add_name(first, 1);
    run(2 * SECOND_US);
    assert_true(knows(gateway, 1));
    assert_int_equal(reported(first).revoked_received, 2);

    gateway->security->identity.facts.ca_ids[1] = 0xb;
    gateway->security->version++;
    first->security->identity.facts.own.ca_id = 0xb;
    run(20 * SECOND_US);
    struct report_peer peer = reported(first);
    assert_true(peer.ca_ids[0] == 0xa && peer.ca_ids[1] == 0xb && peer.our_ca_id == 0xb);
    assert_int_equal(peer.mode, SECURITY_REQUIRED);
    assert_true(frames_during(10 * SECOND_US) <= 2);
    assert_true(security_report_name_in_use(first->security->report, "gateway", &peer));
    second->links[8].to = NULL;
    run(6 * SECOND_US);
    assert_false(security_report_name_in_use(first->security->report, "gateway", &peer));
}

static void frames_need_encryption_the_role_and_valid_names(void **state) {
    (void)state;
    struct net_sessions *node = new_node(1), *gateway = new_gateway();
    struct __attribute__((packed)) {
        struct wire_frame_header header;
        struct wire_revoked head;
        char names[4];
    } revoked = {{WIRE_REVOKED, 0, sizeof revoked.head + 4}, {.total = 2}, "a\0b"};
    struct __attribute__((packed)) {
        struct wire_frame_header header;
        struct wire_trust body;
    } trust = {{WIRE_TRUST, 0, sizeof trust.body}, {.sequence = 2, .mode = SECURITY_REQUIRED}};
    connect_to(gateway, 0, node);
    assert_int_equal(receive(node, 8, &revoked, sizeof revoked), WIRE_DROP_FRAME_ROLE);
    assert_int_equal(receive(gateway, 0, &trust, sizeof trust), WIRE_DROP_FRAME_ROLE);
    add_name(node, 0);
    gateway->links[0].to = node->links[8].to = NULL;
    node->peers[8].heard_us = network->now_us;
    run(PASS_US);
    trust.body.node_token = 7; /* it counts in the list of an earlier process */
    trust.body.revoked_next = 1;
    assert_int_equal(receive(node, 8, &trust, sizeof trust), WIRE_DROP_NONE);
    run(SECOND_US);
    assert_int_equal(reported(node).revoked_received, 0);
    trust.body.sequence = 1;
    assert_int_equal(receive(node, 8, &trust, sizeof trust), WIRE_DROP_STALE);

    revoked.names[2] = '\n';
    assert_int_equal(receive(gateway, 0, &revoked, sizeof revoked), WIRE_DROP_FRAME_VALUE);
    revoked.names[2] = 'b';
    revoked.head.first = 1;
    assert_int_equal(receive(gateway, 0, &revoked, sizeof revoked), WIRE_DROP_FRAME_VALUE);
    revoked.head.first = 0;
    gateway->links[0].facts.identity = node->links[8].facts.identity = NULL;
    assert_int_equal(receive(gateway, 0, &revoked, sizeof revoked), WIRE_DROP_PLAINTEXT);
    assert_int_equal(receive(node, 8, &trust, sizeof trust), WIRE_DROP_PLAINTEXT);
    assert_int_equal(frames_during(SECOND_US), 0);
    assert_int_equal(revocations_count(gateway->security->revocations), 0);

    connect_to(gateway, 0, node);
    assert_int_equal(receive(gateway, 0, &revoked, sizeof revoked), WIRE_DROP_NONE);
    assert_int_equal(revocations_count(gateway->security->revocations), 2);
}

/* `run` checks the number of frames in each pass. */
static void a_full_table_is_served_a_part_at_a_time(void **state) {
    (void)state;
    struct net_sessions *node = new_node(1);
    struct peer_identity identity = {.name = "gateway", .roles = IDENTITY_ROLE_GATEWAY};
    for (uint32_t i = WIRE_NODES_MAX; i < PEERS_MAX; i++) {
        node->peers[i] = (struct net_peer){.role = WIRE_ROLE_GATEWAY,
                                           .address = {.ipv4 = 0x0a000000 + i},
                                           .process_token = i,
                                           .heard_us = network->now_us};
        node->links[i].facts.identity = &identity;
    }
    node->links[9].facts = (struct net_channel_facts){.plaintext_us = network->now_us};
    add_name(node, 0);
    assert_int_equal(frames_during(90 * PASS_US), NET_SESSIONS_DEFAULT_COUNT - 1);

    /* The plaintext gateway is remembered after its record has been reused. */
    node->peers[9].process_token = node->peers[9].address.ipv4 = 1;
    node->links[9].facts = node->links[10].facts;
    run(SECOND_US);
    struct report_snapshot snapshot;
    assert_int_equal(security_report_read(node->security->report, &snapshot), 0);
    assert_int_equal(snapshot.peer_count, NET_SESSIONS_DEFAULT_COUNT + 1);
    assert_true(snapshot.peers[3].plaintext_us != 0 && !snapshot.peers[3].connected);
    report_snapshot_free(&snapshot);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void) {
    const struct CMUnitTest tests[] = {TEST(a_full_list_arrives_despite_loss),
                                       TEST(a_full_list_takes_under_a_second_without_loss),
                                       TEST(a_restarted_node_counts_from_the_start),
                                       TEST(a_gateway_moves_to_another_queue),
                                       TEST(frames_need_encryption_the_role_and_valid_names),
                                       TEST(a_full_table_is_served_a_part_at_a_time)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
