#include "runtime/state/key_files.h"

#include <dirent.h>
#include <errno.h>
#include <maroon/error.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/mutant.h"
#include "proto/minmax.h"

#define LIVE UINT64_MAX
#define REPAIR_INTERVAL_MS 10000
#define REPAIR_REST_FACTOR 9 /* an attempt in the background may read the whole log */
#define DELETE_INTERVAL_MS 1000
#define THREAD_NICENESS 10
#define STOP_POLL_MS 50
#define RETRY_DOUBLINGS 4
#define REPAIRS_MAX 2 /* for one read: the directory, and then the records */
#define PROBLEM_BYTES (KEY_FILE_PATH_BYTES + 96)

struct known_file {
    struct key_file_name name;
    uint64_t released_seq, released_ms; /* LIVE: the state names it */
    bool is_damaged;
};

struct pending_file {
    struct pending_file *next;
    struct key_file_name name;
    uint8_t *payload;
};

struct key_files {
    struct key_files_config config;
    char directory[KEY_FILE_PATH_BYTES - KEY_FILE_TEXT_BYTES - 8];
    char failure[PROBLEM_BYTES]; /* the runtime's thread owns this and the next */
    bool is_patient;
    pthread_t threads[2];
    uint32_t thread_count;
    _Atomic uint32_t pending_count;
    _Atomic int error;

    pthread_mutex_t lock; /* for all below */
    pthread_cond_t changed;
    bool stops;
    bool is_busy;                 /* the writer is writing or deleting a file */
    struct pending_file *pending; /* oldest first */
    uint64_t put_count, written_count;
    uint64_t write_at_ms; /* of the next attempt after a failed write */
    char read_problem[PROBLEM_BYTES], write_problem[PROBLEM_BYTES]; /* "": none */
    struct known_file *known;                                       /* oldest first */
    uint32_t known_count, known_room;
    uint64_t collected_seq;
    struct key_files_stats stats;
};

/* ---- known files; these need the lock ---- */

static struct known_file *find_known(struct key_files *files, const struct key_file_name *name) {
    for (uint32_t i = 0; i < files->known_count; i++)
        if (key_file_name_equals(&files->known[i].name, name))
            return &files->known[i];
    return NULL;
}

/* Without memory, the file is neither scrubbed nor deleted until the next start. */
static void add_known(struct key_files *files, const struct key_file_name *name,
                      uint64_t released_seq) {
    if (files->known_count == files->known_room) {
        const uint32_t room = 2 * files->known_room + 64;
        struct known_file *grown = realloc(files->known, room * sizeof *grown);
        if (grown == NULL)
            return;
        files->known = grown;
        files->known_room = room;
    }
    files->known[files->known_count++] =
        (struct known_file){*name, released_seq, clock_now_ms(), false};
}

static void count_known(struct key_files *files, uint64_t *ret_surplus_bytes) {
    struct key_files_stats *stats = &files->stats;
    uint64_t live_bytes = 0, held_bytes = 0, collected_bytes = 0;
    stats->live_count = stats->damaged_count = 0;
    for (const struct known_file *file = files->known; file < files->known + files->known_count;
         file++) {
        const bool is_live = file->released_seq == LIVE;
        *(is_live                                     ? &live_bytes
          : file->released_seq > files->collected_seq ? &held_bytes
                                                      : &collected_bytes) +=
            key_file_image_bytes(&file->name);
        stats->live_count += is_live;
        stats->damaged_count += is_live && file->is_damaged;
    }

    const uint64_t spare_bytes = max_of(live_bytes / 8, files->config.spare_bytes);
    stats->disk_bytes = live_bytes + held_bytes + collected_bytes;
    stats->wants_collection = held_bytes > spare_bytes;
    *ret_surplus_bytes = collected_bytes > spare_bytes ? collected_bytes - spare_bytes : 0;
}

static void note_change(struct key_files *files) {
    count_known(files, &(uint64_t){0});
    pthread_cond_broadcast(&files->changed);
}

static void mark_live(struct key_files *files, const struct key_file_name *name) {
    if (!files->config.is_server)
        return;
    struct known_file *file = find_known(files, name);
    if (file != NULL)
        file->released_seq = LIVE;
    else
        add_known(files, name, LIVE);
    note_change(files);
}

