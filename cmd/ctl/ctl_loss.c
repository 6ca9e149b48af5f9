/* accept-loss: a restore in place (protocol.md §16). It chooses a history, and leads the nodes through the
 * steps of controlplane/loss.h. */
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "controlplane/arbiter/arbiter.h"
#include "ctl/ctl.h"
#include "ctl/ctl_commands.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_loss_steps.h"
#include "ctl/ctl_member.h"
#include "ctl/loss_survey.h"

#define COMPARE_WAIT_MS 20000

/* ---- the state of the cluster ---- */

/* Gives the nodes time to compare their logs with a dump that none of them reaches. */
static void survey(struct ctl_loss_attempt *attempt, json_t *statuses[CTL_NODES_MAX]) {
    const struct ctl_options *options = attempt->options;
    const uint64_t until_ms = clock_now_ms() + COMPARE_WAIT_MS;
    for (;; (void)sleep(1)) {
        (void)ctl_statuses(options, statuses);
        attempt->survey = (struct loss_survey){0};
        for (int i = 0; i < options->node_count; i++)
            if (statuses[i])
                loss_survey_add(&attempt->survey, options->nodes[i], statuses[i]);
        if (!loss_survey_is_early(&attempt->survey) || clock_now_ms() >= until_ms)
            return;
        ctl_statuses_free(statuses);
    }
}

static bool refuse(const char *why) {
    fprintf(stderr, "maroonctl: nothing was changed: %s\n", why);
    return false;
}

/* Prints what each node lacks. Returns whether the command applies, and can succeed. */
static bool show_damage(const struct ctl_loss_attempt *attempt, json_t *statuses[CTL_NODES_MAX]) {
    const struct ctl_options *options = attempt->options;
    for (int i = 0; i < options->node_count; i++) {
        const char *damage = json_string_value(json_object_get(statuses[i], "damage"));
        if (!statuses[i])
            printf("%s does not respond; it may have what the others lack\n", options->nodes[i]);
        else if (damage)
            printf("node %s: %s\n", ctl_text(statuses[i], "node"), damage);
    }
    ctl_member_print_missing(statuses);

    const char *refusal = loss_survey_refusal(&attempt->survey);
    return !refusal || refuse(refusal);
}

/* ---- the choice of a history ---- */

static bool show_choice(struct ctl_loss_attempt *attempt) {
    const char *refusal = loss_survey_choose(&attempt->survey, attempt->options->continue_from);
    const struct loss_node *best = attempt->survey.best;
    if (best)
        printf("log:  node %" PRIu64 " reaches epoch %" PRIu64 "; its committed epoch %s has the "
               "hash %.16s\n",
               best->index, best->last_seq, ctl_text(best->status, "commitSeq"),
               ctl_text(best->status, "commitHash"));
    for (uint32_t i = 0; i < attempt->survey.count && attempt->survey.dump_seq; i++) {
        const json_t *dump = json_object_get(attempt->survey.nodes[i].status, "newestDump");
        if (ctl_number(dump, "seq") == attempt->survey.dump_seq) {
            printf("dump: the newest is of epoch %" PRIu64 ", with the hash %.16s\n",
                   attempt->survey.dump_seq, ctl_text(dump, "epochHash"));
            break;
        }
    }
    if (refusal || !best)
        return refuse(refusal);
    printf("The cluster would continue after epoch %" PRIu64
           " of the %s, with a new cluster id and "
           "paused durable calls. A node that does not respond cannot rejoin with its data.\n",
           attempt->survey.uses_dump ? attempt->survey.dump_seq : best->last_seq,
           attempt->survey.uses_dump ? "dump" : "log");
    return true;
}

/* ---- the steps ---- */

/* The logs are final only after the nodes have stopped, so the choice is made again then. */
static bool prepare(struct ctl_loss_attempt *attempt) {
    const bool announced_dump = attempt->survey.uses_dump;
    printf("stopping the nodes\n");
    if (!ctl_loss_stop(attempt))
        return false;
    if (loss_survey_choose(&attempt->survey, attempt->options->continue_from) ||
        attempt->survey.uses_dump != announced_dump) {
        fprintf(stderr, "maroonctl: the logs have changed meanwhile; if this repeats, choose a "
                        "history with --continue-from\n");
        return false;
    }

    struct loss_node *source = attempt->survey.source;
    const uint64_t dump_seq = attempt->survey.uses_dump ? attempt->survey.dump_seq : 0;
    char query[32];
    snprintf(query, sizeof query, "&dump=%" PRIu64, dump_seq);
    printf("restoring epoch %" PRIu64 " on node %" PRIu64 "\n",
           dump_seq ? dump_seq : source->last_seq, source->index);
    return ctl_loss_restore(attempt, query);
}

/* Returns whether an earlier attempt was in the way. */
static bool end_earlier_attempt(const struct ctl_loss_attempt *attempt) {
    if (!loss_survey_is_stopped(&attempt->survey))
        return false;
    printf("An earlier accept-loss has stopped the nodes, and has not finished.\n");
    if (ctl_agreed(attempt->options, "Restart them?")) {
        ctl_loss_restart(attempt);
        fprintf(stderr, "maroonctl: the nodes restart; if `maroonctl status` then still shows the "
                        "loss, repeat the command\n");
    }
    return true;
}

int ctl_accept_loss(const struct ctl_options *options) {
    const char *choice = options->continue_from;
    struct ctl_loss_attempt attempt = {.options = options, .id = arbiter_random()};
    json_t *statuses[CTL_NODES_MAX];
    if (choice && strcmp(choice, "log") != 0 && strcmp(choice, "dump") != 0)
        return ctl_command_misused(options->command, "--continue-from takes log or dump");
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    survey(&attempt, statuses);
    const bool is_done = !end_earlier_attempt(&attempt) && show_damage(&attempt, statuses) &&
                         show_choice(&attempt) &&
                         ctl_agreed(options, "Give up all other epochs?") &&
                         ctl_loss_finish(&attempt, prepare(&attempt));
    if (is_done)
        printf("its durable calls are paused: see docs/how-to/runbooks.md#accept-a-loss\n");
    ctl_statuses_free(statuses);
    return !is_done;
}
