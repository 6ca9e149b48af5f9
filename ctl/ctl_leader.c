#include "ctl/ctl_leader.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "ctl/ctl_commands.h"
#include "ctl/ctl_discovery.h"
#include "ctl/ctl_http.h"
#include "ctl/ctl_member_plan.h"
#include "proto/wire_members.h"

#define WAIT_DEFAULT_S 5
#define POLL_US 50000
#define RETRY_MS 2000

static bool has_time_left(const struct ctl_options *options, uint64_t started_ms) {
    return (clock_now_ms() - started_ms) / 1000 < ctl_wait_s(options, WAIT_DEFAULT_S);
}

static bool wait_for_leader(struct ctl_discovery *discovery) {
    const uint64_t started_ms = clock_now_ms();
    for (int searches = 1; !ctl_discovery_find_leader(discovery); searches++) {
        if (!ctl_discovery_is_worth_retrying(discovery) ||
            (searches > 1 && !has_time_left(discovery->options, started_ms))) {
            fprintf(stderr, "maroonctl: %s\n", discovery->problem);
            return false;
        }
        (void)usleep(POLL_US);
    }
    return true;
}

/* ---- handover ---- */

static bool can_lead(const json_t *status, uint64_t node) {
    struct ctl_membership now;
    if (!ctl_membership_read(json_object_get(status, "membership"), &now)) {
        fprintf(stderr, "maroonctl: the leader's release cannot hand over to a chosen node; leave "
                        "out --to\n");
        return false;
    }
    if (!wire_nodes_have(now.voters, (uint32_t)node))
        fprintf(stderr,
                "maroonctl: node %" PRIu64 " is not a voter, so it cannot lead; see `maroonctl "
                "member list`\n",
                node);
    return wire_nodes_have(now.voters, (uint32_t)node);
}

static bool request_handover(const struct ctl_discovery *discovery) {
    char path[64] = "/v1/handover", *body = NULL;
    if (discovery->options->to_node != UINT64_MAX)
        snprintf(path, sizeof path, "/v1/handover?to=%" PRIu64, discovery->options->to_node);
    const long status = ctl_http(discovery->address, "POST", path, &body);
    if (status != 202)
        fprintf(stderr, "maroonctl: %s: HTTP status %ld %s\n", discovery->address, status,
                ctl_line(body));
    free(body);
    return status == 202;
}

static int hand_over(struct ctl_discovery *discovery) {
    const struct ctl_options *options = discovery->options;
    const uint64_t from = ctl_number(discovery->status, "node"), to = options->to_node;
    const uint64_t term = ctl_number(discovery->status, "term");
    char successor[40] = "no other node leads";
    if (to == from) {
        printf("node %" PRIu64 " is already the leader\n", to);
        return 0;
    }
    if ((to != UINT64_MAX && !can_lead(discovery->status, to)) || !request_handover(discovery))
        return 1;
    const uint64_t started_ms = clock_now_ms();
    for (uint64_t requested_ms = started_ms; has_time_left(options, started_ms);) {
        (void)usleep(POLL_US);
        if (!ctl_discovery_find_leader(discovery))
            continue;
        const uint64_t node = ctl_number(discovery->status, "node");
        if (ctl_number(discovery->status, "term") > term &&
            (to == UINT64_MAX ? node != from : node == to)) {
            printf("leadership moved from node %" PRIu64 " (term %" PRIu64 ") to node %" PRIu64
                   " (term %s)\n",
                   from, term, node, ctl_text(discovery->status, "term"));
            return 0;
        }
        if (to != UINT64_MAX && clock_now_ms() - requested_ms >= RETRY_MS) {
            (void)request_handover(discovery);
            requested_ms = clock_now_ms();
        }
    }
    if (to != UINT64_MAX)
        snprintf(successor, sizeof successor, "node %u does not lead", (unsigned)to);
    fprintf(stderr,
            "maroonctl: node %" PRIu64 " was asked to hand over, but %s after %" PRIu64
            " s; use `maroonctl status` to check that %s node is up to date and that etcd "
            "responds\n",
            from, successor, ctl_wait_s(options, WAIT_DEFAULT_S),
            to == UINT64_MAX ? "another" : "that");
    return 1;
}

/* ---- the preferred zone ---- */

static bool has_voter_in(const json_t *membership, const char *zone) {
    const json_t *members = json_object_get(membership, "members");
    for (size_t i = 0; i < json_array_size(members); i++)
        if (!strcmp(ctl_text(json_array_get(members, i), "zone"), zone) &&
            strcmp(ctl_text(json_array_get(members, i), "role"), "non-voter") != 0)
            return true;
    return false;
}

static bool request_zone(const struct ctl_discovery *discovery, const char *zone) {
    char *body = NULL;
    json_t *request = ctl_must(json_pack("{s:s}", "zone", zone));
    const long status = ctl_http_post_json(discovery->address, "/v1/leader-zone", request, &body);
    if (status / 100 != 2)
        fprintf(stderr, "maroonctl: %s: %s\n", discovery->address,
                status == 404 ? "this release has no zones; upgrade the nodes" : ctl_message(body));
    free(body);
    json_decref(request);
    return status / 100 == 2;
}

static int prefer_zone(struct ctl_discovery *discovery, const char *zone) {
    if (!request_zone(discovery, zone))
        return 1;
    for (const uint64_t started_ms = clock_now_ms(); has_time_left(discovery->options, started_ms);
         (void)usleep(POLL_US)) {
        (void)ctl_discovery_find_leader(discovery);
        const json_t *membership = json_object_get(discovery->status, "membership");
        if (!membership || strcmp(ctl_text(membership, "preferredZone"), zone) != 0)
            continue;
        if (*zone)
            printf("the preferred zone for the leader is %s\n", zone);
        else
            printf("the leader may be in any zone\n");
        if (*zone && !has_voter_in(membership, zone))
            fprintf(stderr,
                    "maroonctl: warning: no voter is in zone %s, so the preference has no effect "
                    "yet; see `maroonctl member list`\n",
                    zone);
        return 0;
    }
    fprintf(stderr, "maroonctl: the request was accepted, but the preferred zone has not changed; "
                    "check that etcd responds\n");
    return 1;
}

/* Returns NULL, or what is wrong with the command line. */
static const char *check_flags(const struct ctl_options *options) {
    static struct config scratch;
    if (options->to_node != UINT64_MAX && !options->handover)
        return "--to with a node index needs --handover";
    if (options->to_node != UINT64_MAX && options->to_node >= WIRE_NODES_MAX)
        return "--to must be a node index from 0 to 6";
    if (options->handover + options->any_zone + (options->prefer_zone != NULL) > 1)
        return "give only one of --handover, --prefer-zone and --any-zone";
    if (options->prefer_zone && !config_text_take(&scratch, "zone", options->prefer_zone))
        return "--prefer-zone takes up to 31 lowercase letters, digits and hyphens";
    return options->wait_s == 0 ? "--wait-s must be at least 1" : NULL;
}

int ctl_leader_change(const struct ctl_options *options) {
    struct ctl_discovery discovery;
    const char *problem = check_flags(options);
    int status = 1;
    if (problem)
        return ctl_command_misused(options->command, problem);
    ctl_discovery_open(&discovery, options);
    if (wait_for_leader(&discovery))
        status = options->handover
                     ? hand_over(&discovery)
                     : prefer_zone(&discovery, options->any_zone ? "" : options->prefer_zone);
    ctl_discovery_close(&discovery);
    return status;
}
