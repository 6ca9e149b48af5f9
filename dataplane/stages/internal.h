/* The dataplane's inside, shared by the files of this room.
 *
 *   gateways --> ingress --asks--> gossip (replica, journal) --orders--> execute (runtime)
 *      ^           ^  ^                |  ^      ^                          |   |
 *      |           |  '---answers------'  |      '-------done---------------'   |
 *      |           '----------------------+-----------results-------------------'
 *      '-- frames                         '--bodies, frames--> fetch --> nodes
 *                                                              (gossip: its own port)
 *
 *   wiring.def which stages and rings there are: read it first
 *   open.c     what all of it is made of, in order
 *   stage.c    threads, the pass of a thread
 *   standby.c  runs the stages that share the thread of execute during a long call
 *   ingress.c  gateways: bodies in, answers and results out. One for each receive queue
 *   fetch.c    nodes: missing bodies in and out
 *   gossip.c   nodes: frames in and out; what comes of the replica's steps
 *   control.c  what the control plane and the journal say to the replica
 *   execute.c  the runtime: epochs and results
 *   state.c    its snapshots
 *   snapshot_pace.c when they start, and how they slow admission
 *   state_start.c the start from disk
 *   deployed.c applications that come while the cluster runs
 *   facts.c    the status page
 *   directory.c the addresses of nodes, for the ports and for gateways
 *   memory.c   what all of it takes
 *
 * Every stage is run by one thread and owns what its struct holds. Shared are: bodies' bytes (a
 * slot is written by the stage that took it, before it tells gossip, and read until gossip frees
 * it), the epochs' bytes that an order points to (the replica keeps them until they are executed),
 * and the atomics of struct stage. */
#ifndef MAROON_STAGE_INTERNAL_H
#define MAROON_STAGE_INTERNAL_H

#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>

#include "common/contention.h"
#include "common/parts.h"
#include "common/queue.h"
#include "dataplane/port/port.h"
#include "dataplane/replica/replica.h"
#include "dataplane/stages/bodies.h"
#include "dataplane/stages/fresh.h"
#include "dataplane/stages/read_table.h"
#include "dataplane/stages/served.h"
#include "dataplane/stages/snapshot_plan.h"
#include "dataplane/stages/snapshots.h"
#include "dataplane/stages/stage.h"
#include "dataplane/stages/standby.h"
#include "dataplane/stages/storage.h"
#include "dataplane/stages/throttle.h"
#include "dataplane/stages/trail.h"
#include "dataplane/stages/usage.h"
#include "proto/caller.h"
#include "proto/retired.h"
#include "proto/wire_digest.h"
#include "proto/wire_record.h"
#include "runtime/runtime.h"
#include <maroon/error.h>

#define INGRESS_MAX NET_QUEUES_MAX
#define STAGE_THREADS_MAX (CONFIG_STAGE_THREADS + INGRESS_MAX - 1)
#define PASS_INTERVAL_NS 1000000u /* of the thread of gossip, unless it stands still */
#define STAGE_EXECUTE 3           /* after enum wire_stage's three: its bit in worker.stages */
/* free slots that lie ready for a stage that takes bodies; power of two */
#define SLOTS_AHEAD 1024
#define SLOTS_AT_ONCE 32        /* of those that it takes */
#define RESULT_PIECE_BYTES 1168 /* with its frame they fill WIRE_PACKET_SENT_BYTES */
#define PIECES_COUNT 256
#define RESULT_AHEAD_BYTES 65536 /* of a long result sent unasked */
#define RESULT_INLINE_BYTES 72
#define RANGE_CACHE 4096 /* range -> gateway, direct mapped */
#define GATEWAY_BITS 12  /* of a gateway's number: its peer's; above them its ingress's */
#define GATEWAY_NONE UINT32_MAX

/* ---- messages ---- */

/* To gossip, of gateways and of bodies that came by fetch. */
enum ask_kind {
    ASK_BODY = 1,
    ASK_QUERY,
    ASK_RENEW,
    ASK_RANGE_REQUEST,
    ASK_RANGE_CLOSE,
    ASK_REFUSED /* the control plane should say it */
};

struct refused { /* a HELLO */
    struct net_address address;
    uint64_t theirs, ours; /* configuration ids */
    uint8_t drop, role, index, stage;
    char cluster[WIRE_CLUSTER_BYTES];
};

