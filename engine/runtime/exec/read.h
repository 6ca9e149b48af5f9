/* read: methods that change nothing, answered from the state as it is: no place in the order, no id,
 * no trace in the state. What makes it one is NO_SIDE_EFFECTS in the schema; a method that writes all
 * the same fails, as it does as a transaction.
 *
 * Threads: as runtime_execute_epoch, between epochs. */
#ifndef MAROON_RUNTIME_READ_H
#define MAROON_RUNTIME_READ_H

#include "runtime/runtime.h"

/* `service`, `method`: wire_name_id of each. 0 and *ret_result: epoch and logical time are the
 * state's, id and owner 0; the bytes live until the runtime is called again. UNSUPPORTED: only the
 * order answers this (no such method, it may write, or the request is too large). AGAIN: this node
 * still makes the machine code of an application. CLOSED: the runtime is stopped.
 *
 * Random numbers follow from the epoch and `nonce`, so all attempts of one read give the same response
 * in the same epoch. A watch passes 0, which stands for the method, caller and request, so that its
 * response changes only with the epoch.
 *
 * `caller` is a valid encoded caller (proto/caller.h), which the method's access rule may refuse. AGAIN
 * also if it is not anonymous and this state is below FEATURE_CALLERS. */
int runtime_read_as(struct runtime *runtime, uint64_t nonce, const char *caller,
                    uint32_t caller_bytes, uint32_t service, uint32_t method, const void *request,
                    size_t request_bytes, struct runtime_result *ret_result);

/* An anonymous read that sees the durable calls of every caller: for the admin interface and local
 * tools, never for a gateway. */
int runtime_read(struct runtime *runtime, uint32_t service, uint32_t method, const void *request,
                 size_t request_bytes, struct runtime_result *ret_result);

/* A method that the clock calls, for operators. */
struct runtime_clock_method {
    char name[200];    /* "shop.v1.Shop/Close" */
    char every[104];   /* as its .proto says it */
    uint64_t next_us;  /* logical time of its next run; 0: calls are paused */
    uint64_t running;  /* the call that it began last, if that goes on; 0: it does not */
    uint64_t left_out; /* runs: the one before went on, or the state was full */
};

/* At most `max` of them, the next one first; returns how many. */
uint32_t runtime_clock_methods(struct runtime *runtime, struct runtime_clock_method *ret_methods,
                               uint32_t max, uint64_t *ret_logical_time_us);

/* For whoever looks at rows of the system's table Outside: "payments.v1.Payments/Pay", by two of their columns.
 * Also within an epoch. */
#define RUNTIME_OUTSIDE_NAME_BYTES 302
void runtime_outside_name(const struct runtime *runtime, uint64_t text, uint32_t names_bytes,
                          char ret_name[RUNTIME_OUTSIDE_NAME_BYTES]);

#endif
