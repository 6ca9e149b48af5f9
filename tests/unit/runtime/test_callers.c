/* Callers in the runtime: access rules, idempotency keys, durable calls, and who sees what. */
#include <stdio.h>

#include "orders.h"
#include "proto/tasks.pb-c.h"
#include "runtime/exec/read.h"
#include "runtime/internal.h"
#include "vault_machine.h"

#define SECOND UINT64_C(1000000)
#define SPAN_US (20 * SECOND)
#define RANGE 5
#define OWNER 55

static struct mrn_gateway_caller anonymous, ann, ann_staff, bob, ops, hook, largest;

static int make_callers(void **state) {
    char text[MRN_CALLER_MAX_BYTES] = "";
    (void)state;
    int error =
        mrn_gateway_caller_init(&ann, "acme:ann") | mrn_gateway_caller_init(&bob, "acme:bob") |
        mrn_gateway_caller_add_role(&bob, "staff") | mrn_gateway_caller_init(&ops, "key:ops") |
        mrn_gateway_caller_add_role(&ops, "operator") |
        mrn_gateway_caller_init(&hook, "webhook:pay");
    ann_staff = ann;
    error |= mrn_gateway_caller_add_role(&ann_staff, "staff");
    error |= mrn_gateway_caller_init(&largest, memset(text, 'x', MRN_CALLER_ID_MAX_BYTES));
    memset(text, 'y', MRN_CALLER_MAX_BYTES - largest.length_bytes - sizeof "c" - 1);
    return error | mrn_gateway_caller_add_claim(&largest, "c", text);
}

static void run_order(void *user, const void *order, uint32_t order_bytes) {
    assert_int_equal(orders_run(user, order, order_bytes).code, MRN_CODE_OK);
}

static struct runtime_config vault_config(void) {
    struct runtime_config config;
    runtime_config_defaults(&config);
    config.state_bytes = config.result_bytes = 4 << 20;
    config.max_transaction_bytes = config.max_result_bytes = 65536;
    config.idempotency_slots = 64;
    config.idempotency_bytes = 65536;
    config.idempotency_span_us = SPAN_US;
    config.ranges_max = config.retired_max = 16;
    config.machine = vault_machine((struct runtime_machine){0});
    return config;
}

static struct feed *feed_at(uint32_t level) {
    struct runtime_config config = vault_config();
    struct feed *feed = feed_new(&config);
    while (runtime_level(feed->runtime) < level) {
        feed->controls[feed->control_count++] = (struct wire_control){
            WIRE_CONTROL_LEVEL, WIRE_RANGE_NONE, runtime_level(feed->runtime) + 1};
        feed_run(feed);
    }
    feed_open(feed, RANGE, OWNER);
    feed_run(feed);
    feed->next_id = wire_tx_id(RANGE, 0);
    return feed;
}

static uint32_t tested_level;

static int begin(void **state) {
    *state = feed_at(tested_level);
    vault_deploy(run_order, *state);
    vault_steps = vault_wrong_callers = 0;
    return 0;
}

static int end(void **state) {
    feed_free(*state);
    return vault_wrong_callers != 0;
}

/* Adds a transaction to the next epoch, in as many parts as its padding needs. */
static uint64_t add(struct feed *feed, const struct mrn_gateway_caller *caller, const char *method,
                    uint32_t key, enum vault_plan plan, uint32_t padding_bytes) {
    uint8_t bytes[6000] = {0};
    struct wire_body_header header;
    size_t at = vault_body_start(caller, method, key, &header, bytes);
    at += vault_request(caller, plan, SECOND, bytes + at);
    at += feed_put_number(bytes + at, 4, padding_bytes);
    bytes[at - (padding_bytes > 127 ? 3 : 2)] |= 2; /* length-delimited */
    uint32_t first = feed->body_count;
    uint64_t id = feed_call(feed, VAULT_SERVICE, method, bytes, at + padding_bytes);
    ((struct wire_body_header *)feed->bodies[first].bytes)->flags = header.flags;
    return id;
}

static const struct kept *call(struct feed *feed, const struct mrn_gateway_caller *caller,
                               const char *method, uint32_t key) {
    uint64_t id = add(feed, caller, method, key, VAULT_SLEEP, 1);
    feed_run(feed);
    return feed_result(feed, id);
}

