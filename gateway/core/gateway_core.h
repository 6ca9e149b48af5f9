/* gateway_core: one gateway's side of the protocol (protocol.md §3, §8), pure.
 *
 *   range:        none --GRANT--> held --90 % used: asks for the next--> two held
 *                     --the first one full, all of it answered--> one held: the next is used
 *                 held --NOT_OWNER of the leader or of most nodes, for lost_after_us--> none
 *   transaction:  submitted --window--> sent to every node, or to the leader alone
 *                     --resend to every node--> RESULT --> done, forgotten
 *                 sent --SEALED--> submitted again, under another id of the next range
 *                 sent --deferred--> submitted again with all later ones, under the next ids
 *
 * Order: transactions that execute do so in the order of submission, except those that end in
 * doubt. Nodes execute a range in the order of its ids, so only a change of ranges could reorder.
 * The next range is therefore used only when the current one has drained: all of it is answered,
 * or it has ended. What a seal cuts off or the nodes defer keeps its place in the order.
 *
 * Vocabulary
 *   part     one body of at most WIRE_BODY_SENT_BYTES; a transaction is one or more parts on
 *            consecutive offsets
 *   number   place of a part in the order of submission, over all ranges; the ring of parts is
 *            indexed by it
 *   window   how far beyond the range's committed position a part may be sent; its limit never
 *            goes back
 *
 * Purity: no clock, malloc, socket, log, random source: time, memory and the owner token are given.
 * What must be sent and what is done goes out through the calls of struct gateway_core_shell,
 * inside a call of this module.
 * Threads: one at a time.
 * Ownership: payloads are copied; bytes given to the shell live until its call returns.
 *
 * Invariants (gateway_core_check):
 *   I1  low <= sent <= placed <= end, end - low <= parts_max
 *   I2  no id is handed out twice
 *   I3  nothing is sent beyond its range's limit
 *   I4  only the newest range has transactions that may still be ordered */
#ifndef MAROON_GATEWAY_CORE_H
#define MAROON_GATEWAY_CORE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/caller.h"
#include "proto/wire_trace.h"

/* code of a transaction that was ordered, but whose outcome is no longer kept */
#define GATEWAY_CORE_EXPIRED UINT32_MAX
/* Connect's "unknown", with a message and epoch_seq 0: its range is another's, nobody can tell */
#define GATEWAY_CORE_DOUBT 2
#define GATEWAY_CORE_MOVED_TEXT \
    "the cluster was restored or replaced, so the outcome of this call is unknown"
#define GATEWAY_CORE_LOST_US 3000000 /* NOT_OWNER for so long: the range is lost */

/* nodes take what was sent later, and not this: it is given up */
#define GATEWAY_CORE_STUCK_US 5000000
#define GATEWAY_CORE_NARROW_US 200000 /* the same, when the path may be why */

#define GATEWAY_CORE_RELEASE_US 1000000

struct gateway_core_config {
    uint64_t owner;                 /* random, not 0: names this process until a grant says more */
    uint64_t pinned_range;          /* WIRE_RANGE_NONE: ask for one */
    uint8_t node_count;             /* at first, nodes 0..node_count-1 are the voters */
    uint32_t parts_max;             /* parts outstanding; power of two */
    uint32_t transaction_max_bytes; /* payload */
    uint32_t result_max_bytes;
    uint64_t lost_after_us;  /* 0: GATEWAY_CORE_LOST_US */
    uint64_t stuck_after_us; /* 0: GATEWAY_CORE_STUCK_US */
    uint32_t range_offsets;  /* how many ids of each range are used; 0: all */
};

struct gateway_core_done {
    void *user; /* of the submission */
    uint64_t id, epoch_seq, logical_time_us, latency_us;
    uint32_t code;        /* 0 ok, a Connect code, or GATEWAY_CORE_EXPIRED */
    const uint8_t *bytes; /* response, or message */
    uint32_t length_bytes;
};

struct gateway_core_state { /* what became of an id that was asked for */
    uint64_t id, epoch_seq;
    uint32_t outcome; /* enum wire_tx_outcome; the rest only with EXECUTED */
    uint32_t code, method_key;
    const uint8_t *bytes; /* of the whole result */
    uint32_t length_bytes;
    bool has_caller; /* the call was not anonymous */
    bool withheld;   /* with EXPIRED: the result is another caller's */
};

enum gateway_core_event_kind {
    /* its first part went out under `id`; once more under another after SEALED or DEFERRED */
    GATEWAY_CORE_SENT = 1,
    GATEWAY_CORE_COMMITTED, /* a node says so, or it has a result; once for each id, before done */
    GATEWAY_CORE_SEALED,    /* `id` never executes: done under another id, unless it is kept */
    GATEWAY_CORE_DEFERRED   /* `id` never executes: done under another id, even if it is kept */
};

