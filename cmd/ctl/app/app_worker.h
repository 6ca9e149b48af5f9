/* app_worker: the worker that `app dev` runs for an application's actions, and the file from which its
 * gateway learns the worker's address and secret.
 *
 * Threads: one. Errors: printed on stderr; actions then wait for the next start. */
#ifndef MAROON_CTL_APP_WORKER_H
#define MAROON_CTL_APP_WORKER_H

#include <stdint.h>
#include <sys/types.h>

#include "schema/schema.h"

#define APP_WORKER_DRAINING_MAX 16

struct app_worker { /* starts as all zeros, except for `gateway_port` */
    const char *gateway_port;
    pid_t pid;
    /* Earlier workers that are finishing their actions, newest first. One more kills the oldest. */
    pid_t draining[APP_WORKER_DRAINING_MAX];
    uint64_t started_ms;
    uint16_t port;
    char secret[33], signing_key[256];
};

/* Replaces the worker with that of the latest build in `directory`, or with none if the schema has no
 * actions. Writes the gateway's file into `store`, and names it in this process's environment. */
void app_worker_restart(struct app_worker *worker, const char *directory, const char *store,
                        const struct schema *schema);

/* Collects the workers that have exited, and restarts the current one unless it failed at its start.
 * Call it after SIGCHLD. */
void app_worker_reap(struct app_worker *worker, const char *directory);

/* Kills all workers. */
void app_worker_stop(struct app_worker *worker);

#endif
