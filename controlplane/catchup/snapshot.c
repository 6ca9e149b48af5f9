#include "controlplane/catchup/snapshot.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/files.h"
#include "common/io.h"
#include "common/log.h"
#include "common/log_relay.h"
#include "common/pool.h"
#include "controlplane/catchup/peer_request.h"
#include "controlplane/dump/dump_show.h"
#include "maroon/error.h"

#define RECENT_MS 10000
#define TAKE_STALL_MS 60000
#define TAKE_LOOKS 60      /* at its progress, in the time for which it may stall */
#define STALL_TIMEOUT_S 10 /* of a download */
#define READ_TIMEOUT_S 5   /* of a peer's journal, before the download; doubles each round */
#define SILENT_US 300000   /* a peer's vectors come six times as often */
#define BACKOFF_FIRST_MS 200
#define BACKOFF_MAX_MS 10000
#define PATH_BYTES (MAILBOX_PATH_MAX + 64)
#define STORE_LOOK_MS 100
#define LOOK_PATIENCE_NS UINT64_C(2000000000) /* then the store alone must say */
#define STORE_BUSY_NS UINT64_C(5000000000)    /* how long a dump under way is waited for */

struct waiter {
    struct waiter *next;
    uint64_t newer_than, until_ns;
    snapshot_ready ready;
    void *context;
};

struct key_fetch {
    struct pool_job job; /* first, so that the pool's callbacks can cast it */
    struct pool *pool;   /* NULL until the first fetch */
    struct snapshot *snapshot;
    _Atomic uint64_t bytes;
    int error;
};

struct snapshot {
    struct snapshot_setup setup;
    char dir[MAILBOX_PATH_MAX + 8];
    uint64_t number; /* of the next file */

    /* for peers */
    struct waiter *waiters;
    bool taking;
    uint64_t progress, progress_ns; /* of the one that is being taken */
    struct snapshot_chain *recent;  /* NULL: none */
    uint64_t seq;
    struct loop_timer take_timer, recent_timer;

    /* from the store and from peers */
    struct snapshot_bootstrap bootstrap;
    struct dumper *dumper;          /* NULL: no store */
    bool tried[FETCH_SOURCE_COUNT]; /* for this need */
    uint64_t stretched_seq;         /* needed_seq that the last stretch was for */
    bool store_begun;               /* the dumper has the order */
    enum fetch_source source;       /* that is being tried, or whose file is being taken */
    enum fetch_source stretched_source;
    uint64_t source_since_ns, take_since_ns; /* when that began */
    uint64_t store_reads;                    /* of the key, before */
    struct dump_show show;
    uint8_t peer;
    uint8_t giver; /* peer whose snapshot was restored last; WIRE_NODES_MAX: none */
    uint8_t first_peer;
    uint32_t asked[FETCH_SOURCE_COUNT]; /* in this round, a bit for each peer */
    uint32_t attempts;
    char fetch_path[PATH_BYTES];
    struct peer_request request;
    struct loop_timer fetch_timer;
    struct key_fetch keys;
};

static int empty_directory(const char *path) {
    if (mkdir(path, 0700) < 0 && errno != EEXIST)
        return files_failed(path, "make");
    DIR *dir = opendir(path);
    if (!dir)
        return files_failed(path, "open");
    for (struct dirent *entry; (entry = readdir(dir));)
        if (strncmp(entry->d_name, "snapshot", 8) == 0 ||
            strncmp(entry->d_name, "delta-", 6) == 0 ||
            strncmp(entry->d_name, "restore-", 8) == 0 ||
            strncmp(entry->d_name, "stretch-", 8) == 0)
            (void)unlinkat(dirfd(dir), entry->d_name, 0);
    closedir(dir);
    return 0;
}

struct snapshot *snapshot_create(const struct snapshot_setup *setup) {
    struct snapshot *snapshot = calloc(1, sizeof *snapshot);
    if (!snapshot)
        return NULL;
    snapshot->setup = *setup;
    snapshot->setup.stall_ms = setup->stall_ms ? setup->stall_ms : TAKE_STALL_MS;
    snapshot->giver = WIRE_NODES_MAX;
    snprintf(snapshot->dir, sizeof snapshot->dir, "%s/tmp", setup->config->data_dir);
    if (empty_directory(snapshot->dir)) {
        free(snapshot);
        return NULL;
    }
    return snapshot;
}

/* ---- for peers ---- */

/* Answers those that this outcome concerns: all on error, otherwise the ones it is new enough for.
 */
