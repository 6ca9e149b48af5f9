/* preflight's inside: preflight.c (CPUs, clock), port.c, trial.c, resources.c (memory, limits), names.c,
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

void preflight_port(struct preflight *preflight);     /* NUMA node, guard, trial */
void preflight_try_port(struct preflight *preflight); /* starts EAL, which a process can do once */
void preflight_names(struct preflight *preflight);    /* of nodes, if any are named */
void preflight_memory(struct preflight *preflight);   /* hugepages, ordinary memory */
void preflight_cpu_quota(struct preflight *preflight);
void preflight_limits(struct preflight *preflight); /* locked memory, open files */

void preflight_security(struct preflight *preflight); /* mode, identity, etcd, dumps, HTTP */

/* Whether busy threads have to share CPUs, or use up what the control group gives. */
bool preflight_cpus_are_few(const struct config *config, const struct system *system,
                            char ret_why[PREFLIGHT_WHY_BYTES]);

/* Whom fabric af_xdp would cut off from the kernel, in words; NULL: nobody. */
const char *preflight_cut_off(const struct config *config, const struct system *system);

/* Whether the kernel grants the sockets of fabric udp less than they ask for. Tries it on this machine. */
bool preflight_socket_buffers_are_small(char ret_why[PREFLIGHT_WHY_BYTES]);

/* Of the dataplane. */
uint32_t preflight_threads(const struct config *config);

#endif
