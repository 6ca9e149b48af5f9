#include "ctl/ctl_discovery.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "controlplane/arbiter/arbiter_values.h"
#include "ctl/ctl_commands.h"
#include "ctl/ctl_dump.h"
#include "ctl/ctl_http.h"
#include "ctl/ctl_member_plan.h"
#include "maroon/error.h"
#include "proto/wire_members.h"

#define ETCD_VALUE_BYTES 8192
#define CATCH_UP_MS 2000
#define CATCH_UP_POLL_US 10000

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
    *slot = (struct ctl_candidate){.node = node,
                                   .failed_ms = ctl_http_timed_out(address) ? clock_now_ms() : 0};
    snprintf(slot->address, sizeof slot->address, "%s", address);
}

static bool uses_etcd(const struct ctl_options *options) {
    return options->config && options->command && (options->command->sets & CTL_SET_ETCD) &&
           options->config->arbiter == CONFIG_ARBITER_ETCD;
}

void ctl_discovery_open(struct ctl_discovery *ret_discovery, const struct ctl_options *options) {
    *ret_discovery = (struct ctl_discovery){.options = options, .leader = -1};
    if (uses_etcd(options) && !options->given_nodes)
        return;
    for (int i = 0; i < options->node_count; i++) {
        struct ctl_candidate *given = &ret_discovery->candidates[ret_discovery->candidate_count++];
        given->node = -1;
        given->is_listed = true;
        given->failed_ms = ctl_http_timed_out(options->nodes[i]) ? clock_now_ms() : 0;
        ret_discovery->has_responded |= ctl_http_was_node(options->nodes[i]);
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

static bool may_lead(const struct ctl_discovery *discovery, const struct ctl_candidate *candidate) {
    return candidate->node < 0 || candidate->node == discovery->leader;
}

/* A tie goes to the earlier candidate, so listed addresses precede registered ones. */
static bool is_better(const struct ctl_discovery *discovery, const struct ctl_candidate *a,
                      const struct ctl_candidate *b) {
    if (a->failed_ms != b->failed_ms)
        return a->failed_ms < b->failed_ms;
    return may_lead(discovery, a) && !may_lead(discovery, b);
}

/* Behind a forwarded port, a node's registered address would only cost a timeout. */
static bool is_redundant(const struct ctl_discovery *discovery,
                         const struct ctl_candidate *candidate) {
    for (int i = 0; !candidate->is_listed && i < discovery->candidate_count; i++) {
        const struct ctl_candidate *other = &discovery->candidates[i];
        if (other->is_visited && !other->failed_ms && other->node == candidate->node)
            return true;
    }
    return false;
}

static struct ctl_candidate *next_candidate(struct ctl_discovery *discovery) {
    struct ctl_candidate *best = NULL;
    for (int i = 0; i < discovery->candidate_count; i++) {
        struct ctl_candidate *candidate = &discovery->candidates[i];
        if (!candidate->is_visited && !is_redundant(discovery, candidate) &&
            (!best || is_better(discovery, candidate, best)))
            best = candidate;
    }
    return best;
}

/* Returns the node's status, or NULL after describing the failure in `problem`. */
static json_t *request_status(struct ctl_discovery *discovery, const char *address) {
    char *body = NULL;
    const uint32_t timeout_ms =
        discovery->candidate_count > 1 ? CTL_PROBE_TIMEOUT_MS : CTL_STALL_TIMEOUT_MS;
    const long code = ctl_http_wait(address, "GET", "/v1/status", timeout_ms, &body);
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
        char *body = NULL;
        (void)ctl_http_wait(options->nodes[i], "GET", "/v1/status", CTL_PROBE_TIMEOUT_MS, &body);
        json_t *status = body ? json_loads(body, 0, NULL) : NULL;
        free(body);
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

/* Returns a copy that lasts as long as the process. */
static const char *intern(const char *address) {
    static json_t *addresses;
    if (!addresses)
        addresses = ctl_must(json_object());
    if (!json_object_get(addresses, address))
        (void)json_object_set_new_nocheck(addresses, address, json_string_nocheck(address));
    return json_string_value(ctl_must(json_object_get(addresses, address)));
}

const char *ctl_discovery_leader_address(const struct ctl_options *options) {
    struct ctl_discovery discovery;
    ctl_discovery_open(&discovery, options);
    const char *address = ctl_discovery_find_leader(&discovery) ? intern(discovery.address) : NULL;
    ctl_discovery_close(&discovery);
    return address;
}

bool ctl_discovery_wait_executed(const char *address, uint64_t seq) {
    const uint64_t deadline_ms = clock_now_ms() + CATCH_UP_MS;
    while (!ctl_http_timed_out(address) && clock_now_ms() < deadline_ms) {
        json_t *node = ctl_http_json(address, "/v1/applications");
        const bool responds = node != NULL, has_executed = ctl_number(node, "execSeq") >= seq;
        json_decref(node);
        if (!responds || has_executed)
            return responds;
        (void)usleep(CATCH_UP_POLL_US);
    }
    return false;
}

void ctl_discovery_prefer_current(struct ctl_options *options) {
    struct ctl_discovery discovery;
    ctl_discovery_open(&discovery, options);
    const bool has_leader = ctl_discovery_find_leader(&discovery);
    /* commitSeq is published only periodically. */
    const uint64_t committed = ctl_number(discovery.status, "commitSeq");
    const uint64_t executing = ctl_number(discovery.status, "executingSeq");

    if (!has_leader && discovery.status)
        fprintf(stderr, "maroonctl: warning: the data may be stale, because %s\n",
                discovery.problem);
    else if (has_leader && strcmp(discovery.address, options->nodes[0]) != 0 &&
             !ctl_discovery_wait_executed(options->nodes[0],
                                          committed > executing ? committed : executing))
        options->nodes[0] = intern(discovery.address);
    ctl_discovery_close(&discovery);
}

bool ctl_discovery_is_cut_off(const json_t *leader_status, const json_t *response) {
    const json_t *members =
        json_object_get(json_object_get(leader_status, "membership"), "members");
    for (size_t i = 0; response && i < json_array_size(members); i++) {
        const json_t *member = json_array_get(members, i);
        if (ctl_number(member, "index") == ctl_number(response, "node"))
            return !strcmp(ctl_text(member, "state"), "silent");
    }
    return false;
}

/* Visits every node once, and returns those that responded. */
static uint8_t survey(struct ctl_discovery *discovery, bool *ret_has_ready_leader) {
    uint8_t responded = 0;
    *ret_has_ready_leader = false;
    for (int i = 0; i < discovery->candidate_count; i++) {
        struct ctl_candidate *candidate = &discovery->candidates[i];
        if (is_redundant(discovery, candidate))
            continue;
        *ret_has_ready_leader |= visit(discovery, candidate) && candidate->is_ready;
        if (candidate->failed_ms || candidate->node < 0 || candidate->node >= WIRE_NODES_MAX)
            continue;

        /* Another member's loopback address may lead back to a node that is already counted. */
        if (!candidate->is_listed && wire_nodes_have(responded, (uint32_t)candidate->node))
            candidate->failed_ms = clock_now_ms();
        responded |= wire_node_bit((uint32_t)candidate->node);
    }
    return responded;
}

bool ctl_discovery_follow_members(struct ctl_options *options) {
    const enum ctl_follows follows = options->command->follows;
    const bool is_change = follows == CTL_FOLLOWS_READY || follows == CTL_FOLLOWS_ALL;
    if (follows == CTL_FOLLOWS_CURRENT) {
        ctl_discovery_prefer_current(options);
        return true;
    }
    if (follows == CTL_FOLLOWS_NONE || (follows == CTL_FOLLOWS_TABLE && options->json) ||
        (uses_etcd(options) && !options->given_nodes))
        return true;
    if (is_change && !ctl_discovery_is_one_cluster(options))
        return false;

    struct ctl_discovery discovery;
    bool has_ready_leader;
    ctl_discovery_open(&discovery, options);
    const uint8_t responded = survey(&discovery, &has_ready_leader);
    const bool all_respond =
        responded && !(ctl_membership_of_status(discovery.status) & ~responded);
    const bool has_changed =
        ctl_number(json_object_get(discovery.status, "membership"), "generation") > 0;
    ctl_discovery_close(&discovery);

    /* If every member responds, a silent address is that of a removed node. */
    const bool drops_silent = is_change && has_changed && all_respond;
    /* No node is ready during a failover, or while the leader holds transactions back. */
    const bool needs_ready = follows == CTL_FOLLOWS_READY && has_ready_leader;
    options->node_count = 0;
    for (int i = 0; i < discovery.candidate_count && options->node_count < CTL_NODES_MAX; i++) {
        const struct ctl_candidate *candidate = &discovery.candidates[i];
        const bool responds = candidate->is_visited && !candidate->failed_ms;
        const bool is_kept = candidate->is_listed
                                 ? responds || !drops_silent
                                 : responds && (candidate->is_ready || !needs_ready);
        if (is_kept)
            options->nodes[options->node_count++] = intern(candidate->address);
    }
    return true;
}
