/* The replica's inside: one struct, shared by the files of this folder and nobody else.
 *
 *   ranges.c            ranges and their owners, progress to gateways
 *   query.c             what became of an id, for the gateway that asks
 *   bodies.c            bodies: where each is, which one is taken; how far a range is held
 *   room.c              dropping bodies that no epoch names
 *   relay.c             forwards bodies that only the leader received
 *   follower_commit.c   lets a follower commit without waiting for the leader
 *   retired.c           what is kept of ranges that are over, and giving back their places
 *   grow.c              room for more ranges than there was at the start
 *   log.c               the epoch log: append, replace, held, acknowledgeable, deliver, release
 *   order.c             propose, take part, acknowledge, commit
 *   clock.c             logical time of a leader, and samples of the wall clocks
 *   election_timeout.c  how long a silence means no leader, whose turn it is then
 *   leadership.c        ring, campaign, prepare, promise, adoption, stepping down
 *   health.c            stalls of disk, execution, etcd and commits; handing over because of them
 *   ring.c              the order in which voters campaign
 *   members.c           the membership in the log, peers and their incarnations
 *   members_change.c    the leader's part in a membership change
 *   fetch.c             vectors, fetching and serving bodies and epochs
 *   recovery.c          amnesia, snapshots, replay of the journal
 *   repair.c            damaged storage: who vouches for a log, salvage, the published epoch
 *   divergence.c        results compared with peers', quarantine
 *   replica.c           size, init, step, reading
 *   check.c             the invariants */
#ifndef MAROON_REPLICA_INTERNAL_H
#define MAROON_REPLICA_INTERNAL_H

#include <assert.h>
#include <string.h>

#include "common/mutant.h"
#include "dataplane/replica/clock.h"
#include "dataplane/replica/health.h"
#include "dataplane/replica/replica.h"
#include "proto/retired.h"
#include "proto/wire_orders.h"
#include "proto/wire_settings.h"

#define CHUNK_SHIFT 5
#define CHUNK_BODIES (1u << CHUNK_SHIFT)
#define INDEX_NONE UINT32_MAX

/* Work bounds of one TICK, so that its actions fit REPLICA_ACTIONS_MAX (asserted where they are
 * added). */
#define TICK_PROPOSALS_MAX 8   /* new epochs proposed */
#define TICK_REPEATS_MAX 8     /* proposals sent again, per peer */
#define TICK_RELEASES_MAX 256  /* body slots freed for another reason than their execution */
#define TICK_EXECUTED_MAX 8192 /* slots of executed bodies freed: more than a tick can bring */
#define TICK_PROGRESS_MAX 64   /* ranges told to their gateways */
#define TICK_FETCHES_MAX 32    /* FETCH frames */
#define SERVE_BODIES_MAX 256   /* bodies in answer to one FETCH */
#define SERVE_EPOCHS_MAX 32    /* epochs in answer to one EPOCH_FETCH */
#define VECTOR_ENTRIES_MAX 71  /* they fill WIRE_PACKET_SENT_BYTES */
#define CONTROLS_WAITING_MAX 256
#define ORDERS_WAITING_MAX 16

/* Timers that follow from measurements have these floors and ceilings. */
#define REPEAT_MIN_NS 50000u
#define REPEAT_MIN_DURABLE_NS 4000000u /* of a proposal, whose answer waits for a sync */
#define RTT_INITIAL_NS 200000u
#define FETCH_WAIT_MIN_NS 200000u
#define FETCH_FAR_BODIES 4096u
#define VECTOR_FORCED_NS 50000000u /* a vector at least this often */
#define BUSY_BODIES 64u            /* new since the last vector: busy, not idle (protocol.md §3) */
#define BUSY_DURABLE_BODIES 512u   /* the same with a journal, where one epoch often has more */
#define COMMIT_NOTICE_DURABLE_NS 2000000u /* for the next proposal to report a commit instead */
#define ROTATE_NS 5000000u                /* the next ranges of the full vector */
#define ROTATE_RANGES 32
#define ROTATE_CALM 8u /* rounds without a new body, then every VECTOR_FORCED_NS does */
#define PING_CALM_NS 500000000u
#define GAP_WINDOW_NS 30000000000u
#define GAPS_KEPT 8  /* of a window, the longest: so many less one do not count */
#define LATE_LEAST 4 /* of a heartbeat interval: less is no pause of our own */
#define PEER_RECENT_NS 1000000000u
#define RECHECK_RANGE_NS 500000000u
#define DENIED_NS 1500000000u /* longer than a gateway waits between two renewals */
#define FAVOUR_TIMEOUTS 8u    /* greatest ones: so long all room is one range's */
#define FORSAKEN_SEALS 8      /* times seal_after: an open range is silent for so long */
#define FAR_RTT_NS \
    4000000u /* each such part of a peer's round trip allows one more batch in flight */
#define FAR_BATCHES_MAX 8u
#define LAG_SAMPLES 64
#define NOTE_WAIT_NS 1000000u /* an epoch would have come by then, and noted the same */

struct chunk {    /* CHUNK_BODIES consecutive offsets of one range */
    uint64_t key; /* id >> CHUNK_SHIFT */
    uint32_t next_free;
    uint32_t used;
    uint32_t alone; /* a bit for each: its gateway sent it to no other node */
    uint32_t slot[CHUNK_BODIES];
    uint16_t parts[CHUNK_BODIES];
    struct wire_digest digest[CHUNK_BODIES];
};

enum range_state { RANGE_UNOPENED = 0, RANGE_OPEN, RANGE_SEALED }; /* as the log's tail has it */

