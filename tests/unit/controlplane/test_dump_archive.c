/* Dumps of format 2 in a directory: writing, reasons for a base, damage, pruning, and the search for a time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "controlplane/dump/dump_expire.h"
#include "controlplane/dump/dump_fetch.h"
#include "controlplane/dump/dump_history.h"
#include "controlplane/dump/dump_time.h"
#include "controlplane/dump/dump_verify.h"
#include "controlplane/dump/dumper.h"
#include "dump_fixture.h"
#include "journal_log.h"
#include "maroon/error.h"

#define PAGES 4
#define EPOCHS 100
#define EPOCH_US 100 /* the logical time between two epochs of journal_log */
#define DAY_S 86400
#define WEEK_DUMPS 10080
#define CLUSTER_ID 12
#define PATH_BYTES 400

struct site {
    struct dump_store store;
    struct dump_journal journal;
    struct dump_writer writer;
    struct dump_outcome outcome;
};

static struct dump_fixture here;
static struct journal_log epochs;
static char journal_dir[96], text[DUMP_TEXT_BYTES];
static struct dump_signer signer;
static struct dump_key key;
static struct site own, other;
static _Atomic time_t clock_shift_s;
static _Atomic uint32_t listings;
static const char *full_at; /* the store has no room for objects whose names contain this */

/* ---- wrapped functions ---- */

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses these names */
typedef void each_entry(void *context, const struct object_store_entry *entry);
int __real_clock_gettime(clockid_t clock, struct timespec *now);
int __wrap_clock_gettime(clockid_t clock, struct timespec *now);
int __real_object_store_list(struct object_store *store, const char *prefix, each_entry *each,
                             object_store_done done, void *context);
int __wrap_object_store_list(struct object_store *store, const char *prefix, each_entry *each,
                             object_store_done done, void *context);
int __real_object_store_put(struct object_store *store, const char *name, const void *bytes,
                            size_t count, object_store_done done, void *context);
int __wrap_object_store_put(struct object_store *store, const char *name, const void *bytes,
                            size_t count, object_store_done done, void *context);

int __wrap_clock_gettime(clockid_t clock, struct timespec *now) {
    const int result = __real_clock_gettime(clock, now);
    now->tv_sec += clock == CLOCK_REALTIME ? clock_shift_s : 0;
    return result;
}

int __wrap_object_store_list(struct object_store *store, const char *prefix, each_entry *each,
                             object_store_done done, void *context) {
    listings++;
    return __real_object_store_list(store, prefix, each, done, context);
}

int __wrap_object_store_put(struct object_store *store, const char *name, const void *bytes,
                            size_t count, object_store_done done, void *context) {
    return full_at && strstr(name, full_at)
               ? MRN_ERR_NO_SPACE
               : __real_object_store_put(store, name, bytes, count, done, context);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* ---- the store's files ---- */

static const char *file_of(const char *name) {
    static char path[PATH_BYTES];
    snprintf(path, sizeof path, "%s/objects/%s", here.dir, name);
    return path;
}

static size_t count_files(const char *pattern) {
    glob_t found = {0};
    (void)glob(file_of(pattern), 0, NULL, &found);
    const size_t count = found.gl_pathc;
    globfree(&found);
    return count;
}

enum harm { FLIP_END, FLIP_KIND, FLIP_VERSION, DELETE, AGE, UNREADABLE };

static void flip(const char *path, off_t offset, int whence) {
    uint8_t byte = 0;
    const int fd = open(path, O_RDWR | O_CLOEXEC);
    const off_t at = fd < 0 ? -1 : lseek(fd, offset, whence);
    assert_int_equal(pread(fd, &byte, 1, at), 1);
    byte ^= 1;
    assert_int_equal(pwrite(fd, &byte, 1, at), 1);
    close(fd);
}

static void harm(const char *pattern, enum harm how) {
    const struct timespec old = {.tv_sec = time(NULL) - 2 * (time_t)DAY_S}, times[2] = {old, old};
    glob_t found;
    assert_int_equal(glob(file_of(pattern), 0, NULL, &found), 0);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        const char *path = found.gl_pathv[i];
        switch (how) {
        case FLIP_END: flip(path, -1, SEEK_END); break;
        case FLIP_KIND: flip(path, 7, SEEK_SET); break;
        case FLIP_VERSION: flip(path, 6, SEEK_SET); break;
        case DELETE: assert_int_equal(unlink(path), 0); break;
        case AGE: assert_int_equal(utimensat(AT_FDCWD, path, times, 0), 0); break;
        case UNREADABLE: assert_true(!unlink(path) && !symlink(path, path)); break;
        }
    }
    globfree(&found);
}

