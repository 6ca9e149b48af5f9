/* The product's threads, as coroutines in virtual time. A thread runs until it waits: for a semaphore,
 * an eventfd, the clock or the disk. An event then resumes it. */
#include "tests/sim/storage/storage.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <ucontext.h>

#include "common/log.h"

#ifdef __SANITIZE_ADDRESS__
#    include <sanitizer/common_interface_defs.h>
#else
#    define __sanitizer_start_switch_fiber(saved, bottom, bytes) ((void)(saved))
#    define __sanitizer_finish_switch_fiber(saved, bottom, bytes) ((void)(saved))
#endif

#define STACK_BYTES (512u << 10)
#define WAKE_NS 20000

struct sim_thread {
    ucontext_t context, caller;
    const void *caller_stack;
    size_t caller_stack_bytes;
    void *(*main)(void *);
    void *argument;
    struct sim_node *node;
    const void *awaited; /* NULL: only time wakes it */
    uint64_t token;      /* of the one event that resumes it */
    bool is_joined, has_ended;
    _Alignas(16) uint8_t stack[STACK_BYTES];
};

struct sim *sim_storage_running;
static struct sim_thread *current; /* NULL: the simulator's own stack */
static struct sim_node *owner;

void sim_threads_belong_to(struct sim_node *node) {
    owner = node;
    current = NULL; /* a failed seed may have left from a thread */
}

/* ---- switching ---- */

static void resume(struct sim_thread *thread) {
    void *saved = NULL;
    assert(current == NULL && !thread->has_ended);
    current = thread;
    __sanitizer_start_switch_fiber(&saved, thread->stack, STACK_BYTES);
    swapcontext(&thread->caller, &thread->context);
    __sanitizer_finish_switch_fiber(saved, NULL, NULL);
    current = NULL;
}

static void suspend(struct sim_thread *thread) {
    void *saved = NULL;
    __sanitizer_start_switch_fiber(thread->has_ended ? NULL : &saved, thread->caller_stack,
                                   thread->caller_stack_bytes);
    swapcontext(&thread->context, &thread->caller);
    __sanitizer_finish_switch_fiber(saved, &thread->caller_stack, &thread->caller_stack_bytes);
}

static void thread_main(void) {
    struct sim_thread *thread = current;
    __sanitizer_finish_switch_fiber(NULL, &thread->caller_stack, &thread->caller_stack_bytes);
    thread->main(thread->argument);
    thread->has_ended = true;
    suspend(thread);
}

static void resume_at(struct sim_thread *thread, uint64_t at_ns) {
    struct sim *sim = sim_storage_running;
    thread->token = sim->orders;
    if (at_ns != SIM_NEVER)
        sim_at(sim, at_ns, SIM_EVENT_THREAD, thread->node->index, thread->node->life, thread->token,
               NULL);
    else
        sim->orders++;
}

static void wait_for(const void *awaited, uint64_t until_ns) {
    if (!current || current->is_joined)
        return;
    current->awaited = awaited;
    resume_at(current, until_ns);
    suspend(current);
}

void sim_thread_sleep(uint64_t until_ns) {
    if (until_ns > sim_storage_running->now_ns)
        wait_for(NULL, until_ns);
}

void sim_threads_wake(const void *awaited) {
    struct sim *sim = sim_storage_running;
    for (uint32_t n = 0; n < sim_nodes(sim); n++)
        for (uint32_t i = 0; i < SIM_THREADS; i++) {
            struct sim_thread *thread = sim->nodes[n].storage->threads[i];
            if (!thread || thread->awaited != awaited)
                continue;
            thread->awaited = NULL;
            resume_at(thread, sim->now_ns + WAKE_NS);
        }
}

void sim_thread_event(struct sim *sim, struct sim_node *node, uint64_t token) {
    for (uint32_t i = 0; i < SIM_THREADS; i++) {
        struct sim_thread *thread = node->storage->threads[i];
        if (!thread || thread->token != token)
            continue;
        thread->awaited = NULL;
        resume(thread);
        if (thread->awaited || node->storage->is_dead) /* it has finished a job */
            sim_node_wake(sim, node, sim->now_ns);
    }
}

void sim_threads_free(struct sim_storage *storage) {
    for (uint32_t i = 0; i < SIM_THREADS; i++)
        free(storage->threads[i]);
}

