/* The client's part in the nodes' budget for results: it reports what it has received, and sends again what they have deferred.
 *
 * Exactly once and in order: from the first deferred transaction on, the nodes defer the whole range, until a body has its own
 * offset as its mark. Deferred parts stay unanswered, so no mark passes them before they have all lost their ids. */
#include "gateway/core/internal.h"
#include "proto/minmax.h"

#define RESUME_FIRST_US 1000
#define RESUME_MAX_US 100000

/* The next call reports the mark at no cost, so a report waits for it unless the nodes keep much. */
#define REPORT_FROM_BYTES 4096
#define REPORT_WAIT_US 50000
#define REPORT_AT_ONCE_BYTES 262144

void gateway_deferral_note(struct gateway_core *c, uint64_t now_us, struct segment *s,
                           const struct part *p) {
    const uint32_t offset = wire_tx_offset(p->id), end = offset + p->parts_following + 1;
    if (!segment_is_deferring(s)) {
        c->resume_at_us = now_us + c->resume_wait_us;
        c->resume_wait_us = min_of(2 * c->resume_wait_us + RESUME_FIRST_US, RESUME_MAX_US);
    }
    s->deferred_from = offset < s->deferred_from ? offset : s->deferred_from;
    s->committed = end > s->committed ? end : s->committed;
}

/* An earlier transaction without an answer may be deferred too. And a range has no gaps, so the nodes need every body. */
static uint64_t resume_at_us(const struct gateway_core *c, const struct segment *s) {
    const uint64_t number = s->first_number + (s->deferred_from - s->first_offset);
    const bool is_first = c->low == number || MUTANT(client_deferred_overtaken);
    return is_first && c->sent == c->placed && s->committed >= s->next_offset ? c->resume_at_us
                                                                              : UINT64_MAX;
}

static void resume(struct gateway_core *c, struct segment *s) {
    const uint64_t from = s->first_number + (s->deferred_from - s->first_offset);
    for (uint64_t n = from; n < c->placed; n++) {
        struct part *p = part_at(c, n);
        if (p->first)
            event_tell(c, GATEWAY_CORE_DEFERRED, p);
        p->id = NO_ID;
        p->committed = false;
        p->try_count = 0;
    }

    s->first_number = c->sent = c->placed = from;
    s->first_offset = s->head = s->next_offset;
    s->deferred_from = UINT32_MAX;
    gateway_ranges_place(c);
}

static uint64_t report_at_us(const struct gateway_core *c) {
    if (c->unreported_bytes < REPORT_FROM_BYTES || !c->defers || c->low < c->end ||
        c->release != RELEASE_NONE)
        return UINT64_MAX;
    return c->unreported_bytes >= REPORT_AT_ONCE_BYTES ? 0 : c->answered_us + REPORT_WAIT_US;
}

uint64_t gateway_deferral_deadline_us(const struct gateway_core *c) {
    const struct segment *s = segment_now(c);
    if (!segment_is_usable(s) || s->given_up)
        return UINT64_MAX;
    return segment_is_deferring(s) ? resume_at_us(c, s) : report_at_us(c);
}

void gateway_deferral_tick(struct gateway_core *c, uint64_t now_us) {
    if (now_us < gateway_deferral_deadline_us(c))
        return;
    struct segment *s = segment_now(c);
    if (segment_is_deferring(s)) {
        resume(c, s);
        return;
    }

    /* A range without room is about to be closed, which frees its results too. */
    uint64_t id = 0;
    (void)gateway_ranges_fill(c, now_us, &id);
    c->unreported_bytes = 0;
}
