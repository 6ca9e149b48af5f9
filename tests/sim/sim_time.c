#include <stdlib.h>

#include "proto/wire_orders.h"
#include "tests/sim/sim.h"

#define CHECK "10.6 logical time"
#define SECOND_US INT64_C(1000000)
#define HOUR_US (3600 * SECOND_US)
#define DAY_US (24 * HOUR_US)
#define SAMPLED_NS (35 * SIM_SECOND)   /* no sample is older */
#define CAUGHT_UP_NS (80 * SIM_SECOND) /* a poll, and the minute that a lag must last */
#define WAITS_NS (55 * SIM_SECOND)     /* a new leader's wait for a missing clock, less a margin */

/* The only node whose clock may differ much from the others'. */
static uint32_t suspect(const struct sim *sim) {
    return (uint32_t)(sim->seed % sim_nodes(sim));
}

/* ---- the fault ---- */

static void command(struct sim *sim, uint16_t kind, struct sim_random *random) {
    SIM_TRACE(sim, "--", "OPERATOR: clock %s", kind == WIRE_ORDER_REWIND ? "rewind" : "confirm");
    for (uint32_t i = 0; i < sim_nodes(sim); i++) {
        if (!sim->nodes[i].up)
            continue;
        struct wire_order_head *order = malloc(sizeof *order);
        if (!order)
            abort();
        *order = (struct wire_order_head){kind, sim_random_next(random)};
        struct replica_event event = {.kind = REPLICA_EVENT_ORDER,
                                      .order = {(const uint8_t *)order, sizeof *order}};
        sim_node_push(sim, &sim->nodes[i], SIM_ITEM_EVENT, order, &event); /* which frees it */
    }
}

static int64_t some_error_us(struct sim_random *random) {
    int64_t by_us = sim_random_chance(random, 500000)
                        ? (int64_t)sim_random_between(random, 1, 160) * HOUR_US
                        : (int64_t)sim_random_between(random, 8, 400) * DAY_US;
    return sim_random_chance(random, 400000) ? -by_us : by_us;
}

static void set_suspect(struct sim *sim, int64_t by_us) {
    SIM_TRACE(sim, sim_name((uint8_t)suspect(sim)), "CLOCK is off by %lld us", (long long)by_us);
    if (by_us < 0 || sim->time.behind_ns == SIM_NEVER)
        sim->time.behind_ns = by_us < 0 ? SIM_NEVER : sim->now_ns + SAMPLED_NS;
    sim->nodes[suspect(sim)].wall_offset_us = by_us;
}

/* One clock may have stopped during the outage, and another node may return late. */
static void outage(struct sim *sim, struct sim_random *random) {
    int64_t for_us = llabs(some_error_us(random));
    for (uint32_t i = 0; i < sim_nodes(sim); i++)
        if (sim->nodes[i].up)
            sim_node_crash(sim, &sim->nodes[i], false);
    sim_clocks_set(sim, for_us);
    sim->time.outage_ns = sim->now_ns;
    if (sim_nodes(sim) < 3 || sim_random_chance(random, 300000))
        return;
    set_suspect(sim, -for_us);
    struct sim_node *late = &sim->nodes[(suspect(sim) + 1) % sim_nodes(sim)];
    uint64_t start_ns = sim->now_ns + sim_random_between(random, SIM_SECOND, 90 * SIM_SECOND);
    if (start_ns >= sim->config.fault_ns || sim->now_ns < sim->time.return_ns)
        return;
    sim->time.return_ns = start_ns;
    late->life++; /* cancels the start that the crash has scheduled */
    sim_at(sim, start_ns, SIM_EVENT_START, late->index, late->life, 0, NULL);
}

void sim_fault_time(struct sim *sim, struct sim_random *random) {
    uint64_t kind = sim_random_below(random, 8);
    if (sim->now_ns >= sim->time.next_set_ns) {
        sim->time.next_set_ns = sim->now_ns + sim_random_between(random, 20, 200) * SIM_SECOND;
        if (kind < 3 && sim->time.set_ns)
            outage(sim, random);
        else
            sim_clocks_set(sim, some_error_us(random));
    } else if (kind < 2 && sim_nodes(sim) >= 3) {
        set_suspect(sim, sim_random_chance(random, 700000) ? some_error_us(random) : 0);
    } else if (kind == 2 || kind == 3) {
        command(sim, kind == 2 ? WIRE_ORDER_CONFIRM_JUMP : WIRE_ORDER_REWIND, random);
    }
}

