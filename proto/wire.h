/* Frames of protocol.md §11: the bytes that nodes and gateways exchange over UDP.
 *
 * Vocabulary
 *   packet    one UDP payload: a header of 24 bytes, or of 40 in version 4, then frames up to its
 *             end
 *   frame     a 4-byte header (kind, flags, payload length) and a payload: one of the packed
 *             structs below, some followed by bytes or by entries of variable number
 *   session   a 32-bit number its sender drew; introduced by HELLO in a packet of session 0. It
 *             stands for the sender's role, index and incarnation, so every frame carries these by
 *             its packet's session
 *   tx id     range << 30 | offset
 *   position  exclusive counter; intervals are half-open
 *
 * All integers are little-endian; the structs are the wire layout (asserted below), so reading is a
 * checked cast.
 *
 *   received bytes --wire_packet_open--> header --wire_frame_next, until 0--> frames whose length
 *                                                                             fits their kind
 *   wire_writer_begin --wire_writer_frame ...--> wire_writer_end --> bytes to send
 *
 * Purity: no I/O, no state, no malloc.
 * Threads: any.
 * Ownership: a frame points into the caller's packet. */
#ifndef MAROON_WIRE_H
#define MAROON_WIRE_H

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "proto/levels.h"
#include "proto/wire_hash.h"

#define WIRE_MAGIC 0x726d /* "mr" */
/* All that nodes of one cluster must have in common, also what is no frame. 2: the arbiter draws
 * the token of a pinned range. 3: the state is laid out as format version 3 (docs/internals/snapshot-format.md).
 */
#define WIRE_VERSION 3
/* Of packets. Two peers speak the newest one that both know, whatever the cluster's level is; HELLO
 * says it, and plaintext session 0 stays in the first for ever. 4: a header with room for a seal, and packets
 * as long as the path takes them. */
#define WIRE_PACKET_VERSION_FIRST 3
#define WIRE_PACKET_VERSION_NEWEST 4
/* Level of a cluster: the rules by which its nodes execute, hash and store. It lies in the state and
 * rises by a step of the log, so builds of two versions work together until then. */
#define WIRE_LEVEL_FIRST 3               /* of commit 0744753 */
extern const uint32_t wire_level_newest; /* that this program knows */
#define WIRE_SEAL_BYTES 16               /* of version 4's header; version 3 leaves them free */
#define WIRE_PACKET_MAX_BYTES (1472 - WIRE_SEAL_BYTES) /* IPv4 + UDP in an MTU of 1500 */
#define WIRE_PACKET_LONGEST_BYTES (9000 - 28)          /* of version 4, where links take it */
#define WIRE_BODY_MAX_BYTES 1408                       /* header and payload of one body */
/* What is sent: an MTU of 1280, which tunnels, overlays and clouds leave. A body is kept and passed
 * on, over links that its gateway never sees, so its size cannot follow one link's MTU. Up to the
 * sizes above everything is taken. */
#define WIRE_PACKET_SENT_BYTES (1252 - WIRE_SEAL_BYTES)
#define WIRE_IP_SENT_BYTES (WIRE_PACKET_SENT_BYTES + 28) /* with IPv4 and UDP headers */
#define WIRE_BODY_SENT_BYTES 1192
#define WIRE_READ_MAX_BYTES 1184 /* of a READ's request: with its frame it fills such a packet */
#define WIRE_NODES_MAX 7
#define WIRE_CLUSTER_BYTES 16
#define WIRE_RANGE_SHIFT 30
/* offsets in a range; also its greatest position */
#define WIRE_RANGE_OFFSETS (UINT32_C(1) << WIRE_RANGE_SHIFT)
#define WIRE_RANGE_COUNT (UINT64_C(1) << 34)
#define WIRE_RANGE_NONE UINT64_MAX
/* From level 5 on no gateway gets the last ranges: calls that begin by themselves have their ids. */
#define WIRE_TASK_RANGES (UINT64_C(1) << 20)
#define WIRE_TASK_RANGE_FIRST (WIRE_RANGE_COUNT - WIRE_TASK_RANGES)
#define WIRE_EPOCH_INTERVALS_MAX 64
#define WIRE_EPOCH_CONTROLS_MAX 16
#define WIRE_EPOCH_BODIES_MAX 4096 /* upper bound of the key epoch_cap */
#define WIRE_EPOCH_MAX_BYTES 1044

enum wire_kind {
#define WIRE_FRAME(name, value, sentence) WIRE_##name = (value),
#include "proto/wire_frames.def"
#undef WIRE_FRAME
};

enum wire_drop {
#define WIRE_DROP(name, label, sentence) WIRE_DROP_##name,
#include "proto/wire_drops.def"
#undef WIRE_DROP
    WIRE_DROP_COUNT,
    WIRE_DROP_NONE = -1
};

enum wire_role { WIRE_ROLE_NODE = 1, WIRE_ROLE_GATEWAY = 2 };

/* Each stage of a node has its own port, session and packet numbers. A gateway speaks to INGRESS
 * only. */
enum wire_stage {
    WIRE_STAGE_INGRESS = 0,
    WIRE_STAGE_GOSSIP = 1,
    WIRE_STAGE_FETCH = 2,
    WIRE_STAGE_COUNT = 3
};
#define WIRE_STAGE_PORT_STEP 10000 /* UDP port = P + stage * step */

