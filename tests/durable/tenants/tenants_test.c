#include "tenants.h"

#include <maroon/test.h>

MRN_TEST(all_partitions_are_served) {
    struct tenants_account account;
    mrn_check_equal(mrn_call(ledger_add, &(struct tenants_entry){.account = "p7.a"}, &account),
                    MRN_CODE_OK);
}
