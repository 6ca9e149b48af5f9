/* Which nodes the reader contacts, lists and believes, in situations that are hard to stage with processes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "reader/nodes_view.h"
#include "reader/verifier.h"

#define CLUSTER 77

static struct nodes_view view;

/* Stands in for the executor: the reader's own result hash is all zero. */
const struct wire_hash *executor_result_hash(const struct executor *executor, uint64_t epoch) {
    static const struct wire_hash zero;
    (void)executor;
    (void)epoch;
    return &zero;
}

static uint32_t slot_of(const char *address) {
    uint32_t slot = 0;
    while (slot < view.count && strcmp(view.slot[slot].address, address) != 0)
        slot++;
    return slot;
}

static void respond(const char *address, int index, const char *role, uint64_t cluster_id) {
    uint32_t slot = slot_of(address);
    assert_true(slot < view.count);
    view.node[slot] =
        (struct node_state){.reachable = true, .cluster_id = cluster_id, .executed_epoch = 1};
    snprintf(view.node[slot].role, sizeof view.node[slot].role, "%s", role);
    view.slot[slot].index = index;
    nodes_view_update(&view);
}

static void go_down(const char *address) {
    view.node[slot_of(address)] = (struct node_state){.error = "down"};
    nodes_view_update(&view);
}

/* Member i has registered the address "ni:1". */
static bool report(const char *from, uint64_t generation, uint8_t members, uint8_t voters) {
    struct membership membership = {.cluster_id = view.node[slot_of(from)].cluster_id,
                                    .generation = generation,
                                    .members = members,
                                    .voters = voters};
    for (int i = 0; i < WIRE_NODES_MAX; i++)
        if (members >> i & 1)
            snprintf(membership.admin[i], sizeof membership.admin[i], "n%d:1", i);
    bool changed = nodes_view_take_membership(&view, slot_of(from), &membership);
    nodes_view_update(&view);
    return changed;
}

static void assert_listed(const char *expected) {
    char text[1024] = "";
    size_t length = 0;
    for (uint32_t i = 0; nodes_view_address(&view, i); i++)
        length += (size_t)snprintf(text + length, sizeof text - length, "%s%s", i ? "," : "",
                                   nodes_view_address(&view, i));
    assert_string_equal(text, expected);
}

static void start(const char *admin) {
    nodes_view_init(&view, admin);
    nodes_view_update(&view);
    assert_listed(admin);
}

static void test_configured_address_wins_while_it_responds(void **state) {
    (void)state;
    start("nat:1");
    respond("nat:1", 1, "leader", CLUSTER);
    assert_true(report("nat:1", 0, 7, 7));
    assert_listed("nat:1,n0:1,n2:1");
    assert_int_equal(slot_of("n1:1"), view.count);
    go_down("nat:1");
    assert_listed("nat:1,n0:1,n2:1");
    respond("n1:1", 1, "leader", CLUSTER);
    assert_listed("n0:1,n1:1,n2:1");
    respond("nat:1", 1, "leader", CLUSTER);
    assert_listed("nat:1,n0:1,n2:1");
}

static void test_removed_node_is_not_believed(void **state) {
    (void)state;
    start("n0:1,n1:1");
    respond("n0:1", 0, "follower", CLUSTER);
    respond("n1:1", 1, "follower", CLUSTER);
    assert_true(report("n1:1", 5, 6, 6));
    assert_false(report("n0:1", 4, 3, 3));
    assert_listed("n1:1,n2:1");
    assert_false(nodes_view_is_usable(&view, slot_of("n0:1")));
}

static void test_restored_cluster_at_a_removed_address(void **state) {
    (void)state;
    start("n0:1");
    respond("n0:1", 0, "leader", CLUSTER);
    assert_true(report("n0:1", 5, 2, 2));
    respond("n1:1", 1, "leader", CLUSTER);
    respond("n0:1", 0, "leader", CLUSTER + 1);
    assert_false(report("n0:1", 0, 1, 1));
    assert_int_equal(view.cluster_id, CLUSTER);
    go_down("n1:1");
    assert_true(report("n0:1", 0, 1, 1));
    assert_int_equal(view.cluster_id, CLUSTER + 1);
    assert_listed("n0:1");
}

static bool is_unrelated(const char *address, uint64_t origin, uint64_t founding) {
    const struct node_state node = {.cluster_id = CLUSTER + 1, .lineage = {origin, founding}};
    return nodes_view_is_unrelated(&view, slot_of(address), &node);
}

static void test_only_a_successor_is_followed(void **state) {
    (void)state;
    start("n0:1,nat:1");
    assert_false(is_unrelated("n0:1", 2, 2));
    respond("n0:1", 0, "leader", CLUSTER);
    respond("nat:1", 1, "follower", CLUSTER);
    assert_true(report("n0:1", 5, 6, 6));
    view.membership.lineage = (struct wire_lineage){1, 1};
    assert_false(is_unrelated("n0:1", 1, 2));
    assert_true(is_unrelated("n0:1", 2, 1) && is_unrelated("n0:1", 0, 0));
    assert_false(is_unrelated("nat:1", 2, 1) || is_unrelated("n2:1", 2, 1));
    assert_true(is_unrelated("nat:1", 2, 2) && is_unrelated("n2:1", 2, 2));
    go_down("nat:1");
    respond("n1:1", 1, "leader", CLUSTER);
    assert_true(is_unrelated("nat:1", 2, 1));
}

static void test_non_voters_cannot_outvote_a_voter(void **state) {
    (void)state;
    struct verifier verifier = {0};
    start("n0:1,n1:1,n2:1");
    respond("n0:1", 0, "leader", CLUSTER);
    respond("n1:1", 1, "follower", CLUSTER);
    respond("n2:1", 2, "follower", CLUSTER);
    assert_true(report("n0:1", 1, 7, 1));
    view.node[1].result_hash.bytes[0] = view.node[2].result_hash.bytes[0] = 1;
    assert_false(verifier_check(&verifier, NULL, 1, &view));
    go_down("n0:1");
    assert_true(verifier_check(&verifier, NULL, 1, &view));
}

static void test_address_cannot_change_the_url(void **state) {
    (void)state;
    struct membership membership;
    json_t *json = json_pack("{ss s[{si ss ss} {si ss ss}]}", "committedGeneration", "3", "members",
                             "index", 0, "role", "demoting", "admin", "a:1/x?", "index", 6, "role",
                             "non-voter", "admin", "[::1]:9100");
    assert_true(membership_parse(json, CLUSTER, &membership));
    assert_string_equal(membership.admin[0], "");
    assert_string_equal(membership.admin[6], "[::1]:9100");
    assert_int_equal(membership.members, 0x41);
    assert_int_equal(membership.voters, 1);
    json_object_set_new(json_array_get(json_object_get(json, "members"), 1), "index",
                        json_integer(WIRE_NODES_MAX));
    assert_false(membership_parse(json, CLUSTER, &membership));
    json_decref(json);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_configured_address_wins_while_it_responds),
        cmocka_unit_test(test_removed_node_is_not_believed),
        cmocka_unit_test(test_restored_cluster_at_a_removed_address),
        cmocka_unit_test(test_only_a_successor_is_followed),
        cmocka_unit_test(test_non_voters_cannot_outvote_a_voter),
        cmocka_unit_test(test_address_cannot_change_the_url),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
