/* Level 8 stores unbounded values, imports rows and prunes old fields. After each random step, the result
 * hash and the state hash must be as recorded.
 *
 *   test_runtime_released_values LEVEL OLD_SET NEW_SET FILE    compares with tests/released/level-LEVEL/values.txt
 *   test_runtime_released_values LEVEL OLD_SET NEW_SET         prints what this build makes
 *
 * The sets are two versions of documents.proto as it was when the file was recorded. The state
 * steps from level 8 to LEVEL after a quarter of the steps. */
#include "documents.h"
#include "proto/wire_import.h"
#include "recorded.h"

enum { STEPS = 200, ROWS = 12 };

static uint32_t level;

static struct value value(struct stream *s) {
    uint64_t length_bytes = below(s, below(s, 4) == 0 ? 6000 : 60);
    return (struct value){(uint32_t)length_bytes, (uint32_t)below(s, 4)};
}

static struct document document(struct stream *s) {
    struct document result = {.id = 1 + below(s, ROWS)};
    result.text = value(s);
    result.data = value(s);
    result.item_count = (uint32_t)below(s, ITEMS_MAX + 1);
    for (uint32_t i = 0; i < result.item_count; i++) {
        result.items[i].name = value(s);
        result.items[i].note = value(s);
        result.items[i].count = (int64_t)below(s, 1000) - 500;
    }
    result.part_count = (uint32_t)below(s, PARTS_MAX + 1);
    for (uint32_t i = 0; i < result.part_count; i++)
        result.parts[i] = value(s);
    return result;
}

static uint32_t save_job(const void *user) {
    documents_save(user);
    return MRN_CODE_OK;
}

static uint32_t failing_job(const void *user) {
    documents_save(user);
    return MRN_CODE_ABORTED;
}

static uint32_t delete_job(const void *user) {
    const struct document *row = user;
    return mrn_row_delete(0, &row->id) != 0 ? MRN_CODE_OK : MRN_CODE_NOT_FOUND;
}

static const struct kept *system_call(const char *method, const void *bytes, size_t count) {
    documents_feed->system = true;
    uint64_t id = feed_call(documents_feed, WIRE_IMPORT_SERVICE, method, bytes, count);
    feed_run(documents_feed);
    return feed_result(documents_feed, id);
}

static uint32_t import(const struct document *row, uint32_t mode) {
    const struct wire_import_describe request = {.name = "documents_document"};
    struct wire_import_table table;
    memcpy(&table, system_call(WIRE_IMPORT_DESCRIBE, &request, sizeof request)->bytes,
           sizeof table);
    const struct wire_import_rows head = {table.code, table.table, mode};
    struct encoding encoded = document_encode(row, documents_active);
    const uint32_t length_bytes = (uint32_t)encoded.length_bytes;
    const size_t total_bytes = sizeof head + sizeof length_bytes + length_bytes;
    uint8_t *batch = malloc(total_bytes);
    assert_non_null(batch);
    memcpy(batch, &head, sizeof head);
    memcpy(batch + sizeof head, &length_bytes, sizeof length_bytes);
    memcpy(batch + sizeof head + sizeof length_bytes, encoded.bytes, length_bytes);
    uint32_t code = system_call(WIRE_IMPORT_ROWS, batch, total_bytes)->code;
    free(batch);
    free(encoded.bytes);
    return code;
}

static uint32_t step(struct stream *s) {
    const struct document row = document(s);
    switch (below(s, 14)) {
    case 0:
        return documents_deploy(documents_active == DOCUMENTS_NEW ? DOCUMENTS_OLD : DOCUMENTS_NEW)
            .code;
    case 1: return documents_prune().code;
    case 2: return import(&row, WIRE_IMPORT_INSERT);
    case 3: return import(&row, WIRE_IMPORT_REPLACE);
    case 4: return documents_run(failing_job, &row)->code;
    case 5: return documents_run(delete_job, &row)->code;
    default: return documents_run(save_job, &row)->code;
    }
}

static void test_values(void **state) {
    struct stream s = {88172645463325252};
    uint32_t succeeded = 0;
    documents_open(DOCUMENTS_NEW, UINT64_C(16) << 20);
    for (uint32_t number = 1; number <= STEPS; number++) {
        if (number == STEPS / 4)
            orders_raise_level(documents_feed, level);
        uint32_t code = step(&s);
        succeeded += code == MRN_CODE_OK;
        recorded_compare(*state, documents_feed->runtime, number, code);
    }
    assert_in_range(succeeded, STEPS / 2, STEPS - 1);
    documents_close();
}

int main(int argc, char **argv) {
    FILE *released = argc > 4 ? fopen(argv[4], "re") : NULL;
    if (argc < 4 || (argc > 4 && released == NULL))
        return 2;
    level = (uint32_t)strtoul(argv[1], NULL, 10);
    char *sets[DOCUMENTS_VERSIONS];
    for (uint32_t i = 0; i < DOCUMENTS_VERSIONS; i++)
        sets[i] = argv[i == DOCUMENTS_OLD ? 2 : 3];
    documents_sets = sets;
    const struct CMUnitTest tests[] = {cmocka_unit_test_prestate(test_values, released)};
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    if (released != NULL)
        fclose(released);
    return failed;
}
