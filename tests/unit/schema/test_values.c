/* The helpers of maroon/values.h on generated structs, and what the node's codec makes of their results. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/schema/values_node.h"
#include "values.h"
#include <maroon/cookie.h>

enum mrn_code values_echo(const struct values_all *request, struct values_all *response) {
    *response = *request;
    return MRN_CODE_OK;
}

/* Encodes and decodes a message, as the node does between two calls. */
static struct values_all through_codec(const struct values_all *from) {
    struct values_all decoded = {0};
    values_node_recode(from, &decoded);
    return decoded;
}

static void strings_are_copied_and_compared(void **state) {
    (void)state;
    char local[] = "tea";
    struct values_all all = {.text = mrn_string(local), .data = mrn_bytes(local, sizeof local)};
    local[0] = 's';
    all = through_codec(&all);
    assert_true(mrn_equal(all.text, "tea"));
    assert_true(mrn_equal(all.data, MRN_STRING("tea\0")));
    assert_true(mrn_compare(all.text, all.data) < 0);
    assert_true(mrn_compare("\xc3\xa9", all.text) > 0);
    assert_string_equal(mrn_text(mrn_string_n(all.text.data, 2)), "te");
    assert_string_equal(mrn_text((struct mrn_string){0}), "");
    assert_true(mrn_equal((struct mrn_string){0}, mrn_string(NULL)));
}

static jmp_buf stopped;

void mrn_call_stop(uint32_t code, const char *message) {
    assert_int_equal(code,
                     strstr(message, "cookie") ? MRN_CODE_INTERNAL : MRN_CODE_INVALID_ARGUMENT);
    longjmp(stopped, 1);
}

static void text_with_a_zero_stops_the_call(void **state) {
    (void)state;
    if (setjmp(stopped) == 0)
        fail_msg("accepted as %s", mrn_text(MRN_STRING("a@x.org\0junk")));
}

static void a_cookie_value_adds_no_attributes(void **state) {
    (void)state;
    assert_string_equal(mrn_cookie_format("a", "é; Domain=x%\n").data,
                        "a=%C3%A9%3B%20Domain=x%25%0A; Path=/; SameSite=Lax; Secure; HttpOnly");
    assert_true(mrn_equal(mrn_cookie_decode("%C3%a9%3B%25%zz%4"), "é;%%zz%4"));
    const struct mrn_string deletion = mrn_cookie_format(
        "a", "", .max_age_s = MRN_COOKIE_DELETE, .path = "/b", .domain = "c.example",
        .same_site = MRN_SAME_SITE_STRICT, .allow_http = true, .allow_scripts = true);
    assert_string_equal(deletion.data, "a=; Max-Age=0; Domain=c.example; Path=/b; SameSite=Strict");
    if (setjmp(stopped) == 0)
        fail_msg("accepted as %s", mrn_cookie_format("a=b", "").data);
    if (setjmp(stopped) == 0)
        fail_msg("accepted as %s", mrn_cookie_format("a", "", .path = "/; Domain=x").data);
}

static void formatted_strings_have_any_length(void **state) {
    (void)state;
    for (int width = 120; width < 140; width++) {
        char expected[200];
        snprintf(expected, sizeof expected, "%*d%s", width, 7, "!");
        struct mrn_string made = mrn_format("%*d%s", width, 7, "!");
        assert_int_equal(made.length_bytes, width + 1);
        assert_string_equal(made.data, expected);
    }
}

static void lists_grow_geometrically(void **state) {
    (void)state;
    struct values_all all = {0};
    values_node_allocations = 0;
    for (int64_t i = 0; i < 1000; i++)
        mrn_append(&all.numbers, -i);
    assert_int_equal(values_node_allocations, 10);
    mrn_append(&all.colors, VALUES_COLOR_RED);
    mrn_append(&all.words, MRN_STRING("a"));
    mrn_append(&all.items, (struct values_item){.name = MRN_STRING("tea"), .price = 2.5});
    mrn_append_new(&all.items)->price = 1;
    all = through_codec(&all);
    mrn_append(&all.numbers, all.numbers.items[999] - 1);
    assert_int_equal(all.numbers.count, 1001);
    for (int64_t i = 0; i <= 1000; i++)
        assert_int_equal(all.numbers.items[i], -i);
    assert_int_equal(all.colors.items[0], VALUES_COLOR_RED);
    assert_true(mrn_equal(all.words.items[0], "a"));
    assert_true(all.items.items[0].price > all.items.items[1].price);
    assert_int_equal(all.items.items[1].name.length_bytes, 0);
}

