#include "controlplane/dump/dump_upload.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "controlplane/catchup/reader_log.h"
#include "controlplane/dump/dump_stretch.h"
#include "maroon/error.h"
#include "runtime/snapshot/cursor.h"

#define LOG_TRIES 40 /* the newest epochs may be executed before they are written */
#define LOG_PAUSE_US 50000
#define ADVANCE_PAGES 4096

static int fail(struct dump_upload *upload, int error, const char *message) {
    snprintf(upload->text, DUMP_TEXT_BYTES, "%s", message);
    return error;
}

static int no_memory(struct dump_upload *upload) {
    return fail(upload, MRN_ERR_NO_MEMORY, "no memory");
}

static int advance(struct dump_upload *upload) {
    upload->writer->progress++;
    return upload->advanced ? upload->advanced(upload) : 0;
}

int dump_upload_object(struct dump_upload *upload, enum dump_kind kind, struct wire_hash *ret_name,
                       uint64_t *ret_bytes) {
    struct dump_store *store = upload->writer->store;
    char path[DUMP_NAME_MAX];
    if (dump_object_make(kind, upload->writer->key, upload->payload.at, upload->payload.count,
                         &upload->object, ret_name))
        return no_memory(upload);
    *ret_bytes = upload->object.count;
    dump_path_in(&upload->manifest, kind, ret_name, path);

    int error = advance(upload);
    if (error)
        return error;
    error = dump_store_put(store, path, &upload->object, true);
    return error ? fail(upload, error, store->text) : 0;
}

/* ---- pages ---- */

struct paging {
    struct dump_upload *upload;
    struct snapshot_chain *chain;
    struct snapshot_cursor *cursor;
    /* The chunk that is being filled. */
    uint32_t page_count;
    struct dump_index_entry entries[DUMP_CHUNK_PAGES];
    uint8_t pages[DUMP_CHUNK_PAGES][DUMP_PAGE_BYTES];
};

static int store_chunk(struct paging *paging) {
    struct dump_upload *upload = paging->upload;
    struct dump_chunk chunk = {.pages = paging->page_count};
    if (chunk.pages == 0)
        return 0;

    int error = dump_chunk_encode(paging->pages[0], chunk.pages, &upload->payload);
    if (!error)
        error = dump_upload_object(upload, DUMP_CHUNK, &chunk.name, &chunk.chunk_bytes);
    if (!error)
        error = dump_index_encode(paging->entries, chunk.pages, &upload->payload);
    if (!error)
        error = dump_upload_object(upload, DUMP_INDEX, &chunk.index, &chunk.index_bytes);
    if (!error && !dump_chunk_add(&upload->manifest, &chunk))
        error = MRN_ERR_NO_MEMORY;

    paging->page_count = 0;
    upload->report.chunks++;
    return error == MRN_ERR_NO_MEMORY ? no_memory(upload) : error;
}

static int add_page(struct paging *paging, uint64_t number, struct dump_page_hash hash,
                    const uint8_t *bytes) {
    paging->entries[paging->page_count] = (struct dump_index_entry){number, hash};
    memcpy(paging->pages[paging->page_count++], bytes, DUMP_PAGE_BYTES);
    return paging->page_count == DUMP_CHUNK_PAGES ? store_chunk(paging) : 0;
}

static int unreadable(struct paging *paging, int error) {
    if (error == MRN_ERR_NO_MEMORY)
        return no_memory(paging->upload);
    snprintf(paging->upload->text, DUMP_TEXT_BYTES, "the snapshot %.250s is damaged",
             paging->chain->damaged->path);
    return error;
}

static struct dump_page_hash short_hash(const struct snapshot_page *page) {
    struct dump_page_hash hash;
    memcpy(hash.bytes, page->hash.bytes, sizeof hash.bytes);
    return hash;
}

static int add_batch(struct paging *paging, const struct snapshot_page *pages, uint32_t count) {
    const uint8_t *records;
    int error = snapshot_cursor_load(paging->cursor, pages, count, &records);
    if (error)
        return unreadable(paging, error);
    for (size_t i = 0; !error && i < count; i++)
        error = add_page(paging, pages[i].number, short_hash(&pages[i]),
                         records + i * SNAPSHOT_RECORD_BYTES + sizeof(uint64_t));
    return error;
}

