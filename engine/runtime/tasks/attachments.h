/* attachments: compensations that run only if one external or child call has succeeded (ABI 4).
 *
 *   registered, waiting --the call succeeds--> an ordinary compensation, with fields of the response
 *            '--the call fails, is dropped or is skipped--> deleted once it is the newest
 *
 * The node copies the fields itself, because a canceled call has no memory in which code could do so. A
 * waiting compensation has a piece of the kind PIECE_ATTACHMENT.
 *
 * Threads, determinism: as the runtime. Functions run within module_system or module_enter. */
#ifndef MAROON_RUNTIME_TASKS_ATTACHMENTS_H
#define MAROON_RUNTIME_TASKS_ATTACHMENTS_H

#include "runtime/tasks/tasks.h"
#include "schema/codec/bytes.h"

/* Within the method: which fields the step's last attachment copies, by their numbers. */
struct bytes tasks_attachment_copies(const struct task_step *step);
/* The same for the arguments of mrn_task_attach, in scratch memory. Stops the call if they are invalid. */
struct bytes tasks_attachment_parse(const struct schema_method *compensation,
                                    const struct schema_method *call, const char *fields,
                                    uint32_t fields_bytes);

/* When a step commits: the call at `place` has got its id, and then a compensation is about to be stored. */
void tasks_attachments_bind(const struct task_step *step, uint32_t place, uint64_t id);
void tasks_attachment_store(const struct task_step *step, const struct deferred_call *deferred,
                            struct maroon_on_failure *compensation);
/* For observers: a hash of its call and its fields, which is above 1. */
uint64_t tasks_attachment_hash(const struct task_step *step, const struct deferred_call *deferred);

/* Returns the id of the call for which the compensation waits, or 0. */
uint64_t tasks_attached_to(const struct maroon_on_failure *compensation);
/* The compensation is about to be deleted. */
void tasks_attachment_delete(const struct maroon_on_failure *compensation);

/* Whether the compensations stay within their size limits with the fields of this response. If not, an external
 * call is held, and a child's step fails as for any other limit. */
bool tasks_attachments_fit(const struct maroon_task *task, uint64_t id, const void *response,
                           uint32_t response_bytes);
#define TASKS_COPIES_TOO_LARGE_TEXT \
    "the copied fields exceed the limit of 1 MiB for its request, or 4 MiB for all compensations"

/* The external or child call `id` has its outcome. The caller stores `task`. O(its compensations). */
void tasks_attachments_settle(struct maroon_task *task, uint64_t id, uint32_t code,
                              const void *response, uint32_t response_bytes);

#endif
