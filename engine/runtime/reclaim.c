#include "runtime/reclaim.h"

#include "runtime/internal.h"
#include "runtime/state/zero_pages.h"

bool runtime_reclaim(struct runtime *runtime) {
    if (runtime->state.sweep.next_page == 0 &&
        (runtime_indexes_shrink(&runtime->rows) || runtime_key_store_reclaim(runtime)))
        return true;
    return runtime_zero_pages_release(&runtime->state);
}
