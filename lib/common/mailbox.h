/* mailbox: all that passes between the dataplane (lcores) and the control plane (one ordinary
 * thread).
 *
 *   dataplane --mailbox_up----> control plane   "do this for us": campaign, resign, grant a range,
 *                                               fetch a snapshot
 *   dataplane <--mailbox_down-- control plane   facts: who owns the key, won or lost, ranges
 *                                               granted, incarnations
 *   dataplane --status page---> control plane   counters and positions, read any time, never
 *                                               written by it
 *
 * Messages are small values copied through two queues (common/queue.h): neither side sees the
 * other's memory.
 * Threads: up is sent by the lcore that runs the gossip stage and received by the control thread;
 * down the other way round. A full queue returns MRN_ERR_FULL; requests are repeated by whoever made
 * them (every one is idempotent). */
#ifndef MAROON_MAILBOX_H
#define MAROON_MAILBOX_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/codes.h"
#include "common/handover.h"
#include "common/question.h"
#include "common/time_facts.h"
#include "proto/wire_directory.h"
#include "proto/wire_settings.h"

#define MAILBOX_NODE_NONE 255
#define MAILBOX_PATH_MAX 256

enum mailbox_up_kind {
    /* try to take the leader key if its revision is still `revision` */
    MAILBOX_UP_CAMPAIGN = 1,
    /* delete the leader key if `revision` still holds our token */
    MAILBOX_UP_RESIGN,
    /* a gateway asks; answer with DOWN_RANGE_GRANT. `seq`: lowest range that may be granted
     * (above every range known here), 0: any; of a pinned range: 1 + its end in the log, 0: not
     * known, or MAILBOX_FLOOR_OPEN: it is open there, or _OVER: it ended for good */
    MAILBOX_UP_RANGE_REQUEST,
    /* a gateway is alive: renew range-leases/<range> */
    MAILBOX_UP_RANGE_RENEW,
    /* a gateway gives a range back at `end` */
    MAILBOX_UP_RANGE_CLOSE,
    /* the leader asks whether `owner` owns `range`; answer with DOWN_RANGE_CHECKED */
    MAILBOX_UP_RANGE_CHECK,
    /* SEAL(range, end) of `owner` was executed here: record it in the arbiter */
    MAILBOX_UP_RANGE_SEALED,
    /* answer to DOWN_SNAPSHOT_TAKE: the file at `text` is complete and holds the state at epoch
     * `seq`, or error < 0. An empty `text` stands for the node's own chain of snapshot files */
    MAILBOX_UP_SNAPSHOT_READY,
    /* peers no longer keep what we lack: get a snapshot newer than `seq` from a peer */
    MAILBOX_UP_NEED_SNAPSHOT,
    /* read what the journal of `peer`, which may be this node, has after epoch `seq` with `hash`;
     * always answer with DOWN_SALVAGE */
    MAILBOX_UP_SALVAGE,
    /* the scrub has found a hole in the journal (error < 0), or a repair has ended */
    MAILBOX_UP_DAMAGE,
    /* answer to DOWN_LEARN: epochs up to `seq` are committed here */
    MAILBOX_UP_LEARNED,
    /* answer to DOWN_SNAPSHOT_RESTORE; error < 0 when refused */
    MAILBOX_UP_RESTORED,
    /* executed differently: `peer`, or, MAILBOX_NODE_NONE, this node from a quorum: it is
     * quarantined from epoch `seq` on */
    MAILBOX_UP_DIFFERS,
    /* the first epoch of a term led here is committed: `takeover` */
    MAILBOX_UP_TAKEOVER,
    /* this leader offers its role to a healthier node: `end` is an enum handover_reason */
    MAILBOX_UP_HANDOVER,
    /* answer to DOWN_EPOCH_WANTED: mailbox_epoch is filled */
    MAILBOX_UP_EPOCH,
    /* a HELLO, or a packet of another wire version, was refused: `drop`, from `peer` in the role
     * `end`, configuration ids (versions) `ours` and `theirs`, `text`: where. A reason at most
     * once a minute */
    MAILBOX_UP_REFUSED,
    /* no further range can be opened: `seq` are sealed, `end` in use; `error`: NO_SPACE, the
     * first are too many, or FULL. At most every ten minutes */
    MAILBOX_UP_RANGES_FULL,
    /* epochs kept for a peer since its snapshot went too early: `error` as trail_losses says */
    MAILBOX_UP_TRAIL_LOST,
    /* IP packets of `seq` bytes reach `peer`, and none of `end`, the longest that our interface
     * takes; again when both are equal */
    MAILBOX_UP_PATH,
    /* the response to DOWN_MEMBERS with this `nonce`: `verdict`, about the nodes in the mask `peer` */
    MAILBOX_UP_MEMBERS_VERDICT,
    /* the facts have another committed membership, or this node has become the leader */
    MAILBOX_UP_MEMBERS,
    /* fail-stop: `text` says why; the process ends after logging it */
    MAILBOX_UP_FAILED
};

