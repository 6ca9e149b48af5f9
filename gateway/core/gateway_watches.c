#include "gateway/core/gateway_watches.h"

#include "proto/minmax.h"
#include <maroon/code.h>
#include <maroon/error.h>

#define TICK_US 10000
#define SECOND_US UINT64_C(1000000)
#define BURST_US 50000 /* unused rate is saved for so long */
#define BACKOFF_US UINT64_C(20000)
#define BACKOFF_DOUBLINGS_MAX 4
#define TIMERS_MIN 64
/* After this many failed polls, the list must fit one packet: a long one may never arrive whole. */
#define SHORT_LIST_FAILURES 3
#define SHORT_LIST_HASHES 200

struct watch_caller {
    uint64_t key;
    uint32_t watch_count;
    struct watch_queue due;
    LIST_ENTRY(watch_caller) bucket_link;
    TAILQ_ENTRY(watch_caller) turn_link; /* while `due` is not empty */
};

struct watch_timer {
    uint64_t at_us;
    struct watched_read *watch;
};

static void release(const struct gateway_watches *w, uint8_t **memory) {
    w->shell.allocator.free(*memory);
    *memory = NULL;
}

void gateway_watches_init(struct gateway_watches *w, const struct gateway_watches_shell *shell,
                          struct gateway_reads *reads) {
    memset(w, 0, sizeof *w);
    w->shell = *shell;
    w->reads = reads;
    w->interval_us = 100000;
    w->reads_per_s = 2000;
    w->index.allocator = shell->allocator;
    TAILQ_INIT(&w->all);
    TAILQ_INIT(&w->urgent);
    TAILQ_INIT(&w->failing);
    TAILQ_INIT(&w->awaiting);
    TAILQ_INIT(&w->turns);
}

/* ---- timers ---- */

static void place_timer(struct gateway_watches *w, uint32_t at, struct watch_timer timer) {
    w->timers[at] = timer;
    timer.watch->own.timer = at;
}

/* Puts the timer into the free position `at`, and restores the heap's order. */
static void sift_timer(struct gateway_watches *w, uint32_t at, struct watch_timer timer) {
    for (; at > 1 && w->timers[at / 2].at_us > timer.at_us; at /= 2)
        place_timer(w, at, w->timers[at / 2]);
    for (uint32_t child; (child = 2 * at) <= w->timer_count; at = child) {
        if (child < w->timer_count && w->timers[child + 1].at_us < w->timers[child].at_us)
            child++;
        if (w->timers[child].at_us >= timer.at_us)
            break;
        place_timer(w, at, w->timers[child]);
    }
    place_timer(w, at, timer);
}

static void start_timer(struct gateway_watches *w, struct watched_read *watch, uint64_t at_us) {
    sift_timer(w, ++w->timer_count, (struct watch_timer){at_us, watch});
}

static void stop_timer(struct gateway_watches *w, struct watched_read *watch) {
    uint32_t at = watch->own.timer;
    if (!at)
        return;
    watch->own.timer = 0;
    struct watch_timer last = w->timers[w->timer_count--];
    if (at <= w->timer_count)
        sift_timer(w, at, last);
}

/* Every watch has room for a timer, so that starting one cannot fail. */
static bool reserve_timer(struct gateway_watches *w) {
    if (w->count + 1 < w->timer_capacity)
        return true;
    uint32_t capacity = w->timer_capacity ? 2 * w->timer_capacity : TIMERS_MIN;
    struct watch_timer *timers = w->shell.allocator.calloc(capacity, sizeof *timers);
    if (!timers)
        return false;
    if (w->timers)
        memcpy(timers, w->timers, w->timer_capacity * sizeof *timers);
    w->shell.allocator.free(w->timers);
    w->timers = timers;
    w->timer_capacity = capacity;
    return true;
}

/* ---- states ---- */

