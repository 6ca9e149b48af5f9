#include "dataplane/stages/compiler.h"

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
    bool used;    /* since compiler_keep_only; always the stage's */
    char error[COMPILER_ERROR_BYTES];
    time_t again_s;
};

struct compiler_thread {
    struct compiler_maker maker;
    char *directory;
    pthread_t thread;
    sem_t work;
    _Atomic bool stop, clean;
    _Atomic uint32_t news;
    _Atomic uint64_t files_extra_s;
    time_t clean_at_s;
    uint32_t end; /* the stage's: all places from here on are EMPTY */
    struct machine all[COMPILER_MODULES_MAX];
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

static void make(struct compiler_thread *compiler, struct machine *m) {
    const struct compiler_maker *maker = &compiler->maker;
    m->made = maker->open(m->file, m->file_bytes, compiler->directory, m->error);
    m->refused = !m->made && maker->check(m->file, m->file_bytes, m->error) == COMPILER_REFUSED;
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
    atomic_fetch_add_explicit(&compiler->news, 1, memory_order_release);
}

static void end(struct compiler_thread *compiler, struct machine *m) {
    if (m->made)
        compiler->maker.close(m->made);
    free(m->file);
    m->made = m->file = NULL;
    hand_over(m, EMPTY);
}

static void *run(void *argument) {
    struct compiler_thread *compiler = argument;
    /* A deployment or the node's readiness waits for every compilation, so the thread and its
     * compilers keep the node's nice value. SCHED_BATCH only stops them from preempting a stage. */
    const struct sched_param batch = {0};
    (void)pthread_setschedparam(pthread_self(), SCHED_BATCH, &batch);
    while (!atomic_load(&compiler->stop)) {
        for (uint32_t i = 0; i < COMPILER_MODULES_MAX && !atomic_load(&compiler->stop); i++) {
            enum state state = state_of(&compiler->all[i]);
            if (state == WANTED)
                make(compiler, &compiler->all[i]);
            else if (state == OVER)
                end(compiler, &compiler->all[i]);
        }
        if (atomic_exchange(&compiler->clean, false))
            compiler->maker.clean(compiler->directory, atomic_load(&compiler->files_extra_s));
        while (sem_wait(&compiler->work)) {
        } /* a signal */
    }
    return NULL;
}

/* ---- the stage ---- */

static struct machine *find(const struct compiler_thread *compiler, const struct wire_hash *code) {
    for (uint32_t i = 0; i < compiler->end; i++) {
        const struct machine *m = &compiler->all[i];
        enum state state = state_of(m);
        if (state != EMPTY && state != OVER && !memcmp(&m->code, code, sizeof *code))
            return (struct machine *)(uintptr_t)m;
    }
    return NULL;
}

static void want(struct compiler_thread *compiler, struct machine *m) {
    hand_over(m, WANTED);
    sem_post(&compiler->work);
}

void compiler_want(struct compiler_thread *compiler, const struct wire_hash *code, const void *file,
                   uint32_t file_bytes) {
    struct machine *m = find(compiler, code);
    if (m && state_of(m) == FAILED && !m->refused && now_s() >= m->again_s)
        want(compiler, m);
    for (uint32_t i = 0; !m && i < COMPILER_MODULES_MAX; i++)
        if (state_of(&compiler->all[i]) == EMPTY)
            m = &compiler->all[i];
    if (!m || state_of(m) != EMPTY)
        return; /* known; or others are being closed: asked again */
    m->file = malloc(file_bytes);
    if (!m->file)
        return;
    memcpy(m->file, file, file_bytes);
    m->file_bytes = file_bytes;
    m->code = *code;
    m->used = true;
    compiler->end += m == &compiler->all[compiler->end];
    m->error[0] = '\0';
    want(compiler, m);
}

void *compiler_find(void *user, const struct wire_hash *code) {
    struct machine *m = find(user, code);
    if (m)
        m->used = true;
    return m && state_of(m) == READY ? m->made : NULL;
}

bool compiler_refused(void *user, const struct wire_hash *code) {
    const struct machine *m = find(user, code);
    return m && state_of(m) == FAILED && m->refused;
}

const char *compiler_error(const struct compiler_thread *compiler, const struct wire_hash *code) {
    const struct machine *m = find(compiler, code);
    return m && state_of(m) == FAILED ? m->error : "";
}

bool compiler_busy(const struct compiler_thread *compiler, const struct wire_hash *code) {
    const struct machine *m = find(compiler, code);
    return m && state_of(m) == WANTED;
}

void compiler_keep_only(struct compiler_thread *compiler, const struct wire_hash *codes,
                        uint32_t count) {
    for (uint32_t i = 0; i < compiler->end; i++) {
        struct machine *m = &compiler->all[i];
        enum state state = state_of(m);
        bool kept = m->used || (state != READY && state != FAILED);
        m->used = false;
        for (uint32_t c = 0; !kept && c < count; c++)
            kept = !memcmp(&m->code, &codes[c], sizeof m->code);
        if (kept)
            continue;
        hand_over(m, OVER);
        sem_post(&compiler->work);
    }
}

void compiler_keep_files(struct compiler_thread *compiler, uint64_t extra_s) {
    atomic_store(&compiler->files_extra_s, extra_s);
}

void compiler_clean(struct compiler_thread *compiler) {
    time_t now = now_s();
    if (now < compiler->clean_at_s)
        return;
    compiler->clean_at_s = now + CLEAN_S;
    atomic_store(&compiler->clean, true);
    sem_post(&compiler->work);
}

uint32_t compiler_news(const struct compiler_thread *compiler) {
    return atomic_load_explicit(&compiler->news, memory_order_acquire);
}

int compiler_open(const struct compiler_maker *maker, const char *directory,
                  struct compiler_thread **ret_compiler) {
    struct compiler_thread *compiler = calloc(1, sizeof *compiler);
    if (!compiler)
        return MRN_ERR_NO_MEMORY;
    compiler->maker = *maker;
    compiler->directory = strdup(directory);
    sem_init(&compiler->work, 0, 0);
    if (!compiler->directory || pthread_create(&compiler->thread, NULL, run, compiler)) {
        free(compiler->directory);
        free(compiler);
        return MRN_ERR_NO_MEMORY;
    }
    *ret_compiler = compiler;
    return 0;
}

void compiler_close(struct compiler_thread *compiler) {
    if (!compiler)
        return;
    atomic_store(&compiler->stop, true);
    sem_post(&compiler->work);
    pthread_join(compiler->thread, NULL);
    for (uint32_t i = 0; i < COMPILER_MODULES_MAX; i++)
        end(compiler, &compiler->all[i]);
    sem_destroy(&compiler->work);
    free(compiler->directory);
    free(compiler);
}
