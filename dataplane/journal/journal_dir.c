#include "dataplane/journal/journal_dir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/mutant.h"

#define ZERO_BYTES (1u << 20)
#define ZERO_SLOWLY_BYTES (256u << 10)
#define LOCK_TRIES 1000 /* of 10 ms, for a dead process's last writes */

int journal_say(char text[JOURNAL_TEXT_BYTES], int error, const char *path, const char *format,
                ...) {
    int length = snprintf(text, JOURNAL_TEXT_BYTES, "journal %.200s: ", path);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text + length, (size_t)(JOURNAL_TEXT_BYTES - length), format, arguments);
    va_end(arguments);
    return error;
}

int journal_errno_error(int number) {
    if (number == EACCES || number == EPERM || number == EROFS)
        return MRN_ERR_DENIED;
    return number == ENOENT ? MRN_ERR_NOT_FOUND : MRN_ERR_IO;
}

void journal_segment_name(char name[32], uint64_t segment) {
    snprintf(name, 32, "segment-%016" PRIx64, segment);
}

static int say_errno(struct journal_dir *dir, char *text, const char *what, const char *name) {
    int number = errno;
    return journal_say(text, journal_errno_error(number), dir->path, "can't %s %s: %s", what, name,
                       strerror(number));
}

int journal_dir_open(struct journal_dir *dir, const char *path, int writable, int make,
                     const struct journal_faults *faults, char text[JOURNAL_TEXT_BYTES]) {
    memset(dir, 0, sizeof(*dir));
    dir->path = path;
    dir->faults = faults;
    dir->writable = writable;
    dir->from_disk = 1;
    dir->fd = -1;
    if (make && mkdir(path, 0700) && errno != EEXIST)
        return say_errno(dir, text, "make", "the directory");
    dir->fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir->fd < 0)
        return say_errno(dir, text, "open", "the directory");
    if (flock(dir->fd, (writable ? LOCK_EX : LOCK_SH) | LOCK_NB)) {
        int locked = errno == EWOULDBLOCK;
        int error = locked ? journal_say(text, MRN_ERR_EXISTS, path,
                                         "in use by another process; stop that one first")
                           : say_errno(dir, text, "lock", "the directory");
        journal_dir_close(dir);
        return error;
    }
    return 0;
}

int journal_dir_look(struct journal_dir *dir, const char *path, char text[JOURNAL_TEXT_BYTES]) {
    memset(dir, 0, sizeof(*dir));
    dir->path = path;
    dir->fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return dir->fd < 0 ? say_errno(dir, text, "open", "the directory") : 0;
}

void journal_dir_close(struct journal_dir *dir) {
    if (dir->fd >= 0)
        close(dir->fd);
    dir->fd = -1;
}

/* What a killed process wrote goes to the disk first; then the file's pages are dropped. */
static int drop_cache(struct journal_dir *dir, int fd, const char *name, char *text) {
    if (!dir->from_disk)
        return 0;
    if (fdatasync(fd))
        return say_errno(dir, text, "sync", name);
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED); /* refused where there is no cache */
    return 0;
}

/* Some file systems keep names safe by themselves and refuse this for a directory. */
static int sync_names(struct journal_dir *dir) {
    return fsync(dir->fd) && errno != EINVAL && errno != EOPNOTSUPP;
}