static void answer_waiters(struct snapshot *snapshot, int error) {
    struct waiter *waiting = snapshot->waiters;
    snapshot->waiters = NULL;
    while (waiting) {
        struct waiter *waiter = waiting;
        waiting = waiter->next;
        int outcome = error ? error : snapshot->seq > waiter->newer_than ? 0 : MRN_ERR_NOT_FOUND;
        waiter->ready(waiter->context, outcome, outcome ? NULL : snapshot->recent, snapshot->seq);
        free(waiter);
    }
}

static struct mailbox_status *status_page(const struct snapshot *snapshot) {
    return snapshot->setup.status(snapshot->setup.context);
}

static void answer_impatient_waiters(struct snapshot *snapshot, uint64_t now_ns) {
    for (struct waiter **link = &snapshot->waiters, *waiter; (waiter = *link);) {
        if (now_ns < waiter->until_ns) {
            link = &waiter->next;
            continue;
        }
        *link = waiter->next;
        waiter->ready(waiter->context, MRN_ERR_AGAIN, NULL, 0);
        free(waiter);
    }
}

static void look_at_take(void *context) {
    struct snapshot *snapshot = context;
    uint64_t now_ns = loop_now_ns(snapshot->setup.loop);
    const struct mailbox_status *status = status_page(snapshot);
    uint64_t progress = status ? atomic_load(&status->snapshot_progress) : snapshot->progress;
    if (progress != snapshot->progress)
        snapshot->progress_ns = now_ns;
    snapshot->progress = progress;
    if ((now_ns - snapshot->progress_ns) / 1000000 >= snapshot->setup.stall_ms) {
        snapshot->taking = false;
        mrn_log_warning("snapshot_not_taken", "error=timeout");
        answer_waiters(snapshot, MRN_ERR_TIMEOUT);
        return;
    }
    loop_timer_set(snapshot->setup.loop, &snapshot->take_timer,
                   snapshot->setup.stall_ms / TAKE_LOOKS, look_at_take, snapshot);
    answer_impatient_waiters(snapshot, now_ns);
}

void snapshot_want(struct snapshot *snapshot, uint64_t newer_than, uint32_t wait_ms,
                   snapshot_ready ready, void *context) {
    uint64_t now_ns = loop_now_ns(snapshot->setup.loop);
    if (snapshot->recent && !snapshot->recent->damaged && snapshot->seq > newer_than) {
        ready(context, 0, snapshot->recent, snapshot->seq);
        return;
    }
    struct waiter *waiter = malloc(sizeof *waiter);
    if (!waiter) {
        ready(context, MRN_ERR_NO_MEMORY, NULL, 0);
        return;
    }
    *waiter = (struct waiter){snapshot->waiters, newer_than,
                              wait_ms ? now_ns + (uint64_t)wait_ms * 1000000 : UINT64_MAX, ready,
                              context};
    snapshot->waiters = waiter;
    if (snapshot->taking)
        return;
    struct mailbox_down message = {.kind = MAILBOX_DOWN_SNAPSHOT_TAKE};
    int length = snprintf(message.text, sizeof message.text, "%s/snapshot-%" PRIu64, snapshot->dir,
                          snapshot->number++);
    if (length < 0 || (size_t)length >= sizeof message.text) {
        answer_waiters(snapshot, MRN_ERR_TOO_LARGE);
        return;
    }
    snapshot->taking = true;
    snapshot->progress_ns = now_ns;
    loop_timer_set(snapshot->setup.loop, &snapshot->take_timer,
                   snapshot->setup.stall_ms / TAKE_LOOKS, look_at_take, snapshot);
    snapshot->setup.send_down(snapshot->setup.context, &message);
}

/* Opens the node's own chain. The dataplane may be replacing it, so one failure means nothing. */
static int open_own_chain(const struct snapshot *snapshot, struct snapshot_chain **ret_chain,
                          char ret_culprit[SNAPSHOT_PATH_BYTES]) {
    const struct control_config *config = snapshot->setup.config;
    char directory[PATH_BYTES], path[SNAPSHOT_PATH_BYTES];
    uint64_t seq;
    int error = MRN_ERR_NOT_FOUND;
    snprintf(directory, sizeof directory, "%s/%s", config->data_dir,
             config->durable ? "snapshots" : "tmp");
    for (int i = 0; i < 2 && (error == MRN_ERR_NOT_FOUND || error == MRN_ERR_CORRUPT); i++) {
        snprintf(ret_culprit, SNAPSHOT_PATH_BYTES, "%s", directory);
        error = snapshot_path_newest(directory, UINT64_MAX, path, &seq);
        if (!error)
            error = snapshot_chain_open(path, ret_chain, ret_culprit);
    }
    return error;
}

