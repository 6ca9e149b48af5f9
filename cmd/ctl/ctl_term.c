/* term-base --raise: the way forward after etcd was restored from an older snapshot, or came back
 * empty. Terms and incarnations are term_base + etcd's revision; the new base is above all that any
 * node has seen. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "ctl/ctl.h"
#include "ctl/ctl_admin.h"
#include "ctl/ctl_member.h"
#include "proto/minmax.h"

#define TRIES 50
#define RUNBOOK "docs/how-to/runbooks.md#etcd-came-back-empty"

static uint64_t greatest_seen(json_t *statuses[CTL_NODES_MAX]) {
    uint64_t most = 0;
    for (int i = 0; i < CTL_NODES_MAX; i++) {
        size_t place;
        const json_t *peer;
        most = max_of(most, ctl_number(statuses[i], "term"));
        most = max_of(most, ctl_number(statuses[i], "termFloor"));
        most = max_of(most, ctl_number(statuses[i], "termCeiling"));
        most = max_of(most, ctl_number(statuses[i], "incarnation"));
        json_array_foreach(json_object_get(statuses[i], "peers"), place, peer) most =
            max_of(most, ctl_number(peer, "incarnation"));
    }
    return most;
}

/* Whose genesis the node finds in etcd. */
static bool genesis_is(const json_t *status, const char *whose) {
    return strcmp(ctl_text(json_object_get(status, "etcd"), "genesis"), whose) == 0;
}

/* Returns NULL, or why etcd must not be changed. */
static const char *find_conflict(json_t *statuses[CTL_NODES_MAX]) {
    uint64_t cluster_id = 0;
    bool has_ours = false, has_none = false;
    for (int i = 0; i < CTL_NODES_MAX; i++) {
        const uint64_t id = ctl_number(statuses[i], "clusterId");
        if (genesis_is(statuses[i], "other"))
            return "etcd has another cluster of this name";
        if (id && cluster_id && id != cluster_id)
            return "the nodes belong to different clusters";
        cluster_id = id ? id : cluster_id;
        has_ours |= genesis_is(statuses[i], "ours");
        has_none |= genesis_is(statuses[i], "none");
    }
    return has_ours && has_none
               ? "only some nodes find the cluster in etcd, so they may not all reach the same etcd"
               : NULL;
}

static bool is_raised(const json_t *status, uint64_t to) {
    return ctl_number(status, "termBase") >= to && !genesis_is(status, "none") &&
           !genesis_is(status, "other");
}

static int raise(const struct ctl_options *options, json_t *statuses[CTL_NODES_MAX]) {
    char path[64];
    int place = 0;
    uint64_t to = greatest_seen(statuses) + 1;
    const char *conflict = find_conflict(statuses);
    if (conflict) {
        fprintf(stderr, "maroonctl: nothing was changed: %s; see " RUNBOOK "\n", conflict);
        return 1;
    }
    for (int i = 0; i < CTL_NODES_MAX; i++)
        if (!statuses[place])
            place = i;
    snprintf(path, sizeof path, "/v1/term-base?to=%" PRIu64, to);
    if (!ctl_admin_run(options,
                       &(struct ctl_admin_command){.path = path, .node = options->nodes[place]}))
        return 1;
    for (int i = 0; i < TRIES; i++) {
        usleep(100000);
        json_t *now[CTL_NODES_MAX];
        ctl_statuses(options, now);
        bool done = now[place] && is_raised(now[place], to);
        /* The other nodes keep their alarms until they have read the new base. */
        for (int node = 0; node < CTL_NODES_MAX && i < TRIES - 1; node++)
            done = done && (!now[node] || is_raised(now[node], to));
        ctl_statuses_free(now);
        if (done) {
            if (genesis_is(statuses[place], "none"))
                printf("etcd has the cluster again\n");
            printf("term_base is %" PRIu64 "\n", to);
            return 0;
        }
    }
    fprintf(stderr,
            "maroonctl: %s: the request was accepted, but term_base has not changed; check that "
            "etcd responds, and see that node's log\n",
            options->nodes[place]);
    return 1;
}

int ctl_term_base(const struct ctl_options *options) {
    json_t *statuses[CTL_NODES_MAX];
    int answered = ctl_statuses(options, statuses), failed = 0;
    ctl_member_print_missing(statuses);
    if (!options->raise) {
        for (int i = 0; i < options->node_count; i++)
            if (statuses[i])
                printf("node %s: term_base %s, greatest term seen %s\n",
                       ctl_text(statuses[i], "node"), ctl_text(statuses[i], "termBase"),
                       ctl_text(statuses[i], "term"));
        failed = answered == 0;
    } else if (answered < options->node_count) {
        fprintf(stderr, "maroonctl: every node must answer, or a term might be overlooked; list "
                        "exactly the existing nodes in --admin\n");
        failed = 1;
    } else {
        failed = raise(options, statuses);
    }
    ctl_statuses_free(statuses);
    return failed;
}
