/* wire_settings: the names, bounds and status of cluster settings. Pure. */
#ifndef MAROON_PROTO_WIRE_SETTINGS_H
#define MAROON_PROTO_WIRE_SETTINGS_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/levels.h"

enum wire_setting {
#define WIRE_SETTING(number, field, name, least, greatest) WIRE_SETTING_##field = (number),
#include "proto/wire_settings.def"
#undef WIRE_SETTING
};

/* No rule of execution depends on dump-keep: the state only stores it, from FEATURE_MEMORY_BUDGET on. */
#define WIRE_SETTING_DUMP_KEEP ((enum wire_setting)9)

/* The highest work limit of any method, from FEATURE_METHOD_WORK on. The state has 0 until it is set. */
#define WIRE_SETTING_MAX_WORK ((enum wire_setting)10)
#define WIRE_MAX_WORK_LEAST 10000000 /* the work limit at level 8 */
#define WIRE_MAX_WORK_DEFAULT 1000000000

/* From FEATURE_PARTITIONS on. The cluster's number takes only an initial value, and is 0 without one.
 * The number of partitions only grows, and always exceeds the cluster's own number. */
#define WIRE_SETTING_PARTITION ((enum wire_setting)11)
#define WIRE_SETTING_PARTITIONS ((enum wire_setting)12)
#define WIRE_PARTITIONS_MAX 16

/* Added to a setting's number, it marks the initial value of a new cluster. The state takes that
 * only if the setting has never been set, and only if it is higher. From FEATURE_MEMORY_BUDGET on. */
#define WIRE_SETTING_INITIAL 0x8000u

struct wire_setting_spec {
    enum wire_setting setting;
    const char *name; /* also its configuration key */
    uint64_t least, greatest;
};

enum {
#define WIRE_SETTING(number, field, name, least, greatest) +1
    WIRE_SETTINGS_COUNT = 4 /* dump-keep, max-work, partition and partitions */
#include "proto/wire_settings.def"
#undef WIRE_SETTING
};

/* A setting's status at the node's executed epoch. */
struct wire_setting_fact {
    uint64_t value;
    uint64_t least;  /* current usage, and so the minimum */
    uint64_t most;   /* this cluster's maximum; 0: that of the spec */
    uint64_t busy_s; /* maximum time until the last change completes; 0: complete */
    bool fixed;      /* the cluster's level does not allow a change */
    bool was_set;    /* by a control, from FEATURE_MEMORY_BUDGET on */
};

#define WIRE_SETTING_TEXT_BYTES 256
/* Whether the setting cannot take this value now. If so, `ret_text` has the reason. */
bool wire_setting_refused(const struct wire_setting_spec *spec,
                          const struct wire_setting_fact *fact, uint64_t value,
                          char ret_text[WIRE_SETTING_TEXT_BYTES]);

/* The feature from which the setting can be changed. */
enum level_feature wire_setting_feature(enum wire_setting setting);

/* This value of idempotency-keys is no cap. Below FEATURE_KEY_FILES it is also the greatest. */
#define WIRE_KEYS_UNCAPPED 16777216

#define WIRE_KEY_INDEX_TENTHS 55 /* of a byte of memory, for each key in a file */

/* The memory that a full key store takes from FEATURE_KEY_FILES on: its buffers and its index. */
uint64_t wire_key_memory_bytes(uint64_t limit_bytes, uint64_t limit_keys);

/* The greatest value at this level, or 0 if it is that of the setting's spec. */
uint64_t wire_setting_most(enum wire_setting setting, uint32_t level);

/* Whether gateways rely on the value, so that it is only ever raised. */
bool wire_setting_only_grows(enum wire_setting setting);

/* Whether the setting is a capacity, whose usage is `least`. */
bool wire_setting_is_room(enum wire_setting setting);

/* Value of a control of kind SETTING: the setting's number in the high 16 bits. */
#define WIRE_SETTING_VALUE_BITS 48
static inline uint64_t wire_setting_pack(enum wire_setting setting, uint64_t value) {
    return (uint64_t)setting << WIRE_SETTING_VALUE_BITS | value;
}
static inline uint16_t wire_setting_number(uint64_t packed) {
    return (uint16_t)(packed >> WIRE_SETTING_VALUE_BITS);
}
static inline uint64_t wire_setting_value(uint64_t packed) {
    return packed & ((UINT64_C(1) << WIRE_SETTING_VALUE_BITS) - 1);
}
/* Whether there is such a setting, and the value is within its bounds. */
bool wire_setting_value_allowed(uint64_t packed);

/* NULL when there is none. */
const struct wire_setting_spec *wire_setting_of_number(uint16_t number);
const struct wire_setting_spec *wire_setting_of_name(const char *name);
/* Returns the setting at this index, or NULL past the end. */
const struct wire_setting_spec *wire_setting_at(uint32_t place);
/* The inverse of wire_setting_at. */
uint32_t wire_setting_index(enum wire_setting setting);

#endif
