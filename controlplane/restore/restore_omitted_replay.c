/* The child process of restore_omitted.h. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "controlplane/dump/dump_cluster_file.h"
#include "controlplane/restore/restore_directory.h"
#include "controlplane/restore/restore_omitted_job.h"
#include "controlplane/restore/restore_writes.h"
#include "maroon/error.h"
#include "proto/minmax.h"

struct replay {
    struct omitted_job *job;
    struct dump_store *store;
    const struct dump_key *key;
    struct restore_hooks hooks;
    struct restore_state state;
    struct restore_writes writes;
    uint64_t cluster_id,
        counted_seq; /* the epochs up to this one are restored, listed or reported as missing */
    struct dump_cluster_file directory; /* cluster_id 0: there is none */
    bool is_at_crash;
    char scratch[OMITTED_SCRATCH_BYTES], text[DUMP_TEXT_BYTES];
};

static void start_epoch(void *context, const struct wire_record *record) {
    struct replay *replay = context;
    struct wire_epoch_head head;
    memcpy(&head, record->epoch, sizeof head);
    replay->job->executing = (struct omitted_epoch){replay->cluster_id, record->seq};
    if (record->seq > replay->counted_seq)
        restore_writes_observe(&replay->writes, replay->state.runtime, head.logical_time_us);
}

static void note_position(struct replay *replay, uint64_t seq) {
    const struct omitted_epoch *crashed = &replay->job->crashed;
    replay->is_at_crash = crashed->cluster_id == replay->cluster_id && crashed->seq == seq + 1;
}

static void end_epoch(void *context, uint64_t seq) {
    struct replay *replay = context;
    replay->job->executing.seq = 0;
    replay->job->done_epochs++;
    replay->job->omissions.epoch_count += seq > replay->counted_seq;
    replay->counted_seq = max_of(replay->counted_seq, seq);
    note_position(replay, seq);
}

/* Skips to epoch `seq`, and reports any epochs on the way. */
static void skip_to(struct replay *replay, uint64_t seq) {
    if (seq <= replay->counted_seq)
        return;
    omitted_note(&replay->job->omissions,
                 "epochs %" PRIu64 " to %" PRIu64 " cannot be replayed%s%.100s%s",
                 replay->counted_seq + 1, seq, *replay->text ? " (" : "", replay->text,
                 *replay->text ? ")" : "");
    replay->counted_seq = seq;
}

/* Leaves the state at the last stored epoch that it reaches. Without `needs_state`, it runs only for uncounted epochs. */
static void replay_store(struct replay *replay, bool needs_state) {
    struct restore_state *state = &replay->state;
    uint64_t end_seq;
    restore_state_close(state);
    if (restore_state_open(state, replay->store, replay->key, replay->cluster_id,
                           replay->counted_seq, &end_seq, replay->text))
        return;
    const uint64_t base_seq = state->base ? state->base->head.seq : 0;
    note_position(replay, base_seq);
    replay->job->total_epochs += end_seq - base_seq;
    if ((needs_state || end_seq > replay->counted_seq) &&
        !restore_state_run(state, end_seq, replay->scratch, &replay->hooks, replay->text))
        replay->text[0] = '\0';
    restore_code_discard(replay->scratch);
}

/* A gap or a crash ends a replay, and the next base starts another. */
static void replay_dumps(struct replay *replay, const struct dump_listed *dumps, uint32_t count) {
    if (count == 0 || dumps[count - 1].seq <= replay->counted_seq)
        return;
    replay_store(replay, false);
    for (uint32_t i = 0; i < count; i++) {
        if (!dump_listed_has_state(&dumps[i]) || dumps[i].seq <= replay->counted_seq)
            continue;
        skip_to(replay, dumps[i].seq);
        replay_store(replay, false);
    }
}

static void continue_with_journal(struct replay *replay) {
    char ignored[DUMP_TEXT_BYTES]; /* the caller reports the epochs that are not reached */
    if (replay->state.runtime)
        (void)restore_directory_continue(replay->job->directory, &replay->state, RESTORE_NEWEST,
                                         ignored);
}

/* The journal continues either the state from the store, or one of the node's snapshots. With `is_beyond_store`, no
 * dump was omitted, so that state is loaded only if no snapshot is old enough. */
static void replay_journal(struct replay *replay, bool is_beyond_store) {
    static struct restore_directory directory;
    struct restore_state *state = &replay->state;
    if (state->seq == replay->counted_seq)
        continue_with_journal(replay);
    const int error = restore_directory_open(replay->job->directory, replay->counted_seq, true,
                                             &directory, replay->text);
    if (error && !directory.last_seq && error != MRN_ERR_NOT_FOUND)
        omitted_note(&replay->job->omissions, "%s", replay->text);
    if (!error && directory.last_seq > replay->counted_seq) {
        restore_state_close(state);
        note_position(replay, directory.origin.head.seq);
        directory.to_seq = RESTORE_NEWEST;
        replay->job->total_epochs += directory.last_seq - directory.origin.head.seq;
        (void)restore_directory_replay(&directory, state, replay->scratch, &replay->hooks,
                                       replay->text);
    }
    if (is_beyond_store && directory.last_seq > replay->counted_seq && !replay->is_at_crash) {
        replay_store(replay, true);
        continue_with_journal(replay);
    }
    skip_to(replay, directory.last_seq);
}

