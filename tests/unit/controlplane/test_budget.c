/* The memory budget on machines, and alarms after times, that a cluster test cannot provide. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/forecast.h"
#include "controlplane/admin/admin_queues.h"
#include "controlplane/admin/admin_usage.h"
#include "controlplane/arbiter/arbiter_values.h"
#include "controlplane/arbiter/budget.h"
#include "controlplane/dump/dump_retention.h"
#include "fixture.h"
#include "hugepages/preflight/groups.h"

#define MIB (UINT64_C(1) << 20)
#define GIB (UINT64_C(1) << 30)

static struct control_config config;
static struct arbiter arbiter;

static int reset(void **state) {
    (void)state;
    config = (struct control_config){.dump_keep = 7, .dump_interval_s = 60};
    memset(config.is_default, true, sizeof config.is_default);
    arbiter = (struct arbiter){.setup.config = &config};
    return 0;
}

static void place(uint32_t index, struct control_pool host, struct control_pool cgroup) {
    arbiter.members[index] =
        (struct arbiter_member){.incarnation = 1, .memory.pools = {host, cgroup}};
}

/* Plans a cluster of three nodes, and reads the plan back as another node would. */
static uint64_t planned(uint32_t level, enum wire_setting setting) {
    struct arbiter_genesis genesis = {
        .cluster_id = 1, .node_count = 3, .protocol_version = level, .limits = config.limits};
    budget_plan_cluster(&config, arbiter.members, &genesis);
    char *texts[] = {arbiter_encode_genesis(&genesis), arbiter_encode_config(&genesis)};
    assert_int_equal(arbiter_decode_genesis(texts[0], texts[1], &genesis), 0);
    free(texts[0]);
    free(texts[1]);
    return genesis.initial_settings[wire_setting_index(setting)];
}

static uint64_t state_mib(void) {
    return planned(wire_level_newest, WIRE_SETTING_state_bytes) / MIB;
}

static void test_the_smallest_node_decides(void **state) {
    (void)state;
    const struct control_pool none = {0};
    for (uint32_t i = 0; i < 3; i++)
        place(i, (struct control_pool){1 + i, 16 * GIB}, none);
    assert_in_range(state_mib(), 3071, 3072);
    assert_int_equal(planned(wire_level_newest, WIRE_SETTING_DUMP_KEEP), 7);
    assert_int_equal(planned(8, WIRE_SETTING_state_bytes) + planned(8, WIRE_SETTING_DUMP_KEEP), 0);
    place(2, (struct control_pool){3, 16 * GIB}, (struct control_pool){9, 2 * GIB});
    assert_int_equal(state_mib(), 204);
    place(2, (struct control_pool){3, GIB / 2}, none);
    assert_int_equal(state_mib(), 64);
}

static void test_nodes_share_their_host_and_their_cgroup(void **state) {
    (void)state;
    const struct control_pool host = {1, 18 * GIB};
    for (uint32_t i = 0; i < 2; i++)
        place(i, host, (struct control_pool){5 + i, 12 * GIB});
    assert_in_range(state_mib(), 1023, 1024); /* the third node is expected there too */
    for (uint32_t i = 0; i < 3; i++)
        place(i, host, (struct control_pool){5, 6 * GIB});
    assert_int_equal(state_mib(), 204);
    arbiter.members[2].removed = true;
    assert_int_equal(budget_smallest_node_bytes(arbiter.members), 3 * GIB);
}

static void test_an_explicit_value_leaves_the_rest_of_the_budget(void **state) {
    (void)state;
    place(0, (struct control_pool){1, 16 * GIB}, (struct control_pool){0});
    arbiter.members[0].memory.budget_bytes = 4 * GIB;
    config.is_default[wire_setting_index(WIRE_SETTING_idempotency_bytes)] = false;
    config.limits.idempotency_bytes = 3 * GIB;
    assert_int_equal(planned(wire_level_newest, WIRE_SETTING_idempotency_bytes), 0);
    assert_int_equal(state_mib(), 1024);
    config.limits.idempotency_bytes = 5 * GIB;
    assert_int_equal(state_mib(), 64);
    config.limits.idempotency_bytes = MIB;
    assert_int_equal(state_mib(), 2048);
}