struct range {
    uint64_t range;
    uint64_t executed_owner; /* by the last OPEN that was executed */
    /* whose holding ended at `open_at`, where that one began; 0: unknown */
    uint64_t previous_owner;
    uint64_t owner;       /* by the log's last OPEN; 0 before */
    uint64_t hello_owner; /* who showed it to us; 0: nobody */
    uint64_t hello_ns;
    uint64_t fetch_at_ns, check_at_ns;
    uint64_t held_from; /* restoring: owner of the bodies above `logged`, as it was before */
    uint32_t gateway;   /* handle of hello_owner's session */
    uint32_t received;  /* position: bodies held without a gap */
    uint32_t complete;  /* position: end of the last whole transaction in them */
    uint32_t tx_end;    /* position: end of the transaction that holds `received` */
    uint32_t logged, committed, executed, released;
    uint32_t open_at;    /* position: end of previous_owner's holding */
    uint32_t highest;    /* position: above the highest body held */
    uint32_t named;      /* position: bodies below it are named by an epoch */
    uint32_t purge_from; /* purging: bodies from here on are of an owner that was sealed */
    uint32_t below_from, below_to; /* bodies below a restored snapshot, still to be freed */
    uint32_t fetch_first;          /* start of the fetch under way */
    uint32_t fetch_end;            /* position: end of the fetch under way */
    uint32_t hot_chunk;            /* chunk of the last access */
    bool waiting, vector_dirty, progress_dirty, behind; /* stands in the queue of this name */
    uint8_t gone_mask; /* peers that no longer keep what we fetch */
    uint8_t fetch_peer, fetch_tries;
    uint8_t state; /* enum range_state */
    bool in_use : 1;
    bool sealed_executed : 1; /* the SEAL was executed: final */
    bool open_waiting : 1, seal_waiting : 1;
    bool restored : 1;         /* named by the snapshot that is being restored */
    bool purging : 1;          /* until they are gone no body of the range is taken */
    bool drop_due : 1;         /* purging: the journal is to be told first */
    bool for_good : 1;         /* sealed, and nobody can ask for it again */
    uint32_t denied_mark : 24; /* claims the range, and the arbiter said no: counts for nothing
                                  until check_at_ns. 0: nobody */
};
static_assert(sizeof(struct range) == 152, "a cluster may have very many");

struct retired_table {
    struct retired *records;
    uint32_t places, room; /* places: 0 until the first record comes; room: records */
    uint32_t count;
    uint64_t newest; /* of its ranges, when it has any */
};
#define RETIRED_TABLES_MAX 32 /* each at least as large as all before it */

struct queue { /* of range places, each at most once (the place's flag says so) */
    uint32_t *items;
    uint32_t head, count, size;
};

struct before { /* of a control's range, for undoing it */
    uint64_t owner;
    uint8_t state;
};

struct epoch {
    uint64_t seq, term;
    /* journal position that makes it and its bodies stable; set when held */
    uint64_t need_position;
    uint64_t proposed_ns;
    struct wire_hash hash, result_hash;
    uint32_t length_bytes, body_count;
    uint32_t alone;    /* proposed here: so many of its bodies came to us alone */
    uint32_t checked;  /* intervals known to be held */
    uint64_t wrong_at; /* repairing: bodies_changed when its digest was last found wrong */
    uint8_t teller;    /* the node that tells its results; REPLICA_NODE_NONE: who leads */
    bool hash_known, executed, repairing;
    struct before before[WIRE_EPOCH_CONTROLS_MAX];
    uint64_t previous_members_seq; /* of a MEMBERS epoch: the one before it */
    uint8_t bytes[WIRE_EPOCH_MAX_BYTES];
};

struct aside { /* a proposal that came before its predecessor */
    uint64_t seq, term;
    uint32_t length_bytes;
    uint8_t bytes[WIRE_EPOCH_MAX_BYTES];
};

struct order { /* of an operator, until it is proposed */
    uint32_t length_bytes;
    uint8_t bytes[WIRE_ORDER_MAX_BYTES];
};

struct promise {
    bool given;
    uint64_t incarnation, last_term, last_seq, commit_seq;
    struct wire_hash last_hash;
    uint64_t incarnations[WIRE_NODES_MAX];
    struct wire_members members; /* at last_seq */
    struct wire_damage damage;
    uint8_t flags; /* WIRE_PROMISE_* */
};

struct answer { /* RECOVERED */
    bool given, leads;
    uint64_t promised_term, promised_token, last_term, last_seq, commit_seq;
    uint8_t promised_index;
    struct wire_hash last_hash;
    struct wire_members members; /* at last_seq */
};

struct lag_sample {
    uint64_t at_ns, exec_seq;
};

struct peer {
    uint64_t incarnation;   /* newest known; 0: none */
    uint64_t accepted_from; /* lower incarnations were removed from the cluster */
    uint64_t heard_ns, rtt_ns;
    uint64_t vector_packet, vector_ns, commit_seq, exec_seq, acknowledged_seq;
    /* leader's view */
    uint64_t acked, sent, repeat_at_ns, repeat_ns, answered_ns;
    uint64_t keeps_up_ns; /* since then, as a voter of the preferred zone; 0: it does not */
    uint64_t
        held_back; /* the first epoch that waits to be proposed to it (follower_commit.c); 0: none */
    bool again;    /* it asked for the proposals above `sent`, acknowledged or not */
    /* candidate's view */
    uint64_t pong_ns, ping_ns, pong_term, pong_last_term, pong_last_seq, pong_members_id;
    bool pong_hears_leader, pong_amnesiac;
    uint8_t pong_flags;
    uint64_t result_seq;  /* to be compared when it is executed here; 0: none */
    uint64_t result_ns;   /* when it was heard */
    uint64_t differs_seq; /* it differed there */
    uint64_t differs_ns;  /* when it said so last */
    struct wire_hash differs_hash;
    struct wire_hash result_hash;
    struct promise promise;
    struct answer answer;
};

