/* struct storage, shared by storage.c and storage_start.c. Private. Its contract: storage.h. */
#ifndef MAROON_STORAGE_STATE_H
#define MAROON_STORAGE_STATE_H

#include "dataplane/stages/storage.h"

#define STORAGE_QUEUE_BYTES (16u << 20)
#define STORAGE_NO_POSITION UINT64_MAX
#define STORAGE_COVERED_MAX 64
#define STORAGE_OWN_MAX 16
#define STORAGE_OLD_PROMISE_BYTES 17

#pragma pack(push, 1)

struct storage_log_end {
    uint64_t term, seq;
};

/* A promise record. Below level 9, it ends after `winner`. */
struct storage_promise {
    uint64_t term, token;
    uint8_t winner;
    uint8_t has_unread;              /* as in struct replica_damage */
    uint64_t serial;                 /* the newest record has the greatest */
    uint64_t closed_at;              /* its position + 1, if it is the last of its process */
    uint64_t base_seq;               /* a replay needs a snapshot that is at least this new */
    struct storage_log_end greatest; /* of all logs so far */
    struct storage_log_end bound;    /* as in struct replica_damage */
    uint64_t torn_term;              /* the same */
};

struct storage_drop { /* a drop record */
    uint64_t range;   /* REPLICA_RANGES_ALL: all, what no epoch so far names */
    uint32_t from;
};

#pragma pack(pop)

/* A complete local snapshot: what a replay on top of it needs lies at or above the mark. */
struct storage_covered {
    uint64_t seq, mark;
    uint64_t offset_bytes; /* of the mark in the journal */
};

struct storage {
    struct storage_config config;
    char directory[512];
    struct journal *journal;
    struct storage_start *start;    /* until the replay has ended */
    bool broken;                    /* the journal has failed */
    struct storage_promise promise; /* the newest; term 0: none */
    uint64_t *epoch_position;       /* by seq modulo log_epochs */
    uint64_t next;                  /* position of the next append, queued ones counted */
    /* The replica does not count the storage's own records. `base` is the position of its record 0,
     * plus the number of own records that are stable; `own` has the positions of the others. */
    uint64_t base, own[STORAGE_OWN_MAX];
    uint32_t own_count;
    uint64_t told;               /* replica's position last said to be stable */
    uint64_t end_bytes;          /* these are offsets in the journal: where it ends, */
    uint64_t covered_bytes;      /* where it ended for the newest snapshot, */
    uint64_t marked_bytes;       /* and for the last mark; */
    uint64_t cut_bytes, cut_seq; /* what was let go; up to which epoch */
    uint64_t extra_bytes;        /* added to snapshot_bytes and to retain_bytes */
    uint64_t released;           /* position to release up to; STORAGE_NO_POSITION: it is done */
    struct storage_covered covered[STORAGE_COVERED_MAX]; /* oldest first */
    uint32_t covered_count;
    struct journal_holes holes; /* only its skips are kept up to date */
    uint64_t damaged_below;     /* the scrub has found holes that end here; 0: none */
    uint64_t repair_at_ns;      /* when to try the next snapshot for them */
    bool promise_is_due;
    bool counts_repair; /* the start found damage, whose repair has not been counted yet */
    struct storage_counters counters;
    uint32_t level; /* of the journal, or told before there was one */
    uint8_t *queue;
    uint32_t queue_head, queue_bytes; /* a ring: first byte, bytes in use */
};

static inline bool storage_is_before(struct storage_log_end a, struct storage_log_end b) {
    return a.term != b.term ? a.term < b.term : a.seq < b.seq;
}

static inline void storage_raise(struct storage_log_end *end, struct storage_log_end other) {
    if (storage_is_before(*end, other))
        *end = other;
}

static inline bool storage_repairs(const struct storage *s) {
    return level_has(s->level, FEATURE_STORAGE_REPAIR);
}

/* Both append a record of the storage's own. */
void storage_append_promise(struct storage *s, uint64_t now_ns);
void storage_append_skip(struct storage *s, struct journal_interval skip, uint64_t now_ns);

void storage_start_free(struct storage_start *start); /* accepts NULL */

#endif