/* How the last take-over led here went, in us. Moments count from the last frame of the leader
 * before (from won, when none was ever heard); heard_at_us is that one's by CLOCK_MONOTONIC. */
struct mailbox_takeover {
    uint64_t term; /* 0: this process has led no term */
    uint64_t heard_at_us;
    uint64_t silent_us, alone_us, campaign_us, won_us, promised_us, established_us, committed_us;
    uint64_t paused_us; /* of them our own loop stood still */
    uint64_t election_timeout_us, floor_us, rtt_us, etcd_us, gap_us,
        longest_gap_us; /* the election timeout, and what it follows from */
    uint8_t distance;
};

#define MAILBOX_FLOOR_OPEN UINT64_MAX
#define MAILBOX_FLOOR_OVER (UINT64_MAX - 1)

struct mailbox_up {
    enum mailbox_up_kind kind;
    int error;         /* enum mrn_error, where said */
    uint64_t revision; /* CAMPAIGN: last seen (0: key absent). RESIGN: of our key */
    uint64_t nonce, owner, range;
    uint32_t end; /* position */
    uint64_t seq;
    struct wire_hash hash;
    uint8_t peer;     /* NEED_SNAPSHOT: index of a node that has it, or MAILBOX_NODE_NONE */
    bool immediately; /* CAMPAIGN: hand-over */
    bool for_good;    /* RANGE_SEALED: nobody gets the range again */
    struct mailbox_takeover takeover;
    enum wire_members_verdict verdict;
    enum wire_drop drop;         /* REFUSED */
    uint64_t ours, theirs;       /* REFUSED */
    char text[MAILBOX_PATH_MAX]; /* path or reason */
};

