#include "reader/checkpoints.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/decimal.h"
#include "common/files.h"
#include "common/log.h"
#include "config/config.h"
#include "dataplane/stages/snapshot_plan.h"
#include "reader/reader_private.h"
#include "reader/recorder.h"
#include "runtime/runtime.h"
#include "runtime/state/key_files.h"

#define CLUSTER_FILE "cluster-id"
#define INTERVAL_MS 60000
#define RETRY_MS 10000
#define LOG_BYTES_MIN (UINT64_C(32) << 20) /* of epochs that make a checkpoint due early */
#define IDLE_SHARE 20 /* the interval is at least this many times the duration of a checkpoint */
#define STEP_PAGES 512
#define PAGE_RECORD_BYTES (RUNTIME_PAGE_BYTES + 512)
#define FINISH_MS 5000
#define POLL_US 1000

struct checkpoints {
    struct reader *reader;
    struct snapshots *files;
    struct snapshot_plan plan;
    _Atomic bool damaged; /* set by the periodic check of the files */
    bool stopping;
    char directory[SNAPSHOTS_PATH_MAX - 64];
    bool copying; /* the runtime has a snapshot in progress */
    uint64_t epoch, file_bytes;
    uint64_t begun_ms, due_ms, begun_log_bytes;
};

static void set_epoch(struct checkpoints *checkpoints, uint64_t epoch) {
    checkpoints->epoch = epoch;
    reader_status_begin(checkpoints->reader)->checkpoint_epoch = epoch;
    reader_status_end(checkpoints->reader);
}

static void fail(struct checkpoints *checkpoints, const char *why) {
    reader_status_begin(checkpoints->reader)->checkpoint_failures++;
    reader_status_end(checkpoints->reader);
    reader_set_alarm(checkpoints->reader, ALARM_reader_checkpoints_fail,
                     ALARM_TEXT_reader_checkpoints_fail, why);
    checkpoints->due_ms = clock_now_ms() + RETRY_MS;
}

/* Returns whether the thread that writes the file is idle. */
static bool collect(struct checkpoints *checkpoints) {
    struct snapshots_done done;
    struct stat file;
    if (!snapshots_poll(checkpoints->files, &done))
        return snapshots_idle(checkpoints->files);
    snapshot_plan_end(&checkpoints->plan, done.error || !checkpoints->plan.next ? 0 : done.bytes);
    while (snapshot_plan_free_some(&checkpoints->plan))
        ;
    if (done.error == MRN_ERR_CORRUPT)
        atomic_store(&checkpoints->damaged, true);
    if (done.error) {
        if (done.error != MRN_ERR_CLOSED)
            fail(checkpoints, mrn_error_text(done.error));
        return true;
    }
    uint64_t now_ms = clock_now_ms(), rest_ms = (now_ms - checkpoints->begun_ms) * IDLE_SHARE;
    checkpoints->due_ms = now_ms + (rest_ms > INTERVAL_MS ? rest_ms : INTERVAL_MS);
    checkpoints->file_bytes = stat(done.path, &file) ? 0 : (uint64_t)file.st_size;
    set_epoch(checkpoints, done.seq);
    key_files_collect(checkpoints->reader->key_files, done.seq);
    reader_clear_alarm(checkpoints->reader, ALARM_reader_checkpoints_fail);
    mrn_log_info("checkpoint_written", "epoch=%" PRIu64 " bytes=%" PRIu64 " ms=%" PRIu64, done.seq,
                 checkpoints->file_bytes, now_ms - checkpoints->begun_ms);
    return true;
}

static uint64_t log_bytes(const struct checkpoints *checkpoints) {
    struct reader_status status;
    reader_status(checkpoints->reader, &status);
    return status.log_bytes;
}

static bool is_due(const struct checkpoints *checkpoints) {
    uint64_t grown_bytes = log_bytes(checkpoints) - checkpoints->begun_log_bytes;
    return (checkpoints->reader->executed.epoch > checkpoints->epoch || checkpoints->damaged) &&
           (clock_now_ms() >= checkpoints->due_ms ||
            (grown_bytes >= LOG_BYTES_MIN && grown_bytes >= checkpoints->file_bytes));
}

static int save_cluster_id(const struct checkpoints *checkpoints) {
    char text[24];
    snprintf(text, sizeof text, "%" PRIu64, checkpoints->reader->executed.cluster_id);
    return files_replace(checkpoints->directory, CLUSTER_FILE, text, strlen(text));
}

static void begin(struct checkpoints *checkpoints) {
    struct reader *reader = checkpoints->reader;
    checkpoints->begun_ms = clock_now_ms();
    checkpoints->begun_log_bytes = log_bytes(checkpoints);
    if (atomic_exchange(&checkpoints->damaged, false))
        snapshot_plan_clear(&checkpoints->plan);
    int error = checkpoints->epoch ? 0 : save_cluster_id(checkpoints);
    if (!error)
        error = snapshots_begin(checkpoints->files, NULL);
    if (error) {
        fail(checkpoints, mrn_error_text(error));
        return;
    }
    reader_lock_state(reader);
    error = runtime_snapshot_begin(reader->runtime);
    if (!error && runtime_has(reader->runtime, FEATURE_DELTA_SNAPSHOTS))
        error = snapshot_plan_begin(&checkpoints->plan, reader->runtime, checkpoints->stopping);
    if (error)
        runtime_snapshot_abandon(reader->runtime);
    reader_unlock(reader);
    checkpoints->copying = !error;
    if (error)
        snapshots_abandon(checkpoints->files, error);
}

