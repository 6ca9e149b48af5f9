#include "controlplane/revocation/revocation_store.h"

#include <pthread.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "controlplane/dump/dump_manifest.h"
#include "controlplane/revocation/revocation_file.h"
#include "maroon/error.h"

#define OBJECT_MAX_BYTES (REVOCATION_TEXT_MAX_BYTES + 4096) /* with the header and encryption */
#define LISTS_MAX 65536 /* lists accumulate if nodes may not delete them */
#define PATH_BYTES 160
#define READ_ATTEMPTS 3
#define RETRY_S 2
#define REFRESH_S 3600

struct listing {
    struct wire_hash *names; /* room for LISTS_MAX; the caller frees it, also after an error */
    uint32_t count;
    bool truncated;
};

/* With `name` NULL, the prefix of the cluster's lists. */
static void make_path(const char *cluster, const struct wire_hash *name,
                      char ret_path[PATH_BYTES]) {
    char digits[65] = "";
    if (name)
        dump_name_text(name, digits);
    snprintf(ret_path, PATH_BYTES, "%.16s/%.63s/%s", dump_kind_folder(DUMP_REVOKED), cluster,
             digits);
}

static void on_entry(void *context, const struct object_store_entry *entry) {
    struct listing *listing = context;
    const char *slash = strrchr(entry->name, '/');
    if (listing->count == LISTS_MAX)
        listing->truncated = true;
    else if (slash && dump_name_of_text(slash + 1, &listing->names[listing->count]))
        listing->count++;
}

static int list_objects(struct dump_store *store, const char *cluster,
                        struct listing *ret_listing) {
    char prefix[PATH_BYTES];
    make_path(cluster, NULL, prefix);
    *ret_listing = (struct listing){.names = calloc(LISTS_MAX, sizeof *ret_listing->names)};
    if (!ret_listing->names) {
        snprintf(store->text, sizeof store->text, "out of memory");
        return MRN_ERR_NO_MEMORY;
    }
    return dump_store_list(store, prefix, on_entry, ret_listing);
}

static int read_object(struct dump_store *store, const struct dump_key *key, const char *cluster,
                       const struct wire_hash *name, struct revocations *names, char *ret_text) {
    char path[PATH_BYTES], why[DUMP_TEXT_BYTES] = "it is not a list of names";
    struct dump_bytes object = {0}, payload = {0};
    make_path(cluster, name, path);
    int error = dump_store_get(store, path, OBJECT_MAX_BYTES, &object);
    if (error)
        snprintf(why, sizeof why, "%s", store->text);
    else if (dump_object_open(DUMP_REVOKED, key, name, object.at, object.count, &payload, why))
        error = MRN_ERR_CORRUPT;
    else
        error = revocation_text_decode((const char *)payload.at, payload.count, names);
    if (error == MRN_ERR_FULL)
        snprintf(why, sizeof why, "the lists have more than %d names", REVOCATIONS_MAX);
    if (error)
        snprintf(ret_text, DUMP_TEXT_BYTES, "%s: %.150s", path, why);
    dump_bytes_free(&object);
    dump_bytes_free(&payload);
    return error == MRN_ERR_TOO_LARGE ? MRN_ERR_CORRUPT : error;
}

static int read_objects(struct dump_store *store, const struct dump_key *key, const char *cluster,
                        struct revocations *names, char *ret_text) {
    struct listing listing;
    int error = list_objects(store, cluster, &listing);
    if (error) {
        snprintf(ret_text, DUMP_TEXT_BYTES, "%s", store->text);
        free(listing.names);
        return error;
    }
    for (uint32_t i = 0; i < listing.count && (!error || error == MRN_ERR_CORRUPT); i++) {
        int result = read_object(store, key, cluster, &listing.names[i], names, ret_text);
        error = result ? result : error;
    }
    free(listing.names);
    if (error || !listing.truncated)
        return error;
    snprintf(ret_text, DUMP_TEXT_BYTES, "the store has more than %d lists", LISTS_MAX);
    return MRN_ERR_CORRUPT;
}

int revocation_store_read(struct dump_store *store, const struct dump_key *key, const char *cluster,
                          struct revocations *names, char *ret_text) {
    int error = MRN_ERR_NOT_FOUND; /* a running node replaced a list after we listed it */
    for (int i = 0; i < READ_ATTEMPTS && error == MRN_ERR_NOT_FOUND; i++)
        error = read_objects(store, key, cluster, names, ret_text);
    return error;
}

/* ---- writing ---- */

struct revocation_uploader {
    struct dump_store store;
    struct dump_key key;
    const char *cluster;
    const struct revocations *names;
    pthread_t thread;
    _Atomic bool stop;

    pthread_mutex_t lock; /* guards the fields below */
    pthread_cond_t wake;
    uint32_t stored_count;
    char failure[DUMP_TEXT_BYTES];
};

static bool includes(const struct revocations *names, uint32_t count,
                     const struct revocations *other) {
    uint32_t common = 0;
    for (uint32_t i = 0; i < count; i++)
        common += revocations_contain(other, revocations_name(names, i));
    return common == revocations_count(other) && common < count;
}

