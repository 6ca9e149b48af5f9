/* decoder: writes frames as the JSON of the change feed (docs/reference/change-feed.md) and of call
 * histories (docs/reference/reader-api.md). It is made from the last CAPTURE_SCHEMA frame before them.
 *
 * Threads: one at a time.
 * Errors: a lack of memory while writing sets out->failed. */
#ifndef MAROON_CAPTURE_DECODER_H
#define MAROON_CAPTURE_DECODER_H

#include "capture/note.h"
#include "capture/values.h"

struct decoder;

/* `filter` is the `tables` argument of the feed, or NULL for all tables. NULL: no memory, or an invalid
 * frame. */
struct decoder *decoder_open(const struct capture_frame *schema, const char *filter);
void decoder_close(struct decoder *decoder); /* accepts NULL */

/* Whether the filter selects the table. */
bool decoder_selects(const struct decoder *decoder, uint64_t lasting_id);

/* NULL if there is no such table. The type lives as long as the decoder. */
const struct value_type *decoder_row_type(const struct decoder *decoder, uint64_t lasting_id);

bool decoder_same_tables(const struct decoder *a, const struct decoder *b);

/* Writes the members "tables" and "messages" of a `schema` record. */
void decoder_write_schema(const struct decoder *decoder, struct buffer *out);

/* Writes a `put` or `delete` record, without its newline. A row of a snapshot has no `n`.
 * False: the frame does not match the schema. */
bool decoder_write_change(const struct decoder *decoder, const struct capture_frame *frame,
                          bool in_snapshot, struct buffer *out);

/* Writes the members "caller" and "request", each with a comma before it, if the note has them. */
void decoder_write_note(const struct decoder *decoder, const char *method, const struct note *note,
                        struct buffer *out);

/* Writes an event of a history. `decoder` may be NULL for a log line. False: the frame is no
 * event, or does not match the schema. */
bool decoder_write_event(const struct decoder *decoder, const struct capture_frame *frame,
                         struct buffer *out);

#endif
