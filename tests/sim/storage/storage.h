/* Storage seeds: every node runs the real journal, storage and snapshot code on a simulated disk.
 *
 *   disk.c       a file system in memory       storage.c    the shell around stages/storage.c
 *   files.c      libc's file calls on it       snapshots.c  the shell around stages/snapshots.c
 *   threads.c    threads in virtual time       faults.c     disks that hang, fill up or fail
 *   writer.c     the journal's writes          damage.c     damage to stable data
 *   inventory.c  what is intact on a disk      disasters.c  when damage strikes, and its aftermath
 *
 * The linker redirects the product's calls to files.c and threads.c (--wrap). Outside a storage seed,
 * and for other paths, they reach libc. The node's struct sim_journal remains as the checkers' view:
 * it is rebuilt from each replay, and follows what the real code reports as stable.
 *
 * A violation ends the run through sim_fail.
 * Threads: one simulation at a time in a process. */
#ifndef MAROON_SIM_STORAGE_STORAGE_H
#define MAROON_SIM_STORAGE_STORAGE_H

#include "dataplane/journal/journal_writer.h"
#include "dataplane/stages/snapshot_plan.h"
#include "dataplane/stages/snapshots.h"
#include "dataplane/stages/storage.h"
#include "tests/sim/sim.h"
#include "tests/sim/storage/disk.h"

#define SIM_ROOT "/simulated/" /* followed by the node's index */
#define SIM_DESCRIPTORS 256    /* of one process */
#define SIM_THREADS 2          /* the keepers of the journal and of the snapshots */
#define SIM_RECENT_WRITES 8
#define SIM_SEGMENT_BYTES 65536 /* the least that a journal accepts */

/* Declares libc's function and its replacement, and starts the definition of the latter. */
#define SIM_WRAP(type, name, ...)    \
    type __real_##name(__VA_ARGS__); \
    type __wrap_##name(__VA_ARGS__); \
    type __wrap_##name(__VA_ARGS__)

struct sim_descriptor {
    bool is_open;
    struct sim_file *file; /* NULL: an eventfd, whose counter is `at_bytes` */
    size_t at_bytes;
    char path[SIM_PATH_BYTES]; /* as it was opened */
};

struct sim_write { /* that replaced whole blocks */
    struct sim_file *file;
    size_t at_bytes, count;
    uint8_t replaced[4 * SIM_BLOCK_BYTES];
};

/* One node's disk, and the part of its process that uses it. */
struct sim_storage {
    struct sim_disk disk;
    char data_dir[16];
    uint64_t hung_until_ns;    /* no operation ends earlier */
    uint64_t failing_until_ns; /* some writes and syncs fail */
    uint32_t crash_in_changes; /* the process crashes before so many have been made; 0: never */

    struct sim_write recent[SIM_RECENT_WRITES];
    uint64_t write_count;
    uint64_t
        kept_seq; /* a committed epoch that a process has acknowledged, and the next must hold */
    uint64_t segment_begin; /* an inventory has seen earlier ones released, so they are no copies */
    uint64_t segment_end;   /* above all in which an inventory has seen an intact block */
    uint64_t start_position;     /* of the first record that this process writes */
    bool repairs;                /* the disk is at a level at which a node repairs itself */
    bool has_latent_damage;      /* no start has read it yet */
    bool was_damaged;            /* and has not been found whole since */
    bool relies_on_bad_snapshot; /* damaged while the process ran */
    struct sim_disk backup;
    uint64_t backup_incarnation; /* 0: there is no backup */
    uint64_t rolled_back_seq;    /* committed at the last rollback */

    bool is_dead;      /* the process has crashed: every operation fails and changes nothing */
    bool is_inspected; /* the simulator reads, which changes nothing */
    bool was_refused;  /* an operation of this process has failed, so it may stop */
    struct sim_descriptor descriptors[SIM_DESCRIPTORS];
    struct sim_thread *threads[SIM_THREADS];
    struct journal_writer *writer;
    uint64_t writing; /* bit per slot of the writer */

    struct storage *storage;
    struct bodies bodies; /* mirrors the node's slots */
    struct snapshots *snapshots;
    struct snapshot_plan plan;
    _Atomic bool snapshot_damaged, is_under_repair;
    uint8_t
        searched; /* bit per source of a salvage that could no longer acknowledge the lost log */
    uint64_t snapshot_mark;
    uint64_t repair_count;       /* that have been tallied, or were begun by the start */
    struct sim_runtime *fetched; /* a peer's snapshot, until it is adopted; nothing executes */
};

/* The storage seed that is running, or NULL. */
extern struct sim *sim_storage_running;

/* ---- files.c ---- */

struct sim_descriptor *sim_files_descriptor(int fd, struct sim_node **ret_node); /* NULL: libc's */
int sim_files_open(struct sim_node *node, struct sim_file *file, const char *path);
/* Call before a write changes the stable contents. */
void sim_files_note_write(struct sim_storage *s, struct sim_file *file, size_t at_bytes,
                          size_t count);

/* ---- threads.c ---- */

/* Threads and eventfds that are created from now on belong to this node. */
void sim_threads_belong_to(struct sim_node *node);
/* Lets virtual time pass if a thread of a live process calls it. Otherwise it returns at once. */
void sim_thread_sleep(uint64_t until_ns);
void sim_threads_wake(const void *awaited);
void sim_threads_free(struct sim_storage *storage);

/* ---- writer.c ---- */

/* The process has crashed: the kernel never gets some of its writes. */
void sim_writer_abandon(struct sim *sim, struct sim_node *node);

/* ---- faults.c ---- */

/* When a sync that starts now ends. */
uint64_t sim_disk_synced_ns(struct sim *sim, struct sim_node *node);
/* Call before each change of the disk. Returns 0, or the errno with which it fails. */
int sim_disk_admit(struct sim *sim, struct sim_node *node, bool takes_room);

/* ---- damage.c ---- */

/* Damages one place, if the budget allows it. `aim` is one of these, or the key of a struct sim_copy. */
enum { SIM_AIM_ANYWHERE = 0, SIM_AIM_RECENT };
void sim_damage(struct sim *sim, struct sim_node *node, uint64_t aim, struct sim_random *random);

/* ---- disasters.c ---- */

/* Clears node->damaged once a running node has repaired itself. */
void sim_damage_review(struct sim_node *node);

static inline bool sim_under_repair(const struct sim_node *node) {
    return node->seen.facts.damage.bound_seq || node->seen.facts.damage.torn_term;
}

/* ---- snapshots.c ---- */

/* The newest snapshot that is stable and can be read completely; 0: none. */
uint64_t sim_snapshots_intact_seq(struct sim_node *node);
/* Opens the directory and restores the newest snapshot. Returns 0 or an error. */
int sim_snapshots_start(struct sim *sim, struct sim_node *node);
/* Returns 0, or the error that ends the process. */
int sim_snapshots_poll(struct sim *sim, struct sim_node *node);
void sim_snapshots_close(struct sim_storage *storage);

#endif
