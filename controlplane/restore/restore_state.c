#include "controlplane/restore/restore_state.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "controlplane/dump/dump_keys.h"
#include "maroon/error.h"
#include "runtime/snapshot/key_names.h"
#include "runtime/snapshot/restore_file.h"
#include "runtime/state/sealed_keys.h"

static int wrong(char *text, int error, const char *what) {
    snprintf(text, DUMP_TEXT_BYTES, "%s", what);
    return error;
}

static bool same(const struct wire_hash *a, const struct wire_hash *b) {
    return memcmp(a, b, sizeof *a) == 0;
}

/* The cluster's first epoch is in the store, and nothing went before it. */
static bool begins_empty(const struct dump_history *history) {
    for (uint32_t i = 0; i < history->manifest_count; i++) {
        const struct dump_manifest *m = &history->manifests[i];
        if (m->stretch_count && m->stretches[0].first_seq == 1 &&
            same(&m->stretches[0].previous_hash, &m->head.origin))
            return true;
    }
    return false;
}

int restore_state_open(struct restore_state *state, struct dump_store *store,
                       const struct dump_key *key, uint64_t cluster_id, uint64_t seq,
                       uint64_t *ret_end, char *text) {
    return restore_state_open_until(state, store, key, cluster_id, seq, UINT64_MAX, ret_end, text);
}

int restore_state_open_until(struct restore_state *state, struct dump_store *store,
                             const struct dump_key *key, uint64_t cluster_id, uint64_t seq,
                             uint64_t until, uint64_t *ret_end, char *text) {
    memset(state, 0, sizeof *state);
    int error = dump_history_open_until(&state->history, store, key, cluster_id, seq, until, text);
    if (error)
        return error;
    const struct dump_history *history = &state->history;
    if (!history->manifest_count)
        return wrong(text, MRN_ERR_NOT_FOUND, "the store holds no dump of this cluster");
    state->any = &history->manifests[history->manifest_count - 1];
    state->base = dump_history_base(history, seq);
    if (!state->base && !begins_empty(history)) {
        snprintf(text, DUMP_TEXT_BYTES,
                 "no dump is at or before epoch %" PRIu64
                 ", and the cluster's first epochs are not in the store; the oldest dump is of "
                 "epoch %" PRIu64,
                 seq, history->manifests[0].head.seq);
        return MRN_ERR_NOT_FOUND;
    }
    *ret_end = dump_history_end(history, state->base ? state->base->head.seq : 0);
    return 0;
}

void restore_state_close(struct restore_state *state) {
    runtime_close(state->runtime);
    restore_code_close(&state->code);
    free(state->bodies);
    dump_history_close(&state->history);
    memset(state, 0, sizeof *state);
}

/* ---- the dump ---- */

/* "bank.v1 1, echo.v1 1" */
static void name_applications(const struct dump_manifest *m, char *text, size_t room) {
    size_t at = 0;
    text[0] = '\0';
    for (uint32_t i = 0; i < m->application_count && at < room; i++)
        at += (size_t)snprintf(text + at, room - at, "%s%s %u", i ? ", " : "",
                               m->applications[i].name, m->applications[i].version);
}

static int open_runtime(struct restore_state *state, char *text) {
    int error = restore_code_runtime(&state->code, &state->any->head, &state->runtime, text);
    if (error == MRN_ERR_UNSUPPORTED && state->runtime && state->any->application_count) {
        size_t length = strlen(text);
        length += (size_t)snprintf(text + length, DUMP_TEXT_BYTES - length, ". It has ");
        name_applications(state->any, text + length, DUMP_TEXT_BYTES - length);
    }
    return error;
}

static int open_chain(const char *file, struct snapshot_chain **ret_chain, char *text) {
    char culprit[SNAPSHOT_PATH_BYTES];
    int error = snapshot_chain_open(file, ret_chain, culprit);
    if (error == MRN_ERR_CORRUPT)
        snprintf(text, DUMP_TEXT_BYTES, "the snapshot %.250s is damaged or missing", culprit);
    else if (error)
        snprintf(text, DUMP_TEXT_BYTES, "cannot open %.200s: %s", culprit,
                 error == MRN_ERR_IO ? strerror(errno) : mrn_error_text(error));
    return error;
}

