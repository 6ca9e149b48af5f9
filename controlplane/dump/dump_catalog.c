#include "controlplane/dump/dump_catalog.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "maroon/error.h"
#include "proto/minmax.h"

#define READ_BATCH 64

struct listing {
    struct dump_listed *list;
    uint32_t count, capacity;
    bool has_no_memory;
};

static void add_entry(void *context, const struct object_store_entry *entry) {
    struct listing *listing = context;
    struct dump_listed listed;
    if (!dump_listed_read(entry->name, &listed))
        return;
    listed.modified_ms = entry->modified_ms;

    if (listing->count == listing->capacity) {
        const uint32_t capacity = max_of(2 * listing->capacity, 64);
        struct dump_listed *grown = realloc(listing->list, capacity * sizeof *grown);
        listing->has_no_memory |= !grown;
        if (!grown)
            return;
        listing->list = grown;
        listing->capacity = capacity;
    }
    listing->list[listing->count++] = listed;
}

/* The fields of a path have a fixed width. */
static int compare_paths(const void *left, const void *right) {
    return strcmp(((const struct dump_listed *)left)->path,
                  ((const struct dump_listed *)right)->path);
}

static int add_prefix(struct dump_store *store, const char *prefix, struct listing *listing,
                      char *text) {
    const uint32_t first = listing->count;
    int error = dump_store_list(store, prefix, add_entry, listing);
    if (!error && listing->has_no_memory)
        error = MRN_ERR_NO_MEMORY;
    if (error) {
        snprintf(text, DUMP_TEXT_BYTES, "%s", listing->has_no_memory ? "no memory" : store->text);
        free(listing->list);
    } else if (listing->count > first) {
        qsort(listing->list + first, listing->count - first, sizeof *listing->list, compare_paths);
    }
    return error;
}

int dump_catalog_list(struct dump_store *store, const char *prefix, struct dump_listed **ret_list,
                      uint32_t *ret_count, char *text) {
    struct listing listing = {0};
    const int error = add_prefix(store, prefix, &listing, text);
    if (!error) {
        *ret_list = listing.list;
        *ret_count = listing.count;
    }
    return error;
}

uint32_t dump_catalog_end(const struct dump_listed *list, uint32_t count, uint32_t first) {
    uint32_t end = first;
    while (end < count && list[end].cluster_id == list[first].cluster_id)
        end++;
    return end;
}

static uint64_t last_number(const struct dump_listed *list, uint32_t count) {
    uint64_t number = 0;
    for (uint32_t i = 0; i < count; i++)
        number = max_of(number, list[i].number);
    return number;
}

/* Orders the clusters by their last dumps. A store has few clusters. */
static int order_clusters(struct listing *listing, char *text) {
    struct dump_listed *list = listing->list;
    struct dump_listed *ordered = calloc(listing->count + 1, sizeof *ordered);
    for (uint32_t left = listing->count; ordered && left > 0;) {
        uint32_t first = 0, end = 0;
        uint64_t lowest = UINT64_MAX;
        for (uint32_t at = 0, next; at < left; at = next) {
            next = dump_catalog_end(list, left, at);
            const uint64_t number = last_number(list + at, next - at);
            if (number <= lowest) {
                lowest = number;
                first = at;
                end = next;
            }
        }
        memcpy(ordered + listing->count - left, list + first, (end - first) * sizeof *list);
        memmove(list + first, list + end, (left - end) * sizeof *list);
        left -= end - first;
    }

    free(list);
    listing->list = ordered;
    if (!ordered)
        snprintf(text, DUMP_TEXT_BYTES, "no memory");
    return ordered ? 0 : MRN_ERR_NO_MEMORY;
}

static int list_with(struct dump_store *store, const char *prefix, struct dump_listed **ret_list,
                     uint32_t *ret_count, char *text) {
    struct listing listing = {0};
    int error = add_prefix(store, "manifests/", &listing, text);
    if (!error)
        error = add_prefix(store, prefix, &listing, text);
    if (!error)
        error = order_clusters(&listing, text);
    if (!error) {
        *ret_list = listing.list;
        *ret_count = listing.count;
    }
    return error;
}

