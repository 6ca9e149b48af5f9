/* tpcc_transport: how the driver reaches a database. Each terminal has at most one transaction in flight.
 *
 * Threads: one. A process opens one transport, once.
 * Ownership: the target must outlive the transport. Inputs are copied.
 * Errors: any response other than a commit or the rollback of an unused item prints its cause and exits. */
#ifndef MAROON_PERF_TPCC_TRANSPORT_H
#define MAROON_PERF_TPCC_TRANSPORT_H

#include "perf/tpcc/generator.h"

#define TPCC_TERMINALS_MAX 1024
#define TPCC_TIMEOUT_MS 60000
#define TPCC_ROLLBACK_MESSAGE "item number is not valid"

struct tpcc_target {
    const char *const *arguments; /* of the transport, NULL-terminated; see driver.c */
    uint32_t terminals;
    bool print; /* each committed response, as a line of JSON */
    void (*done)(uint32_t terminal, bool committed); /* may call send */
};

struct tpcc_transport {
    void (*open)(const struct tpcc_target *target);
    void (*send)(uint32_t terminal, const struct tpcc_input *input);
    bool (*receive)(void); /* waits for input and calls `done`; false after TPCC_TIMEOUT_MS */
    void (*close)(void);
};

extern const struct tpcc_transport TPCC_CLIENT, TPCC_HTTP, TPCC_POSTGRES;

#endif
