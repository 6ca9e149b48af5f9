/* app_epochs: a runtime in this process, its time, and what became of each call: the tables, indexes,
 * limits and undo of a node, without a network. The same calls always have the same results.
 *
 * Threads: one. A process that is forked off has a copy of the state and goes on with that.
 * Ownership: the application must outlive it. Results live as long as it does.
 * Errors: those of maroon/error.h, with which a node would stop. */
#ifndef MAROON_CTL_APP_EPOCHS_H
#define MAROON_CTL_APP_EPOCHS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct app_epochs;
struct mrn_application;
struct mrn_gateway_caller;
struct runtime;

struct app_result {
    struct app_result *next;
    uint64_t id;
    uint32_t code; /* enum mrn_code; not OK: the bytes are a message */
    uint32_t length_bytes;
    uint8_t bytes[]; /* and a zero */
};

enum app_caller {
    APP_CLIENT,
    APP_INSIDER, /* one that may call what is internal */
    APP_GATEWAY  /* by itself: it takes no number and no time of the others */
};

struct app_transaction {
    enum app_caller caller;
    const char *service, *method;
    const void *bytes;
    uint32_t length_bytes;
    const struct mrn_gateway_caller *identity; /* NULL: anonymous */
};

/* With empty tables, and the newest rules that this program knows. */
int app_epochs_open(const struct mrn_application *application, struct app_epochs **ret_epochs);
void app_epochs_close(struct app_epochs *epochs);

/* From now on the state is written down and restored after each step, as if all nodes had been killed
 * then. */
void app_epochs_crash(struct app_epochs *epochs);

/* An epoch with one transaction, now. */
int app_epochs_call(struct app_epochs *epochs, const struct app_transaction *transaction,
                    uint64_t *ret_id);

/* Time in which nothing comes from outside: executes what is due by itself until then. `serve` is
 * called before each time, and may call app_epochs_call and this function. */
typedef int (*app_epochs_serve)(void *user);
int app_epochs_pass(struct app_epochs *epochs, uint64_t until_us, app_epochs_serve serve,
                    void *user);

/* The time of the last call, or until which it passed. */
uint64_t app_epochs_now_us(const struct app_epochs *epochs);

/* NULL: there is none yet, or the call has begun and waits. */
const struct app_result *app_epochs_result(const struct app_epochs *epochs, uint64_t id);

/* For reads, between epochs. */
struct runtime *app_epochs_runtime(struct app_epochs *epochs);

#endif
