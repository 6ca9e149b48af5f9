#include "controlplane/restore/restore_in_place.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/files.h"
#include "common/log.h"
#include "controlplane/catchup/key_sources.h"
#include "controlplane/catchup/peer_request.h"
#include "controlplane/membership.h"
#include "controlplane/restore/restore_directory.h"
#include "controlplane/restore/restore_ranges.h"
#include "controlplane/restore/restore_reach.h"
#include "controlplane/restore/restore_revocations.h"
#include "controlplane/revocation/revocation_store.h"
#include "maroon/error.h"
#include "runtime/snapshot/cursor.h"
#include "runtime/snapshot/key_names.h"
#include "runtime/state/members.h"
#include "security/security.h"

#define PATH_BYTES (MAILBOX_PATH_MAX + 64)
#define STALL_TIMEOUT_S 30

static int fail(const struct restore_in_place *restore, int error, const char *subject,
                const char *problem) {
    snprintf(restore->loss->text, DUMP_TEXT_BYTES, "%.150s: %.160s", subject, problem);
    return error;
}

static const char *make_path(const struct restore_in_place *restore, const char *name,
                             char ret_path[PATH_BYTES]) {
    snprintf(ret_path, PATH_BYTES, "%s/%.60s", restore->config->data_dir, name);
    return ret_path;
}

/* The switch must not fail later, so this also checks that it can rename the old data. */
static int make_directories(const struct restore_in_place *restore) {
    static const char *const old[] = {"journal", "snapshots"};
    static const char *const new[] = {LOSS_DIRECTORY, LOSS_DIRECTORY "/snapshots"};
    char path[PATH_BYTES];
    struct stat made, found;
    restore_in_place_discard(
        restore->config); /* an empty node keeps an earlier attempt's across a restart */
    for (int i = 0; i < 2; i++) {
        if (mkdir(make_path(restore, new[i], path), 0700) || stat(path, &made))
            return fail(restore, MRN_ERR_IO, path, strerror(errno));
        if (lstat(make_path(restore, old[i], path), &found))
            continue;
        if (!S_ISDIR(found.st_mode) || found.st_dev != made.st_dev)
            return fail(restore, MRN_ERR_UNSUPPORTED, path,
                        "it is a link or a mount point; use `maroonctl restore --from-dir`");
    }
    if (files_sync(make_path(restore, LOSS_DIRECTORY, path)) ||
        files_sync(restore->config->data_dir))
        return fail(restore, MRN_ERR_IO, path, strerror(errno));
    return 0;
}

/* ---- progress ---- */

static void show(struct loss *loss, const char *activity, uint64_t done, uint64_t total,
                 const char *unit) {
    loss->activity = activity;
    loss->unit = unit;
    loss->done = done;
    loss->total = total;
}

static void show_base(void *loss, const struct dump_progress *progress) {
    show(loss, "Downloading the base", progress->pages_done * DUMP_PAGE_BYTES,
         progress->pages * DUMP_PAGE_BYTES, "bytes");
}

static void show_omitted(void *loss, uint64_t done, uint64_t total) {
    show(loss, "Finding the omitted writes", done, total, "epochs");
}

/* ---- restore ---- */

static void add_warning(struct loss *loss, const char *message) {
    char *warning = loss->report.warning;
    const size_t length = strlen(warning);
    mrn_log_warning("restore_damage", "why=%s", mrn_log_quote(message));
    (void)snprintf(warning + length, sizeof loss->report.warning - length, "%s%s",
                   length ? "; " : "", message);
}