static int add_pages(struct paging *paging) {
    struct dump_upload *upload = paging->upload;
    struct snapshot_page batch[SNAPSHOT_BATCH_PAGES], page;
    uint32_t count = 0;
    int error = 0, more = 0;
    while (!error && (more = snapshot_cursor_next(paging->cursor, &page)) > 0) {
        const struct dump_page_hash hash = short_hash(&page);
        if (!dump_page_hash_zero(&hash))
            batch[count++] = page;
        if (count == SNAPSHOT_BATCH_PAGES) {
            error = add_batch(paging, batch, count);
            count = 0;
        }
        if (!error && ++upload->report.pages % ADVANCE_PAGES == 0)
            error = advance(upload);
    }

    if (!error && more < 0)
        return unreadable(paging, more);
    if (!error && count)
        error = add_batch(paging, batch, count);
    return error ? error : store_chunk(paging);
}

int dump_upload_pages(struct dump_upload *upload, struct snapshot_chain *chain) {
    struct paging *paging = calloc(1, sizeof *paging);
    if (!paging)
        return no_memory(upload);
    paging->upload = upload;
    paging->chain = chain;
    upload->manifest.tail = snapshot_chain_tip(chain)->tail;

    int error = snapshot_cursor_open(chain, chain->file_count, &paging->cursor);
    error = error ? unreadable(paging, error) : add_pages(paging);
    snapshot_cursor_close(paging->cursor);
    free(paging);
    return error;
}

/* ---- the log ---- */

struct logging {
    struct dump_upload *upload;
    struct dump_bytes records;
    struct dump_stretch range; /* that is being filled; first_seq 0: it is empty */
    struct wire_hash last_hash;
    bool has_failed; /* the upload has, and not the reading of the log */
};

static int store_range(struct logging *logging) {
    struct dump_upload *upload = logging->upload;
    struct dump_stretch *range = &logging->range;
    if (!range->first_seq)
        return 0;

    int error = dump_stretch_encode(logging->records.at, logging->records.count, &upload->payload)
                    ? no_memory(upload)
                    : dump_upload_object(upload, DUMP_STRETCH, &range->name, &range->stretch_bytes);
    if (!error && !dump_stretch_add(&upload->manifest, range))
        error = no_memory(upload);
    range->first_seq = 0;
    logging->records.count = 0;
    logging->has_failed = error != 0;
    return error;
}

static int add_record(void *context, uint64_t seq, const struct wire_hash *hash, const void *record,
                      size_t length_bytes) {
    static const struct wire_hash unknown;
    struct logging *logging = context;
    struct dump_upload *upload = logging->upload;
    struct wire_epoch_head head;
    memcpy(&head, (const uint8_t *)record + sizeof(struct wire_record_head), sizeof head);
    if (memcmp(head.previous_hash, &logging->last_hash, sizeof unknown) != 0 &&
        memcmp(&unknown, &logging->last_hash, sizeof unknown) != 0) {
        snprintf(upload->text, DUMP_TEXT_BYTES,
                 "epoch %" PRIu64 " of the newest dump differs from this node's", seq - 1);
        return MRN_ERR_MISMATCH;
    }

    if (!logging->range.first_seq) {
        logging->range.first_seq = seq;
        memcpy(&logging->range.previous_hash, head.previous_hash, sizeof head.previous_hash);
    }
    if (!dump_bytes_add(&logging->records, record, length_bytes))
        return no_memory(upload);
    logging->range.last_seq = seq;
    logging->range.last_hash = logging->last_hash = *hash;
    if (upload->manifest.is_log_only) { /* a snapshot's tail authenticates its head */
        upload->manifest.head.term = head.term;
        upload->manifest.head.logical_time_us = head.logical_time_us;
    }
    upload->report.epochs++;
    upload->writer->progress++;
    return logging->records.count >= DUMP_STRETCH_BYTES ? store_range(logging) : 0;
}

/* Continues after the last epoch that `logging` has. */
static int read_log(struct logging *logging, uint64_t after_seq) {
    struct dump_upload *upload = logging->upload;
    struct dump_writer *writer = upload->writer;
    const struct snapshot_head *head = &upload->manifest.head;
    const struct dump_journal_span span = {.after_seq = after_seq + upload->report.epochs,
                                           .to_seq = head->seq,
                                           .to_hash = head->epoch_hash,
                                           .digest_key = writer->digest_key};
    if (!writer->journal)
        return reader_log_read(writer->catch_up_dir, &span, add_record, logging, upload->text);

    const int error = dump_journal_read(writer->journal, &span, add_record, logging, upload->text);
    if (error != MRN_ERR_NOT_FOUND || !writer->journal->place || logging->has_failed)
        return error;
    writer->journal->place = 0; /* it has been read past these epochs */
    return MRN_ERR_UNAVAILABLE;
}