static void test_keys_get_half_of_the_disk(void **state) {
    (void)state;
    const uint64_t disk_bytes = UINT64_C(400000000000);
    for (uint32_t i = 0; i < 3; i++) {
        place(i, (struct control_pool){1 + i, 16 * GIB}, (struct control_pool){0});
        arbiter.members[i].memory.pools[CONTROL_POOL_DISK] =
            (struct control_pool){1 + i, disk_bytes};
    }
    const struct budget_limits limits = {planned(10, WIRE_SETTING_state_bytes),
                                         planned(10, WIRE_SETTING_idempotency_bytes),
                                         planned(10, WIRE_SETTING_idempotency_keys)};
    assert_in_range(limits.state_bytes / MIB, 7 * 1024, 7 * 1024 + 64);
    assert_int_equal(limits.key_bytes / 1000000000, 189);
    assert_int_equal(limits.key_count / 1000000, 878);
    assert_in_range(budget_memory_needed(10, limits), 14 * GIB, 15 * GIB);
    assert_in_range(planned(9, WIRE_SETTING_idempotency_bytes) / MIB, 3071, 3072);

    arbiter.members[1].memory.pools[CONTROL_POOL_DISK].id = 1; /* shared with node 0 */
    assert_int_equal(planned(10, WIRE_SETTING_idempotency_bytes) / 1000000000, 89);
    arbiter.members[2].memory.pools[CONTROL_POOL_DISK].bytes = 8 * GIB;
    assert_int_equal(planned(10, WIRE_SETTING_idempotency_bytes), 2 * GIB);
    arbiter.members[2].memory.budget_bytes = 2 * GIB;
    assert_int_equal(state_mib(), 1024);
    assert_int_equal(planned(10, WIRE_SETTING_idempotency_keys), WIRE_KEYS_UNCAPPED);
}

static void run_in(const char *root, const char *script) {
    char command[1024];
    snprintf(command, sizeof command, "cd %s && %s", root, script);
    assert_int_equal(system(command), 0);
}

static void test_the_lowest_limit_names_the_cgroup(void **state) {
    (void)state;
    struct groups_memory first, second;
    char root[64];
    fixture_make_dir(root, sizeof root);
    run_in(root, "mkdir -p proc/self proc/sys/kernel/random g/pod/a g/pod/b && "
                 "printf 'MemTotal: 9000 kB\\nHugetlb: 1000 kB\\n' >proc/meminfo && "
                 "echo 12ab >proc/sys/kernel/random/boot_id && "
                 "echo '1 0 0:1 / /g rw - cgroup2 none rw' >proc/self/mountinfo && "
                 "echo 5000 >g/pod/memory.max && echo 0::/pod/a >proc/self/cgroup");
    groups_read_memory(&(struct system){root}, &first);
    assert_true(first.host_id && first.host_bytes == 8000 << 10 && first.group_bytes == 5000);
    run_in(root, "echo 0::/pod/b >proc/self/cgroup");
    groups_read_memory(&(struct system){root}, &second);
    assert_memory_equal(&first, &second, sizeof first);
    run_in(root, "echo 4000 >g/pod/b/memory.max");
    groups_read_memory(&(struct system){root}, &second);
    assert_true(second.group_bytes == 4000 && second.group_id != first.group_id);

    run_in(root, "echo 3000 >g/pod/memory.high && echo max >g/pod/b/memory.high");
    groups_read_memory(&(struct system){root}, &second);
    assert_true(second.group_bytes == 3000 && second.group_id == first.group_id);

    run_in(root, "echo '1 0 0:1 /pod/a /g rw - cgroup none rw,memory' >proc/self/mountinfo && "
                 "echo 9:memory:/pod/a >proc/self/cgroup && "
                 "echo 9223372036854771712 >g/memory.limit_in_bytes && "
                 "printf 'rss 1\\nhierarchical_memory_limit 2000\\n' >g/memory.stat");
    groups_read_memory(&(struct system){root}, &second);
    assert_int_equal(second.group_bytes, 2000);
    fixture_remove_dir(root);
}

/* `text` NULL: there is no alarm. */
static void expect_alarm(struct mailbox *mailbox, const char *text) {
    struct admin_setup setup = {.config = &config, .arbiter = &arbiter, .mailbox = mailbox};
    json_t *alarms = json_array();
    struct alarms raised = admin_alarms_into(alarms);
    admin_usage_alarms(&setup, &raised);
    admin_queues_alarms(mailbox_status(mailbox), &raised);
    assert_int_equal(json_array_size(alarms), text != NULL);
    if (text)
        assert_non_null(strstr(json_string_value(json_array_get(alarms, 0)), text));
    json_decref(alarms);
}

