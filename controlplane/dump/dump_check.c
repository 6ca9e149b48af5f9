#include "controlplane/dump/dump_check.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "maroon/error.h"

/* `missing` has the size of each object by its path. */
static void expect(json_t *missing, const struct dump_manifest *manifest, enum dump_kind kind,
                   const struct wire_hash *name, uint64_t size_bytes) {
    char path[DUMP_NAME_MAX];
    dump_path_in(manifest, kind, name, path);
    (void)json_object_set_new(missing, path, json_integer((json_int_t)size_bytes));
}

static void note_present(void *missing, const struct object_store_entry *entry) {
    if ((uint64_t)json_integer_value(json_object_get(missing, entry->name)) == entry->size_bytes)
        (void)json_object_del(missing, entry->name);
}

int dump_check_generation(struct dump_store *store, const struct dump_manifest *base,
                          const struct dump_manifest *later, uint32_t later_count, char *text) {
    json_t *missing = json_object();
    if (!missing)
        return MRN_ERR_NO_MEMORY;
    for (const struct dump_chunk *chunk = base->chunks; chunk < base->chunks + base->chunk_count;
         chunk++) {
        expect(missing, base, DUMP_CHUNK, &chunk->name, chunk->chunk_bytes);
        expect(missing, base, DUMP_INDEX, &chunk->index, chunk->index_bytes);
    }
    for (uint32_t i = 0; i < base->key_file_count; i++)
        expect(missing, base, DUMP_KEYS, &base->key_files[i].records,
               base->key_files[i].records_bytes);
    for (const struct dump_manifest *dump = later; dump < later + later_count; dump++)
        for (uint32_t i = 0;
             i < dump->stretch_count && dump->is_log_only && dump->head.seq > base->head.seq; i++)
            expect(missing, dump, DUMP_STRETCH, &dump->stretches[i].name,
                   dump->stretches[i].stretch_bytes);

    int error = 0;
    while (!error && json_object_size(missing) > 0) { /* one listing for each folder */
        char path[DUMP_NAME_MAX], folder[DUMP_NAME_MAX];
        snprintf(path, sizeof path, "%s", json_object_iter_key(json_object_iter(missing)));
        snprintf(folder, sizeof folder, "%.*s", (int)(strrchr(path, '/') + 1 - path), path);
        error = dump_store_list(store, folder, note_present, missing);
        if (error) {
            snprintf(text, DUMP_TEXT_BYTES, "%s", store->text);
        } else if (json_object_get(missing, path)) {
            snprintf(text, DUMP_TEXT_BYTES, "%s, which the newest dump needs, is gone or cut short",
                     path);
            error = MRN_ERR_CORRUPT;
        }
    }
    json_decref(missing);
    return error;
}

int dump_check_object(struct dump_store *store, const struct dump_key *key,
                      const struct dump_manifest *manifest, enum dump_kind kind,
                      const struct wire_hash *name, uint64_t size_bytes, char *text) {
    struct dump_bytes object = {0}, payload = {0};
    char path[DUMP_NAME_MAX], why[DUMP_TEXT_BYTES] = "";
    dump_path_in(manifest, kind, name, path);
    int error = dump_store_get(store, path, size_bytes, &object);
    if (error)
        snprintf(why, sizeof why, "%s", store->text);
    else
        error = dump_object_open(kind, key, name, object.at, object.count, &payload, why);
    bool had = object.count > 0;
    bool damaged = dump_is_damage(error) || (had && error == MRN_ERR_DENIED);
    if (!error)
        store->checked_bytes += object.count;
    else if (damaged)
        snprintf(text, DUMP_TEXT_BYTES, "%.160s, of the newest dump: %.130s", path, why);
    else
        snprintf(text, DUMP_TEXT_BYTES, "%s", why);
    dump_bytes_free(&object);
    dump_bytes_free(&payload);
    return damaged ? MRN_ERR_CORRUPT : error;
}
