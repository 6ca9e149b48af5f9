#include "ctl/ctl_discovery.h"

#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "controlplane/arbiter/arbiter_values.h"
#include "ctl/ctl_dump.h"
#include "ctl/ctl_http.h"
#include "ctl/ctl_member_plan.h"
#include "maroon/error.h"
#include "proto/wire_members.h"

#define ETCD_VALUE_BYTES 8192

static void add_candidate(struct ctl_discovery *discovery, const char *address, int node) {
    struct ctl_candidate *slot = NULL;
    /* Registered addresses become part of a URL. */
    if (!*address || strlen(address) >= CTL_ADDRESS_BYTES || strpbrk(address, "/@?# "))
        return;
    for (int i = 0; i < discovery->candidate_count; i++)
        if (!strcmp(discovery->candidates[i].address, address))
            return;
    if (discovery->candidate_count < CTL_CANDIDATES_MAX)
        slot = &discovery->candidates[discovery->candidate_count++];
    for (int i = CTL_CANDIDATES_MAX - 1; !slot && i >= discovery->options->node_count; i--)
        if (discovery->candidates[i].failed_ms)
            slot = &discovery->candidates[i];
    if (!slot)
        return;
    *slot = (struct ctl_candidate){.node = node};
    snprintf(slot->address, sizeof slot->address, "%s", address);
}

static bool uses_etcd(const struct ctl_options *options) {
    return options->config && options->config->arbiter == CONFIG_ARBITER_ETCD;
}

void ctl_discovery_open(struct ctl_discovery *ret_discovery, const struct ctl_options *options) {
    *ret_discovery = (struct ctl_discovery){.options = options, .leader = -1};
    if (uses_etcd(options) && !options->given_nodes)
        return;
    for (int i = 0; i < options->node_count; i++) {
        struct ctl_candidate *given = &ret_discovery->candidates[ret_discovery->candidate_count++];
        given->node = -1;
        snprintf(given->address, sizeof given->address, "%s", options->nodes[i]);
    }
}

void ctl_discovery_close(struct ctl_discovery *discovery) {
    json_decref(discovery->status);
    discovery->status = NULL;
}

static int add_registered(struct ctl_discovery *discovery) {
    static char value[ETCD_VALUE_BYTES], founding[ETCD_VALUE_BYTES];
    const struct config *config = discovery->options->config;
    struct arbiter_genesis genesis;
    int error = ctl_etcd_read(config, "genesis", value, sizeof value);
    if (!error)
        error = ctl_etcd_read(config, "config", founding, sizeof founding);
    if (!error)
        error = arbiter_decode_genesis(value, founding, &genesis);
    if (!error && !discovery->cluster_id)
        discovery->cluster_id = genesis.cluster_id;
    for (int node = 0; !error && node < WIRE_NODES_MAX; node++) {
        struct arbiter_member member;
        char name[24];
        snprintf(name, sizeof name, "nodes/%d", node);
        error = ctl_etcd_read(config, name, value, sizeof value);
        if (!error && !arbiter_decode_member(value, &member))
            add_candidate(discovery, member.admin, node);
        error = error == MRN_ERR_NOT_FOUND ? 0 : error;
    }
    return error;
}

static void add_reported(struct ctl_discovery *discovery, const json_t *nodes, const char *index) {
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);
        if (json_is_string(json_object_get(node, "admin")))
            add_candidate(discovery, ctl_text(node, "admin"), (int)ctl_number(node, index));
    }
}

static bool is_better(const struct ctl_discovery *discovery, const struct ctl_candidate *a,
                      const struct ctl_candidate *b) {
    if (a->failed_ms != b->failed_ms)
        return a->failed_ms < b->failed_ms;
    return discovery->leader >= 0 && a->node == discovery->leader && b->node != a->node;
}

static struct ctl_candidate *next_candidate(struct ctl_discovery *discovery) {
    struct ctl_candidate *best = NULL;
    for (int i = 0; i < discovery->candidate_count; i++) {
        struct ctl_candidate *candidate = &discovery->candidates[i];
        if (!candidate->is_visited && (!best || is_better(discovery, candidate, best)))
            best = candidate;
    }
    return best;
}

/* Returns the node's status, or NULL after describing the failure in `problem`. */
static json_t *request_status(struct ctl_discovery *discovery, const char *address) {
    char *body = NULL;
    const long code = ctl_http(address, "GET", "/v1/status", &body);
    json_t *status = code == 200 && body ? json_loads(body, 0, NULL) : NULL;
    if (status && !discovery->cluster_id)
        discovery->cluster_id = ctl_number(status, "clusterId");
    if (!status || ctl_number(status, "clusterId") != discovery->cluster_id) {
        snprintf(discovery->problem, sizeof discovery->problem, "no node responds (%s: %.400s)",
                 address, status ? "a node of another cluster" : ctl_message(body));
        json_decref(status);
        status = NULL;
    }
    free(body);
    return status;
}