static const uint8_t *find_pending(const struct key_files *files,
                                   const struct key_file_name *name) {
    for (const struct pending_file *file = files->pending; file != NULL; file = file->next)
        if (key_file_name_equals(&file->name, name))
            return file->payload;
    return NULL;
}

static struct pending_file *take_pending(struct key_files *files) {
    struct pending_file *file = files->pending;
    files->pending = file->next;
    files->pending_count--;
    files->written_count++;
    return file;
}

static void free_pending(struct pending_file *file) {
    free(file->payload);
    free(file);
}

static void wait_ms(struct key_files *files, uint64_t duration_ms) {
    const struct timespec deadline = clock_deadline(duration_ms * 1000);
    (void)pthread_cond_clockwait(&files->changed, &files->lock, CLOCK_MONOTONIC, &deadline);
}

/* Sorting a directory takes a tenth of a second, which calls should not wait for. */
static void begin_thread(const char *name) {
    pthread_setname_np(pthread_self(), name);
    (void)setpriority(PRIO_PROCESS, (id_t)gettid(), THREAD_NICENESS);
}

/* ---- problems ---- */

static bool has_waiter(const struct key_files *files) {
    return files->config.waiter.is_stopping != NULL;
}

static bool is_stopping(const struct key_files *files) {
    return files->config.waiter.is_stopping(files->config.waiter.context);
}

/* Call it before anything changes errno. */
static void describe(const struct key_files *files, const struct key_file_name *name,
                     const char *action, int error, char ret_text[PROBLEM_BYTES]) {
    char path[KEY_FILE_PATH_BYTES];
    const char *cause = error == MRN_ERR_IO         ? strerror(errno)
                        : error == MRN_ERR_NO_SPACE ? "the disk is full"
                                                    : mrn_error_text(error);
    key_file_path(files->directory, name, path);
    if (error == MRN_ERR_CORRUPT)
        snprintf(ret_text, PROBLEM_BYTES,
                 "key file %s: missing or damaged, and no copy is available", path);
    else if (error == MRN_ERR_UNAVAILABLE)
        snprintf(
            ret_text, PROBLEM_BYTES,
            "cannot repair key file %s: a node or the store that may have a copy is unavailable",
            path);
    else
        snprintf(ret_text, PROBLEM_BYTES, "cannot %.8s key file %s: %.60s", action, path, cause);
}

/* Changes read_problem or write_problem. It needs the lock. */
static void set_problem(struct key_files *files, char *problem, const char *text) {
    const struct key_files_waiter *waiter = &files->config.waiter;
    if (strcmp(problem, text) == 0)
        return;
    snprintf(problem, PROBLEM_BYTES, "%s", text);
    if (has_waiter(files))
        waiter->on_problem(waiter->context,
                           *files->read_problem ? files->read_problem : files->write_problem);
}

static void set_read_problem(struct key_files *files, const char *text) {
    pthread_mutex_lock(&files->lock);
    set_problem(files, files->read_problem, text);
    pthread_mutex_unlock(&files->lock);
}

/* ---- repair ---- */

static bool is_damaged_now(struct key_files *files, const struct key_file_name *name) {
    pthread_mutex_lock(&files->lock);
    const struct known_file *file = find_known(files, name);
    const bool is_damaged = file != NULL && file->is_damaged;
    pthread_mutex_unlock(&files->lock);
    return is_damaged;
}

/* Returns whether this is news. */
static bool set_damaged(struct key_files *files, const struct key_file_name *name,
                        bool is_damaged) {
    pthread_mutex_lock(&files->lock);
    struct known_file *file = find_known(files, name);
    const bool changes = file != NULL && file->is_damaged != is_damaged;
    if (changes) {
        file->is_damaged = is_damaged;
        files->stats.damage_count += is_damaged;
        files->stats.repair_count += !is_damaged;
        note_change(files);
    }
    pthread_mutex_unlock(&files->lock);
    return changes;
}

