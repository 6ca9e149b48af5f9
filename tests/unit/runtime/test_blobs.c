/* Values without a bound in rows: their limits, their garbage, and versions that see them differently.
 * Every epoch ends with the state check. BLOBS_SEEDS sets the number of random histories. */
#include "documents.h"
#include "runtime/tables/row_values.h"
#include "runtime/tasks/repair/blocked.h"
#include "tests/unit/seed.h"

#define MIB (UINT32_C(1) << 20)

/* ---- jobs ---- */

static uint32_t save_job(const void *document) {
    documents_save(document);
    return MRN_CODE_OK;
}

static uint32_t compare_job(const void *user) {
    const struct document *document = user;
    uint64_t row[ROW_WORDS];
    if (mrn_row_get(0, &document->id, row) == 0)
        return MRN_CODE_NOT_FOUND;
    documents_assert_row(row, document);
    return MRN_CODE_OK;
}

static uint32_t scan_job(const void *user) {
    const struct document *document = user;
    uint64_t row[ROW_WORDS] = {document->id}, scan[BTREE_KEY_WORDS_MAX + 4];
    mrn_scan_begin(0, 0, 1, 1, 0, row, scan);
    if (mrn_scan_next(scan, row) == 0)
        return MRN_CODE_NOT_FOUND;
    documents_assert_row(row, document);
    return MRN_CODE_OK;
}

static void save(const struct document *document) {
    const struct kept *result = documents_run(save_job, document);
    if (result->code != MRN_CODE_OK)
        fail_msg("%.*s", (int)result->length_bytes, (const char *)result->bytes);
}

static void assert_stored(const struct document *document) {
    assert_int_equal(documents_read(compare_job, document), MRN_CODE_OK);
}

static void assert_reason(const struct kept *result, enum reason reason) {
    assert_int_equal(reason_number(result->bytes, result->length_bytes), reason);
}

static void deploy(enum documents_version version) {
    struct runtime_order_outcome outcome = documents_deploy(version);
    if (outcome.code != MRN_CODE_OK)
        fail_msg("%s", outcome.text);
}

static uint64_t chunk_count(void) {
    const struct row_blobs *blobs = &documents_feed->runtime->rows.blobs;
    return runtime_table_count(blobs->large) + runtime_table_count(blobs->small) +
           runtime_table_count(&blobs->tails[0]) + runtime_table_count(&blobs->tails[1]);
}

static void raise_to_dense_rows(void) {
    orders_raise_level(documents_feed, level_of(FEATURE_DENSE_ROWS));
}

static uint64_t chunks_ever_written(void) {
    return runtime_row_blobs_head(&documents_feed->runtime->state)->last_number;
}

/* Runs the epochs that an idle cluster would run. */
static uint32_t idle(void) {
    uint32_t epoch_count = 0;
    for (; runtime_due_us(documents_feed->runtime) <= documents_feed->time_us; epoch_count++)
        feed_run(documents_feed);
    return epoch_count;
}

static uint32_t stored_row_bytes(void) {
    return documents_feed->runtime->deployment->applications[0].stored->tables[0].message->bytes;
}

/* ---- sizes and limits ---- */

static void values_take_their_real_size(void **state) {
    static const uint32_t CASES[][2] = {{0, 0},    {28, 0},    {29, 1},        {224, 1},
                                        {225, 2},  {2464, 11}, {2465, 1},      {3040, 1},
                                        {3041, 2}, {6080, 2},  {MIB - 1, 345}, {MIB, 345}};
    (void)state;
    documents_open(DOCUMENTS_OLD, 16 * MIB);
    for (size_t i = 0; i < sizeof CASES / sizeof CASES[0]; i++) {
        const struct document document = {.id = 1, .text = {CASES[i][0], 0}};
        save(&document);
        assert_stored(&document);
        (void)idle();
        assert_int_equal(chunk_count(), CASES[i][1]);
    }
    struct document large = {.id = 1, .data = {MIB + 1, 0}};
    assert_reason(documents_run(save_job, &large), REASON_VALUE_LIMIT);
    large = (struct document){
        .id = 1, .item_count = 2, .items = {{.name = {MIB / 2, 0}}, {.name = {MIB / 2, 0}}}};
    assert_reason(documents_run(save_job, &large), REASON_VALUE_LIMIT);
    assert_stored(&(struct document){.id = 1, .text = {MIB, 0}});
    documents_close();
}

/* What the chunks take, without their buckets. */
static uint64_t chunk_bytes(void) {
    const struct row_blobs *blobs = &documents_feed->runtime->rows.blobs;
    const struct table *tables[] = {blobs->large, blobs->small, &blobs->tails[0], &blobs->tails[1]};
    uint64_t bytes = 0;
    for (size_t i = 0; i < ROW_BLOBS_TABLES; i++)
        bytes += (uint64_t)runtime_table_count(tables[i]) * tables[i]->entry_bytes;
    return bytes;
}

