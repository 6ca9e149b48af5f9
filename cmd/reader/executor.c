#include "reader/executor.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "applications/applications.h"
#include "common/clock.h"
#include "config/config.h"
#include "dataplane/stages/compiler.h"
#include "reader/nodes.h"
#include "reader/reader_private.h"
#include "reader/recorder.h"
#include "reader/tracing.h"
#include "runtime/reclaim.h"
#include "runtime/snapshot/key_names.h"
#include "runtime/snapshot/restore_file.h"
#include "runtime/snapshot/snapshot_format.h"
#include "runtime/state/sealed_keys.h"
#include "runtime/wasm_machine.h"
#include "wasm/wasm.h"

#define HASHES_KEPT 65536
#define PREPARED_ROWS 4096
#define MODULES_INTERVAL_MS 100
#define COMPILER_POLL_US 5000

struct executor {
    struct reader *reader;
    struct compiler_thread *compiler;
    uint64_t modules_due_ms;
    bool prepares;
    uint64_t reclaim_due_ms;
    uint64_t first_epoch, log_bytes;
    uint32_t level;
    struct wire_hash epoch_hash;
    struct wire_hash result_hashes[HASHES_KEPT];
    struct runtime_body bodies[WIRE_EPOCH_BODIES_MAX];
};

/* ---- modules ---- */

static enum compiler_verdict check_module(const void *file, size_t file_bytes,
                                          char ret_error[COMPILER_ERROR_BYTES]) {
    enum wasm_verdict verdict = wasm_check(file, file_bytes, ret_error);
    return verdict == WASM_RIGHT   ? COMPILER_RIGHT
           : verdict == WASM_WRONG ? COMPILER_REFUSED
                                   : COMPILER_LATER;
}

static void *open_module(const void *file, size_t file_bytes, const char *directory,
                         char ret_error[COMPILER_ERROR_BYTES]) {
    return wasm_open_as(file, file_bytes, directory, WASM_START_QUICK_THEN_OPTIMIZE, ret_error);
}

static void close_module(void *machine) {
    wasm_close(machine);
}

/* Starts to compile the modules that the state has, and frees all others. Needs the state lock.
 * Returns why one cannot be compiled, or "" if it is still being compiled, or NULL if none is missing. */
static const char *update_modules(struct executor *executor) {
    const struct runtime *runtime = executor->reader->runtime;
    struct wire_hash hash, kept[RUNTIME_VERSIONS_MAX];
    struct runtime_version code;
    const char *problem = NULL;
    const void *file;
    uint32_t file_bytes, count = 0;
    for (uint32_t i = 0; runtime_code_wanted(runtime, i, &hash, &file, &file_bytes); i++) {
        compiler_want(executor->compiler, &hash, file, file_bytes);
        problem = problem && *problem ? problem : compiler_error(executor->compiler, &hash);
    }
    if (!problem)
        compiler_clean(executor->compiler);
    for (uint32_t place = 0; place < RUNTIME_VERSIONS_MAX; place++)
        if (runtime_version_at(runtime, place, &code))
            kept[count++] = code.hash;
    compiler_keep_only(executor->compiler, kept, count);
    return problem;
}

bool executor_prepare(struct executor *executor) {
    struct reader *reader = executor->reader;
    uint64_t now_ms = clock_now_ms();
    if (!reader->runtime || (!executor->prepares && now_ms < executor->modules_due_ms))
        return false;
    executor->modules_due_ms = now_ms + MODULES_INTERVAL_MS;
    reader_lock_state(reader);
    executor->prepares = false;
    if (runtime_has(reader->runtime, FEATURE_DEPLOYMENTS)) {
        (void)update_modules(executor);
        executor->prepares = runtime_prepare(reader->runtime, PREPARED_ROWS) > 0;
    }
    if (now_ms >= executor->reclaim_due_ms) {
        reader->key_files_bytes = key_files_stats(reader->key_files).disk_bytes;
        if (runtime_reclaim(reader->runtime))
            executor->prepares = true;
        else
            executor->reclaim_due_ms = now_ms + RUNTIME_RECLAIM_INTERVAL_NS / 1000000;
    }
    reader_unlock(reader);
    return executor->prepares;
}

/* ---- loading ---- */

