#include "runtime/snapshot/restore_file.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "runtime/snapshot/cursor.h"

#define THREADS_MAX 4

static int64_t read_at(void *user, uint64_t at_bytes, void *bytes, size_t room_bytes) {
    ssize_t count;
    do
        count = pread(*(const int *)user, bytes, room_bytes, (off_t)at_bytes);
    while (count < 0 && errno == EINTR);
    return count < 0 ? MRN_ERR_IO : count;
}

struct errand {
    void (*work)(void *context);
    void *context;
};

static void *go(void *argument) {
    const struct errand *errand = argument;
    errand->work(errand->context);
    return NULL;
}

/* `user`: the processors. A thread that cannot be had is done without. */
static void run(void *user, void (*work)(void *context), void *context) {
    const cpu_set_t *processors = user;
    struct errand errand = {work, context};
    pthread_t threads[THREADS_MAX];
    uint32_t count = 0, most = (uint32_t)CPU_COUNT(processors);
    pthread_attr_t attributes;
    if (most > THREADS_MAX)
        most = THREADS_MAX;
    if (pthread_attr_init(&attributes) == 0) {
        (void)pthread_attr_setaffinity_np(&attributes, sizeof *processors, processors);
        while (count + 1 < most && pthread_create(&threads[count], &attributes, go, &errand) == 0)
            pthread_setname_np(threads[count++], "restore");
        (void)pthread_attr_destroy(&attributes);
    }
    work(context);
    for (uint32_t i = 0; i < count; i++)
        (void)pthread_join(threads[i], NULL);
}

static int restore(struct runtime *runtime, const struct runtime_source *source,
                   struct runtime_snapshot_info *ret_info) {
    cpu_set_t processors;
    CPU_ZERO(&processors);
    /* The first thread's are the process's: a stage's thread has but one of them. */
    if (sched_getaffinity(getpid(), sizeof processors, &processors) != 0)
        CPU_SET(0, &processors);
    struct runtime_crew crew = {run, &processors};
    return runtime_restore(runtime, source, &crew, ret_info);
}

int runtime_restore_file(struct runtime *runtime, int fd, struct runtime_snapshot_info *ret_info) {
    struct stat info;
    if (fstat(fd, &info) != 0)
        return MRN_ERR_IO;
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_SEQUENTIAL);
    struct runtime_source source = {read_at, &fd, (uint64_t)info.st_size};
    return restore(runtime, &source, ret_info);
}

/* A chain as one plain file that can be read at any offset. */
struct merged {
    struct snapshot_chain *chain;
    uint64_t record_count;
    struct location {
        uint32_t file, record;
    } * locations; /* of each record, and then of the end mark */
};

static int64_t read_merged(void *user, uint64_t at_bytes, void *bytes, size_t room_bytes) {
    const struct merged *merged = user;
    const struct location *locations = merged->locations;
    uint32_t file = merged->chain->file_count - 1;
    uint64_t from = at_bytes, count = snapshot_record_at(0) - at_bytes;
    if (at_bytes >= snapshot_record_at(0)) {
        uint64_t first = (at_bytes - snapshot_record_at(0)) / SNAPSHOT_RECORD_BYTES;
        uint64_t end = first + 1;
        assert(first <= merged->record_count);
        file = locations[first].file;
        while (end < merged->record_count && snapshot_record_at(end) - at_bytes < room_bytes &&
               locations[end].file == file &&
               locations[end].record == locations[first].record + (end - first))
            end++;
        from = snapshot_record_at(locations[first].record) + (at_bytes - snapshot_record_at(first));
        count = snapshot_record_at(end) - at_bytes;
    }
    count = count < room_bytes ? count : room_bytes;
    int error = snapshot_chain_read(merged->chain, file, from, bytes, count);
    return error ? error : (int64_t)count;
}

static int locate(struct merged *merged) {
    struct snapshot_chain *chain = merged->chain;
    struct snapshot_cursor *cursor;
    struct snapshot_page page;
    int result = snapshot_cursor_open(chain, chain->file_count, &cursor);
    if (result)
        return result;
    for (uint64_t i = 0; (result = snapshot_cursor_next(cursor, &page)) > 0; i++)
        if (i < merged->record_count) /* otherwise the cursor fails at its end */
            merged->locations[i] = (struct location){page.file, page.record};
    snapshot_cursor_close(cursor);
    merged->locations[merged->record_count] = (struct location){
        chain->file_count - 1, (uint32_t)snapshot_chain_tip(chain)->footer.record_count};
    return result;
}

int runtime_restore_chain(struct runtime *runtime, struct snapshot_chain *chain,
                          struct runtime_snapshot_info *ret_info) {
    if (!chain->is_indexed)
        return runtime_restore_file(runtime, chain->files[0].fd, ret_info);
    struct merged merged = {chain, snapshot_chain_tip(chain)->tail.page_count, NULL};
    merged.locations = calloc(merged.record_count + 1, sizeof *merged.locations);
    int error = merged.locations ? locate(&merged) : MRN_ERR_NO_MEMORY;
    struct runtime_source source = {read_merged, &merged,
                                    snapshot_stream_bytes(merged.record_count)};
    for (uint32_t i = 0; i < chain->file_count; i++)
        (void)posix_fadvise(chain->files[i].fd, 0, 0, POSIX_FADV_SEQUENTIAL);
    if (!error)
        error = restore(runtime, &source, ret_info);
    free(merged.locations);
    return error;
}
