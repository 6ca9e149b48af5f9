#include "controlplane/outbox.h"

#include <stdlib.h>

#include "common/log.h"

#define QUEUED_MAX 16384
#define RETRY_MS 2

struct outbox_entry {
    struct outbox_entry *next;
    struct mailbox_down message;
};

static void drop_first(struct outbox *outbox) {
    struct outbox_entry *first = outbox->first;
    outbox->first = first->next;
    outbox->count--;
    free(first);
}

static void flush(void *context) {
    struct outbox *outbox = context;
    while (outbox->first && mailbox_send_down(outbox->mailbox, &outbox->first->message) == 0)
        drop_first(outbox);
    if (outbox->first)
        loop_timer_set(outbox->loop, &outbox->timer, RETRY_MS, flush, outbox);
}

void outbox_send(struct outbox *outbox, struct loop *loop, struct mailbox *mailbox,
                 const struct mailbox_down *message) {
    if (!outbox->first && mailbox_send_down(mailbox, message) == 0)
        return;
    const uint32_t most = mailbox_down_is_repeated(message->kind) ? QUEUED_MAX / 2 : QUEUED_MAX;
    struct outbox_entry *entry = outbox->count < most ? malloc(sizeof *entry) : NULL;
    if (!entry) {
        mrn_log_warning("mailbox_full", "kind=%d waiting=%u", (int)message->kind, outbox->count);
        return;
    }
    *entry = (struct outbox_entry){.message = *message};
    *(outbox->first ? &outbox->last->next : &outbox->first) = entry;
    outbox->last = entry;
    outbox->count++;
    outbox->loop = loop;
    outbox->mailbox = mailbox;
    loop_timer_set(loop, &outbox->timer, RETRY_MS, flush, outbox);
}

void outbox_clear(struct outbox *outbox) {
    while (outbox->first)
        drop_first(outbox);
}
