/* tracing: exports the spans of durable calls (runtime/tracing.h, common/http/otlp.h).
 *
 * Collectors show a duplicate span twice, and a reader executes epochs again after a restart. The file
 * `traced` in its data directory therefore has the last epoch whose spans have been sent.
 *
 * Threads: main starts it, before the executor attaches a runtime. otlp_stop ends it.
 * Errors: a file that cannot be read or written only causes duplicates. */
#ifndef MAROON_READER_TRACING_H
#define MAROON_READER_TRACING_H

#include <stdint.h>

struct runtime;

/* `directory` must outlive the exporter. */
void tracing_start(const char *directory);

/* Exports the runtime's spans from now on, if there is a collector. */
void tracing_attach(struct runtime *runtime, uint64_t cluster_id);

#endif
