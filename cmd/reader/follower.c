#include "reader/follower.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "config/config.h"
#include "maroon/error.h"
#include "reader/backfill.h"
#include "reader/checkpoints.h"
#include "reader/reader_private.h"
#include "reader/verifier.h"
#include "runtime/snapshot/snapshot_format.h"

#define TICK_MS 50
#define PUBLISH_MS 20   /* the longest that executed epochs stay invisible during a catch-up */
#define POLL_MS 100     /* between requests that found nothing new */
#define RETRY_MS 1000   /* after a failure */
#define RELOAD_MS 10000 /* after the disk or the memory has failed */
#define STALLED_MS 2000 /* without an epoch from a node, while the cluster has newer ones */
#define SILENT_MS 30000 /* the same for a node that has them, and may be reading its journal */
#define GONE_MS 3000    /* for which all nodes must lack our next epoch */
#define STALL_S 90      /* a node sends nothing while it writes a snapshot or reads its journal */
#define SNAPSHOT_PAUSE_MAX_MS UINT64_C(60000)
#define REFRESH_US 4000000
#define RECORD_MAX_BYTES (UINT32_C(64) << 20)

struct follower {
    struct reader *reader;
    pthread_t thread;
    struct loop *loop;
    struct http_client *http;
    struct executor *executor;
    struct checkpoints *checkpoints;
    struct verifier verifier;
    struct nodes_view view;
    char download_path[SNAPSHOTS_PATH_MAX];
    uint64_t stopped_cluster_id; /* the reader does not follow this cluster; 0: none */
    uint64_t published_ms;
    uint64_t idle_until_ms;
    /* The last request for a snapshot: its cluster, when it ended, and the pause after it. */
    uint64_t snapshot_cluster_id, snapshot_ms, snapshot_pause_ms;
    uint64_t sampled_ms, sampled_epoch, earlier_epoch; /* a node below earlier_epoch is stale */

    /* The current request. */
    struct peer_request request;
    uint32_t node; /* its slot in the view */
    char address[CONFIG_ENTRY_BYTES];
    bool done;
    long status; /* 0: the transfer failed */
    char failure[256];
    struct dump_bytes partial; /* an incomplete record */
    uint64_t progress_ms;      /* when it last brought an epoch, or there was none to bring */
    int error;                 /* of the executor */
    char message[READER_ERROR_BYTES];

    uint64_t avoid_until_ms[NODES_SLOTS_MAX];
    /* Since when a node has lacked our next epoch, and when it last did. 0: it does not. */
    uint64_t lacks_since_ms[NODES_SLOTS_MAX], lacked_ms[NODES_SLOTS_MAX];
};

static uint64_t own_epoch(const struct follower *f) {
    return f->reader->executed.epoch;
}

static void set_node(struct follower *f, int node) {
    reader_status_begin(f->reader)->node = node;
    reader_status_end(f->reader);
}

/* ---- giving up the state ---- */

static void unload(struct follower *f, enum reader_phase phase, const char *reason) {
    reader_set_phase(f->reader, phase, "%s", reason);
    peer_request_cancel(&f->request);
    f->done = true;
    checkpoints_abandon(f->checkpoints);
    executor_unload(f->executor);
    set_node(f, -1);
    f->verifier = (struct verifier){0};
    memset(f->lacks_since_ms, 0, sizeof f->lacks_since_ms);
}

static void stop(struct follower *f, uint64_t cluster_id, const char *reason) {
    unload(f, READER_STOPPED, reason);
    f->stopped_cluster_id = cluster_id;
}

static void start_over(struct follower *f, const char *reason) {
    mrn_log_warning("reader_starts_over", "why=%s", mrn_log_quote(reason));
    unload(f, READER_LOADING, reason);
    checkpoints_discard(f->checkpoints);
}

