#include "ctl/ctl_leader.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "ctl/ctl_admin.h"
#include "ctl/ctl_commands.h"
#include "proto/wire.h"

#define WAIT_DEFAULT_S 15

/* ---- handover ---- */

struct handover {
    bool has_started;
    uint64_t from, term; /* of the first leader that was found */
};

static enum ctl_admin_state check_handover(void *context, struct ctl_admin_attempt *attempt) {
    struct handover *handover = context;
    const uint64_t to = attempt->options->to_node, node = ctl_number(attempt->status, "node");
    const uint64_t term = ctl_number(attempt->status, "term");
    if (!handover->has_started)
        *handover = (struct handover){.has_started = true, .from = node, .term = term};

    if (to == handover->from) {
        printf("node %" PRIu64 " is already the leader\n", to);
        return CTL_ADMIN_DONE;
    }
    if (term > handover->term && (to == UINT64_MAX ? node != handover->from : node == to)) {
        printf("leadership moved from node %" PRIu64 " (term %" PRIu64 ") to node %" PRIu64
               " (term %" PRIu64 ")\n",
               handover->from, handover->term, node, term);
        return CTL_ADMIN_DONE;
    }
    return CTL_ADMIN_SEND;
}

static bool hand_over(const struct ctl_options *options) {
    char path[64] = "/v1/handover";
    if (options->to_node != UINT64_MAX)
        snprintf(path, sizeof path, "/v1/handover?to=%" PRIu64, options->to_node);

    const struct ctl_admin_command command = {
        .path = path,
        .check = check_handover,
        .context = &(struct handover){0},
        .wait_s = ctl_wait_s(options, WAIT_DEFAULT_S),
        .advice = "the leader was asked to hand over; use `maroonctl status` to check that its "
                  "successor is up to date and that etcd responds"};
    return ctl_admin_run(options, &command);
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

static const char *zone_of(const struct ctl_options *options) {
    return options->any_zone ? "" : options->prefer_zone;
}

static enum ctl_admin_state check_zone(void *context, struct ctl_admin_attempt *attempt) {
    const json_t *membership = json_object_get(attempt->status, "membership");
    const char *zone = zone_of(attempt->options);
    (void)context;
    if (!attempt->may_have_arrived || strcmp(ctl_text(membership, "preferredZone"), zone) != 0)
        return attempt->is_accepted ? CTL_ADMIN_WAIT : CTL_ADMIN_SEND;

    if (*zone)
        printf("the preferred zone for the leader is %s\n", zone);
    else
        printf("the leader may be in any zone\n");
    if (*zone && !has_voter_in(membership, zone))
        fprintf(stderr,
                "maroonctl: warning: no voter is in zone %s, so the preference has no effect "
                "yet; see `maroonctl member list`\n",
                zone);
    return CTL_ADMIN_DONE;
}

static bool prefer_zone(const struct ctl_options *options) {
    char body[64]; /* check_flags admits no zone that needs escaping */
    snprintf(body, sizeof body, "{\"zone\":\"%s\"}", zone_of(options));

    const struct ctl_admin_command command = {
        .path = "/v1/leader-zone",
        .body = body,
        .body_bytes = strlen(body),
        .check = check_zone,
        .wait_s = ctl_wait_s(options, WAIT_DEFAULT_S),
        .advice = "the preferred zone has not changed; check that etcd responds"};
    return ctl_admin_run(options, &command);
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
    const char *problem = check_flags(options);
    if (problem)
        return ctl_command_misused(options->command, problem);
    if (!ctl_discovery_is_one_cluster(options))
        return 1;
    const bool is_done = options->handover ? hand_over(options) : prefer_zone(options);
    return is_done ? 0 : 1;
}