static int repair(struct key_files *files, const struct key_file_name *name, bool needs_records) {
    const struct key_files_config *config = &files->config;
    char path[KEY_FILE_PATH_BYTES];
    uint8_t *payload = NULL;
    if (config->directory == NULL)
        return MRN_ERR_CORRUPT;
    key_file_path(files->directory, name, path);
    if (set_damaged(files, name, true))
        mrn_log_warning("key_file_damaged", "path=%s do=\"check the disk of data-dir\"",
                        mrn_log_quote(path));

    int error = key_file_load(files->directory, name, &payload);
    if (!error)
        error = key_file_write(files->directory, name, payload, config->is_durable);
    else if (error == MRN_ERR_CORRUPT && config->fetch != NULL)
        error = config->fetch(config->context, name, needs_records, files->directory);
    free(payload);
    if (error == MRN_ERR_NOT_FOUND ||
        (error == MRN_ERR_UNAVAILABLE && MUTANT(key_files_unreachable_is_lost)))
        error = MRN_ERR_CORRUPT;
    /* A read error may pass, so our own copy is not lost while the disk reports one. */
    if (error == MRN_ERR_CORRUPT && config->is_server && key_file_probe(files->directory, name))
        return MRN_ERR_IO;
    if (!error && set_damaged(files, name, false))
        mrn_log_info("key_file_repaired", "path=%s", mrn_log_quote(path));
    return error;
}

/* ---- retries ---- */

struct reading { /* one read, over all its attempts */
    const struct key_file_name *name;
    bool needs_records; /* otherwise it first tries to do with the file's directory */
    bool has_failed;
    bool is_waiting; /* the waiter knows of it */
    uint32_t repair_count, pause_count;
    int final_error; /* for the case that the next attempt fails too */
};

static void set_waiting(struct key_files *files, struct reading *reading, bool is_waiting) {
    const struct key_files_waiter *waiter = &files->config.waiter;
    if (!has_waiter(files) || reading->is_waiting == is_waiting)
        return;
    reading->is_waiting = is_waiting;
    if (!is_waiting)
        set_read_problem(files, "");
    waiter->on_wait(waiter->context, is_waiting);
}

static int repair_for(struct key_files *files, struct reading *reading) {
    char path[KEY_FILE_PATH_BYTES], text[PROBLEM_BYTES];
    if (reading->repair_count == REPAIRS_MAX) { /* the disk does not keep what it is given */
        reading->repair_count = 0;
        errno = EIO;
        return files->config.is_server ? MRN_ERR_IO : MRN_ERR_CORRUPT;
    }
    /* The scrubber keeps trying, so reads that may fail need not hold up execution. */
    if (has_waiter(files) && !files->is_patient && is_damaged_now(files, reading->name))
        return MRN_ERR_UNAVAILABLE;

    if (has_waiter(files) && reading->pause_count == 0) {
        key_file_path(files->directory, reading->name, path);
        snprintf(text, sizeof text, "key file %s is damaged, and is being repaired", path);
        set_read_problem(files, text);
    }
    const int error =
        repair(files, reading->name, reading->needs_records || reading->repair_count > 0);
    reading->repair_count += !error;
    return error;
}

/* Pauses for at least as long as the failed attempt took. Returns false if the process stops. */
static bool pause_reading(struct key_files *files, struct reading *reading, uint64_t began_ms) {
    const uint64_t now_ms = clock_now_ms();
    const uint64_t backoff_ms = files->config.retry_ms
                                << min_of(reading->pause_count, RETRY_DOUBLINGS);
    const uint64_t end_ms =
        now_ms + max_of(backoff_ms, min_of(now_ms - began_ms, REPAIR_INTERVAL_MS));
    reading->pause_count++;
    do {
        if (is_stopping(files))
            return false;
        (void)usleep((useconds_t)min_of(backoff_ms, STOP_POLL_MS) * 1000);
    } while (clock_now_ms() < end_ms);
    return true;
}

/* Repairs or waits after an attempt that has failed with `error`. Returns 0 if another should follow. */
static int recover(struct key_files *files, struct reading *reading, int error) {
    const uint64_t began_ms = clock_now_ms();
    const bool is_damage = error == MRN_ERR_CORRUPT;
    if (reading->final_error)
        return reading->final_error;
    describe(files, reading->name, "read", error, files->failure);
    if (!is_damage && !(error == MRN_ERR_IO && files->is_patient))
        return error;

    set_waiting(files, reading, true);
    if (is_damage) {
        error = repair_for(files, reading);
        if (!error)
            return 0;
        describe(files, reading->name, "repair", error, files->failure);
    }
    if (error == MRN_ERR_CORRUPT || !files->is_patient) {
        reading->final_error =
            error; /* the repair may have gained the blocks that this read needs */
        return 0;
    }
    set_read_problem(files, files->failure);
    return pause_reading(files, reading, began_ms) ? 0 : MRN_ERR_CLOSED;
}

