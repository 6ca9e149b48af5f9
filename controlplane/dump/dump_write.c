#include "controlplane/dump/dump_write.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "controlplane/dump/dump_base.h"
#include "maroon/error.h"

#define MARK_MS 1000
#define POINTER_TRIES 4 /* the last one only looks */

struct writing {
    struct dump_upload upload; /* first: `mark` gets it */
    struct dump_writer *writer;
    struct dump_base base;
    uint64_t marks, marked_ms; /* that this is under way: how often, and when last */
    bool *sparse;              /* by chunk of the old state: few of its pages live, they move */
    char *text;
};

static int wrong(struct writing *w, int error, const char *what) {
    snprintf(w->text, DUMP_TEXT_BYTES, "%s", what);
    return error;
}

static int store_told(struct writing *w, int error) {
    snprintf(w->text, DUMP_TEXT_BYTES, "%s", w->writer->store->text);
    return error;
}

/* Other nodes need not dump as well. */
static int mark(struct dump_upload *upload) {
    struct writing *w = (struct writing *)upload;
    struct dump_writer *writer = w->writer;
    uint64_t now_ms = clock_read_us(CLOCK_MONOTONIC) / 1000;
    if (w->marks && now_ms - w->marked_ms < MARK_MS)
        return 0;
    w->marked_ms = now_ms;
    dump_mark_put(writer->store, writer->node, writer->incarnation, w->marks++);
    return 0;
}

/* Chunks of which little lives are emptied when the dead are more than the living. */
static int choose_sparse(struct writing *w) {
    const struct dump_state *state = &w->writer->state;
    uint64_t stored = 0, live = 0;
    w->sparse = calloc(state->manifest.chunk_count + 1, sizeof *w->sparse);
    if (!w->sparse)
        return wrong(w, MRN_ERR_NO_MEMORY, "no memory");
    for (uint32_t i = 0; i < state->manifest.chunk_count; i++) {
        stored += state->manifest.chunks[i].pages;
        live += state->live[i];
    }
    bool many = state->manifest.chunk_count > 64 + 8 * (stored / DUMP_CHUNK_PAGES);
    if (stored > 2 * live + DUMP_CHUNK_PAGES || many)
        for (uint32_t i = 0; i < state->manifest.chunk_count; i++)
            w->sparse[i] = 2 * state->live[i] < DUMP_CHUNK_PAGES;
    return 0;
}

/* What nothing lives in any more, neither page nor zero, is not named again. Zeros matter only
 * where an earlier chunk has the page. */
static void drop_dead_chunks(struct dump_state *state) {
    struct dump_manifest *manifest = &state->manifest;
    uint32_t *renamed = calloc(manifest->chunk_count + 1, sizeof *renamed), kept = 0;
    if (!renamed)
        return; /* they stay: that is allowed */
    for (uint32_t i = 0; i < manifest->chunk_count; i++) {
        bool earlier_lives = kept > 0;
        renamed[i] = kept;
        if (!state->live[i] && !(manifest->chunks[i].zeros && earlier_lives))
            continue;
        manifest->chunks[kept] = manifest->chunks[i];
        state->live[kept++] = state->live[i];
    }
    manifest->chunk_count = kept;
    for (uint64_t page = 0; page < state->page_count; page++)
        if (!dump_page_hash_zero(&state->pages[page].hash))
            state->pages[page].chunk = renamed[state->pages[page].chunk];
    free(renamed);
}

/* Forward only, as far as can be seen: another node may have come further meanwhile, and its
 * pointer may be written over by ours at the same time, or ours by an older one. Then it is written
 * again. */
static int point(struct writing *w, uint64_t own_seq) {
    struct dump_writer *writer = w->writer;
    char path[DUMP_NAME_MAX];
    for (int i = 0; i < POINTER_TRIES; i++) {
        uint64_t seq = 0;
        int error = dump_latest(writer->store, path, &seq, w->text);
        if (error && error != MRN_ERR_NOT_FOUND && error != MRN_ERR_CORRUPT &&
            error != MRN_ERR_TOO_LARGE) /* what cannot be read is written over */
            return error;
        if (!error && strcmp(path, writer->state.path) == 0)
            return 0;
        if (!error && seq >= own_seq)
            return i ? 0 : wrong(w, MRN_ERR_EXISTS, "another node's dump is newer");
        char *text = dump_pointer_text(&writer->state.manifest, writer->state.path);
        struct dump_bytes pointer = {(uint8_t *)text, text ? strlen(text) : 0, 0};
        if (!text)
            return wrong(w, MRN_ERR_NO_MEMORY, "no memory");
        (void)dump_store_put(writer->store, "latest", &pointer, 0);
        error = dump_store_wait(writer->store);
        if (error)
            return store_told(w, error);
    }
    (void)wrong(w, MRN_ERR_CORRUPT, "the store does not keep the pointer `latest`");
    writer->store->lies++;
    memcpy(writer->store->lie, w->text, sizeof writer->store->lie);
    return MRN_ERR_CORRUPT;
}

static int write_all(struct writing *w, struct snapshot_chain *chain) {
    struct dump_writer *writer = w->writer;
    struct dump_manifest *manifest = &writer->state.manifest;
    const struct snapshot_head *head = &snapshot_chain_tip(chain)->head;
    int error = dump_snapshot_head_check(head, w->text);
    if (!error)
        error = dump_base_load(writer->store, writer->key, writer->cluster, head,
                               &writer->check_next, &writer->state, &w->base, w->text);
    if (!error)
        error = choose_sparse(w);
    if (error)
        return error;
    (void)mark(&w->upload);
    dump_upload_describe(&w->upload, head, 0);
    manifest->previous = w->base.manifest;
    manifest->previous_seq = w->base.seq;
    error = dump_upload_pages(&w->upload, chain, w->sparse);
    /* The log ranges follow the dump before, or the cluster's beginning. */
    if (!error)
        error = dump_upload_log(&w->upload, w->base.there ? w->base.seq : writer->begin_seq,
                                w->base.there ? &w->base.epoch_hash : &writer->genesis_hash);
    if (error && error != MRN_ERR_MISMATCH)
        return error;
    drop_dead_chunks(&writer->state);
    manifest->wall_us = clock_read_us(CLOCK_REALTIME);
    error = dump_upload_manifest(&w->upload);
    return error ? error : point(w, head->seq);
}

int dump_write(struct dump_writer *writer, struct snapshot_chain *chain,
               struct dump_report *ret_report, char *text) {
    struct writing w = {.writer = writer, .text = text};
    dump_upload_start(&w.upload, writer, &writer->state, text);
    w.upload.advanced = mark;
    const int error = write_all(&w, chain);
    if (!error) /* else it grows old by itself, in a while */
        (void)dump_store_remove(writer->store, DUMP_MARK_NAME);
    dump_upload_finish(&w.upload, error, ret_report);
    if (error)
        dump_state_free(&writer->state);
    free(w.sparse);
    return error;
}
