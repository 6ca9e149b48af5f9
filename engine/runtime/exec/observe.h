/* Reports requests and reads to the runtime's observer (runtime/observer.h).
 *
 * Nodes test nothing for them. An observer of requests replaces runtime.module_call, and one of reads sets
 * rows.read_set, which turns on the branches that watches use.
 *
 * Threads: as the runtime. */
#ifndef MAROON_RUNTIME_EXEC_OBSERVE_H
#define MAROON_RUNTIME_EXEC_OBSERVE_H

#include "runtime/exec/module.h"
#include "runtime/internal.h"

/* Does nothing without such an observer. `method` may be NULL. The caller is the context's. */
void runtime_observe_request(const struct runtime *runtime, const struct method_entry *method,
                             uint64_t id, const void *bytes, size_t length_bytes, bool runs);

/* ---- within a method ---- */

bool module_observes_reads(void);
/* Requires module_observes_reads. Fills in the table's id and the key's length. */
void module_observe_read(const struct row_table *table, struct runtime_read read);
/* A write fails because of the stored row with this key, or because there is none. */
void module_observe_refused(const struct schema_table *stored, const void *key);

/* row_access.c: the stored key of a row in the module's layout. */
void module_stored_key(const struct row_table *table, const void *row, uint64_t *ret_key);

#endif