/* Who asks for a result: a caller, or a gateway on its own behalf. */
struct asker {
    uint32_t nonce : 31; /* of the TX_QUERY_AS; 0: a gateway */
    uint32_t is_operator : 1;
    union {
        uint8_t caller_digest[CALLER_DIGEST_BYTES];
        uint8_t owner[sizeof(uint64_t)]; /* the gateway's token */
    };
};

struct ask {
    uint32_t kind, gateway;
    union {
        struct replica_event_body body;
        struct {
            struct wire_tx_query query;
            struct asker asker;
        };
        struct wire_range_renew renew;
        struct wire_range_request request;
        struct wire_range_close close;
        struct refused refused;
    };
};

/* A frame of the fetch port, either way. */
struct parcel {
    uint64_t incarnation, packet_number; /* received */
    uint16_t length_bytes;
    uint8_t peer, kind, flags;
    uint8_t payload[WIRE_PACKET_MAX_BYTES];
};

/* All but the payload. */
static inline void parcel_address(struct parcel *parcel, const struct net_received *received,
                                  const struct wire_frame *frame) {
    parcel->incarnation = received->peer->incarnation;
    parcel->packet_number = received->header.packet_number;
    parcel->length_bytes = frame->length_bytes;
    parcel->peer = received->peer->index;
    parcel->kind = frame->kind;
    parcel->flags = frame->flags;
}

/* To ingress, for a gateway. */
enum answer_kind {
    ANSWER_FRAME = 1,
    ANSWER_PROGRESS,
    ANSWER_GRANT,
    ANSWER_RESULT,
    ANSWER_READ,        /* the last piece returns the read to its table */
    ANSWER_READ_RETURN, /* for read_table_offer */
    ANSWER_TX_STATE
};
struct answer {
    uint8_t kind;
    union {
        uint8_t frame_kind;  /* FRAME: enum wire_kind */
        uint8_t frame_flags; /* PROGRESS, RESULT, TX_STATE */
    };
    uint16_t length_bytes; /* FRAME: of the payload. RESULT, READ: of the piece */
    uint32_t gateway;      /* GATEWAY_NONE: whoever has the range (RESULT), the owner (GRANT) */
    union {
        uint8_t payload[40];
        struct wire_range_grant grant;
        struct {
            struct wire_vector vector;
            struct wire_vector_entry entry;
        } progress;
        struct {
            union {
                struct wire_result head;
                struct wire_read_result read;
            };
            union {
                uint64_t owner;  /* gateway is GATEWAY_NONE: whose it is */
                struct read *of; /* READ, READ_RETURN */
            };
            union {
                uint8_t bytes[RESULT_INLINE_BYTES];
                uint8_t *piece; /* of more: one of execute's, given back */
            };
        } result;
    };
};

/* To execute. The path of a SNAPSHOT ("": local) or RESTORE is the next one in `order_paths`: it
 * would make every epoch's message five cache lines longer. */
enum order_kind { ORDER_EPOCH = 1, ORDER_RESULT, ORDER_SNAPSHOT, ORDER_RESTORE, ORDER_CONTINUE };
struct order {
    uint32_t kind;
    union {
        uint32_t gateway;  /* RESULT */
        uint32_t delivery; /* EPOCH */
    };
    uint64_t seq; /* EPOCH: the rest is in stage.deliveries[delivery] */
    uint64_t id;  /* RESULT */
    uint32_t owner_mark, offset_bytes, length_bytes;
    struct asker asker;
};

/* From execute. The path of a SNAPSHOT or RESTORE is the next one in `done_paths`. */
enum done_kind { DONE_EPOCH = 1, DONE_SNAPSHOT_BEGUN, DONE_SNAPSHOT, DONE_RESTORE, DONE_HASH };
struct done {
    uint32_t kind;
    int error;
    bool local;               /* SNAPSHOT */
    bool keys_held;           /* EPOCH: the state remembers idempotency keys */
    bool of_cluster;          /* EPOCH: a step or a setting; the status has what rules now */
    uint32_t imported_ranges; /* EPOCH */
    uint64_t due_us;          /* EPOCH: when the state has something to do by itself */
    uint64_t seq;             /* of the epoch, the snapshot, the state */
    struct wire_hash hash;    /* EPOCH: result hash. HASH: of the state */
};

struct path {
    char text[MAILBOX_PATH_MAX];
};

/* ---- stages ---- */

