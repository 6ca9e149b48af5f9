/* Starts a node from its own disk: it loads the newest snapshot, and replays the journal.
 *
 * If a snapshot file is damaged or missing, the node uses an older file, no snapshot, or one that it
 * fetches. It starts only if it then holds every epoch that it had before, so it keeps its promises and
 * acknowledgements. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "common/io.h"
#include "common/log.h"
#include "dataplane/stages/internal.h"
#include "runtime/snapshot/cursor.h"
#include "runtime/snapshot/restore_file.h"

#define CODE_WAIT_US 1000
#define ADOPT_POLL_US 1000

struct start {
    char directory[SNAPSHOT_PATH_BYTES];
    uint64_t required_seq;             /* the node once held the epochs up to here */
    char damaged[SNAPSHOT_PATH_BYTES]; /* the last path that was found damaged; "": none */
    char fetched[MAILBOX_PATH_MAX];    /* the file that replaces it; "": none */
};

/* ---- the snapshot ---- */

/* A failed load knows only that some page is wrong. */
static const struct snapshot_file *find_damage(struct snapshot_chain *chain) {
    struct snapshot_cursor *cursor = NULL;
    if (!chain->damaged && chain->file_count > 1 &&
        !snapshot_cursor_open(chain, chain->file_count, &cursor))
        while (snapshot_cursor_verify(cursor, 0) > 0)
            continue;
    snapshot_cursor_close(cursor);
    return chain->damaged ? chain->damaged : snapshot_chain_tip(chain);
}

static int load_chain(struct execute *x, const char *path, char ret_culprit[SNAPSHOT_PATH_BYTES]) {
    struct snapshot_chain *chain;
    int error = snapshot_chain_open(path, &chain, ret_culprit);
    if (error)
        return error;
    error = snapshot_plan_load(&x->plan, chain);
    if (!error)
        error = runtime_restore_chain(x->runtime, chain, &x->restored);
    const int number = errno;
    if (error) {
        snapshot_plan_clear(&x->plan);
        snprintf(ret_culprit, SNAPSHOT_PATH_BYTES, "%s",
                 error == MRN_ERR_CORRUPT ? find_damage(chain)->path : path);
    }
    snapshot_chain_release(chain);
    errno = number;
    return error;
}

static int refuse_snapshot(const struct stage *s, int error, const char *path, char *ret_error) {
    char why[RUNTIME_TEXT_BYTES];
    struct snapshot_head head;
    snprintf(why, sizeof why, "%s", error == MRN_ERR_IO ? strerror(errno) : mrn_error_text(error));
    if ((error == MRN_ERR_MISMATCH || error == MRN_ERR_UNSUPPORTED) &&
        io_read_file(path, &head, sizeof head) == sizeof head)
        (void)runtime_snapshot_differs(s->execute.runtime, &head, why);
    snprintf(ret_error, NET_TEXT_BYTES, "%.160s: %s", path, why);
    return error;
}

static void note_damage(struct start *start, const char *path) {
    mrn_log_warning("snapshot_damaged", "path=%s do=\"check the disk of data-dir\"",
                    mrn_log_quote(path));
    snprintf(start->damaged, sizeof start->damaged, "%s", path);
}

static int refuse_damage(const struct start *start, char *ret_error) {
    snprintf(ret_error, NET_TEXT_BYTES,
             "%.200s is damaged or incomplete, and neither the journal nor a dump can replace it: "
             "put the files back, start in an empty directory to get the state from peers, or "
             "restore a dump",
             start->damaged);
    return MRN_ERR_CORRUPT;
}

/* Loads the newest snapshot that is intact, if there is one. CORRUPT: the journal continues none. */
static int load_own_snapshot(struct stage *s, struct start *start, char *ret_error) {
    const struct storage_epochs epochs = storage_epochs(s->gossip.storage);
    char path[SNAPSHOT_PATH_BYTES], culprit[SNAPSHOT_PATH_BYTES];
    for (uint64_t below_seq = UINT64_MAX;;) {
        uint64_t seq = 0;
        bool is_delta;
        int error = snapshot_path_newest(start->directory, below_seq, path, &seq);
        if (error == MRN_ERR_IO)
            return refuse_snapshot(s, error, start->directory, ret_error);
        const bool has_gap = epochs.first_seq > seq + 1;
        if (!*start->damaged) {
            /* Uncommitted epochs after a gap may belong to a branch that the snapshot replaced. */
            const bool is_missing = has_gap && epochs.commit_seq > seq;
            start->required_seq = is_missing ? epochs.commit_seq : seq;
            if (is_missing)
                note_damage(start, start->directory);
        }
        if (*start->damaged && (has_gap || epochs.last_seq < start->required_seq))
            return MRN_ERR_CORRUPT;
        if (error)
            return 0;
        error = load_chain(&s->execute, path, culprit);
        if (error != MRN_ERR_CORRUPT)
            return error ? refuse_snapshot(s, error, culprit, ret_error) : 0;
        note_damage(start, culprit);
        if (!snapshot_path_parse(culprit, &below_seq, &is_delta) || below_seq > seq)
            below_seq = seq;
    }
}

static int load_fetched_snapshot(struct stage *s, struct start *start, char *ret_error) {
    const struct storage_epochs epochs = storage_epochs(s->gossip.storage);
    const uint64_t least_seq = epochs.last_seq >= start->required_seq && epochs.first_seq
                                   ? epochs.first_seq - 1
                                   : start->required_seq;
    char culprit[SNAPSHOT_PATH_BYTES];
    int error = s->setup.fetch_snapshot
                    ? s->setup.fetch_snapshot(s->setup.fetch_context, least_seq ? least_seq - 1 : 0,
                                              start->fetched)
                    : MRN_ERR_NOT_FOUND;
    if (error)
        return error == MRN_ERR_CLOSED ? error : refuse_damage(start, ret_error);
    error = load_chain(&s->execute, start->fetched, culprit);
    return error ? refuse_snapshot(s, error, culprit, ret_error) : 0;
}

