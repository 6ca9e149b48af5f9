/* The reader's store of changes: recovery, limits, a full disk, and searches across segments. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "maroon/error.h"
#include "reader/feed/search.h"

#define LIMIT_BYTES (1 << 20)
#define CLUSTER 7
#define LONG_CALL 5 /* logs a line in every epoch */
#define DESCRIPTION "{\"tables\":[],\"messages\":[]}\0{\"responses\":{},\"messages\":[]}"

static const struct capture_frame SCHEMA = {.kind = CAPTURE_SCHEMA,
                                            .payload = (const uint8_t *)DESCRIPTION,
                                            .payload_bytes = sizeof DESCRIPTION - 1};
static char directory[64];
static struct store *store;
static uint64_t disk_bytes; /* 0: unlimited */

static void list_files(const char *pattern, glob_t *ret_files) {
    char path[128];
    snprintf(path, sizeof path, "%s/%s", directory, pattern);
    *ret_files = (glob_t){0};
    (void)glob(path, 0, NULL, ret_files);
}

static uint64_t size_of(const char *path) {
    struct stat status;
    assert_int_equal(stat(path, &status), 0);
    return (uint64_t)status.st_size;
}

static uint64_t directory_bytes(void) {
    glob_t files;
    uint64_t sum = 0;
    list_files("*", &files);
    for (size_t i = 0; i < files.gl_pathc; i++)
        sum += size_of(files.gl_pathv[i]);
    globfree(&files);
    return sum;
}

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names */
ssize_t __real_pwrite64(int fd, const void *bytes, size_t count, off_t offset);
ssize_t __wrap_pwrite64(int fd, const void *bytes, size_t count, off_t offset);

