/* Import batches and the removal of an application, with the versions of documents.proto. Every epoch
 * ends with the state check. */
#include "documents.h"
#include "proto/wire_import.h"
#include "runtime/exec/read.h"

#define MIB (UINT32_C(1) << 20)

static const struct kept *call(const char *method, bool system, const void *bytes, size_t count) {
    documents_feed->system = system;
    uint64_t id = feed_call(documents_feed, WIRE_IMPORT_SERVICE, method, bytes, count);
    feed_run(documents_feed);
    return feed_result(documents_feed, id);
}

static struct wire_import_table describe(void) {
    const struct wire_import_describe request = {.name = "documents_document"};
    struct wire_import_table table;
    const struct kept *result = call(WIRE_IMPORT_DESCRIBE, true, &request, sizeof request);
    assert_int_equal(result->code, MRN_CODE_OK);
    memcpy(&table, result->bytes, sizeof table);
    return table;
}

struct batch {
    uint8_t bytes[50000];
    size_t length_bytes;
};

static void begin(struct batch *batch, uint32_t mode) {
    const struct wire_import_table table = describe();
    memcpy(batch->bytes, &(struct wire_import_rows){table.code, table.table, mode},
           batch->length_bytes = sizeof(struct wire_import_rows));
}

static void add(struct batch *batch, const struct document *document) {
    struct encoding row = document_encode(document, documents_active);
    const uint32_t length_bytes = (uint32_t)row.length_bytes;
    assert_true(batch->length_bytes + sizeof length_bytes + length_bytes <= sizeof batch->bytes);
    memcpy(batch->bytes + batch->length_bytes, &length_bytes, sizeof length_bytes);
    memcpy(batch->bytes + batch->length_bytes + sizeof length_bytes, row.bytes, length_bytes);
    batch->length_bytes += sizeof length_bytes + length_bytes;
    free(row.bytes);
}

static const struct kept *send_batch(const struct batch *batch) {
    return call(WIRE_IMPORT_ROWS, true, batch->bytes, batch->length_bytes);
}

static const struct kept *import_one(const struct document *document, uint32_t mode) {
    static struct batch batch;
    begin(&batch, mode);
    add(&batch, document);
    return send_batch(&batch);
}

static void assert_counts(const struct kept *result, struct wire_import_counts counts) {
    if (result->code != MRN_CODE_OK)
        fail_msg("%.*s", (int)result->length_bytes, (const char *)result->bytes);
    assert_memory_equal(result->bytes, &counts, sizeof counts);
}

static uint32_t compare_job(const void *user) {
    const struct document *document = user;
    uint64_t row[ROW_WORDS];
    if (mrn_row_get(0, &document->id, row) == 0)
        return MRN_CODE_NOT_FOUND;
    documents_assert_row(row, document);
    return MRN_CODE_OK;
}

static uint32_t nothing_job(const void *user) {
    (void)user;
    return MRN_CODE_OK;
}

static void rows_are_skipped_refused_or_replaced(void **state) {
    static struct batch batch;
    struct document document = {.id = 1,
                                .text = {5000, 1},
                                .item_count = 1,
                                .items = {{.name = {40, 2}, .note = {50, 3}, .count = 4}},
                                .payment = PAYMENT_CARD,
                                .card = {60, 5},
                                .part_count = 1,
                                .parts = {{70, 6}}};
    (void)state;
    documents_open(DOCUMENTS_NEW, 16 * MIB);
    assert_counts(import_one(&document, WIRE_IMPORT_DRY_RUN), (struct wire_import_counts){1, 0, 0});
    assert_counts(import_one(&document, WIRE_IMPORT_INSERT), (struct wire_import_counts){1, 0, 0});
    begin(&batch, WIRE_IMPORT_INSERT);
    assert_int_equal(documents_deploy(DOCUMENTS_OLD).code, MRN_CODE_OK);
    const struct kept *result = send_batch(&batch);
    assert_int_equal(reason_number(result->bytes, result->length_bytes), REASON_IMPORT_VERSION);

    /* The old version sees no note, card or parts. */
    assert_counts(import_one(&document, WIRE_IMPORT_INSERT), (struct wire_import_counts){0, 0, 1});
    document.text.seed++;
    begin(&batch, WIRE_IMPORT_INSERT);
    add(&batch, &(struct document){.id = 2, .text = {100, 1}});
    add(&batch, &document);
    result = send_batch(&batch);
    assert_int_equal(result->code, MRN_CODE_ALREADY_EXISTS);
    assert_memory_equal(result->bytes, "row 1: ", 7);
    assert_int_equal(describe().rows, 1);
    assert_counts(import_one(&document, WIRE_IMPORT_REPLACE), (struct wire_import_counts){0, 1, 0});
    assert_int_equal(documents_deploy(DOCUMENTS_NEW).code, MRN_CODE_OK);
    assert_int_equal(documents_read(compare_job, &document), MRN_CODE_OK);
    documents_close();
}

