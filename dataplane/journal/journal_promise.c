#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "dataplane/journal/journal_state.h"

int journal_promise_open(struct journal *journal, char text[JOURNAL_TEXT_BYTES]) {
    struct journal_promise_file *file = &journal->promise;
    struct journal_dir *dir = &journal->keeper.dir;
    file->uncopied = file->unwritten = JOURNAL_POSITION_NONE;
    file->slot = aligned_alloc(JOURNAL_BLOCK_BYTES, sizeof *file->slot);
    if (!file->slot)
        return journal_say(text, MRN_ERR_NO_MEMORY, dir->path, "no memory");
    return journal_dir_open_promise(dir, file->slot, &file->fd, text);
}

void journal_promise_close(struct journal *journal) {
    if (journal->promise.fd >= 0)
        close(journal->promise.fd);
    free(journal->promise.slot);
}

void journal_promise_append(struct journal *journal, const struct journal_piece *record) {
    struct journal_promise_file *file = &journal->promise;
    assert(record->length_bytes <= sizeof file->newest.bytes);
    file->newest = (struct journal_promise){.length_bytes = record->length_bytes};
    memcpy(file->newest.bytes, record->bytes, record->length_bytes);
    if (file->uncopied == JOURNAL_POSITION_NONE)
        file->uncopied = journal->next;
    if (file->unwritten == JOURNAL_POSITION_NONE)
        file->unwritten = journal->next;
    file->is_due = true;
}

void journal_promise_write(struct journal *journal) {
    struct journal_promise_file *file = &journal->promise;
    assert(file->is_due && !file->is_writing);
    file->is_due = file->unwritten != JOURNAL_POSITION_NONE; /* for the other slot */
    file->unwritten = JOURNAL_POSITION_NONE;
    file->is_writing = true;
    file->slot->promise = file->newest;
    file->slot->version = journal->keeper.level;
    file->slot->update++;
    journal_store_seal(file->slot);
    const struct journal_write write = {.bytes = file->slot,
                                        .segment = UINT64_MAX,
                                        .offset = (uint64_t)file->index * JOURNAL_BLOCK_BYTES,
                                        .length_bytes = JOURNAL_BLOCK_BYTES,
                                        .fd = file->fd};
    journal_writer_start(&journal->writer, JOURNAL_PROMISE_WRITE, &write);
}

void journal_promise_written(struct journal *journal) {
    struct journal_promise_file *file = &journal->promise;
    file->is_writing = false;
    file->index = (file->index + 1) % JOURNAL_STORE_SLOTS;
    file->uncopied = file->unwritten;
}
