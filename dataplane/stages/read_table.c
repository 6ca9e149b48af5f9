#include "dataplane/stages/read_table.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "common/mutant.h"
#include "common/poison.h"
#include <maroon/error.h>

#define YOUNG_US (WIRE_READ_REPORT_US / 2) /* most reads end before they need a report */
#define CONFIRM_US (READ_TABLE_EXPIRY_US / 5)

int read_table_init(struct read_table *t, read_table_send send, void *context) {
    *t = (struct read_table){
        .send = send, .context = context, .slots = calloc(READ_TABLE_READS, sizeof *t->slots)};
    TAILQ_INIT(&t->open);
    TAILQ_INIT(&t->free);
    return t->slots ? 0 : MRN_ERR_NO_MEMORY;
}

void read_table_free(struct read_table *t) {
    for (uint32_t i = 0; i < t->used_count; i++)
        free(t->slots[i].response);
    free(t->slots);
    memset(t, 0, sizeof *t);
}

/* The slot that was used last is still in the cache. */
static struct read *take_slot(struct read_table *t) {
    struct read *read = TAILQ_FIRST(&t->free);
    if (read)
        TAILQ_REMOVE(&t->free, read, link);
    else if (t->used_count < READ_TABLE_READS)
        read = &t->slots[t->used_count++];
    return read;
}

struct read *read_table_open(struct read_table *t, uint64_t now_us, uint32_t gateway,
                             const struct wire_frame *frame) {
    struct read *read = take_slot(t);
    if (!read)
        return NULL;
    unpoison(read, sizeof *read);
    read->gateway = gateway;
    read->length_bytes = (uint16_t)(frame->length_bytes - sizeof read->head);
    read->prefix_bytes = 0;
    read->tracked = frame->flags & WIRE_READ_TRACKED;
    read->pulls = frame->flags & WIRE_READ_PULLS;
    memcpy(&read->head, frame->payload, sizeof read->head);
    memcpy(read->bytes, frame->payload + sizeof read->head, read->length_bytes);
    if (frame->kind == WIRE_READ_AS) {
        memcpy(&read->prefix_bytes, read->bytes, sizeof read->prefix_bytes);
        read->prefix_bytes += sizeof read->prefix_bytes;
    }
    atomic_store_explicit(&read->cancelled, false, memory_order_relaxed);
    read->is_open = true;
    read->confirmed_us = now_us;
    TAILQ_INSERT_TAIL(&t->open, read, link);
    return read;
}

void read_table_close(struct read_table *t, struct read *read) {
    assert(read->is_open);
    if (read->response) {
        atomic_fetch_sub(&t->kept_bytes, read->result.total_bytes);
        free(read->response);
        read->response = NULL;
    }
    read->is_open = read->is_kept = false;
    TAILQ_REMOVE(&t->open, read, link);
    TAILQ_INSERT_HEAD(&t->free, read, link);
    POISON_FROM(read, bytes);
}

static void cancel(struct read_table *t, struct read *read) {
    if (read->is_kept)
        read_table_close(t, read);
    else
        atomic_store_explicit(&read->cancelled, true, memory_order_relaxed);
}

static bool is_cancelled(const struct read *read) {
    return atomic_load_explicit(&read->cancelled, memory_order_relaxed);
}

/* ---- reports ---- */

static void report(const struct read_table *t, const struct read *read, uint8_t flags) {
    struct wire_read_pending pending = {.nonce = read->head.nonce,
                                        .slot = (uint32_t)(read - t->slots)};
    if (read->is_kept) {
        pending.epoch_seq = read->result.epoch_seq;
        pending.total_bytes = read->result.total_bytes;
    }
    t->send(t->context, read->gateway, WIRE_READ_PENDING, flags, &pending, sizeof pending, NULL, 0);
}

void read_table_report(struct read_table *t, uint64_t now_us, bool executes) {
    t->report_at_us = now_us + WIRE_READ_REPORT_US;
    for (struct read *read = TAILQ_FIRST(&t->open), *next; read; read = next) {
        const uint64_t quiet_us = now_us - read->confirmed_us;
        next = TAILQ_NEXT(read, link);
        if (quiet_us >= READ_TABLE_EXPIRY_US && !MUTANT(pending_never_expires))
            cancel(t, read);
        else if (read->pulls && quiet_us >= YOUNG_US && !is_cancelled(read) &&
                 (read->is_kept || executes || MUTANT(pending_reported_when_stalled)))
            report(t, read, quiet_us >= CONFIRM_US ? WIRE_READ_PENDING_CONFIRM : 0);
    }
}

/* ---- large responses ---- */

bool read_table_keep(struct read_table *t, struct read *read, const struct wire_read_result *result,
                     const uint8_t *bytes) {
    read->response = malloc(result->total_bytes);
    if (!read->response)
        return false;
    memcpy(read->response, bytes, result->total_bytes);
    read->result = *result;
    read->result.nonce = read->head.nonce;
    read->result.pulled = true;
    atomic_fetch_add(&t->kept_bytes, result->total_bytes);
    return true;
}

void read_table_offer(struct read_table *t, struct read *read) {
    if (is_cancelled(read)) {
        read_table_close(t, read);
        return;
    }
    assert(read->response);
    read->is_kept = true;
    report(t, read, 0);
}

static void send_pieces(const struct read_table *t, const struct read *read,
                        const struct wire_read_pull *pull) {
    struct wire_read_result head = read->result;
    for (uint64_t pieces = pull->pieces; pieces; pieces &= pieces - 1) {
        uint64_t piece = (uint64_t)pull->first_piece + (uint64_t)__builtin_ctzll(pieces);
        if (piece * WIRE_READ_PIECE_BYTES >= head.total_bytes)
            return;
        head.offset_bytes = (uint32_t)(piece * WIRE_READ_PIECE_BYTES);
        t->send(t->context, read->gateway, WIRE_READ_RESULT, 0, &head, sizeof head,
                read->response + head.offset_bytes, wire_read_piece_bytes(&head));
    }
}

void read_table_pull(struct read_table *t, uint64_t now_us, uint32_t gateway,
                     const struct wire_frame *frame) {
    struct wire_read_pull pull;
    memcpy(&pull, frame->payload, sizeof pull);
    struct read *read = pull.slot < t->used_count ? &t->slots[pull.slot] : NULL;
    if (!read || !read->is_open || read->gateway != gateway ||
        (read->head.nonce != pull.nonce && !MUTANT(pending_slot_unchecked)))
        return;
    read->confirmed_us = now_us;
    if (frame->flags & WIRE_READ_PULL_CANCEL)
        cancel(t, read);
    else if (read->is_kept)
        send_pieces(t, read, &pull);
}