static void only_the_system_imports(void **state) {
    static struct batch batch;
    struct runtime_result read;
    (void)state;
    documents_open(DOCUMENTS_BOUNDED, 16 * MIB);
    begin(&batch, WIRE_IMPORT_INSERT);
    add(&batch, &(struct document){.id = 1, .text = {20, 1}});
    assert_int_equal(call(WIRE_IMPORT_ROWS, false, batch.bytes, batch.length_bytes)->code,
                     MRN_CODE_PERMISSION_DENIED);
    assert_int_equal(runtime_read(documents_feed->runtime,
                                  wire_name_id(WIRE_IMPORT_SERVICE, strlen(WIRE_IMPORT_SERVICE)),
                                  wire_name_id(WIRE_IMPORT_ROWS, strlen(WIRE_IMPORT_ROWS)),
                                  batch.bytes, batch.length_bytes, &read),
                     MRN_ERR_UNSUPPORTED);
    for (size_t cut = 0; cut < batch.length_bytes; cut++)
        if (cut != sizeof(struct wire_import_rows))
            assert_int_equal(call(WIRE_IMPORT_ROWS, true, batch.bytes, cut)->code,
                             MRN_CODE_INVALID_ARGUMENT);
    assert_int_equal(describe().rows, 0);
    documents_close();

    const struct runtime_config config = small_config();
    documents_feed = orders_feed_of(&config);
    orders_raise_level(documents_feed, level_of(FEATURE_IMPORT) - 1);
    assert_int_equal(send_batch(&batch)->code, MRN_CODE_UNIMPLEMENTED);
    const struct wire_order_prune removal = {{WIRE_ORDER_REMOVE, 1}, "documents"};
    assert_int_equal(orders_try(documents_feed, &removal, sizeof removal), MRN_ERR_INVALID);
    feed_free(documents_feed);

    documents_feed = orders_feed_of(&config);
    struct wire_import_reserve ids = {.ranges = WIRE_IMPORT_RANGES_MAX};
    orders_raise_level(documents_feed, level_of(FEATURE_IMPORTED_IDS) - 1);
    assert_int_equal(call(WIRE_IMPORT_RESERVE, true, &ids, sizeof ids)->code,
                     MRN_CODE_UNIMPLEMENTED);
    orders_raise_level(documents_feed, level_of(FEATURE_IMPORTED_IDS));
    assert_int_equal(call(WIRE_IMPORT_RESERVE, true, &ids, sizeof ids)->code, MRN_CODE_OK);
    ids.ranges++;
    assert_int_equal(call(WIRE_IMPORT_RESERVE, true, &ids, sizeof ids)->code,
                     MRN_CODE_INVALID_ARGUMENT);
    feed_free(documents_feed);
}

static void a_batch_stops_early(void **state) {
    static struct batch batch;
    struct wire_import_counts counts;
    (void)state;
    documents_open(DOCUMENTS_OLD, 16 * MIB);
    begin(&batch, WIRE_IMPORT_INSERT);
    for (uint64_t id = 1; id <= 2 * WIRE_IMPORT_ROWS_MAX; id++)
        add(&batch, &(struct document){.id = id});
    memcpy(&counts, send_batch(&batch)->bytes, sizeof counts);
    assert_in_range(counts.inserted, 1, WIRE_IMPORT_ROWS_MAX);
    assert_int_equal(describe().rows, counts.inserted);
    documents_close();
}

static void a_full_state_is_emptied_by_a_removal(void **state) {
    const struct kept *result;
    (void)state;
    documents_open(DOCUMENTS_OLD, 2 * MIB);
    const uint64_t free_bytes = describe().free_bytes;
    documents_start_waiting();
    struct document document = {.text = {40000, 1}};
    do {
        document.id++;
        result = import_one(&document, WIRE_IMPORT_INSERT);
    } while (result->code == MRN_CODE_OK || (document.text.length_bytes /= 4) > 0);
    assert_int_equal(result->code, MRN_CODE_RESOURCE_EXHAUSTED);
    assert_true(documents_feed->runtime->state.budget_left_bytes >= 0);

    struct runtime_order_outcome outcome = orders_remove(documents_feed, "documents");
    assert_int_equal(reason_number(outcome.text, strlen(outcome.text)), REASON_REMOVE_CALLS);
    assert_int_equal(documents_wake(nothing_job, NULL)->code, MRN_CODE_OK);
    assert_int_equal(orders_remove(documents_feed, "documents").code, MRN_CODE_OK);
    assert_int_equal(orders_remove(documents_feed, "documents").code, MRN_CODE_NOT_FOUND);
    documents_restart();
    while (runtime_due_us(documents_feed->runtime) <= documents_feed->time_us)
        feed_run(documents_feed);
    assert_false(runtime_waste_remains(documents_feed->runtime));
    assert_int_equal(runtime_table_count(documents_feed->runtime->rows.blobs.large), 0);
    assert_int_equal(runtime_table_count(documents_feed->runtime->rows.blobs.small), 0);
    assert_true(documents_feed->runtime->state.budget_left_bytes > (int64_t)free_bytes);
    documents_close();
}

int main(int argc, char **argv) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(rows_are_skipped_refused_or_replaced),
                                       cmocka_unit_test(only_the_system_imports),
                                       cmocka_unit_test(a_batch_stops_early),
                                       cmocka_unit_test(a_full_state_is_emptied_by_a_removal)};
    if (argc != 1 + DOCUMENTS_VERSIONS)
        return 2;
    documents_sets = argv + 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
