#include "gateway/auth/refresh.h"

#include <jansson.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/http/http_client.h"
#include "common/log.h"
#include "gateway/auth/address.h"
#include "gateway/auth/rules.h"
#include "gateway/server/catalog.h"

#define TICK_MS 250
#define PERIOD_MS 600000
#define ON_DEMAND_MS \
    10000 /* between the fetches that requests cause, and the longest pause after a failure */
#define FIRST_RETRY_MS 500
#define LOG_AGAIN_MS 60000 /* while an issuer stays down */
#define TIMEOUT_MS 5000
#define DISCOVERY_PATH "/.well-known/openid-configuration"
#define URL_BYTES 2048

/* The keys of an issuer that has no jwks-file. */
struct source {
    const struct auth_section *issuer;
    struct jwks *keys;
    struct http_call *call;
    char url[URL_BYTES]; /* of `call` */
    uint64_t due_ms, on_demand_ms, next_log_ms;
    uint32_t retry_ms; /* 0: the last fetch did not fail */
};

struct waiter {
    struct request *request;
    char issuer[AUTH_ISSUER_NAME_MAX_BYTES + 1];
    bool covered; /* the fetch in progress began after it arrived */
};

static struct {
    pthread_mutex_t mutex; /* guards `waiters` and `runs`, and stores to `published` */
    struct waiter waiters[REFRESH_WAITERS_MAX];
    uint32_t waiter_count;
    bool runs;
    _Atomic(struct refresh_snapshot *) published;
    _Atomic uint64_t generation, fetched, failed, without_keys;
    _Atomic bool file_refused;
    int wake_fd;
    refresh_resume resume;
    pthread_t thread;
} shared = {.mutex = PTHREAD_MUTEX_INITIALIZER, .wake_fd = -1};

static struct { /* the thread's */
    const char *path;
    struct auth_file *file;
    struct source
        *sources[AUTH_ISSUERS_MAX]; /* by the issuer's index; NULL if it has a jwks-file */
    struct loop *loop;
    struct http_client *http;
    struct catalog *checked; /* whose rules were compared with `file` */
    bool dev, unpublished;
    char error[INI_TEXT_BYTES]; /* that was logged last */
} own;

/* ---- snapshots ---- */

void refresh_snapshot_free(struct refresh_snapshot *snapshot) {
    if (!snapshot)
        return;
    for (uint32_t i = 0; i < AUTH_ISSUERS_MAX; i++)
        jwks_release(snapshot->keys[i]);
    auth_file_release(snapshot->file);
    free(snapshot);
}

/* Without memory, the next tick tries again. */
static void publish(void) {
    struct refresh_snapshot *snapshot = calloc(1, sizeof *snapshot);
    uint64_t without_keys = 0;
    own.unpublished = !snapshot;
    if (!snapshot)
        return;
    snapshot->file = auth_file_hold(own.file);
    for (uint32_t i = 0; i < own.file->issuer_count; i++) {
        snapshot->keys[i] =
            jwks_hold(own.sources[i] ? own.sources[i]->keys : own.file->issuers[i]->jwks);
        without_keys += !snapshot->keys[i] || !snapshot->keys[i]->count;
    }
    atomic_store(&shared.without_keys, without_keys);
    pthread_mutex_lock(&shared.mutex);
    snapshot->generation = atomic_fetch_add(&shared.generation, 1) + 1;
    snapshot = atomic_exchange(&shared.published, snapshot);
    pthread_mutex_unlock(&shared.mutex);
    refresh_snapshot_free(snapshot);
}

struct refresh_snapshot *refresh_take(void) {
    if (!atomic_load_explicit(&shared.published, memory_order_relaxed))
        return NULL;
    return atomic_exchange(&shared.published, NULL);
}

uint64_t refresh_generation(void) {
    return atomic_load(&shared.generation);
}

/* ---- requests that wait ---- */

void refresh_wait(struct request *request, const char *issuer) {
    pthread_mutex_lock(&shared.mutex);
    bool changed = atomic_load(&shared.published) != NULL;
    bool waits = !changed && shared.runs && shared.waiter_count < REFRESH_WAITERS_MAX;
    if (waits) {
        struct waiter *waiter = &shared.waiters[shared.waiter_count++];
        *waiter = (struct waiter){.request = request};
        snprintf(waiter->issuer, sizeof waiter->issuer, "%s", issuer);
        (void)eventfd_write(shared.wake_fd, 1);
    }
    pthread_mutex_unlock(&shared.mutex);
    if (!waits)
        shared.resume(request, changed ? REFRESH_CHANGED : REFRESH_FAILED);
}

