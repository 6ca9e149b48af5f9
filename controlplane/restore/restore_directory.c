#include "controlplane/restore/restore_directory.h"

#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "applications/applications.h"
#include "controlplane/arbiter/arbiter_store.h"
#include "controlplane/arbiter/json_file.h"
#include "controlplane/catchup/salvage_read.h"
#include "controlplane/dump/dump_cluster_file.h"
#include "controlplane/dump/dump_journal.h"
#include "dataplane/journal/journal.h"
#include "maroon/error.h"
#include "runtime/capacity.h"
#include "runtime/snapshot/key_names.h"
#include "runtime/state/sealed_keys.h"

#define PATH_BYTES 512
#define SALVAGE_BYTES (UINT64_C(128) << 20) /* for one reading of the journal */
#define RESULT_HEADROOM_BYTES 4096          /* as in stage_runtime_limits */
#define TOO_EARLY "it no longer holds the state of that epoch; restore it from dumps"

static int fail(const struct restore_directory *directory, int error, const char *problem,
                char *text) {
    snprintf(text, DUMP_TEXT_BYTES, "%.120s: %.190s", directory->path, problem);
    return error;
}

static int note_epoch(void *context, enum journal_kind kind, uint64_t position,
                      const uint8_t *bytes, uint32_t length_bytes) {
    struct restore_directory *directory = context;
    const uint32_t prefix_bytes = sizeof(uint64_t); /* commit_seq */
    struct wire_epoch_head head;
    (void)position;
    if (kind != JOURNAL_EPOCH)
        return 0;
    if (length_bytes < prefix_bytes + sizeof head)
        return MRN_ERR_CORRUPT;
    memcpy(&head, bytes + prefix_bytes, sizeof head);
    directory->last_seq = head.seq;
    directory->last_hash = wire_hash_blake2b(bytes + prefix_bytes, length_bytes - prefix_bytes);
    return 0;
}

static int scan_journal(struct restore_directory *directory, bool accept_damage,
                        struct journal_identity *ret_identity, char *text) {
    char path[PATH_BYTES], why[JOURNAL_TEXT_BYTES] = "";
    struct journal_report report;
    snprintf(path, sizeof path, "%.490s/journal", directory->path);
    int error = journal_identify(path, ret_identity, why);
    if (error == MRN_ERR_NOT_FOUND)
        return fail(directory, error,
                    "it has no journal; name the data-dir of a node with durability = disk", text);
    if (error)
        return fail(directory, error, why, text);
    error = journal_read(path, note_epoch, directory, &report, why);
    if (error == MRN_ERR_EXISTS)
        return fail(directory, error, "its node is running; stop it, or use --from-node", text);
    if (error == MRN_ERR_CORRUPT && accept_damage)
        return 0;
    if (error)
        snprintf(text, DUMP_TEXT_BYTES, "%.265s%s", why,
                 error == MRN_ERR_CORRUPT ? "; --force restores the epochs before the damage" : "");
    return error;
}

static int find_snapshot(struct restore_directory *directory, char *text) {
    char path[PATH_BYTES];
    uint64_t seq;
    snprintf(path, sizeof path, "%.490s/snapshots", directory->path);
    const uint64_t below_seq = directory->to_seq + (directory->to_seq != RESTORE_NEWEST);
    if (snapshot_path_newest(path, below_seq, directory->snapshot, &seq) == MRN_ERR_IO)
        return fail(directory, MRN_ERR_IO, strerror(errno), text);
    return 0;
}

/* Without a snapshot, only owner.json shows which applications executed the journal. */
static int check_applications(const struct restore_directory *directory, char *text) {
    char *stored = NULL, ours[ARBITER_APPLICATIONS_BYTES] = "";
    uint32_t count;
    const struct mrn_application *const *applications = applications_list(&count);
    size_t length = 0;
    for (uint32_t i = 0; i < count && length < sizeof ours; i++)
        length += (size_t)snprintf(ours + length, sizeof ours - length, "%s%s:%" PRIu32,
                                   i ? "," : "", applications[i]->name, applications[i]->version);
    json_t *owner = json_file_read(directory->path, "owner.json", 4096, &stored)
                        ? NULL
                        : json_loads(stored, 0, NULL);
    free(stored);
    const char *theirs = json_string_value(json_object_get(owner, "applications"));
    int error = theirs ? 0 : fail(directory, MRN_ERR_CORRUPT, "cannot read owner.json", text);
    if (theirs && strcmp(theirs, ours) != 0) {
        snprintf(text, DUMP_TEXT_BYTES,
                 "the node ran the applications \"%.100s\", not \"%.100s\": give --applications as "
                 "the node had it",
                 theirs, ours);
        error = MRN_ERR_UNSUPPORTED;
    }
    json_decref(owner);
    return error;
}

