#include "common/mailbox.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "common/call_stats.h"
#include "common/epoch_tap.h"
#include "common/queue.h"
#include "maroon/error.h"

#define ORDERS 32
#define UNANNOUNCED_MAX 32
#define FAILURE_LOG_BYTES (128 << 10)

struct mailbox {
    struct mailbox_status status;
    struct queue up, down, orders;
    struct codes *codes;
    struct question *question;
    struct app_log *app_log, *failure_log;
    struct call_stats *call_stats;
    struct epoch_tap *epoch_tap;
    struct sleeper control, dataplane; /* the readers of up and down */
    struct mailbox_epoch *epoch;
};

struct mailbox *mailbox_create(uint32_t depth) {
    struct mailbox *mailbox = calloc(1, sizeof *mailbox);
    if (!mailbox)
        return NULL;
    mailbox->status.facts.leader = MAILBOX_NODE_NONE;
    mailbox->control.fd = mailbox->dataplane.fd = -1;
    mailbox->epoch = calloc(1, sizeof *mailbox->epoch);
    mailbox->codes = codes_create();
    mailbox->question = calloc(1, sizeof *mailbox->question);
    mailbox->app_log = app_log_create(APP_LOG_BYTES);
    mailbox->failure_log = app_log_create(FAILURE_LOG_BYTES);
    mailbox->call_stats = call_stats_create();
    mailbox->epoch_tap = epoch_tap_create();
    if (!mailbox->epoch_tap || !mailbox->epoch || !mailbox->codes || !mailbox->question ||
        !mailbox->app_log || !mailbox->failure_log || !mailbox->call_stats ||
        sleeper_open(&mailbox->control) || sleeper_open(&mailbox->dataplane) ||
        queue_open(&mailbox->up, depth, sizeof(struct mailbox_up)) ||
        queue_open(&mailbox->down, depth, sizeof(struct mailbox_down)) ||
        queue_open(&mailbox->orders, ORDERS, sizeof(struct mailbox_order))) {
        mailbox_destroy(mailbox);
        return NULL;
    }
    mailbox->up.reader = &mailbox->control;
    mailbox->down.reader = &mailbox->dataplane;
    mailbox->orders.reader = &mailbox->dataplane;
    sleeper_begin(&mailbox->control); /* an event loop: each message wakes it */
    return mailbox;
}

void mailbox_destroy(struct mailbox *mailbox) {
    if (!mailbox)
        return;
    sleeper_close(&mailbox->control);
    sleeper_close(&mailbox->dataplane);
    free(mailbox->epoch);
    queue_close(&mailbox->up);
    queue_close(&mailbox->down);
    queue_close(&mailbox->orders);
    codes_destroy(mailbox->codes);
    free(mailbox->question);
    app_log_destroy(mailbox->app_log);
    app_log_destroy(mailbox->failure_log);
    free(mailbox->call_stats);
    epoch_tap_destroy(mailbox->epoch_tap);
    free(mailbox);
}

int mailbox_send_up(struct mailbox *mailbox, const struct mailbox_up *message) {
    return queue_put(&mailbox->up, message) ? 0 : MRN_ERR_FULL;
}

int mailbox_offer_up(struct mailbox *mailbox, const struct mailbox_up *message) {
    return 2 * queue_count(&mailbox->up) >= mailbox->up.count ? MRN_ERR_FULL
                                                              : mailbox_send_up(mailbox, message);
}

int mailbox_leave_up(struct mailbox *mailbox, const struct mailbox_up *message) {
    if (queue_count(&mailbox->up) >= UNANNOUNCED_MAX)
        return mailbox_offer_up(mailbox, message);
    return queue_put_quietly(&mailbox->up, message) ? 0 : MRN_ERR_FULL;
}

int mailbox_receive_down(struct mailbox *mailbox, struct mailbox_down *ret_message) {
    return (int)queue_take(&mailbox->down, ret_message, 1);
}

int mailbox_send_down(struct mailbox *mailbox, const struct mailbox_down *message) {
    return queue_put(&mailbox->down, message) ? 0 : MRN_ERR_FULL;
}

int mailbox_send_order(struct mailbox *mailbox, const struct mailbox_order *order) {
    return queue_put(&mailbox->orders, order) ? 0 : MRN_ERR_FULL;
}