static inline uint64_t wire_tx_id(uint64_t range, uint32_t offset) {
    return range << WIRE_RANGE_SHIFT | offset;
}
static inline uint64_t wire_tx_range(uint64_t id) {
    return id >> WIRE_RANGE_SHIFT;
}
static inline uint32_t wire_tx_offset(uint64_t id) {
    return (uint32_t)(id & (WIRE_RANGE_OFFSETS - 1));
}

#pragma pack(push, 1)

struct wire_packet_header {
    uint16_t magic;
    uint8_t version;
    uint8_t stage;    /* enum wire_stage of the receiver, so that a mis-steered packet is seen */
    uint32_t session; /* 0: HELLO; PING and PONG of strangers */
    uint64_t packet_number; /* per sending endpoint, from 1, never repeated in a session */
    /* over the packet with this field 0; seed: configuration id, 0 for session 0 */
    uint64_t checksum;
};

/* In version 4 this follows the header. The checksum begins with `takes_bytes` added to its seed; the
 * rest of this is 0 and not in it. */
struct wire_packet_seal {
    uint8_t tag[8];       /* a sealed packet's tag is `checksum` and this; else 0 */
    uint32_t key;         /* number of the key; 0: not sealed */
    uint16_t takes_bytes; /* packets to the sender may be so long (its probes find the path) */
    uint16_t reserved;    /* 0 */
};

struct wire_frame_header {
    uint8_t kind;
    uint8_t flags;
    uint16_t length_bytes; /* of what follows this header */
};

/* "My packets to you carry `session`." Answered in kind when flags has WANT_REPLY. */
#define WIRE_HELLO_WANT_REPLY 1
struct wire_hello {
    uint32_t session;
    uint32_t your_session;     /* the session of yours that I know; 0: none, introduce yourself */
    uint8_t role;              /* enum wire_role */
    uint8_t index;             /* node: its index; gateway: 0 */
    uint8_t stage;             /* enum wire_stage of the sender's endpoint; gateway: 0 */
    uint8_t newest;            /* packet version that the sender knows; 0: the first */
    uint64_t incarnation;      /* node: of its store; gateway: its owner token */
    uint64_t process_token;    /* random, drawn at the start of the process */
    uint64_t configuration_id; /* gateway: 0 when it does not know yet */
    uint64_t ranges[2];        /* gateway: held now and next; WIRE_RANGE_NONE where not. node:
                                  its lineage (wire_lineage.h) */
    char cluster[WIRE_CLUSTER_BYTES]; /* node: its cluster's name as far as it fits, [a-z0-9-], then
                                         0; for people, ids decide. gateway: 0 */
};

/* struct wire_body_extension follows; only in a transaction's first part */
#define WIRE_BODY_EXTENDED 1
/* A call of the system's own: set by gateways for what they do themselves, never for clients. From
 * level 5 on; before, it is refused. */
#define WIRE_BODY_SYSTEM 2
/* Its digest is made the way that is faster for long bodies (wire_digest.h); in any part. From
 * FEATURE_FOLDED_BODIES on; before, it is refused. */
#define WIRE_BODY_FOLDED 4
/* A caller (caller_write_prefix in caller.h) precedes the payload; only in a transaction's first
 * part. Refused below FEATURE_CALLERS, and dropped by builds that do not know it. */
#define WIRE_BODY_CALLER 8
/* struct wire_trace precedes the caller and the payload; only in a transaction's first part. Refused below
 * FEATURE_TRACES, and dropped by builds that do not know it. */
#define WIRE_BODY_TRACE 16
/* With WIRE_BODY_TRACE: a state (wire_trace.h) follows the ids. Refused below FEATURE_TRACE_STATE. */
#define WIRE_BODY_TRACE_STATE 32
/* A bug is not stored under the idempotency key; only in a transaction's first part. Refused below
 * FEATURE_DECISIONS. */
#define WIRE_BODY_RETRIES_BUGS 64
/* The idempotency key belongs to the owner of a cookie (wire_body_caller_at); only in a transaction's
 * first part. Refused below FEATURE_DECISIONS. */
#define WIRE_BODY_GUEST_KEY 128
#define WIRE_GUEST_KEY_BYTES 16
/* `low_water` is exact, and the client understands WIRE_TX_STATE_DEFERRED. In return, nodes keep every result from that mark on. Both
 * hold for the rest of the range. Refused below FEATURE_DEFERRAL, and dropped by builds that do not know it. */
#define WIRE_BODY_DEFERRABLE 256
/* Results are kept for this many offsets after their client has received them, if there is room, so that they can be found by id. */
#define WIRE_RESULTS_LAG 1024

/* In place of a result's code (enum mrn_code), from level 5 on: a durable call has begun, and waits.
 * The bytes are its id, 8 of them, little-endian. Its end is a result of that id. */
#define WIRE_CODE_BEGUN 17
#define WIRE_CODE_COUNT 18

/* A body as it is stored, hashed and executed: this header, then the extension if flagged, then the
 * payload. */
struct wire_body_header {
    uint32_t service; /* wire_name_id of "bank.v1.Bank" */
    uint32_t method;  /* wire_name_id of "Transfer" */
    uint16_t parts_following;
    uint16_t flags;
    /* offset of the body's range: everything below it is answered at the gateway */
    uint32_t low_water;
};

struct wire_body_extension {
    uint8_t idempotency_key[16];
    uint8_t request_hash[16]; /* of (service, method, canonical protobuf bytes) */
};

/* The ids of a W3C trace context. */
struct wire_trace {
    uint8_t trace_id[16];
    uint8_t span_id[8];
};

