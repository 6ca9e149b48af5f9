/* record: the packed fields of the rows Task, Schedule, Outside and OnFailure, and their states.
 *
 * Released levels have frozen the layout of these rows, so later levels share their words. Only this file
 * knows how, and only transitions.c changes a state; tests/style/check.py enforces both.
 * docs/internals/durable-calls.md specifies the states.
 *
 * The functions work on a copy of a row, which the caller stores. Threads: any. */
#ifndef MAROON_RUNTIME_TASKS_RECORD_H
#define MAROON_RUNTIME_TASKS_RECORD_H

#include <assert.h>

#include "runtime/tasks/scheduler.h"
#include "runtime/tasks/tables.h"

/* A word is a list of FIELD(name, lowest bit, width). Each name becomes an enum constant that holds both
 * numbers. Masks are disjoint exactly if their sum equals their union. */
#define RECORD_NAME(name, shift, width) name = (width) << 8 | (shift),
#define RECORD_MASK(field) (((UINT64_C(1) << ((field) >> 8)) - 1) << ((field) & 63))
#define RECORD_SUM(name, shift, width) +RECORD_MASK(name) /* NOLINT(bugprone-macro-parentheses) */
#define RECORD_UNION(name, shift, width) | RECORD_MASK(name)
#define RECORD_WORD(tag, FIELDS)      \
    enum tag { FIELDS(RECORD_NAME) }; \
    static_assert((0 FIELDS(RECORD_SUM)) == (0 FIELDS(RECORD_UNION)), "no fields overlap")

static inline uint32_t record_get(uint64_t word, uint32_t field) {
    return (uint32_t)((word & RECORD_MASK(field)) >> (field & 63));
}

static inline uint64_t record_put(uint64_t word, uint32_t field, uint64_t value) {
    assert(value >> (field >> 8) == 0);
    return (word & ~RECORD_MASK(field)) | value << (field & 63);
}

/* ---- Task ---- */

#define CALL_FIELDS(FIELD)                                                                   \
    FIELD(CALL_OPEN_CHILDREN, 0, 10)    /* whose outcome it can still collect */             \
    FIELD(CALL_IS_ALSO_PAUSED, 10, 1)   /* it is blocked, and an operator has paused it */   \
    FIELD(CALL_IS_MOVE_CANCELED, 11, 1) /* it is canceled as soon as it restarts */          \
    FIELD(CALL_MOVE_BLAMES_CODE, 12, 1) /* by the application */                             \
    FIELD(CALL_IS_TRACED, 13, 1)        /* traces.h */                                       \
    FIELD(CALL_IS_CHECKPOINTED, 14, 1)  /* checkpoints.h */                                  \
    FIELD(CALL_IS_RESTARTABLE, 15, 1)   /* repair.h */                                       \
    FIELD(CALL_KEY_COUNTER, 16, 16)     /* keys.h */                                         \
    FIELD(CALL_RELAYS_REASON, 32, 1)    /* it has collected a child's stored reason */       \
    FIELD(CALL_MAY_HAVE_ORPHANS, 33, 1) /* orphans.h */                                      \
    FIELD(CALL_IS_UNRECONCILED, 34, 1)  /* restored.h */                                     \
    FIELD(CALL_HAS_RACED, 35, 1)        /* restored_legacy.h */                              \
    FIELD(CALL_IS_COUNTED, 36, 1)       /* in tasks_head.finished_bytes */                   \
    FIELD(CALL_KEY_IS_STORED, 37, 1)    /* its idempotency key has moved to the key store */ \
    FIELD(CALL_ERA, 38, 10)             /* restored.h */                                     \
    FIELD(CALL_CALLER_BYTES, 48, 15)    /* callers.h */                                      \
    FIELD(CALL_IS_SALTED, 63, 1)        /* Task.cluster holds its salt (keys.h) */
RECORD_WORD(call_field, CALL_FIELDS);

static inline uint32_t call_get(const struct maroon_task *task, enum call_field field) {
    return record_get(task->children, field);
}

static inline void call_set(struct maroon_task *task, enum call_field field, uint32_t value) {
    task->children = record_put(task->children, field, value);
}

/* The version that the call runs: its position in the catalogue + 1, or 0 for a configured module. */
static inline uint32_t call_version(const struct maroon_task *task) {
    return task->code;
}

/* Task.cluster holds the salt of the call's idempotency keys (keys.h). Without CALL_IS_SALTED, the salt
 * is the cluster in which the call began. */
static inline uint64_t call_salt(const struct maroon_task *task) {
    return task->cluster;
}

static inline uint64_t call_first_cluster(const struct maroon_task *task) {
    return task->cluster;
}

