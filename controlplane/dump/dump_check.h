/* dump_check: whether the store still has the objects that the next dump builds on.
 *
 * New objects are read back when they are stored (dump_store.h). These checks find later loss or damage.
 *
 * Threads: one that may wait.
 * Errors, with words in `text` (DUMP_TEXT_BYTES): CORRUPT (something is missing or damaged), those
 * of the store, NO_MEMORY. */
#ifndef MAROON_DUMP_CHECK_H
#define MAROON_DUMP_CHECK_H

#include "controlplane/dump/dump_manifest.h"
#include "controlplane/dump/dump_store.h"

/* Reads back one object of a manifest. */
int dump_check_object(struct dump_store *store, const struct dump_key *key,
                      const struct dump_manifest *manifest, enum dump_kind kind,
                      const struct wire_hash *name, uint64_t size_bytes, char *text);

/* Lists the store, and looks for each object of the base, and for the log that `later` adds to it. */
int dump_check_generation(struct dump_store *store, const struct dump_manifest *base,
                          const struct dump_manifest *later, uint32_t later_count, char *text);

#endif
