/* reader_log: the catch-up log that a node with `durability = memory` keeps on disk for readers and dumps.
 *
 * It copies the recent log to segment files in data-dir/tmp, and deletes the oldest segment once no reader
 * needs it or the files exceed their limit. Nothing is synced, and a restart deletes the files.
 *
 * Threads: the loop's, and one of its own that writes. The last two functions are for any thread.
 * Errors: a write that fails is logged and leaves a gap. */
#ifndef MAROON_READER_LOG_H
#define MAROON_READER_LOG_H

#include "common/loop.h"
#include "controlplane/catchup/recent_log.h"
#include "controlplane/dump/dump_journal.h"

struct reader_log;

/* NULL without memory or a thread. */
struct reader_log *reader_log_create(struct loop *loop, const char *data_dir, uint64_t limit_bytes);
void reader_log_destroy(struct reader_log *log); /* accepts NULL */

/* Call it regularly. Readers need the epochs above `retain_after`; UINT64_MAX deletes everything.
 * Returns whether the log has files or is at work. */
bool reader_log_update(struct reader_log *log, const struct recent_log *recent,
                       uint64_t retain_after);

/* Opens the last segment in `tmp_dir` that begins at or before `epoch`, or returns -1. It holds records
 * of proto/wire_record.h, of which the last may be incomplete. */
int reader_log_open_segment(const char *tmp_dir, uint64_t epoch);

/* As dump_journal_read, for the segments in `tmp_dir`. */
int reader_log_read(const char *tmp_dir, const struct dump_journal_span *span,
                    dump_journal_emit *emit, void *context, char *text);

#endif
