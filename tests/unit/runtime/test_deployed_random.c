/* Two nodes execute the same orders and calls, drawn at random. One makes indexes ahead of need, the
 * other is replaced by a snapshot now and then: answers and states are equal all the same. */
#include "orders.h"
#include "runtime/internal.h"
#include "tests/unit/seed.h"

#define ROWS 48
#define VERSIONS_MAX 12

struct play {
    struct feed *feeds[2];
    struct version *versions[VERSIONS_MAX + 1];
    const struct version *active[2]; /* of two applications */
    uint64_t ranks[2][ROWS];         /* 0: there is no such row */
    uint64_t random;
};

static uint64_t draw(struct play *play, uint64_t below) {
    play->random = play->random * UINT64_C(6364136223846793005) + 1442695040888963407;
    return (play->random >> 33) % below;
}

static void assert_equal(struct play *play) {
    assert_same_hash(result_hash_of(play->feeds[0]->runtime),
                     result_hash_of(play->feeds[1]->runtime));
    assert_same_hash(runtime_state_hash(play->feeds[0]->runtime),
                     runtime_state_hash(play->feeds[1]->runtime));
}

static bool rank_taken(const uint64_t *ranks, uint64_t rank, uint64_t id) {
    for (uint64_t i = 0; i < ROWS; i++)
        if (i != id && ranks[i] == rank)
            return true;
    return false;
}

static void play_calls(struct play *play, uint32_t application) {
    const struct version *active = play->active[application];
    uint64_t *ranks = play->ranks[application];
    uint64_t ids[16], rows = 0;
    uint32_t wanted[16];
    for (uint32_t i = 0; i < 16; i++) {
        struct version_request request = {draw(play, 3) == 0 ? VERSION_DELETE : VERSION_SAVE,
                                          draw(play, ROWS), draw(play, 5), 1 + draw(play, 200)};
        uint64_t rank = request.call == VERSION_SAVE ? request.rank : 0;
        bool taken =
            rank != 0 && (active->has & VERSION_UNIQUE_RANK) && rank_taken(ranks, rank, request.id);
        wanted[i] = taken ? MRN_CODE_ALREADY_EXISTS : MRN_CODE_OK;
        if (!taken)
            ranks[request.id] = rank;
        for (uint32_t f = 0; f < 2; f++)
            ids[i] = orders_call(play->feeds[f], active->name, request);
    }
    for (uint32_t f = 0; f < 2; f++) {
        feed_run(play->feeds[f]);
        for (uint32_t i = 0; i < 16; i++)
            assert_int_equal(feed_result(play->feeds[f], ids[i])->code, wanted[i]);
    }
    for (uint32_t i = 0; i < ROWS; i++)
        rows += ranks[i] != 0;
    for (uint32_t f = 0; f < 2; f++)
        assert_int_equal(orders_count(play->feeds[f], active->name), rows);
}

static void play_activation(struct play *play, uint32_t application) {
    const struct version *next = play->versions[2 * draw(play, VERSIONS_MAX / 2) + application];
    const uint64_t *ranks = play->ranks[application];
    uint64_t at = orders_nonce;
    bool doubles = false;
    for (uint64_t i = 0; i < ROWS; i++)
        doubles |= ranks[i] != 0 && rank_taken(ranks, ranks[i], i);
    for (uint32_t f = 0; f < 2; f++) {
        orders_nonce = at;
        orders_upload(play->feeds[f], next);
        while (f == 0 && draw(play, 4) > 0) /* one of them makes indexes before, or some of them */
            runtime_prepare(play->feeds[f]->runtime, 5);
        uint32_t code = orders_activate(play->feeds[f], next, play->active[application]).code;
        bool refused = doubles && (next->has & VERSION_UNIQUE_RANK) &&
                       !(play->active[application]->has & VERSION_UNIQUE_RANK);
        assert_int_equal(code, refused ? MRN_CODE_FAILED_PRECONDITION : MRN_CODE_OK);
        if (f == 1 && !refused)
            play->active[application] = next;
    }
}

/* The name then gets any version, and no rows. A version may be staged, and rows may be moving. */
static void play_removal(struct play *play, uint32_t application) {
    const struct version *staged = play->versions[2 * draw(play, VERSIONS_MAX / 2) + application];
    const struct version *next = play->versions[2 * draw(play, VERSIONS_MAX / 2) + application];
    const struct version_request request = {VERSION_SAVE, 1, 1, 1};
    const bool copies = draw(play, 2) == 0;
    uint64_t at = orders_nonce;
    for (uint32_t f = 0; f < 2; f++) {
        orders_nonce = at;
        orders_upload(play->feeds[f], staged);
        if (f == 0)
            runtime_prepare(play->feeds[f]->runtime, 5);
        assert_int_equal(orders_remove(play->feeds[f], next->name).code, MRN_CODE_OK);
        assert_int_equal(orders_answer(play->feeds[f], next->name, request),
                         MRN_CODE_UNIMPLEMENTED);
    }
    assert_equal(play);
    if (copies)
        orders_copy(play->feeds[0], play->feeds[1]);
    at = orders_nonce;
    for (uint32_t f = 0; f < 2; f++) {
        orders_nonce = at;
        orders_upload(play->feeds[f], next);
        assert_int_equal(orders_activate(play->feeds[f], next, NULL).code, MRN_CODE_OK);
        assert_int_equal(orders_count(play->feeds[f], next->name), 0);
    }
    play->active[application] = next;
    memset(play->ranks[application], 0, sizeof play->ranks[application]);
}

