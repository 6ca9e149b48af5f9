/* Child calls. usage: test_runtime_children family.wasm family_next.wasm [random rounds] */
#include <inttypes.h>
#include <stdio.h>

#include "family_cluster.h"
#include "runtime/deploy/usage.h"
#include "runtime/exec/module.h"
#include "runtime/tasks/children.h"
#include "tests/unit/seed.h"
#include "wasm/wasm.h"

#define STATE_BYTES (UINT64_C(16) << 20)

static uint32_t random_rounds = 3;

static void assert_census(struct feed *feed, uint64_t running, uint64_t done, uint64_t undone) {
    struct family_census census = cluster_census(feed);
    assert_int_equal(census.running, running);
    assert_int_equal(census.done, done);
    assert_int_equal(census.undone, undone);
}

/* `text` starts the message as a client sees it. */
static void assert_failed(struct feed *feed, uint64_t id, enum mrn_code code, const char *text) {
    struct reason_message buffer;
    const struct maroon_task_state *state = cluster_look(feed, id);
    assert_int_equal(state->stage, MAROON_STAGE_ENDED);
    assert_int_equal(state->code, code);
    const char *message = reason_text(code, state->message, &buffer);
    if (strncmp(message, text, strlen(text)) != 0)
        fail_msg("%s", message);
}

static void wait_seconds(struct feed *feed, uint64_t seconds) {
    cluster_run(feed, seconds * SECOND);
    cluster_settle(feed);
}

static uint64_t first_child(struct feed *feed, uint64_t id) {
    const struct maroon_task_facts *facts = cluster_show(feed, id);
    assert_true(facts->children_count > 0);
    return facts->children[0].id;
}

static uint64_t rows_of(const struct feed *feed, uint32_t table) {
    return runtime_generations_count(&tasks_table(feed->runtime, table)->rows);
}

/* Lets all results expire. Longer gaps would not count as time in service. */
static void assert_all_forgotten(struct feed *feed) {
    assert_int_equal(cluster_living(feed), 0);
    while (rows_of(feed, TASKS_TABLE_TASK) > 0 && runtime_due_us(feed->runtime) != UINT64_MAX)
        cluster_run(feed, 25 * SECOND);
    assert_int_equal(rows_of(feed, TASKS_TABLE_TASK), 0);
    assert_int_equal(rows_of(feed, TASKS_TABLE_CHILD), 0);
}

static void test_needs_level_8(void **state) {
    (void)state;
    const struct version *module = cluster_module();
    assert_int_equal(wasm_abi(module->file, module->file_bytes), 1);
    assert_true(wasm_needs_upgrade(module->file, module->file_bytes, 7));
    assert_false(wasm_needs_upgrade(module->file, module->file_bytes, 8));

    static const char ABI_3[] = "\0asm\1\0\0\0\2\25\1\11maroon_v3\7mrn_abi\0\0"; /* one import */
    assert_true(wasm_needs_upgrade(ABI_3, sizeof ABI_3 - 1, 8));
}

static void test_a_tree_is_joined(void **state) {
    (void)state;
    struct feed *feed = cluster_feed(STATE_BYTES);
    for (uint32_t i = 0; i < 4; i++) {
        uint64_t id = cluster_start(
            feed, "Run",
            (struct family_plan){.depth = 3, .width = 3, .join = i % 2, .plain_leaves = i / 2});
        cluster_settle(feed);
        assert_int_equal(cluster_outcome(feed, id).count, 1 + 3 + 9 + 27);
    }
    assert_census(feed, 0, 160, 0);
    feed_free(feed);
}

/* Collecting them all takes more fuel than one step has. */
static void test_a_thousand_at_once(void **state) {
    (void)state;
    struct feed *feed = cluster_feed(STATE_BYTES);
    for (enum family_join join = 0; join <= FAMILY_JOIN_AS_THEY_END; join++) {
        uint64_t steps = feed->step_count;
        uint64_t id = cluster_start(
            feed, "Run",
            (struct family_plan){.depth = 1, .width = 1000, .join = join, .work = 300});
        cluster_settle(feed);
        assert_int_equal(cluster_outcome(feed, id).count, 1001);
        assert_in_range(feed->step_count - steps, 1003, 1100);
    }
    uint64_t id = cluster_submit(feed, "Run", (struct family_plan){.depth = 1, .width = 1001});
    cluster_run(feed, 0);
    const struct kept *result = feed_result(feed, id);
    assert_int_equal(reason_number(result->bytes, result->length_bytes), REASON_CHILDREN_LIMIT);
    assert_int_equal(cluster_living(feed), 0);
    feed_free(feed);
}