int snapshot_open_kept(const struct snapshot *snapshot, struct snapshot_chain **ret_chain) {
    char culprit[SNAPSHOT_PATH_BYTES];
    struct snapshot_chain *chain;
    int error = snapshot->setup.config->durable ? open_own_chain(snapshot, &chain, culprit)
                                                : MRN_ERR_NOT_FOUND;
    if (error)
        return error;
    uint64_t history_seq = atomic_load(&status_page(snapshot)->snapshot_history_seq);
    const struct snapshot_file *file = chain->files;
    while (file < snapshot_chain_tip(chain) && file->head.seq < history_seq)
        file++;
    error = chain->is_indexed && !history_seq ? MRN_ERR_NOT_FOUND
                                              : snapshot_chain_open(file->path, ret_chain, culprit);
    if (!error)
        (*ret_chain)->damage_flag = &status_page(snapshot)->snapshot_damaged;
    snapshot_chain_release(chain);
    return error;
}

static int open_taken(const struct snapshot *snapshot, const struct mailbox_up *message,
                      struct snapshot_chain **ret_chain) {
    char culprit[SNAPSHOT_PATH_BYTES];
    struct snapshot_chain *chain = NULL;
    if (message->text[0]) { /* a file for us alone */
        int error = snapshot_chain_open(message->text, ret_chain, culprit);
        error = error ? files_failed(culprit, "open") : 0;
        (void)unlink(message->text);
        return error;
    }
    int error = open_own_chain(snapshot, &chain, culprit);
    if (!error && chain->is_indexed && snapshot_chain_tip(chain)->head.seq >= message->seq) {
        chain->damage_flag = &status_page(snapshot)->snapshot_damaged;
        *ret_chain = chain;
        return 0;
    }
    snapshot_chain_release(chain);
    if (error == MRN_ERR_NO_MEMORY || (error == MRN_ERR_IO && errno != EIO))
        return files_failed(culprit, "open");
    mrn_log_warning("snapshot_damaged", "path=%s do=\"check the disk of data-dir\"",
                    mrn_log_quote(culprit));
    atomic_store(&status_page(snapshot)->snapshot_damaged, true);
    return MRN_ERR_CORRUPT;
}

static void forget_recent(void *context) {
    struct snapshot *snapshot = context;
    loop_timer_clear(snapshot->setup.loop, &snapshot->recent_timer);
    snapshot_chain_release(snapshot->recent);
    snapshot->recent = NULL;
}

void snapshot_taken(struct snapshot *snapshot, const struct mailbox_up *message) {
    struct snapshot_chain *chain = NULL;
    snapshot->taking = false;
    loop_timer_clear(snapshot->setup.loop, &snapshot->take_timer);
    int error = message->error < 0 ? message->error : open_taken(snapshot, message, &chain);
    if (error) {
        mrn_log_warning("snapshot_not_taken", "error=%s", mrn_error_name(error));
        answer_waiters(snapshot, error);
        return;
    }
    forget_recent(snapshot);
    snapshot->recent = chain;
    snapshot->seq = chain->is_indexed ? snapshot_chain_tip(chain)->head.seq : message->seq;
    loop_timer_set(snapshot->setup.loop, &snapshot->recent_timer, RECENT_MS, forget_recent,
                   snapshot);
    mrn_log_info("snapshot_taken", "seq=%" PRIu64, snapshot->seq);
    answer_waiters(snapshot, 0);
}

/* ---- from peers ---- */

static void fetch_begin(void *context);
static void peer_begin(struct snapshot *snapshot, enum fetch_source source);

/* The record of the fetch under way, of which something came. */
static struct fetch_costs *costs(struct snapshot *snapshot) {
    struct fetch_costs *of = &snapshot->bootstrap.costs[snapshot->source];
    fetch_costs_come(of, snapshot->source_since_ns, loop_now_ns(snapshot->setup.loop));
    return of;
}

/* Nothing is recorded of one that brought nothing. */
static void costs_failed(struct snapshot *snapshot, int error) {
    struct fetch_costs *of = &snapshot->bootstrap.costs[snapshot->source];
    if (of->there && of->since_ns == snapshot->source_since_ns)
        fetch_costs_end(of, error ? error : MRN_ERR_UNAVAILABLE, 0,
                        loop_now_ns(snapshot->setup.loop));
}

/* The dataplane is given the file. */
static void take_begins(struct snapshot *snapshot) {
    struct stat info;
    struct fetch_costs *of = costs(snapshot);
    snapshot->take_since_ns = loop_now_ns(snapshot->setup.loop);
    of->phases[FETCH_RUNTIME].bytes =
        stat(snapshot->fetch_path, &info) == 0 ? (uint64_t)info.st_size : 0;
}