static int write_state(struct restore_in_place *restore, struct restore_state *state) {
    struct loss *loss = restore->loss;
    struct restore_plan *plan = &restore->plan;
    char path[PATH_BYTES], names[MEMBERSHIP_TEXT_BYTES], warning[DUMP_TEXT_BYTES];
    struct wire_members members = runtime_members(state->runtime);
    if (members.cluster_id != restore->look.genesis.cluster_id ||
        members.generation <= loss->members.generation)
        members = loss->members;
    uint8_t nodes = loss->empty_nodes;
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++)
        nodes |= loss->nodes[i].incarnation ? wire_node_bit(i) : 0;
    if (!wire_members_is_quorum(&members, nodes))
        return fail(restore, MRN_ERR_UNAVAILABLE, "these nodes are no quorum of the voters",
                    membership_text(nodes, names));

    struct runtime_facts facts;
    runtime_facts(state->runtime, &facts);
    loss->report.cluster_id = state->any->cluster_id;
    loss->report.seq = state->seq;
    loss->report.time_us = facts.logical_time_us;
    if (restore->look.genesis.cluster_id == state->any->cluster_id)
        loss->report.published_seq = restore->look.latest_seq;

    show(loss, "Writing the state", 0, 0, NULL);
    restore_cluster_plan_in_place(restore->config, &restore->look, state, &members, plan);
    if (!restore_ranges_reserve(&restore->look, state->runtime, &restore->config->store, plan,
                                warning))
        add_warning(loss, warning);
    int error = members.generation ? runtime_members_store(state->runtime, &plan->members) : 0;
    if (!error)
        error = runtime_found(state->runtime, plan->configuration_id, &plan->genesis_hash);
    if (error)
        return fail(restore, error, "cannot create a new cluster from this state",
                    mrn_error_text(error));
    if (*restore->omitted.path)
        restore_omitted_hold(&restore->omitted, state->runtime);
    loss->report.omissions = restore->omitted.omissions;
    loss->configuration_id = plan->configuration_id;
    return restore_cluster_snapshot(make_path(restore, LOSS_DIRECTORY, path), state->seq,
                                    state->runtime, loss->text);
}

static int restore_from_log(struct restore_in_place *restore, const char *scratch) {
    const struct loss_epoch *end = &restore->loss->log_end;
    struct restore_directory directory;
    struct restore_state state = {0};
    if (!end->seq)
        return fail(restore, MRN_ERR_NOT_FOUND, "no epoch is left",
                    "restore a backup, or start a new cluster with empty data directories");
    show(restore->loss, "Replaying the journal", 0, 0, NULL);
    restore->loss->report.is_from_log = true;
    int error = restore_directory_salvage(&directory, restore->config->data_dir, end->seq,
                                          &end->hash, &state, scratch, restore->loss->text);
    if (!error)
        error = write_state(restore, &state);
    restore_state_close(&state);
    return error;
}

struct store_replay {
    struct restore_reach reach;
    struct restore_state state;
    struct loss *loss;
    uint64_t epoch_count, done_count;
};

static void on_base(void *context, const struct dump_progress *progress) {
    show_base(((struct store_replay *)context)->loss, progress);
}

static void on_replay_start(void *context, uint64_t epoch_count) {
    struct store_replay *replay = context;
    replay->epoch_count = epoch_count;
    replay->done_count = 0;
}

static void on_executed(void *context, uint64_t seq) {
    struct store_replay *replay = context;
    (void)seq;
    show(replay->loss, "Replaying", ++replay->done_count, replay->epoch_count, "epochs");
}

static void on_warning(void *context, const char *message) {
    add_warning(((struct store_replay *)context)->loss, message);
}

/* The newest list applies, whichever epoch is restored. */
static int copy_revocations(const struct restore_in_place *restore,
                            const struct store_replay *replay) {
    struct control_config own = *restore->config;
    char why[DUMP_TEXT_BYTES];
    if (!own.security)
        return 0;
    struct revocations *names = security_revocations(own.security);
    const int error = revocation_store_read(replay->reach.store, replay->reach.key,
                                            replay->state.any->cluster, names, why);
    if (error && !restore->loss->accepts_lost_revocations)
        return fail(restore, error,
                    "cannot read the revoked names; repair the store, or add --force and then "
                    "revoke them again",
                    why);
    own.node_count = 1;
    return restore_revocations_write(&own, &(const char *){own.data_dir}, names,
                                     restore->loss->text);
}

static void list_omitted(struct restore_in_place *restore, uint64_t cluster_id, uint64_t seq) {
    struct restore_omitted *omitted = &restore->omitted;
    omitted->cluster_id = cluster_id;
    omitted->seq = seq;
    omitted->progress = show_omitted;
    omitted->context = restore->loss;
    make_path(restore, LOSS_DIRECTORY "/" LOSS_OMITTED_FILE, omitted->path);
    snprintf(omitted->directory, sizeof omitted->directory, "%s",
             restore->cluster_id ? restore->config->data_dir : "");
    restore_omitted_list(omitted);
}

