#include "common/loop.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "maroon/error.h"

#define EVENTS_PER_PASS 64

struct watched {
    loop_fd_handler handler; /* NULL: not watched */
    void *context;
    uint32_t generation; /* tells an event of a closed fd from one of the fd that took its number */
};

struct loop {
    int epoll_fd;
    struct watched *watched; /* by fd */
    int watched_count;
    struct loop_timer *timers; /* a pairing heap, whose root is due first */
    uint64_t now_ns;
};

struct loop *loop_create(void) {
    struct loop *loop = calloc(1, sizeof *loop);
    if (!loop)
        return NULL;
    loop->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    if (loop->epoll_fd < 0) {
        free(loop);
        return NULL;
    }
    loop->now_ns = clock_read_ns(CLOCK_MONOTONIC);
    return loop;
}

void loop_destroy(struct loop *loop) {
    if (!loop)
        return;
    close(loop->epoll_fd);
    free(loop->watched);
    free(loop);
}

static int make_room(struct loop *loop, int fd) {
    if (fd < loop->watched_count)
        return 0;
    int count = fd + 64;
    struct watched *grown = realloc(loop->watched, (size_t)count * sizeof *grown);
    if (!grown)
        return MRN_ERR_NO_MEMORY;
    memset(grown + loop->watched_count, 0, (size_t)(count - loop->watched_count) * sizeof *grown);
    loop->watched = grown;
    loop->watched_count = count;
    return 0;
}

int loop_fd_set(struct loop *loop, int fd, uint32_t epoll_events, loop_fd_handler handler,
                void *context) {
    assert(fd >= 0 && handler);
    int error = make_room(loop, fd);
    if (error)
        return error;
    struct watched *watched = &loop->watched[fd];
    bool known = watched->handler != NULL;
    if (!known)
        watched->generation++;
    struct epoll_event event = {
        .events = epoll_events,
        .data.u64 = (uint64_t)watched->generation << 32 | (uint32_t)fd,
    };
    if (epoll_ctl(loop->epoll_fd, known ? EPOLL_CTL_MOD : EPOLL_CTL_ADD, fd, &event) < 0)
        return MRN_ERR_IO;
    watched->handler = handler;
    watched->context = context;
    return 0;
}

void loop_fd_clear(struct loop *loop, int fd) {
    if (fd < 0 || fd >= loop->watched_count || !loop->watched[fd].handler)
        return;
    loop->watched[fd].handler = NULL;
    /* Fails when the owner closed it already, which took it out of the epoll set as well. */
    (void)epoll_ctl(loop->epoll_fd, EPOLL_CTL_DEL, fd, NULL);
}

/* A timer's children form a list, in which the first one's `previous` is the parent. The sibling links
 * of a root have no meaning. Either heap may be NULL. */
static struct loop_timer *merge(struct loop_timer *a, struct loop_timer *b) {
    if (!a || !b)
        return a ? a : b;
    struct loop_timer *root = b->due_ns < a->due_ns ? b : a, *child = root == a ? b : a;
    child->previous = root;
    child->next = root->child;
    if (child->next)
        child->next->previous = child;
    root->child = child;
    return root;
}

/* Merging them in pairs first keeps the amortized cost logarithmic. */
static struct loop_timer *merge_siblings(struct loop_timer *first) {
    struct loop_timer *pairs = NULL, *root = NULL;
    while (first) {
        struct loop_timer *rest = first->next ? first->next->next : NULL;
        struct loop_timer *pair = merge(first, first->next);
        pair->next = pairs;
        pairs = pair;
        first = rest;
    }
    while (pairs) {
        struct loop_timer *rest = pairs->next;
        root = merge(root, pairs);
        pairs = rest;
    }
    return root;
}

void loop_timer_set(struct loop *loop, struct loop_timer *timer, uint64_t delay_ms,
                    loop_timer_handler handler, void *context) {
    loop_timer_clear(loop, timer);
    timer->due_ns = clock_read_ns(CLOCK_MONOTONIC) + delay_ms * UINT64_C(1000000);
    timer->handler = handler;
    timer->context = context;
    timer->set = true;
    timer->child = NULL;
    loop->timers = merge(loop->timers, timer);
}

void loop_timer_clear(struct loop *loop, struct loop_timer *timer) {
    if (!timer->set)
        return;
    timer->set = false;
    if (timer == loop->timers)
        loop->timers = NULL;
    else {
        struct loop_timer *previous = timer->previous;
        struct loop_timer **link = previous->child == timer ? &previous->child : &previous->next;
        assert(*link == timer);
        *link = timer->next;
        if (timer->next)
            timer->next->previous = previous;
    }
    loop->timers = merge(loop->timers, merge_siblings(timer->child));
}

/* A timer that a handler sets is due later than now_ns, and waits for the next pass. */
static void run_due_timers(struct loop *loop) {
    while (loop->timers && loop->timers->due_ns <= loop->now_ns) {
        struct loop_timer *first = loop->timers;
        loop_timer_clear(loop, first);
        first->handler(first->context);
    }
}

static int wait_ms(const struct loop *loop, uint64_t max_wait_ms) {
    uint64_t wait = max_wait_ms;
    if (loop->timers) {
        uint64_t now_ns = clock_read_ns(CLOCK_MONOTONIC), due_ns = loop->timers->due_ns;
        uint64_t left = due_ns > now_ns ? (due_ns - now_ns + 999999) / 1000000 : 0;
        wait = left < wait ? left : wait;
    }
    return wait > 60000 ? 60000 : (int)wait;
}

void loop_run_once(struct loop *loop, uint64_t max_wait_ms) {
    struct epoll_event events[EVENTS_PER_PASS];
    int count = epoll_wait(loop->epoll_fd, events, EVENTS_PER_PASS, wait_ms(loop, max_wait_ms));
    assert(count >= 0 || errno == EINTR);
    loop->now_ns = clock_read_ns(CLOCK_MONOTONIC);
    for (int i = 0; i < count; i++) {
        int fd = (int)(uint32_t)events[i].data.u64;
        const struct watched *watched = &loop->watched[fd];
        if (watched->handler && watched->generation == events[i].data.u64 >> 32)
            watched->handler(watched->context, fd, events[i].events);
    }
    run_due_timers(loop);
}

uint64_t loop_now_ns(const struct loop *loop) {
    return loop->now_ns;
}
