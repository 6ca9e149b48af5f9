#include "node/notify.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <systemd/sd-daemon.h>

#include "common/log.h"

#define NOT_READY_MS 10
#define STATUS_MS 1000

void notify_open(struct notify *n) {
    *n = (struct notify){0};
    (void)sd_watchdog_enabled(0, &n->watchdog_us);
}

static void feed(struct notify *n, uint64_t now_ns, uint64_t pass_ns) {
    bool gets_on = now_ns < pass_ns + n->watchdog_us * 500;
    if (gets_on)
        (void)sd_notify(0, "WATCHDOG=1");
    if (!gets_on && !n->withheld)
        mrn_log_error("watchdog_withheld", "dataplane_silent_ms=%" PRIu64 " watchdog_ms=%" PRIu64,
                      (now_ns - pass_ns) / 1000000, n->watchdog_us / 1000);
    n->withheld = !gets_on;
}

uint32_t notify_beat(struct notify *n, uint64_t now_ns, uint64_t pass_ns, const char *status) {
    if (!n->ready && !pass_ns)
        return NOT_READY_MS;
    if (!n->ready)
        (void)sd_notify(0, "READY=1");
    n->ready = true;
    if (n->watchdog_us)
        feed(n, now_ns, pass_ns);
    if (strcmp(status, n->status) != 0) {
        snprintf(n->status, sizeof n->status, "%s", status);
        (void)sd_notifyf(0, "STATUS=%s", n->status);
    }
    uint64_t quarter_ms = n->watchdog_us / 4000;
    if (!n->watchdog_us || quarter_ms > STATUS_MS)
        return STATUS_MS;
    return quarter_ms ? (uint32_t)quarter_ms : 1;
}

void notify_extend_timeout(uint64_t us) {
    (void)sd_notifyf(0, "EXTEND_TIMEOUT_USEC=%" PRIu64, us);
}

void notify_stopping(void) {
    (void)sd_notify(0, "STOPPING=1");
}
