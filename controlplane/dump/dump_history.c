#include "controlplane/dump/dump_history.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "maroon/error.h"

struct walk {
    const struct wire_digest_key *digest_key;
    uint64_t seq; /* last one passed */
    struct wire_hash hash;
    uint64_t to;
    dump_history_each *each; /* NULL: only checked */
    void *context;
    const struct dump_history *history; /* NULL: no dumps to compare with */
    char *text;
};

/* ---- which manifests ---- */

struct loading {
    struct dump_history *history;
    uint64_t cluster_id;
    struct dump_manifest *next; /* they are loaded from the last to the first */
    char *text;
};

static int add_manifest(void *context, const struct dump_listed *listed, int error,
                        struct dump_manifest *manifest) {
    struct loading *loading = context;
    struct dump_history *history = loading->history;
    (void)listed;
    if (error) {
        history->damaged++;
        history->error = error;
        memcpy(history->damage, loading->text, sizeof history->damage);
        return 0;
    }

    loading->cluster_id = loading->cluster_id ? loading->cluster_id : manifest->cluster_id;
    if (manifest->cluster_id == loading->cluster_id)
        *--loading->next = *manifest;
    else
        dump_manifest_free(manifest);
    return 0;
}

static void reverse(struct dump_listed *list, uint32_t count) {
    for (uint32_t i = 0; i < count / 2; i++) {
        const struct dump_listed swapped = list[i];
        list[i] = list[count - 1 - i];
        list[count - 1 - i] = swapped;
    }
}

/* Loads the newest manifest, and those from the first at or after `until` back to an intact base for `seq`.
 * `list` starts with the newest. */
static int load(struct loading *loading, const struct dump_listed *list, uint32_t count,
                uint64_t seq, uint64_t until) {
    struct dump_history *history = loading->history;
    const struct dump_manifest *end = loading->next;
    uint32_t at = 0;
    int error = 0;
    while (!error && at < count && loading->next == end)
        error = dump_catalog_read(history->store, history->key, &list[at++], 1, add_manifest,
                                  loading, loading->text);

    /* Dumps of format 1 may be an ancestor's, with any epochs. */
    const uint32_t unread = at;
    while (at + 1 < count && list[at].seq > until && list[at + 1].seq >= until &&
           list[at + 1].seq <= list[at].seq && list[at + 1].cluster_id == list[at].cluster_id)
        at++;
    /* If the log had passed a base, a later dump has the epochs that lead to it. */
    while (at > unread && list[at].base_id)
        at--;

    while (
        !error && at < count &&
        !(loading->next < end && !loading->next->is_log_only && loading->next->head.seq <= seq)) {
        const uint32_t first = at++;
        while (at < count && !(dump_listed_has_state(&list[at - 1]) && list[at - 1].seq <= seq))
            at++;
        error = dump_catalog_read(history->store, history->key, &list[first], at - first,
                                  add_manifest, loading, loading->text);
    }

    /* An idle cluster has several bases of one epoch, which can replace each other. */
    for (; !error && at > 0 && at < count && list[at].seq == list[at - 1].seq; at++)
        if (list[at].base_id)
            error = dump_catalog_read(history->store, history->key, &list[at], 1, add_manifest,
                                      loading, loading->text);
    return error;
}

int dump_history_open_until(struct dump_history *history, struct dump_store *store,
                            const struct dump_key *key, uint64_t cluster_id, uint64_t seq,
                            uint64_t until, char *text) {
    struct dump_listed *list = NULL;
    uint32_t count = 0;
    *history = (struct dump_history){.store = store, .key = key};
    int error = dump_catalog_of(store, &cluster_id, &list, &count, text);
    if (!error && !(history->manifests = calloc(count + 1, sizeof *history->manifests)))
        error = MRN_ERR_NO_MEMORY;
    if (!error) {
        struct loading loading = {history, cluster_id, history->manifests + count, text};
        reverse(list, count);
        error = load(&loading, list, count, seq, until);
        history->manifest_count = (uint32_t)(history->manifests + count - loading.next);
        memmove(history->manifests, loading.next, history->manifest_count * sizeof *loading.next);
    }
    free(list);
    if (!error && !history->manifest_count && history->damaged) {
        memcpy(text, history->damage, sizeof history->damage);
        error = history->error;
    }
    return error;
}

