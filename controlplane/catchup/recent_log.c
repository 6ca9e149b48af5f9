#include "controlplane/catchup/recent_log.h"

#include <stdlib.h>
#include <string.h>

#include "proto/wire_record.h"

#define CHUNK_BYTES ((size_t)256 << 10) /* unless one epoch is larger */

struct log_chunk *log_chunk_retain(struct log_chunk *chunk) {
    chunk->references++;
    return chunk;
}

void log_chunk_release(struct log_chunk *chunk) {
    if (chunk && !--chunk->references)
        free(chunk);
}

size_t log_chunk_offset(const struct log_chunk *chunk, uint64_t epoch) {
    size_t offset = 0;
    for (uint64_t at = chunk->first_epoch; at < epoch; at++) {
        struct wire_record_head head;
        memcpy(&head, chunk->records + offset, sizeof head);
        offset += head.record_bytes;
    }
    return offset;
}

static void drop_oldest(struct recent_log *log) {
    struct log_chunk *chunk = log->oldest;
    log->oldest = chunk->next;
    if (log->newest == chunk)
        log->newest = NULL;
    log->bytes -= sizeof *chunk + chunk->bytes;
    chunk->next = NULL;
    log_chunk_release(chunk);
}

void recent_log_clear(struct recent_log *log) {
    while (log->oldest)
        drop_oldest(log);
}

static void append(struct recent_log *log, struct log_chunk *chunk) {
    if (log->newest && log->newest->last_epoch + 1 != chunk->first_epoch)
        recent_log_clear(log);
    while (log->oldest && log->bytes + chunk->bytes > RECENT_LOG_BYTES)
        drop_oldest(log);
    *(log->newest ? &log->newest->next : &log->oldest) = chunk;
    log->newest = chunk;
    log->bytes += sizeof *chunk + chunk->bytes;
}

static uint64_t epoch_of(const uint8_t *record) {
    struct wire_epoch_head head;
    memcpy(&head, record + sizeof(struct wire_record_head), sizeof head);
    return head.seq;
}

/* NULL if the tap is empty, or there is no memory. */
static struct log_chunk *take_chunk(struct epoch_tap *tap) {
    uint32_t record_bytes;
    const uint8_t *record = epoch_tap_peek(tap, &record_bytes);
    if (!record)
        return NULL;
    size_t capacity_bytes = atomic_load(&tap->head) - atomic_load(&tap->tail);
    if (capacity_bytes > CHUNK_BYTES)
        capacity_bytes = record_bytes > CHUNK_BYTES ? record_bytes : CHUNK_BYTES;
    struct log_chunk *chunk = malloc(sizeof *chunk + capacity_bytes);
    if (!chunk)
        return NULL;
    uint64_t first = epoch_of(record);
    *chunk = (struct log_chunk){.references = 1, .first_epoch = first, .last_epoch = first - 1};
    while (record && chunk->bytes + record_bytes <= capacity_bytes &&
           epoch_of(record) == chunk->last_epoch + 1) {
        memcpy(chunk->records + chunk->bytes, record, record_bytes);
        chunk->bytes += record_bytes;
        chunk->last_epoch++;
        epoch_tap_consume(tap, record_bytes);
        record = epoch_tap_peek(tap, &record_bytes);
    }
    struct log_chunk *trimmed = realloc(chunk, sizeof *chunk + chunk->bytes);
    return trimmed ? trimmed : chunk;
}

bool recent_log_fill(struct recent_log *log, struct epoch_tap *tap) {
    uint64_t end = atomic_load(&tap->head);
    bool any = false;
    for (struct log_chunk *chunk; atomic_load(&tap->tail) < end && (chunk = take_chunk(tap));) {
        append(log, chunk);
        any = true;
    }
    return any;
}

struct log_chunk *recent_log_find(const struct recent_log *log, uint64_t epoch) {
    if (!log->oldest || epoch < log->oldest->first_epoch || epoch > log->newest->last_epoch)
        return NULL;
    struct log_chunk *chunk = epoch >= log->newest->first_epoch ? log->newest : log->oldest;
    while (chunk->last_epoch < epoch)
        chunk = chunk->next;
    return chunk;
}
