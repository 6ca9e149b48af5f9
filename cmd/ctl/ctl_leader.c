#include "ctl/ctl_leader.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "ctl/ctl_commands.h"
#include "ctl/ctl_discovery.h"
#include "ctl/ctl_http.h"
#include "proto/wire.h"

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

struct handover {
    struct ctl_discovery *discovery;
    uint64_t from, term, to; /* to: UINT64_MAX for any node */
    bool is_accepted;
    char refusal[CTL_PROBLEM_BYTES]; /* the last one */
};

/* Returns false if it is no use asking again. */
static bool request_handover(struct handover *handover) {
    static const char *const transient[] = {"not_leader", "busy", "silent", "unrecovered"};
    const char *leader = handover->discovery->address;
    char path[64] = "/v1/handover", *body = NULL;
    if (handover->to != UINT64_MAX)
        snprintf(path, sizeof path, "/v1/handover?to=%" PRIu64, handover->to);
    const long status = ctl_http(leader, "POST", path, &body);
    json_t *response = body ? json_loads(body, 0, NULL) : NULL;
    bool may_succeed = status == 202;
    for (size_t i = 0; i < sizeof transient / sizeof *transient; i++)
        may_succeed |= !strcmp(ctl_text(response, "reason"), transient[i]);
    handover->is_accepted = status == 202;
    snprintf(handover->refusal, sizeof handover->refusal, "%.207s: %.511s", leader,
             ctl_message(body));
    json_decref(response);
    free(body);
    return may_succeed;
}

static bool has_moved(const struct handover *handover) {
    const json_t *leader = handover->discovery->status;
    const uint64_t node = ctl_number(leader, "node");
    if (ctl_number(leader, "term") <= handover->term ||
        (handover->to == UINT64_MAX ? node == handover->from : node != handover->to))
        return false;
    printf("leadership moved from node %" PRIu64 " (term %" PRIu64 ") to node %" PRIu64
           " (term %s)\n",
           handover->from, handover->term, node, ctl_text(leader, "term"));
    return true;
}

static int report_failure(const struct handover *handover) {
    const bool to_any = handover->to == UINT64_MAX;
    if (!handover->is_accepted)
        fprintf(stderr, "maroonctl: %s\n", handover->refusal);
    else
        fprintf(stderr,
                "maroonctl: node %" PRIu64 " was asked to hand over, but %s after %" PRIu64
                " s; use `maroonctl status` to check that %s node is up to date and that etcd "
                "responds\n",
                handover->from, to_any ? "no other node leads" : "the chosen node does not lead",
                ctl_wait_s(handover->discovery->options, WAIT_DEFAULT_S),
                to_any ? "another" : "that");
    return 1;
}

static int hand_over(struct ctl_discovery *discovery) {
    struct handover handover = {.discovery = discovery,
                                .from = ctl_number(discovery->status, "node"),
                                .term = ctl_number(discovery->status, "term"),
                                .to = discovery->options->to_node};
    if (handover.to == handover.from) {
        printf("node %" PRIu64 " is already the leader\n", handover.to);
        return 0;
    }
    if (handover.to != UINT64_MAX && !json_object_get(discovery->status, "membership")) {
        fprintf(stderr, "maroonctl: the leader's release cannot hand over to a chosen node; leave "
                        "out --to\n");
        return 1;
    }
    if (!request_handover(&handover))
        return report_failure(&handover);
    const uint64_t started_ms = clock_now_ms();
    for (uint64_t requested_ms = started_ms; has_time_left(discovery->options, started_ms);) {
        (void)usleep(POLL_US);
        if (!ctl_discovery_find_leader(discovery))
            continue;
        if (has_moved(&handover))
            return 0;
        if (clock_now_ms() - requested_ms < RETRY_MS)
            continue;
        requested_ms = clock_now_ms();
        if (!request_handover(&handover))
            break;
    }
    return report_failure(&handover);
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
    if (!ctl_discovery_is_one_cluster(options))
        return 1;
    ctl_discovery_open(&discovery, options);
    if (wait_for_leader(&discovery))
        status = options->handover
                     ? hand_over(&discovery)
                     : prefer_zone(&discovery, options->any_zone ? "" : options->prefer_zone);
    ctl_discovery_close(&discovery);
    return status;
}