static struct snapshot_head head_of_empty_state(const struct dump_cluster_file *file) {
    const struct control_limits *limits = &file->limits;
    struct runtime_config defaults;
    runtime_config_defaults(&defaults);
    return (struct snapshot_head){
        .configuration_id = file->configuration_id,
        .origin = file->origin_hash,
        .sizes = {.state_bytes = limits->state_bytes,
                  .result_bytes = defaults.result_bytes,
                  .idempotency_bytes = limits->idempotency_bytes,
                  .idempotency_span_us = limits->idempotency_span_s * 1000000,
                  .ranges_max = (uint32_t)limits->ranges_max,
                  .retired_max = (uint32_t)limits->ranges_retired_max,
                  .results_kept = (uint32_t)limits->results_kept,
                  .idempotency_slots = (uint32_t)limits->idempotency_keys,
                  .max_transaction_bytes = (uint32_t)limits->max_transaction_bytes,
                  .max_result_bytes =
                      (uint32_t)limits->max_transaction_bytes + RESULT_HEADROOM_BYTES,
                  .undo_bytes = defaults.undo_bytes}};
}

static int read_origin(struct restore_directory *directory, const struct dump_cluster_file *file,
                       char *text) {
    struct dump_manifest *origin = &directory->origin;
    snprintf(origin->cluster, sizeof origin->cluster, "%s", file->cluster);
    origin->cluster_id = file->cluster_id;
    origin->genesis_hash = file->genesis_hash;
    origin->digest_key = file->digest_key;
    if (*directory->snapshot) {
        const int error = restore_state_head(directory->snapshot, &origin->head, text);
        if (error || origin->head.configuration_id == file->configuration_id)
            return error;
        return fail(directory, MRN_ERR_MISMATCH, "its snapshot is from another cluster", text);
    }
    if (directory->to_seq < file->restored_seq)
        return fail(directory, MRN_ERR_NOT_FOUND, TOO_EARLY, text);
    if (file->restored_seq || !directory->last_seq)
        return fail(directory, MRN_ERR_NOT_FOUND, "the node had not received the state yet", text);
    origin->head = head_of_empty_state(file);
    return check_applications(directory, text);
}

int restore_directory_open(const char *path, uint64_t to_seq, bool accept_damage,
                           struct restore_directory *ret_directory, char *text) {
    struct journal_identity journal;
    struct dump_cluster_file file;
    *ret_directory =
        (struct restore_directory){.path = path, .to_seq = to_seq, .accept_damage = accept_damage};
    int error = scan_journal(ret_directory, accept_damage, &journal, text);
    if (error)
        return error;
    error = dump_cluster_file_load(path, &file);
    if (error == MRN_ERR_NOT_FOUND)
        return fail(ret_directory, error,
                    "it has no " DUMP_CLUSTER_FILE
                    ", which older releases did not write; use --from-node or a dump",
                    text);
    if (error)
        return fail(ret_directory, error, "cannot read " DUMP_CLUSTER_FILE, text);
    if (memcmp(journal.cluster_id, &file.cluster_id, sizeof file.cluster_id) != 0)
        return fail(ret_directory, MRN_ERR_MISMATCH,
                    "its journal and " DUMP_CLUSTER_FILE " are from different clusters", text);
    error = find_snapshot(ret_directory, text);
    return error ? error : read_origin(ret_directory, &file, text);
}

static int salvage_key_file(struct restore_state *state, const struct key_descriptor *file,
                            uint32_t number, const char *source) {
    struct key_file_salvage salvage;
    struct runtime_capacity capacity;
    struct runtime_facts facts;
    const int error = runtime_sealed_keys_salvage(state->runtime, number, source, &salvage);
    if (error)
        return error;

    runtime_capacity(state->runtime, &capacity);
    runtime_facts(state->runtime, &facts);
    const uint64_t ahead_us = facts.logical_time_us - capacity.service_time_us;
    if (state->hooks->keys_lost)
        state->hooks->keys_lost(&salvage, file->count ? file->first_us + ahead_us : 0,
                                file->count ? file->last_us + ahead_us : facts.logical_time_us);
    state->state_hash = runtime_state_hash(state->runtime);
    return 0;
}

