/* The keeper reads the stable part of the journal again and again, a step in each round, so that
 * damage is found while the node can still repair it from memory. */
#include <string.h>

#include "dataplane/journal/journal_keeper.h"
#include "dataplane/journal/journal_walk.h"

#define PAUSE_ROUNDS 10  /* between two passes */
#define HURRIED_STEPS 32 /* in a round */

static void report(struct journal_keeper *keeper, struct journal_interval hole) {
    struct journal_scrub *scrub = &keeper->scrub;
    keeper->dir.suspect_below = scrub->walk->segment + 1;
    if (scrub->found_count < JOURNAL_HOLES_MAX)
        scrub->found[scrub->found_count++] = hole;
    else
        scrub->found[JOURNAL_HOLES_MAX - 1].to = hole.to;
}

static int take_record(void *keeper, enum journal_kind kind, uint64_t place, const uint8_t *bytes,
                       uint32_t length_bytes) {
    struct journal_interval hole;
    (void)place, (void)length_bytes;
    if (kind == JOURNAL_HOLE) {
        memcpy(&hole, bytes, sizeof hole);
        report(keeper, hole);
    }
    return 0;
}

/* The producer may be writing the promise file, so one failed read proves nothing. */
static bool has_bad_slot(struct journal_dir *dir, const char *name) {
    for (int attempt = 0; attempt < 2; attempt++)
        if (journal_dir_slots_intact(dir, name))
            return false;
    return true;
}

static void begin_pass(struct journal_keeper *keeper) {
    char text[JOURNAL_TEXT_BYTES];
    const bool store_is_bad = has_bad_slot(&keeper->dir, "store");
    if (store_is_bad)
        (void)journal_dir_save(&keeper->dir, text); /* if it fails, so does the next pass */
    if (journal_walk_open(keeper->dir.path, 0, take_record, keeper, &keeper->scrub.walk, text))
        return;
    if (store_is_bad || has_bad_slot(&keeper->dir, "promise"))
        report(keeper, (struct journal_interval){0, 0});
}

/* Returns false at the end of the pass. */
static bool step(struct journal_keeper *keeper) {
    struct journal_walk *walk = keeper->scrub.walk;
    char text[JOURNAL_TEXT_BYTES];
    bool ended;
    const uint64_t stable = __atomic_load_n(&keeper->stable, __ATOMIC_ACQUIRE);
    if (walk->scan.next >= stable || walk->segment < keeper->dir.store.segment_begin)
        return false;
    walk->stable = stable;
    walk->dir.store.segment_end = keeper->dir.store.segment_end;
    if (journal_walk_step(walk, &ended, text))
        return false;
    ended |= walk->segment > __atomic_load_n(&keeper->in_use, __ATOMIC_ACQUIRE);
    if (ended && walk->scan.next < stable)
        report(keeper, (struct journal_interval){walk->scan.next, stable});
    return !ended;
}

void journal_scrub_round(struct journal_keeper *keeper) {
    struct journal_scrub *scrub = &keeper->scrub;
    const bool hurries = __atomic_load_n(&scrub->hurries, __ATOMIC_RELAXED);
    if (!journal_store_repairs(&keeper->dir.store) ||
        __atomic_load_n(&scrub->has_found, __ATOMIC_ACQUIRE) ||
        (!scrub->walk && ++scrub->paused_rounds < PAUSE_ROUNDS && !hurries))
        return;
    scrub->found_count = 0;
    if (!scrub->walk)
        begin_pass(keeper);
    bool goes_on = scrub->walk != NULL;
    for (uint32_t i = 0; goes_on && i < (hurries ? HURRIED_STEPS : 1); i++)
        goes_on = step(keeper);
    if (scrub->found_count)
        __atomic_store_n(&scrub->has_found, true, __ATOMIC_RELEASE);
    if (goes_on)
        return;
    journal_walk_close(scrub->walk);
    scrub->walk = NULL;
    scrub->paused_rounds = 0;
    __atomic_store_n(&scrub->passes, scrub->passes + 1, __ATOMIC_RELAXED);
    if (hurries)
        __atomic_store_n(&scrub->hurries, false, __ATOMIC_RELAXED);
}