static void diverge(struct follower *f, const char *evidence) {
    char reason[READER_ERROR_BYTES];
    snprintf(reason, sizeof reason,
             "the reader has diverged from the nodes (%.200s): check that it has their release and "
             "`applications`, then restart it, which loads a new snapshot",
             evidence);
    unload(f, READER_LOADING, reason);
    checkpoints_discard(f->checkpoints); /* before an operator is told to restart the reader */
    stop(f, f->reader->executed.cluster_id, reason);
}

/* The executor has failed in the middle of an epoch, or the recorder has. */
static void handle_error(struct follower *f) {
    if (f->error == MRN_ERR_MISMATCH || f->error == MRN_ERR_INVALID) {
        diverge(f, f->message);
    } else if (f->error && f->error != MRN_ERR_NOT_FOUND && f->error != MRN_ERR_CLOSED) {
        unload(f, READER_LOADING, f->message);
        f->idle_until_ms = clock_now_ms() + RELOAD_MS;
    }
}

/* ---- watching the cluster ---- */

/* Unloads the state if the reader must no longer serve it. */
static void check_cluster(struct follower *f) {
    const struct nodes_view *view = &f->view;
    char reason[READER_ERROR_BYTES];
    nodes_view(f->reader->nodes, &f->view);
    if (!view->cluster_id || view->cluster_id == f->stopped_cluster_id)
        return;
    f->stopped_cluster_id = 0;
    if (view->level > wire_level_newest) {
        snprintf(reason, sizeof reason,
                 "the cluster is at level %" PRIu32
                 ", but this reader supports levels up to %" PRIu32 ": upgrade the reader",
                 view->level, wire_level_newest);
        stop(f, view->cluster_id, reason);
    } else if (f->reader->runtime && view->cluster_id != f->reader->executed.cluster_id) {
        start_over(f, "the nodes belong to another cluster now, as after a restore");
    } else if (f->reader->runtime &&
               verifier_check(&f->verifier, f->executor, own_epoch(f), view)) {
        snprintf(reason, sizeof reason, "its result hash differs by epoch %" PRIu64, own_epoch(f));
        diverge(f, reason);
    }
}

/* A node's report is up to a second old, so it is compared with where we were before that. */
static void sample_epoch(struct follower *f) {
    uint64_t now_ms = clock_now_ms();
    if (now_ms - f->sampled_ms < STALLED_MS)
        return;
    f->earlier_epoch = f->sampled_epoch;
    f->sampled_epoch = f->reader->runtime ? own_epoch(f) : 0;
    f->sampled_ms = now_ms;
}

/* Runs the loop once, and does the background work. */
static void turn(struct follower *f) {
    bool busy = executor_prepare(f->executor);
    busy |= checkpoints_poll(f->checkpoints);
    loop_run_once(f->loop, busy ? 1 : TICK_MS);
    handle_error(f);
    f->error = f->error == MRN_ERR_NOT_FOUND ? f->error : 0;
    check_cluster(f);
    sample_epoch(f);
}

/* Prefers a node that is not stale, then a configured one, then a follower, then
 * the current one. -1: none can be used now. */
static int choose_node(const struct follower *f) {
    uint64_t now_ms = clock_now_ms();
    int best = -1, best_score = -1;
    for (uint32_t n = 0; n < f->view.count; n++) {
        uint32_t i = (f->node + n) % f->view.count;
        const struct node_state *node = &f->view.node[i];
        int score = 4 * (node->newest_epoch >= f->earlier_epoch) + 2 * (i < f->view.configured) +
                    (strcmp(node->role, "leader") != 0);
        if (nodes_view_is_usable(&f->view, i) && now_ms >= f->avoid_until_ms[i] &&
            score > best_score) {
            best = (int)i;
            best_score = score;
        }
    }
    return best;
}

/* ---- requests ---- */

static void on_done(void *context, const struct http_answer *answer) {
    struct follower *f = context;
    f->done = true;
    f->status = answer->error ? 0 : answer->status;
    nodes_describe_failure(answer, f->failure, sizeof f->failure);
}

