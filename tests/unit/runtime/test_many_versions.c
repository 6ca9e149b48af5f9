/* Level 9: any number of versions, of which nodes load few, evict the unused, and share the code. */
#include <stdio.h>

#include "runtime/internal.h"
#include "shelf.h"

#define MIB (UINT32_C(1) << 20)
#define LEVEL level_of(FEATURE_MANY_VERSIONS)
#define PINNED 140 /* more than the first array of later slots adds */

static uint32_t module_count(const struct runtime *runtime) {
    struct runtime_version code;
    uint32_t count = 0;
    for (uint32_t i = 0; i < runtime_version_slots(runtime); i++)
        count += runtime_version_at(runtime, i, &code);
    return count;
}

static bool is_stored(const struct feed *feed, const struct version *version) {
    return runtime_version_find(feed->runtime, &version->code) != RUNTIME_VERSION_NONE;
}

static bool is_due(const struct feed *feed) {
    return runtime_due_us(feed->runtime) <= feed->time_us;
}

static void idle(struct feed *feed) {
    while (is_due(feed))
        feed_run(feed);
}

/* ---- pinned versions ---- */

/* Leaves only the versions that the runtime wants compiled, and returns their number. */
static uint32_t load_wanted(struct version **versions, uint32_t count) {
    struct wire_hash hash;
    const void *file;
    uint32_t file_bytes, loaded = 0;
    for (uint32_t i = 0; i < count; i++)
        versions[i]->ready = false;
    for (; runtime_code_wanted(shelf_feed->runtime, 0, &hash, &file, &file_bytes); loaded++)
        for (uint32_t i = 0; i < count; i++)
            versions[i]->ready |= memcmp(&versions[i]->code, &hash, sizeof hash) == 0;
    return loaded;
}

/* Returns the final state hash. The first versions are deployed at level 8. */
static struct wire_hash pin_and_wake(bool restarts) {
    struct version *versions[PINNED + 1];
    uint32_t ended = 0;
    orders_nonce = 0;
    shelf_open(LEVEL - 1, 16 * MIB);
    for (uint32_t i = 0; i < PINNED; i++) {
        if (i == 40)
            shelf_raise(LEVEL);
        versions[i] = shelf_deploy((struct shelf_shape){0});
        (void)shelf_begin((struct shelf_job){SHELF_WATCH_SUM, 1, 1, 0});
        (void)shelf_begin((struct shelf_job){.operation = SHELF_STEPS});
    }
    versions[PINNED] = shelf_deploy((struct shelf_shape){0});
    assert_int_equal(module_count(shelf_feed->runtime), PINNED + 1);
    assert_int_equal(orders_remove(shelf_feed, "shelf").code, MRN_CODE_FAILED_PRECONDITION);

    (void)load_wanted(versions, PINNED + 1);
    shelf_feed->time_us += 1000000; /* timers and woken calls compete for the list */
    (void)shelf_do((struct shelf_job){SHELF_PUT, 1, 1, 7});
    for (uint32_t epoch = 0;; epoch++) {
        for (uint32_t i = 0; i < shelf_feed->result_count; i++) {
            assert_int_equal(shelf_feed->results[i].code, MRN_CODE_OK);
            ended += shelf_feed->results[i].ended;
        }
        if (!is_due(shelf_feed))
            break;
        assert_true(epoch < 10 * PINNED);
        if (restarts && epoch % 50 == 0)
            shelf_restart();
        assert_in_range(load_wanted(versions, PINNED + 1), 1, CATALOGUE_LOADED_MAX + 2);
        feed_run(shelf_feed);
    }
    assert_int_equal(ended, 2 * PINNED);
    assert_int_equal(module_count(shelf_feed->runtime), 64 + 2);
    assert_true(is_stored(shelf_feed, versions[PINNED - 1]));
    const struct wire_hash hash = runtime_state_hash(shelf_feed->runtime);
    shelf_close();
    return hash;
}

static void calls_finish_in_any_number_of_versions(void **state) {
    (void)state;
    assert_same_hash(pin_and_wake(false), pin_and_wake(true));
}

static void a_prune_deletes_unused_versions_while_calls_wait(void **state) {
    (void)state;
    for (uint32_t level = LEVEL - 1; level <= LEVEL; level++) {
        shelf_open(level, 16 * MIB);
        struct version *pinned = shelf_deploy((struct shelf_shape){0});
        uint64_t id = shelf_begin((struct shelf_job){.operation = SHELF_STEPS});
        for (uint32_t i = 0; i < 3; i++)
            shelf_deploy((struct shelf_shape){0});
        struct version *next = shelf_upload((struct shelf_shape){0});
        assert_int_equal(orders_prune(shelf_feed, "shelf").code, MRN_CODE_FAILED_PRECONDITION);
        assert_int_equal(module_count(shelf_feed->runtime), level == LEVEL ? 3 : 5);
        assert_true(is_stored(shelf_feed, pinned) && is_stored(shelf_feed, next));
        assert_int_equal(shelf_sum(shelf_await(id)), 1);
        shelf_close();
    }
}

/* ---- a full state ---- */

