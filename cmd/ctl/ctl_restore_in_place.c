/* restore without directories: the nodes restore a backup in place (protocol.md §16). */
#include <inttypes.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/text.h"
#include "controlplane/arbiter/arbiter.h"
#include "controlplane/dump/dump_time.h"
#include "ctl/ctl_admin.h"
#include "ctl/ctl_commands.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_dump.h"
#include "ctl/ctl_loss_steps.h"
#include "ctl/ctl_progress.h"
#include "ctl/ctl_restore.h"

#define POLL_US 200000
#define LEADER_POLLS 75
#define LAST_DUMP_WAIT_S 20

struct restoring {
    struct ctl_loss_attempt attempt;
    struct loss_target target;
    json_t *statuses[CTL_NODES_MAX];
    char path[RESTORE_OMITTED_PATH_BYTES];
    struct loss_omissions omissions;
};

/* ---- before the nodes stop ---- */

static void survey(struct restoring *r) {
    const struct ctl_options *options = r->attempt.options;
    ctl_statuses_free(r->statuses);
    r->attempt.survey = (struct loss_survey){0};
    for (int i = 0; i < options->node_count; i++)
        if ((r->statuses[i] = ctl_loss_status(options->nodes[i])))
            loss_survey_add(&r->attempt.survey, options->nodes[i], r->statuses[i]);
}

/* A cluster without a leader cannot finish a dump, but then its nodes' logs do not change either. */
static bool can_dump(const struct loss_survey *survey) {
    bool has_leader = false;
    for (const struct loss_node *node = survey->nodes; node < survey->nodes + survey->count; node++)
        has_leader |= loss_status_has(node->status, "role", "leader") &&
                      json_is_true(json_object_get(node->status, "ready")) &&
                      json_object_get(json_object_get(node->status, "dumps"), "latestAgeS");
    return has_leader;
}

static bool end_earlier_attempt(struct restoring *r) {
    const struct loss_survey *nodes = &r->attempt.survey;
    const uint32_t count = nodes->count;
    if (!loss_survey_is_stopped(nodes))
        return true;
    printf("An earlier restore has stopped the nodes, and has not finished.\n");
    if (!ctl_agreed(r->attempt.options, "Restart them, and start over?"))
        return false;

    const uint64_t until_ms =
        clock_now_ms() + 1000 * ctl_wait_s(r->attempt.options, CTL_LOSS_WAIT_S);
    ctl_loss_restart(&r->attempt);
    for (uint32_t leaderless_polls = 0;
         leaderless_polls < LEADER_POLLS;) { /* the cluster may be unable to elect one */
        (void)usleep(POLL_US);
        survey(r);
        ctl_progress_logged("Restarting", nodes->count, count, "nodes");
        const bool have_restarted = nodes->count >= count && !loss_survey_is_stopped(nodes);
        if (!have_restarted && clock_now_ms() >= until_ms)
            return ctl_fail("the nodes have not restarted; see their logs, and repeat the command");
        if (have_restarted && (can_dump(nodes) || nodes->empty_nodes))
            break;
        leaderless_polls += have_restarted;
    }
    return true;
}

static bool check_nodes(const struct restoring *r) {
    const struct ctl_options *options = r->attempt.options;
    const struct loss_survey *nodes = &r->attempt.survey;
    for (int i = 0; i < options->node_count; i++)
        if (!r->statuses[i])
            printf("%s does not respond; that node cannot rejoin with its data\n",
                   options->nodes[i]);
    if (nodes->count == 0 || nodes->count < ctl_number(nodes->nodes[0].status, "quorum"))
        return ctl_fail("nothing was changed: fewer nodes respond than a quorum. Start the others, "
                        "with empty data "
                        "directories if their data is lost, and name them all in --admin");
    return true;
}

/* The list is created first, so that a restore does not fail late for want of a writable directory. */
static bool create_list(struct restoring *r) {
    const time_t now = time(NULL);
    struct tm parts;
    char stem[48];
    (void)strftime(stem, sizeof stem, "omitted-writes-%Y%m%d-%H%M%S", gmtime_r(&now, &parts));
    return ctl_restore_create_list(r->attempt.options, stem, r->path);
}

