#include "controlplane/control_log.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "config/config.h"
#include "maroon/error.h"

#define QUIET_MS 600000

void control_log_takeover(const struct mailbox_takeover *t) {
    mrn_log_info(
        "takeover",
        "term=%" PRIu64 " heard_at_us=%" PRIu64 " distance=%u silent_us=%" PRIu64
        " alone_us=%" PRIu64 " campaign_us=%" PRIu64 " won_us=%" PRIu64 " promised_us=%" PRIu64
        " established_us=%" PRIu64 " committed_us=%" PRIu64 " paused_us=%" PRIu64
        " election_timeout_us=%" PRIu64 " floor_us=%" PRIu64 " rtt_us=%" PRIu64 " etcd_us=%" PRIu64
        " gap_us=%" PRIu64 " longest_gap_us=%" PRIu64,
        t->term, t->heard_at_us, t->distance, t->silent_us, t->alone_us, t->campaign_us, t->won_us,
        t->promised_us, t->established_us, t->committed_us, t->paused_us, t->election_timeout_us,
        t->floor_us, t->rtt_us, t->etcd_us, t->gap_us, t->longest_gap_us);
}

void control_log_handover(enum handover_reason reason) {
    static const char *const advice[HANDOVER_REASONS] = {
        [HANDOVER_DISK] = "check the disk of data-dir: it is much slower than another voter's",
        [HANDOVER_EXECUTION] = "check this node's CPU, memory and alarms: its execution stalls",
        [HANDOVER_ETCD] =
            "check this node's route and credentials to etcd: another voter reaches it",
        [HANDOVER_JOURNAL] = "raise retain-bytes, or use a faster disk: the journal is full",
    };
    mrn_log_warning("leader_unfit", "reason=%s do=%s", handover_reason_name(reason),
                    mrn_log_quote(advice[reason]));
}

void control_log_difference(const struct mailbox_up *message) {
    if (message->peer == MAILBOX_NODE_NONE)
        mrn_log_error("quarantined",
                      "epoch=%" PRIu64 " why=\"the results of this node differ from those of a "
                      "quorum\" do=\"keep a copy of its data directory, then restart it\"",
                      message->seq);
    else
        mrn_log_error("results_differ", "node=%u executed=%" PRIu64, message->peer, message->seq);
}

void control_log_ranges_full(const struct mailbox_up *message) {
    mrn_log_warning(
        "ranges_full",
        "in_use=%u sealed=%" PRIu64
        " why=\"new gateways cannot get a key range; running gateways are not affected\" do=\"%s\"",
        message->end, message->seq,
        message->error == MRN_ERR_NO_SPACE
            ? "too many ranges are retired: reuse the key-range of a stopped gateway, or raise the "
              "limit with maroonctl set ranges-retired-max"
            : "all ranges are in use: stop unneeded gateways, or raise the limit with maroonctl "
              "set ranges-max");
}

static const char *refusal_advice(const struct control_config *config,
                                  const struct mailbox_up *message) {
    if (message->drop == WIRE_DROP_CONFIGURATION)
        return "it is of another cluster, or was started with another cluster, nodes, quorum, "
               "durability or results-kept: compare the two configurations";
    if (message->drop == WIRE_DROP_PLAINTEXT)
        return "this node requires security, and the peer has it off: set its identity-file";
    if (message->drop == WIRE_DROP_SEAL)
        return "the peer expects security, and this node has it off: set identity-file";
    if (message->drop == WIRE_DROP_VERSION)
        return "it speaks another version of the wire format: upgrade the older one";
    if (message->drop == WIRE_DROP_FRAME_ROLE && message->end == WIRE_ROLE_NODE &&
        message->peer == config->node_index)
        return "another process says it is this node: stop it, or give it another index";
    return "docs/reference/dropped-packets.md says what this reason means";
}