static inline void call_set_first_cluster(struct maroon_task *task, uint64_t cluster) {
    task->cluster = cluster;
}

/* Task.skipped */
#define TALLY_FIELDS(FIELD)                                                                      \
    FIELD(TALLY_SKIPPED, 0, 14)        /* compensations and outcomes that an operator skipped */ \
    FIELD(TALLY_HAS_MOVES, 14, 1)      /* names.h */                                             \
    FIELD(TALLY_IS_RESTARTED, 15, 1)   /* by a move, from level 10 on */                         \
    FIELD(TALLY_HISTORY_BYTES, 16, 16) /* history.h */
RECORD_WORD(tally_field, TALLY_FIELDS);

static inline uint32_t tally_get(const struct maroon_task *task, enum tally_field field) {
    return record_get(task->skipped, field);
}

static inline void tally_set(struct maroon_task *task, enum tally_field field, uint32_t value) {
    task->skipped = (uint32_t)record_put(task->skipped, field, value);
}

/* Values that stand for a state. */
#define RECORD_HISTORY_DROPPED 0xffffU
#define RECORD_STAGE_SCHEDULE 100
#define RECORD_TURN_BLOCKED (TURN_NEVER - 1)
#define RECORD_TURN_UNRECONCILED (TURN_NEVER - 2) /* its failure is held (restored.h) */
#define RECORD_WOKEN_CANCELED_BY_CODE 0xfffffffeU

/* A pseudo result code: after its compensations, the call restarts in the active version. */
#define TASKS_MOVED UINT32_MAX

enum call_state {
    CALL_ABSENT,
    CALL_SCHEDULE,     /* not a call: the row holds the next turn of a scheduled method */
    CALL_QUEUED,       /* it is in the line of a queue */
    CALL_WAITING,      /* for a time, a row, a child or a response */
    CALL_READY,        /* its next step is due */
    CALL_PARKED,       /* that step has no room */
    CALL_BLOCKED,      /* a bug has paused it, and perhaps an operator too */
    CALL_PAUSED,       /* only an operator has */
    CALL_CANCELED,     /* it fails in its next turn */
    CALL_COMPENSATING, /* its result waits for writes, descendants, compensations or cleanups */
    CALL_SETTLING,     /* it has ended, but a parent, an orphan or a request still needs the row */
    CALL_ENDED,        /* only its result remains */
    CALL_STATE_COUNT
};

static inline enum call_state call_state_of(const struct maroon_task *task) {
    if (task->stage == MAROON_STAGE_UNKNOWN)
        return CALL_ABSENT;
    if (task->stage == RECORD_STAGE_SCHEDULE)
        return CALL_SCHEDULE;
    if (task->stage == MAROON_STAGE_PAUSED)
        return task->turn == RECORD_TURN_BLOCKED ? CALL_BLOCKED : CALL_PAUSED;
    if (task->stage == MAROON_STAGE_UNDOING)
        return CALL_COMPENSATING;
    if (task->stage == MAROON_STAGE_ENDED)
        return turn_kind(task->turn) == TURN_FORGET && task->turn != TURN_NEVER ? CALL_ENDED
                                                                                : CALL_SETTLING;

    if (task->result != MRN_CODE_OK)
        return CALL_CANCELED;
    if (turn_kind(task->turn) == TURN_WOKEN)
        return turn_is_parked(task->turn) ? CALL_PARKED : CALL_READY;
    return task->steps == 0 && task->turn == TURN_NEVER ? CALL_QUEUED : CALL_WAITING;
}

/* CALL_SETTLING or CALL_ENDED. */
static inline bool call_has_ended(const struct maroon_task *task) {
    return task->stage == MAROON_STAGE_ENDED;
}

/* CALL_BLOCKED or CALL_PAUSED. */
static inline bool call_is_paused(const struct maroon_task *task) {
    return task->stage == MAROON_STAGE_PAUSED;
}

static inline bool call_is_canceled_by_code(const struct maroon_task *task) {
    return task->woken == RECORD_WOKEN_CANCELED_BY_CODE;
}

/* ---- Schedule ---- */

/* The hash of the time zone in which the next run was computed. */
static inline uint64_t schedule_zone_hash(const struct maroon_schedule *schedule) {
    return schedule->later;
}

static inline void schedule_set_zone_hash(struct maroon_schedule *schedule, uint64_t hash) {
    schedule->later = hash;
}

/* ---- Outside ---- */

