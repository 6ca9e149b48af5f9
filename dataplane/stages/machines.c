#include "dataplane/stages/machines.h"

#include <assert.h>
#include <pthread.h>
#include <sched.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/clock.h"
#include "common/log.h"
#include "maroon/error.h"

#define AGAIN_S 10
#define CLEAN_S 3600

/* Whose a place is: the stage's when EMPTY, READY or FAILED, the thread's when WANTED or OVER. Each
 * hands it over by a store with release, which pairs with the other's load with acquire. */
enum state { EMPTY, WANTED, READY, FAILED, OVER };

struct machine {
    _Atomic enum state state;
    struct wire_hash code;
    void *file;
    uint32_t file_bytes;
    void *made;
    bool refused; /* of one that FAILED */
    bool used;    /* since machines_keep_only; always the stage's */
    char error[MACHINES_ERROR_BYTES];
    time_t again_s;
};

struct machines {
    struct machines_maker maker;
    char *directory;
    pthread_t thread;
    sem_t work;
    _Atomic bool stop, clean;
    _Atomic uint32_t news;
    _Atomic uint64_t files_extra_s;
    time_t clean_at_s;
    uint32_t end; /* the stage's: all places from here on are EMPTY */
    struct machine all[MACHINES_MAX];
};

static enum state state_of(const struct machine *m) {
    return atomic_load_explicit(&m->state, memory_order_acquire);
}

static void hand_over(struct machine *m, enum state state) {
    atomic_store_explicit(&m->state, state, memory_order_release);
}

static time_t now_s(void) {
    return clock_read(CLOCK_MONOTONIC).tv_sec;
}

/* ---- the thread ---- */

static void make(struct machines *machines, struct machine *m) {
    const struct machines_maker *maker = &machines->maker;
    m->made = maker->open(m->file, m->file_bytes, machines->directory, m->error);
    m->refused = !m->made && maker->check(m->file, m->file_bytes, m->error) == MACHINES_REFUSED;
    if (m->made || m->refused) {
        free(m->file);
        m->file = NULL;
    }
    if (m->made) {
        m->error[0] = '\0';
    } else if (m->refused) {
        mrn_log_warning("code_refused", "code=%02x%02x%02x%02x error=%s", m->code.bytes[0],
                        m->code.bytes[1], m->code.bytes[2], m->code.bytes[3],
                        mrn_log_quote(m->error));
    } else {
        mrn_log_warning("machine_code", "code=%02x%02x%02x%02x error=%s again_s=%d",
                        m->code.bytes[0], m->code.bytes[1], m->code.bytes[2], m->code.bytes[3],
                        mrn_log_quote(m->error), AGAIN_S);
        m->again_s = now_s() + AGAIN_S;
    }
    hand_over(m, m->made ? READY : FAILED);
    atomic_fetch_add_explicit(&machines->news, 1, memory_order_release);
}

static void end(struct machines *machines, struct machine *m) {
    if (m->made)
        machines->maker.close(m->made);
    free(m->file);
    m->made = m->file = NULL;
    hand_over(m, EMPTY);
}

static void *run(void *argument) {
    struct machines *machines = argument;
    /* A deployment or the node's readiness waits for every compilation, so the thread and its
     * compilers keep the node's nice value. SCHED_BATCH only stops them from preempting a stage. */
    const struct sched_param batch = {0};
    (void)pthread_setschedparam(pthread_self(), SCHED_BATCH, &batch);
    while (!atomic_load(&machines->stop)) {
        for (uint32_t i = 0; i < MACHINES_MAX && !atomic_load(&machines->stop); i++) {
            enum state state = state_of(&machines->all[i]);
            if (state == WANTED)
                make(machines, &machines->all[i]);
            else if (state == OVER)
                end(machines, &machines->all[i]);
        }
        if (atomic_exchange(&machines->clean, false))
            machines->maker.clean(machines->directory, atomic_load(&machines->files_extra_s));
        while (sem_wait(&machines->work)) {
        } /* a signal */
    }
    return NULL;
}

/* ---- the stage ---- */

