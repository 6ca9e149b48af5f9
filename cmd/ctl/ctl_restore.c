/* restore [--to-epoch N | --to-time TIME] DATA-DIR...: a new cluster, one directory for each of its nodes, with the
 * state of an exact epoch. */
#include "ctl/ctl_restore.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "controlplane/arbiter/arbiter_values.h"
#include "controlplane/dump/dump_time.h"
#include "controlplane/from_config.h"
#include "controlplane/restore/restore_cluster.h"
#include "controlplane/restore/restore_omitted.h"
#include "controlplane/restore/restore_ranges.h"
#include "controlplane/restore/restore_reach.h"
#include "controlplane/restore/restore_revocations.h"
#include "controlplane/revocation/revocation_store.h"
#include "controlplane/store/from_config.h"
#include "ctl/ctl.h"
#include "ctl/ctl_commands.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_dump.h"
#include "ctl/ctl_progress.h"
#include "ctl/ctl_restore_source.h"
#include "ctl/ctl_state.h"
#include "ctl/history/history.h"
#include "maroon/error.h"
#include "runtime/names.h"

struct restoring {
    struct dump_command *c;
    struct control_config config; /* of the new cluster */
    struct restore_look look;
    struct restore_state state;
    const struct ctl_restore_source *source; /* NULL: the state comes from the store */
    struct restore_plan plan;
    struct restore_reach reach;
    struct restore_omitted omitted;
    struct dump_show show;
    struct revocations *revoked;
    const char *const *dirs;
    uint64_t to_seq; /* as requested, or RESTORE_NEWEST */
    uint64_t end;    /* the store leads to here */
    uint64_t epochs, epochs_total;
    json_t *dropped; /* with --json and a source: what the epochs after --to-epoch held */
};

static void configure(struct restoring *r) {
    struct control_config *config = &r->config;
    control_cluster_from_config(r->c->options->config, config);
    config->node_count = (uint8_t)(r->c->options->word_count - 1);
    config->quorum = r->c->options->quorum == UINT64_MAX ? (uint8_t)(config->node_count / 2 + 1)
                                                         : (uint8_t)r->c->options->quorum;
    config->durable = true;
    control_derive_keys(config);
}

static int say(struct restoring *r, int error, const char *what) {
    snprintf(r->c->text, sizeof r->c->text, "%s", what);
    return error;
}

/* All that can be refused is, before anything is written. */
static int check(struct restoring *r, const char *old_cluster) {
    const struct control_config *config = &r->config;
    struct dump_command *c = r->c;
    if (config->node_count > RESTORE_NODES_MAX)
        return say(r, MRN_ERR_INVALID, "a cluster has at most 7 nodes");
    if (config->quorum > config->node_count || 2 * config->quorum <= config->node_count)
        return say(r, MRN_ERR_INVALID,
                   "--quorum must be more than half of the directories, and at most all of them");
    if (config->arbiter == CONTROL_ARBITER_EMBEDDED && config->node_count > 1)
        return say(r, MRN_ERR_INVALID, "a cluster of several nodes needs --etcd-endpoints");
    for (uint32_t i = 0; i < config->node_count; i++) {
        int error = restore_cluster_directory_check(r->dirs[i], c->text);
        if (error)
            return error;
    }
    int error = restore_cluster_look(config, old_cluster, &r->look, c->text);
    if (error)
        return error;
    if (r->look.led)
        return say(r, MRN_ERR_EXISTS,
                   "a cluster of this name has a leader: stop its nodes and wait for its lease to "
                   "expire, or choose another "
                   "--cluster");
    if (r->look.there && !c->options->replace)
        return say(r, MRN_ERR_EXISTS,
                   "etcd already has a cluster of this name: choose another --cluster, or replace "
                   "it permanently with --replace");
    if (strcmp(config->cluster, old_cluster) != 0)
        fprintf(stderr,
                "maroonctl: warning: the cluster %s is restored as %s; certificates name their "
                "cluster, so to keep them, give --cluster %s --replace\n",
                old_cluster, config->cluster, old_cluster);
    if (r->to_seq == 0)
        return say(r, MRN_ERR_INVALID,
                   "--to-epoch must be at least 1; epoch 0 is an empty cluster");
    return 0;
}

