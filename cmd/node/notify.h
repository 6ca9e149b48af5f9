/* notify: tells the service manager (systemd) that the process is ready, lives and ends.
 *
 *   notify_open --> notify_beat, again and again: READY=1 once the dataplane runs, WATCHDOG=1 as
 *   long as it gets on, STATUS=... when that changes --> notify_stopping
 *
 * The messages go through sd_notify(3). A watchdog that is fed by a timer proves nothing: it is fed only while
 * the slowest thread of the dataplane has begun a pass within half of the watchdog's time. Else it
 * is withheld, the manager kills the process, and that is a fail-stop like any other.
 *
 * Threads: one.
 * Errors: none; without a manager everything is a no-op, a lost datagram comes again. */
#ifndef MAROON_NOTIFY_H
#define MAROON_NOTIFY_H

#include <stdbool.h>
#include <stdint.h>

#define NOTIFY_STATUS_BYTES 160

struct notify {
    uint64_t watchdog_us; /* 0: none */
    bool ready, withheld;
    char status[NOTIFY_STATUS_BYTES];
};

/* Reads $WATCHDOG_USEC and $WATCHDOG_PID. */
void notify_open(struct notify *ret_notify);

/* `pass_ns`: when the slowest thread of the dataplane began its last pass, 0: it has not begun one;
 * of the same clock as `now_ns`. `status`: a line for people. Returns ms until it wants to be
 * called again. */
uint32_t notify_beat(struct notify *notify, uint64_t now_ns, uint64_t pass_ns, const char *status);

/* While the process starts: it may take `us` more from now on. */
void notify_extend_timeout(uint64_t us);

void notify_stopping(void);

#endif