static void new_values_end_in_the_smallest_chunk_from_level_9(void **state) {
    static const uint32_t CASES[][2] = {
        {29, 64},   {52, 64},   {53, 128},    {116, 128},   {117, 256},   {224, 256},   {225, 320},
        {340, 384}, {341, 512}, {2241, 2624}, {2465, 3072}, {3040, 3072}, {3041, 3136}, {0, 0}};
    const struct document old = {.id = 2, .text = {29, 0}};
    (void)state;
    documents_open(DOCUMENTS_OLD, 16 * MIB);
    save(&old);
    raise_to_dense_rows();
    for (size_t i = 0; i < sizeof CASES / sizeof CASES[0]; i++) {
        const struct document document = {.id = 1, .text = {CASES[i][0], 0}};
        save(&document);
        (void)idle();
        if (i % 4 == 0)
            documents_restart();
        assert_stored(&document);
        assert_stored(&old);
        assert_int_equal(chunk_bytes(), 256 + CASES[i][1]);
    }
    save(&(struct document){.id = 2, .text = {29, 1}});
    assert_int_equal(chunk_bytes(), 64);
    documents_close();
}

static uint32_t save_many_job(const void *count) {
    for (uint32_t i = 1; i <= *(const uint32_t *)count; i++)
        documents_save(&(struct document){.id = i, .data = {MIB, *(const uint32_t *)count}});
    return MRN_CODE_OK;
}

static uint32_t delete_many_job(const void *count) {
    for (uint64_t id = 1; id <= *(const uint32_t *)count; id++)
        (void)mrn_row_delete(0, &id);
    return MRN_CODE_OK;
}

static void a_call_writes_16_mib_and_idle_epochs_free_it(void **state) {
    (void)state;
    documents_open(DOCUMENTS_OLD, 64 * MIB);
    assert_reason(documents_run(save_many_job, &(uint32_t){18}), REASON_VALUES_WRITTEN_LIMIT);
    assert_int_equal(chunk_count(), 0);
    assert_int_equal(documents_run(save_many_job, &(uint32_t){15})->code, MRN_CODE_OK);
    assert_int_equal(documents_run(save_many_job, &(uint32_t){16})->code, MRN_CODE_OK);
    assert_int_equal(chunk_count(), 16 * 345); /* the epoch has freed as much as it wrote */
    assert_int_equal(documents_run(delete_many_job, &(uint32_t){16})->code, MRN_CODE_OK);
    assert_int_equal(chunk_count(), 15 * 345);
    assert_true(idle() > 1);
    assert_int_equal(chunk_count(), 0);
    documents_close();
}

static void a_full_state_can_be_changed_and_emptied(void **state) {
    struct document document = {.id = 0, .text = {100000, 0}};
    const struct kept *result;
    (void)state;
    documents_open(DOCUMENTS_OLD, 2 * MIB);
    do
        document.id++;
    while ((result = documents_run(save_job, &document))->code == MRN_CODE_OK);
    assert_reason(result, REASON_ROW_STATE_FULL);
    assert_true(document.id > 15);
    uint32_t count = (uint32_t)document.id;
    document = (struct document){.id = 1, .text = {100000, 1}};
    save(&document);
    document.text.length_bytes = 300000;
    assert_reason(documents_run(save_job, &document), REASON_ROW_STATE_FULL);
    assert_stored(&(struct document){.id = 1, .text = {100000, 1}});
    assert_int_equal(documents_run(delete_many_job, &count)->code, MRN_CODE_OK);
    save(&(struct document){.id = 1, .text = {MIB, 0}}); /* frees the garbage that it needs */
    documents_close();
}

static void an_application_of_the_configuration_stores_values(void **state) {
    const struct document document = {
        .id = 1, .text = {MIB, 1}, .part_count = 2, .parts = {{29, 0}, {28, 1}}};
    (void)state;
    documents_open_configured();
    save(&document);
    documents_restart();
    assert_int_equal(documents_read(scan_job, &document), MRN_CODE_OK);
    assert_int_equal(documents_run(delete_many_job, &(uint32_t){1})->code, MRN_CODE_OK);
    (void)idle();
    assert_int_equal(chunk_count(), 0);
    documents_close();
}

/* ---- versions ---- */

static void an_unchanged_value_keeps_its_blob(void **state) {
    struct document document = {.id = 1,
                                .text = {5000, 0},
                                .item_count = 1,
                                .items = {{.name = {500, 0}, .note = {500, 1}}},
                                .node_count = 2,
                                .labels = {{40, 0}, {40, 1}},
                                .weights = {1, 2}};
    (void)state;
    documents_open(DOCUMENTS_NEW, 16 * MIB);
    save(&document);
    uint64_t written = chunks_ever_written();
    document.score = 1.5;
    save(&document);
    deploy(DOCUMENTS_OLD);
    document.score = 2.5;
    save(&document);
    assert_int_equal(chunks_ever_written(), written);
    deploy(DOCUMENTS_NEW);
    assert_stored(&document);
    documents_close();
}