struct gaps {
    uint64_t longest_ns[GAPS_KEPT]; /* the longest first */
};

enum epoch_fetch_purpose { FETCH_NOTHING = 0, FETCH_LEARN, FETCH_ADOPT, FETCH_RECOVER };

struct epoch_fetch {
    enum epoch_fetch_purpose purpose;
    uint8_t peer;
    uint64_t to_seq, asked_to_seq; /* exclusive */
    uint64_t retry_at_ns;
    uint32_t tries;
};

/* In groups, by the files that write them. A file reads what others write, and changes it through
 * their functions. */
struct replica {
    /* ---- replica.c: of the step under way, and what we are ---- */
    struct replica_config config;
    struct replica_actions *actions;
    uint64_t now_ns, wall_us, started_ns;
    uint64_t due_ns; /* when the next pass is due; 0: within one */
    enum replica_role role;
    bool amnesiac, stopped;
    bool replaying;       /* a record of the journal is being taken */
    bool loading;         /* durable: until REPLAY_END */
    bool keys_held;       /* the state of exec_seq remembers idempotency keys */
    uint64_t work_due_us; /* the state of exec_seq has something to do by itself then */
    uint8_t peer_mask;    /* members and registered nodes, except this one */
    uint8_t node_limit;   /* above this node's index, and that of every peer that it ever had */
    struct peer peers[WIRE_NODES_MAX];

    /* ---- members.c, ring.c ---- */
    struct {
        struct wire_members now, base; /* at last_seq, at base_seq */
        struct wire_members sent;      /* the end of this step's PROMISE or RECOVERED */
        uint64_t id;                   /* wire_members_id of `now` */
        uint64_t seq;                  /* of the newest record; 0: none since the snapshot */
        uint8_t registered, preferred;
        uint8_t distance[WIRE_NODES_MAX + 1]; /* in the ring, by last leader; the last: by none */
    } members;

    /* ---- members_change.c ---- */
    struct {
        struct wire_members_change wanted; /* members 0: none */
        uint64_t handover_at_ns, preference_at_ns, sample_at_ns;
        uint32_t sample_count;
        struct lag_sample samples[LAG_SAMPLES];
    } change;

    /* ---- leadership.c, recovery.c: who leads, and what was promised to it ---- */
    uint64_t promised_term, promised_token, promise_position;
    uint8_t promised_winner;
    bool promise_due;    /* the winner waits for our PROMISE until it is stable */
    uint8_t leader;      /* who leads promised_term; REPLICA_NODE_NONE: not known */
    uint8_t last_leader; /* for ring distance */
    uint64_t leader_heard_ns;
    struct replica_takeover takeover;
    struct {
        uint64_t heard_ns, silent_ns, alone_ns, paused_ns;
    } silence; /* of the leader, for the record of a take-over */

    /* ---- leadership.c ---- */
    struct {
        bool key_known, campaigning, key_ours, extra_waited;
        uint64_t key_revision, own_revision;
        uint64_t next_ping_ns, prepare_at_ns, prepare_ns, won_ns, extra_until_ns;
        uint64_t progress; /* of adoption, for preparing heartbeats */
        /* leading: held_seq, named bodies that ever came, when either last grew or none lacked */
        uint64_t able_seq, able_bodies, able_ns;
    } election;
    struct { /* of the log of whoever has most, before we lead */
        bool running;
        uint8_t source;
        uint64_t seq;
        uint64_t from; /* the source keeps no epoch below; 0: not known */
        struct wire_hash hash;
    } adoption;

    struct health health; /* health.h */

    /* ---- election_timeout.c ---- */
    struct {
        uint64_t election_ns; /* so long a leader may be silent */
        uint64_t turn_ns;     /* between two candidates */
        uint64_t grace_ns;    /* added to every wait for a silent node, after pauses of our own */
        uint64_t strained_until_ns; /* when those pauses will be forgotten */
        uint64_t etcd_latency_ns;
        uint64_t frame_term, window_ns;
        uint64_t
            frame_ns;     /* of the last frame, less all that our own loop stood still until then */
        uint64_t late_ns; /* so long it stood still until now */
        uint64_t late_at_ns;     /* when it last went on */
        uint64_t stood_ns;       /* until then it stood still for half a timeout or more */
        uint64_t deposed_gap_ns; /* silence of `deposed` when another term was promised */
        uint8_t deposed;         /* leader before, of whom nothing was heard since */
        struct gaps gaps_now, gaps_before; /* of this window and the last */
    } timeout;

    /* ---- clock.c: logical time ---- */
    struct clock clock;
    struct walls walls;

    /* ---- order.c ---- */
    struct {
        uint64_t first_seq; /* first epoch of our own term; 0: none yet */
        uint64_t heartbeat_ns, proposed_ns;
        uint64_t many_ns; /* the last epoch that named more than a few bodies */
        struct wire_control controls[CONTROLS_WAITING_MAX];
        uint32_t control_head, control_count;
        uint64_t setting; /* to be ordered, as wire_setting_pack; 0: none */
        struct order orders[ORDERS_WAITING_MAX];
        uint32_t order_head, order_count;
        uint64_t order_seq; /* epoch of the last one */
    } lead;
    struct { /* the last WIRE_ORDER_SECRET that this node queued */
        uint64_t term, until_ns;
        bool has_clock;
    } secret;
    struct { /* what a follower tells the leader */
        bool due, again_due;
        uint64_t sent, again_at_ns;
        uint64_t progress; /* the leader's, as it last told it */
    } ack;
    struct aside *asides;

