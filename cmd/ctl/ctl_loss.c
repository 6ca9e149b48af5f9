/* accept-loss: a restore in place (protocol.md §16). It chooses a history, and leads the nodes through the
 * steps of controlplane/loss.h. */
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "controlplane/arbiter/arbiter.h"
#include "controlplane/loss_survey.h"
#include "ctl/ctl.h"
#include "ctl/ctl_admin.h"
#include "ctl/ctl_commands.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_member.h"

#define WAIT_S 120
#define COMPARE_WAIT_MS 20000
#define POLL_US 50000
#define QUERY_BYTES 256

struct attempt {
    const struct ctl_options *options;
    uint64_t id;
    struct loss_survey survey; /* its statuses are from before the attempt */
};

/* ---- the state of the cluster ---- */

/* Gives the nodes time to compare their logs with a dump that none of them reaches. */
static void survey(struct attempt *attempt, json_t *statuses[CTL_NODES_MAX]) {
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
static bool show_damage(const struct attempt *attempt, json_t *statuses[CTL_NODES_MAX]) {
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

static bool show_choice(struct attempt *attempt) {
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

struct step {
    const struct attempt *attempt;
    struct loss_node *node;
    const char *name;
};

static bool is_restored(const struct loss_node *node, const json_t *status) {
    return status && ctl_number(status, "clusterId") != ctl_number(node->status, "clusterId");
}

static enum ctl_admin_state judge_step(const struct step *step, const json_t *status) {
    const json_t *loss = json_object_get(status, "loss");
    struct loss_node *node = step->node;
    if (is_restored(node, status) && strcmp(step->name, "install") == 0)
        return CTL_ADMIN_DONE;
    if (ctl_number(loss, "attempt") != step->attempt->id ||
        !loss_status_has(loss, "step", step->name))
        return CTL_ADMIN_SEND;
    if (!json_is_true(json_object_get(loss, "done")))
        return CTL_ADMIN_WAIT;
    if (json_is_string(json_object_get(loss, "error"))) {
        fprintf(stderr, "maroonctl: node %" PRIu64 ": %s\n", node->index,
                json_string_value(json_object_get(loss, "error")));
        return CTL_ADMIN_FAILED;
    }
    loss_node_note_step(node, status);
    return CTL_ADMIN_DONE;
}

/* A step may take any time, as long as its node responds. */
static enum ctl_admin_state check_step(void *context, struct ctl_admin_attempt *request) {
    const struct step *step = context;
    json_t *status = ctl_http_json(step->node->address, "/v1/status");
    const enum ctl_admin_state state = status ? judge_step(step, status) : CTL_ADMIN_WAIT;
    request->progress += status && state == CTL_ADMIN_WAIT;
    json_decref(status);
    return state;
}

static void make_path(const struct attempt *attempt, const char *step, const char *query,
                      char ret_path[2 * QUERY_BYTES]) {
    snprintf(ret_path, (size_t)2 * QUERY_BYTES, "/v1/loss?attempt=%" PRIu64 "&step=%s%s",
             attempt->id, step, query);
}

/* Sends a step without waiting for it. */
static void send_step(const struct attempt *attempt, const struct loss_node *except,
                      const char *step, const char *query) {
    char path[2 * QUERY_BYTES];
    make_path(attempt, step, query, path);
    for (uint32_t i = 0; i < attempt->survey.count; i++)
        if (&attempt->survey.nodes[i] != except)
            (void)ctl_admin_post(attempt->survey.nodes[i].address, path, NULL, 0);
}

static bool run_step(const struct attempt *attempt, struct loss_node *node, const char *name,
                     const char *query) {
    char path[2 * QUERY_BYTES];
    struct step step = {attempt, node, name};
    make_path(attempt, name, query, path);
    return ctl_admin_run(attempt->options,
                         &(struct ctl_admin_command){.path = path,
                                                     .node = node->address,
                                                     .check = check_step,
                                                     .context = &step,
                                                     .wait_s = ctl_wait_s(attempt->options, WAIT_S),
                                                     .advice = "a node does not respond"});
}

static bool run_everywhere(struct attempt *attempt, const struct loss_node *except,
                           const char *step, const char *query) {
    send_step(attempt, except, step, query);
    for (uint32_t i = 0; i < attempt->survey.count; i++)
        if (&attempt->survey.nodes[i] != except &&
            !run_step(attempt, &attempt->survey.nodes[i], step, query))
            return false;
    return true;
}

/* The logs are final only after the nodes have stopped, so the choice is made again then. */
static bool prepare(struct attempt *attempt) {
    const bool announced_dump = attempt->survey.uses_dump;
    char query[QUERY_BYTES];
    printf("stopping the nodes\n");
    if (!run_everywhere(attempt, NULL, "stop", ""))
        return false;
    if (loss_survey_choose(&attempt->survey, attempt->options->continue_from) ||
        attempt->survey.uses_dump != announced_dump) {
        fprintf(stderr, "maroonctl: the logs have changed meanwhile; if this repeats, choose a "
                        "history with --continue-from\n");
        return false;
    }

    struct loss_node *source = attempt->survey.source;
    const uint64_t dump_seq = attempt->survey.uses_dump ? attempt->survey.dump_seq : 0;
    char processes[LOSS_PROCESSES_BYTES];
    loss_survey_processes(&attempt->survey, processes);
    snprintf(query, sizeof query, "&dump=%" PRIu64 "&processes=%s", dump_seq, processes);
    printf("restoring epoch %" PRIu64 " on node %" PRIu64 "\n",
           dump_seq ? dump_seq : source->last_seq, source->index);
    if (!run_step(attempt, source, "restore", query))
        return false;

    snprintf(query, sizeof query, "&from=%" PRIu64 "&configuration=%" PRIu64, source->index,
             source->configuration);
    return run_everywhere(attempt, source, "fetch", query);
}

static bool await_service(const struct attempt *attempt) {
    const uint64_t until_ms = clock_now_ms() + 1000 * ctl_wait_s(attempt->options, WAIT_S);
    uint64_t cluster_id = 0;
    for (uint32_t i = 0; i < attempt->survey.count;) {
        json_t *status = ctl_http_json(attempt->survey.nodes[i].address, "/v1/status");
        const bool serves = is_restored(&attempt->survey.nodes[i], status) &&
                            json_is_true(json_object_get(status, "ready")) &&
                            ctl_number(status, "publishedSeq");
        cluster_id = ctl_number(status, "clusterId");
        json_decref(status);
        if (serves) {
            i++;
        } else if (clock_now_ms() < until_ms) {
            (void)usleep(POLL_US);
        } else {
            fprintf(stderr,
                    "maroonctl: the cluster is restored, but node %" PRIu64
                    " does not serve yet; see its log, and start it if it has stopped\n",
                    attempt->survey.nodes[i].index);
            return false;
        }
    }
    printf("the cluster serves again, with the id %016" PRIx64
           "; its durable calls are paused: see "
           "docs/how-to/runbooks.md#accept-a-loss\n",
           cluster_id);
    return true;
}

/* A restart completes an attempt that was installed, and undoes any other. */
static bool restore(struct attempt *attempt) {
    const bool is_prepared = prepare(attempt);
    const bool is_installed =
        is_prepared && run_step(attempt, attempt->survey.source, "install", "");
    send_step(attempt, NULL, "restart", "");
    if (is_installed)
        return await_service(attempt);
    if (!is_prepared)
        return refuse("the nodes restart with their old data. Remove the cause, and repeat the "
                      "command");
    fprintf(stderr, "maroonctl: the nodes restart, with the restored state if it was installed. If "
                    "`maroonctl status` still shows the loss, repeat the command\n");
    return false;
}

/* Returns whether an earlier attempt was in the way. */
static bool end_earlier_attempt(const struct attempt *attempt) {
    bool is_stopped = false;
    for (uint32_t i = 0; i < attempt->survey.count; i++)
        is_stopped |= json_is_object(json_object_get(attempt->survey.nodes[i].status, "loss"));
    if (!is_stopped)
        return false;
    printf("An earlier accept-loss has stopped the nodes, and has not finished.\n");
    if (ctl_agreed(attempt->options, "Restart them?")) {
        send_step(attempt, NULL, "restart", "");
        fprintf(stderr, "maroonctl: the nodes restart; if `maroonctl status` then still shows the "
                        "loss, repeat the command\n");
    }
    return true;
}

int ctl_accept_loss(const struct ctl_options *options) {
    const char *choice = options->continue_from;
    struct attempt attempt = {.options = options, .id = arbiter_random()};
    json_t *statuses[CTL_NODES_MAX];
    if (choice && strcmp(choice, "log") != 0 && strcmp(choice, "dump") != 0)
        return ctl_command_misused(options->command, "--continue-from takes log or dump");
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    survey(&attempt, statuses);
    const bool is_done = !end_earlier_attempt(&attempt) && show_damage(&attempt, statuses) &&
                         show_choice(&attempt) &&
                         ctl_agreed(options, "Give up all other epochs?") && restore(&attempt);
    ctl_statuses_free(statuses);
    return !is_done;
}
