#include "controlplane/catchup/reader_log.h"

#include <dirent.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "common/decimal.h"
#include "common/files.h"
#include "common/io.h"
#include "common/pool.h"
#include "maroon/error.h"
#include "proto/wire_record.h"

#define PREFIX "stretch-reader-" /* a node deletes stretch-* when it starts */
#define PATH_BYTES 512
#define INTERVAL_MS 100
#define BATCH_CHUNKS 1024
#define SEGMENTS 16 /* into which the limit is divided */
#define SEGMENT_MAX_BYTES (UINT64_C(16) << 20)

struct segment {
    struct segment *next;
    uint64_t first_epoch, last_epoch, bytes;
};

struct reader_log {
    struct pool_job job; /* first, so that the pool's callbacks can cast it */
    struct pool *pool;
    bool busy;
    uint64_t due_ms, copied_epoch;
    struct log_chunk *copied; /* ends at copied_epoch, and saves a search; may be NULL */

    /* The thread's while `busy`. */
    struct log_chunk *batch[BATCH_CHUNKS];
    uint32_t batch_count;
    uint64_t retain_after;
    char directory[PATH_BYTES - 64];
    uint64_t limit_bytes, segment_bytes, bytes;
    struct segment *oldest, *newest;
    int fd; /* of the newest segment; -1: the next chunk begins another */
};

static const char *path_of(const char *directory, uint64_t first_epoch, char ret_path[PATH_BYTES]) {
    snprintf(ret_path, PATH_BYTES, "%.440s/" PREFIX "%" PRIu64, directory, first_epoch);
    return ret_path;
}

/* ---- the thread ---- */

static void close_segment(struct reader_log *log) {
    if (log->fd >= 0)
        close(log->fd);
    log->fd = -1;
}

static void delete_oldest(struct reader_log *log) {
    struct segment *segment = log->oldest;
    char path[PATH_BYTES];
    (void)unlink(path_of(log->directory, segment->first_epoch, path));
    log->bytes -= segment->bytes;
    log->oldest = segment->next;
    if (!log->oldest) {
        log->newest = NULL;
        close_segment(log);
    }
    free(segment);
}

