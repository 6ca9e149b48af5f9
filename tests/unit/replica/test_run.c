/* Bodies that follow each other take a shorter way. Two followers get the same ones, one in batches and one with
 * another event before each, which rules that way out: they must do the same. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "dataplane/replica/internal.h"
#include "follower.h"

#define TERM 100
#define RANGES 2
#define CAP 16
#define SEEDS 80
#define ROUNDS 300

struct world {
    struct follower node;
    uint64_t seq, trace; /* trace: of all actions */
    struct wire_hash previous;
    uint64_t dropped[WIRE_DROP_COUNT];
};

static uint64_t random_state;

static uint32_t draw(uint32_t bound) {
    random_state = random_state * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (uint32_t)(random_state >> 33) % bound;
}

static void note(struct world *w, uint64_t value) {
    w->trace = (w->trace ^ value) * UINT64_C(0x100000001b3) + 1;
}

static void see(void *context, const struct replica_action *a) {
    struct world *w = context;
    if (a->kind == REPLICA_ACTION_FREE_SLOTS) { /* a batch may give them back in fewer actions */
        for (uint32_t i = 0; i < a->slot_count; i++)
            note(w, a->slots[i]);
        return;
    }
    note(w, a->kind);
    if (a->kind == REPLICA_ACTION_APPEND_BODY)
        note(w, a->id ^ (uint64_t)a->slot << 40 ^ a->position << 20);
    if (a->kind == REPLICA_ACTION_RANGE_PROGRESS)
        note(w, (uint64_t)a->received << 32 | a->gateway);
    if (a->kind == REPLICA_ACTION_DROPPED) {
        note(w, a->outcome);
        w->dropped[a->outcome]++;
    }
}

static void propose(struct world *w, struct follower_epoch epoch) {
    epoch.term = TERM;
    epoch.commit_seq = w->seq;
    follower_propose(&w->node, &epoch, &w->seq, &w->previous);
}

static void open_world(struct world *w, const struct replica_config *config) {
    memset(w, 0, sizeof *w);
    w->node = (struct follower){.now_ns = MS, .see = see, .context = w};
    follower_open(&w->node, config, TERM);
    if (config->durable)
        follower_step(&w->node, &(struct replica_event){.kind = REPLICA_EVENT_REPLAY_END});
    for (uint64_t range = 1; range <= RANGES; range++)
        propose(w, (struct follower_epoch){.range = range, .owner = 70 + range});
}

/* Mostly the one after the last; now and then something is other about it. */
static struct replica_event_body next_body(uint64_t range, uint32_t *offset, uint32_t slot) {
    struct replica_event_body b = {.slot = slot, .owner = 70 + range, .peer = REPLICA_NODE_NONE};
    switch (draw(60)) {
    case 0: *offset += 2; break;
    case 1: *offset -= *offset > 0; break;
    case 2: b.owner++; break;
    case 3: b.gateway = 1; break;
    case 4: b.peer = 2; break;
    case 5: b.parts_following = (uint16_t)draw(2 * CAP); break;
    case 6: b.alone = true; break;
    default: break; /* of the draw */
    }
    b.id = wire_tx_id(range, (*offset)++);
    b.digest.low = b.id;
    return b;
}

static struct replica_range_facts range_of(const struct world *w, uint64_t range) {
    struct replica_range_facts facts;
    uint32_t place = 0;
    do
        assert_true(replica_range_next(w->node.replica, &place, &facts));
    while (facts.range != range);
    return facts;
}

static void give_bodies(struct world *batched, struct world *single, uint64_t range,
                        uint32_t *slot) {
    struct replica_event_body each[REPLICA_BODIES_MAX];
    uint32_t count = 1 + draw(REPLICA_BODIES_MAX), offset = range_of(single, range).received;
    for (uint32_t i = 0; i < count; i++) {
        each[i] = next_body(range, &offset, (*slot)++);
        follower_step(&single->node, &(struct replica_event){.kind = REPLICA_EVENT_ETCD_LATENCY});
        follower_step(&single->node,
                      &(struct replica_event){.kind = REPLICA_EVENT_BODY, .body = each[i]});
    }
    follower_step(&batched->node,
                  &(struct replica_event){.kind = REPLICA_EVENT_BODIES, .bodies = {each, count}});
}

static void play(struct world *batched, struct world *single) {
    uint32_t slot = 0, named[RANGES + 1] = {0};
    for (uint32_t round = 0; round < ROUNDS; round++) {
        uint64_t range = 1 + draw(RANGES);
        uint32_t what = draw(8);
        if (what < 3)
            give_bodies(batched, single, range, &slot);
        for (uint32_t i = 0; what == 3 && i < 3 && named[range] <= range_of(single, range).received;
             i++) {
            uint64_t id = wire_tx_id(range, named[range]++);
            propose(batched, (struct follower_epoch){.id = id, .digest_low = id});
            propose(single, (struct follower_epoch){.id = id, .digest_low = id});
        }
        if (what > 5) {
            follower_run(&batched->node, 50 * US);
            follower_run(&single->node, 50 * US);
        }
        assert_int_equal(range_of(batched, range).received, range_of(single, range).received);
        assert_int_equal(replica_range_find(batched->node.replica, range)->complete,
                         replica_range_find(single->node.replica, range)->complete);
        assert_int_equal(batched->trace, single->trace);
    }
}

static void test_batches_do_what_single_bodies_do(void **state) {
    (void)state;
    static struct world batched, single;
    uint64_t at_window = 0, at_room = 0;
    for (uint32_t seed = 0; seed < SEEDS; seed++) {
        random_state = seed;
        struct replica_config config = follower_config();
        config.pass_interval_ns = 2 * MS;
        config.epochs_in_flight = 2;
        config.epoch_cap = CAP;
        config.log_epochs = 256;
        config.window = 64 + draw(300);
        config.body_slots = 128 + draw(600);
        config.durable = seed % 2;
        open_world(&batched, &config);
        open_world(&single, &config);
        play(&batched, &single);
        at_window += batched.dropped[WIRE_DROP_WINDOW];
        at_room += batched.dropped[WIRE_DROP_BODY_POOL];
        follower_close(&batched.node);
        follower_close(&single.node);
    }
    assert_true(at_window > 0 && at_room > 0);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_batches_do_what_single_bodies_do)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
