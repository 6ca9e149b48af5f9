/* arbiter_store: whose a data directory is. Everything here only looks at files, or replaces a
 * small one as a whole; nothing is ever removed.
 *
 *   incarnation    the store's number and token; of a node of a cluster with etcd
 *   owner.json     which node of which cluster the number and the journal belong to, and which
 *                  applications executed it: others would make another state of it. journal 0: the
 *                  number was drawn, and no journal made yet, so that nothing was promised with it.
 *                  Builds that do not know this file leave it alone: it counts only for the number
 *                  and the journal that it names
 *   removed.json   this incarnation was removed from its cluster (arbiter_etcd_join.c)
 *   journal/store  who the journal is (docs/internals/journal-format.md)
 *
 * Order of the writes: owner.json without a journal, incarnation, the journal, owner.json with it;
 * only then may the node vote. So a journal that is missing although it is named was lost, or its
 * volume is not there, and one that is there belongs to the number beside it, or is refused.
 * Threads: any; they block.
 * Errors: as said, and MRN_ERR_NO_MEMORY; refusals are logged with what was found, what is wanted,
 * and what to do. */
#ifndef MAROON_ARBITER_STORE_H
#define MAROON_ARBITER_STORE_H

#include <stdbool.h>
#include <stdint.h>

#include "controlplane/control.h"

#define ARBITER_APPLICATIONS_BYTES 1024

struct arbiter_owner {
    char cluster[CONTROL_NAME_MAX], address[CONTROL_ADDRESS_MAX];
    uint8_t node;
    bool single; /* a node without etcd: it has neither number nor token */
    uint64_t incarnation, token;
    uint64_t journal; /* its random incarnation; 0: none was made yet */
    char applications[ARBITER_APPLICATIONS_BYTES]; /* "bank:1,echo:1"; "": not known */
};

struct arbiter_store {
    uint64_t incarnation, token; /* 0: the directory has no number */
    bool has_journal;
    uint64_t journal, journal_cluster; /* 0: it can't be read; whoever opens it says why */
    bool owned;                        /* owner.json speaks of what is there */
    struct arbiter_owner owner;
};

/* What lies in config->data_dir, and whether this node may use it. A number that is missing beside
 * the journal that it belongs to, or that no journal was made for yet, is taken from owner.json.
 * Returns 0, or MRN_ERR_MISMATCH (of another cluster, node, durability or applications), _NOT_FOUND (the journal
 * of a single node is gone), _CORRUPT, _IO, _DENIED. */
int arbiter_store_look(const struct control_config *config, struct arbiter_store *ret_store);

/* A new number, before any journal: both files. */
int arbiter_store_draw(const struct control_config *config, uint64_t incarnation, uint64_t token);

/* Names the journal that is there as this node's; before the node takes part. */
int arbiter_store_sign(const struct control_config *config);

/* The number alone. Returns 0, MRN_ERR_NOT_FOUND, _IO, _CORRUPT. */
int arbiter_store_load(const char *data_dir, uint64_t *ret_incarnation, uint64_t *ret_store_token);
int arbiter_store_save(const char *data_dir, uint64_t incarnation, uint64_t store_token);

#endif