/* Writes a part, then fails, as a disk that fills up does. */
ssize_t __wrap_pwrite64(int fd, const void *bytes, size_t count, off_t offset) {
    uint64_t used_bytes = disk_bytes > 0 ? directory_bytes() : 0;
    if (disk_bytes > 0 && used_bytes >= disk_bytes) {
        errno = ENOSPC;
        return -1;
    }
    if (disk_bytes > 0 && count > disk_bytes - used_bytes)
        count = disk_bytes - used_bytes;
    return __real_pwrite64(fd, bytes, count, offset);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* As after a crash: nothing is flushed. */
static void reopen(uint64_t cluster_id, uint64_t epoch) {
    store_close(store);
    assert_int_equal(store_open(directory, LIMIT_BYTES, &store), 0);
    assert_int_equal(
        store_start(store, &(struct reader_position){cluster_id, epoch, epoch}, &SCHEMA), 0);
}

static int set_up(void **state) {
    (void)state;
    snprintf(directory, sizeof directory, "/tmp/maroon-store-XXXXXX");
    assert_non_null(mkdtemp(directory));
    store = NULL;
    disk_bytes = 0;
    reopen(CLUSTER, 0);
    return 0;
}

static int tear_down(void **state) {
    glob_t files;
    (void)state;
    store_close(store);
    list_files("*", &files);
    for (size_t i = 0; i < files.gl_pathc; i++)
        (void)unlink(files.gl_pathv[i]);
    globfree(&files);
    return rmdir(directory);
}

/* Each epoch has a line of LONG_CALL, and two of the call 1000 + epoch. */
static int commit(uint64_t first, uint64_t last) {
    static const uint8_t LINE[300] = "app\0app.v1.App/Do\0text";
    int error = 0;
    for (uint64_t epoch = first; epoch <= last && !error; epoch++) {
        for (uint32_t i = 0; i < 3; i++)
            store_append(store, &(struct capture_frame){.kind = CAPTURE_LOG,
                                                        .epoch = epoch,
                                                        .sequence = i,
                                                        .call = i == 0 ? LONG_CALL : 1000 + epoch,
                                                        .payload = LINE,
                                                        .payload_bytes = sizeof LINE});
        error = store_commit(store, epoch, epoch, &SCHEMA);
    }
    return error;
}

static void publish(uint64_t first, uint64_t last) {
    assert_int_equal(commit(first, last), 0);
    assert_int_equal(store_publish(store), 0);
}

static struct store_view view(void) {
    struct store_view now;
    store_view(store, &now);
    return now;
}

/* Pages through the lines of a call, or all lines. Returns their number, or an error. */
static int64_t count_lines(uint64_t call, uint32_t limit) {
    struct search search = {
        .store = store, .view = view(), .call = call, .logs_only = call == 0, .limit = limit};
    int64_t total = 0;
    int error;
    do {
        search.count = 0;
        search.out.length_bytes = 0;
        error = search_run(&search);
        total += search.count;
    } while (!error && search.more);
    free(search.out.text);
    return error ? error : total;
}

/* The store has exactly the epochs after `oldest`, up to `newest`. */
static void assert_has(uint64_t oldest, uint64_t newest) {
    assert_int_equal(view().oldest_cursor, oldest);
    assert_int_equal(view().epoch, newest);
    assert_int_equal(count_lines(LONG_CALL, 7), newest - oldest);
    assert_int_equal(count_lines(0, 100), 3 * (newest - oldest));
    assert_int_equal(count_lines(1000 + newest, 1), newest > oldest ? 2 : 0);
    assert_int_equal(count_lines(1001 + newest, 1), 0);
}

static void epochs_are_invisible_until_they_are_published(void **state) {
    (void)state;
    publish(1, 20);
    assert_int_equal(commit(21, 100), 0); /* several segments */
    assert_has(0, 20);
    assert_int_equal(store_publish(store), 0);
    assert_has(0, 100);
}

static void a_restart_cuts_back_to_any_epoch(void **state) {
    (void)state;
    publish(1, 60);
    for (uint64_t epoch = 60; epoch > 25; epoch--) { /* also at the ends of segments */
        reopen(CLUSTER, epoch);
        assert_has(0, epoch);
        publish(epoch + 1, epoch + 20);
        assert_has(0, epoch + 20);
    }
}

static void empty_epochs_are_remembered_by_a_sync(void **state) {
    (void)state;
    publish(1, 5);
    for (uint64_t epoch = view().epoch + 1; epoch <= 50; epoch++)
        assert_int_equal(store_commit(store, epoch, epoch, &SCHEMA), 0);
    assert_int_equal(store_sync(store), 0);
    reopen(CLUSTER, 40);
    reopen(CLUSTER, 40);
    assert_int_equal(view().oldest_cursor, 0);
    assert_int_equal(count_lines(LONG_CALL, 7), 5);
}

static void another_position_empties_the_store(void **state) {
    struct store_segment segment;
    (void)state;
    publish(1, 50);
    reopen(CLUSTER, 51);
    assert_has(51, 51);
    publish(52, 90);
    uint64_t generation = view().generation;
    assert_int_equal(store_start(store, &(struct reader_position){CLUSTER + 1, 60, 60}, &SCHEMA),
                     0);
    assert_has(60, 60);
    assert_true(directory_bytes() < 200);
    assert_int_equal(store_segment_open(store, generation, 60, 0, &segment), MRN_ERR_CLOSED);
    store_segment_close(&segment);
}

static void a_torn_file_keeps_its_whole_epochs(void **state) {
    (void)state;
    for (off_t lost_bytes = 1; lost_bytes < 1000; lost_bytes += 111) {
        glob_t files;
        reopen(CLUSTER + 1, 0);
        reopen(CLUSTER, 0);
        publish(1, 10);
        list_files("*.log", &files);
        assert_int_equal(
            truncate(files.gl_pathv[0], (off_t)size_of(files.gl_pathv[0]) - lost_bytes), 0);
        globfree(&files);
        reopen(CLUSTER, lost_bytes % 2 ? 9 : 10);
        assert_has(lost_bytes % 2 ? 0 : 10, lost_bytes % 2 ? 9 : 10);
    }
}

static void damage_is_reported_and_a_gap_is_never_served(void **state) {
    glob_t files;
    (void)state;
    publish(1, 100);
    list_files("*.log", &files);
    FILE *file = fopen(files.gl_pathv[0], "r+");
    assert_true(file && fseek(file, 5000, SEEK_SET) == 0 && fputc(0xff, file) == 0xff);
    assert_int_equal(fclose(file), 0);
    assert_int_equal(count_lines(0, 100), MRN_ERR_CORRUPT);
    assert_int_equal(unlink(files.gl_pathv[1]), 0);
    reopen(CLUSTER, 100);
    assert_has(strtoull(strrchr(files.gl_pathv[2], '/') + 1, NULL, 10), 100);
    globfree(&files);
}

static void the_oldest_segments_make_room(void **state) {
    struct store_segment segment;
    (void)state;
    for (uint64_t epoch = 0; epoch < 2000; epoch += 25) {
        publish(epoch + 1, epoch + 25);
        assert_true(directory_bytes() <= LIMIT_BYTES);
    }
    assert_true(view().used_bytes == directory_bytes() && directory_bytes() > LIMIT_BYTES * 9 / 10);
    assert_has(view().oldest_cursor, 2000);
    assert_int_equal(store_segment_open(store, view().generation, 10, 0, &segment),
                     MRN_ERR_NOT_FOUND);
    store_segment_close(&segment);
}

static void a_full_disk_shortens_the_retention(void **state) {
    (void)state;
    disk_bytes = 200000;
    publish(1, 400);
    assert_true(view().full_disk_count > 0 && view().oldest_cursor > 0);
    assert_has(view().oldest_cursor, 400);
    assert_int_equal(store_sync(store), 0);
    disk_bytes = 1;
    assert_int_equal(commit(401, 500), MRN_ERR_IO);
    assert_int_equal(errno, ENOSPC);
    assert_int_equal(store_publish(store), MRN_ERR_IO);
    disk_bytes = 0;
    assert_int_equal(store_start(store, &(struct reader_position){CLUSTER, 400, 400}, &SCHEMA), 0);
    publish(401, 410);
    assert_has(view().oldest_cursor, 410);
}

static void nothing_more_is_deleted_once_the_disk_has_room(void **state) {
    uint64_t epoch = 0;
    (void)state;
    disk_bytes = 40000; /* less than three segments */
    for (; view().full_disk_count == 0; epoch++)
        publish(epoch + 1, epoch + 1);

    const uint64_t oldest_cursor = view().oldest_cursor;
    disk_bytes = 0;
    publish(epoch + 1, epoch + 400);
    assert_has(oldest_cursor, epoch + 400);
}

static void the_newest_lines_are_found_across_segments(void **state) {
    (void)state;
    publish(1, 100);
    struct search all = {.store = store, .view = view(), .logs_only = true, .limit = 200};
    assert_int_equal(search_seek_newest(&all), 0);
    assert_true(all.cursor.epoch == 34 && all.cursor.sequence == 1);
    struct search one = {
        .store = store, .view = view(), .logs_only = true, .call = 1003, .limit = 1};
    assert_int_equal(search_seek_newest(&one), 0);
    assert_true(one.cursor.epoch == 3 && one.cursor.sequence == 2);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(epochs_are_invisible_until_they_are_published),
        TEST(a_restart_cuts_back_to_any_epoch),
        TEST(empty_epochs_are_remembered_by_a_sync),
        TEST(another_position_empties_the_store),
        TEST(a_torn_file_keeps_its_whole_epochs),
        TEST(damage_is_reported_and_a_gap_is_never_served),
        TEST(the_oldest_segments_make_room),
        TEST(a_full_disk_shortens_the_retention),
        TEST(nothing_more_is_deleted_once_the_disk_has_room),
        TEST(the_newest_lines_are_found_across_segments),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
