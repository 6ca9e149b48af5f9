/* The store's writer: recovery, appending, and deleting the oldest segments. */
#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "capture/note.h"
#include "common/log.h"
#include "maroon/error.h"
#include "reader/feed/store_private.h"

#define SEGMENTS_PER_LIMIT 64
#define SEGMENTS_KEPT_MIN 4 /* so that trim spares the segment that a current client is reading */
#define SEGMENT_MAX_BYTES (UINT64_C(64) << 20)
#define FLUSH_BYTES (256 << 10)
#define WRITEBACK_BYTES (1 << 20) /* keeps store_sync short */
#define SCAN_AHEAD_BYTES (256 << 10)
#define NO_PREVIOUS UINT64_MAX

void store_file_name(uint64_t after_epoch, const char *suffix, char ret_name[STORE_NAME_BYTES]) {
    snprintf(ret_name, STORE_NAME_BYTES, "%020" PRIu64 ".%.3s", after_epoch, suffix);
}

static int open_file(const struct store *store, uint64_t after_epoch, const char *suffix,
                     int flags) {
    char name[STORE_NAME_BYTES];
    store_file_name(after_epoch, suffix, name);
    return openat(store->directory_fd, name, flags | O_CLOEXEC, 0600);
}

static void unlink_file(const struct store *store, uint64_t after_epoch, const char *suffix) {
    char name[STORE_NAME_BYTES];
    store_file_name(after_epoch, suffix, name);
    (void)unlinkat(store->directory_fd, name, 0);
}

static void unlink_segment(const struct store *store, uint64_t after_epoch) {
    unlink_file(store, after_epoch, "idx");
    unlink_file(store, after_epoch, "log");
}

static struct store_file *newest(const struct store *store) {
    return &store->files[store->file_count - 1];
}

/* Keeps the first error. */
static void fail(struct store *store, int error) {
    if (store->error)
        return;
    store->error = error;
    store->error_number = errno;
}

static int result(const struct store *store) {
    errno = store->error_number;
    return store->error;
}

/* ---- space ---- */

static uint64_t used_bytes(const struct store *store) {
    uint64_t sum = 0;
    for (size_t i = 0; i < store->file_count; i++)
        sum += store->files[i].log_bytes + store->files[i].index_bytes;
    return sum;
}

static void drop_oldest(struct store *store) {
    assert(store->file_count > 1); /* the segment that is being written stays */
    uint64_t after_epoch = store->files[0].after_epoch;
    pthread_mutex_lock(&store->mutex);
    memmove(store->files, store->files + 1, --store->file_count * sizeof *store->files);
    pthread_mutex_unlock(&store->mutex);
    unlink_segment(store, after_epoch);
}

/* Leaves room for the newest segment to fill up, with its index. */
static void trim(struct store *store) {
    while (store->file_count > 1 &&
           used_bytes(store) - newest(store)->log_bytes + 2 * store->segment_bytes >
               store->allowed_bytes)
        drop_oldest(store);
}

/* After a failed system call. If the disk is full, gives up half of the store, because checkpoints need
 * room too. False: a retry would not help. */
static bool make_room(struct store *store) {
    if (errno == EINTR)
        return true;
    if ((errno != ENOSPC && errno != EDQUOT) || store->file_count < 2)
        return false;
    store->allowed_bytes = used_bytes(store) / 2;
    if (store->allowed_bytes < SEGMENTS_KEPT_MIN * store->segment_bytes)
        store->allowed_bytes = SEGMENTS_KEPT_MIN * store->segment_bytes;
    drop_oldest(store);
    trim(store);
    pthread_mutex_lock(&store->mutex);
    store->view.full_disk_count++;
    pthread_mutex_unlock(&store->mutex);
    mrn_log_warning("changes_disk_full", "kept_bytes=%" PRIu64 " oldest_epoch=%" PRIu64,
                    used_bytes(store), store->files[0].after_epoch + 1);
    return true;
}

/* Returns toward the limit, but leaves as much of the disk free as the store may take. */
static void regrow(struct store *store) {
    struct statvfs disk;
    if (store->allowed_bytes == store->limit_bytes || fstatvfs(store->directory_fd, &disk) != 0)
        return;

    const uint64_t half_bytes = ((uint64_t)disk.f_bavail * disk.f_frsize + used_bytes(store)) / 2;
    if (half_bytes > store->allowed_bytes)
        store->allowed_bytes = half_bytes < store->limit_bytes ? half_bytes : store->limit_bytes;
}