/* No other node gets this body from its gateway: who leads passes it on. From
 * level 6 on. */
#define WIRE_TX_ALONE 1
struct wire_tx { /* then the body's bytes */
    uint64_t id;
};

struct wire_body { /* then the body's bytes */
    uint64_t id;
    uint64_t owner; /* of the range, under which the sender holds it; 0: it does not know */
};

/* To a gateway: the step to FEATURE_FOLDED_BODIES is executed. */
#define WIRE_VECTOR_FOLDS 1
#define WIRE_VECTOR_CALLERS 2      /* the same for FEATURE_CALLERS */
#define WIRE_VECTOR_STALLED 4      /* as WIRE_PONG_STALLED */
#define WIRE_VECTOR_TRACES 8       /* the step to FEATURE_TRACES is executed */
#define WIRE_VECTOR_TRACE_STATE 16 /* the same for FEATURE_TRACE_STATE */
#define WIRE_VECTOR_DEFERS 32      /* the same for FEATURE_DEFERRAL; also on a RANGE_GRANT */
#define WIRE_VECTOR_ENDS 64        /* this node sets WIRE_RESULT_ENDED */
/* To a gateway: an import has reserved its range, so it should move to another. */
#define WIRE_VECTOR_RESERVED 0x80
struct wire_vector { /* then `count` entries */
    uint64_t commit_seq;
    uint64_t exec_seq;
    uint64_t acknowledged_seq; /* epochs up to here are held and stable at the sender */
    uint8_t result_hash[32];   /* chain up to exec_seq */
    uint32_t window;           /* offsets a gateway may send above committed */
    uint8_t is_leader;
    uint8_t passes_on; /* to a gateway: bodies may come here alone. 0 below level 6 */
    uint16_t count;
};

struct wire_vector_entry {
    uint64_t range;
    uint32_t received;  /* position: bodies held without a gap */
    uint32_t committed; /* position: offsets in committed epochs */
};

struct wire_fetch {
    uint64_t first_id;
    uint32_t count;
};

struct wire_gone {
    uint64_t below_id;
};

struct wire_not_yet {
    uint64_t above_id; /* nothing held at or above it */
};

struct wire_prepare {
    uint64_t term;
    uint64_t token; /* drawn by the winner for this attempt */
};

/* promised_term names the higher or taken term; nothing else counts */
#define WIRE_PROMISE_REFUSED 1
struct wire_promise { /* then the record that applies at last_seq, if any (wire_members.h) */
    uint64_t term;    /* of the PREPARE answered */
    uint64_t token;
    uint64_t promised_term;
    uint64_t last_term, last_seq; /* last epoch the sender could acknowledge */
    uint8_t last_hash[32];
    uint64_t commit_seq;
    uint64_t wall_clock_us;                /* since 1970 */
    uint64_t incarnations[WIRE_NODES_MAX]; /* newest known per index; 0: none known */
};

/* From level 9: the sender is under repair (protocol.md §16). */
#define WIRE_PROMISE_DAMAGED 2 /* the frame starts with a wire_damaged_promise */
#define WIRE_PROMISE_TORN 4
#define WIRE_PROMISE_UNSEARCHED 8 /* its salvage has not ended */
#define WIRE_PROMISE_FRAGMENTS 16 /* of any sender: it has epochs that it cannot acknowledge */
struct wire_damage {              /* the bound; seq 0: none */
    uint64_t term, seq;
};
struct wire_damaged_promise {
    struct wire_promise promise;
    struct wire_damage damage;
};
static inline uint32_t wire_promise_bytes(uint8_t flags) {
    return flags & WIRE_PROMISE_DAMAGED ? sizeof(struct wire_damaged_promise)
                                        : sizeof(struct wire_promise);
}

/* From level 7 on: the leader can acknowledge the epoch itself, and leaves it to who gets this to tell
 * the results. */
#define WIRE_PROPOSE_TELL 1
#define WIRE_PROPOSE_ANSWER \
    2                 /* the leader runs a long call: send the results once it is committed */
struct wire_propose { /* then the epoch's canonical bytes */
    uint64_t term;    /* of the leader; the epoch holds its term of creation */
    uint64_t commit_seq;
};

#define WIRE_ACK_AGAIN 1 /* propose again from commit_seq + 1 */
struct wire_ack {
    uint64_t term; /* the sender's promised term */
    uint64_t seq;  /* acknowledged up to here, inclusive count: epochs 1..seq */
    uint64_t commit_seq;
};

#define WIRE_HEARTBEAT_PREPARING 1
struct wire_heartbeat {
    uint64_t term;
    uint64_t last_seq;
    uint64_t commit_seq;
    uint64_t progress; /* while preparing: grows as adoption advances */
};

struct wire_epoch_fetch {
    uint64_t from_seq, to_seq; /* half-open */
};

struct wire_epoch_answer { /* EPOCH; then the epoch's canonical bytes */
    uint64_t commit_seq;   /* of the sender */
    uint64_t promised_term;
};

struct wire_epoch_gone {
    uint64_t below_seq;
};

struct wire_handover {
    uint64_t term; /* of the leader that hands over */
};

struct wire_recover {
    uint64_t incarnation; /* of the asker */
    uint64_t nonce;
};