static void put_pointer(const struct dump_pointer *pointer) {
    char json[DUMP_POINTER_BYTES];
    assert_true(dump_pointer_format(pointer, "", json));
    FILE *file = fopen(file_of("pointers/000000000000000c"), "we");
    assert_true(file && fputs(json, file) >= 0 && fclose(file) == 0);
}

/* ---- writing ---- */

static void site_open(struct site *site, uint64_t cluster_id) {
    memset(site, 0, sizeof *site);
    assert_int_equal(
        dump_store_open(&site->store, &(struct object_store_config){.url = here.url}, NULL), 0);
    snprintf(site->journal.directory, sizeof site->journal.directory, "%s", journal_dir);
    site->writer.store = &site->store;
    site->writer.key = &key;
    site->writer.signer = &signer;
    site->writer.cluster_id = cluster_id;
    site->writer.digest_key = journal_log_digest_key;
    site->writer.genesis_hash = journal_log_genesis;
    site->writer.journal = &site->journal;
}

static void site_close(struct site *site) {
    dump_manifest_free(&site->writer.base);
    dump_store_close(&site->store);
}

/* Makes `other` a cluster that was restored from this epoch. */
static void restore_as(uint64_t cluster_id, uint64_t seq) {
    other.writer.cluster_id = cluster_id;
    other.writer.begin_seq = seq;
    other.writer.genesis_hash = epochs.hashes[seq];
}

static void write_snapshot(uint64_t seq) {
    static uint8_t region[PAGES * DUMP_PAGE_BYTES];
    memset(region, (int)seq | 1, sizeof region);
    dump_fixture_snapshot(&here,
                          (struct snapshot_head){.configuration_id = 5,
                                                 .seq = seq,
                                                 .logical_time_us = seq * EPOCH_US,
                                                 .epoch_hash = epochs.hashes[seq]},
                          region, PAGES);
}

static int try_append(struct site *site, uint64_t seq) {
    const struct dump_position position = {.seq = seq, .epoch_hash = epochs.hashes[seq]};
    return dump_archive_append(&site->writer, &position, &site->outcome, text);
}

static void append(struct site *site, uint64_t seq) {
    if (try_append(site, seq))
        fail_msg("dump of epoch %lu: %s", seq, text);
}

static bool is_interlude_wanted(void *context) {
    return *(uint64_t *)context != 0;
}

static void run_interlude(void *context) {
    append(&own, *(uint64_t *)context);
    *(uint64_t *)context = 0;
}

/* Meanwhile `own` dumps the log up to `passing_seq`, unless that is 0. */
static int try_base(struct site *site, uint64_t seq, uint64_t passing_seq) {
    const struct dump_interlude interlude = {is_interlude_wanted, run_interlude, &passing_seq};
    char culprit[SNAPSHOT_PATH_BYTES];
    struct snapshot_chain *chain;
    write_snapshot(seq);
    assert_int_equal(snapshot_chain_open(here.snapshot, &chain, culprit), 0);
    const int error = dump_archive_base(&site->writer, chain, &interlude, &site->outcome, text);
    snapshot_chain_release(chain);
    return error;
}

static void base(struct site *site, uint64_t seq) {
    if (try_base(site, seq, 0))
        fail_msg("base of epoch %lu: %s", seq, text);
}

static void expect_reason(uint64_t seq, int error, const char *reason) {
    assert_int_equal(try_append(&own, seq), error);
    assert_string_equal(own.outcome.base_reason ? own.outcome.base_reason : "", reason);
}

/* ---- reading ---- */

/* Returns the epoch of the base from which the store leads to `seq`. */
static uint64_t reach(uint64_t seq) {
    struct dump_history history;
    uint64_t reached = 0;
    assert_int_equal(
        dump_history_open_until(&history, &own.store, &key, CLUSTER_ID, seq, seq, text), 0);
    const struct dump_manifest *start = dump_history_base(&history, seq);
    assert_non_null(start);
    const uint64_t base_seq = start->head.seq;
    if (dump_history_read(&history, base_seq, &start->head.epoch_hash, seq, NULL, NULL, &reached,
                          text))
        fail_msg("epoch %lu: %s", seq, text);
    dump_history_close(&history);
    return base_seq;
}