static struct machine *find(const struct machines *machines, const struct wire_hash *code) {
    for (uint32_t i = 0; i < machines->end; i++) {
        const struct machine *m = &machines->all[i];
        enum state state = state_of(m);
        if (state != EMPTY && state != OVER && !memcmp(&m->code, code, sizeof *code))
            return (struct machine *)(uintptr_t)m;
    }
    return NULL;
}

static void want(struct machines *machines, struct machine *m) {
    hand_over(m, WANTED);
    sem_post(&machines->work);
}

void machines_want(struct machines *machines, const struct wire_hash *code, const void *file,
                   uint32_t file_bytes) {
    struct machine *m = find(machines, code);
    if (m && state_of(m) == FAILED && !m->refused && now_s() >= m->again_s)
        want(machines, m);
    for (uint32_t i = 0; !m && i < MACHINES_MAX; i++)
        if (state_of(&machines->all[i]) == EMPTY)
            m = &machines->all[i];
    if (!m || state_of(m) != EMPTY)
        return; /* known; or others are being closed: asked again */
    m->file = malloc(file_bytes);
    if (!m->file)
        return;
    memcpy(m->file, file, file_bytes);
    m->file_bytes = file_bytes;
    m->code = *code;
    m->used = true;
    machines->end += m == &machines->all[machines->end];
    m->error[0] = '\0';
    want(machines, m);
}

void *machines_find(void *user, const struct wire_hash *code) {
    struct machine *m = find(user, code);
    if (m)
        m->used = true;
    return m && state_of(m) == READY ? m->made : NULL;
}

bool machines_refused(void *user, const struct wire_hash *code) {
    const struct machine *m = find(user, code);
    return m && state_of(m) == FAILED && m->refused;
}

const char *machines_error(const struct machines *machines, const struct wire_hash *code) {
    const struct machine *m = find(machines, code);
    return m && state_of(m) == FAILED ? m->error : "";
}

bool machines_busy(const struct machines *machines, const struct wire_hash *code) {
    const struct machine *m = find(machines, code);
    return m && state_of(m) == WANTED;
}

void machines_keep_only(struct machines *machines, const struct wire_hash *codes, uint32_t count) {
    for (uint32_t i = 0; i < machines->end; i++) {
        struct machine *m = &machines->all[i];
        enum state state = state_of(m);
        bool kept = m->used || (state != READY && state != FAILED);
        m->used = false;
        for (uint32_t c = 0; !kept && c < count; c++)
            kept = !memcmp(&m->code, &codes[c], sizeof m->code);
        if (kept)
            continue;
        hand_over(m, OVER);
        sem_post(&machines->work);
    }
}

void machines_keep_files(struct machines *machines, uint64_t extra_s) {
    atomic_store(&machines->files_extra_s, extra_s);
}

void machines_clean(struct machines *machines) {
    time_t now = now_s();
    if (now < machines->clean_at_s)
        return;
    machines->clean_at_s = now + CLEAN_S;
    atomic_store(&machines->clean, true);
    sem_post(&machines->work);
}

uint32_t machines_news(const struct machines *machines) {
    return atomic_load_explicit(&machines->news, memory_order_acquire);
}

int machines_open(const struct machines_maker *maker, const char *directory,
                  struct machines **ret_machines) {
    struct machines *machines = calloc(1, sizeof *machines);
    if (!machines)
        return MRN_ERR_NO_MEMORY;
    machines->maker = *maker;
    machines->directory = strdup(directory);
    sem_init(&machines->work, 0, 0);
    if (!machines->directory || pthread_create(&machines->thread, NULL, run, machines)) {
        free(machines->directory);
        free(machines);
        return MRN_ERR_NO_MEMORY;
    }
    *ret_machines = machines;
    return 0;
}

void machines_close(struct machines *machines) {
    if (!machines)
        return;
    atomic_store(&machines->stop, true);
    sem_post(&machines->work);
    pthread_join(machines->thread, NULL);
    for (uint32_t i = 0; i < MACHINES_MAX; i++)
        end(machines, &machines->all[i]);
    sem_destroy(&machines->work);
    free(machines->directory);
    free(machines);
}
