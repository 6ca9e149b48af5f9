/* Settings of the cluster, in the state. */
#include "runtime/internal.h"
#include "runtime/state/key_horizon.h"

#define WAS_SET 0 /* no setting has this number; its slot has a bit for each one that was set */

static uint32_t load_max_work(const struct runtime *runtime) {
    if (!runtime_has(runtime, FEATURE_METHOD_WORK))
        return 0;
    const uint64_t stored = region_growth(runtime)->settings[WIRE_SETTING_MAX_WORK];
    return stored != 0 ? (uint32_t)stored : WIRE_MAX_WORK_DEFAULT;
}

static void load_partitions(struct runtime *runtime) {
    const uint64_t *settings = region_growth(runtime)->settings;
    const bool has = runtime_has(runtime, FEATURE_PARTITIONS);
    const uint32_t count = has ? (uint32_t)settings[WIRE_SETTING_PARTITIONS] : 0;
    runtime->partition = has ? (uint32_t)settings[WIRE_SETTING_PARTITION] : 0;
    runtime->partitions = count > runtime->partition ? count : runtime->partition + 1;
}

void runtime_settings_load(struct runtime *runtime) {
    const struct runtime_config *config = &runtime->config;
    runtime->rules = (struct runtime_rules){
        .state_bytes = config->state_bytes,
        .results_kept = config->results_kept,
        .idempotency_keys = config->idempotency_slots,
        .idempotency_bytes = config->idempotency_bytes,
        .idempotency_span_s = config->idempotency_span_us / 1000000,
        .ranges_max = config->ranges_max,
        .ranges_retired_max = config->retired_max,
        .max_transaction_bytes = config->max_transaction_bytes,
    };
    runtime->span_us = config->idempotency_span_us;
    runtime->admits = runtime_has(runtime, FEATURE_ADMISSION);
    runtime->max_work = load_max_work(runtime);
    load_partitions(runtime);
    if (!runtime_grows(runtime))
        return;
#define WIRE_SETTING(number, field, name, least, greatest) \
    runtime->rules.field = region_growth(runtime)->settings[number];
#include "proto/wire_settings.def"
#undef WIRE_SETTING
    runtime->span_us = runtime->rules.idempotency_span_s * 1000000;
}

void runtime_settings_begin(struct runtime *runtime) {
    struct growth *growth = region_growth_change(runtime);
#define WIRE_SETTING(number, field, name, least, greatest) \
    growth->settings[number] = runtime->rules.field;
#include "proto/wire_settings.def"
#undef WIRE_SETTING
}

bool runtime_settings_hold(const struct runtime *runtime) {
    bool hold = true;
#define WIRE_SETTING(number, field, name, least, greatest) \
    hold &= region_growth(runtime)->settings[number] <= (greatest);
#include "proto/wire_settings.def"
#undef WIRE_SETTING
    return hold;
}

/* Sealed ranges that stay for ever, and those that may come to. */
static uint64_t retired_in_use(const struct runtime *runtime) {
    const struct expired_ranges *expired = &region_growth(runtime)->expired;
    uint64_t all = runtime_table_count(&runtime->retired), last = expired->next - expired->first;
    return all - (last < all ? last : all) + runtime_table_count(&runtime->ranges);
}

/* What is in use, below which the setting cannot go. */
static uint64_t in_use(const struct runtime *runtime, enum wire_setting setting) {
    switch (setting) {
    case WIRE_SETTING_state_bytes:
        return runtime->admits
                   ? runtime->rules.state_bytes - (uint64_t)runtime->state.budget_left_bytes
                   : runtime_growth_used_bytes(runtime);
    case WIRE_SETTING_results_kept:
        return runtime_has(runtime, FEATURE_LOWER_RESULTS_KEPT) ? 0 : runtime->rules.results_kept;
    case WIRE_SETTING_max_transaction_bytes: return runtime->rules.max_transaction_bytes;
    case WIRE_SETTING_ranges_max: return runtime_table_count(&runtime->ranges);
    case WIRE_SETTING_ranges_retired_max: return retired_in_use(runtime);
    case WIRE_SETTING_idempotency_keys: return runtime_key_store_count(runtime);
    case WIRE_SETTING_idempotency_bytes: return runtime_key_store_bytes(runtime);
    case WIRE_SETTING_idempotency_span_s: break;
    }
    return setting == WIRE_SETTING_PARTITIONS ? runtime->partitions : 0;
}

