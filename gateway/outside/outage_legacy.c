#include "gateway/outside/outage_legacy.h"

#include "gateway/outside/internal.h"
#include "proto/levels.h"

void outage_legacy_begin(struct outside_call *call) {
    struct outage_legacy *legacy = &call->queue->legacy;
    if (legacy->outage.probing && !legacy->probe)
        legacy->probe = call;
}

void outage_legacy_end(struct outside_call *call) {
    if (call->queue->legacy.probe == call)
        call->queue->legacy.probe = NULL;
}

void outage_legacy_count(struct outside_call *call, const struct outcome_verdict *verdict) {
    struct outage_legacy *legacy = &call->queue->legacy;
    if (call->is_paced)
        legacy->outage = (struct outcome_outage){0};
    else
        outcome_outage_add(&legacy->outage, &call->policy,
                           verdict->outdated ? OUTCOME_TURNED_AWAY : verdict->class,
                           outside_now_ms(call->of));
    if (!legacy->outage.probing)
        legacy->probe = NULL;
}

uint64_t outage_legacy_delay_ms(const struct outside_call *call) {
    const struct outage_legacy *legacy = &call->queue->legacy;
    const uint64_t due_ms = legacy->outage.probe_ms, now_ms = outside_now_ms(call->of);
    const bool waits = call == legacy->probe && call->policy.wait_for_s && due_ms > now_ms &&
                       !level_has(call->external->level, FEATURE_LINES);
    return waits ? due_ms - now_ms : 0;
}
