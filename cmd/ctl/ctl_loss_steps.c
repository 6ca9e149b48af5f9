#include "ctl/ctl_loss_steps.h"

#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "ctl/ctl_admin.h"
#include "ctl/ctl_progress.h"

#define POLL_US 50000
#define QUERY_BYTES 512

static volatile sig_atomic_t is_interrupted;

static void on_signal(int number) {
    (void)number;
    is_interrupted = true;
}

bool ctl_loss_is_interrupted(void) {
    return is_interrupted;
}

json_t *ctl_loss_status(const char *address) {
    char *body = NULL;
    const long code = ctl_http(address, "GET", "/v1/status", &body);
    json_t *status = body ? json_loads(body, 0, NULL) : NULL;
    free(body);
    if (code == 200 || (code == 503 && json_object_get(status, "empty")))
        return status;
    json_decref(status);
    return NULL;
}

static void show_progress(const json_t *progress) {
    static char labels[2][64];
    static int current;
    const char *activity = json_string_value(json_object_get(progress, "activity"));
    if (!activity)
        return;
    if (strcmp(labels[current], activity) !=
        0) /* the old label must stay valid until the new one is shown */
        snprintf(labels[current ^= 1], sizeof *labels, "%s", activity);
    ctl_progress_logged(labels[current], ctl_number(progress, "done"),
                        ctl_number(progress, "total"),
                        loss_status_has(progress, "unit", "bytes")    ? "bytes"
                        : loss_status_has(progress, "unit", "epochs") ? "epochs"
                                                                      : NULL);
}

struct step {
    const struct ctl_loss_attempt *attempt;
    struct loss_node *node;
    const char *name;
};

static bool is_restored(const struct loss_node *node, const json_t *status) {
    const uint64_t cluster_id = ctl_number(status, "clusterId");
    return cluster_id && cluster_id != ctl_number(node->status, "clusterId");
}

static enum ctl_admin_state judge_step(const struct step *step, const json_t *status) {
    const json_t *loss = json_object_get(status, "loss");
    struct loss_node *node = step->node;
    if (is_restored(node, status) && strcmp(step->name, "install") == 0)
        return CTL_ADMIN_DONE;
    if (ctl_number(loss, "attempt") != step->attempt->id ||
        !loss_status_has(loss, "step", step->name))
        return CTL_ADMIN_SEND;
    if (!json_is_true(json_object_get(loss, "done"))) {
        show_progress(json_object_get(loss, "progress"));
        return CTL_ADMIN_WAIT;
    }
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
    if (is_interrupted)
        return CTL_ADMIN_FAILED;
    json_t *status = ctl_loss_status(step->node->address);
    const enum ctl_admin_state state = status ? judge_step(step, status) : CTL_ADMIN_WAIT;
    request->progress += status && state == CTL_ADMIN_WAIT;
    json_decref(status);
    return state;
}

static void make_path(const struct ctl_loss_attempt *attempt, const char *step, const char *query,
                      char ret_path[2 * QUERY_BYTES]) {
    snprintf(ret_path, (size_t)2 * QUERY_BYTES, "/v1/loss?attempt=%" PRIu64 "&step=%s%s%s",
             attempt->id, step, attempt->restores_backup ? "&backup=1" : "", query);
}

/* Sends a step without waiting for it. */
static void send_step(const struct ctl_loss_attempt *attempt, const struct loss_node *except,
                      const char *step, const char *query) {
    char path[2 * QUERY_BYTES];
    make_path(attempt, step, query, path);
    for (uint32_t i = 0; i < attempt->survey.count; i++)
        if (&attempt->survey.nodes[i] != except)
            (void)ctl_admin_post(attempt->survey.nodes[i].address, path, NULL, 0);
}

static bool run_step(const struct ctl_loss_attempt *attempt, struct loss_node *node,
                     const char *name, const char *query) {
    char path[2 * QUERY_BYTES];
    struct step step = {attempt, node, name};
    make_path(attempt, name, query, path);
    return ctl_admin_run(
        attempt->options,
        &(struct ctl_admin_command){.path = path,
                                    .node = node->address,
                                    .check = check_step,
                                    .context = &step,
                                    .wait_s = ctl_wait_s(attempt->options, CTL_LOSS_WAIT_S),
                                    .advice = "a node does not respond"});
}

