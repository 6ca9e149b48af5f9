/* Threads that a net starts in a program that may not be ours. */
#include <errno.h>

#include "common/signals.h"
#include "dataplane/net/internal.h"
#include <maroon/error.h>

int net_thread_create_on(const uint32_t *cpu, pthread_t *ret_thread, void *(*run)(void *),
                         void *argument) {
    pthread_attr_t attributes;
    sigset_t blocked;
    if (pthread_attr_init(&attributes))
        return MRN_ERR_NO_MEMORY;
    signals_asynchronous(&blocked);
    int error = pthread_attr_setsigmask_np(&attributes, &blocked);
    if (!error && cpu) {
        cpu_set_t cpus;
        CPU_ZERO(&cpus);
        CPU_SET(*cpu, &cpus);
        error = pthread_attr_setaffinity_np(&attributes, sizeof cpus, &cpus);
    }
    if (!error)
        error = pthread_create(ret_thread, &attributes, run, argument);
    (void)pthread_attr_destroy(&attributes);
    if (error == EINVAL)
        return MRN_ERR_INVALID;
    return error ? MRN_ERR_NO_MEMORY : 0;
}

int net_thread_create(const struct net *net, pthread_t *ret_thread, void *(*run)(void *),
                      void *argument) {
    const struct net_embedding *embedding = &net->config.embedding;
    return net_thread_create_on(embedding->is_pinned ? &embedding->cpu : NULL, ret_thread, run,
                                argument);
}

static void *do_nothing(void *argument) {
    return argument;
}

/* The caller's affinity says nothing, because it usually leaves out the isolated CPUs. */
int net_thread_try_cpu(uint32_t cpu) {
    pthread_t thread;
    const int error = net_thread_create_on(&cpu, &thread, do_nothing, NULL);
    if (!error)
        pthread_join(thread, NULL);
    return error;
}