/* Takes the watch out of whatever its state implies. The caller gives it a new state. */
static void leave_state(struct gateway_watches *w, struct watched_read *watch) {
    struct watch_caller *caller = watch->own.caller;
    switch (watch->own.state) {
    case WATCH_URGENT: TAILQ_REMOVE(&w->urgent, watch, own.queue_link); break;
    case WATCH_FAILING: TAILQ_REMOVE(&w->failing, watch, own.queue_link); break;
    case WATCH_DUE:
        TAILQ_REMOVE(&caller->due, watch, own.queue_link);
        if (TAILQ_EMPTY(&caller->due))
            TAILQ_REMOVE(&w->turns, caller, turn_link);
        w->due_count--;
        break;
    case WATCH_READING:
        gateway_reads_cancel(w->reads, &watch->read);
        release(w, &watch->own.memory);
        w->reading_count--;
        break;
    case WATCH_CURRENT:
    case WATCH_DELAYED:
        watch_index_remove(&w->index, &watch->own.set);
        stop_timer(w, watch);
        break;
    case WATCH_ENDED: break;
    }
    watch->own.state = WATCH_ENDED;
}

static void make_urgent(struct gateway_watches *w, struct watched_read *watch) {
    leave_state(w, watch);
    watch->own.state = WATCH_URGENT;
    TAILQ_INSERT_TAIL(&w->urgent, watch, own.queue_link);
}

static void make_due(struct gateway_watches *w, struct watched_read *watch) {
    struct watch_caller *caller = watch->own.caller;
    leave_state(w, watch);
    watch->own.state = WATCH_DUE;
    if (TAILQ_EMPTY(&caller->due))
        TAILQ_INSERT_TAIL(&w->turns, caller, turn_link);
    TAILQ_INSERT_TAIL(&caller->due, watch, own.queue_link);
    w->due_count++;
}

static void delay(struct gateway_watches *w, struct watched_read *watch, uint64_t until_us) {
    leave_state(w, watch);
    watch->own.state = WATCH_DELAYED;
    start_timer(w, watch, until_us);
}

static void invalidate(struct gateway_watches *w, struct watched_read *watch) {
    w->invalidation_count++;
    delay(w, watch, watch->own.read_us + w->interval_us);
}

static void stop_awaiting(struct gateway_watches *w, struct watched_read *watch) {
    if (watch->own.awaits)
        TAILQ_REMOVE(&w->awaiting, watch, own.awaiting_link);
    watch->own.awaits = false;
}

static void end_with(struct gateway_watches *w, struct watched_read *watch, int error) {
    const struct gateway_watches_answer answer = {.error = error};
    leave_state(w, watch);
    stop_awaiting(w, watch);
    w->shell.answer(w->shell.context, watch, &answer);
}

/* ---- refreshes ---- */

/* The latest epoch that some node is known to have executed. */
static uint64_t reached_seq(const struct gateway_watches *w) {
    uint64_t seq = w->reads->newest_seq;
    for (uint8_t i = 0; i < w->reads->node_count; i++)
        seq = max_of(seq, w->reads->nodes[i].exec_seq);
    return seq;
}

static bool is_wanted_now(const struct gateway_watches *w, const struct watched_read *watch) {
    return watch->own.wanted && watch->own.wanted_seq <= reached_seq(w);
}

/* Schedules a wanted read, unless one is in progress or backing off. */
static void pursue(struct gateway_watches *w, struct watched_read *watch) {
    if (is_wanted_now(w, watch)) {
        stop_awaiting(w, watch);
        bool backs_off = watch->own.state == WATCH_DELAYED && watch->own.failures;
        if (watch->own.state != WATCH_READING && watch->own.state != WATCH_URGENT && !backs_off)
            make_urgent(w, watch);
    } else if (watch->own.wanted) {
        if (TAILQ_EMPTY(&w->awaiting) || watch->own.wanted_seq < w->awaited_seq)
            w->awaited_seq = watch->own.wanted_seq;
        if (!watch->own.awaits)
            TAILQ_INSERT_HEAD(&w->awaiting, watch, own.awaiting_link);
        watch->own.awaits = true;
    }
}

static void pursue_awaiting(struct gateway_watches *w) {
    if (TAILQ_EMPTY(&w->awaiting) || w->awaited_seq > reached_seq(w))
        return;
    w->awaited_seq = UINT64_MAX;
    for (struct watched_read *watch = TAILQ_FIRST(&w->awaiting), *next; watch; watch = next) {
        next = TAILQ_NEXT(watch, own.awaiting_link);
        pursue(w, watch);
    }
}

void gateway_watches_refresh(struct gateway_watches *w, struct watched_read *watch,
                             uint64_t epoch_seq) {
    if (watch->own.state == WATCH_FAILING || watch->own.state == WATCH_ENDED)
        return;
    if (!watch->own.wanted || epoch_seq < watch->own.wanted_seq)
        watch->own.wanted_seq = epoch_seq;
    watch->own.wanted = true;
    pursue(w, watch);
}

