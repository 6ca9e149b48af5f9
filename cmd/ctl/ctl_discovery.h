/* ctl_discovery: finds a cluster's leader from any one of its nodes, or from etcd.
 *
 * The search starts with --admin, or with the registrations in etcd if --etcd-endpoints is set, and
 * adds the admin addresses that responding nodes report. Nodes of other clusters are ignored: a
 * registered address may be a loopback address, or may have been reassigned.
 *
 * Threads: one; calls block. Errors: described in `problem`; nothing is printed except by ctl_http. */
#ifndef MAROON_CTL_DISCOVERY_H
#define MAROON_CTL_DISCOVERY_H

#include "ctl/ctl.h"

#define CTL_ADDRESS_BYTES 208
#define CTL_CANDIDATES_MAX (2 * CTL_NODES_MAX)
#define CTL_PROBLEM_BYTES 768

struct ctl_candidate {
    char address[CTL_ADDRESS_BYTES];
    int node;           /* -1: unknown */
    uint64_t failed_ms; /* when the last request failed; 0: it succeeded, or there was none */
    bool is_listed;     /* in the options */
    bool is_ready;
    bool is_visited; /* in the current search */
};

struct ctl_discovery {
    const struct ctl_options *options;
    struct ctl_candidate candidates[CTL_CANDIDATES_MAX];
    int candidate_count;
    uint64_t cluster_id; /* 0 until a node or etcd has responded */
    bool has_responded;  /* any node, in any search */

    /* Results of the last search. */
    json_t *status; /* /v1/status of the leader, or else of another node; NULL: none responded */
    const char *address;             /* of that node */
    int leader;                      /* as that node reports it; -1: unknown */
    char problem[CTL_PROBLEM_BYTES]; /* why the leader was not found */
};

/* `options` must outlive the discovery. */
void ctl_discovery_open(struct ctl_discovery *ret_discovery, const struct ctl_options *options);
void ctl_discovery_close(struct ctl_discovery *discovery);

/* Searches once, and returns whether `status` is the leader's. Later searches try unresponsive
 * addresses last. The results are valid until the next search. */
bool ctl_discovery_find_leader(struct ctl_discovery *discovery);

/* Whether to search again after a failure. If no node has ever responded, the addresses or the
 * credentials are probably wrong, so only an explicit --wait-s makes a command wait for one. */
bool ctl_discovery_is_worth_retrying(const struct ctl_discovery *discovery);

/* For commands that change a cluster. Returns false, and reports it on stderr, if --admin names nodes of
 * two clusters, as it may once the address of a removed node is reused. */
bool ctl_discovery_is_one_cluster(const struct ctl_options *options);

/* Searches once. Returns NULL, or an address that stays valid. */
const char *ctl_discovery_leader_address(const struct ctl_options *options);

/* Waits briefly for the node to execute this epoch, and returns whether it has. */
bool ctl_discovery_wait_executed(const char *address, uint64_t seq);

/* For commands that read the state from the first node that responds. Puts the leader first, unless the first
 * node has everything that the leader has committed. Without a leader, it warns on stderr. */
void ctl_discovery_prefer_current(struct ctl_options *options);

/* Whether the leader has lost contact with the node that sent `response`, which has a field `node`. Such a
 * node may still serve admin requests, but it learns of no change, so commands must not wait for it. */
bool ctl_discovery_is_cut_off(const json_t *leader_status, const json_t *response);

/* Appends the members that the options lack and that respond, as the command's `follows` asks. For a
 * command that changes the cluster, it also drops the addresses of removed nodes, and returns
 * ctl_discovery_is_one_cluster. The addresses stay valid. */
bool ctl_discovery_follow_members(struct ctl_options *options);

#endif