bool mailbox_receive_order(struct mailbox *mailbox, struct mailbox_order *ret_order) {
    return queue_take(&mailbox->orders, ret_order, 1) != 0;
}

struct codes *mailbox_codes(const struct mailbox *mailbox) {
    return mailbox->codes;
}

struct question *mailbox_question(const struct mailbox *mailbox) {
    return mailbox->question;
}

struct app_log *mailbox_app_log(const struct mailbox *mailbox) {
    return mailbox->app_log;
}

struct app_log *mailbox_failure_log(const struct mailbox *mailbox) {
    return mailbox->failure_log;
}

struct epoch_tap *mailbox_epoch_tap(const struct mailbox *mailbox) {
    return mailbox->epoch_tap;
}

struct call_stats *mailbox_call_stats(const struct mailbox *mailbox) {
    return mailbox->call_stats;
}

bool mailbox_sleep_begin(struct mailbox *mailbox) {
    sleeper_begin(&mailbox->dataplane);
    return queue_count(&mailbox->down) == 0 && queue_count(&mailbox->orders) == 0;
}

void mailbox_sleep_end(struct mailbox *mailbox, bool woken) {
    sleeper_end(&mailbox->dataplane, woken);
}

int mailbox_down_fd(const struct mailbox *mailbox) {
    return mailbox->dataplane.fd;
}

int mailbox_receive_up(struct mailbox *mailbox, struct mailbox_up *ret_message) {
    if (queue_take(&mailbox->up, ret_message, 1))
        return 1;
    /* Empty: clear the wake-up, then look again, since a message may have come in between; its
     * wake-up would be the one just cleared. */
    sleeper_end(&mailbox->control, true);
    sleeper_begin(&mailbox->control);
    return (int)queue_take(&mailbox->up, ret_message, 1);
}

int mailbox_wake_fd(const struct mailbox *mailbox) {
    return mailbox->control.fd;
}

struct mailbox_epoch *mailbox_epoch(struct mailbox *mailbox) {
    return mailbox->epoch;
}

struct mailbox_status *mailbox_status(struct mailbox *mailbox) {
    return &mailbox->status;
}

/* Sequence lock. The facts are copied word by word through relaxed atomics, so that a reader that
 * overlaps a writer reads defined (if useless) values and throws them away.
 *
 * Memory-order edges:
 *   E3 writer makes facts_sequence odd, then a release fence, then the words; pairs with the
 *      reader's words, acquire fence, second load of facts_sequence: a reader that saw any new word
 *      sees the sequence changed.
 *   E4 writer's words, then facts_sequence even with release; pairs with the reader's first,
 *      acquire load: a reader that sees the even number sees all the words written before it. */
static_assert(sizeof(struct mailbox_facts) % sizeof(uint64_t) == 0, "facts are copied by words");
static_assert(_Alignof(struct mailbox_facts) >= _Alignof(uint64_t), "facts are copied by words");
enum { FACTS_WORDS = sizeof(struct mailbox_facts) / sizeof(uint64_t) };

/* Words of `facts` on the page, reached as atomics; may_alias since they hold other types. */
typedef uint64_t __attribute__((may_alias)) facts_word;

static void locked_write(_Atomic uint32_t *lock, void *page, const void *value, size_t words) {
    facts_word *to = page;
    const facts_word *from = value;
    uint32_t sequence = atomic_load_explicit(lock, memory_order_relaxed);
    assert((sequence & 1) == 0); /* one writer */
    atomic_store_explicit(lock, sequence + 1, memory_order_relaxed);
    atomic_thread_fence(memory_order_release); /* E3 */
    for (size_t i = 0; i < words; i++)
        __atomic_store_n(&to[i], from[i], __ATOMIC_RELAXED);
    atomic_store_explicit(lock, sequence + 2, memory_order_release); /* E4 */
}

static uint32_t locked_read(const _Atomic uint32_t *lock, const void *page, void *ret_value,
                            size_t words) {
    const facts_word *from = page;
    facts_word *to = ret_value;
    for (;;) {
        uint32_t before = atomic_load_explicit(lock, memory_order_acquire); /* E4 */
        if (before & 1)
            continue;
        for (size_t i = 0; i < words; i++)
            to[i] = __atomic_load_n(&from[i], __ATOMIC_RELAXED);
        atomic_thread_fence(memory_order_acquire); /* E3 */
        if (atomic_load_explicit(lock, memory_order_relaxed) == before)
            return before;
    }
}

