#include "controlplane/dump/dump_expire.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "maroon/error.h"
#include "proto/minmax.h"

#define FORMAT_1_MARK "dumping" /* left by a writer that did not finish */

struct object {
    char path[DUMP_NAME_MAX];
    uint64_t size_bytes, modified_ms;
};

struct expiry {
    struct dump_store *store;
    struct dump_pruned pruned;
    struct dump_bytes objects; /* of the last listing, ordered by path */
    size_t prefix_bytes;
    bool has_no_memory;
};

static void add_object(void *context, const struct object_store_entry *entry) {
    struct expiry *expiry = context;
    struct object object = {.size_bytes = entry->size_bytes, .modified_ms = entry->modified_ms};
    if (strlen(entry->name) >= sizeof object.path) /* it is not ours */
        return;
    memcpy(object.path, entry->name, strlen(entry->name));
    expiry->has_no_memory |= !dump_bytes_add(&expiry->objects, &object, sizeof object);
}

static int compare_objects(const void *left, const void *right) {
    return strcmp(((const struct object *)left)->path, ((const struct object *)right)->path);
}

static int list_prefix(struct expiry *expiry, const char *prefix, const struct object **ret_objects,
                       size_t *ret_count) {
    expiry->prefix_bytes = strlen(prefix);
    expiry->objects.count = 0;
    const int error = dump_store_list(expiry->store, prefix, add_object, expiry);

    *ret_objects = (const struct object *)(void *)expiry->objects.at;
    *ret_count = expiry->objects.count / sizeof(struct object);
    if (*ret_count > 0)
        qsort(expiry->objects.at, *ret_count, sizeof(struct object), compare_objects);
    return !error && expiry->has_no_memory ? MRN_ERR_NO_MEMORY : error;
}

/* `cluster_id` is 0 for a folder of format 1. */
static int list(struct expiry *expiry, const char *folder, uint64_t cluster_id,
                const struct object **ret_objects, size_t *ret_count) {
    char prefix[DUMP_NAME_MAX];
    if (cluster_id)
        snprintf(prefix, sizeof prefix, "%s/%016" PRIx64 "/", folder, cluster_id);
    else
        snprintf(prefix, sizeof prefix, "%s/", folder);
    return list_prefix(expiry, prefix, ret_objects, ret_count);
}

static int remove_object(struct expiry *expiry, const struct object *object) {
    struct wire_hash name;
    const size_t length = strlen(object->path);
    if (length < 64 || !dump_name_of_text(object->path + length - 64, &name)) /* it is not ours */
        return 0;
    expiry->pruned.objects++;
    expiry->pruned.bytes += object->size_bytes;
    return dump_store_remove(expiry->store, object->path);
}

static int remove_manifests(struct expiry *expiry, const struct dump_listed *dumps,
                            uint32_t count) {
    int error = 0;
    for (uint32_t i = 0; !error && i < count; i++)
        error = dump_store_remove(expiry->store, dumps[i].path);
    expiry->pruned.manifests += count;
    return error;
}

/* The manifests go last, because they show that something is left. */
static int remove_cluster(struct expiry *expiry, const struct dump_listed *dumps, uint32_t count) {
    static const char *const FOLDERS[2][3] = {{"chunks", "indexes", "stretches"},
                                              {"bases", "log", "keys"}};
    const uint64_t cluster_id = dumps[0].cluster_id;
    char pointer[DUMP_NAME_MAX];
    snprintf(pointer, sizeof pointer, "pointers/%016" PRIx64, cluster_id);
    int error = dump_store_remove(expiry->store, cluster_id ? pointer : FORMAT_1_MARK);

    for (int i = 0; !error && i < 3; i++) {
        const struct object *objects;
        size_t object_count;
        error = list(expiry, FOLDERS[cluster_id != 0][i], cluster_id, &objects, &object_count);
        for (size_t k = 0; !error && k < object_count; k++)
            error = remove_object(expiry, &objects[k]);
    }
    return error ? error : remove_manifests(expiry, dumps, count);
}

