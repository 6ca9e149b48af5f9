/* Two nodes execute the same durable calls, orders and hours off, drawn at random. One is interrupted
 * after any step, and replaced by a snapshot now and then: answers and states are equal all the same. */
#include "proto/tasks.pb-c.h"
#include "steps_cluster.h"
#include "tests/unit/seed.h"

static uint64_t seeds = 6;

enum { EPOCHS = 400, ROWS = 6, STEPS = 8 };

struct play {
    struct cluster cluster;
    struct feed *feeds[2];
    uint64_t random, begun, ended, refused;
    uint32_t active;
    bool full;
};

static uint64_t draw(struct play *play, uint64_t below) {
    play->random = play->random * UINT64_C(6364136223846793005) + 1442695040888963407;
    return (play->random >> 33) % below;
}

static struct step draw_step(struct play *play) {
    uint64_t row = draw(play, ROWS), time_us = draw(play, 4) * draw(play, 20) * SECOND;
    switch (draw(play, 15)) {
    case 0: return (struct step){STEP_MARK, row, 0};
    case 1: return (struct step){STEP_SLEEP, time_us, 0};
    case 2: return (struct step){STEP_WAIT, 1 + time_us, 0};
    case 3: return (struct step){STEP_WAIT, 0, 0};
    case 4: return (struct step){STEP_BEGIN, time_us, row};
    case 5: return (struct step){STEP_FAIL, MRN_CODE_ABORTED, 0};
    case 6: return (struct step){STEP_STOP, row, 0};
    case 7: return (struct step){STEP_DELETE, row, 0};
    case 8: return (struct step){STEP_FILL, draw(play, 3000), 0};
    case 9: return (struct step){STEP_UNDO, row, 0};
    case 10:
    case 11: return (struct step){STEP_WATCH, row, 0};
    default: return (struct step){STEP_ADD, row, 1};
    }
}

static void add_calls(struct play *play) {
    for (uint64_t calls = draw(play, 8); calls > 0; calls--) {
        struct step steps[STEPS + 1] = {{0}};
        uint64_t count = 1 + draw(play, STEPS), method = draw(play, 3), key = draw(play, 60);
        for (uint64_t i = 0; i < count; i++)
            steps[i] = draw_step(play);
        if (!play->full &&
            draw(play, 20) == 0) { /* one after the other, perhaps for several epochs */
            const struct step row[] = {{STEP_ADD, draw(play, ROWS), 1},
                                       {STEP_SLEEP, 0, 0},
                                       {STEP_COUNT, 0, 0},
                                       {STEP_REPEAT, 0, draw(play, 400)}};
            memcpy(steps, row, sizeof row);
        }
        if (play->full)
            steps[0] = (struct step){STEP_FILL, 30000 + draw(play, 30000), 0};
        for (uint32_t f = 0; f < 2; f++) {
            if (key < 20)
                play->feeds[f]->key[0] = play->feeds[f]->request_hash[0] = (uint8_t)(1 + key);
            (void)steps_call(play->feeds[f], method == 0 ? "Once" : "Run", steps);
        }
    }
}

/* What an operator does with all calls, or those that fit. */
static void add_change(struct play *play) {
    Maroon__V1__ListRequest which = MAROON__V1__LIST_REQUEST__INIT;
    Maroon__V1__ChangeRequest request = MAROON__V1__CHANGE_REQUEST__INIT;
    request.change = (Maroon__V1__Change)(1 + draw(play, 5));
    request.which = &which;
    which.stage = (Maroon__V1__Stage)draw(play, 4);
    which.older_us = draw(play, 3) * 10 * SECOND;
    for (uint32_t f = 0; f < 2; f++) {
        play->feeds[f]->system = true;
        (void)feed_message(play->feeds[f], "maroon.v1.Tasks", "Change", &request.base);
    }
}

static void run(struct play *play) {
    const struct feed *a = play->feeds[0], *b = play->feeds[1];
    for (uint32_t f = 0; f < 2; f++)
        feed_run(play->feeds[f]);
    assert_int_equal(a->result_count, b->result_count);
    for (uint32_t i = 0; i < a->result_count; i++) {
        const struct kept *x = &a->results[i], *y = &b->results[i];
        assert_true(x->id == y->id && x->code == y->code && x->ended == y->ended);
        assert_int_equal(x->length_bytes, y->length_bytes);
        assert_memory_equal(x->bytes, y->bytes, x->length_bytes);
        play->begun += x->code == WIRE_CODE_BEGUN;
        play->ended += x->ended;
        play->refused += x->code == MRN_CODE_RESOURCE_EXHAUSTED;
    }
    assert_same_hash(result_hash_of(a->runtime), result_hash_of(b->runtime));
    assert_same_hash(runtime_state_hash(a->runtime), runtime_state_hash(b->runtime));
    assert_true(runtime_due_us(a->runtime) == runtime_due_us(b->runtime));
}

static void activate(struct play *play) {
    uint64_t at = orders_nonce;
    for (uint32_t f = 0; f < 2; f++) {
        orders_nonce = at;
        orders_upload(play->feeds[f], play->cluster.versions[!play->active]);
        assert_int_equal(orders_activate(play->feeds[f], play->cluster.versions[!play->active],
                                         play->cluster.versions[play->active])
                             .code,
                         MRN_CODE_OK);
    }
    play->active = !play->active;
}

static void play_epoch(struct play *play) {
    uint64_t what = draw(play, 40), passed_us = draw(play, 6) * SECOND;
    if (what == 0)
        passed_us = 3600 * SECOND;
    if (what == 1 && !play->full)
        activate(play);
    if (what == 2)
        orders_copy(play->feeds[0], play->feeds[1]);
    if (what < 8)
        add_change(play);
    else
        add_calls(play);
    play->feeds[1]->pauses = 1 + (uint32_t)draw(play, 5);
    for (uint32_t f = 0; f < 2; f++)
        play->feeds[f]->time_us += passed_us;
    run(play);
}

static void test_nodes_stay_equal(void **state) {
    uint64_t refused = 0, begun = 0, ended = 0, pauses = 0;
    (void)state;
    for (uint64_t seed = seed_offset() + 1; seed <= seed_offset() + seeds; seed++) {
        struct runtime_config config = small_config();
        config.idempotency_span_us = 100 * SECOND;
        bool full = seed % 3 == 0;
        if (full)
            config.state_bytes = 4 << 20;
        struct play play = {.cluster = cluster_begin_with(config), .random = seed, .full = full};
        play.feeds[0] = play.cluster.feed;
        play.feeds[1] = cluster_feed(&play.cluster);
        play.feeds[0]->pauses = 0;
        orders_copy(play.feeds[0], play.feeds[1]);
        for (uint32_t i = 0; i < EPOCHS; i++)
            play_epoch(&play);
        begun += play.begun;
        ended += play.ended;
        assert_true(full || play.refused == 0);
        refused += play.refused;
        pauses += play.feeds[1]->pause_count;
        feed_free(play.feeds[1]);
        cluster_end(&play.cluster);
    }
    assert_true(refused > 0 && begun > 100 * seeds && ended > 50 * seeds && pauses > 200 * seeds);
}

int main(int argc, char **argv) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_nodes_stay_equal)};
    assert_true(argc > 1);
    cluster_schema = argv[1];
    if (argc > 2) /* by hand: so many */
        seeds = strtoull(argv[2], NULL, 10);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
