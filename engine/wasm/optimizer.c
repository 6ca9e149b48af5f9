#include "wasm/optimizer.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/log.h"

/* One compilation, with a thread of its own. It exists while it has subscribers. */
struct optimization {
    struct optimization *next;
    struct optimizer_subscriber *subscribers; /* NULL: cancelled */
    bool waiting;                             /* for its turn */
    void *object;                             /* NULL: not done yet, or failed */
    size_t frames_bytes;

    /* These fields need no lock. */
    pthread_t thread;
    int lifeline[2]; /* a pipe: closing its write end kills the compiler */
    char *directory;
    char *text;           /* freed when the compiler is done */
    struct module module; /* only what frames.h reads */
    struct compile_source source;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static struct optimization *optimizations; /* the newest first */
static bool compiling;

static void log_failure(const struct compile_source *source, const char *error) {
    const uint8_t *key = source->key.bytes;
    mrn_log_warning("code_not_optimized", "object=%02x%02x%02x%02x error=%s", key[0], key[1],
                    key[2], key[3], mrn_log_quote(error));
}

static void deliver(const struct optimization *optimization,
                    struct optimizer_subscriber *subscriber) {
    void *call = optimization->object != NULL ? dlsym(optimization->object, "maroon_call") : NULL;
    if (call == NULL)
        return;
    if (!stack_open(&subscriber->stack, optimization->frames_bytes)) {
        log_failure(&optimization->source, strerror(errno));
        return;
    }
    memcpy(&subscriber->call, &call, sizeof call);
    atomic_store_explicit(&subscriber->ready, true, memory_order_release);
}

static bool has_turn(const struct optimization *optimization) {
    const struct optimization *first = optimizations;
    while (first != NULL && !first->waiting)
        first = first->next;
    return !compiling && first == optimization;
}

/* False: the optimization was cancelled first. */
static bool wait_for_turn(struct optimization *optimization) {
    pthread_mutex_lock(&lock);
    while (optimization->subscribers != NULL && !has_turn(optimization))
        pthread_cond_wait(&changed, &lock);
    bool wanted = optimization->subscribers != NULL;
    optimization->waiting = false;
    compiling |= wanted;
    pthread_mutex_unlock(&lock);
    return wanted;
}

static void *optimize(void *argument) {
    struct optimization *optimization = argument;
    const uint8_t *key = optimization->source.key.bytes;
    char error[WASM_ERROR_BYTES];
    size_t frames_bytes;
    if (!wait_for_turn(optimization))
        return NULL;
    void *object = compile_in_background(&optimization->source, optimization->directory,
                                         optimization->lifeline[0], &frames_bytes, error);
    free(optimization->text);
    optimization->text = NULL;
    pthread_mutex_lock(&lock);
    optimization->object = object;
    optimization->frames_bytes = frames_bytes;
    for (struct optimizer_subscriber *next = optimization->subscribers; next; next = next->next)
        deliver(optimization, next);
    bool wanted = optimization->subscribers != NULL;
    compiling = false;
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&lock);
    if (object != NULL)
        mrn_log_info("code_optimized", "object=%02x%02x%02x%02x", key[0], key[1], key[2], key[3]);
    else if (wanted)
        log_failure(&optimization->source, error);
    return NULL;
}

static void destroy(struct optimization *optimization) {
    for (int i = 0; i < 2; i++)
        if (optimization->lifeline[i] >= 0)
            close(optimization->lifeline[i]);
    if (optimization->object != NULL)
        dlclose(optimization->object);
    free(optimization->module.functions);
    free(optimization->text);
    free(optimization->directory);
    free(optimization);
}

static void *duplicate(const void *bytes, size_t length_bytes) {
    void *copy = malloc(length_bytes);
    return copy != NULL ? memcpy(copy, bytes, length_bytes) : NULL;
}

/* The caller holds the lock, so the new thread does not run before the first subscriber is added. */
static struct optimization *start(const struct compile_source *source, const char *directory) {
    const struct module *module = source->module;
    struct optimization *optimization = malloc(sizeof *optimization);
    if (optimization == NULL)
        return NULL;
    *optimization = (struct optimization){
        .next = optimizations,
        .waiting = true,
        .lifeline = {-1, -1},
        .directory = strdup(directory),
        .text = duplicate(source->text, source->text_bytes),
        .module = {.functions = duplicate(module->functions,
                                          module->function_count * sizeof *module->functions),
                   .function_count = module->function_count,
                   .import_count = module->import_count,
                   .limits = module->limits}};
    optimization->source = (struct compile_source){&optimization->module, optimization->text,
                                                   source->text_bytes, source->key};
    if (optimization->directory == NULL || optimization->text == NULL ||
        optimization->module.functions == NULL || pipe2(optimization->lifeline, O_CLOEXEC) != 0 ||
        pthread_create(&optimization->thread, NULL, optimize, optimization) != 0) {
        destroy(optimization);
        return NULL;
    }
    optimizations = optimization;
    return optimization;
}

static struct optimization *find(const struct compile_source *source, const char *directory) {
    for (struct optimization *next = optimizations; next != NULL; next = next->next)
        if (memcmp(&next->source.key, &source->key, sizeof source->key) == 0 &&
            strcmp(next->directory, directory) == 0)
            return next;
    return NULL;
}

static void add_subscriber(struct optimization *optimization,
                           struct optimizer_subscriber *subscriber) {
    subscriber->optimization = optimization;
    subscriber->next = optimization->subscribers;
    optimization->subscribers = subscriber;
    deliver(optimization, subscriber);
}

void optimizer_join(struct optimizer_subscriber *subscriber,
                    const struct optimizer_subscriber *other) {
    pthread_mutex_lock(&lock);
    if (other->optimization != NULL)
        add_subscriber(other->optimization, subscriber);
    pthread_mutex_unlock(&lock);
}

void optimizer_subscribe(struct optimizer_subscriber *subscriber,
                         const struct compile_source *source, const char *directory) {
    if (!compile_can_optimize())
        return;
    pthread_mutex_lock(&lock);
    struct optimization *optimization = find(source, directory);
    if (optimization == NULL)
        optimization = start(source, directory);
    if (optimization != NULL)
        add_subscriber(optimization, subscriber);
    pthread_mutex_unlock(&lock);
    if (optimization == NULL)
        log_failure(source, "out of memory, threads or file descriptors");
}

void optimizer_unsubscribe(struct optimizer_subscriber *subscriber) {
    struct optimization *optimization = subscriber->optimization;
    if (optimization == NULL)
        return;
    pthread_mutex_lock(&lock);
    struct optimizer_subscriber **link = &optimization->subscribers;
    while (*link != subscriber)
        link = &(*link)->next;
    *link = subscriber->next;
    subscriber->optimization = NULL;
    bool last = optimization->subscribers == NULL;
    if (last) {
        struct optimization **entry = &optimizations;
        while (*entry != optimization)
            entry = &(*entry)->next;
        *entry = optimization->next;
        pthread_cond_broadcast(&changed);
    }
    pthread_mutex_unlock(&lock);
    if (!last)
        return;
    close(optimization->lifeline[1]);
    optimization->lifeline[1] = -1;
    pthread_join(optimization->thread, NULL);
    destroy(optimization);
}