/* Once the faults have ended, an operator responds to the alarm. */
static void confirm_waiting_jump(struct sim *sim, const struct replica_facts *f) {
    if (!f->time.jump_waits || sim->now_ns < sim->config.fault_ns ||
        sim->now_ns < sim->time.next_confirm_ns)
        return;
    sim->time.next_confirm_ns = sim->now_ns + SIM_SECOND;
    command(sim, WIRE_ORDER_CONFIRM_JUMP, &sim->random[SIM_FAULT_TIME]);
}

/* ---- the checks ---- */

struct proposal {
    uint64_t seq;
    uint16_t command; /* its kind; 0: none */
    bool first;       /* of its term */
    bool has_work;    /* transactions */
    int64_t step_us;  /* from the previous epoch's time */
    int64_t gain_us;  /* the same, less the leader's monotonic time since; not if `first` */
    int64_t ahead_us; /* of the true time */
    uint64_t led_ns;
};

void sim_time_clocks_set(struct sim *sim, int64_t by_us) {
    sim->time.set_ns = sim->now_ns;
    if (by_us > 0 && by_us <= 7 * DAY_US)
        sim->time.raised_us += by_us;
}

bool sim_time_may_tie(const struct sim *sim) {
    return sim_nodes(sim) == 2 || sim->config.faults >> SIM_FAULT_MEMBERS & 1;
}

uint64_t sim_time_tie_ns(const struct sim *sim) {
    bool is_fast = sim->nodes[suspect(sim)].wall_offset_us > 55 * SECOND_US;
    return sim_time_may_tie(sim) && is_fast ? 60 * SIM_SECOND : 0;
}

static bool was_set_within(const struct sim *sim, uint64_t ns) {
    return sim->time.set_ns && sim->now_ns - sim->time.set_ns < ns;
}

/* How far ahead of the true time any sample of a correct clock can have been since the previous epoch. */
static int64_t correct_max_us(const struct sim *sim, const struct proposal *p) {
    const uint64_t span_ns = SAMPLED_NS + (uint64_t)(p->step_us - p->gain_us) * 1000;
    int64_t most_us = INT64_MIN;
    for (uint32_t i = 0; i < sim_nodes(sim); i++)
        if ((i != suspect(sim) || !sim_clock_outvoted(sim)) &&
            sim->nodes[i].wall_offset_us > most_us)
            most_us = sim->nodes[i].wall_offset_us;
    if (sim->config.faults >> SIM_FAULT_CLOCK & 1) /* monotonic clocks drift */
        most_us += (int64_t)(sim->now_ns / 1000000);
    return most_us + 100 + (was_set_within(sim, span_ns) ? (int64_t)sim->wall_back_us : 0);
}

static void fail(struct sim *sim, const struct proposal *p, const char *what) {
    sim_fail(sim, CHECK, "epoch %llu %s: it steps by %lld us, to %lld us from the true time",
             (unsigned long long)p->seq, what, (long long)p->step_us, (long long)p->ahead_us);
}

/* In every seed. An epoch may gain 1 us on its predecessor for free. */
static void check_safety(struct sim *sim, const struct sim_node *node, const struct proposal *p) {
    if (p->step_us <= 0 && p->command != WIRE_ORDER_REWIND)
        fail(sim, p, "goes back without a rewind");
    if (!p->first && p->gain_us > 2 && p->ahead_us > correct_max_us(sim, p))
        fail(sim, p, "hurries beyond every correct clock");
    /* A leader follows several smaller steps in a row, even if it proposes nothing between them. */
    int64_t most_us = 7 * DAY_US + 100 * SECOND_US + (p->first ? 0 : sim->time.raised_us);
    if (p->step_us > most_us && p->command != WIRE_ORDER_CONFIRM_JUMP &&
        level_has(node->seen.facts.level, FEATURE_GUARDED_TIME))
        fail(sim, p, "jumps by over seven days without confirmation");
}

static bool was_absent_within(const struct sim *sim, uint64_t ns) {
    return sim->time.return_ns && sim->now_ns < sim->time.return_ns + ns;
}

/* A lag that is older than the term gets no transactions, except after a wait that decided nothing. */
static void check_work(struct sim *sim, const struct sim_node *node, const struct proposal *p) {
    bool inherited =
        sim->time.set_ns == sim->time.outage_ns || !was_set_within(sim, p->led_ns + SAMPLED_NS);
    if (p->has_work && p->ahead_us < -62 * SECOND_US && inherited &&
        level_has(node->seen.facts.level, FEATURE_KEPT_DATES) &&
        (p->led_ns < WAITS_NS || !was_absent_within(sim, 5 * SIM_SECOND)))
        fail(sim, p, "gives transactions a time from before the outage");
}

