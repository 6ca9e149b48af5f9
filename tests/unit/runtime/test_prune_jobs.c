/* Level 9 prunes many rows in batches, while calls write them and nodes restart.
 * With PRUNE_ROWS=3000000, it only prints the CPU time of the longest epoch in a prune of that size. */
#include <stdio.h>
#include <time.h>

#include "documents.h"
#include "runtime/internal.h"
#include "shelf.h"

#define MIB (UINT32_C(1) << 20)
#define LEVEL level_of(FEATURE_MANY_VERSIONS)
#define ROWS 3000

/* ---- the job ---- */

static uint64_t send_prune(struct feed *feed, const char *name, uint64_t nonce) {
    struct wire_order_prune order = {{WIRE_ORDER_PRUNE, nonce}, {0}};
    snprintf(order.name, sizeof order.name, "%s", name);
    assert_int_equal(orders_try(feed, &order, sizeof order), 0);
    return nonce;
}

static const struct prune_job *job_of(const struct feed *feed) {
    return runtime_prune_job(feed->runtime, 0);
}

static uint32_t outcome_code(const struct feed *feed, uint64_t nonce) {
    struct runtime_order_outcome outcome;
    assert_true(runtime_order_outcome(feed->runtime, nonce, &outcome));
    return outcome.code;
}

static const struct schema_table *stored_table(const struct feed *feed) {
    return &feed->runtime->deployment->applications[0].stored->tables[0];
}

/* Returns how often the epoch had to wait for indexes. */
static uint32_t run_empty_epoch(struct feed *feed) {
    uint32_t waits = 0;
    int error;
    assert_true(runtime_due_us(feed->runtime) <= feed->time_us);
    for (; (error = feed_try(feed)) == MRN_ERR_AGAIN; waits++) {
        feed->seq--;
        feed->time_us--;
    }
    assert_int_equal(error, 0);
    return waits;
}

static void run_until(struct feed *feed, enum prune_phase phase) {
    while (job_of(feed)->phase < phase)
        (void)run_empty_epoch(feed);
}

static uint32_t finish(struct feed *feed) {
    uint32_t waits = 0;
    while (job_of(feed) != NULL)
        waits += run_empty_epoch(feed);
    assert_null(runtime_check(feed->runtime));
    return waits;
}

/* ---- widths and indexes ---- */

/* Leaves the narrow version active, and the wide one's layout stored. */
static void fill_shelf(uint64_t first_value) {
    shelf_open(LEVEL, 16 * MIB);
    shelf_deploy((struct shelf_shape){.wide_value = true});
    for (uint64_t id = 0; id < ROWS; id += 1000)
        (void)shelf_do((struct shelf_job){SHELF_PUT, id, 1000, 5});
    (void)shelf_do((struct shelf_job){SHELF_PUT, 0, 1, first_value});
    shelf_deploy((struct shelf_shape){0});
}

static uint32_t value_bytes(void) {
    return stored_table(shelf_feed)->message->fields[1].value_bytes;
}

static void a_job_narrows_a_table_only_if_every_row_fits(void **state) {
    (void)state;
    for (uint32_t fits = 0; fits < 2; fits++) {
        fill_shelf(fits ? 6 : UINT64_C(1) << 40);
        const uint64_t nonce = send_prune(shelf_feed, "shelf", ++orders_nonce);
        uint64_t moved = 0;
        for (; job_of(shelf_feed) != NULL; moved++) {
            (void)shelf_do((struct shelf_job){SHELF_PUT, 1 + moved, 1, 9});
            (void)send_prune(shelf_feed, "shelf", nonce); /* a retry */
        }
        assert_true(moved > 1);
        assert_int_equal(outcome_code(shelf_feed, nonce), MRN_CODE_OK);
        assert_int_equal(value_bytes(), fits ? 4 : 8);
        assert_int_equal(shelf_do((struct shelf_job){SHELF_BY_VALUE, 0, 0, 9}), moved);
        shelf_close();
    }
}

