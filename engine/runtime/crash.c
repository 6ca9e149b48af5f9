#include "runtime/crash.h"

#include <inttypes.h>
#include <setjmp.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/log.h"
#include "runtime/names.h"

#define HANDLER_STACK_BYTES (256 << 10)
#define REPORT_TIMEOUT_S 10
#define ACTIVITY_BYTES (RUNTIME_METHOD_NAME_BYTES + 64)

_Thread_local struct crash_site crash_site;

static const int SIGNALS[] = {SIGABRT, SIGSEGV, SIGBUS, SIGILL, SIGFPE};
static struct sigaction previous_actions[NSIG];
static bool is_installed;
static crash_adviser *advise;
static _Thread_local sigjmp_buf *lookup_escape;

void crash_prepare_thread(void) {
    stack_t stack;
    crash_site.is_prepared = true;
    if (!is_installed || sigaltstack(NULL, &stack) != 0 || !(stack.ss_flags & SS_DISABLE))
        return;

    stack = (stack_t){.ss_size = HANDLER_STACK_BYTES,
                      .ss_sp = mmap(NULL, HANDLER_STACK_BYTES, PROT_READ | PROT_WRITE,
                                    MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0)};
    if (stack.ss_sp != MAP_FAILED) /* otherwise only stack overflows go unreported */
        (void)sigaltstack(&stack, NULL);
}

static void describe_activity(char ret_text[ACTIVITY_BYTES]) {
    const struct crash_site *site = &crash_site;
    char method[RUNTIME_METHOD_NAME_BYTES];
    switch (site->activity) {
    case CRASH_UPKEEP: snprintf(ret_text, ACTIVITY_BYTES, "in=upkeep"); break;
    case CRASH_COMMAND:
        snprintf(ret_text, ACTIVITY_BYTES, "in=command command=%s",
                 runtime_order_name(site->epoch->order));
        break;
    case CRASH_TRANSACTION:
        runtime_method_name(site->runtime, 0, site->service, site->method, method);
        snprintf(ret_text, ACTIVITY_BYTES, "in=transaction method=%s", method);
        break;
    case CRASH_STEP:
        runtime_method_name(site->runtime, site->version, site->service, site->method, method);
        snprintf(ret_text, ACTIVITY_BYTES, "in=step method=%s call=%" PRIu64, method,
                 site->call_id);
        break;
    }
}

/* The names are in memory that the bug may have damaged. A second crash must not hide the epoch. */
static void try_describe_activity(char ret_text[ACTIVITY_BYTES]) {
    sigjmp_buf escape;
    lookup_escape = &escape;
    if (sigsetjmp(escape, 0) == 0)
        describe_activity(ret_text);
    else
        snprintf(ret_text, ACTIVITY_BYTES, "in=unknown");
    lookup_escape = NULL;
}

static void report(int number) {
    char activity[ACTIVITY_BYTES], advice[CRASH_ADVICE_BYTES] = "";
    alarm(REPORT_TIMEOUT_S); /* ends the process if it crashed while holding a lock of libc */
    try_describe_activity(activity);
    crash_site.epoch = NULL;

    if (advise)
        advise(crash_site.seq, advice);
    /* Without a file name, the log skips its rate limit, which takes a lock. */
    mrn_log_line(MRN_LOG_ERROR, "execution_crashed", NULL, 0,
                 "signal=SIG%s epoch=%" PRIu64 " %s%s%s", sigabbrev_np(number), crash_site.seq,
                 activity, *advice ? " do=" : "", *advice ? mrn_log_quote(advice) : "");
    alarm(0);
}

static void on_crash(int number, siginfo_t *info, void *context) {
    (void)context;
    if (lookup_escape)
        siglongjmp(*lookup_escape, 1);
    if (crash_site.epoch)
        report(number);

    /* A fault recurs when we return, so a core dump or a sanitizer sees the original stack. */
    (void)sigaction(number, &previous_actions[number], NULL);
    if (info->si_code <= 0)
        (void)raise(number);
}

void crash_handler_install(crash_adviser *adviser) {
    const struct sigaction action = {.sa_sigaction = on_crash,
                                     .sa_flags = SA_SIGINFO | SA_ONSTACK | SA_NODEFER};
    advise = adviser;
    is_installed = true;
    for (size_t i = 0; i < sizeof SIGNALS / sizeof *SIGNALS; i++)
        (void)sigaction(SIGNALS[i], &action, &previous_actions[SIGNALS[i]]);
}