static int replay_store(struct restore_in_place *restore, struct store_replay *replay,
                        const char *scratch) {
    struct loss *loss = restore->loss;
    struct restore_state *state = &replay->state;
    const struct restore_reach *reach = &replay->reach;
    int error = loss->has_target ? copy_revocations(restore, replay) : 0;
    if (error)
        return error;
    if (loss->has_target)
        list_omitted(restore, state->any->cluster_id,
                     reach->to_seq == RESTORE_NEWEST ? reach->end_seq : reach->to_seq);

    loss->report.stored_seq = state->any->head.seq;
    error = restore_reach_run(&replay->reach, state, scratch, loss->text);
    loss->report.is_from_log = state->seq > reach->end_seq;
    if (!error && loss->has_target &&
        state->seq < restore->omitted.seq) /* damage has ended it early */
        list_omitted(restore, state->any->cluster_id, state->seq);
    if (!error && !loss->has_target &&
        memcmp(&state->epoch_hash, &loss->dump.hash, sizeof state->epoch_hash) != 0)
        error = fail(restore, MRN_ERR_MISMATCH, "the object store",
                     "it holds another history than its newest dump names");
    return error ? error : write_state(restore, state);
}

/* Whether this node's log has all that the store has, although the newest state is wanted. */
static bool is_log_newer(const struct restore_in_place *restore, const struct store_replay *replay,
                         int open_error) {
    const struct loss *loss = restore->loss;
    const struct dump_manifest *newest = replay->state.any;
    if (!loss->has_target || loss->target.cluster_id || replay->reach.to_seq != RESTORE_NEWEST ||
        loss->target.time_us || !loss->log_end.seq)
        return false;
    if (open_error)
        return open_error == MRN_ERR_NOT_FOUND;
    return newest->cluster_id == restore->cluster_id
               ? loss->log_end.seq >= replay->reach.end_seq
               : newest->cluster_id == restore->look.genesis.restored.cluster_id;
}

static struct restore_log own_log(const struct restore_in_place *restore) {
    const struct loss *loss = restore->loss;
    return (struct restore_log){.directory = restore->config->data_dir,
                                .cluster_id = loss->has_target ? restore->cluster_id : 0,
                                .last_seq = loss->log_end.seq};
}

static int restore_from_store(struct restore_in_place *restore, const char *scratch) {
    struct loss *loss = restore->loss;
    struct dump_key key;
    struct dump_store store;
    struct store_replay replay = {
        .reach = {.store = &store,
                  .key = &key,
                  .log = own_log(restore),
                  .replay_starts = on_replay_start,
                  .warn = on_warning,
                  .hooks = {.progress = on_base, .executed = on_executed, .context = &replay}},
        .loss = loss};
    const struct loss_target dump = {.cluster_id = restore->cluster_id, .seq = loss->dump.seq};
    if (dump_key_load(restore->config->dump_key_file, &key, loss->text))
        return MRN_ERR_INVALID;
    int error = dump_store_open(&store, &restore->config->store, NULL);
    if (error)
        return fail(restore, error, "store-url", store.text);

    show(loss, "Reading the list of dumps", 0, 0, NULL);
    error = restore_reach_open(&replay.reach, loss->has_target ? loss->target : dump, &replay.state,
                               loss->text);
    if (is_log_newer(restore, &replay, error))
        error = restore_from_log(restore, scratch);
    else if (!error)
        error = replay_store(restore, &replay, scratch);
    restore_state_close(&replay.state);
    if (*replay.reach.file)
        restore_code_discard(replay.reach.file);
    restore_omitted_clean(&restore->omitted);
    dump_store_close(&store);
    return error;
}

int restore_in_place_restore(struct restore_in_place *restore) {
    const struct control_config *config = restore->config;
    const struct loss *loss = restore->loss;
    char scratch[PATH_BYTES];
    int error = restore_cluster_look(config, config->cluster, &restore->look, restore->loss->text);
    if (!error && restore->cluster_id && restore->look.genesis.cluster_id != restore->cluster_id)
        error = fail(restore, MRN_ERR_MISMATCH, config->cluster,
                     "etcd has no such cluster, or one with another id");
    if (!error)
        error = make_directories(restore);
    if (error)
        return error;

    make_path(restore, LOSS_DIRECTORY "/source", scratch);
    const bool has_store = config->store.url && *config->store.url;
    const bool has_point = loss->target.seq || loss->target.time_us || loss->target.cluster_id;
    if (has_point && !has_store)
        return fail(restore, MRN_ERR_NOT_FOUND, "store-url",
                    "it is not set, so there are no backups");
    return loss->dump.seq || (loss->has_target && has_store) ? restore_from_store(restore, scratch)
                                                             : restore_from_log(restore, scratch);
}

