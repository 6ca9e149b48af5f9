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

enum mrn_code plays_drop(const struct plays_counter *request, struct plays_counter *response) {
    response->value = plays_counter_delete(request->id);
    return MRN_CODE_OK;
}

enum mrn_code plays_touch(const struct plays_counter *request, struct plays_counter *response) {
    (void)plays_counter_get(request->id, response);
#if VERSION == 2
    response->extra = request->value;
#endif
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

enum mrn_code plays_start(const struct plays_counter *request, struct plays_counter *response) {
    response->value = plays_launch_begin(request);
    return MRN_CODE_OK;
}

enum mrn_code plays_launch(struct mrn_task *task, const struct plays_counter *request,
                           struct plays_counter *response) {
    (void)response;
    plays_count_on_end(task, request);
    (void)mailer_send_ask(task, request);
    return MRN_CODE_OK;
}

enum {
    CLEAR_READS = 1,
    CLEAR_DELETES = 2,
    CLEAR_INSERTS = 4,
    CLEAR_IN_CHILD = 8
}; /* flags in `value` */

/* Accesses its counter as the flags say, in their order. A minute later, it or its child deletes the counter. */
enum mrn_code plays_clear(struct mrn_task *task, const struct plays_counter *request,
                          struct plays_counter *response) {
    struct plays_counter counter = {.id = request->id};
    if (request->value & CLEAR_READS)
        (void)plays_counter_get(request->id, response);
    if (request->value & CLEAR_DELETES)
        (void)plays_counter_delete(request->id);
    if (request->value & CLEAR_INSERTS) {
        plays_counter_insert(&counter);
        plays_counter_save(&counter);
    }

    mrn_sleep(task, MINUTE);
    if (request->value & CLEAR_IN_CHILD)
        return plays_drop_answer(task, plays_drop_ask(task, request), response);
    return plays_drop(request, response);
}

/* Sleeps for `value` seconds, and waits a minute for a change of its counter or the next one. Adds 100 to the
 * one that has changed, or on a timeout 10 to its first copy. */
enum mrn_code plays_await(struct mrn_task *task, const struct plays_counter *request,
                          struct plays_counter *response) {
    struct plays_counter next;
    (void)plays_counter_get(request->id, response);
    (void)plays_counter_get(request->id + 1, &next);
    if (request->value > 0)
        mrn_sleep(task, request->value * MRN_SECOND);

    const uint32_t own = plays_counter_watch(task, response);
    (void)plays_counter_watch(task, &next);
    const uint32_t place = mrn_task_wait(MINUTE, 0);
    if (place != MRN_WAIT_OVER)
        (void)plays_counter_get(place == own ? request->id : next.id, response);
    response->value += place != MRN_WAIT_OVER ? 100 : 10;
    plays_counter_save(response);
    return MRN_CODE_OK;
}

enum { LATE_CHILD, LATE_RESPONSE, LATE_ROW }; /* in `value` */

/* Waits twice for an event that has happened during its sleep, and fails. It registers a count before each wait. */
enum mrn_code plays_late(struct mrn_task *task, const struct plays_counter *request,
                         struct plays_counter *response) {
    (void)plays_counter_get(request->id + 1, response);
    uint32_t place = request->value == LATE_RESPONSE
                         ? mailer_send_ask(task, request)
                         : plays_count_ask(task, &(struct plays_counter){.id = response->id});
    mrn_sleep(task, MINUTE);
    for (uint32_t i = 0; i < 2; i++) {
        plays_count_on_failure(task, request);
        if (request->value == LATE_ROW)
            place = plays_counter_watch(task, response);
        (void)mrn_task_wait(MINUTE, MRN_WAIT_FOR(place));
    }
    return MRN_CODE_ABORTED;
}

enum { ORDER_IS_DROPPED = 1, ORDER_IS_LATE = 2 }; /* flags in `value` */

/* Inserts a row under its id. It counts when it starts, and when it compensates. */
enum mrn_code plays_order(struct mrn_task *task, const struct plays_counter *request,
                          struct plays_counter *response) {
    struct plays_counter order = {.id = mrn_id()};
    (void)plays_count(request, response);
    plays_count_on_failure(task, request);
    if (request->value & ORDER_IS_DROPPED)
        plays_drop_on_failure(task, &order);
    if (request->value & ORDER_IS_LATE)
        mrn_sleep(task, 0);
    plays_counter_insert(&order);
    mrn_sleep(task, MINUTE);
    return MRN_CODE_OK;
}

/* It has a bug while counter 1 exists. */
enum mrn_code plays_sweep(struct mrn_task *task, const struct plays_nothing *request,
                          struct plays_nothing *response) {
    (void)request, (void)response;
    plays_counter_insert(&(struct plays_counter){.id = 1});
    (void)plays_counter_delete(1);
    mrn_sleep(task, MINUTE);
    return MRN_CODE_OK;
}
