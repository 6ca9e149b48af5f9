/* The gateway library, inside: shared by client.c (its thread, open, close), client_calls.c (what
 * programs asked for, and their answers) and client_limits.c (how much may be asked).
 *
 * A call's way:   incoming --thread--> waiting --core takes it--> outstanding --result--> freed
 *                 incoming --thread--> queries --answered or timed out--> freed
 *                                      queries --may be a durable call's--> reading
 *                 incoming --thread--> reading --answered--> freed, or --only the order does--> waiting
 *                 outstanding --"begun"--> lasting --its end--> freed
 * It may be answered before (at its deadline, or when it is sent) and stays until its result; a durable
 * call that goes on does not.
 * Threads: incoming, facts and closing are guarded by mutex; the rest is the
 * library's thread's. A polled gateway has no thread: one caller at a time runs its passes, without locks.
 * Ownership: a call belongs to the list it is in. */
#ifndef MAROON_GATEWAY_CLIENT_INTERNAL_H
#define MAROON_GATEWAY_CLIENT_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "common/contention.h"
#include "common/sleeper.h"
#include "dataplane/port/port.h"
#include "gateway/call_pool.h"
#include "gateway/client_closure.h"
#include "gateway/client_system.h"
#include "gateway/client_watch.h"
#include "gateway/core/gateway_core.h"
#include "gateway/core/gateway_directory.h"
#include "gateway/core/gateway_reads.h"
#include "gateway/core/gateway_shed.h"
#include "gateway/core/gateway_tasks.h"
#include "gateway/core/gateway_watches.h"
#include "gateway/gateway.h"
#include "gateway/schedule/fair_queue.h"
#include "gateway/schedule/pacer.h"
#include "proto/reasons.h"

struct call {
    struct call *next, *previous;
    bool query, answer_when_sent, answer_when_accepted, answered, has_key;
    bool reads, never_ordered; /* mrn_gateway_read */
    bool system;               /* gateway_submit_system */
    bool is_id_told;           /* somebody may ask for `id`, so it stays the call's name */
    bool traced;               /* a struct wire_trace_context follows `bytes` */
    bool awaits;               /* gateway_await_as */
    bool waits_for_reader;     /* a read that no node serves now is repeated, instead of ordered */
    uint64_t id;               /* MRN_GATEWAY_ID_NONE: not sent, or sealed off */
    uint32_t owner_mark;       /* of a query, or of a durable call that goes on */
    uint32_t cluster_mark;     /* of the cluster in which `id` names this call; 0: not known */
    uint64_t cluster;          /* of a system call: the only one that may get it; 0: any */
    struct gateway_key_options key_options;
    uint64_t since_us, timeout_us, repeat_us;
    uint64_t deadline_us;   /* it times out then at the latest, whatever its phase; 0: not set */
    uint64_t not_before_us; /* of a query */
    uint64_t queued_us;     /* since then it waits to be sent */
    struct fair_item item;
    uint64_t responses_before_bytes; /* mrn_gateway.responses_bytes when the core took it */
    struct pacer_method *paced;      /* of an outstanding call; NULL: the pacer does not know it */
    uint64_t submitted_us;           /* of such a call: when the core took it */
    uint32_t service, method, length_bytes;
    uint8_t key[16], hash[16];
    uint8_t other_hash[16]; /* to try if `hash` is refused; equal to it if there is none */
    mrn_gateway_callback callback;
    void *user;
    struct mrn_gateway_caller *caller; /* NULL: anonymous */
    struct gateway_read read;
    void *answer_memory;       /* of a long one */
    struct gateway_task *task; /* of `lasting` */
    struct looked *looks;      /* a query that asks whether its id is a durable call's */
    struct parts *parts;       /* of a durable call's long response */
    struct call_pool *pool;    /* has the call and all its memory; NULL: the heap */
    /* If set, the thread runs this instead of putting the call in a list. It takes the call over. */
    void (*start)(struct mrn_gateway *g, struct call *call);
    struct client_closure closure; /* of a connection's call */
    uint8_t bytes[];
};

struct calls {
    struct call *first, *last;
    uint32_t count;
};

struct members { /* client_members.c */
    struct gateway_directory directory;
    bool follows; /* the session table has the directory's view */
    uint8_t member_slots, voter_slots;
    uint8_t slot_count; /* all that are in use are below it */
    struct member_slot {
        uint8_t index; /* of the node that the core knows under this slot */
        uint64_t incarnation;
        uint64_t poll_at_us;
    } slots[WIRE_NODES_MAX];
};

