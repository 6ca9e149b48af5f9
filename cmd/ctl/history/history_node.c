/* History from a node: the snapshot at which it last truncated its journal, and the journal since. */
#include <fcntl.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/text.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_http.h"
#include "ctl/ctl_progress.h"
#include "ctl/history/history_private.h"

#define DEV_ADMIN "127.0.0.1:3001"
#define KEPT_PATH "/v1/snapshot?kept=1"
#define STATUS_TRIES 100
#define STATUS_PAUSE_US 20000

/* ---- the node ---- */

/* A response can reach its client before the status has the epoch, so this waits for that epoch. */
static bool read_status(const char *address, struct history_node *ret_node) {
    uint64_t executing = 0;
    for (int i = 0; i < STATUS_TRIES; i++) {
        json_t *said = ctl_http_json(address, "/v1/status");
        const char *hash = ctl_said(said, "resultHash");
        *ret_node =
            (struct history_node){.address = address,
                                  .cluster_id = ctl_number(said, "clusterId"),
                                  .last_epoch = ctl_number(said, "execSeq"),
                                  .is_durable = json_is_true(json_object_get(said, "durable"))};
        const bool good =
            said && !sodium_hex2bin(ret_node->result_hash.bytes, sizeof ret_node->result_hash, hash,
                                    strlen(hash), NULL, NULL, NULL);
        (void)dump_name_of_text(ctl_said(said, "genesisHash"), &ret_node->genesis_hash);
        snprintf(ret_node->store_url, sizeof ret_node->store_url, "%s",
                 ctl_said(json_object_get(said, "dumps"), "store"));
        ret_node->relays_dumps =
            json_is_integer(json_object_get(json_object_get(said, "dumps"), "latestAgeS"));
        executing = i == 0 ? ctl_number(said, "executingSeq") : executing;
        json_decref(said);
        if (!good)
            return false;
        if (ret_node->last_epoch >= executing)
            break;
        usleep(STATUS_PAUSE_US);
    }
    return true;
}

static bool refuse_status(const char *address, long status) {
    if (status == 401 || status == 403 || status == 426)
        return ctl_fail("%s refuses to send its data; check --admin-token-file, or that "
                        "--identity-file has the role `data`",
                        address);
    if (status == 0)
        return ctl_fail("%s: %s", address, ctl_http_no_node("the download failed"));
    return ctl_fail("%s did not send its history (HTTP status %ld); try again, or name "
                    "another node with --admin",
                    address, status);
}

/* ---- its epochs ---- */

/* Maps the downloaded page, and returns its last epoch; 0: it is damaged. */
static uint64_t add_page(struct history *history, uint64_t after) {
    struct history_node *node = &history->node;
    struct wire_record record;
    struct stat facts;
    const int fd = open(history->file, O_RDONLY | O_CLOEXEC);
    const size_t count = fd < 0 || fstat(fd, &facts) ? 0 : (size_t)facts.st_size;
    uint8_t *bytes = count ? mmap(NULL, count, PROT_READ, MAP_PRIVATE, fd, 0) : MAP_FAILED;
    if (fd >= 0)
        close(fd);
    (void)unlink(history->file);
    if (bytes == MAP_FAILED)
        return 0;
    node->pages = ctl_must(realloc(node->pages, (node->page_count + 1) * sizeof *node->pages));
    node->pages[node->page_count++] = (struct history_page){bytes, count};
    for (size_t at = 0; at < count; after++) {
        const int64_t length = wire_record_next(bytes + at, count - at, &record);
        if (length <= 0 || record.seq != after + 1)
            return 0;
        at += (size_t)length;
    }
    (void)madvise(bytes, count, MADV_DONTNEED);
    return after;
}

/* Downloads all epochs now, because the node may truncate its journal. Returns the last HTTP status. */
static long download_epochs(struct history *history, uint64_t after) {
    const struct history_node *node = &history->node;
    char path[64];
    long status = 200;
    for (int late = 0; after < node->last_epoch;) {
        snprintf(path, sizeof path, "/v1/log-range?after=%" PRIu64, after);
        status = ctl_http_file(node->address, path, history->file);
        if (status == 404 && late++ < 10) { /* the newest epochs may not be on its disk yet */
            usleep(STATUS_PAUSE_US << late / 2);
            continue;
        }
        if (status != 200)
            return status;
        if (!(after = add_page(history, after)))
            return 0;
    }
    return status;
}

int history_node_each(struct history *history) {
    const struct history_node *node = &history->node;
    struct wire_record record;
    int result = 0;
    for (uint32_t i = 0; i < node->page_count; i++) {
        const struct history_page *page = &node->pages[i];
        for (size_t at = 0; at < page->length_bytes && result == 0;) {
            at += (size_t)wire_record_next(page->bytes + at, page->length_bytes - at, &record);
            if (record.seq <= history->span.last_epoch)
                result = history_deliver(history, &record,
                                         record.seq == node->last_epoch ? &node->result_hash : NULL,
                                         NULL);
        }
        (void)madvise(page->bytes, page->length_bytes, MADV_DONTNEED);
    }
    return result;
}

