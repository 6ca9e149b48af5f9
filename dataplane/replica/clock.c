/* Logical time (protocol.md §4). It advances with the leader's monotonic clock, and is corrected only
 * toward the wall clocks of a majority of the voters: by a thousandth of the elapsed time, or by a jump.
 *
 * A wall clock is kept as its offset from our monotonic clock, modulo 2^64, so that a sample stays valid
 * as time passes. The samples are evaluated on a timer, not for each epoch. */
#include "dataplane/replica/internal.h"
#include "proto/minmax.h"

#define SECOND_NS UINT64_C(1000000000)
#define JUMP_MIN_US 1000000u /* a smaller difference is slewed away */
#define JUMP_MAX_US (7 * 86400 * UINT64_C(1000000))
#define GAP_NS (10 * SECOND_NS)       /* between two epochs, beyond two idle ones: an outage */
#define LAG_LASTS_NS (60 * SECOND_NS) /* until a leader believes that the clocks were set */
#define TIE_WAIT_NS (60 * SECOND_NS)  /* for a clock that decides between two that disagree */
#define POLL_NS (10 * SECOND_NS)
#define SAMPLE_LASTS_NS (3 * POLL_NS)
#define ROUND_TRIP_MAX_NS SECOND_NS /* a slower PONG is no sample */
#define WRONG_US 10000000           /* an alarm's threshold, */
#define WRONG_LASTS_NS SECOND_NS    /* and how long it must be exceeded */

/* ---- the wall clocks ---- */

static uint64_t now_us(const struct replica *r) {
    return r->now_ns / 1000;
}

static bool is_sampled(const struct replica *r, uint32_t node) {
    return r->now_ns < r->walls.each[node].until_ns;
}

static void sample(struct replica *r, uint32_t node, uint64_t wall_us) {
    if (!wall_us)
        return;
    r->walls.each[node].offset_us = wall_us - now_us(r);
    r->walls.each[node].until_ns = r->now_ns + SAMPLE_LASTS_NS;
}

/* With an odd number of voters and all their samples, both bounds are the median. */
static void find_majority(struct replica *r) {
    uint64_t walls[WIRE_NODES_MAX] = {0};
    uint32_t count = 0, majority = wire_nodes_count(wire_members_voting(&r->members.now)) / 2u + 1;
    sample(r, r->config.index, r->wall_us);
    for (uint32_t i = 0; i < peers_count(r); i++) {
        if (!is_voter(r, i) || !is_sampled(r, i))
            continue;
        uint64_t wall_us = now_us(r) + r->walls.each[i].offset_us;
        uint32_t at = count++;
        for (; at > 0 && walls[at - 1] > wall_us; at--)
            walls[at] = walls[at - 1];
        walls[at] = wall_us;
    }
    r->walls.known = count >= majority;
    if (!r->walls.known)
        return;
    r->walls.low_offset_us = walls[count - (MUTANT(clock_greatest) ? 1 : majority)] - now_us(r);
    r->walls.high_offset_us = walls[majority - 1] - now_us(r);
}

/* How far a majority of the clocks is ahead of this time. */
static uint64_t behind_us(const struct replica *r, uint64_t time_us) {
    uint64_t low_us = now_us(r) + r->walls.low_offset_us;
    return r->walls.known && low_us > time_us ? low_us - time_us : 0;
}

/* How far a majority of the clocks is behind this time. */
static uint64_t ahead_us(const struct replica *r, uint64_t time_us) {
    uint64_t high_us = now_us(r) + r->walls.high_offset_us;
    return r->walls.known && time_us > high_us ? time_us - high_us : 0;
}

/* The most by which this time may lag, whatever the missing clocks show. */
static uint64_t possible_lag_us(const struct replica *r, uint64_t time_us) {
    uint64_t high_us = now_us(r) + r->walls.high_offset_us;
    return r->walls.known && high_us > time_us ? high_us - time_us : 0;
}

uint64_t replica_clock_wall_us(const struct replica *r) {
    return r->walls.known ? now_us(r) + r->walls.low_offset_us : r->wall_us;
}

/* ---- the leader's clock ---- */

static bool needs_operator(const struct replica *r, uint64_t lag_us) {
    return lag_us > JUMP_MAX_US && level_has(r->level, FEATURE_GUARDED_TIME) &&
           !MUTANT(clock_jumps_unconfirmed);
}

/* How far the clock may jump now. Below FEATURE_DURABLE_CALLS a jump would expire idempotency keys. */
static uint64_t jump_us(const struct replica *r, const struct clock *c) {
    bool keys = r->keys_held && !level_has(r->level, FEATURE_DURABLE_CALLS) &&
                !MUTANT(clock_leaps_over_keys);
    if (c->lag_us < JUMP_MIN_US || keys)
        return 0;
    uint64_t lag_us = behind_us(r, c->time_us);
    return lag_us < JUMP_MIN_US || needs_operator(r, lag_us) ? 0 : min_of(c->lag_us, lag_us);
}

