/* preflight's inside: preflight.c (CPUs, clock), port.c, resources.c (memory, limits), names.c,
 * security.c, start.c (warnings of a normal start). */
#ifndef MAROON_PREFLIGHT_INTERNAL_H
#define MAROON_PREFLIGHT_INTERNAL_H

#include "hugepages/preflight/preflight.h"

struct preflight {
    const struct config *config;
    const struct system *system;
    FILE *out;
    struct preflight_counts counts;
};

/* Capabilities, as the kernel numbers them. */
enum preflight_capability {
    PREFLIGHT_NET_ADMIN = 12,
    PREFLIGHT_NET_RAW = 13,
    PREFLIGHT_IPC_LOCK = 14,
    PREFLIGHT_SYS_ADMIN = 21
};
bool preflight_may(const struct preflight *preflight, enum preflight_capability capability);

void preflight_port(struct preflight *preflight);   /* is there, driver, rights, NUMA node */
void preflight_names(struct preflight *preflight);  /* of nodes, if any are named */
void preflight_memory(struct preflight *preflight); /* hugepages, ordinary memory */
void preflight_cpu_quota(struct preflight *preflight);
void preflight_limits(struct preflight *preflight); /* locked memory, open files */

void preflight_security(struct preflight *preflight); /* mode, identity, etcd, dumps, HTTP */

/* Whether busy threads have to share CPUs, or use up what the control group gives. */
bool preflight_cpus_are_few(const struct config *config, const struct system *system,
                            char ret_why[PREFLIGHT_WHY_BYTES]);

/* Whom fabric af_xdp would cut off from the kernel, in words; NULL: nobody. */
const char *preflight_cut_off(const struct config *config, const struct system *system);

/* Of the dataplane. */
uint32_t preflight_threads(const struct config *config);

#endif