static int load_snapshot(struct restore_state *state, const char *file, char *text) {
    struct runtime_snapshot_info info;
    struct snapshot_chain *chain;
    int error = open_chain(file, &chain, text);
    if (error)
        return error;
    error = runtime_restore_chain(state->runtime, chain, &info);
    snapshot_chain_release(chain);
    if (error) {
        snprintf(text, DUMP_TEXT_BYTES, "cannot load the snapshot %.250s", file);
        return error;
    }
    state->seq = info.seq;
    state->term = info.term;
    state->epoch_hash = info.epoch_hash;
    return 0;
}

static int load_base(struct restore_state *state, const char *file, char *text) {
    int error = dump_read(state->history.store, state->history.key, state->base->path, file,
                          state->hooks->progress, state->hooks->context, NULL, text);
    if (!error && state->hooks->key_progress)
        error = dump_keys_fetch_all(state->history.store, state->history.key, state->base,
                                    state->code.keys_directory, state->hooks->key_progress, text);
    return error ? error : load_snapshot(state, file, text);
}

static int fetch_key_file(void *context, const struct key_file_name *name, bool needs_records,
                          const char *directory) {
    const struct restore_state *state = context;
    char ignored[DUMP_TEXT_BYTES];
    const struct restore_hooks *hooks = state->hooks;
    const int error = hooks->fetch_key_file ? hooks->fetch_key_file(hooks->fetch_context, name,
                                                                    needs_records, directory)
                                            : MRN_ERR_CORRUPT;
    if (!error || !state->base)
        return error;
    return dump_keys_fetch(state->history.store, state->history.key, state->base, name,
                           needs_records, directory, ignored);
}

static bool has_key_file(void *context, const struct key_file_name *name) {
    const struct restore_hooks *hooks = ((const struct restore_state *)context)->hooks;
    return hooks->has_key_file && hooks->has_key_file(hooks->fetch_context, name);
}

/* ---- the epochs ---- */

static void give_result(void *user, const struct runtime_result *result) {
    struct restore_state *state = user;
    if (state->hooks->result)
        state->hooks->result(state->hooks->context, result);
}

static int compare_state(struct restore_state *state, const struct wire_hash *expected) {
    struct wire_hash hash = runtime_state_hash(state->runtime);
    if (same(&hash, expected))
        return 0;
    snprintf(state->text, DUMP_TEXT_BYTES,
             "epoch %" PRIu64
             ": executing the epochs gives another state than the dump of it holds",
             state->seq);
    return MRN_ERR_MISMATCH;
}

static int compare_results(struct restore_state *state, const struct dump_manifest *dump) {
    struct runtime_facts facts;
    runtime_facts(state->runtime, &facts);
    if (same(&facts.result_hash, &dump->head.result_hash))
        return 0;
    snprintf(state->text, DUMP_TEXT_BYTES,
             "epoch %" PRIu64 ": executing the epochs gives other results than the cluster had",
             state->seq);
    return MRN_ERR_MISMATCH;
}

int restore_state_execute(struct restore_state *state, const struct wire_record *record) {
    const struct wire_epoch_head *head = (const void *)record->epoch;
    if (state->hooks->is_done && *state->hooks->is_done)
        return MRN_ERR_CLOSED;
    if (head->configuration_id != state->any->head.configuration_id) {
        snprintf(state->text, DUMP_TEXT_BYTES, "epoch %" PRIu64 ": of another configuration",
                 record->seq);
        return MRN_ERR_MISMATCH;
    }
    const struct runtime_epoch epoch = restore_epoch_of(record, state->bodies);
    if (state->hooks->epoch)
        state->hooks->epoch(state->hooks->context, record);
    int error =
        restore_code_execute(&state->code, state->runtime, &epoch, give_result, state, state->text);
    if (error)
        return error;
    state->seq = record->seq;
    state->term = head->term;
    state->epoch_hash = record->hash;
    if (state->hooks->executed)
        state->hooks->executed(state->hooks->context, record->seq);
    return 0;
}

static int execute(void *context, const struct wire_record *record,
                   const struct wire_hash *state_hash) {
    struct restore_state *state = context;
    int error = restore_state_execute(state, record);
    const struct dump_manifest *dump = dump_history_at(&state->history, record->seq);
    if (error || !dump)
        return error;
    return state_hash ? compare_state(state, state_hash) : compare_results(state, dump);
}