/* The newest list applies, whichever epoch is restored. */
static int read_revoked(struct restoring *r) {
    struct dump_command *c = r->c;
    const char *cluster = r->state.any->cluster;
    char why[DUMP_TEXT_BYTES];
    r->revoked = ctl_must(revocations_create());
    int error = revocation_store_read(&c->store, &c->key, cluster, r->revoked, why);
    if (error)
        fprintf(stderr, "maroonctl: cannot read the revoked names in the store: %s\n", why);
    if (error && !c->options->force)
        return say(r, error,
                   "the new cluster might accept revoked certificates; repair the store, or add "
                   "--force and then revoke the missing names again");
    return restore_revocations_read(&r->config, cluster, r->revoked, c->text);
}

static void count_epoch(void *context, uint64_t seq) {
    struct restoring *r = context;
    (void)seq;
    r->epochs++;
    ctl_progress_logged("Replaying", r->epochs, r->epochs_total, "epochs");
}

static void tell(void *context, const struct dump_progress *done) {
    struct restoring *r = context;
    ctl_tell(&r->show, done);
}

static void start_replay(void *context, uint64_t epoch_count) {
    struct restoring *r = context;
    r->epochs = 0;
    r->epochs_total = epoch_count;
}

static void print_warning(void *context, const char *message) {
    (void)context;
    fprintf(stderr, "maroonctl: warning: %s\n", message);
}

/* ---- what is left out ---- */

/* The child opens the store again, because it must not use the parent's connections. */
static pid_t fork_replay(void *context, const char *job_path) {
    static struct dump_command own;
    const struct restoring *r = context;
    (void)fflush(NULL);
    const pid_t child = fork();
    if (child != 0)
        return child;
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (!r->source && ctl_dump_open(&own, r->c->options))
        _exit(1);
    _exit(restore_omitted_replay(job_path, r->source ? NULL : &own.store, &own.key));
}

static void show_omitted(void *context, uint64_t done, uint64_t total) {
    (void)context;
    ctl_progress_logged("Finding the omitted writes", done, total, "epochs");
}

/* The first directory must stay empty, so other files go beside it. */
static const char *path_beside(const struct restoring *r, const char *suffix,
                               char ret_path[RESTORE_OMITTED_PATH_BYTES]) {
    size_t length = strlen(r->dirs[0]);
    while (length > 1 && r->dirs[0][length - 1] == '/')
        length--;
    snprintf(ret_path, RESTORE_OMITTED_PATH_BYTES, "%.*s%.50s", length < 500 ? (int)length : 500,
             r->dirs[0], suffix);
    return ret_path;
}

static bool create_list(struct restoring *r) {
    char stem[RESTORE_OMITTED_PATH_BYTES];
    return ctl_restore_create_list(r->c->options, path_beside(r, ".omitted-writes", stem),
                                   r->omitted.path);
}

static void list_omitted(struct restoring *r, uint64_t cluster_id, uint64_t seq) {
    const struct ctl_options *options = r->c->options;
    struct restore_omitted *omitted = &r->omitted;
    omitted->cluster_id = cluster_id;
    omitted->seq = seq;
    omitted->start_child = fork_replay;
    omitted->progress = show_omitted;
    omitted->context = r;
    snprintf(omitted->directory, sizeof omitted->directory, "%s",
             options->from_dir ? options->from_dir : "");
    restore_omitted_list(omitted);
}