static void a_prune_narrows_the_slot_of_a_removed_bound(void **state) {
    struct document document = {.id = 1, .text = {300, 0}, .data = {40, 1}};
    (void)state;
    documents_open(DOCUMENTS_BOUNDED, 16 * MIB);
    save(&document);
    deploy(DOCUMENTS_OLD);
    uint32_t wide_bytes = stored_row_bytes();
    assert_int_equal(documents_prune().code, MRN_CODE_OK);
    assert_int_equal(stored_row_bytes(), wide_bytes); /* blobs would take more */
    assert_int_equal(chunk_count(), 0);
    for (uint64_t id = 2; id < 10; id++)
        save(&(struct document){.id = id});
    assert_int_equal(documents_prune().code, MRN_CODE_OK);
    assert_int_equal(stored_row_bytes(), wide_bytes - (304 - 32) - (48 - 32));
    assert_int_equal(chunk_count(), 3);
    assert_stored(&document);
    deploy(DOCUMENTS_BOUNDED);
    assert_stored(&document);
    documents_close();
}

static void assert_refused(enum documents_version version, enum reason reason, const char *text) {
    struct runtime_order_outcome outcome = documents_deploy(version);
    assert_int_equal(outcome.code, MRN_CODE_FAILED_PRECONDITION);
    assert_int_equal(reason_number(outcome.text, strlen(outcome.text)), reason);
    assert_non_null(strstr(outcome.text, text));
}

static void nodes_refuse_what_stored_values_cannot_follow(void **state) {
    (void)state;
    documents_open(DOCUMENTS_NEW, 16 * MIB);
    assert_refused(DOCUMENTS_INDEXED, REASON_INDEX_UNBOUNDED, "Document.text");
    assert_refused(DOCUMENTS_LIST_BOUND, REASON_LIST_BOUND_CHANGED, "Document.items");
    assert_refused(DOCUMENTS_ONEOF_ADDED, REASON_ONEOF_CHANGED, "Document.");
    assert_refused(DOCUMENTS_ZIGZAG, 0, "a number that was not used");
    deploy(DOCUMENTS_OLD);
    assert_int_equal(documents_prune().code, MRN_CODE_OK);
    assert_refused(DOCUMENTS_NUMBER_USED, 0, "a number that was not used");
    documents_close();
    documents_open(DOCUMENTS_INDEXED, 16 * MIB);
    assert_refused(DOCUMENTS_NEW, REASON_INDEX_UNBOUNDED, "Document.text");
    documents_close();
    documents_open(DOCUMENTS_LIST_BOUND, 16 * MIB);
    assert_refused(DOCUMENTS_NEW, REASON_LIST_BOUND_CHANGED, "Document.items");
    documents_close();
}

/* Finds the document through the indexes on `text` and `data`. */
static uint32_t look_up_job(const void *user) {
    const struct document *document = user;
    uint64_t like[ROW_WORDS], row[ROW_WORDS], scan[BTREE_KEY_WORDS_MAX + 4];
    assert_true(mrn_row_get(0, &document->id, like));
    for (uint32_t i = 0; i < 4; i++) {
        mrn_scan_begin(0, 1 + i / 2, 1, 1, i % 2 * MRN_SCAN_DOWN, like, scan);
        assert_true(mrn_scan_next(scan, row));
        documents_assert_row(row, document);
        assert_false(mrn_scan_next(scan, row));
    }
    return MRN_CODE_OK;
}

static const struct document FITTING[] = {{.id = 1, .text = {300, 0}, .data = {40, 0}},
                                          {.id = 2, .text = {300, 1}, .data = {28, 0}},
                                          {.id = 3, .text = {29, 0}, .data = {29, 0}},
                                          {.id = 4, .text = {28, 0}},
                                          {.id = 5, .data = {1, 0}}};
#define FITTING_COUNT (sizeof FITTING / sizeof FITTING[0])

static void assert_indexed(void) {
    for (size_t i = 0; i < FITTING_COUNT; i++)
        assert_int_equal(documents_read(look_up_job, &FITTING[i]), MRN_CODE_OK);
}

