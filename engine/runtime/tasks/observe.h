/* Reports what durable calls do to the runtime's observer (runtime/observer.h). Without an observer these
 * functions do nothing. They never change the state.
 *
 * Threads: as the runtime. */
#ifndef MAROON_RUNTIME_TASKS_OBSERVE_H
#define MAROON_RUNTIME_TASKS_OBSERVE_H

#include "runtime/observer.h"
#include "runtime/tasks/tasks.h"

/* For the paths that every step takes, which test this before they call the functions below. */
static inline bool tasks_observed(const struct runtime *runtime) {
    return __builtin_expect(runtime->observer != NULL, 0);
}

void tasks_observe(const struct runtime *runtime, struct runtime_event event);
/* The same, with the name of a method of the version `code`. */
void tasks_observe_method(const struct runtime *runtime, struct runtime_event event, uint32_t code,
                          uint32_t service, uint32_t method);
void tasks_observe_turn(const struct runtime *runtime, const struct maroon_task *task);
/* Within module_system, once the suspended call has been stored. */
void tasks_observe_wait(const struct runtime *runtime, const struct maroon_task *task);
/* Returns the time until the turn, or 0 if it is no timer. */
uint64_t tasks_delay_us(const struct runtime *runtime, uint64_t turn);
/* The event's text is the call's message. */
void tasks_observe_external(const struct runtime *runtime, enum runtime_event_kind kind,
                            const struct maroon_outside *external);
void tasks_observe_response(const struct runtime *runtime, const struct maroon_outside *external,
                            uint32_t code, const void *message, uint32_t message_bytes);
void tasks_observe_kept(const struct runtime *runtime);

/* list.c, within module_system: writes what the call waits for. */
void tasks_waits_text(const struct runtime *runtime, const struct maroon_task *task,
                      char text[200]);

#endif