static void copy_some(struct checkpoints *checkpoints) {
    struct reader *reader = checkpoints->reader;
    const struct snapshot_plan *plan = &checkpoints->plan;
    struct runtime_snapshot_info info;
    char why[READER_ERROR_BYTES];
    size_t pages = snapshots_room_bytes(checkpoints->files) / PAGE_RECORD_BYTES;
    if (pages < 2) /* the head or the tail may come with a page */
        return;
    reader_lock_state(reader);
    int result = runtime_snapshot_step_since(reader->runtime, plan->parent, plan->next,
                                             pages > STEP_PAGES ? STEP_PAGES : (uint32_t)pages - 1,
                                             snapshots_write, checkpoints->files, &info);
    checkpoints->copying = result > 0;
    if (!result)
        result = recorder_sync(reader->recorder, why);
    reader_unlock(reader);
    if (result < 0)
        snapshots_abandon(checkpoints->files, result);
    else if (!result && plan->next)
        snapshots_end_indexed(checkpoints->files, plan->next, plan->parent,
                              plan->full ? plan->full->seq : 0);
    else if (!result)
        snapshots_end(checkpoints->files, info.seq);
}

bool checkpoints_poll(struct checkpoints *checkpoints) {
    if (collect(checkpoints) && checkpoints->reader->runtime && is_due(checkpoints))
        begin(checkpoints);
    if (checkpoints->copying)
        copy_some(checkpoints);
    return checkpoints->copying;
}

void checkpoints_finish(struct checkpoints *checkpoints) {
    uint64_t end_ms = clock_now_ms() + FINISH_MS;
    checkpoints->stopping = true;
    for (int round = 0; round < 2; round++) { /* the one in progress, and then a current one */
        while (clock_now_ms() < end_ms &&
               (checkpoints_poll(checkpoints) || !snapshots_idle(checkpoints->files)))
            (void)usleep(POLL_US);
        checkpoints->due_ms = 0;
    }
    checkpoints_abandon(checkpoints);
}

void checkpoints_abandon(struct checkpoints *checkpoints) {
    struct reader *reader = checkpoints->reader;
    if (checkpoints->copying) {
        reader_lock_state(reader);
        runtime_snapshot_abandon(reader->runtime);
        reader_unlock(reader);
        snapshots_abandon(checkpoints->files, MRN_ERR_CLOSED);
        checkpoints->copying = false;
    }
    while (!collect(checkpoints))
        (void)usleep(POLL_US);
}

void checkpoints_discard(struct checkpoints *checkpoints) {
    char path[SNAPSHOTS_PATH_MAX];
    uint64_t epoch;
    checkpoints_abandon(checkpoints);
    snapshot_plan_clear(&checkpoints->plan);
    while (snapshots_newest(checkpoints->files, path, &epoch))
        if (unlink(path)) {
            (void)files_failed(path, "remove");
            break;
        }
    set_epoch(checkpoints, 0);
    checkpoints->due_ms = 0;
}

void checkpoints_adopt(struct checkpoints *checkpoints, const char *path) {
    struct reader *reader = checkpoints->reader;
    char why[READER_ERROR_BYTES];
    reader_lock_state(reader);
    int error = recorder_sync(reader->recorder, why);
    reader_unlock(reader);
    if (!error)
        error = save_cluster_id(checkpoints);
    checkpoints->begun_ms = clock_now_ms();
    checkpoints->begun_log_bytes = log_bytes(checkpoints);
    if (error) {
        (void)unlink(path);
        fail(checkpoints, mrn_error_text(error));
    } else {
        snapshot_plan_clear(&checkpoints->plan);
        snapshots_adopt(checkpoints->files, path, reader->executed.epoch);
    }
}

bool checkpoints_newest(struct checkpoints *checkpoints, char ret_path[SNAPSHOTS_PATH_MAX],
                        uint64_t *ret_cluster_id) {
    char *text = NULL;
    uint64_t epoch;
    bool found = snapshots_newest(checkpoints->files, ret_path, &epoch) &&
                 !files_read(checkpoints->directory, CLUSTER_FILE, 24, &text) &&
                 decimal_read(text, ret_cluster_id);
    free(text);
    if (!found)
        return false;
    set_epoch(checkpoints, epoch);
    char culprit[SNAPSHOTS_PATH_MAX];
    struct snapshot_chain *chain = NULL;
    snapshot_plan_clear(&checkpoints->plan);
    if (!snapshot_chain_open(ret_path, &chain, culprit)) /* loading the state reports any damage */
        (void)snapshot_plan_load(&checkpoints->plan, chain);
    snapshot_chain_release(chain);
    return true;
}

struct checkpoints *checkpoints_open(struct reader *reader) {
    struct checkpoints *checkpoints = calloc(1, sizeof *checkpoints);
    if (!checkpoints)
        return NULL;
    checkpoints->reader = reader;
    checkpoints->due_ms = clock_now_ms() + INTERVAL_MS;
    snprintf(checkpoints->directory, sizeof checkpoints->directory, "%s/checkpoints",
             reader->config->data_dir);
    const struct snapshots_config config = {.directory = checkpoints->directory,
                                            .ring_bytes = SNAPSHOTS_RING_BYTES,
                                            .verify_interval_ms = SNAPSHOTS_VERIFY_INTERVAL_MS,
                                            .damaged = &checkpoints->damaged,
                                            .key_files = reader->key_files};
    if (!snapshots_open(&config, &checkpoints->files))
        return checkpoints;
    free(checkpoints);
    return NULL;
}

void checkpoints_close(struct checkpoints *checkpoints) {
    if (!checkpoints)
        return;
    snapshots_close(checkpoints->files);
    snapshot_plan_clear(&checkpoints->plan);
    free(checkpoints);
}
