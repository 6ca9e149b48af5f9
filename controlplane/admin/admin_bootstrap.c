#include <inttypes.h>
#include <stdio.h>

#include "common/metrics.h"
#include "controlplane/admin/admin.h"
#include "maroon/error.h"

static json_t *costs_json(enum fetch_source source, const struct fetch_costs *costs) {
    if (!costs->there)
        return json_null();
    json_t *object = json_object(), *phases = json_object();
    admin_number(object, "seq", costs->seq);
    (void)json_object_set_new(object, "ended", json_boolean(costs->ended));
    (void)json_object_set_new(
        object, "error", costs->error ? json_string(mrn_error_name(costs->error)) : json_null());
    admin_number(object, "us", costs->total_us);
    for (enum fetch_phase phase = 0; phase < FETCH_PHASE_COUNT; phase++) {
        if (!fetch_has_phase(source, phase))
            continue;
        json_t *cost = json_object();
        admin_number(cost, "us", costs->phases[phase].us);
        admin_number(cost, "bytes", costs->phases[phase].bytes);
        (void)json_object_set_new(phases, fetch_phase_name(phase), cost);
    }
    (void)json_object_set_new(object, "phases", phases);
    return object;
}

json_t *admin_bootstrap_json(const struct admin_setup *setup) {
    struct snapshot_bootstrap b;
    snapshot_bootstrap(setup->snapshot, &b);
    json_t *object = json_object(), *fetches = json_object();
    (void)json_object_set_new(object, "stage", json_string(snapshot_stage_name(b.stage)));
    admin_number(object, "neededSeq", b.needed_seq);
    admin_number(object, "pages", b.progress.pages);
    admin_number(object, "pagesDone", b.progress.pages_done);
    admin_number(object, "fetchedBytes", b.progress.fetched_bytes + b.loaded_bytes);
    admin_number(object, "fromStore", b.from_store);
    admin_number(object, "fromPeers", b.from_peers);
    admin_number(object, "logRanges", b.stretches);
    admin_number(object, "failures", b.failures);
    admin_number(object, "lastSeq", b.last_seq);
    (void)json_object_set_new(object, "takingSnapshot", json_boolean(b.taking));
    for (enum fetch_source source = 0; source < FETCH_SOURCE_COUNT; source++)
        (void)json_object_set_new(fetches, fetch_source_name(source),
                                  costs_json(source, &b.costs[source]));
    (void)json_object_set_new(object, "fetches", fetches);
    return object;
}

/* One series for each phase that a source has. */
static void by_phase(struct metric metric, const struct fetch_costs costs[FETCH_SOURCE_COUNT],
                     bool seconds) {
    for (enum fetch_source source = 0; source < FETCH_SOURCE_COUNT; source++)
        for (enum fetch_phase phase = 0; phase < FETCH_PHASE_COUNT; phase++) {
            const struct fetch_cost *cost = &costs[source].phases[phase];
            if (!fetch_has_phase(source, phase))
                continue;
            fprintf(metric.out, "maroon_%s{source=\"%s\",phase=\"%s\"} ", metric.name,
                    fetch_source_name(source), fetch_phase_name(phase));
            if (seconds)
                fprintf(metric.out, "%.6f\n", (double)cost->us * 1e-6);
            else
                fprintf(metric.out, "%" PRIu64 "\n", cost->bytes);
        }
}

void admin_bootstrap_metrics(const struct admin_setup *setup, FILE *out) {
    struct snapshot_bootstrap b;
    snapshot_bootstrap(setup->snapshot, &b);
#define METRICS_BOOTSTRAP
#include "common/metrics.def"
}
