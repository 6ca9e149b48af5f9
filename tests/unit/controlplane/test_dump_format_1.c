/* The two dumps of format 1 that release 0744753 wrote: reading, fetching, continuing and expiring them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <assert.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "controlplane/dump/dump_expire.h"
#include "controlplane/dump/dump_fetch.h"
#include "controlplane/dump/dump_verify.h"
#include "dump_fixture.h"
#include "maroon/error.h"

enum { FIRST_SEQ = 0x9d8, LAST_SEQ = 0x151c };

static const struct dump_key NO_KEY;
static struct dump_fixture here;
static struct dump_store store;
static struct dump_signer signer;
static struct dump_manifest first, last; /* `last` uses a chunk of `first` */
static struct dump_writer writer;        /* of their cluster */
static char text[DUMP_TEXT_BYTES];

static size_t find_files(const char *pattern, glob_t *ret_found) {
    char path[256];
    snprintf(path, sizeof path, "%s/objects/%s", here.dir, pattern);
    *ret_found = (glob_t){0};
    (void)glob(path, GLOB_BRACE, NULL, ret_found);
    return ret_found->gl_pathc;
}

static size_t count_files(const char *pattern) {
    glob_t found;
    const size_t count = find_files(pattern, &found);
    globfree(&found);
    return count;
}

static void flip_last_byte(const char *path) {
    FILE *file = fopen(path, "r+e");
    assert(file != NULL);
    assert_int_equal(fseek(file, -1, SEEK_END), 0);
    const int byte = fgetc(file);
    assert_true(fseek(file, -1, SEEK_END) == 0 && fputc(byte ^ 1, file) != EOF);
    assert_int_equal(fclose(file), 0);
}

static int verify_all(void) {
    struct dump_verify verify = {.store = &store, .key = &NO_KEY};
    struct dump_listed *list;
    uint32_t count;
    int error = dump_list(&store, &list, &count, text);
    for (uint32_t i = 0; !error && i < count; i++) {
        struct dump_manifest manifest = {0};
        error = dump_manifest_get(&store, &NO_KEY, list[i].path, &manifest, text);
        if (!error)
            error = dump_verify(&verify, &manifest, text);
        dump_manifest_free(&manifest);
    }
    free(list);
    return error;
}

static int set_up(void **state) {
    (void)state;
    char command[1024];
    struct dump_listed *list;
    uint32_t count;
    dump_fixture_make(&here);
    snprintf(command, sizeof command,
             "tar -xf '%s/tests/released/0744753/single-dumps.tar.xz' -C %s/objects "
             "--strip-components=1",
             getenv("MAROON_SOURCE"), here.dir);
    assert_int_equal(system(command), 0); // NOLINT(cert-env33-c): the paths are the test's
    assert_int_equal(dump_store_open(&store, &(struct object_store_config){.url = here.url}, NULL),
                     0);

    assert_int_equal(dump_list(&store, &list, &count, text), 0);
    assert_true(count == 2 && list[0].seq == FIRST_SEQ && list[1].seq == LAST_SEQ);
    assert_int_equal(dump_manifest_get(&store, &NO_KEY, list[0].path, &first, text), 0);
    assert_int_equal(dump_manifest_get(&store, &NO_KEY, list[1].path, &last, text), 0);
    free(list);
    writer = (struct dump_writer){.store = &store,
                                  .key = &NO_KEY,
                                  .signer = &signer,
                                  .cluster_id = last.cluster_id,
                                  .digest_key = last.digest_key,
                                  .origin = last.head.origin};
    return 0;
}

static int tear_down(void **state) {
    (void)state;
    dump_manifest_free(&first);
    dump_manifest_free(&last);
    dump_manifest_free(&writer.base);
    dump_store_close(&store);
    dump_fixture_remove(&here);
    return 0;
}

static void test_damage_to_any_object_is_found(void **state) {
    (void)state;
    glob_t found;
    assert_int_equal(verify_all(), 0);
    assert_int_equal(find_files("{manifests,chunks/*,indexes/*,stretches/*}/*", &found), 8);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        flip_last_byte(found.gl_pathv[i]);
        assert_int_equal(verify_all(), MRN_ERR_CORRUPT);
        flip_last_byte(found.gl_pathv[i]);
    }
    globfree(&found);
}

