/* Checks the history against the six rules of durable calls. It knows nothing of the runtime's state. */
#ifndef MAROON_TESTS_RULES_ORACLE_H
#define MAROON_TESTS_RULES_ORACLE_H

#include <stdint.h>

enum frequency { NEVER, RARELY, OFTEN };

/* X(name, how often it occurs with the bugs that level 9 is frozen with, description) */
#define VIOLATIONS(X)                                                                      \
    X(CRASH, NEVER, "0: the run crashes, or the state check fails")                        \
    X(UNLISTED, NEVER, "0: a transition is not listed in transitions.c")                   \
    X(UNFINISHED, NEVER, "1: an accepted call does not end once, or leaves rows behind")   \
    X(PHANTOM, NEVER, "1: a refused call or a step that was rolled back has effects")      \
    X(WRONG_RESULT, NEVER, "1: a call's result is not its method's")                       \
    X(FAILED_BY_BUG, OFTEN, "2: a bug fails an accepted call")                             \
    X(FAILED_BY_FAULT, OFTEN, "2: a crashed read fails a call")                            \
    X(UNDECIDED, NEVER, "2: a call fails without a decision")                              \
    X(PAUSED_WITHOUT_BUG, NEVER, "2: a call pauses without a bug")                         \
    X(RAN_PAUSED, OFTEN, "2: a method runs during an operator's pause")                    \
    X(RAN_CANCELED, NEVER, "2: a method runs after its cancellation")                      \
    X(WRITE_AFTER_FAILURE, OFTEN, "3: a write lands after its call's failure response")    \
    X(WRITE_AFTER_UNDO, NEVER, "3: a write lands after a compensation has started")        \
    X(WRITE_AFTER_CLEANUP, OFTEN, "3: a successful call's cleanup overtakes its write")    \
    X(SLOT_SHARED, OFTEN, "3: a slot is released before its call's writes have landed")    \
    X(END_DELAYED, OFTEN, "3: a call's end waits, but not for a write")                    \
    X(SENT_AFTER_FAILURE, OFTEN, "3: a failed call sends a read or an unsent write")       \
    X(RAN_ORPHANED, OFTEN, "3: a descendant of a failed call keeps running")               \
    X(POISON_RETRIED, OFTEN, "3: a canceled call keeps killing workers")                   \
    X(WRONG_OUTCOME, NEVER, "4: a method receives an outcome that is not true")            \
    X(OUTCOME_LOST, OFTEN, "4: the inherited calls are not those that were open")          \
    X(ERROR_LOST, OFTEN, "4: an error is neither received nor logged")                     \
    X(EVENT_LOST, OFTEN, "4: a repair forgets the change that ended a wait")               \
    X(ROLLBACK_SILENT, OFTEN, "4: a compensation is rolled back without a log line")       \
    X(UNDO_COUNT, NEVER, "4: a compensation is left out, repeated, or not due")            \
    X(UNDO_ORDER, NEVER, "4: compensations are out of order")                              \
    X(UNDO_PAYMENT, NEVER, "4: an attached compensation lacks its payment's id")           \
    X(RATE_EXCEEDED, OFTEN, "5: calls reach the provider faster than their rate")          \
    X(LINE_STARVED, RARELY, "5: a healthy idle line waits for two seconds")                \
    X(WRITE_REPEATED, NEVER, "6: a write happens twice")                                   \
    X(WRITE_DROPPED, NEVER, "6: a successful call's write is never sent")                  \
    X(HELD_WITHOUT_DOUBT, RARELY, "6: a request is held although no attempt is in doubt")  \
    X(RESTORE_REPEATS, NEVER, "6: a restored call's payment is repeated")                  \
    X(NAMED_WRITE_REPEATS, NEVER, "6: a client's retry repeats a named payment")           \
    X(RESTORE_STRANDS, NEVER, "6: a restored call fails, and its payment stands")          \
    X(KEY_REUSED, NEVER, "6: a key accompanies two different requests")                    \
    X(MOVE_SHOWS, NEVER, "0: moving the calls changes a result or the ledger")             \
    X(WRITE_TIMED_OUT, OFTEN, "3: a timeout cancels a call that awaits only a sent write") \
    X(UNKNOWN_WITHOUT_DOUBT, NEVER, "6: a method takes over a write that was never sent")  \
    X(SENT_AFTER_TAKEOVER, NEVER, "6: a write gets an attempt after its takeover")         \
    X(TAKEOVER_LATE, NEVER, "6: a takeover waits beyond its timeout")                      \
    X(CONTRADICTION, NEVER, "4: a late response is reported wrongly, or not at all")       \
    X(SLOT_OUTLIVED, OFTEN, "3: a slot is released before its call's descendants are done")

enum violation {
#define X(name, frozen, description) name,
    VIOLATIONS(X)
#undef X
        VIOLATION_COUNT
};

extern const char *const VIOLATION_TEXTS[VIOLATION_COUNT];
extern const uint64_t FROZEN_VIOLATIONS, FREQUENT_VIOLATIONS;

/* Returns a bit for each kind of violation. The trace has the details. */
uint64_t oracle_check(void);

#endif
