/* misread: finds the stored messages of a durable call that another version would decode as other values.
 *
 * Requests and responses are stored as protobuf, which does not record types. A sint64 of 50 is an int64 of 100,
 * and a fixed32 is skipped. From level 11 on, no version gets such a message:
 *
 *   a background or queued call, a compensation    runs in the version that wrote its request
 *   a checkpoint                                   pauses the call
 *   `task move`, `task repair`                     skip the call
 *
 * So a call's own version can always read its request and the responses that it has yet to collect, and the version
 * of tasks_compensation_code can read a compensation. Each function returns the first field that would be misread,
 * or NULL, as it always does below level 11.
 *
 * Threads, determinism: as the runtime. Errors: if memory runs out, the state fails. */
#ifndef MAROON_RUNTIME_TASKS_REPAIR_MISREAD_H
#define MAROON_RUNTIME_TASKS_REPAIR_MISREAD_H

#include "runtime/tasks/tasks.h"

/* Follows the name of the field in a message. */
#define MISREAD_TEXT "has another type in the active version"

/* The request of the call's start or checkpoint, if `target` got it. Anywhere. */
const struct schema_field *misread_request(struct runtime *runtime, const struct maroon_task *task,
                                           const struct method_entry *target);

/* The request of a compensation that is a method of the application, if `method` got it. `method` may be NULL.
 * Anywhere. */
const struct schema_field *misread_compensation(struct runtime *runtime,
                                                const struct maroon_task *task,
                                                const struct maroon_on_failure *compensation,
                                                const struct schema_method *method);

/* The responses that the call would inherit if it continued in `target`, and its own response to a parent. They may
 * not exist yet, so only their types are compared. Within module_system. */
const struct schema_field *misread_response(const struct maroon_task *task,
                                            const struct method_entry *target);

#endif
