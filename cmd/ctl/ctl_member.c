#include "ctl/ctl_member.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/decimal.h"
#include "ctl/ctl_admin.h"
#include "ctl/ctl_commands.h"
#include "ctl/ctl_discovery.h"
#include "ctl/ctl_member_plan.h"
#include "ctl/ctl_progress.h"
#include "proto/wire_members.h"

#define WAIT_DEFAULT_S 600
#define POLL_MIN_MS 10
#define POLL_MAX_MS 500
#define FIRST_REPORT_MS 1000
#define REPORT_INTERVAL_MS 10000

static const char OLD_RELEASE[] =
    "the node runs a release without membership changes; upgrade all nodes, and then run "
    "`maroonctl upgrade`";

static void print_json(const json_t *membership) {
    (void)json_dumpf(membership, stdout, JSON_INDENT(2));
    printf("\n");
}

static void print_summary(const struct ctl_membership *now) {
    char names[CTL_NODES_TEXT_BYTES];
    const uint8_t non_voters = now->members & (uint8_t)~now->voters;
    printf("generation %" PRIu64 "; voters: %s; quorum: %u", now->generation,
           ctl_nodes_text(now->voters, names), now->quorum);
    if (non_voters)
        printf("; non-voters: %s", ctl_nodes_text(non_voters, names));
    printf("\n");
}

/* ---- list ---- */

static const char *text_or_dash(const json_t *object, const char *name) {
    const char *text = ctl_text(object, name);
    return *text ? text : "-";
}

static void print_members(const json_t *membership) {
    const json_t *members = json_object_get(membership, "members");
    const json_t *leader = json_object_get(membership, "leader");
    struct ctl_table table = {0};
    ctl_table_row(&table, 8, "NODE", "ROLE", "STATE", "ZONE", "ADDRESS", "ADMIN", "LAG EPOCHS",
                  "LAG MS");
    for (size_t i = 0; i < json_array_size(members); i++) {
        const json_t *member = json_array_get(members, i);
        char lag_ms[24] = "-";
        if (json_is_string(json_object_get(member, "lagUs")))
            snprintf(lag_ms, sizeof lag_ms, "%" PRIu64, ctl_number(member, "lagUs") / 1000);
        ctl_table_row(&table, 8, ctl_text(member, "index"), ctl_text(member, "role"),
                      ctl_text(member, "state"), text_or_dash(member, "zone"),
                      text_or_dash(member, "address"), text_or_dash(member, "admin"),
                      text_or_dash(member, "lagEpochs"), lag_ms);
    }
    ctl_table_print(&table, stdout);
    printf("generation %s; quorum: %s; leader: %s%s", ctl_text(membership, "generation"),
           ctl_text(membership, "quorum"), json_is_integer(leader) ? "node " : "unknown",
           json_is_integer(leader) ? ctl_text(membership, "leader") : "");
    if (*ctl_text(membership, "preferredZone"))
        printf("; preferred zone: %s", ctl_text(membership, "preferredZone"));
    printf("\n");
    if (json_is_true(json_object_get(membership, "joint")))
        printf("a change of voters is in progress; the new quorum is %s\n",
               ctl_text(membership, "nextQuorum"));
    else if (ctl_number(membership, "committedGeneration") < ctl_number(membership, "generation"))
        printf("this generation is not committed yet\n");
}

int ctl_member_list(const struct ctl_options *options) {
    struct ctl_discovery discovery;
    ctl_discovery_open(&discovery, options);
    const bool has_leader = ctl_discovery_find_leader(&discovery);
    const json_t *membership = json_object_get(discovery.status, "membership");
    if (!discovery.status)
        fprintf(stderr, "maroonctl: %s\n", discovery.problem);
    else if (!membership)
        fprintf(stderr, "maroonctl: %s: %s\n", discovery.address, OLD_RELEASE);
    else if (!has_leader)
        fprintf(stderr, "maroonctl: warning: this list is from node %s and may be outdated: %s\n",
                ctl_text(discovery.status, "node"), discovery.problem);
    if (membership && options->json)
        print_json(membership);
    else if (membership)
        print_members(membership);
    const int status = membership ? 0 : 1;
    ctl_discovery_close(&discovery);
    return status;
}

/* ---- in the tables of other commands ---- */

const char *ctl_member_cell(const json_t *status, const char *name) {
    const json_t *members = json_object_get(json_object_get(status, "membership"), "members");
    for (size_t i = 0; i < json_array_size(members); i++)
        if (ctl_number(json_array_get(members, i), "index") == ctl_number(status, "node"))
            return text_or_dash(json_array_get(members, i), name);
    return "-";
}

int ctl_member_columns(json_t *statuses[CTL_NODES_MAX]) {
    for (int i = 0; i < CTL_NODES_MAX; i++)
        if (ctl_number(json_object_get(statuses[i], "membership"), "generation") ||
            strcmp(ctl_member_cell(statuses[i], "zone"), "-") != 0)
            return 2;
    return 0;
}

