/* The state keeps the last MEMBERS record, so that snapshots and dumps carry the membership. */
#include "runtime/state/members.h"

#include "runtime/internal.h"
#include <maroon/error.h>

static_assert(REGION_MEMBERS_OFFSET + sizeof(struct wire_members) <= STATE_PAGE_BYTES,
              "the record is in page 0");

int runtime_members_store(struct runtime *runtime, const struct wire_members *record) {
    if (record == NULL || !runtime_has(runtime, FEATURE_MEMBERSHIP))
        return MRN_ERR_INVALID;
    memcpy(runtime_state_change(&runtime->state, REGION_MEMBERS_OFFSET, sizeof *record), record,
           sizeof *record);
    return 0;
}

struct wire_members runtime_members(const struct runtime *runtime) {
    struct wire_members record;
    memcpy(&record, runtime_state_at(&runtime->state, REGION_MEMBERS_OFFSET), sizeof record);
    return record;
}
