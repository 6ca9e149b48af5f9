/* deployed: applications that come, are replaced and go while the cluster runs (from level 5 on).
 *
 *   OFFER, PIECE ... --> code in the state --ACTIVATE--> an application like those of the config
 *
 * Orders (proto/wire_orders.h) are executed at their place among the epochs, so all nodes have the
 * same applications. Code, its schema and its tables are state: snapshots, dumps and a restored node
 * have them. What runs the code on this machine is not, and is asked for in the config.
 *
 * Threads: as the runtime.
 * Ownership: pointers into the state live until the runtime is next called to execute or restore. */
#ifndef MAROON_RUNTIME_DEPLOYED_H
#define MAROON_RUNTIME_DEPLOYED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/wire_orders.h"

struct runtime;
struct schema_span_calls;

#define RUNTIME_CALL_WAITS UINT32_MAX /* in place of a code: the method waits */

/* Runs the methods of an application. The one in the runtime's configuration runs deployed modules;
 * if all its members are NULL, this process cannot run any. The runtime makes one for each other
 * application (runtime_rows_bind_schema), and never calls `find` or `refused` on those. */
struct runtime_machine {
    /* NULL: not ready here yet. What it gives must live as long as runtime_code_at finds the code, and
     * until the runtime was called once more after that. Asked between epochs only. */
    void *(*find)(void *user, const struct wire_hash *code);
    /* The file is none that any node of this level runs. While neither this nor `find` says yes, an
     * epoch that activates the code waits (MRN_ERR_AGAIN). NULL: all files are right. */
    bool (*refused)(void *user, const struct wire_hash *code);
    /* As schema_method.call; `method`: its place in the code's schema. The functions that the code
     * calls (maroon/module.h) may end the call by a jump past this one: what has to be put right is
     * put right when the next call begins. */
    uint32_t (*call)(void *machine, uint32_t method, const void *request, void *response);
    /* After a call or resume that returned RUNTIME_CALL_WAITS: what the method needs to go on, on any
     * node. Returns its length; above `room_bytes` nothing was written. */
    uint32_t (*save)(void *machine, void *buffer, uint32_t room_bytes);
    /* Goes on where it was: mrn_task_wait returns `woken` there. Then as `call`. */
    uint32_t (*resume)(void *machine, uint32_t method, const void *saved, uint32_t saved_bytes,
                       uint32_t woken, void *response);
    /* Work that the last call or resume took, the same on all nodes: an epoch has so much of it for durable
     * calls. NULL: it is not known, for any of them. */
    uint64_t (*spent)(void *machine);
    /* After a call or resume that was stopped: the name of the function in which it trapped, or NULL if
     * the stop was no trap (wasm_trap_location). The member itself may be NULL. */
    const char *(*trap_location)(void *machine);
    /* Allocates memory that a durable method keeps while it waits; returns NULL if there is none left.
     * If the member is NULL, mrn_call_alloc uses the call's arena. */
    void *(*alloc)(void *machine, uint64_t length_bytes);
    /* How a request with spans reaches a method (schema/spans.h). NULL: `call` takes pointers. */
    const struct schema_span_calls *span_calls;
    void *user;
};

#define RUNTIME_CODES_MAX 64

enum runtime_code_status {
    RUNTIME_CODE_OFFERED, /* pieces are missing */
    RUNTIME_CODE_STORED,  /* complete, and never active */
    RUNTIME_CODE_ACTIVE,
    RUNTIME_CODE_REPLACED /* was active, and can be again */
};

/* Code that the state has. */
struct runtime_code {
    struct wire_hash hash;
    enum runtime_code_status status;
    const char *application; /* its name; "" until the code is complete */
    uint64_t version;        /* of the application: 1 is the first that was active; 0: never */
    uint64_t changed_us;     /* logical time at which it got this status */
    const void *bytes;       /* the file; NULL until it is complete */
    uint32_t length_bytes;
    uint32_t received_bytes;
    const void *schema; /* the descriptor set in the file */
    size_t schema_bytes;
    uint32_t calls; /* durable ones that go on with it */
    bool ready;     /* nothing has to be made here before it can be active: machine code, indexes */
};

/* The code at a place below RUNTIME_CODES_MAX; false: there is none. */
bool runtime_code_at(const struct runtime *runtime, uint32_t place, struct runtime_code *ret_code);

/* The `nth` complete code for which this machine has neither machine code nor a refusal; false: there
 * are no more. */
bool runtime_code_wanted(const struct runtime *runtime, uint32_t nth, struct wire_hash *ret_hash,
                         const void **ret_bytes, uint32_t *ret_length_bytes);

/* Between epochs: makes indexes that the code offered last will need, for up to so many rows. They
 * are kept right while rows change. 1: there is more to do, 0: there is not. The epoch that activates
 * the code waits for them. Gives back memory of indexes that are gone, too. */
int runtime_prepare(struct runtime *runtime, uint32_t rows_max);

#define RUNTIME_OUTCOME_TEXT_BYTES 488 /* so that there are no holes */

struct runtime_order_outcome {
    uint64_t nonce;
    uint64_t seq;                          /* epoch that executed it last */
    uint32_t code;                         /* enum mrn_code; not OK: nothing was changed */
    uint32_t kind;                         /* enum wire_order_kind */
    char text[RUNTIME_OUTCOME_TEXT_BYTES]; /* why not */
};

/* What became of the last order of this nonce; false: it is none of the last 16 nonces. */
bool runtime_order_outcome(const struct runtime *runtime, uint64_t nonce,
                           struct runtime_order_outcome *ret_outcome);

#endif
