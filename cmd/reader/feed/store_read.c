/* Reads the store from the threads of requests. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "maroon/error.h"
#include "reader/feed/store_private.h"

#define ENTRIES_PER_READ 256
#define ENTRIES_PER_LOCK 16384 /* the writer waits meanwhile */

/* Needs the mutex. */
static void copy_view(const struct store *store, struct store_view *ret_view) {
    *ret_view = store->view;
    ret_view->oldest_cursor = store->file_count > 0 ? store->files[0].after_epoch : 0;
    ret_view->oldest_time_us = store->file_count > 0 ? store->files[0].after_time_us : 0;
    for (size_t i = 0; i < store->file_count; i++)
        ret_view->used_bytes += store->files[i].log_bytes + store->files[i].index_bytes;
}

void store_view(struct store *store, struct store_view *ret_view) {
    pthread_mutex_lock(&store->mutex);
    copy_view(store, ret_view);
    pthread_mutex_unlock(&store->mutex);
}

void store_wait(struct store *store, struct store_view *view, uint32_t timeout_ms) {
    const struct timespec deadline = clock_deadline((uint64_t)timeout_ms * 1000);
    pthread_mutex_lock(&store->mutex);
    while (store->view.generation == view->generation && store->view.epoch == view->epoch &&
           pthread_cond_timedwait(&store->published, &store->mutex, &deadline) == 0)
        continue;
    copy_view(store, view);
    pthread_mutex_unlock(&store->mutex);
}

/* Needs the mutex. Finds the segment that has the epoch after `cursor`. */
static int locate(const struct store *store, uint64_t cursor, struct store_segment *segment) {
    size_t count = store->file_count;
    if (segment->generation != store->view.generation || count == 0)
        return MRN_ERR_CLOSED;
    while (count > 0 && store->files[count - 1].after_epoch > cursor)
        count--;
    if (count == 0)
        return MRN_ERR_NOT_FOUND;
    segment->after_epoch = store->files[count - 1].after_epoch;
    segment->last_epoch = count < store->file_count ? store->files[count].after_epoch : UINT64_MAX;
    segment->frames.end_bytes = store->files[count - 1].log_bytes;
    return 0;
}

static int locate_locking(struct store *store, uint64_t cursor, struct store_segment *segment) {
    pthread_mutex_lock(&store->mutex);
    int error = locate(store, cursor, segment);
    pthread_mutex_unlock(&store->mutex);
    return error;
}

int store_segment_refresh(struct store *store, struct store_segment *segment) {
    return locate_locking(store, segment->after_epoch, segment);
}

/* Checks afterwards that the file is still the segment's: it may have been deleted or replaced. */
static int open_file(struct store *store, struct store_segment *segment, const char *suffix,
                     int *ret_fd) {
    char name[STORE_NAME_BYTES];
    store_file_name(segment->after_epoch, suffix, name);
    *ret_fd = openat(store->directory_fd, name, O_RDONLY | O_CLOEXEC);
    int error = store_segment_refresh(store, segment);
    return !error && *ret_fd < 0 ? MRN_ERR_IO : error;
}

int store_segment_open(struct store *store, uint64_t generation, uint64_t cursor,
                       size_t ahead_bytes, struct store_segment *ret_segment) {
    *ret_segment = (struct store_segment){.generation = generation,
                                          .frames = {.fd = -1, .ahead_bytes = ahead_bytes}};
    int error = locate_locking(store, cursor, ret_segment);
    return error ? error : open_file(store, ret_segment, "log", &ret_segment->frames.fd);
}

void store_segment_close(struct store_segment *segment) {
    if (segment->frames.fd >= 0)
        close(segment->frames.fd);
    free(segment->frames.buffer.bytes);
    segment->frames = (struct frame_reader){.fd = -1};
}

/* ---- indexes ---- */

struct collecting {
    uint64_t key, end_bytes;
    struct store_offsets *offsets;
    size_t capacity;
};

static int collect(struct collecting *c, const struct store_entry *entries, size_t count) {
    struct store_offsets *offsets = c->offsets;
    for (size_t i = 0; i < count; i++) {
        if (entries[i].key != c->key || entries[i].offset_bytes >= c->end_bytes)
            continue;
        if (offsets->count == c->capacity) {
            c->capacity = 2 * c->capacity + 16;
            uint64_t *items = reallocarray(offsets->items, c->capacity, sizeof *items);
            if (!items)
                return MRN_ERR_NO_MEMORY;
            offsets->items = items;
        }
        offsets->items[offsets->count++] = entries[i].offset_bytes;
    }
    return 0;
}

static bool read_entries(int fd, size_t first, size_t count, struct store_entry *ret_entries) {
    size_t bytes = count * sizeof *ret_entries;
    return pread(fd, ret_entries, bytes, (off_t)(first * sizeof *ret_entries)) == (ssize_t)bytes;
}

static int search_file(int fd, struct collecting *c) {
    struct store_entry entries[ENTRIES_PER_READ];
    struct stat status;
    if (fstat(fd, &status) != 0)
        return MRN_ERR_IO;
    size_t total = (size_t)status.st_size / sizeof *entries, low = 0, high = total;
    while (high - low > ENTRIES_PER_READ) {
        size_t middle = low + (high - low) / 2;
        if (!read_entries(fd, middle, 1, entries))
            return MRN_ERR_IO;
        if (entries[0].key < c->key)
            low = middle + 1;
        else
            high = middle;
    }
    for (size_t count; low < total; low += count) {
        count = total - low < ENTRIES_PER_READ ? total - low : ENTRIES_PER_READ;
        int error = read_entries(fd, low, count, entries) ? collect(c, entries, count) : MRN_ERR_IO;
        if (error || entries[count - 1].key > c->key)
            return error;
    }
    return 0;
}

int store_segment_find(struct store *store, const struct store_segment *segment, uint64_t key,
                       struct store_offsets *ret_offsets) {
    struct collecting c = {
        .key = key, .end_bytes = segment->frames.end_bytes, .offsets = ret_offsets};
    struct store_segment now = *segment;
    int fd = -1;
    *ret_offsets = (struct store_offsets){0};
    int error = 0;
    for (size_t done = 0, count = ENTRIES_PER_LOCK; !error && count == ENTRIES_PER_LOCK;
         done += count) {
        pthread_mutex_lock(&store->mutex);
        error = locate(store, segment->after_epoch, &now);
        count = !error && now.last_epoch == UINT64_MAX ? store->entry_count - done : 0;
        count = count < ENTRIES_PER_LOCK ? count : ENTRIES_PER_LOCK;
        if (count > 0)
            error = collect(&c, store->entries + done, count);
        pthread_mutex_unlock(&store->mutex);
    }
    if (error || now.last_epoch == UINT64_MAX)
        return error;
    ret_offsets->count = 0; /* the segment may have filled up during the loop */
    error = open_file(store, &now, "idx", &fd);
    if (!error)
        error = search_file(fd, &c);
    if (fd >= 0)
        close(fd);
    return error;
}
