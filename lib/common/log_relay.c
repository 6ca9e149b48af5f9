#include "common/log_relay.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "maroon/error.h"

#define PIPE_BYTES (1 << 20) /* what the kernel gives without privilege */
#define CHUNK_BYTES 65536
#define END_WAIT_MS 1000

static struct {
    int pipe, out; /* where it reads, and where it writes: the standard error we were given */
    _Atomic bool started, writing;
    _Atomic uint64_t untold, lost;
} relay;

void log_relay_lose(void) {
    atomic_fetch_add(&relay.untold, 1);
    atomic_fetch_add(&relay.lost, 1);
}

uint64_t log_relay_lost(void) {
    return atomic_load(&relay.lost);
}

bool log_relay_is_terminal(void) {
    return isatty(atomic_load(&relay.started) ? relay.out : STDERR_FILENO);
}

/* Returns how many bytes could not be written: nobody is there, or the disk is full. */
static size_t write_out(const char *bytes, size_t count) {
    while (count > 0) {
        ssize_t written = write(relay.out, bytes, count);
        if (written > 0) {
            bytes += written;
            count -= (size_t)written;
        } else if (written < 0 && errno == EAGAIN) { /* somebody else made it so */
            struct pollfd room = {.fd = relay.out, .events = POLLOUT};
            (void)poll(&room, 1, -1);
        } else if (written == 0 || errno != EINTR) {
            break;
        }
    }
    return count;
}

static void tell_lost(bool in_line) {
    uint64_t lost = atomic_exchange(&relay.untold, 0);
    char line[128], when[32];
    struct tm broken;
    if (lost == 0)
        return;
    struct timespec now = clock_read(CLOCK_REALTIME);
    strftime(when, sizeof when, "%Y-%m-%dT%H:%M:%S", gmtime_r(&now.tv_sec, &broken));
    int length =
        snprintf(line, sizeof line,
                 "%s%s.%06ldZ warning log_lost lines=%" PRIu64 " why=\"nobody read the log\"\n",
                 in_line ? "\n" : "", when, now.tv_nsec / 1000, lost);
    if (write_out(line, (size_t)length) > 0)
        atomic_fetch_add(&relay.untold, lost);
}

static bool is_empty(void) {
    int left = 0;
    return ioctl(relay.pipe, FIONREAD, &left) < 0 || left == 0;
}

static void *relay_thread(void *context) {
    static char chunk[CHUNK_BYTES];
    struct pollfd news = {.fd = relay.pipe, .events = POLLIN};
    (void)context;
    for (;;) {
        (void)poll(&news, 1, -1);
        atomic_store(&relay.writing, true); /* before it is out of the pipe: see wait_written */
        ssize_t count = read(relay.pipe, chunk, sizeof chunk);
        if (count > 0) {
            size_t end = (size_t)count;
            for (size_t at = end - write_out(chunk, end); at < end; at++)
                if (chunk[at] == '\n')
                    log_relay_lose();
            if (is_empty())
                tell_lost(chunk[count - 1] != '\n');
        }
        atomic_store(&relay.writing, false);
    }
    return NULL;
}

/* Signal-safe. */
static void wait_written(void) {
    const struct timespec ms = {.tv_nsec = 1000000};
    for (int i = 0; i < END_WAIT_MS && !(is_empty() && !atomic_load(&relay.writing)); i++)
        nanosleep(&ms, NULL);
}

/* The signal's own action, that of SA_RESETHAND, follows: a fault happens again when we return. */
static void on_crash(int number, siginfo_t *info, void *context) {
    (void)context;
    wait_written();
    if (info->si_code <= 0) /* sent, by abort or kill */
        (void)raise(number);
}

static int open_pipe(void) {
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) < 0)
        return MRN_ERR_IO;
    relay.pipe = ends[0];
    relay.out = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 3);
    /* Only the writers' end never blocks. Less than PIPE_BYTES is fine, too. */
    bool done = relay.out >= 0 && fcntl(ends[1], F_SETFL, O_NONBLOCK) == 0;
    (void)fcntl(ends[1], F_SETPIPE_SZ, PIPE_BYTES);
    if (done)
        done = dup2(ends[1], STDERR_FILENO) >= 0;
    close(ends[1]);
    if (done)
        return 0;
    close(ends[0]);
    if (relay.out >= 0)
        close(relay.out);
    return MRN_ERR_IO;
}

/* Signals are for others; a terminal does not stop who blocks SIGTTOU. */
static int start_thread(void) {
    sigset_t all, before;
    pthread_t thread;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int error = pthread_create(&thread, NULL, relay_thread, NULL);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (error)
        return MRN_ERR_IO;
    pthread_detach(thread);
    return 0;
}

int log_relay_start(void) {
    static const int crashes[] = {SIGABRT, SIGSEGV, SIGBUS, SIGILL, SIGFPE};
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
    return 0;
#endif
    int error = open_pipe();
    if (error)
        return error;
    error = start_thread();
    if (error) {
        dup2(relay.out, STDERR_FILENO);
        close(relay.out);
        close(relay.pipe);
        return error;
    }
    atomic_store(&relay.started, true);
    struct sigaction action = {.sa_sigaction = on_crash,
                               .sa_flags = SA_SIGINFO | SA_ONSTACK | (int)SA_RESETHAND};
    for (size_t i = 0; i < sizeof crashes / sizeof *crashes; i++)
        sigaction(crashes[i], &action, NULL);
    atexit(wait_written);
    return 0;
}

void log_relay_stop(void) {
    if (!atomic_load(&relay.started))
        return;
    wait_written();
    (void)dup2(relay.out, STDERR_FILENO);
}