#define WIRE_RECOVERED_LEADS 1
struct wire_recovered { /* then the record that applies at last_seq, if any (wire_members.h) */
    uint64_t asker_incarnation;
    uint64_t nonce;
    uint64_t promised_term;
    uint64_t promised_token;
    uint8_t promised_index; /* the winner the promise was given to; 255: none */
    uint8_t reserved[7];
    uint64_t last_term, last_seq;
    uint8_t last_hash[32];
    uint64_t commit_seq;
    uint64_t incarnations[WIRE_NODES_MAX];
};

#define WIRE_RESULT_HAS_CALLER 1 /* the call was not anonymous */
/* With HAS_CALLER: the answer to the TX_QUERY_AS whose nonce replaces logical_time_us. */
#define WIRE_RESULT_AUTHORIZED 2
/* The bytes are a wire_lease for the gateway's offer (tasks.proto), and the id only names its range. */
#define WIRE_RESULT_LEASE 4
#define WIRE_RESULT_ENDED 8 /* a durable call has ended; see WIRE_VECTOR_ENDS */
struct wire_result {        /* then a piece of the result's bytes, from offset_bytes */
    uint64_t id;
    uint64_t epoch_seq;
    uint64_t logical_time_us;
    uint32_t method_key; /* wire_method_key of the call */
    uint32_t code : 8;   /* enum mrn_code: 0 ok, else a Connect code; the bytes are then the message
                            in UTF-8 */
    uint32_t owner_mark : 24; /* of who sent the transaction, or as its TX_QUERY named him */
    uint32_t total_bytes;
    uint32_t offset_bytes;
};

#define WIRE_LEASE_MAX_BYTES 1168
struct wire_lease { /* then the response of Tasks/Asked, if it fits */
    uint64_t ask;
    uint32_t service; /* wire_name_id */
    uint32_t number;
    uint8_t more; /* 1: further calls of the service are waiting */
    uint8_t reserved[7];
};

struct wire_sealed {
    uint64_t range;
    uint32_t end;        /* position */
    uint32_t owner_mark; /* whose holding ended there: who holds the range next is not told so */
};

struct wire_not_owner {
    uint64_t range;
    uint64_t owner;     /* 0: unknown here */
    uint32_t is_leader; /* the sender leads: who never had a VECTOR of it learns that here */
};

/* Also asks for the missing piece of a long result. Ids of a pinned range above a SEAL are used
 * again: whose transaction is meant is told by its owner's mark (proto/retired.h). */
struct wire_tx_query {
    uint64_t id;
    uint32_t owner_mark; /* 0: whoever's it is */
    uint32_t offset_bytes;
    uint32_t length_bytes; /* of result wanted; 0: all from offset_bytes */
};

/* Several callers may ask for one id through one gateway, so an answer that depends on the caller
 * echoes the nonce. From FEATURE_CALLERS on. */
#define WIRE_QUERY_NONCE_MAX UINT32_C(0x7fffffff)
struct wire_tx_query_as {
    struct wire_tx_query query;
    uint32_t nonce : 31;       /* not 0 */
    uint32_t is_operator : 1;  /* the caller has CALLER_ROLE_OPERATOR */
    uint8_t caller_digest[16]; /* caller_digest in caller.h */
};

enum wire_tx_outcome {
    WIRE_TX_UNKNOWN = 0,
    WIRE_TX_PENDING = 1,
    WIRE_TX_COMMITTED = 2,
    WIRE_TX_EXECUTED = 3, /* a RESULT follows in the same direction */
    WIRE_TX_REJECTED = 4,
    WIRE_TX_SEALED = 5,
    WIRE_TX_EXPIRED = 6 /* executed, its result no longer kept */
};

/* With EXPIRED: the result is kept, but it is another caller's. The query's nonce replaces epoch_seq;
 * that of a TX_QUERY is 0. */
#define WIRE_TX_STATE_WITHHELD 1
/* With EXPIRED: the transaction was not executed, because there was no room for its result. The later ones of its range are deferred
 * too, until one has its own offset as its low-water mark. */
#define WIRE_TX_STATE_DEFERRED 2
struct wire_tx_state {
    uint64_t id;
    uint64_t epoch_seq;       /* 0: not in an epoch known here */
    uint32_t outcome : 8;     /* enum wire_tx_outcome */
    uint32_t owner_mark : 24; /* as the TX_QUERY named him */
};

struct wire_range_request {
    uint64_t nonce; /* echoed by the answer */
    uint64_t owner; /* random token of the gateway's process, or as an earlier grant named it */
    uint64_t range; /* pinned range, or WIRE_RANGE_NONE: the next free one */
};

enum wire_range_outcome {
    WIRE_RANGE_GRANTED = 0,
    WIRE_RANGE_TAKEN = 1, /* pinned, and held by another owner */
    WIRE_RANGE_RETRY = 2, /* the arbiter does not answer now */
    WIRE_RANGE_EXHAUSTED = 3,
    WIRE_RANGE_SEALING = 4 /* pinned; its last owner is being sealed off, ask again */
};

struct wire_range_grant {
    uint64_t nonce;
    uint64_t owner; /* of the request */
    uint64_t range;
    uint32_t start;   /* position to begin at: > 0 when a sealed pinned range goes on */
    uint32_t outcome; /* enum wire_range_outcome */
    /* The owner in the arbiter. GRANTED: the gateway's token from now on, drawn by the arbiter for
     * a pinned range, else that of the request. TAKEN: another's. */
    uint64_t held_by;
};

struct wire_range_renew {
    uint64_t owner;
    uint64_t range;
};

struct wire_range_close {
    uint64_t owner;
    uint64_t range;
    uint32_t end; /* position: nothing at or above it was ever sent */
};

