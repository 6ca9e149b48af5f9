/* Orphans: work that a child call leaves behind when it ends (level 9).
 *
 * A child can end while its own children run, or while its external calls are open. A compensation of
 * an ancestor must not overtake that work. So the ended call hands its children to its own parent,
 * and stays linked to that parent until its external calls have an outcome. If it has no parent,
 * nobody can compensate any more, and the orphans are released.
 *
 * A link to an orphan has one of four states (children.h):
 *
 *   adopted    the call runs, or has ended and still has orphans to hand over
 *   stopping   the same, after the parent has failed and canceled it
 *   settling   the call has ended, and only its external calls remain
 *   draining   the same, after the parent has failed: only its writes remain (level 10)
 *
 * A call may adopt any number of orphans, so it cancels them and hands them over in batches. An ended
 * call keeps taking turns for as long as it has any.
 *
 * Threads, determinism: as the runtime. All functions run within module_system or module_enter. */
#ifndef MAROON_RUNTIME_TASKS_ORPHANS_H
#define MAROON_RUNTIME_TASKS_ORPHANS_H

#include "runtime/tasks/children.h"

/* Whether an ancestor may have to wait for what this call leaves behind. Anywhere. */
bool tasks_has_guardian(const struct runtime *runtime, uint64_t id);

/* Finds an orphan that a failed call must wait for. tasks_awaits_requests decides whether that
 * includes external calls. */
bool tasks_awaited_orphan(const struct maroon_task *task, struct maroon_child *ret_link);

/* Cancels a batch of a failed call's orphans. Returns whether more remain. */
bool tasks_orphans_cancel(struct runtime *runtime, const struct maroon_task *task);

/* From level 10 on, a call that has succeeded hands over its orphans before its cleanups run, so that an
 * ancestor's failure reaches them meanwhile. The second function hands over one batch. */
bool tasks_has_orphans_to_pass(const struct runtime *runtime, const struct maroon_task *task);
void tasks_orphans_pass(struct runtime *runtime, const struct maroon_task *task);

/* For a call that has ended, whenever its link or its external calls change, and in its turn. Hands
 * over a batch of its orphans, updates its link, and returns its next turn. */
uint64_t tasks_wind_down(struct runtime *runtime, struct maroon_task *task);

#endif
