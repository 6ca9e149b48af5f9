/* journal_dir: the files of a data directory. Private to the journal.
 *
 *   store                     two copies of struct journal_store_slot
 *   promise                   the same, with the newest promise record (journal_promise.h)
 *   segment-<16 hex digits>   in use or prepared
 *   segment-….new             being prepared; removed at open
 *   spare-<16 hex digits>     released, waits to be a segment again
 *
 * The directory is locked (flock) while open; every segment opened for writing is locked too, so
 * that writes of a killed process that are still under way end before its successor goes on. After
 * a sync that failed the kernel takes the pages for clean: its cache then holds what the disk does
 * not. So whoever opens a directory reads past the cache (journal_dir_open), also where O_DIRECT is
 * refused, or accepted and not done (ext4 with data=journal). Every function may block. `text` is
 * set on failure.
 * Threads: one at a time. */
#ifndef MAROON_JOURNAL_DIR_H
#define MAROON_JOURNAL_DIR_H

#include "dataplane/journal/journal_faults.h"
#include "dataplane/journal/journal_format.h"

/* Ends a message about damage. The directory may hold the last copy of something. */
#define JOURNAL_ADVICE "; keep this directory, and see \"A disk is damaged\" in the runbooks"

struct journal_dir {
    const char *path; /* the caller's */
    bool is_rebuilt;  /* the store file was lost */
    const struct journal_faults *faults;
    struct journal_store_slot store;
    int fd;
    int writable;
    int from_disk;      /* what is read must come from the disk, not from the kernel's cache */
    int buffered_errno; /* why O_DIRECT is not used; 0: it is */
    uint32_t spare_count, spares_max;
    uint64_t suspect_below; /* these segments may have bad blocks, and are not recycled */
    bool store_is_lost;     /* `store` was rebuilt from the promise file */
};

/* Writes "journal PATH: " and the formatted rest to `text`; returns `error`. */
int journal_say(char text[JOURNAL_TEXT_BYTES], int error, const char *path, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/* The error that stands for an errno. */
int journal_errno_error(int number);

void journal_segment_name(char name[32], uint64_t segment);

/* Opens and locks the directory; make: mkdir if absent. */
int journal_dir_open(struct journal_dir *dir, const char *path, int writable, int make,
                     const struct journal_faults *faults, char text[JOURNAL_TEXT_BYTES]);
void journal_dir_close(struct journal_dir *dir);

/* The same for a look at the store file: locks nothing. */
int journal_dir_look(struct journal_dir *dir, const char *path, char text[JOURNAL_TEXT_BYTES]);

/* Reads the store file into dir->store. NOT_FOUND when there is none and no segment either.
 * From level 9, a lost one is rebuilt from the promise file and the names of the segments. */
int journal_dir_load(struct journal_dir *dir, char text[JOURNAL_TEXT_BYTES]);

/* Makes a store without segments. */
int journal_dir_create(struct journal_dir *dir, const struct journal_identity *identity,
                       uint64_t segment_bytes, char text[JOURNAL_TEXT_BYTES]);

/* Writes dir->store, one copy after the other, each synced. */
int journal_dir_save(struct journal_dir *dir, char text[JOURNAL_TEXT_BYTES]);

/* Whether both slots of `store` or `promise` are intact on the disk. */
bool journal_dir_slots_intact(struct journal_dir *dir, const char *name);

/* Returns the record in the promise file, if it has an intact one. */
struct journal_promise journal_dir_promise(struct journal_dir *dir);

/* Opens the promise file for writing, with two equal slots. */
int journal_dir_open_promise(struct journal_dir *dir, struct journal_store_slot *ret_slot,
                             int *ret_fd, char text[JOURNAL_TEXT_BYTES]);

/* Removes half-prepared segments, counts spares, and syncs the names that a killed process has left. */
int journal_dir_clean(struct journal_dir *dir, char text[JOURNAL_TEXT_BYTES]);

/* Opens a segment and checks its size and header. NOT_FOUND when the file is missing. */
int journal_dir_segment(struct journal_dir *dir, uint64_t segment, int *ret_fd,
                        char text[JOURNAL_TEXT_BYTES]);

/* The same, but it accepts a wrong size or header, and a missing file, for which *ret_fd is -1. */
int journal_dir_segment_as_is(struct journal_dir *dir, uint64_t segment, int *ret_fd,
                              bool *ret_is_intact, char text[JOURNAL_TEXT_BYTES]);

/* Reads blocks of a segment, whose `fd` may be -1. One that cannot be read is filled so that it looks
 * broken. Returns 0, or the errno of the last such block. */
int journal_dir_read(const struct journal_dir *dir, int fd, uint64_t segment, uint64_t block,
                     uint64_t count, struct journal_block *ret_blocks);

/* How a segment is made. The first write into a block that is only allocated changes the file
 * system's own records, too, and its sync takes longer. Zeros spare it that, and double what the
 * device has to take. */
enum journal_making {
    JOURNAL_ZEROED,        /* as fast as it goes: nobody else writes */
    JOURNAL_ZEROED_SLOWLY, /* piece by piece, so that a sync of records waits for one at most */
    JOURNAL_ALLOCATED,     /* without zeros, where the file system can */
    JOURNAL_RECYCLED,      /* of a spare */
    JOURNAL_MAKINGS
};

/* Makes segment `segment`, durable under its name: of a spare if there is one, else as *making says.
 * That tells afterwards how it was made. Not yet in the store. */
int journal_dir_prepare(struct journal_dir *dir, uint64_t segment, enum journal_making *making,
                        int *ret_fd, char text[JOURNAL_TEXT_BYTES]);

/* Makes a spare of a segment that the store no longer lists, or deletes it. */
int journal_dir_retire(struct journal_dir *dir, uint64_t segment, char text[JOURNAL_TEXT_BYTES]);

#endif
