/* ctl_member_plan: the next step from a cluster's membership toward the goal of a `member` command.
 * A step depends only on the two, which is why an interrupted command can be run again.
 * A set of nodes is a mask with one bit per index.
 *
 * Threads: any; there is no state and no I/O. */
#ifndef MAROON_CTL_MEMBER_PLAN_H
#define MAROON_CTL_MEMBER_PLAN_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#define CTL_NODES_TEXT_BYTES 32
#define CTL_STEP_TEXT_BYTES 256

struct ctl_membership {
    uint64_t generation;
    bool is_settled; /* committed, and not joint */
    uint8_t members;
    uint8_t voters; /* when joint, of either set */
    uint8_t quorum;
    uint8_t unstarted; /* members without a registration */
    uint8_t caught_up; /* members within a second of the leader */
};

enum ctl_member_verb {
    CTL_MEMBER_ADD,
    CTL_MEMBER_PROMOTE,
    CTL_MEMBER_DEMOTE,
    CTL_MEMBER_REMOVE,
    CTL_MEMBER_REPLACE
};

struct ctl_member_goal {
    enum ctl_member_verb verb;
    uint8_t nodes;
    uint8_t replacement; /* for REPLACE: one node, which is not in `nodes` */
    uint8_t quorum;      /* 0: not given */
};

struct ctl_member_step {
    enum { CTL_STEP_DONE, CTL_STEP_REQUEST, CTL_STEP_WAIT, CTL_STEP_IMPOSSIBLE } kind;
    uint8_t members, voters, quorum; /* to request */
    uint8_t awaited;                 /* nodes that must catch up first */
    char text[CTL_STEP_TEXT_BYTES];  /* the change, or the reason */
};

/* Reads a response of GET /v1/members. Returns false if `json` is NULL or lists no member. */
bool ctl_membership_read(const json_t *json, struct ctl_membership *ret_membership);

/* The members that a node's /v1/status or /v1/security lists. */
uint8_t ctl_membership_of_status(const json_t *status);

struct ctl_member_step ctl_member_plan(const struct ctl_member_goal *goal,
                                       const struct ctl_membership *now);

/* "node 3", or "nodes 3, 4". Returns ret_text. */
const char *ctl_nodes_text(uint8_t nodes, char ret_text[CTL_NODES_TEXT_BYTES]);

/* A new array of the indexes. */
json_t *ctl_nodes_json(uint8_t nodes);

#endif