static void take_ended(struct snapshot *snapshot, int error, uint64_t seq) {
    uint64_t now_ns = loop_now_ns(snapshot->setup.loop);
    struct fetch_costs *of = costs(snapshot);
    of->phases[FETCH_RUNTIME].us = (now_ns - snapshot->take_since_ns) / 1000;
    fetch_costs_end(of, error, seq, now_ns);
}

static void fetch_file_drop(struct snapshot *snapshot) {
    if (snapshot->fetch_path[0])
        (void)unlink(snapshot->fetch_path);
    snapshot->fetch_path[0] = '\0';
}

static void fetch_again(struct snapshot *snapshot) {
    fetch_file_drop(snapshot);
    memset(snapshot->tried, 0, sizeof snapshot->tried);
    memset(snapshot->asked, 0, sizeof snapshot->asked);
    uint32_t shift = snapshot->attempts < 8 ? snapshot->attempts : 8;
    uint64_t delay_ms = (uint64_t)BACKOFF_FIRST_MS << shift;
    snapshot->attempts++;
    snapshot->bootstrap.stage = SNAPSHOT_WAITING;
    loop_timer_set(snapshot->setup.loop, &snapshot->fetch_timer,
                   delay_ms < BACKOFF_MAX_MS ? delay_ms : BACKOFF_MAX_MS, fetch_begin, snapshot);
}

static void order_restore(struct snapshot *snapshot) {
    struct mailbox_down message = {.kind = MAILBOX_DOWN_SNAPSHOT_RESTORE, .node = snapshot->peer};
    snprintf(message.text, sizeof message.text, "%.255s", snapshot->fetch_path);
    take_begins(snapshot);
    snapshot->bootstrap.stage = SNAPSHOT_RESTORING;
    snapshot->setup.send_down(snapshot->setup.context, &message);
}

static void fetch_keys(struct pool_job *job, uint32_t worker) {
    struct key_fetch *keys = (struct key_fetch *)job;
    const struct snapshot *snapshot = keys->snapshot;
    const struct control_config *config = snapshot->setup.config;
    char directory[PATH_BYTES];
    (void)worker;
    snprintf(directory, sizeof directory, "%s/%s/" KEY_FILE_FOLDER, config->data_dir,
             config->durable ? "snapshots" : "tmp");
    keys->error = key_sources_fetch_all(
        snapshot->setup.key_sources, snapshot->fetch_path,
        snapshot->source == FETCH_STORE ? WIRE_NODES_MAX : snapshot->peer, directory, &keys->bytes);
}

static void keys_fetched(struct pool_job *job) {
    const struct key_fetch *keys = (struct key_fetch *)job;
    struct snapshot *snapshot = keys->snapshot;
    if (keys->bytes)
        mrn_log_info("key_files_fetched", "bytes=%" PRIu64, (uint64_t)keys->bytes);
    if (!keys->error) {
        order_restore(snapshot);
        return;
    }
    snapshot->bootstrap.failures++;
    costs_failed(snapshot, keys->error);
    mrn_log_warning("key_files_not_fetched", "error=%s", mrn_error_name(keys->error));
    fetch_begin(snapshot);
}

static void restore_fetched(struct snapshot *snapshot) {
    struct key_fetch *keys = &snapshot->keys;
    struct snapshot_head head;
    if (!snapshot->setup.key_sources ||
        io_read_file(snapshot->fetch_path, &head, sizeof head) != sizeof head ||
        !snapshot_format_known(head.format_version) ||
        !level_has(head.format_version, FEATURE_KEY_FILES)) {
        order_restore(snapshot);
        return;
    }

    snapshot->bootstrap.stage = SNAPSHOT_KEY_FILES;
    keys->job = (struct pool_job){.run = fetch_keys, .done = keys_fetched};
    keys->snapshot = snapshot;
    keys->bytes = 0;
    keys->error = keys->pool ? 0 : pool_start(snapshot->setup.loop, "key-fetch", 1, &keys->pool);
    if (keys->error)
        keys_fetched(&keys->job);
    else
        pool_put(keys->pool, &keys->job);
}

static bool count_loaded(void *context, const char *bytes, size_t count) {
    struct snapshot *snapshot = context;
    (void)bytes;
    snapshot->bootstrap.loaded_bytes += count;
    struct fetch_costs *of = costs(snapshot);
    of->phases[FETCH_TRANSFER] =
        (struct fetch_cost){of->total_us, snapshot->bootstrap.loaded_bytes};
    return true;
}

