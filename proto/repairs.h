/* The names and explanations of enum Repair (tasks.proto), as the admin API and maroonctl show them.
 * Pure. Threads: any. */
#ifndef MAROON_PROTO_REPAIRS_H
#define MAROON_PROTO_REPAIRS_H

#include <stdint.h>

struct repair_text {
    const char *name, *note; /* both NULL for REPAIR_NONE and unknown values */
};

static inline struct repair_text repair_text_of(uint32_t verdict) {
    static const struct repair_text TEXTS[] = {
        {0},
        {"possible", "it can restart from its last checkpoint in the active version"},
        {"current", "it already runs in the active version"},
        {"committed",
         "it has committed work since its last checkpoint, so only a recovery method can move it"},
        {"legacy",
         "its version lacks (maroon.semantics) = 2, so only a recovery method can move it"},
        {"ending", "it is canceled or compensating"},
        {"missing", "the active version lacks its method, so only a recovery method can move it"},
        {"watched", "a restart could miss a change of the row that it waited for, so only a "
                    "recovery method can move it"},
        {"recorded", "it moves to the active version if that reproduces its history"},
        {"moves", "the active version reproduces its history"},
        {"differs", "the active version does not reproduce its history"},
        {"dropped", "it has dropped its history, so only a recovery method can move it"},
        {"unfixed", "it is paused in the active version; deploy a fix, or resume it"},
        {"misread", "below cluster level 11, a repair would change a number that it has read; run "
                    "maroonctl upgrade first"}};
    return TEXTS[verdict < sizeof TEXTS / sizeof *TEXTS ? verdict : 0];
}

#endif
