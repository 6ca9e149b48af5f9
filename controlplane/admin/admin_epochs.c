#include <assert.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>

#include <maroon/code.h>

#include "common/clock.h"
#include "controlplane/admin/admin.h"
#include "controlplane/admin/admin_audit.h"
#include "controlplane/admin/admin_calls.h"
#include "controlplane/admin/admin_clock.h"
#include "controlplane/admin/admin_damage.h"
#include "controlplane/admin/admin_deploy.h"
#include "controlplane/admin/admin_members.h"
#include "controlplane/admin/admin_queues.h"
#include "controlplane/admin/admin_security.h"
#include "controlplane/admin/admin_usage.h"
#include "controlplane/arbiter/arbiter_values.h"
#include "controlplane/revocation/revoker.h"
#include "proto/actions.h"
#include "proto/reasons.h"

#define LATELY_MS 60000
#define CALLS_LATE_US 10000000

char *admin_epochs_json(const struct admin_setup *setup, uint64_t from, uint32_t limit) {
    const struct epochs *epochs = arbiter_epochs(setup->arbiter);
    uint32_t place = epochs_find(epochs, from);
    json_t *root = json_object(), *array = json_array();
    /* Without `from` the newest are what is wanted. */
    if (from == 0 && epochs->count > limit)
        place = epochs->count - limit;
    for (; place < epochs->count && json_array_size(array) < limit; place++)
        (void)json_array_append_new(array, arbiter_json_of_epoch(epochs_at(epochs, place)));
    (void)json_object_set_new(root, "epochs", array);
    const struct epochs_entry *newest = epochs_newest(epochs);
    (void)json_object_set_new(root, "newest", arbiter_json_number(newest ? newest->seq : 0));
    char *text = json_dumps(root, JSON_COMPACT);
    json_decref(root);
    return text;
}

static void add(json_t *array, const char *text) {
    (void)json_array_append_new(array, admin_text(text));
}

/* The newest alarm goes on with what etcd said. */
static void add_cause(json_t *array, const char *words) {
    size_t last = json_array_size(array) - 1;
    json_t *cause = admin_text(words);
    json_t *whole = json_sprintf("%s: %s", json_string_value(json_array_get(array, last)),
                                 json_string_value(cause));
    if (*words && whole)
        (void)json_array_set(array, last, whole);
    json_decref(whole);
    json_decref(cause);
}

static void add_blocked_call(json_t *array, const struct mailbox_status *status) {
    char stored[MAILBOX_BLOCKED_BYTES], cause[64 + REASON_TEXT_BYTES];
    struct reason_message reason;
    if (!mailbox_blocked(status, stored))
        return;
    snprintf(cause, sizeof cause, "call %" PRIu64 ": %s", atomic_load(&status->calls.blocked_id),
             reason_text(MRN_CODE_UNKNOWN, stored, &reason));
    add(array,
        "a bug or a deployment has blocked a durable call, which is paused: fix the cause and "
        "run maroonctl task repair or task resume, or cancel the call, which runs its "
        "compensations");
    add_cause(array, cause);
}

static bool lately(const _Atomic uint64_t *ns) {
    uint64_t then_ns = atomic_load(ns);
    return then_ns && clock_now_ms() < then_ns / 1000000 + LATELY_MS;
}

static void hold_alarms(json_t *array, const struct mailbox_status *status, uint32_t level) {
    if (atomic_load(&status->calls.held))
        add(array, "external calls are held: the services may have done the work, and the durable "
                   "calls wait for an operator; run maroonctl task held");
    if (atomic_load(&status->calls.tables_short) && level_has(level, FEATURE_SYSTEM_TABLES))
        add(array,
            "there is no room for the system tables of level 8: durable calls follow the rules of "
            "level 7; deploy a version with fewer tables, then run maroonctl app prune");
}

