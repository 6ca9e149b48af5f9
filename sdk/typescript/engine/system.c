/* What the C library expects from an operating system. The module may import only maroon's functions. */
#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <time.h>

#include <maroon/module.h>

int gettimeofday(struct timeval *restrict ret_time, void *restrict zone) {
    uint64_t now_us = mrn_call_time_us();
    (void)zone;
    ret_time->tv_sec = (time_t)(now_us / 1000000);
    ret_time->tv_usec = (suseconds_t)(now_us % 1000000);
    return 0;
}

/* QuickJS reads only the offset from UTC, which is 0 on every node. */
struct tm *localtime_r(const time_t *restrict time, struct tm *restrict ret_fields) {
    (void)time;
    return memset(ret_fields, 0, sizeof *ret_fields);
}

/* libc++ refers to these for over-aligned types, of which ada has none. wasi-libc's would replace heap.c. */
int posix_memalign(void **ret_memory, size_t alignment, size_t size) {
    (void)ret_memory, (void)alignment, (void)size;
    return ENOMEM;
}

void *aligned_alloc(size_t alignment, size_t size) {
    (void)alignment, (void)size;
    return NULL;
}

/* ada's static objects are never destroyed. */
int __cxa_atexit(void (*destroy)(void *), void *object, void *library) {
    (void)destroy, (void)object, (void)library;
    return 0;
}

/* QuickJS has debugging functions that refer to stdout. These definitions replace wasi-libc's imports. */
#define NO_FILES(name, ...)                                         \
    int32_t __imported_wasi_snapshot_preview1_##name(__VA_ARGS__) { \
        return EBADF;                                               \
    }
#pragma clang diagnostic ignored "-Wunused-parameter"
NO_FILES(fd_write, int32_t fd, int32_t vectors, int32_t count, int32_t ret_bytes)
NO_FILES(fd_seek, int32_t fd, int64_t offset, int32_t whence, int32_t ret_offset)
NO_FILES(fd_fdstat_get, int32_t fd, int32_t ret_status)
NO_FILES(fd_close, int32_t fd)