void ctl_member_print_missing(json_t *statuses[CTL_NODES_MAX]) {
    char names[CTL_NODES_TEXT_BYTES];
    uint64_t newest = 0;
    uint8_t members = 0, shown = 0;
    for (int i = 0; i < CTL_NODES_MAX; i++) {
        const uint64_t generation =
            ctl_number(json_object_get(statuses[i], "membership"), "generation");
        if (statuses[i] && ctl_number(statuses[i], "node") < WIRE_NODES_MAX)
            shown |= wire_node_bit((uint32_t)ctl_number(statuses[i], "node"));
        if (statuses[i] && generation >= newest) {
            newest = generation;
            members = ctl_membership_of_status(statuses[i]);
        }
    }
    if (members & ~shown)
        printf("members that did not respond: %s; see `maroonctl member list`\n",
               ctl_nodes_text(members & (uint8_t)~shown, names));
}

/* ---- changes ---- */

enum outcome { PENDING, SUCCEEDED, FAILED };

struct change {
    const struct ctl_options *options;
    struct ctl_member_goal goal;
    struct ctl_discovery discovery;
    struct ctl_membership now;
    struct ctl_member_step step;
    char announced[CTL_STEP_TEXT_BYTES]; /* the last step that was printed */
    char reason[CTL_PROBLEM_BYTES];      /* why the command is pending, or has failed */
    uint64_t poll_ms, report_at_ms;
};

static enum outcome because(struct change *change, enum outcome outcome, const char *reason) {
    snprintf(change->reason, sizeof change->reason, "%s", reason);
    return outcome;
}

static void announce(struct change *change) {
    if (!strcmp(change->announced, change->step.text))
        return;
    memcpy(change->announced, change->step.text, sizeof change->announced);
    change->poll_ms = POLL_MIN_MS;
    change->report_at_ms = clock_now_ms() + FIRST_REPORT_MS;
    if (!change->options->json)
        printf("%s\n", change->announced);
    (void)fflush(stdout);
}

static enum outcome request_step(struct change *change) {
    const struct ctl_member_step *step = &change->step;
    const char *leader = change->discovery.address;
    char generation[24];
    snprintf(generation, sizeof generation, "%" PRIu64, change->now.generation);
    json_t *request =
        ctl_must(json_pack("{s:s, s:o, s:o, s:i, s:b}", "generation", generation, "members",
                           ctl_nodes_json(step->members), "voters", ctl_nodes_json(step->voters),
                           "quorum", step->quorum, "force", change->options->force));
    char *body = ctl_must(json_dumps(request, JSON_COMPACT));
    const struct ctl_response response = ctl_admin_post(leader, "/v1/members", body, strlen(body));
    free(body);
    json_decref(request);

    if (response.reason == ADMIN_ACCEPTED)
        return because(change, PENDING, "the leader accepted the change, but has not committed it");
    if (response.reason == ADMIN_IS_LEADER) {
        (void)ctl_admin_post(leader, "/v1/handover", NULL, 0);
        return because(change, PENDING, response.message);
    }

    /* A node's zone is unknown until it starts. */
    const bool awaits_zone =
        response.reason == ADMIN_ZONES && (step->awaited & change->now.unstarted);
    snprintf(change->reason, sizeof change->reason, "%.207s: %s", leader, response.message);
    return awaits_zone || admin_reason_is_transient(response.reason) ? PENDING : FAILED;
}

static enum outcome advance(struct change *change) {
    struct ctl_discovery *discovery = &change->discovery;
    change->step.awaited = 0;
    if (!ctl_discovery_find_leader(discovery))
        return because(change, ctl_discovery_is_worth_retrying(discovery) ? PENDING : FAILED,
                       discovery->problem);
    if (!ctl_membership_read(json_object_get(discovery->status, "membership"), &change->now)) {
        snprintf(change->reason, sizeof change->reason, "%s: %s", discovery->address, OLD_RELEASE);
        return FAILED;
    }
    change->step = ctl_member_plan(&change->goal, &change->now);
    switch (change->step.kind) {
    case CTL_STEP_DONE: return SUCCEEDED;
    case CTL_STEP_IMPOSSIBLE: return because(change, FAILED, change->step.text);
    case CTL_STEP_WAIT: return because(change, PENDING, change->step.text);
    case CTL_STEP_REQUEST: break;
    }
    announce(change);
    return request_step(change);
}

/* The first of the awaited members that has not caught up; NULL if there is none. */
static const json_t *lagging_member(const struct change *change) {
    const json_t *members =
        json_object_get(json_object_get(change->discovery.status, "membership"), "members");
    const uint8_t lagging = change->step.awaited & (uint8_t)~change->now.caught_up;
    for (size_t i = 0; i < json_array_size(members); i++)
        if (wire_nodes_have(lagging, (uint32_t)ctl_number(json_array_get(members, i), "index")))
            return json_array_get(members, i);
    return NULL;
}