/* Loads the snapshot, and links its key files. */
static int load(const struct restore_directory *directory, struct restore_state *state,
                const char *scratch, const struct restore_hooks *hooks, char *text) {
    char source[KEY_FILE_PATH_BYTES], path[KEY_FILE_PATH_BYTES];
    int error =
        restore_state_load(state, &directory->origin,
                           *directory->snapshot ? directory->snapshot : NULL, scratch, hooks, text);
    snapshot_key_directory(directory->snapshot, source);

    const struct key_descriptor *file;
    for (uint32_t number = 0;
         !error && (file = runtime_sealed_keys_next(state->runtime, &number));) {
        key_file_path(source, &file->name, path);
        error = key_file_copy(source, &file->name, state->code.keys_directory);
        if (error == MRN_ERR_CORRUPT && directory->accept_damage)
            error = salvage_key_file(state, file, number, source);
        if (error)
            snprintf(text, DUMP_TEXT_BYTES, "key file %.190s: %s", path,
                     error == MRN_ERR_CORRUPT
                         ? "missing or damaged; copy it from another node, or give up its keys "
                           "with `restore --from-dir --force`"
                     : error == MRN_ERR_IO ? strerror(errno)
                                           : mrn_error_text(error));
    }
    return error;
}

struct replay {
    struct restore_state *state;
    uint64_t to_seq;
};

static int execute_record(void *context, uint64_t seq, const struct wire_hash *hash,
                          const void *bytes, size_t length_bytes) {
    struct wire_record record;
    const struct replay *replay = context;
    const struct restore_hooks *hooks = replay->state->hooks;
    if (wire_record_next(bytes, length_bytes, &record) < 0)
        return MRN_ERR_CORRUPT;
    record.hash = *hash;
    if (seq <= replay->to_seq)
        return restore_state_execute(replay->state, &record);
    if (hooks->dropped)
        hooks->dropped(hooks->context, &record);
    return 0;
}

int restore_directory_replay(const struct restore_directory *directory, struct restore_state *state,
                             const char *scratch, const struct restore_hooks *hooks, char *text) {
    struct dump_journal journal = {0};
    int error = load(directory, state, scratch, hooks, text);
    if (error || directory->last_seq <= state->seq)
        return error;
    const struct dump_journal_span span = {.after_seq = state->seq,
                                           .after_hash = state->epoch_hash,
                                           .to_seq = directory->last_seq,
                                           .to_hash = directory->last_hash,
                                           .digest_key = directory->origin.digest_key};
    snprintf(journal.directory, sizeof journal.directory, "%.490s/journal", directory->path);
    struct replay replay = {state, directory->to_seq};
    error = dump_journal_read(&journal, &span, execute_record, &replay, text);
    if (error == MRN_ERR_NOT_FOUND && !journal.met_hole && directory->to_seq != RESTORE_NEWEST &&
        state->seq == span.after_seq)
        return fail(directory, error, TOO_EARLY, text);
    const bool ends_at_hole = error == MRN_ERR_NOT_FOUND && journal.met_hole && state->seq;
    if (ends_at_hole && !directory->accept_damage)
        return fail(directory, MRN_ERR_CORRUPT,
                    "its journal is damaged; --force restores the epochs before the damage", text);
    if (ends_at_hole || (error == MRN_ERR_UNAVAILABLE && state->seq)) { /* the rest is incomplete */
        text[0] = '\0';
        error = 0;
    }
    if (!error)
        state->state_hash = runtime_state_hash(state->runtime);
    return error;
}

static int collect(void *salvage, const void *bytes, size_t count) {
    return dump_bytes_add(salvage, bytes, count) ? 0 : MRN_ERR_NO_MEMORY;
}

