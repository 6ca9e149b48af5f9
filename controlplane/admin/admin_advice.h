/* admin_advice: explains a durable call to an operator. `maroonctl task show` and the console both
 * show this text. They derive it from the nodes' responses.
 *
 * The input is a response of /v1/tasks/show whose `outside` has responses of /v1/tasks/outside.
 * These members are added; one that does not apply is "":
 *
 *   remedy             what an operator must do for the call itself, besides the choices
 *   outside[].state    a phrase that follows the external call's name, with its next attempt
 *   outside[].remedy   what an operator must do for it
 *   undo[].condition   what must happen for the compensation to run, besides the call's failure
 *   undo[].state       its failed attempts, and the time of the next one
 *   choices[]          the commands of `maroonctl task` that would have an effect, the best first:
 *                      `command`, the `arguments` that follow the call's id, and the `effect`
 *
 * Threads: any. Errors: none. Any JSON is accepted, and without memory some members are missing. */
#ifndef MAROON_ADMIN_ADVICE_H
#define MAROON_ADMIN_ADVICE_H

#include <jansson.h>

void admin_advice_add(json_t *call);

/* Whether `task repair` may work without --at, once a fix is deployed. Also for a line of /v1/tasks. */
bool admin_advice_repairs_alone(const json_t *call);

#endif
