#include <inttypes.h>
#include <jansson.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/alarms.h"
#include "common/clock.h"
#include "common/log_relay.h"
#include "common/metrics.h"
#include "common/text.h"
#include "config/config.h"
#include "controlplane/admin/admin.h"
#include "controlplane/admin/admin_access.h"
#include "controlplane/admin/admin_callers.h"
#include "controlplane/admin/admin_calls.h"
#include "controlplane/admin/admin_clock.h"
#include "controlplane/admin/admin_damage.h"
#include "controlplane/admin/admin_loss.h"
#include "controlplane/admin/admin_members.h"
#include "controlplane/admin/admin_queues.h"
#include "controlplane/admin/admin_readers.h"
#include "controlplane/admin/admin_risks.h"
#include "controlplane/admin/admin_usage.h"
#include "controlplane/arbiter/arbiter_values.h"
#include "controlplane/membership.h"
#include "security/security.h"
#include "security/summary.h"

const char *admin_role_name(enum mailbox_node_role role) {
    switch (role) {
    case MAILBOX_ROLE_STARTING: return "starting";
    case MAILBOX_ROLE_LEADER: return "leader";
    case MAILBOX_ROLE_FOLLOWER: return "follower";
    case MAILBOX_ROLE_LEARNER: return "learner";
    case MAILBOX_ROLE_NEEDS_BOOTSTRAP: return "needs-bootstrap";
    case MAILBOX_ROLE_QUARANTINED: return "quarantined";
    case MAILBOX_ROLE_LOST: return "lost";
    }
    return "unknown"; /* a number that is no role: the page was damaged */
}

static json_t *hex(const struct wire_hash *hash) {
    char text[2 * sizeof hash->bytes + 1];
    return json_string(sodium_bin2hex(text, sizeof text, hash->bytes, sizeof hash->bytes));
}

static void set(json_t *object, const char *name, json_t *value) {
    (void)json_object_set_new(object, name, value); /* a lost member is a lost member */
}

json_t *admin_text(const char *text) {
    char clean[1024];
    snprintf(clean, sizeof clean, "%s", text);
    return json_string(text_clean_string(clean));
}

void admin_number(json_t *object, const char *name, uint64_t number) {
    set(object, name, arbiter_json_number(number));
}

static json_t *node_or_null(uint8_t node) {
    return node == MAILBOX_NODE_NONE ? json_null() : json_integer(node);
}

static json_t *peers_json(const struct admin_setup *setup, const struct mailbox_facts *facts) {
    const struct arbiter_member *members = arbiter_members(setup->arbiter);
    json_t *array = json_array();
    uint8_t nodes = membership_newest(setup->arbiter, facts).members;
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++) {
        if (!wire_nodes_have(nodes, i))
            continue;
        json_t *peer = json_object();
        set(peer, "node", json_integer(i));
        set(peer, "address", admin_text(members[i].address));
        set(peer, "admin", admin_text(members[i].admin));
        admin_number(peer, "incarnation",
                     members[i].incarnation > facts->peer_incarnation[i]
                         ? members[i].incarnation
                         : facts->peer_incarnation[i]); /* etcd may have been restored */
        admin_number(peer, "genesis", arbiter_genesis(setup->arbiter)->incarnations[i]);
        if (i != setup->config->node_index) {
            set(peer, "differs", json_boolean(facts->differing >> i & 1));
            admin_number(peer, "commitSeq", facts->peer_commit_seq[i]);
            admin_number(peer, "delayNs", facts->peer_rtt_ns[i]);
            set(peer, "pathBytes",
                facts->peer_path_bytes[i] ? json_integer(facts->peer_path_bytes[i]) : json_null());
            set(peer, "silenceUs",
                facts->peer_silence_us[i] == UINT64_MAX
                    ? json_null()
                    : arbiter_json_number(facts->peer_silence_us[i]));
        }
        (void)json_array_append_new(array, peer);
    }
    return array;
}

static json_t *ranges_json(const struct mailbox_facts *facts) {
    json_t *array = json_array();
    for (uint32_t i = 0; i < facts->range_count && i < MAILBOX_FACTS_RANGES_MAX; i++) {
        json_t *range = json_object();
        admin_number(range, "range", facts->ranges[i].range);
        admin_number(range, "owner", facts->ranges[i].owner);
        set(range, "received", json_integer(facts->ranges[i].received));
        set(range, "committed", json_integer(facts->ranges[i].committed));
        set(range, "executed", json_integer(facts->ranges[i].executed));
        (void)json_array_append_new(array, range);
    }
    return array;
}

