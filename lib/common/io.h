/* io: blocking reads and writes that continue after a short transfer or a signal. Header-only, so a
 * module can use it without linking common.
 *
 * Threads: any. Errors: reported through errno; nothing is logged. */
#ifndef MAROON_IO_H
#define MAROON_IO_H

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

/* False: an error occurred, possibly after some bytes were written. */
static inline bool io_write_all(int fd, const void *bytes, size_t count) {
    for (size_t done = 0; done < count;) {
        ssize_t written = write(fd, (const char *)bytes + done, count - done);
        if (written < 0 && errno == EINTR)
            continue;
        if (written == 0)
            errno = ENOSPC;
        if (written <= 0)
            return false;
        done += (size_t)written;
    }
    return true;
}

/* Reads until the buffer is full or the file ends. Returns the number of bytes read, or -1. */
static inline ssize_t io_read_all(int fd, void *buffer, size_t room_bytes) {
    size_t done = 0;
    while (done < room_bytes) {
        ssize_t got = read(fd, (char *)buffer + done, room_bytes - done);
        if (got == 0)
            break;
        if (got < 0 && errno != EINTR)
            return -1;
        done += got > 0 ? (size_t)got : 0;
    }
    return (ssize_t)done;
}

/* Closes a descriptor that was only read, and leaves errno unchanged. */
static inline void io_close_quietly(int fd) {
    int error = errno;
    close(fd);
    errno = error;
}

/* Like io_read_all, for a path, which may also be a pipe or a file in /proc. To detect a file that is
 * too long, pass one byte more than the limit. */
static inline ssize_t io_read_file(const char *path, void *buffer, size_t room_bytes) {
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -1;
    ssize_t count = io_read_all(fd, buffer, room_bytes);
    io_close_quietly(fd);
    return count;
}

/* Returns the contents of a file of any size, for the caller to free, or NULL. In that case errno is 0
 * if the file is empty or not a regular file. */
static inline void *io_load_file(const char *path, size_t *ret_bytes) {
    struct stat status;
    void *bytes = NULL;
    *ret_bytes = 0;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return NULL;
    errno = 0;
    if (fstat(fd, &status) == 0 && S_ISREG(status.st_mode) && status.st_size > 0)
        bytes = malloc((size_t)status.st_size);
    ssize_t count = bytes != NULL ? io_read_all(fd, bytes, (size_t)status.st_size) : -1;
    io_close_quietly(fd);
    if (count < 0) {
        free(bytes);
        return NULL;
    }
    *ret_bytes = (size_t)count;
    return bytes;
}

#endif