/* Gateways learn so what was set while the cluster runs, and nodes what can be. Older builds skip
 * this frame, and say nothing. */
struct wire_limits {
    /* max-transaction-bytes. gateway: the longest whose results it has room for */
    uint32_t transaction_bytes;
    uint32_t results_kept; /* results-kept. gateway: it leaves at most so many unanswered */
};

#define WIRE_PING_ECHO 1 /* session 0: the PONG shall fill a packet as long as this one */
struct wire_ping {
    uint64_t nonce;
    uint64_t sent_ns; /* sender's clock, echoed */
};
#define WIRE_PONG_HEARS_LEADER 1
#define WIRE_PONG_AMNESIAC 2      /* its memory is lost and not yet recovered */
#define WIRE_PONG_DAMAGED 4       /* from level 9: it is under repair */
#define WIRE_PONG_NO_ETCD 8       /* FEATURE_HEALTH: etcd does not respond to it */
#define WIRE_PONG_STALLED 16      /* FEATURE_HEALTH: it leads, and commits have stopped */
#define WIRE_PONG_JOURNAL_FULL 32 /* it takes no bodies until a snapshot is written, or soon will */
#define WIRE_PONG_SNAPSHOT 64     /* it writes a snapshot, or claims the turn for one */
struct wire_pong {
    uint64_t nonce;
    uint64_t sent_ns;
    union {
        uint64_t process_token; /* session 0: this, the cluster and what is echoed */
        uint64_t members_id;    /* otherwise: wire_members_id of the membership at last_seq */
    };
    uint64_t term;                /* promised */
    uint64_t last_term, last_seq; /* last epoch the sender could acknowledge */
    union {
        char cluster[WIRE_CLUSTER_BYTES]; /* session 0: as in HELLO */
        struct {
            uint64_t zero;    /* an empty name */
            uint64_t wall_us; /* since 1970; 0 below FEATURE_GUARDED_TIME */
        } clock;
    };
};

/* A call that changes nothing, answered by one node from its state as its newest executed epoch left
 * it (protocol.md §8). Several nodes may be asked under one nonce: equal epochs give equal
 * answers. In a READ_AS the request's bytes start with a caller (caller_write_prefix in caller.h). */
#define WIRE_READ_TRACKED 1 /* also return the read set (wire_watch.h); earlier builds ignore it */
#define WIRE_READ_PULLS 2 /* the gateway takes READ_PENDING; ignored below FEATURE_PENDING_READS */
struct wire_read {        /* then the request's bytes, at most WIRE_READ_MAX_BYTES */
    uint64_t nonce;       /* echoed */
    uint64_t from_seq;    /* the state must have this epoch */
    uint32_t service, method; /* wire_name_id of each */
};

enum wire_read_outcome {
    WIRE_READ_DONE = 0,
    WIRE_READ_BEHIND = 1, /* not here, or not yet: another node may */
    WIRE_READ_ORDERED = 2 /* no node will: only the order answers this */
};

struct wire_read_result { /* DONE: then a piece of the result's bytes, from offset_bytes */
    uint64_t nonce;
    uint64_t epoch_seq; /* of the state */
    uint64_t logical_time_us;
    uint32_t code : 8;    /* as in RESULT */
    uint32_t outcome : 8; /* enum wire_read_outcome */
    /* The node honored WIRE_READ_TRACKED. With ORDERED, `code` is then RESOURCE_EXHAUSTED if the
     * response is too large, and otherwise UNIMPLEMENTED. */
    uint32_t tracked : 1;
    uint32_t pulled : 1; /* it answers a READ_PULL */
    uint32_t reserved : 14;
    uint32_t total_bytes;
    uint32_t offset_bytes;
};

#define WIRE_READ_PUSHED_BYTES 65536 /* a longer response is large: the gateway pulls it */
#define WIRE_READ_PIECE_BYTES 1168   /* of a large response, except for its last piece */
#define WIRE_READ_REPORT_US 4000     /* between two READ_PENDINGs for a read */

/* The length of the piece that starts at offset_bytes. */
static inline uint32_t wire_read_piece_bytes(const struct wire_read_result *result) {
    uint32_t left_bytes = result->total_bytes - result->offset_bytes;
    return left_bytes < WIRE_READ_PIECE_BYTES ? left_bytes : WIRE_READ_PIECE_BYTES;
}

#define WIRE_READ_PENDING_CONFIRM 1 /* without a READ_PULL, the node will soon drop the read */
struct wire_read_pending {
    uint64_t nonce;
    uint64_t epoch_seq;   /* of the large response */
    uint32_t total_bytes; /* of the large response; 0: the read is queued or running */
    uint32_t slot;        /* the node's name for the read */
};

#define WIRE_READ_PULL_CANCEL 1 /* the gateway no longer needs the read */
struct wire_read_pull {
    uint64_t nonce;
    uint64_t pieces; /* bit i requests piece first_piece + i; 0 only confirms the read */
    uint32_t first_piece;
    uint32_t slot; /* of the READ_PENDING */
};

/* An epoch's canonical bytes: this head, then `control_count` controls, then the bytes of an order if
 * the control is one, then `interval_count` intervals sorted by id. */
struct wire_epoch_head {
    uint64_t seq;  /* from 1 */
    uint64_t term; /* of creation */
    uint8_t previous_hash[32];
    uint64_t configuration_id;
    uint64_t logical_time_us;
    uint64_t digest_low, digest_high; /* sum of the bodies' digests of all intervals */
    uint8_t control_count;
    uint8_t interval_count;
};