struct cluster_search { /* client_cluster.c */
    bool has_chosen;
    bool may_move; /* new transactions wait, because a move ends those that were sent in doubt */
    uint64_t heard_us, led_us; /* the `attended_us` at which a node, and a leader, was last heard */
    uint64_t greet_at_us;
    char conflict[GATEWAY_CAUSE_BYTES]; /* written under the mutex; "": the seeds agree */
    char silence[GATEWAY_CAUSE_BYTES];
};

struct mrn_gateway {
    struct mrn_gateway_config config;
    mrn_gateway_late_callback late; /* mrn_gateway_on_late_as */
    void *late_user;
    bool keeps_marks; /* gateway_keep_marks */
    struct net *net;
    struct port port;
    struct gateway_core *core;
    void *core_memory;
    struct gateway_core_config core_config;
    struct wire_limits cluster; /* as its leader said */
    uint32_t said_kept;         /* that so many may be unanswered here */
    _Atomic bool follows, told;
    _Atomic uint32_t transaction_bytes, outstanding_max;
    uint64_t owner, now_us;
    uint64_t attended_us; /* a clock on which a pause in polling lasts one second at most */
    uint64_t resent_seen;
    uint8_t leader;                 /* of nodes; 255: none is known */
    bool leader_resigned;           /* its latest vector says that it no longer leads */
    _Atomic bool commits_stopped;   /* the leader's latest vector says so */
    uint64_t leader_seen_us;        /* the last `attended_us` with a leader, or without any node */
    _Atomic bool is_cluster_old;    /* gateway_is_cluster_old */
    _Atomic uint64_t leaderless_us; /* gateway_leaderless_us */
    _Atomic uint32_t refusal;       /* gateway_refusal */
    uint64_t refusals_before_silence;              /* of the sessions, when a node was last heard */
    struct net_peer *peers[MRN_GATEWAY_NODES_MAX]; /* by slot; role 0: unused */
    struct members members;
    struct cluster_search search;
    pthread_t thread;
    bool is_polled;     /* it has no thread */
    bool is_connection; /* it serves maroon/client.h */

    pthread_mutex_t mutex;
    struct calls incoming;
    uint32_t waiting_count;
    struct mrn_gateway_facts facts;
    struct gateway_plaintext_refusal plaintext_refusal;
    struct mrn_gateway_undelivered undelivered;
    struct mrn_gateway_members members_told;
    bool closing;

    struct calls waiting, outstanding, queries, reading, lasting;
    struct gateway_shed shed; /* of `waiting` */
    _Atomic uint64_t shed_after_us;
    struct gateway_reads reads;
    struct gateway_tasks tasks;
    struct gateway_watches watches;
    struct gateway_watch_stats watch_stats; /* by mutex */
    _Atomic uint32_t lasting_count;         /* told to any thread */
    uint64_t lasting_seen_us;               /* when those whose time is over were looked for */
    uint32_t generations[WIRE_NODES_MAX];   /* of the peers, as reads knows them */
    _Atomic(void (*)(void *)) begun;        /* gateway_on_begun */
    void *begun_user;
    _Atomic(gateway_lease_callback) leased; /* gateway_on_lease */
    void *leased_user;
    struct {
        uint64_t submitted_us, logical_time_us;
    } last_result;
    _Atomic(const struct gateway_guest *) guest; /* gateway_host */
    uint64_t published_us;                       /* the facts */
    uint64_t expires_us;                         /* when the next call may time out */
    bool has_backlog;                            /* the last pass may have left packets unread */
    bool expects;                                /* something is to come from the nodes */
    uint64_t active_us; /* when something last came or went, or nothing was expected */
    _Atomic uint64_t configuration_id; /* of the cluster that it follows */
    int waiting_error;                 /* why the first one waits */
    struct contention contention;
    bool blocks;            /* instead of polling, because other threads need the core */
    struct sleeper sleeper; /* the thread */
    _Atomic uint32_t room;  /* bodies that could be sent now, less those that wait */
    uint64_t latency_count, latency_sum_us, latency[MRN_GATEWAY_BUCKETS];

    _Atomic bool fair; /* gateway_schedule_fairly */
    uint8_t caller_secret[16];
    uint64_t deferred_count;  /* see gateway_deferred_count */
    uint64_t responses_bytes; /* the sum of the estimates for all calls that the core has taken */
    struct pacer pacer;
    struct fair_queue queue;
};

