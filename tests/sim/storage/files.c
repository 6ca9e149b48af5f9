/* libc's file calls for paths below SIM_ROOT. Meson builds with 64-bit offsets, hence the names. */
#include "tests/sim/storage/storage.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/stat.h>

#define FIRST_FD (1 << 24) /* above all real ones */

struct place {
    struct sim_node *node;
    struct sim_disk *disk;
    char path[SIM_PATH_BYTES];
};

struct listing { /* a DIR */
    int fd;
    uint32_t next, count;
    struct dirent entry;
    char names[][SIM_PATH_BYTES];
};

static int fail(int number) {
    errno = number;
    return -1;
}

/* ---- descriptors and paths ---- */

struct sim_descriptor *sim_files_descriptor(int fd, struct sim_node **ret_node) {
    if (fd < FIRST_FD)
        return NULL;
    *ret_node = &sim_storage_running->nodes[(fd - FIRST_FD) / SIM_DESCRIPTORS];
    struct sim_descriptor *d = &(*ret_node)->storage->descriptors[fd % SIM_DESCRIPTORS];
    assert(d->is_open);
    return d;
}

int sim_files_open(struct sim_node *node, struct sim_file *file, const char *path) {
    for (int i = 0; i < SIM_DESCRIPTORS; i++) {
        struct sim_descriptor *d = &node->storage->descriptors[i];
        if (d->is_open)
            continue;
        *d = (struct sim_descriptor){.is_open = true, .file = file};
        strcpy(d->path, path);
        return FIRST_FD + node->index * SIM_DESCRIPTORS + i;
    }
    sim_fail(sim_storage_running, "storage", "n%u has too many open files", node->index);
}

/* False: the path is a real one. */
static bool locate(int directory_fd, const char *path, struct place *ret_place) {
    const struct sim_descriptor *directory = sim_files_descriptor(directory_fd, &ret_place->node);
    if (!directory && (!sim_storage_running || strncmp(path, SIM_ROOT, strlen(SIM_ROOT))))
        return false;
    if (!directory) {
        path += strlen(SIM_ROOT);
        ret_place->node = &sim_storage_running->nodes[*path++ - '0'];
        path += *path == '/';
    }
    const char *parent = directory ? directory->path : "";
    path += !strcmp(path, ".");
    assert(strlen(parent) + 1 + strlen(path) < SIM_PATH_BYTES);
    strcpy(stpcpy(stpcpy(ret_place->path, parent), *parent && *path ? "/" : ""), path);
    ret_place->disk = &ret_place->node->storage->disk;
    return true;
}

static struct sim_file *file_at(const struct place *place) {
    static struct sim_file root = {.is_directory = true};
    return place->path[0] ? sim_disk_find(place->disk, place->path) : &root;
}

/* Waits while the disk hangs. Returns 0 or -1, like the call that asks. */
static int may_change(struct sim_node *node, bool takes_room) {
    sim_thread_sleep(node->storage->hung_until_ns);
    int number = sim_disk_admit(sim_storage_running, node, takes_room);
    return number ? fail(number) : 0;
}

static int open_place(const struct place *place, int flags) {
    struct sim_file *file = file_at(place);
    if (!file && !(flags & O_CREAT))
        return fail(ENOENT);
    if (file && flags & O_CREAT && flags & O_EXCL)
        return fail(EEXIST);
    if ((!file || flags & O_TRUNC) && may_change(place->node, !file))
        return -1;
    if (!file)
        file = sim_disk_create(place->disk, place->path, false);
    if (flags & O_TRUNC)
        sim_file_resize(file, 0);
    return sim_files_open(place->node, file, place->path);
}

static mode_t mode_of(int flags, va_list arguments) {
    return flags & O_CREAT || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(arguments, mode_t) : 0;
}

SIM_WRAP(int, openat64, int directory_fd, const char *path, int flags, ...) {
    struct place place;
    va_list arguments;
    va_start(arguments, flags);
    mode_t mode = mode_of(flags, arguments);
    va_end(arguments);
    return locate(directory_fd, path, &place) ? open_place(&place, flags)
                                              : __real_openat64(directory_fd, path, flags, mode);
}

SIM_WRAP(int, open64, const char *path, int flags, ...) {
    va_list arguments;
    va_start(arguments, flags);
    mode_t mode = mode_of(flags, arguments);
    va_end(arguments);
    return __wrap_openat64(AT_FDCWD, path, flags, mode);
}

SIM_WRAP(int, close, int fd) {
    struct sim_node *node;
    struct sim_descriptor *d = sim_files_descriptor(fd, &node);
    if (!d)
        return __real_close(fd);
    d->is_open = false;
    return 0;
}