/* A terminal gets a progress line. Logs get the reason at intervals. */
static void report_progress(struct change *change) {
    const json_t *member = lagging_member(change);
    const bool has_started = member && strcmp(ctl_text(member, "state"), "not-started") != 0;
    if (has_started)
        ctl_progress("Catching up", ctl_number(member, "lagEpochs"), 0, "epochs behind");
    else
        ctl_progress("Waiting", 0, 0, NULL);
    if (clock_now_ms() < change->report_at_ms)
        return;
    change->report_at_ms = clock_now_ms() + REPORT_INTERVAL_MS;
    if (has_started)
        fprintf(stderr, "waiting for node %s to catch up (state: %s; epochs behind: %s)\n",
                ctl_text(member, "index"), ctl_text(member, "state"),
                ctl_text(member, "lagEpochs"));
    else if (member)
        fprintf(stderr, "waiting for node %s to start\n", ctl_text(member, "index"));
    else
        fprintf(stderr, "waiting: %s\n", change->reason);
}

static void print_result(const struct change *change) {
    if (change->options->json) {
        print_json(json_object_get(change->discovery.status, "membership"));
        return;
    }
    char names[CTL_NODES_TEXT_BYTES];
    const uint8_t strangers = change->goal.nodes & (uint8_t)~change->now.members;
    if (!*change->announced && strangers)
        printf("nothing to do: %s %s\n", ctl_nodes_text(strangers, names),
               wire_nodes_count(strangers) == 1 ? "is not a member" : "are not members");
    else if (!*change->announced)
        printf("nothing to do\n");
    print_summary(&change->now);
    if (change->goal.verb != CTL_MEMBER_ADD &&
        change->now.quorum == wire_nodes_count(change->now.voters))
        printf("warning: commits stop if any voter fails%s\n",
               json_is_false(json_object_get(change->discovery.status, "durable"))
                   ? "; with durability = memory, even a restart stops them permanently"
                   : "");
}

static int run(struct change *change) {
    const uint64_t wait_s = ctl_wait_s(change->options, WAIT_DEFAULT_S);
    const uint64_t started_ms = clock_now_ms();
    enum outcome outcome;
    change->poll_ms = POLL_MIN_MS;
    change->report_at_ms = started_ms + FIRST_REPORT_MS;
    while ((outcome = advance(change)) == PENDING &&
           (clock_now_ms() - started_ms) / 1000 < wait_s) {
        report_progress(change);
        (void)usleep((useconds_t)(change->poll_ms * 1000));
        change->poll_ms = change->poll_ms < POLL_MAX_MS / 2 ? 2 * change->poll_ms : POLL_MAX_MS;
    }
    ctl_progress_end();
    if (outcome == SUCCEEDED)
        print_result(change);
    else if (outcome == FAILED)
        fprintf(stderr, "maroonctl: %s\n", change->reason);
    else
        fprintf(stderr,
                "maroonctl: not finished after %" PRIu64
                " s: %s\nRun the command again to continue, or allow more time with --wait-s.\n",
                wait_s, change->reason);
    return outcome == SUCCEEDED ? 0 : 1;
}

/* Returns NULL, or what is wrong with the command line. */
static const char *read_goal(const struct ctl_options *options, struct ctl_member_goal *ret_goal) {
    static const char *const verbs[] = {[CTL_MEMBER_ADD] = "add",
                                        [CTL_MEMBER_PROMOTE] = "promote",
                                        [CTL_MEMBER_DEMOTE] = "demote",
                                        [CTL_MEMBER_REMOVE] = "remove",
                                        [CTL_MEMBER_REPLACE] = "replace"};
    static char problem[128];
    struct ctl_member_goal goal = {0};
    while (goal.verb < CTL_MEMBER_REPLACE && strcmp(verbs[goal.verb], options->words[1]) != 0)
        goal.verb++;
    for (uint32_t i = 2; i < options->word_count; i++) {
        uint64_t index;
        if (!decimal_read(options->words[i], &index) || index >= WIRE_NODES_MAX) {
            snprintf(problem, sizeof problem, "\"%.40s\" is not a node index from 0 to 6",
                     options->words[i]);
            return problem;
        }
        goal.nodes |= wire_node_bit((uint32_t)index);
    }
    if (goal.verb == CTL_MEMBER_REPLACE) {
        uint64_t with;
        if (!options->with || !decimal_read(options->with, &with) || with >= WIRE_NODES_MAX)
            return "--with must give the index of the new node, from 0 to 6";
        goal.replacement = wire_node_bit((uint32_t)with);
        if (goal.replacement == goal.nodes)
            return "--with must give another index; to replace a node under its own index, stop it "
                   "and start an empty node with that index";
    }
    if (goal.verb != CTL_MEMBER_ADD && options->quorum != UINT64_MAX) {
        if (options->quorum < 1 || options->quorum > WIRE_NODES_MAX)
            return "--quorum must be 1 to 7";
        goal.quorum = (uint8_t)options->quorum;
    }
    *ret_goal = goal;
    return options->wait_s == 0 ? "--wait-s must be at least 1" : NULL;
}

int ctl_member_change(const struct ctl_options *options) {
    struct change change = {.options = options};
    const char *problem = read_goal(options, &change.goal);
    if (problem)
        return ctl_command_misused(options->command, problem);
    if (!ctl_discovery_is_one_cluster(options))
        return 1;
    ctl_discovery_open(&change.discovery, options);
    const int status = run(&change);
    ctl_discovery_close(&change.discovery);
    return status;
}
