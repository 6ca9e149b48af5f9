/* stack_mark: tells whether a function that calls the user's code is still running.
 *
 * A callback may leave by an exception or a longjmp, so a flag that the library clears after the
 * callback may stay set. A mark names the function's stack frame instead, and stack_mark_is_running
 * looks for that frame. Only a mark that is still set costs a walk of the stack.
 *
 *   [[gnu::noinline]] static void run(struct stack_mark *mark) {
 *       *mark = STACK_MARK_HERE;
 *       callback();
 *       stack_mark_clear(mark);
 *   }
 *
 * The function must not test its own mark, because a new call can have the frame of an earlier one.
 * Threads: one at a time. A mark of another thread counts as left. */
#ifndef MAROON_GATEWAY_STACK_MARK_H
#define MAROON_GATEWAY_STACK_MARK_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <unwind.h>

struct stack_mark {
    uintptr_t frame; /* its canonical frame address; 0: the mark is clear */
    uintptr_t return_address;
    pthread_t thread;
};

#define STACK_MARK_HERE                                                                            \
    ((struct stack_mark){(uintptr_t)__builtin_dwarf_cfa(), (uintptr_t)__builtin_return_address(0), \
                         pthread_self()})

static inline void stack_mark_clear(struct stack_mark *mark) {
    mark->frame = 0;
}

static inline bool stack_mark_is_set(const struct stack_mark *mark) {
    return mark->frame != 0;
}

struct stack_search {
    const struct stack_mark *mark;
    bool is_passed, is_found;
};

static inline _Unwind_Reason_Code stack_search_visit(struct _Unwind_Context *context, void *user) {
    struct stack_search *search = user;
    const uintptr_t frame = _Unwind_GetCFA(context);
    search->is_passed |= frame > search->mark->frame;
    search->is_found =
        frame == search->mark->frame && _Unwind_GetIP(context) == search->mark->return_address;
    return search->is_found ? _URC_NORMAL_STOP : _URC_NO_REASON;
}

/* Clears the mark of a function that has been left. Code without unwind tables ends the walk early,
 * and the function then counts as running. */
static inline bool stack_mark_is_running(struct stack_mark *mark) {
    if (!stack_mark_is_set(mark))
        return false;
    if (pthread_equal(mark->thread, pthread_self())) {
        struct stack_search search = {.mark = mark};
        (void)_Unwind_Backtrace(stack_search_visit, &search);
        if (search.is_found || !search.is_passed)
            return true;
    }
    stack_mark_clear(mark);
    return false;
}

#endif