void gateway_watches_repeat_at(struct gateway_watches *w, struct watched_read *watch,
                               uint64_t at_us) {
    if (watch->own.state == WATCH_CURRENT)
        delay(w, watch, at_us);
}

/* ---- asking for changes ---- */

static void stop_following(struct gateway_watches *w) {
    if (w->poll.reading)
        gateway_reads_cancel(w->reads, &w->poll.read);
    release(w, &w->poll.memory);
    memset(&w->poll, 0, sizeof w->poll);
}

static void start_following(struct gateway_watches *w, uint64_t now_us, uint64_t epoch_seq) {
    w->poll.following = true;
    w->poll.request.after_seq = epoch_seq;
    w->poll.next_us = now_us + GATEWAY_WATCHES_POLL_US;
    w->index.unknown_seq = max_of(w->index.unknown_seq, epoch_seq);
}

static void start_poll(struct gateway_watches *w, uint64_t now_us, uint8_t leader) {
    w->poll.reading = true;
    w->poll.next_us = now_us + GATEWAY_WATCHES_POLL_US;
    w->poll.request.hashes_max =
        w->poll.failures < SHORT_LIST_FAILURES ? WIRE_WATCH_CHANGE_HASHES_MAX : SHORT_LIST_HASHES;
    w->poll.read = (struct gateway_read){.service = WIRE_WATCH_SERVICE,
                                         .method = WIRE_WATCH_CHANGES,
                                         .bytes = &w->poll.request,
                                         .length_bytes = sizeof w->poll.request,
                                         .from_seq = w->poll.request.after_seq,
                                         .tracked = true,
                                         .avoided_nodes = w->poll.tried};
    gateway_reads_begin(w->reads, now_us, leader, &w->poll.read);
}

static void apply_changes(struct gateway_watches *w, uint64_t epoch_seq,
                          const struct wire_watch_list *changes) {
    w->poll_count++;
    w->coarse_poll_count += changes->flags != 0;
    w->poll.request.after_seq = epoch_seq;
    w->poll.tried = 0;
    struct watch_set *set = watch_index_match(&w->index, epoch_seq, changes);
    for (; set; set = set->next_match)
        invalidate(w, (void *)((char *)set - offsetof(struct watched_read, own.set)));
}

/* A node that has just restarted has no list. Asking the others first saves a read of every watch. */
static bool try_another_node(struct gateway_watches *w, uint8_t node) {
    const uint8_t bit = (uint8_t)(1u << node);
    if (w->poll.tried & bit)
        return false;
    w->poll.tried |= bit;
    if (!(w->reads->eligible & ~w->poll.tried))
        return false;
    w->poll.next_us = 0;
    return true;
}

static void poll_done(struct gateway_watches *w, const struct gateway_reads_done *done) {
    const struct wire_watch_list *changes =
        !done->ordered && done->tracked ? wire_watch_list_of(done->bytes, done->length_bytes)
                                        : NULL;
    w->poll.reading = false;
    if (changes) {
        w->poll.failures = 0;
        if (!(changes->flags & WIRE_WATCH_UNRECORDED) || !try_another_node(w, done->node))
            apply_changes(w, done->epoch_seq, changes);
    } else if (w->poll.failures < SHORT_LIST_FAILURES) {
        w->poll.failures++;
    }
    release(w, &w->poll.memory);
}

/* ---- reading ---- */

static void back_off(struct gateway_watches *w, uint64_t now_us, struct watched_read *watch) {
    if (watch->own.failures <= BACKOFF_DOUBLINGS_MAX)
        watch->own.failures++;
    delay(w, watch, now_us + (BACKOFF_US << (watch->own.failures - 1)));
}

static void start_read(struct gateway_watches *w, uint64_t now_us, uint8_t leader,
                       struct watched_read *watch) {
    leave_state(w, watch);
    watch->own.state = WATCH_READING;
    watch->own.read_us = now_us;
    w->reading_count++;
    /* gateway_reads raises this to every epoch seen so far, in answers and in lists of changes. */
    watch->read.from_seq = is_wanted_now(w, watch) ? watch->own.wanted_seq : 0;
    w->starting = true;
    gateway_reads_begin(w->reads, now_us, leader, &watch->read);
    w->starting = false;
}