enum wire_control_kind {
    WIRE_CONTROL_OPEN = 1,
    WIRE_CONTROL_SEAL = 2,
    WIRE_CONTROL_LEVEL = 3,   /* alone in an epoch without bodies, the first of the new level */
    WIRE_CONTROL_SETTING = 4, /* alone, too: wire_settings.h; from FEATURE_SETTINGS on */
    WIRE_CONTROL_ORDER = 5,   /* alone, too, and followed by `value` bytes: wire_orders.h */
    WIRE_CONTROL_MEMBERS = 6  /* the same, with the bytes of a record: wire_members.h */
};

/* In a SEAL's value, beside the end, from FEATURE_PERMANENT_SEAL on: nobody can ask for this range
 * again, so it is not remembered for ever. */
#define WIRE_SEAL_FOR_GOOD (UINT64_C(1) << 63)
static inline uint64_t wire_seal_end(uint64_t value) {
    return value & ~WIRE_SEAL_FOR_GOOD;
}

struct wire_control {
    uint8_t kind;
    uint64_t range; /* LEVEL: WIRE_RANGE_NONE */
    /* OPEN: owner token. SEAL: end position, WIRE_SEAL_FOR_GOOD. LEVEL: the new one. ORDER: the
     * number of its bytes, which follow */
    uint64_t value;
};

struct wire_interval {
    uint64_t first_id;
    uint16_t count; /* 1 .. epoch_cap */
};

#pragma pack(pop)

#define WIRE_SIZE(type, bytes) \
    static_assert(sizeof(struct type) == (bytes), #type " is " #bytes " bytes on the wire")
WIRE_SIZE(wire_packet_header, 24);
WIRE_SIZE(wire_packet_seal, WIRE_SEAL_BYTES);
WIRE_SIZE(wire_frame_header, 4);
WIRE_SIZE(wire_hello, 68);
WIRE_SIZE(wire_body_header, 16);
WIRE_SIZE(wire_body_extension, 32);
WIRE_SIZE(wire_tx, 8);
WIRE_SIZE(wire_body, 16);
WIRE_SIZE(wire_vector, 64);
WIRE_SIZE(wire_vector_entry, 16);
WIRE_SIZE(wire_fetch, 12);
WIRE_SIZE(wire_gone, 8);
WIRE_SIZE(wire_not_yet, 8);
WIRE_SIZE(wire_prepare, 16);
WIRE_SIZE(wire_promise, 144);
WIRE_SIZE(wire_propose, 16);
WIRE_SIZE(wire_ack, 24);
WIRE_SIZE(wire_heartbeat, 32);
WIRE_SIZE(wire_epoch_fetch, 16);
WIRE_SIZE(wire_epoch_answer, 16);
WIRE_SIZE(wire_epoch_gone, 8);
WIRE_SIZE(wire_handover, 8);
WIRE_SIZE(wire_recover, 16);
WIRE_SIZE(wire_recovered, 152);
WIRE_SIZE(wire_result, 40);
WIRE_SIZE(wire_lease, 24);
WIRE_SIZE(wire_sealed, 16);
WIRE_SIZE(wire_not_owner, 20);
WIRE_SIZE(wire_tx_query, 20);
WIRE_SIZE(wire_tx_query_as, 40);
WIRE_SIZE(wire_tx_state, 20);
WIRE_SIZE(wire_range_request, 24);
WIRE_SIZE(wire_range_grant, 40);
WIRE_SIZE(wire_range_renew, 16);
WIRE_SIZE(wire_range_close, 20);
WIRE_SIZE(wire_limits, 8);
WIRE_SIZE(wire_ping, 16);
WIRE_SIZE(wire_pong, 64);
WIRE_SIZE(wire_read, 24);
WIRE_SIZE(wire_read_result, 36);
WIRE_SIZE(wire_read_pending, 24);
WIRE_SIZE(wire_read_pull, 24);
WIRE_SIZE(wire_epoch_head, 82);
WIRE_SIZE(wire_control, 17);
WIRE_SIZE(wire_interval, 10);
static_assert(sizeof(struct wire_epoch_head) +
                      WIRE_EPOCH_CONTROLS_MAX * sizeof(struct wire_control) +
                      WIRE_EPOCH_INTERVALS_MAX * sizeof(struct wire_interval) <=
                  WIRE_EPOCH_MAX_BYTES,
              "an epoch fits WIRE_EPOCH_MAX_BYTES");
static_assert(sizeof(struct wire_packet_header) + sizeof(struct wire_frame_header) +
                      sizeof(struct wire_propose) + WIRE_EPOCH_MAX_BYTES <=
                  WIRE_PACKET_SENT_BYTES,
              "a proposal fits one packet");
static_assert(sizeof(struct wire_packet_header) + sizeof(struct wire_frame_header) +
                      sizeof(struct wire_body) + WIRE_BODY_MAX_BYTES <=
                  WIRE_PACKET_MAX_BYTES,
              "a body fits one packet");
static_assert(sizeof(struct wire_packet_header) + sizeof(struct wire_frame_header) +
                      sizeof(struct wire_body) + WIRE_BODY_SENT_BYTES <=
                  WIRE_PACKET_SENT_BYTES,
              "so does one of ours");
static_assert(sizeof(struct wire_packet_header) + sizeof(struct wire_frame_header) +
                      sizeof(struct wire_read) + WIRE_READ_MAX_BYTES <=
                  WIRE_PACKET_SENT_BYTES,
              "and a read");
static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "the wire structs are read in place");