/* ---- fetch ---- */

struct download {
    const struct restore_in_place *restore;
    const char *path;
    int error;
    bool is_done;
};

static bool on_data(void *context, const char *bytes, size_t count) {
    struct download *download = context;
    struct loss *loss = download->restore->loss;
    (void)bytes;
    show(loss, "Copying the state", loss->done + count, 0, "bytes");
    return true;
}

static void on_done(void *context, const struct http_answer *answer) {
    struct download *download = context;
    struct loss *loss = download->restore->loss;
    download->is_done = true;
    if (answer->error == MRN_ERR_IO)
        download->error = fail(download->restore, MRN_ERR_IO, download->path, answer->text);
    if (download->error || (!answer->error && answer->status == 200))
        return;
    download->error = MRN_ERR_UNAVAILABLE;
    snprintf(loss->text, sizeof loss->text, "cannot download the state from %s: %.150s",
             loss->source, answer->error ? answer->text : answer->body);
}

static int download_state(const struct restore_in_place *restore, const char *path) {
    struct download download = {.restore = restore, .path = path};
    const struct http_options options = {.stall_timeout_s = STALL_TIMEOUT_S,
                                         .bulk = true,
                                         .data = on_data,
                                         .done = on_done,
                                         .context = &download};
    struct peer_request request;
    struct loop *loop = loop_create();
    struct http_client *http = loop ? http_client_create(loop) : NULL;
    int error = http ? peer_request_download(&request, http, restore->config, restore->loss->source,
                                             LOSS_STATE_PATH, &options,
                                             (struct peer_file){.path = path, .syncs = true})
                     : MRN_ERR_NO_MEMORY;
    if (error == MRN_ERR_IO)
        (void)fail(restore, error, path, strerror(errno));
    else if (error)
        (void)fail(restore, error, restore->loss->source, mrn_error_text(error));
    while (!error && !download.is_done)
        loop_run_once(loop, 1000);
    http_client_destroy(http);
    loop_destroy(loop);
    return error ? error : download.error;
}

/* Links those that this node has. */
static int fetch_key_files(const struct restore_in_place *restore, const char *snapshot) {
    char culprit[SNAPSHOT_PATH_BYTES], own[PATH_BYTES], new[PATH_BYTES];
    struct snapshot_chain *chain = NULL;
    struct key_file_name *names = NULL;
    const char *const source = restore->loss->source;
    uint32_t count = 0;
    int error = snapshot_chain_open(snapshot, &chain, culprit);
    if (!error)
        error = snapshot_key_names(chain, &names, &count);
    snapshot_chain_release(chain);

    make_path(restore, "snapshots/" KEY_FILE_FOLDER, own);
    make_path(restore, LOSS_DIRECTORY "/snapshots/" KEY_FILE_FOLDER, new);
    for (uint32_t i = 0; !error && i < count; i++)
        if (key_file_copy(own, &names[i], new))
            error = key_sources_fetch_from(restore->config, &source, 1, &names[i], new, NULL);
    free(names);
    return error ? fail(restore, error, "cannot copy the key files", mrn_error_text(error)) : 0;
}

int restore_in_place_fetch(const struct restore_in_place *restore) {
    char folder[PATH_BYTES], half[PATH_BYTES], whole[PATH_BYTES + 32];
    struct snapshot_head head;
    int error = make_directories(restore);
    if (!error)
        error = download_state(restore, make_path(restore, LOSS_DIRECTORY "/download", half));
    if (!error)
        error = restore_state_head(half, &head, restore->loss->text);
    if (error)
        return error;
    if (head.configuration_id != restore->loss->configuration_id || snapshot_path_verify(half))
        return fail(restore, MRN_ERR_CORRUPT, restore->loss->source,
                    "it sent a damaged state, or that of another cluster");

    if ((error = fetch_key_files(restore, half)))
        return error;

    make_path(restore, LOSS_DIRECTORY "/snapshots", folder);
    snprintf(whole, sizeof whole, "%s/snapshot-%016" PRIx64, folder, head.seq);
    if (rename(half, whole) || files_sync(folder))
        return fail(restore, MRN_ERR_IO, whole, strerror(errno));
    return 0;
}
