/* The key `members` on a real etcd: who may write it, who waits for it, and how removals are marked. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "arbiter_node.h"
#include "controlplane/arbiter/arbiter_etcd.h"
#include "controlplane/arbiter/arbiter_values.h"
#include "controlplane/membership.h"
#include "maroon/error.h"

#define FOUNDER 0x1
#define BOTH 0x9 /* the founder and the joiner */
#define JOINER 3
#define QUIET_MS 600

static struct fixture_etcd server;
static struct loop *loop;
static struct http_client *http;
static struct arbiter_node founder, joiner;
static char cluster[16], founder_dir[64], joiner_dir[64];

static void open_node(struct arbiter_node *node, uint8_t index, const char *dir) {
    arbiter_node_setup(node, server.endpoint, index, index + 1);
    snprintf(node->config.cluster, sizeof node->config.cluster, "%s", cluster);
    snprintf(node->config.data_dir, sizeof node->config.data_dir, "%s", dir);
    node->config.joins = node->config.durability_auto = index == JOINER;
    node->config.durable = index != JOINER; /* the joiner must learn it from the cluster */
    arbiter_node_open(node, loop, http);
}

static void expect_opened(struct arbiter_node *node, int error) {
    assert_true(arbiter_run_until(loop, &node->ready, PATIENCE_MS));
    assert_int_equal(node->error, error);
}

static void expect_waiting(void) {
    assert_true(arbiter_await(loop, arbiter_health(joiner.arbiter)->unlisted, PATIENCE_MS));
    assert_false(arbiter_run_until(loop, &joiner.ready, QUIET_MS));
}

static void found(void) {
    open_node(&founder, 0, founder_dir);
    expect_opened(&founder, 0);
    assert_true(arbiter_node_lead(&founder, loop));
}

static struct wire_members record(uint64_t generation, uint8_t members) {
    return (struct wire_members){.cluster_id = arbiter_genesis(founder.arbiter)->cluster_id,
                                 .generation = generation,
                                 .members = members,
                                 .voters = FOUNDER,
                                 .quorum = 1};
}

static bool is_listed_after_request(const struct wire_members *members) {
    arbiter_list_members(founder.arbiter, members);
    return arbiter_listed(founder.arbiter).generation == members->generation;
}

static void list(uint64_t generation, uint8_t nodes) {
    struct wire_members members = record(generation, nodes);
    assert_true(arbiter_await(loop, is_listed_after_request(&members), PATIENCE_MS));
}

static void join(void) {
    found();
    list(1, BOTH);
    open_node(&joiner, JOINER, joiner_dir);
    expect_opened(&joiner, 0);
    assert_true(
        arbiter_await(loop, arbiter_members(founder.arbiter)[JOINER].incarnation, PATIENCE_MS));
}

static void on_written(void *context, const struct etcd_answer *answer) {
    assert_int_equal(answer->error, 0);
    *(bool *)context = true;
}

/* Deletes the key if `value` is NULL. */
static void write_key(const char *name, const char *value) {
    char key[ETCD_KEY_MAX + 1];
    bool done = false;
    snprintf(key, sizeof key, "/maroon/%s/%s", cluster, name);
    struct etcd_operation operation = {
        .kind = value ? ETCD_OP_PUT : ETCD_OP_DELETE, .key = key, .value = value};
    struct etcd_txn txn = {.success = &operation, .success_count = 1};
    assert_int_equal(
        etcd_transaction(arbiter_etcd_client(founder.arbiter), &txn, on_written, &done), 0);
    assert_true(arbiter_run_until(loop, &done, PATIENCE_MS));
}

static void test_a_joiner_waits_until_it_is_listed(void **state) {
    (void)state;
    char why[ARBITER_WHY_BYTES];
    open_node(&joiner, JOINER, joiner_dir);
    expect_waiting();
    found();
    expect_waiting();
    assert_false(arbiter_has_grown(founder.arbiter));
    list(1, BOTH | 0x20);
    assert_true(arbiter_has_grown(founder.arbiter));
    expect_opened(&joiner, 0);
    assert_true(joiner.config.durable);
    assert_int_equal(arbiter_genesis(joiner.arbiter)->node_count, 1);
    assert_false(arbiter_all_know(joiner.arbiter, wire_level_newest, why));
    assert_string_equal(why, "node 5 has never been started");
}

static void test_the_generation_never_goes_back(void **state) {
    (void)state;
    join();
    list(4, BOTH);
    struct wire_members older = record(2, FOUNDER);
    older.incarnations[JOINER] = arbiter_incarnation(joiner.arbiter);
    assert_false(arbiter_await(loop, is_listed_after_request(&older), QUIET_MS));
    assert_false(arbiter_is_removed(joiner.arbiter));
}

static void test_a_deposed_leader_cannot_write(void **state) {
    (void)state;
    join();
    struct wire_members members = record(2, FOUNDER);
    founder.arbiter->leader.revision--; /* as if it had not seen the key change */
    arbiter_list_members(founder.arbiter, &members);
    arbiter_run_for(loop, QUIET_MS);
    assert_int_equal(arbiter_listed(joiner.arbiter).generation, 1);
    assert_false(arbiter_is_removed(joiner.arbiter));
}

