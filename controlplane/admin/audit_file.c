#include "controlplane/admin/audit_file.h"

#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>

#include "common/clock.h"
#include "common/io.h"

#define BATCH_BYTES (512 << 10)
#define CLOSE_WAIT_S 2

struct batch {
    size_t bytes;
    uint64_t records;
    bool sync;
    char text[BATCH_BYTES];
};

struct audit_file {
    struct loop *loop;
    loop_timer_handler progress;
    void *context;
    char path[PATH_MAX], previous_path[PATH_MAX];
    int event_fd;
    pthread_t thread;

    pthread_mutex_t lock; /* guards the rest, except the batch that is being written */
    pthread_cond_t wakeup;
    struct batch batches[2], *filling;
    uint64_t appended, done, lost;
    uint64_t writing_since_ms; /* 0: idle */
    int error;
    bool closing;
};

/* ---- the thread ---- */

static int open_log(const struct audit_file *file, off_t *ret_bytes) {
    struct stat status;
    int fd = open(file->path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    *ret_bytes = fd >= 0 && fstat(fd, &status) == 0 ? status.st_size : 0;
    return fd;
}

/* Returns 0 or an errno. */
static int write_batch(const struct audit_file *file, const struct batch *batch) {
    off_t bytes;
    int fd = open_log(file, &bytes);
    if (fd >= 0 && bytes + (off_t)batch->bytes > AUDIT_FILE_MAX_BYTES) {
        close(fd);
        fd = rename(file->path, file->previous_path) ? -1 : open_log(file, &bytes);
    }
    if (fd < 0)
        return errno;
    int error = io_write_all(fd, batch->text, batch->bytes) ? 0 : errno;
    if (error)
        (void)!ftruncate(fd, bytes); /* a partial line would spoil the next one */
    else if (batch->sync && fdatasync(fd) && errno != EINVAL)
        error = errno;
    close(fd);
    return error;
}

static void *write_batches(void *context) {
    struct audit_file *file = context;
    pthread_mutex_lock(&file->lock);
    while (file->filling->bytes || !file->closing) {
        struct batch *batch = file->filling;
        if (!batch->bytes) {
            pthread_cond_wait(&file->wakeup, &file->lock);
            continue;
        }
        uint64_t position = file->appended;
        file->filling = &file->batches[batch == file->batches];
        file->writing_since_ms = clock_now_ms();
        pthread_mutex_unlock(&file->lock);
        int error = write_batch(file, batch);
        pthread_mutex_lock(&file->lock);
        file->error = error;
        file->lost += error ? batch->records : 0;
        file->done = position;
        file->writing_since_ms = 0;
        batch->bytes = batch->records = 0;
        batch->sync = false;
        (void)eventfd_write(file->event_fd, 1);
    }
    pthread_mutex_unlock(&file->lock);
    return NULL;
}

/* ---- the loop ---- */

static void on_written(void *context, int fd, uint32_t events) {
    (void)events;
    struct audit_file *file = context;
    eventfd_t count;
    (void)eventfd_read(fd, &count);
    file->progress(file->context);
}

static void destroy(struct audit_file *file) {
    if (file->event_fd >= 0)
        close(file->event_fd);
    pthread_cond_destroy(&file->wakeup);
    pthread_mutex_destroy(&file->lock);
    free(file);
}

struct audit_file *audit_file_open(struct loop *loop, const char *directory,
                                   loop_timer_handler progress, void *context) {
    struct audit_file *file = calloc(1, sizeof *file);
    if (!file)
        return NULL;
    file->loop = loop;
    file->progress = progress;
    file->context = context;
    file->filling = file->batches;
    snprintf(file->path, sizeof file->path, "%s/audit.log", directory);
    snprintf(file->previous_path, sizeof file->previous_path, "%s/audit.log.1", directory);
    pthread_mutex_init(&file->lock, NULL);
    pthread_cond_init(&file->wakeup, NULL);
    file->event_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (file->event_fd >= 0 && !loop_fd_set(loop, file->event_fd, EPOLLIN, on_written, file)) {
        if (!pthread_create(&file->thread, NULL, write_batches, file)) {
            pthread_setname_np(file->thread, "audit");
            return file;
        }
        loop_fd_clear(loop, file->event_fd);
    }
    destroy(file);
    return NULL;
}

void audit_file_close(struct audit_file *file) {
    if (!file)
        return;
    loop_fd_clear(file->loop, file->event_fd);
    pthread_mutex_lock(&file->lock);
    file->closing = true;
    pthread_cond_signal(&file->wakeup);
    pthread_mutex_unlock(&file->lock);
    struct timespec deadline = clock_read(CLOCK_REALTIME);
    deadline.tv_sec += CLOSE_WAIT_S;
    if (pthread_timedjoin_np(file->thread, NULL, &deadline) == 0)
        destroy(file);
    else
        pthread_detach(file->thread); /* it is stuck on the disk, and keeps the memory */
}

uint64_t audit_file_append(struct audit_file *file, const char *line, uint64_t records, bool sync) {
    size_t length = strlen(line);
    uint64_t position = 0;
    pthread_mutex_lock(&file->lock);
    struct batch *batch = file->filling;
    if (length < BATCH_BYTES - batch->bytes) {
        memcpy(batch->text + batch->bytes, line, length + 1);
        batch->text[batch->bytes + length] = '\n';
        batch->bytes += length + 1;
        batch->records += records;
        batch->sync |= sync;
        position = ++file->appended;
        pthread_cond_signal(&file->wakeup);
    } else {
        file->lost += records;
    }
    pthread_mutex_unlock(&file->lock);
    return position;
}

struct audit_file_status audit_file_status(struct audit_file *file) {
    pthread_mutex_lock(&file->lock);
    struct audit_file_status status = {
        .done = file->done,
        .lost = file->lost,
        .busy_ms = file->writing_since_ms ? clock_now_ms() - file->writing_since_ms : 0,
        .error = file->error};
    pthread_mutex_unlock(&file->lock);
    return status;
}