enum mailbox_down_kind {
    /* what the arbiter holds, told at start and at every change seen */
    MAILBOX_DOWN_LEADER_KEY = 1,
    /* outcome of our attempt */
    MAILBOX_DOWN_CAMPAIGN_RESULT,
    /* registered per index, and which are in genesis; told at start and at changes */
    MAILBOX_DOWN_INCARNATIONS,
    MAILBOX_DOWN_RANGE_GRANT,
    MAILBOX_DOWN_RANGE_CHECKED,
    /* the lease of `owner`'s `range` ended: SEAL when nobody heard it for seal_after */
    MAILBOX_DOWN_RANGE_EXPIRED,
    /* write a snapshot to `path` */
    MAILBOX_DOWN_SNAPSHOT_TAKE,
    /* the newest complete dump is of epoch `revision` */
    MAILBOX_DOWN_DUMPED,
    /* take the epochs at `path`, records (proto/wire_record.h) that `node` gave;
     * the file stays the sender's */
    MAILBOX_DOWN_LEARN,
    /* take the salvage of `node` at `text`, which stays until the next UP_SALVAGE. "": there is none, and `checked` says whether
     * the source was read */
    MAILBOX_DOWN_SALVAGE,
    /* the newest published epoch: seq `revision`, `term`, `hash` */
    MAILBOX_DOWN_PUBLISHED,
    /* load the snapshot at `path` */
    MAILBOX_DOWN_SNAPSHOT_RESTORE,
    /* operator: move leadership to one of `nodes`, or to any voter if that is 0 */
    MAILBOX_DOWN_HANDOVER,
    /* operator: apply `change`; UP_MEMBERS_VERDICT responds with the same `nonce` */
    MAILBOX_DOWN_MEMBERS,
    /* `nodes` are in the zone that should lead; 0: there is no preference */
    MAILBOX_DOWN_PREFERRED,
    /* fill mailbox_epoch with the newest executed epoch */
    MAILBOX_DOWN_EPOCH_WANTED,
    /* programs that do not know the level `revision` are shut out */
    MAILBOX_DOWN_LEVEL,
    /* operator: order the setting `revision` (wire_setting_pack) */
    MAILBOX_DOWN_SETTING,
    /* smoothed duration of one arbiter transaction */
    MAILBOX_DOWN_ETCD_LATENCY,
    /* graceful end: hand over if leader, then stop */
    MAILBOX_DOWN_STOP
};

enum mailbox_campaign {
    MAILBOX_CAMPAIGN_WON = 1,
    MAILBOX_CAMPAIGN_LOST = 2,
    MAILBOX_CAMPAIGN_WON_LATE = 3 /* an earlier one, told lost; answers no CAMPAIGN */
};
/* An unknown outcome is never told: the control plane re-reads the key until it is one of the two.
 */

struct mailbox_down {
    enum mailbox_down_kind kind;
    enum mailbox_campaign campaign;
    bool ours;         /* LEADER_KEY: holds the token that this process drew */
    bool checked;      /* RANGE_CHECKED: owner does own range */
    bool for_good;     /* RANGE_EXPIRED: nobody can ask for the range again */
    uint8_t node;      /* LEADER_KEY: holder's index, or MAILBOX_NODE_NONE when the key is absent */
    uint64_t revision; /* LEADER_KEY, CAMPAIGN_RESULT: of the key */
    uint64_t term;     /* term_base + revision */
    uint64_t token;    /* CAMPAIGN_RESULT: drawn for the attempt */
    uint64_t nonce, owner, range;
    uint32_t start;                        /* RANGE_GRANT; RANGE_CHECKED: of an owner's holding */
    uint32_t outcome;                      /* RANGE_GRANT: enum wire_range_outcome */
    uint64_t held_by;                      /* RANGE_GRANT: GRANTED and TAKEN, as wire_range_grant */
    uint64_t etcd_latency_us;              /* ETCD_LATENCY */
    uint64_t incarnations[WIRE_NODES_MAX]; /* INCARNATIONS: newest per index, 0: none registered */
    uint64_t genesis[WIRE_NODES_MAX];      /* INCARNATIONS: listed in genesis per index, 0: none */
    uint8_t nodes; /* a bit each. HANDOVER, PREFERRED; INCARNATIONS: these are marked as removed */
    struct wire_members_change change; /* MEMBERS */
    struct wire_hash hash;
    char text[MAILBOX_PATH_MAX];
};

/* An epoch to publish, with how far each active range is executed at it. */
#define MAILBOX_EPOCH_RANGES_MAX 16384
struct mailbox_epoch {
    uint64_t seq; /* 0: none is executed yet */
    uint64_t term, logical_time_us;
    struct wire_hash hash, result_hash;
    uint32_t range_count;
    uint32_t listed; /* of them; fewer than range_count: there was no room */
    struct {
        uint64_t range;
        uint32_t executed; /* position */
    } ranges[MAILBOX_EPOCH_RANGES_MAX];
};