/* Whether to repeat the attempt that ended with *result. Otherwise *result is final. */
static bool retries(struct key_files *files, struct reading *reading, int *result) {
    if (*result < 0) {
        reading->has_failed = true;
        *result = recover(files, reading, *result);
        if (*result == 0)
            return true;
    } else if (reading->has_failed) {
        files->failure[0] = '\0';
    }
    set_waiting(files, reading, false);
    return false;
}

/* ---- reading ---- */

/* The payload of a pending file comes with the lock, which keeps it from being freed. */
static const uint8_t *lock_pending(struct key_files *files, const struct key_file_name *name) {
    pthread_mutex_lock(&files->lock);
    const uint8_t *payload = find_pending(files, name);
    files->stats.read_count += payload == NULL;
    if (payload == NULL)
        pthread_mutex_unlock(&files->lock);
    return payload;
}

int key_files_find(struct key_files *files, const struct key_file_name *name,
                   const struct key_query *query, struct stored_key *ret_key) {
    const uint8_t *payload = lock_pending(files, name);
    int result = 0;
    if (payload != NULL) {
        for (uint32_t offset = sizeof(struct key_file_header);
             !result && key_file_next(name, payload, &offset, ret_key);)
            result = key_record_matches(ret_key, query);
        pthread_mutex_unlock(&files->lock);
        return result;
    }

    struct reading reading = {.name = name};
    do
        result = key_file_find(files->directory, name, query, ret_key);
    while (retries(files, &reading, &result));
    return result;
}

int key_files_read(struct key_files *files, const struct key_file_name *name, uint32_t offset_bytes,
                   void *ret_bytes, uint32_t length_bytes) {
    const uint8_t *payload = lock_pending(files, name);
    if (payload != NULL) {
        memcpy(ret_bytes, payload + offset_bytes, length_bytes);
        pthread_mutex_unlock(&files->lock);
        return 0;
    }

    struct reading reading = {.name = name, .needs_records = true};
    int error;
    do
        error = key_file_read(files->directory, name, offset_bytes, ret_bytes, length_bytes);
    while (retries(files, &reading, &error));
    return error;
}

/* A pending file does not exist yet, so its read-ahead fails quickly. */
void key_files_read_ahead(struct key_files *files, const struct key_file_name *name, uint64_t hash,
                          enum key_read_ahead part) {
    if (files->config.directory != NULL)
        key_file_read_ahead(files->directory, name, hash, part);
}

int key_files_hashes(struct key_files *files, const struct key_file_name *name,
                     key_file_visit *visit, void *user) {
    pthread_mutex_lock(&files->lock);
    mark_live(files, name);
    const uint8_t *payload = find_pending(files, name);
    int error = payload != NULL ? key_file_payload_hashes(name, payload, visit, user) : 0;
    pthread_mutex_unlock(&files->lock);
    if (payload != NULL)
        return error;

    struct reading reading = {.name = name};
    do
        error = key_file_hashes(files->directory, name, visit, user);
    while (retries(files, &reading, &error));
    return error;
}

int key_files_copy(struct key_files *files, const struct key_file_name *name,
                   const char *to_directory) {
    struct reading reading = {.name = name, .needs_records = true};
    int error;
    do
        error = key_file_copy(files->directory, name, to_directory);
    while (retries(files, &reading, &error));
    return error;
}

const char *key_files_failure(struct key_files *files) {
    pthread_mutex_lock(&files->lock);
    if (!*files->failure)
        memcpy(files->failure, files->write_problem, sizeof files->failure);
    pthread_mutex_unlock(&files->lock);
    return *files->failure ? files->failure : NULL;
}

void key_files_set_patient(struct key_files *files, bool is_patient) {
    assert(has_waiter(files) || !is_patient);
    files->is_patient = is_patient;
}

/* ---- writing ---- */

