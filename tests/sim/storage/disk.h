/* disk: one node's file system, in memory.
 *
 * Contents and names exist twice: as the kernel's cache shows them, and as they are stable. A sync
 * makes a file's contents or a directory's names stable. A power loss keeps any subset of the other
 * sectors and name changes. Directories are stable as soon as they are made.
 *
 * Paths are relative to the data directory, which is "".
 * Threads: the simulator's.
 * Ownership: a disk owns every file that it ever had, until sim_disk_free. */
#ifndef MAROON_SIM_DISK_H
#define MAROON_SIM_DISK_H

#include <stddef.h>

#include "tests/sim/sim_random.h"

#define SIM_SECTOR_BYTES 512
#define SIM_BLOCK_BYTES 4096
#define SIM_PATH_BYTES 64

struct sim_file {
    uint8_t *cached, *stable; /* both are zero beyond their sizes */
    size_t size_bytes, stable_bytes, room_bytes;
    size_t dirty_from, dirty_to; /* the two differ only here */
    uint64_t unreadable;         /* bit per block, until it is written again */
    uint32_t failures_left;      /* reads, after which all are readable again; 0: they stay so */
    uint32_t seen_intact;        /* bit per block, under this name; inventory.c keeps it */
    bool is_directory;
    struct sim_file *older;
};

struct sim_name {
    char path[SIM_PATH_BYTES];
    struct sim_file *file;
};

struct sim_names {
    struct sim_name *at;
    uint32_t count;
};

struct sim_rename { /* "" as `from` creates the file, and as `to` removes it */
    char from[SIM_PATH_BYTES], to[SIM_PATH_BYTES];
    struct sim_file *file;
};

struct sim_disk {
    struct sim_names cached, stable;
    struct sim_rename *unsynced; /* oldest first */
    uint32_t unsynced_count;
    struct sim_file *newest;
};

/* Leaves an empty disk, as all zero is. */
void sim_disk_free(struct sim_disk *disk);

struct sim_file *sim_disk_find(const struct sim_disk *disk, const char *path); /* NULL: none */
struct sim_file *sim_disk_create(struct sim_disk *disk, const char *path, bool is_directory);
/* `to` may be "". False: `from` does not exist. */
bool sim_disk_rename(struct sim_disk *disk, const char *from, const char *to);
bool sim_disk_is_linked(const struct sim_disk *disk, const struct sim_file *file);
void sim_disk_sync_names(struct sim_disk *disk, const char *directory);
/* The last component of `path` if it is directly in `directory`, or NULL. */
const char *sim_disk_name_in(const char *path, const char *directory);

/* Replaces `to` with a copy of what is stable on `from`. */
void sim_disk_copy(struct sim_disk *to, const struct sim_disk *from);
/* Whether the file's contents and its name are stable. */
bool sim_disk_is_settled(const struct sim_disk *disk, const struct sim_file *file);
/* Changes a name in the cache and on the disk at once. "" as in struct sim_rename. */
void sim_disk_set_name(struct sim_disk *disk, const char *from, const char *to,
                       struct sim_file *file);

struct sim_disk_losses {
    uint32_t torn_files, lost_names;
};
struct sim_disk_losses sim_disk_lose_power(struct sim_disk *disk, struct sim_random *random);

void sim_file_resize(struct sim_file *file, size_t size_bytes);
void sim_file_write(struct sim_file *file, size_t at_bytes, const void *bytes, size_t count);
void sim_file_sync(struct sim_file *file);
/* Changes the cache and the disk at once, but not the size. */
void sim_file_damage(struct sim_file *file, size_t at_bytes, const void *bytes, size_t count);
bool sim_file_is_readable(const struct sim_file *file, size_t at_bytes, size_t count);
void sim_file_sync_range(struct sim_file *file, size_t at_bytes, size_t count);

#endif