static void unused_versions_give_way_and_a_full_state_accepts_a_deployment(void **state) {
    (void)state;
    const struct shelf_shape shape = {.note_bytes = 1000};
    struct version *versions[5];
    shelf_open(LEVEL, 4 * MIB);
    for (uint32_t i = 0; i < 4; i++)
        versions[i] = shelf_deploy(shape);
    idle(shelf_feed);
    assert_int_equal(module_count(shelf_feed->runtime), 4);
    uint64_t id = 0;
    for (uint64_t count = 100; count > 0; count /= 10)
        while (shelf_call((struct shelf_job){SHELF_PUT, id, count, 1})->code == MRN_CODE_OK)
            id += count;
    assert_int_equal(module_count(shelf_feed->runtime), 2);
    assert_true(is_stored(shelf_feed, versions[2]));

    versions[4] = shelf_upload(shape);
    assert_true(shelf_feed->runtime->state.budget_left_bytes < 0);
    idle(shelf_feed);
    assert_int_equal(shelf_activate(versions[4]).code, MRN_CODE_OK);
    idle(shelf_feed);
    assert_int_equal(module_count(shelf_feed->runtime), 2);
    assert_int_equal(shelf_activate(versions[3]).code, MRN_CODE_OK);
    shelf_close();
}

/* ---- engines ---- */

#define ENGINE_BYTES 80000

/* Replaces the code section by a large one, of bytes `fill`. */
static struct version *with_engine(struct version *version, uint8_t fill) {
    static const char OLD[] = "\12\6\1\4\0\101\0\13";
    static const uint8_t HEAD[] = {10, (ENGINE_BYTES & 127) | 128, (ENGINE_BYTES >> 7 & 127) | 128,
                                   ENGINE_BYTES >> 14};
    const uint8_t *old = memmem(version->file, version->file_bytes, OLD, sizeof OLD - 1);
    const size_t before = (size_t)(old - version->file);
    const size_t after = version->file_bytes - before - (sizeof OLD - 1);
    uint8_t *file = malloc(version->file_bytes + ENGINE_BYTES);
    assert_non_null(file);
    uint8_t *at = mempcpy(mempcpy(file, version->file, before), HEAD, sizeof HEAD);
    memset(at, fill, ENGINE_BYTES);
    at = mempcpy(at + ENGINE_BYTES, old + sizeof OLD - 1, after);
    free(version->file);
    version->file = file;
    version->file_bytes = (uint32_t)(at - file);
    version->code = wire_hash_blake2b(file, version->file_bytes);
    return version;
}

static void assert_file(struct feed *feed, struct version *version) {
    struct runtime_version code;
    struct wire_hash hash;
    const void *file;
    uint32_t file_bytes;
    version->ready = false;
    assert_true(runtime_code_wanted(feed->runtime, 0, &hash, &file, &file_bytes));
    assert_int_equal(file_bytes, version->file_bytes);
    assert_memory_equal(file, version->file, file_bytes);
    assert_true(
        runtime_version_at(feed->runtime, runtime_version_find(feed->runtime, &hash), &code));
    assert_true(code.length_bytes == file_bytes && code.received_bytes == file_bytes);
    version->ready = true;
}

static void versions_share_their_code_section(void **state) {
    (void)state;
    struct version *versions[] = {with_engine(version_new("shop", 0, 4), 1),
                                  with_engine(version_new("shop", VERSION_WIDE, 8), 1),
                                  with_engine(version_new("shop", 0, 12), 2), NULL};
    struct feed *feed = orders_feed(versions), *other = orders_feed(versions);
    orders_raise_level(feed, LEVEL);
    const uint64_t empty_bytes = runtime_catalogue_bytes(feed->runtime);
    for (uint32_t i = 0; i < 3; i++) {
        const uint64_t before_bytes = runtime_catalogue_bytes(feed->runtime);
        orders_upload(feed, versions[i]);
        assert_int_equal(runtime_catalogue_bytes(feed->runtime) - before_bytes > ENGINE_BYTES,
                         i != 1);
        assert_file(feed, versions[i]);
        assert_int_equal(orders_offer(feed, versions[i]).code, MRN_CODE_OK);
        assert_int_equal(orders_piece(feed, versions[i], versions[i]->file_bytes - 9, 9).code,
                         MRN_CODE_OK); /* a late duplicate */
        if (i < 2)
            assert_int_equal(orders_activate(feed, versions[i], i > 0 ? versions[0] : NULL).code,
                             MRN_CODE_OK);
    }
    assert_int_equal(orders_prune(feed, "shop").code, MRN_CODE_OK);
    assert_int_equal(module_count(feed->runtime), 2);
    orders_copy(feed, other);
    assert_file(other, versions[1]);
    assert_int_equal(orders_remove(other, "shop").code, MRN_CODE_OK);
    assert_int_equal(runtime_catalogue_bytes(other->runtime), empty_bytes);
    feed_free(other);
    orders_end(feed, versions);
}

static void the_65th_application_is_refused(void **state) {
    (void)state;
    struct version *none[] = {NULL};
    struct feed *feed = orders_feed(none);
    orders_raise_level(feed, LEVEL);
    for (uint32_t i = 0; i <= RUNTIME_VERSIONS_MAX; i++) {
        char name[16];
        snprintf(name, sizeof name, "shop%u", i);
        struct version *version = version_new(name, 0, 0);
        assert_int_equal(orders_offer(feed, version).code, MRN_CODE_OK);
        assert_int_equal(orders_piece(feed, version, 0, version->file_bytes).code,
                         i < RUNTIME_VERSIONS_MAX ? MRN_CODE_OK : MRN_CODE_RESOURCE_EXHAUSTED);
        version_free(version);
    }
    orders_end(feed, none);
}

int main(int count, char **arguments) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(calls_finish_in_any_number_of_versions),
        cmocka_unit_test(a_prune_deletes_unused_versions_while_calls_wait),
        cmocka_unit_test(unused_versions_give_way_and_a_full_state_accepts_a_deployment),
        cmocka_unit_test(versions_share_their_code_section),
        cmocka_unit_test(the_65th_application_is_refused),
    };
    if (count != 2)
        return 2;
    shelf_schema_path = arguments[1];
    return cmocka_run_group_tests(tests, NULL, NULL);
}
