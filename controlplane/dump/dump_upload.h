/* dump_upload: stores the parts of one dump.
 *
 *   start --> describe --> [pages] --> [log] --> manifest --> finish
 *
 * Every object is read back, and the manifest is stored after all that it lists.
 *
 * Threads: one that may wait.
 * Errors, with a message in `text` (DUMP_TEXT_BYTES): CORRUPT (the snapshot), NO_MEMORY, and those of the
 * store. */
#ifndef MAROON_DUMP_UPLOAD_H
#define MAROON_DUMP_UPLOAD_H

#include "controlplane/dump/dump_journal.h"
#include "controlplane/dump/dump_state.h"
#include "runtime/snapshot/chain.h"
#include "runtime/state/key_files.h"

struct dump_writer {
    struct dump_store *store;
    const struct dump_key *key;
    const struct dump_signer *signer;
    char cluster[DUMP_CLUSTER_MAX];
    uint64_t cluster_id;
    uint32_t node;
    uint64_t incarnation;
    struct wire_digest_key digest_key;
    struct dump_application applications[DUMP_APPLICATIONS_MAX];
    uint32_t application_count;
    struct dump_journal *journal;  /* NULL: this node has none */
    const char *catch_up_dir;      /* then the log is there (reader_log.h); NULL: it has no log */
    uint64_t begin_seq;            /* the cluster's first epoch is the one after */
    struct wire_hash genesis_hash; /* which this precedes */
    struct wire_hash origin;       /* as in its snapshots, and in those of its ancestors */
    struct dump_manifest base;     /* the newest base; dump_manifest_free at the end */
    /* The key files that a failed base has stored; dump_manifest_free at the end. */
    struct dump_manifest stored_keys;
    key_files_fetch *fetch_key_file; /* repairs a damaged one; may be NULL */
    void *fetch_context;
    _Atomic uint64_t progress; /* changes while a dump advances; any thread may read it */
};

struct dump_report {
    uint64_t seq, pages;
    uint64_t sent_bytes, checked_bytes; /* of objects; checked: read back */
    uint32_t chunks, stretches;
    uint64_t epochs;           /* in the log ranges */
    char gap[DUMP_TEXT_BYTES]; /* why the log ranges are missing; "": they are not */
    char path[DUMP_NAME_MAX];  /* of the manifest */
};

struct dump_upload {
    struct dump_writer *writer;
    struct dump_manifest manifest; /* the caller frees it after dump_upload_finish */
    /* Called between objects, unless it is NULL. An error ends the upload. */
    int (*advanced)(struct dump_upload *upload);
    struct dump_report report;
    struct dump_bytes payload, object;
    uint64_t journal_place;
    char *text;
};

void dump_upload_start(struct dump_upload *ret_upload, struct dump_writer *writer, char *text);

/* Fills in the fields that the objects' paths depend on. */
void dump_upload_describe(struct dump_upload *upload, const struct snapshot_head *head,
                          uint64_t number);

/* Starts to store upload->payload. */
int dump_upload_object(struct dump_upload *upload, enum dump_kind kind, struct wire_hash *ret_name,
                       uint64_t *ret_bytes);

/* Stores all pages that are not zeros. */
int dump_upload_pages(struct dump_upload *upload, struct snapshot_chain *chain);

/* Stores the epochs after this one, up to the manifest's. If this node does not have them, it sets report.gap
 * and returns 0. If they follow another epoch than `after_hash`, it does so too, but returns MISMATCH. */
int dump_upload_log(struct dump_upload *upload, uint64_t after_seq,
                    const struct wire_hash *after_hash);

int dump_upload_manifest(struct dump_upload *upload);

/* Call it in any case. *ret_report is set unless there was an error. */
void dump_upload_finish(struct dump_upload *upload, int error, struct dump_report *ret_report);

#endif
