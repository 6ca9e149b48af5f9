/* Fabric af_xdp on a card in zero-copy mode, which reports sent frames late and asks for wake-ups. A veth does neither, so this
 * program changes what DPDK's driver sees of the kernel's rings. af_xdp.py runs it in a namespace that has the interface eth0. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <setjmp.h>

#include <cmocka.h>
#include <dlfcn.h>
#include <linux/if_xdp.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "dataplane/net/net.h"

#define EXPORTED __attribute__((visibility("default"), used))
#define PEER UINT32_C(0x0a4f0002)
#define UNREPORTED_COUNT 2000 /* nearly a whole completion ring */
#define PROMISED_COUNT 1024   /* net_config.packet_count */
#define HELD_MAX 16384
#define PATIENCE_MS 120000

/* A ring as libxdp describes it. */
struct xdp_ring {
    uint32_t cached_producer, cached_consumer, mask, size;
    uint32_t *producer, *consumer;
    void *entries;
    uint32_t *flags;
};

static struct net *net;
static struct net_endpoint *endpoint;
static struct xdp_ring *fill_ring, *completion_ring;
static struct net_packet held[HELD_MAX];
static uint32_t held_count;
static _Thread_local int last_timeout_ms;

int xsk_umem__create(void *umem, void *area, uint64_t bytes, struct xdp_ring *fill,
                     struct xdp_ring *completion, const void *config);

EXPORTED int xsk_umem__create(void *umem, void *area, uint64_t bytes, struct xdp_ring *fill,
                              struct xdp_ring *completion, const void *config) {
    typeof(&xsk_umem__create) real = dlsym(dlopen("libxdp.so.1", RTLD_NOW), __func__);
    fill_ring = fill;
    completion_ring = completion;
    return real(umem, area, bytes, fill, completion, config);
}

EXPORTED int poll(struct pollfd *fds, nfds_t nfds, int timeout) {
    typeof(&poll) real = dlsym(RTLD_NEXT, __func__);
    last_timeout_ms = timeout;
    return real(fds, nfds, timeout);
}

static void send_one(void) {
    struct net_packet packet;
    assert_true(net_packet_alloc(endpoint, &packet));
    packet.length_bytes = 100;
    memset(packet.bytes, 0, packet.length_bytes);
    packet.address = (struct net_address){.ipv4 = PEER, .port = 4000};
    net_tx(endpoint, &packet, 1);
    net_flush(endpoint);
}

static void hold_all(void) {
    while (net_packet_alloc(endpoint, &held[held_count]))
        assert_true(++held_count < HELD_MAX);
}

static int release_all(void **state) {
    (void)state;
    net_packets_free(held, held_count);
    held_count = 0;
    return 0;
}

static void wait_until_port_works(bool works) {
    const uint64_t until_ms = clock_now_ms() + PATIENCE_MS;
    struct net_link link;
    for (net_link(net, &link); (link.port_state == NET_PORT_WORKING) != works;
         net_link(net, &link)) {
        assert_true(clock_now_ms() < until_ms);
        usleep(10000);
    }
}

/* ---- the tests ---- */

static void a_wake_up_does_not_sleep(void **state) {
    (void)state;
    struct net_packet packets[NET_BURST_COUNT];
    const uint64_t until_ms = clock_now_ms() + PATIENCE_MS;
    last_timeout_ms = -1;
    while (last_timeout_ms < 0) { /* the driver wakes the kernel only if no frame has come */
        assert_true(clock_now_ms() < until_ms);
        *fill_ring->flags |= XDP_RING_NEED_WAKEUP;
        net_packets_free(packets, net_rx(endpoint, 1, packets, NET_BURST_COUNT));
    }
    assert_int_equal(last_timeout_ms, 0);
}

static void frames_that_are_reported_late_leave_enough_buffers(void **state) {
    (void)state;
    static uint32_t reported_count;
    uint32_t *const sent_count = completion_ring->producer;
    reported_count = *sent_count;
    completion_ring->producer = &reported_count;
    for (uint32_t i = 0; i < UNREPORTED_COUNT; i++)
        send_one();
    hold_all();
    completion_ring->producer = sent_count;
    assert_true(held_count >= PROMISED_COUNT);
    send_one(); /* only the driver has buffers to return */
}

static void a_port_is_dead_while_it_has_no_buffers(void **state) {
    hold_all();
    wait_until_port_works(false);
    release_all(state);
    wait_until_port_works(true);
    struct net_counters before, after;
    net_endpoint_counters(endpoint, &before);
    send_one();
    net_endpoint_counters(endpoint, &after);
    assert_int_equal(after.tx_packets, before.tx_packets + 1);
}

/* With the shortest queues, the driver's own rings matter most. */
static int open_net(void **state) {
    (void)state;
    char text[NET_TEXT_BYTES] = "";
    const struct net_config config = {.fabric = NET_FABRIC_AF_XDP,
                                      .ipv4 = PEER - 1,
                                      .port_count = 1,
                                      .ports = {{.device = "eth0", .peer_ipv4 = PEER}},
                                      .endpoint_count = 1,
                                      .endpoints = {{WIRE_STAGE_INGRESS, 0, 3000, 0}},
                                      .queue_count = 64,
                                      .eal.hugepages = NET_HUGEPAGES_OFF};
    if (net_start(&config, &net, text) != 0) {
        fputs(text, stderr);
        return -1;
    }
    endpoint = net_endpoint(net, WIRE_STAGE_INGRESS);
    return 0;
}

static int close_net(void **state) {
    (void)state;
    (void)net_stop(net);
    net_eal_stop();
    return 0;
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_wake_up_does_not_sleep),
        cmocka_unit_test_teardown(frames_that_are_reported_late_leave_enough_buffers, release_all),
        cmocka_unit_test_teardown(a_port_is_dead_while_it_has_no_buffers, release_all),
    };
    return cmocka_run_group_tests(tests, open_net, close_net);
}