/* What is not executed yet may hold keys. */
static bool keys_may_come(const struct replica *r) {
    return r->exec_seq < r->last_seq && !level_has(r->level, FEATURE_DURABLE_CALLS);
}

bool replica_clock_waits(const struct replica *r) {
    return keys_may_come(r) && jump_us(r, &r->clock);
}

/* A tie is not worth a wait that is longer than the lag at stake. */
bool replica_clock_holds_work(const struct replica *r) {
    const struct clock *c = &r->clock;
    if (!c->unsettled_ns || !level_has(r->level, FEATURE_KEPT_DATES))
        return false;
    uint64_t lag_us = behind_us(r, c->time_us);
    return needs_operator(r, lag_us) ||
           (r->now_ns < c->unsettled_ns &&
            possible_lag_us(r, c->time_us + lag_us) > TIE_WAIT_NS / 1000);
}

static void slew(const struct replica *r, struct clock *c, uint64_t most_us) {
    uint64_t lag_us = behind_us(r, c->time_us), lead_us = ahead_us(r, c->time_us);
    if (MUTANT(clock_own_hurries) && r->wall_us > c->time_us)
        lag_us = min_of(r->wall_us - c->time_us, JUMP_MAX_US), lead_us = 0;
    if (MUTANT(clock_own_slows) && r->wall_us < c->time_us)
        lead_us = c->time_us - r->wall_us, lag_us = 0;
    uint64_t gained_us = needs_operator(r, lag_us) ? 0 : min_of(most_us, lag_us);
    c->time_us += gained_us - min_of(most_us, lead_us);
    c->lag_us -= min_of(gained_us, c->lag_us);
}

static void advance(const struct replica *r, struct clock *c, uint64_t elapsed_us) {
    uint64_t most_us = (2 * r->config.idle_epoch_ns + GAP_NS) / 1000;
    c->read_ns += elapsed_us * 1000;
    if (elapsed_us > most_us) { /* the process stalled, or nothing could be committed */
        c->lag_us += elapsed_us - most_us;
        c->unsettled_ns = r->now_ns + TIE_WAIT_NS;
        elapsed_us = most_us;
    }
    c->time_us += elapsed_us;
    c->unslewed_us += elapsed_us;
    if (c->unslewed_us < 1000)
        return;
    slew(r, c, c->unslewed_us / 1000); /* at most elapsed_us, so the clock does not go back */
    c->unslewed_us %= 1000;
}

/* A lag that may stem from an outage need not last before it is made up. */
static void catch_up(const struct replica *r, struct clock *c) {
    if (c->unsettled_ns && !MUTANT(clock_failover_lags))
        c->lag_us = behind_us(r, c->time_us);
}

static uint64_t read_clock(const struct replica *r, struct clock *c) {
    assert(r->role == REPLICA_ROLE_LEADER && c->read_ns <= r->now_ns);
    uint64_t elapsed_us = (r->now_ns - c->read_ns) / 1000;
    if (MUTANT(clock_followed))
        c->time_us = r->wall_us;
    if (MUTANT(time_of_log_ignored))
        return c->time_us;
    if (elapsed_us)
        advance(r, c, elapsed_us);
    catch_up(r, c);
    uint64_t jump = !keys_may_come(r) || MUTANT(clock_leaps_over_keys) ? jump_us(r, c) : 0;
    assert(jump <= c->lag_us);
    c->time_us += jump;
    c->lag_us -= jump;
    if (c->unsettled_ns && r->walls.known && possible_lag_us(r, c->time_us) < JUMP_MIN_US)
        c->unsettled_ns = 0;
    return max_of(replica_log_time(r, r->last_seq) + 1, c->time_us);
}

uint64_t replica_clock_read(struct replica *r) {
    return read_clock(r, &r->clock);
}

uint64_t replica_clock_look(const struct replica *r) {
    struct clock clock = r->clock;
    return read_clock(r, &clock);
}

uint64_t replica_clock_command(struct replica *r, uint16_t kind) {
    uint64_t time_us = replica_clock_read(r);
    if (!wire_order_sets_time(kind))
        return time_us;
    find_majority(r);
    bool rewinds = kind == WIRE_ORDER_REWIND || MUTANT(clock_rewinds_unasked);
    if (rewinds && MUTANT(clock_rewinds_to_own))
        time_us = min_of(time_us, r->wall_us);
    if (rewinds && ahead_us(r, time_us) >= JUMP_MIN_US)
        time_us -= ahead_us(r, time_us);
    if (kind == WIRE_ORDER_CONFIRM_JUMP && !MUTANT(clock_confirmation_ignored))
        time_us += behind_us(r, time_us);
    r->clock = (struct clock){
        .time_us = time_us, .read_ns = r->now_ns, .unsettled_ns = r->clock.unsettled_ns};
    return time_us;
}