static inline void gateway_lock(struct mrn_gateway *g) {
    if (!g->is_polled)
        pthread_mutex_lock(&g->mutex);
}

static inline void gateway_unlock(struct mrn_gateway *g) {
    if (!g->is_polled)
        pthread_mutex_unlock(&g->mutex);
}

/* ---- client.c ---- */

/* Like mrn_gateway_open, but the gateway is polled until gateway_start_thread. */
int gateway_open_polled(const struct mrn_gateway_config *config, struct net *net,
                        bool is_connection, struct mrn_gateway **ret_gateway);
int gateway_start_thread(struct mrn_gateway *g);

/* ---- client_calls.c ---- */

/* Zeroed memory that gateway_call_free releases through a field of the call. NULL: there is none. */
void *gateway_call_alloc(const struct call *call, size_t bytes);
void gateway_call_release(const struct call *call, void *memory);
/* Hashes the key and the request, which the call already has. */
void gateway_call_set_key(struct call *call, const struct mrn_gateway_request *request,
                          const struct gateway_submit_options *options);
/* Makes a pass call gateway_calls_expire at this time. */
static inline void gateway_calls_expire_at(struct mrn_gateway *g, uint64_t at_us) {
    if (at_us < g->expires_us)
        g->expires_us = at_us;
}
/* Whether the call has timed out. If not, it is looked at again when it will have. */
bool gateway_call_is_overdue(struct mrn_gateway *g, const struct call *call);
void gateway_list_push(struct calls *calls, struct call *call);
struct call *gateway_list_remove(struct calls *calls, struct call *call);
void gateway_call_answer(struct mrn_gateway *g, struct call *call,
                         const struct mrn_gateway_answer *answer);
/* Replaces a stored reason with its text, which lives in `buffer` or in the result. The caller frees that. */
void *gateway_format_message(const struct mrn_gateway *g, struct mrn_gateway_answer *answer,
                             struct reason_message *buffer);
void gateway_call_fail(struct mrn_gateway *g, struct call *call, int error);
/* A digest of mrn_gateway_cluster, which is 0 only if that is. */
uint32_t gateway_cluster_mark(struct mrn_gateway *g);
/* Frees a call that is in no list. */
void gateway_call_free(struct call *call);
/* Gives the call a copy of the caller, unless that is NULL or anonymous. Errors: INVALID, NO_MEMORY. */
int gateway_call_set_caller(struct call *call, const struct mrn_gateway_caller *caller);
/* Sets the caller, and takes the call to the thread. After an error, the call is freed. */
int gateway_call_enqueue_as(struct mrn_gateway *g, const struct mrn_gateway_caller *caller,
                            struct call *call);

/* ---- client_schedule.c: the calls of `waiting` ---- */
void gateway_schedule_open(struct mrn_gateway *g);
/* Each pass, after its packets: gives the core what it takes. `batches` as for gateway_calls_run. */
void gateway_schedule_run(struct mrn_gateway *g, bool batches);
/* Answers and frees a waiting call. */
void gateway_schedule_fail(struct mrn_gateway *g, struct call *call, int error);
/* The progress of an outstanding call. */
void gateway_schedule_committed(struct mrn_gateway *g, const struct call *call);
void gateway_schedule_done(struct mrn_gateway *g, const struct call *call,
                           const struct gateway_core_done *done);

/* ---- client_reads.c ---- */
void gateway_calls_reads_open(struct mrn_gateway *g);
void gateway_calls_reads_start(struct mrn_gateway *g, struct call *call); /* of `reading` */
void gateway_calls_reads_expire(struct mrn_gateway *g);
/* Each pass: asks again. */
void gateway_calls_reads_run(struct mrn_gateway *g);
/* What frames for the core say of the nodes. */
void gateway_calls_reads_listen(struct mrn_gateway *g, uint8_t node,
                                const struct wire_frame *frame);

/* ---- client_watch.c ---- */
void gateway_calls_watches_open(struct mrn_gateway *g);
struct gateway_watch_stats gateway_calls_watch_stats(const struct mrn_gateway *g);

/* ---- client_tasks.c: durable calls that go on ---- */
/* Handles a RESULT with WIRE_RESULT_LEASE. */
void gateway_calls_leased(struct mrn_gateway *g, const struct wire_frame *frame);
void gateway_calls_tasks_open(struct mrn_gateway *g);
/* The transaction of an outstanding call was answered with "begun". */
void gateway_calls_begun(struct mrn_gateway *g, struct call *call,
                         const struct gateway_core_done *done);
