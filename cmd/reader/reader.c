#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "reader/nodes.h"
#include "reader/reader_private.h"

void reader_init(struct reader *ret_reader, const struct config *config) {
    *ret_reader = (struct reader){.config = config,
                                  .mutex = PTHREAD_MUTEX_INITIALIZER,
                                  .turn_changed = PTHREAD_COND_INITIALIZER,
                                  .status_changed = PTHREAD_COND_INITIALIZER,
                                  .status = {.reason = "the reader is starting", .node = -1}};
}

const struct config *reader_config(const struct reader *reader) {
    return reader->config;
}

struct recorder *reader_recorder(struct reader *reader) {
    return reader->recorder;
}

struct security *reader_security(const struct reader *reader) {
    return reader->security;
}

void reader_nodes(const struct reader *reader, struct nodes_view *ret_view) {
    nodes_view(reader->nodes, ret_view);
}

bool reader_is_stopping(const struct reader *reader) {
    return atomic_load(&reader->stopping);
}

void reader_stop(struct reader *reader) {
    (void)reader_status_begin(reader);
    atomic_store(&reader->stopping, true);
    reader_status_end(reader);
    if (reader->nodes)
        nodes_wake(reader->nodes);
}

/* ---- the status ---- */

struct reader_status *reader_status_begin(struct reader *reader) {
    pthread_mutex_lock(&reader->mutex);
    return &reader->status;
}

void reader_status_end(struct reader *reader) {
    pthread_cond_broadcast(&reader->status_changed);
    pthread_mutex_unlock(&reader->mutex);
}

void reader_status(struct reader *reader, struct reader_status *ret_status) {
    pthread_mutex_lock(&reader->mutex);
    *ret_status = reader->status;
    pthread_mutex_unlock(&reader->mutex);
}

const char *reader_phase_name(enum reader_phase phase) {
    static const char *const names[] = {"loading", "following", "stopped"};
    return names[phase];
}

void reader_set_phase(struct reader *reader, enum reader_phase phase, const char *format, ...) {
    char reason[READER_ERROR_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(reason, sizeof reason, format, arguments);
    va_end(arguments);
    struct reader_status *status = reader_status_begin(reader);
    bool changed = status->phase != phase || strcmp(status->reason, reason) != 0;
    status->phase = phase;
    memcpy(status->reason, reason, sizeof reason);
    reader_status_end(reader);
    if (changed)
        mrn_log_at(phase == READER_STOPPED ? MRN_LOG_ERROR : MRN_LOG_INFO, "reader_state",
                   "state=%s why=%s", reader_phase_name(phase), mrn_log_quote(reason));
}

void reader_set_alarm(struct reader *reader, enum alarm alarm, const char *format, ...) {
    char text[READER_ERROR_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    if (alarm_board_set(&reader->alarms, alarm, text))
        mrn_log_warning("reader_alarm", "why=%s", mrn_log_quote(text));
}

void reader_clear_alarm(struct reader *reader, enum alarm alarm) {
    (void)alarm_board_set(&reader->alarms, alarm, "");
}

bool reader_position(struct reader *reader, struct reader_position *ret_position,
                     char ret_error[READER_ERROR_BYTES]) {
    pthread_mutex_lock(&reader->mutex);
    bool serves = reader->status.phase == READER_FOLLOWING;
    *ret_position = reader->status.position;
    if (!serves)
        memcpy(ret_error, reader->status.reason, READER_ERROR_BYTES);
    pthread_mutex_unlock(&reader->mutex);
    return serves;
}

/* ---- the state lock ---- */

void reader_lock_state(struct reader *reader) {
    pthread_mutex_lock(&reader->mutex);
    uint64_t ticket = reader->next_ticket++;
    while (reader->turn != ticket)
        pthread_cond_wait(&reader->turn_changed, &reader->mutex);
    pthread_mutex_unlock(&reader->mutex);
}

void reader_unlock(struct reader *reader) {
    pthread_mutex_lock(&reader->mutex);
    assert(reader->turn < reader->next_ticket); /* the lock is held */
    reader->turn++;
    pthread_cond_broadcast(&reader->turn_changed);
    pthread_mutex_unlock(&reader->mutex);
}

struct runtime *reader_lock(struct reader *reader, struct reader_position *ret_position,
                            char ret_error[READER_ERROR_BYTES]) {
    reader_lock_state(reader);
    if (!reader_position(reader, ret_position, ret_error)) {
        reader_unlock(reader);
        return NULL;
    }
    /* A query sees at least the epoch that clients have been told about. */
    assert(reader->runtime && reader->executed.cluster_id == ret_position->cluster_id);
    assert(reader->executed.epoch >= ret_position->epoch);
    *ret_position = reader->executed;
    return reader->runtime;
}

/* ---- waiting ---- */

static bool has_epoch(const struct reader_status *status, uint64_t epoch) {
    return status->phase == READER_FOLLOWING && status->position.epoch >= epoch;
}

static bool wait_until(struct reader *reader, uint64_t epoch, const struct timespec *deadline) {
    pthread_mutex_lock(&reader->mutex);
    int error = 0;
    while (!error && !has_epoch(&reader->status, epoch) && !reader_is_stopping(reader))
        error = pthread_cond_clockwait(&reader->status_changed, &reader->mutex, CLOCK_MONOTONIC,
                                       deadline);
    bool reached = has_epoch(&reader->status, epoch);
    pthread_mutex_unlock(&reader->mutex);
    return reached;
}

bool reader_wait_until_current(struct reader *reader, uint32_t timeout_ms) {
    struct timespec deadline = clock_deadline(UINT64_C(1000) * timeout_ms);
    struct nodes_view view;
    struct reader_position position;
    char reason[READER_ERROR_BYTES];
    return nodes_refresh(reader->nodes, &deadline, &view) && view.has_leader &&
           wait_until(reader, view.newest_epoch, &deadline) &&
           reader_position(reader, &position, reason) && position.cluster_id == view.cluster_id;
}