struct verdicts {
    struct dump_verify verify;
    uint32_t damaged;
};

static int verify_listed(void *context, const struct dump_listed *listed, int error,
                         struct dump_manifest *manifest) {
    struct verdicts *verdicts = context;
    (void)listed;
    verdicts->damaged += error || dump_verify(&verdicts->verify, manifest, text);
    dump_manifest_free(manifest);
    return 0;
}

static uint32_t count_damaged(void) {
    struct verdicts verdicts = {.verify = {.store = &own.store, .key = &key}};
    struct dump_listed *list;
    uint32_t count;
    assert_int_equal(dump_list(&own.store, &list, &count, text), 0);
    assert_int_equal(
        dump_catalog_read(&own.store, &key, list, count, verify_listed, &verdicts, text), 0);
    free(list);
    return verdicts.damaged;
}

static int find_time(uint64_t time_us, uint64_t cluster_id, uint64_t expected_seq) {
    struct dump_time_search point = {.time_us = time_us, .cluster_id = cluster_id};
    const int error = dump_time_find(&own.store, &key, &point, text);
    assert_int_equal(point.seq, expected_seq);
    return error ? error : (int)point.cluster_id;
}

/* Returns the number of dumps that it deleted, or an error. */
static int expire(uint64_t cluster_id, uint32_t keep, uint64_t grace_s) {
    struct dump_pruned pruned = {0};
    const int error = dump_expire(&own.store, cluster_id, keep, grace_s, &pruned, text);
    return error ? error : (int)pruned.manifests;
}

static uint64_t requests(void) {
    return object_store_counters(own.store.store)->requests;
}

static int set_up(void **state) {
    (void)state;
    dump_fixture_make(&here);
    site_open(&own, CLUSTER_ID);
    site_open(&other, CLUSTER_ID);
    return 0;
}

static int tear_down(void **state) {
    (void)state;
    site_close(&own);
    site_close(&other);
    dump_fixture_remove(&here);
    clock_shift_s = 0;
    key = (struct dump_key){0};
    return 0;
}

/* ---- tests of writing ---- */

static void test_dumps_form_one_log(void **state) {
    (void)state;
    expect_reason(10, MRN_ERR_AGAIN, "none");
    base(&own, 10);
    for (uint64_t seq = 20; seq <= 40; seq += 10) {
        append(seq == 30 ? &other : &own, seq);
        append(&own, seq);
        assert_int_equal(own.outcome.report.epochs, 0);
    }
    assert_int_equal(own.outcome.pointer.number, 7);
    assert_int_equal(count_files("bases/*/*"), 1);
    assert_int_equal(count_files("log/*/*"), 4);
    for (uint64_t seq = 10; seq <= 40; seq++)
        assert_int_equal(reach(seq), 10);
    assert_int_equal(count_damaged(), 0);
}

static void test_log_continues_during_a_base(void **state) {
    (void)state;
    base(&own, 10);
    append(&own, 20);
    assert_int_equal(try_base(&own, 25, 30), 0);
    assert_int_equal(own.outcome.pointer.seq, 30);
    assert_non_null(strstr(own.outcome.pointer.base, "/0000000000000019-"));
    append(&own, 40);
    for (uint64_t seq = 10; seq <= 40; seq++) {
        assert_int_equal(reach(seq), seq < 25 ? 10 : 25);
        assert_int_equal(find_time(seq * EPOCH_US + 1, 0, seq), CLUSTER_ID);
    }

    assert_int_equal(expire(0, 1, 0), 2);
    assert_int_equal(reach(40), 25);
    assert_int_equal(count_damaged(), 0);
}

static void test_reasons_for_a_base(void **state) {
    (void)state;
    base(&own, 10);
    clock_shift_s = DAY_S - 600;
    expect_reason(11, 0, "");
    clock_shift_s = DAY_S;
    expect_reason(12, 0, "age");
    clock_shift_s = 0;
    expect_reason(13, 0, "");
    harm(own.outcome.pointer.base, AGE);
    expect_reason(14, 0, "age");

    base(&own, 15);
    struct dump_pointer pointer = own.outcome.pointer;
    pointer.log_bytes = UINT64_C(1) << 30;
    put_pointer(&pointer);
    expect_reason(15, 0, "");
    expect_reason(16, 0, "log_size");

    base(&own, 17);
    harm("pointers/*", DELETE);
    expect_reason(18, MRN_ERR_AGAIN, "none");
    base(&own, 18);
    assert_int_equal(own.outcome.report.epochs, 1);

    own.writer.journal = NULL;
    expect_reason(30, MRN_ERR_AGAIN, "gap");
    base(&own, 30);
    assert_string_not_equal(own.outcome.report.gap, "");
    append(&other, 40);
    assert_int_equal(reach(40), 30);
}