static void only_a_restarted_node_waits_for_indexes(void **state) {
    (void)state;
    struct wire_hash hashes[3];
    for (uint32_t variant = 0; variant < 3; variant++) {
        orders_nonce = 0;
        fill_shelf(6);
        (void)send_prune(shelf_feed, "shelf", ++orders_nonce);
        run_until(shelf_feed, PRUNE_SWITCH);
        if (variant > 0)
            shelf_restart();
        while (variant == 2 && runtime_prepare(shelf_feed->runtime, 100) > 0)
            ;
        assert_int_equal(finish(shelf_feed) > 0, variant == 1);
        hashes[variant] = runtime_state_hash(shelf_feed->runtime);
        assert_same_hash(hashes[variant], hashes[0]);
        shelf_close();
    }
}

static void a_deployment_or_removal_cancels_a_job(void **state) {
    (void)state;
    for (uint32_t variant = 0; variant < 3; variant++) {
        fill_shelf(6);
        struct version *next = shelf_upload((struct shelf_shape){.note_bytes = 8});
        const uint64_t first = send_prune(shelf_feed, "shelf", ++orders_nonce);
        const uint64_t second = send_prune(shelf_feed, "shelf", ++orders_nonce);
        assert_int_equal(outcome_code(shelf_feed, first), MRN_CODE_ABORTED);
        run_until(shelf_feed, PRUNE_INDEX);
        assert_int_equal((variant == 0   ? orders_offer(shelf_feed, next)
                          : variant == 1 ? shelf_activate(next)
                                         : orders_remove(shelf_feed, "shelf"))
                             .code,
                         MRN_CODE_OK);
        assert_null(job_of(shelf_feed));
        assert_int_equal(outcome_code(shelf_feed, second), MRN_CODE_ABORTED);
        if (variant < 2)
            assert_int_equal(shelf_do((struct shelf_job){SHELF_BY_VALUE, 0, 0, 6}), 1);
        shelf_close();
    }
}

/* ---- values in slots ---- */

static struct document model[ROWS + 1]; /* by id, which is 0 if the row is deleted */

struct range {
    uint64_t from, count;
};

static uint32_t store_job(const void *user) {
    const struct range *range = user;
    for (uint64_t id = range->from; id < range->from + range->count; id++)
        if (model[id].id != 0)
            documents_save(&model[id]);
        else
            (void)mrn_row_delete(0, &id);
    return MRN_CODE_OK;
}

static uint32_t compare_job(const void *user) {
    uint64_t row[ROW_WORDS];
    const uint64_t *id = user;
    assert_int_equal(mrn_row_get(0, id, row), model[*id].id != 0);
    if (model[*id].id != 0)
        documents_assert_row(row, &model[*id]);
    return MRN_CODE_OK;
}

static void store(uint64_t from, uint64_t count) {
    assert_int_equal(documents_run(store_job, &(struct range){from, count})->code, MRN_CODE_OK);
}

static void assert_model(void) {
    for (uint64_t id = 1; id <= ROWS; id++)
        assert_int_equal(documents_read(compare_job, &id), MRN_CODE_OK);
}

/* At most 23 bytes longer than `least_bytes`. The seed selects the last character, of all but U+0000. */
static struct value unique_text(uint32_t id, uint32_t least_bytes) {
    return (struct value){least_bytes + id / 127, 1 + id % 127 - 'A'};
}

static void fill_documents(enum documents_version version) {
    orders_nonce = 0;
    documents_open(version, 64 * MIB);
    orders_raise_level(documents_feed, LEVEL);
    for (uint32_t id = 1; id <= ROWS; id++)
        model[id] = (struct document){
            .id = id, .text = unique_text(id, id % 9 ? 1 : 99), .data = {id % 9 ? 0 : 40, id % 13}};
    for (uint64_t from = 1; from <= ROWS; from += 500)
        store(from, 500);
}

