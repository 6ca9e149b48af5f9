/* What a net refuses before it touches the machine, and that its memory plan adds up. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <setjmp.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "dataplane/net/internal.h"
#include <maroon/error.h>

static struct net_config linked(enum net_fabric fabric) {
    struct net_config c;
    net_config_default(&c, 3000);
    c.fabric = fabric;
    c.ipv4 = 0x0a000001;
    c.port_count = 2;
    for (uint32_t i = 0; i < 2; i++) {
        snprintf(c.ports[i].device, sizeof c.ports[i].device, "/run/link%u", i);
        c.ports[i].peer_ipv4 = 0x0a000002 + i;
    }
    return c;
}

static void refused(const struct net_config *c, const char *word) {
    char text[NET_TEXT_BYTES] = "";
    assert_int_equal(net_config_check(c, text), MRN_ERR_INVALID);
    assert_non_null(strstr(text, word));
}

static void refuses_with_a_sentence(void **state) {
    (void)state;
    char text[NET_TEXT_BYTES];
    struct net_config c = linked(NET_FABRIC_MEMIF);
    assert_int_equal(net_config_check(&c, text), 0);
    c.ports[1].peer_ipv4 = 0; /* a switch besides a peer */
    assert_int_equal(net_config_check(&c, text), 0);
    c.ports[0].peer_ipv4 = 0;
    refused(&c, "only one port");
    c = linked(NET_FABRIC_AF_PACKET);
    refused(&c, "1 device");
    c = linked(NET_FABRIC_VHOST);
    c.port_count = 0;
    refused(&c, "links");
    c = linked(NET_FABRIC_VHOST);
    c.ports[1].device[0] = 0;
    refused(&c, "needs a device");
    c = linked(NET_FABRIC_RING);
    c.endpoints[0].udp_port = 0;
    refused(&c, "UDP port");
    c = linked(NET_FABRIC_RING);
    c.endpoints[0].lcore = NET_LCORES_MAX;
    refused(&c, "lcore");
    c = linked(NET_FABRIC_RING);
    c.endpoint_count = 0;
    refused(&c, "endpoints");
    c = linked(NET_FABRIC_VHOST);
    c.mtu_bytes = 1501;
    refused(&c, "mtu");
    c = linked(NET_FABRIC_RING);
    c.mtu_bytes = 9001;
    refused(&c, "mtu");
    c.mtu_bytes = 1279;
    refused(&c, "mtu");
}

static void names_every_fabric(void **state) {
    (void)state;
    for (uint32_t i = 0; i <= NET_FABRIC_PCI; i++) {
        enum net_fabric fabric;
        assert_int_equal(net_fabric_parse(net_fabric_name((enum net_fabric)i), &fabric), 0);
        assert_int_equal(fabric, i);
    }
    enum net_fabric fabric = NET_FABRIC_VHOST;
    assert_int_equal(net_fabric_parse("token_ring", &fabric), MRN_ERR_NOT_FOUND);
    assert_int_equal(fabric, NET_FABRIC_VHOST);
}

static void the_plan_adds_up(void **state) {
    (void)state;
    struct net_config c = linked(NET_FABRIC_MEMIF);
    struct net_memory one, more;
    net_memory_plan(&c, &one);
    assert_true(one.mbuf_count >= 1024 + 2 * 2 * 512); /* held, and what the ports' queues keep */
    assert_true(one.pool_bytes >= (uint64_t)one.mbuf_count * one.mbuf_bytes);
    uint64_t sum = one.pool_bytes + one.rings_bytes + one.other_bytes + one.slack_bytes;
    assert_true(((uint64_t)one.memory_mb << 20) >= sum);
    assert_true(((uint64_t)one.memory_mb << 20) < sum + (1 << 20));
    c.other_bytes = 10 << 20;
    net_memory_plan(&c, &more);
    assert_int_equal(more.memory_mb, one.memory_mb + 10);
    c.other_bytes = 0;
    c.port_count = 1;
    net_memory_plan(&c, &more);
    assert_int_equal(more.mbuf_count, one.mbuf_count - 2 * 512);

    c = linked(NET_FABRIC_RING); /* buffers are for what the links take */
    net_memory_plan(&c, &one);
    c.mtu_bytes = 9000;
    net_memory_plan(&c, &more);
    assert_int_equal(more.mbuf_count, one.mbuf_count);
    assert_in_range(one.data_bytes, 1500 + 128, 2048 + 128);
    assert_in_range(more.data_bytes, 9014 + 128, 9500);
    assert_true(more.memory_mb > 2 * one.memory_mb);
}

/* What EAL would read out of the text: ranges and single CPUs. */
static void cpus_of(const char *text, cpu_set_t *ret_cpus) {
    const char head[] = "--lcores=0@(";
    assert_memory_equal(text, head, sizeof head - 1);
    text += sizeof head - 1;
    CPU_ZERO(ret_cpus);
    for (;; text++) {
        char *end;
        size_t from = strtoul(text, &end, 10), to = from;
        assert_ptr_not_equal(end, text);
        if (*end == '-')
            to = strtoul(end + 1, &end, 10);
        for (; from <= to; from++)
            CPU_SET(from, ret_cpus);
        text = end;
        if (*text != ',')
            break;
    }
    assert_string_equal(text, ")");
}

static void names_every_cpu_of_a_machine(void **state) {
    (void)state;
    char text[NET_LCORES_BYTES];
    cpu_set_t cpus, read;
    for (size_t step = 1; step <= 3; step++) {
        CPU_ZERO(&cpus);
        for (size_t cpu = 0; cpu < CPU_SETSIZE; cpu += step) { /* 1 to 1,024 CPUs */
            CPU_SET(cpu, &cpus);
            net_lcores_text(&cpus, text);
            cpus_of(text, &read);
            assert_true(CPU_EQUAL(&cpus, &read));
        }
    }
    CPU_ZERO(&cpus);
    net_lcores_text(&cpus, text);
    assert_string_equal(text, "--lcores=0@(0)");
}

static void hugepages_are_whole(void **state) {
    (void)state;
    const size_t page = (size_t)2 << 20;
    for (uint32_t memory_mb = 1; memory_mb < 100; memory_mb++) {
        size_t bytes = net_hugepages_bytes(memory_mb);
        assert_int_equal(bytes % page, 0);
        assert_true(bytes > (size_t)memory_mb << 20 &&
                    bytes < ((size_t)memory_mb << 20) + 2 * page);
    }
}

static void a_card_gets_buffers_with_addresses(void **state) {
    (void)state;
    for (enum net_fabric fabric = 0; fabric <= NET_FABRIC_PCI; fabric++)
        assert_int_equal(!(net_pool_flags(fabric) & RTE_MEMPOOL_F_NO_IOVA_CONTIG),
                         fabric == NET_FABRIC_PCI);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(refuses_with_a_sentence),
        cmocka_unit_test(names_every_fabric),
        cmocka_unit_test(the_plan_adds_up),
        cmocka_unit_test(names_every_cpu_of_a_machine),
        cmocka_unit_test(hugepages_are_whole),
        cmocka_unit_test(a_card_gets_buffers_with_addresses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
