#include "ctl/loss_survey.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "ctl/ctl.h"

bool loss_status_has(const json_t *object, const char *name, const char *text) {
    const char *value = json_string_value(json_object_get(object, name));
    return value && strcmp(value, text) == 0;
}

static const json_t *dump_of(const struct loss_node *node) {
    return json_object_get(node->status, "newestDump");
}

/* ---- the state of the cluster ---- */

void loss_survey_add(struct loss_survey *survey, const char *address, const json_t *status) {
    const struct loss_node node = {.address = address,
                                   .status = status,
                                   .index = ctl_number(status, "node"),
                                   .last_seq = ctl_number(status, "acknowledgedSeq")};
    for (uint32_t i = 0; i < survey->count; i++)
        if (survey->nodes[i].index == node.index)
            return;
    if (survey->count < WIRE_NODES_MAX)
        survey->nodes[survey->count++] = node;
    if (json_object_get(status, "empty") && node.index < WIRE_NODES_MAX)
        survey->empty_nodes |= wire_node_bit((uint32_t)node.index);
    if (ctl_number(dump_of(&node), "seq") > survey->dump_seq)
        survey->dump_seq = ctl_number(dump_of(&node), "seq");
}

static bool any_dump_is(const struct loss_survey *survey, const char *state) {
    bool is_found = false;
    for (uint32_t i = 0; i < survey->count; i++)
        is_found |= loss_status_has(dump_of(&survey->nodes[i]), "state", state);
    return is_found;
}

void loss_node_note_step(struct loss_node *node, const json_t *status) {
    const json_t *loss = json_object_get(status, "loss");
    node->last_term = ctl_number(loss, "lastTerm");
    node->last_seq = ctl_number(loss, "lastSeq");
    node->configuration = ctl_number(loss, "configurationId");
    node->process = ctl_number(status, "processToken");
}

bool loss_survey_is_stopped(const struct loss_survey *survey) {
    bool is_stopped = false;
    for (uint32_t i = 0; i < survey->count; i++)
        is_stopped |= json_is_object(json_object_get(survey->nodes[i].status, "loss"));
    return is_stopped;
}

bool loss_survey_is_early(const struct loss_survey *survey) {
    return any_dump_is(survey, "checking") && !any_dump_is(survey, "reached");
}

const char *loss_survey_refusal(const struct loss_survey *survey) {
    bool is_damaged = false, is_serving = false;
    for (uint32_t i = 0; i < survey->count; i++) {
        const json_t *status = survey->nodes[i].status;
        const bool has_damage = json_is_string(json_object_get(status, "damage"));
        is_damaged |= has_damage;
        is_serving |= !has_damage && loss_status_has(status, "role", "leader");
    }

    if (!any_dump_is(survey, "diverged") && (!is_damaged || is_serving))
        return is_damaged ? "the cluster has a leader, from which damaged nodes repair themselves"
                          : "no node that responds waits for lost data. If a quorum of disks is "
                            "lost, run `maroonctl restore`";
    if (survey->count < ctl_number(survey->nodes[0].status, "quorum"))
        return "fewer nodes respond than a quorum. Start the others; if their data is lost, then "
               "run `maroonctl restore`";
    return NULL;
}

/* ---- the choice of a history ---- */

/* A quarantined node has the right log, but the wrong state. */
struct loss_node *loss_survey_best_log(struct loss_survey *survey) {
    struct loss_node *best = NULL;
    for (struct loss_node *node = survey->nodes; node < survey->nodes + survey->count; node++)
        if (!loss_status_has(node->status, "role", "quarantined") &&
            (!best || node->last_term > best->last_term ||
             (node->last_term == best->last_term && node->last_seq > best->last_seq)))
            best = node;
    return best;
}

/* Finds a node that has seen the dump in the store. With `continues`, the dump must also be known to
 * continue a log that is as good as the best. */
static struct loss_node *find_dump(struct loss_survey *survey, bool continues) {
    for (struct loss_node *node = survey->nodes; node < survey->nodes + survey->count; node++)
        if (survey->dump_seq &&
            ctl_number(json_object_get(node->status, "dumps"), "latestSeq") == survey->dump_seq &&
            (!continues || (loss_status_has(dump_of(node), "state", "ahead") &&
                            node->last_seq == survey->best->last_seq)))
            return node;
    return NULL;
}

const char *loss_survey_choose(struct loss_survey *survey, const char *choice) {
    survey->best = loss_survey_best_log(survey);
    if (!survey->best)
        return "every node is quarantined. Use `maroonctl restore --to-epoch`";
    survey->uses_dump =
        choice ? strcmp(choice, "dump") == 0 : survey->dump_seq > survey->best->last_seq;
    survey->source = survey->uses_dump ? find_dump(survey, !choice) : survey->best;

    if (!choice && any_dump_is(survey, "diverged"))
        return "the log and the dump are different histories. Choose one with `--continue-from "
               "log` or `--continue-from dump`";
    if (survey->source)
        return NULL;
    return choice ? "no node can read the newest dump"
                  : "the nodes cannot tell whether the dump continues the log. Repair their access "
                    "to the object store, or choose with `--continue-from log` or `--continue-from "
                    "dump`";
}

void loss_survey_processes(const struct loss_survey *survey, char ret_list[LOSS_PROCESSES_BYTES]) {
    size_t length_bytes = 0;
    ret_list[0] = '\0';
    for (uint32_t i = 0; i < survey->count; i++)
        if (!json_object_get(survey->nodes[i].status, "empty"))
            length_bytes +=
                (size_t)snprintf(ret_list + length_bytes, LOSS_PROCESSES_BYTES - length_bytes,
                                 "%s%" PRIu64, length_bytes ? "," : "", survey->nodes[i].process);
}