static int open_runtime(struct executor *executor, const struct snapshot_head *head,
                        const struct wire_hash *genesis_hash, struct runtime **ret_runtime,
                        char ret_error[READER_ERROR_BYTES]) {
    struct runtime_config config;
    runtime_config_defaults(&config);
    runtime_config_of_snapshot(head, &config);
    config.configuration_id = head->configuration_id;
    config.genesis_hash = genesis_hash ? *genesis_hash : head->origin;
    config.applications = applications_list(&config.application_count);
    config.machine = runtime_wasm_machine(compiler_find, compiler_refused, executor->compiler);
    config.key_files = executor->reader->key_files;
    int error = runtime_open(&config, ret_runtime);
    if (error) {
        snprintf(ret_error, READER_ERROR_BYTES, "cannot create the state: %s",
                 mrn_error_text(error));
        return error;
    }
    struct wire_hash identity = runtime_identity(*ret_runtime);
    if (!memcmp(&identity, &head->identity, sizeof identity))
        return 0;
    snprintf(
        ret_error, READER_ERROR_BYTES,
        "the nodes have other built-in applications than the reader (applications = \"%.200s\"): "
        "set `applications` as on the nodes",
        executor->reader->config->applications);
    return MRN_ERR_UNSUPPORTED;
}

/* Only for an error of the key files: their failure may be older than any other error. */
static const char *describe(const struct reader *reader, int error) {
    const char *failure = key_files_failure(reader->key_files);
    return failure ? failure : mrn_error_text(error);
}

/* Fetches the key files that the reader lacks, those that expire first before the others. */
static int load_key_files(struct reader *reader, struct snapshot_chain *chain,
                          struct runtime *runtime, char ret_error[READER_ERROR_BYTES]) {
    char directory[KEY_FILE_PATH_BYTES];
    struct key_file_name *names;
    uint32_t count;
    snapshot_key_directory(snapshot_chain_tip(chain)->path, directory);
    int error = snapshot_key_names(chain, &names, &count);
    for (uint32_t i = 0; !error && i < count; i++)
        if (!key_file_exists(directory, &names[i]))
            error = nodes_fetch_key_file(reader, &names[i], true, directory);
    free(names);

    if (error)
        snprintf(ret_error, READER_ERROR_BYTES, "cannot fetch the key files: %s",
                 mrn_error_text(error));
    else if ((error = runtime_sealed_keys_load(runtime)))
        snprintf(ret_error, READER_ERROR_BYTES, "cannot load the key files: %.300s",
                 describe(reader, error));
    return error && reader_is_stopping(reader) ? MRN_ERR_CLOSED : error;
}

static int read_state(struct executor *executor, struct snapshot_chain *chain,
                      const struct wire_hash *genesis_hash, struct runtime **ret_runtime,
                      struct runtime_snapshot_info *ret_info, char ret_error[READER_ERROR_BYTES]) {
    const struct snapshot_head head = snapshot_chain_tip(chain)->head;
    if (memcmp(head.magic, SNAPSHOT_MAGIC, sizeof head.magic) != 0) {
        snprintf(ret_error, READER_ERROR_BYTES, "the file is not a snapshot");
        return MRN_ERR_CORRUPT;
    }
    if (!snapshot_format_known(head.format_version)) {
        snprintf(ret_error, READER_ERROR_BYTES,
                 "the state has level %" PRIu32 ", which this reader does not support: upgrade it",
                 head.format_version);
        return MRN_ERR_UNSUPPORTED;
    }
    int error = open_runtime(executor, &head, genesis_hash, ret_runtime, ret_error);
    if (error)
        return error;
    error = runtime_restore_chain(*ret_runtime, chain, ret_info);
    if (error)
        snprintf(ret_error, READER_ERROR_BYTES, "cannot load the snapshot: %s",
                 mrn_error_text(error));
    return error ? error : load_key_files(executor->reader, chain, *ret_runtime, ret_error);
}

static int attach_recorder(struct reader *reader, bool resume, char ret_error[READER_ERROR_BYTES]) {
    if (!resume) { /* no store has a position in cluster 0, so this empties it */
        int error = recorder_attach(reader->recorder, reader->runtime, &(struct reader_position){0},
                                    ret_error);
        if (error)
            return error;
        recorder_detach(reader->recorder);
    }
    return recorder_attach(reader->recorder, reader->runtime, &reader->executed, ret_error);
}

