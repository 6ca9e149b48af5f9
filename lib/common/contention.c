#include "common/contention.h"

#include <fcntl.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"

#define AWAY_MAX_NS (CONTENTION_WINDOW_NS / 5)
#define LASTING_NS (3 * CONTENTION_WINDOW_NS) /* contention that returns so soon has not ended */
#define WAITING_SHARE 8

static void hold(struct contention *c, uint64_t now_ns) {
    if (c->hold_ns < CONTENTION_HOLD_MAX_NS)
        c->hold_ns = c->hold_ns ? 2 * c->hold_ns : CONTENTION_WINDOW_NS;
    c->until_ns = now_ns + c->hold_ns;
}

void contention_record(struct contention *c, uint64_t start_ns, uint64_t end_ns) {
    if (end_ns - start_ns < CONTENTION_LONG_YIELD_NS || contention_is_high(c, start_ns))
        return;
    if (start_ns >= c->window_end_ns) {
        c->window_end_ns = start_ns + CONTENTION_WINDOW_NS;
        c->away_ns = 0;
    }
    c->away_ns += end_ns - start_ns;
    if (c->away_ns < AWAY_MAX_NS)
        return;
    if (start_ns - c->until_ns >= LASTING_NS)
        c->hold_ns = 0;
    hold(c, end_ns);
}

void contention_renew(struct contention *c, uint64_t now_ns, uint64_t waited_ns) {
    if (waited_ns >= c->hold_ns / WAITING_SHARE)
        hold(c, now_ns);
}

/* The second number in the file is the time that the thread has spent on a run queue. */
static uint64_t read_run_delay_ns(void) {
    char text[64] = "";
    int fd = open("/proc/thread-self/schedstat", O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return 0;
    const char *second = read(fd, text, sizeof text - 1) > 0 ? strchr(text, ' ') : NULL;
    close(fd);
    return second ? strtoull(second, NULL, 10) : 0;
}

bool contention_decide(struct contention *c, uint64_t now_ns) {
    uint64_t before_ns = c->run_delay_ns;
    c->run_delay_ns = read_run_delay_ns();
    if (!contention_is_high(c, now_ns) && c->run_delay_ns > before_ns)
        contention_renew(c, now_ns, c->run_delay_ns - before_ns);
    return contention_is_high(c, now_ns);
}

uint64_t contention_yield(struct contention *c, uint64_t now_ns) {
    sched_yield();
    uint64_t end_ns = clock_read_ns(CLOCK_MONOTONIC);
    contention_record(c, now_ns, end_ns);
    return end_ns;
}
