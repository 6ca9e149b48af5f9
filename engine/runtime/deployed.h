/* deployed: applications that are added, replaced and removed while the cluster runs (since
 * level 5). In these names, a "code" is a module and an "order" is an admin command.
 *
 *   OFFER, PIECE ... --> module in the state --ACTIVATE--> active application
 *
 * Admin commands (proto/wire_orders.h) are executed in log order, so all nodes have the same
 * applications. Modules, schemas and tables are part of the state, and therefore of snapshots
 * and dumps. Machine code is local: the runtime gets it from the runtime_machine in its
 * configuration.
 *
 * Threads: as the runtime.
 * Ownership: pointers into the state are valid until the runtime next executes or restores. */
#ifndef MAROON_RUNTIME_DEPLOYED_H
#define MAROON_RUNTIME_DEPLOYED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/wire_orders.h"

struct runtime;
struct schema_span_calls;

#define RUNTIME_CALL_WAITS UINT32_MAX /* a pseudo result code: the method waits */

/* Runs the methods of an application. The one in the runtime's configuration runs deployed modules;
 * if all its members are NULL, this process cannot run any. The runtime makes one for each other
 * application (runtime_rows_bind_schema), and never calls `find` or `refused` on those. */
struct runtime_machine {
    /* Returns the compiled module, or NULL if it is not ready. The result must stay valid until a
     * full iteration of runtime_code_wanted no longer looks the module up. */
    void *(*find)(void *user, const struct wire_hash *code);
    /* Whether the module is invalid on every node of this level. An epoch that activates a
     * module waits (MRN_ERR_AGAIN) until it is found or refused. If NULL, no module is refused. */
    bool (*refused)(void *user, const struct wire_hash *code);
    /* Like schema_method.call; `method` is an index into the module's schema. The functions of
     * maroon/module.h may stop the call by jumping past this function, so any cleanup must
     * happen at the start of the next call. */
    uint32_t (*call)(void *machine, uint32_t method, const void *request, void *response);
    /* After RUNTIME_CALL_WAITS: serializes the method so that any node can resume it. Returns
     * the length, and writes nothing if that exceeds `room_bytes`. */
    uint32_t (*save)(void *machine, void *buffer, uint32_t room_bytes);
    /* Resumes a saved method, whose mrn_task_wait returns `woken`. Otherwise like `call`. */
    uint32_t (*resume)(void *machine, uint32_t method, const void *saved, uint32_t saved_bytes,
                       uint32_t woken, void *response);
    /* Returns the fuel that the last call or resume used, which is the same on all nodes. It
     * counts against the epoch's budget for durable calls. NULL if the machine measures none. */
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

/* The number of applications, and below level 9 of modules. */
#define RUNTIME_VERSIONS_MAX 64
/* A slot that never holds a module. The slots of level 9 follow it. */
#define RUNTIME_VERSION_NONE RUNTIME_VERSIONS_MAX
/* A node needs the machine code of at most this many modules: each application's active, previous
 * and next version, those with durable calls, and the one that an epoch waits for. */
#define RUNTIME_VERSIONS_NEEDED_MAX (4 * RUNTIME_VERSIONS_MAX + 1)

enum runtime_version_status {
    RUNTIME_VERSION_OFFERED, /* pieces are missing */
    RUNTIME_VERSION_STORED,  /* complete, and never active */
    RUNTIME_VERSION_ACTIVE,
    RUNTIME_VERSION_REPLACED /* was active, and can be activated again */
};

/* A module in the state. */
struct runtime_version {
    struct wire_hash hash;
    enum runtime_version_status status;
    const char *application; /* its name; "" until the upload is complete */
    uint64_t version;        /* numbered from 1 at activation; 0: never active */
    uint64_t changed_us;     /* logical time at which it got this status */
    uint32_t length_bytes;
    uint32_t received_bytes;
    const void *schema; /* the descriptor set in the file */
    size_t schema_bytes;
    uint32_t calls;    /* durable calls that still run in this version */
    uint64_t progress; /* grows while this node builds its indexes, or prunes its application */
    bool ready;        /* this node has the machine code and indexes to activate it */
    bool loaded;      /* it is not active, and its durable calls can run without loading it first */
    bool child_calls; /* it can make child calls */
    bool abi_3;
};

/* Returns the number of slots for modules, which never decreases. */
uint32_t runtime_version_slots(const struct runtime *runtime);

/* Describes the module in a slot. Returns false if the slot is empty, or does not exist. */
bool runtime_version_at(const struct runtime *runtime, uint32_t place,
                        struct runtime_version *ret_code);

/* Finds the `nth` module that this node needs, and has neither compiled nor refused. Returns false
 * if there are no more. The bytes are valid until the next call. */
bool runtime_code_wanted(const struct runtime *runtime, uint32_t nth, struct wire_hash *ret_hash,
                         const void **ret_bytes, uint32_t *ret_length_bytes);

/* Between epochs: adds up to `rows_max` rows to the indexes that the most recently offered
 * module, or a prune, needs. Writes keep those indexes current, and the activating epoch waits until they are
 * complete. Also frees the memory of dropped indexes. Returns 1 if work remains, otherwise 0. */
int runtime_prepare(struct runtime *runtime, uint32_t rows_max);

#define RUNTIME_OUTCOME_TEXT_BYTES 488 /* leaves no padding in the struct */

struct runtime_order_outcome {
    uint64_t nonce;
    uint64_t seq;                          /* the last epoch that executed it */
    uint32_t code;                         /* enum mrn_code; not OK: nothing was changed */
    uint32_t kind;                         /* enum wire_order_kind */
    char text[RUNTIME_OUTCOME_TEXT_BYTES]; /* the reason for a refusal */
};

/* Finds the outcome of the last command with this nonce. Only the last 16 nonces are kept; for
 * any other, it returns false. */
bool runtime_order_outcome(const struct runtime *runtime, uint64_t nonce,
                           struct runtime_order_outcome *ret_outcome);
/* Returns the number of slots for outcomes, which stay valid until the next epoch. A free slot has `seq` 0. */
uint32_t runtime_order_outcomes(const struct runtime *runtime,
                                const struct runtime_order_outcome **ret_slots);

#endif
