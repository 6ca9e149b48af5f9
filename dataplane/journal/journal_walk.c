#include "dataplane/journal/journal_walk.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

int journal_walk_open(const char *directory, uint64_t from, journal_follow_fn *each, void *context,
                      struct journal_walk **ret_walk, char text[JOURNAL_TEXT_BYTES]) {
    struct journal_walk *walk = calloc(1, sizeof *walk);
    if (!walk)
        return journal_say(text, MRN_ERR_NO_MEMORY, directory, "no memory");
    walk->fd = -1;
    walk->fd_segment = UINT64_MAX;
    walk->each = each;
    walk->context = context;
    int error = journal_dir_look(&walk->dir, directory, text);
    if (!error)
        error = journal_dir_load(&walk->dir, text);
    const struct journal_store_slot *store = &walk->dir.store;
    const uint64_t block_count = store->segment_bytes / JOURNAL_BLOCK_BYTES;
    const uint64_t room = block_count < JOURNAL_WALK_BLOCKS ? block_count : JOURNAL_WALK_BLOCKS;
    if (!error && !(walk->buffer = aligned_alloc(JOURNAL_BLOCK_BYTES, room * JOURNAL_BLOCK_BYTES)))
        error = journal_say(text, MRN_ERR_NO_MEMORY, directory, "no memory");
    if (error) {
        journal_walk_close(walk);
        return error;
    }
    walk->segment = from >> JOURNAL_PLACE_SEGMENT_SHIFT;
    walk->block = (uint32_t)from;
    if (walk->segment < store->segment_begin || !walk->block || walk->block >= block_count) {
        walk->segment = walk->segment < store->segment_begin ? store->segment_begin : walk->segment;
        walk->block = 1;
    }
    journal_scan_begin(&walk->scan, store);
    walk->has_position = walk->segment == store->segment_begin && walk->block == 1;
    walk->is_searching = !walk->has_position;
    walk->stable = store->stable_below;
    *ret_walk = walk;
    return 0;
}

void journal_walk_close(struct journal_walk *walk) {
    if (!walk)
        return;
    if (walk->fd >= 0)
        close(walk->fd);
    journal_dir_close(&walk->dir);
    free(walk->buffer);
    free(walk);
}

static int hand_out(void *context, enum journal_kind kind, uint64_t position, const uint8_t *bytes,
                    uint32_t length_bytes) {
    struct journal_walk *walk = context;
    (void)position;
    return walk->each(walk->context, kind, walk->place, bytes, length_bytes);
}

/* A write that is still in flight leaves a gap before later ones, which is no hole. */
static bool may_resume(const struct journal_walk *walk, const struct journal_block *block) {
    const struct journal_scan *scan = &walk->scan;
    return journal_scan_resumes(scan, block, walk->segment, walk->block) &&
           (!walk->has_position || scan->next < walk->stable || block->stable_below > scan->next ||
            block->first_position == scan->next || block->generation > scan->generation);
}

static int resume(struct journal_walk *walk, const struct journal_block *block) {
    const struct journal_interval hole = {walk->scan.next, block->first_position};
    const bool was_torn =
        block->generation > walk->scan.generation && block->stable_below <= hole.from;
    journal_scan_resume(&walk->scan, block);
    if (!walk->has_position || hole.from == hole.to || was_torn)
        return 0;
    return walk->each(walk->context, JOURNAL_HOLE, walk->place, (const uint8_t *)&hole,
                      sizeof hole);
}

static void enter_next_segment(struct journal_walk *walk) {
    walk->segment++;
    walk->block = 1;
}

/* At a block that does not follow. Returns false if the log ends there. Overwrites the buffer. */
static bool find_way_on(struct journal_walk *walk, const struct journal_block *block, char *text) {
    const struct journal_scan *scan = &walk->scan;
    bool goes_on = scan->next < walk->stable ||
                   journal_scan_is_broken(scan, block, walk->segment, walk->block);
    bool is_intact;
    int fd;
    if (!journal_dir_segment_as_is(&walk->dir, walk->segment + 1, &fd, &is_intact, text) &&
        fd >= 0) {
        (void)journal_dir_read(&walk->dir, fd, walk->segment + 1, 1, 1, walk->buffer);
        close(fd);
        if (journal_scan_follows(scan, walk->buffer, walk->segment + 1, 1, 1)) {
            enter_next_segment(walk);
            return true;
        }
        goes_on |= journal_block_good(walk->buffer, scan->incarnation, walk->segment + 1, 1);
    }
    walk->is_searching = goes_on;
    return goes_on;
}

static int open_segment(struct journal_walk *walk, char *text) {
    bool is_intact;
    if (walk->fd >= 0)
        close(walk->fd);
    walk->fd = -1;
    walk->fd_segment = walk->segment;
    return journal_dir_segment_as_is(&walk->dir, walk->segment, &walk->fd, &is_intact, text);
}

int journal_walk_step(struct journal_walk *walk, bool *ret_ended, char text[JOURNAL_TEXT_BYTES]) {
    const uint64_t block_count = walk->dir.store.segment_bytes / JOURNAL_BLOCK_BYTES;
    if (walk->block == block_count)
        enter_next_segment(walk);
    int error = walk->fd_segment == walk->segment ? 0 : open_segment(walk, text);
    *ret_ended = walk->fd < 0 && walk->segment >= walk->dir.store.segment_end;
    if (error || *ret_ended)
        return error;
    const uint64_t left = block_count - walk->block;
    const uint64_t count = left < JOURNAL_WALK_BLOCKS ? left : JOURNAL_WALK_BLOCKS;
    (void)journal_dir_read(&walk->dir, walk->fd, walk->segment, walk->block, count, walk->buffer);
    for (uint64_t i = 0; !error && i < count; i++, walk->block++) {
        const struct journal_block *block = &walk->buffer[i];
        if (!walk->has_position ||
            !journal_scan_follows(&walk->scan, block, walk->segment, walk->block, 0)) {
            if (!walk->is_searching) {
                *ret_ended = !find_way_on(walk, block, text);
                return 0;
            }
            if (!may_resume(walk, block))
                continue;
            error = resume(walk, block);
        }
        walk->has_position = true;
        walk->is_searching = false;
        if (block->first_offset == 0)
            walk->place = walk->segment << JOURNAL_PLACE_SEGMENT_SHIFT | walk->block;
        if (!error)
            error = journal_scan_take(&walk->scan, block, hand_out, walk);
    }
    return error;
}
