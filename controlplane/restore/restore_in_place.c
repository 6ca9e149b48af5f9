#include "controlplane/restore/restore_in_place.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/files.h"
#include "common/io.h"
#include "controlplane/catchup/key_sources.h"
#include "controlplane/catchup/peer_request.h"
#include "controlplane/membership.h"
#include "controlplane/restore/restore_directory.h"
#include "controlplane/restore/restore_ranges.h"
#include "maroon/error.h"
#include "runtime/snapshot/cursor.h"
#include "runtime/snapshot/key_names.h"
#include "runtime/state/members.h"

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
    for (int i = 0; i < 2; i++) {
        if (mkdir(make_path(restore, new[i], path), 0700) || stat(path, &made) ||
            lstat(make_path(restore, old[i], path), &found))
            return fail(restore, MRN_ERR_IO, path, strerror(errno));
        if (!S_ISDIR(found.st_mode) || found.st_dev != made.st_dev)
            return fail(restore, MRN_ERR_UNSUPPORTED, path,
                        "it is a link or a mount point; use `maroonctl restore --from-dir`");
    }
    if (files_sync(make_path(restore, LOSS_DIRECTORY, path)) ||
        files_sync(restore->config->data_dir))
        return fail(restore, MRN_ERR_IO, path, strerror(errno));
    return 0;
}

/* ---- restore ---- */

static int write_state(struct restore_in_place *restore, struct restore_state *state) {
    struct loss *loss = restore->loss;
    struct restore_plan *plan = &restore->plan;
    char path[PATH_BYTES], names[MEMBERSHIP_TEXT_BYTES];
    struct wire_members members = runtime_members(state->runtime);
    if (members.cluster_id != restore->cluster_id || members.generation <= loss->members.generation)
        members = loss->members;
    uint8_t nodes = 0;
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++)
        nodes |= loss->nodes[i].incarnation ? wire_node_bit(i) : 0;
    if (!wire_members_is_quorum(&members, nodes))
        return fail(restore, MRN_ERR_UNAVAILABLE, "these nodes are no quorum of the voters",
                    membership_text(nodes, names));

    restore_cluster_plan_in_place(&restore->look, state, loss->nodes, &members, plan);
    restore_ranges_reserve(&restore->look, state->runtime, &restore->config->store, plan);
    int error = members.generation ? runtime_members_store(state->runtime, &plan->members) : 0;
    if (!error)
        error = runtime_found(state->runtime, plan->configuration_id, &plan->genesis_hash);
    if (error)
        return fail(restore, error, "cannot create a new cluster from this state",
                    mrn_error_text(error));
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
    int error = restore_directory_salvage(&directory, restore->config->data_dir, end->seq,
                                          &end->hash, &state, scratch, restore->loss->text);
    if (!error)
        error = write_state(restore, &state);
    restore_state_close(&state);
    return error;
}

static int restore_from_dump(struct restore_in_place *restore, const char *scratch) {
    static const struct restore_hooks hooks;
    const struct control_config *config = restore->config;
    const struct loss_epoch *dump = &restore->loss->dump;
    char *text = restore->loss->text;
    struct dump_key key = {0};
    struct dump_store store;
    struct restore_state state;
    uint64_t end;
    if (config->dump_key_file && *config->dump_key_file &&
        dump_key_load(config->dump_key_file, &key, text))
        return MRN_ERR_INVALID;
    int error = dump_store_open(&store, &config->store, NULL);
    if (error)
        return fail(restore, error, "store-url", store.text);

    error = restore_state_open(&state, &store, &key, restore->cluster_id, dump->seq, &end, text);
    if (!error)
        error = restore_state_run(&state, dump->seq, scratch, &hooks, text);
    (void)unlink(scratch);
    if (!error && memcmp(&state.epoch_hash, &dump->hash, sizeof dump->hash) != 0)
        error = fail(restore, MRN_ERR_MISMATCH, "the object store",
                     "it holds another history than its newest dump names");
    if (!error)
        error = write_state(restore, &state);
    restore_state_close(&state);
    dump_store_close(&store);
    return error;
}

int restore_in_place_restore(struct restore_in_place *restore) {
    const struct control_config *config = restore->config;
    char scratch[PATH_BYTES];
    int error = restore_cluster_look(config, config->cluster, &restore->look, restore->loss->text);
    if (!error && restore->look.genesis.cluster_id != restore->cluster_id)
        error = fail(restore, MRN_ERR_MISMATCH, config->cluster,
                     "etcd has no such cluster, or one with another id");
    if (!error)
        error = make_directories(restore);
    if (error)
        return error;
    make_path(restore, LOSS_DIRECTORY "/source", scratch);
    return restore->loss->dump.seq ? restore_from_dump(restore, scratch)
                                   : restore_from_log(restore, scratch);
}

/* ---- fetch ---- */

struct download {
    const struct restore_in_place *restore;
    const char *path;
    int fd, error;
    bool is_done;
};

static bool on_data(void *context, const char *bytes, size_t count) {
    struct download *download = context;
    if (!io_write_all(download->fd, bytes, count))
        download->error = fail(download->restore, MRN_ERR_IO, download->path, strerror(errno));
    return !download->error;
}

static void on_done(void *context, const struct http_answer *answer) {
    struct download *download = context;
    struct loss *loss = download->restore->loss;
    download->is_done = true;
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
    download.fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (download.fd < 0)
        return fail(restore, MRN_ERR_IO, path, strerror(errno));
    struct loop *loop = loop_create();
    struct http_client *http = loop ? http_client_create(loop) : NULL;
    int error = http ? peer_request_start(&request, http, restore->config, restore->loss->source,
                                          LOSS_STATE_PATH, &options)
                     : MRN_ERR_NO_MEMORY;
    while (!error && !download.is_done)
        loop_run_once(loop, 1000);
    http_client_destroy(http);
    loop_destroy(loop);

    error =
        error ? fail(restore, error, restore->loss->source, mrn_error_text(error)) : download.error;
    if (!error && fsync(download.fd))
        error = fail(restore, MRN_ERR_IO, path, strerror(errno));
    close(download.fd);
    return error;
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