struct mailbox;

/* Takes `depth` messages of room each way (power of two). Returns NULL without memory. */
struct mailbox *mailbox_create(uint32_t depth);
void mailbox_destroy(struct mailbox *mailbox);

/* Dataplane side. Returns 0 or MRN_ERR_FULL. */
int mailbox_send_up(struct mailbox *mailbox, const struct mailbox_up *message);
/* For what is asked or said again when it gets lost, and what gateways cause: the last half of the
 * room is left to others, so that none of these is refused for their sake. */
int mailbox_offer_up(struct mailbox *mailbox, const struct mailbox_up *message);
/* Like mailbox_offer_up, but saves the system call that wakes the control thread, unless many messages wait.
 * That thread looks for messages at least every MAILBOX_LOOK_MS. */
#define MAILBOX_LOOK_MS 100
int mailbox_leave_up(struct mailbox *mailbox, const struct mailbox_up *message);
/* Returns 1 with *ret_message set, or 0 when there is none. */
int mailbox_receive_down(struct mailbox *mailbox, struct mailbox_down *ret_message);
/* Orders of operators, for the leader (wire_orders.h). Lost like a packet: told again. */
struct mailbox_order {
    uint32_t length_bytes;
    uint8_t bytes[WIRE_ORDER_MAX_BYTES];
};
/* Returns whether there was one. */
bool mailbox_receive_order(struct mailbox *mailbox, struct mailbox_order *ret_order);
/* Around a sleep of the lcore that receives: in between, a message down makes mailbox_down_fd
 * readable. False from begin: one lies there already, do not sleep. `woken`: some descriptor ended
 * the sleep; then the wake-up is cleared. */
bool mailbox_sleep_begin(struct mailbox *mailbox);
void mailbox_sleep_end(struct mailbox *mailbox, bool woken);
int mailbox_down_fd(const struct mailbox *mailbox);

/* Control side. */
int mailbox_send_down(struct mailbox *mailbox, const struct mailbox_down *message);
/* Whether a message of this kind may be dropped, because its request is repeated. */
bool mailbox_down_is_repeated(enum mailbox_down_kind kind);
/* 0 or MRN_ERR_FULL: 32 wait. */
int mailbox_send_order(struct mailbox *mailbox, const struct mailbox_order *order);
int mailbox_receive_up(struct mailbox *mailbox, struct mailbox_up *ret_message);
/* Readable when the dataplane has sent; reading it is the receiver's job (mailbox_receive_up does
 * when empty). */
int mailbox_wake_fd(const struct mailbox *mailbox);

/* The dataplane's from DOWN_EPOCH_WANTED to UP_EPOCH, the control plane's otherwise (which asks for
 * one at a time): the rings order the accesses. */
struct mailbox_epoch *mailbox_epoch(struct mailbox *mailbox);

/* What there is of deployed applications. */
struct codes *mailbox_codes(const struct mailbox *mailbox);

/* What the control plane asks of the state. */
struct question *mailbox_question(const struct mailbox *mailbox);

/* Written by the execute stage, read by the control plane: the applications' log lines, the traps and
 * failures for the node's own log (both common/app_log.h), and call counters (common/call_stats.h). */
struct app_log *mailbox_app_log(const struct mailbox *mailbox);
struct app_log *mailbox_failure_log(const struct mailbox *mailbox);
struct call_stats *mailbox_call_stats(const struct mailbox *mailbox);

/* Executed epochs on their way to readers (common/epoch_tap.h). */
struct epoch_tap *mailbox_epoch_tap(const struct mailbox *mailbox);

/* ---- the status page: written by the dataplane only, read by the control plane ----
 * Plain counters are relaxed atomics, each right by itself. Facts that belong together (`facts`)
 * are read by mailbox_facts_read, which retries while the writer is at work (sequence lock: Lameter
 * 2005, "Effective synchronization on Linux/NUMA systems"; release on the writer's second increment
 * pairs with the reader's acquire). */
