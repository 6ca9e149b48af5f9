/* The store's state, which store.c changes and store_read.c reads. Only the writer changes anything. It
 * takes the mutex to change the members that others read, and reads them without it. */
#ifndef MAROON_READER_FEED_STORE_PRIVATE_H
#define MAROON_READER_FEED_STORE_PRIVATE_H

#include <pthread.h>

#include "reader/feed/store.h"

#define STORE_NAME_BYTES 32

struct store_entry { /* also the format of N.idx */
    uint64_t key, offset_bytes;
};

struct store_file {
    uint64_t after_epoch, after_time_us;
    uint64_t log_bytes; /* whole frames that have been written */
    uint64_t index_bytes;
    bool synced;
};

struct store {
    int directory_fd;

    pthread_mutex_t mutex;
    pthread_cond_t published;
    struct store_view view;   /* without the members that store_view derives from `files` */
    struct store_file *files; /* oldest first */
    size_t file_count, file_capacity;
    struct store_entry *entries; /* of the newest segment, by offset */
    size_t entry_count, entry_capacity;

    /* The writer's own. */
    uint64_t limit_bytes, segment_bytes;
    uint64_t allowed_bytes; /* the limit, or less since the disk was full */
    int fd;                 /* of the newest segment; -1 before store_start */
    struct buffer buffer;
    uint64_t head_bytes;     /* of the newest segment's first two frames */
    uint64_t unsynced_from;  /* the kernel has been asked to write all before this offset */
    uint64_t epoch, time_us; /* of the last store_commit */
    uint64_t written_epoch;  /* of the last CAPTURE_COMMIT */
    uint64_t run_call;       /* of the last frame */
    bool epoch_has_frames;
    int error, error_number;
};

void store_file_name(uint64_t after_epoch, const char *suffix, char ret_name[STORE_NAME_BYTES]);

#endif