/* Moments in us from the last frame of the leader before. */
static json_t *takeover_json(const struct mailbox_takeover *t) {
    if (!t->term)
        return json_null();
    json_t *object = json_object();
    admin_number(object, "term", t->term);
    admin_number(object, "heardAtUs", t->heard_at_us);
    set(object, "distance", json_integer(t->distance));
    admin_number(object, "silentUs", t->silent_us);
    admin_number(object, "aloneUs", t->alone_us);
    admin_number(object, "campaignUs", t->campaign_us);
    admin_number(object, "wonUs", t->won_us);
    admin_number(object, "promisedUs", t->promised_us);
    admin_number(object, "establishedUs", t->established_us);
    admin_number(object, "committedUs", t->committed_us);
    admin_number(object, "pausedUs", t->paused_us);
    admin_number(object, "electionTimeoutUs", t->election_timeout_us);
    admin_number(object, "sliceUs", t->election_timeout_us); /* its name before, and its parts */
    admin_number(object, "sliceFloorUs", t->floor_us);
    admin_number(object, "sliceRttUs", t->rtt_us);
    admin_number(object, "sliceEtcdUs", t->etcd_us);
    admin_number(object, "sliceGapUs", t->gap_us);
    admin_number(object, "longestGapUs", t->longest_gap_us);
    return object;
}

static json_t *etcd_json(const struct admin_setup *setup) {
    static const char *const records[] = {[ARBITER_RECORD_OURS] = "ours",
                                          [ARBITER_RECORD_NONE] = "none",
                                          [ARBITER_RECORD_OTHER] = "other"};
    const struct etcd_metrics *metrics = arbiter_etcd_metrics(setup->arbiter);
    if (!metrics)
        return json_null();
    json_t *object = json_object();
    admin_number(object, "failuresInARow", metrics->failures_in_a_row);
    admin_number(object, "deniedInARow", metrics->denied_in_a_row);
    set(object, "message",
        admin_text(metrics->denied_text[0] ? metrics->denied_text : metrics->failure_text));
    admin_number(object, "noSpace", metrics->no_space);
    set(object, "full", json_boolean(arbiter_health(setup->arbiter)->no_space));
    set(object, "wentBack", json_boolean(arbiter_health(setup->arbiter)->went_back));
    set(object, "genesis", json_string(records[arbiter_health(setup->arbiter)->record]));
    admin_number(object, "latencyUs", arbiter_health(setup->arbiter)->latency_us);
    admin_number(object, "dbBytes", arbiter_health(setup->arbiter)->db_bytes);
    return object;
}

bool admin_is_open(const struct control_config *config) {
    return config->admin_listen[0] && !admin_address_is_local(config->admin_listen) &&
           security_mode(config->security) != SECURITY_REQUIRED &&
           !(config->admin_token_file && config->admin_token_file[0]);
}

#define NOTED_MS 3600000

/* What a person should know, and need not act on at once. */
static json_t *notes_json(const struct admin_setup *setup) {
    json_t *array = json_array();
    if (admin_is_open(setup->config))
        (void)json_array_append_new(
            array, json_string("the admin port accepts commands from any host that reaches it: set "
                               "admin-token-file, or restrict the port to operators and nodes"));
    if (setup->config->udp_open)
        (void)json_array_append_new(
            array, json_string(security_mode(setup->config->security) == SECURITY_PERMISSIVE
                                   ? CONFIG_PERMISSIVE_WARNING
                                   : CONFIG_UDP_OPEN_WARNING));
    const struct mailbox_status *page = mailbox_status(setup->mailbox);
    uint64_t late_ns = atomic_load(&page->calls.late_answer_ns);
    if (late_ns && clock_now_ms() < late_ns / 1000000 + NOTED_MS)
        (void)json_array_append_new(
            array,
            json_string("within the last hour, an external service responded after its durable "
                        "call had stopped waiting: see outside_late in the gateway logs"));
    return array;
}

/* `notUpgradable`: why the cluster cannot go on to the next level that this program knows. */
static void levels(json_t *root, const struct admin_setup *setup, uint32_t level) {
    char why[ARBITER_WHY_BYTES];
    bool waits =
        level && level < wire_level_newest && !arbiter_all_know(setup->arbiter, level + 1, why);
    set(root, "level", json_integer(level));
    set(root, "newestLevel", json_integer(wire_level_newest));
    set(root, "notUpgradable", waits ? admin_text(why) : json_null());
}

