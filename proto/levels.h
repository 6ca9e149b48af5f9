/* Cluster levels and their features (protocol.md §14).
 *
 * A level is the set of rules by which nodes execute, hash and store. It is part of the state and
 * rises by a step in the log, so builds of two releases compute the same results until then.
 * levels.def lists every feature with its level. Code asks level_has() and never compares a level
 * with a number.
 *
 * Nodes replay every level, but serve callers and operators only from LEVEL_SERVED_MIN, the level of
 * the previous release. Only the executor and the protocol between nodes test for earlier features.
 *
 * Pure. Threads: any. */
#ifndef MAROON_LEVELS_H
#define MAROON_LEVELS_H

#include <assert.h>
#include <stdbool.h>
#include <stdint.h>

#define LEVEL_NEWEST 12 /* programs read wire_level_newest, which a test can replace */
#define LEVEL_SERVED_MIN 11

/* A feature's value is its level. */
enum level_feature {
#define LEVEL_FEATURE(name, level, description) FEATURE_##name = (level),
#include "proto/levels.def"
#undef LEVEL_FEATURE
};

#define LEVEL_FEATURE(name, level, description) static_assert((level) <= LEVEL_NEWEST, #name);
#include "proto/levels.def"
#undef LEVEL_FEATURE

/* Returns the first level that has the feature. */
static inline uint32_t level_of(enum level_feature feature) {
    return (uint32_t)feature;
}

static inline bool level_has(uint64_t level, enum level_feature feature) {
    return level >= level_of(feature);
}

static inline bool level_is_served(uint64_t level) {
    return level >= LEVEL_SERVED_MIN;
}

#endif
