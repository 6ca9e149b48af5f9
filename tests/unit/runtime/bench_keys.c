/* The memory that an idempotency key with a 142-byte result takes, and the longest epoch while keys are
 * added and expire. usage: bench_keys SCRIPT.SET CALLS WORKFLOWS */
#include <stdio.h>
#include <time.h>

#include "runtime/capacity.h"
#include "runtime/internal.h"
#include "steps_cluster.h"

#define RESULT_BYTES 142
#define EPOCH_CALLS 200
#define SPAN_S 600
#define STORE_BYTES (UINT64_C(3) << 30) /* the default with 16 GiB of memory */
#define DAY_S 86400

static double resident_bytes(void) {
    unsigned long pages = 0;
    FILE *file = fopen("/proc/self/statm", "r");
    assert_true(file != NULL && fscanf(file, "%*u %lu", &pages) == 1 && fclose(file) == 0);
    return (double)pages * 4096;
}

static double cpu_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (double)now.tv_sec * 1e3 + (double)now.tv_nsec / 1e6;
}

static void run_epoch(struct feed *feed, double *longest_ms) {
    const double start_ms = cpu_ms();
    assert_int_equal(feed_try(feed), 0);
    const double spent_ms = cpu_ms() - start_ms;
    *longest_ms = spent_ms > *longest_ms ? spent_ms : *longest_ms;
    (void)runtime_hash_some(feed->runtime, UINT32_MAX);
    feed->low_water = wire_tx_offset(feed->next_id);
}

static void measure(const char *name, uint64_t count, bool durable) {
    /* The response's tag and length take three bytes. */
    const struct step steps[] = {{STEP_SLEEP, 0, 0}, {STEP_COUNT, RESULT_BYTES - 3, 0}, {0}};
    const uint8_t request[5] = {'b', RESULT_BYTES};
    struct cluster c = cluster_begin();
    struct runtime *runtime = c.feed->runtime;
    struct runtime_capacity usage;
    double longest_ms = 0;
    orders_raise_level(c.feed, wire_level_newest);
    assert_int_equal(runtime_setting(runtime, WIRE_SETTING_idempotency_keys, KEY_STORE_UNCAPPED),
                     0);
    assert_int_equal(runtime_setting(runtime, WIRE_SETTING_idempotency_bytes, STORE_BYTES), 0);
    assert_int_equal(runtime_setting(runtime, WIRE_SETTING_idempotency_span_s, SPAN_S), 0);
    const double before_bytes = resident_bytes();
    for (uint64_t key = 1; key <= count; key++) {
        memcpy(c.feed->key, &key, sizeof key);
        if (durable)
            steps_call(c.feed, "Write", steps);
        else
            feed_call(c.feed, "probe.Probe", "Do", request, sizeof request);
        if (key % EPOCH_CALLS == 0 || key == count)
            run_epoch(c.feed, &longest_ms);
    }
    runtime_capacity(runtime, &usage);
    assert_int_equal(usage.keys, count);
    const double resident = (resident_bytes() - before_bytes) / (double)count;
    const double charged = (double)usage.keys_bytes / (double)count;
    while (runtime_idempotency_keys(runtime) > 0) {
        c.feed->time_us += 20 * SECOND;
        run_epoch(c.feed, &longest_ms);
    }
    printf(
        "%s: %.0f bytes counted and %.0f resident per key; %.1f a second for a day fit in 3 GiB; "
        "longest epoch %.1f ms\n",
        name, charged, resident, (double)STORE_BYTES / charged / DAY_S, longest_ms);
    cluster_end(&c);
}

int main(int argc, char **argv) {
    if (argc != 4)
        return 2;
    cluster_schema = argv[1];
    measure("calls", strtoull(argv[2], NULL, 10), false);
    measure("workflows", strtoull(argv[3], NULL, 10), true);
    return 0;
}