enum mailbox_node_role {
    MAILBOX_ROLE_STARTING = 0,
    MAILBOX_ROLE_LEADER,
    MAILBOX_ROLE_FOLLOWER,
    MAILBOX_ROLE_LEARNER,
    MAILBOX_ROLE_NEEDS_BOOTSTRAP,
    MAILBOX_ROLE_QUARANTINED,
    MAILBOX_ROLE_LOST
};

#define MAILBOX_FACTS_RANGES_MAX 64 /* ranges shown in /v1/status; the rest is counted */

#define MAILBOX_READY_LAG_EPOCHS 64 /* behind what peers have committed, or in execution */

struct mailbox_facts {
    enum mailbox_node_role role;
    uint8_t node_index, leader; /* leader: index or MAILBOX_NODE_NONE */
    uint8_t node_count, quorum; /* the number of members and the quorum, in `members` */
    struct wire_members members, committed_members; /* at last_seq, at commit_seq */
    uint8_t peers;      /* bit per node: members and registered nodes, except this one */
    uint8_t amnesiacs;  /* bit per peer that has not recovered */
    uint8_t responsive; /* leader only; bit per node that is acknowledging its epochs */
    uint8_t ring_position;
    uint64_t incarnation, term, commit_seq, exec_seq, last_seq, acknowledged_seq;
    uint64_t leader_revision;
    uint64_t logical_time_us;
    struct time_facts time;
    uint32_t level;               /* of the state at exec_seq */
    struct wire_hash commit_hash; /* hash of epoch commit_seq */
    struct wire_hash exec_hash;   /* of epoch exec_seq */
    struct wire_hash result_hash; /* chain at exec_seq */
    uint64_t state_hash_seq;      /* exec_seq that state_hash belongs to */
    struct wire_hash state_hash;
    uint64_t takeover_delay_us; /* what this node would wait before it tries */
    uint64_t election_timeout_us;
    uint64_t leader_wait_ns, commit_wait_ns, journal_wait_ns; /* as in replica_facts */
    bool lags_by_long_call;  /* execution kept up until a long call, which runs or has just ended */
    bool is_port_down;       /* it has no link, or is dead */
    bool waits_for_key_file; /* execution cannot continue until it reads or writes one */
    uint64_t handovers[HANDOVER_REASONS];
    struct mailbox_takeover takeover;
    uint64_t quarantined_seq;                  /* 0: this node is not */
    uint8_t differing;                         /* bit per node whose results differ from ours */
    uint64_t peer_incarnation[WIRE_NODES_MAX]; /* newest that the replica has heard of */
    uint64_t peer_rtt_ns[WIRE_NODES_MAX];
    uint64_t peer_commit_seq[WIRE_NODES_MAX], peer_exec_seq[WIRE_NODES_MAX];
    uint64_t peer_lag_ns[WIRE_NODES_MAX];     /* leader only: of execution; UINT64_MAX: unknown */
    uint64_t peer_silence_us[WIRE_NODES_MAX]; /* since its last frame; UINT64_MAX: never heard */
    uint32_t peer_path_bytes[WIRE_NODES_MAX]; /* IP packets so long reach it; 0: not known */
    uint32_t range_count, ranges_retired;
    bool ranges_full;         /* no further one can be opened */
    struct {                  /* protocol.md §16 */
        uint64_t bound_seq;   /* the node lacks epochs up to here; 0: none for certain */
        uint64_t missing_seq; /* published, and its last election did not find it; 0: none */
        bool is_torn;
    } damage;
    struct {
        uint64_t range, owner;
        uint32_t received, committed, executed;
    } ranges[MAILBOX_FACTS_RANGES_MAX];
};

