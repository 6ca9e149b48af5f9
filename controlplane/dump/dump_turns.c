#include "controlplane/dump/dump_turns.h"

#include "proto/levels.h"
#include "proto/minmax.h"

#define TICK_MS 500
#define SECOND_NS UINT64_C(1000000000)
#define PAUSE_NS (15 * SECOND_NS)
#define ASKED_RETRY_NS (2 * SECOND_NS)
#define TURN_RETRY_NS SECOND_NS
#define TURN_STALL_NS (60 * SECOND_NS)
#define TURN_ASKED_NS (60 * SECOND_NS)
#define BEHIND_NS (2 * SECOND_NS)       /* the status page may be older than a dump */
#define EXECUTE_STAGE 3                 /* in stage_busy_ns */
#define TURN_POINTER_NS (5 * SECOND_NS) /* for etcd to name what was dumped */

static void on_snapshot(void *context, int error, struct snapshot_chain *chain, uint64_t seq) {
    struct dump_turns *turns = context;
    (void)seq;
    turns->waiting = false;
    if (!turns->dumper)
        return;
    if (error) {
        turns->snapshot_error = error;
        turns->snapshot_failures++;
    } else
        (void)dumper_take(turns->dumper, chain);
}

static bool may_dump(const struct mailbox_facts *facts) {
    return level_is_served(facts->level) && facts->role != MAILBOX_ROLE_QUARANTINED;
}

/* A store in trouble is left alone for 1, 2, 4, ... s. */
static bool is_pausing(const struct dumper_status *status, uint64_t now_ns) {
    uint32_t shift = status->failures_in_a_row < 6 ? status->failures_in_a_row : 6;
    uint64_t pause_ns = (SECOND_NS << shift) / 2;
    return shift && now_ns - status->failed_ns < (pause_ns < PAUSE_NS ? pause_ns : PAUSE_NS);
}

static uint64_t look_ns(const struct dump_turns *turns) {
    return turns->interval_s > 4 ? turns->interval_s * SECOND_NS / 4 : SECOND_NS;
}

uint32_t dump_turns_patience(uint32_t node, uint32_t leader, uint32_t node_count) {
    return 1 + (node + node_count - leader + node_count - 1) % node_count;
}

/* The members' indexes may have gaps. */
static uint32_t rank(uint8_t members, uint32_t node) {
    return wire_nodes_count(members & (uint8_t)(wire_node_bit(node) - 1));
}

/* Since when a dump has been wanted; 0: none is. An idle cluster writes empty dumps, so that retention and bases
 * follow the calendar. Those must not delay other dumps: their writer may be cut off. */
static uint64_t wanted_since_ns(const struct dump_turns *turns, const struct dumper_status *status,
                                const struct mailbox_facts *facts) {
    if (turns
            ->fresh_ns) /* After a rest all have waited long: it is the first transaction since that counts. */
        return max_of(status->latest_change_ns, turns->fresh_ns);
    const bool is_idle =
        facts->exec_seq == status->latest_seq && facts->leader != MAILBOX_NODE_NONE;
    return is_idle ? max_of(status->latest_write_ns, 1) : 0;
}

static bool is_due(const struct dump_turns *turns, const struct dumper_status *status,
                   const struct mailbox_facts *facts, uint64_t now_ns) {
    const uint64_t since_ns = wanted_since_ns(turns, status, facts);
    uint64_t interval_ns = turns->interval_s * SECOND_NS;
    if (!turns->may_dump || (turns->others_ns && now_ns - turns->others_ns < TURN_RETRY_NS))
        return false;
    if (turns->asked)
        return now_ns - turns->tried_ns > ASKED_RETRY_NS;
    if (!since_ns || !interval_ns || !status->latest_known ||
        now_ns - turns->tried_ns < interval_ns)
        return false;
    uint32_t leader = arbiter_leader(turns->arbiter)->node;
    if (leader >= WIRE_NODES_MAX)
        return false;
    uint8_t members =
        arbiter_listed(turns->arbiter).members | wire_node_bit(turns->node) | wire_node_bit(leader);
    uint32_t patience = dump_turns_patience(rank(members, turns->node), rank(members, leader),
                                            wire_nodes_count(members));
    return now_ns - since_ns >= (patience + 1) * interval_ns / 2;
}

