/* Trips with services that answer, refuse, or say nothing, gateways that come and go, and operators who
 * interfere: nodes stay equal, also those that were restored, and in the end every call has ended.
 * test_runtime_outside_random TRIPS.wasm [EPOCHS [SEED]] */
#include <stdio.h>

#include "agency.h"
#include "runtime/tasks/tasks.h"
#include "tests/unit/seed.h"

enum { NODES = 2, ASKS_MAX = 64, CALLS_MAX = 64 };

static const char *path;
static uint64_t epochs = 1000, random_state = 1;

static struct feed *nodes[NODES];
static struct {
    uint64_t ask, gateway;
} held[ASKS_MAX];
static uint32_t held_count;
static uint64_t calls[CALLS_MAX]; /* the last ones */
static uint64_t first_block, next_block;
static bool fills;
static uint32_t full; /* epochs in which there is no room */
static uint32_t call_count;

static uint32_t below(uint32_t limit) {
    random_state = random_state * UINT64_C(6364136223846793005) + 1442695040888963407;
    return (uint32_t)(random_state >> 33) % limit;
}

/* ---- what happens ---- */

static void book(void) {
    struct trips_step steps[8] = {{0}};
    uint64_t id = 0;
    uint32_t count = 1 + below(6), asked = 0;
    for (uint32_t i = 0; i < count; i++) {
        enum trips_step_kind kind = (enum trips_step_kind)(1 + below(10));
        if (kind == TRIPS_STEP_TAKE && asked == 0)
            kind = TRIPS_STEP_SLEEP;
        asked += kind == TRIPS_STEP_ASK;
        asked -= kind == TRIPS_STEP_TAKE;
        steps[i] = (struct trips_step){.kind = kind, .a = 1 + below(9)};
        if (kind == TRIPS_STEP_SLEEP || kind == TRIPS_STEP_LIMIT)
            steps[i].a = below(30) * SECOND + 1;
    }
    for (uint32_t i = 0; i < NODES; i++)
        id = agency_submit(nodes[i], steps);
    calls[call_count++ % CALLS_MAX] = id;
}

static void claim(void) {
    struct maroon_claim_request request = {.gateway = 1 + below(3), .max = below(4)};
    struct maroon_claim_response first = {0}, response;
    for (uint32_t i = 0; i < held_count; i++)
        if (held[i].gateway == request.gateway && below(4) > 0)
            request.held[request.held_count++] = held[i].ask;
    if (request.max > ASKS_MAX - held_count)
        request.max = ASKS_MAX - held_count;
    for (uint32_t i = 0; i < NODES; i++) {
        response = agency_claim(nodes[i], &request);
        if (i == 0)
            first = response;
        assert_memory_equal(&response, &first, sizeof response);
    }
    for (uint32_t i = 0; i < response.asks_count; i++) {
        held[held_count].ask = response.asks[i].id;
        held[held_count++].gateway = request.gateway;
    }
}

static void answer(void) {
    static struct maroon_answer_request request;
    if (held_count == 0)
        return;
    uint32_t which = below(held_count);
    request = (struct maroon_answer_request){.ask = held[which].ask,
                                             .gateway = held[which].gateway,
                                             .outcome = (enum maroon_outcome)below(4),
                                             .code = MRN_CODE_UNAVAILABLE,
                                             .message = "no"};
    if (request.outcome == MAROON_OUTCOME_ANSWERED && below(4) > 0) {
        request.code = MRN_CODE_OK;
        request.response_bytes = 2;
        memcpy(request.response, "\10\1", 2);
    }
    for (uint32_t i = 0; i < NODES; i++)
        (void)agency_answer(nodes[i], &request);
    held[which] = held[--held_count];
}

static void change(enum maroon_change change) {
    if (call_count == 0)
        return;
    uint64_t id = calls[below(call_count < CALLS_MAX ? call_count : CALLS_MAX)], step = 0;
    struct maroon_task_state call = agency_look(nodes[0], id);
    (void)agency_look(nodes[1], id);
    if (change == MAROON_CHANGE_SKIP && call.stage != MAROON_STAGE_UNDOING)
        return;
    for (uint32_t i = 0; i < NODES && change == MAROON_CHANGE_SKIP; i++) {
        struct maroon_task_facts facts = agency_show(nodes[i], id);
        step = facts.asks_count > 0   ? facts.asks[0].id
               : facts.undo_count > 0 ? facts.undo[0].step
                                      : 1;
    }
    for (uint32_t i = 0; i < NODES; i++)
        (void)agency_change_step(nodes[i], id, change, step);
}

