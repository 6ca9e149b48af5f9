/* groups: reads this process's memory and CPU limits from cgroups v1 and v2. The tightest limit
 * of any ancestor applies. Reads only /proc and /sys.
 *
 * Threads: any. Errors: none; an unreadable limit counts as no limit. */
#ifndef MAROON_PREFLIGHT_GROUPS_H
#define MAROON_PREFLIGHT_GROUPS_H

#include <stdint.h>

#include "hugepages/system.h"

#define GROUPS_NO_LIMIT UINT64_MAX

struct groups {
    uint64_t memory_bytes;    /* the limit minus unreclaimable usage */
    uint64_t cpu_thousandths; /* of CPUs, on average */
    char memory_path[256];    /* the cgroup that sets that limit */
    uint64_t limit_bytes;     /* the lowest memory limit, regardless of usage */
    uint64_t limit_inode;     /* of the cgroup that sets it */
};

void groups_read(const struct system *system, struct groups *ret_groups);

/* Processes with the same id share that memory. 0 stands for unknown, or for no limit. */
struct groups_memory {
    uint64_t host_id, host_bytes; /* RAM without hugepages */
    uint64_t group_id, group_bytes;
};

void groups_read_memory(const struct system *system, struct groups_memory *ret_memory);

#endif