/* Decides when the watch is read next. False: no memory. */
static bool schedule(struct gateway_watches *w, uint64_t now_us, struct watched_read *watch,
                     const struct wire_watch_list *read_set) {
    if (!w->poll.following)
        start_following(w, now_us, watch->own.set.epoch_seq);
    const enum watch_index_outcome outcome = watch_index_add(&w->index, &watch->own.set, read_set);
    watch->own.state = WATCH_CURRENT;
    if (outcome == WATCH_INDEX_OUTDATED)
        invalidate(w, watch);
    else if (read_set->flags & WIRE_WATCH_VOLATILE)
        start_timer(w, watch,
                    watch->own.read_us + max_of(GATEWAY_WATCHES_REPEAT_US, w->interval_us));
    return outcome != WATCH_INDEX_NO_MEMORY;
}

/* The callback comes last, because it may close the watch. */
static void answered(struct gateway_watches *w, uint64_t now_us, struct watched_read *watch,
                     const struct gateway_reads_done *done,
                     const struct wire_watch_list *read_set) {
    const uint32_t list_bytes = wire_watch_list_bytes(read_set);
    const struct gateway_watches_answer answer = {.code = done->code,
                                                  .length_bytes = done->length_bytes - list_bytes,
                                                  .epoch_seq = done->epoch_seq,
                                                  .logical_time_us = done->logical_time_us,
                                                  .latency_us = done->latency_us,
                                                  .bytes = done->bytes + list_bytes};
    uint8_t *memory = watch->own.memory;
    watch->own.memory = NULL;
    leave_state(w, watch);
    w->read_count++;
    watch->own.failures = 0;
    watch->own.set.epoch_seq = done->epoch_seq;
    if (watch->own.wanted && watch->own.wanted_seq <= done->epoch_seq) {
        watch->own.wanted = false;
        stop_awaiting(w, watch);
    }
    if (schedule(w, now_us, watch, read_set)) {
        pursue(w, watch);
        w->shell.answer(w->shell.context, watch, &answer);
    } else {
        end_with(w, watch, MRN_ERR_NO_MEMORY);
    }
    release(w, &memory);
}

void gateway_watches_done(struct gateway_watches *w, uint64_t now_us, struct gateway_read *read,
                          const struct gateway_reads_done *done) {
    if (read == &w->poll.read) {
        poll_done(w, done);
        return;
    }
    struct watched_read *watch = read->user;
    const struct wire_watch_list *read_set =
        !done->ordered && done->tracked ? wire_watch_list_of(done->bytes, done->length_bytes)
                                        : NULL;
    if (done->refused) {
        bool too_large = done->code == MRN_CODE_RESOURCE_EXHAUSTED;
        end_with(w, watch, too_large ? MRN_ERR_TOO_LARGE : MRN_ERR_UNSUPPORTED);
    } else if (!read_set) {
        if (w->starting) /* no node can be asked, so the others need not try */
            w->paused_until_us = now_us + BACKOFF_US;
        back_off(w, now_us, watch);
    } else {
        answered(w, now_us, watch, done, read_set);
    }
}

uint8_t *gateway_watches_room(struct gateway_watches *w, struct gateway_read *read,
                              uint32_t length_bytes) {
    uint8_t **memory =
        read == &w->poll.read ? &w->poll.memory : &((struct watched_read *)read->user)->own.memory;
    release(w, memory);
    if (length_bytes <= WIRE_WATCH_ANSWER_MAX_BYTES)
        *memory = w->shell.allocator.calloc(1, length_bytes);
    return *memory;
}

/* ---- time ---- */

static void add_credit(struct gateway_watches *w, uint64_t now_us) {
    const uint64_t most = SECOND_US + (uint64_t)w->reads_per_s * BURST_US;
    uint64_t elapsed_us = now_us - w->credit_us;
    w->credit += (elapsed_us < SECOND_US ? elapsed_us : SECOND_US) * w->reads_per_s;
    w->credit = w->credit < most ? w->credit : most;
    w->credit_us = now_us;
}

static struct watched_read *next_due(struct gateway_watches *w) {
    struct watch_caller *caller = TAILQ_FIRST(&w->turns);
    if (!caller || w->credit < SECOND_US)
        return NULL;
    w->credit -= SECOND_US;
    TAILQ_REMOVE(&w->turns, caller, turn_link);
    TAILQ_INSERT_TAIL(&w->turns, caller, turn_link);
    return TAILQ_FIRST(&caller->due);
}