/* ---- libc ---- */

SIM_WRAP(int, pthread_create, pthread_t *ret_thread, const pthread_attr_t *attributes,
         void *(*main)(void *), void *argument) {
    if (!sim_storage_running)
        return __real_pthread_create(ret_thread, attributes, main, argument);
    uint32_t index = 0;
    while (owner->storage->threads[index])
        index++;
    assert(index < SIM_THREADS);
    struct sim_thread *thread = owner->storage->threads[index] = malloc(sizeof *thread);
    if (!thread)
        abort();
    memset(thread, 0, offsetof(struct sim_thread, stack));
    thread->main = main;
    thread->argument = argument;
    thread->node = owner;
    getcontext(&thread->context);
    sigemptyset(&thread->context.uc_sigmask); /* the watchdog must reach it */
    thread->context.uc_stack = (stack_t){.ss_sp = thread->stack, .ss_size = STACK_BYTES};
    makecontext(&thread->context, thread_main, 0);
    resume_at(thread, sim_storage_running->now_ns);
    *ret_thread = (pthread_t)&owner->storage->threads[index];
    return 0;
}

/* Only a dead process joins its threads, and they no longer wait. */
SIM_WRAP(int, pthread_join, pthread_t id, void **ret_result) {
    if (!sim_storage_running)
        return __real_pthread_join(id, ret_result);
    struct sim_thread **place = (struct sim_thread **)id;
    (*place)->is_joined = true;
    resume(*place);
    assert((*place)->has_ended);
    free(*place);
    *place = NULL;
    return 0;
}

SIM_WRAP(int, pthread_setname_np, pthread_t id, const char *name) {
    return sim_storage_running ? 0 : __real_pthread_setname_np(id, name);
}

SIM_WRAP(int, clock_gettime, clockid_t clock, struct timespec *ret_time) {
    if (!sim_storage_running)
        return __real_clock_gettime(clock, ret_time);
    uint64_t now_ns = sim_storage_running->now_ns;
    *ret_time = (struct timespec){(time_t)(now_ns / SIM_SECOND), (long)(now_ns % SIM_SECOND)};
    return 0;
}

SIM_WRAP(int, sem_post, sem_t *semaphore) {
    if (sim_storage_running)
        sim_threads_wake(semaphore);
    return __real_sem_post(semaphore);
}

SIM_WRAP(int, sem_clockwait, sem_t *semaphore, clockid_t clock, const struct timespec *limit) {
    if (!sim_storage_running)
        return __real_sem_clockwait(semaphore, clock, limit);
    if (!sem_trywait(semaphore))
        return 0;
    /* The journal's keeper waits for a second, which would leave no time for a scrub. */
    wait_for(semaphore, sim_storage_running->now_ns + sim_storage_running->config.storage.round_ns);
    if (!sem_trywait(semaphore))
        return 0;
    errno = ETIMEDOUT;
    return -1;
}

SIM_WRAP(int, eventfd, unsigned count, int flags) {
    return sim_storage_running ? sim_files_open(owner, NULL, "") : __real_eventfd(count, flags);
}

SIM_WRAP(int, poll, struct pollfd *fds, nfds_t count, int timeout_ms) {
    struct sim_node *node;
    const struct sim_descriptor *event = count == 1 ? sim_files_descriptor(fds->fd, &node) : NULL;
    if (!event)
        return __real_poll(fds, count, timeout_ms);
    if (!event->at_bytes)
        wait_for(event, timeout_ms < 0
                            ? SIM_NEVER
                            : sim_storage_running->now_ns + (uint64_t)timeout_ms * SIM_MS);
    fds->revents = event->at_bytes ? POLLIN : 0;
    return event->at_bytes != 0;
}

/* The product's log goes to the trace. */
__attribute__((format(printf, 5, 6))) void __wrap_mrn_log_line(enum mrn_log_level level,
                                                               const char *event, const char *file,
                                                               int line, const char *format, ...);
void __wrap_mrn_log_line(enum mrn_log_level level, const char *event, const char *file, int line,
                         const char *format, ...) {
    char text[JOURNAL_TEXT_BYTES];
    va_list arguments;
    (void)level, (void)file, (void)line;
    if (!sim_storage_running || !sim_storage_running->trace)
        return;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    sim_trace(sim_storage_running, "log", "%s %s", event, text);
}
