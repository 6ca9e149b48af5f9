#include "runtime/state/key_horizon.h"

#include <string.h>

#include "runtime/internal.h"

#define SLOT (SETTINGS_MAX - 1) /* no setting has this number */

static uint64_t horizon_us(const struct runtime *runtime) {
    return runtime_has(runtime, FEATURE_MARKED_CALLS) ? region_growth(runtime)->settings[SLOT] : 0;
}

static uint64_t span_us(const struct runtime *runtime, const struct schema_method *method) {
    return method != NULL && method->idempotency_span_s != 0
               ? method->idempotency_span_s * UINT64_C(1000000)
               : runtime->span_us;
}

void runtime_key_horizon_raise(struct runtime *runtime, uint64_t time_us) {
    if (runtime_has(runtime, FEATURE_MARKED_CALLS) && time_us > horizon_us(runtime))
        region_growth_change(runtime)->settings[SLOT] = time_us;
}

void runtime_key_horizon_settle(struct runtime *runtime, uint64_t wall_us) {
    const uint64_t logical_us = region(runtime)->logical_time_us;
    const uint64_t now_us = wall_us > logical_us ? wall_us : logical_us;
    if (now_us < horizon_us(runtime))
        region_growth_change(runtime)->settings[SLOT] = now_us;
}

/* Stored keys keep the span of their version, so even the newest may expire early. */
void runtime_key_horizon_activate(struct runtime *runtime, const struct schema *before,
                                  const struct schema *after) {
    for (uint32_t i = 0; before != NULL && after != NULL && i < after->method_count; i++) {
        const struct schema_method *method = &after->methods[i];
        for (uint32_t j = 0; j < before->method_count; j++) {
            const struct schema_method *old = &before->methods[j];
            if (span_us(runtime, method) > span_us(runtime, old) &&
                strcmp(method->name, old->name) == 0 && strcmp(method->service, old->service) == 0)
                runtime_key_horizon_raise(runtime, region(runtime)->logical_time_us);
        }
    }
}

/* The sender's clock is not this cluster's, so half of the time is left as a margin, and a first attempt
 * in the future counts like one in the past. */
bool runtime_key_horizon_covers(const struct runtime *runtime, const struct schema_method *method,
                                uint64_t first_attempt_us) {
    const uint64_t now_us = region(runtime)->logical_time_us;
    const uint64_t age_us =
        now_us > first_attempt_us ? now_us - first_attempt_us : first_attempt_us - now_us;
    return now_us > horizon_us(runtime) && age_us < (now_us - horizon_us(runtime)) / 2 &&
           age_us < span_us(runtime, method) / 2;
}
