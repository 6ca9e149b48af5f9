/* outside: makes the applications' calls to external services.
 *
 *   waiting at the nodes --Claim--> claimed --Asked, HTTP attempts, Answer--> the method resumes
 *                                      '--the lease expires--> another gateway claims it
 *
 * All attempts of a call have the same Idempotency-Key, and the nodes accept only one result.
 * Claims are limited per service, so an unresponsive service delays only its own calls.
 *
 * Threads: runs its own thread. Any thread may call outside_facts and the functions below it.
 * Ownership: paths are copied. */
#ifndef MAROON_OUTSIDE_H
#define MAROON_OUTSIDE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/alarms.h"
#include "common/metrics.h"
#include "gateway/gateway.h"

#define OUTSIDE_TEXT_BYTES 512

/* Validates an outside-file; "" and "off" are valid. On failure, ret_text has the reason. */
bool outside_check(const char *file, char ret_text[OUTSIDE_TEXT_BYTES]);

/* Starts the single instance, once the catalog exists. `file` is the setting outside-file. With
 * "", this gateway makes no calls, but logs those that no gateway claims. With "off", it does
 * neither. Raises the process's limit on descriptors, and leaves `other_descriptors` of them to the
 * rest of the program. Returns false if it cannot get memory or a thread. */
bool outside_start(struct mrn_gateway *gateway, const char *file, uint64_t other_descriptors);

/* Stops claiming, and returns unsent calls to the nodes. Requests in flight finish, under renewed
 * leases, and their results are reported. Does not wait: poll outside_is_drained. */
void outside_drain(void);
bool outside_is_drained(void);

/* Aborts all requests, and spends at most a second on returning their calls to the nodes. Call before
 * mrn_gateway_stop. */
void outside_stop(void);
/* After mrn_gateway_stop. */
void outside_free(void);

struct outside_facts {
    uint64_t calls, attempts;                   /* currently claimed; total since the start */
    uint64_t answered, not_done, unknown, held; /* how calls ended here */
    uint64_t late;                              /* results that were no longer needed */
    uint64_t services, away; /* listed services; those whose last attempt failed */
};
void outside_facts(struct outside_facts *ret_facts);

enum outside_gauge {
    OUTSIDE_GAUGE_CALLS,
    OUTSIDE_GAUGE_CALLS_MAX,
    OUTSIDE_GAUGE_BACKLOG_S,
    OUTSIDE_GAUGE_COUNT
};

/* Writes a series for each listed service. The values are at most a second old. */
void outside_write_gauge(struct metric metric, enum outside_gauge gauge);

/* Raises at most one alarm, for the first service whose calls wait at a ceiling. */
void outside_alarms(struct alarms *alarms);

#endif
