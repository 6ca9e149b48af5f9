/* The reader's shared state, for its own files. Handlers use reader.h.
 *
 * Threads: the follower changes the status and the runtime. Any thread may call these functions. */
#ifndef MAROON_READER_PRIVATE_H
#define MAROON_READER_PRIVATE_H

#include <pthread.h>
#include <stdatomic.h>

#include "common/alarms.h"
#include "reader/reader.h"

enum reader_phase {
    READER_LOADING,
    READER_FOLLOWING, /* the only phase in which data is served */
    READER_STOPPED    /* until an operator acts, or the cluster id changes */
};

struct reader_status {
    enum reader_phase phase;
    char reason[READER_ERROR_BYTES]; /* why no data is served */
    struct reader_position position; /* whose changes have been published */
    uint32_t level;
    int node; /* slot of the node that it follows; -1: none */
    uint64_t checkpoint_epoch, checkpoint_failures, log_bytes, snapshots;
    uint64_t lag_ms;
    bool was_current; /* at some time since the start */
};

struct reader {
    const struct config *config;
    struct security *security;
    struct recorder *recorder;
    struct nodes *nodes;
    struct key_files *key_files; /* the executor's */
    _Atomic uint64_t key_files_bytes;
    struct server *_Atomic server;
    _Atomic bool stopping;
    struct alarm_board alarms;

    /* These belong to the holder of the state lock. */
    struct runtime *runtime;
    struct reader_position executed;

    pthread_mutex_t mutex; /* for the members below; held only briefly */
    pthread_cond_t turn_changed, status_changed;
    uint64_t next_ticket, turn; /* the state lock, which is granted in order of arrival */
    struct reader_status status;
};

void reader_init(struct reader *ret_reader, const struct config *config);

/* Makes reader_is_stopping true, and ends all waits. */
void reader_stop(struct reader *reader);

/* Takes the state lock in any phase. reader_unlock releases it. */
void reader_lock_state(struct reader *reader);

void reader_status(struct reader *reader, struct reader_status *ret_status);

/* Locks the status, for a change that reader_status_end publishes. */
struct reader_status *reader_status_begin(struct reader *reader);
void reader_status_end(struct reader *reader);

/* Sets the phase and its reason, and logs a change. */
void reader_set_phase(struct reader *reader, enum reader_phase phase, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Raises the alarm until it is cleared, and logs a change. `format` is its ALARM_TEXT_. */
void reader_set_alarm(struct reader *reader, enum alarm alarm, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void reader_clear_alarm(struct reader *reader, enum alarm alarm);

const char *reader_phase_name(enum reader_phase phase);

#endif
