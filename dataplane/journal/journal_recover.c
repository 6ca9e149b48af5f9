#include "dataplane/journal/journal_recover.h"

#include <errno.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/mutant.h"
#include "dataplane/journal/journal_keeper.h"

#define CHUNK_BLOCKS 256u

/* Reads blocks of one segment through a buffer. */
struct reader {
    struct journal_dir *dir;
    int fd; /* -1: no segment open */
    uint64_t segment, block_count;
    uint64_t first, count;    /* blocks in the buffer */
    int bad_errno;            /* of the last block that could not be read */
    bool repairs;             /* journal_store_repairs */
    bool is_intact;           /* the open segment has its size and its header */
    struct journal_end blame; /* the block that does not follow, to be named */
    struct journal_block *buffer;
    struct journal_block *peek; /* one more, for the next segment's first block */
};

static int reader_init(struct reader *reader, struct journal_dir *dir) {
    *reader = (struct reader){.dir = dir, .fd = -1, .repairs = journal_store_repairs(&dir->store)};
    reader->block_count = dir->store.segment_bytes / JOURNAL_BLOCK_BYTES;
    const uint64_t room = reader->block_count < CHUNK_BLOCKS ? reader->block_count : CHUNK_BLOCKS;
    reader->buffer = aligned_alloc(JOURNAL_BLOCK_BYTES, (room + 1) * JOURNAL_BLOCK_BYTES);
    reader->peek = reader->buffer + room;
    return reader->buffer ? 0 : MRN_ERR_NO_MEMORY;
}

static void reader_close(struct reader *reader) {
    if (reader->fd >= 0)
        close(reader->fd);
    reader->fd = -1;
}

static int open_segment(struct reader *reader, uint64_t segment, int *ret_fd, bool *ret_is_intact,
                        char *text) {
    return reader->repairs
               ? journal_dir_segment_as_is(reader->dir, segment, ret_fd, ret_is_intact, text)
               : journal_dir_segment(reader->dir, segment, ret_fd, text);
}

static int reader_open(struct reader *reader, uint64_t segment, char *text) {
    if (reader->fd >= 0 && segment == reader->segment)
        return 0;
    reader_close(reader);
    reader->segment = segment;
    reader->count = 0;
    return open_segment(reader, segment, &reader->fd, &reader->is_intact, text);
}

/* The block, valid until the next call. */
static const struct journal_block *reader_block(struct reader *reader, uint64_t block) {
    if (block < reader->first || block >= reader->first + reader->count) {
        uint64_t left = reader->block_count - block;
        reader->first = block;
        reader->count = left < CHUNK_BLOCKS ? left : CHUNK_BLOCKS;
        int number = journal_dir_read(reader->dir, reader->fd, reader->segment, block,
                                      reader->count, reader->buffer);
        reader->bad_errno = number ? number : reader->bad_errno;
    }
    return &reader->buffer[block - reader->first];
}

/* Does the log go on in the next segment, although this one has blocks left? */
static int goes_on(struct reader *reader, const struct journal_scan *scan, uint64_t next,
                   char *text, int *ret_error) {
    bool is_intact;
    int fd;
    if (next >= reader->dir->store.segment_end)
        return 0;
    *ret_error = open_segment(reader, next, &fd, &is_intact, text);
    if (*ret_error)
        return 0;
    int number = journal_dir_read(reader->dir, fd, next, 1, 1, reader->peek);
    if (fd >= 0)
        close(fd);
    if (number)
        reader->bad_errno = number;
    return journal_scan_follows(scan, reader->peek, next, 1, 1);
}

static int say_malformed(struct reader *reader, const struct journal_end *end, char *text) {
    char name[32];
    journal_segment_name(name, end->segment);
    return journal_say(text, MRN_ERR_CORRUPT, reader->dir->path,
                       "file %s, offset %" PRIu64 ": an intact block holds a malformed record",
                       name, end->block * JOURNAL_BLOCK_BYTES);
}

/* Where records go. */
struct sink {
    journal_replay_fn *replay;
    void *replay_context;
    journal_enter_fn *enter;
    void *enter_context;
};