static void play_step(struct play *play) {
    uint32_t application = (uint32_t)draw(play, 2);
    uint64_t what = draw(play, 13), at = orders_nonce;
    if (what == 0)
        orders_copy(play->feeds[0], play->feeds[1]);
    else if (what == 1)
        for (uint32_t f = 0; f < 2; f++) {
            orders_nonce = at;
            assert_int_equal(orders_prune(play->feeds[f], play->active[application]->name).code,
                             MRN_CODE_OK);
        }
    else if (what < 5)
        play_activation(play, application);
    else if (what == 12 && runtime_has(play->feeds[0]->runtime, FEATURE_REMOVAL))
        play_removal(play, application);
    else
        play_calls(play, application);
    if (draw(play, 2) == 0)
        runtime_prepare(play->feeds[draw(play, 2)]->runtime, (uint32_t)draw(play, 20));
    assert_equal(play);
}

static void test_nodes_stay_equal(void **state) {
    (void)state;
    for (uint64_t seed = seed_offset() + 1; seed <= seed_offset() + 12; seed++) {
        struct play play = {.random = seed};
        for (uint32_t i = 0; i < VERSIONS_MAX; i++)
            play.versions[i] = version_new(i % 2 ? "post" : "shop",
                                           i < 2 ? 0 : (uint32_t)draw(&play, VERSION_KINDS), i);
        for (uint32_t f = 0; f < 2; f++) {
            orders_nonce = 0;
            play.feeds[f] = orders_feed(play.versions);
            if (seed % 2 == 0)
                orders_raise_level(play.feeds[f], level_of(FEATURE_REMOVAL));
            for (uint32_t a = 0; a < 2; a++) {
                orders_upload(play.feeds[f], play.versions[a]);
                assert_int_equal(orders_activate(play.feeds[f], play.versions[a], NULL).code,
                                 MRN_CODE_OK);
                play.active[a] = play.versions[a];
            }
        }
        for (uint32_t i = 0; i < 60; i++)
            play_step(&play);
        feed_free(play.feeds[1]);
        orders_end(play.feeds[0], play.versions);
    }
}

/* What was taken works, whatever it is. */
static void use(struct feed *feed, const struct version *version) {
    struct wire_order_prune prune = {{WIRE_ORDER_PRUNE, 1}, "shop"};
    const struct wire_order_offer offer = {
        {WIRE_ORDER_OFFER, 2}, version->code, version->file_bytes};
    struct runtime_version code;
    struct runtime_facts facts;
    for (uint32_t i = 0; i < RUNTIME_VERSIONS_MAX; i++)
        (void)runtime_version_at(feed->runtime, i, &code);
    runtime_facts(feed->runtime, &facts);
    feed->seq = facts.exec_seq;
    feed->time_us = facts.logical_time_us;
    assert_null(runtime_check(feed->runtime));
    assert_int_equal(orders_try(feed, &offer, sizeof offer), 0);
    assert_int_equal(runtime_prepare(feed->runtime, 100), 0);
    assert_int_equal(orders_try(feed, &prune, sizeof prune), 0);
    assert_null(runtime_check(feed->runtime));
}

/* A state whose hash is right, but whose catalogue nobody could have written. */
static void test_a_catalogue_can_hold_anything(void **state) {
    (void)state;
    struct version *versions[] = {version_new("shop", VERSION_OTHER, 1),
                                  version_new("shop", VERSION_BY_GROUP, 2),
                                  version_new("post", VERSION_WIDE, 3), NULL};
    struct play play = {.random = 4711};
    struct feed *feed = orders_feed(versions), *other = orders_feed(versions);
    uint32_t refused = 0;
    for (uint32_t i = 0; i < 3; i++) {
        orders_upload(feed, versions[i]);
        assert_int_equal(orders_activate(feed, versions[i], i == 1 ? versions[0] : NULL).code,
                         MRN_CODE_OK);
    }
    struct state *region = &feed->runtime->state;
    uint64_t page =
        ((const struct deployed_head *)runtime_state_at(region, REGION_DEPLOYED_OFFSET))->page;
    for (uint32_t round = 0; round < 1500; round++) {
        uint64_t at = (page << STATE_PAGE_SHIFT) + draw(&play, sizeof(struct catalogue));
        if (round % 8 == 0)
            at = REGION_DEPLOYED_OFFSET + draw(&play, sizeof(struct deployed_head));
        uint8_t *byte = runtime_state_change(region, at, 1), before = *byte;
        *byte = (uint8_t)(draw(&play, 2) == 0 ? draw(&play, 4) : draw(&play, 256));
        if (!orders_try_copy(feed, other))
            refused++;
        else
            use(other, versions[0]);
        byte = runtime_state_change(region, at, 1);
        *byte = before;
    }
    assert_true(refused > 100 && refused < 1400);
    orders_copy(feed, other);
    assert_int_equal(orders_count(other, "post"), 0);
    feed_free(other);
    orders_end(feed, versions);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_nodes_stay_equal),
                                       cmocka_unit_test(test_a_catalogue_can_hold_anything)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
