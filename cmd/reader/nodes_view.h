/* nodes_view: the state of every node that the reader contacts, and what follows from it.
 *
 * A view has a slot for each address in the key `admin`, followed by one for each member index. A
 * configured address is always contacted. A member's slot holds its registered address, and is contacted
 * only while no configured address reaches that member, so readers behind NAT keep working. Each member is
 * listed at most once.
 *
 * Threads: any; a view is a plain value. */
#ifndef MAROON_READER_NODES_VIEW_H
#define MAROON_READER_NODES_VIEW_H

#include "reader/membership.h"

#define NODES_SLOTS_MAX (2 * WIRE_NODES_MAX)

/* What a node responded. */
struct node_state {
    bool reachable;
    char role[24];
    char error[256]; /* why it is not reachable */
    uint32_t level;
    uint64_t cluster_id;
    struct wire_lineage lineage;
    struct wire_hash genesis_hash; /* all zero: unknown */
    uint64_t newest_epoch;         /* committed, or being executed */
    uint64_t executed_epoch;
    struct wire_hash result_hash; /* at executed_epoch */
};

struct node_slot {
    char address[CONFIG_ENTRY_BYTES]; /* "": not contacted */
    int index;                        /* of the node that last responded here; -1: unknown */
    int member;                       /* the member that it is listed for; -1: none */
    bool listed;                      /* not a removed node, or a second address of a member */
    bool voter;                       /* also true if its role is unknown */
};

struct nodes_view {
    struct node_slot slot[NODES_SLOTS_MAX];
    struct node_state node[NODES_SLOTS_MAX];
    uint32_t count, configured; /* slots */
    uint32_t reachable;         /* listed nodes */
    struct membership membership;
    /* These describe the cluster that most leaders and followers belong to. All are 0 if none responds. */
    uint64_t cluster_id, newest_epoch;
    uint32_t level;
    bool has_leader;
};

/* `admin` is the list of configured addresses. Call nodes_view_update next. */
void nodes_view_init(struct nodes_view *ret_view, const char *admin);

/* Derives the rest of the view from the nodes' states, their indexes and the membership. It changes the
 * addresses of members' slots, and clears the state of those that it changes. */
void nodes_view_update(struct nodes_view *view);

/* Adopts the membership that the node in this slot reported, unless it is stale or of another cluster.
 * Returns whether the view's membership changed. */
bool nodes_view_take_membership(struct nodes_view *view, uint32_t slot,
                                const struct membership *membership);

/* Whether a node that responded so in this slot belongs neither to the known cluster nor to a successor.
 * The caller must then treat it as unreachable. */
bool nodes_view_is_unrelated(const struct nodes_view *view, uint32_t slot,
                             const struct node_state *node);

/* Whether the slot holds a listed leader or follower of the view's cluster. It may be a non-voter. */
bool nodes_view_is_usable(const struct nodes_view *view, uint32_t slot);

/* The address of the listed node at `place`, counting from 0. NULL after the last one. */
const char *nodes_view_address(const struct nodes_view *view, uint32_t place);

#endif
