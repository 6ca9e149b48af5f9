#ifndef VERSION /* for the linter */
#    include "values.h"
#    define VERSION 1
#elif VERSION == 1
#    include "values_1.h"
#else
#    include "values_2.h"
#endif

#define MINUTE (60 * MRN_SECOND)
#define KEY 7

enum mrn_code plays_put(const struct plays_rows *request, struct plays_nothing *response) {
    (void)response;
    struct plays_account account = request->account;
    struct plays_ledger ledger = request->ledger;
    struct plays_meter meter = {.id = KEY, .reading = (int32_t)request->reading};
    if (request->has_account) {
        (void)plays_account_delete(account.id);
        plays_account_insert(&account);
    }
    if (request->has_ledger) {
        (void)plays_ledger_delete(ledger.id);
        plays_ledger_insert(&ledger);
    }

    (void)plays_meter_delete(KEY);
    plays_meter_insert(&meter);
    return MRN_CODE_OK;
}

enum mrn_code plays_look(const struct plays_job *request, struct plays_rows *response) {
    struct plays_account_scan scan = plays_account_by_rank();
    struct plays_meter meter;
    response->has_account = plays_account_get(request->id, &response->account);
    response->has_ledger = plays_ledger_get(KEY, &response->ledger);
    while (!response->has_scanned && plays_account_next(&scan, &response->scanned))
        response->has_scanned = response->scanned.id == request->id;

    (void)plays_meter_get(KEY, &meter);
    response->reading = meter.reading;
    response->limit = plays_config().limit;
    return MRN_CODE_OK;
}

/* It also saves its copies, which a repair compares with the recorded rows. */
enum mrn_code plays_read(struct mrn_task *task, const struct plays_job *request,
                         struct plays_rows *response) {
    (void)plays_look(request, response);
    plays_account_save(&response->account);
    if (response->has_ledger)
        plays_ledger_save(&response->ledger);
    if (request->calls_bank)
        response->has_quote =
            bank_quote(task, &response->account.nested, &response->quote) == MRN_CODE_OK;
    mrn_sleep(task, MINUTE);
    return MRN_CODE_OK;
}

enum mrn_code plays_await(struct mrn_task *task, const struct plays_job *request,
                          struct plays_rows *response) {
    response->has_account = plays_account_get(request->id, &response->account);
    (void)plays_account_watch(task, &response->account);
    (void)mrn_task_wait(MRN_FOREVER, 0);
    return MRN_CODE_OK;
}

enum mrn_code plays_book(struct mrn_task *task, const struct plays_job *request,
                         struct plays_rows *response) {
    (void)request, (void)response;
    plays_account_insert(&(struct plays_account){.has_maybe = true, .maybe = 100 / VERSION});
    mrn_sleep(task, MINUTE);
    return MRN_CODE_OK;
}

enum mrn_code plays_echo(struct mrn_task *task, const struct plays_amount *request,
                         struct plays_nothing *response) {
    (void)request, (void)response;
    mrn_sleep(task, MINUTE);
    return MRN_CODE_OK;
}