/* Reports the restore point and all that follows it, before anything is written. */
static void print_losses(const struct restoring *r) {
    const struct restore_state *s = &r->state;
    FILE *out = r->c->options->config->json == CONFIG_ON ? stderr : stdout;
    struct runtime_facts facts;
    char time[DUMP_TIME_BYTES];
    ctl_progress_end();
    runtime_facts(s->runtime, &facts);
    fprintf(out, "the restored state is that of %s (term %" PRIu64 ", epoch %" PRIu64 ")\n",
            dump_time_text(facts.logical_time_us, time), s->term, s->seq);
    if (r->end > s->seq)
        fprintf(out, "left out as requested: epochs %" PRIu64 " to %" PRIu64 " of the %s%s\n",
                s->seq + 1, r->end, r->source ? "journal" : "store, up to ",
                r->source ? "" : dump_time_text(s->any->head.logical_time_us, time));
    const uint64_t listed_id = r->look.genesis.cluster_id;
    const bool is_other = listed_id && listed_id != s->any->cluster_id;
    if (is_other)
        fprintf(out,
                "lost: every epoch after %" PRIu64
                "; etcd has another cluster, with the id %016" PRIx64
                ", and if that is a later one, all that it has done is lost too\n",
                r->end, listed_id);
    else if (!r->look.latest_known)
        fprintf(out,
                "lost: every epoch after %" PRIu64 "; their number is unknown, because etcd has no "
                "record of the last epoch of cluster %s\n",
                r->end, s->any->cluster);
    else if (r->look.latest_seq > r->end)
        fprintf(out,
                "lost: epochs %" PRIu64 " to %" PRIu64
                ", and possibly later ones, were committed but %s\n",
                r->end + 1, r->look.latest_seq,
                r->source ? "did not reach that node" : "are in no dump");
    else
        fprintf(out, "lost: nothing that was published (epoch %" PRIu64 " was the last)\n",
                r->look.latest_seq);

    if (r->to_seq == RESTORE_NEWEST &&
        (is_other || !r->look.latest_known || r->look.latest_seq > r->end))
        fprintf(out,
                "%s data directory may hold later epochs: if one survives, keep it, and restore "
                "from it with --from-dir instead\n",
                r->source ? "another node's" : "a node's");
    ctl_restore_print_omissions(out, &r->omitted.omissions, r->omitted.path);
    (void)fflush(out);
}

static int create_cluster(struct restoring *r) {
    struct dump_command *c = r->c;
    const struct config *config = c->options->config;
    struct object_store_config store = {0};
    (void)store_from_config(config, &store);
    restore_cluster_plan(&r->config, &r->look, &r->state, &r->plan);
    if (!restore_ranges_reserve(&r->look, r->state.runtime, &store, &r->plan, c->text))
        print_warning(r, c->text);
    int error = runtime_found(r->state.runtime, r->plan.configuration_id, &r->plan.genesis_hash);
    if (error)
        return say(r, error, "cannot create a new cluster from this state");
    if (*r->omitted.path) {
        struct loss_omissions *omissions = &r->omitted.omissions;
        omissions->problem[0] = '\0'; /* it has been reported */
        restore_omitted_hold(&r->omitted, r->state.runtime);
        if (*omissions->problem)
            fprintf(stderr, "maroonctl: warning: %s\n", omissions->problem);
    }
    uint64_t segment_bytes = config->segment_bytes ? config->segment_bytes : UINT64_C(64) << 20;
    for (uint32_t i = 0; !error && i < r->config.node_count; i++) {
        ctl_progress("Writing", i, r->config.node_count, "data directories");
        error = restore_cluster_directory(&r->plan, i, r->dirs[i], segment_bytes, r->state.runtime,
                                          r->look.etcd, c->text);
    }
    if (!error)
        error = restore_revocations_write(&r->config, r->dirs, r->revoked, c->text);
    if (!error)
        error = restore_cluster_found(&r->config, &r->look, &r->plan, c->text);
    for (uint32_t i = 0; !error && i < r->config.node_count; i++) {
        struct control_config own = r->config;
        own.node_index = (uint8_t)i;
        snprintf(own.data_dir, sizeof own.data_dir, "%s", r->dirs[i]);
        error = arbiter_store_sign(&own);
        if (!error)
            error = restore_cluster_directory_done(r->dirs[i], c->text);
    }
    return error;
}

/* Returns 1 if the operator declines, or after reporting an error. */
static int make(struct restoring *r) {
    struct dump_command *c = r->c;
    char prefix[RESTORE_OMITTED_PATH_BYTES];
    if (!create_list(r))
        return 1;
    list_omitted(r, r->state.any->cluster_id, r->to_seq == RESTORE_NEWEST ? r->end : r->to_seq);
    int error = restore_reach_run(&r->reach, &r->state, path_beside(r, "", prefix), c->text);
    if (error)
        return error;
    const uint64_t to = r->state.seq;
    if (to < r->omitted.seq) /* damage has ended it early */
        list_omitted(r, r->state.any->cluster_id, to);
    if (r->to_seq == RESTORE_NEWEST && to < r->state.any->head.seq)
        fprintf(stderr,
                "maroonctl: warning: the store has dumps up to epoch %" PRIu64
                ", but epoch %" PRIu64 " is missing or damaged, so they cannot be restored\n",
                r->state.any->head.seq, to + 1);
    /* Without a requested epoch, what lies above `to` was in the store, and is lost. */
    r->end = r->to_seq == RESTORE_NEWEST ? to : r->state.any->head.seq;
    print_losses(r);

    /* Scripts that were written for earlier releases don't pass --yes. */
    const bool is_agreed =
        !isatty(STDIN_FILENO) || ctl_agreed(c->options, "Create the new cluster?");
    error = is_agreed ? create_cluster(r) : 1;
    if (error >= 0)
        restore_code_discard(r->reach.file);
    return error;
}