SIM_WRAP(int, flock, int fd, int operation) {
    return fd < FIRST_FD ? __real_flock(fd, operation) : 0;
}

SIM_WRAP(int, posix_fadvise64, int fd, off_t at, off_t count, int advice) {
    return fd < FIRST_FD ? __real_posix_fadvise64(fd, at, count, advice) : 0;
}

/* ---- contents ---- */

void sim_files_note_write(struct sim_storage *s, struct sim_file *file, size_t at_bytes,
                          size_t count) {
    struct sim_write *write = &s->recent[s->write_count % SIM_RECENT_WRITES];
    if (count % SIM_BLOCK_BYTES || count > sizeof write->replaced ||
        at_bytes + count > file->stable_bytes)
        return;
    s->write_count++;
    write->file = file;
    write->at_bytes = at_bytes;
    write->count = count;
    memcpy(write->replaced, file->stable + at_bytes, count);
}

SIM_WRAP(ssize_t, pread64, int fd, void *bytes, size_t count, off_t offset) {
    struct sim_node *node;
    const struct sim_descriptor *d = sim_files_descriptor(fd, &node);
    if (!d)
        return __real_pread64(fd, bytes, count, offset);
    sim_thread_sleep(node->storage->hung_until_ns);
    if (node->storage->is_dead && !node->storage->is_inspected)
        return fail(EIO);
    size_t at = (size_t)offset, size = d->file->size_bytes;
    if (at >= size)
        return 0;
    count = count < size - at ? count : size - at;
    if (!sim_file_is_readable(d->file, at, count)) {
        if (d->file->failures_left && !node->storage->is_inspected) {
            node->storage->was_refused = true; /* a start may give up if its readings differ */
            d->file->unreadable = --d->file->failures_left ? d->file->unreadable : 0;
        }
        return fail(EIO);
    }
    memcpy(bytes, d->file->cached + at, count);
    return (ssize_t)count;
}

SIM_WRAP(ssize_t, pwrite64, int fd, const void *bytes, size_t count, off_t offset) {
    struct sim_node *node;
    const struct sim_descriptor *d = sim_files_descriptor(fd, &node);
    if (!d)
        return __real_pwrite64(fd, bytes, count, offset);
    if (may_change(node, (size_t)offset + count > d->file->size_bytes))
        return -1;
    sim_files_note_write(node->storage, d->file, (size_t)offset, count);
    sim_file_write(d->file, (size_t)offset, bytes, count);
    return (ssize_t)count;
}

SIM_WRAP(ssize_t, read, int fd, void *bytes, size_t count) {
    struct sim_node *node;
    struct sim_descriptor *d = sim_files_descriptor(fd, &node);
    if (!d)
        return __real_read(fd, bytes, count);
    if (!d->file) {
        memcpy(bytes, &d->at_bytes, count);
        d->at_bytes = 0;
        return (ssize_t)count;
    }
    ssize_t done = __wrap_pread64(fd, bytes, count, (off_t)d->at_bytes);
    d->at_bytes += done > 0 ? (size_t)done : 0;
    return done;
}

SIM_WRAP(ssize_t, write, int fd, const void *bytes, size_t count) {
    struct sim_node *node;
    struct sim_descriptor *d = sim_files_descriptor(fd, &node);
    if (!d)
        return __real_write(fd, bytes, count);
    if (!d->file) {
        d->at_bytes++;
        sim_threads_wake(d);
        return (ssize_t)count;
    }
    ssize_t done = __wrap_pwrite64(fd, bytes, count, (off_t)d->at_bytes);
    d->at_bytes += done > 0 ? (size_t)done : 0;
    return done;
}

SIM_WRAP(int, fallocate64, int fd, int mode, off_t offset, off_t count) {
    struct sim_node *node;
    const struct sim_descriptor *d = sim_files_descriptor(fd, &node);
    if (!d)
        return __real_fallocate64(fd, mode, offset, count);
    if (may_change(node, true))
        return -1;
    if ((size_t)(offset + count) > d->file->size_bytes)
        sim_file_resize(d->file, (size_t)(offset + count));
    return 0;
}

SIM_WRAP(int, fsync, int fd) {
    struct sim_node *node;
    const struct sim_descriptor *d = sim_files_descriptor(fd, &node);
    if (!d)
        return __real_fsync(fd);
    sim_thread_sleep(sim_disk_synced_ns(sim_storage_running, node));
    if (may_change(node, false))
        return -1;
    if (d->file->is_directory)
        sim_disk_sync_names(&node->storage->disk, d->path);
    else
        sim_file_sync(d->file);
    return 0;
}

SIM_WRAP(int, fdatasync, int fd) {
    return fd < FIRST_FD ? __real_fdatasync(fd) : __wrap_fsync(fd);
}

