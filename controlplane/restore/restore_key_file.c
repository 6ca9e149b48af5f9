#include "controlplane/restore/restore_key_file.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "controlplane/dump/dump_keys.h"
#include "controlplane/restore/restore_directory.h"
#include "maroon/error.h"
#include "runtime/snapshot/key_names.h"
#include "runtime/state/sealed_keys.h"

struct search {
    const struct control_config *config;
    uint64_t cluster_id;
    const struct key_file_name *name;
    const char *directory;
    char scratch_file[KEY_FILE_PATH_BYTES];
    struct restore_hooks hooks;
    bool is_written; /* by the current replay */
    struct dump_store store;
    struct dump_key key;
    char text[DUMP_TEXT_BYTES];
    int error; /* the result if no further source has the file */
    char *error_text;
};

static bool is_final(int error) {
    return dump_is_damage(error) || error == MRN_ERR_NOT_FOUND;
}

/* Returns whether the search is over. A source that is only unavailable decides its result otherwise. */
static bool note(struct search *search, int error) {
    if (error && search->error != MRN_ERR_CORRUPT)
        return false;
    search->error = is_final(error) ? MRN_ERR_CORRUPT : error;
    snprintf(search->error_text, DUMP_TEXT_BYTES, "%s", search->text);
    return !error;
}

/* ---- replays ---- */

/* The replay asks again for the records if an unverified link does not do. */
static int borrow_file(void *context, const struct key_file_name *name, bool needs_records,
                       const char *directory) {
    const struct search *search = context;
    char from[KEY_FILE_PATH_BYTES], to[KEY_FILE_PATH_BYTES];
    key_file_path(search->directory, name, from);
    key_file_path(directory, name, to);
    (void)mkdir(directory, 0700);
    (void)unlink(to);
    if (!needs_records && link(from, to) == 0)
        return 0;
    return key_file_copy(search->directory, name, directory);
}

static bool can_borrow(void *context, const struct key_file_name *name) {
    struct search *search = context;
    const bool is_wanted = key_file_name_equals(name, search->name);
    search->is_written |= is_wanted;
    return !is_wanted && !key_file_verify(search->directory, name);
}

/* Continues a replay that has ended with `error` through the node's journal, and keeps the file. */
static int finish_replay(struct search *search, struct restore_state *state, int error) {
    const bool has_state = !error || state->seq > 0;
    if (has_state && !search->is_written && search->config->durable) {
        const int journal_error = restore_directory_continue(search->config->data_dir, state,
                                                             RESTORE_NEWEST, search->text);
        error = !error || is_final(error) ? journal_error : error;
    }
    if (!search->is_written) {
        /* An epoch fails with IO whatever was wrong with the other key file that it needed. */
        const bool lacks_other_file = error == MRN_ERR_IO && state->runtime != NULL &&
                                      runtime_sealed_keys_error(state->runtime) == MRN_ERR_CORRUPT;
        return !error || lacks_other_file ? MRN_ERR_CORRUPT : error;
    }

    search->is_written = false;
    error = key_file_copy(state->code.keys_directory, search->name, search->directory);
    snprintf(search->text, DUMP_TEXT_BYTES, "cannot write the file: %s", mrn_error_text(error));
    return error == MRN_ERR_CORRUPT ? MRN_ERR_IO : error;
}

/* ---- the node's directory ---- */

/* A snapshot that cannot be read is of no use either. */
static bool snapshot_is_older(const struct search *search) {
    char folder[SNAPSHOT_PATH_BYTES], path[SNAPSHOT_PATH_BYTES], culprit[SNAPSHOT_PATH_BYTES];
    struct snapshot_chain *chain = NULL;
    struct key_file_name *names = NULL;
    uint32_t count = 0;
    uint64_t seq;
    snprintf(folder, sizeof folder, "%s/snapshots", search->config->data_dir);
    bool is_older = !snapshot_path_newest(folder, UINT64_MAX, path, &seq) &&
                    !snapshot_chain_open(path, &chain, culprit) &&
                    !snapshot_key_names(chain, &names, &count);
    for (uint32_t i = 0; i < count; i++)
        is_older &= !key_file_name_equals(&names[i], search->name);
    snapshot_chain_release(chain);
    free(names);
    return is_older;
}

