/* gateway_tasks: durable calls that go on after their transaction was answered with "begun", pure.
 *
 *   begin --> waits --RESULT under the call's id--> done
 *               '-- now and then, and when the result is longer than a packet: Look, by READ
 *                       --> done, or waits on
 *
 * The leader tells the end once. It may get lost, and of a call that another gateway began nobody tells
 * us. So nodes are asked, after pauses that double: an end that nobody told is known here after twice
 * the time that the call lasted, and 16 s later at most.
 * They hold no place in the window, nor their range's low-water mark.
 *
 * Purity, threads: as gateway_core.h.
 * Ownership: a struct gateway_task is the caller's, unchanged until it is done or ended. */
#ifndef MAROON_GATEWAY_TASKS_H
#define MAROON_GATEWAY_TASKS_H

#include "gateway/core/gateway_reads.h"
#include "gateway/core/task_state.h"

#define GATEWAY_TASKS_PLACES 16384 /* a power of two */
#define GATEWAY_TASKS_LEVELS 13    /* of pauses: 4 ms to 16 s */
#define GATEWAY_TASKS_LOOKS_MAX 64 /* under way at once */

struct gateway_task {
    uint64_t id;
    /* The call was not submitted for this waiter. If it has a caller, its end counts only in a Look,
     * which nodes check against read.caller. */
    bool observes;
    struct gateway_read read; /* the user sets `user` and `caller`; the rest is the module's */
    struct {                  /* the module's */
        struct gateway_task *in_place, *next, *previous;
        uint64_t due_us;
        uint8_t level, level_most;
        bool looks; /* a read of it is under way */
        uint8_t key[TASK_KEY_MAX_BYTES];
    } own;
};

struct gateway_tasks_done {
    uint32_t code; /* as of a transaction; GATEWAY_CORE_EXPIRED: its end is no longer remembered */
    uint32_t length_bytes, method_key;
    uint64_t epoch_seq, logical_time_us;
    const uint8_t *bytes;
    bool has_caller, withheld; /* as in struct gateway_core_state */
};

struct gateway_tasks {
    struct gateway_reads *reads;
    void *context;
    /* Once for each; the task is the caller's again. */
    void (*done)(void *context, struct gateway_task *task, const struct gateway_tasks_done *done);
    uint32_t count, looks;
    struct gateway_task_list {
        struct gateway_task *first, *last;
    } levels[GATEWAY_TASKS_LEVELS];                    /* each in the order in which they are due */
    struct gateway_task *places[GATEWAY_TASKS_PLACES]; /* by id */
};

/* `reads` is asked with; its `done` gives the reads of tasks to gateway_tasks_looked. */
void gateway_tasks_init(struct gateway_tasks *tasks, struct gateway_reads *reads, void *context,
                        void (*done)(void *context, struct gateway_task *task,
                                     const struct gateway_tasks_done *done));

/* Waits for the end of task->id; task->read.user is set. `own`: the id was given here, so its end will
 * be told. */
void gateway_tasks_begin(struct gateway_tasks *tasks, uint64_t now_us, struct gateway_task *task,
                         bool own);

/* It is not waited for any more, and done is not called. */
void gateway_tasks_end(struct gateway_tasks *tasks, struct gateway_task *task);

/* A RESULT. true: it was the end of a call that is waited for here; nobody else wants it. */
bool gateway_tasks_frame(struct gateway_tasks *tasks, uint64_t now_us,
                         const struct wire_frame *frame);

/* The answer to a read of the task's. */
void gateway_tasks_looked(struct gateway_tasks *tasks, uint64_t now_us, struct gateway_task *task,
                          const struct gateway_reads_done *done);

/* Asks for those whose time it is. `leader`: the node that leads, or 255. */
void gateway_tasks_tick(struct gateway_tasks *tasks, uint64_t now_us, uint8_t leader);

#endif