/* The record does not name the joiner's incarnation, as if it had registered just after the proposal. */
static void test_removal_and_reuse(void **state) {
    (void)state;
    join();
    uint64_t removed = arbiter_incarnation(joiner.arbiter);
    list(2, FOUNDER);
    assert_true(arbiter_await(loop, arbiter_is_removed(joiner.arbiter), PATIENCE_MS));
    assert_string_equal(arbiter_members(joiner.arbiter)[JOINER].address, "127.0.0.1:3003");
    list(3, BOTH);
    for (int forgotten = 0; forgotten < 2; forgotten++) {
        arbiter_node_close(&joiner);
        if (forgotten)
            write_key("nodes/3", NULL);
        open_node(&joiner, JOINER, joiner_dir);
        expect_opened(&joiner, MRN_ERR_DENIED);
    }
    arbiter_node_close(&joiner);
    fixture_remove_dir(joiner_dir);
    fixture_make_dir(joiner_dir, sizeof joiner_dir);
    open_node(&joiner, JOINER, joiner_dir);
    expect_opened(&joiner, 0);
    assert_true(arbiter_incarnation(joiner.arbiter) > removed);
}

static void test_lost_keys_are_written_again(void **state) {
    (void)state;
    join();
    write_key("members", "{\"generation\":\"99\"}");
    assert_true(arbiter_await(loop, !arbiter_listed(founder.arbiter).generation, PATIENCE_MS));
    assert_true(arbiter_has_grown(founder.arbiter));
    list(1, BOTH);
    arbiter_node_close(&joiner);
    write_key("nodes/3", NULL);
    list(2, FOUNDER);
    assert_true(arbiter_await(loop, arbiter_members(founder.arbiter)[JOINER].removed, PATIENCE_MS));
}

/* Returns once the founder has seen all earlier writes. */
static void await_watch(void) {
    const bool had_zone = arbiter_leader_zone(founder.arbiter)[0];
    write_key("leader-zone", had_zone ? NULL : "{\"zone\":\"a\"}");
    assert_true(arbiter_await(loop, (arbiter_leader_zone(founder.arbiter)[0] != '\0') != had_zone,
                              PATIENCE_MS));
}

static void test_only_a_newer_event_undoes_a_mark(void **state) {
    (void)state;
    join();
    arbiter_node_close(&joiner);
    const struct arbiter_member *seen = &arbiter_members(founder.arbiter)[JOINER];
    char *unmarked =
        arbiter_encode_member(JOINER, cluster, joiner.config.member_keys[JOINER], seen);
    list(2, FOUNDER);
    assert_true(arbiter_await(loop,
                              !etcd_arbiter(founder.arbiter)->syncing &&
                                  !etcd_arbiter(founder.arbiter)->listing.running,
                              PATIENCE_MS));
    etcd_arbiter(founder.arbiter)->syncing = true; /* so that no poll overtakes the watch */
    await_watch();

    const uint64_t revision = founder.arbiter->listing_revision;
    for (int is_older = 1; is_older >= 0; is_older--) {
        founder.arbiter->listing_revision = is_older ? UINT64_MAX : revision;
        write_key("nodes/3", unmarked);
        await_watch();
        assert_int_equal(seen->removed, is_older);
    }
    free(unmarked);
}

static void test_placement(void **state) {
    (void)state;
    static const struct {
        const char *zones; /* of the voters; '-' is none, and '?' is not registered */
        uint8_t quorum, crowded;
    } cases[] = {{"aaa", 2, 0},   {"abc", 2, 0},    {"aba", 2, 0x5},   {"abc", 3, 0x1},
                 {"aabbc", 3, 0}, {"aabb", 3, 0x3}, {"abaac", 3, 0xd}, {"aabcd", 4, 0x3},
                 {"--a", 2, 0x3}, {"-ab", 2, 0},    {"aab?", 3, 0}};
    static struct arbiter_member registrations[WIRE_NODES_MAX];
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        uint8_t voters = 0;
        for (uint32_t node = 0; cases[i].zones[node]; node++) {
            char zone = cases[i].zones[node];
            registrations[node] = (struct arbiter_member){.incarnation = zone != '?'};
            if (zone != '-')
                registrations[node].zone[0] = zone;
            voters |= wire_node_bit(node);
        }
        assert_int_equal(membership_crowded(registrations, voters, cases[i].quorum),
                         cases[i].crowded);
    }
}

static int before(void **state) {
    static unsigned number;
    (void)state;
    snprintf(cluster, sizeof cluster, "c%u", number++);
    fixture_make_dir(founder_dir, sizeof founder_dir);
    fixture_make_dir(joiner_dir, sizeof joiner_dir);
    return 0;
}

static int after(void **state) {
    (void)state;
    arbiter_node_close(&founder);
    arbiter_node_close(&joiner);
    fixture_remove_dir(founder_dir);
    fixture_remove_dir(joiner_dir);
    return 0;
}

static int start(void **state) {
    (void)state;
    if (!fixture_etcd_start(&server, NULL))
        exit(77);
    loop = loop_create();
    http = loop ? http_client_create(loop) : NULL;
    return http ? 0 : -1;
}

static int stop(void **state) {
    (void)state;
    http_client_destroy(http);
    loop_destroy(loop);
    fixture_etcd_stop(&server);
    return 0;
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_joiner_waits_until_it_is_listed, before, after),
        cmocka_unit_test_setup_teardown(test_the_generation_never_goes_back, before, after),
        cmocka_unit_test_setup_teardown(test_a_deposed_leader_cannot_write, before, after),
        cmocka_unit_test_setup_teardown(test_removal_and_reuse, before, after),
        cmocka_unit_test_setup_teardown(test_lost_keys_are_written_again, before, after),
        cmocka_unit_test_setup_teardown(test_only_a_newer_event_undoes_a_mark, before, after),
        cmocka_unit_test(test_placement),
    };
    return cmocka_run_group_tests_name("members", tests, start, stop);
}