static json_t *calls_json(const struct mailbox_status *page) {
    json_t *calls = json_object();
    admin_number(calls, "living", atomic_load(&page->calls.living));
    admin_number(calls, "undoing", atomic_load(&page->calls.undoing));
    admin_number(calls, "held", atomic_load(&page->calls.held));
    admin_number(calls, "omitted", atomic_load(&page->calls.omitted));
    admin_number(calls, "parked", atomic_load(&page->calls.parked));
    admin_number(calls, "lateUs", atomic_load(&page->calls.late_us));
    char service[MAILBOX_SERVICE_BYTES];
    (void)mailbox_untaken(page, service);
    admin_number(calls, "lateAnswers", atomic_load(&page->calls.late_answers));
    set(calls, "untaken", admin_text(service));
    set(calls, "paused", json_boolean(atomic_load(&page->calls.paused)));
    set(calls, "queues", admin_queues_json(page));
    return calls;
}

char *admin_status_json(const struct admin_setup *setup) {
    struct mailbox_facts facts;
    mailbox_facts_read(mailbox_status(setup->mailbox), &facts);
    const struct arbiter_leader *key = arbiter_leader(setup->arbiter);
    const char *not_ready = admin_not_ready(&facts);
    json_t *root = json_object();
    set(root, "node", json_integer(setup->config->node_index));
    set(root, "cluster", json_string(setup->config->cluster));
    admin_number(root, "clusterId", setup->identity->cluster_id);
    set(root, "genesisHash", hex(&setup->identity->genesis_hash));
    admin_number(root, "configurationId", setup->identity->configuration_id);
    admin_number(root, "incarnation", setup->identity->incarnation);
    admin_number(root, "processToken", setup->identity->process_token);
    set(root, "role", json_string(admin_role_name(facts.role)));
    set(root, "ready", json_boolean(!not_ready));
    set(root, "notReady", not_ready ? json_string(not_ready) : json_null());
    struct wire_members members = membership_newest(setup->arbiter, &facts);
    set(root, "nodeCount", json_integer(wire_nodes_count(members.members)));
    set(root, "quorum", json_integer(members.quorum));
    set(root, "membership", admin_members_json(setup, &facts));
    set(root, "durable", json_boolean(setup->config->durable));
    set(root, "security", json_string(security_mode_name(security_mode(setup->config->security))));
    levels(root, setup, facts.level);
    set(root, "partition",
        json_integer(arbiter_genesis_partition(arbiter_genesis(setup->arbiter))));
    set(root, "partitions", json_integer(admin_partitions(setup)));
    admin_number(root, "term", facts.term);
    set(root, "leader", node_or_null(facts.leader));
    admin_number(root, "commitSeq", facts.commit_seq);
    admin_number(root, "execSeq", facts.exec_seq);
    admin_number(root, "executingSeq", mailbox_executing_seq(mailbox_status(setup->mailbox)));
    admin_number(root, "lastSeq", facts.last_seq);
    admin_number(root, "acknowledgedSeq", facts.acknowledged_seq);
    set(root, "quarantinedSeq",
        facts.quarantined_seq ? arbiter_json_number(facts.quarantined_seq) : json_null());
    admin_number(root, "logicalTimeUs", facts.logical_time_us);
    set(root, "clock", admin_clock_json(&facts));
    set(root, "commitHash", hex(&facts.commit_hash));
    set(root, "resultHash", hex(&facts.result_hash));
    admin_number(root, "stateHashSeq", facts.state_hash_seq);
    set(root, "stateHash", hex(&facts.state_hash));
    set(root, "ringPosition", json_integer(facts.ring_position));
    admin_number(root, "takeoverDelayUs", facts.takeover_delay_us);
    admin_number(root, "electionTimeoutUs", facts.election_timeout_us);
    admin_number(root, "sliceUs", facts.election_timeout_us); /* its name before */
    set(root, "takeover", takeover_json(&facts.takeover));
    const struct mailbox_status *page = mailbox_status(setup->mailbox);
    admin_number(root, "epochsCommitted", atomic_load(&page->epochs_committed));
    admin_number(root, "transactionsCommitted", atomic_load(&page->transactions_committed));
    json_t *journal = json_object();
    admin_number(journal, "bytes", atomic_load(&page->log_bytes));
    admin_number(journal, "reservedBytes", atomic_load(&page->log_reserved_bytes));
    admin_number(journal, "floorSeq", atomic_load(&page->log_floor_seq));
    admin_number(journal, "cutSeq", atomic_load(&page->log_cut_seq));
    set(root, "journal", journal);
    set(root, "damage", admin_damage_json(&facts));
    set(root, "newestDump", admin_damage_dump_json(setup));
    set(root, "loss", admin_loss_json(setup));
    set(root, "durableCalls", calls_json(page));
    set(root, "usage", admin_usage_json(setup));
    admin_number(root, "termBase", arbiter_health(setup->arbiter)->term_base);
    admin_number(root, "termFloor", arbiter_health(setup->arbiter)->term_floor);
    admin_number(root, "termCeiling", arbiter_health(setup->arbiter)->term_ceiling);
    admin_number(root, "publications", arbiter_health(setup->arbiter)->publications);
    const struct epochs_entry *newest = epochs_newest(arbiter_epochs(setup->arbiter));
    admin_number(root, "publishedSeq", newest ? newest->seq : 0);
    json_t *leader_key = json_object();
    set(leader_key, "node", node_or_null(key->node));
    admin_number(leader_key, "revision", key->revision);
    admin_number(leader_key, "term", key->term);
    set(leader_key, "ours", json_boolean(key->ours));
    set(root, "leaderKey", leader_key);
    set(root, "rangeCount", json_integer(facts.range_count));
    set(root, "rangesRetired", json_integer(facts.ranges_retired));
    set(root, "ranges", ranges_json(&facts));
    set(root, "peers", peers_json(setup, &facts));
    set(root, "gateways", admin_gateways_json(setup));
    set(root, "readers", admin_readers_json(setup->readers));
    set(root, "etcd", etcd_json(setup));
    set(root, "dumps", admin_dumps_json(setup));
    set(root, "bootstrap", admin_bootstrap_json(setup));
    json_t *texts = json_array();
    struct alarms alarms = admin_alarms_into(texts);
    admin_alarms(setup, &facts, &alarms);
    set(root, "alarms", texts);
    set(root, "notes", notes_json(setup));
    set(root, "risks", admin_risks_json(setup, &facts));
    char *text = json_dumps(root, JSON_COMPACT);
    json_decref(root);
    return text;
}