    /* ---- follower_commit.c ---- */
    struct {
        uint64_t leader_holds; /* epochs up to this one, as it says, in promised_term */
        uint64_t looked_ns;    /* leading: at exec_seq, */
        uint64_t executed, executed_before; /* which was this, and the time before */
        uint8_t teller;                     /* leading: of the last epoch that had one */
    } follower_commit;

    /* ---- log.c, recovery.c ---- */
    struct epoch *epochs;
    uint64_t base_seq, base_term, base_time_us;
    struct wire_hash base_hash, base_result_hash;
    uint64_t last_seq, held_seq, acked_seq, matched, commit_seq, delivered_seq, exec_seq;
    uint64_t learned_seq; /* of what was committed here not on its leader's word, the newest */
    uint64_t append_position, stable_position;
    uint32_t level, exec_level;           /* at last_seq, at exec_seq */
    uint32_t level_wanted;                /* the arbiter allows it */
    uint64_t of_cluster_seq;              /* of the last step or setting in the log; 0: none */
    struct {                              /* commit_seq as epoch records note it */
        uint64_t stable;                  /* in a stable one */
        uint64_t waited, waited_position; /* in the one that is waited for */
        uint64_t newest, newest_position, newest_ns;
    } note;
    struct { /* cursor in epoch base_seq + 1 */
        uint32_t interval, offset;
    } release;

    /* ---- ranges.c, bodies.c ---- */
    struct range *ranges;
    uint32_t *peers_received; /* of a range, WIRE_NODES_MAX in a row: range_peers */
    uint32_t *range_index;
    uint32_t range_index_mask;
    uint32_t range_index_shift; /* of a 64-bit hash, so that the index is left */
    uint32_t range_places;      /* more than ranges_max by what the log may be ahead of retiring */
    uint32_t range_count;       /* places that were ever taken */
    uint32_t ranges_used, range_free; /* of them in use; first free one, INDEX_NONE: none */
    struct queue waiting, vector_dirty, progress_dirty, behind;
    struct chunk *chunks;
    uint32_t *chunk_index;
    uint32_t chunk_index_mask, chunk_count, chunk_free;
    /* A gateway's next bodies pass the checks that its last one did, if nothing else happens between. */
    struct {
        uint64_t id, owner;
        uint32_t left; /* so many; 0: none */
        uint32_t gateway, range, chunk;
    } run;
    uint32_t slots_used;
    /* no place was left for a range's next body; 0: one was given back since */
    uint64_t refused_ns;
    struct { /* gateways are told what is received and committed */
        uint64_t ns, bodies;
    } told;
    struct { /* all ranges are told in turn, though nothing changed */
        uint64_t next_ns, bodies;
        uint32_t calm; /* rounds since a body came */
        uint32_t place;
    } rotation;

    /* ---- retired.c ---- */
    struct retired_table retired[RETIRED_TABLES_MAX]; /* for ever */
    uint32_t retired_tables, retired_count;
    struct retired_table over[2]; /* the last that were sealed for good: younger, older */
    uint64_t over_below;          /* a range below it that is not known here is over, too */
    uint32_t retire_place;
    bool sealed_kept, sealed_kept_now; /* a sealed range waits for the release of its bodies */
    uint64_t range_floor;              /* above every range known here */

    /* ---- room.c ---- */
    struct { /* whose transaction, from `at` on, is to get whole */
        uint32_t range, at;
        uint64_t until_ns;
    } favoured;
    uint32_t purge_place; /* next range to look at for bodies to purge */

    /* ---- fetch.c ---- */
    struct {
        uint64_t next_ns, forced_ns, bodies;
        bool news;
        struct wire_vector_entry entries[VECTOR_ENTRIES_MAX];
    } vector;
    struct { /* the leader of that term keeps no epoch below */
        uint64_t below, term;
    } gone;
    struct epoch_fetch epoch_fetch;
    uint64_t next_fetch_ns;

    /* ---- recovery.c ---- */
    struct {
        uint64_t nonce, at_ns, seq, term, token;
        struct wire_hash hash;
        uint8_t leader;
        bool chosen;
        struct wire_members reported; /* the newest in a RECOVERED; generation 0: none */
        bool snapshot_wanted;
        uint64_t snapshot_at_ns;
    } recovery;

    /* ---- repair.c ---- */
    struct {
        struct replica_damage damage;
        uint64_t nonce, ask_at_ns; /* of RECOVER */
        uint64_t goal_term,
            goal_seq;       /* the end of a leader's log, which ends the repair; 0: none */
        uint64_t progress;  /* when the current source was asked */
        uint64_t fenced_ns; /* since when its promise is above the lost log; 0: it is not */
        uint64_t retry_at_ns, retry_ns;
        /* A bit per source that has brought nothing since the last progress: in this round; in this
         * round, after it was fenced; and conclusively. */
        uint8_t tried, tried_fenced, searched;
        uint8_t source;
        bool is_salvaging, source_is_fenced;
    } repair;
    struct {
        uint64_t term, seq;
        struct wire_hash hash;
        uint64_t retry_at_ns; /* while it is missing, of the next campaign */
        bool is_missing;
    } published;

    /* ---- divergence.c ---- */
    uint8_t differing;        /* bit per node */
    uint64_t quarantined_seq; /* 0: not quarantined */

    struct {                     /* since the start */
        uint64_t epochs, bodies; /* committed */
        uint64_t takeovers, differences, fetches;
        uint64_t stored, fetched, replaced, changed; /* bodies */
    } counts;
};

/* ---- the invariants of replica.h, where something they speak of has changed ---- */