/* This deletes the damaged files, so it must wait until the replay has succeeded. */
static int keep_fetched_snapshot(struct stage *s, const struct start *start, char *ret_error) {
    struct snapshots_done done;
    snapshots_adopt(s->execute.snapshots, start->fetched, s->execute.restored.seq);
    while (!snapshots_poll(s->execute.snapshots, &done))
        (void)usleep(ADOPT_POLL_US);
    if (done.error)
        snprintf(ret_error, NET_TEXT_BYTES, "the fetched snapshot cannot be kept in %.300s: %s",
                 start->directory, mrn_error_text(done.error));
    return done.error;
}

static int load_snapshot(struct stage *s, const struct replica_config *config, struct start *start,
                         char *ret_error) {
    int error = load_own_snapshot(s, start, ret_error);
    if (error == MRN_ERR_CORRUPT)
        error = load_fetched_snapshot(s, start, ret_error);
    if (error || config->amnesiac ||
        runtime_exec_seq(s->execute.runtime) >= s->setup.identity->restored_seq)
        return error;
    snprintf(
        ret_error, NET_TEXT_BYTES,
        "this cluster begins with the state of epoch %" PRIu64
        ", and %.310s does not contain it: restore the directory again, or use an empty one to "
        "fetch it from peers",
        s->setup.identity->restored_seq, start->directory);
    return MRN_ERR_NOT_FOUND;
}

/* ---- the journal ---- */

static int replay_step(void *context, struct replica_event *event) {
    struct stage *s = context;
    stage_step(s, event);
    while (!atomic_load(&s->failed) && (stage_execute_waits(s) || s->execute.waits)) {
        stage_execute_poll(s);
        stage_done_poll(s);
        if (s->execute.waits && s->setup.interrupted && *s->setup.interrupted)
            return MRN_ERR_CLOSED;
        if (s->execute.waits) /* the thread that makes machine code needs the core */
            (void)usleep(CODE_WAIT_US);
    }
    return atomic_load(&s->failed) ? MRN_ERR_MISMATCH : 0;
}

struct covering {
    struct storage *storage;
    int error;
};

static void cover_range(void *user, const struct runtime_range_facts *range) {
    struct covering *c = user;
    if (!c->error)
        c->error = storage_covered(c->storage, range->range, range->executed);
}

static int replay_journal(struct stage *s, char *ret_error) {
    char text[JOURNAL_TEXT_BYTES];
    struct covering covering = {.storage = s->gossip.storage};
    runtime_ranges(s->execute.runtime, cover_range, &covering);
    if (covering.error)
        return covering.error;
    struct storage_replay replay = {.step = replay_step,
                                    .body_key = &s->body_key,
                                    .context = s,
                                    .snapshot_seq = runtime_exec_seq(s->execute.runtime)};
    int error = storage_replay(s->gossip.storage, &replay, text);
    if (!error) {
        struct replica_event event = {.kind = REPLICA_EVENT_REPLAY_END};
        error = replay_step(s, &event);
        snprintf(text, sizeof text, "the journal's end");
    }
    if (error)
        snprintf(ret_error, NET_TEXT_BYTES, "%.*s%s%.150s", NET_TEXT_BYTES - 160, text,
                 atomic_load(&s->failed) ? ": " : "",
                 atomic_load(&s->failed) ? s->failed_text : "");
    return error;
}

/* ---- both ---- */

static int recover(struct stage *s, const struct replica_config *config, char *ret_error) {
    struct start start = {.required_seq = 0};
    struct replica_facts facts;
    snprintf(start.directory, sizeof start.directory, "%s/snapshots", s->setup.config->data_dir);
    int error = load_snapshot(s, config, &start, ret_error);
    if (error)
        return error;
    const uint64_t seq = runtime_exec_seq(s->execute.runtime), begun_ns = stage_clock_ns();
    if (seq)
        stage_tell_restored(s);
    if (atomic_load(&s->failed)) {
        snprintf(ret_error, NET_TEXT_BYTES, "%s", s->failed_text);
        return MRN_ERR_MISMATCH;
    }
    error = replay_journal(s, ret_error);
    replica_facts(s->gossip.replica, &facts);
    if (*start.damaged && error != MRN_ERR_CLOSED && (error || facts.held_seq < start.required_seq))
        return refuse_damage(&start, ret_error);
    if (!error && *start.fetched)
        error = keep_fetched_snapshot(s, &start, ret_error);
    if (error)
        return error;
    const struct storage_epochs epochs = storage_epochs(s->gossip.storage);
    const uint64_t replayed = runtime_exec_seq(s->execute.runtime) - seq;
    stage_state_saved(s, seq, replayed ? stage_clock_ns() - begun_ns : 0);
    atomic_store(&s->status->snapshot_damaged, *start.damaged && !*start.fetched);
    atomic_store(&s->status->snapshot_history_seq,
                 epochs.first_seq == 1 && epochs.last_seq >= seq ? 0 : seq);
    if (seq || replayed)
        mrn_log_info("state_loaded", "snapshot_seq=%" PRIu64 " replayed_epochs=%" PRIu64, seq,
                     replayed);
    return 0;
}

int stage_state_start(struct stage *s, const struct replica_config *config, char *ret_error) {
    struct gossip *g = &s->gossip;
    g->replica = replica_init(g->replica_memory, config, g->worker->now_ns);
    stage_state_saved(s, 0, 0);
    return g->storage ? recover(s, config, ret_error) : 0;
}
