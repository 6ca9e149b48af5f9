#include "ctl/ctl_member_plan.h"

#include <stdarg.h>
#include <string.h>

#include "ctl/ctl.h"
#include "proto/wire_members.h"

#define CAUGHT_UP_LAG_US 1000000

bool ctl_membership_read(const json_t *json, struct ctl_membership *ret_membership) {
    const json_t *members = json_object_get(json, "members");
    struct ctl_membership now = {.generation = ctl_number(json, "generation"),
                                 .quorum = (uint8_t)ctl_number(json, "quorum")};
    now.is_settled = !json_is_true(json_object_get(json, "joint")) &&
                     ctl_number(json, "committedGeneration") >= now.generation;
    for (size_t i = 0; i < json_array_size(members); i++) {
        const json_t *member = json_array_get(members, i);
        if (ctl_number(member, "index") >= WIRE_NODES_MAX)
            return false;
        const uint8_t bit = wire_node_bit((uint32_t)ctl_number(member, "index"));
        now.members |= bit;
        if (strcmp(ctl_text(member, "role"), "non-voter") != 0)
            now.voters |= bit;
        if (!strcmp(ctl_text(member, "state"), "not-started"))
            now.unstarted |= bit;
        if (!strcmp(ctl_text(member, "state"), "ok") &&
            json_is_string(json_object_get(member, "lagUs")) &&
            ctl_number(member, "lagUs") <= CAUGHT_UP_LAG_US)
            now.caught_up |= bit;
    }
    *ret_membership = now;
    return now.members != 0;
}

uint8_t ctl_membership_of_status(const json_t *status) {
    struct ctl_membership membership;
    return ctl_membership_read(json_object_get(status, "membership"), &membership)
               ? membership.members
               : 0;
}

const char *ctl_nodes_text(uint8_t nodes, char ret_text[CTL_NODES_TEXT_BYTES]) {
    const char *separator = wire_nodes_count(nodes) == 1 ? "node " : "nodes ";
    size_t length = 0;
    snprintf(ret_text, CTL_NODES_TEXT_BYTES, "no node");
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++) {
        if (!wire_nodes_have(nodes, i))
            continue;
        length += (size_t)snprintf(ret_text + length, CTL_NODES_TEXT_BYTES - length, "%s%u",
                                   separator, i);
        separator = ", ";
    }
    return ret_text;
}

json_t *ctl_nodes_json(uint8_t nodes) {
    json_t *array = json_array();
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++)
        if (wire_nodes_have(nodes, i))
            (void)json_array_append_new(array, json_integer(i));
    return array;
}

__attribute__((format(printf, 2, 3))) static bool reject(struct ctl_member_step *step,
                                                         const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(step->text, sizeof step->text, format, arguments);
    va_end(arguments);
    step->kind = CTL_STEP_IMPOSSIBLE;
    return false;
}

/* ---- the final membership, which is returned in the step ---- */

static bool choose_for_replace(const struct ctl_member_goal *goal, const struct ctl_membership *now,
                               struct ctl_member_step *step) {
    char old[CTL_NODES_TEXT_BYTES], new[CTL_NODES_TEXT_BYTES];
    (void)ctl_nodes_text(goal->nodes, old);
    (void)ctl_nodes_text(goal->replacement, new);
    if (!(now->members & (goal->nodes | goal->replacement)))
        return reject(step, "%s is not a member; see `maroonctl member list`", old);
    if ((now->voters & goal->nodes) && (now->voters & goal->replacement))
        return reject(step,
                      "%s is already a voter, so it cannot replace %s; choose another index, or "
                      "shrink the cluster with `maroonctl member remove`",
                      new, old);
    step->members = (uint8_t)((now->members | goal->replacement) & ~goal->nodes);
    if (now->voters & goal->nodes)
        step->voters = (uint8_t)((now->voters | goal->replacement) & ~goal->nodes);
    return true;
}