json_t *admin_alarms(const struct admin_setup *setup, const struct mailbox_facts *facts) {
    const struct arbiter_health *health = arbiter_health(setup->arbiter);
    const struct etcd_metrics *etcd = arbiter_etcd_metrics(setup->arbiter);
    json_t *array = json_array();
    admin_health_alarms(setup, facts, array);
    if (health->no_space)
        add(array,
            "etcd is full: compact and defragment its members, then run etcdctl alarm disarm");
    if (health->went_back)
        add(array, "etcd was restored from an older snapshot: run maroonctl term-base --raise");
    if (health->refused_term)
        add(array, "a term lower than an earlier one was refused: etcd's revisions went back; run "
                   "maroonctl term-base --raise");
    if (etcd && etcd->denied_in_a_row >= ADMIN_ETCD_DENIED) {
        add(array, "etcd refuses this node (user, password, certificate or role): this node "
                   "cannot take over, grant key ranges or publish epochs");
        add_cause(array, etcd->denied_text);
    } else if (etcd && etcd->failures_in_a_row >= ADMIN_ETCD_AWAY_FAILURES) {
        add(array, "etcd does not answer: failover, new key ranges and epoch publication "
                   "are unavailable");
        add_cause(array, etcd->failure_text);
    }
    admin_damage_alarms(setup, facts, array);
    char dumps[ADMIN_ALARM_BYTES];
    if (admin_dumps_alarm(setup, dumps))
        add(array, dumps);
    if (admin_dumps_overdue_alarm(setup, dumps))
        add(array, dumps);
    if (admin_dumps_prune_alarm(setup, dumps))
        add(array, dumps);
    static_assert(REVOKER_TEXT_BYTES <= ADMIN_ALARM_BYTES, "the alarm fits");
    if (revoker_alarm(setup->revoker, dumps))
        add(array, dumps);
    if (admin_calls_alarm(setup, dumps))
        add(array, dumps);
    if (admin_audit_alarm(setup->audit, dumps))
        add(array, dumps);
    if (admin_deploy_alarm(setup, dumps))
        add(array, dumps);
    const struct mailbox_status *status = mailbox_status(setup->mailbox);
    admin_usage_alarms(setup, array);
    admin_queues_alarms(status, array);
    if (lately(&status->keys_full_ns))
        add(array, "no room for idempotency keys or their results: requests with a new key get "
                   "HTTP 429 until the oldest key expires; raise idempotency-keys or "
                   "idempotency-bytes with maroonctl set");
    if (lately(&status->tables_full_ns))
        add(array, "an application table is full: calls that add rows fail; delete rows, or raise "
                   "state-bytes with maroonctl set");
    if (atomic_load(&status->log_full))
        add(array, "the journal is full: transactions wait until a snapshot is written; raise "
                   "retain-bytes, or use a faster disk");
    if (atomic_load(&status->calls.paused))
        add(array, "durable calls are paused: no step, scheduled method or external call runs, and "
                   "no row expires; to continue, run maroonctl task resume --all");
    else if (atomic_load(&status->calls.late_us) > CALLS_LATE_US)
        add(array, "durable calls are running more than 10 s late: the nodes cannot keep up with "
                   "the steps that are due; see maroonctl task list");
    add_blocked_call(array, status);
    hold_alarms(array, status, facts->level);
    char service[MAILBOX_SERVICE_BYTES];
    if (mailbox_untaken(status, service)) {
        add(array, "durable calls wait for an external service that no gateway is configured to "
                   "call; start a gateway whose outside-file has the service and its url");
        add_cause(array, service);
    }
    uint64_t missing_ms = atomic_load(&status->calls.missing_worker_ns) / 1000000;
    if (missing_ms && clock_now_ms() < missing_ms + ACTIONS_PAUSE_MAX_MS * 3 / 2)
        add(array, "actions wait for a worker: none is reachable, accepts the secret and has their "
                   "version; no call fails meanwhile; see outside_away in the gateway logs");
    admin_clock_alarms(facts, array);
    admin_members_alarms(setup, facts, array);
    admin_security_alarms(setup, array);
    if (atomic_load(&status->link_lost))
        add(array, "the interface has no link: this node cannot reach its peers or the gateways");
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++)
        if (facts->peer_path_bytes[i] && facts->peer_path_bytes[i] < WIRE_IP_SENT_BYTES) {
            add(array, "full-size packets do not reach a peer, but short ones do: raise the MTU of "
                       "the path; pathBytes in /v1/status identifies the peer");
            break;
        }
    if (facts->ranges_full)
        add(array, "key range limit reached: new gateways cannot get a range; stop unused "
                   "gateways, or raise ranges-max or ranges-retired-max with maroonctl set");
    if (facts->role == MAILBOX_ROLE_QUARANTINED)
        add(array, "this node is quarantined: its results differ from those of a quorum; replace "
                   "it, and keep its data directory and log for a bug report");
    if (facts->role == MAILBOX_ROLE_LOST)
        add(array, "quorum lost: too many nodes lost their state, or this node has stopped (see "
                   "its log); if the quorum is lost, restore a dump with maroonctl restore");
    return array;
}
