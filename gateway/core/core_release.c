/* Giving back all ranges when a connection closes; see gateway_core_release. */
#include "gateway/core/internal.h"

#include <maroon/code.h>

#define DRAIN_US 250000
#define SEAL_IDLE_US \
    100000 /* no outcome depends on the seal, and the lease ends the range anyway */
#define CLOSE_FIRST_US 2000 /* nodes report a seal only in response to another RANGE_CLOSE */

void gateway_core_release(struct gateway_core *c, uint64_t now_us) {
    if (c->release != RELEASE_NONE)
        return;
    c->release = RELEASE_DRAINING;
    c->release_at_us = now_us + DRAIN_US;
}

bool gateway_core_is_released(const struct gateway_core *c) {
    return c->release == RELEASE_DONE;
}

static void start_sealing(struct gateway_core *c, uint64_t now_us) {
    const bool is_idle = c->low == c->sent;
    if (is_idle && c->low == c->placed && c->low < c->kept_until)
        segment_now(c)->live = false; /* its results stay until its lease expires */
    for (uint32_t i = 0; i < c->segment_count; i++)
        segment_at(c, i)->given_up = true;
    gateway_ranges_close(c, CLOSE_FIRST_US);
    c->release = RELEASE_SEALING;
    c->release_at_us = now_us + (is_idle ? SEAL_IDLE_US : GATEWAY_CORE_RELEASE_US - DRAIN_US);
}

/* A seal takes back the ids of the parts that it cuts off, so they count as unsent again. */
static void end_outstanding(struct gateway_core *c) {
    static const char UNSENT[] = "not executed: the connection was closed";
    static const char UNKNOWN[] =
        "the connection was closed before the outcome of this call was known";
    for (uint64_t n = c->low; n < c->end; n++) {
        struct part *p = part_at(c, n);
        if (!p->first || p->answered)
            continue;
        const bool was_sent = n < c->sent && !MUTANT(client_doubt_aborted);
        const struct gateway_core_done done = {
            .user = p->user,
            .id = p->id,
            .code = was_sent ? GATEWAY_CORE_DOUBT : MRN_CODE_ABORTED,
            .bytes = (const uint8_t *)(was_sent ? UNKNOWN : UNSENT),
            .length_bytes = was_sent ? sizeof UNKNOWN - 1 : sizeof UNSENT - 1};
        p->answered = true;
        report_done(c, &done);
    }
    /* Late frames find no range, and so no transaction. */
    c->low = c->sent = c->placed = c->end;
    c->segment_count = 0;
    c->next_range = WIRE_RANGE_NONE;
}

static bool holds_range(const struct gateway_core *c) {
    for (uint32_t i = 0; i < c->segment_count; i++)
        if (segment_at(c, i)->live)
            return true;
    return c->next_range != WIRE_RANGE_NONE || c->is_asking;
}

uint64_t gateway_release_deadline_us(const struct gateway_core *c) {
    switch (c->release) {
    case RELEASE_DRAINING: return c->low == c->end ? 0 : c->release_at_us;
    case RELEASE_SEALING: return c->low == c->sent && !holds_range(c) ? 0 : c->release_at_us;
    case RELEASE_NONE:
    case RELEASE_DONE: break;
    }
    return UINT64_MAX;
}

void gateway_release_tick(struct gateway_core *c, uint64_t now_us) {
    if (c->release == RELEASE_DRAINING && now_us >= gateway_release_deadline_us(c))
        start_sealing(c, now_us);
    if (c->release == RELEASE_SEALING && now_us >= gateway_release_deadline_us(c)) {
        c->is_asking = false;
        gateway_ranges_tick(c, now_us); /* gives back a range that has only just been granted */
        c->release = RELEASE_DONE;
        c->left = true;
        end_outstanding(c);
    }
}