void replica_clock_start(struct replica *r) {
    r->clock = (struct clock){.time_us = replica_log_time(r, r->last_seq),
                              .read_ns = r->now_ns,
                              .unsettled_ns = r->now_ns + TIE_WAIT_NS};
    r->walls.lags_ns = r->walls.logical_wrong_ns = 0;
    r->walls.poll_ns = r->now_ns + POLL_NS;
    find_majority(r);
    catch_up(r, &r->clock);
}

/* ---- samples ---- */

void replica_clock_promise(struct replica *r, uint8_t peer, const struct wire_promise *promise) {
    if (promise->term != r->promised_term)
        return;
    sample(r, peer, promise->wall_clock_us);
    if (r->role == REPLICA_ROLE_LEADER && r->clock.unsettled_ns)
        find_majority(r);
}

void replica_clock_pong(struct replica *r, uint8_t peer, const struct wire_pong *pong) {
    if (!pong->clock.zero && r->now_ns - pong->sent_ns <= ROUND_TRIP_MAX_NS)
        sample(r, peer, pong->clock.wall_us);
}

/* Below FEATURE_GUARDED_TIME only a PROMISE carries a clock, and a repeated PREPARE gets one. */
static void poll_clocks(struct replica *r) {
    struct wire_prepare prepare = {r->promised_term, r->promised_token};
    for (uint8_t i = 0; i < peers_count(r); i++)
        if (is_peer(r, i))
            replica_send_frame(r, i, WIRE_PREPARE, 0, &prepare, sizeof prepare, NULL, 0);
    r->walls.poll_ns = r->now_ns + POLL_NS;
}

/* ---- the timer ---- */

/* Whether a condition has held for `span_ns`. *until_ns is 0 while it does not hold. */
static bool lasts(const struct replica *r, bool holds, uint64_t *until_ns, uint64_t span_ns) {
    if (!holds || !*until_ns)
        *until_ns = holds ? r->now_ns + span_ns : 0;
    return holds && r->now_ns >= *until_ns;
}

static int64_t offset_us(const struct replica *r, uint64_t time_us) {
    return (int64_t)(ahead_us(r, time_us) - behind_us(r, time_us));
}

static bool stays_wrong(const struct replica *r, int64_t by_us, uint64_t *until_ns) {
    return lasts(r, by_us > WRONG_US || by_us < -WRONG_US, until_ns, WRONG_LASTS_NS);
}

static void lead_tick(struct replica *r, struct time_facts *facts) {
    struct clock clock = r->clock;
    (void)read_clock(r, &clock);
    uint64_t lag_us = behind_us(r, clock.time_us);
    bool lasted = lasts(r, lag_us >= clock.lag_us + JUMP_MIN_US, &r->walls.lags_ns, LAG_LASTS_NS);
    /* An idle leader has no outage. At lower levels its clock must not age keys unless it commits. */
    if (level_has(r->level, FEATURE_DURABLE_CALLS))
        r->clock = clock;
    if (lasted && !MUTANT(clock_lag_kept))
        r->clock.lag_us += lag_us - clock.lag_us;
    else if (r->walls.known && lag_us < clock.lag_us) /* the clocks were corrected */
        r->clock.lag_us -= min_of(r->clock.lag_us, clock.lag_us - lag_us);
    facts->logical_offset_us = offset_us(r, clock.time_us);
    facts->wrong = stays_wrong(r, facts->logical_offset_us, &r->walls.logical_wrong_ns);
    facts->jump_waits = needs_operator(r, lag_us);
    /* If our clock was just set, the others may have been too. */
    bool outdated = !r->walls.known || r->now_ns >= r->walls.poll_ns ||
                    r->now_ns < r->walls.each[r->config.index].wrong_ns;
    if (outdated && !level_has(r->level, FEATURE_GUARDED_TIME) && !MUTANT(clock_unpolled))
        poll_clocks(r);
}

void replica_clock_tick(struct replica *r) {
    struct time_facts *facts = &r->walls.facts;
    find_majority(r);
    *facts = (struct time_facts){.known = r->walls.known};
    for (uint8_t i = 0; i < peers_count(r); i++) {
        if (r->walls.known && is_sampled(r, i)) {
            facts->sampled |= wire_node_bit(i);
            facts->wall_offset_us[i] = offset_us(r, now_us(r) + r->walls.each[i].offset_us);
        }
        if (stays_wrong(r, facts->wall_offset_us[i], &r->walls.each[i].wrong_ns))
            facts->wrong_clocks |= wire_node_bit(i);
    }
    if (r->role == REPLICA_ROLE_LEADER)
        lead_tick(r, facts);
}