static void fetch_done(void *context, const struct http_answer *answer) {
    struct snapshot *snapshot = context;
    if (!answer->error && answer->status == 202) { /* the peer is still writing it */
        fetch_file_drop(snapshot);
        peer_begin(snapshot, FETCH_PEER);
        return;
    }
    if (answer->error || answer->status != 200 || snapshot->bootstrap.loaded_bytes == 0) {
        snapshot->bootstrap.failures++;
        costs_failed(snapshot, answer->error);
        mrn_log_warning("snapshot_not_fetched", "peer=%u status=%ld error=%s message=%s",
                        snapshot->peer, answer->status, mrn_error_name(answer->error),
                        mrn_log_quote(answer->text));
        fetch_begin(snapshot);
        return;
    }
    mrn_log_info("snapshot_fetched", "peer=%u bytes=%" PRIu64, snapshot->peer,
                 snapshot->bootstrap.loaded_bytes);
    restore_fetched(snapshot);
}

/* Returns 0 unless the peer counts as silent. */
static uint64_t long_silence_us(const struct snapshot *snapshot, uint8_t node) {
    const struct snapshot_setup *setup = &snapshot->setup;
    const uint64_t silence_us = setup->silence_us ? setup->silence_us(setup->context, node) : 0;
    return silence_us < SILENT_US ? 0 : silence_us;
}

/* Chooses a peer that this round has not asked for `source`; false if none is left. A stalled peer
 * accepts a request and lets it wait, so the least silent peer comes first: after a short pause, even
 * a healthy peer counts as silent. The first round asks a silent peer only if it has asked no other. */
static bool next_peer(struct snapshot *snapshot, enum fetch_source source) {
    const struct control_config *config = snapshot->setup.config;
    const struct arbiter_member *members = arbiter_members(snapshot->setup.arbiter);
    uint32_t *asked = &snapshot->asked[source];
    uint8_t best = WIRE_NODES_MAX;
    uint64_t best_us = 0;
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++) {
        const uint8_t peer = (uint8_t)((snapshot->first_peer + i) % WIRE_NODES_MAX);
        if (peer == config->node_index || !members[peer].admin[0] || members[peer].removed ||
            (*asked >> peer & 1))
            continue;
        const uint64_t silence_us = long_silence_us(snapshot, peer);
        if (best == WIRE_NODES_MAX || silence_us < best_us) {
            best = peer;
            best_us = silence_us;
        }
    }
    if (best == WIRE_NODES_MAX || (best_us && *asked && snapshot->attempts == 0))
        return false;
    *asked |= 1u << best;
    snapshot->peer = best;
    return true;
}

/* ---- from the store ---- */

static void store_look(void *context);

static void store_failed(struct snapshot *snapshot, int error, const char *why) {
    costs_failed(snapshot, error);
    if (error != MRN_ERR_NOT_FOUND) {
        snapshot->bootstrap.failures++;
        mrn_log_warning("dump_not_fetched", "error=%s why=%s do=\"asking peers\"",
                        mrn_error_name(error), mrn_log_quote(why));
    }
    fetch_begin(snapshot);
}

static void store_show(struct snapshot *snapshot, const struct dump_progress *progress) {
    char text[DUMP_SHOW_BYTES];
    if (!progress->pages ||
        !dump_show(&snapshot->show, loop_now_ns(snapshot->setup.loop), progress, text))
        return;
    if (snapshot->show.terminal)
        fprintf(stderr, "%s%s", text, progress->pages_done < progress->pages ? "" : "\n");
    else
        mrn_log_info("bootstrap", "%s", text);
}

static void learn_fetched(struct snapshot *snapshot) {
    snapshot->bootstrap.stage = SNAPSHOT_LEARNING;
    take_begins(snapshot);
    struct mailbox_down message = {.kind = MAILBOX_DOWN_LEARN, .node = snapshot->peer};
    snprintf(message.text, sizeof message.text, "%.255s", snapshot->fetch_path);
    snapshot->setup.send_down(snapshot->setup.context, &message);
}

static void store_fetched(struct snapshot *snapshot, const struct dumper_fetch *fetch) {
    if (strlen(fetch->file) >= MAILBOX_PATH_MAX) {
        store_failed(snapshot, MRN_ERR_TOO_LARGE, "the path is too long");
        return;
    }
    snprintf(snapshot->fetch_path, sizeof snapshot->fetch_path, "%.255s", fetch->file);
    if (fetch->is_log) {
        mrn_log_info("dump_log_fetched", "seq=%" PRIu64 " ms=%" PRIu64, fetch->seq,
                     fetch->duration_ms);
        learn_fetched(snapshot);
        return;
    }
    mrn_log_info("dump_fetched",
                 "seq=%" PRIu64 " pages=%" PRIu64 " bytes=%" PRIu64 " indexes_ms=%" PRIu64
                 " chunks_ms=%" PRIu64 " gets_ms=%" PRIu64 " unpack_ms=%" PRIu64 " end_ms=%" PRIu64
                 " ms=%" PRIu64,
                 fetch->seq, fetch->progress.pages, fetch->progress.fetched_bytes,
                 fetch->progress.indexes_us / 1000, fetch->progress.chunks_us / 1000,
                 fetch->progress.gets_us / 1000, fetch->progress.unpack_us / 1000,
                 fetch->progress.end_us / 1000, fetch->duration_ms);
    restore_fetched(snapshot);
}