/* A range's path has the epoch of its dump, so this also finds those of dumps that failed. */
static int remove_log(struct expiry *expiry, const struct dump_listed *first_kept) {
    const struct object *objects;
    size_t count;
    int error = list(expiry, "log", first_kept->cluster_id, &objects, &count);
    for (size_t i = 0; !error && i < count; i++) {
        const char *at = objects[i].path + expiry->prefix_bytes;
        uint64_t seq;
        if (dump_path_field(&at, '-', &seq) && seq < first_kept->seq)
            error = remove_object(expiry, &objects[i]);
    }
    return error;
}

/* Returns 0 if the path is not that of a base's object. */
static uint64_t base_id_of(const struct expiry *expiry, const struct object *object) {
    const char *at = object->path + expiry->prefix_bytes;
    uint64_t seq, id;
    return dump_path_field(&at, '-', &seq) && dump_path_field(&at, '/', &id) ? id : 0;
}

static int remove_bases(struct expiry *expiry, const struct dump_listed *dumps, uint32_t count,
                        uint32_t first_kept, uint64_t grace_s) {
    const struct object *objects;
    size_t object_count;
    uint64_t now_ms = 0; /* by the store's clock */
    int error = list(expiry, "bases", dumps[0].cluster_id, &objects, &object_count);
    for (uint32_t i = 0; i < count; i++)
        now_ms = max_of(now_ms, dumps[i].modified_ms);
    for (size_t i = 0; i < object_count; i++)
        now_ms = max_of(now_ms, objects[i].modified_ms);

    for (size_t at = 0, end = 0; !error && at < object_count; at = end) {
        const uint64_t id = base_id_of(expiry, &objects[at]);
        uint64_t modified_ms = 0;
        for (; end < object_count && base_id_of(expiry, &objects[end]) == id; end++)
            modified_ms = max_of(modified_ms, objects[end].modified_ms);
        uint32_t owner = 0;
        while (owner < count && dumps[owner].base_id != id)
            owner++;

        const bool is_young = owner == count && modified_ms + grace_s * 1000 > now_ms;
        const bool stays = id == 0 || is_young || (owner >= first_kept && owner < count);
        expiry->pruned.young += is_young ? (uint32_t)(end - at) : 0;
        for (size_t i = at; !error && !stays && i < end; i++)
            error = remove_object(expiry, &objects[i]);
    }
    return error;
}

/* Returns UINT64_MAX if the path is not that of a key file's object. */
static uint64_t day_of(const struct expiry *expiry, const struct object *object) {
    const char *at = object->path + expiry->prefix_bytes;
    uint64_t day;
    return dump_path_field(&at, '/', &day) ? day : UINT64_MAX;
}

/* Key files stay from the first day with a kept base on, or with an object that is younger than the
 * grace period, which a slow base may have written. */
static int remove_key_files(struct expiry *expiry, const struct dump_listed *kept, uint32_t count,
                            uint64_t grace_s) {
    const struct object *objects;
    size_t object_count;
    uint64_t first_day = UINT64_MAX, now_ms = 0; /* by the store's clock */
    for (uint32_t i = 0; i < count; i++) {
        now_ms = max_of(now_ms, kept[i].modified_ms);
        if (kept[i].base_id)
            first_day = min_of(first_day, dump_day_of(kept[i].base_id));
    }
    if (first_day == UINT64_MAX)
        return 0;

    int error = list(expiry, "keys", kept[0].cluster_id, &objects, &object_count);
    for (size_t i = 0; i < object_count; i++)
        if (objects[i].modified_ms + grace_s * 1000 > now_ms)
            first_day = min_of(first_day, day_of(expiry, &objects[i]));
    for (size_t i = 0; !error && i < object_count; i++)
        if (day_of(expiry, &objects[i]) < first_day)
            error = remove_object(expiry, &objects[i]);
    return error;
}