/* Returns the serial of a call that must succeed as the caller `id`. */
static uint8_t serial(const struct kept *result, const char *id) {
    assert_int_equal(result->code, MRN_CODE_OK);
    assert_true(vault_response_is_for(result->bytes, result->length_bytes, id));
    return result->bytes[1];
}

/* Returns the id of the durable call that a transaction has begun or joined. */
static uint64_t begun(const struct kept *result) {
    uint64_t id;
    assert_int_equal(result->code, WIRE_CODE_BEGUN);
    memcpy(&id, result->bytes, sizeof id);
    return id;
}

static void assert_refused(const struct kept *result, enum mrn_code code, const char *words) {
    assert_int_equal(result->code, code);
    assert_non_null(memmem(result->bytes, result->length_bytes, words, strlen(words)));
}

static void pass(struct feed *feed, uint64_t seconds) {
    for (uint64_t i = 0; i < seconds; i++) {
        feed->time_us += SECOND;
        feed_run(feed);
    }
}

static struct runtime_result read_as(struct feed *feed, const struct mrn_gateway_caller *caller,
                                     const char *service, const char *method, const uint8_t *bytes,
                                     size_t length_bytes) {
    struct runtime_result result;
    assert_int_equal(runtime_read_as(feed->runtime, 0, caller->bytes, caller->length_bytes,
                                     wire_name_id(service, strlen(service)),
                                     wire_name_id(method, strlen(method)), bytes, length_bytes,
                                     &result),
                     0);
    return result;
}

static uint32_t peek(struct feed *feed, const struct mrn_gateway_caller *caller) {
    uint8_t bytes[VAULT_REQUEST_MAX_BYTES];
    size_t length_bytes = vault_request(caller, VAULT_SLEEP, 1, bytes);
    return read_as(feed, caller, VAULT_SERVICE, "Peek", bytes, length_bytes).code;
}

static void test_rules(void **state) {
    struct feed *feed = *state;
    assert_refused(call(feed, &anonymous, "Store", 0), MRN_CODE_UNAUTHENTICATED,
                   "vault.v1.Vault/Store allows only \"staff\" or \"operator\"");
    assert_refused(call(feed, &ann, "Store", 0), MRN_CODE_PERMISSION_DENIED,
                   "allows only \"staff\" or \"operator\", but the caller acme:ann has no roles");
    assert_refused(call(feed, &hook, "Keep", 0), MRN_CODE_PERMISSION_DENIED, "\"authenticated\"");
    assert_int_equal(peek(feed, &anonymous), MRN_CODE_UNAUTHENTICATED);
    assert_int_equal(peek(feed, &ann), MRN_CODE_PERMISSION_DENIED);
    assert_int_equal(vault_steps, 0);
    assert_int_equal(peek(feed, &bob), MRN_CODE_OK);
    assert_int_equal(serial(call(feed, &anonymous, "Open", 0), ""), 1);
    assert_int_equal(serial(call(feed, &ops, "Store", 0), "key:ops"), 2);
    assert_int_equal(call(feed, &anonymous, "Store", 0)->code, MRN_CODE_UNAUTHENTICATED);
}

static void test_the_rule_precedes_the_key(void **state) {
    struct feed *feed = *state;
    assert_int_equal(call(feed, &ann, "Store", 1)->code, MRN_CODE_PERMISSION_DENIED);
    assert_int_equal(runtime_idempotency_keys(feed->runtime), 0);
    assert_int_equal(serial(call(feed, &ann_staff, "Store", 1), "acme:ann"), 1);
    assert_int_equal(call(feed, &ann, "Store", 1)->code, MRN_CODE_PERMISSION_DENIED);
    assert_int_equal(serial(call(feed, &ann_staff, "Store", 1), "acme:ann"), 1);
}

static void test_each_caller_has_its_own_keys(void **state) {
    struct feed *feed = *state;
    for (int round = 0; round < 2; round++) {
        assert_int_equal(serial(call(feed, &ann, "Open", 1), "acme:ann"), 1);
        assert_int_equal(serial(call(feed, &bob, "Open", 1), "acme:bob"), 2);
        assert_int_equal(serial(call(feed, &anonymous, "Open", 1), ""), 3);
    }
    uint64_t id = begun(call(feed, &ann, "Keep", 2));
    assert_int_not_equal(begun(call(feed, &bob, "Keep", 2)), id);
    assert_int_equal(begun(call(feed, &ann_staff, "Keep", 2)), id);
}

