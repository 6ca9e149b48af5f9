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
#include "common/metrics.def"
}