struct gateway_core_event {
    enum gateway_core_event_kind kind;
    uint64_t id;
    void *user; /* of the submission */
};

struct gateway_core_shell {
    void *context;
    /* Sends one frame to a node: payload, then tail. May lose it. */
    void (*send)(void *context, uint8_t node, enum wire_kind kind, uint8_t flags,
                 const void *payload, uint32_t payload_bytes, const void *tail,
                 uint32_t tail_bytes);
    /* A transaction has its result. */
    void (*done)(void *context, const struct gateway_core_done *done);
    /* A TX_QUERY of gateway_core_query was answered; bytes only when outcome is EXECUTED. */
    void (*state)(void *context, const struct gateway_core_state *state);
    /* The ranges held have changed: {now, next}, WIRE_RANGE_NONE where not. Both, and all that is
     * sent from now on, are of `owner`: it changes once, with the grant of a pinned range. */
    void (*ranges)(void *context, uint64_t owner, const uint64_t ranges[2]);
    /* NULL: not wanted. */
    void (*event)(void *context, const struct gateway_core_event *event);
};

struct gateway_core;

/* Bytes of memory for this config, 0 when it is not allowed. */
size_t gateway_core_size(const struct gateway_core_config *config);

/* Makes a core in `memory` (aligned to 64). */
struct gateway_core *gateway_core_init(void *memory, const struct gateway_core_config *config,
                                       const struct gateway_core_shell *shell, uint64_t now_us);

/* Takes a transaction. `key`: 16 bytes of idempotency key or NULL; `request_hash`: 16 bytes, with
 * key. Returns 0 and *ret_id (the id so far: after
 * SEALED it may be done under another); MRN_ERR_FULL (too many outstanding, the window is full, or
 * the range is draining: wait), MRN_ERR_UNAVAILABLE (no range yet), MRN_ERR_TOO_LARGE. */
int gateway_core_submit(struct gateway_core *core, uint64_t now_us, uint32_t service,
                        uint32_t method, const void *payload, uint32_t length_bytes,
                        const uint8_t *key, const uint8_t *request_hash, void *user,
                        uint64_t *ret_id);

/* What may follow a key; see wire_body_caller_at. */
struct gateway_key_options {
    uint16_t flags; /* WIRE_BODY_RETRIES_BUGS and WIRE_BODY_GUEST_KEY select the fields below */
    uint64_t first_attempt_us;
    uint8_t guest_key[WIRE_GUEST_KEY_BYTES];
};

/* As gateway_core_submit, with a caller and a trace context. Each may be NULL.
 * The context is left out if it could keep the transaction from being executed. `key_options`
 * is NULL unless there is a key. */
int gateway_core_submit_traced(struct gateway_core *core, uint64_t now_us,
                               const struct mrn_gateway_caller *caller,
                               const struct wire_trace_context *trace,
                               const struct gateway_key_options *key_options, uint32_t service,
                               uint32_t method, const void *payload, uint32_t length_bytes,
                               const uint8_t *key, const uint8_t *request_hash, void *user,
                               uint64_t *ret_id);

/* The same for what the gateway does by itself (WIRE_BODY_SYSTEM): never for what a client sends. */
int gateway_core_submit_system(struct gateway_core *core, uint64_t now_us, uint32_t service,
                               uint32_t method, const void *payload, uint32_t length_bytes,
                               void *user, uint64_t *ret_id);

/* The id was told to somebody who may ask for it: if it is sealed off, its transaction is done
 * (code aborted, never executed) and not sent under another id. Returns whether `id` is
 * outstanding. */
bool gateway_core_keep_id(struct gateway_core *core, uint64_t id);

/* Takes back the transaction of `user`, unless it has been sent under its present id. Returns true if
 * it never executes; the shell then hears no more of it. O(unsent parts). */
bool gateway_core_withdraw(struct gateway_core *core, const void *user);

/* Asks the nodes what became of any id; answered by shell->state, or never. An id may be used again
 * by its range's next owner: `owner_mark` (proto/retired.h) says whose transaction is meant, and
 * what became of another's is not told. 0: this gateway's, if it gave the id; else whoever's. */
void gateway_core_query(struct gateway_core *core, uint64_t now_us, uint64_t id,
                        uint32_t owner_mark);

/* The same on behalf of a caller (NULL: anonymous, as gateway_core_query). The result of another
 * caller is withheld, even if this gateway submitted it. */
void gateway_core_query_as(struct gateway_core *core, uint64_t now_us,
                           const struct mrn_gateway_caller *caller, uint64_t id,
                           uint32_t owner_mark);

/* Sets the nodes, a bit each; `voters` is a nonempty subset of `members`. Bodies and renewals go to all
 * members. Resends and questions go only to voters and the leader, and majorities count only voters. */
void gateway_core_set_members(struct gateway_core *core, uint8_t members, uint8_t voters);

