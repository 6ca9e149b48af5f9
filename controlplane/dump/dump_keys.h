/* dump_keys: the key files of a base (runtime/state/key_file.h), each as two objects: its records and its
 * directory. The bases of one day share them, and the next day stores the live ones again, so that no base
 * depends on an old object.
 *
 * Threads: one that may wait.
 * Errors, with a message in `text` (DUMP_TEXT_BYTES): CORRUPT, NOT_FOUND (the base names no such file),
 * NO_MEMORY, those of the store, and those of writing a key file. */
#ifndef MAROON_DUMP_KEYS_H
#define MAROON_DUMP_KEYS_H

#include "controlplane/dump/dump_upload.h"

/* Stores the files that the snapshot names, except those that the base at `previous_path` has stored on
 * the same day, or that a failed attempt has. `previous_path` may be "". */
int dump_keys_upload(struct dump_upload *upload, struct snapshot_chain *chain,
                     const char *previous_path);

/* As key_files_fetch. If `directory` is NULL, it only checks both objects. */
int dump_keys_fetch(struct dump_store *store, const struct dump_key *key,
                    const struct dump_manifest *base, const struct key_file_name *name,
                    bool needs_records, const char *directory, char *text);

/* The same for all files of the base, with their records. It keeps intact files that are already there,
 * and returns NO_SPACE at once if the others cannot fit. `tell` may be NULL. */
int dump_keys_fetch_all(struct dump_store *store, const struct dump_key *key,
                        const struct dump_manifest *base, const char *directory,
                        void (*tell)(uint64_t done_bytes, uint64_t total_bytes), char *text);

#endif
