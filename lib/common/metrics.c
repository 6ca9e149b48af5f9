#include "common/metrics.h"

#include <inttypes.h>

struct metric metric_begin(FILE *out, const char *name, const char *type, const char *help) {
    fprintf(out, "# HELP maroon_%s %s\n# TYPE maroon_%s %s\n", name, help, name, type);
    return (struct metric){out, name};
}

void metric_number(struct metric metric, uint64_t value) {
    fprintf(metric.out, "maroon_%s %" PRIu64 "\n", metric.name, value);
}

void metric_seconds(struct metric metric, uint64_t duration_us) {
    fprintf(metric.out, "maroon_%s %.6f\n", metric.name, (double)duration_us * 1e-6);
}

void metric_series(struct metric metric, const char *label, const char *of, uint64_t value) {
    fprintf(metric.out, "maroon_%s{%s=\"%s\"} %" PRIu64 "\n", metric.name, label, of, value);
}

/* The first metric of a group starts a list item with its title, and clears `group`. */
static void print_diagnostic(FILE *out, const char **group, const char *name) {
    if (*group)
        fprintf(out, "\n- %s. `maroon_%s`", *group, name);
    else
        fprintf(out, ", `maroon_%s`", name);
    *group = NULL;
}

void metrics_print_markdown(FILE *out) {
    fputs("# Metrics\n\n"
          "This page lists every metric. Nodes serve `GET /metrics` on their admin port, and "
          "gateways "
          "and readers on their HTTP port, in the Prometheus text format. See "
          "[monitoring](../how-to/monitor.md) for the metrics to alert on.\n\n"
          "`make docs` generates this page from `lib/common/metrics.def`.\n",
          out);
#define METRICS_NODE
#define METRICS_CALLS
#define METRICS_USAGE
#define METRICS_QUEUES
#define METRICS_BOOTSTRAP
#define METRICS_DUMPS
#define METRICS_GATEWAY
#define METRICS_READER
#define METRICS_FEED
#define METRICS_SINK
#define METRICS_TRACING
#define METRICS_SECURITY
#define METRIC_GROUP(title) \
    fputs("\n## " title "\n\n| Metric | Type | Labels | Description |\n|---|---|---|---|\n", out);
#define METRIC_SERIES(name, type, labels, help, write) \
    fputs("| `maroon_" #name "` | " #type " | " labels " | " help " |\n", out);
#define METRIC(name, type, help, value) METRIC_SERIES(name, type, "", help, )
#define DIAGNOSTIC(...)
#define DIAGNOSTIC_SERIES(...)
#include "common/metrics.def"

    fputs(
        "\n## Diagnostic metrics\n\n"
        "These help to debug maroon itself, or repeat an [alarm](alarms.md). The `# HELP` lines of "
        "`/metrics` describe them.\n",
        out);
    const char *group = NULL;
#define METRIC_GROUP(title) group = (title);
#define METRIC(...)
#define METRIC_SERIES(...)
#define DIAGNOSTIC(name, ...) print_diagnostic(out, &group, #name);
#define DIAGNOSTIC_SERIES DIAGNOSTIC
#include "common/metrics.def"
    fputc('\n', out);
}