static void assigned_elements_have_no_capacity(void **state) {
    (void)state;
    struct mrn_list_int64 list = {0};
    int64_t own[2] = {5, 6};
    for (int64_t i = 0; i < 5; i++)
        mrn_append(&list, i);
    list.items = own;
    list.count = 1;
    mrn_append(&list, 7);
    assert_int_equal(own[1], 6);
    assert_int_equal(list.items[0], 5);
    assert_int_equal(list.items[1], 7);
}

/* Inserts the keys in their given order, and expects the order of the codec. */
#define CHECK_ORDER(map, type, ...)                                             \
    do {                                                                        \
        const type keys[] = {__VA_ARGS__};                                      \
        struct values_all made = {0};                                           \
        for (size_t i = 0; i < MRN_COUNT(keys); i++)                            \
            (void)mrn_map_put(&made.map, keys[i]);                              \
        struct values_all sorted = through_codec(&made);                        \
        assert_int_equal(sorted.map.count, MRN_COUNT(keys));                    \
        for (size_t i = 0; i < MRN_COUNT(keys); i++)                            \
            assert_ptr_equal(mrn_map_get(&made.map, sorted.map.entries[i].key), \
                             &made.map.entries[i].value);                       \
    } while (0)

static void maps_sort_as_the_node_does(void **state) {
    (void)state;
    CHECK_ORDER(by_int32, int32_t, 1, INT32_MIN, 0, INT32_MAX, -1, 256);
    CHECK_ORDER(by_int64, int64_t, 1, INT64_MIN, 0, INT64_MAX, -1, INT64_C(1) << 32);
    CHECK_ORDER(by_uint32, uint32_t, UINT32_MAX, 0, 256, 1);
    CHECK_ORDER(by_uint64, uint64_t, UINT64_MAX, 0, UINT64_C(1) << 32, 1);
    CHECK_ORDER(by_bool, bool, true, false);
    CHECK_ORDER(counts, struct mrn_string, {"b", 1}, {"\xc3\xa9", 2}, {NULL, 0}, {"a\0", 2},
                {"a", 1});
}

static void maps_are_set_and_deleted(void **state) {
    (void)state;
    struct values_all all = {0};
    char key[] = "a";
    assert_null(mrn_map_get(&all.counts, key));
    *mrn_map_put(&all.counts, key) += 2;
    key[0] = 'b';
    mrn_map_set(&all.counts, key, 5);
    *mrn_map_put(&all.counts, MRN_STRING("a")) += 1;
    mrn_map_put(&all.by_uint32, 9)->name = MRN_STRING("nine");
    mrn_map_put(&all.by_bool, true)->name = MRN_STRING("yes");
    const struct values_all request = through_codec(&all);
    assert_true(mrn_equal(mrn_map_get(&request.by_uint32, 9)->name, "nine"));
    assert_true(mrn_equal(mrn_map_get(&request.by_bool, true)->name, "yes"));

    all = request;
    assert_true(mrn_map_delete(&all.counts, "a"));
    assert_false(mrn_map_delete(&all.counts, "a"));
    mrn_map_set(&all.counts, "b", 6);
    assert_int_equal(all.counts.count, 1);
    assert_int_equal(*mrn_map_get(&all.counts, "b"), 6);
    assert_int_equal(*mrn_map_get(&request.counts, "a"), 3);
    assert_int_equal(*mrn_map_get(&request.counts, "b"), 5);
}

static void recursive_messages_are_pointers(void **state) {
    (void)state;
    struct values_all all = {.has_node = true};
    struct values_node *node = &all.node;
    for (uint32_t i = 1; i <= 3; i++) {
        node = mrn_create(node, next);
        node->value = i;
    }
    all = through_codec(&all);
    assert_int_equal(all.node.next->next->next->value, 3);
    assert_false(all.node.next->next->next->has_next);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(strings_are_copied_and_compared),
                                       cmocka_unit_test(text_with_a_zero_stops_the_call),
                                       cmocka_unit_test(a_cookie_value_adds_no_attributes),
                                       cmocka_unit_test(formatted_strings_have_any_length),
                                       cmocka_unit_test(lists_grow_geometrically),
                                       cmocka_unit_test(assigned_elements_have_no_capacity),
                                       cmocka_unit_test(maps_sort_as_the_node_does),
                                       cmocka_unit_test(maps_are_set_and_deleted),
                                       cmocka_unit_test(recursive_messages_are_pointers)};
    values_node_open();
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    values_node_close();
    return failed;
}
