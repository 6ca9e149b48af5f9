#include "read_cache.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "runtime/state/key_file.h"

enum { SLOTS = 512 };

static struct slot {
    char path[KEY_FILE_PATH_BYTES];
    uint64_t version;
    int fd;
    uint8_t *bytes; /* NULL: the slot is empty */
    size_t length_bytes;
} slots[SLOTS];

/* By base name, which is all that unlinkat() has. */
static _Atomic uint64_t versions[SLOTS];
static _Atomic uint32_t changes_in_progress;

static _Thread_local bool is_enabled, refuses_opens;
static _Thread_local const struct slot *open_slot; /* at most one at a time */

static size_t index_of(const char *text) {
    return wire_hash_packet(0, text, strlen(text)) % SLOTS;
}

void read_cache_enable(void) {
    is_enabled = true;
}

void read_cache_refuse_opens(bool refuses) {
    refuses_opens = refuses;
}

void read_cache_invalidate(const char *path) {
    versions[index_of(basename(path))]++;
}

static int end_change(const char *path, int result) {
    read_cache_invalidate(path);
    changes_in_progress--;
    return result;
}

static bool fill(struct slot *slot, const char *path, uint64_t version, int fd) {
    struct stat status;
    void *bytes = fd < 0 || fstat(fd, &status)
                      ? MAP_FAILED
                      : mmap(NULL, (size_t)status.st_size, PROT_READ, MAP_SHARED, fd, 0);
    if (bytes == MAP_FAILED)
        return false;
    if (slot->bytes != NULL) {
        munmap(slot->bytes, slot->length_bytes);
        close(slot->fd);
    }
    *slot = (struct slot){"", version, fd, bytes, (size_t)status.st_size};
    snprintf(slot->path, sizeof slot->path, "%s", path);
    return true;
}

static bool is_cached(int fd) {
    return open_slot != NULL && open_slot->fd == fd;
}

/* NOLINTBEGIN(bugprone-reserved-identifier) */
#define WRAP(type, name, parameters) \
    type __real_##name parameters;   \
    type __wrap_##name parameters;   \
    type __wrap_##name parameters

WRAP(int, open64, (const char *path, int flags, mode_t mode)) {
    if (refuses_opens && strstr(path, "/own/") != NULL) {
        errno = EMFILE;
        return -1;
    }
    if (!is_enabled || flags != (O_RDONLY | O_CLOEXEC) || open_slot || changes_in_progress > 0)
        return __real_open64(path, flags, mode);
    struct slot *slot = &slots[index_of(path)];
    const uint64_t version = versions[index_of(basename(path))];
    if (slot->version != version || strcmp(slot->path, path) != 0) {
        const int fd = __real_open64(path, flags, mode);
        if (!fill(slot, path, version, fd))
            return fd;
    }
    open_slot = slot;
    return slot->fd;
}

WRAP(int, close, (int fd)) {
    if (!is_cached(fd))
        return __real_close(fd);
    open_slot = NULL;
    return 0;
}

WRAP(ssize_t, pread64, (int fd, void *bytes, size_t count, off_t offset)) {
    if (!is_cached(fd) || (size_t)offset + count > open_slot->length_bytes)
        return __real_pread64(fd, bytes, count, offset);
    memcpy(bytes, open_slot->bytes + offset, count);
    return (ssize_t)count;
}

WRAP(int, posix_fadvise64, (int fd, off_t offset, off_t count, int advice)) {
    return is_cached(fd) ? 0 : __real_posix_fadvise64(fd, offset, count, advice);
}

WRAP(int, rename, (const char *from, const char *to)) {
    changes_in_progress++;
    return end_change(to, __real_rename(from, to));
}

WRAP(int, unlink, (const char *path)) {
    changes_in_progress++;
    return end_change(path, __real_unlink(path));
}

WRAP(int, unlinkat, (int directory_fd, const char *path, int flags)) {
    changes_in_progress++;
    return end_change(path, __real_unlinkat(directory_fd, path, flags));
}
/* NOLINTEND(bugprone-reserved-identifier) */