static bool begin_segment(struct reader_log *log, uint64_t first_epoch) {
    char path[PATH_BYTES];
    close_segment(log);
    log->fd = open(path_of(log->directory, first_epoch, path),
                   O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    struct segment *segment = log->fd < 0 ? NULL : calloc(1, sizeof *segment);
    if (!segment) {
        (void)files_failed(path, "create");
        close_segment(log);
        return false;
    }
    segment->first_epoch = first_epoch;
    *(log->newest ? &log->newest->next : &log->oldest) = segment;
    log->newest = segment;
    return true;
}

static void write_chunk(struct reader_log *log, const struct log_chunk *chunk) {
    while (log->oldest && log->bytes + chunk->bytes > log->limit_bytes)
        delete_oldest(log);
    bool continues = log->fd >= 0 && log->newest && log->newest->bytes < log->segment_bytes &&
                     log->newest->last_epoch + 1 == chunk->first_epoch;
    if (chunk->bytes > log->limit_bytes || (!continues && !begin_segment(log, chunk->first_epoch)))
        return;
    log->newest->last_epoch = chunk->last_epoch;
    log->newest->bytes += chunk->bytes;
    log->bytes += chunk->bytes;
    if (io_write_all(log->fd, chunk->records, chunk->bytes))
        return;
    (void)files_failed(log->directory, "write");
    while (log->oldest) /* the node may need the space, and the log has a gap now */
        delete_oldest(log);
}

static void write_batch(struct pool_job *job, uint32_t worker) {
    (void)worker;
    struct reader_log *log = (struct reader_log *)job;
    while (log->oldest && log->oldest->last_epoch <= log->retain_after)
        delete_oldest(log);
    for (uint32_t i = 0; i < log->batch_count; i++)
        write_chunk(log, log->batch[i]);
}

/* ---- the loop ---- */

static void end_batch(struct pool_job *job) {
    struct reader_log *log = (struct reader_log *)job;
    while (log->batch_count)
        log_chunk_release(log->batch[--log->batch_count]);
    log->busy = false;
}

static void set_copied(struct reader_log *log, struct log_chunk *chunk) {
    log_chunk_release(log->copied);
    log->copied = chunk ? log_chunk_retain(chunk) : NULL;
}

bool reader_log_update(struct reader_log *log, const struct recent_log *recent,
                       uint64_t retain_after) {
    uint64_t now_ms = clock_now_ms();
    if (log->busy || now_ms < log->due_ms)
        return true;
    struct log_chunk *chunk = log->copied && log->copied->next
                                  ? log->copied->next
                                  : recent_log_find(recent, log->copied_epoch + 1);
    if (!chunk && recent->oldest && recent->oldest->first_epoch > log->copied_epoch)
        chunk = recent->oldest;
    for (; chunk && log->batch_count < BATCH_CHUNKS; chunk = chunk->next) {
        if (chunk->last_epoch > retain_after)
            log->batch[log->batch_count++] = log_chunk_retain(chunk);
        log->copied_epoch = chunk->last_epoch;
        set_copied(log, chunk);
    }
    if (!recent->newest)
        set_copied(log, NULL);
    if (!log->batch_count && (!log->oldest || log->oldest->last_epoch > retain_after))
        return log->oldest != NULL;
    log->retain_after = retain_after;
    log->due_ms = now_ms + INTERVAL_MS;
    log->busy = true;
    pool_put(log->pool, &log->job);
    return true;
}

struct reader_log *reader_log_create(struct loop *loop, const char *data_dir,
                                     uint64_t limit_bytes) {
    struct reader_log *log = calloc(1, sizeof *log);
    if (!log || pool_start(loop, "reader-log", 1, &log->pool)) {
        free(log);
        return NULL;
    }
    log->job = (struct pool_job){.run = write_batch, .done = end_batch};
    log->fd = -1;
    log->limit_bytes = limit_bytes;
    log->segment_bytes =
        limit_bytes / SEGMENTS < SEGMENT_MAX_BYTES ? limit_bytes / SEGMENTS : SEGMENT_MAX_BYTES;
    snprintf(log->directory, sizeof log->directory, "%.400s/tmp", data_dir);
    return log;
}

void reader_log_destroy(struct reader_log *log) {
    if (!log)
        return;
    (void)pool_stop(log->pool);
    end_batch(&log->job);
    set_copied(log, NULL);
    while (log->oldest)
        delete_oldest(log);
    free(log);
}

/* The first epoch of the last segment that begins at or before `epoch`, or 0. */
static uint64_t last_segment(const char *tmp_dir, uint64_t epoch) {
    uint64_t best = 0, first;
    DIR *directory = opendir(tmp_dir);
    if (!directory)
        return 0;
    for (const struct dirent *entry; (entry = readdir(directory));)
        if (!strncmp(entry->d_name, PREFIX, strlen(PREFIX)) &&
            decimal_read(entry->d_name + strlen(PREFIX), &first) && first <= epoch && first > best)
            best = first;
    (void)closedir(directory);
    return best;
}

int reader_log_open_segment(const char *tmp_dir, uint64_t epoch) {
    char path[PATH_BYTES];
    const uint64_t first = last_segment(tmp_dir, epoch);
    return first ? open(path_of(tmp_dir, first, path), O_RDONLY | O_CLOEXEC) : -1;
}

/* Emits the records from *next on, as far as they are written. */
static int read_segment(int fd, uint64_t *next, uint64_t to_seq, dump_journal_emit *emit,
                        void *context) {
    struct stat status;
    const size_t size_bytes = fstat(fd, &status) ? 0 : (size_t)status.st_size;
    uint8_t *map = size_bytes ? mmap(NULL, size_bytes, PROT_READ, MAP_SHARED, fd, 0) : MAP_FAILED;
    close(fd);
    if (map == MAP_FAILED)
        return 0;

    int error = 0;
    struct wire_record record;
    for (size_t at = 0; !error && at < size_bytes && *next <= to_seq;) {
        const int64_t length = wire_record_next(map + at, size_bytes - at, &record);
        if (length < 0)
            break;
        if (record.seq == *next)
            error = emit(context, (*next)++, &record.hash, map + at, (size_t)length);
        at += (size_t)length;
    }
    (void)munmap(map, size_bytes);
    return error;
}

int reader_log_read(const char *tmp_dir, const struct dump_journal_span *span,
                    dump_journal_emit *emit, void *context, char *text) {
    uint64_t next = span->after_seq + 1;
    for (uint64_t tried = 0; next <= span->to_seq && next != tried;) {
        const int fd = reader_log_open_segment(tmp_dir, tried = next);
        const int error = fd < 0 ? 0 : read_segment(fd, &next, span->to_seq, emit, context);
        if (error)
            return error;
    }
    if (next > span->to_seq)
        return 0;

    /* A segment that begins later shows that the epoch will not come. */
    snprintf(text, DUMP_TEXT_BYTES, "the catch-up log does not hold epoch %" PRIu64, next);
    return last_segment(tmp_dir, UINT64_MAX) > next ? MRN_ERR_NOT_FOUND : MRN_ERR_UNAVAILABLE;
}