/* ---- what was done, and what is lost ---- */

static void print_json(const struct restoring *r, const char *state_hash) {
    const struct restore_state *s = &r->state;
    char numbers[6][24];
    const uint64_t values[] = {s->seq, s->term, r->plan.term_base, r->epochs, s->seq + 1, r->end};
    for (int i = 0; i < 6; i++)
        snprintf(numbers[i], sizeof numbers[i], "%" PRIu64, values[i]);
    json_t *object =
        json_pack("{s:s, s:s, s:s, s:s, s:s}", "epoch", numbers[0], "term", numbers[1], "termBase",
                  numbers[2], "epochsExecuted", numbers[3], "stateHash", state_hash);
    char id[20];
    snprintf(id, sizeof id, "%016" PRIx64, r->plan.genesis.cluster_id);
    json_object_set_new(object, "clusterId", json_string(id));
    if (r->end > s->seq)
        json_object_set_new(object, "leftOut",
                            json_pack("{s:s, s:s}", "first", numbers[4], "last", numbers[5]));
    if (r->look.latest_known && r->look.latest_seq > r->end) {
        char first[24], last[24];
        snprintf(first, sizeof first, "%" PRIu64, r->end + 1);
        snprintf(last, sizeof last, "%" PRIu64, r->look.latest_seq);
        json_object_set_new(object, "lost", json_pack("{s:s, s:s}", "first", first, "last", last));
    }
    if (r->dropped)
        json_object_set(object, "dropped", r->dropped);
    if (r->omitted.omissions.write_count)
        json_object_set_new(object, "omittedWrites",
                            json_pack("{s:s, s:o, s:o}", "file", r->omitted.path, "count",
                                      arbiter_json_number(r->omitted.omissions.write_count),
                                      "heldCalls",
                                      arbiter_json_number(r->omitted.omissions.held_count)));
    json_object_set_new(object, "lostKnown", json_boolean(r->look.latest_known));
    json_object_set_new(object, "revokedNames", json_integer(revocations_count(r->revoked)));
    json_dumpf(object, stdout, JSON_INDENT(2));
    printf("\n");
    json_decref(object);
}

static void print(const struct restoring *r) {
    const struct restore_state *s = &r->state;
    char state_hash[65];
    dump_name_text(&s->state_hash, state_hash);
    if (r->c->options->config->json == CONFIG_ON) {
        print_json(r, state_hash);
        return;
    }
    printf("epoch %" PRIu64 ", term %" PRIu64 ", state hash %s\n", s->seq, s->term, state_hash);
    printf("from cluster %s, id %016" PRIx64 ": ", s->any->cluster, s->any->cluster_id);
    if (r->source)
        printf("the state of %s\n", r->source->name);
    else
        printf("%s of epoch %" PRIu64 ", and %" PRIu64 " epochs executed after it\n",
               s->base ? "the dump" : "the beginning", s->base ? s->base->head.seq : 0, r->epochs);
    printf("new cluster %s, id %016" PRIx64 ", %u nodes, quorum %u, terms above %" PRIu64 "\n",
           r->config.cluster, r->plan.genesis.cluster_id, r->config.node_count, r->config.quorum,
           r->plan.term_base);
    for (uint32_t i = 0; i < r->config.node_count; i++)
        printf("node %u: %s\n", i, r->dirs[i]);
    if (revocations_count(r->revoked) > 0)
        printf("revoked names copied: %u; they also apply to certificates of a new CA\n",
               revocations_count(r->revoked));
    if (r->omitted.omissions.held_count)
        printf("omitted calls whose retries are held until `maroonctl task release`: %" PRIu64 "\n",
               r->omitted.omissions.held_count);
    printf("start the nodes with these directories; they may keep their store-url\n");
}

