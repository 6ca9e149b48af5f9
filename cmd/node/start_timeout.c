#include "node/start_timeout.h"

#include <sys/resource.h>

#include "common/clock.h"
#include "node/notify.h"

#define INTERVAL_US UINT64_C(1000000)
#define EXTENSION_US UINT64_C(60000000)
#define BUSY_US (INTERVAL_US / 20) /* more than a process takes that only polls */

struct work {
    uint64_t cpu_us;
    long blocks;
};

static struct work work_so_far(void) {
    struct rusage usage = {0};
    (void)getrusage(RUSAGE_SELF, &usage);
    return (struct work){clock_read_us(CLOCK_PROCESS_CPUTIME_ID),
                         usage.ru_inblock + usage.ru_oublock};
}

static void *watch(void *context) {
    struct start_timeout *timeout = context;
    for (struct work before = work_so_far();;) {
        const struct timespec until = clock_deadline(INTERVAL_US);
        if (sem_clockwait(&timeout->stop, CLOCK_MONOTONIC, &until) == 0)
            return NULL;
        const struct work now = work_so_far();
        if (now.cpu_us - before.cpu_us >= BUSY_US || now.blocks != before.blocks ||
            timeout->is_unlimited)
            notify_extend_timeout(EXTENSION_US);
        before = now;
    }
}

void start_timeout_begin(struct start_timeout *ret_timeout) {
    ret_timeout->is_unlimited = false;
    (void)sem_init(&ret_timeout->stop, 0, 0);
    ret_timeout->is_running = pthread_create(&ret_timeout->thread, NULL, watch, ret_timeout) == 0;
}

void start_timeout_end(struct start_timeout *timeout) {
    (void)sem_post(&timeout->stop);
    if (timeout->is_running)
        (void)pthread_join(timeout->thread, NULL);
    (void)sem_destroy(&timeout->stop);
}