int dump_upload_log(struct dump_upload *upload, uint64_t after_seq,
                    const struct wire_hash *after_hash) {
    struct dump_writer *writer = upload->writer;
    struct dump_manifest *manifest = &upload->manifest;
    const struct snapshot_head head = manifest->head;
    struct logging logging = {.upload = upload, .last_hash = *after_hash};
    int error = MRN_ERR_UNAVAILABLE;
    manifest->stretch_count = 0;
    if (!writer->journal && !writer->catch_up_dir)
        error = fail(upload, MRN_ERR_NOT_FOUND, "durability is memory: no journal");

    for (int i = 0; i < LOG_TRIES && error == MRN_ERR_UNAVAILABLE && !logging.has_failed; i++) {
        if (dump_store_stopped(writer->store))
            logging.has_failed = (error = MRN_ERR_CLOSED);
        else if ((error = read_log(&logging, after_seq)) == MRN_ERR_UNAVAILABLE)
            usleep(LOG_PAUSE_US);
    }
    if (!error)
        error = store_range(&logging);
    dump_bytes_free(&logging.records);
    if (!error && memcmp(&logging.last_hash, &head.epoch_hash, sizeof head.epoch_hash) != 0)
        error = fail(upload, MRN_ERR_CORRUPT, "the journal does not lead to the snapshot");
    if (!error || logging.has_failed) {
        upload->report.stretches = manifest->stretch_count;
        return error;
    }

    snprintf(upload->report.gap, sizeof upload->report.gap, "%s", upload->text);
    manifest->head = head;
    manifest->stretch_count = 0;
    upload->report.epochs = 0;
    return error == MRN_ERR_MISMATCH ? error : 0;
}

/* ---- the manifest ---- */

void dump_upload_describe(struct dump_upload *upload, const struct snapshot_head *head,
                          uint64_t number) {
    const struct dump_writer *writer = upload->writer;
    struct dump_manifest *manifest = &upload->manifest;
    snprintf(manifest->cluster, sizeof manifest->cluster, "%s", writer->cluster);
    manifest->cluster_id = writer->cluster_id;
    manifest->genesis_hash = writer->genesis_hash;
    manifest->head = *head;
    manifest->number = number;
    manifest->wall_us = clock_read_us(CLOCK_REALTIME);
    manifest->digest_key = writer->digest_key;
    memcpy(manifest->applications, writer->applications, sizeof manifest->applications);
    manifest->application_count = writer->application_count;
    manifest->node = writer->node;
    manifest->incarnation = writer->incarnation;
    upload->report.seq = head->seq;
}

int dump_upload_manifest(struct dump_upload *upload) {
    struct dump_writer *writer = upload->writer;
    struct dump_manifest *manifest = &upload->manifest;
    struct wire_hash name;
    int error = dump_store_wait(writer->store);
    if (error)
        return fail(upload, error, writer->store->text);

    manifest->head.checksum =
        wire_hash_blake2b(&manifest->head, offsetof(struct snapshot_head, checksum));
    if (dump_manifest_encode(manifest, writer->signer, &upload->payload) ||
        dump_object_make(DUMP_MANIFEST, writer->key, upload->payload.at, upload->payload.count,
                         &upload->object, &name))
        return no_memory(upload);
    dump_path_in(manifest, DUMP_MANIFEST, &name, upload->manifest.path);

    (void)dump_store_put(writer->store, upload->manifest.path, &upload->object, true);
    error = dump_store_wait(writer->store);
    return error ? fail(upload, error, writer->store->text) : 0;
}

void dump_upload_start(struct dump_upload *ret_upload, struct dump_writer *writer, char *text) {
    const struct dump_store *store = writer->store;
    *ret_upload = (struct dump_upload){
        .writer = writer,
        .report = {.sent_bytes = store->sent_bytes, /* so far, until the upload finishes */
                   .checked_bytes = store->checked_bytes},
        .journal_place = writer->journal ? writer->journal->place : 0,
        .text = text};
    text[0] = '\0';
}

void dump_upload_finish(struct dump_upload *upload, int error, struct dump_report *ret_report) {
    struct dump_writer *writer = upload->writer;
    struct dump_report *report = &upload->report;
    if (error) {
        (void)dump_store_wait(writer->store); /* what was started ends before its memory does */
        if (writer->journal)
            writer->journal->place = upload->journal_place; /* its epochs are in no dump yet */
    } else {
        report->sent_bytes = writer->store->sent_bytes - report->sent_bytes;
        report->checked_bytes = writer->store->checked_bytes - report->checked_bytes;
        snprintf(report->path, sizeof report->path, "%s", upload->manifest.path);
        *ret_report = *report;
    }
    dump_bytes_free(&upload->payload);
    dump_bytes_free(&upload->object);
}