int executor_load(struct executor *executor, const char *path, uint64_t cluster_id,
                  const struct wire_hash *genesis_hash, bool resume,
                  char ret_error[READER_ERROR_BYTES]) {
    struct reader *reader = executor->reader;
    struct runtime *runtime = NULL;
    struct runtime_snapshot_info info = {0};
    assert(!reader->runtime); /* queries never see one state turn into another */
    char culprit[SNAPSHOT_PATH_BYTES];
    struct snapshot_chain *chain = NULL;
    int error = snapshot_chain_open(path, &chain, culprit);
    if (error)
        snprintf(ret_error, READER_ERROR_BYTES, "cannot open %.120s: %s", culprit,
                 error == MRN_ERR_UNSUPPORTED ? "it has a newer format; upgrade this reader"
                                              : mrn_error_text(error));
    else
        error = read_state(executor, chain, genesis_hash, &runtime, &info, ret_error);
    snapshot_chain_release(chain);
    if (error) {
        runtime_close(runtime);
        return error;
    }
    executor->first_epoch = info.seq;
    executor->level = (uint32_t)info.level;
    executor->epoch_hash = info.epoch_hash;
    executor->result_hashes[info.seq % HASHES_KEPT] = info.result_hash;
    reader_lock_state(reader);
    reader->runtime = runtime;
    reader->executed = (struct reader_position){cluster_id, info.seq, info.logical_time_us};
    tracing_attach(runtime, cluster_id);
    error = attach_recorder(reader, resume, ret_error);
    reader_unlock(reader);
    if (!error)
        error = executor_publish(executor, ret_error);
    if (error)
        executor_unload(executor);
    reader_status_begin(reader)->snapshots += !error && !resume;
    reader_status_end(reader);
    if (!error)
        reader_set_phase(reader, READER_FOLLOWING, "loaded the state of epoch %" PRIu64, info.seq);
    return error;
}

void executor_unload(struct executor *executor) {
    struct reader *reader = executor->reader;
    if (!reader->runtime)
        return;
    reader_lock_state(reader);
    recorder_detach(reader->recorder);
    runtime_close(reader->runtime);
    reader->runtime = NULL;
    reader_unlock(reader);
}

/* ---- executing ---- */

/* Needs the state lock. */
static int publish(struct executor *executor, char ret_error[READER_ERROR_BYTES]) {
    struct reader *reader = executor->reader;
    int error = recorder_publish(reader->recorder, ret_error);
    if (error)
        return error;
    struct reader_status *status = reader_status_begin(reader);
    status->position = reader->executed;
    status->level = executor->level;
    status->log_bytes = executor->log_bytes;
    reader_status_end(reader);
    return 0;
}

/* Lets queries run while a module is compiled. Needs the state lock, and returns with it. */
static int wait_for_modules(struct executor *executor) {
    struct reader *reader = executor->reader;
    const char *problem = update_modules(executor);
    if (problem && *problem)
        reader_set_alarm(reader, ALARM_reader_compiler_fails, ALARM_TEXT_reader_compiler_fails,
                         problem);
    reader_unlock(reader);
    if (problem)
        (void)usleep(COMPILER_POLL_US);
    reader_lock_state(reader);
    return reader_is_stopping(reader) ? MRN_ERR_CLOSED : 0;
}

static int run_epoch(struct executor *executor, const struct runtime_epoch *epoch,
                     char ret_error[READER_ERROR_BYTES]) {
    struct reader *reader = executor->reader;
    if (key_files_are_backlogged(reader->key_files) && key_files_flush(reader->key_files)) {
        snprintf(ret_error, READER_ERROR_BYTES, "cannot write %.300s",
                 describe(reader, MRN_ERR_IO));
        return MRN_ERR_IO;
    }
    recorder_begin_epoch(reader->recorder, epoch);
    int error = runtime_execute_epoch(reader->runtime, epoch, recorder_on_result, reader->recorder);
    bool waited = error == MRN_ERR_AGAIN;
    while (error == MRN_ERR_AGAIN) {
        error = wait_for_modules(executor);
        if (!error)
            error =
                runtime_execute_epoch(reader->runtime, epoch, recorder_on_result, reader->recorder);
    }
    if (waited)
        reader_clear_alarm(reader, ALARM_reader_compiler_fails);
    if (!error)
        return recorder_end_epoch(reader->recorder, ret_error);
    snprintf(ret_error, READER_ERROR_BYTES, "cannot execute epoch %" PRIu64 ": %.300s", epoch->seq,
             error == MRN_ERR_IO ? describe(reader, error) : mrn_error_text(error));
    return error;
}