/* Marks the issuer's waiters, and returns whether it has any. */
static bool cover_waiters(const char *issuer) {
    bool any = false;
    pthread_mutex_lock(&shared.mutex);
    for (struct waiter *waiter = shared.waiters; waiter < shared.waiters + shared.waiter_count;
         waiter++)
        if (!strcmp(waiter->issuer, issuer))
            any = waiter->covered = true;
    pthread_mutex_unlock(&shared.mutex);
    return any;
}

/* `issuer` NULL means all. A fetch that began before a waiter arrived may have missed its key, so that waiter may wait again. */
static void resume_waiters(const char *issuer, enum refresh_outcome outcome) {
    struct waiter taken[REFRESH_WAITERS_MAX];
    uint32_t taken_count = 0, kept_count = 0;
    pthread_mutex_lock(&shared.mutex);
    for (uint32_t i = 0; i < shared.waiter_count; i++) {
        if (!issuer || !strcmp(shared.waiters[i].issuer, issuer))
            taken[taken_count++] = shared.waiters[i];
        else
            shared.waiters[kept_count++] = shared.waiters[i];
    }
    shared.waiter_count = kept_count;
    pthread_mutex_unlock(&shared.mutex);
    for (uint32_t i = 0; i < taken_count; i++)
        shared.resume(taken[i].request,
                      outcome == REFRESH_DONE && !taken[i].covered ? REFRESH_CHANGED : outcome);
}

/* ---- discovery ---- */

__attribute__((format(printf, 2, 3))) static void fail(struct source *source, const char *format,
                                                       ...) {
    char why[512];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(why, sizeof why, format, arguments);
    va_end(arguments);
    if (source->retry_ms < ON_DEMAND_MS || clock_now_ms() >= source->next_log_ms) {
        source->next_log_ms = clock_now_ms() + LOG_AGAIN_MS;
        mrn_log_warning("issuer_keys_unavailable", "issuer=%s url=%s why=%s effect=%s",
                        source->issuer->name, mrn_log_quote(source->url), mrn_log_quote(why),
                        source->keys ? "\"the last keys stay in use\"" : "\"its tokens get 503\"");
    }
    source->retry_ms = source->retry_ms ? 2 * source->retry_ms : FIRST_RETRY_MS;
    if (source->retry_ms > ON_DEMAND_MS)
        source->retry_ms = ON_DEMAND_MS;
    source->due_ms = clock_now_ms() + source->retry_ms;
    atomic_fetch_add(&shared.failed, 1);
    resume_waiters(source->issuer->name, REFRESH_FAILED);
}

static void get(struct source *source,
                void (*done)(void *context, const struct http_answer *answer)) {
    const struct http_tls tls = {.ca_file = source->issuer->ca_file};
    const struct http_options options = {
        .url = source->url,
        .headers = {"Accept: application/json", "User-Agent: maroon-gateway"},
        .connect_timeout_ms = TIMEOUT_MS,
        .timeout_ms = TIMEOUT_MS,
        .answer_max_bytes = JWKS_MAX_BYTES,
        .proxy = source->issuer->proxy,
        .tls = &tls,
        .done = done,
        .context = source};
    if (http_client_call(own.http, &options, &source->call)) {
        source->call = NULL;
        fail(source, "the request could not be started");
    }
}

static bool arrived(struct source *source, const struct http_answer *answer) {
    source->call = NULL;
    if (answer->error)
        fail(source, "%s", *answer->text ? answer->text : "no complete response");
    else if (answer->status != 200)
        fail(source, "the response has the status %ld", answer->status);
    return !answer->error && answer->status == 200;
}

static void on_keys(void *context, const struct http_answer *answer) {
    struct source *source = context;
    if (!arrived(source, answer))
        return;
    struct jwks *keys = jwks_parse(answer->body, answer->body_bytes);
    if (!keys) {
        fail(source, "the response is not a JSON Web Key Set");
        return;
    }
    bool changed = !source->keys || memcmp(keys->hash, source->keys->hash, sizeof keys->hash) != 0;
    if (changed || source->retry_ms)
        mrn_log_at(keys->count ? MRN_LOG_INFO : MRN_LOG_WARNING, "issuer_keys_loaded",
                   "issuer=%s usable=%u skipped=%u", source->issuer->name, keys->count,
                   keys->skipped);
    if (changed) {
        jwks_release(source->keys);
        source->keys = keys;
        publish();
    } else
        jwks_release(keys);
    source->retry_ms = 0;
    source->due_ms = clock_now_ms() + PERIOD_MS;
    atomic_fetch_add(&shared.fetched, 1);
    resume_waiters(source->issuer->name, REFRESH_DONE);
}