/* ---- Prometheus ---- */

/* Bounds from 1 us to 34 s; what is outside counts in the first and in +Inf. */
#define BUCKET_FIRST 10
#define BUCKET_LAST 35

static void histogram(struct metric metric, const struct mailbox_histogram *histogram) {
    uint64_t below = 0, total = 0;
    for (int i = 0; i < MAILBOX_HISTOGRAM_BUCKETS; i++) {
        total += atomic_load_explicit(&histogram->buckets[i], memory_order_relaxed);
        if (i <= BUCKET_LAST)
            below = total;
        if (i >= BUCKET_FIRST && i <= BUCKET_LAST)
            fprintf(metric.out, "maroon_%s_bucket{le=\"%.9g\"} %" PRIu64 "\n", metric.name,
                    (double)(UINT64_C(1) << i) * 1e-9, below);
    }
    /* The total of the buckets just read, so that the series agree with each other. */
    fprintf(metric.out, "maroon_%s_bucket{le=\"+Inf\"} %" PRIu64 "\n", metric.name, total);
    fprintf(metric.out, "maroon_%s_sum %.9f\nmaroon_%s_count %" PRIu64 "\n", metric.name,
            (double)atomic_load_explicit(&histogram->sum_ns, memory_order_relaxed) * 1e-9,
            metric.name, total);
}

static void by_stage(struct metric metric, const _Atomic uint64_t values[WIRE_STAGE_COUNT]) {
    static const char *const stages[WIRE_STAGE_COUNT] = {"ingress", "gossip", "fetch"};
    for (int i = 0; i < WIRE_STAGE_COUNT; i++)
        metric_series(metric, "stage", stages[i], values[i]);
}

static const char *const drop_labels[] = {
#define WIRE_DROP(name, label, sentence) label,
#include "proto/wire_drops.def"
#undef WIRE_DROP
};

static void drops(struct metric metric, const struct mailbox_status *status) {
    for (int i = 0; i < WIRE_DROP_COUNT; i++)
        metric_series(metric, "reason", drop_labels[i], status->rx_dropped[i]);
}

static void queues(struct metric metric, const struct mailbox_status *status) {
    for (int i = 0; i < MAILBOX_QUEUES_MAX; i++)
        fprintf(metric.out, "maroon_%s{queue=\"%d\"} %" PRIu64 "\n", metric.name, i,
                status->queue_packets[i]);
}

