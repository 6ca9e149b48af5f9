/* gateway_reads: sends direct reads to one node after another (protocol.md §8).
 *
 *   begin --READ--> sent --READ_RESULT--> done
 *                     '-- timeout, or the node is behind --> another node ... --> ordered
 *
 * "Ordered" means that no node served the read, and the caller may submit it as a transaction.
 * A node that has not responded yet, or has fallen silent, is probed periodically with empty reads.
 *
 * Reads are monotonic: each response reflects every earlier response, and every epoch that was
 * passed to gateway_reads_saw.
 *
 * Zones: nodes of the gateway's zone are asked first, unless they lag; then the voters. A non-voter is
 * asked only if it is in that zone and does not lag.
 *
 * Pending reads: a node reports each read that it has queued or is running. That read does not time
 * out, and new reads prefer other nodes.
 *
 * Large responses stay with the node, which reports their length. The gateway pulls at most
 * GATEWAY_READS_PULLS_MAX at a time, the oldest first, and allocates their buffers only then.
 *
 * Flow control: a node sends any other response at once, and what the socket cannot hold is lost. Reads
 * of a method that recently had a long response therefore share a window of bytes, and wait for it in
 * a queue. Other reads wait only while all slots are in use.
 *
 * Purity, threads: as gateway_core.h.
 * Ownership: a struct gateway_read and its request are the caller's, unchanged until it is done. */
#ifndef MAROON_GATEWAY_READS_H
#define MAROON_GATEWAY_READS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "gateway/core/read_pull.h"
#include "proto/caller.h"
#include "proto/wire_members.h"

#define GATEWAY_READS_MAX 1024 /* at once; a power of two */
#define GATEWAY_READS_QUEUED_MAX 16384
#define GATEWAY_READS_WINDOW_BYTES 196608 /* fits a socket under Linux's default rmem_max */
#define GATEWAY_READS_SIZES 1024
#define GATEWAY_READS_PULLS_MAX 2
/* A node answers only from a state that is at most a second old. If a read starts this long after an
 * epoch was reported, and its response lacks that epoch, the epoch is not from this cluster. */
#define GATEWAY_READS_EPOCH_WAIT_US 2000000

enum gateway_read_phase { GATEWAY_READ_ASKED = 0, GATEWAY_READ_OFFERED, GATEWAY_READ_PULLED };

struct gateway_read {
    uint32_t service, method, length_bytes;
    const void *bytes;
    uint64_t from_seq;    /* the minimum epoch that the response must reflect */
    bool waives_from_seq; /* except if this is set; the caller then compares the epochs */
    void *user;
    const struct mrn_gateway_caller *caller; /* NULL: anonymous */
    bool tracked;                            /* WIRE_READ_TRACKED */
    uint8_t avoided_nodes;                   /* bits of the nodes that its first try avoids */
    struct {                                 /* private */
        uint64_t nonce, since_us, started_us, sent_us, epoch_seq;
        uint64_t seen_seq; /* newest_seq when this attempt began */
        uint32_t have_bytes, total_bytes;
        uint32_t window_bytes; /* its share of the window */
        uint8_t *memory;       /* holds a long response */
        uint8_t node, try_count;
        uint8_t source; /* the node whose answer `memory` holds */
        bool queued, reported;
        enum gateway_read_phase phase; /* after ASKED, `node` keeps a large response in `slot` */
        uint32_t slot;
        struct read_pull pull;
        uint64_t pulled_us, progress_us; /* the latest READ_PULL or piece; the latest new piece */
        TAILQ_ENTRY(gateway_read) link;
    } own;
};

struct gateway_reads_done {
    bool ordered; /* if set, only `refused` is valid */
    bool refused; /* `node` said WIRE_READ_ORDERED, with `code` */
    bool tracked; /* the bytes start with a wire_watch_list */
    uint8_t node; /* that answered */
    uint32_t code, length_bytes;
    uint64_t epoch_seq, logical_time_us, latency_us;
    const uint8_t *bytes;
};

struct gateway_reads_shell {
    void *context;
    /* Sends one frame to a node: payload, then tail. May lose it. */
    void (*send)(void *context, uint8_t node, enum wire_kind kind, uint8_t flags,
                 const void *payload, uint32_t payload_bytes, const void *tail,
                 uint32_t tail_bytes);
    /* Called once per read, which the caller then owns again. */
    void (*done)(void *context, struct gateway_read *read, const struct gateway_reads_done *done);
    /* Allocates a buffer for a long response, or returns NULL. The caller frees it when the read
     * is done. A second call for the same read replaces its buffer. */
    uint8_t *(*room)(void *context, struct gateway_read *read, uint32_t length_bytes);
};