int dump_history_open(struct dump_history *history, struct dump_store *store,
                      const struct dump_key *key, uint64_t cluster_id, uint64_t seq, char *text) {
    return dump_history_open_until(history, store, key, cluster_id, seq, UINT64_MAX, text);
}

void dump_history_close(struct dump_history *history) {
    for (uint32_t i = 0; i < history->manifest_count; i++)
        dump_manifest_free(&history->manifests[i]);
    free(history->manifests);
    *history = (struct dump_history){0};
}

const struct dump_manifest *dump_history_base(const struct dump_history *history, uint64_t seq) {
    const struct dump_manifest *base = NULL;
    for (uint32_t i = 0; i < history->manifest_count; i++)
        if (history->manifests[i].head.seq <= seq && !history->manifests[i].is_log_only)
            base = &history->manifests[i];
    return base;
}

const struct dump_manifest *dump_history_twin(const struct dump_history *history, uint64_t seq,
                                              uint64_t number) {
    const struct dump_manifest *twin = NULL;
    for (uint32_t i = 0; i < history->manifest_count; i++) {
        const struct dump_manifest *manifest = &history->manifests[i];
        if (manifest->head.seq == seq && !manifest->is_log_only && manifest->number < number)
            twin = manifest;
    }
    return twin;
}