static inline void assert_log(const struct replica *r) {
    assert(r->exec_seq <= r->delivered_seq && r->delivered_seq <= r->commit_seq); /* I1 */
    assert(r->commit_seq <= r->matched && r->matched <= r->last_seq);             /* I1 */
    assert(r->base_seq <= r->exec_seq && r->base_seq <= r->acked_seq);            /* I2 */
    assert(r->acked_seq <= r->held_seq && r->held_seq <= r->last_seq);            /* I4 */
}

static inline void assert_range(const struct range *g) {
    assert(g->released <= g->executed && g->executed <= g->committed);    /* I3 */
    assert(g->committed <= g->logged && g->logged <= WIRE_RANGE_OFFSETS); /* I3 */
    assert(g->executed <= g->received && g->complete <= g->received);     /* I3 */
}

static inline void assert_level(const struct replica *r) {
    assert(r->exec_level <= r->level);                              /* I9 */
    assert(r->exec_seq < r->last_seq || r->exec_level == r->level); /* I9 */
}

/* ---- actions ---- */
struct replica_action *replica_action_new(struct replica *r, enum replica_action_kind kind);
/* A frame to node `peer`: `length` bytes of payload, then `tail` (the replica's memory). */
void replica_send_frame(struct replica *r, uint8_t peer, enum wire_kind kind, uint8_t flags,
                        const void *payload, size_t length, const void *tail, uint32_t tail_bytes);
void replica_dropped(struct replica *r, enum wire_drop reason);
void replica_fail_stop(struct replica *r, const char *reason);

/* ---- ranges.c ---- */
/* Where it stands in range_index, or would. Many times for each interval: Fibonacci hashing (Knuth
 * 6.4), since ranges are handed out one after the other. */
static inline uint32_t range_home(const struct replica *r, uint64_t range) {
    return (uint32_t)(range * UINT64_C(0x9e3779b97f4a7c15) >> r->range_index_shift);
}
static inline uint32_t range_probe(const struct replica *r, uint64_t range) {
    uint32_t at = range_home(r, range);
    while (r->range_index[at] != INDEX_NONE && r->ranges[r->range_index[at]].range != range)
        at = (at + 1) & r->range_index_mask;
    return at;
}
static inline struct range *replica_range_find(const struct replica *r, uint64_t range) {
    uint32_t place = r->range_index[range_probe(r, range)];
    return place == INDEX_NONE ? NULL : &r->ranges[place];
}
struct range *
replica_range_get(struct replica *r,
                  uint64_t range); /* makes it; NULL: the table is full, or it is over */
static inline uint32_t range_place(const struct replica *r, const struct range *g) {
    return (uint32_t)(g - r->ranges);
}
/* Positions that the peers say they hold up to, by index. */
static inline uint32_t *range_peers(const struct replica *r, const struct range *g) {
    return r->peers_received + (size_t)range_place(r, g) * WIRE_NODES_MAX;
}
/* The same for an epoch of the log, which may take any place that is not the log's. */
struct range *replica_range_get_for_log(struct replica *r, uint64_t range);
void replica_range_drop(struct replica *r, struct range *g); /* its place is free from then on */
uint64_t replica_mix(uint64_t x);
static inline void replica_queue_push(struct queue *q, uint32_t place, bool *flag) {
    if (*flag)
        return;
    *flag = true;
    assert(q->count < q->size);
    uint32_t at = q->head + q->count++;
    q->items[at < q->size ? at : at - q->size] = place;
}
static inline uint32_t replica_queue_pop(struct queue *q) {
    assert(q->count > 0);
    uint32_t place = q->items[q->head];
    q->head = q->head + 1 == q->size ? 0 : q->head + 1;
    q->count--;
    return place;
}
uint64_t replica_range_word(const struct range *g);
/* Was `owner` the last one of this sealed range? */
bool replica_range_was_of(const struct range *g, uint64_t owner);
/* The arbiter said lately that it is not this one's. */
bool replica_range_denied(const struct replica *r, const struct range *g, uint64_t claimant);
/* To `owner`, whose holding ended at `end`. */
void replica_range_tell_sealed(struct replica *r, uint64_t range, uint64_t owner, uint32_t end,
                               uint32_t gateway);
void replica_range_tell_not_owner(struct replica *r, const struct range *g, uint64_t owner,
                                  uint64_t asker, uint32_t gateway);
/* Of a range that is over, and of which no more is known. */
void replica_range_tell_over(struct replica *r, uint64_t range, uint32_t gateway);
void replica_range_hello(struct replica *r, uint64_t range, uint64_t owner, uint32_t gateway);
/* Whether another gateway's claim may replace that of `hello_owner`. */
bool replica_range_silent(const struct replica *r, const struct range *g);
void replica_range_left(struct replica *r, uint64_t range, uint64_t owner, uint32_t gateway);
void replica_range_checked(struct replica *r, uint64_t range, uint64_t owner, bool owned,
                           uint32_t start);
/* `for_good`: nobody can ask for it again. */
void replica_range_expired(struct replica *r, uint64_t range, uint64_t owner, bool for_good);
void replica_ranges_tick(struct replica *r);
void replica_ranges_reset(struct replica *r);

/* ---- bodies.c ---- */
void replica_chunks_reset(struct replica *r);
/* What `count` chunks held lies in others now; those behind them are free. */
void replica_chunks_move(struct replica *r, const struct chunk *from, uint32_t count);
uint32_t replica_body_slot(struct replica *r, struct range *g, uint32_t offset,
                           struct wire_digest *ret_digest);