static int create_file(struct store *store, uint64_t after_epoch, const char *suffix) {
    int fd;
    while ((fd = open_file(store, after_epoch, suffix, O_RDWR | O_CREAT | O_TRUNC)) < 0 &&
           make_room(store))
        continue;
    if (fd < 0)
        fail(store, MRN_ERR_IO);
    return fd;
}

static void write_at(struct store *store, int fd, const void *bytes, size_t count,
                     uint64_t offset_bytes) {
    for (size_t done = 0; done < count && !store->error;) {
        ssize_t written =
            pwrite(fd, (const uint8_t *)bytes + done, count - done, (off_t)(offset_bytes + done));
        if (written == 0)
            errno = ENOSPC;
        if (written > 0)
            done += (size_t)written;
        else if (!make_room(store))
            fail(store, MRN_ERR_IO);
    }
}

/* ---- the newest segment ---- */

static void flush(struct store *store) {
    if (store->error || store->buffer.length_bytes == 0)
        return;
    write_at(store, store->fd, store->buffer.bytes, store->buffer.length_bytes,
             newest(store)->log_bytes);
    if (store->error)
        return;
    pthread_mutex_lock(&store->mutex);
    newest(store)->log_bytes += store->buffer.length_bytes;
    newest(store)->synced = false;
    pthread_mutex_unlock(&store->mutex);
    store->buffer.length_bytes = 0;
    uint64_t whole_bytes = newest(store)->log_bytes / WRITEBACK_BYTES * WRITEBACK_BYTES;
    if (whole_bytes > store->unsynced_from) {
        (void)sync_file_range(store->fd, (off_t)store->unsynced_from,
                              (off_t)(whole_bytes - store->unsynced_from), SYNC_FILE_RANGE_WRITE);
        store->unsynced_from = whole_bytes;
    }
}

/* Needs the mutex. Returns an array with room for one more item, or NULL. */
static void *grow(struct store *store, void *items, size_t count, size_t *capacity,
                  size_t item_bytes) {
    if (count < *capacity)
        return items;
    items = reallocarray(items, 2 * count + 64, item_bytes);
    if (items)
        *capacity = 2 * count + 64;
    else
        fail(store, MRN_ERR_NO_MEMORY);
    return items;
}

/* Needs the mutex. */
static void add_entry(struct store *store, uint64_t key, uint64_t offset_bytes) {
    struct store_entry *entries =
        grow(store, store->entries, store->entry_count, &store->entry_capacity, sizeof *entries);
    if (entries) {
        store->entries = entries;
        entries[store->entry_count++] = (struct store_entry){key, offset_bytes};
    }
}

/* The file becomes the newest, without entries. */
static void add_file(struct store *store, struct store_file file) {
    pthread_mutex_lock(&store->mutex);
    struct store_file *files =
        grow(store, store->files, store->file_count, &store->file_capacity, sizeof *files);
    if (files) {
        store->files = files;
        files[store->file_count++] = file;
        store->entry_count = 0;
    }
    pthread_mutex_unlock(&store->mutex);
}

static void index_frame(struct store *store, const struct capture_frame *frame,
                        uint64_t offset_bytes) {
    uint64_t call = frame->kind != CAPTURE_SEGMENT ? frame->call : 0;
    bool starts_run = call != 0 && call != store->run_call;
    struct capture_frame copy = *frame;
    const struct bytes terms = note_take(&copy).terms;
    store->run_call = call;
    if (!starts_run && pb_length(terms) == 0 && frame->kind != CAPTURE_LOG &&
        frame->kind != CAPTURE_SCHEMA)
        return;
    pthread_mutex_lock(&store->mutex);
    if (starts_run)
        add_entry(store, call, offset_bytes);
    for (size_t i = 0; i < note_term_count(terms); i++)
        add_entry(store, store_term_key(note_term_at(terms, i)), offset_bytes);
    if (frame->kind == CAPTURE_LOG)
        add_entry(store, STORE_KEY_LOGS, offset_bytes);
    if (frame->kind == CAPTURE_SCHEMA)
        add_entry(store, STORE_KEY_SCHEMAS, offset_bytes);
    pthread_mutex_unlock(&store->mutex);
}

static void append(struct store *store, const struct capture_frame *frame) {
    if (store->error)
        return;
    index_frame(store, frame, newest(store)->log_bytes + store->buffer.length_bytes);
    if (frame_encode(&store->buffer, frame) == 0)
        fail(store, MRN_ERR_NO_MEMORY);
    if (store->buffer.length_bytes >= FLUSH_BYTES)
        flush(store);
}

