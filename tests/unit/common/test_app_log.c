/* The application log's ring buffer, the call counters, and escaping for terminals. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/call_stats.h"
#include "common/text.h"
#include "proto/utf8.h"

#define SMALL_BYTES 4096
#define RACE_LINES 300000

/* Every field of a line follows from its sequence number, so a torn line shows. */
static size_t length_of(uint64_t sequence) {
    return sequence * 7 % (MRN_LOG_MAX_BYTES + 1);
}

static void append(struct app_log *log, uint64_t sequence) {
    char text[MRN_LOG_MAX_BYTES];
    memset(text, (int)(sequence & 255), length_of(sequence));
    app_log_append(log, &(struct app_log_line){.epoch = 3 * sequence,
                                               .call_id = ~sequence,
                                               .application = "shop",
                                               .method = "shop.v1.Shop/Buy",
                                               .text = text,
                                               .text_bytes = length_of(sequence)});
}

struct seen {
    uint64_t count, first, last;
};

static void check(void *user, const struct app_log_line *line) {
    struct seen *seen = user;
    assert_true(seen->count == 0 || line->sequence == seen->last + 1);
    seen->first = seen->count++ == 0 ? line->sequence : seen->first;
    seen->last = line->sequence;
    assert_true(line->epoch == 3 * line->sequence && line->call_id == ~line->sequence);
    assert_string_equal(line->application, "shop");
    assert_string_equal(line->method, "shop.v1.Shop/Buy");
    assert_int_equal(line->text_bytes, length_of(line->sequence));
    char expected[MRN_LOG_MAX_BYTES + 1] = "";
    memset(expected, (int)(line->sequence & 255), line->text_bytes);
    assert_memory_equal(line->text, expected, line->text_bytes + 1);
}

/* Each line after the cursor is either delivered or counted as lost. */
static struct seen read_on(const struct app_log *log, struct app_log_cursor *cursor) {
    struct seen seen = {0};
    uint64_t before = cursor->sequence;
    assert_int_equal(app_log_read(log, cursor, check, &seen), 0);
    assert_int_equal(before + cursor->lost + seen.count, cursor->sequence);
    assert_true(seen.count == 0 || seen.first == before + cursor->lost + 1);
    return seen;
}

static void a_reader_that_keeps_up_loses_nothing(void **state) {
    struct app_log *log = app_log_create(SMALL_BYTES);
    struct app_log_cursor cursor = {0};
    (void)state;
    assert_int_equal(read_on(log, &cursor).count, 0);
    for (uint64_t sequence = 1; sequence < 5000; sequence++) {
        append(log, sequence);
        assert_int_equal(read_on(log, &cursor).count, 1);
        assert_int_equal(cursor.lost, 0);
    }
    app_log_destroy(log);
}

static void the_newest_mebibyte_is_kept(void **state) {
    struct app_log *log = app_log_create(APP_LOG_BYTES);
    struct app_log_cursor cursor = {0};
    uint64_t kept_bytes = 0;
    (void)state;
    for (uint64_t sequence = 1; sequence <= 10000; sequence++)
        append(log, sequence);
    struct seen seen = read_on(log, &cursor);
    assert_int_equal(seen.last, 10000);
    for (uint64_t sequence = seen.first; sequence <= seen.last; sequence++)
        kept_bytes += length_of(sequence);
    assert_in_range(kept_bytes, APP_LOG_BYTES * 8 / 10, APP_LOG_BYTES);
    app_log_destroy(log);
}

static void *write_many(void *log) {
    for (uint64_t sequence = 1; sequence <= RACE_LINES; sequence++)
        append(log, sequence);
    return NULL;
}

static void a_reader_never_sees_a_torn_line(void **state) {
    struct app_log *log = app_log_create(4 * SMALL_BYTES);
    struct app_log_cursor cursor = {0};
    pthread_t writer;
    (void)state;
    assert_int_equal(pthread_create(&writer, NULL, write_many, log), 0);
    while (cursor.sequence < RACE_LINES)
        (void)read_on(log, &cursor);
    pthread_join(writer, NULL);
    app_log_destroy(log);
}