static struct wire_hash spill_beside_writes(bool restarts) {
    fill_documents(DOCUMENTS_BOUNDED);
    assert_int_equal(documents_deploy(DOCUMENTS_OLD).code, MRN_CODE_OK);
    while (!documents_feed->runtime->deployment->settled)
        feed_run(documents_feed);
    const uint32_t wide_bytes = stored_table(documents_feed)->message->bytes;
    const uint64_t nonce = send_prune(documents_feed, "documents", ++orders_nonce);
    for (uint32_t step = 1; job_of(documents_feed) != NULL; step++) {
        const uint32_t from = 1 + step * 997 % (ROWS - 10);
        for (uint32_t id = from; id < from + 10; id++) { /* long, short, unchanged and deleted */
            model[id].id = id % 5 == 0 ? 0 : id;
            if (id % 3 != 0)
                model[id].text = (struct value){id % 2 ? 200 : 20, step % 13};
        }
        if (restarts && step % 4 == 0)
            documents_restart();
        store(from, 10);
    }
    assert_int_equal(outcome_code(documents_feed, nonce), MRN_CODE_OK);
    assert_int_equal(stored_table(documents_feed)->message->bytes,
                     wide_bytes - (304 - 32) - (48 - 32));
    assert_model();
    const struct wire_hash hash = runtime_state_hash(documents_feed->runtime);
    documents_close();
    return hash;
}

static void long_values_leave_their_slots_while_calls_write(void **state) {
    (void)state;
    assert_same_hash(spill_beside_writes(false), spill_beside_writes(true));
}

static void a_table_whose_bounded_values_need_blobs_keeps_its_slots(void **state) {
    (void)state;
    fill_documents(DOCUMENTS_NEW);
    for (uint32_t id = 1; id <= ROWS; id++)
        model[id] = (struct document){.id = id, .text = unique_text(id, 1)};
    for (uint64_t from = 1; from <= ROWS; from += 500)
        store(from, 500);
    const uint32_t row_bytes = stored_table(documents_feed)->message->bytes;
    assert_int_equal(documents_deploy(DOCUMENTS_INDEXED).code, MRN_CODE_OK);
    const uint64_t nonce = send_prune(documents_feed, "documents", ++orders_nonce);
    model[ROWS].text.length_bytes = 300;
    store(ROWS, 1);
    (void)finish(documents_feed);
    assert_int_equal(outcome_code(documents_feed, nonce), MRN_CODE_OK);
    assert_int_equal(stored_table(documents_feed)->message->bytes, row_bytes);
    assert_model();
    documents_close();
}

/* `data` is hidden, and an older version's index still reads it. */
static void blobs_of_hidden_fields_are_discarded_in_batches(void **state) {
    (void)state;
    fill_documents(DOCUMENTS_NEW);
    assert_int_equal(documents_deploy(DOCUMENTS_INDEXED).code, MRN_CODE_OK);
    assert_int_equal(documents_deploy(DOCUMENTS_WITHOUT_DATA).code, MRN_CODE_OK);
    assert_int_equal(stored_table(documents_feed)->index_count, 3);
    const uint64_t nonce = send_prune(documents_feed, "documents", ++orders_nonce);
    run_until(documents_feed, PRUNE_DISCARD);
    (void)run_empty_epoch(documents_feed);
    assert_int_equal(job_of(documents_feed)->phase, PRUNE_DISCARD);
    for (uint64_t id = ROWS - 500; id <= ROWS; id++)
        model[id].id = 0;
    store(ROWS - 500, 501);
    documents_restart();
    assert_int_equal(documents_deploy(DOCUMENTS_NEW).code, MRN_CODE_UNAVAILABLE);
    (void)finish(documents_feed);
    assert_int_equal(outcome_code(documents_feed, nonce), MRN_CODE_OK);
    assert_int_equal(documents_deploy(DOCUMENTS_NEW).code, MRN_CODE_OK);
    for (uint64_t id = 1; id <= ROWS; id++)
        model[id].data = (struct value){0};
    assert_model();
    documents_close();
}