static void test_alarms_rise_early_and_for_parked_calls(void **state) {
    (void)state;
    struct mailbox *mailbox = mailbox_create(64);
    struct mailbox_status *status = mailbox_status(mailbox);
    struct mailbox_usage *usage = &status->usage[wire_setting_index(WIRE_SETTING_state_bytes)];
    *usage = (struct mailbox_usage){.limit = 100, .used = 95, .needed = 79, .full_in_s = 86400};
    expect_alarm(mailbox, NULL);
    usage->full_in_s = 5000;
    expect_alarm(mailbox, "79% of state-bytes is in use, and it will be full within 2 h");
    usage->full_in_s = FORECAST_NEVER;
    status->calls.parked = 3;
    status->calls.parked_since_ns = (clock_now_ms() + 3600000) * 1000000;
    expect_alarm(mailbox, NULL);
    status->calls.parked_since_ns = 0;
    expect_alarm(mailbox, "durable calls are parked");
    mailbox_destroy(mailbox);
}

static void test_the_disk_must_fit_the_next_snapshots(void **state) {
    (void)state;
    struct mailbox *mailbox = mailbox_create(64);
    struct mailbox_status *status = mailbox_status(mailbox);
    struct mailbox_usage *usage = &status->usage[wire_setting_index(WIRE_SETTING_state_bytes)];
    *usage =
        (struct mailbox_usage){.limit = 1 << 30, .used = 100 << 20, .full_in_s = FORECAST_NEVER};
    status->storage.journal_needed_bytes = 50 << 20;
    status->log_reserved_bytes = 20 << 20;
    status->storage.snapshot_bytes = 80 << 20;
    status->storage.free_bytes = 200 << 20;
    expect_alarm(mailbox, NULL);
    usage->used = 102 << 20;
    expect_alarm(mailbox,
                 "has 300 MiB, but needs 0 for idempotency-bytes, 255 for snapshots and 50");
    mailbox_destroy(mailbox);
}

static void test_alarms_name_the_worst_queue(void **state) {
    static const char NAMES[2][MAILBOX_SERVICE_BYTES] = {"Mail/Send", "Mail/Bulk"};
    (void)state;
    struct mailbox *mailbox = mailbox_create(64);
    struct mailbox_queue *queues = mailbox_status(mailbox)->queues;
    for (int i = 0; i < 2; i++) {
        mailbox_text_store(queues[i].method, NAMES[i], sizeof NAMES[i]);
        queues[i].figures[MAILBOX_OLDEST_S] = 899;
        queues[i].figures[MAILBOX_BACKLOG_PERCENT] = 79;
    }
    expect_alarm(mailbox, NULL);
    queues[1].figures[MAILBOX_OLDEST_S] = 900;
    expect_alarm(mailbox, "the oldest call of Mail/Bulk has waited for 15 min");
    queues[1].figures[MAILBOX_OLDEST_S] = 0;
    queues[0].figures[MAILBOX_BACKLOG_PERCENT] = 80;
    expect_alarm(mailbox, "Mail/Send uses 80% of a backlog");
    mailbox_destroy(mailbox);
}

static void test_dumps_are_overdue_only_with_an_interval(void **state) {
    (void)state;
    const uint64_t minute_ns = UINT64_C(60000000000);
    struct dump_retention retention = {.arbiter = &arbiter, .current_ns = minute_ns};
    assert_int_equal(dump_retention_overdue_s(&retention, 21 * minute_ns), 0);
    assert_int_equal(dump_retention_overdue_s(&retention, 22 * minute_ns), 21 * 60);
    config.dump_interval_s = 0;
    assert_int_equal(dump_retention_overdue_s(&retention, 22 * minute_ns), 0);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_the_smallest_node_decides, reset),
        cmocka_unit_test_setup(test_nodes_share_their_host_and_their_cgroup, reset),
        cmocka_unit_test_setup(test_an_explicit_value_leaves_the_rest_of_the_budget, reset),
        cmocka_unit_test_setup(test_keys_get_half_of_the_disk, reset),
        cmocka_unit_test(test_the_lowest_limit_names_the_cgroup),
        cmocka_unit_test_setup(test_the_disk_must_fit_the_next_snapshots, reset),
        cmocka_unit_test_setup(test_alarms_name_the_worst_queue, reset),
        cmocka_unit_test_setup(test_alarms_rise_early_and_for_parked_calls, reset),
        cmocka_unit_test_setup(test_dumps_are_overdue_only_with_an_interval, reset),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