static void index_unbounded_fields(enum documents_version first) {
    documents_open(first, 16 * MIB);
    for (size_t i = 0; i < FITTING_COUNT; i++)
        save(&FITTING[i]);
    assert_refused(first == DOCUMENTS_NEW ? DOCUMENTS_INDEXED : DOCUMENTS_NEW,
                   REASON_INDEX_UNBOUNDED, "Document.text");
    documents_feed->controls[documents_feed->control_count++] = (struct wire_control){
        WIRE_CONTROL_LEVEL, WIRE_RANGE_NONE, level_of(FEATURE_INDEXED_STRINGS)};
    feed_run(documents_feed);
    if (first != DOCUMENTS_NEW)
        deploy(DOCUMENTS_NEW);
    save(&(struct document){.id = 6, .text = {301, 0}});
    assert_refused(DOCUMENTS_INDEXED, 0,
                   "text cannot be indexed: the row with id 6 has more than 300");
    save(&(struct document){.id = 6, .text = {300, 1}});
    assert_refused(DOCUMENTS_INDEXED, 0, "id 2 and id 6 have the same values");
    save(&(struct document){.id = 6, .text = {100, 0}, .data = {MIB, 0}});
    assert_refused(DOCUMENTS_INDEXED, 0, "data cannot be indexed");
    save(&(struct document){.id = 6, .text = {100, 0}, .data = {39, 0}});
    deploy(DOCUMENTS_INDEXED);
    assert_indexed();
    save(&(struct document){.id = 6, .text = {200, 0}, .data = {38, 0}});
    assert_int_equal(documents_run(save_job, &(struct document){.id = 6, .text = {29, 0}})->code,
                     MRN_CODE_ALREADY_EXISTS);

    documents_start_waiting(); /* it keeps its indexes through a rollback */
    deploy(DOCUMENTS_NEW);
    save(&(struct document){.id = 6, .text = {7, 0}, .data = {5000, 0}});
    documents_restart();
    assert_int_equal(documents_wake(look_up_job, FITTING)->code, MRN_CODE_OK);
    assert_refused(DOCUMENTS_INDEXED, 0, "data cannot be indexed");
    save(&(struct document){.id = 6, .text = {7, 0}, .data = {7, 0}});
    deploy(DOCUMENTS_INDEXED);
    assert_int_equal(documents_prune().code, MRN_CODE_OK);
    assert_indexed();
    assert_int_equal(documents_run(delete_many_job, &(uint32_t){6})->code, MRN_CODE_OK);
    (void)idle();
    assert_int_equal(chunk_count(), 0);
    documents_close();
}

static void an_unbounded_field_is_indexed_if_its_values_fit(void **state) {
    (void)state;
    index_unbounded_fields(DOCUMENTS_NEW);
    index_unbounded_fields(DOCUMENTS_INDEXED);
}

/* Sets `cash` and `card` in the struct that it read, as C code can. */
static uint32_t set_both_job(const void *id) {
    const struct schema_message *type = module_table(0)->code->message;
    uint64_t row[ROW_WORDS];
    (void)mrn_row_get(0, id, row);
    for (uint32_t i = 0; i < type->field_count; i++)
        if (type->fields[i].choice != 0)
            ((uint8_t *)row)[type->fields[i].has_offset] = 1;
    mrn_row_save(0, row);
    return MRN_CODE_OK;
}

static void a_new_member_of_a_oneof_replaces_the_stored_one(void **state) {
    (void)state;
    documents_open(DOCUMENTS_NEW, 16 * MIB);
    save(&(struct document){.id = 1, .payment = PAYMENT_CARD, .card = {100, 0}});
    assert_int_equal(documents_run(set_both_job, &(uint64_t){1})->code, MRN_CODE_OK);
    assert_stored(&(struct document){.id = 1, .payment = PAYMENT_CASH});
    assert_int_equal(chunk_count(), 0);
    assert_reason(documents_run(set_both_job, &(uint64_t){2}), REASON_ONEOF_AMBIGUOUS);
    documents_close();
}

static void rows_have_one_nan(void **state) {
    (void)state;
    documents_open(DOCUMENTS_OLD, 16 * MIB);
    save(&(struct document){.id = 1, .score = -__builtin_nan("7")});
    const struct row_table *table =
        &documents_feed->runtime->deployment->applications[0].rows.tables[0];
    const struct schema_message *type = table->schema->message;
    uint64_t row[ROW_WORDS];
    runtime_generations_at(&table->rows, 0, row);
    assert_int_equal(row[type->fields[type->field_count - 1].offset / sizeof row[0]],
                     UINT64_C(0x7ff8000000000000));
    documents_close();
}

/* ---- waiting calls of older versions ---- */

struct edit {
    const struct document *before, *after;
    uint32_t code;
};

static uint32_t edit_job(const void *user) {
    const struct edit *edit = user;
    assert_int_equal(compare_job(edit->before), MRN_CODE_OK);
    assert_int_equal(scan_job(edit->before), MRN_CODE_OK);
    documents_save(edit->after);
    assert_int_equal(compare_job(edit->after), MRN_CODE_OK);
    return edit->code;
}

static void assert_woken(const struct edit *edit) {
    const struct kept *result = documents_wake(edit_job, edit);
    assert_non_null(result);
    assert_int_equal(result->code, edit->code);
}