bool replica_body_parts(struct replica *r, struct range *g, uint32_t offset, uint16_t *ret_parts);
/* Did it come to us alone? */
bool replica_body_alone(struct replica *r, struct range *g, uint32_t offset);
/* Of `count` offsets from this one on, those that are held. */
void replica_bodies_free(struct replica *r, struct range *g, uint32_t offset, uint32_t count);
/* Those of an interval that is held. */
void replica_bodies_list(struct replica *r, const struct wire_interval *interval,
                         struct replica_delivered_body *ret_bodies);
void replica_bodies_event(struct replica *r, const struct replica_event_body *bodies,
                          uint32_t count);
void replica_range_advance(struct replica *r, struct range *g);
void replica_range_mark(struct replica *r, struct range *g); /* its positions changed */
bool replica_interval_digest(struct replica *r, const struct wire_interval *interval,
                             struct wire_digest *sum);

/* ---- query.c ---- */

/* `owner` may be a mark, 0: whoever's it is. */
void replica_query(struct replica *r, uint64_t id, uint64_t owner, uint32_t gateway,
                   uint32_t offset_bytes, uint32_t length_bytes);
/* A gateway sent again what is executed: it wants the result, or holds the range no more. */
void replica_query_body(struct replica *r, const struct replica_event_body *body);

/* ---- room.c ---- */
/* Bodies above what the log names are not of the range's owner: drops them, over some TICKs. */
void replica_range_purge(struct replica *r, struct range *g);
uint32_t replica_slots_room(const struct replica *r); /* for bodies that no epoch names */
/* What is free is for another range for now. */
bool replica_room_is_others(const struct replica *r, const struct range *g);
void replica_room_tick(struct replica *r);

/* ---- grow.c ---- */

/* Takes `bytes` of the block at *at, aligned to a cache line; base NULL only adds up. */
static inline void *take_memory(uint8_t *base, size_t *at, size_t bytes) {
    void *place = base ? base + *at : NULL;
    *at += (bytes + 63) & ~(size_t)63;
    return place;
}
/* Places what grows with the ranges in use, from *at on. */
void replica_ranges_layout(struct replica *r, uint8_t *base, size_t *at,
                           const struct replica_config *config);

/* ---- retired.c ---- */
void replica_retired_layout(struct retired_table *table, uint8_t *base, size_t *at, uint32_t room);
/* One more table, for `room` records that stay; its memory is laid out. */
void replica_retired_add(struct replica *r, const struct retired_table *table);
void replica_retired_reset(struct replica *r);
const struct retired *replica_retired_find(const struct replica *r, uint64_t range);
bool replica_retired_put(struct replica *r, uint64_t range, uint32_t end, uint32_t mark,
                         bool for_good);
/* Was it sealed for good? Then it is never opened again. */
bool replica_range_over(const struct replica *r, uint64_t range);
void replica_ranges_over_below(struct replica *r, uint64_t below);
void replica_ranges_known(struct replica *r, uint64_t range); /* new ones are granted above it */
bool replica_range_retire(struct replica *r, struct range *g);
bool replica_range_make_room(struct replica *r, bool for_log);
bool replica_ranges_short(const struct replica *r);
bool replica_ranges_exhausted(const struct replica *r);
bool replica_range_openable(const struct replica *r, const struct range *g);

/* ---- log.c ---- */
bool replica_epoch_names(const struct epoch *e, uint64_t id);
static inline const struct wire_epoch_head *head_of(const struct epoch *e) {
    return (const struct wire_epoch_head *)e->bytes;
}
static inline struct epoch *epoch_at(const struct replica *r, uint64_t seq) {
    assert(seq > r->base_seq && seq <= r->last_seq);
    return &r->epochs[seq & (r->config.log_epochs - 1)];
}
const struct wire_hash *replica_log_hash(struct replica *r, uint64_t seq); /* base_seq..last_seq */
uint64_t replica_log_term(const struct replica *r, uint64_t seq);
uint64_t replica_log_time(const struct replica *r, uint64_t seq);
enum log_outcome { LOG_OK = 0, LOG_FULL, LOG_IMPOSSIBLE };
enum log_outcome replica_log_append(struct replica *r, const uint8_t *bytes, uint32_t length);
void replica_log_truncate(struct replica *r, uint64_t from_seq);
void replica_log_apply_above_base(
    struct replica *r);                      /* ranges, from the epochs kept above a snapshot */
void replica_log_advance(struct replica *r); /* held and acknowledgeable */
void replica_log_commit(struct replica *r, uint64_t seq);
void replica_log_executed(struct replica *r, uint64_t seq, const struct wire_hash *result);
void replica_log_tick(struct replica *r); /* deliver, release */
void replica_log_load(struct replica *r); /* the same, between records of the journal */
/* When the journal is to be told what is committed, for its own sake; UINT64_MAX: not at all. */
uint64_t replica_log_note_ns(const struct replica *r);
void replica_log_replay_commit(struct replica *r, uint64_t commit_seq);

/* ---- order.c ---- */
void replica_order_propose_frame(struct replica *r, const struct replica_event_frame *frame);
void replica_order_heartbeat_frame(struct replica *r, const struct replica_event_frame *frame);
void replica_order_ack_frame(struct replica *r, const struct replica_event_frame *frame);
void replica_order_tick_leader(struct replica *r);
void replica_order_tick_follower(struct replica *r);
void replica_order_setting(struct replica *r, uint64_t setting);
void replica_order_order(struct replica *r, const uint8_t *bytes, uint32_t length_bytes);
void replica_order_peer_reset(struct replica *r, struct peer *p); /* nothing was proposed to it */
void replica_order_quorum(struct replica *r); /* commits what k replicas acknowledged */
bool replica_control_waiting(struct replica *r, uint8_t kind, uint64_t range, uint64_t value);