#define EXTERNAL_FIELDS(FIELD)                                                              \
    FIELD(EXTERNAL_ROOM_BYTES, 0, 21)            /* to reserve for its response */          \
    FIELD(EXTERNAL_IS_DORMANT, 21, 1)            /* checkpoints.h */                        \
    FIELD(EXTERNAL_IS_READ, 22, 1)               /* recorded from level 10 on */            \
    FIELD(EXTERNAL_IS_FAULT, 23, 1)              /* its error is no decision (blocked.h) */ \
    FIELD(EXTERNAL_IS_CANCELED, 24, 1)           /* its call or an ancestor has failed */   \
    FIELD(EXTERNAL_IS_ATTACHED, 25, 1)           /* attachments.h */                        \
    FIELD(EXTERNAL_IS_UNAWAITED, 26, 1)          /* it may make room (checkpoints.h) */     \
    FIELD(EXTERNAL_IS_UNRECEIVED, 27, 1)         /* checkpoints.h */                        \
    FIELD(EXTERNAL_IS_LOGGED, 28, 1)             /* as an error that nobody has received */ \
    FIELD(EXTERNAL_IS_OVERDUE, 29, 1)            /* cleanup.h */                            \
    FIELD(EXTERNAL_HAS_ROOM, 30, 1)              /* its claim has reserved that room */     \
    FIELD(EXTERNAL_RESERVES_WHEN_CLAIMED, 31, 1) /* otherwise its call does, as below level 9 */
RECORD_WORD(external_field, EXTERNAL_FIELDS);

static inline uint32_t external_get(const struct maroon_outside *external,
                                    enum external_field field) {
    return record_get(external->room_bytes, field);
}

static inline void external_set(struct maroon_outside *external, enum external_field field,
                                uint32_t value) {
    external->room_bytes = (uint32_t)record_put(external->room_bytes, field, value);
}

/* Outside.answered */
#define PROGRESS_FIELDS(FIELD)                                             \
    FIELD(PROGRESS_PHASE, 0, 9)       /* one of the values below */        \
    FIELD(TAKEOVER_ATTEMPTS, 9, 10)   /* takeover.h; 0: it is not armed */ \
    FIELD(TAKEOVER_IS_TAKEN, 19, 1)   /* it gets no further attempt */     \
    FIELD(TAKEOVER_IS_WATCHED, 20, 1) /* its method waits to learn that */ \
    FIELD(PROGRESS_IS_NAMED, 21, 1)   /* names.h */                        \
    FIELD(PROGRESS_ERA, 22, 10)       /* restored.h */
RECORD_WORD(progress_field, PROGRESS_FIELDS);

enum { RECORD_OPEN, RECORD_ANSWERED, RECORD_REPORTED, RECORD_DISCARDED };

enum external_state {
    EXTERNAL_ABSENT,
    EXTERNAL_PENDING,   /* a gateway may claim it from free_us on */
    EXTERNAL_CLAIMED,   /* a gateway has its lease, which expires at free_us */
    EXTERNAL_HELD,      /* it waits for an operator; below level 8, see tasks_is_held */
    EXTERNAL_ANSWERED,  /* it has an outcome */
    EXTERNAL_REPORTED,  /* and that has ended a wait */
    EXTERNAL_DISCARDED, /* a later epoch deletes it */
    EXTERNAL_STATE_COUNT
};

static inline enum external_state external_state_of(const struct maroon_outside *external) {
    switch (record_get(external->answered, PROGRESS_PHASE)) {
    case RECORD_OPEN: break;
    case RECORD_ANSWERED: return EXTERNAL_ANSWERED;
    case RECORD_REPORTED: return EXTERNAL_REPORTED;
    default: return EXTERNAL_DISCARDED; /* the phase is a plain number */
    }
    if (external->free_us == UINT64_MAX)
        return EXTERNAL_HELD;
    return external->gateway != 0 ? EXTERNAL_CLAIMED : EXTERNAL_PENDING;
}

/* Pending, claimed or held. */
static inline bool external_is_open(const struct maroon_outside *external) {
    return record_get(external->answered, PROGRESS_PHASE) == RECORD_OPEN;
}

static inline uint32_t external_era(const struct maroon_outside *external) {
    return record_get(external->answered, PROGRESS_ERA);
}
static inline void external_set_era(struct maroon_outside *external, uint32_t era) {
    external->answered = (uint32_t)record_put(external->answered, PROGRESS_ERA, era);
}

static inline bool external_is_named(const struct maroon_outside *external) {
    return record_get(external->answered, PROGRESS_IS_NAMED);
}
static inline void external_set_named(struct maroon_outside *external, bool is_named) {
    external->answered = (uint32_t)record_put(external->answered, PROGRESS_IS_NAMED, is_named);
}