static bool is_base_due_after(struct dumper *dumper, uint64_t seq, uint64_t busy_s) {
    const struct dump_position position = {.seq = seq, .epoch_hash = epochs.hashes[seq]};
    struct dumper_status status;
    assert_true(dumper_append(dumper, &position, busy_s * 1000000000));
    do {
        usleep(1000);
        dumper_status(dumper, &status);
    } while (status.dumping);
    assert_int_equal(status.latest_seq, seq);
    return dumper_claim_base(dumper);
}

static void test_slow_replay_needs_a_base(void **state) {
    (void)state;
    char link[PATH_BYTES];
    struct dumper *dumper;
    const struct dumper_setup setup = {.store = &(struct object_store_config){.url = here.url},
                                       .data_dir = here.dir,
                                       .cluster = "",
                                       .cluster_id = CLUSTER_ID,
                                       .durable = true,
                                       .digest_key = journal_log_digest_key};
    snprintf(link, sizeof link, "%s/journal", here.dir);
    assert_int_equal(symlink(journal_dir, link), 0);
    base(&own, 10);
    assert_int_equal(dumper_start(&setup, &dumper, text), 0);
    assert_false(is_base_due_after(dumper, 11, 1000));
    assert_false(is_base_due_after(dumper, 12, 1299));
    assert_true(is_base_due_after(dumper, 13, 1300));
    base(&own, 14);
    assert_false(is_base_due_after(dumper, 15, 1301));
    dumper_stop(dumper);
    assert_int_equal(unlink(link), 0);
}

static void check_damage(const char *pattern, enum harm how) {
    base(&own, 10);
    append(&own, 20);
    append(&own, 21);
    harm(pattern, how);
    int error = 0;
    for (uint64_t seq = 22; !error && seq < 28; seq++)
        error = try_append(&own, seq);
    if (error != MRN_ERR_AGAIN)
        fail_msg("%s, harm %d: error %d: %s", pattern, how, error, text);
    assert_string_equal(own.outcome.base_reason, "damage");
    assert_int_equal(own.store.lies, 1);

    base(&own, 30);
    for (uint64_t seq = 31; seq < 34; seq++)
        append(&own, seq);
    assert_int_equal(reach(33), 30);
}

static void test_damage_needs_a_base(void **state) {
    static const char *const PATTERNS[] = {"dumps/*/000000000000000a-*", "bases/*/*/chunks/*",
                                           "dumps/*/0000000000000014-*", "bases/*/*/indexes/*",
                                           "log/*/0000000000000014-*"};
    for (uint32_t i = 0; i < sizeof PATTERNS / sizeof *PATTERNS; i++)
        for (enum harm how = FLIP_END; how <= DELETE; how++) {
            key.set = (i + how) % 2 == 0;
            check_damage(PATTERNS[i], how);
            (void)tear_down(state);
            (void)set_up(state);
        }
}

static void test_wrong_key_is_not_damage(void **state) {
    (void)state;
    static const struct dump_key wrong = {.set = true, .bytes = {1}};
    key.set = true;
    base(&own, 10);
    append(&own, 20);
    other.writer.key = &wrong;
    assert_int_equal(try_append(&other, 30), MRN_ERR_DENIED);
    expect_reason(30, 0, "");
}

static void test_small_dump_after_a_week(void **state) {
    (void)state;
    base(&own, 10);
    for (uint32_t i = 1; i <= WEEK_DUMPS; i++) {
        char name[DUMP_NAME_MAX];
        snprintf(name, sizeof name, "dumps/%016x/%016x-%016x-%016x-%016x-%064x", CLUSTER_ID, 1, i,
                 0, 0, 0);
        assert_int_equal(close(open(file_of(name), O_WRONLY | O_CREAT | O_CLOEXEC, 0600)), 0);
    }

    listings = 0;
    for (uint64_t seq = 11; seq < 20; seq++) {
        const uint64_t before = requests();
        if (seq == 15) /* this takes one more request */
            harm(own.outcome.pointer.base, AGE);
        append(&own, seq);
        assert_in_range(requests() - before, 1, 15);
    }
    assert_int_equal(listings, 0);
}

