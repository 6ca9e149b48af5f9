#if !defined(VERSION)
#    include "tenants.h"
#elif VERSION == 1
#    include "tenants_1.h"
#else
#    include "tenants_2.h"
#endif

#include <stdio.h>

static enum mrn_code get(const char *name, struct tenants_account *ret_account) {
    if (!tenants_account_get(name, ret_account))
        snprintf(ret_account->name, sizeof ret_account->name, "%s", name);
    return MRN_CODE_OK;
}

static void increment(const char *name, struct tenants_account *ret_account) {
    (void)get(name, ret_account);
    ret_account->count++;
    tenants_account_save(ret_account);
}

static enum mrn_code add(const char *name, struct tenants_account *ret_account) {
    increment("total", &(struct tenants_account){0});
    increment(name, ret_account);
    return MRN_CODE_OK;
}

enum mrn_code ledger_add(const struct tenants_entry *entry, struct tenants_account *response) {
    return add(entry->account, response);
}

enum mrn_code ledger_enqueue(struct mrn_task *task, const struct tenants_entry *entry,
                             struct tenants_account *response) {
    (void)task;
    return add(entry->account, response);
}

enum mrn_code ledger_hook(const struct tenants_entry *entry, struct tenants_account *response) {
    return add(entry->account, response);
}

enum mrn_code ledger_get(const struct tenants_entry *entry, struct tenants_account *response) {
    return get(entry->account, response);
}

enum mrn_code ledger_add_by_header(const struct tenants_tenant *tenant,
                                   struct tenants_account *response) {
    return add(mrn_text(tenant->account), response);
}

enum mrn_code ledger_open(const struct tenants_place *place, struct tenants_account *response) {
    return add(mrn_text(mrn_format("p%u.%llu", place->partition, (unsigned long long)mrn_id())),
               response);
}

enum mrn_code ledger_relay(struct mrn_task *task, const struct tenants_unchecked *request,
                           struct tenants_account *response) {
    struct tenants_entry entry = {0};
    snprintf(entry.account, sizeof entry.account, "%s", request->account);
    (void)ledger_enqueue_later(0, &entry);
    return ledger_enqueue_call(task, &entry, response);
}

enum mrn_code ledger_total(const struct tenants_unchecked *request,
                           struct tenants_account *response) {
    (void)request;
    return get("total", response);
}