static bool search_directory(struct search *search) {
    struct restore_directory directory;
    struct restore_state state = {0};
    int error =
        restore_directory_load(&directory, search->config->data_dir, !snapshot_is_older(search),
                               &state, search->scratch_file, &search->hooks, search->text);
    error = finish_replay(search, &state, error);
    restore_state_close(&state);
    return note(search, error);
}

/* ---- the object store ---- */

static int open_store(struct search *search) {
    const struct control_config *config = search->config;
    if (dump_key_load(config->dump_key_file, &search->key, search->text))
        return MRN_ERR_IO;
    const int error = dump_store_open(&search->store, &config->store, NULL);
    snprintf(search->text, DUMP_TEXT_BYTES, "%s", search->store.text);
    return error;
}

static bool has_file(const struct dump_manifest *base, const struct key_file_name *name) {
    for (uint32_t i = 0; base != NULL && i < base->key_file_count; i++)
        if (key_file_name_equals(&base->key_files[i].name, name))
            return true;
    return false;
}

/* Steps back from a base that is damaged. Without `replays`, it only looks for a base that has the file. */
static bool search_store(struct search *search, bool replays) {
    for (uint64_t seq = RESTORE_NEWEST;;) {
        struct restore_state state;
        uint64_t end_seq = 0;
        int error = restore_state_open(&state, &search->store, &search->key, search->cluster_id,
                                       seq, &end_seq, search->text);
        const uint64_t base_seq = !error && state.base != NULL ? state.base->head.seq : 0;
        bool is_base_damaged = false;
        if (!error && has_file(state.base, search->name)) {
            error = dump_keys_fetch(&search->store, &search->key, state.base, search->name, true,
                                    search->directory, search->text);
            is_base_damaged = is_final(error);
        } else if (!error && replays) {
            error = restore_state_run(&state, end_seq, search->scratch_file, &search->hooks,
                                      search->text);
            is_base_damaged = is_final(error) && state.seq == 0;
            error = finish_replay(search, &state, error);
            (void)unlink(search->scratch_file);
        } else if (!error) {
            error = MRN_ERR_NOT_FOUND;
        }
        restore_state_close(&state);

        if (!is_base_damaged || base_seq == 0)
            return note(search, error);
        seq = base_seq - 1;
    }
}

int restore_key_file(const struct control_config *config, uint64_t cluster_id,
                     const struct key_file_name *name, const char *directory, const char *scratch,
                     char *text) {
    struct search search = {.config = config,
                            .cluster_id = cluster_id,
                            .name = name,
                            .directory = directory,
                            .error = MRN_ERR_CORRUPT,
                            .error_text = text};
    search.hooks = (struct restore_hooks){.fetch_key_file = borrow_file,
                                          .has_key_file = can_borrow,
                                          .is_done = &search.is_written,
                                          .fetch_context = &search};
    snprintf(search.scratch_file, sizeof search.scratch_file, "%s/state", scratch);
    text[0] = '\0';
    const int store_error =
        config->store.url != NULL && *config->store.url ? open_store(&search) : MRN_ERR_NOT_FOUND;
    if (store_error)
        (void)note(&search, store_error);

    bool is_found = !store_error && search_store(&search, false);
    const bool store_responds = !store_error && search.error == MRN_ERR_CORRUPT;
    if (!is_found && config->durable)
        is_found = search_directory(&search);
    if (!is_found && store_responds)
        (void)search_store(&search, true);

    if (!store_error)
        dump_store_close(&search.store);
    sodium_memzero(&search.key, sizeof search.key);
    return search.error;
}
