/* dump_pointer: the object `pointers/CLUSTER`, which tells the next dump of format 2 where to continue.
 *
 * It spares the writer a listing. Restores don't depend on it, and a lost pointer only costs a new base.
 *
 * Threads: one that may wait.
 * Errors, with a message in `text` (DUMP_TEXT_BYTES): those of the store, and NO_MEMORY. */
#ifndef MAROON_DUMP_POINTER_H
#define MAROON_DUMP_POINTER_H

#include "controlplane/dump/dump_upload.h"

#define DUMP_POINTER_BYTES 1024

struct dump_pointer {
    char manifest[DUMP_NAME_MAX]; /* of the cluster's highest epoch; "": it has no dump */
    uint64_t seq;
    struct wire_hash epoch_hash;
    uint64_t number, wall_us;  /* of the dump that was written last */
    char base[DUMP_NAME_MAX];  /* from which the log leads to `seq`; "": there must be a new one */
    uint64_t log_bytes;        /* stored since that base */
    char check[DUMP_NAME_MAX]; /* the manifest that the next dump reads back */
};

/* Reads the writer's pointer. On an error, *ret_pointer is all zeros. */
int dump_pointer_load(struct dump_writer *writer, struct dump_pointer *ret_pointer, char *text);

/* Reads the writer's pointer, or derives it from the dumps of either format. Returns MISMATCH if the newest dump
 * belongs to a cluster that shares no ancestor with the writer's. */
int dump_pointer_find(struct dump_writer *writer, struct dump_pointer *ret_pointer, char *text);

/* Merges a stored dump into the pointer, which then is what the store has. A pointer's epoch and base only
 * move forward, as far as two writers can ensure that without a lock. */
int dump_pointer_advance(struct dump_writer *writer, struct dump_pointer *pointer, char *text);

/* Makes the cluster write a new base, unless it has one that is newer than `base`. */
int dump_pointer_drop_base(struct dump_writer *writer, const char *base, char *text);

/* Returns false without memory. */
bool dump_pointer_format(const struct dump_pointer *pointer, const char *cluster,
                         char ret_text[DUMP_POINTER_BYTES]);

#endif