void mailbox_facts_write(struct mailbox_status *status, const struct mailbox_facts *facts) {
    locked_write(&status->facts_sequence, &status->facts, facts, FACTS_WORDS);
}

void mailbox_facts_read(const struct mailbox_status *status, struct mailbox_facts *ret_facts) {
    (void)locked_read(&status->facts_sequence, &status->facts, ret_facts, FACTS_WORDS);
}

/* The entries are packed, so the caller's array may be unaligned. */
#define DIRECTORY_WORDS (WIRE_NODES_MAX * sizeof(struct wire_directory_node) / sizeof(uint64_t))

void mailbox_directory_write(struct mailbox_status *status,
                             const struct wire_directory_node nodes[WIRE_NODES_MAX]) {
    uint64_t words[DIRECTORY_WORDS];
    memcpy(words, nodes, sizeof words);
    locked_write(&status->directory_sequence, status->directory, words, DIRECTORY_WORDS);
}

uint32_t mailbox_directory_read(const struct mailbox_status *status,
                                struct wire_directory_node ret_nodes[WIRE_NODES_MAX]) {
    uint64_t words[DIRECTORY_WORDS];
    uint32_t sequence =
        locked_read(&status->directory_sequence, status->directory, words, DIRECTORY_WORDS);
    memcpy(ret_nodes, words, sizeof words);
    return sequence;
}

uint64_t mailbox_executing_seq(const struct mailbox_status *status) {
    struct mailbox_facts facts; /* ahead only after a snapshot was restored */
    mailbox_facts_read(status, &facts);
    uint64_t seq = atomic_load(&status->executing_seq);
    return seq > facts.exec_seq ? seq : facts.exec_seq;
}

void mailbox_text_store(_Atomic uint64_t *words, const char *text, size_t text_bytes) {
    for (size_t i = 0; i < text_bytes / sizeof(uint64_t); i++) {
        uint64_t letters;
        memcpy(&letters, text + i * sizeof letters, sizeof letters);
        atomic_store_explicit(&words[i], letters, memory_order_relaxed);
    }
}

bool mailbox_text_load(const _Atomic uint64_t *words, char *ret_text, size_t text_bytes) {
    for (size_t i = 0; i < text_bytes / sizeof(uint64_t); i++) {
        uint64_t letters = atomic_load_explicit(&words[i], memory_order_relaxed);
        memcpy(ret_text + i * sizeof letters, &letters, sizeof letters);
    }
    ret_text[text_bytes - 1] = '\0';
    return *ret_text != '\0';
}

bool mailbox_untaken(const struct mailbox_status *status, char ret_service[MAILBOX_SERVICE_BYTES]) {
    return mailbox_text_load(status->calls.untaken, ret_service, MAILBOX_SERVICE_BYTES);
}

/* Whoever asked for these asks again. The rest must not get lost. */
bool mailbox_down_is_repeated(enum mailbox_down_kind kind) {
    switch (kind) {
    case MAILBOX_DOWN_RANGE_GRANT:
    case MAILBOX_DOWN_RANGE_CHECKED:
    case MAILBOX_DOWN_RANGE_EXPIRED:
    case MAILBOX_DOWN_LEVEL:
    case MAILBOX_DOWN_SETTING:
    case MAILBOX_DOWN_MEMBERS:
    case MAILBOX_DOWN_ETCD_LATENCY: return true;
    case MAILBOX_DOWN_LEADER_KEY:
    case MAILBOX_DOWN_CAMPAIGN_RESULT:
    case MAILBOX_DOWN_INCARNATIONS:
    case MAILBOX_DOWN_EPOCH_WANTED:
    case MAILBOX_DOWN_SNAPSHOT_TAKE:
    case MAILBOX_DOWN_DUMPED:
    case MAILBOX_DOWN_LEARN:
    case MAILBOX_DOWN_SALVAGE:
    case MAILBOX_DOWN_PUBLISHED:
    case MAILBOX_DOWN_SNAPSHOT_RESTORE:
    case MAILBOX_DOWN_HANDOVER:
    case MAILBOX_DOWN_PREFERRED:
    case MAILBOX_DOWN_STOP: return false;
    }
    return false;
}
