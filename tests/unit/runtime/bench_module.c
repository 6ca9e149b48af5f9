/* What a transfer of examples/bank costs as a shared object and as a WebAssembly file: CPU ns of a
 * whole transaction in the runtime, and the ratio.
 *
 *   cd build/tests/unit/runtime; ./bench_module ./bank.so ./bank.wasm [transfers] [accounts]   default: 2,000,000 and 1,000 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "applications/applications.h"
#include "runtime/runtime.h"
#include "wasm/wasm.h"

enum { BATCH = 64, ROUNDS = 5 };

static struct runtime *runtime;
static uint64_t seq, next_id, failed;

static double now_ns(void) {
    struct timespec time;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return (double)time.tv_sec * 1e9 + (double)time.tv_nsec;
}

static void count_failed(void *user, const struct runtime_result *result) {
    (void)user;
    failed += result->code != MRN_CODE_OK;
}

static uint8_t *put(uint8_t *at, uint32_t field, uint64_t number) {
    *at++ = (uint8_t)(field << 3);
    for (; number >= 128; number >>= 7)
        *at++ = (uint8_t)(number | 128);
    *at++ = (uint8_t)number;
    return at;
}

/* An epoch of calls with three numbers each. */
static void call(const char *method, uint64_t accounts) {
    static uint8_t bytes[BATCH][128];
    struct runtime_body bodies[BATCH];
    const struct wire_control open = {WIRE_CONTROL_OPEN, 0, 1};
    for (uint32_t i = 0; i < BATCH; i++) {
        uint64_t from = next_id * 7919 % accounts + 1, to = next_id * 104729 % accounts + 1;
        bool deposit = strcmp(method, "Deposit") == 0;
        struct wire_body_header header = {.service = wire_name_id("bank.v1.Bank", 12),
                                          .method = wire_name_id(method, strlen(method)),
                                          .low_water = (uint32_t)next_id};
        memcpy(bytes[i], &header, sizeof header);
        uint8_t *at = bytes[i] + sizeof header;
        if (deposit)
            at = put(put(at, 1, next_id % accounts + 1), 2, 1000000);
        else
            at = put(put(put(at, 1, from), 2, to == from ? from % accounts + 1 : to), 3, 1);
        bodies[i] = (struct runtime_body){next_id++, bytes[i], (uint32_t)(at - bytes[i])};
    }
    seq++;
    const struct runtime_epoch epoch = {.seq = seq,
                                        .term = 1,
                                        .logical_time_us = seq,
                                        .hash = wire_hash_blake2b(&seq, sizeof seq),
                                        .controls = &open,
                                        .control_count = seq == 1,
                                        .bodies = bodies,
                                        .body_count = BATCH};
    if (runtime_execute_epoch(runtime, &epoch, count_failed, NULL) != 0)
        exit(1);
}

/* In a process of its own, as both are the same application. */
static double measure(const char *path, uint64_t transfers, uint64_t accounts) {
    char error[APPLICATIONS_ERROR_BYTES];
    struct runtime_config config;
    runtime_config_defaults(&config);
    setenv(WASM_COMPILERS_VARIABLE, "gcc,clang,tcc", 0); /* wait for optimized code */
    if (!applications_choose(path, error) || !applications_prepare(NULL, error)) {
        fprintf(stderr, "%s\n", error);
        exit(1);
    }
    config.applications = applications_list(&config.application_count);
    if (runtime_open(&config, &runtime) != 0)
        exit(1);
    for (uint64_t i = 0; i < accounts + BATCH; i += BATCH)
        call("Deposit", accounts);
    double begin = now_ns();
    for (uint64_t i = 0; i < transfers; i += BATCH)
        call("Transfer", accounts);
    double each = (now_ns() - begin) / (double)transfers;
    if (failed > 0)
        fprintf(stderr, "%llu calls failed\n", (unsigned long long)failed);
    return failed > 0 ? -1 : each;
}

static double measured(const char *path, uint64_t transfers, uint64_t accounts) {
    int ends[2];
    double each = -1;
    if (pipe(ends) != 0)
        return each;
    pid_t pid = fork();
    if (pid == 0) {
        each = measure(path, transfers, accounts);
        _exit(write(ends[1], &each, sizeof each) == sizeof each && each > 0 ? 0 : 1);
    }
    close(ends[1]);
    if (read(ends[0], &each, sizeof each) != sizeof each)
        each = -1;
    close(ends[0]);
    return waitpid(pid, NULL, 0) == pid ? each : -1;
}

int main(int argument_count, char **arguments) {
    if (argument_count < 3)
        return 2;
    uint64_t transfers = argument_count > 3 ? strtoull(arguments[3], NULL, 10) : 2000000;
    uint64_t accounts = argument_count > 4 ? strtoull(arguments[4], NULL, 10) : 1000;
    double least[2] = {1e9, 1e9};
    for (int round = 0; round < ROUNDS; round++)
        for (int i = 0; i < 2; i++) {
            double each = measured(arguments[1 + i], transfers / ROUNDS, accounts);
            if (each < 0)
                return 1;
            least[i] = each < least[i] ? each : least[i];
        }
    printf("a transfer: %.0f ns as %s, %.0f ns as %s: %.2f times\n", least[0], arguments[1],
           least[1], arguments[2], least[1] / least[0]);
    return 0;
}
