/* Signal sets for code that runs in other people's programs. Threads: any. */
#ifndef MAROON_SIGNALS_H
#define MAROON_SIGNALS_H

#include <signal.h>
#include <stddef.h>

/* The signals that may be blocked. Blocking one that a fault raises would kill the process without
 * running its handler. */
static inline void signals_asynchronous(sigset_t *ret_signals) {
    static const int faults[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGABRT, SIGSYS};
    sigfillset(ret_signals);
    for (size_t i = 0; i < sizeof faults / sizeof faults[0]; i++)
        sigdelset(ret_signals, faults[i]);
}

#endif