static void stages(struct metric metric, const struct mailbox_status *status) {
    static const char *const names[MAILBOX_STAGES] = {"ingress", "gossip", "fetch", "execute"};
    for (int i = 0; i < MAILBOX_STAGES; i++)
        fprintf(metric.out, "maroon_%s{stage=\"%s\"} %.6f\n", metric.name, names[i],
                (double)status->stage_busy_ns[i] * 1e-9);
}

static void by_lcore(struct metric metric, const _Atomic uint64_t *values, double unit) {
    for (int i = 0; i < MAILBOX_LCORES_MAX; i++)
        fprintf(metric.out, "maroon_%s{lcore=\"%d\"} %.6f\n", metric.name, i,
                (double)values[i] * unit);
}

static void paths(struct metric metric, const struct mailbox_facts *facts) {
    char peer[12];
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++) {
        snprintf(peer, sizeof peer, "%" PRIu32, i);
        if (i != facts->node_index && wire_nodes_have(facts->members.members, i))
            metric_series(metric, "peer", peer, facts->peer_path_bytes[i]);
    }
}

static void handovers(struct metric metric, const struct mailbox_facts *facts) {
    for (enum handover_reason reason = 0; reason < HANDOVER_REASONS; reason++)
        metric_series(metric, "reason", handover_reason_name(reason), facts->handovers[reason]);
}

static void etcd_requests(struct metric metric, const struct etcd_metrics *etcd) {
    for (int op = 0; op < ETCD_METRIC_OP_COUNT; op++)
        for (int i = 0; i < ETCD_OUTCOME_COUNT; i++)
            fprintf(metric.out, "maroon_%s{op=\"%s\",outcome=\"%s\"} %" PRIu64 "\n", metric.name,
                    etcd_metric_op_name((enum etcd_metric_op)op),
                    etcd_metric_outcome_name((enum etcd_metric_outcome)i), etcd->requests[op][i]);
}

static void etcd_latency(struct metric metric, const struct etcd_metrics *etcd) {
    uint64_t below = 0;
    for (int i = 0; i < ETCD_BUCKETS; i++) {
        below += etcd->latency_buckets[i];
        if (i >= 6 && i <= 25)
            fprintf(metric.out, "maroon_%s_bucket{le=\"%.9g\"} %" PRIu64 "\n", metric.name,
                    (double)(UINT64_C(1) << i) * 1e-6, below);
    }
    fprintf(metric.out,
            "maroon_%s_bucket{le=\"+Inf\"} %" PRIu64
            "\nmaroon_%s_sum %.6f\nmaroon_%s_count %" PRIu64 "\n",
            metric.name, etcd->latency_count, metric.name, (double)etcd->latency_sum_us * 1e-6,
            metric.name, etcd->latency_count);
}

static void by_file(struct metric metric, uint64_t journal, uint64_t snapshot, uint64_t keys) {
    metric_series(metric, "file", "journal", journal);
    metric_series(metric, "file", "snapshot", snapshot);
    metric_series(metric, "file", "keys", keys);
}

static void node_alarms(struct metric metric, const struct admin_setup *setup,
                        const struct mailbox_facts *facts) {
    struct alarms alarms = {0};
    admin_alarms(setup, facts, &alarms);
    alarms_write(metric, IN_NODE, &alarms);
}

static void write_metrics(const struct admin_setup *setup, FILE *out) {
    static const struct etcd_metrics none; /* without etcd all of these are 0 */
    const struct mailbox_status *status = mailbox_status(setup->mailbox);
    const struct arbiter_health *health = arbiter_health(setup->arbiter);
    const struct epochs_entry *newest = epochs_newest(arbiter_epochs(setup->arbiter));
    const struct etcd_metrics *etcd = arbiter_etcd_metrics(setup->arbiter);
    struct mailbox_facts facts;
    etcd = etcd ? etcd : &none;
    mailbox_facts_read(status, &facts);
    struct wire_members members = membership_newest(setup->arbiter, &facts);
#define METRICS_NODE
#include "common/metrics.def"
}

char *admin_metrics_text(const struct admin_setup *setup) {
    char *text = NULL;
    size_t length;
    FILE *out = open_memstream(&text, &length);
    if (!out)
        return NULL;
    write_metrics(setup, out);
    admin_usage_metrics(setup, out);
    admin_queues_metrics(mailbox_status(setup->mailbox), out);
    admin_calls_metrics(setup, out);
    admin_bootstrap_metrics(setup, out);
    admin_dumps_metrics(setup, out);
    security_write_metrics(setup->config->security, out);
    if (fclose(out) != 0) {
        free(text);
        return NULL;
    }
    return text;
}