static int write_now(struct key_files *files, const struct key_file_name *name,
                     const uint8_t *payload) {
    const struct key_files_config *config = &files->config;
    if (config->has_copy != NULL && config->has_copy(config->context, name))
        return 0;
    const int error = key_file_write(files->directory, name, payload, config->is_durable);
    if (error)
        describe(files, name, "write", error, files->failure);
    return error;
}

int key_files_put(struct key_files *files, const struct key_file_name *name, uint8_t *payload) {
    const bool blocks = files->config.directory != NULL && !files->config.is_server;
    struct pending_file *file = blocks ? NULL : malloc(sizeof *file);
    if (file == NULL) {
        const int error = blocks ? write_now(files, name, payload) : MRN_ERR_NO_MEMORY;
        free(payload);
        return error;
    }

    *file = (struct pending_file){.name = *name, .payload = payload};
    pthread_mutex_lock(&files->lock);
    struct pending_file **end = &files->pending;
    while (*end != NULL)
        end = &(*end)->next;
    *end = file;
    files->pending_count++;
    files->put_count++;
    mark_live(files, name);
    pthread_mutex_unlock(&files->lock);
    return 0;
}

bool key_files_are_backlogged(const struct key_files *files) {
    return atomic_load_explicit(&files->pending_count, memory_order_relaxed) >=
           KEY_FILES_PENDING_MAX;
}

bool key_files_are_pending(const struct key_files *files) {
    return atomic_load_explicit(&files->pending_count, memory_order_relaxed) > 0;
}

int key_files_error(const struct key_files *files) {
    return files->error;
}

static int flush(struct key_files *files, bool is_patient) {
    int error = 0;
    pthread_mutex_lock(&files->lock);
    const uint64_t count = files->put_count;
    while (!error && files->config.is_server && files->written_count < count &&
           !MUTANT(key_files_unflushed)) {
        if (files->error && !is_patient)
            error = files->error;
        else if (files->error && is_stopping(files))
            error = MRN_ERR_CLOSED;
        else
            wait_ms(files, STOP_POLL_MS);
    }
    pthread_mutex_unlock(&files->lock);
    return error;
}

int key_files_flush(struct key_files *files) {
    return flush(files, has_waiter(files));
}

/* This and the next hold the lock, except while they use the disk. */
static void write_oldest(struct key_files *files) {
    char problem[PROBLEM_BYTES] = "";
    struct pending_file *file = files->pending;
    pthread_mutex_unlock(&files->lock);
    const int error =
        key_file_write(files->directory, &file->name, file->payload, files->config.is_durable);
    if (error)
        describe(files, &file->name, "write", error, problem);
    pthread_mutex_lock(&files->lock);
    files->error = error;
    set_problem(files, files->write_problem, problem);
    if (error && !MUTANT(key_files_write_dropped)) {
        files->write_at_ms = clock_now_ms() + files->config.retry_ms;
        return;
    }

    (void)take_pending(files);
    pthread_mutex_unlock(&files->lock);
    free_pending(file);
    pthread_mutex_lock(&files->lock);
}

static bool delete_oldest(struct key_files *files) {
    char path[KEY_FILE_PATH_BYTES];
    uint64_t surplus_bytes;
    struct known_file *oldest = NULL, *end = files->known + files->known_count;
    count_known(files, &surplus_bytes);
    for (struct known_file *file = files->known; file < end; file++)
        if ((file->released_seq <= files->collected_seq ||
             (MUTANT(key_files_deleted_early) && file->released_seq != LIVE)) &&
            (oldest == NULL || file->released_ms < oldest->released_ms))
            oldest = file;
    if (oldest == NULL ||
        (!surplus_bytes && clock_now_ms() < oldest->released_ms + files->config.grace_ms))
        return false;

    key_file_path(files->directory, &oldest->name, path);
    memmove(oldest, oldest + 1, (size_t)(end - oldest - 1) * sizeof *oldest);
    files->known_count--;
    pthread_mutex_unlock(&files->lock);
    (void)unlink(path);
    pthread_mutex_lock(&files->lock);
    return true;
}

