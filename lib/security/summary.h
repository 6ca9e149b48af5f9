/* The alarms and metrics about security that nodes and gateways have in common, computed from
 * security/security.h and security/report.h.
 *
 * Threads: any but a dataplane thread; it allocates. `security` is NULL with security off. */
#ifndef MAROON_SECURITY_SUMMARY_H
#define MAROON_SECURITY_SUMMARY_H

#include <stdio.h>

#include "common/metrics.h"
#include "security/report.h"
#include "security/security.h"

#define SUMMARY_ALARMS_MAX (SECURITY_ALARM_COUNT + 2)

struct security_summary {
    enum security_mode mode;
    int64_t expires_s; /* of our chain; IDENTITY_NEVER_EXPIRES also with security off */
    struct report_counters counters;
    uint32_t plaintext_peers; /* connected nodes and gateways without encryption */
    uint32_t revoked_names;
    uint32_t alarm_count;
    char alarms[SUMMARY_ALARMS_MAX][IDENTITY_ERROR_BYTES]; /* may quote a file name: escape them */
};

void security_summarize(struct security *security, struct security_summary *ret_summary);

/* Writes the group METRICS_SECURITY of common/metrics.def. */
void security_write_metrics(struct security *security, FILE *out);

/* Writes the series of maroon_alarm for a program whose only alarms are about security. */
void security_write_alarms(struct metric metric, struct security *security);

/* Why a handshake failed, as a clause for people: "a certificate has expired". The reason does not say
 * which side refused the other. */
const char *security_refusal_text(uint32_t refusal);

#endif