/* ---- packets ---- */

struct wire_frame {
    uint8_t kind; /* enum wire_kind, or a value this build does not know */
    uint8_t flags;
    uint16_t length_bytes;
    const uint8_t *payload; /* into the packet; unaligned: read it through the packed structs */
};

struct wire_cursor {
    const uint8_t *at, *end;
};

/* Checks the header and the checksum of `length_bytes` of packet. `seed`: configuration id, used
 * unless the packet's session is 0. Returns WIRE_DROP_NONE and sets *ret_header and *ret_cursor (at
 * the first frame), or SHORT, MAGIC, VERSION (also of session 0 in another than the first), SEAL,
 * CHECKSUM. */
enum wire_drop wire_packet_open(const void *packet, size_t length_bytes, uint64_t seed,
                                struct wire_packet_header *ret_header,
                                struct wire_cursor *ret_cursor);

/* What the sender of an opened packet takes; 0: its version does not say. */
static inline uint32_t wire_packet_takes_bytes(const void *packet) {
    const struct wire_packet_header *header = (const struct wire_packet_header *)packet;
    const struct wire_packet_seal *seal = (const struct wire_packet_seal *)(header + 1);
    return header->version == WIRE_PACKET_VERSION_FIRST ? 0 : seal->takes_bytes;
}

/* Steps to the next frame. Returns 1 with *ret_frame set and its length allowed for its kind; 0 at
 * the end; and, with *ret_drop set, -1 when a frame must be skipped (FRAME_KIND, FRAME_LENGTH,
 * FRAME_VALUE: call again for the next) or when the rest of the packet is unusable (FRAME_LENGTH:
 * the next call returns 0). Values that do not depend on state (enums, positions, epochs by
 * wire_epoch_check, bodies by wire_body_check) are checked here. */
int wire_frame_next(struct wire_cursor *cursor, struct wire_frame *ret_frame,
                    enum wire_drop *ret_drop);

/* Checks a body's bytes: header, extension, total length. Returns WIRE_DROP_NONE, FRAME_LENGTH or
 * FRAME_VALUE. */
static inline enum wire_drop wire_body_check(const void *body, size_t length_bytes) {
    struct wire_body_header header;
    if (length_bytes < sizeof header || length_bytes > WIRE_BODY_MAX_BYTES)
        return WIRE_DROP_FRAME_LENGTH;
    memcpy(&header, body, sizeof header);
    if (header.flags & ~(WIRE_BODY_EXTENDED | WIRE_BODY_SYSTEM | WIRE_BODY_FOLDED |
                         WIRE_BODY_CALLER | WIRE_BODY_TRACE | WIRE_BODY_TRACE_STATE |
                         WIRE_BODY_RETRIES_BUGS | WIRE_BODY_GUEST_KEY | WIRE_BODY_DEFERRABLE) ||
        header.low_water > WIRE_RANGE_OFFSETS)
        return WIRE_DROP_FRAME_VALUE;
    if (header.flags & WIRE_BODY_EXTENDED &&
        length_bytes < sizeof header + sizeof(struct wire_body_extension))
        return WIRE_DROP_FRAME_LENGTH;
    return WIRE_DROP_NONE;
}

/* As wire_frame_next, in short for what most frames are: a TX of this range that is allowed. False: the
 * next one is not, or there is none; the cursor stays. */
static inline bool wire_frame_next_tx(struct wire_cursor *cursor, uint64_t range,
                                      struct wire_frame *ret_frame) {
    struct wire_frame_header header;
    struct wire_tx tx;
    size_t left = (size_t)(cursor->end - cursor->at);
    if (left < sizeof header + sizeof tx)
        return false;
    const uint8_t *payload = cursor->at + sizeof header;
    memcpy(&header, cursor->at, sizeof header);
    memcpy(&tx, payload, sizeof tx);
    if (header.kind != WIRE_TX || header.length_bytes > left - sizeof header ||
        header.length_bytes < sizeof tx || wire_tx_range(tx.id) != range ||
        wire_body_check(payload + sizeof tx, header.length_bytes - sizeof tx) != WIRE_DROP_NONE)
        return false;
    ret_frame->kind = header.kind;
    ret_frame->flags = header.flags;
    ret_frame->length_bytes = header.length_bytes;
    ret_frame->payload = payload;
    cursor->at = payload + header.length_bytes;
    return true;
}

/* Checks canonical epoch bytes: exact length, counts, known controls, intervals sorted by id, at
 * most one per range, none empty or over its range's end, at most WIRE_EPOCH_BODIES_MAX bodies, seq
 * >= 1. Same returns. */
enum wire_drop wire_epoch_check(const void *epoch, size_t length_bytes);

/* Length in bytes of an epoch that has these counts, but for an order's bytes. */
static inline uint32_t wire_epoch_bytes(uint32_t control_count, uint32_t interval_count) {
    return (uint32_t)(sizeof(struct wire_epoch_head) + control_count * sizeof(struct wire_control) +
                      interval_count * sizeof(struct wire_interval));
}

/* The controls and the intervals of checked epoch bytes. */
static inline const struct wire_control *wire_epoch_controls(const void *epoch) {
    return (const struct wire_control *)((const uint8_t *)epoch + sizeof(struct wire_epoch_head));
}

#define WIRE_ORDER_MAX_BYTES                                           \
    (WIRE_EPOCH_MAX_BYTES - (uint32_t)sizeof(struct wire_epoch_head) - \
     (uint32_t)sizeof(struct wire_control))