static void replay_cluster(struct replay *replay, uint64_t cluster_id, uint64_t after_seq) {
    struct dump_listed *dumps = NULL;
    uint32_t count = 0;
    replay->cluster_id = cluster_id;
    replay->counted_seq = after_seq;
    replay->text[0] = '\0';
    if (replay->store && dump_catalog_of(replay->store, &cluster_id, &dumps, &count, replay->text))
        omitted_note(&replay->job->omissions, "%s", replay->text);

    replay_dumps(replay, dumps, count);
    if (cluster_id == replay->directory.cluster_id)
        replay_journal(replay, count > 0 && dumps[count - 1].seq <= after_seq);
    if (count > 0)
        skip_to(replay, dumps[count - 1].seq);
    restore_writes_end_cluster(&replay->writes);
    restore_state_close(&replay->state);
    free(dumps);
}

static bool has_deployed_code(const struct runtime *runtime) {
    struct runtime_version version;
    for (uint32_t slot = 0; slot < runtime_version_slots(runtime); slot++)
        if (runtime_version_at(runtime, slot, &version))
            return true;
    return false;
}

/* A restored cluster's epochs before its first base cannot be replayed. They have sent nothing if its durable calls were
 * still paused at that base, or if it had no deployed application. Returns the epoch after which writes may be missing. */
static uint64_t first_seq_of(struct replay *replay, const struct dump_listed *first) {
    static const struct restore_hooks none;
    struct restore_state state;
    struct runtime_calls_facts calls = {0};
    uint64_t seq = first->seq;
    if (!restore_state_open_until(&state, replay->store, replay->key, first->cluster_id, seq, seq,
                                  &(uint64_t){0}, replay->text) &&
        !restore_state_run(&state, seq, replay->scratch, &none, replay->text)) {
        runtime_calls_facts(state.runtime, &calls);
        if (!calls.restored && has_deployed_code(state.runtime) && state.base &&
            state.base->stretch_count > 0)
            seq = state.base->stretches[0].first_seq - 1;
    } else {
        omitted_note(&replay->job->omissions,
                     "epochs up to %" PRIu64 " of the cluster %016" PRIx64
                     " cannot be replayed (%.100s)",
                     seq, first->cluster_id, replay->text);
    }
    restore_state_close(&state);
    restore_code_discard(replay->scratch);
    return seq;
}

static void replay_successors(struct replay *replay) {
    const struct dump_cluster_file *own = &replay->directory;
    const uint64_t restored_id = replay->job->restored.cluster_id;
    struct dump_listed *dumps = NULL;
    uint32_t count = 0;
    if (replay->store && dump_list(replay->store, &dumps, &count, replay->text)) {
        omitted_note(&replay->job->omissions, "cannot look for later clusters: %s", replay->text);
        return;
    }

    bool is_later = false, is_own_known = own->cluster_id == 0 || own->cluster_id == restored_id;
    for (uint32_t i = 0; i < count; i = dump_catalog_end(dumps, count, i)) {
        if (is_later)
            replay_cluster(replay, dumps[i].cluster_id, first_seq_of(replay, &dumps[i]));
        is_later |= dumps[i].cluster_id == restored_id;
        is_own_known |= dumps[i].cluster_id == own->cluster_id;
    }
    free(dumps);
    if (!is_own_known) /* the node's cluster has no dump yet */
        replay_cluster(replay, own->cluster_id, own->restored_seq);
}

static bool finish_file(FILE *file) {
    const bool is_written = file && !ferror(file) && !fflush(file) && !fsync(fileno(file));
    return file && !fclose(file) && is_written;
}

int restore_omitted_replay(const char *job_path, struct dump_store *store,
                           const struct dump_key *key) {
    static struct replay replay;
    struct omitted_job *job = omitted_job_map(job_path);
    if (!job)
        return 1;
    replay = (struct replay){.job = job,
                             .store = store,
                             .key = key,
                             .hooks = {.epoch = start_epoch,
                                       .executed = end_epoch,
                                       .is_done = &replay.is_at_crash,
                                       .context = &replay}};
    (void)umask(077); /* requests can hold secrets */
    replay.writes.list = fopen(job->path, "we");
    replay.writes.calls = fopen(omitted_scratch(job->path, "calls", replay.scratch), "we");
    (void)omitted_scratch(job->path, "base", replay.scratch);
    if (*job->directory && dump_cluster_file_load(job->directory, &replay.directory)) {
        replay.directory.cluster_id = 0;
        omitted_note(&job->omissions, "cannot read %.200s/" DUMP_CLUSTER_FILE, job->directory);
    }

    job->done_epochs = job->total_epochs = 0;
    if (replay.writes.list && replay.writes.calls) {
        replay_cluster(&replay, job->restored.cluster_id, job->restored.seq);
        replay_successors(&replay);
    }
    job->omissions.write_count = replay.writes.count;
    const bool has_calls = finish_file(replay.writes.calls);
    if (!finish_file(replay.writes.list) || !has_calls)
        omitted_note(&job->omissions, "cannot write %s: %s", job->path, strerror(errno));
    return 0;
}
