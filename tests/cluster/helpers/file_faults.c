/* Loaded before libc (LD_PRELOAD). Each fault lasts while the file $FILE_FAULTS.KIND exists:
 *
 *   open       a key file cannot be opened (EMFILE)
 *   read       a key file cannot be read (EIO)
 *   snapshot   a new snapshot does not finish its sync
 *
 * With $STORE_FAULT, which is "NUMBER ERRNO DIRECTORY", that operation on the store in the directory fails. An operation is a
 * listing or the opening of an object. All processes count them, by adding a line to $FILE_FAULTS.operations. */
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static bool has_fault(const char *kind) {
    char path[PATH_MAX];
    const char *prefix = getenv("FILE_FAULTS");
    snprintf(path, sizeof path, "%s.%s", prefix ? prefix : "", kind);
    return prefix && access(path, F_OK) == 0;
}

static bool path_contains(int fd, const char *part) {
    char link[32], path[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return readlink(link, path, sizeof path - 1) > 0 && strstr(path, part);
}

static bool fails_store_operation(const char *path, bool is_listing) {
    char *store = getenv("STORE_FAULT"), log_path[PATH_MAX];
    if (!store)
        return false;
    const long number = strtol(store, &store, 10), error = strtol(store, &store, 10);
    const size_t store_bytes = strlen(++store);
    if (strncmp(path, store, store_bytes) != 0 || path[store_bytes] != '/' ||
        (is_listing && path[store_bytes + 1]))
        return false;

    snprintf(log_path, sizeof log_path, "%s.operations", getenv("FILE_FAULTS"));
    FILE *log = fopen(log_path, "a+e");
    if (!log || fprintf(log, "%s\n", path + store_bytes) < 0 || fseek(log, 0, SEEK_SET))
        abort();
    long count = 0;
    for (int letter; (letter = fgetc(log)) != EOF;)
        count += letter == '\n';
    (void)fclose(log);
    errno = (int)error;
    return count == number;
}

DIR *opendir(const char *path) {
    typeof(opendir) *real;
    *(void **)&real = dlsym(RTLD_NEXT, "opendir");
    return fails_store_operation(path, true) ? NULL : real(path);
}

int open64(const char *path, int flags, ...) {
    va_list arguments;
    va_start(arguments, flags);
    const bool has_mode = (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE;
    const mode_t mode = has_mode ? va_arg(arguments, mode_t) : 0;
    va_end(arguments);
    if (strstr(path, "/keys/") && has_fault("open")) {
        errno = EMFILE;
        return -1;
    }
    if (fails_store_operation(path, false))
        return -1;
    return (int)syscall(SYS_openat, AT_FDCWD, path, flags, mode);
}

ssize_t pread64(int fd, void *bytes, size_t count, off64_t offset) {
    if (has_fault("read") && path_contains(fd, "/keys/")) {
        errno = EIO;
        return -1;
    }
    return syscall(SYS_pread64, fd, bytes, count, offset);
}

static int sync_later(long call, int fd) {
    while (has_fault("snapshot") && path_contains(fd, "snapshot.new"))
        usleep(10000);
    return (int)syscall(call, fd);
}

int fdatasync(int fd) {
    return sync_later(SYS_fdatasync, fd);
}

int fsync(int fd) {
    return sync_later(SYS_fsync, fd);
}