static void expect_fetch(const struct dump_fetch *fetch, int error, uint64_t expected_seq) {
    char file[512];
    uint64_t seq = 0;
    assert_int_equal(dump_fetch(fetch, file, &seq, text), error);
    assert_int_equal(seq, expected_seq);
}

static void test_node_tries_the_pointer_of_etcd_and_then_of_the_store(void **state) {
    (void)state;
    char pointer[DUMP_POINTER_BYTES];
    snprintf(pointer, sizeof pointer, "{\"format\": 1, \"manifest\": \"%s\"}", first.path);
    struct dump_fetch fetch = {.store = &store,
                               .key = &NO_KEY,
                               .cluster_id = last.cluster_id,
                               .configuration_id = last.head.configuration_id,
                               .directory = here.dir,
                               .pointer = pointer};
    expect_fetch(&fetch, 0, FIRST_SEQ);
    fetch.newer_than = FIRST_SEQ;
    expect_fetch(&fetch, 0, LAST_SEQ);
    fetch.newer_than = LAST_SEQ;
    expect_fetch(&fetch, MRN_ERR_NOT_FOUND, 0);

    fetch.newer_than = 0;
    assert_int_equal(dump_store_remove(&store, first.path), 0);
    expect_fetch(&fetch, 0, LAST_SEQ);
    fetch.pointer = "not a pointer";
    expect_fetch(&fetch, 0, LAST_SEQ);
    fetch.configuration_id++;
    expect_fetch(&fetch, MRN_ERR_MISMATCH, 0);
}

static void test_only_its_own_cluster_continues_the_log(void **state) {
    (void)state;
    struct dump_pointer pointer;
    assert_int_equal(dump_pointer_find(&writer, &pointer, text), 0);
    assert_string_equal(pointer.manifest, last.path);
    assert_memory_equal(&pointer.epoch_hash, &last.head.epoch_hash, sizeof pointer.epoch_hash);

    writer.cluster_id++; /* it was restored from this store */
    assert_int_equal(dump_pointer_find(&writer, &pointer, text), 0);
    assert_string_equal(pointer.manifest, "");
    writer.origin.bytes[0] ^= 1;
    assert_int_equal(dump_pointer_find(&writer, &pointer, text), MRN_ERR_MISMATCH);
}

static void test_format_2_replaces_it_as_a_whole(void **state) {
    (void)state;
    const struct dump_position position = {
        .seq = LAST_SEQ, .epoch_hash = last.head.epoch_hash, .result_hash = last.head.result_hash};
    struct dump_outcome outcome;
    struct dump_pruned pruned;
    assert_int_equal(dump_expire(&store, 0, 1, 0, &pruned, text), MRN_ERR_NOT_FOUND);
    assert_non_null(strstr(text, "maroonctl upgrade"));
    assert_int_equal(dump_archive_append(&writer, &position, &outcome, text), MRN_ERR_AGAIN);

    assert_int_equal(dump_read(&store, &NO_KEY, last.path, here.snapshot, NULL, NULL, NULL, text),
                     0);
    assert_int_equal(dump_fixture_write(&here, &writer, &outcome.report, text), 0);
    assert_int_equal(dump_archive_append(&writer, &position, &outcome, text), 0);
    assert_string_equal(writer.base.previous_path, last.path);
    assert_memory_equal(&writer.base.tail, &last.tail, sizeof last.tail);

    assert_int_equal(dump_expire(&store, 0, 3, 0, &pruned, text), 0);
    assert_int_equal(pruned.manifests + pruned.objects, 0);
    assert_int_equal(verify_all(), 0);
    assert_int_equal(dump_expire(&store, 0, 2, 0, &pruned, text), 0);
    assert_int_equal(pruned.manifests, 2);
    assert_int_equal(count_files("{chunks,indexes,stretches}/*/*"), 0);
    assert_int_equal(count_files("manifests/*"), 1); /* the marker for older programs */
    assert_int_equal(verify_all(), 0);
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(test_damage_to_any_object_is_found),
        TEST(test_node_tries_the_pointer_of_etcd_and_then_of_the_store),
        TEST(test_only_its_own_cluster_continues_the_log),
        TEST(test_format_2_replaces_it_as_a_whole),
    };
    if (sodium_init() < 0)
        return 1;
    crypto_sign_keypair(signer.public_key, signer.secret_key);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
