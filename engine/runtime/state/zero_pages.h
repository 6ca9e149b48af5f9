/* zero_pages: releases the memory of the state's pages that hold only zeros.
 *
 *   written --sweep--> idle --sweep--> examined, and perhaps zero --any write--> written
 *
 * Whoever frees space in the state zeroes it, so a sweep needs no other notice. It does not depend
 * on hashing, which a loaded node postpones and a reader never does. A released page still reads as
 * zeros, and keeps the flags that hashes and snapshots use.
 *
 * The unit of work is a block: the address range of one huge page. A block in which fewer than a
 * quarter of the pages are empty is left alone, so that it keeps its huge page.
 *
 * Threads: as the state, outside transactions.
 * Errors: none. Memory that cannot be released stays resident. */
#ifndef MAROON_RUNTIME_ZERO_PAGES_H
#define MAROON_RUNTIME_ZERO_PAGES_H

#include "runtime/state/state.h"

/* Continues the sweep, and examines at most one block's pages. Returns false once the sweep has
 * reached the end of the region; the next call starts another. */
bool runtime_zero_pages_release(struct state *state);

#endif
