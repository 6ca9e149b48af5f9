/* admin_tasks: the routes under /v1/tasks, which expose maroon.v1.Tasks.
 *
 *   GET   /v1/tasks?method=M&stage=S&older_s=N&after=ID  a page of durable calls
 *         /v1/tasks?...&dry_run=1                        the same, with what a repair would do
 *         /v1/tasks/show?id=N                            one, with its compensations and external calls
 *         /v1/tasks/outside?id=N                         an external call that has no answer yet
 *         /v1/tasks/held?after=N                         a page of held external calls
 *         /v1/tasks/clock                                scheduled methods, the next one first
 *         /v1/tasks/schema?service=NAME&version=N        the descriptor set of a call's version
 *   POST  /v1/tasks/change?change=C&nonce=N&id=N         cancel, retry, pause, resume or move a call,
 *         /v1/tasks/change?change=C&nonce=N&method=...   or a batch of those that the filter selects
 *         /v1/tasks/change?change=retry&nonce=N&id=N&key=K
 *                                                        release one held external call
 *         /v1/tasks/change?change=skip&nonce=N&id=N&step=N
 *                                                        give up a compensation or an external call
 *         /v1/tasks/change?change=resolve&nonce=N&id=N&key=K&response=HEX (or &refused=CODE)
 *                                                        end an external call; HEX is protobuf
 *         /v1/tasks/change?change=reconcile&nonce=N&id=N (or a filter)
 *                                                        release what a restore has held
 *         /v1/tasks/change?change=repair&nonce=N&id=N (or a filter), optionally &at=M&request=HEX
 *                                                        continue calls in the active version
 *
 * A page whose `after` is not 0 is followed by another. S is waiting, undoing, paused or ended; without
 * it the filter selects calls that have not ended, and with &ended=1 all. M is a method
 * ("shop.v1.Shop/Checkout"), a service or a package. A change without any filter applies to all calls.
 * A change by method gets 404 if no application has M, and 409 if the state still has the system tables
 * of level 7, and cannot tell M from a longer name.
 *
 * The leader takes POSTs, as orders. The outcome appears under the nonce in /v1/applications
 * (admin_deploy.h), with the message {"count", "after"}.
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_TASKS_H
#define MAROON_ADMIN_TASKS_H

#include "controlplane/admin/admin_deploy.h"
#include "controlplane/admin/admin_reads.h"

#define ADMIN_TASKS_RESPONSE_BYTES \
    768 /* of `resolve` and `repair`, as protobuf: it must fit an order */

/* `body` is the callee's, NULL without memory. */
typedef void (*admin_tasks_done)(void *context, unsigned status, char *body);

/* `done` is called once, perhaps at once. `setup` must live until then. */
void admin_tasks_list(const struct admin_setup *setup, struct admin_reads *reads,
                      admin_argument argument, void *context, admin_tasks_done done);
void admin_tasks_show(const struct admin_setup *setup, struct admin_reads *reads,
                      admin_argument argument, void *context, admin_tasks_done done);
void admin_tasks_outside(const struct admin_setup *setup, struct admin_reads *reads,
                         admin_argument argument, void *context, admin_tasks_done done);
void admin_tasks_held(const struct admin_setup *setup, struct admin_reads *reads,
                      admin_argument argument, void *context, admin_tasks_done done);
void admin_tasks_clock(const struct admin_setup *setup, struct admin_reads *reads,
                       admin_argument argument, void *context, admin_tasks_done done);
void admin_tasks_schema(const struct admin_setup *setup, struct admin_reads *reads,
                        admin_argument argument, void *context, admin_tasks_done done);
/* Converts a response from JSON to the form that `resolve` takes. */
void admin_tasks_encode(const struct admin_setup *setup, struct admin_reads *reads,
                        admin_argument argument, void *context, admin_tasks_done done);
void admin_tasks_change(const struct admin_setup *setup, struct admin_reads *reads,
                        admin_argument argument, void *context, admin_tasks_done done);

struct MHD_Connection;
struct admin_tasks_arguments {
    uint32_t seen;
    char why[128];
};
/* Call this before admin_tasks_change: a misspelled filter would otherwise select every call. Returns
 * false, with ret_arguments->why, if an argument is unknown, repeated or malformed. */
bool admin_tasks_change_allowed(struct MHD_Connection *connection,
                                struct admin_tasks_arguments *ret_arguments);

#endif
