/* History from the object store: a dump, and the log ranges that later dumps have stored. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "ctl/ctl_progress.h"
#include "ctl/ctl_task.h"
#include "ctl/history/history_private.h"

#define DEFAULT_SPAN_US (UINT64_C(3600) * 1000000)
#define CALL_PROBES_MAX 128 /* dumps whose epochs are downloaded in search of an id */

static bool fail_store(const struct history *history) {
    return ctl_fail("cannot read the dumps: %s", history->store.text);
}

/* ---- searching. It reads few of the manifests, of which a week has 10,080. ---- */

struct search {
    struct history *history;
    struct dump_listed *list;
    uint32_t count;
    uint64_t cluster_id; /* 0: not known yet */
};

/* False: it is damaged, or of another cluster. */
static bool get_manifest(struct search *search, uint32_t index,
                         struct dump_manifest *ret_manifest) {
    struct dump_command *store = &search->history->store;
    if (dump_manifest_get(&store->store, &store->key, search->list[index].path, ret_manifest,
                          store->text))
        return false;
    if (!search->cluster_id)
        search->cluster_id = ret_manifest->cluster_id;
    if (ret_manifest->cluster_id != search->cluster_id)
        dump_manifest_free(ret_manifest);
    else
        return true;
    return false;
}

enum side { SIDE_UNKNOWN, SIDE_BEFORE, SIDE_AT, SIDE_AFTER };
typedef enum side side_of(struct search *search, const struct dump_manifest *manifest);

/* Returns the `nth` dump to try among `count` from `low` on. It starts in the middle, and approaches the
 * last one with a known side, or else the newest. Then it spreads out evenly, until it has covered all. */
static uint32_t probe_at(uint32_t low, uint32_t count, uint32_t nth) {
    const uint32_t bits = 32 - (uint32_t)__builtin_clz(count);
    uint64_t fraction = 0;
    if (nth < bits)
        return low > 0 ? low + (count >> nth >> 1) : count - 1 - (count >> nth >> 1);
    for (uint32_t i = 0; i < bits; i++)
        fraction = fraction << 1 | ((nth - bits) >> i & 1);
    return low + (uint32_t)(fraction * count >> bits);
}

static enum side probe(struct search *search, uint32_t index, side_of *judge) {
    struct dump_manifest manifest;
    ctl_progress("Searching the dumps", 0, 0, NULL);
    if (!get_manifest(search, index, &manifest))
        return SIDE_UNKNOWN;
    const enum side side = judge(search, &manifest);
    dump_manifest_free(&manifest);
    return side;
}

/* Bisects the dumps, of which some have no known side. Returns the epoch of the last one that was found
 * to lie before what is wanted, or 0. */
static uint64_t bisect(struct search *search, side_of *judge, uint32_t probes_left) {
    bool *tried = ctl_must(calloc(search->count, sizeof *tried));
    uint32_t low = 0, high = search->count;
    for (uint32_t nth = 0; low < high && nth < 2 * (high - low) + 32 && probes_left > 0; nth++) {
        const uint32_t at = probe_at(low, high - low, nth);
        if (tried[at])
            continue;
        tried[at] = true;
        probes_left--;
        const enum side side = probe(search, at, judge);
        if (side == SIDE_AT)
            break;
        low = side == SIDE_BEFORE ? at + 1 : low;
        high = side == SIDE_AFTER ? at : high;
        nth = side == SIDE_UNKNOWN ? nth : UINT32_MAX; /* which starts over */
    }
    free(tried);
    ctl_progress_end();
    return low > 0 ? search->list[low - 1].seq : 0;
}

static enum side side_of_start(struct search *search, const struct dump_manifest *manifest) {
    return history_precedes(&search->history->request, manifest->head.seq,
                            manifest->head.logical_time_us)
               ? SIDE_BEFORE
               : SIDE_AFTER;
}

struct call_search {
    struct history_request *request;
    enum side side;
};

/* A range's ids are executed in order, so any of them shows on which side the call is. */
static int find_call(void *context, const struct wire_record *record,
                     const struct wire_hash *state_hash) {
    struct call_search *search = context;
    const uint64_t call = search->request->call;
    const uint8_t *at = record->bodies;
    (void)state_hash;
    for (uint32_t i = 0; i < record->body_count; i++) {
        struct wire_record_body body;
        (void)wire_record_body_next(&at, &body);
        if (wire_tx_range(body.id) != wire_tx_range(call))
            continue;
        search->side = body.id < call ? SIDE_BEFORE : body.id == call ? SIDE_AT : SIDE_AFTER;
        if (body.id == call)
            search->request->epoch = record->seq;
        if (body.id >= call)
            return 1;
    }
    return 0;
}

