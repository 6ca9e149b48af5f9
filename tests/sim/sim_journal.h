/* One node's stable storage as a list of records and a snapshot. In a storage seed it only mirrors the
 * real files, for the checkers.
 * Threads: the one that owns the sim. */
#ifndef MAROON_SIM_JOURNAL_H
#define MAROON_SIM_JOURNAL_H

#include "dataplane/replica/replica.h"
#include "tests/sim/sim_map.h"

struct sim;
struct sim_node;
struct sim_runtime;

enum sim_record_kind {
    SIM_RECORD_PROMISE = 1,
    SIM_RECORD_EPOCH,
    SIM_RECORD_BODY,
    SIM_RECORD_DROP,
    SIM_RECORD_COMMIT
};

struct sim_record {
    enum sim_record_kind kind;
    uint8_t winner;
    uint32_t length_bytes;
    uint64_t id;    /* body: id. epoch, commit: seq. promise: term. drop: range */
    uint64_t token; /* of a promise; an epoch's: commit_seq as it was appended. drop: from */
    uint32_t held;  /* slots in use when it was appended */
    struct wire_digest digest; /* of a body, or the first half of an epoch's hash */
    uint8_t *bytes;
};

#define SIM_WRITES_MAX 2

struct sim_journal {
    struct sim_record *records; /* numbers first .. next-1 */
    uint64_t first, next, room;
    uint64_t stable;  /* exclusive number */
    uint64_t base;    /* number of the record at position 0 of this process */
    uint64_t writing; /* exclusive number of what is under way */
    uint64_t ends[SIM_WRITES_MAX];
    uint32_t writes;
    struct sim_record promise; /* newest promise below `first` */
    bool promise_kept;
    struct sim_map epochs, bodies;  /* seq or id -> number + 1 of its newest record */
    uint64_t top_seq;               /* of the newest epoch record: it cuts what is above */
    uint64_t promised_stable;       /* highest term of a stable promise */
    struct sim_runtime *snapshot;   /* complete and stable; NULL: none */
    struct sim_runtime *unfinished; /* being written */
    uint64_t unfinished_cut;        /* first record that is needed above it */
};

void sim_journal_init(struct sim_journal *journal);
void sim_journal_free(struct sim_journal *journal);
void sim_journal_append(struct sim *sim, struct sim_node *node,
                        const struct replica_action *action);
void sim_journal_pump(struct sim *sim,
                      struct sim_node *node); /* starts a write when there is work */
void sim_journal_synced(struct sim *sim, struct sim_node *node, uint64_t number);
uint64_t sim_journal_sync_ns(struct sim *sim, const struct sim_node *node);
/* Records below `number` are stable: tells the replica. */
void sim_journal_stable(struct sim *sim, struct sim_node *node, uint64_t number);
/* Notes a record that the real storage has replayed. */
void sim_journal_replayed(struct sim *sim, struct sim_node *node,
                          const struct replica_event *event);
void sim_journal_crash(struct sim *sim, struct sim_node *node);
void sim_journal_wipe(struct sim_journal *journal);
/* A snapshot of a peer, complete at once. */
void sim_journal_snapshot(struct sim_journal *journal, const struct sim_runtime *runtime);
/* One of our own: takes a while, in which a crash loses it. */
void sim_journal_snapshot_begin(struct sim *sim, struct sim_node *node);
void sim_journal_snapshot_end(struct sim_journal *journal);
bool sim_journal_epoch_stable(const struct sim_journal *journal, uint64_t seq,
                              const struct wire_hash *hash);
bool sim_journal_body_stable(const struct sim_journal *journal, uint64_t id,
                             struct wire_digest *ret_digest);
static inline struct sim_record *sim_journal_record(const struct sim_journal *j, uint64_t number) {
    return &j->records[number - j->first];
}

#endif
