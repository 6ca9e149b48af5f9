/* A card's queues and its recovery. DPDK's null driver stands in for the card: it has many queues, and discards what is sent. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <setjmp.h>

#include <cmocka.h>
#include <dlfcn.h>
#include <rte_ethdev.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include "common/clock.h"
#include "dataplane/net/net.h"
#include <maroon/error.h>

#define CARD "net_null0"
#define PEER UINT32_C(0x0a000002)
#define PATIENCE_MS 120000
#define REAL(name) ((typeof(&name))dlsym(RTLD_NEXT, #name))

/* Only drivers have declarations of these. */
struct rte_eth_dev *rte_eth_dev_allocated(const char *name);
int rte_eth_dev_callback_process(struct rte_eth_dev *device, enum rte_eth_event_type event,
                                 void *parameter);

static struct net *net;
static struct net_config config;
static _Atomic uint32_t frames_by_queue[2];
static _Atomic bool is_stuck, is_mute;
static _Atomic int64_t link_delay_us;

/* After a failed reset, the driver iavf answers no question until its port is closed. */
int rte_eth_dev_info_get(uint16_t port_id, struct rte_eth_dev_info *dev_info) {
    return is_mute ? -EIO : REAL(rte_eth_dev_info_get)(port_id, dev_info);
}

int rte_eth_dev_close(uint16_t port_id) {
    is_mute = false;
    return REAL(rte_eth_dev_close)(port_id);
}

int rte_eth_dev_reset(uint16_t port_id) {
    return is_mute ? -EIO : REAL(rte_eth_dev_reset)(port_id);
}

int rte_eth_link_get_nowait(uint16_t port_id, struct rte_eth_link *link) {
    (void)port_id;
    *link = (struct rte_eth_link){.link_status = link_delay_us <= 0};
    return 0;
}

/* The wait for a link takes no real time. */
int usleep(useconds_t useconds) {
    if (link_delay_us <= 0)
        return REAL(usleep)(useconds);
    link_delay_us -= useconds;
    return 0;
}

/* A ring that is full takes no frame. */
static uint16_t on_send(uint16_t port, uint16_t queue, struct rte_mbuf **frames, uint16_t count,
                        void *context) {
    (void)port, (void)frames, (void)context;
    if (is_stuck)
        return 0;
    frames_by_queue[queue] += count;
    return count;
}

static void send_one(enum wire_stage stage) {
    struct net_endpoint *endpoint = net_endpoint(net, stage);
    struct net_packet packet;
    assert_int_equal(net_rx(endpoint, clock_read_us(CLOCK_MONOTONIC), &packet, 1), 0);
    assert_true(net_packet_alloc(endpoint, &packet));
    packet.length_bytes = 100;
    packet.address = (struct net_address){.ipv4 = PEER, .port = 4000};
    net_tx(endpoint, &packet, 1);
    net_flush(endpoint);
}

static uint64_t sent_count(enum wire_stage stage) {
    struct net_counters counters;
    net_endpoint_counters(net_endpoint(net, stage), &counters);
    return counters.tx_packets;
}

/* Both endpoints keep sending meanwhile. */
static void wait_for(enum net_port_state state, uint32_t death_count) {
    const uint64_t until_ms = clock_now_ms() + PATIENCE_MS;
    for (struct net_link link = {.port_death_count = UINT32_MAX};
         link.port_state != state || link.port_death_count != death_count; net_link(net, &link)) {
        assert_true(clock_now_ms() < until_ms);
        send_one(WIRE_STAGE_INGRESS);
        send_one(WIRE_STAGE_GOSSIP);
        usleep(1000);
    }
}

static void assert_sends(void) {
    const uint64_t before = sent_count(WIRE_STAGE_GOSSIP);
    send_one(WIRE_STAGE_GOSSIP);
    assert_true(sent_count(WIRE_STAGE_GOSSIP) > before);
}

static void raise_event(enum rte_eth_event_type event) {
    rte_eth_dev_callback_process(rte_eth_dev_allocated(CARD), event, NULL);
}

/* ---- the tests ---- */

static void each_thread_sends_on_its_own_queue(void **state) {
    (void)state;
    const struct rte_eth_rxtx_callback *callbacks[2];
    for (uint16_t queue = 0; queue < 2; queue++)
        assert_non_null(callbacks[queue] = rte_eth_add_tx_callback(0, queue, on_send, NULL));
    send_one(WIRE_STAGE_GOSSIP); /* the thread that polls the port does nothing */
    assert_int_equal(frames_by_queue[0], 0);
    assert_int_equal(frames_by_queue[1], 1);
    send_one(WIRE_STAGE_INGRESS);
    assert_int_equal(frames_by_queue[0], 1);
    assert_int_equal(rte_eth_remove_tx_callback(0, 0, callbacks[0]), 0);
}

