/* Shared by dumper.c and dumper_legacy.c. Threads: the dump thread, unless dumper.h says otherwise. */
#ifndef MAROON_DUMPER_INTERNAL_H
#define MAROON_DUMPER_INTERNAL_H

#include <pthread.h>

#include "controlplane/dump/dumper.h"

struct dumper {
    struct dump_store store;
    struct dump_writer writer;
    struct dump_key key;
    struct dump_signer signer;
    char tmp_dir[480];
    uint64_t configuration_id;
    struct dump_journal journal;
    char base[DUMP_NAME_MAX]; /* the newest one that an append has seen */
    uint64_t base_busy_ns;    /* at that time */
    uint64_t reported_lies;
    pthread_t thread;
    _Atomic bool stop;

    pthread_mutex_t lock; /* of all below */
    pthread_cond_t wake;
    bool peek, announce;
    uint64_t announced_ns, beats;
    struct snapshot_chain *chain; /* to dump, or being dumped; NULL: none */
    bool append;                  /* is pending or running */
    struct dump_position position;
    uint64_t busy_ns;
    bool is_behind;
    uint64_t base_failed_ns; /* its error stands until any node stores a base; 0: none has failed */
    char newest_base[DUMP_NAME_MAX];
    uint64_t diverged_seq; /* of a dump that contradicts this node's log; 0: none */
    bool error_of_look;
    char mark[DUMP_MARK_MAX]; /* of a dump under way, when it was last looked for */
    bool fetch;
    uint64_t fetch_above;
    char fetch_pointer[DUMPER_POINTER_MAX];
    struct dumper_status status;
};

/* ---- dumper.c, with the lock held ---- */

void dumper_note_outcome(struct dumper *dumper, bool looked, int error, const char *text);
void dumper_see_latest(struct dumper *dumper, uint64_t seq, const char *pointer);

/* ---- dumper_legacy.c, without the lock ---- */

/* Returns false if the store has no dump of format 1 from this cluster. */
bool dumper_legacy_look(struct dumper *dumper);
/* Shows other nodes that a dump is in progress. */
void dumper_legacy_announce(struct dumper *dumper);
/* Writes a dump of format 1, and records it as the newest. Errors: as dump_write. */
int dumper_legacy_write(struct dumper *dumper, struct snapshot_chain *chain,
                        struct dump_report *ret_report, char *text);

#endif
