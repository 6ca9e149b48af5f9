/* metrics: writes metrics in the Prometheus text format. Each is defined in metrics.def.
 *
 * Threads: any, each with its own `out`. Errors: the caller checks `out`. */
#ifndef MAROON_METRICS_H
#define MAROON_METRICS_H

#include <stdint.h>
#include <stdio.h>

struct metric {
    FILE *out;
    const char *name; /* without maroon_ */
};

/* Writes a metric's HELP and TYPE lines, which precede its values. */
struct metric metric_begin(FILE *out, const char *name, const char *type, const char *help);

#define METRIC_WRITE(out, name, type, help, write)                          \
    do {                                                                    \
        const struct metric metric = metric_begin((out), name, type, help); \
        write;                                                              \
    } while (0);

/* Writes the value of a metric without labels. */
void metric_number(struct metric metric, uint64_t value);

/* The same for a duration, which is written in seconds. */
void metric_seconds(struct metric metric, uint64_t duration_us);

/* Writes one series, whose label has the value `of`. */
void metric_series(struct metric metric, const char *label, const char *of, uint64_t value);

/* Writes docs/reference/metrics.md. */
void metrics_print_markdown(FILE *out);

#endif