/* In seeds of the fault `time`, where correct clocks are exact and samples are prompt. */
static void check_corrections(struct sim *sim, const struct sim_node *node,
                              const struct proposal *p) {
    bool guarded = level_has(node->seen.facts.level, FEATURE_GUARDED_TIME);
    bool lags = p->ahead_us < -2 * SECOND_US, waits = guarded && p->ahead_us < -7 * DAY_US;
    bool may_jump = level_has(node->seen.facts.level, FEATURE_DURABLE_CALLS) && !waits;
    sim->tally[SIM_TALLY_clock_waits] += waits;
    sim->tally[SIM_TALLY_clock_confirmed] += guarded && p->step_us > 7 * DAY_US;
    sim->tally[SIM_TALLY_clock_rewound] += p->step_us < 0;
    sim->tally[SIM_TALLY_clock_caught_up] +=
        p->led_ns > 60 * SIM_SECOND && !p->command && p->step_us > HOUR_US / 2;
    check_work(sim, node, p);
    if (p->first && lags && (may_jump || p->seq == 1) && sim->now_ns >= sim->time.behind_ns &&
        !was_set_within(sim, 2 * SIM_SECOND))
        fail(sim, p, "does not catch up at a failover");
    if (p->first || was_set_within(sim, SAMPLED_NS))
        return;
    if (p->gain_us < -20 && p->ahead_us < -20000 && (p->command || p->step_us < 10 * SECOND_US))
        fail(sim, p, "falls behind every correct clock");
    if (p->led_ns < 5 * SIM_SECOND)
        return; /* a new leader may lack samples */
    if (was_absent_within(sim, 5 * SIM_SECOND))
        return; /* the other clocks may tie */
    if (p->command == WIRE_ORDER_CONFIRM_JUMP && lags)
        fail(sim, p, "does not jump although it is confirmed");
    if (p->command == WIRE_ORDER_REWIND && p->ahead_us > 2 * SECOND_US)
        fail(sim, p, "does not rewind");
    if (lags && may_jump && p->led_ns > CAUGHT_UP_NS && !was_set_within(sim, CAUGHT_UP_NS) &&
        !was_absent_within(sim, CAUGHT_UP_NS))
        fail(sim, p, "has not caught up");
}

static uint64_t time_of(const struct sim_node *node, uint64_t seq, uint16_t *ret_command) {
    struct wire_hash hash;
    uint32_t length_bytes;
    const uint8_t *epoch = replica_epoch(node->replica, seq, &length_bytes, &hash);
    *ret_command = epoch ? wire_epoch_order_kind(epoch) : 0;
    return epoch ? ((const struct wire_epoch_head *)(const void *)epoch)->logical_time_us
                 : node->seen.facts.logical_time_us; /* the last executed epoch may be released */
}

static bool has_work(const struct sim_node *node, uint64_t seq) {
    struct wire_hash hash;
    uint32_t length_bytes;
    const void *epoch = replica_epoch(node->replica, seq, &length_bytes, &hash);
    return epoch && ((const struct wire_epoch_head *)epoch)->interval_count;
}

void sim_time_check(struct sim *sim, const struct sim_node *node, uint64_t last_seq_before) {
    const struct replica_facts *f = &node->seen.facts;
    struct sim_proposer *last = &sim->time.proposers[node->index];
    uint64_t mono_ns = sim_node_mono_ns(sim, node);
    if (f->role != REPLICA_ROLE_LEADER || f->last_term != f->promised_term)
        return;
    confirm_waiting_jump(sim, f);
    for (uint64_t seq = last_seq_before + 1; seq <= f->last_seq; seq++) {
        struct proposal p = {.seq = seq, .first = last->term != f->promised_term};
        uint64_t before_us = time_of(node, seq - 1, &p.command);
        uint64_t time_us = time_of(node, seq, &p.command);
        p.has_work = has_work(node, seq);
        p.step_us = (int64_t)(time_us - before_us);
        p.gain_us = p.step_us - (int64_t)((mono_ns - last->mono_ns) / 1000);
        p.ahead_us = (int64_t)(time_us - sim->start_wall_us - sim->now_ns / 1000);
        *last = (struct sim_proposer){f->promised_term, mono_ns,
                                      p.first ? sim->now_ns : last->first_ns};
        p.led_ns = sim->now_ns - last->first_ns;
        check_safety(sim, node, &p);
        sim->time.raised_us = 0;
        if (sim->config.faults >> SIM_FAULT_TIME & 1)
            check_corrections(sim, node, &p);
    }
}