/* The second node is restored from the first. */
static void restore(const struct runtime_config *config) {
    struct feed *fresh = agency_feed(config);
    for (uint32_t i = 0; i < NODES; i++) /* what is in the next epoch */
        feed_run(nodes[i]);
    orders_copy(nodes[0], fresh);
    feed_free(nodes[1]);
    nodes[1] = fresh;
    nodes[1]->pauses = 2;
}

/* The state fills with other rows, until there is no room for anything, and some go again. */
static void fill(bool more) {
    for (uint32_t i = 0; i < 300; i++) {
        uint64_t id = more ? next_block++ : first_block++;
        for (uint32_t n = 0; n < NODES && (more || id < next_block); n++)
            agency_submit_block(nodes[n], 100 + id, more);
    }
}

static void one(const struct runtime_config *config, bool interferes) {
    uint32_t what = below(100);
    if (fills && (!interferes || below(5) == 0))
        fill(interferes && below(4) > 0);
    if (what < 25 && interferes)
        book();
    else if (what < 45)
        claim();
    else if (what < 75)
        answer();
    else if (what < 84 && interferes)
        change((enum maroon_change)(1 + below(6)));
    else if (what < 85 && interferes)
        restore(config);
    uint64_t passed_us = below(8) == 0 ? below(100) * SECOND : below(3) * SECOND;
    for (uint32_t i = 0; i < NODES; i++)
        agency_later(nodes[i], passed_us + 1);
    assert_same_hash(result_hash_of(nodes[0]->runtime), result_hash_of(nodes[1]->runtime));
}

static uint64_t living(void) {
    return tasks_head(nodes[0]->runtime)->living;
}

static void run(struct runtime_config config) {
    uint64_t most = 0;
    call_count = held_count = 0;
    for (uint32_t i = 0; i < NODES; i++)
        nodes[i] = agency_feed(&config);
    restore(&config); /* orders have numbers of their own */
    for (uint64_t i = 0; i < epochs; i++) {
        one(&config, true);
        most = living() > most ? living() : most;
        full += nodes[0]->runtime->state.budget_left_bytes < 1000;
    }
    for (uint32_t i = 0; i < NODES; i++)
        agency_change_all(nodes[i], MAROON_CHANGE_RESUME);
    for (uint32_t i = 0; i < 20000 && living() > 0; i++) {
        one(&config, false);
        for (uint32_t n = 0; n < NODES && i % 100 == 0; n++) /* some would wait for an hour */
            agency_change_all(nodes[n], MAROON_CHANGE_RETRY);
    }
    assert_true(most > 3);
    if (living() > 0)
        fail_msg("%llu calls do not end, one waits for: %s", (unsigned long long)living(),
                 agency_first(nodes[0]).waits_for);
    for (uint32_t i = 0; i < NODES; i++)
        feed_free(nodes[i]);
}

static void all_end(void **state) {
    (void)state;
    run(small_config());
}

static void all_end_in_a_full_state(void **state) {
    struct runtime_config config = small_config();
    (void)state;
    config.state_bytes = 4 << 20;
    fills = true;
    run(config);
    assert_true(full > 10);
    fills = false;
}

static int open_machine(void **state) {
    (void)state;
    agency_open(path, path);
    return 0;
}

static int close_machine(void **state) {
    (void)state;
    agency_close();
    return 0;
}

int main(int argc, char **argv) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(all_end),
                                       cmocka_unit_test(all_end_in_a_full_state)};
    path = argc > 1 ? argv[1] : "";
    if (argc > 2)
        epochs = strtoull(argv[2], NULL, 10);
    if (argc > 3)
        random_state = strtoull(argv[3], NULL, 10);
    random_state += seed_offset();
    return cmocka_run_group_tests(tests, open_machine, close_machine);
}
