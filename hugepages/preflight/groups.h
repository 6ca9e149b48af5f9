/* groups: what the control groups that this process is in (a container's, a unit's) leave it of
 * memory and CPU. Versions 1 and 2, every level above: the least of them counts. Reads /proc and
 * /sys only.
 *
 * Threads: any. No errors: what cannot be read is no limit. */
#ifndef MAROON_PREFLIGHT_GROUPS_H
#define MAROON_PREFLIGHT_GROUPS_H

#include <stdint.h>

#include "hugepages/system.h"

#define GROUPS_NO_LIMIT UINT64_MAX

struct groups {
    uint64_t memory_bytes;    /* left: the limit less what cannot be given back */
    uint64_t cpu_thousandths; /* of CPUs, on average */
    char memory_path[256];    /* of the group that says so */
};

void groups_read(const struct system *system, struct groups *ret_groups);

#endif