/* The dumper has a thread of its own: looks now and then how far it is. */
static void store_look(void *context) {
    struct snapshot *snapshot = context;
    struct dumper_status status;
    uint64_t now_ns = loop_now_ns(snapshot->setup.loop);
    if (!snapshot->dumper) {
        store_failed(snapshot, MRN_ERR_NOT_FOUND, "");
        return;
    }
    if (!snapshot->store_begun &&
        arbiter_dump(snapshot->setup.arbiter)->reads == snapshot->store_reads &&
        now_ns - snapshot->source_since_ns < LOOK_PATIENCE_NS) {
        /* What peers have cut their journals by was in the key before: wait for what it says now.
         */
        loop_timer_set(snapshot->setup.loop, &snapshot->fetch_timer, STORE_LOOK_MS / 10, store_look,
                       snapshot);
        return;
    }
    if (!snapshot->store_begun) {
        snapshot->store_begun = dumper_fetch(snapshot->dumper, snapshot->bootstrap.needed_seq,
                                             arbiter_dump(snapshot->setup.arbiter)->text);
        if (!snapshot->store_begun && now_ns - snapshot->source_since_ns > STORE_BUSY_NS) {
            store_failed(snapshot, MRN_ERR_TIMEOUT, "a dump is under way");
            return;
        }
    } else {
        dumper_status(snapshot->dumper, &status);
        snapshot->bootstrap.progress = status.fetch.progress;
        if (status.fetch.progress.pages)
            fetch_costs_read(costs(snapshot), &status.fetch.progress);
        store_show(snapshot, &status.fetch.progress);
        if (!status.fetch.under_way) {
            if (status.fetch.error)
                store_failed(snapshot, status.fetch.error, status.fetch.text);
            else
                store_fetched(snapshot, &status.fetch);
            return;
        }
    }
    loop_timer_set(snapshot->setup.loop, &snapshot->fetch_timer, STORE_LOOK_MS, store_look,
                   snapshot);
}

static void store_begin(struct snapshot *snapshot) {
    uint64_t now_ns = loop_now_ns(snapshot->setup.loop);
    snapshot->bootstrap.stage = SNAPSHOT_STORE;
    memset(&snapshot->bootstrap.progress, 0, sizeof snapshot->bootstrap.progress);
    snapshot->store_begun = false;
    snapshot->store_reads = arbiter_dump(snapshot->setup.arbiter)->reads;
    arbiter_dump_look(snapshot->setup.arbiter);
    snapshot->source = FETCH_STORE;
    snapshot->source_since_ns = now_ns;
    snapshot->show = (struct dump_show){.terminal = log_relay_is_terminal(), .since_ns = now_ns};
    store_look(snapshot);
}

void snapshot_use_store(struct snapshot *snapshot, struct dumper *dumper) {
    snapshot->dumper = dumper;
}

/* ---- out of a peer's journal ---- */

static void stretch_done(void *context, const struct http_answer *answer) {
    struct snapshot *snapshot = context;
    if (answer->error || answer->status != 200 || snapshot->bootstrap.loaded_bytes == 0) {
        costs_failed(snapshot, answer->error);
        if (answer->status != 404) {
            snapshot->bootstrap.failures++;
            mrn_log_warning("log_range_not_fetched", "peer=%u status=%ld error=%s", snapshot->peer,
                            answer->status, mrn_error_name(answer->error));
        }
        if (answer->error) /* don't wait for an unreachable peer twice in a round */
            snapshot->asked[FETCH_PEER] |= 1u << snapshot->peer;
        fetch_begin(snapshot);
        return;
    }
    learn_fetched(snapshot);
}

