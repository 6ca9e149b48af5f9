#ifndef VERSION /* as the linter compiles it */
#    define VERSION 1
#    include "transfers.h"
#elif VERSION == 1
#    include "transfers_1.h"
#else
#    include "transfers_2.h"
#endif

#define AMOUNT 100
#define INSTALLMENTS 3

/* As in repairs.py. */
enum { PAYMENT = 1, TIP, FEE, NOTICE, COMMISSION, REFUND };
enum site {
    RUN_STARTS,
    RUN_HAS_SLEPT,
    RUN_HAS_WRITTEN,
    RUN_HAS_WAITED,
    SETTLE_STARTS,
    SETTLE_HAS_PAYMENT,
    SETTLE_HAS_FEE,
    COUNT_LOOPS, /* one for each installment */
    FINISH_HAS_COMMISSION = COUNT_LOOPS + INSTALLMENTS,
    FEE_STARTS,
    FEE_HAS_PAYMENT,
    AUDIT_HAS_WRITTEN
};

#define BUG(site) bug(plan, site)
#define EFFECT(op) (&(struct plays_effect){plan->program, op, VERSION})

static void bug(const struct plays_plan *plan, uint32_t site) {
    struct plays_books books = {.program = UINT32_MAX};
    char text[2];
    if (VERSION != 1 || !(plan->bugs >> site & 1))
        return;
    if (plan->kind == 0)
        __builtin_trap();
    if (plan->kind == 1)
        mrn_copy(text, "too long");
    for (;;) /* the second insert violates the key */
        plays_books_insert(&books);
}

static struct plays_books books_of(const struct plays_plan *plan) {
    struct plays_books books;
    plays_books_get(plan->program, &books);
    return books;
}

enum mrn_code plays_run(struct mrn_task *task, const struct plays_plan *plan,
                        struct plays_nothing *response) {
    (void)response;
    BUG(RUN_STARTS);
    mrn_sleep(task, MRN_SECOND);
    BUG(RUN_HAS_SLEPT);
    struct plays_books books = books_of(plan);
    books.debited += AMOUNT;
    plays_books_save(&books);
    plays_undo_on_failure(task, plan);
    provider_refund_on_failure(task, EFFECT(REFUND));
    uint32_t payment = plan->declined ? provider_decline_ask(task, EFFECT(PAYMENT))
                                      : provider_pay_ask(task, EFFECT(PAYMENT));
    (void)provider_pay_ask(task, EFFECT(TIP));
    (void)plays_notify_ask(task, plan);
    (void)plays_fee_ask(task, plan);
    plays_audit_begin(plan);
    BUG(RUN_HAS_WRITTEN);
    if (plan->straight) {
        mrn_task_wait(MRN_FOREVER, MRN_WAIT_FOR(payment));
        BUG(RUN_HAS_WAITED);
    }
    return plays_settle_continue_with(task, plan);
}

enum mrn_code plays_settle(struct mrn_task *task, const struct plays_plan *plan,
                           struct plays_nothing *response) {
    uint32_t payments[2], fee;
    BUG(SETTLE_STARTS);
    if (provider_decline_inherited(task, payments, 1) == 0 &&
        provider_pay_inherited(task, payments, 2) != 2)
        return mrn_fail(MRN_CODE_DATA_LOSS, "a payment is not inherited");
    if (plays_fee_inherited(task, &fee, 1) != 1)
        return mrn_fail(MRN_CODE_DATA_LOSS, "the fee is not inherited");
    enum mrn_code code = provider_pay_answer(task, payments[0], response);
    BUG(SETTLE_HAS_PAYMENT);
    if (code == MRN_CODE_OK)
        code = plays_fee_answer(task, fee, response);
    mrn_sleep(task, 0);
    BUG(SETTLE_HAS_FEE);
    return code != MRN_CODE_OK ? code : plays_count_continue_with(task, plan);
}

/* It works out from its row what remains, so an operator may start it again. */
enum mrn_code plays_count(struct mrn_task *task, const struct plays_plan *plan,
                          struct plays_nothing *response) {
    (void)response;
    for (uint32_t i = books_of(plan).counted; i < INSTALLMENTS; i++) {
        struct plays_books books = books_of(plan);
        books.counted++;
        plays_books_save(&books);
        mrn_sleep(task, 0);
        BUG(COUNT_LOOPS + i);
    }
    (void)provider_pay_ask(task, EFFECT(COMMISSION));
    return plays_finish_continue_with(task, plan);
}