static void on_port(const char *device, enum net_port_state state, const char *why) {
    (void)device, (void)why;
    if (state == NET_PORT_RESETTING)
        is_stuck = false;
}

/* The callback of consensus's queue is still there. */
static void a_ring_that_stays_full_is_reset(void **state) {
    (void)state;
    is_stuck = true;
    wait_for(NET_PORT_WORKING, 1);
    assert_sends();
}

static void a_requested_reset_is_done(void **state) {
    (void)state;
    raise_event(RTE_ETH_EVENT_INTR_RESET);
    wait_for(NET_PORT_WORKING, 2);
    assert_sends();
}

static void a_removed_card_is_attached_again(void **state) {
    (void)state;
    raise_event(RTE_ETH_EVENT_INTR_RMV);
    wait_for(NET_PORT_WORKING, 3);
    assert_sends();
}

static void a_card_whose_driver_is_mute_is_attached_again(void **state) {
    (void)state;
    is_mute = true;
    raise_event(RTE_ETH_EVENT_INTR_RESET);
    wait_for(NET_PORT_WORKING, 4);
    assert_sends();
}

static void a_second_net_cannot_take_the_card(void **state) {
    (void)state;
    char text[NET_TEXT_BYTES];
    struct net *other;
    assert_int_equal(net_start(&config, &other, text), MRN_ERR_AGAIN);
    assert_sends();
}

static void a_start_waits_for_a_slow_link(void **state) {
    (void)state;
    char text[NET_TEXT_BYTES];
    struct net_link link;
    assert_int_equal(net_stop(net), 0);
    assert_int_equal(rte_dev_probe("net_null2,no-rx=1"), 0);
    snprintf(config.ports[0].device, sizeof config.ports[0].device, "net_null2");
    link_delay_us = 10000000;
    assert_int_equal(net_start(&config, &net, text), 0);
    net_link(net, &link);
    link_delay_us = 0;
    assert_false(link.lost);
}

/* The driver refuses the new net's argument, so the card stays away once it has been removed. */
static void a_card_that_stays_away_fails(void **state) {
    (void)state;
    char text[NET_TEXT_BYTES];
    assert_int_equal(net_stop(net), 0);
    assert_int_equal(rte_dev_probe("net_null1,no-rx=1"), 0);
    snprintf(config.ports[0].device, sizeof config.ports[0].device, "net_null1");
    snprintf(config.ports[0].arguments, sizeof config.ports[0].arguments, ",unknown=1");
    assert_int_equal(net_start(&config, &net, text), 0);
    rte_eth_dev_callback_process(rte_eth_dev_allocated("net_null1"), RTE_ETH_EVENT_INTR_RMV, NULL);
    wait_for(NET_PORT_FAILED, 1);
    const uint64_t before = sent_count(WIRE_STAGE_GOSSIP);
    send_one(WIRE_STAGE_GOSSIP);
    assert_int_equal(sent_count(WIRE_STAGE_GOSSIP), before);
}

/* EAL starts first and without the PCI bus, so that no real card is touched. */
static int open_net(void **state) {
    (void)state;
    static const char *const arguments[] = {"--vdev=" CARD ",no-rx=1"};
    const struct net_eal_config eal = {.hugepages = NET_HUGEPAGES_OFF,
                                       .memory_mb = 96,
                                       .extra_args = arguments,
                                       .extra_arg_count = 1};
    char text[NET_TEXT_BYTES] = "";
    config = (struct net_config){
        .fabric = NET_FABRIC_PCI,
        .ipv4 = UINT32_C(0x0a000001),
        .port_count = 1,
        .ports = {{.device = CARD, .peer_ipv4 = PEER, .arguments = ",no-rx=1"}},
        .endpoint_count = 2,
        .endpoints = {{WIRE_STAGE_INGRESS, 0, 3000, 0}, {WIRE_STAGE_GOSSIP, 1, 13000, 0}},
        .port_told = on_port};
    const bool started = !net_eal_start(&eal, text) && !net_start(&config, &net, text);
    fputs(text, stderr);
    return started ? 0 : -1;
}

static int close_net(void **state) {
    (void)state;
    const uint32_t held_count = net_stop(net);
    net_eal_stop();
    return held_count ? -1 : 0;
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_thread_sends_on_its_own_queue),
        cmocka_unit_test(a_ring_that_stays_full_is_reset),
        cmocka_unit_test(a_requested_reset_is_done),
        cmocka_unit_test(a_removed_card_is_attached_again),
        cmocka_unit_test(a_card_whose_driver_is_mute_is_attached_again),
        cmocka_unit_test(a_second_net_cannot_take_the_card),
        cmocka_unit_test(a_start_waits_for_a_slow_link),
        cmocka_unit_test(a_card_that_stays_away_fails),
    };
    return cmocka_run_group_tests(tests, open_net, close_net);
}
