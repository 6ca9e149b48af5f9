/* The alarms and metrics about security that nodes, gateways and readers share, computed from
 * security/security.h and security/report.h.
 *
 * Threads: any but a dataplane thread; it allocates. `security` is NULL with security off. */
#ifndef MAROON_SECURITY_SUMMARY_H
#define MAROON_SECURITY_SUMMARY_H

#include <stdio.h>

#include "common/alarms.h"
#include "common/metrics.h"
#include "security/report.h"
#include "security/security.h"

#define SECURITY_ALARMS_MAX 4 /* that security_alarms raises at once */

void security_alarms(struct security *security, struct alarms *alarms);

/* Writes the group METRICS_SECURITY of common/metrics.def. */
void security_write_metrics(struct security *security, FILE *out);

/* Why a handshake failed, as a clause for people: "a certificate has expired". The reason does not say
 * which side refused the other. */
const char *security_refusal_text(uint32_t refusal);

#endif