enum mrn_code plays_finish(struct mrn_task *task, const struct plays_plan *plan,
                           struct plays_nothing *response) {
    /* As written for level 9, which no longer lists the tip that nobody has received. */
    uint32_t commission, payments[3];
    if (provider_pay_inherited(task, &commission, 1) != 1 ||
        mrn_wait_any(task, MRN_FOREVER) != commission)
        return mrn_fail(MRN_CODE_DATA_LOSS, "an older call has come before the commission");
    if (provider_pay_inherited(task, payments, 3) != 2)
        return mrn_fail(MRN_CODE_DATA_LOSS, "the tip is not inherited");
    enum mrn_code code = provider_pay_answer(task, commission, response);
    mrn_sleep(task, 1000);
    struct plays_books books = books_of(plan);
    books.credited += AMOUNT;
    plays_books_save(&books);
    BUG(FINISH_HAS_COMMISSION);
    if (plan->fails)
        mrn_stop(MRN_CODE_OUT_OF_RANGE, "as planned");
    return code;
}

enum mrn_code plays_fee(struct mrn_task *task, const struct plays_plan *plan,
                        struct plays_nothing *response) {
    (void)response;
    BUG(FEE_STARTS);
    (void)provider_pay_ask(task, EFFECT(FEE));
    return plays_await_fee_continue_with(task, plan);
}

enum mrn_code plays_await_fee(struct mrn_task *task, const struct plays_plan *plan,
                              struct plays_nothing *response) {
    uint32_t payment;
    if (provider_pay_inherited(task, &payment, 1) != 1)
        return mrn_fail(MRN_CODE_DATA_LOSS, "the fee's payment is not inherited");
    enum mrn_code code = provider_pay_answer(task, payment, response);
    BUG(FEE_HAS_PAYMENT);
    return code;
}

enum mrn_code plays_notify(struct mrn_task *task, const struct plays_plan *plan,
                           struct plays_nothing *response) {
    mrn_sleep(task, plan->program % 4 * 5 * MRN_SECOND);
    return provider_pay(task, EFFECT(NOTICE), response);
}

enum mrn_code plays_audit(const struct plays_plan *plan, struct plays_nothing *response) {
    struct plays_books books = books_of(plan);
    (void)response;
    books.audits++;
    plays_books_save(&books);
    BUG(AUDIT_HAS_WRITTEN);
    return MRN_CODE_OK;
}

enum mrn_code plays_repeat(struct mrn_task *task, const struct plays_plan *plan,
                           struct plays_nothing *response) {
    struct plays_plan next = *plan;
    uint32_t payment, look;
    struct plays_books books;
    if (plays_look_inherited(task, &look, 1) == 1)
        (void)plays_look_answer(task, look, &books);
    if (provider_pay_inherited(task, &payment, 1) == 1)
        (void)provider_pay_answer(task, payment, response);
    mrn_sleep(task, MRN_SECOND);
    if (next.rounds-- == 0)
        return MRN_CODE_OK;
    (void)plays_look_ask(task, plan);
    if (provider_pay_ask(task, EFFECT(next.rounds)) > 3)
        return mrn_fail(MRN_CODE_DATA_LOSS, "the places grow");
    return plays_repeat_continue_with(task, &next);
}

enum mrn_code plays_undo(const struct plays_plan *plan, struct plays_nothing *response) {
    struct plays_books books = books_of(plan);
    (void)response;
    books.debited -= AMOUNT;
    books.undone++;
    plays_books_save(&books);
    return MRN_CODE_OK;
}

enum mrn_code plays_look(const struct plays_plan *plan, struct plays_books *response) {
    *response = books_of(plan);
    return MRN_CODE_OK;
}

enum mrn_code plays_trace(const struct plays_nothing *request, struct plays_nothing *response) {
    (void)request, (void)response;
    return MRN_CODE_OK;
}

#if VERSION == 2
enum mrn_code plays_unused(const struct plays_nothing *request, struct plays_nothing *response) {
    return plays_trace(request, response);
}
#endif
