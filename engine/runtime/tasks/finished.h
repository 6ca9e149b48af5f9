/* finished: how long the row of a finished call is kept.
 *
 * It is kept for idempotency-span-s. Once the state is half full, a call without an idempotency key is
 * kept for only a minute, for a gateway's retries. From level 9 on, the result of a call with a key is
 * copied to the key store when the call ends, so its row is then deleted at once.
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_TASKS_FINISHED_H
#define MAROON_RUNTIME_TASKS_FINISHED_H

#include "runtime/tasks/tasks.h"

/* Returns the turn at which a call that ends now is deleted. */
uint64_t tasks_forget_turn(const struct runtime *runtime, const struct maroon_task *task);

/* Within module_system: the call has ended. Counts it in tasks_head.finished_bytes. */
void tasks_count_finished(struct runtime *runtime, struct maroon_task *task);
/* Returns what the call counts there. */
uint32_t tasks_finished_bytes(const struct runtime *runtime, const struct maroon_task *task);

/* After the transaction that ended the call: moves its key, if it has one, to the key store. */
void tasks_store_key(struct runtime *runtime, struct maroon_task *task, const void *result);

/* Whether the context's caller may see the call of this stored key. */
bool tasks_key_is_visible(const struct runtime *runtime, const struct stored_key *key);
/* After a lookup by call: returns `code`, or fails the method if a key file was unreadable. */
enum mrn_code tasks_key_read_code(struct runtime *runtime, enum mrn_code code);

/* Whether a finished call is due to be deleted. */
bool tasks_forget_is_due(const struct runtime *runtime);
/* Deletes an epoch's share of them. */
void tasks_forget_some(struct runtime *runtime);

/* Reads the stored message of a call that has failed, without a long body, into zeroed memory. */
void tasks_finished_message(const struct runtime *runtime, const struct maroon_task *task,
                            char ret_message[TASKS_MESSAGE_MAX_BYTES + 1]);

#endif
