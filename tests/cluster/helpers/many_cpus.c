/* Loaded before libc (LD_PRELOAD): this process may run on each of CPU_SETSIZE (1,024) CPUs. */
#include <errno.h>
#include <sched.h>
#include <string.h>

int sched_getaffinity(pid_t pid, size_t size, cpu_set_t *cpus) {
    (void)pid;
    if (size < sizeof *cpus) {
        errno = EINVAL; /* as the kernel refuses a set that is too small */
        return -1;
    }
    memset(cpus, 0xff, sizeof *cpus);
    return 0;
}
