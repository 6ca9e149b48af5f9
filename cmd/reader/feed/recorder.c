/* Implements reader/recorder.h: passes the frames of a capture to the store. */
#include "reader/recorder.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/metrics.h"
#include "reader/feed/feed.h"
#include "reader/feed/routes.h"

static int explain(const char *directory, int error, char ret_error[READER_ERROR_BYTES]) {
    if (error)
        snprintf(ret_error, READER_ERROR_BYTES, "cannot store changes in %.300s: %s", directory,
                 error == MRN_ERR_IO ? strerror(errno) : mrn_error_text(error));
    return error;
}

int recorder_open(const char *directory, uint64_t limit_bytes, struct recorder **ret_recorder,
                  char ret_error[READER_ERROR_BYTES]) {
    struct recorder *recorder = calloc(1, sizeof *recorder);
    int error = recorder ? store_open(directory, limit_bytes, &recorder->store) : MRN_ERR_NO_MEMORY;
    if (explain(directory, error, ret_error)) {
        free(recorder);
        return error;
    }
    snprintf(recorder->directory, sizeof recorder->directory, "%s", directory);
    *ret_recorder = recorder;
    return 0;
}

void recorder_close(struct recorder *recorder) {
    if (!recorder)
        return;
    store_close(recorder->store);
    free(recorder);
}

static void on_frame(void *user, const struct capture_frame *frame) {
    struct recorder *recorder = user;
    if (frame->kind == CAPTURE_PUT || frame->kind == CAPTURE_DELETE)
        atomic_fetch_add_explicit(&recorder->changes_count, 1, memory_order_relaxed);
    store_append(recorder->store, frame);
}

int recorder_attach(struct recorder *recorder, struct runtime *runtime,
                    const struct reader_position *position, char ret_error[READER_ERROR_BYTES]) {
    recorder_detach(recorder);
    recorder->capture = capture_open(runtime, on_frame, recorder);
    if (!recorder->capture)
        return explain(recorder->directory, MRN_ERR_NO_MEMORY, ret_error);
    const struct capture_frame schema = capture_schema(recorder->capture);
    int error = store_start(recorder->store, position, &schema);
    if (explain(recorder->directory, error, ret_error))
        recorder_detach(recorder);
    return error;
}

void recorder_detach(struct recorder *recorder) {
    capture_close(recorder->capture);
    recorder->capture = NULL;
}

void recorder_begin_epoch(struct recorder *recorder, const struct runtime_epoch *epoch) {
    recorder->epoch = epoch->seq;
    recorder->time_us = epoch->logical_time_us;
    capture_begin_epoch(recorder->capture, epoch);
}

void recorder_on_result(void *recorder, const struct runtime_result *result) {
    capture_on_result(((struct recorder *)recorder)->capture, result);
}

int recorder_end_epoch(struct recorder *recorder, char ret_error[READER_ERROR_BYTES]) {
    int error = capture_end_epoch(recorder->capture);
    const struct capture_frame schema = capture_schema(recorder->capture);
    if (!error)
        error = store_commit(recorder->store, recorder->epoch, recorder->time_us, &schema);
    return explain(recorder->directory, error, ret_error);
}

int recorder_publish(struct recorder *recorder, char ret_error[READER_ERROR_BYTES]) {
    return explain(recorder->directory, store_publish(recorder->store), ret_error);
}

int recorder_sync(struct recorder *recorder, char ret_error[READER_ERROR_BYTES]) {
    return explain(recorder->directory, store_sync(recorder->store), ret_error);
}

static uint64_t retention_s(const struct store_view *view) {
    bool known = view->oldest_time_us > 0 && view->time_us > view->oldest_time_us;
    return known ? (view->time_us - view->oldest_time_us) / 1000000 : 0;
}

void feed_write_metrics(struct reader *reader, FILE *out) {
    struct recorder *recorder = reader_recorder(reader);
    struct store_view view;
    store_view(recorder->store, &view);
#define METRICS_FEED
#include "common/metrics.def"
}
