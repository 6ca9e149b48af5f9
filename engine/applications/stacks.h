/* stacks: lets durable methods of shared objects wait, for tests and `maroonctl app test`. Nodes
 * run durable methods only from WebAssembly modules, which can resume in any process.
 *
 * An application's durable calls share one stack, which is copied when a method waits. `save`
 * returns the copy's number, and `resume` restores it at the same address. Copies are never
 * freed, so a step can be repeated, even in a restored state.
 *
 * Threads: only the main thread, because a stopped call jumps to its stack, which is above all
 * other mappings. */
#ifndef MAROON_APPLICATIONS_STACKS_H
#define MAROON_APPLICATIONS_STACKS_H

#include <stdbool.h>

#include "schema/schema.h"

/* Sets call, save, resume and alloc in a schema with native methods, for the life of the
 * process. Returns false if out of memory. */
bool stacks_open(struct schema *schema);

/* Whether stacks_open was called for this schema. */
bool stacks_has(const struct schema *schema);

#endif
