/* dump_write: a snapshot becomes a dump of format 1, which levels below 10 write.
 *
 *   chain --> pages that changed --> chunks, indexes ----------+--> manifest --> pointer
 *   journal --> epochs since the dump before --> log ranges ---'
 *
 * The pointer moves only when all below it is stored and was read back, and never back. Of an indexed
 * snapshot only the index and the changed pages are read. They are checked against its state hash.
 * Of two writers at once both dumps are whole, and one
 * is pointed to.
 *
 * Threads: one that may wait.
 * Errors, with words in `text` (DUMP_TEXT_BYTES): EXISTS (a dump of this epoch or a later one is
 * there), MISMATCH (the store holds dumps of another cluster), CORRUPT (the file), those of the
 * store. After any error the state given in is empty and is loaded anew. */
#ifndef MAROON_DUMP_WRITE_H
#define MAROON_DUMP_WRITE_H

#include "controlplane/dump/dump_upload.h"

int dump_write(struct dump_writer *writer, struct snapshot_chain *chain,
               struct dump_report *ret_report, char *text);

#endif