static const struct document FULL = {
    .id = 1,
    .text = {300, 0},
    .data = {40, 1},
    .item_count = 2,
    .items = {{.name = {500, 0}, .note = {4000, 1}}, {.name = {500, 1}, .note = {50, 2}}},
    .has_named = {true},
    .named = {{.name = {30, 0}, .note = {300, 0}}},
    .node_count = 2,
    .labels = {{40, 0}, {40, 1}},
    .weights = {1, 2},
    .payment = PAYMENT_CARD,
    .card = {100, 0},
    .part_count = 1,
    .parts = {{7000, 0}}};

static void a_waiting_call_keeps_the_values_that_it_does_not_know(void **state) {
    struct document after = FULL;
    (void)state;
    after.text = (struct value){MIB, 1};
    after.items[0] = FULL.items[1];
    after.items[1] = (struct item){.name = {5000, 2}};
    after.named[0].name = (struct value){3100, 1};
    after.labels[1] = (struct value){400, 2};
    for (uint32_t fails = 0; fails < 2; fails++) {
        documents_open(DOCUMENTS_OLD, 16 * MIB);
        documents_start_waiting();
        deploy(DOCUMENTS_NEW);
        save(&FULL);
        documents_restart();
        assert_woken(&(struct edit){&FULL, &after, fails ? MRN_CODE_ABORTED : MRN_CODE_OK});
        assert_stored(fails ? &FULL : &after);
        assert_int_equal(documents_run(delete_many_job, &(uint32_t){1})->code, MRN_CODE_OK);
        (void)idle();
        assert_int_equal(chunk_count(), 0);
        documents_close();
    }
}

/* `before` and `after` are as the new version sees them. */
static bool edits_items(uint32_t level, const struct document *before,
                        const struct document *after) {
    char reason[RUNTIME_BLOCKED_BYTES];
    uint64_t id;
    documents_open(DOCUMENTS_OLD, 16 * MIB);
    orders_raise_level(documents_feed, level);
    documents_start_waiting();
    deploy(DOCUMENTS_NEW);
    save(before);
    const bool is_saved =
        documents_wake(edit_job, &(struct edit){before, after, MRN_CODE_OK}) != NULL;
    assert_int_equal(tasks_first_blocked(documents_feed->runtime, &id, reason), !is_saved);
    if (!is_saved)
        assert_string_equal(reason, "[maroon:48 ELEMENT_CHANGED] documents.v1.Document.items");
    assert_stored(is_saved ? after : before);
    documents_close();
    return is_saved;
}

static void a_waiting_call_pauses_before_it_erases_newer_values_of_elements(void **state) {
    const uint32_t level = level_of(FEATURE_DECISIONS);
    struct document changed = FULL, removed = FULL, added = FULL;
    (void)state;
    changed.items[0] = (struct item){.name = FULL.items[0].name, .count = 1};
    assert_true(edits_items(level - 1, &FULL, &changed));
    assert_false(edits_items(level, &FULL, &changed));

    removed.items[0] = FULL.items[--removed.item_count];
    assert_true(edits_items(level, &FULL, &removed));
    added.items[added.item_count++] = changed.items[0];
    assert_true(edits_items(level, &FULL, &added));

    struct document plain = {.id = 1, .item_count = 1, .items = {{.count = 1}}}, other = plain;
    other.items[0].count = 2;
    assert_true(edits_items(level, &plain, &other));

    plain.items[plain.item_count++] = other.items[other.item_count++] = FULL.items[0];
    assert_true(edits_items(level, &plain, &other));
    other.items[0] = (struct item){.name = FULL.items[0].name}; /* it looks like the second */
    other.items[1] = (struct item){.count = 3};
    assert_false(edits_items(level, &plain, &other));

    documents_open(DOCUMENTS_OLD, 16 * MIB); /* the active version is never stopped */
    orders_raise_level(documents_feed, level);
    deploy(DOCUMENTS_NEW);
    save(&FULL);
    deploy(DOCUMENTS_OLD);
    save(&changed);
    documents_close();
}

/* The slots were never wider than usual, so the call's bounded values go into blobs. */
static void a_waiting_call_with_bounds_reads_and_writes_blobs(void **state) {
    struct document after = FULL;
    (void)state;
    after.text = (struct value){299, 2};
    after.data = (struct value){0, 0};
    documents_open(DOCUMENTS_NEW, 16 * MIB);
    deploy(DOCUMENTS_BOUNDED);
    documents_start_waiting();
    deploy(DOCUMENTS_NEW);
    save(&FULL);
    uint64_t written = chunks_ever_written();
    assert_woken(&(struct edit){&FULL, &after, MRN_CODE_OK});
    assert_int_equal(chunks_ever_written(), written + 2);
    assert_stored(&after);
    documents_close();
}

static uint32_t fill_bounded_job(const void *count) {
    for (uint64_t id = 1; id <= *(const uint32_t *)count; id++)
        documents_save(&(struct document){.id = id, .text = {300, 0}});
    return MRN_CODE_OK;
}