static inline uint32_t takeover_get(const struct maroon_outside *external,
                                    enum progress_field field) {
    return record_get(external->answered, field);
}
static inline void takeover_set(struct maroon_outside *external, enum progress_field field,
                                uint32_t value) {
    external->answered = (uint32_t)record_put(external->answered, field, value);
}
static inline void takeover_clear(struct maroon_outside *external) {
    takeover_set(external, TAKEOVER_ATTEMPTS, 0);
    takeover_set(external, TAKEOVER_IS_TAKEN, false);
    takeover_set(external, TAKEOVER_IS_WATCHED, false);
}

/* Outside.code has the mark of the last lease (offers.h) until it gets the outcome's code. */
static inline uint32_t external_lease_mark(const struct maroon_outside *external) {
    return external_is_open(external) ? external->code : 0;
}

static inline uint32_t external_code(const struct maroon_outside *external) {
    return external_is_open(external) ? MRN_CODE_OK : external->code;
}

/* Outside.service has the id of the destination. While the call is in a line (lines.h), it has that id in
 * its high half, and the line in its low half. The id 0 therefore has no lines. */
static inline uint64_t external_line_word(uint32_t service, uint32_t line) {
    return (uint64_t)service << 32 | line;
}

static inline uint32_t external_service_in(uint64_t word) {
    return (uint32_t)(word > UINT32_MAX ? word >> 32 : word);
}

static inline uint32_t external_service(const struct maroon_outside *external) {
    return external_service_in(external->service);
}

/* ---- OnFailure ---- */

#define COMPENSATION_FIELDS(FIELD)                                                                \
    FIELD(COMPENSATION_UNSENT_ATTEMPTS, 0, 32) /* which reached no service, and kept their key */ \
    FIELD(COMPENSATION_IS_NAMED, 61, 1)        /* names.h */                                      \
    FIELD(COMPENSATION_AWAITS_CALL, 62, 1)     /* attachments.h */                                \
    FIELD(COMPENSATION_IS_CLEANUP, 63, 1)      /* cleanup.h */
RECORD_WORD(compensation_field, COMPENSATION_FIELDS);

static inline uint32_t compensation_get(const struct maroon_on_failure *compensation,
                                        enum compensation_field field) {
    return record_get(compensation->later, field);
}

static inline void compensation_set(struct maroon_on_failure *compensation,
                                    enum compensation_field field, uint32_t value) {
    compensation->later = record_put(compensation->later, field, value);
}

/* ---- the label of an external request, in Outside and in OnFailure ---- */

struct request_label {
    uint64_t text;         /* the owner of its pieces */
    uint32_t position;     /* of its method, in schema.outside */
    uint32_t key_counter;  /* keys.h */
    bool is_keyed_by_name; /* keys.h */
    bool is_pinned;        /* checkpoints.h */
    bool is_traced;        /* traces.h; not for compensations */
};

#define LABEL_FIELDS(FIELD)              \
    FIELD(LABEL_POSITION, 0, 13)         \
    FIELD(LABEL_IS_TRACED, 13, 1)        \
    FIELD(LABEL_IS_KEYED_BY_NAME, 14, 1) \
    FIELD(LABEL_IS_PINNED, 15, 1)        \
    FIELD(LABEL_KEY_COUNTER, 16, 16)
RECORD_WORD(label_field, LABEL_FIELDS);

static inline struct request_label record_unpack_label(uint64_t text, uint32_t word) {
    return (struct request_label){.text = text,
                                  .position = record_get(word, LABEL_POSITION),
                                  .key_counter = record_get(word, LABEL_KEY_COUNTER),
                                  .is_keyed_by_name = record_get(word, LABEL_IS_KEYED_BY_NAME),
                                  .is_pinned = record_get(word, LABEL_IS_PINNED),
                                  .is_traced = record_get(word, LABEL_IS_TRACED)};
}

static inline uint32_t record_pack_label(struct request_label label) {
    return (uint32_t)(record_put(0, LABEL_POSITION, label.position) |
                      record_put(0, LABEL_KEY_COUNTER, label.key_counter) |
                      record_put(0, LABEL_IS_KEYED_BY_NAME, label.is_keyed_by_name) |
                      record_put(0, LABEL_IS_PINNED, label.is_pinned) |
                      record_put(0, LABEL_IS_TRACED, label.is_traced));
}

static inline struct request_label external_label(const struct maroon_outside *external) {
    return record_unpack_label(external->text, external->method);
}

static inline void external_set_label(struct maroon_outside *external, struct request_label label) {
    external->text = label.text;
    external->method = record_pack_label(label);
}

static inline struct request_label
compensation_label(const struct maroon_on_failure *compensation) {
    return record_unpack_label(compensation->text, compensation->outside_place);
}

static inline void compensation_set_label(struct maroon_on_failure *compensation,
                                          struct request_label label) {
    compensation->text = label.text;
    compensation->outside_place = record_pack_label(label);
}

#endif