/* ---- the last dump ---- */

struct last_dump {
    const char *address;
    uint64_t seq;
};

static enum ctl_admin_state check_dump(void *context, struct ctl_admin_attempt *request) {
    const struct last_dump *dump = context;
    json_t *status = ctl_loss_status(dump->address);
    const json_t *dumps = json_object_get(status, "dumps");
    const bool is_stored = ctl_number(dumps, "latestSeq") >= dump->seq,
               is_dumping = json_is_true(json_object_get(dumps, "dumping"));
    json_decref(status);
    request->progress += is_dumping;
    if (is_stored || ctl_loss_is_interrupted())
        return CTL_ADMIN_DONE;
    return is_dumping ? CTL_ADMIN_WAIT : CTL_ADMIN_SEND;
}

/* Stores the epochs that were executed after the first dump. */
static void dump_stopped_cluster(const struct ctl_loss_attempt *attempt) {
    struct last_dump dump = {0};
    for (const struct loss_node *node = attempt->survey.nodes;
         node < attempt->survey.nodes + attempt->survey.count; node++) {
        json_t *status = ctl_loss_status(node->address);
        if (ctl_number(status, "execSeq") > dump.seq &&
            !loss_status_has(node->status, "role", "quarantined"))
            dump = (struct last_dump){node->address, ctl_number(status, "execSeq")};
        json_decref(status);
    }
    const struct ctl_admin_command command = {.path = "/v1/dump",
                                              .node = dump.address,
                                              .check = check_dump,
                                              .context = &dump,
                                              .wait_s = LAST_DUMP_WAIT_S,
                                              .advice = "the last dump is not stored"};
    if (dump.address && ctl_admin_run(attempt->options, &command))
        printf("the old history is backed up to its last epoch, %" PRIu64 "\n", dump.seq);
    else
        printf("the last epochs of the old history remain only in the data that the nodes set "
               "aside\n");
}

/* ---- the restored state ---- */

static void print_point(const struct restoring *r, const json_t *report) {
    const uint64_t seq = ctl_number(report, "seq"),
                   published_seq = ctl_number(report, "publishedSeq");
    const uint64_t known_seq = seq + r->omissions.epoch_count;
    const bool has_data = !json_object_get(r->attempt.survey.source->status, "empty");
    char time[DUMP_TIME_BYTES], warning[DUMP_TEXT_BYTES];
    snprintf(warning, sizeof warning, "%s", ctl_said(report, "warning"));
    if (*warning)
        printf("warning: %s\n", text_clean_string(warning));
    printf("the restored state is that of %s (epoch %" PRIu64 " of the cluster %016" PRIx64
           ", from %s)\n",
           dump_time_text(ctl_number(report, "timeUs"), time), seq, ctl_number(report, "clusterId"),
           json_is_true(json_object_get(report, "fromLog")) ? "the node's log" : "the backups");
    if (published_seq > known_seq && !*r->omissions.problem)
        printf("lost: epochs %" PRIu64 " to %" PRIu64
               ", and possibly later ones; their external writes cannot be listed\n",
               known_seq + 1, published_seq);
    else if (!has_data)
        printf("lost: whatever followed the last backup; its external writes cannot be listed\n");
}

static bool take_report(struct restoring *r) {
    const struct loss_node *source = r->attempt.survey.source;
    json_t *status = ctl_loss_status(source->address);
    const json_t *report = json_object_get(json_object_get(status, "loss"), "report");
    const bool has_report = report != NULL;
    r->omissions = (struct loss_omissions){.epoch_count = ctl_number(report, "omittedEpochs"),
                                           .write_count = ctl_number(report, "omittedWrites"),
                                           .held_count = ctl_number(report, "heldCalls")};
    snprintf(r->omissions.problem, sizeof r->omissions.problem, "%s", ctl_said(report, "problem"));
    if (has_report)
        print_point(r, report);
    json_decref(status);
    if (!has_report || (r->omissions.write_count &&
                        ctl_http_file(source->address, LOSS_PATH "/omitted", r->path) != 200))
        return ctl_fail("cannot download the list of omitted writes from %s to %s", source->address,
                        r->path);
    ctl_restore_print_omissions(stdout, &r->omissions, r->path);
    return true;
}