static bool choose_nodes(const struct ctl_member_goal *goal, const struct ctl_membership *now,
                         struct ctl_member_step *step) {
    char names[CTL_NODES_TEXT_BYTES];
    const uint8_t strangers = goal->nodes & (uint8_t)~now->members;
    if (goal->verb == CTL_MEMBER_REPLACE)
        return choose_for_replace(goal, now, step);
    if (strangers && (goal->verb == CTL_MEMBER_PROMOTE || goal->verb == CTL_MEMBER_DEMOTE))
        return reject(step, "%s %s; see `maroonctl member %s`", ctl_nodes_text(strangers, names),
                      wire_nodes_count(strangers) == 1 ? "is not a member" : "are not members",
                      goal->verb == CTL_MEMBER_PROMOTE ? "add" : "list");
    if (goal->verb == CTL_MEMBER_ADD)
        step->members |= goal->nodes;
    if (goal->verb == CTL_MEMBER_PROMOTE)
        step->voters |= goal->nodes;
    if (goal->verb == CTL_MEMBER_DEMOTE || goal->verb == CTL_MEMBER_REMOVE)
        step->voters &= (uint8_t)~goal->nodes;
    if (goal->verb == CTL_MEMBER_REMOVE)
        step->members &= (uint8_t)~goal->nodes;
    return step->voters || reject(step, "no voter would remain; promote another node first");
}

static bool choose_quorum(const struct ctl_member_goal *goal, const struct ctl_membership *now,
                          struct ctl_member_step *step) {
    const uint8_t count = wire_nodes_count(step->voters);
    const uint8_t majority = wire_nodes_majority(step->voters);
    if (goal->quorum && (goal->quorum < majority || goal->quorum > count))
        return reject(step, "--quorum must be %u to %u for %u voter%s, not %u", majority, count,
                      count, count == 1 ? "" : "s", goal->quorum);
    if (goal->quorum)
        step->quorum = goal->quorum;
    else if (step->voters != now->voters && now->quorum > wire_nodes_majority(now->voters))
        return reject(step,
                      "the cluster's quorum of %u is larger than a majority, so the new one must "
                      "be given: add --quorum with a value from %u to %u",
                      now->quorum, majority, count);
    else if (step->voters != now->voters)
        step->quorum = majority;
    return true;
}

/* ---- the next step ---- */

static void describe_voters(const struct ctl_membership *now, struct ctl_member_step *step) {
    char promoted[CTL_NODES_TEXT_BYTES], demoted[CTL_NODES_TEXT_BYTES];
    const uint8_t leaving = now->voters & (uint8_t)~step->voters;
    (void)ctl_nodes_text(step->awaited, promoted);
    (void)ctl_nodes_text(leaving, demoted);
    if (step->awaited && leaving)
        snprintf(step->text, sizeof step->text, "promoting %s and demoting %s", promoted, demoted);
    else if (step->awaited)
        snprintf(step->text, sizeof step->text, "promoting %s", promoted);
    else if (leaving)
        snprintf(step->text, sizeof step->text, "demoting %s", demoted);
    else
        snprintf(step->text, sizeof step->text, "changing the quorum to %u", step->quorum);
}

struct ctl_member_step ctl_member_plan(const struct ctl_member_goal *goal,
                                       const struct ctl_membership *now) {
    char names[CTL_NODES_TEXT_BYTES];
    struct ctl_member_step step = {.kind = CTL_STEP_REQUEST,
                                   .members = now->members,
                                   .voters = now->voters,
                                   .quorum = now->quorum};
    if (!now->is_settled)
        return (struct ctl_member_step){
            .kind = CTL_STEP_WAIT,
            .text = "a change is not committed yet; it needs a quorum of both the old and the "
                    "new voters"};
    if (!choose_nodes(goal, now, &step) || !choose_quorum(goal, now, &step))
        return step;

    const uint8_t added = step.members & (uint8_t)~now->members;
    const uint8_t removed = now->members & (uint8_t)~step.members;
    if (added) {
        step.members |= now->members;
        step.voters = now->voters;
        step.quorum = now->quorum;
        snprintf(step.text, sizeof step.text, "adding %s", ctl_nodes_text(added, names));
    } else if (step.voters != now->voters || step.quorum != now->quorum) {
        step.members = now->members;
        step.awaited = step.voters & (uint8_t)~now->voters;
        describe_voters(now, &step);
    } else if (removed && (goal->replacement & ~now->voters & ~now->caught_up)) {
        /* The leader checks new voters, but not the replacement of a non-voter. */
        step.kind = CTL_STEP_WAIT;
        step.awaited = goal->replacement;
        snprintf(step.text, sizeof step.text, "%s has not caught up with the leader",
                 ctl_nodes_text(goal->replacement, names));
    } else if (removed) {
        snprintf(step.text, sizeof step.text, "removing %s", ctl_nodes_text(removed, names));
    } else {
        step.kind = CTL_STEP_DONE;
    }
    return step;
}