struct worker { /* a thread */
    struct stage *stage;
    struct sleeper sleeper;
    pthread_t thread;
    uint32_t number, stages; /* bits of enum wire_stage and STAGE_EXECUTE */
    struct ingress *ingress; /* NULL: it runs none */
    int cpu;                 /* -1: not pinned */
    uint64_t now_ns, now_us, wall_us, work;
    uint64_t wall_read_ns, wall_ahead_us; /* of the monotonic clock, modulo 2^64 */
    _Atomic uint64_t pass_ns;             /* now_ns, for other threads; 0: no pass yet */
    uint64_t busy_ns, loop_ns, shared_ns;
    struct {
        uint64_t current_ns, previous_ns; /* in two periods */
        uint64_t period_end_ns;
    } longest_pass;
    struct {                         /* of the time stamp counter */
        uint64_t at;                 /* since then it is the next stage's that has work */
        uint64_t of[MAILBOX_STAGES]; /* with work, since `shared` */
        uint64_t shared, shared_ns;  /* when they went to the status */
    } ticks;
    uint64_t turn_ns; /* when it last let others have the core */
    uint32_t idle_passes;
    struct contention contention;
    bool blocks; /* instead of polling, because other threads need the core */
    bool rests;  /* had little work of late */
};

/* Of one receive queue. A gateway comes to the same one as long as it lives: the interface spreads
 * senders, not packets. All are one session of this node; each knows its own gateways. */
#define INGRESS_BODIES WIRE_DIGEST_BODIES_MAX
static_assert(INGRESS_BODIES <= REPLICA_BODIES_MAX, "one event");
struct ingress {
    struct stage *stage;
    struct worker *worker;
    struct port port;
    uint32_t first_gateway; /* its gateways' numbers count from here: its place << GATEWAY_BITS */
    uint32_t slots[SLOTS_AT_ONCE + INGRESS_BODIES], slot_count; /* ready, and given back */
    uint32_t results_sent; /* and not counted in the status yet */
    /* taken, and not hashed yet: some at once take less */
    struct replica_event_body bodies[INGRESS_BODIES];
    struct wire_body_bytes body_bytes[INGRESS_BODIES];
    uint32_t body_count;
    uint32_t stepped_count;     /* of bodies that went past the queue in this pass */
    uint32_t directory_version; /* of `directory`; 0: there is none yet */
    struct wire_directory directory;
    struct read_table read_table;
#define WIRING_QUEUE_RING(name, type, room, from, to, wakes, carries) struct queue name;
#include "dataplane/stages/wiring.def"
};

struct fetch {
    struct worker *worker;
    struct port port;
    uint32_t slots[SLOTS_AT_ONCE], slot_count;
    uint32_t directory_version; /* that the port follows */
};

/* Epochs of a peer's journal that are being taken, out of a mapped file. */
struct learn {
    const uint8_t *bytes; /* NULL: none */
    size_t count, at;
    uint64_t moved_ns; /* when something was taken last */
    uint8_t peer;
    bool is_salvage;
    struct wire_salvage salvage;
};

#define ROOMS_MAX 64

struct gossip {
    struct worker *worker;
    struct port port;
    struct replica *replica;
    const struct asker *asker; /* of the query that the replica is handling; otherwise NULL */
    void *replica_memory;
    void *rooms[ROOMS_MAX]; /* more of it, each at least doubling some part */
    uint32_t room_count;
    struct replica_actions *actions;
    struct storage *storage;  /* NULL in memory mode */
    uint64_t dumped_seq;      /* of the newest dump in the store; 0: none */
    uint64_t snapshot_mark;   /* what the journal keeps of the one being written */
    bool snapshot_asked;      /* a local one is under way */
    bool epoch_filled;        /* mailbox_epoch, and the control plane does not know it yet */
    uint32_t imported_ranges; /* runtime_import_ranges */
    uint64_t range_floor;     /* above every range known here */
    bool ranges_full;         /* none should be granted */
    uint64_t ranges_full_ns;  /* when that was told; 0: never */
    uint32_t delivery;        /* last one given out */
    uint64_t facts_at_ns;
    struct {
        uint64_t generation, led_term;
    } members_told;               /* by MAILBOX_UP_MEMBERS */
    uint64_t trails_told;         /* of those that were lost */
    bool cut_off;                 /* packets of full size do not reach a quorum */
    uint64_t fetches_seen;        /* of the replica's requests: what was sent was lost */
    uint64_t handed_over_ns;      /* the last wait for machine code that was a reason for it */
    struct {                      /* for the histograms, as of the last pass */
        uint64_t proposed_ns[64]; /* by seq modulo 64: W is at most that */
        uint64_t last_seq, commit_seq, term, heard_ns, takeover_ns;
        bool led;
    } pace;
    struct mailbox_facts facts;
    struct throttle throttle;
    struct learn learn;
    struct fresh fresh;
    uint64_t fresh_at_ns; /* when it is looked at again */
};

