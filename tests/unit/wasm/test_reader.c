/* Numbers, names and sections: what is right is read, what is wrong is never read beyond its end. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "wasm/reader.h"
#include "wasm/wasm.h"

static struct reader read_bytes(const uint8_t *bytes, size_t length_bytes) {
    return (struct reader){.at = bytes, .end = bytes + length_bytes};
}

static void numbers(void **state) {
    (void)state;
    static const struct {
        uint8_t bytes[10];
        uint32_t length_bytes, bits; /* 32: signed, 33: unsigned */
        int64_t value;
        bool wrong;
    } CASES[] = {
        {{0}, 1, 33, 0, false},
        {{0xff, 0xff, 0xff, 0xff, 0x0f}, 5, 33, UINT32_MAX, false},
        {{0x82, 0x80, 0x80, 0x80, 0x00}, 5, 33, 2, false},
        {{0xff, 0xff, 0xff, 0xff, 0x1f}, 5, 33, 0, true},
        {{0x82, 0x80, 0x80, 0x80, 0x80, 0x00}, 6, 33, 0, true},
        {{0x80}, 1, 33, 0, true},
        {{0x7f}, 1, 32, -1, false},
        {{0x80, 0x80, 0x80, 0x80, 0x78}, 5, 32, INT32_MIN, false},
        {{0x80, 0x80, 0x80, 0x80, 0x70}, 5, 32, 0, true},
        {{0xff, 0xff, 0xff, 0xff, 0x4f}, 5, 32, 0, true},
        {{0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x7f}, 10, 64, INT64_MIN, false},
        {{0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x7e}, 10, 64, 0, true},
        {{0xc0, 0xbb, 0x78}, 3, 64, -123456, false},
    };
    for (size_t i = 0; i < sizeof CASES / sizeof CASES[0]; i++) {
        struct reader reader = read_bytes(CASES[i].bytes, CASES[i].length_bytes);
        int64_t value = CASES[i].bits == 33   ? reader_u32(&reader)
                        : CASES[i].bits == 32 ? reader_s32(&reader)
                                              : reader_s64(&reader);
        assert_int_equal(value, CASES[i].value);
        assert_int_equal(reader.wrong != NULL, CASES[i].wrong);
        assert_ptr_equal(reader.at, reader.end);
    }
}

static void names(void **state) {
    (void)state;
    static const char *const RIGHT[] = {"", "call", "gr\xc3\xbc\xc3\x9f", "\xe2\x82\xac",
                                        "\xf0\x9f\x8d\xb5"};
    static const char *const WRONG[] = {"\x80",
                                        "\xc0\x80",
                                        "\xe0\x80\x80",
                                        "\xed\xa0\x80",
                                        "\xf4\x90\x80\x80",
                                        "\xf0\x80\x80\x80",
                                        "\xe2\x82",
                                        "\xff"};
    for (size_t i = 0; i < sizeof RIGHT / sizeof RIGHT[0] + sizeof WRONG / sizeof WRONG[0]; i++) {
        bool right = i < sizeof RIGHT / sizeof RIGHT[0];
        const char *text = right ? RIGHT[i] : WRONG[i - sizeof RIGHT / sizeof RIGHT[0]];
        uint8_t bytes[16] = {(uint8_t)strlen(text)};
        for (size_t at = 0; text[at] != '\0'; at++)
            bytes[1 + at] = (uint8_t)text[at];
        struct reader reader = read_bytes(bytes, strlen(text) + 1);
        uint32_t length_bytes;
        const uint8_t *name = reader_name(&reader, &length_bytes);
        assert_int_equal(name != NULL, right);
        assert_int_equal(length_bytes, right ? strlen(text) : 0);
    }
}

#define HEAD 0, 'a', 's', 'm', 1, 0, 0, 0
#define SCHEMA 0, 16, 13, 'm', 'a', 'r', 'o', 'o', 'n', '.', 's', 'c', 'h', 'e', 'm', 'a'

static void check_schema(const uint8_t *file, size_t file_bytes, const char *wrong) {
    uint8_t *copy = malloc(file_bytes); /* for ASan */
    size_t schema_bytes = 0;
    char error[WASM_ERROR_BYTES] = "";
    assert_non_null(copy);
    memcpy(copy, file, file_bytes);
    const void *schema = wasm_schema(copy, file_bytes, &schema_bytes, error);
    if (wrong == NULL) {
        assert_int_equal(schema_bytes, 2);
        assert_memory_equal(schema, "\x0a\x0b", 2);
    } else {
        assert_null(schema);
        assert_non_null(strstr(error, wrong));
    }
    free(copy);
}

static void schema(void **state) {
    (void)state;
    static const uint8_t RIGHT[] = {HEAD, 0, 2, 1, 'x', SCHEMA, 0x0a, 0x0b};
    static const uint8_t TWICE[] = {HEAD, SCHEMA, 0x0a, 0x0b, SCHEMA, 0x0a, 0x0b};
    check_schema(RIGHT, sizeof RIGHT, NULL);
    for (size_t i = 1; i < sizeof RIGHT; i++)
        check_schema(RIGHT, i,
                     i < 8               ? "does not begin"
                     : i == 8 || i == 12 ? "no section"
                                         : "too early");
    check_schema(TWICE, sizeof TWICE, "two sections");
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(numbers), cmocka_unit_test(names),
                                       cmocka_unit_test(schema)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
