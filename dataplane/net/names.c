#include "dataplane/net/names.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <maroon/error.h>

#include "common/clock.h"
#include "common/fork_guard.h"

#define AGAIN_LEAST_MS 1000 /* not known, or silent */
#define AGAIN_MOST_MS 8000
#define AGAIN_MS 30000
#define STACK_BYTES ((size_t)512 << 10) /* resolvers are plug-ins of libc */

struct name {
    struct net_names *names;
    char host[NET_NAME_BYTES];
    uint32_t number;
    _Atomic uint32_t found, used;
    _Atomic bool wanted;
    sem_t wake;       /* posted by want and close */
    bool asked, lost; /* under the mutex: once at least; and the last time in vain */
};

struct net_names {
    struct net_names_config config;
    struct name all[WIRE_NODES_MAX];
    pthread_mutex_t mutex;
    pthread_cond_t answered;
    uint32_t holders; /* threads, and who opened it: the last one frees it */
    bool closed;
};

static uint32_t resolve(const char *host, uint32_t *ret_ipv4, uint32_t max, const char **ret_why) {
    struct addrinfo hints = {.ai_family = AF_INET, .ai_socktype = SOCK_DGRAM}, *all;
    int error = getaddrinfo(host, NULL, &hints, &all);
    uint32_t count = 0;
    *ret_why = error == EAI_SYSTEM ? strerror(errno) : gai_strerror(error);
    if (error)
        return 0;
    for (const struct addrinfo *i = all; i && count < max; i = i->ai_next) {
        struct sockaddr_in address;
        memcpy(&address, i->ai_addr, sizeof address);
        if (address.sin_addr.s_addr)
            ret_ipv4[count++] = ntohl(address.sin_addr.s_addr);
    }
    freeaddrinfo(all);
    *ret_why = "it points to 0.0.0.0";
    return count;
}

static void let_go(struct net_names *names) {
    pthread_mutex_lock(&names->mutex);
    bool last = --names->holders == 0;
    pthread_mutex_unlock(&names->mutex);
    if (!last)
        return;
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++)
        sem_destroy(&names->all[i].wake);
    pthread_cond_destroy(&names->answered);
    pthread_mutex_destroy(&names->mutex);
    free(names);
}

/* One of several answers: that which we have, while it is good for something. */
static uint32_t choose(const uint32_t *answers, uint32_t count, uint32_t found, bool silent) {
    for (uint32_t i = 0; i < count; i++)
        if (answers[i] == found)
            return silent ? answers[(i + 1) % count] : found;
    return answers[0];
}

static bool among(const uint32_t *answers, uint32_t count, uint32_t ipv4) {
    for (uint32_t i = 0; i < count; i++)
        if (answers[i] == ipv4)
            return true;
    return false;
}

/* Takes an answer. Said is what is new, not each turn between several good addresses. */
static void take(struct name *name, const uint32_t *answers, uint32_t count, const char *why,
                 bool silent) {
    struct net_names *names = name->names;
    uint32_t was = atomic_load(&name->found), now = was;
    if (count)
        atomic_store(&name->found, now = choose(answers, count, was, silent));
    pthread_mutex_lock(&names->mutex);
    bool news = count ? name->lost || !among(answers, count, was) : !name->lost;
    name->lost = !count;
    name->asked = true;
    if (news && !names->closed && names->config.told)
        names->config.told(names->config.context,
                           &(struct net_names_news){.number = name->number,
                                                    .host = name->host,
                                                    .was = was,
                                                    .ipv4 = now,
                                                    .why = count ? NULL : why});
    pthread_cond_broadcast(&names->answered);
    pthread_mutex_unlock(&names->mutex);
}

static bool closed(struct net_names *names) {
    pthread_mutex_lock(&names->mutex);
    bool is = names->closed;
    pthread_mutex_unlock(&names->mutex);
    return is;
}

static struct timespec in_ms(uint32_t ms) {
    return clock_deadline((uint64_t)ms * 1000);
}

/* Ends early when the names are closed or, if `heed`, when this one is wanted. */
static void rest(struct name *name, uint32_t ms, bool heed) {
    struct timespec until = in_ms(ms);
    while (!closed(name->names) && !(heed && atomic_load(&name->wanted)) &&
           (!sem_clockwait(&name->wake, CLOCK_MONOTONIC, &until) || errno == EINTR))
        ;
}

