/* Watches at a member that hangs, or behind a line that swallows: no connection ends there, and yet
 * what is written must be heard. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "etcd_calls.h"
#include "maroon/error.h"

static struct fixture_etcd members[3];

static struct etcd *client(const char *endpoints, uint32_t timeout_ms) {
    struct etcd_config config = {.endpoints = endpoints, .timeout_ms = timeout_ms};
    return open_client(&config);
}

static void read_until_heard(struct etcd *etcd, const struct seen *heard, uint32_t events) {
    uint64_t until_ms = fixture_now_ms() + PATIENCE_MS;
    while (heard->events < events && fixture_now_ms() < until_ms) {
        struct seen read = {0}; /* as the control plane does, now and then */
        assert_int_equal(etcd_range(etcd, "/other", NULL, 0, on_done, &read), 0);
        assert_true(arbiter_run_until(loop, &read.done, PATIENCE_MS));
        arbiter_run_for(loop, 100);
    }
    assert_int_equal(heard->events, events);
}

static void test_a_watch_leaves_a_member_that_hangs(void **state) {
    (void)state;
    char endpoints[200];
    snprintf(endpoints, sizeof endpoints, "%s,%s", members[0].endpoint, members[1].endpoint);
    struct etcd *etcd = client(endpoints, 1000), *writer = client(members[2].endpoint, 10000);
    struct seen heard = {0};
    uint64_t first = put(writer, "/h", "v").answer.revision;
    struct etcd_watch *watch = etcd_watch_start(etcd, "/h", NULL, first, on_change, &heard);
    assert_true(arbiter_await(loop, heard.events == 1, PATIENCE_MS));
    fixture_etcd_pause(&members[0], true);
    while (put(writer, "/h", "v").error) /* it may have led */
        arbiter_run_for(loop, 100);
    read_until_heard(etcd, &heard, 2);
    fixture_etcd_pause(&members[0], false);
    etcd_watch_stop(watch);
    etcd_destroy(etcd);
    etcd_destroy(writer);
}

static void test_a_watch_that_begins_at_a_member_that_hangs(void **state) {
    (void)state;
    char endpoints[200];
    snprintf(endpoints, sizeof endpoints, "%s,%s", members[0].endpoint, members[1].endpoint);
    struct etcd *etcd = client(endpoints, 1000), *writer = client(members[1].endpoint, 10000);
    struct seen heard = {0};
    uint64_t first = put(writer, "/b", "v").answer.revision;
    fixture_etcd_pause(&members[0], true);
    struct etcd_watch *watch = etcd_watch_start(etcd, "/b", NULL, first, on_change, &heard);
    assert_true(arbiter_await(loop, heard.events == 1, PATIENCE_MS));
    fixture_etcd_pause(&members[0], false);
    etcd_watch_stop(watch);
    etcd_destroy(etcd);
    etcd_destroy(writer);
}

/* One address for all members, as a service of Kubernetes is: calls go to one that lives, and the
 * watch's connection stays at the dead one. */
static void test_a_watch_on_a_dead_connection(void **state) {
    (void)state;
    struct fixture_proxy *proxy = fixture_proxy_start(members[1].port);
    char endpoint[64];
    snprintf(endpoint, sizeof endpoint, "http://127.0.0.1:%d", fixture_proxy_port(proxy));
    struct etcd *etcd = client(endpoint, 10000), *writer = client(members[1].endpoint, 10000);
    struct seen heard = {0};
    uint64_t first = put(writer, "/d", "v").answer.revision;
    struct etcd_watch *watch = etcd_watch_start(etcd, "/d", NULL, first, on_change, &heard);
    assert_true(arbiter_await(loop, heard.events == 1, PATIENCE_MS));
    fixture_proxy_delay_ms(proxy, 3600000); /* what comes now never arrives */
    put(writer, "/d", "v");
    arbiter_run_for(loop, 500);
    fixture_proxy_delay_ms(proxy, 0);
    assert_int_equal(heard.events, 1);
    read_until_heard(etcd, &heard, 2);
    etcd_watch_stop(watch);
    etcd_destroy(etcd);
    etcd_destroy(writer);
    fixture_proxy_stop(proxy);
}

static int start(void **state) {
    (void)state;
    mrn_log_set_level(MRN_LOG_ERROR + 1);
    if (!fixture_etcd_start_members(members, 3, NULL)) {
        printf("etcd (Debian: etcd-server) is needed for this test\n");
        exit(77);
    }
    return open_loop();
}

static int stop(void **state) {
    (void)state;
    close_loop();
    for (int i = 0; i < 3; i++)
        fixture_etcd_stop(&members[i]);
    return 0;
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_watch_leaves_a_member_that_hangs),
        cmocka_unit_test(test_a_watch_that_begins_at_a_member_that_hangs),
        cmocka_unit_test(test_a_watch_on_a_dead_connection),
    };
    return cmocka_run_group_tests_name("etcd_silent", tests, start, stop);
}
