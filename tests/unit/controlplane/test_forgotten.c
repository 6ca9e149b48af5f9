/* An etcd that has lost a cluster: nobody founds another one over it while its nodes say that it is
 * there. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "arbiter_node.h"
#include "common/log.h"
#include "controlplane/arbiter/arbiter_values.h"
#include "maroon/error.h"

#define NODES 3

static struct fixture_etcd first, fresh;
static struct fixture_proxy *proxy; /* what the nodes know as etcd */
static struct loop *loop;
static struct http_client *http;
static char proxied[64];
static struct arbiter_node nodes[NODES];
static char dirs[NODES][64];

static void set_up(const char *cluster, const char *endpoint, bool durable) {
    for (uint8_t i = 0; i < NODES; i++) {
        struct control_config *config = &nodes[i].config;
        arbiter_node_setup(&nodes[i], endpoint, i, NODES);
        (void)snprintf(config->cluster, sizeof config->cluster, "%s", cluster);
        config->durable = durable;
        if (durable)
            (void)snprintf(config->data_dir, sizeof config->data_dir, "%s", dirs[i]);
    }
}

static void start_again(struct arbiter_node *node) {
    node->ready = false;
    arbiter_node_open(node, loop, http);
}

static void expect_refusal(struct arbiter_node *node, uint64_t cluster_id) {
    char said[8192], id[40];
    FILE *heard = tmpfile();
    assert_non_null(heard);
    int kept = dup(STDERR_FILENO);
    assert_true(dup2(fileno(heard), STDERR_FILENO) >= 0);
    start_again(node);
    bool ready = arbiter_run_until(loop, &node->ready, PATIENCE_MS);
    (void)dup2(kept, STDERR_FILENO);
    (void)close(kept);
    rewind(heard);
    said[fread(said, 1, sizeof said - 1, heard)] = '\0';
    (void)fclose(heard);
    arbiter_node_close(node);
    assert_true(ready);
    assert_int_equal(node->error, MRN_ERR_MISMATCH);
    (void)snprintf(id, sizeof id, " cluster_id=%016llx ", (unsigned long long)cluster_id);
    if (!strstr(said, "cluster_forgotten") || !strstr(said, id) ||
        !strstr(said, "docs/how-to/runbooks.md: etcd came back empty\""))
        fail_msg("said was: %s", said);
}

static bool all_name(uint64_t cluster_id) {
    const struct arbiter_member *members = arbiter_members(nodes[0].arbiter);
    for (int i = 0; i < NODES; i++)
        if (members[i].cluster_id != cluster_id)
            return false;
    return true;
}

/* Founds a cluster, and puts an empty etcd in the place of its own. Returns the cluster's id. */
static uint64_t lose_etcd(void) {
    fixture_proxy_to(proxy, first.port);
    arbiter_nodes_open(nodes, NODES, loop, http);
    uint64_t cluster_id = arbiter_genesis(nodes[0].arbiter)->cluster_id;
    fixture_proxy_to(proxy, fresh.port);
    assert_true(arbiter_await(loop, all_name(cluster_id), PATIENCE_MS));
    return cluster_id;
}

static void test_a_rolling_restart_in_memory_founds_nothing(void **state) {
    (void)state;
    set_up("memory", proxied, false);
    uint64_t cluster_id = lose_etcd();
    for (int i = 0; i < NODES; i++) {
        arbiter_node_close(&nodes[i]);
        expect_refusal(&nodes[i], cluster_id);
    }
    for (int i = 0; i < NODES; i++) /* nor when nobody runs any more */
        expect_refusal(&nodes[i], cluster_id);

    /* The way out that is told: the old etcd. */
    fixture_proxy_to(proxy, first.port);
    for (int i = 0; i < NODES; i++)
        start_again(&nodes[i]);
    for (int i = 0; i < NODES; i++) {
        assert_true(arbiter_run_until(loop, &nodes[i].ready, PATIENCE_MS));
        assert_int_equal(nodes[i].error, 0);
        assert_true(arbiter_genesis(nodes[i].arbiter)->cluster_id == cluster_id);
    }
    arbiter_nodes_close(nodes, NODES);
}

static void test_new_disks_found_nothing(void **state) {
    (void)state;
    for (int i = 0; i < NODES; i++)
        fixture_make_dir(dirs[i], sizeof dirs[i]);
    set_up("disk", proxied, true);
    uint64_t cluster_id = lose_etcd();
    for (int i = 1; i < NODES; i++) {
        arbiter_node_close(&nodes[i]);
        fixture_remove_dir(dirs[i]);
        fixture_make_dir(dirs[i], sizeof dirs[i]);
        (void)snprintf(nodes[i].config.data_dir, sizeof nodes[i].config.data_dir, "%s", dirs[i]);
        expect_refusal(&nodes[i], cluster_id);
    }
    arbiter_node_close(&nodes[0]);
    for (int i = 0; i < NODES; i++)
        fixture_remove_dir(dirs[i]);
}

static void on_put(void *context, const struct etcd_answer *answer) {
    assert_int_equal(answer->error, 0);
    *(bool *)context = true;
}

/* As released builds write it, and nodes that found a cluster: it counts as a founder. */
static void test_a_registration_that_names_no_cluster_counts(void **state) {
    (void)state;
    set_up("early", first.endpoint, false);
    const struct etcd_config config = {.endpoints = first.endpoint};
    const struct arbiter_member member = {
        .incarnation = 1,
        .store_token = 2,
        .process_token = 3,
        .address = "127.0.0.1:3002",
        .node_count = NODES,
        .quorum = nodes[2].config.quorum,
        .protocol_version = WIRE_VERSION,
        .limits = nodes[2].config.limits,
    };
    struct etcd *etcd = etcd_create(loop, http, &config);
    char *text = arbiter_encode_member(2, "early", nodes[2].config.member_keys[2], &member);
    bool done = false;
    assert_true(etcd && text);
    assert_null(strstr(text, "clusterId"));
    assert_int_equal(etcd_put(etcd, "/maroon/early/nodes/2", text, 0, on_put, &done), 0);
    assert_true(arbiter_run_until(loop, &done, PATIENCE_MS));
    free(text);
    etcd_destroy(etcd);
    start_again(&nodes[0]);
    assert_true(arbiter_run_until(loop, &nodes[0].ready, PATIENCE_MS));
    assert_int_equal(nodes[0].error, 0);
    assert_int_equal(arbiter_genesis(nodes[0].arbiter)->incarnations[2], 1);
    arbiter_node_close(&nodes[0]);
}

static int start(void **state) {
    (void)state;
    mrn_log_set_level(MRN_LOG_ERROR);
    if (!fixture_etcd_start(&first, NULL) || !fixture_etcd_start(&fresh, NULL))
        exit(77);
    proxy = fixture_proxy_start(first.port);
    (void)snprintf(proxied, sizeof proxied, "http://127.0.0.1:%d", fixture_proxy_port(proxy));
    loop = loop_create();
    http = loop ? http_client_create(loop) : NULL;
    return http ? 0 : -1;
}

static int stop(void **state) {
    (void)state;
    http_client_destroy(http);
    loop_destroy(loop);
    fixture_proxy_stop(proxy);
    fixture_etcd_stop(&fresh);
    fixture_etcd_stop(&first);
    return 0;
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_rolling_restart_in_memory_founds_nothing),
        cmocka_unit_test(test_new_disks_found_nothing),
        cmocka_unit_test(test_a_registration_that_names_no_cluster_counts),
    };
    return cmocka_run_group_tests_name("forgotten", tests, start, stop);
}
