/* reclaim: returns the memory of deleted data to the operating system.
 *
 * A sweep compacts the indexes, and then releases the pages of the state that hold only zeros. It
 * changes no content, so it affects neither results, hashes nor a snapshot in progress, and each
 * process sweeps at its own pace. A page is released by the second sweep after its last write.
 *
 * Threads: as the runtime, between epochs. */
#ifndef MAROON_RUNTIME_RECLAIM_H
#define MAROON_RUNTIME_RECLAIM_H

#include <stdbool.h>
#include <stdint.h>

/* The recommended pause between sweeps. A page that is reused sooner stays resident. */
#define RUNTIME_RECLAIM_INTERVAL_NS UINT64_C(3000000000)

struct runtime;

/* Starts or continues a sweep, for about a millisecond at most. Returns false once it is complete. */
bool runtime_reclaim(struct runtime *runtime);

#endif
