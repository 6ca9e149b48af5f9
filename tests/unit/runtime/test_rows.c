/* Tables with a schema against a plain list of things: random calls, of which many fail, scans of
 * every kind, a second runtime that is restored now and then and must stay equal. With the argument
 * `wide`, rows lie as a later version had them, with wider fields. */
#include "support.h"

#include <stdio.h>

#include "runtime/exec/read.h"
#include "runtime/internal.h"
#include "schema/descriptor.pb-c.h"
#include "tests/unit/seed.h"
#include "things_rows.h"

const uint32_t wire_level_newest = 6; /* whatever the program knows */

#define IDS 300
#define NAMES 40
#define ROUNDS 400
#define CALLS 8 /* in an epoch */

extern const struct mrn_module mrn_module; /* things.proto */

struct model {
    struct thing things[IDS]; /* id 0: there is none */
    uint32_t small_count;
    bool small[IDS];
};

static const struct mrn_application *application;
static const struct schema *things; /* as the code has them */
static bool wide;

/* Every number of 64 bits, longer texts, and a field that the code does not know. */
static struct schema *open_later(void) {
    struct schema_error error;
    Schema__FileSet *set =
        schema__file_set__unpack(NULL, mrn_module.schema_bytes, mrn_module.schema);
    uint8_t *bytes = malloc(2 * mrn_module.schema_bytes);
    const Schema__File *file = set->file[set->n_file - 1];
    for (size_t m = 0; m < 2; m++)
        for (size_t i = 0; i < file->message_type[m]->n_field; i++) {
            Schema__Field *field = file->message_type[m]->field[i];
            if (field->options != NULL && field->options->has_max_bytes)
                field->options->max_bytes += 7;
            if (field->type == 5 || field->type == 13) /* int32, uint32 */
                field->type -= field->type == 5 ? 2 : 9;
        }
    size_t length_bytes = schema__file_set__pack(set, bytes);
    struct schema *later = schema_open(bytes, length_bytes, &error);
    if (later == NULL)
        fail_msg("%s", error.text);
    schema__file_set__free_unpacked(set, NULL);
    free(bytes);
    return later;
}

static struct schema *follow(struct schema *stored, const struct schema *next) {
    struct schema_stored made;
    struct schema_error error;
    if (!schema_stored_next(stored, next, false, &made, &error))
        fail_msg("%s", error.text);
    struct schema *opened = schema_stored_open(made.bytes, made.length_bytes, NULL);
    assert_non_null(opened);
    free(made.bytes);
    schema_close(stored);
    return opened;
}

/* The application with tables as they are after the later version was there. */
static const struct mrn_application *widen(const struct mrn_application *narrow) {
    static struct schema both, *volatile stored; /* ASan looks for who has it */
    struct schema *later = open_later();
    assert(narrow != NULL);
    things = narrow->schema;
    both = *things;
    both.memory = NULL;
    stored = follow(follow(follow(NULL, things), later), things);
    both.tables = stored->tables;
    schema_close(later);
    return schema_application(&both);
}

static void use_narrow_code(struct runtime *runtime) {
    for (uint32_t i = 0; i < things->table_count; i++) {
        struct row_table *table = &runtime->rows.applications[0].tables[i];
        table->code = &things->tables[i];
        table->to_code = schema_conversion_open(table->schema, table->code);
        table->to_rows = schema_conversion_open(table->code, table->schema);
        assert_true(table->to_code != NULL && table->to_rows != NULL);
    }
}

static struct runtime_config config_with_things(void) {
    static const struct mrn_application *list[2];
    struct runtime_config config = small_config();
    if (application == NULL) {
        char error[SCHEMA_ERROR_BYTES];
        application = applications_of_module(&mrn_module, error);
        if (application == NULL)
            fail_msg("%s", error);
        if (wide)
            application = widen(application);
    }
    list[0] = &bank_application; /* places of tables do not begin at 0 */
    list[1] = application;
    config.applications = list;
    config.application_count = 2;
    return config;
}

static uint64_t seed = 88172645463325252;

