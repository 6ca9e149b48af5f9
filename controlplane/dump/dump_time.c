#include "controlplane/dump/dump_time.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "controlplane/dump/dump_history.h"
#include "maroon/error.h"

#define TOO_EARLY 1 /* the cluster's dumps begin after that time */

struct search {
    struct dump_store *store;
    const struct dump_key *key;
    struct dump_time_search point;
    struct dump_listed *list;
    uint32_t count;
    char *text;
};

const char *dump_time_text(uint64_t time_us, char ret_text[DUMP_TIME_BYTES]) {
    const time_t time_s = (time_t)(time_us / 1000000);
    struct tm parts;
    const size_t length_bytes =
        gmtime_r(&time_s, &parts) ? strftime(ret_text, DUMP_TIME_BYTES, "%F %T", &parts) : 0;
    ret_text[length_bytes] = '\0';
    if (length_bytes > 0)
        snprintf(ret_text + length_bytes, DUMP_TIME_BYTES - length_bytes, ".%06u UTC",
                 (unsigned)(time_us % 1000000));
    return ret_text;
}

static int refuse_rewind(uint64_t passed_seq, uint64_t again_seq, char *text) {
    snprintf(text, DUMP_TEXT_BYTES,
             "that time is ambiguous, because the clock was rewound: epoch %" PRIu64
             " is later than it, and epoch %" PRIu64 " is not; use --to-epoch",
             passed_seq, again_seq);
    return MRN_ERR_INVALID;
}

int dump_time_visit(struct dump_time_search *point, const struct wire_record *record, char *text) {
    struct wire_epoch_head head;
    memcpy(&head, record->epoch, sizeof head);
    if (head.logical_time_us > point->time_us)
        point->passed_seq = point->passed_seq ? point->passed_seq : record->seq;
    else if (point->passed_seq)
        return refuse_rewind(point->passed_seq, record->seq, text);
    else
        point->seq = record->seq;
    return 0;
}

static int visit_epoch(void *context, const struct wire_record *record,
                       const struct wire_hash *state_hash) {
    struct search *search = context;
    (void)state_hash;
    return dump_time_visit(&search->point, record, search->text);
}

/* Reads the epochs that lead to dumps[0], which follow `after_seq`. Those of a base may be in the next dump.
 * Returns NOT_FOUND for a gap. */
static int search_epochs(struct search *search, const struct dump_listed *dumps, uint32_t count,
                         uint64_t after_seq) {
    struct dump_manifest manifest = {0};
    int error = 0;
    for (uint32_t i = 0;
         !error && !manifest.stretch_count && i < count && (i == 0 || dumps[i - 1].base_id); i++) {
        dump_manifest_free(&manifest);
        error =
            dump_manifest_get(search->store, search->key, dumps[i].path, &manifest, search->text);
    }
    if (!error && (!manifest.stretch_count || manifest.stretches[0].first_seq - 1 > after_seq))
        error = MRN_ERR_NOT_FOUND;

    const struct dump_history history = {
        .store = search->store, .key = search->key, .manifests = &manifest, .manifest_count = 1};
    if (!error)
        error =
            dump_history_read(&history, manifest.stretches[0].first_seq - 1, NULL,
                              manifest.head.seq, visit_epoch, search, &(uint64_t){0}, search->text);
    dump_manifest_free(&manifest);
    return error;
}

static int search_cluster(struct search *search, const struct dump_listed *dumps, uint32_t count) {
    uint32_t next = count; /* after the last dump up to that time */
    while (next > 0 && dumps[next - 1].time_us > search->point.time_us)
        next--;
    for (uint32_t i = 1; i < next; i++)
        if (dumps[i - 1].time_us <= search->point.time_us &&
            dumps[i].time_us > search->point.time_us)
            return refuse_rewind(dumps[i].seq, dumps[next - 1].seq, search->text);

    search->point.seq = next > 0 ? dumps[next - 1].seq : 0;
    search->point.passed_seq = 0;
    if (next == count)
        return 0;
    const int error = search_epochs(search, dumps + next, count - next,
                                    next > 0 ? search->point.seq : UINT64_MAX);
    if (next == 0 && (error == MRN_ERR_NOT_FOUND || (!error && search->point.seq == 0)))
        return TOO_EARLY;

    char from[DUMP_TIME_BYTES], to[DUMP_TIME_BYTES];
    if (error == MRN_ERR_NOT_FOUND)
        snprintf(search->text, DUMP_TEXT_BYTES,
                 "the store lacks the epochs between %" PRIu64 " (%s) and %" PRIu64
                 " (%s); restore either of them with --to-epoch",
                 dumps[next - 1].seq, dump_time_text(dumps[next - 1].time_us, from),
                 dumps[next].seq, dump_time_text(dumps[next].time_us, to));
    return error;
}