static enum side side_of_call(struct search *search, const struct dump_manifest *manifest) {
    struct dump_command *store = &search->history->store;
    struct dump_manifest only = *manifest;
    const struct dump_history dumps = {
        .store = &store->store, .key = &store->key, .manifests = &only, .manifest_count = 1};
    struct call_search call = {&search->history->request, SIDE_UNKNOWN};
    uint64_t reached;
    if (manifest->stretch_count > 0)
        (void)dump_history_read(&dumps, manifest->stretches[0].first_seq - 1,
                                &manifest->stretches[0].previous_hash,
                                manifest->stretches[manifest->stretch_count - 1].last_seq,
                                find_call, &call, &reached, store->text);
    return call.side;
}

/* Completes the request's start, and finds the epoch of the dump before it, or 0. */
static bool find_base(struct search *search, uint64_t *ret_epoch) {
    struct history_request *request = &search->history->request;
    struct dump_manifest newest;
    uint32_t index = search->count;
    while (index > 0 && !get_manifest(search, index - 1, &newest))
        index--;
    if (index == 0)
        return *search->history->store.text ? fail_store(search->history)
                                            : ctl_fail("the store holds no dump of this cluster");
    search->count = index;
    const uint64_t end_us = newest.head.logical_time_us;
    dump_manifest_free(&newest);
    if (!request->epoch && !request->time_us && request->call)
        (void)bisect(search, side_of_call, CALL_PROBES_MAX);
    if (!request->epoch && !request->time_us) {
        request->time_us = end_us > DEFAULT_SPAN_US ? end_us - DEFAULT_SPAN_US : 1;
        request->may_start_later = true;
    }
    *ret_epoch = bisect(search, side_of_start, UINT32_MAX);
    return true;
}

/* ---- opening ---- */

/* The first dump with a state, from `epoch` on, after which the store's epochs have no gap. */
static const struct dump_manifest *first_usable(const struct dump_history *dumps, uint64_t epoch) {
    const struct dump_manifest *first = dump_history_base(dumps, UINT64_MAX), *before;
    while (first && (before = dump_history_base(dumps, first->head.seq - 1)) &&
           before->head.seq >= epoch &&
           dump_history_end(dumps, before->head.seq) >= first->head.seq)
        first = before;
    return first;
}

/* Chooses the base among the loaded manifests. `end` is 0 if there is none before the start. */
static bool choose_base(struct history *history, uint64_t end) {
    struct restore_state *state = &history->dumps;
    const struct dump_manifest *newest = state->any;
    history->store_end = end;
    if (end >= newest->head.seq)
        return true;
    const struct dump_manifest *first = first_usable(&state->history, end);
    char advice[320];
    if (!first)
        return ctl_fail("the store holds no dump with a state");
    const bool has_epochs = newest->number || newest->stretch_count > 0;
    if (history->request.may_start_later && has_epochs) {
        state->base = first;
        history->store_end = dump_history_end(&state->history, first->head.seq);
        return true;
    }
    if (first == newest && !has_epochs)
        return ctl_fail("the newest dump has no transactions, only the state: dumps record them "
                        "with `durability = disk`, and not with `durability = memory`");
    if (end == 0)
        snprintf(advice, sizeof advice, "`maroonctl set dump-keep` keeps more dumps");
    else
        snprintf(advice, sizeof advice,
                 "the dumps have a gap after epoch %" PRIu64
                 ", as after an outage of the store; a larger `retain-bytes` bridges longer ones",
                 end);
    return history_refuse_start("the dumps", first->head.seq, first->head.logical_time_us, advice);
}

/* An idle cluster's dumps have no epochs to search. */
static bool list_dumps(struct search *search) {
    struct dump_command *store = &search->history->store;
    uint32_t count = 0;
    if (dump_catalog_of(&store->store, &search->cluster_id, &search->list, &count, store->text))
        return fail_store(search->history);
    for (uint32_t i = 0; i < count; i++)
        if (!search->list[i].number || search->count == 0 ||
            search->list[i].seq != search->list[search->count - 1].seq)
            search->list[search->count++] = search->list[i];
    return true;
}