static void test_errors_reach_the_root(void **state) {
    (void)state;
    static const struct {
        enum family_end end;
        enum mrn_code code;
        const char *text;
    } CASES[] = {{FAMILY_END_FAIL, MRN_CODE_ABORTED, "as planned"},
                 {FAMILY_END_SPIN, MRN_CODE_RESOURCE_EXHAUSTED, "the call takes too long"},
                 {FAMILY_END_FORGE, MRN_CODE_ABORTED, "[maroon:8 STATE_FULL] 1"}};
    struct feed *feed = cluster_feed(STATE_BYTES);
    for (uint32_t i = 0; i < 6; i++) {
        uint64_t id = cluster_start(feed, "Run",
                                    (struct family_plan){.depth = 3,
                                                         .width = 1,
                                                         .leaf_end = CASES[i / 2].end,
                                                         .leaf_sleep_us = SECOND,
                                                         .plain_leaves = i % 2});
        wait_seconds(feed, 1);
        assert_failed(feed, id, CASES[i / 2].code, CASES[i / 2].text);
    }
    assert_census(feed, 0, 0, 3 * 4 + 3 * 3);
    feed_free(feed);
}

static void test_failure_cancels_descendants(void **state) {
    (void)state;
    char text[100];
    struct feed *feed = cluster_feed(STATE_BYTES);
    struct family_plan plan = {.depth = 2, .width = 3, .leaf_sleep_us = 100 * SECOND};
    uint64_t canceled = cluster_start(feed, "Run", plan);
    plan.join = FAMILY_JOIN_NONE;
    plan.depth = 1;
    plan.end = FAMILY_END_FAIL;
    plan.sleep_us = SECOND;
    uint64_t failing = cluster_start(feed, "Run", plan);
    uint64_t child = first_child(feed, canceled), grandchild = first_child(feed, child);
    assert_census(feed, 13 + 4, 0, 0);
    wait_seconds(feed, 1);
    assert_failed(feed, failing, MRN_CODE_ABORTED, "as planned");
    assert_int_equal(cluster_change(feed, canceled, MAROON_CHANGE_CANCEL), MRN_CODE_OK);
    cluster_settle(feed);
    assert_failed(feed, canceled, MRN_CODE_CANCELED, "an operator canceled it");
    snprintf(text, sizeof text, "its parent, call %" PRIu64 ", failed", child);
    assert_failed(feed, grandchild, MRN_CODE_CANCELED, text);
    assert_census(feed, 0, 0, 13 + 4);
    feed_free(feed);
}

static void test_success_leaves_children_running(void **state) {
    (void)state;
    struct feed *feed = cluster_feed(STATE_BYTES);
    struct family_plan plan = {
        .depth = 1, .width = 2, .join = FAMILY_JOIN_NONE, .leaf_sleep_us = 5 * SECOND};
    uint64_t at_once = cluster_submit(feed, "Run", plan);
    cluster_run(feed, 0);
    assert_int_equal(feed_result(feed, at_once)->code, MRN_CODE_OK);
    plan.sleep_us = SECOND;
    uint64_t id = cluster_start(feed, "Run", plan);
    wait_seconds(feed, 1);
    assert_census(feed, 4, 2, 0);
    const struct maroon_task_facts *facts = cluster_show(feed, first_child(feed, id));
    assert_true(facts->parent == id && !facts->parent_waits);
    wait_seconds(feed, 5);
    assert_census(feed, 0, 6, 0);
    feed_free(feed);
}

/* Every call but the root and the leaves returns at once, so the root adopts many batches. */
static void test_orphans_are_canceled_or_released(void **state) {
    (void)state;
    for (int fails = 0; fails < 2; fails++) {
        struct feed *feed = cluster_feed(STATE_BYTES);
        orders_raise_level(feed, level_of(FEATURE_SETTLED_CHILDREN));
        uint64_t id =
            cluster_start(feed, "Run",
                          (struct family_plan){.depth = 3,
                                               .width = 11,
                                               .join = FAMILY_JOIN_NONE,
                                               .end = fails ? FAMILY_END_FAIL : FAMILY_END_OK,
                                               .sleep_us = SECOND,
                                               .leaf_sleep_us = 10 * SECOND});
        const uint64_t inner = 11 + 121, leaves = 1331;
        cluster_settle(feed);
        assert_census(feed, 1 + leaves, inner, 0);
        cluster_run(feed, SECOND);
        while (cluster_look(feed, id)->stage != MAROON_STAGE_ENDED)
            cluster_run(feed, 0);
        assert_int_equal(cluster_living(feed), fails ? 0 : leaves);
        feed = cluster_restart(feed);
        wait_seconds(feed, 10);
        assert_census(feed, 0, fails ? inner : 1 + inner + leaves, fails ? 1 + leaves : 0);
        feed_free(feed);
    }
}

