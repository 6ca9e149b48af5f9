/* loss_survey: decides from the nodes' statuses whether a loss can be accepted, and which history the cluster
 * continues with (protocol.md §16).
 *
 * Pure. Ownership: a survey borrows its addresses and statuses. */
#ifndef MAROON_LOSS_SURVEY_H
#define MAROON_LOSS_SURVEY_H

#include <jansson.h>
#include <stdbool.h>

#include "controlplane/loss.h"

struct loss_node {
    const char *address;
    const json_t *status; /* its response to GET /v1/status */
    uint64_t index;
    uint64_t last_term, last_seq;    /* the term is 0 until the node has stopped */
    uint64_t process, configuration; /* as of its last step */
};

/* Initially all zeros. */
struct loss_survey {
    struct loss_node nodes[WIRE_NODES_MAX]; /* those that respond */
    uint32_t count;
    uint8_t empty_nodes; /* those of them that have no data */
    uint64_t dump_seq;   /* of the newest dump; 0: none */

    /* The results of loss_survey_choose. */
    struct loss_node *best, *source;
    bool uses_dump;
};

/* Ignores a node that the survey already has. */
void loss_survey_add(struct loss_survey *survey, const char *address, const json_t *status);
/* Takes the outcome of a step from a status in which that step is done. */
void loss_node_note_step(struct loss_node *node, const json_t *status);

/* Whether an attempt has stopped any node. */
bool loss_survey_is_stopped(const struct loss_survey *survey);
/* Whether the nodes need more time to compare their logs with a dump that none of them reaches. */
bool loss_survey_is_early(const struct loss_survey *survey);
/* Returns NULL if the cluster waits for lost data and can be restored in place, and otherwise the reason. */
const char *loss_survey_refusal(const struct loss_survey *survey);
/* `choice` is "log", "dump" or NULL. Returns NULL, or why there is no source. */
const char *loss_survey_choose(struct loss_survey *survey, const char *choice);
/* The node with the newest log, or NULL if all are quarantined. */
struct loss_node *loss_survey_best_log(struct loss_survey *survey);
/* Writes the argument `processes` of the step `restore`. */
void loss_survey_processes(const struct loss_survey *survey, char ret_list[LOSS_PROCESSES_BYTES]);

/* Whether this member of `object`, which may be NULL, is `text`. */
bool loss_status_has(const json_t *object, const char *name, const char *text);

#endif
