/* Short turns for threads that poll: see net.h. */
#include <assert.h>
#include <sched.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <sys/rseq.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/contention.h"
#include "dataplane/net/internal.h"

#define TURN_NS 100000 /* the least that the kernel takes */
#define SLACK_NS 1000  /* of sleeps; 50 us by default, which is more than many of ours take */

/* glibc has no sched_setattr yet, and the kernel's header of it cannot stand beside glibc's. */
struct attributes { /* sched_setattr(2), its first version */
    uint32_t size, policy;
    uint64_t flags;
    int32_t nice;
    uint32_t priority;
    uint64_t runtime_ns, deadline_ns, period_ns;
};
static_assert(sizeof(struct attributes) == 48, "SCHED_ATTR_SIZE_VER0");

/* glibc registers each thread for restartable sequences, of which we have none. The kernel looks after them
 * at each switch to the thread, for a sixth of what that takes. */
static void leave_sequences(void) {
    uint8_t *area = (uint8_t *)__builtin_thread_pointer() + __rseq_offset;
    if (__rseq_size)
        (void)syscall(SYS_rseq, area, (uint32_t)sizeof(struct rseq), RSEQ_FLAG_UNREGISTER,
                      RSEQ_SIG);
}

/* 0 selects the kernel's default. */
static void set_slice(uint64_t slice_ns) {
    struct attributes turns = {.size = sizeof turns};
    if (syscall(SYS_sched_getattr, 0, &turns, sizeof turns, 0) || turns.policy != SCHED_OTHER)
        return;
    turns.runtime_ns = slice_ns;
    (void)syscall(SYS_sched_setattr, 0, &turns, 0);
}

void net_thread_short_turns(void) {
    leave_sequences();
    (void)prctl(PR_SET_TIMERSLACK, SLACK_NS, 0, 0, 0);
    set_slice(TURN_NS);
}

/* A thread with short slices would preempt the sender of each packet that wakes it. */
bool net_thread_blocks(const struct net *net, struct contention *contention, uint64_t now_ns,
                       bool blocks) {
    if (net->config.fabric != NET_FABRIC_UDP || contention_is_high(contention, now_ns) == blocks ||
        contention_decide(contention, now_ns) == blocks)
        return blocks;
    set_slice(blocks ? TURN_NS : 0);
    return !blocks;
}
