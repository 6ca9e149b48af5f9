/* read: runs read-only methods directly on the current state. A read has no position in the log
 * and no id, and leaves the state unchanged. The schema must mark the method NO_SIDE_EFFECTS. If
 * it writes anyway, it fails, as it would in a transaction.
 *
 * Threads: as runtime_execute_epoch, between epochs. */
#ifndef MAROON_RUNTIME_READ_H
#define MAROON_RUNTIME_READ_H

#include "runtime/runtime.h"

/* `service` and `method` are wire_name_id values. On success, *ret_result has the state's epoch
 * and logical time, an id and owner of 0, and bytes that are valid until the runtime's next
 * call. Errors:
 *   UNSUPPORTED  it needs a transaction: the method is unknown or may write, or the request
 *                is too large
 *   AGAIN        this node is still compiling an application
 *   CLOSED       the runtime has stopped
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

/* Describes a scheduled method for operators. */
struct runtime_clock_method {
    char name[200];    /* "shop.v1.Shop/Close" */
    char every[104];   /* the schedule, as written in the .proto */
    char zone[48];     /* of the schedule; "": UTC */
    uint64_t next_us;  /* logical time of its next run; 0: calls are paused */
    uint64_t running;  /* the id of its last call, if still running; otherwise 0 */
    uint64_t left_out; /* runs skipped because of an overlap or a full state */
};

/* Lists up to `max` scheduled methods, soonest first. Returns their number. */
uint32_t runtime_clock_methods(struct runtime *runtime, struct runtime_clock_method *ret_methods,
                               uint32_t max, uint64_t *ret_logical_time_us);

/* Writes a name such as "payments.v1.Payments/Pay", given two columns of the system table
 * Outside. May be called within an epoch. */
#define RUNTIME_OUTSIDE_NAME_BYTES 302
void runtime_outside_name(const struct runtime *runtime, uint64_t text, uint32_t names_bytes,
                          char ret_name[RUNTIME_OUTSIDE_NAME_BYTES]);

#endif
