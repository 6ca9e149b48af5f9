/* reporting: where a runtime sends log lines and call counters (docs/how-to/log.md). None of it is state,
 * and results do not depend on whether anything is reported.
 *
 * Threads: as the runtime, which is the only writer of the sinks.
 * Ownership: the sinks are the caller's, and must outlive the runtime. */
#ifndef MAROON_RUNTIME_REPORTING_H
#define MAROON_RUNTIME_REPORTING_H

#include "common/call_stats.h"

struct runtime;

struct runtime_reporting {    /* each may be NULL */
    struct app_log *log;      /* what methods log, traps, and background failures */
    struct app_log *failures; /* the last two, limited per method; needs `stats` */
    struct call_stats *stats;
};

void runtime_report_to(struct runtime *runtime, const struct runtime_reporting *reporting);

/* Call this just before a read that runtime_report_read may count. */
void runtime_report_read_start(struct runtime *runtime);

/* Counts and times a read whose result is sent to a client. A read that is repeated as a transaction, because its
 * result is too large, is counted there. */
void runtime_report_read(struct runtime *runtime, uint32_t service, uint32_t method, uint32_t code);

/* Between epochs: updates method_stats.schedule from the state, which may come from a snapshot or have
 * lost a schedule in a deployment. O(methods). */
void runtime_report_schedules(struct runtime *runtime);

/* Between epochs: gives deployed methods their entries before they are called, because Prometheus does
 * not see the first increase of a new series. Most of the table stays free for methods that are called.
 * O(methods). */
void runtime_report_methods(struct runtime *runtime);

#endif
