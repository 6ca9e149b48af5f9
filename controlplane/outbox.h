/* outbox: sends messages to the dataplane in order, and queues those for which its ring has no room.
 *
 * When half of the queue is in use, messages that their sender repeats are dropped. When it is full,
 * all are. Each drop is logged.
 *
 * A zeroed struct is an empty outbox. Threads: the loop's. */
#ifndef MAROON_CONTROLPLANE_OUTBOX_H
#define MAROON_CONTROLPLANE_OUTBOX_H

#include "common/loop.h"
#include "common/mailbox.h"

struct outbox {
    struct loop *loop;
    struct mailbox *mailbox;
    struct outbox_entry *first, *last;
    uint32_t count;
    struct loop_timer timer;
};

/* The mailbox must stay valid for as long as the loop runs. */
void outbox_send(struct outbox *outbox, struct loop *loop, struct mailbox *mailbox,
                 const struct mailbox_down *message);

/* Drops the queued messages, once the loop has stopped. */
void outbox_clear(struct outbox *outbox);

#endif
