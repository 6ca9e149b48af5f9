/* The method that the generated modules refer to. keys.c runs each test's job in its place. */
#include "keys_full.h"

enum mrn_code jobs_run(struct mrn_task *task, const struct keys_nothing *request,
                       struct keys_nothing *response) {
    (void)task, (void)request, (void)response;
    return MRN_CODE_UNIMPLEMENTED;
}

uint32_t keys_check_unset_lookup(void *user);
uint32_t keys_check_unset_lookup(void *user) {
    struct keys_lease row;
    (void)user;
    keys_lease_insert(&(struct keys_lease){.name = "unset"});
    keys_lease_insert(&(struct keys_lease){.name = "zero", .has_owner = true});
    bool right = keys_lease_get_by_owner(true, 0, &row) && row.name[0] == 'z' &&
                 !keys_lease_get_by_owner(false, 0, &row) && row.name[0] == '\0';
    return right ? MRN_CODE_OK : MRN_CODE_INTERNAL;
}
