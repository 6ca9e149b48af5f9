/* metrics: numbers about a program, as Prometheus reads them. Each has a line in metrics.def, which
 * says how they are written.
 *
 * Threads: any, each with its own `out`. Errors are those of `out`, for its owner to see. */
#ifndef MAROON_METRICS_H
#define MAROON_METRICS_H

#include <stdint.h>
#include <stdio.h>

struct metric {
    FILE *out;
    const char *name; /* without maroon_ */
};

/* Its two lines of comment; its values follow. */
struct metric metric_begin(FILE *out, const char *name, const char *type, const char *help);

#define METRIC_WRITE(out, name, type, help, write)                          \
    do {                                                                    \
        const struct metric metric = metric_begin((out), name, type, help); \
        write;                                                              \
    } while (0);

/* The value of a metric without labels. */
void metric_number(struct metric metric, uint64_t value);

/* The same for a duration, which is written in seconds. */
void metric_seconds(struct metric metric, uint64_t duration_us);

/* One of its series: `of` is the value of its label. */
void metric_series(struct metric metric, const char *label, const char *of, uint64_t value);

/* Writes docs/reference/metrics.md. */
void metrics_print_markdown(FILE *out);

#endif