static void test_a_retry_finds_an_anonymous_call_for_one_span(void **state) {
    struct feed *feed = *state;
    assert_int_equal(serial(call(feed, &anonymous, "Open", 1), ""), 1);
    assert_int_equal(serial(call(feed, &anonymous, "Open", 2), ""), 2);
    uint64_t id = begun(call(feed, &anonymous, "Linger", 3));
    assert_int_equal(serial(call(feed, &ann, "Open", 1), ""), 1);
    assert_int_equal(begun(call(feed, &ann, "Linger", 3)), id);
    assert_int_equal(serial(call(feed, &bob, "Store", 2), "acme:bob"), 3); /* another request */
    /* Now that callers exist, an anonymous client of an open method cannot take their keys. */
    assert_int_equal(serial(call(feed, &anonymous, "Open", 4), ""), 4);
    assert_int_equal(serial(call(feed, &ann, "Open", 4), "acme:ann"), 5);
    id = begun(call(feed, &anonymous, "Linger", 5));
    assert_int_not_equal(begun(call(feed, &ann, "Linger", 5)), id);
}

/* The methods of the built-in application have no rules. */
static uint32_t keyed_look(struct feed *feed, const struct mrn_gateway_caller *caller,
                           uint8_t key) {
    uint8_t bytes[CALLER_PREFIX_MAX_BYTES];
    struct runtime_facts before, after;
    runtime_facts(feed->runtime, &before);
    feed->key[0] = key;
    feed_call(feed, "maroon.v1.Tasks", "Look", bytes, caller_write_prefix(caller, bytes));
    if (caller->length_bytes > 0)
        ((struct wire_body_header *)feed->bodies[0].bytes)->flags |= WIRE_BODY_CALLER;
    feed_run(feed);
    runtime_facts(feed->runtime, &after);
    return (uint32_t)(after.idempotent_repeats - before.idempotent_repeats);
}

static void test_the_fallback_covers_a_rollout_and_then_ends(void **state) {
    struct feed *feed = *state;
    (void)call(feed, &ann, "Open", 0);
    pass(feed, SPAN_US / SECOND - 2);
    assert_int_equal(keyed_look(feed, &anonymous, 1), 0);
    assert_int_equal(keyed_look(feed, &ann, 1), 1);
    pass(feed, 3);
    assert_int_equal(keyed_look(feed, &anonymous, 1), 1);
    assert_int_equal(keyed_look(feed, &bob, 1), 0);
}

static void test_durable_calls_keep_their_caller(void **state) {
    struct runtime_config config = vault_config();
    struct runtime_calls_facts facts;
    struct feed *first = *state, *feed = feed_new(&config);
    for (enum vault_plan plan = 0; plan < VAULT_PLANS; plan++) {
        (void)add(first, &largest, "Keep", 0, plan, 4000);
        (void)add(first, &anonymous, "Linger", 0, plan, 1);
        (void)add(first, &bob, "Keep", 0, plan, 1);
    }
    feed_run(first);
    orders_copy(first, feed);
    pass(feed, 4);
    runtime_calls_facts(feed->runtime, &facts);
    assert_int_equal(facts.living, 0);
    /* Twelve calls and four Follows have two steps each, and two compensations run. */
    assert_int_equal(vault_steps, 2 * (12 + 4) + 2);
    pass(feed, SPAN_US / SECOND + 1); /* each epoch checks that no caller outlives its call */
    feed_free(feed);
}

static bool sees(struct feed *feed, uint64_t id, const struct mrn_gateway_caller *caller,
                 uint64_t owner) {
    uint8_t digest[CALLER_DIGEST_BYTES], bytes[100];
    struct runtime_result result;
    uint32_t copied;
    struct runtime_viewer viewer = {caller->length_bytes > 0 ? digest : NULL, caller == &ops,
                                    owner};
    caller_digest(caller->bytes, digest);
    assert_int_equal(
        runtime_result_find(feed->runtime, id, 1, bytes, sizeof bytes, &result, &copied),
        RUNTIME_EXECUTED);
    const struct kept *sent = feed_result(feed, id);
    assert_int_equal(result.length_bytes, sent->length_bytes);
    assert_int_equal(copied, sent->length_bytes - 1);
    assert_memory_equal(bytes, sent->bytes + 1, copied);
    return runtime_result_is_visible(feed->runtime, &result, &viewer);
}

