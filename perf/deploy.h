/* perf_deploy: deploys a module to a perf_cluster with the admin commands of `maroonctl app deploy`.
 * Virtual time stops while nodes load machine code, so the same deployment always ends in the same state.
 *
 * Threads: the cluster's. Errors: a failure ends the process with its reason. */
#ifndef MAROON_PERF_DEPLOY_H
#define MAROON_PERF_DEPLOY_H

#include "perf/cluster.h"

/* Reads and compiles the module, and keeps it until the process ends. Call it once, before the cluster
 * opens. The machine code is cached in the folder `code` beside the module. Returns the module's
 * directory. */
const char *perf_deploy_prepare(const char *path);

/* Returns once all nodes of the ready cluster serve the module. */
void perf_deploy(struct perf_cluster *cluster, uint32_t node_count);

#endif