static int start(struct restore_state *state, const char *file, const struct restore_hooks *hooks,
                 char *text) {
    state->hooks = hooks;
    state->text = text;
    state->bodies = calloc(WIRE_EPOCH_BODIES_MAX, sizeof *state->bodies);
    if (!state->bodies)
        return wrong(text, MRN_ERR_NO_MEMORY, "no memory");
    restore_code_open(&state->code, file);
    state->code.fetch_key_file = fetch_key_file;
    state->code.has_key_file = has_key_file;
    state->code.fetch_context = state;
    state->code.genesis_hash = state->any->genesis_hash;
    state->code.keeps_key_files = hooks->key_progress != NULL;
    state->epoch_hash = state->any->head.origin;
    return open_runtime(state, text);
}

int restore_state_run(struct restore_state *state, uint64_t to, const char *file,
                      const struct restore_hooks *hooks, char *text) {
    uint64_t reached;
    int error = start(state, file, hooks, text);
    if (error)
        return error;
    if (state->base && (error = load_base(state, file, text)))
        return error;
    error = dump_history_read(&state->history, state->seq, &state->epoch_hash, to, execute, state,
                              &reached, text);
    if (!error)
        state->state_hash = runtime_state_hash(state->runtime);
    return error;
}

static int put_bytes(void *user, const void *bytes, size_t length_bytes) {
    return fwrite(bytes, 1, length_bytes, user) == length_bytes ? 0 : MRN_ERR_IO;
}

static int save_key_files(const struct runtime *runtime, const char *path, char *text) {
    char directory[KEY_FILE_PATH_BYTES];
    snapshot_key_directory(path, directory);
    const int error = runtime_sealed_keys_copy(runtime, directory);
    const char *failure = runtime_sealed_keys_failure(runtime);
    return error ? wrong(text, error, failure ? failure : mrn_error_text(error)) : 0;
}

int restore_state_save(struct runtime *runtime, const char *path, char *text) {
    const int keys_error = save_key_files(runtime, path, text);
    if (keys_error)
        return keys_error;

    struct runtime_snapshot_info info;
    const int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    FILE *file = fd < 0 ? NULL : fdopen(fd, "w");
    int error = file ? runtime_snapshot_write(runtime, put_bytes, file, &info) : MRN_ERR_IO;
    if (!error && (fflush(file) || fsync(fd)))
        error = MRN_ERR_IO;
    if (error)
        snprintf(text, DUMP_TEXT_BYTES, "cannot write %.200s: %s", path,
                 error == MRN_ERR_IO ? strerror(errno) : mrn_error_text(error));
    error = error == MRN_ERR_IO && errno == ENOSPC ? MRN_ERR_NO_SPACE : error;

    if (file)
        (void)fclose(file); /* it is synced */
    else if (fd >= 0)
        close(fd);
    return error;
}

/* ---- without a store ---- */

int restore_state_head(const char *snapshot, struct snapshot_head *ret_head, char *text) {
    int fd = open(snapshot, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        snprintf(text, DUMP_TEXT_BYTES, "cannot open %.250s: %s", snapshot, strerror(errno));
        return MRN_ERR_IO;
    }
    bool whole = read(fd, ret_head, sizeof *ret_head) == sizeof *ret_head;
    close(fd);
    struct wire_hash checksum =
        wire_hash_blake2b(ret_head, offsetof(struct snapshot_head, checksum));
    if (whole && same(&checksum, &ret_head->checksum))
        return 0;
    snprintf(text, DUMP_TEXT_BYTES, "the snapshot %.250s is damaged", snapshot);
    return MRN_ERR_CORRUPT;
}

int restore_state_load(struct restore_state *state, const struct dump_manifest *origin,
                       const char *snapshot, const char *scratch, const struct restore_hooks *hooks,
                       char *text) {
    *state = (struct restore_state){.any = origin};
    int error = start(state, scratch, hooks, text);
    if (!error && snapshot)
        error = load_snapshot(state, snapshot, text);
    if (!error)
        state->state_hash = runtime_state_hash(state->runtime);
    return error;
}
