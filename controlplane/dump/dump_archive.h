/* dump_archive: writes dumps, in format 2.
 *
 *   base ---- log ---- log ---- log ---- log ---- log ...
 *                         '-- base
 *
 * A cluster's log is one chain of dumps, each with the epochs since the one before. A *base* is a whole state on
 * that chain. A dump needs only the last base before it and the log between them, which is its *generation*.
 * The log continues while a base is uploaded, unless it has no usable base.
 *
 * Invariant: the pointer's epoch can be restored, as far as the store keeps what it has acknowledged.
 *
 * Threads: one that may wait.
 * Errors, with a message in `text` (DUMP_TEXT_BYTES): EXISTS (the store has a later epoch), MISMATCH (it has
 * another cluster's dumps, or another history), and those of dump_upload.h. */
#ifndef MAROON_DUMP_ARCHIVE_H
#define MAROON_DUMP_ARCHIVE_H

#include "controlplane/dump/dump_pointer.h"

/* An executed epoch. */
struct dump_position {
    uint64_t seq;
    struct wire_hash epoch_hash, result_hash;
    bool is_requested; /* by an operator, who relies on every object of the generation */
};

/* Both functions set it in any case. */
struct dump_outcome {
    struct dump_pointer pointer; /* as it was read or written last; all zeros: it is not known */
    struct dump_report report;   /* if there was no error */
    const char *base_reason;     /* why the next dump should be a base; NULL: it need not */
    bool has_diverged;           /* the newest dump is not on this node's chain */
};

/* Stores the epochs up to `position`, which may be none. Returns AGAIN if that takes a new base. */
int dump_archive_append(struct dump_writer *writer, const struct dump_position *position,
                        struct dump_outcome *ret_outcome, char *text);

/* Work between the objects of a base, which may append. */
struct dump_interlude {
    bool (*is_wanted)(void *context);
    void (*run)(void *context);
    void *context;
};

/* Stores the snapshot, and the epochs that lead to it. `interlude` may be NULL. */
int dump_archive_base(struct dump_writer *writer, struct snapshot_chain *chain,
                      const struct dump_interlude *interlude, struct dump_outcome *ret_outcome,
                      char *text);

#endif
