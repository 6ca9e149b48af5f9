/* crash: logs which epoch and method were executing when the process crashed, as `execution_crashed`.
 * It covers faults, failed assertions and stack overflows. The signal then takes its previous course.
 *
 * Threads: each has its own site. Nothing here influences a result. */
#ifndef MAROON_RUNTIME_CRASH_H
#define MAROON_RUNTIME_CRASH_H

#include "runtime/runtime.h"

#define CRASH_ADVICE_BYTES 640

/* Writes what an operator should do. It runs in the signal handler. */
typedef void crash_adviser(uint64_t epoch, char ret_advice[CRASH_ADVICE_BYTES]);

/* Call once, after log_relay_start and before any epoch executes. `adviser` may be NULL. */
void crash_handler_install(crash_adviser *adviser);

/* ---- for the runtime ---- */

enum crash_activity { CRASH_UPKEEP, CRASH_COMMAND, CRASH_TRANSACTION, CRASH_STEP };

struct crash_site {
    const struct runtime *runtime;
    const struct runtime_epoch *epoch; /* NULL: this thread is not executing one */
    uint64_t seq; /* a copy, because the epoch is on a stack that the bug may overwrite */
    enum crash_activity activity;
    uint32_t service, method; /* of a transaction or a step */
    uint32_t version;         /* of a step */
    uint64_t call_id;         /* of a step */
    bool is_prepared;
};

extern _Thread_local struct crash_site crash_site __attribute__((tls_model("initial-exec")));

/* Gives this thread a stack for the handler, which is never freed. */
void crash_prepare_thread(void);

static inline void crash_note_epoch(const struct runtime *runtime,
                                    const struct runtime_epoch *epoch) {
    if (!crash_site.is_prepared)
        crash_prepare_thread();
    crash_site.runtime = runtime;
    crash_site.epoch = epoch;
    crash_site.seq = epoch->seq;
    crash_site.activity = CRASH_UPKEEP;
}

static inline void crash_note_method(enum crash_activity activity, uint32_t service,
                                     uint32_t method) {
    crash_site.activity = activity;
    crash_site.service = service;
    crash_site.method = method;
}

static inline void crash_note_step(uint64_t call_id, uint32_t version, uint32_t service,
                                   uint32_t method) {
    crash_note_method(CRASH_STEP, service, method);
    crash_site.call_id = call_id;
    crash_site.version = version;
}

#endif