static void test_operators(void **state) {
    (void)state;
    struct feed *feed = cluster_feed(STATE_BYTES);
    const struct family_plan plan = {.depth = 1, .width = 25, .leaf_sleep_us = 100 * SECOND};
    uint64_t id = cluster_start(feed, "Run", plan), child = first_child(feed, id);
    const struct maroon_task_facts *facts = cluster_show(feed, id);
    assert_true(facts->open_children == 25 && facts->children_count == 20 && facts->more_children);
    assert_non_null(strstr(facts->line.waits_for, "family.v1.Family/Run"));
    facts = cluster_show(feed, child);
    assert_true(facts->parent == id && facts->parent_waits);
    assert_int_equal(cluster_change(feed, child, MAROON_CHANGE_MOVE), MRN_CODE_FAILED_PRECONDITION);

    /* A paused child holds up the compensation of its parent, whose wait a canceled child fails. */
    assert_int_equal(cluster_change(feed, child + 1, MAROON_CHANGE_PAUSE), MRN_CODE_OK);
    assert_int_equal(cluster_change(feed, child, MAROON_CHANGE_CANCEL), MRN_CODE_OK);
    cluster_settle(feed);
    facts = cluster_show(feed, id);
    assert_int_equal(facts->line.stage, MAROON_STAGE_UNDOING);
    assert_non_null(strstr(facts->line.waits_for, "(paused)"));
    assert_census(feed, 2, 0, 24);
    assert_int_equal(cluster_change(feed, child + 1, MAROON_CHANGE_RESUME), MRN_CODE_OK);
    cluster_settle(feed);
    assert_failed(feed, id, MRN_CODE_CANCELED, "an operator canceled it");
    assert_census(feed, 0, 0, 26);
    feed_free(feed);
}

/* A child starts in its parent's version, so a deployment's plan must count it. */
static void test_children_count_as_started(void **state) {
    (void)state;
    struct feed *feed = cluster_feed(STATE_BYTES);
    const uint32_t place = runtime_version_find(feed->runtime, &cluster_module()->code);
    assert_int_equal(cluster_change(feed, 0, MAROON_CHANGE_PAUSE), MRN_CODE_OK);
    assert_true(runtime_census_advance(feed->runtime, UINT32_MAX, &(struct census){0}));
    (void)cluster_start(feed, "Run", (struct family_plan){.depth = 1, .width = 2});
    assert_int_equal(cluster_living(feed), 3);
    assert_int_equal(runtime_unstarted_calls(feed->runtime, place), 0);
    assert_true(runtime_census_advance(feed->runtime, UINT32_MAX, &(struct census){0}));
    assert_int_equal(runtime_unstarted_calls(feed->runtime, place), 0);
    feed_free(feed);
}

static void test_versions(void **state) {
    (void)state;
    struct feed *feed = cluster_feed(STATE_BYTES);
    const struct family_plan plan = {.depth = 2, .width = 2, .leaf_sleep_us = SECOND};
    assert_int_equal(cluster_change(feed, 0, MAROON_CHANGE_PAUSE), MRN_CODE_OK);
    uint64_t stays = cluster_start(feed, "Run", plan), moves = cluster_start(feed, "Run", plan);
    cluster_switch(feed); /* before any child has run */
    assert_int_equal(orders_prune(feed, "family").code, MRN_CODE_FAILED_PRECONDITION);
    assert_int_equal(cluster_change(feed, 0, MAROON_CHANGE_RESUME), MRN_CODE_OK);
    assert_int_equal(cluster_change(feed, moves, MAROON_CHANGE_MOVE), MRN_CODE_OK);
    feed = cluster_restart(feed);
    wait_seconds(feed, 1);
    assert_int_equal(cluster_outcome(feed, stays).version, 1);
    assert_int_equal(cluster_outcome(feed, moves).version, 2);
    assert_census(feed, 0, 14, 6);
    assert_int_equal(orders_prune(feed, "family").code, MRN_CODE_OK);
    feed_free(feed);
}

/* Results expire after a minute in a state that is half full, but not those that a parent needs. */
static void test_a_full_state(void **state) {
    (void)state;
    struct feed *feed = cluster_feed(UINT64_C(1) << 20);
    const struct family_plan plan = {.depth = 1, .width = 20, .sleep_us = 200 * SECOND};
    uint64_t ids[200], count = 0;
    for (;; count++) {
        assert_true(count < 200);
        ids[count] = cluster_submit(feed, "Run", plan);
        cluster_run(feed, 0);
        if (feed_result(feed, ids[count])->code != WIRE_CODE_BEGUN)
            break;
    }
    assert_int_equal(feed_result(feed, ids[count])->code, MRN_CODE_RESOURCE_EXHAUSTED);
    assert_int_equal(cluster_change(feed, ids[0], MAROON_CHANGE_CANCEL), MRN_CODE_OK);
    for (uint32_t i = 0; i < 10; i++)
        wait_seconds(feed, 20);
    assert_int_equal(cluster_living(feed), 0);
    for (uint64_t i = 1; i < count; i++)
        assert_int_equal(cluster_outcome(feed, ids[i]).count, 21);
    for (uint32_t i = 0; i < 5; i++)
        wait_seconds(feed, 20);
    assert_true(rows_of(feed, TASKS_TABLE_CHILD) < count * 20);
    feed_free(feed);
}