void snapshot_learned(struct snapshot *snapshot, const struct mailbox_up *message) {
    if (snapshot->bootstrap.stage != SNAPSHOT_LEARNING)
        return;
    uint64_t needed_seq = snapshot->bootstrap.needed_seq;
    mrn_log_info("log_range_learned",
                 "peer=%u after=%" PRIu64 " seq=%" PRIu64 " bytes=%" PRIu64 " ms=%" PRIu64
                 " error=%s",
                 snapshot->peer, needed_seq, message->seq, snapshot->bootstrap.loaded_bytes,
                 (loop_now_ns(snapshot->setup.loop) - snapshot->bootstrap.since_ns) / 1000000,
                 message->error < 0 ? mrn_error_name(message->error) : "none");
    take_ended(snapshot, message->error < 0 && message->seq <= needed_seq ? message->error : 0,
               message->seq);
    if (message->error < 0 && message->seq <= needed_seq) {
        snapshot->bootstrap.failures++;
        fetch_begin(snapshot);
        return;
    }
    snapshot->bootstrap.stretches++;
    snapshot->stretched_seq = needed_seq;
    snapshot->stretched_source = snapshot->source;
    snapshot->bootstrap.last_seq = message->seq;
    fetch_file_drop(snapshot);
    snapshot->bootstrap.stage = SNAPSHOT_IDLE;
}

/* ---- which source ---- */

/* GET from the chosen peer, into a file. */
static void peer_begin(struct snapshot *snapshot, enum fetch_source source) {
    const struct arbiter_member *members = arbiter_members(snapshot->setup.arbiter);
    char path[64];
    bool stretch = source == FETCH_STRETCH;
    snprintf(path, sizeof path, "/v1/%s=%" PRIu64,
             stretch ? "log-range?after" : "snapshot?poll=1&newer_than",
             snapshot->bootstrap.needed_seq);
    snprintf(snapshot->fetch_path, sizeof snapshot->fetch_path, "%s/restore-%" PRIu64,
             snapshot->dir, snapshot->number++);
    snapshot->bootstrap.loaded_bytes = 0;
    snapshot->source = source;
    snapshot->source_since_ns = loop_now_ns(snapshot->setup.loop);
    const uint32_t read_s = READ_TIMEOUT_S << (snapshot->attempts < 5 ? snapshot->attempts : 5);
    struct http_options options = {.stall_timeout_s =
                                       STALL_TIMEOUT_S + (stretch ? read_s : TAKE_STALL_MS / 1000),
                                   .bulk = true,
                                   .data = count_loaded,
                                   .done = stretch ? stretch_done : fetch_done,
                                   .context = snapshot};
    if (strlen(snapshot->fetch_path) >= MAILBOX_PATH_MAX ||
        peer_request_download(&snapshot->request, snapshot->setup.http, snapshot->setup.config,
                              members[snapshot->peer].admin, path, &options,
                              (struct peer_file){.path = snapshot->fetch_path})) {
        mrn_log_warning("snapshot_not_fetched", "peer=%u path=%s", snapshot->peer,
                        mrn_log_quote(snapshot->fetch_path));
        fetch_begin(snapshot);
        return;
    }
    snapshot->bootstrap.stage = stretch ? SNAPSHOT_STRETCH : SNAPSHOT_PEER;
}

static bool may_try(const struct snapshot *snapshot, enum fetch_source source) {
    switch (source) {
    case FETCH_STRETCH: /* without journals a peer has what follows its snapshot, or the last dump */
        return snapshot->setup.config->durable ||
               (snapshot->bootstrap.needed_seq &&
                (snapshot->giver < WIRE_NODES_MAX || snapshot->dumper));
    case FETCH_STORE: return snapshot->dumper != NULL;
    case FETCH_PEER: return true;
    case FETCH_SOURCE_COUNT: break;
    }
    return false;
}

static void fetch_begin(void *context) {
    static const enum fetch_source with_state[] = {FETCH_STRETCH, FETCH_STORE, FETCH_PEER};
    static const enum fetch_source without[] = {FETCH_STORE, FETCH_STRETCH, FETCH_PEER};
    struct snapshot *snapshot = context;
    const enum fetch_source *order = snapshot->bootstrap.needed_seq ? with_state : without;
    fetch_file_drop(snapshot);
    for (uint32_t i = 0; i < FETCH_SOURCE_COUNT; i++) {
        const enum fetch_source source = order[i];
        if (snapshot->tried[source] || !may_try(snapshot, source))
            continue;
        if (source == FETCH_STORE) {
            snapshot->tried[source] = true;
            store_begin(snapshot);
            return;
        }
        if (next_peer(snapshot, source)) {
            /* Without journals, only the peer that gave the snapshot has kept what follows it. */
            snapshot->tried[source] = source == FETCH_STRETCH && !snapshot->setup.config->durable;
            peer_begin(snapshot, source);
            return;
        }
    }

    if (!snapshot->asked[FETCH_PEER])
        mrn_log_warning("snapshot_no_peer", "needed_seq=%" PRIu64, snapshot->bootstrap.needed_seq);
    fetch_again(snapshot);
}