/* Urgent and due watches alternate, so that neither kind can starve the other. */
static struct watched_read *next_read(struct gateway_watches *w) {
    struct watched_read *watch = w->urgent_next ? TAILQ_FIRST(&w->urgent) : NULL;
    if (!watch)
        watch = next_due(w);
    if (!watch)
        watch = TAILQ_FIRST(&w->urgent);
    if (watch)
        w->urgent_next = watch->own.state != WATCH_URGENT;
    return watch;
}

uint64_t gateway_watches_deadline_us(const struct gateway_watches *w) {
    /* Each tick raises the credit, so credit_us is the time of the last one. */
    return w->count ? w->credit_us + TICK_US : UINT64_MAX;
}

void gateway_watches_tick(struct gateway_watches *w, uint64_t now_us, uint8_t leader) {
    struct watched_read *watch;
    if (!w->count)
        return;
    while ((watch = TAILQ_FIRST(&w->failing)) != NULL)
        end_with(w, watch, MRN_ERR_UNAVAILABLE);
    if (w->poll.following && !w->poll.reading && now_us >= w->poll.next_us)
        start_poll(w, now_us, leader);
    pursue_awaiting(w);
    while (w->timer_count && w->timers[1].at_us <= now_us) {
        watch = w->timers[1].watch;
        (is_wanted_now(w, watch) ? make_urgent : make_due)(w, watch);
    }
    add_credit(w, now_us);
    while (w->reading_count < GATEWAY_WATCHES_READS_MAX && now_us >= w->paused_until_us &&
           (watch = next_read(w)) != NULL)
        start_read(w, now_us, leader, watch);
}

/* ---- opening and closing ---- */

static struct watch_caller *find_caller(struct gateway_watches *w, uint64_t key) {
    struct watch_caller *caller;
    LIST_FOREACH(caller, &w->callers[key % GATEWAY_WATCHES_CALLER_BUCKETS], bucket_link) {
        if (caller->key == key)
            return caller;
    }
    caller = w->shell.allocator.calloc(1, sizeof *caller);
    if (!caller)
        return NULL;
    caller->key = key;
    TAILQ_INIT(&caller->due);
    LIST_INSERT_HEAD(&w->callers[key % GATEWAY_WATCHES_CALLER_BUCKETS], caller, bucket_link);
    return caller;
}

static void free_if_unused(struct gateway_watches *w) {
    if (w->count)
        return;
    stop_following(w);
    watch_index_reset(&w->index);
    w->shell.allocator.free(w->timers);
    w->timers = NULL;
    w->timer_capacity = 0;
}

int gateway_watches_open(struct gateway_watches *w, struct watched_read *watch) {
    if (watch->read.length_bytes > WIRE_READ_MAX_BYTES - caller_prefix_bytes(watch->read.caller))
        return MRN_ERR_TOO_LARGE;
    watch->own.caller = reserve_timer(w) ? find_caller(w, watch->caller_key) : NULL;
    if (!watch->own.caller) {
        free_if_unused(w);
        return MRN_ERR_NO_MEMORY;
    }
    watch->own.caller->watch_count++;
    watch->own.state = WATCH_ENDED;
    watch->own.wanted = true;
    watch->read.user = watch;
    watch->read.tracked = true;
    w->count++;
    TAILQ_INSERT_TAIL(&w->all, watch, own.all_link);
    make_urgent(w, watch);
    return 0;
}

void gateway_watches_close(struct gateway_watches *w, struct watched_read *watch) {
    struct watch_caller *caller = watch->own.caller;
    leave_state(w, watch);
    stop_awaiting(w, watch);
    TAILQ_REMOVE(&w->all, watch, own.all_link);
    if (--caller->watch_count == 0) {
        LIST_REMOVE(caller, bucket_link);
        w->shell.allocator.free(caller);
    }
    w->count--;
    free_if_unused(w);
}

void gateway_watches_forget(struct gateway_watches *w) {
    struct watched_read *watch;
    TAILQ_FOREACH(watch, &w->all, own.all_link) {
        if (watch->own.state == WATCH_ENDED)
            continue;
        leave_state(w, watch);
        stop_awaiting(w, watch);
        watch->own.state = WATCH_FAILING;
        TAILQ_INSERT_TAIL(&w->failing, watch, own.queue_link);
    }
    stop_following(w);
    watch_index_reset(&w->index);
}
