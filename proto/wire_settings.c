#include "proto/wire_settings.h"

#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "proto/wire.h"

static const struct wire_setting_spec SPECS[] = {
#define WIRE_SETTING(number, field, name, least, greatest) \
    {WIRE_SETTING_##field, name, UINT64_C(least), UINT64_C(greatest)},
#include "proto/wire_settings.def"
#undef WIRE_SETTING
    {WIRE_SETTING_DUMP_KEEP, "dump-keep", 0, UINT32_MAX},
    {WIRE_SETTING_MAX_WORK, "max-work", WIRE_MAX_WORK_LEAST, UINT32_MAX},
    {WIRE_SETTING_PARTITION, "partition", 0, WIRE_PARTITIONS_MAX - 1},
    {WIRE_SETTING_PARTITIONS, "partitions", 1, WIRE_PARTITIONS_MAX},
};

const struct wire_setting_spec *wire_setting_at(uint32_t place) {
    return place < sizeof SPECS / sizeof SPECS[0] ? &SPECS[place] : NULL;
}

uint32_t wire_setting_index(enum wire_setting setting) {
    return (uint32_t)(wire_setting_of_number((uint16_t)setting) - SPECS);
}

const struct wire_setting_spec *wire_setting_of_number(uint16_t number) {
    const struct wire_setting_spec *spec;
    for (uint32_t i = 0; (spec = wire_setting_at(i)) != NULL; i++)
        if ((uint32_t)spec->setting == (number & ~WIRE_SETTING_INITIAL))
            return spec;
    return NULL;
}

const struct wire_setting_spec *wire_setting_of_name(const char *name) {
    const struct wire_setting_spec *spec;
    for (uint32_t i = 0; (spec = wire_setting_at(i)) != NULL; i++)
        if (strcmp(spec->name, name) == 0)
            return spec;
    return NULL;
}

bool wire_setting_value_allowed(uint64_t packed) {
    const struct wire_setting_spec *spec = wire_setting_of_number(wire_setting_number(packed));
    uint64_t value = wire_setting_value(packed);
    return spec != NULL && value >= spec->least && value <= spec->greatest;
}

bool wire_setting_is_room(enum wire_setting setting) {
    switch (setting) {
    case WIRE_SETTING_state_bytes:
    case WIRE_SETTING_idempotency_keys:
    case WIRE_SETTING_idempotency_bytes:
    case WIRE_SETTING_ranges_max:
    case WIRE_SETTING_ranges_retired_max: return true;
    case WIRE_SETTING_results_kept:
    case WIRE_SETTING_max_transaction_bytes:
    case WIRE_SETTING_idempotency_span_s: break;
    }
    return false;
}

enum level_feature wire_setting_feature(enum wire_setting setting) {
    if (setting == WIRE_SETTING_PARTITION || setting == WIRE_SETTING_PARTITIONS)
        return FEATURE_PARTITIONS;
    return setting == WIRE_SETTING_DUMP_KEEP  ? FEATURE_MEMORY_BUDGET
           : setting == WIRE_SETTING_MAX_WORK ? FEATURE_METHOD_WORK
                                              : FEATURE_SETTINGS;
}

uint64_t wire_key_memory_bytes(uint64_t limit_bytes, uint64_t limit_keys) {
    const uint64_t buffers_bytes = UINT64_C(128) << 20, fitting_keys = limit_bytes / 64;
    const uint64_t keys =
        limit_keys == WIRE_KEYS_UNCAPPED || fitting_keys < limit_keys ? fitting_keys : limit_keys;
    const uint64_t bytes = buffers_bytes + keys * WIRE_KEY_INDEX_TENTHS / 10;
    return bytes < limit_bytes ? bytes : limit_bytes;
}

uint64_t wire_setting_most(enum wire_setting setting, uint32_t level) {
    return setting == WIRE_SETTING_idempotency_keys && !level_has(level, FEATURE_KEY_FILES)
               ? WIRE_KEYS_UNCAPPED
               : 0;
}

bool wire_setting_only_grows(enum wire_setting setting) {
    return setting == WIRE_SETTING_results_kept || setting == WIRE_SETTING_max_transaction_bytes ||
           setting == WIRE_SETTING_PARTITIONS;
}

bool wire_setting_refused(const struct wire_setting_spec *spec,
                          const struct wire_setting_fact *fact, uint64_t value,
                          char ret_text[WIRE_SETTING_TEXT_BYTES]) {
    enum level_feature feature = wire_setting_feature(spec->setting);
    if (spec->setting == WIRE_SETTING_PARTITION)
        snprintf(
            ret_text, WIRE_SETTING_TEXT_BYTES,
            "partition is %" PRIu64
            " and cannot be changed; create another cluster with the configuration key `partition`",
            fact->value);
    else if (fact->fixed && !level_has(wire_level_newest, feature))
        snprintf(ret_text, WIRE_SETTING_TEXT_BYTES,
                 "%s stays %" PRIu64
                 ", as this cluster was made with it: changing it needs cluster "
                 "level %" PRIu32 ", and this version knows level %" PRIu32,
                 spec->name, fact->value, level_of(feature), wire_level_newest);
    else if (fact->fixed)
        snprintf(ret_text, WIRE_SETTING_TEXT_BYTES,
                 "%s can be changed from cluster level %" PRIu32
                 " on: once all nodes run this version, "
                 "`maroonctl upgrade` raises the level",
                 spec->name, level_of(feature));
    else if (value < spec->least || value > spec->greatest)
        snprintf(ret_text, WIRE_SETTING_TEXT_BYTES, "%s is from %" PRIu64 " to %" PRIu64,
                 spec->name, spec->least, spec->greatest);
    else if (fact->most != 0 && value > fact->most &&
             spec->setting == WIRE_SETTING_idempotency_keys)
        snprintf(ret_text, WIRE_SETTING_TEXT_BYTES,
                 "%s is from %" PRIu64 " to %" PRIu64 " below cluster level %" PRIu32, spec->name,
                 spec->least, fact->most, level_of(FEATURE_KEY_FILES));
    else if (fact->most != 0 && value > fact->most)
        snprintf(ret_text, WIRE_SETTING_TEXT_BYTES,
                 "%s: this cluster was made with room for results of up to %" PRIu64, spec->name,
                 fact->most);
    else if (value < fact->least && wire_setting_only_grows(spec->setting))
        snprintf(ret_text, WIRE_SETTING_TEXT_BYTES,
                 "%s is %" PRIu64 " and gateways rely on it: it can only be raised", spec->name,
                 fact->least);
    else if (value < fact->least)
        snprintf(ret_text, WIRE_SETTING_TEXT_BYTES,
                 "%s: %" PRIu64 " are in use, more than %" PRIu64, spec->name, fact->least, value);
    else if (fact->busy_s != 0 && value != fact->value)
        snprintf(ret_text, WIRE_SETTING_TEXT_BYTES,
                 "%s was changed before, and keys from then are still remembered: again after "
                 "idempotency-span-s, %" PRIu64 " s",
                 spec->name, fact->busy_s);
    else
        return false;
    return true;
}