static void a_removal_discards_blobs_in_batches(void **state) {
    (void)state;
    fill_documents(DOCUMENTS_NEW);
    assert_int_equal(orders_remove(documents_feed, "documents").code, MRN_CODE_OK);
    documents_restart();
    const struct runtime *runtime = documents_feed->runtime;
    assert_true(runtime_table_count(&runtime->rows.blobs.tails[0]) > 0);
    while (runtime_due_us(runtime) <= documents_feed->time_us) {
        (void)run_empty_epoch(documents_feed);
        assert_null(runtime_check(documents_feed->runtime));
    }
    for (uint32_t i = 0; i < ROW_BLOBS_TAIL_TABLES; i++)
        assert_int_equal(runtime_table_count(&runtime->rows.blobs.tails[i]), 0);
    documents_close();
}

/* ---- the longest pause ---- */

static double thread_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (double)now.tv_sec * 1e3 + (double)now.tv_nsec / 1e6;
}

static void measure(void **state) {
    const uint64_t row_count = strtoull(*state, NULL, 10);
    double longest_ms = 0;
    uint32_t epochs = 0;
    shelf_open(LEVEL, 1024 * MIB);
    shelf_deploy((struct shelf_shape){.wide_value = true});
    shelf_deploy((struct shelf_shape){0});
    for (uint64_t id = 0; id < row_count; id += 1000) { /* without the check after each epoch */
        uint8_t job[64];
        size_t count = feed_put_number(job, 2, id);
        count += feed_put_number(job + count, 3, 1000);
        count += feed_put_number(job + count, 4, id * 2654435761U % 1000003);
        feed_call(shelf_feed, "shelf.v1.Shelf", "Now", job, count);
        assert_true(feed_try(shelf_feed) == 0 && feed_code(shelf_feed, 0) == MRN_CODE_OK);
    }
    const double start_ms = thread_ms();
    do {
        const double before_ms = thread_ms();
        if (epochs++ == 0)
            (void)send_prune(shelf_feed, "shelf", ++orders_nonce);
        else
            (void)run_empty_epoch(shelf_feed);
        const double epoch_ms = thread_ms() - before_ms;
        longest_ms = epoch_ms > longest_ms ? epoch_ms : longest_ms;
    } while (job_of(shelf_feed) != NULL);
    assert_int_equal(value_bytes(), 4);
    printf("%u epochs, %.0f ms, the longest %.1f ms\n", epochs, thread_ms() - start_ms, longest_ms);
    shelf_close();
}

int main(int count, char **arguments) {
    char *row_count = getenv("PRUNE_ROWS");
    const struct CMUnitTest measurement[] = {cmocka_unit_test_prestate(measure, row_count)};
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_job_narrows_a_table_only_if_every_row_fits),
        cmocka_unit_test(only_a_restarted_node_waits_for_indexes),
        cmocka_unit_test(a_deployment_or_removal_cancels_a_job),
        cmocka_unit_test(long_values_leave_their_slots_while_calls_write),
        cmocka_unit_test(a_table_whose_bounded_values_need_blobs_keeps_its_slots),
        cmocka_unit_test(blobs_of_hidden_fields_are_discarded_in_batches),
        cmocka_unit_test(a_removal_discards_blobs_in_batches),
    };
    if (count != 2 + DOCUMENTS_VERSIONS)
        return 2;
    shelf_schema_path = arguments[1];
    documents_sets = arguments + 2;
    return row_count != NULL ? cmocka_run_group_tests(measurement, NULL, NULL)
                             : cmocka_run_group_tests(tests, NULL, NULL);
}
