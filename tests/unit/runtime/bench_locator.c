/* The locator of key files in a steady state, with a part of its buckets at the density of a full store.
 * usage: bench_locator MILLIONS_OF_KEYS PARTS TURNOVERS */
#include <stdio.h>
#include <stdlib.h>

#include "common/clock.h"
#include "runtime/state/key_locator.h"

#define FILES 8192
#define LOOKUPS 1000000

static double resident_bytes(void) {
    char text[64] = "", *rest;
    FILE *file = fopen("/proc/self/statm", "r");
    if (file == NULL || fgets(text, sizeof text, file) == NULL || fclose(file) != 0)
        abort();
    (void)strtoul(text, &rest, 10);
    return (double)strtoul(rest, NULL, 10) * 4096;
}

static uint64_t next_hash(uint64_t parts) {
    static uint64_t counter;
    uint64_t hash = counter += UINT64_C(0x9e3779b97f4a7c15);
    hash = (hash ^ hash >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    hash = (hash ^ hash >> 27) * UINT64_C(0x94d049bb133111eb);
    return (hash ^ hash >> 31) / parts;
}

static uint32_t number_of(uint64_t file) {
    return (uint32_t)(file % (KEY_LOCATOR_FILES - 1)) + 1;
}

int main(int argc, char **argv) {
    static struct key_locator locator;
    if (argc != 4)
        return 2;
    const uint64_t parts = strtoull(argv[2], NULL, 10), turnovers = strtoull(argv[3], NULL, 10);
    const uint32_t file_keys = (uint32_t)(strtoull(argv[1], NULL, 10) * 1000000 / parts / FILES);
    const double before_bytes = resident_bytes();

    for (uint64_t turn = 0, file = 0; turn <= turnovers; turn++) {
        const uint64_t start_ns = clock_read_ns(CLOCK_THREAD_CPUTIME_ID);
        for (; file < (turn + 1) * FILES; file++) {
            if (file >= FILES)
                runtime_key_locator_drop(&locator, number_of(file - FILES), file_keys);
            for (uint32_t i = 0; i < file_keys; i++)
                if (!runtime_key_locator_insert(&locator, next_hash(parts), number_of(file)))
                    return 1;
        }

        const uint64_t filled_ns = clock_read_ns(CLOCK_THREAD_CPUTIME_ID);
        uint32_t candidates = 0;
        for (uint32_t i = 0; i < LOOKUPS; i++)
            candidates += runtime_key_locator_next(&locator, next_hash(parts), &(uint32_t){0}) != 0;
        printf(
            "turnover %u: %.2f bytes per key, %.2f us per insertion, %.2f us per new key, of which "
            "%.3f %% read a file\n",
            (unsigned)turn, (resident_bytes() - before_bytes) / FILES / file_keys,
            (double)(filled_ns - start_ns) / 1e3 / FILES / file_keys,
            (double)(clock_read_ns(CLOCK_THREAD_CPUTIME_ID) - filled_ns) / 1e3 / LOOKUPS,
            100.0 * candidates / LOOKUPS);
    }
    runtime_key_locator_close(&locator);
    return 0;
}