struct reads {
    struct read *held, *last_held; /* a list of those that cannot run yet */
    uint32_t turn;                 /* of the ingresses */
    int64_t credit_ns;             /* of time, by what epochs took; < 0: they took more than that */
    uint64_t record_until_ns;      /* the runtime records changes for watches; 0: it does not */
};

/* Then the other stages on the thread have their turn, as soon as a transaction ends. */
#define EXECUTE_PASS_NS UINT64_C(500000)
/* So many times longer at most when epochs wait; a leader is missed sooner. */
#define EXECUTE_TURNS_LEADER 4
#define EXECUTE_TURNS_FOLLOWER 8

struct execute {
    struct worker *worker;
    struct runtime *runtime;
    struct runtime_body *bodies;
    struct key_files *key_files;
    struct snapshots *snapshots;
    struct snapshot_plan plan;
    struct {
        bool for_peer, truncates; /* the snapshot that is being written answers these orders */
        bool ordered;             /* by the node itself; this one does not truncate the journal */
        bool stopping;
        uint64_t seq;         /* of the newest local snapshot that is intact */
        uint64_t damaged_seq; /* the last epoch of the chain that was found damaged at the start */
        uint64_t due_busy_ns; /* the next is due when execution has taken this long */
        uint64_t began_ns;    /* of the one that is being written; 0: there is none */
    } saving;
    struct trail *trail;           /* NULL: peers get what came since a snapshot from the journal */
    struct epoch_tap *tap;         /* the mailbox's */
    bool trail_on;                 /* or ending */
    bool snapshot_on, handed_over; /* the runtime is being copied; is gossip's until CONTINUE */
    struct {
        bool ordered; /* waits or is under way */
        struct path path;
    } snapshot, restore;     /* snapshot: for peers */
    bool local_ordered;      /* a local snapshot */
    uint64_t unfinished_seq; /* executed, and gossip does not know it yet; 0: none */
    bool of_cluster;         /* and it was a step or a setting */
    bool put_off;            /* in the last pass, for what others wait for */
    struct deployed *deployed;
    bool waits;         /* `waiting` cannot be executed yet: it needs machine code, or the disk */
    bool under_way;     /* a part of `waiting` is executed: the state is for nobody to see */
    uint64_t began_ns;  /* of this pass; the standby advances the worker's clock */
    uint64_t end_ns;    /* of this pass */
    bool ended;         /* it is */
    uint64_t looked_ns; /* at the clock, */
    uint64_t looked_ticks; /* by the time stamp counter, or 0 when calls were long, */
    uint32_t unlooked;     /* and behind so many more calls it is not */
    uint64_t transactions; /* executed of `waiting` so far */
    struct order waiting;
    struct runtime_snapshot_info restored;
    uint64_t hash_at_ns, hash_seq;
    uint64_t hash_retry_ns, hash_transactions; /* see hash_is_postponed */
    uint64_t hash_ns;                          /* that this turn of hashing took so far */
    uint32_t hash_pages;                   /* that may be hashed ahead in it; 0: it has not begun */
    uint64_t reclaim_at_ns;                /* when the next sweep starts */
    uint64_t settings_at_ns, settings_seq; /* as told last */
    uint64_t untaken_at_ns; /* when a service without a gateway is reported; 0: there is none */
    struct runtime_lateness_probe lateness;
    uint8_t teller; /* of the epoch under way */
    uint8_t *result_buffer;
    uint8_t *pieces;
    struct reads reads;
    struct served served;
    struct usage usage;
};

struct delivery {
    const uint8_t *epoch;
    struct wire_hash hash;
    uint32_t count;
    uint8_t teller; /* node that tells its results; REPLICA_NODE_NONE: who leads */
    struct replica_delivered_body *bodies;
};

/* What the parts of a stage are made from, and say when they cannot be. */
struct opening {
    struct replica_config replica;
    size_t replica_bytes;
    char *text; /* NET_TEXT_BYTES */
};

