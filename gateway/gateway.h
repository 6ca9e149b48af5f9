/* gateway: submits transactions to a cluster, for maroon-gateway and for the connections of maroon/client.h.
 *
 *   mrn_gateway_open --> gateway_submit_with ... --> mrn_gateway_stop --> mrn_gateway_close
 *                            '--> one answer for each: to its callback
 *
 * The library holds a key range, gives each transaction its id, sends it to every node, repeats it
 * until its result is there: a transaction that was taken is executed exactly once, whatever fails
 * on the way, unless its answer says otherwise.
 * Threads: open and close: one; all else: any. Callbacks and the
 * observer run on the library's thread and must not block.
 * Ownership: requests are copied; bytes given to a callback live until it returns.
 * Units: in the names.
 * Errors: enum mrn_error, negative. */
#ifndef MAROON_GATEWAY_H
#define MAROON_GATEWAY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <maroon/caller.h>
#include <maroon/code.h>

#define MRN_GATEWAY_NODES_MAX 7
#define MRN_GATEWAY_RANGE_NONE UINT64_MAX
#define MRN_GATEWAY_ID_NONE UINT64_MAX
#define MRN_GATEWAY_KEY_MAX_BYTES 64

struct net;
struct mrn_gateway;

enum mrn_gateway_event_kind {
    MRN_GATEWAY_SENT = 1,  /* sent to the nodes under `id` */
    MRN_GATEWAY_COMMITTED, /* its place in the order stands */
    MRN_GATEWAY_EXECUTED,  /* its result is here */
    MRN_GATEWAY_SEALED     /* `id` never executes: its range was sealed before it was ordered */
};

struct mrn_gateway_event {
    enum mrn_gateway_event_kind kind;
    uint64_t id;
    uint64_t epoch_seq, latency_us; /* EXECUTED */
    uint32_t code;                  /* EXECUTED: enum mrn_code */
};

typedef void (*mrn_gateway_observer)(void *user, const struct mrn_gateway_event *event);

/* `nodes` are seeds: any of the cluster's members, in any order. The gateway learns the others from
 * them. Its zone is the setting `zone`. */
struct mrn_gateway_config {
    uint32_t node_count;
    struct {
        uint32_t ipv4; /* host byte order; of a named node: as gateway_net_open gave it */
        uint16_t port;
    } nodes[MRN_GATEWAY_NODES_MAX];
    uint64_t pinned_range;          /* MRN_GATEWAY_RANGE_NONE: ask for one */
    uint32_t outstanding_max;       /* bodies without a result; power of two. Less where the
                                       cluster allows less; more: mrn_gateway_follow */
    uint32_t transaction_max_bytes; /* of a request, until the cluster says what it takes */
    uint64_t request_timeout_us;    /* of requests that name none */
    bool busy;                      /* spin instead of sleeping */
    mrn_gateway_observer observer;  /* told of each transaction on its way; may be NULL */
    void *observer_user;
};

struct mrn_gateway_request {
    const char *service, *method; /* "package.Service", "Method" */
    const void *bytes;            /* its message in protobuf */
    size_t length_bytes;
    const void *key; /* idempotency key, see proto/caller_key.h; NULL: none */
    size_t key_bytes;
    uint64_t timeout_us;   /* 0: the config's */
    bool answer_when_sent; /* answered as soon as it is sent: outcome pending, and an id that
                              mrn_gateway_query_as tells more about */
};

/* The `outcome` of an answer, unless it is one of enum mrn_gateway_lasting. */
enum mrn_gateway_outcome {
    MRN_GATEWAY_OUTCOME_UNKNOWN = 0,   /* the nodes know nothing about this id */
    MRN_GATEWAY_OUTCOME_PENDING = 1,   /* sent, and not ordered yet: it may still execute */
    MRN_GATEWAY_OUTCOME_COMMITTED = 2, /* ordered: it will execute */
    MRN_GATEWAY_OUTCOME_EXECUTED = 3,  /* `code` and `bytes` are its result */
    MRN_GATEWAY_OUTCOME_REJECTED = 4,  /* reserved: a refused call is EXECUTED, with a `code` */
    MRN_GATEWAY_OUTCOME_SEALED = 5,    /* it never executes: its range was sealed first */
    MRN_GATEWAY_OUTCOME_EXPIRED = 6    /* ordered, but its outcome is no longer kept */
};