/* ---- follower_commit.c ---- */

/* Leader: chooses the follower that sends the results of an epoch that was just proposed. */
void replica_follower_commit_proposed(struct replica *r, struct epoch *e);
/* Returns the flags of this epoch's PROPOSE to this peer. */
uint8_t replica_follower_commit_flags(const struct replica *r, uint8_t peer, const struct epoch *e);
/* Returns the time until which a peer's unsent epochs may be delayed; 0: send them now. */
uint64_t replica_follower_commit_delay_ns(const struct replica *r, uint8_t peer);
/* Follower: handles the flags of an accepted PROPOSE. */
void replica_follower_commit_heard(struct replica *r, uint64_t seq, uint8_t flags);
/* Follower: commits the epochs that it can acknowledge and that its leader holds. */
void replica_follower_commit_advance(struct replica *r, uint64_t acknowledged);
/* The peer has restarted. If it was the leader, what it held no longer counts toward a quorum. */
void replica_follower_commit_forget(struct replica *r, uint32_t peer);

/* ---- relay.c ---- */

/* Counts the bodies of a newly proposed epoch that only the leader received. */
void replica_relay_proposed(struct replica *r, struct epoch *e);
/* Sends those bodies to a peer, just before the epoch. */
void replica_relay_bodies(struct replica *r, uint8_t peer, const struct epoch *e);
/* Whether lightly loaded gateways may send their bodies to the leader only. */
bool replica_relay_offered(const struct replica *r);

/* ---- leadership.c ---- */
void replica_lead_raise_promise(struct replica *r, uint64_t term, uint8_t winner, uint64_t token);
void replica_lead_append_promise(struct replica *r);
void replica_lead_step_down(struct replica *r);
void replica_lead_heard(struct replica *r, uint8_t peer, uint64_t term);
void replica_lead_prepare_frame(struct replica *r, const struct replica_event_frame *frame);
void replica_lead_promise_frame(struct replica *r, const struct replica_event_frame *frame);
void replica_lead_ping_frame(struct replica *r, const struct replica_event_frame *frame);
void replica_lead_pong_frame(struct replica *r, const struct replica_event_frame *frame);
void replica_lead_handover_frame(struct replica *r, const struct replica_event_frame *frame);
void replica_lead_key(struct replica *r, uint64_t revision, uint64_t term, uint8_t node, bool ours);
void replica_lead_campaign_result(struct replica *r, uint64_t revision, uint64_t term,
                                  uint64_t token, bool won, bool late);
/* To one of `nodes`, or to any voter if that is 0. Returns whether it found one. */
bool replica_lead_handover(struct replica *r, uint8_t nodes);
void replica_lead_tick(struct replica *r);
void replica_lead_adopted_epoch(struct replica *r, const uint8_t *bytes, uint32_t length);
void replica_lead_adoption_failed(struct replica *r);
bool replica_lead_hears(const struct replica *r);

/* ---- ring.c ---- */

/* Recomputes members.distance after the voters or the preferred zone have changed. */
void replica_ring_update(struct replica *r);
/* 1 for the voter that campaigns first after the last leader. */
static inline uint8_t replica_lead_distance(const struct replica *r) {
    return r->members.distance[r->last_leader < WIRE_NODES_MAX ? r->last_leader : WIRE_NODES_MAX];
}

/* ---- members.c ---- */

/* If the incarnation is newer than the known one, nothing that the peer sent before counts. */
void replica_peer_restarted(struct replica *r, uint8_t peer, uint64_t incarnation);
void replica_members_registered(struct replica *r, const uint64_t *newest, uint8_t removed);
/* The membership after epoch `seq`, from base_seq to last_seq. */
const struct wire_members *replica_members_at(const struct replica *r, uint64_t seq);
uint64_t replica_members_id(const struct replica *r, uint64_t seq); /* of the same */
void replica_members_append(struct replica *r, struct epoch *e);
void replica_members_undo(struct replica *r, const struct epoch *e);
/* Sets the membership at base_seq to a snapshot's record, or to genesis for NULL. */
void replica_members_reset(struct replica *r, const struct wire_members *record);
/* Sends a frame that ends with the membership at `seq`. At most once in a step. */
void replica_members_send(struct replica *r, uint8_t peer, enum wire_kind kind, uint8_t flags,
                          const void *payload, size_t length, uint64_t seq);
struct wire_members replica_members_of_frame(const struct replica *r,
                                             const struct replica_event_frame *frame,
                                             size_t fixed_bytes);

/* ---- members_change.c: all for a leader ---- */

void replica_members_request(struct replica *r, const struct wire_members_change *change,
                             uint64_t nonce);
/* Whether a record waits to be proposed. */
static inline bool replica_members_due(const struct replica *r) {
    return (r->members.now.next_voters | r->change.wanted.members) != 0;
}
/* Takes the record that is due. */
struct wire_members replica_members_next(struct replica *r);
void replica_members_tick(struct replica *r);
/* This node, and the peers that acknowledge its epochs and have responded recently. */
uint8_t replica_members_responsive(const struct replica *r);
/* How far a peer's execution is behind; UINT64_MAX: unknown, or more than LAG_SAMPLES reach. */
uint64_t replica_members_lag_ns(const struct replica *r, uint8_t peer);

/* ---- election_timeout.c ---- */
void replica_timeout_pass(struct replica *r);
void replica_timeout_pass_end(struct replica *r);
void replica_timeout_update(struct replica *r);
void replica_timeout_takeover(struct replica *r);
void replica_timeout_deposed(struct replica *r);
void replica_timeout_lives(struct replica *r, uint8_t peer);
/* So long after the leader's last frame this node tries. */
uint64_t replica_timeout_delay_ns(const struct replica *r);
uint64_t replica_timeout_contact_ns(const struct replica *r);