static uint32_t draw(uint32_t below) {
    seed ^= seed << 13;
    seed ^= seed >> 7;
    seed ^= seed << 17;
    return (uint32_t)(seed % below);
}

/* ---- the model ---- */

static struct thing draw_thing(void) {
    struct thing thing = {.id = 1 + draw(IDS - 1),
                          .group = (int32_t)draw(7) - 3,
                          .rank = (int64_t)draw(9) - 4,
                          .data_bytes = draw(30)};
    snprintf(thing.name, sizeof thing.name, "%c%c%c", 'a' + draw(20), 'a' + draw(20),
             'a' + draw(20));
    for (uint32_t i = 0; i < thing.data_bytes; i++)
        thing.data[i] = (uint8_t)draw(256);
    return thing;
}

static uint32_t find_name(const struct model *model, const char *name) {
    for (uint32_t i = 1; i < IDS; i++)
        if (model->things[i].id != 0 && strcmp(model->things[i].name, name) == 0)
            return i;
    return 0;
}

/* The thing takes its place, unless its name is another's. */
static enum mrn_code put(struct model *model, const struct thing *thing) {
    uint32_t other = find_name(model, thing->name);
    if (other != 0 && other != thing->id)
        return MRN_CODE_ALREADY_EXISTS;
    model->things[thing->id] = *thing;
    return MRN_CODE_OK;
}

static enum mrn_code apply(struct model *model, const struct change *change) {
    const struct thing *thing = &change->thing;
    struct thing *there = &model->things[thing->id];
    struct thing again;
    enum mrn_code code;
    switch (change->kind) {
    case KIND_SAVE: return put(model, thing);
    case KIND_INSERT: return there->id != 0 ? MRN_CODE_ALREADY_EXISTS : put(model, thing);
    case KIND_DELETE:
        code = there->id == 0 ? MRN_CODE_NOT_FOUND : MRN_CODE_OK;
        there->id = 0;
        return code;
    case KIND_OUTDATED:
        code = put(model, thing);
        return code != MRN_CODE_OK ? code : MRN_CODE_ABORTED;
    case KIND_UNREAD: return there->id != 0 ? MRN_CODE_ABORTED : put(model, thing);
    case KIND_AGAIN:
        again = there->id != 0 ? *there : (struct thing){.id = thing->id};
        again.rank = thing->rank;
        again.group = thing->group;
        return put(model, &again);
    case KIND_FAIL: return MRN_CODE_ABORTED;
    case KIND_STOP: return MRN_CODE_OUT_OF_RANGE;
    case KIND_SMALL:
        if (model->small[thing->id])
            return MRN_CODE_ALREADY_EXISTS;
        if (model->small_count == 5)
            return MRN_CODE_RESOURCE_EXHAUSTED;
        model->small[thing->id] = true;
        model->small_count++;
        return MRN_CODE_OK;
    case KIND_LONG: return MRN_CODE_INTERNAL;
    case KIND_COPY: return MRN_CODE_INVALID_ARGUMENT;
    case KIND_FLOOD:
    case KIND_ALLOC:
    case KIND_COUNT: return MRN_CODE_RESOURCE_EXHAUSTED;
    }
    return MRN_CODE_OK;
}

static int compare(const struct thing *a, const struct thing *b) {
    if (a->group != b->group)
        return a->group < b->group ? -1 : 1;
    if (a->rank != b->rank)
        return a->rank < b->rank ? -1 : 1;
    return a->id < b->id ? -1 : a->id > b->id;
}

static int compare_things(const void *a, const void *b) {
    return compare(*(const struct thing *const *)a, *(const struct thing *const *)b);
}

static bool is_in(uint32_t scan, const struct thing *like, const struct thing *thing) {
    if (scan <= 5 && thing->group != like->group)
        return false;
    switch (scan) {
    case 2: return thing->rank >= like->rank;
    case 3: return thing->rank <= like->rank;
    case 4: return compare(thing, like) > 0;
    case 5: return compare(thing, like) < 0;
    case 8: return thing->id > like->id;
    case 9: return strcmp(thing->name, like->name) == 0;
    default: return true; /* all of them, or of the group */
    }
}

