#include "dataplane/replica/internal.h"

/* Logical time (protocol.md §4). It goes on as the leader's monotonic clock does, whatever wall clocks
 * say. By how much it lags behind those it makes up for by a thousandth, or at once. Not at once below
 * FEATURE_DURABLE_CALLS while the state remembers idempotency keys: they last for a span of it, which
 * is to be time of service. */

#define LAG_LEAST_US 1000000u /* less is left to the thousandth */
#define GAP_NS 10000000000u   /* between two epochs, beyond two idle ones: no service was given */
#define WALL_STAYS_NS 60000000000u /* a single node believes its clock's jump after so long */

/* The lower median of the wall clocks in the k promises: of those that adoption began with, since
 * one may be forgotten before it ends. */
void replica_clock_adopt(struct replica *r, uint8_t voters) {
    uint64_t walls[WIRE_NODES_MAX];
    uint32_t count = 0;
    for (uint32_t i = 0; i < peers_count(r); i++) {
        if (!r->peers[i].promise.given || !wire_nodes_have(voters, i))
            continue;
        uint32_t at = count++;
        for (; at > 0 && walls[at - 1] > r->peers[i].promise.wall_us; at--)
            walls[at] = walls[at - 1];
        walls[at] = r->peers[i].promise.wall_us;
    }
    assert(count > 0);
    r->clock.adopted_wall_us = walls[MUTANT(clock_greatest) ? count - 1 : (count - 1) / 2];
    r->clock.wall_wrong_us = r->wall_us - r->clock.adopted_wall_us;
}

void replica_clock_start(struct replica *r) {
    r->clock.time_us = replica_log_time(r, r->last_seq);
    r->clock.read_ns = r->now_ns;
    r->clock.lag_us = r->clock.adopted_wall_us > r->clock.time_us
                          ? r->clock.adopted_wall_us - r->clock.time_us
                          : 0;
    r->clock.wall_moved_ns = 0;
}

/* So far it may leap now: what the promises' clocks said, unless ours, which was right by them,
 * says less by now. */
static uint64_t leap_us(const struct replica *r, const struct clock *c) {
    bool keys = r->keys_held && !level_has(r->level, FEATURE_DURABLE_CALLS) &&
                !MUTANT(clock_leaps_over_keys);
    if (c->lag_us < LAG_LEAST_US || keys)
        return 0;
    uint64_t wall_us = r->wall_us - c->wall_wrong_us;
    uint64_t ahead_us = wall_us > c->time_us ? wall_us - c->time_us : 0;
    return ahead_us < LAG_LEAST_US ? 0 : min_u64(c->lag_us, ahead_us);
}

/* What is not executed yet may hold keys. */
static bool keys_may_come(const struct replica *r) {
    return r->exec_seq < r->last_seq && !level_has(r->level, FEATURE_DURABLE_CALLS);
}

bool replica_clock_waits(const struct replica *r) {
    return keys_may_come(r) && leap_us(r, &r->clock);
}

/* No promises of others come: our clock was set, or this machine slept. */
static void look_at_own_wall(const struct replica *r, struct clock *c) {
    uint64_t known_us = c->time_us + c->lag_us;
    if (r->wall_us < known_us + LAG_LEAST_US)
        c->wall_moved_ns = 0;
    else if (!c->wall_moved_ns)
        c->wall_moved_ns = r->now_ns;
    else if (r->now_ns - c->wall_moved_ns >= WALL_STAYS_NS)
        c->lag_us = r->wall_us - c->time_us;
}

static void go_on(const struct replica *r, struct clock *c, uint64_t elapsed_us) {
    uint64_t most_us = (2 * r->config.idle_epoch_ns + GAP_NS) / 1000, before_us = c->time_us;
    c->read_ns += elapsed_us * 1000;
    if (elapsed_us > most_us) { /* the process stood still, or nothing could be committed */
        c->lag_us += elapsed_us - most_us;
        elapsed_us = most_us;
    }
    c->time_us += elapsed_us;
    uint64_t slew_us = elapsed_us / 1000;
    if (r->wall_us > c->time_us) {
        slew_us = min_u64(slew_us, r->wall_us - c->time_us);
        c->time_us += slew_us;
        c->lag_us -= min_u64(slew_us, c->lag_us);
    } else
        c->time_us -= min_u64(slew_us, c->time_us - r->wall_us);
    assert(c->time_us >= before_us); /* I11 */
}

static uint64_t read_clock(const struct replica *r, struct clock *c) {
    assert(r->role == REPLICA_ROLE_LEADER && c->read_ns <= r->now_ns);
    uint64_t elapsed_us = (r->now_ns - c->read_ns) / 1000;
    if (MUTANT(clock_followed))
        c->time_us = r->wall_us;
    if (MUTANT(time_of_log_ignored))
        return c->time_us;
    if (elapsed_us)
        go_on(r, c, elapsed_us);
    if (!r->peer_mask)
        look_at_own_wall(r, c);
    uint64_t leap = !keys_may_come(r) || MUTANT(clock_leaps_over_keys) ? leap_us(r, c) : 0;
    assert(leap <= c->lag_us);
    c->time_us += leap;
    c->lag_us -= leap;
    return max_u64(replica_log_time(r, r->last_seq) + 1, c->time_us);
}

uint64_t replica_clock_read(struct replica *r) {
    return read_clock(r, &r->clock);
}

uint64_t replica_clock_look(const struct replica *r) {
    struct clock clock = r->clock;
    return read_clock(r, &clock);
}