/* Deletes the lists that the first `count` names include. One that stays does no harm. */
static void remove_included(struct revocation_uploader *uploader, uint32_t count,
                            const struct wire_hash *own) {
    struct listing listing;
    char path[PATH_BYTES], text[DUMP_TEXT_BYTES];
    int error = list_objects(&uploader->store, uploader->cluster, &listing);
    for (uint32_t i = 0; !error && i < listing.count && !dump_store_stopped(&uploader->store);
         i++) {
        const struct wire_hash *name = &listing.names[i];
        struct revocations *other =
            memcmp(name, own, sizeof *own) != 0 ? revocations_create() : NULL;
        make_path(uploader->cluster, name, path);
        if (other &&
            !read_object(&uploader->store, &uploader->key, uploader->cluster, name, other, text) &&
            includes(uploader->names, count, other))
            error = dump_store_remove(&uploader->store, path);
        revocations_destroy(other);
    }
    free(listing.names);
}

static int upload(struct revocation_uploader *uploader, uint32_t count) {
    struct dump_bytes object = {0};
    struct wire_hash name;
    char path[PATH_BYTES];
    char *text = revocation_text_encode(uploader->names, count);
    int error =
        text ? dump_object_make(DUMP_REVOKED, &uploader->key, text, strlen(text), &object, &name)
             : MRN_ERR_NO_MEMORY;
    free(text);
    if (error) {
        dump_bytes_free(&object);
        snprintf(uploader->store.text, sizeof uploader->store.text, "out of memory");
        return error;
    }
    make_path(uploader->cluster, &name, path);
    /* `reads_back` would compare bytes, but each node encrypts the same list differently. */
    (void)dump_store_put(&uploader->store, path, &object, false);
    error = dump_store_wait(&uploader->store);
    if (error)
        return error;
    struct revocations *check = revocations_create();
    char why[DUMP_TEXT_BYTES] = "out of memory";
    error =
        check ? read_object(&uploader->store, &uploader->key, uploader->cluster, &name, check, why)
              : MRN_ERR_NO_MEMORY;
    revocations_destroy(check);
    if (error)
        memcpy(uploader->store.text, why, sizeof why);
    else
        remove_included(uploader, count, &name);
    return error;
}

/* Called with the lock held. */
static void record(struct revocation_uploader *uploader, uint32_t count, int error) {
    if (!error) {
        uploader->stored_count = count;
        uploader->failure[0] = '\0';
    } else if (error != MRN_ERR_CLOSED) {
        if (!uploader->failure[0])
            mrn_log_warning("revocations_not_stored", "error=%s why=%s", mrn_error_name(error),
                            mrn_log_quote(uploader->store.text));
        snprintf(uploader->failure, sizeof uploader->failure, "%s", uploader->store.text);
    }
}

static void *run(void *context) {
    struct revocation_uploader *uploader = context;
    while (!atomic_load(&uploader->stop)) {
        uint32_t count = revocations_count(uploader->names);
        int error = upload(uploader, count);
        struct timespec until = clock_read(CLOCK_MONOTONIC);
        until.tv_sec += error ? RETRY_S : REFRESH_S;
        pthread_mutex_lock(&uploader->lock);
        record(uploader, count, error);
        while (!atomic_load(&uploader->stop) && revocations_count(uploader->names) == count &&
               pthread_cond_clockwait(&uploader->wake, &uploader->lock, CLOCK_MONOTONIC, &until) ==
                   0)
            continue;
        pthread_mutex_unlock(&uploader->lock);
    }
    return NULL;
}

static void uploader_free(struct revocation_uploader *uploader) {
    dump_store_close(&uploader->store);
    pthread_cond_destroy(&uploader->wake);
    pthread_mutex_destroy(&uploader->lock);
    sodium_memzero(&uploader->key, sizeof uploader->key);
    free(uploader);
}

int revocation_uploader_start(const struct control_config *config, const struct revocations *names,
                              struct revocation_uploader **ret_uploader, char *ret_text) {
    struct revocation_uploader *uploader = calloc(1, sizeof *uploader);
    snprintf(ret_text, DUMP_TEXT_BYTES, "out of memory or threads");
    if (!uploader)
        return MRN_ERR_NO_MEMORY;
    uploader->cluster = config->cluster;
    uploader->names = names;
    pthread_mutex_init(&uploader->lock, NULL);
    pthread_cond_init(&uploader->wake, NULL);
    int error = dump_store_open(&uploader->store, &config->store, &uploader->stop);
    if (error && uploader->store.text[0])
        snprintf(ret_text, DUMP_TEXT_BYTES, "%s", uploader->store.text);
    if (!error && config->dump_key_file && config->dump_key_file[0])
        error = dump_key_load(config->dump_key_file, &uploader->key, ret_text);
    if (!error && pthread_create(&uploader->thread, NULL, run, uploader) != 0)
        error = MRN_ERR_NO_MEMORY;
    if (error) {
        uploader_free(uploader);
        return error;
    }
    pthread_setname_np(uploader->thread, "revocations");
    *ret_uploader = uploader;
    return 0;
}

void revocation_uploader_wake(struct revocation_uploader *uploader) {
    pthread_mutex_lock(&uploader->lock);
    pthread_cond_signal(&uploader->wake);
    pthread_mutex_unlock(&uploader->lock);
}

void revocation_uploader_stop(struct revocation_uploader *uploader) {
    if (!uploader)
        return;
    atomic_store(&uploader->stop, true);
    revocation_uploader_wake(uploader);
    pthread_join(uploader->thread, NULL);
    uploader_free(uploader);
}

uint32_t revocation_uploader_status(struct revocation_uploader *uploader, char *ret_text) {
    pthread_mutex_lock(&uploader->lock);
    uint32_t count = uploader->stored_count;
    memcpy(ret_text, uploader->failure, sizeof uploader->failure);
    pthread_mutex_unlock(&uploader->lock);
    return count;
}