static bool prepare(struct restoring *r, bool dumps) {
    struct ctl_loss_attempt *attempt = &r->attempt;
    char query[160];
    printf("stopping the nodes\n");
    if (!ctl_loss_stop(attempt))
        return false;
    if (dumps)
        dump_stopped_cluster(attempt);

    struct loss_node *best = loss_survey_best_log(&attempt->survey);
    if (!best && !r->target.seq && !r->target.time_us)
        return ctl_fail("every node is quarantined; give --to-time or --to-epoch");
    attempt->survey.source = best ? best : attempt->survey.nodes;
    printf("restoring on node %" PRIu64 "\n", attempt->survey.source->index);
    snprintf(query, sizeof query,
             "&cluster=%" PRIu64 "&epoch=%" PRIu64 "&time=%" PRIu64 "&force=%d",
             r->target.cluster_id, r->target.seq, r->target.time_us, attempt->options->force);
    return ctl_loss_restore(attempt, query) && take_report(r) &&
           ctl_agreed(attempt->options, "Switch the cluster to this state?");
}

static bool restore(struct restoring *r) {
    const struct ctl_options *options = r->attempt.options;
    const bool dumps = can_dump(&r->attempt.survey);
    const bool has_data = wire_nodes_count(r->attempt.survey.empty_nodes) < r->attempt.survey.count;
    if (has_data && !ctl_agreed(options, "The cluster will take no calls until you confirm or "
                                         "decline the restored state. Continue?"))
        return false;
    if (dumps && ctl_dump_now(options) && !options->force)
        return ctl_fail("nothing was changed: the cluster cannot be backed up first; add --force "
                        "to restore anyway");
    if (!ctl_loss_finish(&r->attempt, prepare(r, dumps)))
        return false;

    /* Until it has a base, the newest backup is the abandoned history. */
    survey(r);
    if (can_dump(&r->attempt.survey) && ctl_dump_now(options))
        fprintf(stderr, "maroonctl: warning: the restored cluster has no backup yet; repeat "
                        "`maroonctl dump now`\n");
    ctl_restore_print_next_steps(&r->omissions, r->path);
    return true;
}

/* Only this form of `restore` contacts nodes. It accepts several cluster ids, as a report does, because an
 * interrupted restore leaves them behind. */
static const struct ctl_options *with_all_members(const struct ctl_options *listed) {
    static struct ctl_options options;
    struct ctl_command command = *listed->command;
    command.follows = CTL_FOLLOWS_VIEW;
    options = *listed;
    options.command = &command;
    (void)ctl_discovery_follow_members(&options);
    options.command = listed->command;
    return &options;
}

int ctl_restore_in_place(const struct ctl_options *options) {
    static struct restoring r;
    const bool names_cluster = options->replace || options->quorum != UINT64_MAX ||
                               options->from_node || options->from_dir ||
                               config_source_of(options->config, "store-url") == CONFIG_SOURCE_FLAG;
    if (names_cluster || options->config->json == CONFIG_ON)
        return ctl_command_misused(options->command,
                                   "this flag needs new data directories; a restore in place uses "
                                   "the nodes' own store-url");
    if (!ctl_restore_read_target(options, &r.target))
        return 2;

    r.attempt = (struct ctl_loss_attempt){
        .options = with_all_members(options), .id = arbiter_random(), .restores_backup = true};
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    survey(&r);
    const bool has_list = end_earlier_attempt(&r) && check_nodes(&r) && create_list(&r);
    const bool is_done = has_list && restore(&r);
    if (has_list && !r.omissions.write_count)
        (void)unlink(r.path);
    ctl_statuses_free(r.statuses);
    return !is_done;
}