struct mrn_gateway_answer {
    void *user;          /* of the submission */
    uint64_t id;         /* MRN_GATEWAY_ID_NONE: it has none */
    uint32_t owner_mark; /* under whom the id was given, for mrn_gateway_query_as */
    bool permanent;      /* the call hit a limit or a trap, and a retry would hit it again */
    bool has_caller;     /* of a query: the result or durable call is not an anonymous call's */
    bool withheld;       /* of a query: it is another caller's. The outcome is EXPIRED */
    bool no_room;        /* refused without effect, and not stored under its key: retry later */
    uint64_t epoch_seq, logical_time_us, latency_us;
    int error;        /* 0: see code. MRN_ERR_TIMEOUT with an id: sent, no result yet; it goes on,
                         and mrn_gateway_query_as tells more. Any other, or no id: never sent */
    uint32_t code;    /* enum mrn_code; UINT32_MAX: ordered, its outcome is no longer kept. UNKNOWN
                         with epoch_seq 0: sent, and its range went to another gateway since */
    uint32_t outcome; /* mrn_gateway_query_as, answer_when_sent: enum mrn_gateway_outcome, or
                         enum mrn_gateway_lasting */
    uint32_t method_key;  /* mrn_gateway_query_as: which method the result is of, see
                             wire_method_key; 0: no call, its parts contradict each other */
    const uint8_t *bytes; /* response, or message */
    size_t length_bytes;
};

/* Whether the request's partition key names another partition. The call had no effect here, and nothing is
 * stored under its idempotency key. */
static inline bool mrn_gateway_is_misdirected(const struct mrn_gateway_answer *answer) {
    return answer->code == MRN_CODE_UNIMPLEMENTED && answer->permanent;
}

/* What mrn_gateway_query_as says of a durable call that has not ended: `bytes` are a maroon.v1.TaskState
 * (proto/tasks.proto). Its end is told as any result. */
enum mrn_gateway_lasting {
    MRN_GATEWAY_WAITING = 16,
    MRN_GATEWAY_UNDOING, /* it failed, and its undo steps run */
    MRN_GATEWAY_PAUSED
};

typedef void (*mrn_gateway_callback)(void *user, const struct mrn_gateway_answer *answer);

/* Starts the library's thread on a started net with one endpoint for stage 0. Returns 0,
 * MRN_ERR_NO_MEMORY or MRN_ERR_INVALID. */
int mrn_gateway_open(const struct mrn_gateway_config *config, struct net *net,
                     struct mrn_gateway **ret_gateway);

struct gateway_submit_options; /* client_system.h */

/* Functions that take a caller (maroon/caller.h) copy it. One that is NULL or zeroed is anonymous. Nodes check it
 * against the method's access rule. Each caller id has its own idempotency keys. */

/* Takes a request. Returns 0 (it will be
 * answered), MRN_ERR_TOO_LARGE, MRN_ERR_FULL (too many wait), MRN_ERR_NO_MEMORY, MRN_ERR_CLOSED.
 *
 * A durable call is answered when it ends, or with MRN_ERR_TIMEOUT and its id, which is that of the
 * first call where one came with its key before.
 *
 * An id that an answer named stays the transaction's: when its range is sealed before it was
 * ordered, it is not sent under another one, and a query says SEALED. */
int gateway_submit_with(struct mrn_gateway *gateway, const struct mrn_gateway_caller *caller,
                        const struct mrn_gateway_request *request,
                        const struct gateway_submit_options *options, mrn_gateway_callback callback,
                        void *user);