void control_log_refused(const struct control_config *config, const struct mailbox_up *message) {
    char peer[24] = "unknown", place[CONFIG_ENTRY_BYTES], elsewhere[CONFIG_ENTRY_BYTES + 128];
    const char *advice = refusal_advice(config, message);
    if (message->end == WIRE_ROLE_GATEWAY)
        snprintf(peer, sizeof peer, "gateway");
    else if (message->end == WIRE_ROLE_NODE)
        snprintf(peer, sizeof peer, "node-%u", message->peer);
    if (message->drop == WIRE_DROP_SESSION_ADDRESS && message->end == WIRE_ROLE_NODE &&
        config->nodes) {
        config_list_entry(config->nodes, message->peer, place);
        snprintf(elsewhere, sizeof elsewhere,
                 "nodes has it at %s: compare nodes here and there; after a move it is let in once "
                 "its name points to where it speaks from",
                 place);
        advice =
            strcmp(place, "none") != 0
                ? elsewhere
                : "it sends from another address than it registered: correct its advertise, or "
                  "its address if it has several";
    }
    mrn_log_warning("hello_refused",
                    "reason=%s %s peer=%s theirs=%016" PRIx64 " ours=%016" PRIx64
                    " ours_cluster=%s do=\"%s\"",
                    wire_drop_label(message->drop), message->text, peer, message->theirs,
                    message->ours, config->cluster, advice);
}

/* Limits that a busy node may reach many times a second: one line in QUIET_MS. */
static void tell_limit(const char *limit, const _Atomic uint64_t *times, uint64_t *told,
                       uint64_t *quiet_until_ms, const char *advice) {
    uint64_t now = atomic_load(times), now_ms = clock_now_ms();
    if (now == *told || now_ms < *quiet_until_ms)
        return;
    mrn_log_warning("limit_reached", "limit=%s times=%" PRIu64 " do=%s", limit, now - *told,
                    mrn_log_quote(advice));
    *told = now;
    *quiet_until_ms = now_ms + QUIET_MS;
}

void control_log_full(const struct mailbox_status *status, struct control_log_full *told) {
    tell_limit(
        "retain-bytes", &status->log_fulls, &told->journal.times, &told->journal.quiet_until_ms,
        "the journal is full, and transactions wait until a snapshot is written: put data-dir "
        "on a faster disk, or raise retain-bytes");
    tell_limit("body-slots", &status->rx_dropped[WIRE_DROP_BODY_POOL], &told->bodies.times,
               &told->bodies.quiet_until_ms,
               "transactions come faster than this node executes or stores them, and are sent "
               "again: send fewer, or give the node a faster CPU or disk");
    tell_limit("sessions", &status->rx_dropped[WIRE_DROP_SESSION_TABLE_FULL], &told->sessions.times,
               &told->sessions.quiet_until_ms,
               "no further gateway is let in: end or block those that should not be there");
    uint64_t tables = atomic_load(&status->tables_full), keys = atomic_load(&status->keys_full);
    if (tables != told->tables)
        mrn_log_warning("table_full",
                        "entries=%" PRIu64
                        " do=\"delete rows, or raise state-bytes: until then, calls that add "
                        "rows are refused with resource_exhausted\"",
                        tables - told->tables);
    if (keys != told->keys)
        mrn_log_warning("idempotency_full",
                        "transactions=%" PRIu64
                        " do=\"send fewer requests with a key: until the oldest is "
                        "idempotency-span-s old, new ones are refused with resource_exhausted\"",
                        keys - told->keys);
    told->tables = tables;
    told->keys = keys;
}

void control_log_path(const struct mailbox_up *message) {
    if (message->seq >= message->end)
        mrn_log_info("path_whole", "peer=%u packet_bytes=%" PRIu64, message->peer, message->seq);
    else if (message->seq >= WIRE_IP_SENT_BYTES)
        mrn_log_info("path_shorter",
                     "peer=%u packet_bytes=%" PRIu64 " interface_bytes=%" PRIu32
                     " note=\"the path MTU is below the interface's; packets are sized to fit\"",
                     message->peer, message->seq, message->end);
    else
        mrn_log_warning("path_too_narrow",
                        "peer=%u packet_bytes=%d do=\"packets of this size do not reach the peer, "
                        "and short ones do: look for a link or tunnel on the way whose MTU is "
                        "below 1280\"",
                        message->peer, WIRE_IP_SENT_BYTES);
}