static uint32_t scan_model(struct model *model, uint32_t scan, const struct thing *like,
                           uint32_t *ret_ids) {
    const struct thing *found[IDS];
    uint32_t count = 0;
    for (uint32_t i = 1; i < IDS; i++)
        if (model->things[i].id != 0 && is_in(scan, like, &model->things[i]))
            found[count++] = &model->things[i];
    if (scan <= 5)
        qsort(found, count, sizeof(void *), compare_things);
    bool down = scan == 1 || scan == 3 || scan == 5 || scan == 7;
    uint32_t most = count < PAGE_IDS ? count : PAGE_IDS;
    for (uint32_t i = 0; i < most; i++)
        ret_ids[i] = found[down ? count - 1 - i : i]->id;
    return most;
}

/* ---- both ---- */

struct pair {
    struct feed *feeds[2];
    struct model model;
};

static uint64_t feed_both(struct pair *pair, const char *method, const uint8_t *bytes,
                          size_t length_bytes) {
    uint64_t id = 0;
    for (uint32_t i = 0; i < 2; i++)
        id = feed_call(pair->feeds[i], "test.things.v1.Things", method, bytes, length_bytes);
    return id;
}

/* A call of some changes; the code that it must give. The model changes when it is OK. */
static enum mrn_code draw_call(struct pair *pair) {
    struct change changes[CHANGES_MAX];
    uint8_t bytes[CHANGES_MAX * 1024];
    struct model *after = malloc(sizeof *after);
    uint32_t count = 1 + draw(CHANGES_MAX);
    enum mrn_code code = MRN_CODE_OK;
    assert_non_null(after);
    *after = pair->model;
    for (uint32_t i = 0; i < count; i++) {
        changes[i].kind =
            draw(12) != 0 ? draw(2) != 0 ? KIND_SAVE : KIND_DELETE : (enum kind)draw(KIND_COUNT);
        changes[i].thing = draw_thing();
        if (changes[i].kind == KIND_DELETE && draw(20) != 0) /* mostly one that is there */
            while (after->things[changes[i].thing.id].id == 0 && draw(50) != 0)
                changes[i].thing.id = 1 + draw(IDS - 1);
        if (code == MRN_CODE_OK)
            code = apply(after, &changes[i]);
    }
    feed_both(pair, "Do", bytes, changes_pack(changes, count, bytes));
    if (code == MRN_CODE_OK)
        pair->model = *after;
    free(after);
    return code;
}

static void run_both(struct pair *pair) {
    feed_run(pair->feeds[0]); /* and looks whether rows and indexes agree */
    assert_int_equal(feed_try(pair->feeds[1]), 0);
    assert_same_hash(runtime_state_hash(pair->feeds[0]->runtime),
                     runtime_state_hash(pair->feeds[1]->runtime));
    assert_same_hash(result_hash_of(pair->feeds[0]->runtime),
                     result_hash_of(pair->feeds[1]->runtime));
}

static int read_things(struct runtime *runtime, const char *method, const uint8_t *bytes,
                       size_t length_bytes, struct runtime_result *ret_result) {
    return runtime_read(runtime, wire_name_id("test.things.v1.Things", 21),
                        wire_name_id(method, strlen(method)), bytes, length_bytes, ret_result);
}

/* The first one is also asked without an epoch. Its state stays equal to the second one's. */
static void read_first(struct pair *pair, const uint8_t *request, size_t request_bytes,
                       const uint32_t *ids, uint32_t count) {
    uint32_t found[PAGE_IDS];
    struct runtime_result result;
    struct runtime *runtime = pair->feeds[0]->runtime;
    assert_int_equal(read_things(runtime, "Scan", request, request_bytes, &result), 0);
    assert_int_equal(result.code, MRN_CODE_OK);
    assert_int_equal(result.epoch_seq, runtime_exec_seq(runtime));
    assert_int_equal(page_unpack(result.bytes, result.length_bytes, found), count);
    assert_memory_equal(found, ids, count * sizeof ids[0]);
}