struct mrn_gateway_read {
    const char *service, *method; /* one with idempotency_level = NO_SIDE_EFFECTS */
    const void *bytes;            /* its message in protobuf */
    size_t length_bytes;
    uint64_t epoch_seq; /* of an earlier answer, also by another gateway of this cluster: the answer
                           has seen it. 0: none */
    uint64_t timeout_us; /* 0: the config's */
    bool never_ordered;  /* MRN_ERR_UNAVAILABLE instead of a transaction */
};

/* Asks one node, which answers from its state: no transaction, no id. The answer has seen all that
 * this gateway's answers before had seen. What no node answers so becomes a transaction, and its answer
 * has an id: a method that may write, a request of more than one packet, or nodes that do not respond.
 * For what must be the newest state at any gateway use gateway_submit_with.
 * Returns as that does; error TIMEOUT without an id: no answer came in time. */
int mrn_gateway_read(struct mrn_gateway *gateway, const struct mrn_gateway_read *read,
                     mrn_gateway_callback callback, void *user);
int mrn_gateway_read_as(struct mrn_gateway *gateway, const struct mrn_gateway_caller *caller,
                        const struct mrn_gateway_read *read, mrn_gateway_callback callback,
                        void *user);

/* Names the cluster whose epochs are told of: epochs of two clusters have nothing to do with each other,
 * also when one was restored from the other. 0: none heard yet. */
uint64_t mrn_gateway_cluster(struct mrn_gateway *gateway);

/* Before the first submission, once: `callback` is told the results that come after their request
 * was answered with an id (answer_when_sent, or MRN_ERR_TIMEOUT), with their method_key. Of a durable
 * call that goes on it is told code 17, and as bytes the id (little-endian) by which its end can be asked
 * for. `caller_id` is "" for an anonymous call, and is valid until the callback returns. */
typedef void (*mrn_gateway_late_callback)(void *user, const struct mrn_gateway_answer *answer,
                                          const char *caller_id);
void mrn_gateway_on_late_as(struct mrn_gateway *gateway, mrn_gateway_late_callback callback,
                            void *user);

/* From now on as many bodies may be without a result as the cluster allows (its setting
 * `results-kept`), also when it is changed; up to 1.2 KB of memory each. */
void mrn_gateway_follow(struct mrn_gateway *gateway);

/* From now on a backlog is shed: once a request has waited so long to be sent, all that wait for more than a tenth of
 * that are answered with MRN_ERR_FULL (MRN_ERR_UNAVAILABLE without a key range), until there is room for all that
 * wait. They were never sent. 0, as at the start: each waits until its timeout. */
void mrn_gateway_shed(struct mrn_gateway *gateway, uint64_t after_us);

/* What rules now: settings of the cluster, once a node has said them. */
struct mrn_gateway_limits {
    uint32_t transaction_bytes; /* of the longest request */
    uint32_t outstanding;       /* bodies without a result */
    bool told;                  /* a node has said them */
};
void mrn_gateway_limits(struct mrn_gateway *gateway, struct mrn_gateway_limits *ret_limits);

/* How many transactions of one body would be sent at once if they were submitted now; 0: the window
 * is full, more wait in a queue. */
uint32_t mrn_gateway_window(struct mrn_gateway *gateway);

/* Asks what became of any id. `owner_mark`: as the answer that told the id named it, so that
 * nothing is told of another's transaction which got the id later (a pinned range that changed
 * hands); 0: not known here, then it is this gateway's, if it gave the id, else whoever's. Calls
 * back once: error TIMEOUT when no node answers. Returns as gateway_submit_with.
 *
 * A result or durable call that has a caller is withheld unless `caller` has the same id or the role
 * "operator". That also holds for transactions of this gateway. */
int mrn_gateway_query_as(struct mrn_gateway *gateway, const struct mrn_gateway_caller *caller,
                         uint64_t id, uint32_t owner_mark, mrn_gateway_callback callback,
                         void *user);

/* ---- Monitoring and shutdown ---- */

