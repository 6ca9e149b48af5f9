#include "controlplane/catchup/key_sources.h"

#include <inttypes.h>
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
#define STORE WIRE_NODES_MAX /* in place of a peer */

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

bool key_sources_are_stopped(const struct key_sources *sources) {
    return is_stopped(sources->config, &sources->stop);
}

/* ---- from nodes ---- */

struct peers {
    const struct control_config *config;
    const _Atomic bool *stop;
    const char *const *addresses;
    uint32_t count;
    uint32_t first; /* to be asked: the last one that completed a file */
    /* A repair names the epoch that it is for, so that a peer which lags does not deny having the file. */
    bool is_repair;
    uint64_t seq;
};

struct download {
    struct key_file_repair *repair;
    bool is_done;
    int error;
};

/* A response that broke off may still have the missing blocks. */
static void on_done(void *context, const struct http_answer *answer) {
    struct download *download = context;
    const size_t length_bytes = answer->status == 200 ? answer->body_bytes : 0;
    const bool has_responded = !answer->error && (answer->status == 200 || answer->status == 404);
    download->is_done = true;
    if (!key_file_repair_add(download->repair, (const uint8_t *)answer->body, length_bytes) &&
        has_responded)
        download->error = 0;
}

/* Adds the peer's intact blocks. Returns 0 if it has sent all that it has, which may be nothing. */
static int ask_peer(const struct peers *peers, const char *address,
                    struct key_file_repair *repair) {
    char path[sizeof KEY_FILE_ROUTE + KEY_FILE_TEXT_BYTES + 40], digits[KEY_FILE_TEXT_BYTES];
    struct download download = {.repair = repair, .error = MRN_ERR_UNAVAILABLE};
    const struct http_options options = {.stall_timeout_s = STALL_TIMEOUT_S,
                                         .connect_timeout_ms = STALL_TIMEOUT_S * 1000,
                                         .bulk = true,
                                         .answer_max_bytes = key_file_image_bytes(&repair->name),
                                         .done = on_done,
                                         .context = &download};
    struct peer_request request = {0};
    key_file_name_text(&repair->name, digits);
    const int length = snprintf(path, sizeof path, KEY_FILE_ROUTE "?name=%s", digits);
    if (peers->is_repair)
        snprintf(path + length, sizeof path - (size_t)length, "&epoch=%" PRIu64, peers->seq);

    struct loop *loop = loop_create();
    struct http_client *http = loop != NULL ? http_client_create(loop) : NULL;
    int error = http != NULL
                    ? peer_request_start(&request, http, peers->config, address, path, &options)
                    : MRN_ERR_NO_MEMORY;
    while (!error && !download.is_done && !is_stopped(peers->config, peers->stop))
        loop_run_once(loop, POLL_MS);
    peer_request_cancel(&request);
    http_client_destroy(http);
    if (loop != NULL)
        loop_destroy(loop);
    return download.error;
}

static int fetch_from_peers(struct peers *peers, const struct key_file_name *name,
                            const char *directory) {
    struct key_file_repair repair;
    bool have_all_responded = true;
    if (peers->count == 0)
        return MRN_ERR_CORRUPT;
    int error = key_file_repair_begin(directory, name, &repair);
    if (error)
        return error;

    for (uint32_t i = 0; i < peers->count && !is_stopped(peers->config, peers->stop); i++) {
        have_all_responded &= !ask_peer(peers, peers->addresses[peers->first], &repair);
        if (repair.payload != NULL)
            break;
        peers->first = (peers->first + 1) % peers->count;
    }

    error = key_file_repair_end(&repair, peers->is_repair);
    if (error != MRN_ERR_CORRUPT)
        return error;
    if (is_stopped(peers->config, peers->stop))
        return MRN_ERR_CLOSED;
    return have_all_responded ? MRN_ERR_CORRUPT : MRN_ERR_UNAVAILABLE;
}

int key_sources_fetch_from(const struct control_config *config, const char *const *addresses,
                           uint32_t count, const struct key_file_name *name, const char *directory,
                           const _Atomic bool *stop) {
    struct peers peers = {.config = config, .stop = stop, .addresses = addresses, .count = count};
    return count > 0 ? fetch_from_peers(&peers, name, directory) : MRN_ERR_UNAVAILABLE;
}

/* ---- from any source ---- */

struct session {
    struct key_sources *sources;
    struct peers peers;
    char texts[WIRE_NODES_MAX][CONTROL_ADDRESS_MAX];
    const char *addresses[WIRE_NODES_MAX];
    uint64_t base_seq; /* the newest base up to this epoch is used */
    bool prefers_store, has_tried_store, has_store;
    struct dump_store store;
    struct dump_key key;
    struct dump_history history;
};

static void open_session(struct session *ret_session, struct key_sources *sources,
                         uint8_t preferred) {
    struct peers *peers = &ret_session->peers;
    *ret_session = (struct session){
        .sources = sources, .base_seq = UINT64_MAX, .prefers_store = preferred == STORE};
    *peers = (struct peers){
        .config = sources->config, .stop = &sources->stop, .addresses = ret_session->addresses};
    pthread_mutex_lock(&sources->lock);
    memcpy(ret_session->texts, sources->peers, sizeof ret_session->texts);
    pthread_mutex_unlock(&sources->lock);

    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++) {
        if (!*ret_session->texts[i])
            continue;
        if (i == preferred)
            peers->first = peers->count;
        ret_session->addresses[peers->count++] = ret_session->texts[i];
    }
}

static void close_session(struct session *session) {
    dump_history_close(&session->history);
    if (session->has_store)
        dump_store_close(&session->store);
    sodium_memzero(&session->key, sizeof session->key);
}

int key_sources_fetch(void *context, const struct key_file_name *name, bool needs_records,
                      const char *directory) {
    struct key_sources *sources = context;
    struct session session;
    (void)needs_records;
    open_session(&session, sources, 0);
    session.peers.is_repair = true;
    session.peers.seq = sources->status != NULL ? mailbox_executing_seq(sources->status) : 0;
    const int error = fetch_from_peers(&session.peers, name, directory);
    close_session(&session);
    if (sources->recreate == NULL || (error != MRN_ERR_CORRUPT && error != MRN_ERR_UNAVAILABLE))
        return error;

    const int recreate_error = sources->recreate(sources, name, directory);
    return recreate_error == MRN_ERR_CORRUPT ? error : recreate_error;
}

/* ---- all files of a snapshot ---- */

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

/* Begins with the kind of source that had the last file. */
static int fetch(struct session *session, const struct key_file_name *name, const char *directory) {
    int error = 0;
    for (uint32_t i = 0; i < 2; i++) {
        if (key_sources_are_stopped(session->sources))
            return MRN_ERR_CLOSED;
        error = session->prefers_store ? fetch_from_store(session, name, directory)
                                       : fetch_from_peers(&session->peers, name, directory);
        if (!error || error == MRN_ERR_NO_SPACE)
            break;
        session->prefers_store = !session->prefers_store;
    }
    return error;
}

int key_sources_fetch_all(struct key_sources *sources, const char *path, uint8_t peer,
                          const char *directory, _Atomic uint64_t *fetched_bytes) {
    struct session session;
    char culprit[SNAPSHOT_PATH_BYTES];
    struct snapshot_chain *chain = NULL;
    struct key_file_name *names = NULL;
    uint32_t count = 0;
    open_session(&session, sources, peer);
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
