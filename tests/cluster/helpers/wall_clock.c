/* Loaded before libc (LD_PRELOAD): wall clocks show as many seconds more as the file
 * WALL_CLOCK_FILE holds, an int64, also while the process runs. Monotonic clocks are as they are.
 * With WALL_CLOCK_COARSE set, it shifts the clock of clock_now_ms instead, on which timeouts run.
 */
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static const volatile int64_t *shift_s;
static bool shifts_coarse;

__attribute__((constructor)) static void open_file(void) {
    const char *path = getenv("WALL_CLOCK_FILE");
    int fd = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    void *map = fd < 0 ? MAP_FAILED : mmap(NULL, sizeof *shift_s, PROT_READ, MAP_SHARED, fd, 0);
    shifts_coarse = getenv("WALL_CLOCK_COARSE") != NULL;
    if (map != MAP_FAILED)
        shift_s = map;
    if (fd >= 0)
        close(fd);
}

int clock_gettime(clockid_t id, struct timespec *time) {
    int failed = (int)syscall(SYS_clock_gettime, id, time);
    const bool is_wall = id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE;
    if (!failed && shift_s && (shifts_coarse ? id == CLOCK_MONOTONIC_COARSE : is_wall))
        time->tv_sec += *shift_s;
    return failed;
}
