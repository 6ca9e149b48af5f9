#include "gateway/schedule/pacer.h"
#include "proto/minmax.h"

#include <assert.h>
#include <stddef.h>

#define PROBES 8
#define COST_MIN_NS 100
/* Longer times are stalls, which say nothing about the next call. */
#define GAP_MAX_US 25000
#define ROUND_TRIP_MAX_US 250000
/* A method's samples are halved beyond either of these. */
#define HISTORY_CALLS 1024
#define HISTORY_NS 64000000

struct pacer_method *pacer_method(struct pacer *pacer, uint32_t key) {
    for (uint32_t i = 0; i < PROBES; i++) {
        struct pacer_method *method = &pacer->methods[(key + i) % PACER_METHODS];
        if (!method->cost_ns)
            *method = (struct pacer_method){.key = key,
                                            .cost_ns = PACER_UNMEASURED_NS,
                                            .sample_count = 1,
                                            .sample_ns = PACER_UNMEASURED_NS};
        if (method->key == key)
            return method;
    }
    return &pacer->methods[key % PACER_METHODS];
}

static void set_work(struct pacer *pacer, uint64_t work_ns) {
    uint64_t limit_us =
        (pacer->draining ? PACER_WORK_US / 2 : PACER_WORK_US) + pacer->round_trip_us;
    pacer->work_ns = work_ns;
    pacer->draining = work_ns >= 1000 * limit_us;
}

void pacer_add(struct pacer *pacer, struct pacer_method *method) {
    method->in_flight_count++;
    set_work(pacer, pacer->work_ns + method->cost_ns);
}

void pacer_remove(struct pacer *pacer, struct pacer_method *method) {
    assert(method->in_flight_count && pacer->work_ns >= method->cost_ns);
    method->in_flight_count--;
    set_work(pacer, pacer->work_ns - method->cost_ns);
}

void pacer_committed(struct pacer *pacer, uint64_t latency_us) {
    pacer->round_trip_us = (7 * pacer->round_trip_us + min_of(latency_us, ROUND_TRIP_MAX_US)) / 8;
}

void pacer_result(struct pacer *pacer, struct pacer_method *method, uint64_t epoch_seq,
                  uint64_t latency_us) {
    if (!pacer->burst.methods) {
        pacer->burst.continues_epoch = epoch_seq == pacer->epoch_seq;
        pacer->burst.latency_us = latency_us;
        pacer->burst.first = method;
    }
    pacer->burst.last = method;
    pacer->epoch_seq = epoch_seq;
    if (method->burst_count++)
        return;
    method->next_in_burst = pacer->burst.methods;
    pacer->burst.methods = method;
}

static void estimate(struct pacer *pacer, struct pacer_method *method) {
    uint64_t others_ns = pacer->work_ns - (uint64_t)method->in_flight_count * method->cost_ns;
    uint64_t cost_ns = method->sample_ns / method->sample_count;
    method->cost_ns = cost_ns > COST_MIN_NS ? (uint32_t)cost_ns : COST_MIN_NS;
    set_work(pacer, others_ns + (uint64_t)method->in_flight_count * method->cost_ns);
    while (method->sample_count > HISTORY_CALLS || method->sample_ns > HISTORY_NS) {
        method->sample_count /= 2;
        method->sample_ns = method->sample_count * cost_ns;
    }
}

static uint64_t estimated_ns(const struct pacer_burst *burst) {
    uint64_t sum_ns = 0;
    for (const struct pacer_method *method = burst->methods; method; method = method->next_in_burst)
        sum_ns += (uint64_t)method->burst_count * method->cost_ns;
    return sum_ns;
}

void pacer_end_burst(struct pacer *pacer, uint64_t now_us) {
    const struct pacer_burst burst = pacer->burst;
    if (!burst.methods)
        return;
    uint64_t first_ns = burst.first->cost_ns, last_ns = burst.last->cost_ns;
    uint64_t time_ns = 1000 * min_of(now_us - pacer->burst_us, GAP_MAX_US);
    /* The time before an epoch's first burst includes the commit, so it can only lower estimates. */
    if (!burst.continues_epoch)
        time_ns = min_of(min_of(time_ns, 1000 * burst.latency_us), estimated_ns(&burst));
    bool is_single = burst.first == burst.last && burst.first->burst_count == 1;
    bool is_sample = burst.continues_epoch || !is_single || time_ns < first_ns;
    uint64_t of_first_ns = time_ns * first_ns / (first_ns + last_ns);
    burst.first->sample_ns += is_sample ? of_first_ns : 0;
    burst.last->sample_ns += is_sample ? time_ns - of_first_ns : 0;
    for (struct pacer_method *method = burst.methods; method; method = method->next_in_burst) {
        method->sample_count += is_sample ? method->burst_count : 0;
        method->burst_count = 0;
        estimate(pacer, method);
    }
    pacer->burst.methods = NULL;
    pacer->burst_us = now_us;
}