static bool busy(const struct runtime *runtime, enum wire_setting setting) {
    if (runtime_has(runtime, FEATURE_KEY_LOGS))
        return false;
    return (setting == WIRE_SETTING_idempotency_keys && runtime_rings_busy(runtime, false)) ||
           (setting == WIRE_SETTING_idempotency_bytes && runtime_rings_busy(runtime, true));
}

static uint64_t value_of(const struct runtime *runtime, enum wire_setting setting) {
    switch (setting) {
#define WIRE_SETTING(number, field, name, least, greatest) \
    case WIRE_SETTING_##field: return runtime->rules.field;
#include "proto/wire_settings.def"
#undef WIRE_SETTING
    }
    if (setting == WIRE_SETTING_MAX_WORK)
        return runtime->max_work != 0 ? runtime->max_work : WIRE_MAX_WORK_LEAST;
    if (setting == WIRE_SETTING_PARTITIONS)
        return runtime->partitions;
    return region_growth(runtime)->settings[setting];
}

void runtime_setting_fact(const struct runtime *runtime, enum wire_setting setting,
                          struct wire_setting_fact *ret_fact) {
    bool grows = runtime_grows(runtime);
    *ret_fact = (struct wire_setting_fact){
        .value = value_of(runtime, setting),
        .least = in_use(runtime, setting),
        .most = setting == WIRE_SETTING_max_transaction_bytes
                    ? runtime_context_transaction_most(runtime)
                    : wire_setting_most(setting, runtime_level(runtime)),
        .busy_s = grows && busy(runtime, setting) ? runtime->rules.idempotency_span_s : 0,
        .fixed = !grows || !runtime_has(runtime, wire_setting_feature(setting)),
        .was_set = region_growth(runtime)->settings[WAS_SET] >> setting & 1};
}

static int apply(struct runtime *runtime, enum wire_setting setting, uint64_t value) {
    switch (setting) {
    case WIRE_SETTING_state_bytes:
        runtime_growth_allow(runtime, runtime_growth_pages(runtime, value));
        break;
    case WIRE_SETTING_idempotency_keys:
    case WIRE_SETTING_idempotency_bytes:
        if (runtime_has(runtime, FEATURE_KEY_LOGS))
            break;
        return runtime_rings_change(runtime, setting == WIRE_SETTING_idempotency_bytes, value);
    case WIRE_SETTING_ranges_max:
        runtime_growth_allow_entries(runtime, &runtime->ranges, value);
        break;
    case WIRE_SETTING_ranges_retired_max:
        runtime_growth_allow_entries(runtime, &runtime->retired, value);
        break;
    case WIRE_SETTING_idempotency_span_s:
        if (value > runtime->rules.idempotency_span_s &&
            region(runtime)->logical_time_us > runtime->span_us)
            runtime_key_horizon_raise(runtime, region(runtime)->logical_time_us - runtime->span_us);
        break;
    case WIRE_SETTING_max_transaction_bytes:
    case WIRE_SETTING_results_kept: break;
    }
    return 0;
}

int runtime_setting(struct runtime *runtime, uint16_t number, uint64_t value) {
    const struct wire_setting_spec *spec = wire_setting_of_number(number);
    struct wire_setting_fact fact;
    char text[WIRE_SETTING_TEXT_BYTES];
    if (spec == NULL)
        return MRN_ERR_INVALID;
    runtime_setting_fact(runtime, spec->setting, &fact);
    bool marks = runtime_has(runtime, FEATURE_MEMORY_BUDGET);
    if (marks)
        region_growth_change(runtime)->settings[WAS_SET] |= UINT64_C(1) << spec->setting;
    if (number & WIRE_SETTING_INITIAL && (!marks || fact.was_set || value < fact.value))
        return 0;
    const bool founds =
        number == (WIRE_SETTING_PARTITION | WIRE_SETTING_INITIAL) && value <= spec->greatest;
    number = (uint16_t)spec->setting;
    if (!founds &&
        wire_setting_refused(spec, &fact, value, text)) { /* it was looked at before: a race */
        runtime->counters.controls_ignored++;
        return 0;
    }
    if (value == region_growth(runtime)->settings[number])
        return 0;
    int error = apply(runtime, spec->setting, value);
    if (error != 0)
        return error;
    region_growth_change(runtime)->settings[number] = value;
    error = runtime_growth_load(runtime);
    runtime_growth_stay_ahead(runtime);
    return error;
}

void runtime_setting_raise(struct runtime *runtime, enum wire_setting setting, uint64_t value) {
    const uint64_t greatest = wire_setting_of_number((uint16_t)setting)->greatest;
    assert(value >= region_growth(runtime)->settings[setting]);
    region_growth_change(runtime)->settings[setting] = value < greatest ? value : greatest;
}
