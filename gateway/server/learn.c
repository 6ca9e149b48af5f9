#include "gateway/server/learn.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "applications/applications.h"
#include "common/clock.h"
#include "common/log.h"
#include "gateway/server/server.h"
#include "proto/wire_served.h"

#define LOOK_MS 1000
#define LOOK_AGAIN_MS 20 /* at the start, and between looks that requests ask for */
#define ANSWER_US 500000
#define PATIENCE_MS 3000 /* so long requests wait for a node that says it */
#define SCHEMA_MAX_BYTES (UINT64_C(4) << 20)

struct known { /* an application of the cluster */
    struct wire_served entry;
    uint32_t services[WIRE_SERVED_SERVICES_MAX]; /* an aligned copy of the entry's */
    uint8_t *schema;
};

struct list {
    struct wire_hash hash;
    uint32_t count;
    struct known *applications;
};

struct question {
    pthread_mutex_t mutex;
    pthread_cond_t cond;
    bool done;
    uint8_t *bytes;
    size_t length_bytes;
};

static struct {
    pthread_t thread;
    pthread_mutex_t mutex; /* of what follows */
    pthread_cond_t cond;
    bool runs, ends, wanted;
    struct request *taken;
} learn = {.mutex = PTHREAD_MUTEX_INITIALIZER, .cond = PTHREAD_COND_INITIALIZER};

static struct mrn_gateway *gateway;
static void (*resume)(struct request *request);
static _Atomic bool settled;
/* Is held while a catalog is made and put to use. The thread alone changes `current`, so it reads that without the mutex. */
static pthread_mutex_t catalog_mutex = PTHREAD_MUTEX_INITIALIZER;
static struct list *current;
static struct list *unfinished; /* keeps the schemas that a failed look has fetched */
static bool hides_built_in;

/* ---- what is here already ---- */

/* Nodes don't mark their built-in applications, so these are recognized by their names and services. */
static bool is_built_in(const struct catalog_application *application) {
    uint32_t count;
    const struct mrn_application *const *list = applications_built_in(&count);
    for (uint32_t i = 0; i < count && !application->code; i++) {
        const char *service = list[i]->services[0].descriptor->name;
        if (!strcmp(application->name, list[i]->name) &&
            application->services[0] == wire_name_id(service, strlen(service)))
            return true;
    }
    return false;
}

static struct catalog *catalog_of_sources(struct catalog_application *sources, uint32_t count,
                                          char *ret_text) {
    uint32_t shown = 0;
    for (uint32_t i = 0; i < count; i++)
        if (!hides_built_in || !is_built_in(&sources[i]))
            sources[shown++] = sources[i];
    return catalog_make(sources, shown, ret_text);
}

static struct catalog *local_catalog(char *ret_text) {
    static struct catalog_application sources[APPLICATIONS_MAX];
    static uint32_t services[APPLICATIONS_MAX][WIRE_SERVED_SERVICES_MAX];
    uint32_t count;
    const struct mrn_application *const *list = applications_list(&count);
    for (uint32_t i = 0; i < count; i++) {
        struct catalog_application *to = &sources[i];
        *to = (struct catalog_application){
            .name = list[i]->name, .version = list[i]->version, .services = services[i]};
        to->schema = applications_schema_of(list[i], &to->schema_bytes);
        for (uint32_t s = 0; s < list[i]->service_count && s < WIRE_SERVED_SERVICES_MAX; s++) {
            const char *name = list[i]->services[s].descriptor->name;
            services[i][to->service_count++] = wire_name_id(name, strlen(name));
        }
    }
    return catalog_of_sources(sources, count, ret_text);
}

bool learn_begin(const char *applications, char ret_text[CATALOG_TEXT_BYTES]) {
    struct catalog *catalog = local_catalog(ret_text);
    if (catalog)
        catalog_use(catalog);
    atomic_store(&settled, *applications != '\0');
    return catalog != NULL;
}

bool learn_settled(void) {
    return atomic_load(&settled);
}