static void append(struct dump_turns *turns) {
    struct dumper_status status;
    struct mailbox_facts facts;
    dumper_status(turns->dumper, &status);
    mailbox_facts_read(turns->status, &facts);
    const bool serves = turns->asked && facts.exec_seq >= turns->asked_seq;
    const struct dump_position position = {facts.exec_seq, facts.exec_hash, facts.result_hash,
                                           serves};
    if (!may_dump(&facts) || (turns->asked && !serves) ||
        !dumper_append(turns->dumper, &position,
                       atomic_load(&turns->status->stage_busy_ns[EXECUTE_STAGE])))
        return;

    turns->tried_ns = loop_now_ns(turns->loop);
    turns->appended_seq = facts.exec_seq;
    turns->is_serving = serves;
    turns->served_outcomes = status.dumps + status.failures;
}

/* Returns true while a dump or a base is in progress. */
static bool continue_archive(struct dump_turns *turns, const struct dumper_status *status,
                             uint64_t now_ns) {
    if (turns->waiting || status->dumping) {
        const uint64_t waited_ns = now_ns - turns->tried_ns;
        if ((turns->asked && !turns->is_serving) ||
            (turns->interval_s && waited_ns >= turns->interval_s * SECOND_NS))
            append(turns);
        return true;
    }

    if (dumper_claim_base(turns->dumper) && turns->may_write_base) {
        turns->waiting = true;
        snapshot_want(turns->snapshot, turns->appended_seq - 1, 0, on_snapshot, turns);
        return true;
    }
    if (turns->is_serving && status->dumps + status->failures > turns->served_outcomes)
        turns->asked = false;
    turns->is_serving = false;
    return false;
}

static void begin(struct dump_turns *turns) {
    turns->may_write_base = true;
    append(turns);
}

static void give_back(struct dump_turns *turns) {
    turns->ours = false;
    arbiter_turn_end(turns->arbiter);
}

/* Ours just when another has given it back: is its dump what we were to make? Once for each, since
 * a store may have lost what etcd names. */
static bool look_first(struct dump_turns *turns) {
    struct dumper_status status;
    uint64_t named_seq = arbiter_dump(turns->arbiter)->seq;
    dumper_status(turns->dumper, &status);
    if (named_seq <= status.latest_seq || named_seq == turns->deferred_seq)
        return false;
    turns->deferred_seq = named_seq;
    give_back(turns);
    (void)dumper_peek(turns->dumper);
    return true;
}

static void on_turn(void *context, enum arbiter_turn turn) {
    struct dump_turns *turns = context;
    uint64_t now_ns = loop_now_ns(turns->loop);
    turns->taking = false;
    switch (turn) {
    case ARBITER_TURN_OURS:
        turns->ours = true;
        turns->progress_ns = turns->idle_ns = now_ns;
        if (!look_first(turns))
            begin(turns);
        return;
    case ARBITER_TURN_OTHERS:
        turns->others++;
        turns->others_ns = now_ns;
        if (turns->asked && now_ns - turns->asked_ns >= TURN_ASKED_NS)
            break;
        turns->may_write_base = false;
        if (turns->asked) /* the other node may be busy with a base */
            append(turns);
        return;
    case ARBITER_TURN_UNKNOWN: break;
    }
    turns->unfenced++;
    begin(turns);
}

