#include "controlplane/restore/restore_ranges.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "controlplane/arbiter/arbiter_values.h"
#include "maroon/error.h"
#include "proto/minmax.h"
#include "proto/retired.h"
#include "runtime/exec/import.h"

#define MARGIN_RANGES 4096
#define MINUTE_US UINT64_C(60000000)
#define RECORD "first-range"
#define RECORD_FIELD "firstRange"
#define RECORD_MAX_BYTES 256

static void note_range(void *next, const struct runtime_range_facts *range) {
    *(uint64_t *)next = retired_above(*(uint64_t *)next, range->range);
}

static uint64_t next_range_of(const struct runtime *runtime) {
    uint64_t next = max_of(runtime_ranges_over(runtime), runtime_import_ranges(runtime));
    runtime_ranges(runtime, note_range, &next);
    return next;
}

static uint64_t minutes_since(struct runtime *runtime) {
    struct runtime_facts facts;
    runtime_facts(runtime, &facts);
    return (max_of(clock_read_us(CLOCK_REALTIME), facts.logical_time_us) - facts.logical_time_us) /
           MINUTE_US;
}

/* Returns false if the store may have a record that it did not return. A damaged one counts as 0. */
static bool read_record(struct dump_store *store, uint64_t *ret_range) {
    struct dump_bytes bytes = {0};
    const int error = dump_store_get(store, RECORD, RECORD_MAX_BYTES, &bytes);
    if (!error && dump_bytes_add(&bytes, "", 1))
        (void)arbiter_decode_number((const char *)bytes.at, RECORD_FIELD, ret_range);
    dump_bytes_free(&bytes);
    return !error || error == MRN_ERR_NOT_FOUND;
}

static bool write_record(struct dump_store *store, uint64_t range) {
    struct dump_bytes bytes = {0};
    char *text = arbiter_encode_number(RECORD_FIELD, range);
    const bool is_written = text && dump_bytes_add(&bytes, text, strlen(text)) &&
                            !dump_store_put(store, RECORD, &bytes, false) &&
                            !dump_store_wait(store);
    free(text);
    return is_written;
}

bool restore_ranges_reserve(const struct restore_look *look, struct runtime *runtime,
                            const struct object_store_config *store, struct restore_plan *plan,
                            char *text) {
    struct dump_store records;
    uint64_t recorded = 0;
    const bool has_store = store->url && *store->url;
    const bool is_open = has_store && !dump_store_open(&records, store, NULL);
    const bool is_readable = is_open && read_record(&records, &recorded);

    const uint64_t known = max_of(max_of(next_range_of(runtime), recorded),
                                  max_of(look->next_range, look->genesis.restored.first_range));
    plan->genesis.restored.first_range = known + MARGIN_RANGES + minutes_since(runtime);
    if (!has_store)
        return true;

    const bool is_recorded =
        is_readable && write_record(&records, plan->genesis.restored.first_range);
    if (!is_recorded)
        snprintf(text, DUMP_TEXT_BYTES,
                 "clients' call ids may repeat those of another cluster that is restored from "
                 "this store: %.200s",
                 records.text);
    if (is_open)
        dump_store_close(&records);
    return is_recorded;
}