/* Rows move from the last to the first. */
static void a_waiting_call_saves_a_row_that_has_no_slots_yet(void **state) {
    const struct document before = {.id = 1, .text = {300, 0}}, after = {.id = 1, .data = {40, 1}};
    (void)state;
    documents_open(DOCUMENTS_BOUNDED, 16 * MIB);
    assert_int_equal(documents_run(fill_bounded_job, &(uint32_t){1500})->code, MRN_CODE_OK);
    documents_start_waiting();
    deploy(DOCUMENTS_NEW);
    assert_woken(&(struct edit){&before, &after, MRN_CODE_OK});
    assert_int_equal(documents_feed->runtime->deployment->applications[0].rows.tables[0].rows.count,
                     2);
    assert_stored(&after);
    documents_close();
}

static void a_waiting_call_pauses_at_a_value_beyond_its_bound(void **state) {
    const struct document document = {.id = 1, .text = {5000, 0}};
    char reason[RUNTIME_BLOCKED_BYTES];
    uint64_t id;
    (void)state;
    documents_open(DOCUMENTS_BOUNDED, 16 * MIB);
    documents_start_waiting();
    deploy(DOCUMENTS_NEW);
    save(&document);
    assert_null(documents_wake(compare_job, &document));
    assert_true(tasks_first_blocked(documents_feed->runtime, &id, reason));
    assert_int_equal(reason_number(reason, strlen(reason)), REASON_VALUE_TOO_WIDE);
    assert_stored(&document);
    documents_close();
}

/* ---- the state check ---- */

static uint8_t *text_slot(uint64_t id) {
    const struct row_table *table =
        &documents_feed->runtime->deployment->applications[0].rows.tables[0];
    uint64_t place = runtime_table_find(table->rows.list[0].rows, &id);
    assert_string_equal(table->schema->message->fields[1].name, "text");
    return runtime_state_change(&documents_feed->runtime->state, place, SCHEMA_SLOT_BYTES);
}

static void the_check_finds_chunks_without_exactly_one_owner(void **state) {
    uint8_t intact[SCHEMA_SLOT_BYTES];
    (void)state;
    documents_open(DOCUMENTS_OLD, 16 * MIB);
    save(&(struct document){.id = 1, .text = {4000, 0}});
    save(&(struct document){.id = 2, .text = {4000, 1}});
    memcpy(intact, text_slot(2), sizeof intact);
    memset(text_slot(2), 0, sizeof intact);
    assert_non_null(runtime_check(documents_feed->runtime)); /* no owner */
    memcpy(text_slot(2), text_slot(1), sizeof intact);
    assert_non_null(runtime_check(documents_feed->runtime)); /* two owners, and the counts agree */
    memcpy(text_slot(2), intact, sizeof intact);
    assert_null(runtime_check(documents_feed->runtime));
    runtime_row_blob_discard(&documents_feed->runtime->rows.blobs,
                             runtime_row_blob_of(schema_slot_read(intact)));
    assert_non_null(runtime_check(documents_feed->runtime)); /* owned, and garbage */
    documents_close();
}

/* ---- random histories ---- */

#define DOCUMENTS 200 /* several epochs' worth of a move to another layout */
#define STEPS 500

static struct {
    struct document documents[DOCUMENTS + 1]; /* by id, which is 0 if it does not exist */
    uint64_t random;
} model;

static uint32_t below(uint32_t limit) {
    model.random = model.random * 6364136223846793005 + 1442695040888963407;
    return (uint32_t)(model.random >> 33) % limit;
}

static struct value random_value(uint32_t max_bytes) {
    static const uint32_t EDGES[] = {1,   1,   28,  28,   40,   52,   116,
                                     224, 300, 448, 2464, 3040, 3264, 6080};
    uint32_t length_bytes = EDGES[below(sizeof EDGES / sizeof EDGES[0])] + below(3) - 1;
    if (below(60) == 0)
        length_bytes = MIB - below(2);
    if (length_bytes > max_bytes)
        length_bytes = below(300) % (max_bytes + 1);
    return (struct value){length_bytes, length_bytes > 0 ? below(3) : 0};
}

static struct item random_item(bool is_new) {
    struct item item = {.name = random_value(below(2) ? 1 : 4000), .count = (int64_t)below(3) - 1};
    if (is_new)
        item.note = random_value(4000);
    if (is_new && below(25) == 0)
        item.count = below(2) ? INT32_MAX + INT64_C(1) : INT32_MIN - INT64_C(1);
    return item;
}

static void change_items(struct document *d, bool is_new) {
    uint32_t at = below(d->item_count + 1);
    if (at < d->item_count && below(2) == 0) {
        memmove(&d->items[at], &d->items[at + 1], (--d->item_count - at) * sizeof d->items[0]);
    } else if (d->item_count < ITEMS_MAX) {
        memmove(&d->items[at + 1], &d->items[at], (d->item_count++ - at) * sizeof d->items[0]);
        d->items[at] = random_item(is_new);
    } else {
        d->items[at % ITEMS_MAX] = random_item(is_new);
    }
}