/* Kept while there is a snapshot or a dump to wait for, and until etcd names what came of it. */
static void keep_turn(struct dump_turns *turns, const struct dumper_status *status,
                      uint64_t now_ns) {
    if (turns->waiting || status->dumping) {
        turns->idle_ns = now_ns;
        if (turns->waiting || status->progress != turns->progress) /* a snapshot times out itself */
            turns->progress_ns = now_ns;
        turns->progress = status->progress;
        if (now_ns - turns->progress_ns < TURN_STALL_NS)
            arbiter_turn_keep(turns->arbiter);
    } else if (arbiter_dump(turns->arbiter)->seq >= status->latest_seq ||
               now_ns - turns->idle_ns >= TURN_POINTER_NS) {
        give_back(turns);
    }
}

static void read_facts(struct dump_turns *turns, const struct dumper_status *status,
                       struct mailbox_facts *ret_facts, uint64_t now_ns) {
    mailbox_facts_read(turns->status, ret_facts);
    turns->may_dump = may_dump(ret_facts);

    if (ret_facts->role != MAILBOX_ROLE_LEADER || ret_facts->last_seq >= status->latest_seq ||
        !turns->reached_ns)
        turns->reached_ns = now_ns;
    dumper_set_behind(turns->dumper, now_ns - turns->reached_ns >= BEHIND_NS);
}

static void on_tick(void *context) {
    struct mailbox_facts facts;
    struct dump_turns *turns = context;
    struct dumper_status status;
    uint64_t now_ns = loop_now_ns(turns->loop);
    loop_timer_set(turns->loop, &turns->timer, TICK_MS, on_tick, turns);
    dumper_status(turns->dumper, &status);
    read_facts(turns, &status, &facts, now_ns);
    if (turns->executed(turns->context) <= status.latest_seq)
        turns->fresh_ns = 0;
    else if (!turns->fresh_ns)
        turns->fresh_ns = now_ns;
    /* Last of all the key in etcd; whoever sees the store ahead of it puts that right. */
    if (status.pointer[0])
        arbiter_dump_tell(turns->arbiter, status.latest_seq, status.pointer);
    /* Journals are cut by what the key says: who begins with the dump that it names finds the rest.
     */
    uint64_t named_seq = arbiter_dump(turns->arbiter)->seq;
    if (named_seq != turns->told_seq && turns->dumped)
        turns->dumped(turns->context, turns->told_seq = named_seq);
    status.dumping = continue_archive(turns, &status, now_ns);
    if (turns->ours)
        keep_turn(turns, &status, now_ns);
    if (turns->taking || turns->waiting || status.dumping || status.looking ||
        status.fetch.under_way || is_pausing(&status, now_ns))
        return;
    if (is_due(turns, &status, &facts, now_ns)) {
        if (turns->ours)
            give_back(turns);
        turns->taking = true;
        arbiter_turn_take(turns->arbiter, on_turn, turns);
    } else if (turns->interval_s && now_ns - turns->looked_ns >= look_ns(turns)) {
        turns->looked_ns = now_ns;
        (void)dumper_peek(turns->dumper);
    }
}

void dump_turns_start(struct dump_turns *turns) {
    loop_timer_set(turns->loop, &turns->timer, TICK_MS, on_tick, turns);
}

void dump_turns_stop(struct dump_turns *turns) {
    loop_timer_clear(turns->loop, &turns->timer);
    arbiter_turn_end(turns->arbiter);
}

bool dump_turns_ask(struct dump_turns *turns) {
    struct mailbox_facts facts;
    mailbox_facts_read(turns->status, &facts);
    if (!may_dump(&facts))
        return false;

    if (!turns->asked)
        turns->asked_ns = loop_now_ns(turns->loop);
    turns->asked = true;
    turns->asked_seq = turns->executed(turns->context);
    turns->tried_ns = 0;
    turns->is_serving = false;
    return true;
}

uint64_t dump_turns_retain_after(const struct dump_turns *turns) {
    return turns->may_dump ? turns->told_seq : UINT64_MAX;
}