static void test_results_are_withheld(void **state) {
    struct feed *feed = *state;
    uint64_t first = feed->next_id;
    for (int i = 0; i < 100; i++) /* over several chunks */
        (void)add(feed, i % 2 ? &anonymous : &ann, "Open", 0, VAULT_SLEEP, 1);
    feed_run(feed);
    for (uint64_t id = first; id < feed->next_id; id += 2) {
        assert_true(sees(feed, id, &ann_staff, 0) && sees(feed, id, &ops, 0));
        assert_true(sees(feed, id, &anonymous, OWNER));
        assert_false(sees(feed, id, &anonymous, OWNER + 1) || sees(feed, id, &bob, OWNER));
        assert_true(sees(feed, id + 1, &anonymous, 0) && sees(feed, id + 1, &bob, 0));
    }
}

static struct runtime_result ask(struct feed *feed, const struct mrn_gateway_caller *caller,
                                 const char *method, uint64_t number) {
    uint8_t bytes[16];
    return read_as(feed, caller, "maroon.v1.Tasks", method, bytes,
                   feed_put_number(bytes, 1, number));
}

static void test_durable_calls_are_withheld(void **state) {
    struct feed *feed = *state;
    const struct mrn_gateway_caller *viewers[] = {&ann, &ops, &bob, &anonymous};
    uint64_t id = begun(call(feed, &ann_staff, "Keep", 0));
    for (int ended = 0; ended < 2; ended++, pass(feed, 2))
        for (uint32_t i = 0; i < 4; i++) {
            bool visible = i < 2;
            struct runtime_result result = ask(feed, viewers[i], "Look", id);
            Maroon__V1__TaskState *look =
                maroon__v1__task_state__unpack(NULL, result.length_bytes, result.bytes);
            assert_true(look->has_caller);
            assert_int_equal(look->withheld, !visible);
            assert_int_equal(look->stage != MAROON__V1__STAGE__STAGE_UNKNOWN, visible);
            assert_int_equal(look->response.len > 0, visible && ended);
            maroon__v1__task_state__free_unpacked(look, NULL);
            result = ask(feed, viewers[i], "Show", id);
            assert_int_equal(memmem(result.bytes, result.length_bytes, "acme:ann", 8) != NULL,
                             visible);
            assert_int_equal(result.code, visible ? MRN_CODE_OK : MRN_CODE_NOT_FOUND);
            assert_int_equal(ask(feed, viewers[i], "Part", id).code == MRN_CODE_OK,
                             visible && ended);
            result = ask(feed, viewers[i], "List", 0);
            assert_int_equal(memmem(result.bytes, result.length_bytes, "Keep", 4) != NULL,
                             visible && !ended);
        }
}

static void test_stored_results_are_withheld(void **state) {
    struct feed *feed = *state;
    const struct mrn_gateway_caller *viewers[] = {&ann, &ops, &bob, &anonymous};
    if (!runtime_has(feed->runtime, FEATURE_KEY_LOGS))
        return;
    uint64_t id = begun(call(feed, &ann_staff, "Keep", 1));
    feed->runtime->state.budget_left_bytes -= 3 << 20; /* the state is more than half full */
    pass(feed, 3);
    assert_int_equal(ask(feed, &ann, "Show", id).code, MRN_CODE_NOT_FOUND);
    for (uint32_t i = 0; i < 4; i++) {
        struct runtime_result result = ask(feed, viewers[i], "Look", id);
        Maroon__V1__TaskState *look =
            maroon__v1__task_state__unpack(NULL, result.length_bytes, result.bytes);
        assert_int_equal(look->withheld, i >= 2);
        assert_int_equal(look->response.len > 0, i < 2);
        maroon__v1__task_state__free_unpacked(look, NULL);
        assert_int_equal(ask(feed, viewers[i], "Part", id).code == MRN_CODE_OK, i < 2);
    }
}

