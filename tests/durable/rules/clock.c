#include "clock.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define NS_PER_MS UINT64_C(1000000)

struct alarm {
    struct alarm *next;
    uint64_t due_ms;
    struct loop *loop;
    struct loop_timer *timer; /* may be NULL */
    loop_timer_handler handler;
    void *context;
};

uint32_t now_ms = CLOCK_START_MS;
bool clock_traces;
static struct alarm *alarms; /* earliest first */

/* Gateways compare the wall clock with the cluster's time. */
/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int clock_gettime(clockid_t clock, struct timespec *ret_time) {
    if (clock != CLOCK_REALTIME)
        return (int)syscall(SYS_clock_gettime, clock, ret_time);
    *ret_time = (struct timespec){now_ms / 1000, (long)(now_ms % 1000 * NS_PER_MS)};
    return 0;
}

void *allocate(size_t size_bytes) {
    void *memory = calloc(1, size_bytes);
    if (!memory)
        abort();
    return memory;
}

void trace(const char *format, ...) {
    if (!clock_traces)
        return;
    va_list arguments;
    va_start(arguments, format);
    printf("%7u ", now_ms);
    vprintf(format, arguments);
    putchar('\n');
    va_end(arguments);
}

static void add(struct alarm alarm) {
    struct alarm **at = &alarms;
    while (*at && (*at)->due_ms <= alarm.due_ms)
        at = &(*at)->next;
    alarm.next = *at;
    *at = allocate(sizeof alarm);
    **at = alarm;
}

static struct alarm take(struct alarm **at) {
    const struct alarm alarm = **at;
    free(*at);
    *at = alarm.next;
    if (alarm.timer)
        alarm.timer->set = false;
    return alarm;
}

void clock_after(struct loop *loop, uint32_t delay_ms, loop_timer_handler handler, void *context) {
    add((struct alarm){NULL, now_ms + delay_ms, loop, NULL, handler, context});
}

void clock_run_until(uint32_t end_ms) {
    while (alarms && alarms->due_ms <= end_ms) {
        const struct alarm alarm = take(&alarms);
        if (now_ms < alarm.due_ms)
            now_ms = (uint32_t)alarm.due_ms;
        if (!alarm.loop || !alarm.loop->dead)
            alarm.handler(alarm.context);
    }
    if (now_ms < end_ms)
        now_ms = end_ms;
}

/* ---- common/loop.h ---- */

void loop_timer_clear(struct loop *loop, struct loop_timer *timer) {
    (void)loop;
    if (!timer->set)
        return;
    struct alarm **at = &alarms;
    while ((*at)->timer != timer)
        at = &(*at)->next;
    (void)take(at);
}

void loop_timer_set(struct loop *loop, struct loop_timer *timer, uint64_t delay_ms,
                    loop_timer_handler handler, void *context) {
    uint64_t due_ms = now_ms + delay_ms;
    if (loop && timer == loop->poll_timer && delay_ms)
        due_ms += CLOCK_POLL_MS - due_ms % CLOCK_POLL_MS;
    loop_timer_clear(loop, timer);
    *timer = (struct loop_timer){.due_ns = due_ms * NS_PER_MS, .set = true};
    add((struct alarm){NULL, due_ms, loop, timer, handler, context});
}

uint64_t loop_now_ns(const struct loop *loop) {
    (void)loop;
    return now_ms * NS_PER_MS;
}