/* One of gateway_await_as. */
void gateway_calls_await(struct mrn_gateway *g, struct call *call);
void gateway_calls_tasks_expire(struct mrn_gateway *g);
/* Ends every wait, because the new cluster may lack its call. */
void gateway_calls_tasks_change_cluster(struct mrn_gateway *g);
/* Does the answer to a query say less than the durable call of this id would? Then it is asked for, and
 * the query answered later. */
bool gateway_calls_look(struct mrn_gateway *g, struct call *call,
                        const struct gateway_core_state *state);
/* The answer to a read of such a query, or of a lasting call. */
void gateway_calls_looked(struct mrn_gateway *g, struct call *call,
                          const struct gateway_reads_done *done);
/* What a query is answered. */
void gateway_calls_tell_state(struct mrn_gateway *g, struct call *call,
                              const struct gateway_core_state *state);

/* Calls of programs into the thread's lists. */
void gateway_calls_take(struct mrn_gateway *g);
/* Gives the core what it takes, asks for what is queried. */
/* `batches`: new calls may wait for more. It must be false before gateway_calls_expire. */
void gateway_calls_run(struct mrn_gateway *g, bool batches);
/* Answers those whose time is over. */
void gateway_calls_expire(struct mrn_gateway *g);
/* What the core says of them. */
void gateway_calls_done(struct mrn_gateway *g, const struct gateway_core_done *done);
void gateway_calls_state(struct mrn_gateway *g, const struct gateway_core_state *state);
void gateway_calls_event(struct mrn_gateway *g, const struct gateway_core_event *event);
/* Answers all that are left: the thread has ended, and `closing` is set. */
void gateway_calls_end(struct mrn_gateway *g);

/* ---- client_limits.c ---- */

/* Of the longest result that any cluster can give. */
uint32_t gateway_limits_result_bytes(void);
/* Of the longest request that any cluster can take. */
uint32_t gateway_limits_request_bytes(void);
void gateway_limits_open(struct mrn_gateway *g);
/* What rules the cluster, as a node says. */
void gateway_limits_take(struct mrn_gateway *g, uint8_t node, const struct wire_frame *frame);
/* Tells a node what can be taken here. With each renewal of a range: who is heard has said it. */
void gateway_limits_say(struct mrn_gateway *g, uint8_t node);
/* Tells all when it has become less; `outstanding`: bodies without an answer. */
void gateway_limits_tick(struct mrn_gateway *g, uint32_t outstanding);

/* ---- client_cluster.c ---- */

/* Each pass, after its packets, until `search.has_chosen`. */
void gateway_cluster_choose(struct mrn_gateway *g);
/* Every few milliseconds: moves the session table to a successor if the cluster is lost. */
void gateway_cluster_check(struct mrn_gateway *g, bool hears_node, bool is_led);
/* Why no node is heard, and what to do. The text is valid until the next pass or call. */
const char *gateway_cluster_silence(struct mrn_gateway *g);

/* ---- client_members.c ---- */

/* After the port, the core and the reads are open. */
void gateway_members_open(struct mrn_gateway *g);
/* Takes a DIRECTORY frame. */
enum wire_drop gateway_members_take(struct mrn_gateway *g, uint8_t slot,
                                    const struct wire_frame *frame);
/* After the session table or `follows` has changed. */
void gateway_members_update(struct mrn_gateway *g);
/* Every few milliseconds: updates, and requests DIRECTORY from nodes that have sent none recently. */
void gateway_members_poll(struct mrn_gateway *g);
/* Lists the members. Returns the leader's position in the list, or 255. */
uint8_t gateway_members_list(const struct mrn_gateway *g, uint8_t leader_slot,
                             struct mrn_gateway_members *ret_members);

/* ---- client_parts.c ---- */

/* Takes the answer to a read about a durable call. Returns true if it has started to read the next part
 * of a long response. Otherwise *done is to be handled as the answer to Look; it may have been replaced. */
bool gateway_calls_read_parts(struct mrn_gateway *g, struct call *call,
                              struct gateway_reads_done *done);

/* Whether a reply is due on a port whose packets cannot end a sleep. */
bool gateway_must_poll(const struct mrn_gateway *g, uint64_t now_us);

#endif
