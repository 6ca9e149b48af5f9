#include "controlplane/catchup/key_sources.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "controlplane/catchup/peer_request.h"
#include "controlplane/dump/dump_history.h"
#include "controlplane/dump/dump_keys.h"
#include "maroon/error.h"
#include "runtime/snapshot/key_names.h"

#define STALL_TIMEOUT_S 3 /* execution may be waiting, and another peer may be quicker */
#define POLL_MS 100
#define STORE WIRE_NODES_MAX /* the source after the peers */

void key_sources_init(struct key_sources *ret_sources, const struct control_config *config) {
    *ret_sources = (struct key_sources){.config = config, .lock = PTHREAD_MUTEX_INITIALIZER};
}

void key_sources_set_peers(struct key_sources *sources, const struct arbiter_member *members) {
    pthread_mutex_lock(&sources->lock);
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++)
        snprintf(sources->peers[i], sizeof sources->peers[i], "%s",
                 i == sources->config->node_index || members[i].removed ? "" : members[i].admin);
    pthread_mutex_unlock(&sources->lock);
}

static bool is_stopped(const struct control_config *config, const _Atomic bool *stop) {
    return (stop != NULL && *stop) || (config->interrupted != NULL && *config->interrupted);
}

/* ---- from a node ---- */

struct download {
    uint8_t *image;
    size_t length_bytes, room_bytes;
    bool is_done, is_whole;
};

static bool on_data(void *context, const char *bytes, size_t count) {
    struct download *download = context;
    if (count > download->room_bytes - download->length_bytes)
        return false;
    memcpy(download->image + download->length_bytes, bytes, count);
    download->length_bytes += count;
    return true;
}

static void on_done(void *context, const struct http_answer *answer) {
    struct download *download = context;
    download->is_done = true;
    download->is_whole =
        !answer->error && answer->status == 200 && download->length_bytes == download->room_bytes;
}

int key_sources_fetch_from(const struct control_config *config, const char *address,
                           const struct key_file_name *name, const char *directory,
                           const _Atomic bool *stop) {
    char path[sizeof KEY_FILE_ROUTE + KEY_FILE_TEXT_BYTES + 8], digits[KEY_FILE_TEXT_BYTES];
    struct download download = {.image = malloc(key_file_image_bytes(name)),
                                .room_bytes = key_file_image_bytes(name)};
    const struct http_options options = {.stall_timeout_s = STALL_TIMEOUT_S,
                                         .connect_timeout_ms = STALL_TIMEOUT_S * 1000,
                                         .bulk = true,
                                         .data = on_data,
                                         .done = on_done,
                                         .context = &download};
    struct peer_request request = {0};
    key_file_name_text(name, digits);
    snprintf(path, sizeof path, KEY_FILE_ROUTE "?name=%s", digits);

    struct loop *loop = download.image != NULL ? loop_create() : NULL;
    struct http_client *http = loop != NULL ? http_client_create(loop) : NULL;
    int error = http != NULL ? peer_request_start(&request, http, config, address, path, &options)
                             : MRN_ERR_NO_MEMORY;
    while (!error && !download.is_done && !is_stopped(config, stop))
        loop_run_once(loop, POLL_MS);
    peer_request_cancel(&request);
    http_client_destroy(http);
    if (loop != NULL)
        loop_destroy(loop);

    uint8_t *payload = NULL;
    error = download.is_whole ? key_file_decode(name, download.image, &payload) : MRN_ERR_CORRUPT;
    free(download.image);
    if (!error)
        error = key_file_write(directory, name, payload, true);
    free(payload);
    return error;
}

/* ---- from any source ---- */

struct session {
    struct key_sources *sources;
    uint32_t source;   /* that is tried first: the last one that had a file */
    uint64_t base_seq; /* the newest base up to this epoch is used */
    bool has_tried_store, has_store;
    struct dump_store store;
    struct dump_key key;
    struct dump_history history;
};

static int fetch_from_store(struct session *session, const struct key_file_name *name,
                            const char *directory) {
    const struct control_config *config = session->sources->config;
    char text[DUMP_TEXT_BYTES];
    if (!session->has_tried_store && config->store.url != NULL && *config->store.url) {
        session->has_store =
            (config->dump_key_file == NULL || !*config->dump_key_file ||
             !dump_key_load(config->dump_key_file, &session->key, text)) &&
            !dump_store_open(&session->store, &config->store, &session->sources->stop);
        if (session->has_store)
            (void)dump_history_open_until(&session->history, &session->store, &session->key,
                                          session->sources->cluster_id, session->base_seq, 0, text);
    }
    session->has_tried_store = true;
    return dump_keys_fetch(&session->store, &session->key,
                           dump_history_base(&session->history, session->base_seq), name, true,
                           directory, text);
}

static int fetch(struct session *session, const struct key_file_name *name, const char *directory) {
    struct key_sources *sources = session->sources;
    for (uint32_t i = 0; i <= STORE; i++, session->source = (session->source + 1) % (STORE + 1)) {
        char address[CONTROL_ADDRESS_MAX] = "";
        if (is_stopped(sources->config, &sources->stop))
            return MRN_ERR_CLOSED;
        pthread_mutex_lock(&sources->lock);
        if (session->source != STORE)
            memcpy(address, sources->peers[session->source], sizeof address);
        pthread_mutex_unlock(&sources->lock);

        const int error = session->source == STORE ? fetch_from_store(session, name, directory)
                          : *address ? key_sources_fetch_from(sources->config, address, name,
                                                              directory, &sources->stop)
                                     : MRN_ERR_CORRUPT;
        if (!error || error == MRN_ERR_NO_SPACE)
            return error;
    }
    return MRN_ERR_CORRUPT;
}

static void close_session(struct session *session) {
    dump_history_close(&session->history);
    if (session->has_store)
        dump_store_close(&session->store);
    sodium_memzero(&session->key, sizeof session->key);
}

int key_sources_fetch(void *context, const struct key_file_name *name, bool needs_records,
                      const char *directory) {
    struct session session = {.sources = context, .base_seq = UINT64_MAX};
    (void)needs_records;
    const int error = fetch(&session, name, directory);
    close_session(&session);
    return error;
}

int key_sources_fetch_all(struct key_sources *sources, const char *path, uint8_t peer,
                          const char *directory, _Atomic uint64_t *fetched_bytes) {
    struct session session = {.sources = sources, .source = peer, .base_seq = UINT64_MAX};
    char culprit[SNAPSHOT_PATH_BYTES];
    struct snapshot_chain *chain = NULL;
    struct key_file_name *names = NULL;
    uint32_t count = 0;
    int error = snapshot_chain_open(path, &chain, culprit);
    if (!error && peer == STORE)
        session.base_seq = snapshot_chain_tip(chain)->head.seq;
    if (!error)
        error = snapshot_key_names(chain, &names, &count);
    snapshot_chain_release(chain);

    for (uint32_t i = 0; !error && i < count; i++)
        if (!key_file_exists(directory, &names[i]) &&
            !(error = fetch(&session, &names[i], directory)))
            *fetched_bytes += key_file_image_bytes(&names[i]);
    close_session(&session);
    free(names);
    return error;
}