/* Without options.data, the response goes to download_path. */
static void begin_request(struct follower *f, uint32_t node, const char *path,
                          struct http_options options) {
    options.done = on_done;
    options.context = f;
    options.bulk = true;
    f->node = node;
    memcpy(f->address, f->view.slot[node].address, sizeof f->address);
    f->status = f->error = 0;
    f->partial.count = 0;
    f->progress_ms = clock_now_ms();
    snprintf(f->failure, sizeof f->failure, "the node no longer responds");
    const struct peer_file file = {.path = options.data ? NULL : f->download_path};
    const int error =
        peer_request_download(&f->request, f->http, nodes_credentials(f->reader->nodes), f->address,
                              path, &options, file);
    if (error == MRN_ERR_IO)
        snprintf(f->failure, sizeof f->failure, "cannot create a file in data-dir");
    f->done = error != 0;
}

static bool request_goes_on(const struct follower *f) {
    return !f->done && !reader_is_stopping(f->reader) && nodes_view_is_usable(&f->view, f->node);
}

static void avoid_node(struct follower *f) {
    f->avoid_until_ms[f->node] = clock_now_ms() + RETRY_MS;
}

/* ---- loading ---- */

static bool download_snapshot(struct follower *f, uint32_t node) {
    char path[64];
    /* A node retains epochs only since it heard from us, so an older snapshot would leave a gap. */
    uint64_t epoch = f->view.node[node].newest_epoch;
    snprintf(path, sizeof path, "/v1/snapshot?poll=1&newer_than=%" PRIu64, epoch ? epoch - 1 : 0);
    do { /* 202: the node is still writing it */
        begin_request(f, node, path, (struct http_options){.stall_timeout_s = STALL_S});
        while (request_goes_on(f))
            turn(f);
        peer_request_cancel(&f->request);
    } while (f->status == 202 && !reader_is_stopping(f->reader));
    return f->status == 200;
}

/* A snapshot makes a node copy its whole state. A reader that needs one after another, as when its disk is
 * full, therefore pauses twice as long each time. */
static void note_snapshot(struct follower *f, uint64_t cluster_id, uint64_t begun_ms) {
    bool repeats = cluster_id == f->snapshot_cluster_id &&
                   begun_ms - f->snapshot_ms < 2 * SNAPSHOT_PAUSE_MAX_MS;
    uint64_t pause_ms = !repeats ? 0 : f->snapshot_pause_ms ? 2 * f->snapshot_pause_ms : RETRY_MS;
    f->snapshot_pause_ms = pause_ms < SNAPSHOT_PAUSE_MAX_MS ? pause_ms : SNAPSHOT_PAUSE_MAX_MS;
    f->snapshot_cluster_id = cluster_id;
    f->snapshot_ms = clock_now_ms();
}

static bool may_ask_for_snapshot(const struct follower *f) {
    return f->view.cluster_id != f->snapshot_cluster_id ||
           clock_now_ms() - f->snapshot_ms >= f->snapshot_pause_ms;
}

/* Returns NULL if no node of that cluster has reported it, now or before a restart. */
static const struct wire_hash *find_genesis(const struct nodes_view *view, uint64_t cluster_id) {
    for (uint32_t i = 0; i < view->count; i++)
        if (view->node[i].cluster_id == cluster_id &&
            !snapshot_hash_is_zero(&view->node[i].genesis_hash))
            return &view->node[i].genesis_hash;
    const struct membership *saved = &view->membership;
    return saved->cluster_id == cluster_id && !snapshot_hash_is_zero(&saved->genesis_hash)
               ? &saved->genesis_hash
               : NULL;
}

