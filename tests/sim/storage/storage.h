/* Storage seeds: every node runs the real journal, storage and snapshot code on a simulated disk.
 *
 *   disk.c       a file system in memory       storage.c    the shell around stages/storage.c
 *   files.c      libc's file calls on it       snapshots.c  the shell around stages/snapshots.c
 *   threads.c    threads in virtual time       faults.c     what goes wrong with a disk
 *   writer.c     the journal's writes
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

#define SIM_ROOT "/simulated/"  /* followed by the node's index */
#define SIM_DESCRIPTORS 256     /* of one process */
#define SIM_THREADS 2           /* the keepers of the journal and of the snapshots */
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

/* One node's disk, and the part of its process that uses it. */
struct sim_storage {
    struct sim_disk disk;
    char data_dir[16];
    uint64_t hung_until_ns;    /* no operation ends earlier */
    uint64_t failing_until_ns; /* some writes and syncs fail */
    uint32_t crash_in_changes; /* the process crashes before so many have been made; 0: never */

    bool is_dead;     /* the process has crashed: every operation fails and changes nothing */
    bool was_refused; /* an operation of this process has failed, so it may stop */
    struct sim_descriptor descriptors[SIM_DESCRIPTORS];
    struct sim_thread *threads[SIM_THREADS];
    struct journal_writer *writer;
    uint64_t writing; /* bit per slot of the writer */

    struct storage *storage;
    struct bodies bodies; /* mirrors the node's slots */
    struct snapshots *snapshots;
    struct snapshot_plan plan;
    _Atomic bool snapshot_damaged;
    uint64_t snapshot_mark;
    struct sim_runtime *fetched; /* a peer's snapshot, until it is adopted; nothing executes */
};

/* The storage seed that is running, or NULL. */
extern struct sim *sim_storage_running;

/* ---- files.c ---- */

struct sim_descriptor *sim_files_descriptor(int fd, struct sim_node **ret_node); /* NULL: libc's */
int sim_files_open(struct sim_node *node, struct sim_file *file, const char *path);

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

/* ---- snapshots.c ---- */

/* Opens the directory and restores the newest snapshot. Returns 0 or an error. */
int sim_snapshots_start(struct sim *sim, struct sim_node *node);
/* Returns 0, or the error that ends the process. */
int sim_snapshots_poll(struct sim *sim, struct sim_node *node);
void sim_snapshots_close(struct sim_storage *storage);

#endif