bool ctl_restore_read_target(const struct ctl_options *options, struct loss_target *ret_target) {
    *ret_target = (struct loss_target){
        .cluster_id = options->cluster_id == UINT64_MAX ? 0 : options->cluster_id,
        .seq = options->to_epoch == RESTORE_NEWEST ? 0 : options->to_epoch};
    if (options->to_time && options->to_epoch != RESTORE_NEWEST)
        return !ctl_command_misused(options->command, "give either --to-time or --to-epoch");
    if (options->to_epoch == 0)
        return ctl_fail("--to-epoch must be at least 1; epoch 0 is an empty cluster");
    return !options->to_time || history_read_time(options->to_time, &ret_target->time_us);
}

int ctl_restore(struct dump_command *c) {
    static struct restoring r;
    struct loss_target target;
    if (!ctl_restore_read_target(c->options, &target))
        return c->options->to_epoch == 0 && !c->options->to_time ? 1 : 2;
    r.c = c;
    r.dirs = c->options->words + 1;
    r.show = (struct dump_show){.terminal = isatty(STDERR_FILENO), .since_ns = ctl_now_ns()};
    r.reach = (struct restore_reach){.store = &c->store,
                                     .key = &c->key,
                                     .replay_starts = start_replay,
                                     .warn = print_warning,
                                     .hooks = {.progress = tell,
                                               .executed = count_epoch,
                                               .key_progress = ctl_state_show_key_files,
                                               .context = &r}};
    int error = restore_reach_open(&r.reach, target, &r.state, c->text);
    r.to_seq = r.reach.to_seq;
    r.end = r.reach.end_seq;
    if (!error) {
        configure(&r);
        error = check(&r, r.state.any->cluster);
    }
    if (!error)
        error = read_revoked(&r);
    if (!error)
        error = make(&r);
    if (!error)
        print(&r);
    revocations_destroy(r.revoked);
    restore_state_close(&r.state);
    restore_omitted_clean(&r.omitted);
    return error < 0 ? ctl_dump_failed(c, "restore", error) : error;
}

/* An admin command has no `id`. */
static void list_dropped(const struct restoring *r, uint64_t seq, const uint64_t *id,
                         const char *name) {
    if (r->dropped)
        json_array_append_new(
            r->dropped, ctl_must(json_pack("{s:o, s:o*, s:s}", "epoch", arbiter_json_number(seq),
                                           "id", id ? arbiter_json_number(*id) : NULL,
                                           id ? "method" : "command", name)));
    else if (id)
        printf("dropped: epoch %" PRIu64 ", transaction %" PRIu64 ", %s\n", seq, *id, name);
    else
        printf("dropped: epoch %" PRIu64 ", admin command %s\n", seq, name);
}

static const char *command_name(const void *epoch) {
    uint32_t order_bytes;
    const struct wire_control *control = wire_epoch_of_cluster(epoch);
    if (wire_epoch_level(epoch))
        return "upgrade";
    if (wire_epoch_members(epoch))
        return "member";
    if (control && control->kind == WIRE_CONTROL_SETTING)
        return "set";
    return runtime_order_name(wire_epoch_order(epoch, &order_bytes));
}

/* Reads only headers, because decoding a request may be what crashed the nodes. */
static void list_dropped_epoch(void *context, const struct wire_record *record) {
    const struct restoring *r = context;
    const char *command = command_name(record->epoch);
    if (command)
        list_dropped(r, record->seq, NULL, command);

    const uint8_t *at = record->bodies;
    struct wire_body_header header = {0};
    for (uint32_t i = 0; i < record->body_count; i++) {
        struct wire_record_body body;
        char method[RUNTIME_METHOD_NAME_BYTES];
        const uint8_t *bytes = wire_record_body_next(&at, &body);
        const bool is_first_part = header.parts_following == 0;
        if (body.length_bytes < sizeof header)
            continue;
        memcpy(&header, bytes, sizeof header);
        if (!is_first_part)
            continue;
        runtime_method_name(r->state.runtime, 0, header.service, header.method, method);
        list_dropped(r, record->seq, &(uint64_t){body.id}, method);
    }
}

static void report_lost_keys(const struct key_file_salvage *salvage, uint64_t first_us,
                             uint64_t last_us) {
    char first[DUMP_TIME_BYTES], last[DUMP_TIME_BYTES];
    fprintf(stderr, "maroonctl: warning: a key file with requests from about %s to %s is damaged: ",
            dump_time_text(first_us, first), dump_time_text(last_us, last));
    if (salvage->has_unknown_keys)
        fprintf(stderr, "some of its keys are lost, so retries of those requests may run twice\n");
    else
        fprintf(stderr, "%" PRIu32 " results are lost, and their retries will get data_loss\n",
                salvage->lost_count);
}

