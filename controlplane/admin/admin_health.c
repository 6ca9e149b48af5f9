/* Whether this node is ready, and the alarms about commits that do not happen. */
#include "controlplane/admin/admin.h"
#include "controlplane/admin/admin_damage.h"
#include "proto/levels.h"

#define READY_WAIT_NS UINT64_C(2000000000)
#define ALARM_WAIT_NS UINT64_C(5000000000) /* longer than a slow failover */

const char *admin_not_ready(const struct mailbox_facts *facts) {
    if (facts->is_port_down)
        return "the network port is down";
    if (facts->role != MAILBOX_ROLE_LEADER && facts->role != MAILBOX_ROLE_FOLLOWER)
        return "neither leader nor follower";
    if (facts->waits_for_key_file)
        return "waiting for a key file";
    if (admin_is_under_repair(facts))
        return "repairing its storage";
    if (facts->damage.missing_seq)
        return "a published epoch is missing";
    if (facts->leader == MAILBOX_NODE_NONE)
        return "no known leader";
    if (facts->leader_wait_ns >= READY_WAIT_NS)
        return "the leader is silent";
    if (facts->journal_wait_ns >= READY_WAIT_NS)
        return "the journal is stalled";
    if (facts->commit_wait_ns >= READY_WAIT_NS)
        return "commits have stopped";
    if (facts->commit_seq > facts->exec_seq + MAILBOX_READY_LAG_EPOCHS && !facts->lags_by_long_call)
        return "execution lags behind commits";
    for (int i = 0; i < WIRE_NODES_MAX; i++)
        if (facts->peer_commit_seq[i] > facts->commit_seq + MAILBOX_READY_LAG_EPOCHS)
            return "commits lag behind a peer";
    if (!level_is_served(facts->level))
        return "its data has not been upgraded; if this lasts, run `maroonctl upgrade`";
    return NULL;
}

void admin_health_alarms(const struct admin_setup *setup, const struct mailbox_facts *facts,
                         struct alarms *alarms) {
    if (facts->leader_wait_ns >= ALARM_WAIT_NS)
        ALARM_RAISE(alarms, commits_stopped, "it hears no leader",
                    "check that it reaches a quorum of voters, and that they reach etcd");
    else if (facts->commit_wait_ns >= ALARM_WAIT_NS)
        ALARM_RAISE(alarms, commits_stopped, "the leader commits nothing",
                    facts->time.jump_waits
                        ? "if the clocks are right, run maroonctl clock confirm"
                        : "check the disks and alarms of the voters with maroonctl status");
    if (facts->journal_wait_ns >= ALARM_WAIT_NS)
        ALARM_RAISE(alarms, journal_stalled, setup->config->data_dir);
}
