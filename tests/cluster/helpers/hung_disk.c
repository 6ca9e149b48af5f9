/* Loaded before libc (LD_PRELOAD): syncs do not return while the file $DISK_HANGS_FILE exists. */
#include <errno.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

struct io_uring;
int io_uring_queue_init(unsigned entries, struct io_uring *ring, unsigned flags);

/* Makes the journal write from a thread, through fdatasync. */
int io_uring_queue_init(unsigned entries, struct io_uring *ring, unsigned flags) {
    (void)entries, (void)ring, (void)flags;
    return -ENOSYS;
}

static int sync_later(long call, int fd) {
    const char *path = getenv("DISK_HANGS_FILE");
    while (path && access(path, F_OK) == 0)
        usleep(10000);
    return (int)syscall(call, fd);
}

int fdatasync(int fd) {
    return sync_later(SYS_fdatasync, fd);
}

int fsync(int fd) {
    return sync_later(SYS_fsync, fd);
}
