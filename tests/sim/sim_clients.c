#include "tests/sim/sim.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "proto/retired.h"
#include <maroon/code.h>

#define STUCK_SOON_US 30000 /* also gives up what would still get through */
#define SLACK_NS SIM_MS     /* between two polls */
#define SETTLED_NS (3 * SIM_SECOND)
#define RESUME_NS (300 * SIM_MS)

void sim_clients_draw(struct sim_config *config, uint64_t seed) {
    struct sim_random random;
    sim_random_seed(&random, seed, 1016);
    config->core = true;
    config->range_lease_ns = sim_random_between(&random, 2200, 4000) * SIM_MS;
    config->faults |= 1U << SIM_FAULT_GATEWAY;
    config->fault_gap_ns = sim_random_between(&random, 10, 150) * SIM_MS;
    config->transaction_gap_ns = sim_random_between(&random, 300, 3000) * 1000;

    const uint64_t transactions = config->gateways * config->fault_ns / config->transaction_gap_ns;
    config->clients.are_on = true;
    config->clients.range_offsets = 8 + (uint32_t)sim_random_below(&random, transactions / 20 + 1);
    config->clients.pause_long = sim_random_chance(&random, 300000);
    config->clients.tick_at_deadline = sim_random_chance(&random, 700000);
    config->clients.are_deferred = sim_random_chance(&random, 500000);
}

uint64_t sim_clients_stuck_us(const struct sim *sim) {
    return sim->config.clients.pause_long ? GATEWAY_CORE_STUCK_US : STUCK_SOON_US;
}

/* ---- faults ---- */

static void pause_long(struct sim *sim, struct sim_gateway *gateway, struct sim_random *random) {
    gateway->paused_until_ns = sim->now_ns + sim_random_between(random, 5500, 7000) * SIM_MS;
    gateway->client.is_paused = true;
    gateway->client.buffer_packets = sim_random_u32(random, 0, 100);
}

static void keep_id(struct sim_gateway *gateway, struct sim_random *random) {
    if (!gateway->open_count)
        return;
    const struct sim_transaction *t = &gateway->open[sim_random_below(random, gateway->open_count)];
    if (t->range != WIRE_RANGE_NONE &&
        gateway_core_keep_id(gateway->core, wire_tx_id(t->range, t->offset)))
        gateway->client.has_kept_id = true;
}

static void start_closing(struct sim *sim, struct sim_gateway *gateway) {
    if (gateway->open_count)
        SIM_COUNT(sim, client_closed);
    gateway->client.closing_ns = sim->now_ns;
    gateway_core_release(gateway->core, sim->now_ns / 1000);
}

/* The simulated cluster keeps its state, because a restore does not undo external effects. If the client sends work again that
 * executed after the restore point, "10.3 exactly once" fails. */
static void lose_replies(struct sim *sim, struct sim_gateway *gateway, struct sim_random *random) {
    struct gateway_core_facts facts;
    gateway_core_facts(gateway->core, sim->now_ns / 1000, &facts);
    gateway->client.restore_ns = sim->now_ns + sim_random_between(random, 1, 50000) * 1000;
    gateway->client.restore_seal =
        (struct wire_sealed){facts.range, facts.committed, retired_mark(facts.owner)};
}

static void restore(struct sim *sim, struct sim_gateway *gateway) {
    SIM_COUNT(sim, client_moved);
    sim_gateway_core_change_cluster(sim, gateway, &gateway->client.restore_seal);
    gateway->client.restore_ns = 0;
}

bool sim_client_fault(struct sim *sim, struct sim_gateway *gateway, struct sim_random *random) {
    if (gateway->client.closing_ns || gateway->client.restore_ns ||
        gateway->paused_until_ns > sim->now_ns)
        return true;
    const uint64_t percent = sim_random_below(random, 100);
    if (percent < 25) {
        gateway->client.is_deaf = percent < 4;
        start_closing(sim, gateway);
    } else if (percent < 45) {
        keep_id(gateway, random);
    } else if (percent < 60) {
        lose_replies(sim, gateway, random);
    } else if (percent < 90 && sim->config.clients.pause_long) {
        pause_long(sim, gateway, random);
    } else {
        return percent < 80;
    }
    return true;
}

