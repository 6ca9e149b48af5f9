#include "controlplane/admin/admin_app_config_legacy.h"

#include <microhttpd.h>
#include <sodium.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/codes.h"
#include "maroon/code.h"
#include "proto/reasons.h"
#include "runtime/exec/app_config.h"

#define BARRIER_WAIT_MS 10000
#define RETRY "the leader cannot read the current configuration yet: retry"

static_assert(WIRE_ORDER_MAX_BYTES <= QUESTION_REQUEST_BYTES, "a command fits a query");

struct completion {
    const struct admin_setup *setup;
    struct admin_reads *reads;
    admin_tasks_done done;
    void *context;
    uint64_t term, barrier_nonce, deadline_ms;
    uint32_t level;
    struct mailbox_order order;
};

static bool follows_barrier(const struct completion *completion, uint64_t epoch_seq) {
    struct codes *codes = mailbox_codes(completion->setup->mailbox);
    const struct codes_page *page = codes_lock(codes);
    bool follows = false;
    for (uint32_t i = 0; i < page->outcome_count; i++)
        follows |= page->outcomes[i].nonce == completion->barrier_nonce &&
                   page->outcomes[i].seq <= epoch_seq;
    codes_unlock(codes);
    return follows;
}

/* In another term, or at the next level, other changes may have overtaken this one. */
static bool is_current(const struct completion *completion) {
    struct mailbox_facts facts;
    mailbox_facts_read(mailbox_status(completion->setup->mailbox), &facts);
    return facts.term == completion->term && facts.level == completion->level &&
           clock_now_ms() < completion->deadline_ms;
}

static unsigned give_order(const struct admin_setup *setup, const struct question *answer,
                           char **ret_body) {
    char text[REASON_STORED_BYTES];
    struct reason_message reason;
    if (answer->code == MRN_CODE_OK)
        return admin_orders_give(setup, answer->answer, answer->answer_bytes, ret_body);
    snprintf(text, sizeof text, "%.*s", (int)answer->answer_bytes, answer->answer);
    return admin_say(MHD_HTTP_CONFLICT, reason_text(answer->code, text, &reason), ret_body);
}

static void on_answer(void *context, const struct question *answer);

static void ask(struct completion *completion) {
    admin_reads_ask(completion->reads, RUNTIME_APP_CONFIG_COMPLETE, completion->order.bytes,
                    completion->order.length_bytes, on_answer, completion);
}

static void on_answer(void *context, const struct question *answer) {
    struct completion *completion = context;
    const bool is_usable = answer && !answer->error && is_current(completion);
    if (is_usable && !follows_barrier(completion, answer->epoch_seq)) {
        ask(completion);
        return;
    }

    char *body;
    const unsigned status = is_usable ? give_order(completion->setup, answer, &body)
                                      : admin_say(MHD_HTTP_SERVICE_UNAVAILABLE, RETRY, &body);
    completion->done(completion->context, status, body);
    free(completion);
}

/* Nodes refuse it, because no module has a hash of zeros. */
static bool order_barrier(const struct admin_setup *setup, uint64_t *ret_nonce) {
    randombytes_buf(ret_nonce, sizeof *ret_nonce);
    const struct wire_order_configure barrier = {.head = {WIRE_ORDER_CONFIGURE, *ret_nonce}};
    struct mailbox_order order = {.length_bytes = sizeof barrier};
    memcpy(order.bytes, &barrier, sizeof barrier);
    return mailbox_send_order(setup->mailbox, &order) == 0;
}

void admin_app_config_complete(const struct admin_setup *setup, struct admin_reads *reads,
                               const void *order, size_t order_bytes, admin_tasks_done done,
                               void *context) {
    struct mailbox_facts facts;
    uint64_t nonce;
    mailbox_facts_read(mailbox_status(setup->mailbox), &facts);
    const bool may_start =
        !admin_reads_pending(reads, RUNTIME_APP_CONFIG_COMPLETE) && order_barrier(setup, &nonce);
    struct completion *completion = may_start ? malloc(sizeof *completion) : NULL;
    if (!completion) {
        char *body;
        const unsigned status = admin_say(MHD_HTTP_SERVICE_UNAVAILABLE, RETRY, &body);
        done(context, status, body);
        return;
    }

    *completion = (struct completion){.setup = setup,
                                      .reads = reads,
                                      .done = done,
                                      .context = context,
                                      .term = facts.term,
                                      .barrier_nonce = nonce,
                                      .deadline_ms = clock_now_ms() + BARRIER_WAIT_MS,
                                      .level = facts.level,
                                      .order.length_bytes = (uint32_t)order_bytes};
    memcpy(completion->order.bytes, order, order_bytes);
    ask(completion);
}