static void on_document(void *context, const struct http_answer *answer) {
    struct source *source = context;
    if (!arrived(source, answer))
        return;
    json_t *document = json_loadb(answer->body, answer->body_bytes, 0, NULL);
    const char *issuer = json_string_value(json_object_get(document, "issuer"));
    const char *url = json_string_value(json_object_get(document, "jwks_uri"));
    if (!issuer || !url || strlen(url) >= sizeof source->url)
        fail(source, "the response is not a discovery document with an issuer and a jwks_uri");
    else if (strcmp(issuer, source->issuer->url) != 0)
        fail(source,
             "the document names the issuer %.200s; the url in the auth-file must be exactly the "
             "same",
             issuer);
    else if (!address_url_is_https(url) &&
             !(address_url_is_loopback(issuer) && address_url_is_loopback(url)))
        fail(source, "the document's jwks_uri, %.200s, does not use https", url);
    else {
        snprintf(source->url, sizeof source->url, "%s", url);
        get(source, on_keys);
    }
    json_decref(document);
}

static void fetch_if_due(struct source *source, uint64_t now_ms) {
    const struct auth_section *issuer = source->issuer;
    if (!source->keys &&
        source->retry_ms) /* Requests do not wait for an issuer that has never responded. */
        resume_waiters(issuer->name, REFRESH_FAILED);
    if (source->call || (now_ms < source->due_ms && now_ms < source->on_demand_ms))
        return;
    bool wanted = cover_waiters(issuer->name);
    if (!wanted && now_ms < source->due_ms)
        return;
    if (wanted && source->keys)
        source->on_demand_ms = now_ms + ON_DEMAND_MS;
    if (issuer->jwks_url) {
        snprintf(source->url, sizeof source->url, "%s", issuer->jwks_url);
        get(source, on_keys);
        return;
    }
    size_t length = strlen(issuer->url);
    snprintf(source->url, sizeof source->url, "%.*s" DISCOVERY_PATH,
             (int)(length - (issuer->url[length - 1] == '/')), issuer->url);
    get(source, on_document);
}

/* ---- the file ---- */

static void free_sources(void) {
    for (uint32_t i = 0; i < AUTH_ISSUERS_MAX; i++) {
        struct source *source = own.sources[i];
        if (!source)
            continue;
        if (source->call)
            http_client_cancel(own.http, source->call);
        jwks_release(source->keys);
        free(source);
        own.sources[i] = NULL;
    }
}

static void forget_catalog(void) {
    catalog_give(own.checked);
    own.checked = NULL;
}

static void check_rules(void) {
    struct catalog *catalog = catalog_take();
    if (catalog && catalog != own.checked)
        rules_log_unsatisfiable(catalog, own.file, own.dev);
    catalog_give(own.checked);
    own.checked = catalog;
}

static bool is_profile_claim(const char *claim) {
    static const char *const NAMES[] = {
        "sub",        "email",       "email_verified", "name",
        "given_name", "family_name", "nickname",       "preferred_username",
        "picture",    "locale",      "phone_number"};
    for (size_t i = 0; i < sizeof NAMES / sizeof NAMES[0]; i++)
        if (strcmp(claim, NAMES[i]) == 0)
            return true;
    return false;
}

/* Only the application knows what a claim means, so any but the standard ones may name a tenant. */
static void warn_of_shared_keys(const struct auth_section *issuer) {
    if (issuer->tenant_claim || issuer->tenants.count)
        return;

    for (uint32_t i = 0; i < issuer->claims.count; i++)
        if (!is_profile_claim(issuer->claims.items[i]))
            mrn_log_warning("tenant_claim_unset",
                            "issuer=%s claim=%s do=\"if this claim names a tenant, set "
                            "tenant-claim; without it, a user's tenants share idempotency keys\"",
                            issuer->name, mrn_log_quote(issuer->claims.items[i]));
}

/* An issuer whose url is unchanged keeps its keys, and they are fetched again at once. Takes over `file`. */
static bool use_file(struct auth_file *file, bool is_new) {
    struct source *sources[AUTH_ISSUERS_MAX] = {0};
    bool good = true;
    for (uint32_t i = 0; i < file->issuer_count; i++)
        good &= file->issuers[i]->jwks || (sources[i] = calloc(1, sizeof *sources[i]));
    if (!good) {
        for (uint32_t i = 0; i < file->issuer_count; i++)
            free(sources[i]);
        auth_file_release(file);
        return false;
    }
    for (uint32_t i = 0; i < file->issuer_count; i++) {
        const struct auth_section *before =
            own.file ? auth_file_find_issuer(own.file, file->issuers[i]->url) : NULL;
        if (sources[i])
            sources[i]->issuer = file->issuers[i];
        if (sources[i] && before && own.sources[before->index])
            sources[i]->keys = jwks_hold(own.sources[before->index]->keys);
    }
    free_sources();
    memcpy(own.sources, sources, sizeof sources);
    auth_file_release(own.file);
    own.file = file;
    forget_catalog();
    publish();
    if (is_new)
        mrn_log_info("auth_file_loaded", "issuers=%u keys=%u webhooks=%u", file->issuer_count,
                     file->key_count, file->webhook_count);
    for (uint32_t i = 0; is_new && i < file->issuer_count; i++)
        warn_of_shared_keys(file->issuers[i]);
    resume_waiters(NULL, REFRESH_CHANGED);
    return true;
}

