#include "dataplane/stages/snapshots_load.h"

#include <dirent.h>
#include <errno.h>
#include <maroon/error.h>
#include <stdio.h>
#include <unistd.h>

#include "runtime/snapshot/cursor.h"

int snapshots_set_aside(const char *directory, uint64_t seq) {
    char path[SNAPSHOT_PATH_BYTES], aside[SNAPSHOT_PATH_BYTES + sizeof SNAPSHOTS_DAMAGED_SUFFIX];
    uint64_t newest_seq;
    while (!snapshot_path_newest(directory, UINT64_MAX, path, &newest_seq) && newest_seq > seq) {
        snprintf(aside, sizeof aside, "%s" SNAPSHOTS_DAMAGED_SUFFIX, path);
        if (rename(path, aside))
            return MRN_ERR_IO;
    }
    return 0;
}

static void bring_back(const char *directory) {
    char path[SNAPSHOT_PATH_BYTES], aside[SNAPSHOT_PATH_BYTES];
    uint64_t newest_seq = 0, seq;
    bool is_delta;
    (void)snapshot_path_newest(directory, UINT64_MAX, path, &newest_seq);
    DIR *list = opendir(directory);
    for (const struct dirent *entry; list && (entry = readdir(list));) {
        snprintf(aside, sizeof aside, "%.440s/%.64s", directory, entry->d_name);
        if (!snapshots_is_set_aside(aside))
            continue;
        snprintf(path, sizeof path, "%.*s", (int)(strlen(aside) - strlen(SNAPSHOTS_DAMAGED_SUFFIX)),
                 aside);
        if (snapshot_path_parse(path, &seq, &is_delta) && seq > newest_seq && !rename(aside, path))
            (void)fsync(dirfd(list)); /* if the name is lost, the next start renames it again */
    }
    if (list)
        (void)closedir(list);
}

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

static int load_chain(const char *path, int (*load)(void *context, struct snapshot_chain *chain),
                      void *context, char ret_culprit[SNAPSHOT_PATH_BYTES]) {
    struct snapshot_chain *chain = NULL;
    int error = snapshot_chain_open(path, &chain, ret_culprit);
    if (!error)
        error = load(context, chain);
    const int number = errno;
    if (error == MRN_ERR_IO && number == EIO)
        error = MRN_ERR_CORRUPT;
    if (error && chain)
        snprintf(ret_culprit, SNAPSHOT_PATH_BYTES, "%s",
                 error == MRN_ERR_CORRUPT ? find_damage(chain)->path : path);
    snapshot_chain_release(chain);
    errno = number;
    return error;
}

int snapshots_load(const char *directory, int (*load)(void *context, struct snapshot_chain *chain),
                   void *context, struct snapshots_loaded *ret_loaded) {
    char path[SNAPSHOT_PATH_BYTES];
    *ret_loaded = (struct snapshots_loaded){0};
    bring_back(directory);
    for (uint64_t below_seq = UINT64_MAX, seq;;) {
        bool is_delta;
        snprintf(ret_loaded->path, sizeof ret_loaded->path, "%s", directory);
        int error = snapshot_path_newest(directory, below_seq, path, &seq);
        if (error)
            return error == MRN_ERR_NOT_FOUND ? 0 : error;
        error = load_chain(path, load, context, ret_loaded->path);
        ret_loaded->seq = error ? 0 : seq;
        if (error != MRN_ERR_CORRUPT)
            return error;
        if (!*ret_loaded->damaged)
            memcpy(ret_loaded->damaged, ret_loaded->path, sizeof ret_loaded->damaged);
        /* A missing parent may have been replaced by a newer full file. */
        if (access(ret_loaded->path, F_OK) ||
            !snapshot_path_parse(ret_loaded->path, &below_seq, &is_delta) || below_seq > seq)
            below_seq = seq;
    }
}
