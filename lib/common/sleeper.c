#include "common/sleeper.h"

#include <stdint.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "maroon/error.h"

int sleeper_open(struct sleeper *s) {
    atomic_init(&s->asleep, false);
    atomic_init(&s->signaled, false);
    s->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    return s->fd < 0 ? MRN_ERR_IO : 0;
}

void sleeper_close(struct sleeper *s) {
    if (s->fd >= 0)
        close(s->fd);
    s->fd = -1;
}

void sleeper_begin(struct sleeper *s) {
    atomic_store_explicit(&s->asleep, true, memory_order_relaxed);
    atomic_thread_fence(memory_order_seq_cst); /* pairs with that of sleeper_wake */
}

void sleeper_end(struct sleeper *s, bool woken) {
    uint64_t count;
    atomic_store_explicit(&s->asleep, false, memory_order_relaxed);
    if (woken && atomic_load(&s->signaled) && read(s->fd, &count, sizeof count) > 0)
        atomic_store(&s->signaled, false);
}

void sleeper_wake(struct sleeper *s) {
    atomic_thread_fence(memory_order_seq_cst); /* pairs with that of sleeper_begin */
    if (!atomic_load_explicit(&s->asleep, memory_order_relaxed) ||
        atomic_exchange(&s->signaled, true))
        return;
    uint64_t one = 1;
    ssize_t put = write(s->fd, &one, sizeof one);
    (void)put; /* it can only fail when it is readable already */
}