static void change_tree(struct document *d) {
    d->node_count = below(NODES_MAX + 1);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        d->labels[i] = below(2) ? d->labels[i] : random_value(500);
        d->weights[i] = below(1000);
    }
}

/* Changes one field that the active version has. */
static void change_field(struct document *d) {
    const bool is_new = documents_active == DOCUMENTS_NEW;
    const bool bounded = documents_active == DOCUMENTS_BOUNDED;
    const uint32_t key = below(NAMED_MAX);
    switch (below(bounded ? 2 : is_new ? 9 : 8)) {
    case 0: d->text = random_value(bounded || below(2) ? 300 : MIB); break;
    case 1: d->data = random_value(bounded || below(2) ? 40 : MIB); break;
    case 2:
    case 3: change_items(d, is_new); break;
    case 4:
        d->has_named[key] = below(4) > 0;
        d->named[key] = random_item(is_new);
        break;
    case 5: change_tree(d); break;
    case 6:
        d->payment = below(is_new ? 3 : 2);
        d->cash = below(2);
        d->card = random_value(4000);
        break;
    case 7: d->score = below(3) * 0.25; break;
    default: d->part_count = below(PARTS_MAX + 1); d->parts[below(PARTS_MAX)] = random_value(4000);
    }
}

/* An element that the old version saves gets the note of the first stored element that looks the same. */
static void match_notes(const struct document *before, struct document *after) {
    bool taken[ITEMS_MAX] = {false};
    for (struct item *item = after->items; item < after->items + after->item_count; item++) {
        item->note = (struct value){0};
        for (uint32_t i = 0; i < before->item_count; i++) {
            const struct item *stored = &before->items[i];
            if (taken[i] || stored->count != item->count ||
                memcmp(&stored->name, &item->name, sizeof item->name) != 0)
                continue;
            item->note = stored->note;
            taken[i] = true;
            break;
        }
    }
}

/* What a save by the old version keeps of the fields that it does not have. */
static void keep_unknown(const struct document *before, struct document *after) {
    match_notes(before, after);
    for (uint32_t key = 0; key < NAMED_MAX; key++)
        after->named[key].note =
            before->has_named[key] ? before->named[key].note : (struct value){0};
    for (uint32_t i = 0; i < NODES_MAX; i++)
        after->weights[i] = i < before->node_count ? before->weights[i] : 0;
    if (before->payment == PAYMENT_CARD && after->payment != PAYMENT_CASH)
        after->payment = PAYMENT_CARD;
    after->card = before->card;
}

static bool fits_active(const struct document *d) {
    bool fits = true;
    if (documents_active == DOCUMENTS_BOUNDED)
        return d->text.length_bytes <= 300 && d->data.length_bytes <= 40;
    for (uint32_t i = 0; i < d->item_count; i++)
        fits &= d->items[i].count == (int32_t)d->items[i].count;
    for (uint32_t i = 0; i < NAMED_MAX; i++)
        fits &= !d->has_named[i] || d->named[i].count == (int32_t)d->named[i].count;
    return fits || documents_active == DOCUMENTS_NEW;
}

static void compare(uint64_t id) {
    const struct document *stored = &model.documents[id], missing = {.id = id};
    uint32_t code = stored->id == 0       ? MRN_CODE_NOT_FOUND
                    : fits_active(stored) ? MRN_CODE_OK
                                          : MRN_CODE_FAILED_PRECONDITION;
    assert_int_equal(
        documents_read(below(2) ? compare_job : scan_job, stored->id != 0 ? stored : &missing),
        code);
}

/* Most calls are for a few documents, which lie all over the table. */
static uint64_t random_id(void) {
    return below(4) > 0 ? 1 + below(8) * (DOCUMENTS / 8) : 1 + below(DOCUMENTS);
}

struct transaction {
    struct document documents[3]; /* of different ids */
    bool deletes[3], fails;
    uint32_t count;
};

static uint32_t transaction_job(const void *user) {
    const struct transaction *t = user;
    for (uint32_t i = 0; i < t->count; i++) {
        const uint64_t id = t->documents[i].id;
        if (t->deletes[i])
            (void)mrn_row_delete(0, &id);
        else
            documents_save(&t->documents[i]);
        if (documents_active == DOCUMENTS_NEW && mrn_row_delete(1, &id) == 0)
            mrn_row_insert(1, (uint64_t[]){id, (uintptr_t)t, 100, 0}); /* an Attachment */
    }
    return t->fails ? MRN_CODE_ABORTED : MRN_CODE_OK;
}