/* Returns 1 as `make` does. */
static int make_from_source(struct restoring *r, struct ctl_restore_source *source) {
    static struct restore_hooks hooks;
    char scratch[RESTORE_OMITTED_PATH_BYTES];
    const struct restore_directory *directory = &source->directory;
    hooks = (struct restore_hooks){.executed = count_epoch,
                                   .dropped = list_dropped_epoch,
                                   .keys_lost = report_lost_keys,
                                   .fetch_key_file =
                                       r->c->options->from_node ? ctl_state_fetch_key_file : NULL,
                                   .context = r,
                                   .fetch_context = (void *)(uintptr_t)r->c->options->from_node};
    const uint64_t to_seq = r->to_seq;
    const uint64_t last_seq = to_seq < directory->last_seq ? to_seq : directory->last_seq;
    if (last_seq > directory->origin.head.seq)
        r->epochs_total = last_seq - directory->origin.head.seq;
    if (to_seq < directory->last_seq) {
        if (!create_list(r))
            return 1;
        list_omitted(r, directory->origin.cluster_id, to_seq);
    }
    (void)path_beside(r, ".download", scratch);
    int error = ctl_restore_source_load(source, &r->state, scratch, &hooks, r->c->text);
    if (error)
        return error;
    if (to_seq != RESTORE_NEWEST && r->state.seq < to_seq) {
        snprintf(r->c->text, sizeof r->c->text,
                 "the directory reaches only epoch %" PRIu64 "; use that of another node",
                 r->state.seq);
        return MRN_ERR_NOT_FOUND;
    }
    r->end = to_seq < directory->last_seq ? directory->last_seq : r->state.seq;
    if (directory->last_seq > r->end)
        fprintf(stderr,
                "maroonctl: warning: epochs %" PRIu64 " to %" PRIu64
                " of the journal are incomplete, and are left out\n",
                r->end + 1, directory->last_seq);
    print_losses(r);
    return ctl_restore_source_confirm(source) ? create_cluster(r) : 1;
}

/* Returns NULL, or what is wrong with the command line. */
static const char *check_source_flags(const struct ctl_options *options) {
    static struct config scratch;
    if ((options->from_node && options->from_dir) ||
        config_source_of(options->config, "store-url") == CONFIG_SOURCE_FLAG)
        return "give only one of --from-node, --from-dir and --store-url";
    if (options->cluster_id != UINT64_MAX)
        return "--cluster-id applies only to a restore from dumps";
    if (options->to_time)
        return "--to-time applies only to a restore from dumps";
    if (options->from_node && options->to_epoch != RESTORE_NEWEST)
        return "--to-epoch does not apply to --from-node; stop the node, and use --from-dir";
    if (options->from_node && (strchr(options->from_node, ',') ||
                               !config_text_take(&scratch, "admin", options->from_node)))
        return "--from-node takes one admin address of the form HOST:PORT";
    return NULL;
}

int ctl_restore_from_source(const struct ctl_options *options) {
    static struct dump_command c;
    static struct restoring r;
    static struct ctl_restore_source source;
    const char *problem = check_source_flags(options), *old = source.directory.origin.cluster;
    if (problem)
        return ctl_command_misused(options->command, problem);
    c.options = options;
    r.c = &c;
    r.dirs = options->words + 1;
    r.source = &source;
    r.to_seq = options->to_epoch;
    r.dropped = options->config->json == CONFIG_ON ? ctl_must(json_array()) : NULL;
    r.revoked = ctl_must(revocations_create());
    configure(&r);
    int error = ctl_restore_source_open(options, &source, r.revoked, c.text);
    if (!error)
        error = check(&r, old);
    if (!error)
        error = restore_revocations_read(&r.config, old, r.revoked, c.text);
    if (!error)
        error = make_from_source(&r, &source);
    if (!error)
        print(&r);
    json_decref(r.dropped);
    revocations_destroy(r.revoked);
    restore_state_close(&r.state);
    restore_omitted_clean(&r.omitted);
    return error < 0 ? ctl_dump_failed(&c, "restore", error) : error;
}