/* bucket i counts values whose bit length is i (ns): upper bound 2^i - 1 */
#define MAILBOX_HISTOGRAM_BUCKETS 64
struct mailbox_histogram {
    _Atomic uint64_t count, sum_ns;
    _Atomic uint64_t buckets[MAILBOX_HISTOGRAM_BUCKETS];
};

#define MAILBOX_LCORES_MAX 8
#define MAILBOX_STAGES 4
#define MAILBOX_QUEUES_MAX 4
/* A gateway that this node hears. */
struct mailbox_gateway {
    _Atomic uint64_t heard_ns; /* CLOCK_MONOTONIC; 0: never */
    _Atomic uint64_t address;  /* IPv4, 16 bits of port */
    _Atomic uint64_t owner;    /* of its key ranges */
    _Atomic uint64_t limits;   /* as wire_limits, transaction_bytes above; 0: it does not say */
};
#define MAILBOX_GATEWAYS_MAX 16384 /* by the number that its ingress has for it */

#define MAILBOX_SERVICE_BYTES 200 /* with its zero */

#define MAILBOX_QUEUES 64 /* if there are more, the last entry combines the rest */
enum mailbox_queue_figure {
    MAILBOX_QUEUED,
    MAILBOX_RUNNING,
    MAILBOX_OLDEST_S,
    MAILBOX_BACKLOG_PERCENT,
    MAILBOX_QUEUED_UNLIMITED, /* MAILBOX_QUEUED, or 0 if the queue has a total_backlog */
    MAILBOX_QUEUE_FIGURES
};
struct mailbox_queue {
    _Atomic uint64_t method[MAILBOX_SERVICE_BYTES / 8]; /* a text; "" ends the list */
    _Atomic uint64_t figures[MAILBOX_QUEUE_FIGURES];
};

/* How long a durable method usually waits, by mailbox_wait_place; another one may have its place. */
#define MAILBOX_WAITS 256
struct mailbox_wait {
    _Atomic uint64_t method;   /* wire_name_id of the service, above that of the method */
    _Atomic uint64_t usual_us; /* the longest of late; 0: none has ended */
};
static inline uint32_t mailbox_wait_place(uint64_t method) {
    return (uint32_t)(method * UINT64_C(0x9e3779b97f4a7c15) >> 56);
}

#define MAILBOX_USAGE_MAX_ROWS WIRE_SETTINGS_COUNT /* of the table that is closest to its own */
#define MAILBOX_USAGE_COUNT (WIRE_SETTINGS_COUNT + 1)
#define MAILBOX_KEY_PROBLEM_BYTES 320
#define MAILBOX_TABLE_NAME_BYTES 96

/* Of a setting that is a capacity, or of max_rows. */
struct mailbox_usage {
    _Atomic uint64_t limit; /* 0: there is none, or no state yet */
    _Atomic uint64_t used;
    _Atomic uint64_t needed;    /* without what is deleted when room is short */
    _Atomic uint64_t full_in_s; /* or FORECAST_NEVER */
};

struct mailbox_damage { /* incidents; the files are damaged while these differ */
    _Atomic uint64_t found, repaired;
};