static void append_commit(struct store *store) {
    append(store, &(struct capture_frame){
                      .kind = CAPTURE_COMMIT, .epoch = store->epoch, .time_us = store->time_us});
    store->written_epoch = store->epoch;
}

static void append_schema(struct store *store, struct capture_frame schema) {
    schema.epoch = store->epoch;
    schema.time_us = store->time_us;
    append(store, &schema);
}

/* Starts a segment after the last committed epoch. */
static void begin_segment(struct store *store, const struct capture_frame *schema) {
    assert(!store->epoch_has_frames && store->buffer.length_bytes == 0); /* no epoch is split */
    const struct capture_frame head = {
        .kind = CAPTURE_SEGMENT,
        .state = schema->code == CAPTURE_SCHEMA_NOTES ? STORE_SEGMENT_NOTES : 0,
        .epoch = store->epoch,
        .time_us = store->time_us,
        .call = store->view.cluster_id,
        .other = store->file_count > 0 ? newest(store)->after_epoch : NO_PREVIOUS};
    int fd = create_file(store, store->epoch, "log");
    if (fd < 0)
        return;
    if (store->fd >= 0)
        close(store->fd);
    store->fd = fd;
    add_file(store,
             (struct store_file){.after_epoch = store->epoch, .after_time_us = store->time_us});
    store->unsynced_from = 0;
    store->written_epoch = store->epoch;
    append(store, &head);
    append_schema(store, *schema);
    flush(store);
    store->head_bytes = store->error ? 0 : newest(store)->log_bytes;
}

/* One pass of a radix sort. It is stable, so the offsets of a key stay in order. */
static void sort_by_byte(const struct store_entry *from, struct store_entry *to, size_t count,
                         unsigned shift) {
    size_t starts[UINT8_MAX + 2] = {0};
    for (size_t i = 0; i < count; i++)
        starts[(uint8_t)(from[i].key >> shift) + 1]++;
    for (size_t i = 1; i <= UINT8_MAX; i++)
        starts[i] += starts[i - 1];
    for (size_t i = 0; i < count; i++)
        to[starts[(uint8_t)(from[i].key >> shift)]++] = from[i];
}

/* Sorts a copy, because other threads use the entries until the next segment begins. */
static void write_index(struct store *store) {
    size_t index_bytes = store->entry_count * sizeof *store->entries;
    struct store_entry *sorted = malloc(2 * index_bytes);
    if (!sorted) {
        fail(store, MRN_ERR_NO_MEMORY);
        return;
    }
    for (unsigned shift = 0; shift < 64; shift += 16) {
        struct store_entry *spare = sorted + store->entry_count;
        sort_by_byte(shift == 0 ? store->entries : sorted, spare, store->entry_count, shift);
        sort_by_byte(spare, sorted, store->entry_count, shift + 8);
    }
    int fd = create_file(store, newest(store)->after_epoch, "idx");
    if (fd >= 0) {
        write_at(store, fd, sorted, index_bytes, 0);
        (void)sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE);
        close(fd);
    }
    free(sorted);
    pthread_mutex_lock(&store->mutex);
    newest(store)->index_bytes = index_bytes;
    pthread_mutex_unlock(&store->mutex);
}

void store_append(struct store *store, const struct capture_frame *frame) {
    assert(frame->epoch == store->epoch + 1); /* a committed epoch never changes */
    store->epoch_has_frames = true;
    append(store, frame);
}

int store_commit(struct store *store, uint64_t epoch, uint64_t time_us,
                 const struct capture_frame *schema) {
    assert(epoch == store->epoch + 1); /* the feed has no gaps */
    store->epoch = epoch;
    store->time_us = time_us;
    if (!store->epoch_has_frames || store->error)
        return result(store);
    store->epoch_has_frames = false;
    append_commit(store);
    if (newest(store)->log_bytes + store->buffer.length_bytes <
            store->head_bytes + store->segment_bytes &&
        store->entry_count * sizeof *store->entries < store->segment_bytes)
        return result(store);
    flush(store);
    if (!store->error)
        write_index(store);
    if (!store->error)
        begin_segment(store, schema);
    regrow(store);
    trim(store);
    return result(store);
}