struct stage {
    struct stage_setup setup;
    struct wire_body_key body_key;
    struct parts parts;      /* their table is in stage.c */
    struct opening *opening; /* NULL once all are there */
    struct worker workers[STAGE_THREADS_MAX];
    uint32_t worker_count;
    struct bodies bodies; /* slots: see above. The free list is gossip's */
    struct ingress ingress[INGRESS_MAX];
    uint32_t ingress_count;
    _Atomic uint64_t range_gateways[RANGE_CACHE]; /* range << 16 | number of the gateway */
    struct gossip gossip;
    struct fetch fetch;
    struct execute execute;
    struct standby standby;
#define WIRING_RING(name, type, room, from, to, wakes, carries) struct queue name;
#include "dataplane/stages/wiring.def"
    /* deliver_max, from the first again when none is under way: warm */
    struct delivery *deliveries;
    struct mailbox_status *status;
    uint64_t rest_us; /* longest sleep at rest */
    _Atomic bool stop, failed, failed_told, leads, pressed;
    _Atomic bool is_starting;      /* until stage_open returns */
    _Atomic bool wants_truncation; /* so that expired key files can be deleted */
    _Atomic bool saves;            /* execute writes a snapshot after `stop` */
    struct {
        _Atomic uint64_t truncating, full; /* the last of each kind */
    } snapshot_bytes;
    struct {                           /* from execute to gossip, except for has_turn */
        _Atomic uint64_t remaining_ns; /* until the ordered snapshots are written; 0: none is on */
        _Atomic uint64_t copied_bytes, copied_max_bytes; /* of pages that changed meanwhile */
        _Atomic bool wants_turn, has_turn;               /* for a snapshot that shortens a replay */
    } pace;
    _Atomic bool tells;              /* stage_tells */
    _Atomic bool peer_behind;        /* one lacks epochs that memory keeps no more */
    _Atomic int trail_error;         /* of status->trails_lost, the newest */
    _Atomic uint64_t reads_until_ns; /* the state may be shown until then */
    _Atomic uint64_t catch_up_ns;    /* until then, a long call explains why execution lags */
    _Atomic bool serves;             /* level_is_served, for the executed level */
    _Atomic uint64_t
        body_ns; /* when the last body came, to a millisecond, or a durable call went on */
    struct {
        _Atomic uint32_t version; /* rises when one of the others changes */
        _Atomic uint8_t peers;    /* as in the facts */
        _Atomic bool has_leader;  /* for WIRE_HELLO_HAS_LEADER */
        uint32_t sequence;        /* gossip only: of the mailbox's directory */
        uint64_t generation;      /* gossip only: of the committed membership */
    } directory;
    int failed_error;
    char failed_text[MAILBOX_PATH_MAX];
};

/* Slots for bodies, with those that lie ready for stages on other threads. */
uint32_t stage_body_count(const struct config *g);

/* What of a replica's config is said by the keys; the rest is the identity's. memory.c */
void stage_replica_limits(const struct config *g, struct replica_config *ret_config);
void stage_runtime_limits(const struct config *g, struct runtime_config *ret_config);

/* The longest sleep at rest, for take-overs that begin after this silence at the earliest. */
uint64_t stage_rest_us(uint64_t silence_ns);

uint64_t stage_clock_ns(void);

/* Around each step of housekeeping on the execution thread. Each makes a system call. The other stages are
 * lent in between, as during a call, so the step must not use them or the struct worker (standby.h). */
uint64_t stage_housekeeping_begin(struct stage *s);
void stage_housekeeping_end(struct stage *s, uint64_t began_cpu_ns, const char *step);

/* Before its thread runs: its clocks have a value from the start. */
void stage_worker_begin(struct worker *worker);

/* Any stage: the node ends, and says why. The first one counts. */
void stage_fail(struct stage *s, int error, const char *text);

/* Bodies have come to `worker`, the caller's. False: too much waits for the disk, and they are not taken. */
bool stage_takes_bodies(struct stage *s, const struct worker *worker);

/* A slot for one of them, or BODIES_SLOT_NONE. Slots come ready from gossip through `slots`, some at a
 * time. A stage that shares its thread takes them where they lie: the last one given back, which is still
 * in the cache. */