static bool open_dumps(struct history *history, const struct ctl_options *options,
                       struct search search) {
    struct dump_command *store = &history->store;
    struct restore_state *state = &history->dumps;
    uint64_t base = 0, end = 0;
    const bool found = find_base(&search, &base);
    free(search.list);
    if (!found)
        return false;
    const int error = restore_state_open(state, &store->store, &store->key, search.cluster_id, base,
                                         &end, store->text);
    if (error && (error != MRN_ERR_NOT_FOUND || !state->any))
        return fail_store(history);
    if (!choose_base(history, end))
        return false;
    history->head = (state->base ? state->base : state->any)->head;
    history->code.genesis_hash = state->any->genesis_hash;
    history->span =
        (struct history_span){.base_epoch = state->base ? history->head.seq : 0,
                              .base_time_us = state->base ? history->head.logical_time_us : 0,
                              .last_epoch = history->store_end,
                              .source = "the dumps",
                              .older = "for an older call, give --since or --reader; `dump-keep` "
                                       "limits how far dumps reach back"};
    for (uint32_t i = 0; i < state->history.manifest_count; i++) {
        const uint64_t bytes = snapshot_stream_bytes(state->history.manifests[i].tail.page_count);
        history->state_bytes = bytes > history->state_bytes ? bytes : history->state_bytes;
    }
    if (!history_fits(history))
        return false;
    history_node_extend(history, options);
    char time[CTL_SPAN_BYTES];
    const uint64_t end_us = state->any->head.logical_time_us;
    if (!history->node.address && !history->request.epoch && history->request.time_us > end_us)
        return ctl_fail("the dumps end at %s UTC; give an earlier time, or a node with --admin",
                        ctl_task_time(end_us, time));
    return true;
}

bool history_store_open(struct history *history, const struct ctl_options *options) {
    struct search search = {.history = history,
                            .cluster_id =
                                options->cluster_id == UINT64_MAX ? 0 : options->cluster_id};
    if (ctl_dump_open(&history->store, options) != 0)
        return false;
    history->has_store = true;
    if (!list_dumps(&search))
        return false;
    if (search.count > 0 || config_source_of(options->config, "store-url") == CONFIG_SOURCE_FLAG)
        return open_dumps(history, options, search);

    free(search.list);
    dump_store_close(&history->store.store);
    history->has_store = false;
    return history_node_open(history, options); /* a new cluster has no dump yet */
}

bool history_store_open_relayed(struct history *history, const struct ctl_options *options,
                                const struct history_node *node) {
    struct search search = {.history = history, .cluster_id = node->cluster_id};
    history_relay_open(history, options, node->address);
    return list_dumps(&search) && open_dumps(history, options, search);
}

/* ---- reading ---- */

static void show_download(void *context, const struct dump_progress *progress) {
    (void)context;
    ctl_progress_logged("Downloading", progress->pages_done * SNAPSHOT_PAGE_BYTES,
                        progress->pages * SNAPSHOT_PAGE_BYTES, "bytes");
}

bool history_store_download(struct history *history) {
    struct dump_command *store = &history->store;
    const int error = dump_read(&store->store, &store->key, history->dumps.base->path,
                                history->file, show_download, NULL, NULL, store->text);
    ctl_progress_end();
    return !error || fail_store(history);
}

struct reading {
    struct history *history;
    int result;
};

static int deliver(void *context, const struct wire_record *record,
                   const struct wire_hash *state_hash) {
    struct reading *reading = context;
    const struct dump_manifest *dump =
        dump_history_at(&reading->history->dumps.history, record->seq);
    reading->result = history_deliver(reading->history, record,
                                      dump ? &dump->head.result_hash : NULL, state_hash);
    return reading->result;
}

int history_store_each(struct history *history) {
    const struct dump_history *dumps = &history->dumps.history;
    const struct dump_manifest *from = dump_history_base(dumps, history->after_epoch);
    struct reading reading = {history, 0};
    uint64_t reached;
    if (history->after_epoch >= history->store_end)
        return 0;
    const int error = dump_history_read(
        dumps, from ? from->head.seq : 0, from ? &from->head.epoch_hash : &history->head.origin,
        history->store_end, deliver, &reading, &reached, history->store.text);
    if (!error || reading.result != 0)
        return reading.result;
    (void)fail_store(history);
    return -1;
}