static void scan_both(struct pair *pair) {
    uint8_t bytes[1024];
    uint32_t ids[CALLS][PAGE_IDS], counts[CALLS];
    for (uint32_t i = 0; i < CALLS; i++) {
        struct thing like = draw_thing();
        uint32_t scan = draw(10);
        size_t length_bytes = look_pack(scan, &like, bytes);
        feed_both(pair, "Scan", bytes, length_bytes);
        counts[i] = scan_model(&pair->model, scan, &like, ids[i]);
        read_first(pair, bytes, length_bytes, ids[i], counts[i]);
    }
    run_both(pair);
    for (uint32_t i = 0; i < CALLS; i++) {
        uint32_t found[PAGE_IDS];
        const struct kept *result = &pair->feeds[0]->results[i];
        assert_int_equal(result->code, MRN_CODE_OK);
        assert_int_equal(page_unpack(result->bytes, result->length_bytes, found), counts[i]);
        assert_memory_equal(found, ids[i], counts[i] * sizeof ids[i][0]);
    }
}

/* ---- the second one comes from a snapshot of the first ---- */

struct memory {
    uint8_t *bytes;
    size_t length_bytes;
};

static int memory_write(void *user, const void *bytes, size_t length_bytes) {
    struct memory *memory = user;
    memory->bytes = realloc(memory->bytes, memory->length_bytes + length_bytes);
    assert_non_null(memory->bytes);
    memcpy(memory->bytes + memory->length_bytes, bytes, length_bytes);
    memory->length_bytes += length_bytes;
    return 0;
}

static int64_t memory_read(void *user, uint64_t at_bytes, void *bytes, size_t room_bytes) {
    const struct memory *memory = user;
    size_t left_bytes = memory->length_bytes - at_bytes;
    size_t count = left_bytes < room_bytes ? left_bytes : room_bytes;
    memcpy(bytes, memory->bytes + at_bytes, count);
    return (int64_t)count;
}

static void restore_second(struct pair *pair) {
    struct memory memory = {0};
    struct runtime_snapshot_info info;
    assert_int_equal(runtime_snapshot_write(pair->feeds[0]->runtime, memory_write, &memory, &info),
                     0);
    const struct runtime_source source = {memory_read, &memory, memory.length_bytes};
    assert_int_equal(runtime_restore(pair->feeds[1]->runtime, &source, NULL, &info), 0);
    if (wide)
        use_narrow_code(pair->feeds[1]->runtime);
    free(memory.bytes);
    const char *broken = runtime_check(pair->feeds[1]->runtime);
    if (broken != NULL)
        fail_msg("%s", broken);
}

static void pair_open(struct pair *pair) {
    struct runtime_config config = config_with_things();
    memset(pair, 0, sizeof *pair);
    for (uint32_t i = 0; i < 2; i++) {
        pair->feeds[i] = feed_new(&config);
        if (wide)
            use_narrow_code(pair->feeds[i]->runtime);
        feed_open(pair->feeds[i], 1, 5);
        pair->feeds[i]->next_id = wire_tx_id(1, 0);
    }
}

static void pair_close(struct pair *pair) {
    feed_free(pair->feeds[0]);
    feed_free(pair->feeds[1]);
}

static void test_random_calls(void **state) {
    (void)state;
    static struct pair pair;
    uint32_t codes[MRN_CODE_COUNT] = {0};
    pair_open(&pair);
    for (uint32_t round = 0; round < ROUNDS; round++) {
        enum mrn_code wanted[CALLS];
        for (uint32_t i = 0; i < CALLS; i++)
            wanted[i] = draw_call(&pair);
        run_both(&pair);
        for (uint32_t i = 0; i < CALLS; i++) {
            const struct kept *result = &pair.feeds[0]->results[i];
            if (result->code != wanted[i])
                fail_msg("code %u, wanted %u: %.*s", result->code, wanted[i],
                         (int)result->length_bytes, (const char *)result->bytes);
            codes[wanted[i]]++;
        }
        scan_both(&pair);
        for (uint32_t i = 0; i < 2 && round == ROUNDS / 2; i++)
            assert_int_equal(
                runtime_level_raise(pair.feeds[i]->runtime, level_of(FEATURE_STATE_GROWTH)), 0);
        if (round % 50 == 17)
            restore_second(&pair);
    }
    assert_true(codes[MRN_CODE_OK] > ROUNDS && codes[MRN_CODE_ALREADY_EXISTS] > 0 &&
                codes[MRN_CODE_ABORTED] > 0 && codes[MRN_CODE_RESOURCE_EXHAUSTED] > 0);
    pair_close(&pair);
}