static void test_one_caller_cannot_take_all_keys(void **state) {
    struct feed *feed = *state;
    for (uint32_t key = 1; key <= 64; key++)
        (void)call(feed, &ann, "Open", key);
    assert_int_equal(call(feed, &bob, "Open", 1)->code == MRN_CODE_OK,
                     runtime_has(feed->runtime, FEATURE_KEY_LOGS));
}

static void note_owner(void *user, const struct runtime_result *result) {
    if (result->ended)
        ((uint64_t *)user)[result->has_caller] = result->owner;
}

/* Fills `ret_owners` with the gateways that are told the ends of an anonymous call and of a caller's. */
static void end_two_calls(struct feed *feed, uint64_t ret_owners[2]) {
    struct runtime_epoch epoch = {
        .seq = ++feed->seq, .term = 1, .logical_time_us = feed->time_us += 2 * SECOND};
    ret_owners[0] = ret_owners[1] = UINT64_MAX;
    assert_int_equal(runtime_execute_epoch(feed->runtime, &epoch, note_owner, ret_owners), 0);
}

static void test_a_later_owner_of_the_range_is_not_told(void **state) {
    struct feed *feed = *state;
    uint64_t owners[2];
    for (int reused = 0; reused < 2; reused++) {
        (void)begun(call(feed, &anonymous, "Linger", 0));
        (void)begun(call(feed, &ann, "Linger", 0));
        if (reused) {
            feed_seal(feed, RANGE, wire_tx_offset(feed->next_id));
            feed_open(feed, RANGE, OWNER + 1);
            feed_run(feed);
        }
        end_two_calls(feed, owners);
        assert_int_equal(owners[0], OWNER + reused);
        assert_int_equal(owners[1], reused ? 0 : OWNER);
    }
}

static void test_invalid_callers(void **state) {
    struct feed *feed = *state;
    struct mrn_gateway_caller broken = ann;
    broken.length_bytes--;
    assert_refused(call(feed, &broken, "Open", 0), MRN_CODE_INVALID_ARGUMENT, "invalid caller");
    (void)add(feed, &ann, "Open", 0, VAULT_SLEEP, 2000);
    ((struct wire_body_header *)feed->bodies[1].bytes)->flags = WIRE_BODY_CALLER;
    (void)add(feed, &anonymous, "Open", 0, VAULT_SLEEP, 1);
    feed_run(feed);
    assert_int_equal(feed_code(feed, 0), MRN_CODE_INVALID_ARGUMENT);
    assert_int_equal(serial(&feed->results[1], ""), 1);
}

static void test_level_7_refuses_callers(void **state) {
    struct runtime_result result;
    struct feed *feed = feed_at(level_of(FEATURE_CALLERS) - 1);
    (void)state;
    assert_refused(call(feed, &ann, "Open", 0), MRN_CODE_INVALID_ARGUMENT,
                   "a body has unknown flags");
    assert_int_equal(runtime_read_as(feed->runtime, 0, ann.bytes, ann.length_bytes,
                                     wire_name_id("maroon.v1.Tasks", 15), wire_name_id("Look", 4),
                                     NULL, 0, &result),
                     MRN_ERR_AGAIN);
    feed_free(feed);
}

#define VAULT_TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void) {
    const struct CMUnitTest tests[] = {
        VAULT_TEST(test_rules),
        VAULT_TEST(test_the_rule_precedes_the_key),
        VAULT_TEST(test_each_caller_has_its_own_keys),
        VAULT_TEST(test_a_retry_finds_an_anonymous_call_for_one_span),
        VAULT_TEST(test_the_fallback_covers_a_rollout_and_then_ends),
        VAULT_TEST(test_durable_calls_keep_their_caller),
        VAULT_TEST(test_results_are_withheld),
        VAULT_TEST(test_durable_calls_are_withheld),
        VAULT_TEST(test_stored_results_are_withheld),
        VAULT_TEST(test_one_caller_cannot_take_all_keys),
        VAULT_TEST(test_a_later_owner_of_the_range_is_not_told),
        VAULT_TEST(test_invalid_callers),
        cmocka_unit_test(test_level_7_refuses_callers),
    };
    int failed = 0;
    for (tested_level = level_of(FEATURE_CALLERS); tested_level <= wire_level_newest;
         tested_level++)
        failed += cmocka_run_group_tests(tests, make_callers, NULL);
    return failed;
}