bool sim_client_buffers(struct sim *sim, struct sim_gateway *gateway, struct sim_packet *packet) {
    if (gateway->client.is_deaf || gateway->client.restore_ns) {
        free(packet);
        return true;
    }
    if (gateway->paused_until_ns <= sim->now_ns || !gateway->client.buffer_packets)
        return false;
    gateway->client.buffer_packets--;
    sim_at(sim, gateway->paused_until_ns, SIM_EVENT_ARRIVE, packet->to, 0, 0, packet);
    return true;
}

bool sim_client_range_is_reserved(const struct sim *sim, const struct sim_gateway *gateway) {
    return sim->config.clients.are_on && gateway->has_range && gateway->range % 8 == 0;
}

/* ---- polling ---- */

bool sim_client_resumes(struct sim *sim, struct sim_gateway *gateway) {
    struct sim_client *client = &gateway->client;
    const uint64_t gap_ns = sim->now_ns - client->polled_ns;
    client->attended_ns += gap_ns < SIM_SECOND ? gap_ns : SIM_SECOND;
    client->polled_ns = sim->now_ns;
    if (client->restore_ns && sim->now_ns >= client->restore_ns)
        restore(sim, gateway);
    if (!client->is_paused)
        return false;

    SIM_COUNT(sim, client_resumed);
    client->is_paused = false;
    client->buffer_packets = 0;
    /* A restored arbiter and a node that computes wrongly can delay a client long after the faults. */
    const uint32_t lasting = 1U << SIM_FAULT_BACKUP | 1U << SIM_FAULT_DIVERGE;
    const bool is_settled = sim->now_ns > sim->config.fault_ns + SETTLED_NS;
    const bool is_remembered = gateway->has_range && !gateway->conflicting &&
                               sim_arbiter_owner(sim, gateway->range) == gateway->owner;
    if (is_settled && is_remembered && !(sim->config.faults & lasting))
        client->resumed_ns = sim->now_ns;
    return true;
}

static void check_resumed(struct sim *sim, struct sim_gateway *gateway) {
    struct sim_client *client = &gateway->client;
    if (!gateway->open_count)
        client->resumed_ns = 0;
    if (client->resumed_ns && sim->now_ns > client->resumed_ns + RESUME_NS)
        sim_fail(sim, "client pause", "g%u still waits for %u transactions after its pause",
                 gateway->index, gateway->open_count);
}

static void check_closed(struct sim *sim, const struct sim_gateway *gateway, uint64_t range) {
    const uint64_t *closed = gateway->client.closed_ranges;
    if (range != WIRE_RANGE_NONE && closed[0] != range + 1 && closed[1] != range + 1)
        sim_fail(sim, "client release", "g%u did not give back range %" PRIu64, gateway->index,
                 range);
}

/* `held`: before the last tick. */
static void continue_closing(struct sim *sim, struct sim_gateway *gateway,
                             const struct gateway_core_facts *held) {
    const uint64_t bound_ns = GATEWAY_CORE_RELEASE_US * UINT64_C(1000) + 2 * SLACK_NS;
    if (sim->now_ns > gateway->client.closing_ns + bound_ns)
        sim_fail(sim, "client release", "g%u takes too long to close", gateway->index);
    if (!gateway_core_is_released(gateway->core))
        return;

    for (uint32_t i = 0; i < gateway->open_count; i++)
        if (gateway->open[i].range != WIRE_RANGE_NONE)
            sim_fail(sim, "client release", "g%u closed with a transaction open", gateway->index);
    check_closed(sim, gateway, held->next_range);
    if (!gateway->client.has_kept_id)
        check_closed(sim, gateway, held->range);
    gateway->alive = false;
    gateway->life++;
    sim_at(sim, sim->now_ns + SIM_MS, SIM_EVENT_GATEWAY, gateway->index, gateway->life, 1, NULL);
}

