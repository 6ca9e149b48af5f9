#include "restart.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "costs.h"
#include "proto/minmax.h"
#include "runtime/internal.h"

#define ROUNDS 3

struct file {
    uint8_t *bytes;
    size_t length_bytes, room_bytes;
};

static void expect(const char *what, int error) {
    if (error == 0)
        return;
    fprintf(stderr, "restart: %s: %d\n", what, error);
    exit(1);
}

static int file_write(void *user, const void *bytes, size_t length_bytes) {
    struct file *file = user;
    if (file->length_bytes + length_bytes > file->room_bytes) {
        file->room_bytes = 2 * (file->room_bytes + length_bytes);
        file->bytes = realloc(file->bytes, file->room_bytes);
        expect("memory", file->bytes == NULL);
    }
    memcpy(file->bytes + file->length_bytes, bytes, length_bytes);
    file->length_bytes += length_bytes;
    return 0;
}

static int64_t file_read(void *user, uint64_t at_bytes, void *bytes, size_t room_bytes) {
    const struct file *file = user;
    size_t left_bytes = file->length_bytes - at_bytes;
    size_t count = left_bytes < room_bytes ? left_bytes : room_bytes;
    memcpy(bytes, file->bytes + at_bytes, count);
    return (int64_t)count;
}

static void file_open(struct file *file, struct runtime *runtime) {
    struct runtime_snapshot_info info;
    *file = (struct file){0};
    expect("snapshot", runtime_snapshot_write(runtime, file_write, file, &info));
}

static struct restart restart(struct runtime *runtime, struct file *file) {
    struct runtime_snapshot_info info;
    const struct runtime_source source = {file_read, file, file->length_bytes};
    double begin_s = now_s();
    expect("restore", runtime_restore(runtime, &source, NULL, &info));
    double restored_s = now_s();
    for (uint32_t i = 0; i < ROWS_INDEXES_MAX; i++)
        if (runtime->rows.btrees[i].key_words > 0)
            runtime_btree_close(&runtime->rows.btrees[i]);
    double closed_s = now_s();
    expect("indexes", runtime_indexes_build(runtime, NULL));
    return (struct restart){restored_s - begin_s, now_s() - closed_s, file->length_bytes};
}

void restart_measure(struct runtime *const *runtimes, uint32_t count,
                     struct restart *ret_restarts) {
    struct file files[RESTARTS_MAX];
    for (uint32_t i = 0; i < count; i++)
        file_open(&files[i], runtimes[i]);
    for (uint32_t round = 0; round < ROUNDS; round++)
        for (uint32_t i = 0; i < count; i++) {
            struct restart *so_far = &ret_restarts[i], now = restart(runtimes[i], &files[i]);
            if (round > 0) {
                now.all_s = min_of(now.all_s, so_far->all_s);
                now.indexes_s = min_of(now.indexes_s, so_far->indexes_s);
            }
            *so_far = now;
        }
    for (uint32_t i = 0; i < count; i++)
        free(files[i].bytes);
}
