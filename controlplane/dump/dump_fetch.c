#include "controlplane/dump/dump_fetch.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "controlplane/dump/dump_fetch_legacy.h"
#include "controlplane/dump/dump_history.h"
#include "maroon/error.h"

#define LOG_BYTES_MAX (UINT64_C(256) << 20) /* the node asks again for the rest */
#define ENOUGH 1

struct told {
    const struct dump_fetch *fetch;
    uint64_t seq;
};

static void tell(void *context, const struct dump_progress *progress) {
    const struct told *told = context;
    if (told->fetch->tell)
        told->fetch->tell(told->fetch->context, told->seq, progress);
}

/* What an earlier try left of another dump, cluster or not, becomes the beginning of this one: most
 * pages are the same, and each is looked at. What more there is is of no use. */
static void take_over(const char *directory, const char *name) {
    DIR *dir = opendir(directory);
    if (!dir)
        return;
    bool there = faccessat(dirfd(dir), name, F_OK, 0) == 0;
    for (struct dirent *entry; (entry = readdir(dir));) {
        if (strncmp(entry->d_name, "fetch-", 6) != 0 || strcmp(entry->d_name, name) == 0)
            continue;
        if (!there && renameat(dirfd(dir), entry->d_name, dirfd(dir), name) == 0)
            there = true;
        else
            (void)unlinkat(dirfd(dir), entry->d_name, 0);
    }
    closedir(dir);
}

static int fetch_state(const struct dump_fetch *fetch, const char *path, char ret_file[512],
                       uint64_t *ret_seq, char *text) {
    char hex[65], name[80], file[512];
    struct wire_hash hash;
    struct told told = {.fetch = fetch};
    (void)dump_manifest_path_read(path, &told.seq, &hash);
    dump_name_text(&hash, hex);
    snprintf(name, sizeof name, "fetch-%.16s", hex);
    if (snprintf(file, sizeof file, "%s/%s", fetch->directory, name) >= (int)sizeof file)
        return MRN_ERR_TOO_LARGE;
    take_over(fetch->directory, name);
    *ret_seq = told.seq;
    int error = dump_read(fetch->store, fetch->key, path, file, tell, &told, NULL, text);
    if (!error)
        memcpy(ret_file, file, sizeof file);
    return error;
}

static int write_record(void *context, const struct wire_record *record,
                        const struct wire_hash *state_hash) {
    const uint8_t *start = record->epoch - sizeof(struct wire_record_head);
    struct wire_record_head head;
    FILE *file = context;
    (void)state_hash;
    memcpy(&head, start, sizeof head);
    if (fwrite(start, head.record_bytes, 1, file) != 1)
        return MRN_ERR_IO;
    return (uint64_t)ftell(file) >= LOG_BYTES_MAX ? ENOUGH : 0;
}

/* Some epochs are better than none. */
static int fetch_log(const struct dump_fetch *fetch, const struct dump_history *history,
                     char ret_file[512], uint64_t *ret_seq, char *text) {
    const uint64_t end = dump_history_end(history, fetch->newer_than);
    snprintf(text, DUMP_TEXT_BYTES, "the newest dump is not newer than what is here");
    if (end <= fetch->newer_than)
        return MRN_ERR_NOT_FOUND;

    snprintf(ret_file, 512, "%.480s/stretch-store", fetch->directory);
    FILE *file = fopen(ret_file, "we");
    int error = file ? dump_history_read(history, fetch->newer_than, NULL, end, write_record, file,
                                         ret_seq, text)
                     : MRN_ERR_IO;
    const bool is_write_error = !file || ferror(file); /* the store's errors may be IO too */
    if ((file && fclose(file)) || is_write_error) {
        snprintf(text, DUMP_TEXT_BYTES, "cannot write %.250s: %s", ret_file, strerror(errno));
        error = MRN_ERR_IO;
    } else if (error == ENOUGH || *ret_seq > fetch->newer_than) {
        return 0;
    }
    (void)unlink(ret_file);
    return error;
}

static bool is_damage(int error) {
    return dump_is_damage(error) || error == MRN_ERR_DENIED;
}

/* Takes the newest base that is intact and newer than the node's state, or else the log. */
static int fetch_archive(const struct dump_fetch *fetch, char ret_file[512], uint64_t *ret_seq,
                         char *text) {
    for (uint64_t seq = UINT64_MAX;;) {
        struct dump_history history;
        int error =
            dump_history_open(&history, fetch->store, fetch->key, fetch->cluster_id, seq, text);
        const struct dump_manifest *base = error ? NULL : dump_history_base(&history, seq);
        const bool is_newer = base && base->head.seq > fetch->newer_than;
        if (is_newer) {
            seq = base->head.seq - 1;
            do
                error = fetch_state(fetch, base->path, ret_file, ret_seq, text);
            while (is_damage(error) && (base = dump_history_twin(&history, seq + 1, base->number)));
        } else if (!error) {
            error = fetch_log(fetch, &history, ret_file, ret_seq, text);
            *fetch->ret_is_log = true;
        }
        dump_history_close(&history);
        if (!is_newer || !is_damage(error))
            return error;
    }
}

int dump_fetch(const struct dump_fetch *fetch, char ret_file[512], uint64_t *ret_seq, char *text) {
    char path[DUMP_NAME_MAX];
    struct dump_listed *list;
    uint32_t count;
    snprintf(path, sizeof path, "dumps/%016" PRIx64 "/", fetch->cluster_id);
    int error = dump_catalog_list(fetch->store, path, &list, &count, text);
    if (error)
        return error;
    free(list);
    if (count > 0)
        return fetch_archive(fetch, ret_file, ret_seq, text);

    error = dump_fetch_legacy_choose(fetch, path, text);
    return error ? error : fetch_state(fetch, path, ret_file, ret_seq, text);
}