static void random_transaction(void) {
    static struct transaction t;
    t = (struct transaction){.count = 1 + below(3), .fails = below(5) == 0};
    const uint64_t first = random_id();
    for (uint32_t i = 0; i < t.count; i++) {
        const uint64_t id = 1 + (first - 1 + i * (DOCUMENTS / 8)) % DOCUMENTS;
        t.documents[i] = model.documents[id];
        t.documents[i].id = id;
        t.deletes[i] = below(fits_active(&t.documents[i]) ? 20 : 1) == 0;
        for (uint32_t changes = below(4); changes > 0; changes--)
            change_field(&t.documents[i]);
        if (documents_active == DOCUMENTS_OLD)
            keep_unknown(&model.documents[id], &t.documents[i]);
    }
    assert_int_equal(documents_run(transaction_job, &t)->code,
                     t.fails ? MRN_CODE_ABORTED : MRN_CODE_OK);
    for (uint32_t i = 0; i < t.count; i++) {
        if (!t.fails)
            model.documents[t.documents[i].id] =
                t.deletes[i] ? (struct document){0} : t.documents[i];
        compare(t.documents[i].id);
    }
}

/* Fields of the row go, and fields inside its values stay. */
static void random_prune(void) {
    assert_int_equal(documents_prune().code, MRN_CODE_OK);
    for (struct document *d = model.documents; d <= model.documents + DOCUMENTS; d++) {
        if (documents_active == DOCUMENTS_BOUNDED)
            *d = (struct document){.id = d->id, .text = d->text, .data = d->data};
        if (documents_active == DOCUMENTS_NEW)
            continue;
        d->part_count = d->weights[0] = 0; /* the first node lies in the row */
        d->payment = d->payment == PAYMENT_CARD ? PAYMENT_NONE : d->payment;
    }
}

static uint32_t fill_job(const void *user) {
    (void)user;
    for (uint64_t id = 1; id <= DOCUMENTS; id++) {
        model.documents[id] = (struct document){.id = id, .text = random_value(40)};
        documents_save(&model.documents[id]);
    }
    return MRN_CODE_OK;
}

static void random_history(uint64_t seed) {
    model.random = seed;
    documents_open((enum documents_version)(seed % 3), 64 * MIB);
    assert_int_equal(documents_run(fill_job, NULL)->code, MRN_CODE_OK);
    for (uint32_t step = 0; step < STEPS; step++) {
        uint32_t chance = below(200);
        if (step == STEPS / 3 && seed % 2 == 0)
            raise_to_dense_rows();
        if (chance < 20)
            deploy((enum documents_version)((below(5) + 1) / 2));
        if (chance % 40 == 0)
            random_prune();
        if (chance % 100 == 1)
            documents_restart();
        random_transaction();
        compare(random_id());
    }
    deploy(DOCUMENTS_NEW);
    for (uint64_t id = 1; id <= DOCUMENTS; id++)
        compare(id);
    assert_int_equal(documents_run(delete_many_job, &(uint32_t){DOCUMENTS})->code, MRN_CODE_OK);
    deploy(DOCUMENTS_OLD);
    random_prune(); /* which removes the attachments */
    (void)idle();
    assert_int_equal(chunk_count(), 0);
    documents_close();
}

static void random_histories_agree_with_the_model(void **state) {
    const char *seeds = getenv("BLOBS_SEEDS");
    (void)state;
    for (uint64_t seed = 1; seed <= (seeds != NULL ? strtoull(seeds, NULL, 10) : 6); seed++)
        random_history(seed_offset() + seed);
}

int main(int argc, char **argv) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(values_take_their_real_size),
        cmocka_unit_test(new_values_end_in_the_smallest_chunk_from_level_9),
        cmocka_unit_test(a_call_writes_16_mib_and_idle_epochs_free_it),
        cmocka_unit_test(a_full_state_can_be_changed_and_emptied),
        cmocka_unit_test(an_application_of_the_configuration_stores_values),
        cmocka_unit_test(an_unchanged_value_keeps_its_blob),
        cmocka_unit_test(a_prune_narrows_the_slot_of_a_removed_bound),
        cmocka_unit_test(nodes_refuse_what_stored_values_cannot_follow),
        cmocka_unit_test(an_unbounded_field_is_indexed_if_its_values_fit),
        cmocka_unit_test(a_new_member_of_a_oneof_replaces_the_stored_one),
        cmocka_unit_test(rows_have_one_nan),
        cmocka_unit_test(a_waiting_call_keeps_the_values_that_it_does_not_know),
        cmocka_unit_test(a_waiting_call_pauses_before_it_erases_newer_values_of_elements),
        cmocka_unit_test(a_waiting_call_with_bounds_reads_and_writes_blobs),
        cmocka_unit_test(a_waiting_call_saves_a_row_that_has_no_slots_yet),
        cmocka_unit_test(a_waiting_call_pauses_at_a_value_beyond_its_bound),
        cmocka_unit_test(the_check_finds_chunks_without_exactly_one_owner),
        cmocka_unit_test(random_histories_agree_with_the_model),
    };
    if (argc != 1 + DOCUMENTS_VERSIONS)
        return 2;
    documents_sets = argv + 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
