/* replay: lets a runtime with another version of an application follow the history of one that has the
 * recorded version (cmd/ctl/compare/).
 *
 * Some numbers come from counters or budgets that all calls share, so one extra child call, draw or
 * instruction would change them for every later call. The runtime passes each of them through the
 * observer's `choose`, which may return the number that the other runtime used. Such a runtime is no
 * longer a replica: its state must not be stored or checked.
 *
 * Threads: as the runtime. `choose` must not execute anything or read rows.
 * Ownership: a choice lives until `choose` returns. */
#ifndef MAROON_RUNTIME_REPLAY_H
#define MAROON_RUNTIME_REPLAY_H

#include "runtime/runtime.h"

/* Added to a proposed value, this gives one that no history has. No gateway can claim an external call
 * with such an id. For the ids of durable calls, use call_id_unreachable. */
#define RUNTIME_FRESH_NUMBER (UINT64_C(1) << 62)

#define RUNTIME_STEP_FREE UINT64_MAX /* the step does not count against the epoch's limits */

enum runtime_choice_kind {
    RUNTIME_CHOICE_CALL,     /* the id of a child, background or scheduled call; has a request */
    RUNTIME_CHOICE_SCHEDULE, /* the id of a schedule */
    RUNTIME_CHOICE_COMPENSATION, /* the id under which a compensation runs */
    RUNTIME_CHOICE_REGISTRATION, /* the number of a registered compensation */
    RUNTIME_CHOICE_EXTERNAL,     /* the id of an external call */
    RUNTIME_CHOICE_NONCE,        /* of a secure random draw; `method` is its length */
    RUNTIME_CHOICE_TURN_WORK,    /* the work that decides whether a call keeps its turn */
    RUNTIME_CHOICE_STEP_WORK /* the work that a turn costs the epoch, or RUNTIME_STEP_FREE; needs runtime_on_step */
};

struct runtime_choice {
    enum runtime_choice_kind kind;
    uint32_t method; /* wire_method_key of the method that the number is for; 0: none */
    uint64_t proposed;
    const void *request;
    uint32_t request_bytes;
};

/* What runtime_observe and runtime_on_step have set, for a listener that passes everything on. */
struct runtime_listeners {
    const struct runtime_observer *observer;
    runtime_step_callback stepped;
    void *stepped_user;
};
struct runtime_listeners runtime_listeners(const struct runtime *runtime);

/* The id of the last transaction or step whose method was entered. */
uint64_t runtime_replay_running(const struct runtime *runtime);

/* Whether a prune of the application is running in the background. A deployment would cancel it, or
 * be refused. */
bool runtime_replay_is_pruning(const struct runtime *runtime, const char *application);

/* Between transactions: gives an external call its response or error message, whoever has claimed it.
 * Does nothing if there is no such call, or if it has a response. */
void runtime_replay_respond(struct runtime *runtime, uint64_t id, uint32_t code, const void *bytes,
                            uint32_t length_bytes);

/* Between transactions: moves a waiting call of the application to the active version, as a repair would, unless it is
 * blocked, its version is below `first_version`, or machine code is missing. Returns false, and when the call began, if its next step would still
 * run in an older version. The observer hears nothing. */
bool runtime_replay_move(struct runtime *runtime, uint64_t id, const char *application,
                         uint64_t first_version, uint64_t *ret_begun_us);

#endif