/* The cluster's response to a request for a key range. */
enum mrn_gateway_range_outcome {
    MRN_GATEWAY_RANGE_GRANTED = 0,
    MRN_GATEWAY_RANGE_TAKEN = 1,     /* the pinned range is held by `range_held_by` */
    MRN_GATEWAY_RANGE_RETRY = 2,     /* the arbiter is not responding; the library asks again */
    MRN_GATEWAY_RANGE_EXHAUSTED = 3, /* the cluster has no free range */
    MRN_GATEWAY_RANGE_SEALING = 4    /* the pinned range is being taken from its last owner */
};

#define MRN_GATEWAY_BUCKETS 40   /* of latency: bucket i counts those of bit length i (us) */
#define MRN_GATEWAY_DROPS_MAX 48 /* more than there are reasons */
struct mrn_gateway_facts {
    uint64_t range, next_range, owner, configuration_id;
    uint32_t offset, committed, limit, outstanding, waiting, nodes_heard, node_count;
    uint8_t leader;         /* its position in mrn_gateway_members; 255: none heard */
    bool ready;             /* holds a range and hears a leader */
    uint32_t range_outcome; /* of the last request for a range, enum mrn_gateway_range_outcome */
    uint64_t range_held_by;
    /* The node that was refused last: it is of another cluster than the one heard first. */
    uint64_t refused_configuration_id; /* 0: none */
    uint32_t refused_ipv4;
    uint16_t refused_port;
    uint64_t submitted, answered, resent, window_full, sealed, queries, rx_packets, tx_packets;
    uint64_t lost, doubt; /* ranges that turned out to be others', transactions that ended so */
    uint64_t rx_dropped[MRN_GATEWAY_DROPS_MAX]; /* by reason, see mrn_gateway_drop_name */
    uint64_t latency_count, latency_sum_us, latency[MRN_GATEWAY_BUCKETS];
};
void mrn_gateway_facts(struct mrn_gateway *gateway, struct mrn_gateway_facts *ret_facts);

/* Transactions that were given up, and not executed, because their packets reached no node while
 * later and shorter ones did: some link on the way takes less than it should. */
struct mrn_gateway_undelivered {
    uint64_t count;
    uint32_t packet_bytes; /* of the last one, with its IP header */
};
void mrn_gateway_undelivered(struct mrn_gateway *gateway,
                             struct mrn_gateway_undelivered *ret_undelivered);

#define MRN_GATEWAY_ZONE_BYTES 32
struct mrn_gateway_member {
    uint8_t index;
    bool votes;
    bool heard;    /* recently */
    bool is_seed;  /* it is reached at one of the configured `nodes` */
    uint32_t ipv4; /* where packets go, in host byte order; 0: not known */
    uint16_t port;
    uint32_t path_bytes; /* the longest IP packet that reaches it; 0: not known yet */
    char zone[MRN_GATEWAY_ZONE_BYTES];
};

/* The committed membership, by ascending index. Until the cluster reports it,
 * these are the configured `nodes`, with their positions as indexes. */
struct mrn_gateway_members {
    bool from_cluster;
    uint64_t generation;
    uint32_t count; /* mrn_gateway_facts.node_count */
    struct mrn_gateway_member members[MRN_GATEWAY_NODES_MAX];
};
void mrn_gateway_members(struct mrn_gateway *gateway, struct mrn_gateway_members *ret_members);

/* Name of a reason, from 0; NULL behind the last. */
const char *mrn_gateway_drop_name(uint32_t reason);

/* Ends the gateway's thread; what has no answer yet is answered with MRN_ERR_CLOSED, in the
 * caller's thread, before this returns. Other threads may go on calling: submit and query return
 * MRN_ERR_CLOSED, and facts stay as they were. By one thread. */
void mrn_gateway_stop(struct mrn_gateway *gateway);

/* Stops, unless that was done, and frees: no other thread may be inside a call, or make one. */
void mrn_gateway_close(struct mrn_gateway *gateway);

#endif