/* The control of no range that this epoch has, and then nothing else but an order's bytes; NULL: its
 * controls are of ranges. */
static inline const struct wire_control *wire_epoch_of_cluster(const void *epoch) {
    const struct wire_epoch_head *head = (const struct wire_epoch_head *)epoch;
    const struct wire_control *control = wire_epoch_controls(epoch);
    return head->control_count == 1 && control->kind >= WIRE_CONTROL_LEVEL ? control : NULL;
}

/* The order that this epoch is, and its length; NULL and 0: it is none. */
static inline const uint8_t *wire_epoch_order(const void *epoch, uint32_t *ret_length_bytes) {
    const struct wire_control *control = wire_epoch_of_cluster(epoch);
    bool is_order = control && control->kind == WIRE_CONTROL_ORDER;
    *ret_length_bytes = is_order ? (uint32_t)control->value : 0;
    return is_order ? (const uint8_t *)(control + 1) : NULL;
}

/* Length in bytes of a whole epoch, by its head and its control. */
static inline uint32_t wire_epoch_length(const void *epoch) {
    const struct wire_epoch_head *head = (const struct wire_epoch_head *)epoch;
    const struct wire_control *control = wire_epoch_of_cluster(epoch);
    bool has_bytes =
        control && (control->kind == WIRE_CONTROL_ORDER || control->kind == WIRE_CONTROL_MEMBERS);
    return wire_epoch_bytes(head->control_count, head->interval_count) +
           (has_bytes ? (uint32_t)control->value : 0);
}

/* The level that this epoch begins; 0: it does not. */
static inline uint32_t wire_epoch_level(const void *epoch) {
    const struct wire_control *control = wire_epoch_of_cluster(epoch);
    return control && control->kind == WIRE_CONTROL_LEVEL ? (uint32_t)control->value : 0;
}

static inline const struct wire_interval *wire_epoch_intervals(const void *epoch) {
    const struct wire_epoch_head *head = epoch;
    return (const struct wire_interval *)(wire_epoch_controls(epoch) + head->control_count);
}

struct wire_writer {
    uint8_t *bytes;
    uint32_t length_bytes, room_bytes;
    uint32_t header_bytes;
};

static inline uint32_t wire_packet_header_bytes(uint8_t version) {
    return (uint32_t)(sizeof(struct wire_packet_header) +
                      (version == WIRE_PACKET_VERSION_FIRST ? 0 : sizeof(struct wire_packet_seal)));
}

/* Begins a packet of the first version in `bytes` (room_bytes >= 64, normally
 * WIRE_PACKET_MAX_BYTES; the caller's until the send). */
void wire_writer_begin(struct wire_writer *writer, void *bytes, uint32_t room_bytes, uint8_t stage,
                       uint32_t session);

/* The same in version 4: session not 0, `takes_bytes` of the sender. In place: once a packet. */
static inline void wire_writer_begin_4(struct wire_writer *writer, void *bytes, uint32_t room_bytes,
                                       uint8_t stage, uint32_t session, uint16_t takes_bytes) {
    struct wire_packet_header *header = (struct wire_packet_header *)bytes;
    struct wire_packet_seal *seal = (struct wire_packet_seal *)(header + 1);
    const uint32_t header_bytes = (uint32_t)(sizeof *header + sizeof *seal);
    header->magic = WIRE_MAGIC;
    header->version = 4;
    header->stage = stage;
    header->session = session; /* the rest at the end */
    *seal = (struct wire_packet_seal){.takes_bytes = takes_bytes};
    *writer = (struct wire_writer){(uint8_t *)bytes, header_bytes, room_bytes, header_bytes};
}

/* Adds a frame with `length_bytes` of payload and returns where to write it (every byte of it), or
 * NULL when the packet has no room for it (then nothing changed: end this packet, begin another).
 */
static inline void *wire_writer_frame(struct wire_writer *writer, enum wire_kind kind,
                                      uint8_t flags, uint32_t length_bytes) {
    struct wire_frame_header header = {(uint8_t)kind, flags, (uint16_t)length_bytes};
    if (length_bytes > UINT16_MAX ||
        sizeof header + length_bytes > writer->room_bytes - writer->length_bytes)
        return NULL;
    uint8_t *at = writer->bytes + writer->length_bytes;
    memcpy(at, &header, sizeof header);
    writer->length_bytes += (uint32_t)sizeof header + length_bytes;
    return at + sizeof header;
}

/* 1 when the packet holds no frame. */
static inline int wire_writer_empty(const struct wire_writer *writer) {
    return writer->length_bytes == writer->header_bytes;
}

/* Numbers and sums the packet; returns its length. `seed` is ignored for session 0. */
uint32_t wire_writer_end(struct wire_writer *writer, uint64_t packet_number, uint64_t seed);

/* ---- names ---- */

/* 32-bit id of a service or method name: FNV-1a. Two services of one deployment with equal ids are
 * refused at start. */
uint32_t wire_name_id(const char *name, size_t length_bytes);

/* One number for a service and a method: what a kept result was the answer to. */
static inline uint32_t wire_method_key(uint32_t service, uint32_t method) {
    return service * UINT32_C(16777619) ^ method;
}

/* "TX", ...; "?" for a kind this build does not know. */
const char *wire_kind_name(uint8_t kind);

/* Label of a drop reason. */
const char *wire_drop_label(enum wire_drop drop);

#endif