static void load_snapshot(struct follower *f, uint32_t node) {
    char address[CONFIG_ENTRY_BYTES];
    memcpy(address, f->view.slot[node].address, sizeof address);
    uint64_t cluster_id = f->view.cluster_id, begun_ms = clock_now_ms();
    reader_set_phase(f->reader, READER_LOADING, "the reader is loading a snapshot from %s",
                     address);
    int error = MRN_ERR_UNAVAILABLE;
    if (download_snapshot(f, node) && cluster_id == f->view.cluster_id && !f->stopped_cluster_id)
        error = executor_load(f->executor, f->download_path, cluster_id,
                              find_genesis(&f->view, cluster_id), false, f->message);
    else
        snprintf(f->message, sizeof f->message, "%s did not send a snapshot: %s", address,
                 f->failure);
    note_snapshot(f, cluster_id, begun_ms);
    if (!error) {
        checkpoints_adopt(f->checkpoints, f->download_path);
        return;
    }
    (void)unlink(f->download_path);
    avoid_node(f);
    if (error == MRN_ERR_UNSUPPORTED)
        stop(f, cluster_id, f->message);
    else if (!f->stopped_cluster_id)
        reader_set_phase(f->reader, READER_LOADING, "%s", f->message);
    if (error != MRN_ERR_UNAVAILABLE)
        f->idle_until_ms = clock_now_ms() + RELOAD_MS;
}

/* Returns false if there is no usable checkpoint. It is served even while no node responds. */
static bool load_checkpoint(struct follower *f) {
    char path[SNAPSHOTS_PATH_MAX];
    uint64_t cluster_id;
    if (!checkpoints_newest(f->checkpoints, path, &cluster_id))
        return false;
    if (f->view.cluster_id && f->view.cluster_id != cluster_id) {
        start_over(f, "the checkpoint is from another cluster");
        return false;
    }
    reader_set_phase(f->reader, READER_LOADING, "the reader is loading its checkpoint");
    int error = executor_load(f->executor, path, cluster_id, find_genesis(&f->view, cluster_id),
                              true, f->message);
    if (error == MRN_ERR_CORRUPT || error == MRN_ERR_MISMATCH) {
        start_over(f, f->message);
        return false;
    }
    if (error == MRN_ERR_UNSUPPORTED) {
        stop(f, cluster_id, f->message);
    } else if (error) {
        reader_set_phase(f->reader, READER_LOADING, "%s", f->message);
        f->idle_until_ms = clock_now_ms() + RELOAD_MS;
    }
    return true;
}

static void explain_wait(struct follower *f) {
    uint32_t first = 0;
    while (!f->view.slot[first].listed)
        first++;
    reader_set_phase(f->reader, READER_LOADING, "the reader is waiting for a node; %s: %s",
                     f->view.slot[first].address,
                     f->view.node[first].error[0] ? f->view.node[first].error : "it is not ready");
}

static void load(struct follower *f) {
    struct timespec deadline = clock_deadline(REFRESH_US);
    (void)nodes_refresh(f->reader->nodes, &deadline, &f->view);
    check_cluster(f);
    if (f->stopped_cluster_id || load_checkpoint(f))
        return;
    int node = choose_node(f);
    if (node >= 0 && may_ask_for_snapshot(f)) {
        load_snapshot(f, (uint32_t)node);
        return;
    }
    if (!f->view.cluster_id) /* otherwise a node has just failed, and that is the reason */
        explain_wait(f);
    f->idle_until_ms = clock_now_ms() + RETRY_MS / 2;
}

/* ---- following ---- */

static int publish(struct follower *f) {
    f->published_ms = f->progress_ms = clock_now_ms();
    return f->error = executor_publish(f->executor, f->message);
}

static int execute(struct follower *f, const struct wire_record *record) {
    f->error = reader_is_stopping(f->reader) ? MRN_ERR_CLOSED
                                             : executor_execute(f->executor, record, f->message);
    if (f->error || clock_now_ms() - f->published_ms < PUBLISH_MS)
        return f->error;
    (void)checkpoints_poll(f->checkpoints);
    return publish(f);
}

