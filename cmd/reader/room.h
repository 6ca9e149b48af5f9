/* room: warns before the reader runs out of memory or disk space. Both follow the cluster's state and keys, which
 * the reader cannot refuse.
 *
 * Threads: any. */
#ifndef MAROON_READER_ROOM_H
#define MAROON_READER_ROOM_H

#include "common/alarms.h"
#include "reader/reader.h"

void room_alarms(const struct reader *reader, struct alarms *alarms);

#endif