int dump_list(struct dump_store *store, struct dump_listed **ret_list, uint32_t *ret_count,
              char *text) {
    return list_with(store, "dumps/", ret_list, ret_count, text);
}

bool dump_catalog_precedes(const struct dump_listed *list, uint32_t count,
                           const struct dump_listed *dump) {
    for (uint32_t i = 0; i < count; i++)
        if (list[i].number >= dump->number || list[i].modified_ms > dump->modified_ms)
            return false;
    return true;
}

/* The index of the first dump of the last cluster. */
static uint32_t last_cluster(const struct dump_listed *list, uint32_t count) {
    uint32_t first = count;
    while (first > 0 && list[first - 1].cluster_id == list[count - 1].cluster_id)
        first--;
    return first;
}

int dump_catalog_check_order(const struct dump_listed *list, uint32_t count, char *text) {
    const uint32_t first = last_cluster(list, count);
    for (uint32_t at = 0, end; at < first; at = end) {
        end = dump_catalog_end(list, first, at);
        if (!list[at].number || dump_catalog_precedes(list + at, end - at, &list[first]))
            continue;
        snprintf(text, DUMP_TEXT_BYTES,
                 "the clusters with the ids %016" PRIx64 " and %016" PRIx64
                 " have written to this store at the same time; see `maroonctl dump list`, and "
                 "choose one with --cluster-id",
                 list[at].cluster_id, list[first].cluster_id);
        return MRN_ERR_MISMATCH;
    }
    return 0;
}

int dump_catalog_of(struct dump_store *store, uint64_t *cluster_id, struct dump_listed **ret_list,
                    uint32_t *ret_count, char *text) {
    char prefix[DUMP_NAME_MAX] = "dumps/";
    struct dump_listed *list;
    uint32_t count;
    if (*cluster_id)
        snprintf(prefix, sizeof prefix, "dumps/%016" PRIx64 "/", *cluster_id);
    int error = list_with(store, prefix, &list, &count, text);
    if (error)
        return error;

    if ((error = dump_catalog_check_order(list, count, text))) {
        free(list);
        return error;
    }

    if (count > 0 && list[count - 1].number) {
        const uint32_t old_count = list[0].number ? 0 : dump_catalog_end(list, count, 0);
        const uint32_t first = last_cluster(list, count);
        *cluster_id = list[first].cluster_id;
        memmove(list + old_count, list + first, (count - first) * sizeof *list);
        count -= first - old_count;
    }
    *ret_list = list;
    *ret_count = count;
    return 0;
}

static int read_batch(struct dump_store *store, const struct dump_key *key,
                      const struct dump_listed *list, uint32_t count, dump_catalog_each *each,
                      void *context, char *text) {
    const char *names[READ_BATCH] = {0};
    uint64_t max_bytes[READ_BATCH] = {0};
    struct dump_got got[READ_BATCH];
    for (uint32_t i = 0; i < count; i++) {
        names[i] = list[i].path;
        max_bytes[i] = DUMP_MANIFEST_MAX_BYTES;
    }

    int error = dump_store_get_many(store, names, max_bytes, count, got);
    if (error == MRN_ERR_NOT_FOUND || error == MRN_ERR_CORRUPT) /* that concerns only one of them */
        error = 0;
    else if (error)
        snprintf(text, DUMP_TEXT_BYTES, "%s", store->text);

    for (uint32_t i = 0; i < count; i++) {
        struct dump_manifest manifest = {0};
        int damage = got[i].error;
        if (!error && damage)
            snprintf(text, DUMP_TEXT_BYTES, "cannot read %.191s: %.100s", list[i].path,
                     mrn_error_text(damage));
        else if (!error)
            damage = dump_manifest_take(key, list[i].path, &got[i].bytes, &manifest, text);
        dump_bytes_free(&got[i].bytes);
        if (!error)
            error = each(context, &list[i], damage, &manifest);
    }
    return error;
}

int dump_catalog_read(struct dump_store *store, const struct dump_key *key,
                      const struct dump_listed *list, uint32_t count, dump_catalog_each *each,
                      void *context, char *text) {
    int error = 0;
    for (uint32_t at = 0; !error && at < count; at += READ_BATCH)
        error =
            read_batch(store, key, list + at, min_of(count - at, READ_BATCH), each, context, text);
    return error;
}