/* One thread does both, so a file that is put again cannot be deleted afterwards. */
static void *write_and_delete(void *context) {
    struct key_files *files = context;
    begin_thread("key-files");
    pthread_mutex_lock(&files->lock);
    while (!files->stops) {
        const bool writes = files->pending != NULL && clock_now_ms() >= files->write_at_ms;
        files->is_busy = true;
        if (writes)
            write_oldest(files);
        const bool has_deleted = delete_oldest(files);
        files->is_busy = false;

        if (writes || has_deleted)
            note_change(files);
        else if (files->pending != NULL)
            wait_ms(files, files->config.retry_ms);
        else if (files->stats.live_count < files->known_count)
            wait_ms(files, min_of(DELETE_INTERVAL_MS, files->config.grace_ms));
        else
            pthread_cond_wait(&files->changed, &files->lock);
    }
    pthread_mutex_unlock(&files->lock);
    return NULL;
}

/* ---- scrubbing ---- */

/* Returns the next live file on disk, in a circle. */
static const struct known_file *next_live(const struct key_files *files, uint32_t *position,
                                          bool only_damaged) {
    for (uint32_t i = 0; i < files->known_count; i++) {
        const struct known_file *file = &files->known[++*position % files->known_count];
        if (file->released_seq == LIVE && (file->is_damaged || !only_damaged) &&
            find_pending(files, &file->name) == NULL)
            return file;
    }
    return NULL;
}

static void scrub_file(struct key_files *files, const struct known_file *file, bool may_repair) {
    if (file == NULL)
        return;
    const struct key_file_name name = file->name;
    pthread_mutex_unlock(&files->lock);
    const int error = key_file_verify(files->directory, &name);
    if (error == MRN_ERR_CORRUPT && may_repair)
        (void)repair(files, &name, true);
    else if (!error) /* a read error has passed, or an operator has replaced the file */
        (void)set_damaged(files, &name, false);
    pthread_mutex_lock(&files->lock);
}

/* Returns the end of the rest after work that began at `began_ms` and has just ended. */
static uint64_t rest_end_ms(uint64_t began_ms) {
    const uint64_t now_ms = clock_now_ms();
    return now_ms + REPAIR_REST_FACTOR * (now_ms - began_ms);
}

/* It starts at an arbitrary file, so that a node that restarts often does not always check the same.
 * Damaged files are also checked during the rest after a repair, so that their alarm ends in time. */
static void *scrub(void *context) {
    struct key_files *files = context;
    const uint64_t interval_ms = files->config.scrub_interval_ms;
    uint64_t scrubbed_ms = clock_now_ms(), rechecked_ms = scrubbed_ms, next_repair_ms = 0;
    uint32_t position = (uint32_t)scrubbed_ms, recheck_position = 0, repair_position = 0;
    begin_thread("key-scrub");
    pthread_mutex_lock(&files->lock);
    while (!files->stops) {
        const uint64_t now_ms = clock_now_ms();
        const uint64_t scrub_ms =
            scrubbed_ms + 1 + interval_ms / max_of(files->stats.live_count, 1);
        const uint64_t recheck_ms =
            files->stats.damaged_count
                ? rechecked_ms + 1 +
                      min_of(REPAIR_INTERVAL_MS, interval_ms) / files->stats.damaged_count
                : UINT64_MAX;
        if (now_ms >= max_of(recheck_ms, next_repair_ms)) {
            scrub_file(files, next_live(files, &repair_position, true), true);
            rechecked_ms = clock_now_ms();
            next_repair_ms = rest_end_ms(now_ms);
        } else if (now_ms >= recheck_ms) {
            scrub_file(files, next_live(files, &recheck_position, true), false);
            rechecked_ms = rest_end_ms(now_ms);
        } else if (now_ms >= scrub_ms) {
            scrub_file(files, next_live(files, &position, false), true);
            scrubbed_ms = now_ms;
        } else {
            wait_ms(files, min_of(scrub_ms, recheck_ms) - now_ms);
        }
    }
    pthread_mutex_unlock(&files->lock);
    return NULL;
}

/* ---- expiry ---- */

void key_files_release(struct key_files *files, const struct key_file_name *name, uint64_t seq) {
    pthread_mutex_lock(&files->lock);
    struct known_file *file = find_known(files, name);
    if (file != NULL) {
        file->released_seq = seq;
        file->released_ms = clock_now_ms();
        note_change(files);
    }
    pthread_mutex_unlock(&files->lock);
}