struct mailbox_status {
    _Atomic uint64_t epochs_committed, transactions_committed, transactions_executed, takeovers,
        divergence;
    _Atomic uint64_t fetch_requests, fetched_bodies, window_full, results_sent, results_resent;
    _Atomic uint64_t reads_answered;
    _Atomic uint64_t executing_seq; /* set before any result of that epoch is sent */
    struct {                        /* durable calls */
        _Atomic uint64_t living, undoing;
        _Atomic uint64_t held;         /* external calls */
        _Atomic uint64_t omitted;      /* calls whose retries a restore holds */
        _Atomic uint32_t tables_short; /* for the system tables of level 8 */
        _Atomic uint64_t late_us;      /* the first that is due waits for its turn for so long */
        _Atomic bool paused;           /* all of them */
        _Atomic bool restored;         /* and they have been since a restore */
        _Atomic uint64_t steps, undo_steps;
        _Atomic uint64_t parked, parked_since_ns; /* for lack of room; CLOCK_MONOTONIC */
        _Atomic uint64_t histories_bytes, dropped_histories;
        /* Of services outside, since the start; CLOCK_MONOTONIC when the last was seen. */
        _Atomic uint64_t late_answers, late_answer_ns;
        _Atomic uint64_t missing_workers,
            missing_worker_ns;          /* the same for actions that had to wait */
        _Atomic uint64_t runs_left_out; /* of methods that run by the clock, since the start */
        _Atomic uint64_t rows_expired;  /* since the start */
        /* Name of a service outside that no gateway may call, though some wait for it; "": none. What is read
         * while it changes may be of two names. */
        _Atomic uint64_t untaken[MAILBOX_SERVICE_BYTES / 8];
        /* The first call that is paused by a bug or a deployment. */
        _Atomic uint64_t blocked_id;
        _Atomic bool has_blocked; /* 0 is a valid id */
        _Atomic bool has_held_failure;
        _Atomic uint64_t held_failure_id;
        _Atomic bool has_contradiction;
        _Atomic uint64_t contradicted_id;
        _Atomic uint64_t archive_bytes, archive_age_s; /* expired rows that wait for a sink */
        struct mailbox_wait waits[MAILBOX_WAITS];
    } calls;
    _Atomic uint64_t rx_packets[WIRE_STAGE_COUNT], tx_packets[WIRE_STAGE_COUNT];
    _Atomic uint64_t queue_packets[MAILBOX_QUEUES_MAX]; /* rx_packets of ingress, by queue */
    _Atomic uint64_t rx_dropped[WIRE_DROP_COUNT];
    /* log_bytes: used by what is kept; reserved: of all its files. floor_seq: up to there nobody
     * needs it; cut_seq: up to there it was cut since the start */
    _Atomic uint64_t log_reserved_bytes, log_floor_seq, log_cut_seq;
    _Atomic uint64_t log_bytes, log_epochs, body_slots_used, body_slots_total;
    /* The journal holds all it may, and bodies wait for a snapshot; times that this began */
    _Atomic bool log_full;
    _Atomic uint64_t log_fulls;
    /* The time for which snapshots held admission back; CLOCK_MONOTONIC when one did so for long */
    _Atomic uint64_t throttled_ns, throttled_at_ns;
    _Atomic uint64_t idempotency_keys, idempotency_keys_max;
    _Atomic uint64_t blob_bytes;
    _Atomic uint64_t tables_full, tables_full_ns; /* entries without room; CLOCK_MONOTONIC then */
    _Atomic uint64_t keys_full, keys_full_ns;     /* transactions, for want of room for their key */
    struct {                                      /* wire_setting_fact, by place */
        _Atomic uint64_t value, least, busy_s;
        _Atomic bool fixed, was_set;
    } settings[WIRE_SETTINGS_COUNT];
    struct mailbox_usage usage[MAILBOX_USAGE_COUNT];
    _Atomic uint64_t tightest_table[MAILBOX_TABLE_NAME_BYTES / 8]; /* a text */
    struct mailbox_queue queues[MAILBOX_QUEUES];
    struct {
#define STATE_KIND(label, description) _Atomic uint64_t label;
#include "common/state_kinds.def"
    } state_bytes;
    /* CLOCK_MONOTONIC: since then execution waits for machine code; 0: it does not */
    _Atomic uint64_t code_waits_ns;
    struct mailbox_gateway gateways[MAILBOX_GATEWAYS_MAX];
    /* written by the control plane: gateways are to do with so many, until then */
    _Atomic uint64_t wanted_results_kept, wanted_until_ns;
    _Atomic bool link_lost; /* of the interface; none: false */
    _Atomic uint64_t link_losses;
    _Atomic bool port_dead;
    _Atomic uint64_t port_deaths;
    _Atomic uint64_t trails_lost;
    _Atomic uint32_t level;             /* of the state, which the settings belong to */
    _Atomic uint64_t snapshot_progress; /* changes while any snapshot is being written */
    /* The journal continues every snapshot from this epoch on; 0: it starts with the first epoch. */
    _Atomic uint64_t snapshot_history_seq;
    struct {
        struct mailbox_damage journal, snapshots, keys;
        _Atomic uint64_t free_bytes;           /* of the disk; 0: unknown */
        _Atomic uint64_t journal_needed_bytes; /* on a disk without spare room; 0: no journal */
        _Atomic uint64_t snapshot_bytes;       /* of the newest full file */
        _Atomic uint64_t scrub_passes;
        _Atomic bool under_repair;
        _Atomic bool
            hole_met; /* set by any reader of the journal; the dataplane hurries the scrub */
    } storage;
    struct {
        _Atomic uint64_t bytes, reads;
        _Atomic uint32_t damaged;   /* files without a copy to repair them from */
        _Atomic bool has_unwritten; /* the state names a file that is only in memory */
        _Atomic uint64_t problem[MAILBOX_KEY_PROBLEM_BYTES / 8]; /* a text: why one must wait */
    } key_files;
    _Atomic bool snapshot_damaged; /* set by any reader of the chain; the dataplane rewrites it */
    /* share of the last second with work, in millionths */
    _Atomic uint64_t lcore_busy_ppm[MAILBOX_LCORES_MAX];
    _Atomic uint64_t lcore_pass_max_ns[MAILBOX_LCORES_MAX]; /* in the last one to two minutes */
    _Atomic uint64_t housekeeping_max_ns;                   /* of CPU time, since the start */
    /* time with work, of all threads: ingress, gossip, fetch, execute */
    _Atomic uint64_t stage_busy_ns[MAILBOX_STAGES];
    _Atomic uint64_t heartbeat_ns; /* clock of the dataplane's last loop pass */
    struct mailbox_histogram epoch_latency, leader_gap, takeover_gap, log_sync;
    _Atomic uint32_t facts_sequence; /* odd while facts are written */
    struct mailbox_facts facts;
    _Atomic uint32_t directory_sequence; /* written by the control plane, like the next */
    _Alignas(uint64_t) struct wire_directory_node directory[WIRE_NODES_MAX];
};

