/* A node that listens on all addresses replies from the address at which it was asked. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <setjmp.h>

#include <arpa/inet.h>
#include <cmocka.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "dataplane/net/internal.h"

#define LOOPBACK UINT32_C(0x7f000001)
#define SECOND UINT32_C(0x7f000101)  /* Debian's address for the machine's own name */
#define FOREIGN UINT32_C(0xc0000201) /* reserved for documentation */
#define PATIENCE_MS 30000

static struct net *net;
static struct net_endpoint *ingress;

struct peer {
    int fd;
    struct net_address address;
};

static void await(int fd) {
    struct pollfd readable = {.fd = fd, .events = POLLIN};
    assert_int_equal(poll(&readable, 1, PATIENCE_MS), 1);
}

static struct peer open_peer(void) {
    const int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    assert(fd >= 0);
    return (struct peer){.fd = fd};
}

static void ask(struct peer *peer, uint32_t ipv4) {
    const struct sockaddr_in to = {.sin_family = AF_INET,
                                   .sin_port = htons(net_endpoint_address(ingress).port),
                                   .sin_addr.s_addr = htonl(ipv4)};
    struct net_packet packet;
    assert_int_equal(sendto(peer->fd, "?", 1, 0, (const struct sockaddr *)&to, sizeof to), 1);
    await(net_endpoint_fd(ingress));
    assert_int_equal(net_rx(ingress, 1, &packet, 1), 1);
    peer->address = packet.address;
    net_packets_free(&packet, 1);
}

/* Several packets leave as one buffer. */
static void reply(const struct peer *peer, uint32_t count, uint32_t expected_ipv4) {
    for (uint32_t i = 0; i < count; i++) {
        struct net_packet packet;
        assert_true(net_packet_alloc(ingress, &packet));
        packet.length_bytes = 100;
        memset(packet.bytes, 0, packet.length_bytes);
        packet.address = peer->address;
        packet.may_segment = true;
        net_tx(ingress, &packet, 1);
    }
    net_flush(ingress);
    for (uint32_t i = 0; i < count; i++) {
        struct sockaddr_in from = {0};
        socklen_t from_bytes = sizeof from;
        char bytes[400];
        await(peer->fd);
        assert_int_equal(
            recvfrom(peer->fd, bytes, sizeof bytes, 0, (struct sockaddr *)&from, &from_bytes), 100);
        assert_int_equal(ntohl(from.sin_addr.s_addr), expected_ipv4);
    }
}

static void each_peer_hears_from_the_address_that_it_has_asked(void **state) {
    (void)state;
    struct peer one = open_peer(), other = open_peer();
    ask(&one, SECOND);
    ask(&other, LOOPBACK);
    reply(&one, 1, SECOND);
    reply(&other, 1, LOOPBACK);
    reply(&one, 3, SECOND);
    ask(&one, SECOND + 1);
    reply(&one, 1, SECOND + 1);
    close(one.fd);
    close(other.fd);
}

static void an_address_that_the_host_has_lost_is_forgotten(void **state) {
    (void)state;
    struct peer peer = open_peer();
    ask(&peer, SECOND);
    net_sources_set(net->sources, peer.address, FOREIGN);
    reply(&peer, 3, LOOPBACK);
    assert_true(ingress->segments);
    close(peer.fd);
}

static struct net_address nth_peer(uint32_t n) {
    return (struct net_address){.ipv4 = LOOPBACK + n / 50000, .port = (uint16_t)(1 + n % 50000)};
}

static void a_full_table_keeps_the_peers_that_still_send(void **state) {
    (void)state;
    static struct net_sources table;
    const uint32_t past_count = 200000, live_count = 1000;
    for (uint32_t n = live_count; n < past_count; n++)
        net_sources_set(&table, nth_peer(n), LOOPBACK);
    for (uint32_t round = 0; round < 20; round++)
        for (uint32_t n = 0; n < live_count; n++)
            net_sources_set(&table, nth_peer(n), SECOND + n);
    for (uint32_t n = 0; n < live_count; n++)
        assert_int_equal(net_sources_get(&table, nth_peer(n)), SECOND + n);
    assert_int_equal(net_sources_get(&table, nth_peer(past_count)), 0);
}

static int open_net(void **state) {
    (void)state;
    char text[NET_TEXT_BYTES];
    const struct net_config config = {
        .endpoint_count = 2,
        .endpoints = {{.stage = WIRE_STAGE_INGRESS}, {.stage = WIRE_STAGE_GOSSIP}},
        .eal.hugepages = NET_HUGEPAGES_OFF};
    if (net_start(&config, &net, text) != 0)
        return -1;
    ingress = net_endpoint(net, WIRE_STAGE_INGRESS);
    return 0;
}

static int close_net(void **state) {
    (void)state;
    const uint32_t held_count = net_stop(net);
    net_eal_stop();
    return held_count ? -1 : 0;
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_peer_hears_from_the_address_that_it_has_asked),
        cmocka_unit_test(an_address_that_the_host_has_lost_is_forgotten),
        cmocka_unit_test(a_full_table_keeps_the_peers_that_still_send),
    };
    return cmocka_run_group_tests(tests, open_net, close_net);
}
