#include "ctl/import/import_batches.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "ctl/ctl_progress.h"
#include "ctl/import/import_reader.h"

#define BATCH_BYTES 49152 /* unless one row is longer */

/* Precedes a row in the spool. */
struct record {
    uint32_t line, length_bytes;
};

struct batch {
    struct buffer request;
    uint32_t lines[WIRE_IMPORT_ROWS_MAX];
    uint32_t count;
};

struct sender {
    struct import_gateway *gateway;
    const struct import_spool *spool;
    struct wire_import_rows head;
    size_t batch_max_bytes;
    uint64_t unread_rows;
    struct record next; /* its line is 0 if it has not been read */
    struct import_totals totals;
    bool failed;
    uint32_t failed_line; /* the lowest; 0: the failure is not a row's */
    char failure[REASON_TEXT_BYTES];
    struct batch batches[IMPORT_IN_FLIGHT];
};

FILE *import_temporary_file(void) {
    char path[CTL_LIST_BYTES];
    const char *directory = getenv("TMPDIR");
    directory = directory && *directory ? directory : "/var/tmp";
    snprintf(path, sizeof path, "%s/maroon-import-XXXXXX", directory);
    int fd = mkstemp(path);
    if (fd < 0) {
        fprintf(stderr, "maroonctl: cannot create a temporary file in %s: %s; set $TMPDIR\n",
                directory, strerror(errno));
        return NULL;
    }
    (void)unlink(path);
    return ctl_must(fdopen(fd, "w+"));
}

void import_spool_add(struct import_spool *spool, const struct import_row *row) {
    const struct record record = {(uint32_t)row->line, row->length_bytes};
    (void)fwrite(&record, sizeof record, 1, spool->file);
    (void)fwrite(row->bytes, 1, row->length_bytes, spool->file);
    spool->rows++;
}

size_t import_row_max_bytes(const struct wire_import_table *table) {
    return table->max_transaction_bytes - sizeof(struct wire_import_rows) - sizeof(uint32_t);
}

/* Batches complete in any order, so this keeps the failure that comes first in the file. */
static void fail(struct sender *sender, uint32_t line, const char *message) {
    if (sender->failed && (line == 0 || line > sender->failed_line))
        return;
    sender->failed = true;
    sender->failed_line = line;
    snprintf(sender->failure, sizeof sender->failure, "%s", message);
}

/* Returns false if the batch is full, or the spool cannot be read. */
static bool add_row(struct sender *sender, struct batch *batch) {
    FILE *file = sender->spool->file;
    struct record *next = &sender->next;
    if (next->line != 0 || fread(next, sizeof *next, 1, file) == 1) {
        const size_t more_bytes = sizeof next->length_bytes + next->length_bytes;
        if (batch->count > 0 && batch->request.length_bytes + more_bytes > sender->batch_max_bytes)
            return false;
        buffer_add(&batch->request, &next->length_bytes, sizeof next->length_bytes);
        uint8_t *to = buffer_reserve(&batch->request, next->length_bytes);
        if (fread(to, 1, next->length_bytes, file) == next->length_bytes) {
            batch->request.length_bytes += next->length_bytes;
            batch->lines[batch->count++] = next->line;
            next->line = 0;
            sender->unread_rows--;
            return true;
        }
    }
    fail(sender, 0, "cannot read the temporary file");
    return false;
}

/* Sends the rows that the batch still has or, if it has none, the next ones. */
static void send_batch(struct sender *sender, uint32_t slot) {
    struct batch *batch = &sender->batches[slot];
    if (batch->count == 0) {
        batch->request.length_bytes = 0;
        buffer_add(&batch->request, &sender->head, sizeof sender->head);
        while (!sender->failed && sender->unread_rows > 0 && batch->count < WIRE_IMPORT_ROWS_MAX &&
               add_row(sender, batch))
            ;
    }
    if (batch->count > 0 && !sender->failed)
        import_gateway_send(sender->gateway, slot, WIRE_IMPORT_ROWS, batch->request.bytes,
                            batch->request.length_bytes);
}

static void drop_rows(struct batch *batch, uint32_t count) {
    uint8_t *rows = batch->request.bytes + sizeof(struct wire_import_rows);
    size_t dropped_bytes = 0;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t length_bytes;
        memcpy(&length_bytes, rows + dropped_bytes, sizeof length_bytes);
        dropped_bytes += sizeof length_bytes + length_bytes;
    }
    batch->count -= count;
    batch->request.length_bytes -= dropped_bytes;
    memmove(rows, rows + dropped_bytes,
            batch->request.length_bytes - sizeof(struct wire_import_rows));
    memmove(batch->lines, batch->lines + count, batch->count * sizeof *batch->lines);
}

static void take_answer(struct sender *sender, const struct import_answer *answer) {
    struct batch *batch = &sender->batches[answer->slot];
    struct wire_import_counts counts = {0};
    if (!answer->ok) {
        fail(sender, answer->row >= 0 && answer->row < batch->count ? batch->lines[answer->row] : 0,
             answer->message);
        return;
    }
    if (answer->length_bytes == sizeof counts)
        memcpy(&counts, answer->bytes, sizeof counts);
    const uint64_t done = (uint64_t)counts.inserted + counts.replaced + counts.unchanged;
    if (done == 0 || done > batch->count) {
        fail(sender, 0, "the gateway's response is malformed");
        return;
    }
    sender->totals.inserted += counts.inserted;
    sender->totals.replaced += counts.replaced;
    sender->totals.unchanged += counts.unchanged;
    drop_rows(batch, (uint32_t)done);
    send_batch(sender, answer->slot);
}

bool import_batches_send(struct import_gateway *gateway, const struct wire_import_table *table,
                         uint32_t mode, const struct import_spool *spool,
                         struct import_totals *ret_totals) {
    struct import_answer answer;
    struct sender *sender = ctl_must(calloc(1, sizeof *sender));
    const struct import_totals *totals = &sender->totals;
    const char *label = mode & WIRE_IMPORT_DRY_RUN ? "Comparing" : "Importing";
    sender->gateway = gateway;
    sender->spool = spool;
    sender->head = (struct wire_import_rows){table->code, table->table, mode};
    sender->batch_max_bytes =
        table->max_transaction_bytes < BATCH_BYTES ? table->max_transaction_bytes : BATCH_BYTES;
    sender->unread_rows = spool->rows;
    if (fflush(spool->file) || ferror(spool->file) || fseek(spool->file, 0, SEEK_SET))
        fail(sender, 0, "cannot write the temporary file; free some space, or set $TMPDIR");
    for (uint32_t slot = 0; slot < IMPORT_IN_FLIGHT; slot++)
        send_batch(sender, slot);
    while (import_gateway_receive(gateway, &answer)) {
        take_answer(sender, &answer);
        ctl_progress(label, totals->inserted + totals->replaced + totals->unchanged, spool->rows,
                     "rows");
    }
    const bool done = !sender->failed;
    if (sender->failed_line != 0)
        fprintf(stderr, "maroonctl: %s: line %" PRIu32 ": %s\n", spool->source, sender->failed_line,
                sender->failure);
    else if (!done)
        fprintf(stderr, "maroonctl: %s\n", sender->failure);
    *ret_totals = *totals;
    for (uint32_t slot = 0; slot < IMPORT_IN_FLIGHT; slot++)
        free(sender->batches[slot].request.bytes);
    free(sender);
    return done;
}