/* Fills executor->bodies, and returns their end. NULL: there are too many, or one is malformed. */
static const uint8_t *take_bodies(struct executor *executor, const struct wire_record *record) {
    const uint8_t *at = record->bodies;
    if (record->body_count > WIRE_EPOCH_BODIES_MAX)
        return NULL;
    for (uint32_t i = 0; i < record->body_count; i++) {
        struct wire_record_body body;
        const uint8_t *bytes = wire_record_body_next(&at, &body);
        if (wire_body_check(bytes, body.length_bytes) != WIRE_DROP_NONE)
            return NULL;
        executor->bodies[i] = (struct runtime_body){body.id, bytes, body.length_bytes};
    }
    return at;
}

int executor_execute(struct executor *executor, const struct wire_record *record,
                     char ret_error[READER_ERROR_BYTES]) {
    struct reader *reader = executor->reader;
    const struct wire_epoch_head *head = (const void *)record->epoch;
    if (record->seq != reader->executed.epoch + 1 ||
        memcmp(head->previous_hash, &executor->epoch_hash, sizeof head->previous_hash) != 0) {
        snprintf(ret_error, READER_ERROR_BYTES,
                 "its epoch %" PRIu64 " does not follow the reader's epoch %" PRIu64, record->seq,
                 reader->executed.epoch);
        return MRN_ERR_NOT_FOUND;
    }
    const uint8_t *end = take_bodies(executor, record);
    if (!end) {
        snprintf(ret_error, READER_ERROR_BYTES, "its epoch %" PRIu64 " is malformed", record->seq);
        return MRN_ERR_NOT_FOUND;
    }
    struct runtime_epoch epoch = runtime_epoch_of(record->epoch, record->hash);
    epoch.bodies = executor->bodies;
    epoch.body_count = record->body_count;
    reader_lock_state(reader);
    int error = epoch.order ? publish(executor, ret_error) : 0; /* it may wait for the compiler */
    if (!error)
        error = run_epoch(executor, &epoch, ret_error);
    if (!error) {
        reader->executed.epoch = epoch.seq;
        reader->executed.time_us = epoch.logical_time_us;
        executor->result_hashes[epoch.seq % HASHES_KEPT] = runtime_result_hash(reader->runtime);
        executor->level = runtime_level(reader->runtime);
        executor->epoch_hash = record->hash;
        executor->log_bytes += (uint64_t)(end - record->epoch);
        executor->prepares |= epoch.order != NULL;
    } else if (error != MRN_ERR_CLOSED) { /* before a query can see a partial epoch */
        reader_set_phase(reader, READER_LOADING, "%s", ret_error);
        error = error == MRN_ERR_NOT_FOUND ? MRN_ERR_IO : error;
    }
    reader_unlock(reader);
    return error;
}

int executor_publish(struct executor *executor, char ret_error[READER_ERROR_BYTES]) {
    reader_lock_state(executor->reader);
    int error = publish(executor, ret_error);
    reader_unlock(executor->reader);
    return error;
}

const struct wire_hash *executor_epoch_hash(const struct executor *executor) {
    return &executor->epoch_hash;
}

const struct wire_hash *executor_result_hash(const struct executor *executor, uint64_t epoch) {
    uint64_t last = executor->reader->executed.epoch;
    return epoch >= executor->first_epoch && epoch <= last && last - epoch < HASHES_KEPT
               ? &executor->result_hashes[epoch % HASHES_KEPT]
               : NULL;
}

struct executor *executor_open(struct reader *reader) {
    static const struct compiler_maker maker = {check_module, open_module, close_module,
                                                wasm_clean};
    char directory[sizeof reader->config->data_dir + sizeof "/code"];
    struct executor *executor = calloc(1, sizeof *executor);
    snprintf(directory, sizeof directory, "%s/code", reader->config->data_dir);
    if (!executor || compiler_open(&maker, directory, &executor->compiler)) {
        free(executor);
        return NULL;
    }
    executor->reader = reader;

    char keys[sizeof reader->config->data_dir + sizeof "/checkpoints/" KEY_FILE_FOLDER];
    snprintf(keys, sizeof keys, "%s/checkpoints/" KEY_FILE_FOLDER, reader->config->data_dir);
    const struct key_files_config config = {.directory = keys,
                                            .is_durable = true,
                                            .is_server = true,
                                            .fetch = nodes_fetch_key_file,
                                            .context = reader};
    if (!key_files_open(&config, &reader->key_files))
        return executor;
    executor_close(executor);
    return NULL;
}

void executor_close(struct executor *executor) {
    if (!executor)
        return;
    executor_unload(executor);
    key_files_close(executor->reader->key_files);
    compiler_close(executor->compiler);
    free(executor);
}