/* ---- what clients are told ---- */

static void expect(struct pair *pair, const char *method, enum kind kind, const struct thing *thing,
                   enum mrn_code code, const char *text) {
    struct change change = {kind, *thing};
    uint8_t bytes[2048];
    feed_both(pair, method, bytes, changes_pack(&change, 1, bytes));
    run_both(pair);
    const struct kept *result = &pair->feeds[0]->results[0];
    assert_int_equal(result->code, code);
    assert_int_equal(result->length_bytes, strlen(text));
    assert_memory_equal(result->bytes, text, result->length_bytes);
}

static void test_failures_say_why(void **state) {
    (void)state;
    static struct pair pair;
    struct thing one = {.id = 1, .name = "one"}, two = {.id = 2, .name = "one"};
    pair_open(&pair);
    expect(&pair, "Sly", KIND_SAVE, &one, MRN_CODE_INTERNAL,
           "a method with NO_SIDE_EFFECTS may not write");
    expect(&pair, "Do", KIND_INSERT, &one, MRN_CODE_OK, "\x08\x01");
    expect(&pair, "Do", KIND_INSERT, &one, MRN_CODE_ALREADY_EXISTS, "Thing id 1 exists already");
    expect(&pair, "Do", KIND_INSERT, &two, MRN_CODE_ALREADY_EXISTS,
           "Thing id 2 has the same values as id 1, and by_name is unique");
    expect(&pair, "Do", KIND_UNREAD, &one, MRN_CODE_ABORTED,
           "Thing id 1 exists, and is saved without being read");
    expect(&pair, "Do", KIND_OUTDATED, &one, MRN_CODE_ABORTED,
           "Thing id 1 was changed after it was read, and is saved");
    expect(&pair, "Do", KIND_FAIL, &one, MRN_CODE_ABORTED, "told to fail");
    expect(&pair, "Do", KIND_STOP, &one, MRN_CODE_OUT_OF_RANGE, "told to stop");
    expect(&pair, "Do", KIND_LONG, &one, MRN_CODE_INTERNAL,
           "test.things.v1.Thing.name is longer than the schema allows, or no UTF-8");
    expect(&pair, "Do", KIND_COPY, &one, MRN_CODE_INVALID_ARGUMENT,
           "a text is longer than the field it is for");
    expect(&pair, "Do", KIND_FLOOD, &one, MRN_CODE_RESOURCE_EXHAUSTED,
           "the call changes too much at once");
    expect(&pair, "Do", KIND_ALLOC, &one, MRN_CODE_RESOURCE_EXHAUSTED,
           "the call takes too much memory");
    for (one.id = 1; one.id <= 5; one.id++)
        expect(&pair, "Do", KIND_SMALL, &one, MRN_CODE_OK, "\x08\x01");
    expect(&pair, "Do", KIND_SMALL, &one, MRN_CODE_RESOURCE_EXHAUSTED,
           "Small a 6 has no room: the table is full");
    feed_both(&pair, "Do", (const uint8_t *)"\x0a\x7f", 2);
    run_both(&pair);
    assert_int_equal(feed_code(pair.feeds[0], 0), MRN_CODE_INVALID_ARGUMENT);
    pair_close(&pair);
}

static void expect_answer(struct pair *pair, const char *method, const char *request,
                          enum mrn_code code, const char *answer) {
    feed_both(pair, method, (const uint8_t *)request, strlen(request));
    run_both(pair);
    const struct kept *result = &pair->feeds[0]->results[0];
    assert_int_equal(result->code, code);
    assert_int_equal(result->length_bytes, strlen(answer));
    assert_memory_equal(result->bytes, answer, result->length_bytes);
}

