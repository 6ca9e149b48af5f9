/* restore_code: a runtime for a state that is brought to an epoch, and machine code of the applications that
 * are deployed there. It is made when an epoch needs it, and the caller waits.
 *
 * Threads: one that may wait.
 * Ownership: must outlive the runtime that uses it. */
#ifndef MAROON_RESTORE_CODE_H
#define MAROON_RESTORE_CODE_H

#include "runtime/runtime.h"

struct restore_code {
    char directory[512]; /* for the time of the run */
    struct restore_machine *machines;
    uint32_t count;
};

/* `beside`: a file beside which there is room. */
void restore_code_open(struct restore_code *code, const char *beside);
void restore_code_close(struct restore_code *code); /* also all zeros */

/* An empty one that can take the state of this snapshot, with the applications of this program. Returns 0 or, with
 * a sentence in `text` (DUMP_TEXT_BYTES), MRN_ERR_NO_MEMORY or, where it is of others, MRN_ERR_UNSUPPORTED. It is the
 * caller's in any case, and may be NULL. A head with head_bytes 0 describes an empty state, which fits any
 * applications. */
struct snapshot_head;
int restore_code_runtime(struct restore_code *code, const struct snapshot_head *head,
                         struct runtime **ret_runtime, char *text);

/* All that the runtime wants. Returns 0, MRN_ERR_NO_MEMORY or, with a sentence in `text`
 * (DUMP_TEXT_BYTES), MRN_ERR_UNSUPPORTED. */
int restore_code_make(struct restore_code *code, const struct runtime *runtime, char *text);

#endif