/* ---- one question ---- */

static void on_answer(void *user, const struct mrn_gateway_answer *answer) {
    struct question *q = user;
    pthread_mutex_lock(&q->mutex);
    q->bytes = !answer->error && !answer->code ? malloc(answer->length_bytes + 1) : NULL;
    if (q->bytes) {
        memcpy(q->bytes, answer->bytes, answer->length_bytes);
        q->length_bytes = answer->length_bytes;
    }
    q->done = true;
    pthread_cond_signal(&q->cond);
    pthread_mutex_unlock(&q->mutex);
}

/* The answer, for the caller to free; NULL: there is none. */
static uint8_t *ask(const char *method, const void *request, size_t request_bytes,
                    size_t *ret_bytes) {
    struct question q = {.mutex = PTHREAD_MUTEX_INITIALIZER, .cond = PTHREAD_COND_INITIALIZER};
    const struct mrn_gateway_read read = {.service = WIRE_SERVED_SERVICE,
                                          .method = method,
                                          .bytes = request,
                                          .length_bytes = request_bytes,
                                          .timeout_us = ANSWER_US,
                                          .never_ordered = true};
    if (mrn_gateway_read(gateway, &read, on_answer, &q))
        return NULL;
    pthread_mutex_lock(&q.mutex);
    while (!q.done)
        pthread_cond_wait(&q.cond, &q.mutex);
    pthread_mutex_unlock(&q.mutex);
    *ret_bytes = q.length_bytes;
    return q.bytes;
}

/* ---- the list of applications ---- */

static void list_free(struct list *list) {
    for (uint32_t i = 0; list && i < list->count; i++)
        free(list->applications[i].schema);
    free(list ? list->applications : NULL);
    free(list);
}

static uint8_t *fetch_schema(const struct wire_served *entry) {
    struct wire_schema_request request = {.schema = entry->schema};
    uint64_t length = entry->schema_bytes;
    uint8_t *schema = length <= SCHEMA_MAX_BYTES ? malloc(length + 1) : NULL;
    while (schema && request.from_bytes < length) {
        size_t got = 0;
        uint8_t *piece = ask(WIRE_SERVED_SCHEMA, &request, sizeof request, &got);
        bool good = piece && got && got <= length - request.from_bytes;
        if (good)
            memcpy(schema + request.from_bytes, piece, got);
        free(piece);
        if (!good) {
            free(schema);
            return NULL;
        }
        request.from_bytes += got;
    }
    return schema;
}

/* `list` may be NULL. */
static uint8_t *copy_schema(const struct list *list, const struct wire_served *entry) {
    for (uint32_t i = 0; list && i < list->count; i++) {
        const struct known *old = &list->applications[i];
        if (!old->schema || memcmp(&old->entry.schema, &entry->schema, sizeof entry->schema) != 0)
            continue;
        uint8_t *schema = malloc(old->entry.schema_bytes + 1);
        return schema ? memcpy(schema, old->schema, old->entry.schema_bytes) : NULL;
    }
    return NULL;
}

/* Returns whether every entry has its schema. After a failure it only copies. */
static bool take_schemas(struct list *list) {
    bool complete = true;
    for (uint32_t i = 0; i < list->count; i++) {
        struct known *known = &list->applications[i];
        known->schema = copy_schema(current, &known->entry);
        if (!known->schema)
            known->schema = copy_schema(unfinished, &known->entry);
        if (!known->schema && complete)
            known->schema = fetch_schema(&known->entry);
        complete &= known->schema != NULL;
    }
    return complete;
}