static bool run_everywhere(struct ctl_loss_attempt *attempt, const struct loss_node *except,
                           const char *step, const char *query) {
    send_step(attempt, except, step, query);
    for (uint32_t i = 0; i < attempt->survey.count; i++)
        if (&attempt->survey.nodes[i] != except &&
            !run_step(attempt, &attempt->survey.nodes[i], step, query))
            return false;
    return true;
}

bool ctl_loss_stop(struct ctl_loss_attempt *attempt) {
    const struct sigaction action = {.sa_handler = on_signal, .sa_flags = (int)SA_RESETHAND};
    (void)sigaction(SIGINT, &action, NULL);
    (void)sigaction(SIGTERM, &action, NULL);
    (void)sigaction(SIGHUP, &action, NULL);
    return run_everywhere(attempt, NULL, "stop", "");
}

bool ctl_loss_restore(struct ctl_loss_attempt *attempt, const char *query) {
    char whole[QUERY_BYTES], processes[LOSS_PROCESSES_BYTES];
    loss_survey_processes(&attempt->survey, processes);
    snprintf(whole, sizeof whole, "%s&processes=%s&empty=%u", query, processes,
             attempt->survey.empty_nodes);
    return run_step(attempt, attempt->survey.source, "restore", whole);
}

/* An empty node has not registered its address. */
static bool copy_state(struct ctl_loss_attempt *attempt) {
    const struct loss_node *source = attempt->survey.source;
    const char *admin = ctl_text(source->status, "admin");
    const bool is_wildcard = strncmp(admin, "0.0.0.0:", 8) == 0 || strncmp(admin, "[::]:", 5) == 0;
    const bool is_empty = wire_nodes_have(attempt->survey.empty_nodes, (uint32_t)source->index);
    char query[QUERY_BYTES];
    snprintf(query, sizeof query, "&from=%" PRIu64 "&configuration=%" PRIu64 "%s%.300s",
             source->index, source->configuration, is_empty ? "&address=" : "",
             !is_empty     ? ""
             : is_wildcard ? source->address
                           : admin);
    return run_everywhere(attempt, source, "fetch", query);
}

static bool await_service(const struct ctl_loss_attempt *attempt) {
    const uint64_t until_ms = clock_now_ms() + 1000 * ctl_wait_s(attempt->options, CTL_LOSS_WAIT_S);
    uint64_t cluster_id = 0;
    for (uint32_t i = 0; i < attempt->survey.count;) {
        json_t *status = ctl_loss_status(attempt->survey.nodes[i].address);
        const bool serves = is_restored(&attempt->survey.nodes[i], status) &&
                            json_is_true(json_object_get(status, "ready")) &&
                            ctl_number(status, "publishedSeq");
        cluster_id = ctl_number(status, "clusterId");
        json_decref(status);
        ctl_progress_logged("Restarting", i, attempt->survey.count, "nodes");
        if (serves)
            i++;
        else if (clock_now_ms() < until_ms && !is_interrupted)
            (void)usleep(POLL_US);
        else
            return ctl_fail("the cluster is restored, but node %" PRIu64
                            " does not serve yet; see its log, and start it if it has stopped",
                            attempt->survey.nodes[i].index);
    }
    printf("the cluster serves again, with the id %016" PRIx64 "\n", cluster_id);
    return true;
}

void ctl_loss_restart(const struct ctl_loss_attempt *attempt) {
    send_step(attempt, NULL, "restart", "");
}

bool ctl_loss_finish(struct ctl_loss_attempt *attempt, bool is_prepared) {
    const bool is_copied = is_prepared && copy_state(attempt) && !is_interrupted;
    const bool is_installed = is_copied && run_step(attempt, attempt->survey.source, "install", "");
    ctl_loss_restart(attempt);
    if (is_installed)
        return await_service(attempt);
    if (!is_copied)
        return ctl_fail("nothing was changed: the nodes restart with their old data. Remove the "
                        "cause, and repeat the command");
    return ctl_fail("the nodes restart, with the restored state if it was installed. If `maroonctl "
                    "status` shows no new cluster id, repeat the command");
}