struct gateway_reads_node {
    bool able;         /* it has served a read */
    bool lags;         /* it was behind or silent when it was last asked */
    uint64_t exec_seq; /* the last epoch that it is known to have executed */
    uint64_t probe_at_us, probe_pause_us;
    uint32_t silent_count;          /* tries in a row without an answer */
    uint64_t away_until_us;         /* it has the epochs, but refuses reads for lack of a leader */
    uint64_t busy_until_us;         /* it has reported a read as queued or running */
    uint64_t heard_us, heard_nonce; /* of its latest READ_RESULT */
};

struct gateway_reads_size { /* of a method's recent responses */
    uint32_t service, method, length_bytes;
};

struct gateway_reads_members { /* a bit for each node */
    uint8_t members, voters;
    uint8_t local;      /* members with the gateway's zone, which may be none */
    bool prefers_local; /* the gateway has a zone */
};

struct gateway_reads {
    struct gateway_reads_shell shell;
    uint8_t node_count, turn; /* all members are below node_count */
    uint8_t members;
    uint8_t eligible; /* voters and local members */
    uint8_t preferred;
    uint8_t non_voters; /* of the eligible */
    bool wanted;        /* a read was requested, so nodes are probed */
    uint64_t newest_seq, latency_us, counter;
    uint64_t heard_us;                  /* the latest READ_RESULT of any node */
    uint64_t ticked_us, grace_until_us; /* no read times out just after a pause of this thread */
    uint32_t count, queued_count, pull_count, window_bytes;
    TAILQ_HEAD(, gateway_read) queue;
    struct gateway_reads_size sizes[GATEWAY_READS_SIZES]; /* a cache; only long ones enter it */
    struct gateway_reads_node nodes[WIRE_NODES_MAX];
    struct gateway_read *slots[GATEWAY_READS_MAX]; /* by the nonce's low bits */
    uint64_t used_slots[GATEWAY_READS_MAX / 64];   /* a bit each */
};

void gateway_reads_init(struct gateway_reads *reads, const struct gateway_reads_shell *shell,
                        uint8_t node_count);

/* Until this is called, nodes 0..node_count-1 are voters without a zone. */
void gateway_reads_set_members(struct gateway_reads *reads,
                               const struct gateway_reads_members *members);

/* Forgets what is known of the node, because its number now stands for another one. */
void gateway_reads_reset_node(struct gateway_reads *reads, uint8_t node);

/* Starts a read. `leader` is the leader's number, or 255. May call `done` before it returns. */
void gateway_reads_begin(struct gateway_reads *reads, uint64_t now_us, uint8_t leader,
                         struct gateway_read *read);

/* Cancels a read without calling `done`. */
void gateway_reads_cancel(struct gateway_reads *reads, struct gateway_read *read);

/* A READ_RESULT or READ_PENDING of a node. Returns WIRE_DROP_NONE, STALE or FRAME_VALUE. */
enum wire_drop gateway_reads_frame(struct gateway_reads *reads, uint64_t now_us, uint8_t node,
                                   uint8_t leader, const struct wire_frame *frame);

/* Retries overdue reads on other nodes, and sends queued ones. Call after each batch of frames,
 * and at the deadline. */
void gateway_reads_tick(struct gateway_reads *reads, uint64_t now_us, uint8_t leader);

/* When the next tick is due, or UINT64_MAX. */
uint64_t gateway_reads_deadline_us(const struct gateway_reads *reads);

/* Records that a client has seen this epoch, so that every later response reflects it. */
static inline void gateway_reads_saw(struct gateway_reads *reads, uint64_t epoch_seq) {
    reads->newest_seq = epoch_seq > reads->newest_seq ? epoch_seq : reads->newest_seq;
}

/* The node has executed this epoch. */
static inline void gateway_reads_node_has(struct gateway_reads *reads, uint8_t node,
                                          uint64_t exec_seq) {
    struct gateway_reads_node *n = &reads->nodes[node];
    n->exec_seq = exec_seq > n->exec_seq ? exec_seq : n->exec_seq;
}

/* The node has restarted: probes it at once. */
void gateway_reads_node_began(struct gateway_reads *reads, uint8_t node);

/* Forgets all epochs, because the nodes now belong to another cluster. A read in flight that needs one
 * of them ends as "ordered". If it is begun again, it needs only its own `from_seq`. */
void gateway_reads_forget(struct gateway_reads *reads);

#endif