/* Forgets what is known of the node, because its number now stands for another one. */
void gateway_core_reset_node(struct gateway_core *core, uint8_t node);

/* A session with the node has begun, so earlier frames to it were lost: repeats those about ranges. */
void gateway_core_node_began(struct gateway_core *core, uint8_t node);

/* Call before the first frame of a successor cluster. Every transaction that was sent ends in doubt: the successor's seals say
 * nothing about the history that it has left out. The others wait for a range of the successor. Those of the system lose
 * their method, so they have no effect. */
void gateway_core_change_cluster(struct gateway_core *core);

/* Takes one checked frame from the member `node`. Returns WIRE_DROP_NONE, or why it was refused. */
enum wire_drop gateway_core_frame(struct gateway_core *core, uint64_t now_us, uint8_t node,
                                  const struct wire_frame *frame);

/* Sends what may be sent and what must be sent again. It may be called late, by any length of time:
 * a pause counts as one second at most toward lost_after_us and stuck_after_us. */
void gateway_core_tick(struct gateway_core *core, uint64_t now_us);

/* The time before which a tick does nothing, or UINT64_MAX. Any other call may change it. */
uint64_t gateway_core_deadline_us(const struct gateway_core *core);

/* How long a thread may sleep that waits for answers alone: a small part of what they take of late. 0: they come
 * too soon for that. */
uint32_t gateway_core_patience_us(const struct gateway_core *core);

/* Every path is known to lose packets of full size (WIRE_IP_SENT_BYTES), and to take those of
 * `takes_bytes`; 0: one takes all, or it is not known. What needs full size is given up at once
 * then; what is between the two, GATEWAY_CORE_NARROW_US after nodes took what was sent later. */
void gateway_core_narrow(struct gateway_core *core, uint32_t takes_bytes);

/* Before gateway_core_submit: true when a transaction of this length is known to reach no node, and
 * would only hold up others. *ret_done says how it ends; `user` and `id` are the caller's to set. */
bool gateway_core_refuse(struct gateway_core *core, uint32_t length_bytes, bool key,
                         struct gateway_core_done *ret_done);

/* Before the end: gives the pinned range back, so that its next owner need not wait until this one
 * was silent for long. From the first call on nothing is taken or sent besides. True: call again
 * with what has come since. False: nodes say that the range has ended, or it is not given back
 * because something of it has no answer yet, which would be sealed off. Other ranges end with their
 * leases: nobody waits for them, and their results are there until then. */
bool gateway_core_leave(struct gateway_core *core, uint64_t now_us);

/* Starts to give back every range, and takes no more transactions. Keep delivering frames and ticks
 * until gateway_core_is_released, which takes GATEWAY_CORE_RELEASE_US at most.
 *
 * A seal discards the results of its range, so outstanding transactions first get some time to
 * finish. Then the ranges are sealed, and each remaining transaction ends with its result, with
 * GATEWAY_CORE_EXPIRED, as aborted if it never executes, or in doubt if the nodes do not respond.
 * An idle range with a recent result of gateway_core_keep_id is left to expire, because somebody
 * is about to ask for that result. */
void gateway_core_release(struct gateway_core *core, uint64_t now_us);
bool gateway_core_is_released(const struct gateway_core *core);

/* What the cluster has now: the longest transaction, and how many parts may be without an answer,
 * less than which are taken (a longer transaction alone). */
void gateway_core_allow(struct gateway_core *core, uint32_t transaction_max_bytes,
                        uint32_t outstanding_max);

/* Goes on in `memory`, of gateway_core_size with so many parts_max, no fewer than before. Returns
 * the core there; the memory that it leaves is the caller's again. */
struct gateway_core *gateway_core_move(struct gateway_core *core, void *memory, uint32_t parts_max);

struct gateway_core_facts {
    uint64_t owner;             /* token under which ranges are held, or asked for */
    uint64_t range, next_range; /* WIRE_RANGE_NONE: not held */
    uint32_t offset, committed, limit;
    uint32_t outstanding_parts;
    uint8_t leader;       /* node that last said it leads; 255: none */
    uint32_t nodes_heard; /* within the last second */
    uint64_t submitted, answered, resent, resubmitted, window_full, sealed, queries;
    uint64_t undelivered;       /* transactions that reached no node, while later ones did */
    uint32_t undelivered_bytes; /* of the last one's IP packet */
    uint64_t lost, doubt;   /* ranges that turned out to be others'; transactions that ended so */
    uint32_t range_outcome; /* of the last RANGE_GRANT, enum wire_range_outcome */
    uint64_t range_held_by; /* when it was TAKEN */
};
void gateway_core_facts(const struct gateway_core *core, uint64_t now_us,
                        struct gateway_core_facts *ret_facts);

/* NULL, or the name of the invariant that is broken. */
const char *gateway_core_check(const struct gateway_core *core);

#endif