/* The page of this mailbox. */
struct mailbox_status *mailbox_status(struct mailbox *mailbox);
/* Dataplane, one thread: publishes new facts. */
void mailbox_facts_write(struct mailbox_status *status, const struct mailbox_facts *facts);
/* Control plane: a consistent copy. */
void mailbox_facts_read(const struct mailbox_status *status, struct mailbox_facts *ret_facts);
/* Control plane: publishes the registered nodes. */
void mailbox_directory_write(struct mailbox_status *status,
                             const struct wire_directory_node nodes[WIRE_NODES_MAX]);
/* Any thread: a consistent copy. Returns its directory_sequence, which changes with each write. */
uint32_t mailbox_directory_read(const struct mailbox_status *status,
                                struct wire_directory_node ret_nodes[WIRE_NODES_MAX]);
/* Control plane: the newest epoch for which this node may have sent results. The facts lag by 10 ms
 * or more, so use this for anything that must include an acknowledged write. */
uint64_t mailbox_executing_seq(const struct mailbox_status *status);

/* Texts of the status page. `text_bytes` is a multiple of 8. A reader may see a mix of two texts.
 * Loading returns false if the text is empty. */
void mailbox_text_store(_Atomic uint64_t *words, const char *text, size_t text_bytes);
bool mailbox_text_load(const _Atomic uint64_t *words, char *ret_text, size_t text_bytes);

/* Control plane: the service of calls.untaken; false: there is none. */
bool mailbox_untaken(const struct mailbox_status *status, char ret_service[MAILBOX_SERVICE_BYTES]);

#endif