static void test_second_writer(void **state) {
    (void)state;
    base(&own, 10);
    const struct dump_pointer seen_by_both = own.outcome.pointer;
    append(&own, 30);
    assert_int_equal(try_append(&other, 20), MRN_ERR_EXISTS);

    put_pointer(&seen_by_both);
    append(&other, 20);
    append(&own, 40);
    struct dump_pointer late = other.outcome.pointer;
    assert_int_equal(dump_pointer_advance(&other.writer, &late, text), 0);
    assert_int_equal(late.seq, 40);
    for (uint64_t seq = 10; seq <= 40; seq++)
        assert_int_equal(reach(seq), 10);
    assert_int_equal(count_damaged(), 0);
}

static void test_dump_in_flight_does_not_revive_a_dropped_base(void **state) {
    (void)state;
    base(&own, 10);
    struct dump_pointer dropped = own.outcome.pointer;
    append(&own, 20);
    dropped.base[0] = '\0';
    put_pointer(&dropped);
    assert_int_equal(dump_pointer_advance(&own.writer, &own.outcome.pointer, text), 0);
    assert_int_equal(own.outcome.pointer.seq, 20);
    expect_reason(30, MRN_ERR_AGAIN, "none");
}

static void test_diverged_history_is_refused(void **state) {
    (void)state;
    base(&own, 10);
    struct dump_pointer pointer = own.outcome.pointer;
    pointer.epoch_hash.bytes[0] ^= 1;
    put_pointer(&pointer);
    for (uint64_t seq = 10; seq <= 20; seq += 10) {
        assert_int_equal(try_append(&own, seq), MRN_ERR_MISMATCH);
        assert_true(own.outcome.has_diverged);
        assert_int_equal(try_base(&own, seq, 0), MRN_ERR_MISMATCH);
        assert_true(own.outcome.has_diverged);
    }
    assert_int_equal(count_files("dumps/*/*"), 1);
}

static void test_unrelated_cluster_is_refused(void **state) {
    (void)state;
    base(&own, 10);
    other.writer.cluster_id = 13;
    other.writer.origin.bytes[0] = 1;
    assert_int_equal(try_append(&other, 20), MRN_ERR_MISMATCH);
    assert_int_equal(try_base(&other, 20, 0), MRN_ERR_MISMATCH);
    assert_non_null(strstr(text, "dumps of another cluster"));
}

/* ---- tests of pruning ---- */

static void test_prune_keeps_whole_generations(void **state) {
    (void)state;
    for (uint64_t seq = 10; seq <= 90; seq += 10)
        (seq % 30 == 10 ? base : append)(&own, seq);
    assert_int_equal(expire(0, 100, 0), 0);
    assert_int_equal(expire(0, 7, 0), 0);
    assert_int_equal(expire(0, 4, DAY_S), 3);
    assert_int_equal(count_files("bases/*/*/chunks/*"), 2);
    assert_int_equal(count_files("log/*/*"), 6);
    assert_int_equal(reach(60), 40);
    assert_int_equal(expire(0, 1, DAY_S), 3);
    assert_int_equal(count_damaged(), 0);
    expect_reason(91, 0, "");
    assert_int_equal(expire(99, 1, 0), MRN_ERR_NOT_FOUND);
}

static void test_failed_base_frees_its_room(void **state) {
    static const char *const PLACES[] = {"/indexes/", "log/", "dumps/", "pointers/"};
    (void)state;
    base(&own, 10);
    for (uint64_t i = 0; i < 4; i++) {
        full_at = PLACES[i];
        assert_int_equal(try_base(&own, 20 + i, 0), MRN_ERR_NO_SPACE);
        full_at = NULL;
        assert_int_equal(count_files("bases/*/*/*/*"), i < 3 ? 2 : 4); /* the last has a manifest */
    }
    append(&own, 30);
    assert_int_equal(count_damaged(), 0);
}

