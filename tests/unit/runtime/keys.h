/* A single runtime at level 8 that serves versions of keys.proto. A test's function runs as the method,
 * and reaches the fields of a row through the schema of its version. One instance exists at a time. */
#ifndef MAROON_TESTS_RUNTIME_KEYS_H
#define MAROON_TESTS_RUNTIME_KEYS_H

#include "orders.h"
#include "runtime/exec/module.h"

enum keys_version {
    KEYS_FULL,
    KEYS_NARROW, /* bounds of 12 bytes, a 32-bit `rank`, and a `level` that is not optional */
    KEYS_PLAIN,  /* no `expires`, and no indexes except by_key */
    KEYS_OTHER,  /* `expires` names the field `since` */
    KEYS_VERSIONS
};
enum { KEYS_ITEM, KEYS_PAGE, KEYS_LEASE, KEYS_TOKEN }; /* tables */

/* Returns the call's code, or RUNTIME_CALL_WAITS after module_task_wait. */
typedef uint32_t keys_job(void *user);

extern struct feed *keys_feed;
/* The path of each version's schema, set before keys_open. NULL: the schemas of this build. */
extern char **keys_sets;

void keys_open(enum keys_version version, uint64_t state_bytes);
void keys_close(void);
/* Makes it the version that runtime_prepare stages. */
void keys_offer(enum keys_version version);
struct runtime_order_outcome keys_try_deploy(enum keys_version version);
void keys_deploy(enum keys_version version);
/* Replaces the runtime with one restored from its snapshot. */
void keys_restart(void);

/* Runs the job in an epoch of its own. A call that waits runs the job again when it resumes. The result
 * is valid until the next epoch. */
const struct kept *keys_try(keys_job *job, void *user);
/* The same for a job that must succeed. */
void keys_do(keys_job *job, void *user);

/* A job that checks the generated lookup of Lease.by_owner (keys_methods.c). */
keys_job keys_check_unset_lookup;

/* Within a job. */
const struct schema_table *keys_table(uint32_t table);
const struct schema_field *keys_field(const struct schema_table *table, const char *name);

static inline uint64_t keys_skip(void *scan, uint64_t count) {
    uint64_t row[ROW_WORDS];
    return mrn_skip_rows(scan, count, row, NULL);
}

#endif