/* Reads from *end to the first block that does not follow. `resumes`: the first is known to. */
static int read_log(struct reader *reader, struct journal_scan *scan, const struct sink *sink,
                    bool resumes, struct journal_end *end, char *text) {
    const struct journal_store_slot *store = &reader->dir->store;
    for (; end->segment < store->segment_end; end->segment++, end->block = 1) {
        int error = reader_open(reader, end->segment, text);
        if (error)
            return error;
        if (!resumes)
            sink->enter(sink->enter_context, end->segment, scan->next);
        int full = 1;
        for (; full && end->block < reader->block_count; end->block++, resumes = false) {
            const struct journal_block *block = reader_block(reader, end->block);
            if (!resumes && !journal_scan_follows(scan, block, end->segment, end->block, 0)) {
                full = 0;
                break;
            }
            error = journal_scan_take(scan, block, sink->replay, sink->replay_context);
            if (error && error == scan->replay_error)
                return journal_say(text, error, reader->dir->path,
                                   "the record at position %" PRIu64 " was refused: %s",
                                   scan->next - 1, mrn_error_text(error));
            if (error)
                return say_malformed(reader, end, text);
        }
        int follows = goes_on(reader, scan, end->segment + 1, text, &error);
        reader->blame = *end;
        if (end->segment + 1 < store->segment_end &&
            (full || journal_block_unwritten(reader_block(reader, end->block))))
            reader->blame = (struct journal_end){.segment = end->segment + 1, .block = 1};
        if (error || !follows) /* a full segment ends one past its last block */
            return error;
    }
    return 0;
}

/* Looks at everything from the end on. The write at the end may be the first one of the next
 * segment: then this one's rest stays as it is, and the broken block lies there. */
static int survey(struct reader *reader, struct journal_scan *scan, const struct journal_end *end,
                  char *text) {
    uint64_t block = end->block;
    scan->torn_segment = end->segment;
    scan->torn_block = end->block;
    for (uint64_t segment = end->segment; segment < reader->dir->store.segment_end; segment++) {
        int error = reader_open(reader, segment, text);
        if (error)
            return error;
        bool at_end = segment == end->segment, behind = segment == end->segment + 1;
        if (block < reader->block_count && !scan->cut_blocks && (at_end || behind)) {
            scan->cut_blocks +=
                journal_scan_is_broken(scan, reader_block(reader, block), segment, block);
            if (scan->cut_blocks && !scan->record_length) {
                scan->torn_segment = segment;
                scan->torn_block = block;
            }
        }
        for (; block < reader->block_count; block++)
            journal_scan_survey(scan, reader_block(reader, block), segment, block);
        block = 1;
    }
    return 0;
}

static int say_damage(const struct reader *reader, const struct journal_scan *scan, char *text) {
    char name[32];
    journal_segment_name(name, reader->blame.segment);
    return journal_say(text, MRN_ERR_CORRUPT, reader->dir->path,
                       "file %s, offset %" PRIu64 ": bad block (%s), but positions below %" PRIu64
                       " were stable and the log is readable only below %" PRIu64 JOURNAL_ADVICE,
                       name, reader->blame.block * JOURNAL_BLOCK_BYTES,
                       reader->bad_errno ? strerror(reader->bad_errno) : "checksum or order",
                       scan->stable_floor, scan->next);
}

/* Below level 9: a torn tail is cut, and any other damage is an error. */
static int read_strictly(struct reader *reader, struct journal_scan *scan, const struct sink *sink,
                         struct journal_end *end, char *text) {
    int error = read_log(reader, scan, sink, false, end, text);
    const int bad_errno = reader->bad_errno;
    if (!error)
        error = survey(reader, scan, end, text);
    reader->bad_errno = bad_errno;
    return error || journal_scan_torn(scan) ? error : say_damage(reader, scan, text);
}

/* ---- from level 9 ---- */

/* Moves *end to the next block at which the log resumes, if there is one. */
static int find_resumption(struct reader *reader, struct journal_scan *scan,
                           const struct sink *sink, struct journal_end *end, bool *ret_found,
                           char *text) {
    uint64_t block = end->block;
    *ret_found = false;
    for (uint64_t segment = end->segment; segment < reader->dir->store.segment_end; segment++) {
        int error = reader_open(reader, segment, text);
        if (error)
            return error;
        if (segment > end->segment)
            sink->enter(sink->enter_context, segment, scan->next);
        for (; block < reader->block_count; block++) {
            if (!journal_scan_resumes(scan, reader_block(reader, block), segment, block))
                continue;
            journal_scan_resume(scan, reader_block(reader, block));
            *end = (struct journal_end){.segment = segment, .block = block};
            *ret_found = true;
            return 0;
        }
        block = 1;
    }
    return 0;
}

