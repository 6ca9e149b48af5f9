/* The membership of a cluster (protocol.md §15): the MEMBERS record, and the quorum rules that
 * follow from it. A set of nodes is a mask with one bit per index.
 *
 * Purity: no state and no I/O.
 * Threads: any. */
#ifndef MAROON_WIRE_MEMBERS_H
#define MAROON_WIRE_MEMBERS_H

#include "proto/wire.h"

#define WIRE_NODES_ALL ((uint8_t)((1u << WIRE_NODES_MAX) - 1))

#pragma pack(push, 1)
struct wire_members {
    uint64_t cluster_id;
    uint64_t generation; /* 0: genesis, which is never written as a record */
    uint8_t members;
    uint8_t voters, quorum;
    uint8_t next_voters, next_quorum; /* 0 unless the membership is joint */
    uint8_t reserved[3];
    uint64_t incarnations[WIRE_NODES_MAX]; /* the newest that the proposing leader knew */
};
#pragma pack(pop)
WIRE_SIZE(wire_members, 80);

/* An operator's request. It changes either the members, or the voters and the quorum. */
struct wire_members_change {
    uint64_t generation; /* that the operator expects to be current */
    uint8_t members, voters, quorum;
};

/* The leader's response to a request. */
enum wire_members_verdict {
    WIRE_MEMBERS_ACCEPTED = 0,
    WIRE_MEMBERS_NOT_LEADER,
    WIRE_MEMBERS_LEVEL,       /* the cluster is below FEATURE_MEMBERSHIP */
    WIRE_MEMBERS_BUSY,        /* another change, or the term's first epoch, is not committed yet */
    WIRE_MEMBERS_CONFLICT,    /* the generation is not the current one */
    WIRE_MEMBERS_INVALID,     /* it changes nothing, or is no valid successor */
    WIRE_MEMBERS_IS_LEADER,   /* it would remove the leader */
    WIRE_MEMBERS_UNRECOVERED, /* a new voter has acknowledged nothing in this term */
    WIRE_MEMBERS_DIVERGED,    /* a new voter's results differ from the leader's */
    WIRE_MEMBERS_LAGS,        /* a new voter executes more than a second behind the leader */
    WIRE_MEMBERS_SILENT       /* too few of the old or the new voters are responding */
};

static inline uint8_t wire_node_bit(uint32_t index) {
    return (uint8_t)(1u << index);
}

static inline bool wire_nodes_have(uint8_t nodes, uint32_t index) {
    return index < WIRE_NODES_MAX && (nodes >> index & 1);
}

static inline uint8_t wire_nodes_count(uint8_t nodes) {
    return (uint8_t)__builtin_popcount(nodes);
}

static inline uint8_t wire_nodes_majority(uint8_t nodes) {
    return (uint8_t)(wire_nodes_count(nodes) / 2 + 1);
}

static inline bool wire_members_joint(const struct wire_members *members) {
    return members->next_voters != 0;
}

/* The voters of both sets. */
static inline uint8_t wire_members_voting(const struct wire_members *members) {
    return members->voters | members->next_voters;
}

static inline bool wire_members_is_quorum(const struct wire_members *members, uint8_t nodes) {
    return wire_nodes_count(nodes & members->voters) >= members->quorum &&
           wire_nodes_count(nodes & members->next_voters) >= members->next_quorum;
}

/* The record that checked epoch bytes carry; NULL: none. */
static inline const struct wire_members *wire_epoch_members(const void *epoch) {
    const struct wire_control *control = wire_epoch_of_cluster(epoch);
    return control && control->kind == WIRE_CONTROL_MEMBERS
               ? (const struct wire_members *)(control + 1)
               : NULL;
}

/* The membership of a cluster without a record: nodes 0 to node_count - 1, all voters. */
struct wire_members wire_members_genesis(uint64_t cluster_id, uint8_t node_count, uint8_t quorum);

/* Whether a record is well formed: voters are members, and each quorum is a majority of its set. */
bool wire_members_valid(const struct wire_members *members);

/* Whether `after` may be the next record after `before`. Voters change only through a joint record,
 * and only its final record follows that. */
bool wire_members_follows(const struct wire_members *before, const struct wire_members *after);

/* Identifies a membership in PONG. It is 0 only for genesis. */
uint64_t wire_members_id(const struct wire_members *members);

#endif
