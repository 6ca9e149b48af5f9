/* history: a cluster's recorded epochs, and runtimes that execute them again in this process.
 *
 *   history_open --> history_runtime ... --> history_each: history_execute, history_verify --> close
 *
 * History is a state (the base) and all epochs after it, up to the moment of history_open. With an object
 * store, the base is the last stored state before the start, and a node of the same cluster adds the epochs after
 * the last dump. Otherwise both come from the node that reaches back farthest, which relays its dumps if it must.
 * Nothing is ever sent to the
 * cluster but GET requests, and the runtimes have no gateway.
 *
 * Threads: one. Ownership: close the runtimes (runtime_close) before the history.
 * Errors: false or NULL, after a message on stderr. Exits when out of memory. */
#ifndef MAROON_CTL_HISTORY_HISTORY_H
#define MAROON_CTL_HISTORY_HISTORY_H

#include "ctl/ctl.h"
#include "runtime/deployed.h"
#include "runtime/runtime.h"

struct history;

/* With no start, a node gives all that it has, and a store its last hour. */
struct history_request {
    uint64_t epoch;         /* start at this epoch; 0: not given */
    uint64_t time_us;       /* or at the first one at or after this time; 0: not given */
    uint64_t call;          /* or, in a store, at the transaction with this id; 0: not given */
    bool may_start_later;   /* if the start is no longer kept, take what is */
    uint32_t runtime_count; /* that will be open at once; they must fit in memory */
};

/* Reads a duration before now, or a past time (common/timestamp.h), by default in UTC. Reports any
 * other text. */
bool history_read_time(const char *text, uint64_t *ret_time_us);

/* Sets the start from `since` ("90s", "1h", "2026-01-31 14:05", UTC; may be NULL) or from --epoch. */
bool history_read_start(const struct ctl_options *options, const char *since,
                        struct history_request *request);

/* Whether a store is configured, and the command takes its flags. */
bool history_uses_store(const struct ctl_options *options);

/* Finds the history, using the flags of the sets NODES and STORE, and --cluster-id. Refuses if the start is
 * not kept, there is a gap, or memory or temporary disk space is short. Downloads no state. */
struct history *history_open(const struct ctl_options *options,
                             const struct history_request *request);
void history_close(struct history *history); /* accepts NULL */

struct history_span {
    uint64_t base_epoch, base_time_us; /* both 0: the cluster's empty state */
    uint64_t last_epoch;
    char source[160]; /* "the dumps", "node 127.0.0.1:9100" */
    char older[400];  /* advice on how to reach further back */
};
const struct history_span *history_span(const struct history *history);

/* A new runtime at the base. The first call downloads the state. */
struct runtime *history_runtime(struct history *history);
/* A new runtime with the state that this one has between two epochs. It has no observer. */
struct runtime *history_copy(struct history *history, struct runtime *runtime);

struct history_epoch {
    struct runtime_epoch epoch;
    bool is_wanted; /* false: it only leads from the base to the start */
    /* What the cluster had after it; NULL: not recorded. A base has both. Other dumps and a node's last
     * epoch have the result hash, which covers all earlier results. */
    const struct wire_hash *result_hash, *state_hash;
};

/* Returns 0 to continue, 1 to stop, or -1 after reporting an error. The epoch is valid during the call. */
typedef int history_visit(void *user, const struct history_epoch *epoch);

/* Visits the epochs above `after_epoch`, which is at least the base, in order, and shows progress under
 * `label`. It needs no runtime, and may be called again: a store's epochs are then downloaded again. */
bool history_each(struct history *history, uint64_t after_epoch, const char *label,
                  history_visit *visit, void *user);

/* Executes a whole epoch, which may be a changed copy, and compiles what it needs. */
bool history_execute(struct history *history, struct runtime *runtime,
                     const struct runtime_epoch *epoch, runtime_result_callback callback,
                     void *user);

/* After executing the epoch: whether the runtime has the recorded hashes, if there are any. */
bool history_verify(struct runtime *runtime, const struct history_epoch *epoch);

/* ---- history_version.c: another version ---- */

struct history_version {
    void *file; /* the module */
    size_t file_bytes;
    struct wire_hash hash;
    struct schema *schema;
};

/* Builds the project in a directory, in any language, or reads a module. */
bool history_version_build(const char *path, struct history_version *ret_version);
void history_version_free(struct history_version *version); /* accepts zeros */

/* Returns zeros if the application is not deployed. */
struct runtime_version history_active_version(const struct runtime *runtime,
                                              const char *application);

/* Between epochs: compiles the versions that can run next. */
bool history_compile(struct history *history, const struct runtime *runtime);

/* Between epochs: executes an admin command, and compiles what it needs. A refusal is no error. */
bool history_order(struct history *history, struct runtime *runtime, const void *bytes,
                   size_t length_bytes, struct runtime_order_outcome *ret_outcome);

/* Between epochs: uploads the version to this runtime and activates it, as a deployment would. Fails if
 * its application is not deployed, or if a cluster would refuse it. The active version is accepted. */
bool history_activate(struct history *history, struct runtime *runtime,
                      const struct history_version *version);

#endif
