/* What the dumper does only for format 1, which levels below 10 write. */
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "controlplane/dump/dump_base.h"
#include "controlplane/dump/dump_keep.h"
#include "controlplane/dump/dump_write.h"
#include "controlplane/dump/dumper_internal.h"
#include "maroon/error.h"

/* With the lock held. A mark that has not changed since is that of a node that died. */
static void see_mark(struct dumper *dumper, const char *mark, uint32_t node) {
    if (!mark[0] || node == dumper->writer.node)
        dumper->status.other_ns = 0;
    else if (strcmp(mark, dumper->mark) != 0)
        dumper->status.other_ns = clock_read_ns(CLOCK_MONOTONIC);
    memcpy(dumper->mark, mark, sizeof dumper->mark);
}

bool dumper_legacy_look(struct dumper *dumper) {
    char path[DUMP_NAME_MAX], text[DUMP_TEXT_BYTES] = "", pointer[DUMPER_POINTER_MAX];
    char mark[DUMP_MARK_MAX] = "";
    uint64_t seq = 0, wall_ms = dumper->status.latest_wall_ms; /* only this thread writes these */
    uint32_t node = 0;
    bool lost;
    int error =
        dump_newest(&dumper->store, &dumper->key, pointer, sizeof pointer, path, &seq, &lost, text);
    /* Another cluster's later epoch would suppress our dumps. */
    if (!error && seq != dumper->status.latest_seq)
        error = dump_base_check_cluster(&dumper->store, &dumper->key, path,
                                        dumper->configuration_id, &wall_ms, text);
    if (!error || error == MRN_ERR_NOT_FOUND)
        dump_mark_get(&dumper->store, mark, &node);

    pthread_mutex_lock(&dumper->lock);
    see_mark(dumper, mark, node);
    if (!error) {
        dumper_see_latest(dumper, seq, pointer);
        dumper->status.latest_wall_ms = wall_ms;
    }
    pthread_mutex_unlock(&dumper->lock);
    return !error;
}

void dumper_legacy_announce(struct dumper *dumper) {
    dump_mark_put(&dumper->store, dumper->writer.node, dumper->writer.incarnation,
                  UINT64_C(1) << 32 | dumper->beats++);
    int error = dump_store_wait(&dumper->store);
    if (!error)
        return;
    pthread_mutex_lock(&dumper->lock);
    dumper_note_outcome(dumper, true, error, dumper->store.text);
    pthread_mutex_unlock(&dumper->lock);
}

void dumper_announce(struct dumper *dumper) {
    uint64_t now = clock_read_ns(CLOCK_MONOTONIC);
    pthread_mutex_lock(&dumper->lock);
    if (now - dumper->announced_ns >= UINT64_C(1000000000) && !dumper->chain) {
        dumper->announced_ns = now;
        dumper->announce = true;
        pthread_cond_signal(&dumper->wake);
    }
    pthread_mutex_unlock(&dumper->lock);
}

int dumper_legacy_write(struct dumper *dumper, struct snapshot_chain *chain,
                        struct dump_report *ret_report, char *text) {
    const int error = dump_write(&dumper->writer, chain, ret_report, text);
    const struct dump_manifest *manifest = &dumper->writer.state.manifest;
    char *pointer = error ? NULL : dump_pointer_text(manifest, ret_report->path);
    if (!pointer)
        return error;

    pthread_mutex_lock(&dumper->lock);
    dumper_see_latest(dumper, ret_report->seq, pointer);
    dumper->status.latest_wall_ms = manifest->wall_us / 1000;
    pthread_mutex_unlock(&dumper->lock);
    free(pointer);
    return 0;
}