/* Executes the complete records. Returns the bytes consumed, or -1. */
static int64_t execute_records(struct follower *f, const uint8_t *bytes, size_t count) {
    struct wire_record_head head;
    struct wire_record record;
    size_t at = 0;
    for (; count - at >= sizeof head; at += head.record_bytes) {
        memcpy(&head, bytes + at, sizeof head);
        if (head.record_bytes < sizeof head || head.record_bytes > RECORD_MAX_BYTES)
            return -1;
        if (head.record_bytes > count - at)
            break;
        bool is_keepalive = !head.epoch_bytes;
        if (!is_keepalive &&
            (wire_record_next(bytes + at, head.record_bytes, &record) < 0 || execute(f, &record)))
            return -1;
    }
    return (int64_t)at;
}

static bool on_log_data(void *context, const char *bytes, size_t count) {
    struct follower *f = context;
    uint64_t before = own_epoch(f);
    if (!dump_bytes_add(&f->partial, bytes, count))
        return false;
    int64_t used = execute_records(f, f->partial.at, f->partial.count);
    if (!f->error && own_epoch(f) > before)
        (void)publish(f);
    if (used < 0 || f->error)
        return false;
    f->partial.count -= (size_t)used;
    if (used)
        memmove(f->partial.at, f->partial.at + used, f->partial.count);
    if (f->partial.count) /* a long record on a slow link */
        f->progress_ms = clock_now_ms();
    return true;
}

/* Whether another node would serve better. A node that is stalled is avoided for a while. */
static bool should_switch(struct follower *f) {
    uint64_t now_ms = clock_now_ms();
    if (own_epoch(f) >= f->view.newest_epoch)
        f->progress_ms = now_ms;
    bool is_behind = f->view.node[f->node].executed_epoch <= own_epoch(f);
    if (now_ms - f->progress_ms >= (is_behind ? STALLED_MS : SILENT_MS)) {
        avoid_node(f);
        return true;
    }
    int best = choose_node(f);
    return best >= 0 && best != (int)f->node && !f->lacks_since_ms[best] &&
           own_epoch(f) >= f->view.newest_epoch;
}

static void note_outcome(struct follower *f, uint64_t before) {
    uint64_t now_ms = clock_now_ms();
    bool has_newer = f->view.node[f->node].executed_epoch > own_epoch(f);
    if (own_epoch(f) > before)
        memset(f->lacks_since_ms, 0, sizeof f->lacks_since_ms);
    if (f->error == MRN_ERR_NOT_FOUND || (f->status == 404 && has_newer)) {
        f->lacks_since_ms[f->node] =
            f->lacks_since_ms[f->node] ? f->lacks_since_ms[f->node] : now_ms;
        f->lacked_ms[f->node] = now_ms;
        f->avoid_until_ms[f->node] = now_ms + UINT64_C(2) * POLL_MS;
    } else if (f->status != 200 && f->status != 404) {
        mrn_log_warning("log_interrupted", "address=%s epoch=%" PRIu64 " why=%s", f->address,
                        own_epoch(f), mrn_log_quote(f->failure));
        avoid_node(f);
    } else if (own_epoch(f) == before) {
        f->idle_until_ms = now_ms + POLL_MS;
    }
    f->error = 0;
}

/* One request: a stream, or a finite range if we are far behind. */
static void follow(struct follower *f, uint32_t node) {
    char path[80];
    uint64_t before = own_epoch(f);
    snprintf(path, sizeof path, "/v1/log-range?after=%" PRIu64 "&follow=1", before);
    set_node(f, (int)node);
    begin_request(f, node, path,
                  (struct http_options){.data = on_log_data, .stall_timeout_s = STALL_S});
    bool switches = false;
    while (request_goes_on(f) && !switches) {
        turn(f);
        switches = !f->done && should_switch(f);
    }
    peer_request_cancel(&f->request);
    if (switches)
        memset(f->lacks_since_ms, 0, sizeof f->lacks_since_ms);
    else if (f->reader->runtime && !reader_is_stopping(f->reader))
        note_outcome(f, before);
}

