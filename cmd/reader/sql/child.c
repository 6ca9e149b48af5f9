#include "reader/sql/child.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "common/io.h"

#define CHILDREN_MAX 2
#define CURRENT_EPOCH_RETRY_MS 100
#define SLOT_WAIT_MS 5000
#define SLOT_POLL_MS 2
#define READ_POLL_MS 100
#define STALLED_CLIENT_S 30
#define LIFETIME_S 600
#define TEMPORARY_FILE_MAX_BYTES (UINT64_C(4) << 30)
#define CHILD_NICENESS 5 /* following the cluster comes first */

/* In memory that parent and child share. */
struct sql_outcome {
    bool is_set;
    enum sql_status status;
    char error[SQL_ERROR_BYTES];
};

/* A slot is free again once its process has exited, even if a stalled client still blocks its thread. */
struct sql_slot {
    const struct sql_child *owner; /* NULL: free */
    pid_t pid;                     /* 0: not forked yet */
};

static pthread_mutex_t slots_lock = PTHREAD_MUTEX_INITIALIZER;
static struct sql_slot slots[CHILDREN_MAX];

static uint64_t now_us(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

static bool fail(struct sql_child *child, unsigned http_status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

static bool fail(struct sql_child *child, unsigned http_status, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(child->error, sizeof child->error, format, arguments);
    va_end(arguments);
    child->http_status = http_status;
    return false;
}

/* ---- slots ---- */

static bool has_exited(pid_t pid) {
    siginfo_t info = {.si_pid = 0};
    return pid != 0 && waitid(P_PID, (id_t)pid, &info, WEXITED | WNOHANG | WNOWAIT) == 0 &&
           info.si_pid != 0;
}

static bool try_take_slot(struct sql_child *child) {
    pthread_mutex_lock(&slots_lock);
    for (size_t i = 0; i < CHILDREN_MAX && child->slot == NULL; i++)
        if (slots[i].owner == NULL || has_exited(slots[i].pid)) {
            slots[i] = (struct sql_slot){.owner = child};
            child->slot = &slots[i];
        }
    pthread_mutex_unlock(&slots_lock);
    return child->slot != NULL;
}

static bool take_slot(struct sql_child *child, struct request *request) {
    const uint64_t deadline_us = now_us() + UINT64_C(1000) * SLOT_WAIT_MS;
    while (!try_take_slot(child)) {
        if (now_us() >= deadline_us || request_is_abandoned(request))
            return fail(child, 429, "the reader is already running %d queries; try again later",
                        CHILDREN_MAX);
        (void)poll(NULL, 0, SLOT_POLL_MS);
    }
    return true;
}

static void set_slot(const struct sql_child *child, struct sql_slot value) {
    pthread_mutex_lock(&slots_lock);
    if (child->slot != NULL && child->slot->owner == child)
        *child->slot = value;
    pthread_mutex_unlock(&slots_lock);
}

/* ---- in the child ---- */

static bool write_result(void *user, const char *bytes, size_t length_bytes) {
    (void)user;
    while (length_bytes > 0) {
        const ssize_t written = write(STDOUT_FILENO, bytes, length_bytes);
        struct pollfd output = {.fd = STDOUT_FILENO, .events = POLLOUT};
        if (written < 0 && (errno != EAGAIN || poll(&output, 1, STALLED_CLIENT_S * 1000) <= 0))
            return false;
        bytes += written > 0 ? written : 0;
        length_bytes -= written > 0 ? (size_t)written : 0;
    }
    return true;
}

static void close_inherited_descriptors(void) {
    if (close_range(STDERR_FILENO + 1, ~0U, 0) == 0)
        return;
    for (long fd = sysconf(_SC_OPEN_MAX); fd > STDERR_FILENO; fd--) /* before Linux 5.9 */
        (void)close((int)fd);
}

static void reset_signals(void) {
    sigset_t none;
    for (int number = 1; number < NSIG; number++)
        (void)signal(number, number == SIGXFSZ ? SIG_IGN : SIG_DFL);
    sigemptyset(&none);
    (void)sigprocmask(SIG_SETMASK, &none, NULL);
}

/* If the machine runs out of memory, the kernel is to kill the query rather than the reader. */
static void volunteer_for_oom_killer(void) {
    const int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    (void)io_write_all(fd, "1000", 4);
    (void)close(fd);
}

static void limit_resources(void) {
    (void)setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
    (void)setrlimit(RLIMIT_FSIZE,
                    &(struct rlimit){TEMPORARY_FILE_MAX_BYTES, TEMPORARY_FILE_MAX_BYTES});
    (void)setpriority(PRIO_PROCESS, 0, getpriority(PRIO_PROCESS, 0) + CHILD_NICENESS);
    volunteer_for_oom_killer();
    (void)alarm(LIFETIME_S);
}

_Noreturn static void run_child(const struct sql_child *child, const struct sql_job *job,
                                const struct runtime *runtime, int output_fd, pid_t parent) {
    char members[160];
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent ||
        dup2(output_fd, STDOUT_FILENO) < 0)
        _exit(1);
    (void)prctl(PR_SET_NAME, "maroon-query");
    close_inherited_descriptors();
    reset_signals();
    limit_resources();
    snprintf(members, sizeof members,
             "\"cluster\":\"%016" PRIx64 "\",\"epoch\":\"%" PRIu64 "\",\"timeUs\":\"%" PRIu64
             "\",\"stale\":%s,",
             child->position.cluster_id, child->position.epoch, child->position.time_us,
             child->is_stale ? "true" : "false");
    struct sql_query query = job->query;
    query.runtime = runtime;
    query.time_us = child->position.time_us;
    query.members = members;
    query.write = write_result;
    child->outcome->status = job->run(&query, child->outcome->error);
    child->outcome->is_set = true;
    _exit(0);
}

/* ---- in the parent ---- */

static bool fork_child(struct sql_child *child, struct reader *reader, const struct sql_job *job) {
    char reason[READER_ERROR_BYTES];
    const pid_t parent = getpid();
    int ends[2];
    const struct runtime *runtime = reader_lock(reader, &child->position, reason);
    if (runtime == NULL)
        return fail(child, 503, "%s", reason);
    /* Within the lock, so that no other fork inherits the end for writing. */
    pid_t pid = pipe2(ends, O_CLOEXEC | O_NONBLOCK);
    if (pid == 0) {
        child->pipe_fd = ends[0];
        if ((pid = fork()) == 0)
            run_child(child, job, runtime, ends[1], parent);
        io_close_quietly(ends[1]);
    }
    const int error = errno;
    reader_unlock(reader);
    if (pid < 0)
        return fail(child, 503, "cannot start a process for the query: %s", strerror(error));
    child->pid = pid;
    set_slot(child, (struct sql_slot){child, pid});
    return true;
}

/* Without a leader, an attempt fails at once. Only a job that refuses a stale result tries again. */
static bool wait_until_current(struct reader *reader, struct request *request,
                               const struct sql_job *job) {
    const uint64_t deadline_us = now_us() + UINT64_C(1000) * job->wait_ms;
    for (uint64_t at_us; (at_us = now_us()) < deadline_us;) {
        if (reader_wait_until_current(reader, (uint32_t)((deadline_us - at_us) / 1000)))
            return true;
        if (job->allows_stale || request_is_abandoned(request))
            break;
        (void)poll(NULL, 0, CURRENT_EPOCH_RETRY_MS);
    }
    return false;
}

bool sql_child_start(struct sql_child *ret_child, struct reader *reader, struct request *request,
                     const struct sql_job *job) {
    *ret_child = (struct sql_child){.pipe_fd = -1, .timeout_ms = job->timeout_ms};
    void *shared = mmap(NULL, sizeof(struct sql_outcome), PROT_READ | PROT_WRITE,
                        MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (shared == MAP_FAILED)
        return fail(ret_child, 503, "cannot allocate memory for the query");
    ret_child->outcome = shared;
    ret_child->is_stale = !wait_until_current(reader, request, job);
    if (ret_child->is_stale && !job->allows_stale)
        return fail(ret_child, 412,
                    "the reader could not confirm within %g s that it has the cluster's current "
                    "epoch, so the result might be stale",
                    job->wait_ms / 1000.0);
    return take_slot(ret_child, request) && fork_child(ret_child, reader, job);
}

/* Returns the wait status. */
static int reap(struct sql_child *child) {
    int status = 0;
    (void)kill(child->pid, SIGKILL);
    while (waitpid(child->pid, &status, 0) < 0 && errno == EINTR)
        ;
    child->pid = 0;
    return status;
}

/* The child has closed the pipe. */
static bool is_complete(struct sql_child *child) {
    const struct sql_outcome *outcome = child->outcome;
    if (outcome->is_set && outcome->status == SQL_WRITE_FAILED)
        return fail(child, 422, "the client read nothing for %d s", STALLED_CLIENT_S);
    if (outcome->is_set)
        return outcome->status == SQL_OK ||
               fail(child, outcome->status == SQL_INVALID ? 400 : 422, "%s", outcome->error);
    if (child->has_timed_out)
        return fail(child, 422,
                    "the query took longer than %g s; use a key or an index, or run `maroonctl "
                    "sql` without --reader",
                    child->timeout_ms / 1000.0);
    const int status = reap(child);
    if (WIFSIGNALED(status) && WTERMSIG(status) == SIGALRM)
        return fail(child, 422, "the query and its transfer took longer than %d s", LIFETIME_S);
    return fail(child, 500, "the query's process ended without a result (%s %d)",
                WIFSIGNALED(status) ? "signal" : "exit status",
                WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
}

/* Only time in here counts against the limit: at other times the child is waiting for the client. */
int64_t sql_child_read(struct sql_child *child, char *buffer, size_t capacity_bytes) {
    struct pollfd input = {.fd = child->pipe_fd, .events = POLLIN};
    if (child->waited_us >= UINT64_C(1000) * child->timeout_ms) {
        (void)kill(child->pid, SIGKILL); /* the rows in the pipe are still sent */
        child->has_timed_out = true;
    }
    const uint64_t start_us = now_us();
    (void)poll(&input, 1, READ_POLL_MS);
    const ssize_t count = read(child->pipe_fd, buffer, capacity_bytes);
    child->waited_us += now_us() - start_us;
    if (count == 0)
        return is_complete(child) ? REQUEST_STREAM_END : REQUEST_STREAM_FAILED;
    return count > 0 ? count : 0;
}

void sql_child_stop(struct sql_child *child) {
    if (child->pid != 0)
        (void)reap(child);
    set_slot(child, (struct sql_slot){0});
    if (child->pipe_fd >= 0)
        (void)close(child->pipe_fd);
    if (child->outcome != NULL)
        (void)munmap(child->outcome, sizeof *child->outcome);
    child->pipe_fd = -1;
    child->outcome = NULL;
}