static int add_old_dump(void *context, const struct dump_listed *listed, int error,
                        struct dump_manifest *manifest) {
    struct search *search = context;
    if (error)
        return 0;
    struct dump_listed *added = &search->list[search->count++];
    *added = *listed;
    added->cluster_id = manifest->cluster_id;
    added->time_us = manifest->head.logical_time_us;
    dump_manifest_free(manifest);
    return 0;
}

/* The paths of format 1 have no time, so those dumps are read if they may matter, and dropped otherwise. */
static int complete_list(struct search *search) {
    struct dump_listed *list = search->list;
    const uint32_t count = search->count;
    const uint32_t old_count = count == 0 || list[0].number ? 0 : dump_catalog_end(list, count, 0);
    int error = 0;
    search->count = 0;
    if (old_count == count || list[old_count].time_us > search->point.time_us)
        error = dump_catalog_read(search->store, search->key, list, old_count, add_old_dump, search,
                                  search->text);
    memmove(list + search->count, list + old_count, (count - old_count) * sizeof *list);
    search->count += count - old_count;
    return error;
}

/* Either cluster may have served between the last dump of one and the first of the next. */
static int check_handover(const struct search *search, const struct dump_listed *last) {
    const struct dump_listed *first = last + 1;
    char from[DUMP_TIME_BYTES], to[DUMP_TIME_BYTES];
    if (first == search->list + search->count || search->point.time_us <= last->time_us)
        return 0;
    snprintf(search->text, DUMP_TEXT_BYTES,
             "the store lacks the epochs between %" PRIu64 " of the cluster %016" PRIx64
             " (%s) and %" PRIu64 " of its successor %016" PRIx64
             " (%s); restore either of them with --to-epoch and --cluster-id",
             last->seq, last->cluster_id, dump_time_text(last->time_us, from), first->seq,
             first->cluster_id, dump_time_text(first->time_us, to));
    return MRN_ERR_NOT_FOUND;
}

static int search_clusters(struct search *search, uint64_t *cluster_id) {
    const struct dump_listed *oldest = NULL;
    char time[DUMP_TIME_BYTES];
    for (uint32_t end = search->count, first; end > 0; end = first) {
        const uint64_t id = search->list[end - 1].cluster_id;
        for (first = end - 1; first > 0 && search->list[first - 1].cluster_id == id;)
            first--;
        if (*cluster_id && id != *cluster_id)
            continue;

        oldest = &search->list[first];
        int error = search_cluster(search, oldest, end - first);
        if (!error && !*cluster_id)
            error = check_handover(search, &search->list[end - 1]);
        if (error != TOO_EARLY) {
            *cluster_id = id;
            return error;
        }
    }

    if (oldest)
        snprintf(search->text, DUMP_TEXT_BYTES, "the oldest dump is of %s, epoch %" PRIu64,
                 dump_time_text(oldest->time_us, time), oldest->seq);
    else
        snprintf(search->text, DUMP_TEXT_BYTES, "the store holds no dump of this cluster");
    return MRN_ERR_NOT_FOUND;
}

int dump_time_find(struct dump_store *store, const struct dump_key *key,
                   struct dump_time_search *point, char *text) {
    struct search search = {.store = store, .key = key, .point = *point, .text = text};
    int error = dump_list(store, &search.list, &search.count, text);
    if (!error && !point->cluster_id)
        error = dump_catalog_check_order(search.list, search.count, text);
    if (!error)
        error = complete_list(&search);
    if (!error)
        error = search_clusters(&search, &search.point.cluster_id);
    if (!error)
        *point = search.point;
    free(search.list);
    return error;
}
