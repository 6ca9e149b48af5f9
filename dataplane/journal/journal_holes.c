#include "dataplane/journal/journal_holes.h"

void journal_holes_add(struct journal_holes *holes, struct journal_interval hole) {
    if (hole.from >= hole.to)
        return;
    if (holes->hole_count == JOURNAL_HOLES_MAX)
        holes->holes[JOURNAL_HOLES_MAX - 1].to = hole.to;
    else
        holes->holes[holes->hole_count++] = hole;
}

void journal_holes_skip(struct journal_holes *holes, struct journal_interval skip) {
    const struct journal_holes before = *holes;
    *holes = (struct journal_holes){0};
    for (uint32_t i = 0; i < before.skip_count; i++) {
        const struct journal_interval old = before.skips[i];
        if (old.to < skip.from || old.from > skip.to) {
            holes->skips[holes->skip_count++] = old;
            continue;
        }
        skip.from = old.from < skip.from ? old.from : skip.from;
        skip.to = old.to > skip.to ? old.to : skip.to;
    }
    if (holes->skip_count == JOURNAL_HOLES_MAX) {
        journal_holes_add(holes, (struct journal_interval){0, skip.to});
        return;
    }
    holes->skips[holes->skip_count++] = skip;
    for (uint32_t i = 0; i < before.hole_count; i++) {
        struct journal_interval hole = before.holes[i];
        if (hole.from >= skip.from && hole.from < skip.to)
            hole.from = skip.to;
        journal_holes_add(holes, hole);
    }
}

bool journal_holes_covers(const struct journal_holes *holes, struct journal_interval interval) {
    for (uint32_t i = 0; i < holes->skip_count; i++)
        if (holes->skips[i].from <= interval.from && interval.to <= holes->skips[i].to)
            return true;
    return false;
}
