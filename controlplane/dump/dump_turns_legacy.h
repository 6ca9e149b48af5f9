/* dump_turns_legacy: turns below level 10, where every dump needs a snapshot.
 *
 * Such a dump can take long, so its writer renews a mark in the store, and other nodes wait while it changes.
 *
 * Threads: the loop's. */
#ifndef MAROON_DUMP_TURNS_LEGACY_H
#define MAROON_DUMP_TURNS_LEGACY_H

#include "controlplane/dump/dump_turns.h"

/* Asks for the snapshot, and dumps it unless the store has that epoch. */
void dump_turns_legacy_begin(struct dump_turns *turns);
/* Looks into the store before an operator's dump. Returns whether that is all for this tick. */
bool dump_turns_legacy_look_first(struct dump_turns *turns);
/* Whether another node's mark has changed within the last looks, which are `look_ns` apart. */
bool dump_turns_legacy_other_is_dumping(const struct dumper_status *status, uint64_t now_ns,
                                        uint64_t look_ns);

#endif