/* Stops at the first incomplete record. */
static int visit_salvage(struct restore_journal_walk *walk, const struct dump_bytes *salvage) {
    struct wire_salvage head;
    struct wire_record record;
    char why[WIRE_RECORD_TEXT_BYTES];
    memcpy(&head, salvage->at, sizeof head);
    for (size_t at = sizeof head + head.loose_bytes;
         at < salvage->count && walk->seq < walk->to_seq;) {
        const int64_t length = wire_record_next(salvage->at + at, salvage->count - at, &record);
        if (length < 0 ||
            wire_record_check(&record, walk->seq + 1, &walk->hash, &walk->digest_key, why))
            break;
        const int error = walk->visit(walk->context, &record);
        if (error)
            return error;
        walk->seq = record.seq;
        walk->hash = record.hash;
        at += (size_t)length;
    }
    return 0;
}

/* Returns 0 only if it has visited an epoch. */
static int salvage_some(const char *path, struct restore_journal_walk *walk, char *text) {
    char journal[PATH_BYTES];
    struct dump_bytes salvage = {0};
    snprintf(journal, sizeof journal, "%.490s/journal", path);
    const struct salvage_request request = {.directory = journal,
                                            .after_seq = walk->seq,
                                            .after_hash = walk->hash,
                                            .digest_key = walk->digest_key,
                                            .bytes_max = SALVAGE_BYTES,
                                            .write = collect,
                                            .context = &salvage};
    const int read_error = salvage_read(&request);
    const int error = read_error ? 0 : visit_salvage(walk, &salvage);
    dump_bytes_free(&salvage);
    if (error || walk->seq > request.after_seq)
        return error;
    snprintf(text, DUMP_TEXT_BYTES, "cannot read epoch %" PRIu64 " from %.200s: %s", walk->seq + 1,
             journal, mrn_error_text(read_error ? read_error : MRN_ERR_CORRUPT));
    return read_error == MRN_ERR_IO || read_error == MRN_ERR_NO_MEMORY ? read_error
                                                                       : MRN_ERR_CORRUPT;
}

int restore_directory_walk(const char *path, struct restore_journal_walk *walk, char *text) {
    int error = 0;
    while (!error && walk->seq < walk->to_seq)
        error = salvage_some(path, walk, text);
    return error;
}

static int execute_salvaged(void *state, const struct wire_record *record) {
    return restore_state_execute(state, record);
}

int restore_directory_continue(const char *path, struct restore_state *state, uint64_t to_seq,
                               char *text) {
    struct restore_journal_walk walk = {.seq = state->seq,
                                        .hash = state->epoch_hash,
                                        .to_seq = to_seq,
                                        .digest_key = state->any->digest_key,
                                        .visit = execute_salvaged,
                                        .context = state};
    const int error = restore_directory_walk(path, &walk, text);
    if (!error)
        state->state_hash = runtime_state_hash(state->runtime);
    return error;
}

int restore_directory_salvage(struct restore_directory *directory, const char *path, uint64_t seq,
                              const struct wire_hash *hash, struct restore_state *state,
                              const char *scratch, char *text) {
    static const struct restore_hooks hooks;
    struct dump_cluster_file file;
    *directory = (struct restore_directory){.path = path, .to_seq = seq, .last_seq = seq};
    int error = dump_cluster_file_load(path, &file);
    if (error)
        return fail(directory, error, "cannot read " DUMP_CLUSTER_FILE, text);
    error = find_snapshot(directory, text);
    if (!error)
        error = read_origin(directory, &file, text);
    if (!error)
        error = load(directory, state, scratch, &hooks, text);
    if (!error)
        error = restore_directory_continue(path, state, seq, text);
    if (error)
        return error;
    return memcmp(&state->epoch_hash, hash, sizeof *hash) != 0
               ? fail(directory, MRN_ERR_MISMATCH, "its journal differs from the node's log", text)
               : 0;
}

int restore_directory_load(struct restore_directory *directory, const char *path, bool from_start,
                           struct restore_state *state, const char *scratch,
                           const struct restore_hooks *hooks, char *text) {
    struct dump_cluster_file file;
    *directory = (struct restore_directory){
        .path = path, .to_seq = RESTORE_NEWEST, .last_seq = RESTORE_NEWEST};
    int error = dump_cluster_file_load(path, &file);
    if (error)
        return fail(directory, error, "cannot read " DUMP_CLUSTER_FILE, text);
    if (!from_start)
        error = find_snapshot(directory, text);
    if (!error)
        error = read_origin(directory, &file, text);
    if (error)
        return error;
    return restore_state_load(state, &directory->origin,
                              *directory->snapshot ? directory->snapshot : NULL, scratch, hooks,
                              text);
}