/* Its own position: `fd` keeps none. */
static int dir_list(struct journal_dir *dir, DIR **ret_stream, char *text) {
    int copy = openat(dir->fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *stream = copy < 0 ? NULL : fdopendir(copy);
    if (!stream) {
        int error = say_errno(dir, text, "list", "the directory");
        if (copy >= 0)
            close(copy);
        return error;
    }
    *ret_stream = stream;
    return 0;
}

/* Is there a file whose name begins so? */
static int dir_holds(struct journal_dir *dir, const char *prefix, int *ret_holds, char *text) {
    DIR *stream = NULL;
    int error = dir_list(dir, &stream, text);
    if (error)
        return error;
    *ret_holds = 0;
    for (struct dirent *entry; (entry = readdir(stream));)
        if (!strncmp(entry->d_name, prefix, strlen(prefix)))
            *ret_holds = 1;
    closedir(stream);
    return 0;
}

/* A slot that cannot be read, or belongs to the other file, is zero. Returns 0 or an errno. */
static int read_slots(struct journal_dir *dir, const char *name, bool from_disk,
                      struct journal_store_slot ret_slots[JOURNAL_STORE_SLOTS]) {
    memset(ret_slots, 0, JOURNAL_STORE_SLOTS * sizeof *ret_slots);
    int fd = openat(dir->fd, name, O_RDONLY | O_CLOEXEC), number = 0;
    if (fd < 0)
        return errno;
    if (from_disk && fdatasync(fd))
        number = errno;
    if (from_disk)
        (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    const bool is_promise = !strcmp(name, "promise"); /* which binds even if it is not stable */
    for (int i = 0; (!number || is_promise) && i < JOURNAL_STORE_SLOTS; i++) {
        (void)!pread(fd, &ret_slots[i], sizeof *ret_slots, (off_t)i * JOURNAL_BLOCK_BYTES);
        if (ret_slots[i].is_promise != is_promise && !MUTANT(repair_slots_confused))
            memset(&ret_slots[i], 0, sizeof *ret_slots);
    }
    close(fd);
    return number;
}

bool journal_dir_slots_intact(struct journal_dir *dir, const char *name) {
    struct journal_store_slot slots[JOURNAL_STORE_SLOTS];
    const int number = read_slots(dir, name, true, slots);
    if (number && number != EIO && number != ENOENT)
        return true; /* not the file's fault */
    return journal_store_intact(&slots[0]) && journal_store_intact(&slots[1]);
}

static bool read_promise(struct journal_dir *dir, struct journal_store_slot *ret_slot) {
    struct journal_store_slot slots[JOURNAL_STORE_SLOTS];
    (void)read_slots(dir, "promise", dir->from_disk, slots);
    const int best = journal_store_choose(slots);
    if (best >= 0)
        *ret_slot = slots[best];
    return best >= 0 && ret_slot->promise.length_bytes <= sizeof ret_slot->promise.bytes;
}

struct journal_promise journal_dir_promise(struct journal_dir *dir) {
    struct journal_store_slot slot;
    return read_promise(dir, &slot) && slot.identity.incarnation == dir->store.identity.incarnation
               ? slot.promise
               : (struct journal_promise){0};
}

static bool parse_segment(const char *name, uint64_t *ret_segment) {
    unsigned long long number = 0;
    int end = 0;
    const bool parses = sscanf(name, "segment-%16llx%n", &number, &end) == 1 && !name[end];
    *ret_segment = number;
    return parses;
}

/* The first position is unknown, so the journal starts with a hole unless it is complete. */
static bool rebuild_store(struct journal_dir *dir) {
    struct journal_store_slot slot;
    char text[JOURNAL_TEXT_BYTES];
    DIR *stream = NULL;
    if (!read_promise(dir, &slot) || !journal_store_repairs(&slot) || dir_list(dir, &stream, text))
        return false;
    struct journal_store_slot *store = &dir->store;
    *store = (struct journal_store_slot){.version = slot.version,
                                         .identity = slot.identity,
                                         .segment_bytes = slot.segment_bytes,
                                         .stable_below = 1};
    uint64_t segment;
    for (struct dirent *entry; (entry = readdir(stream));) {
        if (!parse_segment(entry->d_name, &segment))
            continue;
        if (!store->segment_end || segment < store->segment_begin)
            store->segment_begin = segment;
        if (segment >= store->segment_end)
            store->segment_end = segment + 1;
    }
    closedir(stream);
    dir->store_is_lost = true;
    return true;
}

int journal_dir_load(struct journal_dir *dir, char text[JOURNAL_TEXT_BYTES]) {
    struct journal_store_slot slots[JOURNAL_STORE_SLOTS];
    errno = read_slots(dir, "store", dir->from_disk, slots);
    const bool is_missing = errno == ENOENT;
    if (errno && !is_missing)
        return say_errno(dir, text, "read", "store");
    const int best = journal_store_choose(slots);
    if (best == MRN_ERR_MISMATCH)
        return journal_say(text, MRN_ERR_MISMATCH, dir->path,
                           "store has format version %u, this program reads up to %u: start "
                           "the program that wrote it",
                           slots[0].version > slots[1].version ? slots[0].version
                                                               : slots[1].version,
                           journal_store_newest());
    if (best >= 0)
        dir->store = slots[best];
    /* The writes that raised its version may have been lost. */
    if (best >= 0 && !journal_store_repairs(&dir->store) && read_promise(dir, slots) &&
        slots->identity.incarnation == dir->store.identity.incarnation &&
        journal_store_repairs(slots))
        dir->store.version = slots->version;
    dir->is_rebuilt = best < 0 && rebuild_store(dir);
    if (best >= 0 || dir->is_rebuilt)
        return 0;
    if (!is_missing)
        return journal_say(
            text, MRN_ERR_CORRUPT, dir->path,
            "file store, offset 0 and 4096: both copies fail their checksum" JOURNAL_ADVICE);
    int holds = 0;
    int error = dir_holds(dir, "segment-", &holds, text);
    if (error)
        return error;
    return holds ? journal_say(text, MRN_ERR_CORRUPT, dir->path,
                               "file store is missing, but there are segments" JOURNAL_ADVICE)
                 : journal_say(text, MRN_ERR_NOT_FOUND, dir->path, "there is no store");
}

static int write_slots(struct journal_dir *dir, const char *name, int fd,
                       struct journal_store_slot *slot, char *text) {
    journal_store_seal(slot);
    for (int i = 0; i < JOURNAL_STORE_SLOTS; i++) {
        errno = journal_fault(dir->faults, JOURNAL_OP_STORE, 0, (uint64_t)i * JOURNAL_BLOCK_BYTES);
        if (errno)
            return say_errno(dir, text, "write", name);
        ssize_t length = pwrite(fd, slot, sizeof(*slot), (off_t)i * JOURNAL_BLOCK_BYTES);
        if (length >= 0 && length != sizeof(*slot))
            errno = ENOSPC;
        if (length != sizeof(*slot) || fdatasync(fd))
            return say_errno(dir, text, "write", name);
    }
    return 0;
}

static int create_slots(struct journal_dir *dir, const char *name, struct journal_store_slot *slot,
                        char *text) {
    char half[32];
    snprintf(half, sizeof half, "%s.new", name);
    int fd = openat(dir->fd, half, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        return say_errno(dir, text, "make", name);
    int error = write_slots(dir, name, fd, slot, text);
    close(fd);
    if (!error && (renameat(dir->fd, half, dir->fd, name) || sync_names(dir)))
        error = say_errno(dir, text, "make", name);
    return error;
}

int journal_dir_create(struct journal_dir *dir, const struct journal_identity *identity,
                       uint64_t segment_bytes, char text[JOURNAL_TEXT_BYTES]) {
    memset(&dir->store, 0, sizeof(dir->store));
    dir->store.identity = *identity;
    dir->store.segment_bytes = segment_bytes;
    dir->store.update = 1;
    return create_slots(dir, "store", &dir->store, text);
}

int journal_dir_save(struct journal_dir *dir, char text[JOURNAL_TEXT_BYTES]) {
    dir->store.update++;
    if (dir->store_is_lost) {
        dir->store_is_lost = false;
        return create_slots(dir, "store", &dir->store, text);
    }
    int fd = openat(dir->fd, "store", O_RDWR | O_CLOEXEC);
    if (fd < 0)
        return say_errno(dir, text, "open", "store");
    int error = write_slots(dir, "store", fd, &dir->store, text);
    close(fd);
    return error;
}

/* The writer syncs each write, so the file needs no O_DIRECT. */
int journal_dir_open_promise(struct journal_dir *dir, struct journal_store_slot *ret_slot,
                             int *ret_fd, char text[JOURNAL_TEXT_BYTES]) {
    struct journal_store_slot slots[JOURNAL_STORE_SLOTS];
    const bool is_current = !read_slots(dir, "promise", true, slots) &&
                            journal_store_intact(&slots[0]) && journal_store_intact(&slots[1]) &&
                            slots[0].identity.incarnation == dir->store.identity.incarnation &&
                            !memcmp(&slots[0].promise, &slots[1].promise, sizeof slots[0].promise);
    *ret_slot = (struct journal_store_slot){.version = dir->store.version,
                                            .identity = dir->store.identity,
                                            .segment_bytes = dir->store.segment_bytes,
                                            .is_promise = 1,
                                            .promise = journal_dir_promise(dir)};
    if (is_current)
        ret_slot->update = slots[0].update > slots[1].update ? slots[0].update : slots[1].update;
    int error = is_current ? 0 : create_slots(dir, "promise", ret_slot, text);
    if (!error && (*ret_fd = openat(dir->fd, "promise", O_RDWR | O_CLOEXEC)) < 0)
        error = say_errno(dir, text, "open", "promise");
    return error;
}

int journal_dir_clean(struct journal_dir *dir, char text[JOURNAL_TEXT_BYTES]) {
    DIR *stream = NULL;
    int error = dir_list(dir, &stream, text);
    if (error)
        return error;
    dir->spare_count = 0;
    for (struct dirent *entry; !error && (entry = readdir(stream));) {
        const char *name = entry->d_name;
        size_t length = strlen(name);
        int half = length > 4 && !strcmp(name + length - 4, ".new");
        uint64_t segment;
        /* A released segment whose deletion a crash prevented. */
        int old = parse_segment(name, &segment) && segment < dir->store.segment_begin;
        if (!strncmp(name, "spare-", 6))
            dir->spare_count++;
        if ((half || old) && unlinkat(dir->fd, name, 0))
            error = say_errno(dir, text, "remove", name);
    }
    closedir(stream);
    if (!error && !MUTANT(journal_names_unsynced) && sync_names(dir))
        error = say_errno(dir, text, "sync", "the directory");
    return error;
}

/* Opens with O_DIRECT, or without where the file system refuses it. */
static int open_data(struct journal_dir *dir, const char *name, int flags) {
    if (!dir->buffered_errno) {
        errno = journal_fault(dir->faults, JOURNAL_OP_DIRECT, 0, 0);
        int fd = errno ? -1 : openat(dir->fd, name, flags | O_DIRECT | O_CLOEXEC, 0600);
        if (fd >= 0 || (errno != EINVAL && errno != EOPNOTSUPP))
            return fd;
        dir->buffered_errno = errno;
    }
    return openat(dir->fd, name, flags | O_CLOEXEC, 0600);
}

static int lock_segment(struct journal_dir *dir, int fd, const char *name, char *text) {
    const struct timespec pause = {.tv_nsec = 10 * 1000 * 1000};
    for (int i = 0; i < LOCK_TRIES; i++) {
        if (!flock(fd, LOCK_EX | LOCK_NB))
            return 0;
        if (errno != EWOULDBLOCK)
            break;
        nanosleep(&pause, NULL);
    }
    return say_errno(dir, text, "lock", name);
}

static int check_segment(struct journal_dir *dir, int fd, uint64_t segment, const char *name,
                         char *text) {
    struct stat status;
    if (fstat(fd, &status))
        return say_errno(dir, text, "look at", name);
    if ((uint64_t)status.st_size != dir->store.segment_bytes)
        return journal_say(text, MRN_ERR_CORRUPT, dir->path,
                           "file %s has %" PRIu64 " bytes instead of %" PRIu64 JOURNAL_ADVICE, name,
                           (uint64_t)status.st_size, dir->store.segment_bytes);
    struct journal_segment_header *header = aligned_alloc(JOURNAL_BLOCK_BYTES, sizeof(*header));
    if (!header)
        return journal_say(text, MRN_ERR_NO_MEMORY, dir->path, "no memory");
    ssize_t length = pread(fd, header, sizeof(*header), 0);
    int error = 0;
    const char *wrong = NULL;
    if (length != sizeof(*header))
        error = say_errno(dir, text, "read", name);
    else
        wrong = journal_segment_header_wrong(header, dir->store.identity.incarnation, segment,
                                             dir->store.segment_bytes);
    if (wrong)
        error = journal_say(text, MRN_ERR_CORRUPT, dir->path,
                            "file %s, offset 0: the header %s" JOURNAL_ADVICE, name, wrong);
    int number = errno;
    free(header);
    errno = number; /* of a read that failed */
    return error;
}

/* It was opened with O_DIRECT, and what was asked of it is refused: some file systems say it only
 * then. 1: from now on without. */
static int refuses_direct(struct journal_dir *dir, int number) {
    if (number != EINVAL || dir->buffered_errno)
        return 0;
    dir->buffered_errno = number;
    return 1;
}

/* With `ret_is_intact`, a segment that fails its check is no error. */
static int open_segment(struct journal_dir *dir, uint64_t segment, int *ret_fd, bool *ret_is_intact,
                        char *text) {
    char name[32];
    journal_segment_name(name, segment);
    int fd = open_data(dir, name, dir->writable ? O_RDWR : O_RDONLY);
    if (fd < 0 && errno == ENOENT)
        return journal_say(text, MRN_ERR_NOT_FOUND, dir->path,
                           "file %s is missing (segments %" PRIx64 " to %" PRIx64
                           " must be there)" JOURNAL_ADVICE,
                           name, dir->store.segment_begin, dir->store.segment_end - 1);
    if (fd < 0)
        return say_errno(dir, text, "open", name);
    int error = dir->writable ? lock_segment(dir, fd, name, text) : 0;
    if (!error)
        error = drop_cache(dir, fd, name, text);
    if (!error) {
        errno = 0;
        error = check_segment(dir, fd, segment, name, text);
        if (error == MRN_ERR_IO && refuses_direct(dir, errno)) {
            close(fd);
            return open_segment(dir, segment, ret_fd, ret_is_intact, text);
        }
        if (ret_is_intact && error != MRN_ERR_NO_MEMORY) {
            *ret_is_intact = !error;
            error = 0;
        }
    }
    if (error)
        close(fd);
    else
        *ret_fd = fd;
    return error;
}

int journal_dir_segment(struct journal_dir *dir, uint64_t segment, int *ret_fd,
                        char text[JOURNAL_TEXT_BYTES]) {
    return open_segment(dir, segment, ret_fd, NULL, text);
}

int journal_dir_segment_as_is(struct journal_dir *dir, uint64_t segment, int *ret_fd,
                              bool *ret_is_intact, char text[JOURNAL_TEXT_BYTES]) {
    char why[JOURNAL_TEXT_BYTES];
    *ret_fd = -1;
    *ret_is_intact = false;
    const int error = open_segment(dir, segment, ret_fd, ret_is_intact, why);
    if (!error || error == MRN_ERR_NOT_FOUND)
        return 0;
    memcpy(text, why, sizeof why);
    return error;
}

static int read_blocks(const struct journal_dir *dir, int fd, uint64_t segment, uint64_t block,
                       uint64_t count, void *into) {
    const uint64_t offset = block * JOURNAL_BLOCK_BYTES, bytes = count * JOURNAL_BLOCK_BYTES;
    int number = fd < 0 ? ENOENT : journal_fault(dir->faults, JOURNAL_OP_READ, segment, offset);
    if (number)
        return number;
    ssize_t length = pread(fd, into, bytes, (off_t)offset);
    if (length < 0)
        return errno;
    return (uint64_t)length == bytes ? 0 : EIO;
}

int journal_dir_read(const struct journal_dir *dir, int fd, uint64_t segment, uint64_t block,
                     uint64_t count, struct journal_block *ret_blocks) {
    int last_number = 0;
    if (!read_blocks(dir, fd, segment, block, count, ret_blocks))
        return 0;
    for (uint64_t i = 0; i < count; i++) {
        const int number = read_blocks(dir, fd, segment, block + i, 1, &ret_blocks[i]);
        if (number) {
            memset(&ret_blocks[i], 0xff, JOURNAL_BLOCK_BYTES);
            last_number = number;
        }
    }
    return last_number;
}

/* Takes any spare as `name`. Returns 1, or 0 when there is none. */
static int take_spare(struct journal_dir *dir, const char *name) {
    int copy = openat(dir->fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *stream = copy < 0 ? NULL : fdopendir(copy);
    int taken = 0;
    if (!stream && copy >= 0)
        close(copy);
    if (!stream)
        return 0;
    for (struct dirent *entry; !taken && (entry = readdir(stream));) {
        struct stat status;
        if (strncmp(entry->d_name, "spare-", 6))
            continue;
        if (fstatat(dir->fd, entry->d_name, &status, AT_SYMLINK_NOFOLLOW) ||
            (uint64_t)status.st_size != dir->store.segment_bytes) {
            unlinkat(dir->fd, entry->d_name, 0);
            continue;
        }
        taken = !renameat(dir->fd, entry->d_name, dir->fd, name);
    }
    closedir(stream);
    return taken;
}

/* Returns 0 or an errno. */
static int write_zeros(int fd, const uint8_t *zeros, uint64_t size_bytes, bool slowly) {
    const uint64_t piece_bytes = slowly ? ZERO_SLOWLY_BYTES : ZERO_BYTES;
    for (uint64_t at = 0; at < size_bytes;) {
        uint64_t left = size_bytes - at;
        ssize_t length = pwrite(fd, zeros, left < piece_bytes ? left : piece_bytes, (off_t)at);
        if (length <= 0)
            return length ? errno : ENOSPC;
        if (slowly && fdatasync(fd))
            return errno;
        at += (uint64_t)length;
    }
    return 0;
}

/* Gives it its size and its header. A spare gets the header only: its old blocks are void, for their
 * checksums are seeded by the old number. */
static int fill_segment(struct journal_dir *dir, int fd, uint64_t segment,
                        enum journal_making *making) {
    const uint64_t size_bytes = dir->store.segment_bytes;
    const size_t zero_bytes = size_bytes < ZERO_BYTES ? size_bytes : ZERO_BYTES;
    uint8_t *zeros = aligned_alloc(JOURNAL_BLOCK_BYTES, zero_bytes);
    int number = zeros ? 0 : ENOMEM;
    /* Room in one piece where the file system can; elsewhere the zeros take it. (posix_fallocate
     * would write single bytes then, which O_DIRECT refuses.) */
    if (!number && *making != JOURNAL_RECYCLED && fallocate(fd, 0, 0, (off_t)size_bytes)) {
        if (errno == ENOSPC || errno == EDQUOT || errno == EFBIG || errno == EIO)
            number = errno;
        else if (*making == JOURNAL_ALLOCATED)
            *making = JOURNAL_ZEROED;
    }
    if (!number && (*making == JOURNAL_ZEROED || *making == JOURNAL_ZEROED_SLOWLY)) {
        memset(zeros, 0, zero_bytes);
        number = write_zeros(fd, zeros, size_bytes, *making == JOURNAL_ZEROED_SLOWLY);
    }
    if (!number) {
        journal_segment_header_set((struct journal_segment_header *)zeros,
                                   dir->store.identity.incarnation, segment, size_bytes);
        ssize_t length = pwrite(fd, zeros, JOURNAL_BLOCK_BYTES, 0);
        if (length != JOURNAL_BLOCK_BYTES || fdatasync(fd))
            number = length < 0 || length == JOURNAL_BLOCK_BYTES ? errno : ENOSPC;
    }
    free(zeros);
    return number;
}

int journal_dir_prepare(struct journal_dir *dir, uint64_t segment, enum journal_making *making,
                        int *ret_fd, char text[JOURNAL_TEXT_BYTES]) {
    char name[32], half[40];
    journal_segment_name(name, segment);
    snprintf(half, sizeof(half), "%s.new", name);
    int number = journal_fault(dir->faults, JOURNAL_OP_PREPARE, segment, 0);
    int recycled = !number && dir->spare_count > 0 && take_spare(dir, half);
    enum journal_making made = recycled ? JOURNAL_RECYCLED : *making;
    if (recycled)
        dir->spare_count--;
    int fd = number ? -1 : open_data(dir, half, O_RDWR | (recycled ? 0 : O_CREAT | O_TRUNC));
    if (!number && fd < 0)
        number = errno;
    if (!number && flock(fd, LOCK_EX | LOCK_NB))
        number = errno;
    if (!number)
        number = fill_segment(dir, fd, segment, &made);
    if (!number && (renameat(dir->fd, half, dir->fd, name) || sync_names(dir)))
        number = errno;
    if (number) {
        if (fd >= 0)
            close(fd);
        unlinkat(dir->fd, half, 0);
        if (refuses_direct(dir, number))
            return journal_dir_prepare(dir, segment, making, ret_fd, text);
        if (number == ENOSPC || number == EDQUOT)
            return journal_say(text, MRN_ERR_IO, dir->path,
                               "disk full: no room for %s (%" PRIu64
                               " bytes); free space on this volume, then restart the node",
                               name, dir->store.segment_bytes);
        errno = number;
        return say_errno(dir, text, "make", name);
    }
    *ret_fd = fd;
    *making = made;
    return 0;
}

int journal_dir_retire(struct journal_dir *dir, uint64_t segment, char text[JOURNAL_TEXT_BYTES]) {
    char name[32], spare[32];
    journal_segment_name(name, segment);
    snprintf(spare, sizeof(spare), "spare-%016" PRIx64, segment);
    int keep = dir->spare_count < dir->spares_max && segment >= dir->suspect_below;
    if (keep ? renameat(dir->fd, name, dir->fd, spare) : unlinkat(dir->fd, name, 0))
        return errno == ENOENT ? 0 : say_errno(dir, text, "release", name);
    dir->spare_count += (uint32_t)keep;
    return 0;
}