/* While the auth-file has an error, its last good text still follows its key sets and secrets. */
static void reload_if_changed(void) {
    char error[INI_TEXT_BYTES] = "";
    const bool changed = ini_files_changed(&own.file->files);
    if (changed || *own.error) {
        struct auth_file *file = auth_file_open(own.path, error);
        if (!file && changed)
            file = auth_file_reopen(own.file, own.path);
        if (file && !use_file(file, !*error))
            snprintf(error, sizeof error, "no memory");
    }
    if (*error && strcmp(error, own.error) != 0)
        mrn_log_warning("auth_file_refused",
                        "why=%s do=\"correct it; until then the last good file stays in use\"",
                        mrn_log_quote(error));
    memcpy(own.error, error, sizeof error);
    atomic_store(&shared.file_refused, *error != '\0');
}

/* ---- the thread ---- */

static void on_wake(void *context, int fd, uint32_t events) {
    (void)context, (void)events;
    eventfd_t count;
    (void)eventfd_read(fd, &count);
}

static bool runs(void) {
    pthread_mutex_lock(&shared.mutex);
    bool result = shared.runs;
    pthread_mutex_unlock(&shared.mutex);
    return result;
}

/* The keys of a jwks-file are as new as they can be once the files have been checked. */
static void check_files(void) {
    for (uint32_t i = 0; i < own.file->issuer_count; i++)
        if (!own.sources[i])
            (void)cover_waiters(own.file->issuers[i]->name);
    reload_if_changed();
    if (own.unpublished)
        publish();
    for (uint32_t i = 0; i < own.file->issuer_count; i++)
        if (!own.sources[i])
            resume_waiters(own.file->issuers[i]->name, REFRESH_DONE);
}

static void *run(void *argument) {
    (void)argument;
    for (uint64_t check_ms = 0; runs(); loop_run_once(own.loop, TICK_MS)) {
        uint64_t now_ms = clock_now_ms();
        if (now_ms >= check_ms) {
            check_ms = now_ms + TICK_MS / 2;
            check_files();
            check_rules();
        }
        for (uint32_t i = 0; i < own.file->issuer_count; i++)
            if (own.sources[i])
                fetch_if_due(own.sources[i], now_ms);
    }
    return NULL;
}

bool refresh_start(const char *path, struct auth_file *file, bool dev, refresh_resume resume) {
    own.dev = dev;
    own.path = path;
    shared.resume = resume;
    if (!use_file(file, true) || own.unpublished)
        return false;
    own.loop = loop_create();
    own.http = own.loop ? http_client_create(own.loop) : NULL;
    shared.wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (!own.http || shared.wake_fd < 0 ||
        loop_fd_set(own.loop, shared.wake_fd, EPOLLIN, on_wake, NULL))
        return false;
    pthread_mutex_lock(&shared.mutex);
    bool started = shared.runs = !pthread_create(&shared.thread, NULL, run, NULL);
    pthread_mutex_unlock(&shared.mutex);
    return started;
}

void refresh_stop(void) {
    pthread_mutex_lock(&shared.mutex);
    bool ran = shared.runs;
    shared.runs = false;
    pthread_mutex_unlock(&shared.mutex);
    if (!ran)
        return;
    (void)eventfd_write(shared.wake_fd, 1);
    pthread_join(shared.thread, NULL);
    resume_waiters(NULL, REFRESH_FAILED);
    free_sources();
    auth_file_release(own.file);
    own.file = NULL;
    forget_catalog();
    http_client_destroy(own.http);
    loop_destroy(own.loop);
    close(shared.wake_fd);
}

void refresh_facts(struct refresh_facts *ret_facts) {
    *ret_facts = (struct refresh_facts){.fetched = atomic_load(&shared.fetched),
                                        .failed = atomic_load(&shared.failed),
                                        .issuers_without_keys = atomic_load(&shared.without_keys),
                                        .file_refused = atomic_load(&shared.file_refused)};
}
