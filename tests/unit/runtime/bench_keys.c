/* What an idempotency key with a 142-byte result takes, the longest epoch while keys are added and expire,
 * and the time to index their files at a start. usage: bench_keys SCRIPT.SET CALLS WORKFLOWS */
#include <stdio.h>
#include <time.h>

#include "runtime/capacity.h"
#include "runtime/internal.h"
#include "steps_cluster.h"

#define RESULT_BYTES 142
#define EPOCH_CALLS 200
#define SPAN_S 3600
#define STORE_BYTES UINT64_C(180000000000)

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
    if (key_files_are_backlogged(feed->runtime->key_files))
        assert_int_equal(key_files_flush(feed->runtime->key_files), 0);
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
    char directory[] = "/tmp/bench-keys-XXXXXX";
    const struct key_files_config files = {.directory = mkdtemp(directory), .is_server = true};
    key_files_close(runtime->key_files);
    assert_int_equal(key_files_open(&files, &runtime->key_files), 0);
    orders_raise_level(c.feed, wire_level_newest);
    assert_int_equal(runtime_setting(runtime, WIRE_SETTING_idempotency_keys, WIRE_KEYS_UNCAPPED),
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
    assert_int_equal(key_files_flush(runtime->key_files), 0);
    const double stored = (double)key_files_stats(runtime->key_files).disk_bytes / (double)count;
    const double start_ms = cpu_ms();
    assert_int_equal(runtime_sealed_keys_load(runtime), 0);
    const double load_us = (cpu_ms() - start_ms) * 1000 / (double)count;

    while (runtime_idempotency_keys(runtime) > 0) {
        c.feed->time_us += 20 * SECOND;
        run_epoch(c.feed, &longest_ms);
    }
    printf(
        "%s: per key, %.0f bytes counted, %.0f on disk and %.1f resident, and %.2f us at a start; "
        "longest epoch %.1f ms\n",
        name, charged, stored, resident, load_us, longest_ms);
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