/* Returns whether the candidate is the leader. */
static bool visit(struct ctl_discovery *discovery, struct ctl_candidate *candidate) {
    json_t *status = request_status(discovery, candidate->address);
    candidate->is_visited = true;
    candidate->failed_ms = status ? 0 : clock_now_ms();
    if (!status)
        return false;
    discovery->has_responded = true;
    candidate->node = (int)ctl_number(status, "node");
    candidate->is_ready = json_is_true(json_object_get(status, "ready"));
    add_reported(discovery, json_object_get(json_object_get(status, "membership"), "members"),
                 "index");
    add_reported(discovery, json_object_get(status, "peers"), "node");

    const bool is_leader = !strcmp(ctl_text(status, "role"), "leader");
    if (discovery->status && !is_leader &&
        ctl_number(status, "commitSeq") <= ctl_number(discovery->status, "commitSeq")) {
        json_decref(status);
        return false;
    }
    json_decref(discovery->status);
    discovery->status = status;
    discovery->address = candidate->address;
    discovery->leader =
        json_is_integer(json_object_get(status, "leader")) ? (int)ctl_number(status, "leader") : -1;
    return is_leader;
}

/* Each unresponsive address costs a timeout. Once any node has responded, a search therefore retries
 * only the one that failed longest ago. */
static bool visit_all(struct ctl_discovery *discovery) {
    bool has_retried = false;
    for (struct ctl_candidate *next; (next = next_candidate(discovery));) {
        if (next->failed_ms && discovery->status && has_retried)
            return false;
        has_retried |= next->failed_ms && discovery->status;
        if (visit(discovery, next))
            return true;
    }
    return false;
}

static void describe_failure(struct ctl_discovery *discovery, int etcd_error) {
    char *problem = discovery->problem;
    if (discovery->status && discovery->leader >= 0)
        snprintf(problem, CTL_PROBLEM_BYTES,
                 "the leader, node %d, does not respond at its registered admin address; if it is "
                 "running, add an address that reaches it to --admin",
                 discovery->leader);
    else if (discovery->status)
        snprintf(problem, CTL_PROBLEM_BYTES, "the cluster has no leader; see `maroonctl status`");
    else if (*ctl_http_no_node(""))
        snprintf(problem, CTL_PROBLEM_BYTES, "%s", ctl_http_no_node(""));
    else if (etcd_error)
        snprintf(problem, CTL_PROBLEM_BYTES,
                 "cannot read the cluster \"%s\" from etcd (%s); check --cluster and "
                 "--etcd-endpoints",
                 discovery->options->config->cluster, mrn_error_text(etcd_error));
    else if (!discovery->candidate_count)
        snprintf(problem, CTL_PROBLEM_BYTES,
                 "no node has registered an admin address in etcd; use --admin");
}

bool ctl_discovery_find_leader(struct ctl_discovery *discovery) {
    int etcd_error = 0;
    ctl_discovery_close(discovery);
    for (int i = 0; i < discovery->candidate_count; i++)
        discovery->candidates[i].is_visited = false;
    bool is_found = visit_all(discovery);
    if (!discovery->status && uses_etcd(discovery->options)) {
        etcd_error = add_registered(discovery);
        is_found = visit_all(discovery);
    }
    if (!is_found)
        describe_failure(discovery, etcd_error);
    return is_found;
}

bool ctl_discovery_is_worth_retrying(const struct ctl_discovery *discovery) {
    if (!discovery->status && ctl_http_was_denied())
        return false;
    return discovery->has_responded || discovery->options->wait_s != UINT64_MAX;
}

/* ---- following the membership ---- */

bool ctl_discovery_is_one_cluster(const struct ctl_options *options) {
    const char *first = NULL;
    uint64_t first_id = 0;
    for (int i = 0; options->node_count > 1 && i < options->node_count; i++) {
        json_t *status = ctl_http_json(options->nodes[i], "/v1/status");
        const uint64_t id = ctl_number(status, "clusterId");
        json_decref(status);
        if (!first_id) {
            first = options->nodes[i];
            first_id = id;
        } else if (id && id != first_id) {
            fprintf(stderr,
                    "maroonctl: %s and %s belong to different clusters; list the nodes of only one "
                    "in --admin\n",
                    first, options->nodes[i]);
            return false;
        }
    }
    return true;
}

/* Visits every node. Returns those that responded; none if the membership has never changed. */
static uint8_t survey(struct ctl_discovery *discovery) {
    uint8_t responded = 0;
    for (int i = 0; i < discovery->candidate_count; i++) {
        struct ctl_candidate *candidate = &discovery->candidates[i];
        if (candidate->node >= 0 && wire_nodes_have(responded, (uint32_t)candidate->node))
            continue;
        (void)visit(discovery, candidate);
        if (candidate->failed_ms || candidate->node < 0 || candidate->node >= WIRE_NODES_MAX)
            continue;
        if (!ctl_number(json_object_get(discovery->status, "membership"), "generation"))
            return 0;
        responded |= wire_node_bit((uint32_t)candidate->node);
    }
    return responded;
}

void ctl_discovery_follow_members(struct ctl_options *options, bool only_ready) {
    static struct ctl_discovery discovery;
    static struct ctl_options given;
    given = *options;
    given.config = NULL; /* no etcd */
    ctl_discovery_open(&discovery, &given);
    const uint8_t responded = survey(&discovery);
    const uint8_t members = ctl_membership_of_status(discovery.status);
    ctl_discovery_close(&discovery);
    if (!responded)
        return;
    options->node_count = 0;
    for (int i = 0; i < discovery.candidate_count && options->node_count < CTL_NODES_MAX; i++) {
        const struct ctl_candidate *candidate = &discovery.candidates[i];
        const bool responds = candidate->is_visited && !candidate->failed_ms;
        const bool is_kept = i < given.node_count
                                 ? responds || (members & ~responded)
                                 : responds && (candidate->is_ready || !only_ready);
        if (is_kept)
            options->nodes[options->node_count++] = candidate->address;
    }
}
