/* stacks: lets durable methods of shared objects wait, for tests and `maroonctl app test`. Nodes take
 * them from WebAssembly files alone, which go on in any process.
 *
 * All durable calls of an application run on one stack. What is on it when a method waits is copied;
 * `save` gives the number of that copy, and `resume` puts it back to the same place. A copy lasts as
 * long as the process: so a step may be repeated, also in a state that was restored.
 *
 * Threads: the main one: its stack lies above all that is mapped, and a call that is stopped jumps
 * there. */
#ifndef MAROON_APPLICATIONS_STACKS_H
#define MAROON_APPLICATIONS_STACKS_H

#include <stdbool.h>

#include "schema/schema.h"

/* Makes call, save, resume and alloc of the schema, whose methods have functions of their own. False:
 * no memory. It lasts as long as the process. */
bool stacks_open(struct schema *schema);

/* Whether its methods run so. */
bool stacks_has(const struct schema *schema);

#endif