static void *run(void *argument) {
    struct name *name = argument;
    struct net_names *names = name->names;
    uint32_t again_ms = AGAIN_LEAST_MS;
    while (!closed(names)) {
        uint32_t answers[NET_NAMES_ANSWERS_MAX];
        const char *why = "";
        bool silent = atomic_exchange(&name->wanted, false);
        fork_guard_enter();
        uint32_t count = names->config.resolve(name->host, answers, NET_NAMES_ANSWERS_MAX, &why);
        fork_guard_leave();
        take(name, answers, count, why, silent);
        if (count && !silent)
            again_ms = AGAIN_LEAST_MS;
        rest(name, again_ms, false); /* whoever wants it */
        again_ms = again_ms * 2 < AGAIN_MOST_MS ? again_ms * 2 : AGAIN_MOST_MS;
        if (count)
            rest(name, AGAIN_MS, true);
    }
    let_go(names);
    return NULL;
}

static int start(struct name *name) {
    pthread_attr_t attributes;
    pthread_t thread;
    sigset_t all, before;
    sigfillset(&all);
    if (pthread_attr_init(&attributes))
        return MRN_ERR_NO_MEMORY;
    (void)pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    (void)pthread_attr_setstacksize(&attributes, STACK_BYTES);
    pthread_sigmask(SIG_SETMASK, &all, &before); /* signals are for other threads */
    int error = pthread_create(&thread, &attributes, run, name);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    (void)pthread_attr_destroy(&attributes);
    return error ? MRN_ERR_NO_MEMORY : 0;
}

int net_names_open(const struct net_names_config *config, struct net_names **ret_names) {
    struct net_names *names = calloc(1, sizeof *names);
    if (!names)
        return MRN_ERR_NO_MEMORY;
    names->config = *config;
    if (!names->config.resolve)
        names->config.resolve = resolve;
    names->holders = 1;
    pthread_mutex_init(&names->mutex, NULL);
    pthread_cond_init(&names->answered, NULL);
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++) {
        names->all[i] = (struct name){.names = names, .number = i};
        sem_init(&names->all[i].wake, 0, 0);
    }
    int error = 0;
    for (uint32_t i = 0; !error && i < config->count; i++) {
        if (!config->hosts[i][0])
            continue;
        memcpy(names->all[i].host, config->hosts[i], NET_NAME_BYTES);
        pthread_mutex_lock(&names->mutex);
        names->holders++;
        pthread_mutex_unlock(&names->mutex);
        error = start(&names->all[i]);
        if (error)
            let_go(names);
    }
    if (error)
        net_names_close(names);
    else
        *ret_names = names;
    return error;
}

void net_names_close(struct net_names *names) {
    if (!names)
        return;
    pthread_mutex_lock(&names->mutex);
    names->closed = true;
    pthread_mutex_unlock(&names->mutex);
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++)
        sem_post(&names->all[i].wake);
    let_go(names);
}

bool net_names_wait(struct net_names *names, uint32_t timeout_ms) {
    struct timespec until = in_ms(timeout_ms);
    bool found = false, waits = true;
    pthread_mutex_lock(&names->mutex);
    while (waits) {
        bool all = true;
        for (uint32_t i = 0; i < names->config.count; i++) {
            found |= atomic_load(&names->all[i].found) != 0;
            all &= !names->all[i].host[0] || names->all[i].asked;
        }
        waits = !found && !all &&
                !pthread_cond_clockwait(&names->answered, &names->mutex, CLOCK_MONOTONIC, &until);
    }
    pthread_mutex_unlock(&names->mutex);
    return found;
}

uint32_t net_names_found(const struct net_names *names, uint32_t number) {
    return atomic_load_explicit(&names->all[number].found, memory_order_relaxed);
}

const char *net_names_host(const struct net_names *names, uint32_t number) {
    return names->all[number].host;
}

uint32_t net_names_used(const struct net_names *names, uint32_t number) {
    return atomic_load_explicit(&names->all[number].used, memory_order_relaxed);
}

void net_names_use(struct net_names *names, uint32_t number, uint32_t ipv4) {
    atomic_store_explicit(&names->all[number].used, ipv4, memory_order_relaxed);
}

void net_names_want(struct net_names *names, uint32_t number) {
    if (!atomic_exchange(&names->all[number].wanted, true))
        sem_post(&names->all[number].wake);
}
