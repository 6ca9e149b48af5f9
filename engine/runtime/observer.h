/* observer: tells a process that executes epochs again, such as a reader, what calls do. Nodes have no
 * observer. Results and the state do not depend on whether there is one.
 *
 * Rows and events are reported as they happen, before their transaction has ended. It then ends in one
 * of four ways: with `undone`, with `kept`, with its result, or with the callback of runtime_on_step.
 * capture/capture.h interprets all of this.
 *
 * Threads: as the runtime. A callback must not execute anything, and `row`, `event` and `log` must not
 * read rows.
 * Ownership: arguments live until the callback returns. */
#ifndef MAROON_RUNTIME_OBSERVER_H
#define MAROON_RUNTIME_OBSERVER_H

#include "common/app_log.h"
#include "runtime/runtime.h"

/* Readers store these numbers, so new values go at the end. */
enum runtime_event_kind {
    RUNTIME_EVENT_TURN,    /* a stored call gets its turn: name, number (of its steps), state */
    RUNTIME_EVENT_FAILURE, /* its step has failed: code, text */
    RUNTIME_EVENT_CREATED, /* name */
    RUNTIME_EVENT_WAIT,    /* text */
    RUNTIME_EVENT_EXTERNAL_REQUESTED,      /* these six: other (its id), name, compensation */
    RUNTIME_EVENT_EXTERNAL_ATTEMPT,        /* number */
    RUNTIME_EVENT_EXTERNAL_RESPONDED,      /* code, text */
    RUNTIME_EVENT_EXTERNAL_UNKNOWN,        /* text */
    RUNTIME_EVENT_EXTERNAL_DUE,            /* text */
    RUNTIME_EVENT_EXTERNAL_HELD,           /* text */
    RUNTIME_EVENT_CHILD_ENDED,             /* other (the child), name, code */
    RUNTIME_EVENT_COMPENSATION_REGISTERED, /* name */
    RUNTIME_EVENT_COMPENSATION_ENDED,      /* name, code, text */
    RUNTIME_EVENT_OPERATOR                 /* number (enum Change of proto/tasks.proto) */
};

enum runtime_turn {
    RUNTIME_TURN_STEP,
    RUNTIME_TURN_COMPENSATION,
    RUNTIME_TURN_IDLE /* of a paused call or a schedule: no method runs */
};

struct runtime_event {
    enum runtime_event_kind kind;
    enum runtime_turn turn;
    uint64_t call, other;
    uint32_t code, number;
    bool compensation;
    const char *name; /* of a method; may be NULL */
    const void *text; /* any bytes; an error message may be a stored reason (proto/reasons.h) */
    size_t text_bytes;
};

struct runtime_choice;

struct runtime_observer {
    /* An application's row is written or deleted. The key has the stored layout (runtime/stored_rows.h). */
    void (*row)(void *user, uint32_t lasting_id, const void *key, uint32_t key_bytes);
    void (*event)(void *user, const struct runtime_event *event);
    void (*log)(void *user, const struct app_log_line *line);
    /* The current transaction has been rolled back. */
    void (*undone)(void *user);
    /* A transaction of the runtime's own, such as the expiry of a row, has committed. */
    void (*kept)(void *user);
    /* The epoch had controls, which may have changed tables and methods. No row has been written yet. */
    void (*controlled)(void *user);
    /* May be NULL. Unlike the other callbacks, it changes what the runtime does (runtime/replay.h). */
    uint64_t (*choose)(void *user, const struct runtime_choice *choice);
    void *user;
};

/* The observer must outlive its use. NULL removes it. */
void runtime_observe(struct runtime *runtime, const struct runtime_observer *observer);

struct schema;
struct schema_method;

/* `schema` is NULL for a method of an application without one. */
typedef void (*runtime_method_callback)(void *user, const char *service, const char *method,
                                        const struct schema_method *schema);
/* Visits the methods of the configured applications, of the active versions and of the system. */
void runtime_visit_methods(const struct runtime *runtime, runtime_method_callback callback,
                           void *user);

/* Lists the schemas of a deployed application's versions that the state still has: the active one, then
 * the others, newest first, as many as fit. Returns their number. They live as long as a `struct stored_table`. */
uint32_t runtime_version_schemas(const struct runtime *runtime, const char *application,
                                 const struct schema *ret_schemas[RUNTIME_CODES_MAX]);

#endif