/* Looks at each block where the next write may have gone. New writes start in a segment after all
 * damage, so that nothing is overwritten. */
static int judge_tail(struct reader *reader, struct journal_scan *scan, struct journal_end *end,
                      char *text) {
    const struct journal_end last = *end;
    const uint64_t segment_end = reader->dir->store.segment_end;
    bool is_torn = scan->record_length != 0;
    for (uint64_t segment = last.segment; segment < segment_end; segment++) {
        const uint64_t block = segment == last.segment ? last.block : 1;
        int error = reader_open(reader, segment, text);
        if (error)
            return error;
        const struct journal_block *next =
            block < reader->block_count ? reader_block(reader, block) : NULL;
        /* One that continues the log was unreadable a moment ago. */
        const bool is_broken =
            next &&
            (journal_scan_is_broken(scan, next, segment, block) ||
             (journal_scan_resumes(scan, next, segment, block) && !MUTANT(repair_readings_differ)));
        const bool was_in_use = segment + JOURNAL_AHEAD < segment_end;
        if (is_broken && !reader->is_intact && was_in_use && scan->stable_floor <= scan->next)
            scan->stable_floor = scan->next + 1; /* a crash neither truncates nor deletes a file */
        is_torn |= is_broken;
        if (is_broken || !reader->is_intact)
            *end = (struct journal_end){.segment = segment + 1, .block = 1};
    }
    if (!is_torn && scan->stable_floor <= scan->next)
        return 0;
    if (end->segment == last.segment && last.segment < segment_end)
        *end = (struct journal_end){.segment = last.segment + 1, .block = 1};
    end->has_hole = true;
    const uint64_t to = scan->stable_floor > scan->next ? scan->stable_floor : scan->next + 1;
    journal_holes_add(&scan->holes, (struct journal_interval){scan->next, to});
    scan->torn_segment = last.segment;
    scan->torn_block = last.block;
    scan->cut_blocks = 1;
    return 0;
}

static int read_past_holes(struct reader *reader, struct journal_scan *scan,
                           const struct sink *sink, struct journal_end *end, char *text) {
    struct journal_end blame = {0};
    int error = 0, bad_errno = 0;
    for (bool resumes = false, more = true; !error && more; resumes = true) {
        error = read_log(reader, scan, sink, resumes, end, text);
        if (!scan->holes.hole_count) { /* the next hole will be the first that is not covered */
            blame = reader->blame;
            bad_errno = reader->bad_errno;
        }
        if (!error)
            error = find_resumption(reader, scan, sink, end, &more, text);
        if (more)
            reader->dir->suspect_below = end->segment + 1;
    }
    const uint64_t last_segment = end->segment;
    if (!error)
        error = judge_tail(reader, scan, end, text);
    if (end->segment > last_segment)
        reader->dir->suspect_below = end->segment;
    char name[32];
    journal_segment_name(name, blame.segment);
    if (!error && scan->holes.hole_count)
        (void)journal_say(text, 0, reader->dir->path, "file %s, offset %" PRIu64 ": bad block (%s)",
                          name, blame.block * JOURNAL_BLOCK_BYTES,
                          bad_errno ? strerror(bad_errno) : "checksum or order");
    return error;
}

int journal_recover(struct journal_dir *dir, struct journal_scan *scan, journal_replay_fn *replay,
                    void *replay_context, journal_enter_fn *enter, void *enter_context,
                    struct journal_end *ret_end, char text[JOURNAL_TEXT_BYTES]) {
    const struct sink sink = {replay, replay_context, enter, enter_context};
    struct journal_end end = {.segment = dir->store.segment_begin, .block = 1};
    struct reader reader;
    if (reader_init(&reader, dir))
        return journal_say(text, MRN_ERR_NO_MEMORY, dir->path, "no memory");
    journal_scan_begin(scan, &dir->store);
    /* One more than the store knows is there when a crash came between its making and its entry. */
    for (int fd; !journal_dir_segment(dir, dir->store.segment_end, &fd, text);) {
        close(fd);
        dir->store.segment_end++;
    }
    int error =
        (reader.repairs ? read_past_holes : read_strictly)(&reader, scan, &sink, &end, text);
    reader_close(&reader);
    free(reader.buffer);
    if (!error)
        *ret_end = end;
    return error;
}