static bool add_entries(struct list *list, const struct wire_served_head *head,
                        const uint8_t *entries) {
    uint32_t entry_bytes = head->entry_bytes < sizeof(struct wire_served)
                               ? head->entry_bytes
                               : (uint32_t)sizeof(struct wire_served);
    struct known *larger =
        realloc(list->applications, ((size_t)list->count + head->count + 1) * sizeof *larger);
    if (!larger)
        return false;
    list->applications = larger;
    list->hash = head->hash;
    for (size_t i = 0; i < head->count; i++) {
        struct known *known = &list->applications[list->count++];
        *known = (struct known){0};
        memcpy(&known->entry, entries + i * head->entry_bytes, entry_bytes);
        memcpy(known->services, known->entry.services, sizeof known->services);
        known->entry.schema_bytes += known->entry.abi_3_schema_bytes;
        known->entry.name[sizeof known->entry.name - 1] = '\0';
    }
    return true;
}

/* Appends the next page. Fails if that belongs to another list than the pages before it. */
static bool read_page(struct list *list, bool *ret_is_last) {
    struct wire_served_request request = {.from_index = list->count};
    struct wire_served_head head = {.count = 0};
    size_t length = 0;
    if (current)
        request.known = current->hash;
    uint8_t *answer = ask(WIRE_SERVED_APPLICATIONS, &request, sizeof request, &length);
    bool good = answer && length >= sizeof head;
    if (good)
        memcpy(&head, answer, sizeof head);
    good = good && length >= sizeof head + (size_t)head.count * head.entry_bytes &&
           (!list->count || !memcmp(&head.hash, &list->hash, sizeof head.hash)) &&
           add_entries(list, &head, answer + sizeof head);
    free(answer);
    *ret_is_last = head.count < WIRE_SERVED_MAX;
    return good;
}

/* Returns the entries without their schemas, or NULL. It has none if the hash is that of `current`. */
static struct list *read_list(void) {
    struct list *list = calloc(1, sizeof *list);
    for (bool is_last = false; list && !is_last;)
        if (!read_page(list, &is_last)) {
            list_free(list);
            return NULL;
        }
    return list;
}

static struct catalog *catalog_of(const struct list *list, char *ret_text) {
    static const struct wire_hash none;
    struct catalog_application *sources = calloc(list->count + 1, sizeof *sources);
    if (!sources) {
        snprintf(ret_text, CATALOG_TEXT_BYTES, "no memory");
        return NULL;
    }
    for (uint32_t i = 0; i < list->count; i++) {
        const struct wire_served *entry = &list->applications[i].entry;
        const struct known *known = &list->applications[i];
        bool deployed = memcmp(&entry->code, &none, sizeof none) != 0;
        sources[i] = (struct catalog_application){.name = entry->name,
                                                  .version = entry->version,
                                                  .code = deployed ? entry->code.bytes : NULL,
                                                  .schema = known->schema,
                                                  .schema_bytes = entry->schema_bytes,
                                                  .services = known->services};
        while (sources[i].service_count < WIRE_SERVED_SERVICES_MAX &&
               known->services[sources[i].service_count])
            sources[i].service_count++;
    }
    struct catalog *catalog = catalog_of_sources(sources, list->count, ret_text);
    free(sources);
    if (catalog && list->count) {
        catalog->partition = list->applications[0].entry.partition;
        catalog->partitions = list->applications[0].entry.partitions;
    }
    return catalog;
}

static void use(struct list *list) {
    char text[CATALOG_TEXT_BYTES];
    pthread_mutex_lock(&catalog_mutex);
    struct catalog *catalog = catalog_of(list, text);
    if (catalog) {
        mrn_log_info("services_learned", "applications=%u services=%u", list->count,
                     catalog->service_count);
        catalog_use(catalog);
    } else
        mrn_log_warning("services_refused",
                        "why=%s do=\"the gateway still serves the previous schema; fix the cause "
                        "and deploy again\"",
                        mrn_log_quote(text));
    list_free(current); /* also when it cannot be used: it is not asked for again */
    current = list;
    pthread_mutex_unlock(&catalog_mutex);
}

bool learn_hide_built_in(void) {
    char text[CATALOG_TEXT_BYTES];
    pthread_mutex_lock(&catalog_mutex);
    hides_built_in = true;
    struct catalog *catalog = current ? catalog_of(current, text) : NULL;
    if (!catalog)
        catalog = local_catalog(text);
    if (catalog)
        catalog_use(catalog);
    pthread_mutex_unlock(&catalog_mutex);
    return catalog != NULL;
}