/* ---- the state check ---- */

struct damage {
    uint64_t id;
    uint32_t kind;
};

static void damage_link(void *user) {
    const struct damage *damage = user;
    struct maroon_child link;
    assert_true(maroon_child_get(damage->id, &link));
    link.parent += damage->kind == 0;
    link.state = damage->kind == 1 ? CHILD_ENDED : damage->kind == 2 ? CHILD_RELEASED : link.state;
    if (damage->kind == 3)
        (void)maroon_child_delete(link.id);
    else
        maroon_child_save(&link);
}

static void test_the_check_finds_damaged_links(void **state) {
    (void)state;
    for (uint32_t kind = 0; kind < 4; kind++) {
        struct feed *feed = cluster_feed(STATE_BYTES);
        uint64_t id = cluster_start(
            feed, "Run", (struct family_plan){.depth = 1, .width = 2, .leaf_sleep_us = SECOND});
        struct damage damage = {first_child(feed, id), kind};
        assert_true(tasks_try(feed->runtime, damage_link, &damage));
        assert_non_null(runtime_check(feed->runtime));
        feed_free(feed);
    }
}

/* ---- random trees ---- */

static uint64_t draw(uint64_t *seed, uint64_t below) {
    *seed = *seed * UINT64_C(6364136223846793005) + 1442695040888963407;
    return (*seed >> 33) % below;
}

static void change_any(struct feed *feed, uint64_t *seed) {
    static const enum maroon_change CHANGES[] = {MAROON_CHANGE_CANCEL, MAROON_CHANGE_MOVE,
                                                 MAROON_CHANGE_PAUSE, MAROON_CHANGE_RESUME,
                                                 MAROON_CHANGE_RETRY};
    static struct maroon_list_response list;
    cluster_read(feed, "List", &(struct maroon_list_request){0}, &list);
    if (list.tasks_count > 0)
        (void)cluster_change(feed, list.tasks[draw(seed, list.tasks_count)].id,
                             CHANGES[draw(seed, 5)]);
}

static void play(uint64_t seed) {
    struct feed *feed = cluster_feed(STATE_BYTES);
    for (uint32_t i = 0; i < 400; i++) {
        uint64_t what = draw(&seed, 100);
        if (what < 30)
            (void)cluster_submit(feed, "Run", (struct family_plan){.depth = 4, .random = true});
        else if (what < 65)
            change_any(feed, &seed);
        else if (what < 68)
            cluster_switch(feed);
        else if (what < 70)
            feed = cluster_restart(feed);
        feed->runtime->span_us = SECOND / 50;
        cluster_run(feed, draw(&seed, 1000));
    }
    for (uint32_t i = 0; cluster_living(feed) > 0; i++) {
        assert_true(i < 100);
        assert_int_equal(cluster_change(feed, 0, MAROON_CHANGE_RESUME), MRN_CODE_OK);
        wait_seconds(feed, 1);
    }
    struct family_census census = cluster_census(feed);
    assert_int_equal(census.running, 0);
    assert_true(census.done > 100 && census.undone > 100);
    assert_all_forgotten(feed);
    feed_free(feed);
}

static void test_random_trees(void **state) {
    (void)state;
    for (uint32_t seed = 1; seed <= random_rounds; seed++)
        play(seed_offset() + seed);
}

int main(int argc, char **argv) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_needs_level_8),
        cmocka_unit_test(test_a_tree_is_joined),
        cmocka_unit_test(test_a_thousand_at_once),
        cmocka_unit_test(test_errors_reach_the_root),
        cmocka_unit_test(test_failure_cancels_descendants),
        cmocka_unit_test(test_success_leaves_children_running),
        cmocka_unit_test(test_orphans_are_canceled_or_released),
        cmocka_unit_test(test_operators),
        cmocka_unit_test(test_children_count_as_started),
        cmocka_unit_test(test_versions),
        cmocka_unit_test(test_a_full_state),
        cmocka_unit_test(test_the_check_finds_damaged_links),
        cmocka_unit_test(test_random_trees),
    };
    if (argc < 3)
        return 2;
    if (argc > 3)
        random_rounds = (uint32_t)strtoul(argv[3], NULL, 10);
    cluster_open(argv[1], argv[2]);
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    cluster_close();
    return failed;
}
