#include "controlplane/catchup/stretches.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/files.h"
#include "common/log.h"
#include "common/pool.h"
#include "controlplane/catchup/reader_log.h"
#include "controlplane/catchup/salvage_read.h"
#include "controlplane/dump/dump_journal.h"
#include "controlplane/dump/dump_stretch.h"
#include "dataplane/stages/trail.h"
#include "maroon/error.h"

#define WAITING_MAX 8
#define ENOUGH 1 /* what emit returns when the answer is full */

struct job {
    struct pool_job work; /* first: the pool's callbacks get it */
    struct stretches *stretches;
    uint64_t after_seq, to_seq;
    struct wire_hash to_hash; /* of a salvage: that of after_seq */
    bool is_salvage, met_hole;
    stretches_ready ready;
    void *context;
    int error;
    uint64_t seq, bytes;
    char path[512], offer_path[512], text[DUMP_TEXT_BYTES];
};

struct stretches {
    struct stretches_setup setup;
    char dir[480];
    struct stretches_counters counters;
    uint32_t waiting;  /* jobs not answered yet */
    struct pool *pool; /* of one thread */
    _Atomic bool stop;

    /* the thread's */
    struct dump_journal journal;
    uint64_t number;
};

/* ---- the thread ---- */

struct writing {
    struct stretches *stretches;
    struct job *job;
    FILE *file;
};

static int write_record(void *context, uint64_t seq, const struct wire_hash *hash,
                        const void *record, size_t count) {
    struct writing *w = context;
    (void)hash;
    if (atomic_load(&w->stretches->stop))
        return MRN_ERR_CLOSED;
    if (fwrite(record, count, 1, w->file) != 1) {
        int error = files_failed(w->job->path, "write");
        return errno == ENOSPC ? MRN_ERR_NO_SPACE : error;
    }
    w->job->seq = seq;
    w->job->bytes += count;
    return w->job->bytes >= w->stretches->setup.bytes_max ? ENOUGH : 0;
}

/* The trail as far as it is written: its records are whole but for the last. */
static int read_records(const uint8_t *at, size_t count, struct writing *w) {
    struct job *job = w->job;
    int error = MRN_ERR_NOT_FOUND;
    struct wire_record_head head;
    struct wire_epoch_head epoch;
    while (count >= sizeof head + sizeof epoch) {
        memcpy(&head, at, sizeof head);
        memcpy(&epoch, at + sizeof head, sizeof epoch);
        if (head.record_bytes > count || epoch.seq > job->to_seq)
            break;
        if (epoch.seq > job->after_seq && error && epoch.seq != job->after_seq + 1)
            break;
        if (epoch.seq > job->after_seq)
            error = write_record(w, epoch.seq, NULL, at, head.record_bytes);
        if (epoch.seq > job->after_seq && error)
            break;
        at += head.record_bytes;
        count -= head.record_bytes;
    }
    return error;
}

/* Takes `fd`, which may be -1. */
static int read_file(int fd, struct writing *w) {
    struct stat facts;
    if (fd < 0)
        return MRN_ERR_NOT_FOUND;
    size_t count = fstat(fd, &facts) ? 0 : (size_t)facts.st_size;
    void *map = count ? mmap(NULL, count, PROT_READ, MAP_SHARED, fd, 0) : MAP_FAILED;
    close(fd);
    if (map == MAP_FAILED)
        return MRN_ERR_NOT_FOUND;
    int error = read_records(map, count, w);
    munmap(map, count);
    return error;
}

static int read_trail(struct stretches *s, struct writing *w) {
    char path[512];
    snprintf(path, sizeof path, "%s/" TRAIL_NAME, s->dir);
    snprintf(w->job->text, sizeof w->job->text, "no snapshot since then was given to a peer");
    int error = read_file(open(path, O_RDONLY | O_CLOEXEC), w);
    if (error == MRN_ERR_NOT_FOUND && !w->job->bytes)
        error = read_file(reader_log_open_segment(s->dir, w->job->after_seq + 1), w);
    return error;
}

static int read_journal(struct stretches *s, const struct dump_journal_span *span,
                        struct writing *w) {
    s->journal.place = dump_journal_place(&s->journal, span->after_seq);
    int error = dump_journal_read(&s->journal, span, write_record, w, w->job->text);
    if (w->job->bytes || (error != MRN_ERR_NOT_FOUND && error != MRN_ERR_UNAVAILABLE))
        return error;
    /* Perhaps segments went while they were read: once more, from where it begins now. */
    s->journal.place = 0;
    return dump_journal_read(&s->journal, span, write_record, w, w->job->text);
}

static int write_bytes(void *context, const void *bytes, size_t count) {
    const int result = write_record(context, 0, NULL, bytes, count);
    return result == ENOUGH ? 0 : result;
}