void key_files_collect(struct key_files *files, uint64_t seq) {
    pthread_mutex_lock(&files->lock);
    files->collected_seq = seq;
    if (files->stats.wants_collection)
        note_change(files);
    pthread_mutex_unlock(&files->lock);
}

void key_files_begin_state(struct key_files *files, uint64_t seq) {
    struct key_file_name name;
    if (!files->config.is_server)
        return;
    (void)flush(files, false);
    pthread_mutex_lock(&files->lock);
    files->collected_seq = 0;
    while (files->is_busy)
        pthread_cond_wait(&files->changed, &files->lock);
    while (files->pending != NULL)
        free_pending(take_pending(files));
    files->error = 0;
    files->write_at_ms = 0;
    set_problem(files, files->write_problem, "");
    files->failure[0] = '\0';

    files->known_count = 0;
    DIR *list = opendir(files->directory);
    for (const struct dirent *entry; list != NULL && (entry = readdir(list)) != NULL;)
        if (key_file_name_parse(entry->d_name, &name))
            add_known(files, &name, seq + 1);
    if (list != NULL)
        (void)closedir(list);
    note_change(files);
    pthread_mutex_unlock(&files->lock);
}

struct key_files_stats key_files_stats(struct key_files *files) {
    pthread_mutex_lock(&files->lock);
    const struct key_files_stats stats = files->stats;
    pthread_mutex_unlock(&files->lock);
    return stats;
}

/* ---- opening and closing ---- */

/* Deletes partial files, and all others unless they are durable. */
static void clean(const struct key_files *files) {
    struct key_file_name name;
    DIR *list = opendir(files->directory);
    if (list == NULL)
        return;
    const int fd = dirfd(list);
    assert(fd >= 0);
    for (const struct dirent *entry; (entry = readdir(list)) != NULL;)
        if (strncmp(entry->d_name, "new-", 4) == 0 ||
            (!files->config.is_durable && key_file_name_parse(entry->d_name, &name)))
            (void)unlinkat(fd, entry->d_name, 0);
    if (files->config.is_durable) /* a killed process may have named the newest file */
        (void)fsync(fd);
    else
        (void)rmdir(files->directory);
    (void)closedir(list);
}

int key_files_open(const struct key_files_config *config, struct key_files **ret_files) {
    void *(*const threads[])(void *) = {write_and_delete, scrub};
    assert(config->directory != NULL || !config->is_server);
    struct key_files *files = calloc(1, sizeof *files);
    if (files == NULL)
        return MRN_ERR_NO_MEMORY;
    files->config = *config;
    if (!config->scrub_interval_ms)
        files->config.scrub_interval_ms = KEY_FILES_SCRUB_INTERVAL_MS;
    if (!config->grace_ms)
        files->config.grace_ms = KEY_FILES_GRACE_MS;
    if (!config->retry_ms)
        files->config.retry_ms = KEY_FILES_RETRY_MS;
    if (!config->spare_bytes)
        files->config.spare_bytes = KEY_FILES_SPARE_BYTES;
    if (config->directory != NULL) {
        snprintf(files->directory, sizeof files->directory, "%s", config->directory);
        files->config.directory = files->directory;
        clean(files);
    }

    pthread_mutex_init(&files->lock, NULL);
    pthread_cond_init(&files->changed, NULL);
    for (; config->is_server && files->thread_count < 2; files->thread_count++)
        if (pthread_create(&files->threads[files->thread_count], NULL, threads[files->thread_count],
                           files)) {
            key_files_close(files);
            return MRN_ERR_NO_MEMORY;
        }
    *ret_files = files;
    return 0;
}

void key_files_close(struct key_files *files) {
    if (files == NULL)
        return;
    pthread_mutex_lock(&files->lock);
    files->stops = true;
    pthread_cond_broadcast(&files->changed);
    pthread_mutex_unlock(&files->lock);
    for (uint32_t i = 0; i < files->thread_count; i++)
        pthread_join(files->threads[i], NULL);

    while (files->pending != NULL)
        free_pending(take_pending(files));
    if (files->config.directory != NULL && !files->config.is_durable)
        clean(files);
    pthread_cond_destroy(&files->changed);
    pthread_mutex_destroy(&files->lock);
    free(files->known);
    free(files);
}
