/* stored_archive: read-only access to the expired rows that wait for a sink (runtime/tasks/archive.h).
 *
 * Threads: as runtime/stored_rows.h. */
#ifndef MAROON_RUNTIME_STORED_ARCHIVE_H
#define MAROON_RUNTIME_STORED_ARCHIVE_H

#include "runtime/stored_rows.h"

struct stored_archive {
    uint64_t id; /* below 2^63. A restore keeps it, and no other table of any cluster has it */
    uint64_t confirmed_seq;          /* the state has every entry of a later epoch */
    uint64_t last_seq;               /* of the newest entry; 0: none yet */
    uint64_t first_bytes, end_bytes; /* offsets in its stream */
    uint32_t lasting_id;             /* of its table */
    uint32_t is_active;              /* the active version has the option */
    uint64_t owner; /* the only destination that may confirm; 0: any that names none */
};

/* Returns false unless the table's active version has an archive. */
bool stored_archive_of(const struct runtime *runtime, uint32_t lasting_id,
                       struct stored_archive *ret_archive);

/* `row` is protobuf, as from stored_encode, and lives until the callback returns. */
typedef void stored_archive_callback(void *user, uint64_t seq, const uint8_t *row,
                                     size_t length_bytes);
/* Visits the entries that are not confirmed, oldest first. Returns false without memory. */
bool stored_archive_visit(const struct runtime *runtime, const struct stored_archive *archive,
                          stored_archive_callback *callback, void *user);

#endif
