/* arbiter_store: records which node owns a data directory. These functions read files, or
 * replace small ones atomically. They never delete any.
 *
 *   incarnation    the directory's incarnation number and token; only with etcd
 *   owner.json     the node and cluster that own the incarnation and the journal, and the
 *                  applications that executed it, since others would produce a different state.
 *                  Journal 0 means that none was created yet, so the node has promised nothing.
 *                  Older releases do not update this file, so it applies only to the incarnation
 *                  and journal that it names
 *   removed.json   this incarnation was removed from its cluster (arbiter_etcd_join.c)
 *   journal/store  the journal's identity (docs/internals/journal-format.md)
 *
 * The write order is: owner.json without a journal, incarnation, the journal, and owner.json
 * with the journal. Only then may the node vote. A journal that is named but missing has
 * therefore been lost, or its volume is not mounted. A journal of another incarnation is
 * refused.
 *
 * Threads: any; the functions block.
 * Errors: as listed, and MRN_ERR_NO_MEMORY. A refusal is logged with the actual value, the
 * expected one and the fix. */
#ifndef MAROON_ARBITER_STORE_H
#define MAROON_ARBITER_STORE_H

#include <stdbool.h>
#include <stdint.h>

#include "controlplane/control.h"

#define ARBITER_APPLICATIONS_BYTES 1024

struct arbiter_owner {
    char cluster[CONTROL_NAME_MAX], address[CONTROL_ADDRESS_MAX];
    uint8_t node;
    bool single; /* a node without etcd, which has no incarnation or token */
    uint64_t incarnation, token;
    uint64_t journal; /* its random incarnation; 0: none was made yet */
    char applications[ARBITER_APPLICATIONS_BYTES]; /* "bank:1,echo:1"; "": not known */
};

struct arbiter_store {
    uint64_t incarnation, token; /* 0: the directory has no incarnation */
    bool has_journal;
    uint64_t journal, journal_cluster; /* 0: unreadable; opening it reports why */
    bool owned;                        /* owner.json describes these files */
    struct arbiter_owner owner;
};

/* Inspects config->data_dir, and checks that this node may use it. A missing or unreadable incarnation is
 * recovered from owner.json if its journal is present, or was never created. Returns 0,
 * MRN_ERR_MISMATCH (the cluster, node, durability or applications differ), _NOT_FOUND (a single
 * node's journal is missing), _CORRUPT, _IO or _DENIED. */
int arbiter_store_look(const struct control_config *config, struct arbiter_store *ret_store);

/* Records a new incarnation in both files, before the journal is created. */
int arbiter_store_draw(const struct control_config *config, uint64_t incarnation, uint64_t token);

/* Records the journal in owner.json. Call before the node joins the protocol. */
int arbiter_store_sign(const struct control_config *config);

/* These access only the incarnation file. They return 0, MRN_ERR_NOT_FOUND, _IO or _CORRUPT. */
int arbiter_store_load(const char *data_dir, uint64_t *ret_incarnation, uint64_t *ret_store_token);
int arbiter_store_save(const char *data_dir, uint64_t incarnation, uint64_t store_token);

#endif