/* Where a row was read there is another one, none, or one that was not read. */
static void test_rows_that_move(void **state) {
    (void)state;
    static struct pair pair;
    pair_open(&pair);
    expect_answer(&pair, "Shift", "\x08\x01", MRN_CODE_ABORTED,
                  "Plain id 0 was deleted after it was read, and is saved");
    expect_answer(&pair, "Shift", "\x08\x02", MRN_CODE_ABORTED,
                  "Plain id 0 was changed after it was read, and is saved");
    expect_answer(&pair, "Shift", "", MRN_CODE_OK,
                  "\x08\x10"); /* nine rows, and 7 in one of them */
    pair_close(&pair);
}

/* All that is needed is read out of the module's memory before anything is written there. */
static void test_answers_over_questions(void **state) {
    (void)state;
    static struct pair pair;
    pair_open(&pair);
    expect_answer(&pair, "Overlap", "", MRN_CODE_OK, "\x08\x04");
    pair_close(&pair);
}

static void expect_laid(uint32_t level, const char *answer) {
    static struct pair pair;
    pair_open(&pair);
    for (int i = 0; i < 2; i++)
        for (uint32_t next = WIRE_LEVEL_FIRST + 1; next <= level; next++)
            assert_int_equal(runtime_level_raise(pair.feeds[i]->runtime, next), 0);
    expect_answer(&pair, "Laid", "", MRN_CODE_OK, answer);
    pair_close(&pair);
}

/* Before level 6 some of it was wrong, and has to stay so. */
static void test_scans_over_rows(void **state) {
    (void)state;
    expect_laid(5, "\x08\x05");
    expect_laid(6, "\x08\x08");
}

static void test_reads_never_write(void **state) {
    (void)state;
    static const char sly[] = "a method with NO_SIDE_EFFECTS may not write";
    static struct pair pair;
    struct change change = {KIND_SAVE, {.id = 1, .name = "one"}};
    uint8_t bytes[1024];
    struct runtime_result result;
    pair_open(&pair);
    run_both(&pair);
    struct runtime *runtime = pair.feeds[0]->runtime;
    size_t length_bytes = changes_pack(&change, 1, bytes);
    assert_int_equal(read_things(runtime, "Do", bytes, length_bytes, &result), MRN_ERR_UNSUPPORTED);
    assert_int_equal(read_things(runtime, "None", bytes, length_bytes, &result),
                     MRN_ERR_UNSUPPORTED);
    assert_int_equal(read_things(runtime, "Sly", bytes, length_bytes, &result), 0);
    assert_int_equal(result.code, MRN_CODE_INTERNAL);
    assert_int_equal(result.length_bytes, sizeof sly - 1);
    assert_memory_equal(result.bytes, sly, sizeof sly - 1);
    assert_int_equal(read_things(runtime, "Scan", (const uint8_t *)"\x0a\x7f", 2, &result), 0);
    assert_int_equal(result.code, MRN_CODE_INVALID_ARGUMENT);
    run_both(&pair); /* they are equal */
    pair_close(&pair);
}

static void test_indexes_are_in_the_memory_plan(void **state) {
    (void)state;
    struct runtime_config config = config_with_things();
    struct runtime_memory with, without;
    assert_int_equal(runtime_memory_plan(&config, &with), 0);
    config.application_count = 1;
    assert_int_equal(runtime_memory_plan(&config, &without), 0);
    assert_int_equal(without.indexes_bytes, 0);
    assert_true(with.indexes_bytes > 0);
    assert_int_equal(with.most_bytes, without.most_bytes + 2 * with.indexes_bytes);
}

int main(int argument_count, char **arguments) {
    wide = argument_count > 1 && strcmp(arguments[1], "wide") == 0;
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_random_calls),
                                       cmocka_unit_test(test_failures_say_why),
                                       cmocka_unit_test(test_rows_that_move),
                                       cmocka_unit_test(test_answers_over_questions),
                                       cmocka_unit_test(test_scans_over_rows),
                                       cmocka_unit_test(test_reads_never_write),
                                       cmocka_unit_test(test_indexes_are_in_the_memory_plan)};
    seed += seed_offset();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
