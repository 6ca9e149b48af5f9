/* dump_state: which chunk holds which page of a dumped state; made from a manifest and its indexes.
 *
 * Threads: one.
 * Errors: as dump_store and dump_pages, with words in `text` (DUMP_TEXT_BYTES). */
#ifndef MAROON_DUMP_STATE_H
#define MAROON_DUMP_STATE_H

#include "controlplane/dump/dump_manifest.h"
#include "controlplane/dump/dump_pages.h"
#include "controlplane/dump/dump_store.h"

#define DUMP_MANIFEST_MAX_BYTES (UINT32_C(256) << 20)

struct dump_page {
    struct dump_page_hash hash; /* all zero: a page of zeros, in no chunk */
    uint32_t chunk;             /* number in the manifest */
    uint32_t place;             /* of the page in it */
};

struct dump_state {
    struct dump_manifest manifest;
    uint64_t page_count;
    struct dump_page *pages;
};

int dump_manifest_get(struct dump_store *store, const struct dump_key *key, const char *path,
                      struct dump_manifest *ret_manifest, char *text);
/* The same from an object that was got. */
int dump_manifest_take(const struct dump_key *key, const char *path,
                       const struct dump_bytes *object, struct dump_manifest *ret_manifest,
                       char *text);
/* Manifest and indexes. *ret_state is untouched on failure. */
int dump_state_load(struct dump_store *store, const struct dump_key *key, const char *path,
                    struct dump_state *ret_state, char *text);
void dump_state_free(struct dump_state *state);

#endif