static void test_unfinished_base_has_a_grace_period(void **state) {
    (void)state;
    base(&own, 10);
    const struct dump_pointer pointer = own.outcome.pointer;
    base(&own, 20);
    harm(own.outcome.pointer.base, DELETE);
    put_pointer(&pointer);
    harm("bases/*/*/chunks/*", AGE);
    assert_int_equal(expire(0, 1, DAY_S), 0);
    assert_int_equal(count_files("bases/*/*/*/*"), 4);
    harm("bases/*/*/indexes/*", AGE);
    assert_int_equal(expire(0, 1, DAY_S), 0);
    assert_int_equal(count_files("bases/*/*/*/*"), 2);
    assert_int_equal(count_damaged(), 0);
}

static void test_restored_cluster_keeps_the_store(void **state) {
    (void)state;
    base(&own, 10);
    append(&own, 50);
    restore_as(3, 20);
    base(&other, 25);
    assert_int_equal(other.outcome.pointer.number, 3);
    append(&other, 30);

    assert_int_equal(find_time(1500, 0, 15), CLUSTER_ID);
    assert_int_equal(find_time(9000, 0, 30), 3);
    assert_int_equal(find_time(9000, CLUSTER_ID, 50), CLUSTER_ID);
    assert_int_equal(expire(0, 3, 0), 0);
    assert_int_equal(expire(0, 2, 0), 2);
    assert_int_equal(count_files("*/000000000000000c/[0-9a-f]*/*/*"), 0);
    assert_int_equal(count_files("log/000000000000000c/*") + count_files("pointers/*c"), 0);
    assert_int_equal(count_damaged(), 0);
}

static void test_two_clusters_write_at_once(void **state) {
    (void)state;
    base(&own, 10);
    restore_as(3, 10);
    base(&other, 20);
    append(&own, 30);
    append(&own, 40);
    assert_int_equal(find_time(9000, 0, 0), MRN_ERR_MISMATCH);
    assert_non_null(strstr(text, "--cluster-id"));
    assert_int_equal(find_time(9000, 3, 20), 3);
    assert_int_equal(expire(0, 1, 0), MRN_ERR_MISMATCH);
    assert_int_equal(expire(3, 1, 0), 0);
    assert_int_equal(count_files("dumps/*/*"), 4);
}

/* ---- tests of reading ---- */

static void test_times_that_are_refused(void **state) {
    (void)state;
    own.writer.journal = NULL;
    base(&own, 10);
    append(&other, 20);
    base(&own, 30);
    append(&other, 40);
    assert_int_equal(find_time(999, 0, 0), MRN_ERR_NOT_FOUND);
    assert_non_null(strstr(text, "the oldest dump is of"));
    assert_int_equal(find_time(1000, 0, 10), CLUSTER_ID);
    assert_int_equal(find_time(1999, 0, 19), CLUSTER_ID);
    assert_int_equal(find_time(2500, 0, 0), MRN_ERR_NOT_FOUND);
    assert_non_null(strstr(text, "lacks the epochs between 20 "));
    assert_int_equal(find_time(3000, 0, 30), CLUSTER_ID);
}

/* The epoch after EPOCHS has the time of epoch 81. */
static void test_rewind_is_ambiguous(void **state) {
    (void)state;
    base(&own, 70);
    const struct dump_pointer pointer = own.outcome.pointer;
    append(&own, EPOCHS + 30);
    assert_int_equal(find_time(9000, 0, 0), MRN_ERR_INVALID);
    assert_non_null(strstr(text, "epoch 91 is later than it, and epoch 101 is not"));
    assert_int_equal(find_time(8000, 0, 80), CLUSTER_ID);
    assert_int_equal(find_time(10500, 0, 125), CLUSTER_ID);

    /* The same, if dumps lie between the two passes. */
    harm(own.outcome.pointer.manifest, DELETE);
    put_pointer(&pointer);
    append(&own, EPOCHS);
    append(&own, EPOCHS + 5);
    append(&own, EPOCHS + 30);
    assert_int_equal(find_time(9000, 0, 0), MRN_ERR_INVALID);
}

static void expect_fetch(uint64_t newer_than, uint64_t expected_seq, bool expects_log) {
    bool is_log = false;
    char file[512];
    uint64_t seq = 0;
    const struct dump_fetch fetch = {.store = &own.store,
                                     .key = &key,
                                     .cluster_id = CLUSTER_ID,
                                     .ret_is_log = &is_log,
                                     .directory = here.dir,
                                     .newer_than = newer_than,
                                     .pointer = ""};
    assert_int_equal(dump_fetch(&fetch, file, &seq, text), expected_seq ? 0 : MRN_ERR_NOT_FOUND);
    assert_int_equal(seq, expected_seq);
    assert_int_equal(is_log, expects_log);
    if (expected_seq) /* or the next fetch would take its pages */
        assert_int_equal(unlink(file), 0);
}