/* A journal may lack an epoch for a moment, because it is still being written. */
static bool next_epoch_is_gone(const struct follower *f) {
    bool any = false;
    for (uint32_t i = 0; i < f->view.count; i++) {
        const struct node_state *node = &f->view.node[i];
        if (!nodes_view_is_usable(&f->view, i) ||
            (node->executed_epoch <= own_epoch(f) && !f->lacks_since_ms[i]))
            continue;
        if (!f->lacks_since_ms[i] || f->lacked_ms[i] - f->lacks_since_ms[i] < GONE_MS)
            return false;
        any = true;
    }
    return any;
}

static int on_stored_epoch(void *context, const struct wire_record *record,
                           const struct wire_hash *state_hash) {
    (void)state_hash;
    return execute(context, record);
}

static void bridge_gap(struct follower *f) {
    char why[DUMP_TEXT_BYTES] = "", reason[READER_ERROR_BYTES];
    uint64_t before = own_epoch(f);
    set_node(f, -1);
    int error = backfill(f->reader, executor_epoch_hash(f->executor), on_stored_epoch, f, why);
    if (!f->error)
        (void)publish(f);
    handle_error(f);
    f->error = 0;
    memset(f->lacks_since_ms, 0, sizeof f->lacks_since_ms);
    if (!f->reader->runtime || reader_is_stopping(f->reader))
        return;
    if (own_epoch(f) > before) {
        mrn_log_info("epochs_from_store", "after=%" PRIu64 " to=%" PRIu64, before, own_epoch(f));
        return;
    }
    snprintf(reason, sizeof reason,
             "the nodes no longer have the epochs after %" PRIu64 ", and %s%.300s", before,
             error == MRN_ERR_NOT_FOUND ? "" : "the object store failed: ", why);
    start_over(f, reason);
}

static void *run(void *context) {
    struct follower *f = context;
    pthread_setname_np(pthread_self(), "follower");
    while (!reader_is_stopping(f->reader)) {
        assert(!f->stopped_cluster_id || !f->reader->runtime); /* a stopped reader serves nothing */
        bool rests = f->stopped_cluster_id || clock_now_ms() < f->idle_until_ms;
        int node = choose_node(f);
        if (!rests && !f->reader->runtime)
            load(f);
        else if (!rests && next_epoch_is_gone(f))
            bridge_gap(f);
        else if (!rests && node >= 0)
            follow(f, (uint32_t)node);
        else
            turn(f);
        if (!f->view.cluster_id)
            set_node(f, -1);
    }
    checkpoints_finish(f->checkpoints);
    reader_set_phase(f->reader, READER_LOADING, "the reader is shutting down");
    return NULL;
}

/* ---- starting and stopping ---- */

static void destroy(struct follower *f) {
    checkpoints_close(f->checkpoints);
    executor_close(f->executor);
    http_client_destroy(f->http);
    if (f->loop)
        loop_destroy(f->loop);
    dump_bytes_free(&f->partial);
    free(f);
}

struct follower *follower_start(struct reader *reader) {
    char path[SNAPSHOTS_PATH_MAX];
    uint64_t cluster_id;
    struct follower *f = calloc(1, sizeof *f);
    if (!f)
        return NULL;
    f->reader = reader;
    f->loop = loop_create();
    f->http = f->loop ? http_client_create(f->loop) : NULL;
    f->executor = executor_open(reader);
    f->checkpoints = checkpoints_open(reader);
    snprintf(f->download_path, sizeof f->download_path, "%s/checkpoints/download",
             reader->config->data_dir);
    (void)unlink(f->download_path);
    if (f->checkpoints) /* so that our first request tells the nodes what to retain */
        (void)checkpoints_newest(f->checkpoints, path, &cluster_id);
    if (f->http && f->executor && f->checkpoints && !pthread_create(&f->thread, NULL, run, f))
        return f;
    destroy(f);
    return NULL;
}

void follower_join(struct follower *follower) {
    if (!follower)
        return;
    pthread_join(follower->thread, NULL);
    destroy(follower);
}