void history_node_close(struct history_node *node) {
    for (uint32_t i = 0; i < node->page_count; i++)
        (void)munmap(node->pages[i].bytes, node->pages[i].length_bytes);
    free(node->pages);
    *node = (struct history_node){0};
}

void history_node_extend(struct history *history, const struct ctl_options *options) {
    struct history_node *node = &history->node;
    for (int i = 0; i < options->node_count; i++) {
        if (read_status(options->nodes[i], node) && node->is_durable &&
            node->cluster_id == history->dumps.any->cluster_id &&
            node->last_epoch > history->store_end &&
            download_epochs(history, history->store_end) == 200) {
            history->span.last_epoch = node->last_epoch;
            snprintf(history->span.source, sizeof history->span.source, "the dumps and node %.100s",
                     node->address);
            return;
        }
        history_node_close(node);
    }
}

/* ---- its snapshot ---- */

struct offer {
    struct history_node node;
    struct snapshot_head head; /* zeros: the node has all epochs */
    uint64_t bytes;
    long status; /* of the snapshot; 200 also if none is needed */
};

static bool read_offer(const char *address, struct offer *ret_offer) {
    *ret_offer = (struct offer){0};
    if (!read_status(address, &ret_offer->node))
        return false;
    if (ret_offer->node.is_durable)
        ret_offer->status = ctl_http_peek(address, KEPT_PATH, &ret_offer->head,
                                          sizeof ret_offer->head, &ret_offer->bytes);
    ret_offer->status = ret_offer->status == 404 ? 200 : ret_offer->status;
    return true;
}

/* Nodes truncate their journals at different times. */
static bool find_longest(const struct ctl_options *options, struct offer *ret_best) {
    struct offer offer;
    bool found = false;
    for (int i = 0; i < options->node_count; i++) {
        if (!read_offer(options->nodes[i], &offer))
            continue;
        const bool is_longer = offer.head.seq != ret_best->head.seq
                                   ? offer.head.seq < ret_best->head.seq
                                   : offer.node.last_epoch > ret_best->node.last_epoch;
        if (!found || (offer.status == 200 && (ret_best->status != 200 || is_longer)))
            *ret_best = offer;
        found = true;
    }
    return found || (!options->given_nodes && read_offer(DEV_ADMIN, ret_best));
}

/* The empty state needs the sizes that are in any snapshot's head. */
static long peek_current(struct offer *offer) {
    long status;
    do /* 202: the node is still writing it */
        status = ctl_http_peek(offer->node.address, "/v1/snapshot?poll=1", &offer->head,
                               sizeof offer->head, &offer->bytes);
    while (status == 202);
    return status;
}

bool history_node_open(struct history *history, const struct ctl_options *options) {
    const struct history_request *request = &history->request;
    struct history_span *span = &history->span;
    struct offer offer = {0};
    if (!find_longest(options, &offer))
        return ctl_fail("%s: %s", options->nodes[0],
                        ctl_http_no_node("no node answers; check --admin, or give --store-url"));
    const char *address = offer.node.address;
    const bool starts_earlier =
        offer.head.seq > 0 && (request->epoch || request->time_us) &&
        !history_precedes(request, offer.head.seq, offer.head.logical_time_us);
    if (offer.node.relays_dumps && (starts_earlier || !offer.node.is_durable))
        return history_store_open_relayed(history, options, &offer.node);
    if (!offer.node.is_durable)
        return ctl_fail("%s keeps no history, because it runs with `durability = memory`; "
                        "replaying it needs `durability = disk`",
                        address);
    *span = (struct history_span){.base_epoch = offer.head.seq,
                                  .base_time_us = offer.head.logical_time_us,
                                  .last_epoch = offer.node.last_epoch};
    snprintf(span->source, sizeof span->source, "node %.100s", address);
    snprintf(span->older, sizeof span->older,
             "a node keeps its journal only until its next snapshot (`snapshot-bytes`); %s%s",
             offer.node.relays_dumps ? "for older calls, give --since, or add --store-url "
             : *offer.node.store_url ? "for older calls, add --store-url "
                                     : "set `store-url` on the nodes to keep a week in dumps",
             text_clean_string(offer.node.store_url));
    if (offer.status == 200 && span->base_epoch == 0)
        offer.status = peek_current(&offer);
    if (offer.status != 200)
        return refuse_status(address, offer.status);
    if (span->base_epoch > span->last_epoch)
        return ctl_fail("%s has just replaced its snapshot; try again", span->source);
    if (starts_earlier && !request->may_start_later)
        return history_refuse_start(span->source, span->base_epoch, span->base_time_us,
                                    span->older);
    history->node = offer.node;
    history->head = offer.head;
    history->code.genesis_hash = offer.node.genesis_hash;
    history->state_bytes = offer.bytes;
    if (!history_fits(history))
        return false;
    const long status = download_epochs(history, span->base_epoch);
    if (status == 404)
        return ctl_fail("history has a gap: %s lacks epochs after its snapshot of epoch %" PRIu64
                        "; name another node with --admin, or use dumps (--store-url)",
                        span->source, span->base_epoch);
    return status == 200 || refuse_status(address, status);
}

bool history_node_download(struct history *history) {
    const long status = ctl_http_file(history->node.address, KEPT_PATH, history->file);
    return status == 200 || refuse_status(history->node.address, status);
}