int store_publish(struct store *store) {
    flush(store);
    if (store->error)
        return result(store);
    assert(!store->epoch_has_frames); /* clients see only whole epochs */
    pthread_mutex_lock(&store->mutex);
    store->view.epoch = store->epoch;
    store->view.time_us = store->time_us;
    pthread_mutex_unlock(&store->mutex);
    pthread_cond_broadcast(&store->published);
    return 0;
}

static void sync_file(struct store *store, uint64_t after_epoch, const char *suffix) {
    int fd = open_file(store, after_epoch, suffix, O_RDONLY);
    if (fd < 0 || fdatasync(fd) != 0)
        fail(store, MRN_ERR_IO);
    if (fd >= 0)
        close(fd);
}

int store_sync(struct store *store) {
    if (store->written_epoch < store->epoch) /* records that the store has the empty epochs too */
        append_commit(store);
    flush(store);
    for (size_t i = 0; i < store->file_count && !store->error; i++) {
        struct store_file *file = &store->files[i];
        if (file->synced)
            continue;
        sync_file(store, file->after_epoch, "log");
        if (file != newest(store))
            sync_file(store, file->after_epoch, "idx");
        file->synced = true;
    }
    if (!store->error && fsync(store->directory_fd) != 0)
        fail(store, MRN_ERR_IO);
    return result(store);
}

/* ---- recovery ---- */

/* A segment that was found in the directory. */
struct found {
    struct store_file file;
    uint64_t previous;
    bool valid;
};

static int is_log(const struct dirent *entry) {
    return strspn(entry->d_name, "0123456789") == 20 && strcmp(entry->d_name + 20, ".log") == 0;
}

static struct found examine(const struct store *store, const char *name, uint64_t cluster_id) {
    struct found found = {.file = {.after_epoch = strtoull(name, NULL, 10), .synced = true}};
    struct frame_reader reader = {.fd = open_file(store, found.file.after_epoch, "log", O_RDONLY)};
    char index_name[STORE_NAME_BYTES];
    struct capture_frame head;
    struct stat status;
    uint64_t offset_bytes = 0;
    if (reader.fd < 0)
        return found;
    if (fstat(reader.fd, &status) == 0)
        reader.end_bytes = found.file.log_bytes = (uint64_t)status.st_size;
    found.valid = frame_read(&reader, &offset_bytes, &head) == 0 && head.kind == CAPTURE_SEGMENT &&
                  head.call == cluster_id && head.epoch == found.file.after_epoch;
    if (found.valid) {
        found.previous = head.other;
        found.file.after_time_us = head.time_us;
    }
    store_file_name(found.file.after_epoch, "idx", index_name);
    if (fstatat(store->directory_fd, index_name, &status, 0) == 0)
        found.file.index_bytes = (uint64_t)status.st_size;
    free(reader.buffer.bytes);
    close(reader.fd);
    return found;
}

/* Scans the newest segment, indexes it up to store->epoch, and cuts off the rest. False: its intact
 * frames end before that epoch. It appends `schema` if another release described the state differently. */
static bool cut_newest(struct store *store, const struct capture_frame *schema) {
    struct store_file *file = newest(store);
    struct frame_reader reader = {.fd = open_file(store, file->after_epoch, "log", O_RDWR),
                                  .end_bytes = file->log_bytes,
                                  .ahead_bytes = SCAN_AHEAD_BYTES};
    struct capture_frame frame;
    uint64_t next_bytes = 0, end_bytes = 0;
    bool reached = false, same_schema = false;
    store->head_bytes = 0;
    store->written_epoch = file->after_epoch;
    while (reader.fd >= 0 && !reached && frame_read(&reader, &next_bytes, &frame) == 0) {
        reached = frame.epoch > store->epoch;
        if (reached)
            break;
        index_frame(store, &frame, end_bytes);
        end_bytes = next_bytes;
        if (frame.kind == CAPTURE_SCHEMA)
            same_schema = frame.payload_bytes == schema->payload_bytes &&
                          memcmp(frame.payload, schema->payload, frame.payload_bytes) == 0;
        if (frame.kind == CAPTURE_SCHEMA && store->head_bytes == 0)
            store->head_bytes = end_bytes;
        if (frame.kind == CAPTURE_COMMIT)
            store->written_epoch = frame.epoch;
        reached = store->head_bytes > 0 && store->written_epoch == store->epoch;
    }
    free(reader.buffer.bytes);
    store->fd = reader.fd;
    if (!reached || ftruncate(reader.fd, (off_t)end_bytes) != 0)
        return false;
    unlink_file(store, file->after_epoch, "idx");
    pthread_mutex_lock(&store->mutex);
    *file = (struct store_file){file->after_epoch, file->after_time_us, .log_bytes = end_bytes};
    pthread_mutex_unlock(&store->mutex);
    store->unsynced_from = end_bytes;
    if (!same_schema)
        append_schema(store, *schema);
    return true;
}

