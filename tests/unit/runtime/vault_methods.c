#include "vault.h"

#include <stdio.h>

#include "tests/unit/runtime/vault_methods.h"

#define WAITS UINT32_MAX /* RUNTIME_CALL_WAITS */

enum { FOLLOW = 5, UNDO = 6 }; /* positions in the service */

bool module_task_wait(uint64_t limit_us, uint32_t flags, uint32_t *ret_place);

struct vault_wait vault_wait;

static enum mrn_code respond(uint64_t caller, struct vault_response *response) {
    struct vault_counter counter;
    snprintf(response->caller_id, sizeof response->caller_id, "%s", vault_check_caller(caller));
    vault_counter_get(0, &counter);
    response->serial = ++counter.value;
    vault_counter_save(&counter);
    return MRN_CODE_OK;
}

enum mrn_code vault_open(const struct vault_request *request, struct vault_response *response) {
    return respond(request->caller, response);
}

enum mrn_code vault_store(const struct vault_request *request, struct vault_response *response) {
    return respond(request->caller, response);
}

enum mrn_code vault_undo(const struct vault_request *request, struct vault_response *response) {
    return respond(request->caller, response);
}

enum mrn_code vault_peek(const struct vault_request *request, struct vault_response *response) {
    snprintf(response->caller_id, sizeof response->caller_id, "%s",
             vault_check_caller(request->caller));
    return MRN_CODE_OK;
}

static enum mrn_code suspend(const struct vault_request *request, enum vault_plan plan) {
    uint32_t place;
    (void)vault_check_caller(request->caller);
    vault_wait = (struct vault_wait){request->caller, plan};
    if (plan == VAULT_CHILD)
        (void)module_task_wait(UINT64_MAX, 0, &place);
    else
        (void)module_task_wait(request->sleep_us, MRN_WAIT_SLEEP | MRN_WAIT_FOR(MRN_WAIT_OVER),
                               &place);
    return (enum mrn_code)WAITS;
}

enum mrn_code vault_keep(struct mrn_task *task, const struct vault_request *request,
                         struct vault_response *response) {
    (void)task, (void)response;
    if (request->plan == VAULT_BEGIN)
        (void)mrn_task_begin(FOLLOW, request, request->sleep_us);
    if (request->plan == VAULT_CHILD)
        (void)mrn_task_call(FOLLOW, request);
    if (request->plan == VAULT_FAIL)
        mrn_task_on_failure(UNDO, request);
    return suspend(request, (enum vault_plan)request->plan);
}

enum mrn_code vault_linger(struct mrn_task *task, const struct vault_request *request,
                           struct vault_response *response) {
    (void)task, (void)response;
    return suspend(request, VAULT_SLEEP);
}

enum mrn_code vault_follow(struct mrn_task *task, const struct vault_request *request,
                           struct vault_response *response) {
    return vault_linger(task, request, response);
}

uint32_t vault_resume(void *response) {
    (void)respond(vault_wait.caller, response);
    return vault_wait.plan == VAULT_FAIL ? mrn_fail(MRN_CODE_ABORTED, "as requested") : MRN_CODE_OK;
}