/* Returns whether a node said what there is. */
static bool look(void) {
    struct list *list = read_list();
    if (!list)
        return false;
    if (current && !memcmp(&list->hash, &current->hash, sizeof list->hash)) {
        list_free(list);
        return true;
    }

    const bool complete = take_schemas(list);
    list_free(unfinished);
    unfinished = complete ? NULL : list;
    if (complete)
        use(list);
    return complete;
}

/* ---- the thread ---- */

static void resume_all(struct request *taken, bool unseen) {
    for (struct request *next; taken; taken = next) {
        next = taken->next_waiting; /* it may end at any time */
        taken->unseen = unseen;
        resume(taken);
    }
}

/* Until it is time, or somebody wants a look; false: it ends. Takes who waits for it. */
static bool wait_for_turn(uint32_t wait_ms, struct request **ret_taken) {
    struct timespec until = clock_deadline((uint64_t)wait_ms * 1000);
    pthread_mutex_lock(&learn.mutex);
    while (!learn.ends && !learn.wanted &&
           pthread_cond_clockwait(&learn.cond, &learn.mutex, CLOCK_MONOTONIC, &until) == 0)
        ;
    learn.wanted = false;
    *ret_taken = learn.taken;
    learn.taken = NULL;
    bool goes_on = !learn.ends;
    pthread_mutex_unlock(&learn.mutex);
    return goes_on;
}

static void pause_briefly(void) {
    const struct timespec pause = {.tv_nsec = LOOK_AGAIN_MS * 1000000L};
    nanosleep(&pause, NULL);
}

static bool goes_on(void) {
    pthread_mutex_lock(&learn.mutex);
    bool ends = learn.ends;
    pthread_mutex_unlock(&learn.mutex);
    return !ends;
}

/* Nodes that have answered before are only busy, or about to have a leader. */
static bool look_for(const struct request *taken) {
    uint64_t until_ms = clock_now_ms() + PATIENCE_MS;
    bool seen = look();
    while (!seen && taken && current && goes_on() && clock_now_ms() < until_ms) {
        pause_briefly();
        seen = look();
    }
    return seen;
}

static void *run(void *argument) {
    (void)argument;
    struct request *taken;
    while (wait_for_turn(learn_settled() ? LOOK_MS : LOOK_AGAIN_MS, &taken)) {
        bool seen = look_for(taken);
        if (seen)
            atomic_store(&settled, true);
        resume_all(taken, !seen);
        pause_briefly();
    }
    resume_all(taken, false);
    list_free(current);
    list_free(unfinished);
    current = unfinished = NULL;
    return NULL;
}

bool learn_start(struct mrn_gateway *of, void (*resume_)(struct request *request)) {
    gateway = of;
    resume = resume_;
    learn.runs = !learn_settled() && !pthread_create(&learn.thread, NULL, run, NULL);
    return learn.runs || learn_settled();
}

void learn_stop(void) {
    pthread_mutex_lock(&learn.mutex);
    bool runs = learn.runs;
    learn.ends = true;
    learn.runs = false;
    pthread_cond_signal(&learn.cond);
    pthread_mutex_unlock(&learn.mutex);
    if (runs)
        pthread_join(learn.thread, NULL);
}

bool learn_request(struct request *request) {
    pthread_mutex_lock(&learn.mutex);
    bool takes = learn.runs;
    if (takes) {
        request->next_waiting = learn.taken;
        learn.taken = request;
        learn.wanted = true;
        pthread_cond_signal(&learn.cond);
    }
    pthread_mutex_unlock(&learn.mutex);
    return takes;
}

bool learn_soon(void) {
    pthread_mutex_lock(&learn.mutex);
    bool runs = learn.runs;
    learn.wanted = true;
    pthread_cond_signal(&learn.cond);
    pthread_mutex_unlock(&learn.mutex);
    return runs;
}