static inline uint32_t stage_free_slot(struct stage *s, const struct worker *worker,
                                       struct queue *slots, uint32_t *ready, uint32_t *ready_count,
                                       uint32_t length_bytes) {
    if (worker == s->gossip.worker)
        return s->bodies.free_count ? stage_bodies_next(&s->bodies, length_bytes)
                                    : BODIES_SLOT_NONE;
    if (!*ready_count)
        *ready_count = queue_take(slots, ready, SLOTS_AT_ONCE);
    return *ready_count ? ready[--*ready_count] : BODIES_SLOT_NONE;
}

/* Both for the body of a BODY frame, which is copied into its slot: *ret_body is filled but for gateway and
 * digest. False, counted at `port`: it is not taken. */
bool stage_take_body(struct stage *s, const struct worker *worker, struct port *port,
                     struct queue *slots, uint32_t *ready, uint32_t *ready_count,
                     const struct wire_frame *frame, struct replica_event_body *ret_body);

/* The digest of a body that stage_take_body took. */
void stage_hash_body(const struct stage *s, struct replica_event_body *event);

/* Puts a HELLO that was refused at `port` and should be said into `queue`, to gossip. */
void stage_refusal_tell(struct port *port, enum wire_stage stage, uint64_t now_us,
                        struct queue *queue);
static inline void stage_refusals(struct port *port, enum wire_stage stage, uint64_t now_us,
                                  struct queue *queue) {
    if (port_refused(port))
        stage_refusal_tell(port, stage, now_us, queue);
}

/* The slot could not be given on: back to where it was taken. */
void stage_return_slot(struct stage *s, const struct worker *worker, uint32_t *ready,
                       uint32_t *ready_count, uint32_t slot);

int stage_ingress_open(struct ingress *in); /* its read table */
uint32_t stage_ingress_poll(struct ingress *in);
uint32_t stage_ingress_send(struct ingress *in); /* answers and results; flushes */
/* A piece of a result or a read's answer, past the queue. Only on the thread of this ingress. */
void stage_ingress_piece(struct ingress *in, const struct answer *answer, const uint8_t *bytes);

uint32_t stage_fetch_poll(struct stage *s);
uint32_t stage_fetch_send(struct stage *s);

uint32_t stage_gossip_poll(struct stage *s);
void stage_gossip_send(struct stage *s); /* what a poll left for after the results */
void stage_step(struct stage *s, struct replica_event *event); /* and does what comes of it */
void stage_step_bodies(struct stage *s, const struct replica_event_body *bodies, uint32_t count);
uint32_t stage_control_poll(struct stage *s);
void stage_refuse_range(struct stage *s, const struct wire_range_request *request); /* EXHAUSTED */
uint32_t stage_done_poll(struct stage *s);    /* what execute has done */
uint32_t stage_storage_poll(struct stage *s); /* what is stable; a snapshot when it is time */
/* Before each TICK: fills in what snapshots ask of the replica. */
void stage_snapshot_pace(struct stage *s, struct replica_event *event);
bool stage_snapshot_may_truncate(struct stage *s); /* whether to order one for the journal now */
void stage_ask_control(struct stage *s, const struct replica_action *a);
void stage_tell_verdict(struct stage *s, const struct replica_action *a);
void stage_facts_poll(struct stage *s);
/* Each pass: how long epochs take from proposal to commit, and how long a leader is silent. */
void stage_facts_pace(struct stage *s);
void stage_facts_epoch(struct stage *s); /* fills mailbox_epoch */

void stage_execute_begin(struct stage *s); /* there is a runtime */
uint32_t stage_execute_poll(struct stage *s);
/* A piece of an answer that is filled but for the piece, which is copied. */
void stage_put_piece(struct stage *s, struct ingress *to, struct answer *answer,
                     const uint8_t *bytes, uint32_t length);
void stage_reads_judge(struct stage *s); /* gossip: may the state be shown? */
/* Execute, after epochs or not. Within an epoch none is answered. */
uint32_t stage_reads_poll(struct stage *s, bool executed);
bool stage_reads_wait(const struct stage *s);
bool stage_reads_first(const struct stage *s);   /* before the next epoch */
void stage_execute_snapshot(struct stage *s);    /* one was ordered: it waits */
bool stage_execute_waits(const struct stage *s); /* something is left to do */
/* Puts the settings that rule, and how durable calls do, on the status page. Whoever has the runtime. */
void stage_settings_tell(struct stage *s);
uint32_t stage_setting_told(const struct stage *s, enum wire_setting setting); /* 0: none yet */
/* A gateway lives; it says what it can take, and is told what rules (limits.c). */
void stage_limits_heard(struct ingress *in, const struct net_peer *peer, uint32_t number);
void stage_limits_take(struct ingress *in, struct net_peer *peer, uint32_t number,
                       const struct wire_frame *frame);