static void damage_newest_base(void) {
    struct dump_listed listed;
    char pattern[DUMP_NAME_MAX];
    assert_true(dump_listed_read(own.outcome.pointer.base, &listed));
    snprintf(pattern, sizeof pattern, "bases/*/*-%016lx/chunks/*", listed.base_id);
    harm(pattern, FLIP_END);
}

static void test_node_fetches_an_intact_base_and_the_log(void **state) {
    (void)state;
    base(&own, 10);
    base(&own, 20);
    append(&own, 20);
    base(&own, 20);
    damage_newest_base();
    expect_fetch(0, 20, false);
    base(&own, 30);
    append(&own, 40);
    expect_fetch(0, 30, false);
    expect_fetch(30, 40, true);
    expect_fetch(40, 0, true);
    damage_newest_base();
    expect_fetch(0, 20, false);
    expect_fetch(20, 40, true);
}

static void test_fetch_tells_read_errors_from_write_errors(void **state) {
    (void)state;
    char file[512];
    uint64_t seq = 0;
    struct dump_fetch fetch = {.store = &own.store,
                               .key = &key,
                               .cluster_id = CLUSTER_ID,
                               .ret_is_log = &(bool){false},
                               .directory = "/dev/null",
                               .newer_than = 10};
    base(&own, 10);
    append(&own, 20);
    assert_int_equal(dump_fetch(&fetch, file, &seq, text), MRN_ERR_IO);
    assert_non_null(strstr(text, "cannot write"));

    fetch.directory = here.dir;
    harm("log/*/*", UNREADABLE);
    assert_int_equal(dump_fetch(&fetch, file, &seq, text), MRN_ERR_IO);
    assert_non_null(strstr(text, "cannot read"));
}

static void test_damaged_generation_is_downloaded_once(void **state) {
    (void)state;
    base(&own, 10);
    for (uint64_t seq = 11; seq <= 20; seq++)
        append(&own, seq);
    base(&own, 30);
    append(&own, 40);
    uint64_t before = requests();
    assert_int_equal(count_damaged(), 0);
    const uint64_t intact_requests = requests() - before;

    harm("log/*/000000000000000c-*", DELETE);
    before = requests();
    assert_int_equal(count_damaged(), 9);
    assert_in_range(requests() - before, 1, intact_requests);
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(test_dumps_form_one_log),
        TEST(test_log_continues_during_a_base),
        TEST(test_reasons_for_a_base),
        TEST(test_slow_replay_needs_a_base),
        TEST(test_damage_needs_a_base),
        TEST(test_wrong_key_is_not_damage),
        TEST(test_small_dump_after_a_week),
        TEST(test_second_writer),
        TEST(test_dump_in_flight_does_not_revive_a_dropped_base),
        TEST(test_diverged_history_is_refused),
        TEST(test_unrelated_cluster_is_refused),
        TEST(test_prune_keeps_whole_generations),
        TEST(test_failed_base_frees_its_room),
        TEST(test_unfinished_base_has_a_grace_period),
        TEST(test_restored_cluster_keeps_the_store),
        TEST(test_two_clusters_write_at_once),
        TEST(test_times_that_are_refused),
        TEST(test_rewind_is_ambiguous),
        TEST(test_node_fetches_an_intact_base_and_the_log),
        TEST(test_fetch_tells_read_errors_from_write_errors),
        TEST(test_damaged_generation_is_downloaded_once),
    };
    struct dump_fixture node;
    if (sodium_init() < 0)
        return 1;
    crypto_sign_keypair(signer.public_key, signer.secret_key);
    dump_fixture_make(&node);
    snprintf(journal_dir, sizeof journal_dir, "%s/journal", node.dir);
    journal_log_new(&epochs, journal_dir, 0);
    journal_log_fill(&epochs, EPOCHS);
    epochs.rewound_us = UINT64_C(20) * EPOCH_US;
    journal_log_fill(&epochs, EPOCHS + 30);

    const int failures = cmocka_run_group_tests(tests, NULL, NULL);
    journal_close(epochs.journal);
    dump_fixture_remove(&node);
    return failures;
}