/* The index of the first manifest at or after `seq`. */
static uint32_t first_from(const struct dump_history *history, uint64_t seq) {
    uint32_t low = 0, high = history->manifest_count;
    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        if (history->manifests[middle].head.seq < seq)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* The stretch that holds epoch `seq`, and its manifest. */
static const struct dump_stretch *find(const struct dump_history *history, uint64_t seq,
                                       const struct dump_manifest **ret_manifest) {
    for (uint32_t i = first_from(history, seq); i < history->manifest_count; i++) {
        const struct dump_manifest *m = &history->manifests[i];
        for (uint32_t n = 0; n < m->stretch_count; n++)
            if (m->stretches[n].first_seq <= seq && seq <= m->stretches[n].last_seq) {
                *ret_manifest = m;
                return &m->stretches[n];
            }
    }
    return NULL;
}

uint64_t dump_history_end(const struct dump_history *history, uint64_t seq) {
    const struct dump_manifest *m;
    const struct dump_stretch *stretch;
    while ((stretch = find(history, seq + 1, &m)))
        seq = stretch->last_seq;
    return seq;
}

/* ---- reading ---- */

const struct dump_manifest *dump_history_at(const struct dump_history *history, uint64_t seq) {
    const struct dump_manifest *found = NULL;
    for (uint32_t i = first_from(history, seq);
         i < history->manifest_count && history->manifests[i].head.seq == seq; i++)
        if (!found || found->is_log_only)
            found = &history->manifests[i];
    return found;
}

static int pass(struct walk *walk, const struct wire_record *record) {
    int error = wire_record_check(record, walk->seq + 1, &walk->hash, walk->digest_key, walk->text);
    if (error)
        return error;
    const struct dump_manifest *dump =
        walk->history ? dump_history_at(walk->history, record->seq) : NULL;
    if (dump && memcmp(&dump->head.epoch_hash, &record->hash, sizeof record->hash) != 0) {
        snprintf(walk->text, DUMP_TEXT_BYTES,
                 "epoch %" PRIu64 ": the dump of it is of another history than the log ranges",
                 record->seq);
        return MRN_ERR_MISMATCH;
    }
    if (walk->each)
        error = walk->each(walk->context, record,
                           dump && !dump->is_log_only ? &dump->tail.state_hash : NULL);
    if (error)
        return error;
    walk->seq = record->seq;
    walk->hash = record->hash;
    return 0;
}

/* Records at or before walk->seq are passed over: two dumps of one span may overlap. */
static int read_records(struct walk *walk, const struct dump_stretch *stretch,
                        const struct dump_bytes *records) {
    struct wire_record record;
    uint64_t expected = stretch->first_seq;
    for (size_t at = 0; at < records->count && walk->seq < walk->to; expected++) {
        int64_t length = wire_record_next(records->at + at, records->count - at, &record);
        if (length < 0 || record.seq != expected) {
            snprintf(walk->text, DUMP_TEXT_BYTES, "a log range with a record that cannot be");
            return MRN_ERR_CORRUPT;
        }
        at += (size_t)length;
        int error = record.seq <= walk->seq ? 0 : pass(walk, &record);
        if (error)
            return error;
    }
    bool whole = walk->seq == stretch->last_seq;
    if ((walk->seq < walk->to && !whole) ||
        (whole && memcmp(&walk->hash, &stretch->last_hash, sizeof walk->hash) != 0)) {
        snprintf(walk->text, DUMP_TEXT_BYTES,
                 "a log range that does not end with the epoch its manifest says");
        return MRN_ERR_CORRUPT;
    }
    return 0;
}

static int read_stretch(struct walk *walk, struct dump_store *store, const struct dump_key *key,
                        const struct dump_manifest *manifest, const struct dump_stretch *stretch) {
    struct dump_bytes object = {0}, payload = {0}, records = {0};
    char path[DUMP_NAME_MAX];
    dump_path_in(manifest, DUMP_STRETCH, &stretch->name, path);
    int error = dump_store_get(store, path, stretch->stretch_bytes, &object);
    if (error)
        snprintf(walk->text, DUMP_TEXT_BYTES, "%s", store->text);
    else
        error = dump_object_open(DUMP_STRETCH, key, &stretch->name, object.at, object.count,
                                 &payload, walk->text);
    if (!error)
        error = dump_stretch_decode(&payload, &records, walk->text);
    if (!error)
        error = read_records(walk, stretch, &records);
    dump_bytes_free(&object);
    dump_bytes_free(&payload);
    dump_bytes_free(&records);
    return error;
}

int dump_history_read(const struct dump_history *history, uint64_t seq,
                      const struct wire_hash *hash, uint64_t to, dump_history_each *each,
                      void *context, uint64_t *ret_seq, char *text) {
    struct walk walk = {.seq = seq,
                        .hash = hash ? *hash : (struct wire_hash){{0}},
                        .to = to,
                        .each = each,
                        .context = context,
                        .history = history,
                        .text = text};
    int error = 0;
    while (!error && walk.seq < to) {
        const struct dump_manifest *manifest;
        const struct dump_stretch *stretch = find(history, walk.seq + 1, &manifest);
        if (!stretch) {
            snprintf(text, DUMP_TEXT_BYTES, "no log range of the store holds epoch %" PRIu64,
                     walk.seq + 1);
            error = MRN_ERR_NOT_FOUND;
            break;
        }
        if (!hash) {
            walk.seq = stretch->first_seq - 1;
            walk.hash = *(hash = &stretch->previous_hash);
        }
        walk.digest_key = &manifest->digest_key;
        error = read_stretch(&walk, history->store, history->key, manifest, stretch);
    }
    *ret_seq = walk.seq;
    return error;
}

int dump_history_verify(struct dump_store *store, const struct dump_key *key,
                        const struct dump_manifest *manifest, char *text) {
    struct walk walk = {.digest_key = &manifest->digest_key, .text = text};
    int error = 0;
    for (uint32_t i = 0; !error && i < manifest->stretch_count; i++) {
        const struct dump_stretch *stretch = &manifest->stretches[i];
        if (i == 0) {
            walk.seq = stretch->first_seq - 1;
            walk.hash = stretch->previous_hash;
        } else if (memcmp(&walk.hash, &stretch->previous_hash, sizeof walk.hash) != 0) {
            snprintf(text, DUMP_TEXT_BYTES, "log ranges that do not continue each other");
            return MRN_ERR_MISMATCH;
        }
        walk.to = stretch->last_seq;
        error = read_stretch(&walk, store, key, manifest, stretch);
    }
    return error;
}