static void check_longest(void *user, const struct app_log_line *line) {
    assert_int_equal(strlen(line->application), APP_LOG_NAME_MAX_BYTES);
    assert_int_equal(strlen(line->method), APP_LOG_NAME_MAX_BYTES);
    assert_true(line->truncated);
    *(size_t *)user = line->text_bytes;
}

static void truncation_keeps_characters_whole(void **state) {
    struct app_log *log = app_log_create(SMALL_BYTES);
    struct app_log_cursor cursor = {0};
    char text[2000];
    (void)state;
    for (size_t at = MRN_LOG_MAX_BYTES - 5; at <= MRN_LOG_MAX_BYTES; at++) {
        size_t kept_bytes = 0;
        memset(text, 'a', sizeof text);
        memcpy(text + at, "\xf0\x9f\x98\x80", 5);
        app_log_append(
            log, &(struct app_log_line){
                     .application = text, .method = text, .text = text, .text_bytes = sizeof text});
        assert_int_equal(app_log_read(log, &cursor, check_longest, &kept_bytes), 0);
        assert_int_equal(kept_bytes, at + 4 > MRN_LOG_MAX_BYTES ? at : MRN_LOG_MAX_BYTES);
    }
    app_log_destroy(log);
}

static void the_number_of_counted_methods_is_bounded(void **state) {
    struct call_stats *stats = call_stats_create();
    char name[400];
    (void)state;
    for (uint64_t i = 0; i < CALL_STATS_METHODS_MAX + 10; i++) {
        uint64_t ids = i * CALL_STATS_BUCKETS + CALL_STATS_BUCKETS - 1; /* all in one bucket */
        snprintf(name, sizeof name, "%0300llu", (unsigned long long)i);
        assert_null(call_stats_find(stats, ids));
        struct method_stats *added = call_stats_add(stats, ids, name);
        if (i >= CALL_STATS_METHODS_MAX) {
            assert_string_equal(added->name, "other");
            continue;
        }
        assert_ptr_equal(call_stats_find(stats, ids), added);
        assert_string_not_equal(added->name, added[-1].name); /* although both are truncated */
    }
    assert_int_equal(call_stats_count(stats), CALL_STATS_FIRST_METHOD + CALL_STATS_METHODS_MAX);
    free(stats);
}

static void text_is_escaped_for_terminals(void **state) {
    static const char *const CASES[][2] = {
        {"plain \xc3\xa9 \xf0\x9f\x98\x80", "plain \xc3\xa9 \xf0\x9f\x98\x80"},
        {"\x1b[2J\a\x7f\r\n\t", "\\x1b[2J\\x07\\x7f\\r\\n\\t"},
        {"\xc2\x80\xc2\x9f\xc2\xa0", "\\u0080\\u009f\xc2\xa0"},
        {"\xe2\x80\xae\xe2\x80\xac\xe2\x81\xa6\xe2\x81\xa9", "\\u202e\\u202c\\u2066\\u2069"},
        {"\xe2\x80\x8f\xd8\x9c\xe2\x80\xa8", "\\u200f\\u061c\\u2028"},
        {"\x9b\xc0\x80\xed\xa0\x80\xe2\x82", "\\x9b\\xc0\\x80\\xed\\xa0\\x80\\xe2\\x82"}};
    const size_t count = sizeof CASES / sizeof CASES[0];
    char out[TEXT_VISIBLE_MAX(32)];
    (void)state;
    for (size_t i = 0; i < count; i++) {
        assert_int_equal(text_visible(out, CASES[i][0], strlen(CASES[i][0])), strlen(CASES[i][1]));
        assert_string_equal(out, CASES[i][1]);
        assert_int_equal(utf8_is_valid(CASES[i][0], strlen(CASES[i][0])), i + 1 < count);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_reader_that_keeps_up_loses_nothing),
                                       cmocka_unit_test(the_newest_mebibyte_is_kept),
                                       cmocka_unit_test(a_reader_never_sees_a_torn_line),
                                       cmocka_unit_test(truncation_keeps_characters_whole),
                                       cmocka_unit_test(the_number_of_counted_methods_is_bounded),
                                       cmocka_unit_test(text_is_escaped_for_terminals)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
