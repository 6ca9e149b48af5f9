#ifndef VERSION /* for the linter */
#    include "changes.h"
#elif VERSION == 1
#    include "changes_1.h"
#else
#    include "changes_2.h"
#endif

#define MINUTE (60 * MRN_SECOND)

enum mrn_code plays_look(const struct plays_counter *request, struct plays_counter *response) {
    (void)plays_counter_get(request->id, response);
    return MRN_CODE_OK;
}

enum mrn_code plays_count(const struct plays_counter *request, struct plays_counter *response) {
    (void)plays_counter_get(request->id, response);
    response->value++;
    plays_counter_save(response);
    return MRN_CODE_OK;
}

enum mrn_code plays_schedule(const struct plays_counter *request, struct plays_counter *response) {
    response->value = plays_count_later(60 * MINUTE, request);
    return MRN_CODE_OK;
}

enum mrn_code plays_quote(const struct plays_counter *request, struct plays_price *response) {
    response->net = (uint32_t)request->value;
    return MRN_CODE_OK;
}

enum mrn_code plays_hold(struct mrn_task *task, const struct plays_counter *request,
                         struct plays_counter *response) {
    (void)plays_count(request, response);
    mrn_sleep(task, MINUTE);
    return MRN_CODE_OK;
}

#if VERSION == 1
enum mrn_code plays_unlock(const struct plays_counter *request, struct plays_counter *response) {
    return plays_count(request, response);
}
#endif

/* With a `value`, its cleanup is the method that version 2 lacks. */
enum mrn_code plays_lock(struct mrn_task *task, const struct plays_counter *request,
                         struct plays_counter *response) {
    (void)response;
    if (request->value == 0)
        plays_count_on_end(task, request);
#if VERSION == 1
    else
        plays_unlock_on_end(task, request);
#endif
    mrn_sleep(task, MRN_SECOND);
    return plays_hold_continue_with(task, request);
}

enum mrn_code plays_buy(struct mrn_task *task, const struct plays_counter *request,
                        struct plays_counter *response) {
    struct plays_price price;
    (void)plays_quote_answer(task, plays_quote_ask(task, request), &price);
    return plays_hold(task, request, response);
}

enum mrn_code plays_notify(struct mrn_task *task, const struct plays_counter *request,
                           struct plays_counter *response) {
    (void)response;
    mrn_sleep(task, MRN_SECOND); /* or the call would leave no row */
    (void)mailer_send_ask(task, request);
    return MRN_CODE_OK;
}

/* Its restart has a bug, because the row exists. */
enum mrn_code plays_sweep(struct mrn_task *task, const struct plays_nothing *request,
                          struct plays_nothing *response) {
    (void)request, (void)response;
    plays_counter_insert(&(struct plays_counter){.id = mrn_id()});
    mrn_sleep(task, MINUTE);
    return MRN_CODE_OK;
}