/* The cluster's dumps are those from `first` to `end`. */
static int expire(struct expiry *expiry, const struct dump_listed *dumps, uint32_t count,
                  uint32_t first, uint32_t end, uint32_t keep, uint64_t grace_s) {
    const bool is_full = end - first >= keep;
    const uint32_t oldest = is_full ? end - keep : first;
    uint32_t base = oldest;
    while (base > first && !dumps[base].base_id)
        base--;

    int error = remove_manifests(expiry, dumps + first, base - first);
    if (!error)
        error = remove_log(expiry, &dumps[base]);
    if (!error)
        error = remove_bases(expiry, dumps + first, end - first, base - first, grace_s);
    if (!error)
        error = remove_key_files(expiry, dumps + base, end - base, grace_s);

    for (uint32_t at = 0, next; !error && is_full && dumps[base].base_id && at < count; at = next) {
        next = dump_catalog_end(dumps, count, at);
        if (at != first && dump_catalog_precedes(dumps + at, next - at, &dumps[oldest]))
            error = remove_cluster(expiry, dumps + at, next - at);
    }
    if (!error)
        error = dump_store_clean(expiry->store, grace_s);
    return error == MRN_ERR_UNSUPPORTED ? 0 : error; /* the store cannot list unfinished uploads */
}

void dump_expire_failed_base(struct dump_store *store, const struct dump_manifest *base) {
    struct expiry expiry = {.store = store};
    const struct object *objects;
    size_t count;
    char prefix[DUMP_NAME_MAX];
    snprintf(prefix, sizeof prefix, "bases/%016" PRIx64 "/%016" PRIx64 "-%016" PRIx64 "/",
             base->cluster_id, base->head.seq, base->wall_us);
    int error = list_prefix(&expiry, prefix, &objects, &count);
    for (size_t i = 0; !error && i < count; i++)
        error = remove_object(&expiry, &objects[i]);
    dump_bytes_free(&expiry.objects);
}

int dump_expire(struct dump_store *store, uint64_t cluster_id, uint32_t keep, uint64_t grace_s,
                struct dump_pruned *ret_pruned, char *text) {
    struct expiry expiry = {.store = store};
    struct dump_listed *dumps;
    uint32_t count, first = 0;
    int error = dump_list(store, &dumps, &count, text);
    if (error)
        return error;

    if (count == 0) {
        free(dumps);
        *ret_pruned = expiry.pruned;
        return 0;
    }

    const uint64_t id = cluster_id ? cluster_id : dumps[count - 1].cluster_id;
    while (first < count && dumps[first].cluster_id != id)
        first++;
    if (!dumps[count - 1].number) {
        snprintf(text, DUMP_TEXT_BYTES,
                 "the store holds only dumps of format 1, which are deleted together once newer "
                 "dumps replace them; run `maroonctl upgrade` and `maroonctl dump now` first");
        error = MRN_ERR_NOT_FOUND;
    } else if (first == count) {
        snprintf(text, DUMP_TEXT_BYTES,
                 "the store holds no dump of format 2 from the cluster with the id %016" PRIx64
                 "; see `maroonctl dump list`",
                 id);
        error = MRN_ERR_NOT_FOUND;
    } else if (!cluster_id) {
        error = dump_catalog_check_order(dumps, count, text);
    }
    if (error) {
        free(dumps);
        return error;
    }

    error =
        expire(&expiry, dumps, count, first, dump_catalog_end(dumps, count, first), keep, grace_s);
    if (error)
        snprintf(text, DUMP_TEXT_BYTES, "%s", expiry.has_no_memory ? "no memory" : store->text);
    else
        *ret_pruned = expiry.pruned;
    dump_bytes_free(&expiry.objects);
    free(dumps);
    return error;
}
