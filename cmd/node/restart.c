#include "node/restart.h"

#include <errno.h>
#include <limits.h>
#include <sched.h>
#include <string.h>
#include <sys/auxv.h>
#include <unistd.h>

#include "common/log.h"
#include "common/log_relay.h"
#include "node/notify.h"

#define START_TIMEOUT_US 90000000 /* systemd's default for a start */

static char **arguments;
static cpu_set_t cpus;
static bool has_cpus;

void restart_prepare(char **argv) {
    arguments = argv;
    has_cpus = !sched_getaffinity(0, sizeof cpus, &cpus);
}

_Noreturn void restart_now(void) {
    /* Through /proc/self/exe, the process would be named "exe". */
    const char *path = (const char *)getauxval(AT_EXECFN); // NOLINT(performance-no-int-to-ptr)
    notify_extend_timeout(START_TIMEOUT_US);               /* the watchdog stays armed */
    mrn_log_info("restarting", "program=%s", mrn_log_quote(path));
    log_relay_stop();

    if (has_cpus)
        (void)sched_setaffinity(0, sizeof cpus, &cpus);
    (void)close_range(STDERR_FILENO + 1, UINT_MAX, CLOSE_RANGE_CLOEXEC); /* for DPDK's */
    execv(path, arguments);
    mrn_log_error("not_restarted", "why=%s do=\"start the node again\"",
                  mrn_log_quote(strerror(errno)));
    _exit(1);
}
