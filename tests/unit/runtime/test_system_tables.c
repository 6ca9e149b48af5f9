/* The step to level 8 adds tables to the application `maroon`, also in a cluster that is short of
 * table numbers. */
#include <stdio.h>

#include "orders.h"
#include "runtime/tasks/tasks.h"

#define DEPLOYED_MAX 62 /* each takes one code, and one more is needed to shrink the first */

static void raise_to(struct feed *feed, uint32_t level) {
    while (runtime_level(feed->runtime) < level) {
        feed->controls[feed->control_count++] = (struct wire_control){
            WIRE_CONTROL_LEVEL, WIRE_RANGE_NONE, runtime_level(feed->runtime) + 1};
        feed_run(feed);
    }
}

static uint32_t free_numbers(const struct runtime *runtime) {
    uint32_t count = 0;
    for (uint32_t i = runtime->table_count; i < REGION_TABLES_MAX; i++)
        count += runtime_catalogue(runtime)->tables[i].application == 0;
    return count;
}

static uint32_t tables_short(const struct feed *feed) {
    struct runtime_calls_facts facts;
    runtime_calls_facts(feed->runtime, &facts);
    return facts.tables_short;
}

static void deploy(struct feed *feed, struct version *version, const struct version *replaces) {
    orders_upload(feed, version);
    assert_int_equal(orders_activate(feed, version, replaces).code, MRN_CODE_OK);
}

/* An application takes two numbers, or three with VERSION_OTHER. Returns how many were deployed. */
static uint32_t take_all_numbers(struct feed *feed, struct version **versions) {
    uint32_t count = 0;
    for (uint32_t left; (left = free_numbers(feed->runtime)) > 0; count++) {
        char name[16];
        assert_true(count < DEPLOYED_MAX);
        snprintf(name, sizeof name, "app%u", count);
        versions[count] = version_new(name, left == 2 || left == 4 ? 0 : VERSION_OTHER, 0);
        deploy(feed, versions[count], NULL);
    }
    return count;
}

static void the_step_adds_tables(void **state) {
    struct version *versions[1] = {NULL};
    struct feed *feed = orders_feed(versions);
    (void)state;
    raise_to(feed, 7);
    uint32_t before = free_numbers(feed->runtime), added = tasks_legacy_tables_added(feed->runtime);
    uint64_t used_bytes = runtime_growth_used_bytes(feed->runtime);
    assert_int_equal(tables_short(feed), 0);
    raise_to(feed, 8);
    assert_false(tasks_is_legacy(feed->runtime));
    assert_int_equal(free_numbers(feed->runtime), before - added);
    assert_int_equal(runtime_growth_used_bytes(feed->runtime), used_bytes);
    /* A new cluster takes this step too, whatever applications its configuration has. */
    assert_true(CONFIG_TABLES_MAX + tasks_application(feed->runtime)->table_count + 1 <=
                REGION_TABLES_MAX);
    orders_end(feed, versions);
}

/* `maroonctl upgrade` checks first, but a deployment can come between the check and the step. */
static void without_room_the_tables_come_later(void **state) {
    struct version *versions[2 * DEPLOYED_MAX] = {NULL};
    struct runtime_config config = small_config();
    (void)state;
    config.state_bytes = 16 << 20;
    config.machine = versions_machine(versions);
    struct feed *feed = orders_feed_of(&config), *copy = orders_feed_of(&config);
    raise_to(feed, 7);
    uint32_t count = take_all_numbers(feed, versions);
    uint32_t added = tasks_legacy_tables_added(feed->runtime);
    assert_int_equal(tables_short(feed), added);
    raise_to(feed, 8);
    orders_copy(feed, copy);
    feed_free(feed);
    for (uint32_t i = 0; i < added; i++) { /* each prune frees one number */
        assert_true(tasks_is_legacy(copy->runtime));
        assert_int_equal(tables_short(copy), added - i);
        versions[count + i] = version_new(versions[i]->name, 0, 1);
        deploy(copy, versions[count + i], versions[i]);
        assert_int_equal(orders_prune(copy, versions[i]->name).code, MRN_CODE_OK);
    }
    assert_false(tasks_is_legacy(copy->runtime));
    assert_int_equal(tables_short(copy), 0);
    orders_end(copy, versions);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_step_adds_tables),
        cmocka_unit_test(without_room_the_tables_come_later),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
