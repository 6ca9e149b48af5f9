/* dump_fetch_legacy: chooses the dump to fetch from a store of format 1, which releases before 0.4.0 wrote.
 *
 *   pointer given (of etcd) --its manifest is gone--> the store's pointer
 *
 * Threads and errors: as in dump_fetch.h. */
#ifndef MAROON_DUMP_FETCH_LEGACY_H
#define MAROON_DUMP_FETCH_LEGACY_H

#include "controlplane/dump/dump_fetch.h"

/* Gives the path of the dump's manifest. */
int dump_fetch_legacy_choose(const struct dump_fetch *fetch, char ret_path[DUMP_NAME_MAX],
                             char *text);

#endif