void snapshot_needed(struct snapshot *snapshot, const struct mailbox_up *message) {
    const struct control_config *config = snapshot->setup.config;
    if (snapshot->bootstrap.stage == SNAPSHOT_IDLE || snapshot->bootstrap.stage == SNAPSHOT_WAITING)
        snapshot->bootstrap.needed_seq = message->seq;
    if (snapshot->bootstrap.stage != SNAPSHOT_IDLE)
        return; /* asked again while we are at it */
    snapshot->attempts = 0;
    memset(snapshot->tried, 0, sizeof snapshot->tried);
    /* A stretch was taken and nothing of it executed: no more of the same. */
    if (snapshot->bootstrap.stretches && snapshot->stretched_seq == message->seq)
        snapshot->tried[FETCH_STRETCH] = snapshot->tried[snapshot->stretched_source] = true;
    memset(snapshot->asked, 0, sizeof snapshot->asked);
    snapshot->bootstrap.since_ns = loop_now_ns(snapshot->setup.loop);
    uint8_t first = message->peer < WIRE_NODES_MAX ? message->peer : 0;
    if (may_try(snapshot, FETCH_STRETCH) && !config->durable && snapshot->giver < WIRE_NODES_MAX)
        first = snapshot->giver;
    snapshot->peer = snapshot->first_peer = first;
    mrn_log_info("snapshot_needed", "newer_than=%" PRIu64 " peer=%d", message->seq,
                 message->peer < WIRE_NODES_MAX ? (int)message->peer : -1);
    fetch_begin(snapshot);
}

void snapshot_restored(struct snapshot *snapshot, const struct mailbox_up *message) {
    if (snapshot->bootstrap.stage != SNAPSHOT_RESTORING)
        return;
    take_ended(snapshot, message->error < 0 ? message->error : 0, message->seq);
    bool of_store = snapshot->source == FETCH_STORE;
    if (message->error < 0) {
        char from[16] = "store";
        if (!of_store)
            snprintf(from, sizeof from, "peer %u", snapshot->peer);
        mrn_log_warning("snapshot_refused", "from=%s error=%s", mrn_log_quote(from),
                        mrn_error_name(message->error));
        snapshot->bootstrap.failures++;
        fetch_begin(snapshot);
        return;
    }
    if (of_store)
        snapshot->bootstrap.from_store++;
    else
        snapshot->bootstrap.from_peers++;
    snapshot->giver = of_store ? WIRE_NODES_MAX : snapshot->peer;
    snapshot->bootstrap.last_seq = message->seq;
    mrn_log_info("snapshot_restored",
                 "from=%s peer=%u seq=%" PRIu64 " restore_ms=%" PRIu64 " ms=%" PRIu64,
                 of_store ? "store" : "peer", snapshot->peer, message->seq,
                 snapshot->bootstrap.costs[snapshot->source].phases[FETCH_RUNTIME].us / 1000,
                 (loop_now_ns(snapshot->setup.loop) - snapshot->bootstrap.since_ns) / 1000000);
    fetch_file_drop(snapshot);
    snapshot->bootstrap.stage = SNAPSHOT_IDLE;
}

void snapshot_destroy(struct snapshot *snapshot) {
    if (!snapshot)
        return;
    if (snapshot->keys.pool)
        snapshot->setup.key_sources->stop = true;
    (void)pool_stop(snapshot->keys.pool);
    answer_waiters(snapshot, MRN_ERR_CLOSED);
    loop_timer_clear(snapshot->setup.loop, &snapshot->take_timer);
    loop_timer_clear(snapshot->setup.loop, &snapshot->fetch_timer);
    peer_request_cancel(&snapshot->request);
    fetch_file_drop(snapshot);
    forget_recent(snapshot);
    free(snapshot);
}

void snapshot_bootstrap(const struct snapshot *snapshot, struct snapshot_bootstrap *ret_bootstrap) {
    *ret_bootstrap = snapshot->bootstrap;
    if (snapshot->bootstrap.stage == SNAPSHOT_KEY_FILES)
        ret_bootstrap->loaded_bytes = snapshot->keys.bytes;
    ret_bootstrap->taking = snapshot->taking;
}

const char *snapshot_stage_name(enum snapshot_stage stage) {
    switch (stage) {
    case SNAPSHOT_IDLE: return "idle";
    case SNAPSHOT_WAITING: return "waiting";
    case SNAPSHOT_STORE: return "store";
    case SNAPSHOT_PEER: return "peer";
    case SNAPSHOT_KEY_FILES: return "key_files";
    case SNAPSHOT_RESTORING: return "restoring";
    case SNAPSHOT_STRETCH: return "stretch";
    case SNAPSHOT_LEARNING: return "learning";
    }
    return "unknown";
}