void sim_client_tick(struct sim *sim, struct sim_gateway *gateway) {
    const uint64_t now_us = sim->now_ns / 1000, effects = gateway->client.effects;
    const bool is_due = gateway_core_deadline_us(gateway->core) <= now_us;
    struct gateway_core_facts held;
    gateway_core_facts(gateway->core, now_us, &held);
    if (is_due || !sim->config.clients.tick_at_deadline)
        gateway_core_tick(gateway->core, now_us);

    if (!is_due && gateway->client.effects != effects)
        sim_fail(sim, "client deadline", "g%u had work before its deadline", gateway->index);
    if (gateway_core_deadline_us(gateway->core) <= now_us) /* a tick may give up a range */
        gateway_core_tick(gateway->core, now_us);
    if (gateway_core_deadline_us(gateway->core) <= now_us)
        sim_fail(sim, "client deadline", "g%u is still due after two ticks", gateway->index);
    check_resumed(sim, gateway);
    if (gateway->client.closing_ns)
        continue_closing(sim, gateway, &held);
}

/* ---- transactions ---- */

void sim_client_sends(struct sim_gateway *gateway, enum wire_kind kind, const void *payload) {
    uint64_t *closed = gateway->client.closed_ranges;
    struct wire_range_close close;
    gateway->client.effects++;
    if (kind != WIRE_RANGE_CLOSE)
        return;
    memcpy(&close, payload, sizeof close);
    if (closed[0] != close.range + 1) {
        closed[1] = closed[0];
        closed[0] = close.range + 1;
    }
}

void sim_client_submitted(struct sim_gateway *gateway, struct sim_transaction *t) {
    t->submission = ++gateway->client.submissions;
    t->attended_ns = gateway->client.attended_ns;
}

static void check_order(struct sim *sim, struct sim_gateway *gateway,
                        const struct sim_transaction *t, uint64_t id) {
    struct sim_client *client = &gateway->client;
    const uint64_t *order = sim_map_get(&sim->checks.facts_by_id, id);
    if (!order)
        return; /* "10.3 results" reports it */
    for (uint64_t i = 0; i < client->executed_count && i < SIM_CLIENT_EXECUTED; i++) {
        const struct sim_client_executed *other = &client->executed[i];
        if ((other->submission < t->submission) != (other->order < *order))
            sim_fail(sim, "client order",
                     "g%u: submissions %" PRIu64 " and %" PRIu64 " executed in reverse order",
                     gateway->index, other->submission, t->submission);
    }
    client->executed[client->executed_count++ % SIM_CLIENT_EXECUTED] =
        (struct sim_client_executed){t->submission, *order};
}

/* A later execution of the work fails "10.3 exactly once". */
static void forbid(struct sim *sim, const struct sim_gateway *gateway,
                   const struct sim_transaction *t) {
    uint64_t *id = sim_map_put(&sim->checks.operations, t->operation);
    if (*id)
        sim_fail(sim, "client release", "g%u: %" PRIx64 " executed, and is reported as aborted",
                 gateway->index, *id);
    *id = UINT64_MAX;
    SIM_COUNT(sim, client_aborted);
}

bool sim_client_done(struct sim *sim, struct sim_gateway *gateway, const struct sim_transaction *t,
                     const struct gateway_core_done *done) {
    struct sim_client *client = &gateway->client;
    client->effects++;
    if (done->epoch_seq || done->code == GATEWAY_CORE_EXPIRED) {
        check_order(sim, gateway, t, done->id);
        return false;
    }
    if (done->code != MRN_CODE_ABORTED)
        return client->closing_ns || client->restore_ns; /* in doubt */

    const bool was_kept = done->length_bytes == 0;
    if (was_kept || client->closing_ns) {
        forbid(sim, gateway, t);
        return true;
    }
    if (client->attended_ns - t->attended_ns + SLACK_NS < sim_clients_stuck_us(sim) * 1000)
        sim_fail(sim, "client pause", "g%u gave up a transaction too soon", gateway->index);
    return false;
}