/* ---- names ---- */

static int describe(const struct sim_file *file, bool is_linked, struct stat *ret_status) {
    if (!file)
        return fail(ENOENT);
    *ret_status = (struct stat){.st_mode = file->is_directory ? S_IFDIR : S_IFREG,
                                .st_nlink = is_linked,
                                .st_size = (off_t)file->size_bytes};
    return 0;
}

SIM_WRAP(int, fstat64, int fd, struct stat *ret_status) {
    struct sim_node *node;
    const struct sim_descriptor *d = sim_files_descriptor(fd, &node);
    return d ? describe(d->file, sim_disk_is_linked(&node->storage->disk, d->file), ret_status)
             : __real_fstat64(fd, ret_status);
}

SIM_WRAP(int, fstatat64, int directory_fd, const char *path, struct stat *ret_status, int flags) {
    struct place place;
    return locate(directory_fd, path, &place)
               ? describe(file_at(&place), true, ret_status)
               : __real_fstatat64(directory_fd, path, ret_status, flags);
}

SIM_WRAP(int, stat64, const char *path, struct stat *ret_status) {
    return __wrap_fstatat64(AT_FDCWD, path, ret_status, 0);
}

SIM_WRAP(int, access, const char *path, int mode) {
    struct place place;
    if (!locate(AT_FDCWD, path, &place))
        return __real_access(path, mode);
    return file_at(&place) ? 0 : fail(ENOENT);
}

SIM_WRAP(int, mkdir, const char *path, mode_t mode) {
    struct place place;
    if (!locate(AT_FDCWD, path, &place))
        return __real_mkdir(path, mode);
    if (file_at(&place))
        return fail(EEXIST);
    if (may_change(place.node, true))
        return -1;
    sim_disk_create(place.disk, place.path, true);
    return 0;
}

static int move(const struct place *from, const char *to) {
    if (!file_at(from))
        return fail(ENOENT);
    if (may_change(from->node, false))
        return -1;
    return sim_disk_rename(from->disk, from->path, to) ? 0 : fail(ENOENT);
}

SIM_WRAP(int, renameat, int from_fd, const char *from_path, int to_fd, const char *to_path) {
    struct place from, to;
    return locate(from_fd, from_path, &from) && locate(to_fd, to_path, &to)
               ? move(&from, to.path)
               : __real_renameat(from_fd, from_path, to_fd, to_path);
}

SIM_WRAP(int, rename, const char *from_path, const char *to_path) {
    return __wrap_renameat(AT_FDCWD, from_path, AT_FDCWD, to_path);
}

SIM_WRAP(int, unlinkat, int directory_fd, const char *path, int flags) {
    struct place place;
    return locate(directory_fd, path, &place) ? move(&place, "")
                                              : __real_unlinkat(directory_fd, path, flags);
}

SIM_WRAP(int, unlink, const char *path) {
    return __wrap_unlinkat(AT_FDCWD, path, 0);
}

/* ---- listings: a storage seed lists no real directory ---- */

SIM_WRAP(DIR *, fdopendir, int fd) {
    struct sim_node *node;
    const struct sim_descriptor *d = sim_files_descriptor(fd, &node);
    if (!d)
        return __real_fdopendir(fd);
    const struct sim_names *names = &node->storage->disk.cached;
    struct listing *listing = calloc(1, sizeof *listing + names->count * sizeof *listing->names);
    if (!listing)
        abort();
    listing->fd = fd;
    for (uint32_t i = 0; i < names->count; i++) {
        const char *name = sim_disk_name_in(names->at[i].path, d->path);
        if (name)
            strcpy(listing->names[listing->count++], name);
    }
    return (DIR *)listing;
}

SIM_WRAP(DIR *, opendir, const char *path) {
    struct place place;
    if (!locate(AT_FDCWD, path, &place))
        return __real_opendir(path);
    int fd = open_place(&place, O_RDONLY);
    return fd < 0 ? NULL : __wrap_fdopendir(fd);
}

SIM_WRAP(struct dirent *, readdir64, DIR *stream) {
    struct listing *listing = (struct listing *)stream;
    if (!sim_storage_running)
        return __real_readdir64(stream);
    if (listing->next == listing->count)
        return NULL;
    strcpy(listing->entry.d_name, listing->names[listing->next++]);
    return &listing->entry;
}

SIM_WRAP(int, dirfd, DIR *stream) {
    return sim_storage_running ? ((struct listing *)stream)->fd : __real_dirfd(stream);
}

SIM_WRAP(int, closedir, DIR *stream) {
    if (!sim_storage_running)
        return __real_closedir(stream);
    int fd = __wrap_dirfd(stream);
    free(stream);
    return __wrap_close(fd);
}