/* Forgets all segments. Clients get CLOSED until the view has a cluster again. */
static void reset(struct store *store) {
    pthread_mutex_lock(&store->mutex);
    store->file_count = store->entry_count = 0;
    store->view.generation++;
    pthread_mutex_unlock(&store->mutex);
    if (store->fd >= 0)
        close(store->fd);
    store->fd = -1;
    store->buffer.length_bytes = 0;
    store->run_call = 0;
    store->epoch_has_frames = false;
    store->error = 0;
}

/* Keeps the unbroken chain of segments that ends at store->epoch, if there is one, and deletes all
 * others. */
static void recover(struct store *store, const struct found *found, size_t count,
                    const struct capture_frame *schema) {
    size_t end = count, first;
    while (end > 0 && (!found[end - 1].valid || found[end - 1].file.after_epoch > store->epoch))
        end--;
    for (first = end > 0 ? end - 1 : 0; first > 0; first--)
        if (!found[first - 1].valid || found[first - 1].file.index_bytes == 0 ||
            found[first].previous != found[first - 1].file.after_epoch)
            break;
    for (size_t i = count; i > end;
         i--) /* before the cut, so that they cannot join the chain later */
        unlink_segment(store, found[i - 1].file.after_epoch);
    for (size_t i = first; i < end; i++)
        add_file(store, found[i].file);
    if (first < end && (store->error || !cut_newest(store, schema))) {
        reset(store);
        first = end;
    }
    for (size_t i = 0; i < first; i++)
        unlink_segment(store, found[i].file.after_epoch);
}

int store_start(struct store *store, const struct reader_position *position,
                const struct capture_frame *schema) {
    struct dirent **names;
    flush(store);
    reset(store);
    store->epoch = position->epoch;
    store->time_us = position->time_us;
    int count = scandirat(store->directory_fd, ".", &names, is_log, alphasort);
    if (count < 0) {
        fail(store, MRN_ERR_IO);
        return result(store);
    }
    struct found *found = calloc((size_t)count + 1, sizeof *found);
    for (int i = 0; i < count; i++) {
        if (found)
            found[i] = examine(store, names[i]->d_name, position->cluster_id);
        free(names[i]);
    }
    free((void *)names);
    if (found)
        recover(store, found, (size_t)count, schema);
    else
        fail(store, MRN_ERR_NO_MEMORY);
    free(found);
    pthread_mutex_lock(&store->mutex);
    store->view.cluster_id = position->cluster_id;
    store->view.epoch = position->epoch;
    store->view.generation++; /* ends what began during the recovery */
    pthread_mutex_unlock(&store->mutex);
    if (store->file_count == 0 && !store->error)
        begin_segment(store, schema);
    trim(store);
    return store_sync(store) ? result(store) : store_publish(store);
}

int store_open(const char *directory, uint64_t limit_bytes, struct store **ret_store) {
    pthread_condattr_t monotonic;
    if (mkdir(directory, 0700) != 0 && errno != EEXIST)
        return MRN_ERR_IO;
    int directory_fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory_fd < 0)
        return MRN_ERR_IO;
    struct store *store = calloc(1, sizeof *store);
    if (!store) {
        close(directory_fd);
        return MRN_ERR_NO_MEMORY;
    }
    store->directory_fd = directory_fd;
    store->fd = -1;
    store->error = MRN_ERR_CLOSED;
    store->limit_bytes = store->allowed_bytes = limit_bytes;
    store->segment_bytes = limit_bytes / SEGMENTS_PER_LIMIT;
    if (store->segment_bytes > SEGMENT_MAX_BYTES)
        store->segment_bytes = SEGMENT_MAX_BYTES;
    pthread_mutex_init(&store->mutex, NULL);
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&store->published, &monotonic);
    pthread_condattr_destroy(&monotonic);
    *ret_store = store;
    return 0;
}

void store_close(struct store *store) {
    if (!store)
        return;
    if (store->fd >= 0)
        close(store->fd);
    close(store->directory_fd);
    pthread_cond_destroy(&store->published);
    pthread_mutex_destroy(&store->mutex);
    free(store->buffer.bytes);
    free(store->entries);
    free(store->files);
    free(store);
}
