/* Loaded before libc (LD_PRELOAD): each rename, mkdir and exec shortens the file $KILL_COUNTDOWN_FILE by
 * one byte. The process is killed instead of making the call that empties it. */
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static void count_down(void) {
    const char *path = getenv("KILL_COUNTDOWN_FILE");
    struct stat file;
    if (path && !stat(path, &file) && file.st_size && !truncate(path, file.st_size - 1) &&
        file.st_size == 1)
        (void)raise(SIGKILL);
}

int rename(const char *from, const char *to) {
    count_down();
    return renameat(AT_FDCWD, from, AT_FDCWD, to);
}

int mkdir(const char *path, mode_t mode) {
    count_down();
    return mkdirat(AT_FDCWD, path, mode);
}

int execv(const char *path, char *const argv[]) {
    count_down();
    return execve(path, argv, environ);
}
