/* dump_time: finds the last epoch in a store up to a logical time.
 *
 * Threads: one that may wait.
 * Errors, with a message in `text` (DUMP_TEXT_BYTES): NOT_FOUND (the time is in a gap, or before all dumps),
 * INVALID (the clock was rewound, and passed that time twice), and those of dump_history.h. */
#ifndef MAROON_DUMP_TIME_H
#define MAROON_DUMP_TIME_H

#include "controlplane/dump/dump_store.h"

struct dump_time_search {
    uint64_t time_us;
    /* 0 is replaced by the id of the last cluster that had started by that time. */
    uint64_t cluster_id;

    /* The results. Unless there is a passed_seq, the store may lack further epochs up to that time. */
    uint64_t seq;        /* the last epoch up to that time */
    uint64_t passed_seq; /* the first epoch after that time; 0: none was seen */
};

int dump_time_find(struct dump_store *store, const struct dump_key *key,
                   struct dump_time_search *point, char *text);

/* Continues a search with the next epoch. */
struct wire_record;
int dump_time_visit(struct dump_time_search *point, const struct wire_record *record, char *text);

#define DUMP_TIME_BYTES 40

/* "2026-01-31 14:05:00.250000 UTC". It has all digits, so that --to-time finds the same epoch. */
const char *dump_time_text(uint64_t time_us, char ret_text[DUMP_TIME_BYTES]);

#endif
