/* Makes a node whose logical time runs ahead, for tests of days and months. The file FAST_CLOCK_FILE
 * holds a logical time as a uint64. While the leader's clock is behind it, each epoch advances the
 * clock by up to 25 s: a gap of more than 30 s would count as an outage, and would not age keys. */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "dataplane/replica/internal.h"
#include "proto/minmax.h"

#define STEP_US UINT64_C(25000000)

static const volatile uint64_t *target_us;

__attribute__((constructor)) static void map_file(void) {
    const char *path = getenv("FAST_CLOCK_FILE");
    const int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (fd < 0)
        abort();
    target_us = mmap(NULL, sizeof *target_us, PROT_READ, MAP_SHARED, fd, 0);
    if (target_us == MAP_FAILED || close(fd) != 0)
        abort();
}

static uint64_t step_us(const struct replica *r) {
    const uint64_t target = *target_us;
    return target > r->clock.time_us ? min_of(target - r->clock.time_us, STEP_US) : 0;
}

uint64_t __real_replica_clock_read(struct replica *r);
uint64_t __real_replica_clock_look(const struct replica *r);
uint64_t __wrap_replica_clock_read(struct replica *r);
uint64_t __wrap_replica_clock_look(const struct replica *r);

uint64_t __wrap_replica_clock_read(struct replica *r) {
    r->clock.time_us += step_us(r);
    return __real_replica_clock_read(r);
}

uint64_t __wrap_replica_clock_look(const struct replica *r) {
    return __real_replica_clock_look(r) + step_us(r);
}
