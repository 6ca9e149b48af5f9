#include "controlplane/dump/dump_state.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "maroon/error.h"

#define NO_CHUNK UINT32_MAX

static int told(const struct dump_store *store, int error, char *text) {
    snprintf(text, DUMP_TEXT_BYTES, "%s", store->text);
    return error;
}

int dump_manifest_take(const struct dump_key *key, const char *path,
                       const struct dump_bytes *object, struct dump_manifest *ret_manifest,
                       char *text) {
    struct dump_bytes payload = {0};
    struct wire_hash name;
    uint64_t seq;
    struct dump_manifest manifest;
    if (!dump_manifest_path_read(path, &seq, &name)) {
        snprintf(text, DUMP_TEXT_BYTES, "%.100s is not a manifest's name", path);
        return MRN_ERR_INVALID;
    }
    int error =
        dump_object_open(DUMP_MANIFEST, key, &name, object->at, object->count, &payload, text);
    if (!error)
        error = dump_manifest_decode(&payload, &manifest, text);
    char own_path[DUMP_NAME_MAX];
    if (!error)
        dump_path_in(&manifest, DUMP_MANIFEST, &name, own_path);
    if (!error && strcmp(own_path, path) != 0) {
        snprintf(text, DUMP_TEXT_BYTES, "a manifest under another epoch's name");
        dump_manifest_free(&manifest);
        error = MRN_ERR_CORRUPT;
    }
    if (!error) {
        *ret_manifest = manifest;
        snprintf(ret_manifest->path, sizeof ret_manifest->path, "%s", path);
    }
    dump_bytes_free(&payload);
    return error;
}

int dump_manifest_get(struct dump_store *store, const struct dump_key *key, const char *path,
                      struct dump_manifest *ret_manifest, char *text) {
    struct dump_bytes object = {0};
    int error = dump_store_get(store, path, DUMP_MANIFEST_MAX_BYTES, &object);
    error = error ? told(store, error, text)
                  : dump_manifest_take(key, path, &object, ret_manifest, text);
    dump_bytes_free(&object);
    return error;
}

static int dump_state_new(uint64_t page_count, struct dump_state *ret_state) {
    struct dump_page *pages = calloc(page_count, sizeof *pages);
    if (!pages)
        return MRN_ERR_NO_MEMORY;
    *ret_state = (struct dump_state){.page_count = page_count, .pages = pages};
    return 0;
}

void dump_state_free(struct dump_state *state) {
    dump_manifest_free(&state->manifest);
    free(state->pages);
    memset(state, 0, sizeof *state);
}

/* A later chunk replaces the pages of earlier ones. */
static void add_index(struct dump_state *state, uint32_t number, const struct dump_chunk *chunk,
                      const struct dump_index_entry *entries) {
    uint32_t place = 0;
    for (uint64_t i = 0; i < (uint64_t)chunk->pages + chunk->zeros; i++) {
        struct dump_page *page = &state->pages[entries[i].page];
        bool zero = dump_page_hash_zero(&entries[i].hash);
        page->hash = entries[i].hash;
        page->chunk = zero ? NO_CHUNK : number;
        page->place = zero ? 0 : place++;
    }
}

/* ---- indexes, several at once ---- */

static int fetch_indexes(struct dump_store *store, const struct dump_manifest *manifest,
                         struct dump_got *fetched) {
    char(*paths)[DUMP_NAME_MAX] = calloc(manifest->chunk_count + 1, sizeof *paths);
    const char **names = calloc(manifest->chunk_count + 1, sizeof *names);
    uint64_t *most = calloc(manifest->chunk_count + 1, sizeof *most);
    int error = paths && names && most ? 0 : MRN_ERR_NO_MEMORY;
    for (uint32_t i = 0; !error && i < manifest->chunk_count; i++) {
        dump_path_in(manifest, DUMP_INDEX, &manifest->chunks[i].index, paths[i]);
        names[i] = paths[i];
        most[i] = manifest->chunks[i].index_bytes;
    }
    if (error)
        snprintf(store->text, sizeof store->text, "no memory");
    else
        error = dump_store_get_many(store, names, most, manifest->chunk_count, fetched);
    free(paths);
    free(names);
    free(most);
    return error;
}

static int take_indexes(const struct dump_key *key, const struct dump_manifest *manifest,
                        struct dump_got *fetched, struct dump_state *state, char *text) {
    struct dump_bytes payload = {0};
    int error = 0;
    for (uint32_t i = 0; !error && i < manifest->chunk_count; i++) {
        const struct dump_chunk *chunk = &manifest->chunks[i];
        const struct dump_index_entry *entries;
        error = dump_object_open(DUMP_INDEX, key, &chunk->index, fetched[i].bytes.at,
                                 fetched[i].bytes.count, &payload, text);
        if (!error)
            error = dump_index_decode(&payload, chunk->pages, chunk->zeros, state->page_count,
                                      &entries, text);
        if (!error)
            add_index(state, i, chunk, entries);
    }
    dump_bytes_free(&payload);
    return error;
}

int dump_state_load(struct dump_store *store, const struct dump_key *key, const char *path,
                    struct dump_state *ret_state, char *text) {
    struct dump_manifest manifest;
    struct dump_state state = {0};
    int error = dump_manifest_get(store, key, path, &manifest, text);
    if (error)
        return error;
    if (manifest.is_log_only) {
        dump_manifest_free(&manifest);
        snprintf(text, DUMP_TEXT_BYTES, "%.191s has only epochs, and no state", path);
        return MRN_ERR_INVALID;
    }
    struct dump_got *fetched = calloc(manifest.chunk_count + 1, sizeof *fetched);
    error = fetched ? dump_state_new(manifest.head.region_bytes / DUMP_PAGE_BYTES, &state)
                    : MRN_ERR_NO_MEMORY;
    if (!error && (error = fetch_indexes(store, &manifest, fetched)) != 0)
        (void)told(store, error, text);
    if (!error)
        error = take_indexes(key, &manifest, fetched, &state, text);
    for (uint32_t i = 0; fetched && i < manifest.chunk_count; i++)
        dump_bytes_free(&fetched[i].bytes);
    free(fetched);
    if (!error) {
        state.manifest = manifest;
        *ret_state = state;
    } else {
        dump_manifest_free(&manifest);
        dump_state_free(&state);
    }
    return error;
}