/* ---- fetch.c ---- */
void replica_fetch_vector_frame(struct replica *r, const struct replica_event_frame *frame);
void replica_fetch_bodies_frame(struct replica *r, const struct replica_event_frame *frame);
void replica_fetch_gone_frame(struct replica *r, const struct replica_event_frame *frame);
void replica_fetch_not_yet_frame(struct replica *r, const struct replica_event_frame *frame);
void replica_fetch_epochs_frame(struct replica *r, const struct replica_event_frame *frame);
void replica_fetch_epoch_frame(struct replica *r, const struct replica_event_frame *frame);
void replica_fetch_epoch_gone_frame(struct replica *r, const struct replica_event_frame *frame);
void replica_fetch_want(struct replica *r, struct range *g, uint64_t at_ns);
void replica_fetch_epochs(struct replica *r, enum epoch_fetch_purpose purpose, uint8_t peer,
                          uint64_t to_seq);
void replica_fetch_tick(struct replica *r);
uint64_t replica_hop_ns(const struct replica *r);
uint64_t replica_fetch_wait_ns(const struct replica *r);
/* How long after the last one positions are told again, by the bodies that came since. */
uint64_t replica_vector_pause_ns(const struct replica *r, uint64_t bodies_then);

/* ---- divergence.c ---- */
void replica_divergence_vector(struct replica *r, uint8_t peer, uint64_t seq,
                               const struct wire_hash *result);
void replica_divergence_executed(struct replica *r);
static inline bool replica_quarantined(const struct replica *r) {
    return r->quarantined_seq != 0;
}

/* ---- repair.c ---- */
static inline bool replica_damaged(const struct replica *r) {
    return (r->repair.damage.bound_seq | r->repair.damage.torn_term) != 0;
}
static inline bool log_before(uint64_t term, uint64_t seq, uint64_t other_term,
                              uint64_t other_seq) {
    return term != other_term ? term < other_term : seq < other_seq;
}
/* The next four require replica_damaged. */
void replica_repair_tick(struct replica *r);
void replica_repair_recovered_frame(struct replica *r, const struct replica_event_frame *frame);
void replica_repair_append(struct replica *r, const uint8_t *bytes, uint32_t length,
                           uint64_t last_term, uint64_t last_seq);
bool replica_repair_may_campaign(const struct replica *r);
void replica_repair_salvaged(struct replica *r, bool has_failed);
/* What this node's promise says of its damage: returns its flags. */
uint8_t replica_repair_promise(const struct replica *r, struct wire_damage *ret_bound);
/* Whether the valid promises prove that nothing beyond the best log was committed. */
bool replica_repair_vouched(const struct replica *r, const struct promise *best, uint8_t valid);
void replica_repair_published(struct replica *r, uint64_t term, uint64_t seq,
                              const struct wire_hash *hash);
void replica_repair_seek_published(struct replica *r); /* on each tick while it is missing */
void replica_repair_stop_abandoned(struct replica *r);
/* Whether a log that ends there, or our own, may contain the published epoch. Both note a failure. */
bool replica_repair_may_adopt(struct replica *r, uint64_t last_term, uint64_t last_seq);
bool replica_repair_has_published(struct replica *r);
/* Whether a winner would give up the published epoch by truncating its log from `seq` on. */
bool replica_repair_cuts_published(struct replica *r, uint64_t seq);

/* ---- recovery.c ---- */
/* Whether these nodes intersect every quorum. */
bool replica_recovery_meets_quorums(const struct wire_members *members, uint8_t nodes);
void replica_recovery_recover_frame(struct replica *r, const struct replica_event_frame *frame);
void replica_recovery_recovered_frame(struct replica *r, const struct replica_event_frame *frame);
void replica_recovery_epoch(struct replica *r, const uint8_t *bytes, uint32_t length);
void replica_recovery_failed(struct replica *r);
void replica_recovery_tick(struct replica *r);
void replica_recovery_want_snapshot(struct replica *r, uint8_t peer);
void replica_recovery_restore_range(struct replica *r, uint64_t range, uint64_t owner,
                                    uint32_t position, bool open, bool for_good);
bool replica_recovery_lost(const struct replica *r);
void replica_recovery_learn(struct replica *r, const uint8_t *bytes, uint32_t length);
void replica_recovery_restored(struct replica *r, const struct replica_event_restored *restored);
void replica_recovery_replay_epoch(struct replica *r, const uint8_t *bytes, uint32_t length,
                                   uint64_t commit_seq);
void replica_recovery_replay_end(struct replica *r);

static inline uint32_t peers_count(const struct replica *r) {
    return r->node_limit;
}
static inline uint64_t repeat_first_ns(const struct replica *r, const struct peer *p) {
    uint64_t least_ns = r->config.durable ? REPEAT_MIN_DURABLE_NS : REPEAT_MIN_NS;
    return 4 * p->rtt_ns > least_ns ? 4 * p->rtt_ns : least_ns;
}
static inline bool is_peer(const struct replica *r, uint32_t i) {
    return wire_nodes_have(r->peer_mask, i);
}
static inline bool is_voter(const struct replica *r, uint32_t i) {
    return wire_nodes_have(wire_members_voting(&r->members.now), i);
}
/* How many batches of epochs or bodies are requested from this peer at once. */
static inline uint32_t fetch_batches(const struct peer *p) {
    uint64_t batches = 1 + p->rtt_ns / FAR_RTT_NS;
    return batches < FAR_BATCHES_MAX ? (uint32_t)batches : FAR_BATCHES_MAX;
}
#endif