static int map_offer(const char *path, struct salvage_request *request) {
    struct stat status;
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    void *offer = fd < 0 || fstat(fd, &status)
                      ? MAP_FAILED
                      : mmap(NULL, (size_t)status.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
    const int error = offer == MAP_FAILED ? files_failed(path, "read") : 0;
    if (fd >= 0)
        close(fd);
    if (!error) {
        request->offer = offer;
        request->offer_bytes = (size_t)status.st_size;
    }
    return error;
}

static int read_salvage(struct stretches *s, struct writing *w) {
    struct salvage_request request = {.directory = s->journal.directory,
                                      .after_seq = w->job->after_seq,
                                      .after_hash = w->job->to_hash,
                                      .digest_key = s->setup.digest_key,
                                      .bytes_max = s->setup.bytes_max,
                                      .stop = &s->stop,
                                      .write = write_bytes,
                                      .context = w};
    int error = *w->job->offer_path ? map_offer(w->job->offer_path, &request) : 0;
    if (!error)
        error = s->setup.journal ? salvage_read(&request) : MRN_ERR_NOT_FOUND;
    if (request.offer)
        (void)munmap((void *)(uintptr_t)request.offer, request.offer_bytes);
    return error;
}

static void do_job(struct stretches *s, struct job *job) {
    struct dump_journal_span span = {.after_seq = job->after_seq,
                                     .to_seq = job->to_seq,
                                     .to_hash = job->to_hash,
                                     .digest_key = s->setup.digest_key};
    struct writing w = {s, job, NULL};
    snprintf(job->path, sizeof job->path, "%.440s/stretch-%" PRIu64, s->dir, s->number++);
    w.file = fopen(job->path, "we");
    if (!w.file) {
        job->error = files_failed(job->path, "make");
        return;
    }
    s->journal.met_hole = false;
    job->error = job->is_salvage    ? read_salvage(s, &w)
                 : s->setup.journal ? read_journal(s, &span, &w)
                                    : read_trail(s, &w);
    job->met_hole = s->journal.met_hole;
    if (job->bytes && (job->error == ENOUGH || job->error == MRN_ERR_UNAVAILABLE ||
                       job->error == MRN_ERR_NOT_FOUND))
        job->error = 0; /* some of it is better than nothing; the rest when it is asked for */
    if (job->error == MRN_ERR_UNAVAILABLE)
        job->error = MRN_ERR_NOT_FOUND;
    if (fclose(w.file) && !job->error) {
        (void)files_failed(job->path, "write");
        job->error = MRN_ERR_NO_SPACE;
    }
}

static void run(struct pool_job *work, uint32_t worker) {
    struct job *job = (struct job *)work;
    (void)worker;
    do_job(job->stretches, job);
}

/* ---- the loop ---- */

static void answer(struct pool_job *work) {
    struct job *job = (struct job *)work;
    struct stretches *s = job->stretches;
    s->waiting--;
    s->counters.served += !job->error;
    s->counters.failed += job->error != 0;
    s->counters.bytes += job->bytes;
    if (job->met_hole && s->setup.met_hole)
        s->setup.met_hole(s->setup.context);
    mrn_log_info(job->is_salvage ? "salvage_read" : "log_range_sent",
                 "after=%" PRIu64 " to=%" PRIu64 " got=%" PRIu64 " bytes=%" PRIu64
                 " error=%s why=%s",
                 job->after_seq, job->to_seq, job->seq, job->bytes,
                 job->error ? mrn_error_name(job->error) : "none",
                 mrn_log_quote(job->error ? job->text : ""));
    job->ready(job->context, job->error, job->error ? NULL : job->path, job->seq);
    (void)unlink(job->path); /* whoever reads it has it open */
    free(job);
}

static void put(struct stretches *s, const struct job *wanted) {
    struct job *job = s->waiting < WAITING_MAX ? malloc(sizeof *job) : NULL;
    if (!job) {
        wanted->ready(wanted->context, s->waiting < WAITING_MAX ? MRN_ERR_NO_MEMORY : MRN_ERR_FULL,
                      NULL, 0);
        return;
    }
    *job = *wanted;
    job->work = (struct pool_job){.run = run, .done = answer};
    job->stretches = s;
    job->error = MRN_ERR_CLOSED; /* until it is run */
    s->waiting++;
    pool_put(s->pool, &job->work);
}

void stretches_want(struct stretches *s, uint64_t after_seq, uint64_t to_seq,
                    const struct wire_hash *to_hash, stretches_ready ready, void *context) {
    put(s, &(struct job){.after_seq = after_seq,
                         .to_seq = to_seq,
                         .to_hash = *to_hash,
                         .ready = ready,
                         .context = context});
}

void stretches_salvage(struct stretches *s, uint64_t after_seq, const struct wire_hash *after_hash,
                       const char *offer_path, stretches_ready ready, void *context) {
    struct job job = {.after_seq = after_seq,
                      .to_hash = *after_hash,
                      .is_salvage = true,
                      .ready = ready,
                      .context = context};
    snprintf(job.offer_path, sizeof job.offer_path, "%s", offer_path);
    put(s, &job);
}

void stretches_lost(int error) {
    mrn_log_warning(
        "trail_lost",
        "error=%s why=\"epochs since a snapshot are kept for the peer that loads it, and "
        "%s\" do=\"%s\"",
        mrn_error_name(error),
        error == MRN_ERR_TOO_LARGE ? "retain-bytes of them came" : "cannot be written",
        error == MRN_ERR_TOO_LARGE ? "raise retain-bytes if the peer is never ready"
                                   : "look at the disk of data-dir");
}

void stretches_counters(const struct stretches *s, struct stretches_counters *ret_counters) {
    *ret_counters = s->counters;
}

struct stretches *stretches_create(const struct stretches_setup *setup) {
    struct stretches *s = calloc(1, sizeof *s);
    if (!s)
        return NULL;
    s->setup = *setup;
    if (!s->setup.bytes_max)
        s->setup.bytes_max = STRETCHES_BYTES_MAX;
    snprintf(s->dir, sizeof s->dir, "%.470s/tmp", setup->data_dir);
    snprintf(s->journal.directory, sizeof s->journal.directory, "%.480s/journal", setup->data_dir);
    if (pool_start(setup->loop, "stretches", 1, &s->pool)) {
        free(s);
        return NULL;
    }
    return s;
}

void stretches_destroy(struct stretches *s) {
    if (!s)
        return;
    atomic_store(&s->stop, true);
    for (struct pool_job *left = pool_stop(s->pool), *next; left; left = next) {
        next = left->next;
        answer(left);
    }
    free(s);
}
