/* gateway_watches: reads that are repeated when something that they read changes (protocol.md §8).
 *
 *   open --> urgent ----------------------> reading --answer--> current
 *                                            ^  |                  | a change matches its read set, or a
 *            due --its caller's turn---------'  | failure          | second passes for a volatile one
 *             ^                                 v                  |
 *             '---interval or backoff passes-- delayed <-----------'
 *
 * While a watch exists, the module asks for changes every 20 ms. First reads
 * and refreshes are urgent. Other reads share a rate, and callers take turns.
 *
 * Purity: as gateway_core.h, except that memory comes from the shell's allocator. All reads go through
 * gateway_reads, whose shell must pass reads with `tracked` set to gateway_watches_done and _room.
 * Threads: one at a time.
 * Ownership: a struct watched_read, its request and its caller belong to the user, and stay in place
 * until gateway_watches_close. */
#ifndef MAROON_GATEWAY_WATCHES_H
#define MAROON_GATEWAY_WATCHES_H

#include "gateway/core/gateway_reads.h"
#include "gateway/core/watch_index.h"

#define GATEWAY_WATCHES_POLL_US 20000
#define GATEWAY_WATCHES_REPEAT_US 1000000 /* for reads of the time */
#define GATEWAY_WATCHES_READS_MAX 256     /* in flight; the other slots stay free for clients */
#define GATEWAY_WATCHES_CALLER_BUCKETS 1024

enum watch_state {
    WATCH_URGENT,
    WATCH_DUE,
    WATCH_READING,
    WATCH_CURRENT,
    WATCH_DELAYED,
    WATCH_FAILING, /* its error has not been reported yet */
    WATCH_ENDED
};

TAILQ_HEAD(watch_queue, watched_read);

struct watched_read {
    /* The user zeroes the struct, then sets service, method, bytes, length_bytes and caller. */
    struct gateway_read read;
    uint64_t caller_key; /* watches with the same key share one turn */
    struct {             /* the module's */
        enum watch_state state;
        struct watch_set set;
        struct watch_caller *caller;
        uint64_t read_us;    /* when its latest read began */
        uint64_t wanted_seq; /* if `wanted`: the lowest epoch that a refresh asked for */
        bool wanted;         /* its first answer, or a refresh, is outstanding */
        bool awaits;         /* it is in `awaiting` */
        uint8_t failures;    /* in a row */
        uint32_t timer;      /* its position in `timers`, from 1; 0: none */
        uint8_t *memory;     /* of a long answer */
        TAILQ_ENTRY(watched_read) queue_link, awaiting_link, all_link;
    } own;
};

struct gateway_watches_answer {
    int error; /* not 0: the watch has ended (client_watch.h), and the rest is not set */
    uint32_t code, length_bytes;
    uint64_t epoch_seq, logical_time_us, latency_us;
    const uint8_t *bytes; /* valid until the callback returns, even if it closes the watch */
};

struct gateway_watches_shell {
    void *context;
    /* May open, refresh and close any watch. */
    void (*answer)(void *context, struct watched_read *watch,
                   const struct gateway_watches_answer *answer);
    struct watch_allocator allocator;
};

struct gateway_watches {
    struct gateway_watches_shell shell;
    struct gateway_reads *reads;
    uint64_t interval_us; /* the user may change these two at any time */
    uint32_t reads_per_s;
    uint32_t count, due_count, reading_count;
    uint64_t read_count, poll_count, coarse_poll_count, invalidation_count;

    struct watch_index index;
    struct watch_queue all, urgent, failing;
    struct watch_queue awaiting; /* watches that want an epoch which no node is known to have */
    uint64_t awaited_seq;        /* none of them wants a lower one */
    LIST_HEAD(, watch_caller) callers[GATEWAY_WATCHES_CALLER_BUCKETS];
    TAILQ_HEAD(, watch_caller) turns; /* callers with due watches */
    struct watch_timer *timers;       /* a binary heap */
    uint32_t timer_count, timer_capacity;
    uint64_t credit, credit_us; /* in millionths of a read, and when it was last raised */
    uint64_t paused_until_us;   /* no node could be asked */
    bool urgent_next;
    bool starting; /* within gateway_reads_begin for a watch */

    struct {
        bool following; /* the index has seen all changes up to request.after_seq */
        bool reading;
        uint8_t failures; /* in a row */
        uint8_t tried;    /* bits of the nodes that had no list of this request */
        uint64_t next_us;
        struct wire_changes_request request;
        struct gateway_read read;
        uint8_t *memory;
    } poll;
};

void gateway_watches_init(struct gateway_watches *watches,
                          const struct gateway_watches_shell *shell, struct gateway_reads *reads);

/* The first read starts in a later tick. Errors: TOO_LARGE, NO_MEMORY. */
int gateway_watches_open(struct gateway_watches *watches, struct watched_read *watch);

/* As gateway_watch_refresh in client_watch.h. */
void gateway_watches_refresh(struct gateway_watches *watches, struct watched_read *watch,
                             uint64_t epoch_seq);

/* From the callback: reads the watch again at this time, unless something causes an earlier read. */
void gateway_watches_repeat_at(struct gateway_watches *watches, struct watched_read *watch,
                               uint64_t at_us);

/* Closing the last watch frees all memory. */
void gateway_watches_close(struct gateway_watches *watches, struct watched_read *watch);

/* The nodes belong to another cluster now: the next tick ends all watches with UNAVAILABLE. */
void gateway_watches_forget(struct gateway_watches *watches);

/* Starts the reads that are due. Call at least every 10 ms. */
void gateway_watches_tick(struct gateway_watches *watches, uint64_t now_us, uint8_t leader);

/* When the next tick is due, or UINT64_MAX. Also tick after opening or refreshing a watch, and after
 * each batch of frames. */
uint64_t gateway_watches_deadline_us(const struct gateway_watches *watches);

/* `done` and `room` of struct gateway_reads_shell, for tracked reads. */
void gateway_watches_done(struct gateway_watches *watches, uint64_t now_us,
                          struct gateway_read *read, const struct gateway_reads_done *done);
uint8_t *gateway_watches_room(struct gateway_watches *watches, struct gateway_read *read,
                              uint32_t length_bytes);

#endif