/* The replica gets room for what the settings say that were told. */
void stage_make_room(struct stage *s);
uint32_t stage_state_poll(struct stage *s);
bool stage_state_wanted(const struct stage *s);   /* as a whole: to copy or to replace it */
bool stage_state_has_work(const struct stage *s); /* that does not wait for the disk */
void stage_state_save(struct stage *s);           /* execute, after its last pass */
/* The state of `seq` is on disk, and replaying what was executed since then takes `replay_ns`. */
void stage_state_saved(struct stage *s, uint64_t seq, uint64_t replay_ns);
void stage_done(struct stage *s, const struct done *done);
void stage_learn_begin(struct stage *s, uint8_t peer, const char *path);
uint32_t stage_learn_poll(struct stage *s);
void stage_ask_salvage(struct stage *s, const struct replica_action *a);
void stage_salvage_begin(struct stage *s, const struct mailbox_down *down);
void stage_learn_close(struct stage *s);
int stage_state_start(struct stage *s, const struct replica_config *config, char *ret_error);
void stage_tell_restored(struct stage *s); /* gossip, while the runtime is handed over */

/* Is an epoch on its way to execute whose results are told here, though another node leads? */
static inline bool stage_tells(const struct stage *s) {
    return atomic_load_explicit(&s->tells, memory_order_relaxed);
}

/* Who spoke of the range last, or GATEWAY_NONE. */
static inline uint32_t stage_range_gateway(const struct stage *s, uint64_t range) {
    uint64_t entry =
        atomic_load_explicit(&s->range_gateways[range % RANGE_CACHE], memory_order_relaxed);
    return entry >> 16 == range ? (uint32_t)(entry & 0xffff) : GATEWAY_NONE;
}

/* The one that knows the gateway, or for GATEWAY_NONE whoever has the range; the first for nobody. */
static inline struct ingress *stage_ingress_of(struct stage *s, uint32_t gateway, uint64_t range) {
    if (s->ingress_count == 1)
        return &s->ingress[0];
    gateway = gateway == GATEWAY_NONE ? stage_range_gateway(s, range) : gateway;
    uint32_t number = gateway == GATEWAY_NONE ? 0 : gateway >> GATEWAY_BITS;
    assert(number < s->ingress_count);
    return &s->ingress[number];
}

/* ---- directory.c ---- */

/* Makes a port follow the registered nodes, once the control plane has published them. */
void stage_directory_apply(struct stage *s, struct port *port, uint8_t kept_nodes);
/* Gossip, after it has published these facts. */
void stage_directory_poll(struct stage *s, const struct mailbox_facts *facts);
static inline bool stage_directory_changed(const struct stage *s, uint32_t version) {
    return atomic_load_explicit(&s->directory.version, memory_order_relaxed) != version;
}
/* Fetch and ingress, when it has changed. Ingress sends DIRECTORY to its gateways. */
void stage_directory_update_fetch(struct stage *s);
void stage_directory_update_ingress(struct ingress *in);
/* Sends DIRECTORY, if the gateway understands it. */
void stage_directory_send(struct ingress *in, struct net_peer *gateway);

/* ---- deployed.c: the execute stage's, but for stage_deployed_lead ---- */
int stage_deployed_open(struct stage *s);
void stage_deployed_close(struct stage *s);
void stage_deployed_machine(struct stage *s, struct runtime_machine *ret_machine);
/* The state has other code, perhaps: an order was executed, or a snapshot was taken. */
void stage_deployed_changed(struct stage *s);
uint32_t stage_deployed_poll(struct stage *s);
/* Whether the next epoch waits for machine code. */
void stage_deployed_waits(struct stage *s, bool waits);
/* Gossip's: a leader that waits for long hands over. */
void stage_deployed_lead(struct stage *s);

/* ---- key_waits.c ---- */

struct key_files_waiter stage_keys_waiter(struct stage *s);
/* During stage_open: the start cannot continue until a key file is read or written. */
void stage_keys_start_waits(struct stage *s);
/* Any thread: whether execution waits for a key file that it cannot read or write now. */
bool stage_keys_stall_execution(const struct stage *s);

#endif
