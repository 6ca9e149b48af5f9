/* The readers of `maroonctl import`. Expected rows are written as JSON lines, which a gateway's
 * transcoder reads. */
#include <setjmp.h>
#include <stdarg.h>

#include "import_fixture.h"

#include <cmocka.h>

#define COUNT(array) (sizeof(array) / sizeof *(array))
#define CLEAN_ROWS                                                                         \
    "{\"id\":1,\"name\":\"tea; \\\"green\\\", é\",\"unitPrice\":4.5}\n{\"id\":2,\"name\":" \
    "\"two\\nlines\",\"unitPrice\":0.125}\n"

struct result {
    uint8_t rows[4096];
    size_t rows_bytes;
    char errors[32768], notes[4096];
    uint64_t error_count;
};

struct example {
    const char *file;
    const char *wanted; /* JSON lines, or a part of the error */
    struct ctl_import_flags flags;
    const char *format;
    uint32_t table;
    size_t file_bytes; /* 0: its length as a string */
};

static void on_row(void *user, const struct import_row *row) {
    struct result *result = user;
    assert_true(result->rows_bytes + row->length_bytes < sizeof result->rows);
    memcpy(result->rows + result->rows_bytes, row->bytes, row->length_bytes);
    result->rows_bytes += row->length_bytes + 1;
}

static void on_message(void *user, bool is_error, const char *text) {
    struct result *result = user;
    char *to = is_error ? result->errors : result->notes;
    snprintf(to + strlen(to), IMPORT_MESSAGE_BYTES + 1, "%s\n", text);
}

static void read_example(const struct example *example, struct result *result) {
    char error[IMPORT_MESSAGE_BYTES];
    const struct ctl_options options = {.import = example->flags, .format = example->format};
    const struct import_table table = import_fixture_table(example->table);
    struct import_rules rules;
    memset(result, 0, sizeof *result);
    assert_true(import_rules_read(&options, &rules, error));
    result->error_count =
        import_file_read(&table, &rules, example->file,
                         example->file_bytes ? example->file_bytes : strlen(example->file),
                         &(struct import_sink){on_row, on_message, result, NULL});
}

static void assert_rows(const struct example *examples, size_t count) {
    static struct result got, wanted;
    for (const struct example *example = examples; example < examples + count; example++) {
        read_example(example, &got);
        read_example(&(struct example){.file = example->wanted,
                                       .table = example->table,
                                       .flags.bytes = "base64"},
                     &wanted);
        if (got.error_count + wanted.error_count > 0 || wanted.rows_bytes == 0 ||
            got.rows_bytes != wanted.rows_bytes ||
            memcmp(got.rows, wanted.rows, got.rows_bytes) != 0)
            fail_msg("%s\nis not read as\n%s\n%s%s", example->file, example->wanted, got.errors,
                     wanted.errors);
    }
}

#define ROWS(text, json, ...) {.file = (text), .wanted = (json), __VA_ARGS__}
#define CLEAN(text, ...) ROWS(text, CLEAN_ROWS, __VA_ARGS__)
#define CELL(column, cell, json, ...) \
    ROWS("id," column "\n1," cell, "{\"id\":1,\"" column "\":" json "}", __VA_ARGS__)
#define BAD_CELL(column, cell, error, ...) ROWS("id," column "\n1," cell, error, __VA_ARGS__)

static void files_as_people_save_them(void **state) {
    static const struct example EXAMPLES[] = {
        CLEAN("id,name,unit_price\n1,\"tea; \"\"green\"\", é\",4.5\n2,\"two\nlines\",0.125\n", ),
        CLEAN("\xef\xbb\xbfid,name,unit_price\r\n1,\"tea; \"\"green\"\", é\",4.5\r\n"
              "2,\"two\r\nlines\",0.125\r\n\x1a", ),
        CLEAN("id,name,unit_price\r1,\"tea; \"\"green\"\", é\",4.5\r2,\"two\nlines\",0.125", ),
        CLEAN(
            "sep=;\nid;name;unit_price\n1;\"tea; \"\"green\"\", é\";4.5\n2;\"two\nlines\";.125", ),
        CLEAN("Name\t\t\nof \"2026\n\nUnit Price\t ID\tNAME\t\n\t\t\t\n"
              "4.50\t1\t\"tea; \"\"green\"\", é\"\t\n \n 0.125 \t+02\t\"two\nlines\"\n\n", ),
        CLEAN("id, name, unitPrice\n1, \"tea; \"\"green\"\", é\", 4.5\n2, \"two\nlines\", 0.125", ),
        CLEAN("\"id\",\"name\",\"unit_price\",\"delta\"\n\"1\",\"tea; \"\"green\"\", "
              "é\",\"4.5\",\"\"\n"
              "\"\",\"\",\"\",\"\"\n\"2\",\"two\nlines\",\"0.125\",\"\"\n", ),
        CLEAN("id;name;unit_price\n1;\"tea; \"\"green\"\", \xe9\";4,5\n2;\"two\nlines\";0,125",
              .flags = {.encoding = "windows-1252", .decimal = "comma"}),
        CLEAN(
            ",id,name,unit_price,x\n0,1,\"tea; \"\"green\"\", é\",4.5,a\n1,2,\"two\nlines\",.125,b",
            .flags.ignore = "1,X"),
        CLEAN("\xef\xbb\xbf\r\n" CLEAN_ROWS "\n \n", ),
        ROWS("\xff\xfei\0d\0\t\0n\0a\0m\0e\0\r\0\n\0001\0\t\0\xe9\0", "{\"id\":1,\"name\":\"é\"}",
             .file_bytes = 26),
        ROWS("Items, March 2026;;\nExported:;2026-03-04;\nid;name;code\n7;;", "{\"id\":7}", ),
        ROWS("Items, March 2026\nid,name\n7,", "{\"id\":7}", ),
        ROWS("id,nmae\n1,a\nid,name\n7,", "{\"id\":7}", .flags.header_line = "3"),
        ROWS("\0i\0d\0\n\0007", "{\"id\":7}", .file_bytes = 8),
        ROWS("name\n\"\"\n\n\" \"\nname\n",
             "{\"name\":\"\"}\n{\"name\":\" \"}\n{\"name\":\"name\"}", .table = 1),
    };
    (void)state;
    assert_rows(EXAMPLES, COUNT(EXAMPLES));
}

static void cells_have_their_values(void **state) {
    static const struct example EXAMPLES[] = {
        ROWS("id\n'18446744073709551615\n42.00",
             "{\"id\":\"18446744073709551615\"}\n{\"id\":42}", ),
        ROWS("id\n1.2E+17", "{\"id\":\"120000000000000000\"}", .flags.exponents = true),
        ROWS("id\n\"1,234,567\"\n1 000", "{\"id\":1234567}\n{\"id\":1000}",
             .flags.decimal = "point"),
        ROWS("id\n1.000", "{\"id\":1000}", .flags.decimal = "comma"),
        CELL("unit_price", "1.234", "1.234", ),
        CELL("unit_price", "\"-1.234,5\"", "-1234.5", .flags.decimal = "comma"),
        CELL("unit_price", "'-Infinity", "\"-Infinity\"", ),
        CELL("unit_price", "-0", "-0.0", ),
        CELL("unit_price", "5e-324", "5e-324", ),
        CELL("weight", "0.1", "0.1", ),
        CELL("weight", "nan", "\"NaN\"", ),
        CELL("delta", "0", "0", ),
        CELL("delta", "−2147483648", "-2147483648", ),
        CELL("delta", "", "null", ),
        CELL("delta", "NULL", "null", .flags.null = "NULL"),
        CELL("code", "", "null", ),
        CELL("code", "\"\"", "\"\"", ),
        CELL("code", "\"\"", "null", .flags.quoted_empty = "unset"),
        CELL("note", "\"\"", "\"\"", ),
        CELL("note", "hi", "\"hi\"", ),
        CELL("limit", "-5", "\"-5\"", ),
        CELL("name", " a ", "\" a \"", ),
        CELL("name", "'=1+1", "\"=1+1\"", ),
        CELL("name", "''007", "\"'007\"", ),
        CELL("name", "'t Hooft", "\"'t Hooft\"", ),
        CELL("name", "'007", "\"'007\"", .flags.verbatim = true),
        CELL("name", "'1.2E+17", "\"1.2E+17\"", ),
        CELL("name", "\"a\r\nb\"", "\"a\\r\\nb\"", ),
        CELL("name", "'#N/A", "\"#N/A\"", ),
        CELL("name", "#N/A", "\"#N/A\"", .flags.verbatim = true),
        CELL("name", "#N/A", "null", .flags.null = "#N/A"),
        CELL("name", "#1", "\"#1\"", ),
        CELL("active", "TRUE", "true", ),
        CELL("status", "Paid", "\"STATUS_PAID\"", ),
        CELL("status", "7", "7", ),
        CELL("data", "'+/8=", "\"+/8=\"", ),
        CELL("address", "{}", "{}", ),
        CELL("address", "\"{\"\"city\"\":\"\"Oslo\"\"}\"", "{\"city\":\"Oslo\"}", ),
        CELL("sizes", "\"[1,-2]\"", "[1,-2]", ),
        CELL("counts", "\"{\"\"b\"\":1,\"\"a\"\":2}\"", "{\"a\":2,\"b\":1}", ),
        CELL("cash", "0", "0", ),
        CELL("shelf_life", "'-1.5s", "\"-1.5s\"", ),
        CELL("seen", "1970-01-01T00:00:00Z", "\"1970-01-01T00:00:00Z\"", ),
        CELL("seen", "2026-03-04 10:30:00.25+01", "\"2026-03-04T09:30:00.250Z\"", ),
        CELL("seen", "03/04/2026", "\"2026-04-03T00:00:00Z\"",
             .flags = {.date_order = "dmy", .time_zone = "UTC"}),
        CELL("seen", "3/4/2026 12:05 AM", "\"2026-03-04T05:05:00Z\"",
             .flags = {.date_order = "mdy", .time_zone = "-05:00"}),
        CELL("seen", "\"Jul 4, 2026 12:00\"", "\"2026-07-04T10:00:00Z\"",
             .flags.time_zone = "Europe/Oslo"),
    };
    (void)state;
    assert_rows(EXAMPLES, COUNT(EXAMPLES));
}

static void files_of_other_programs(void **state) {
    static const struct example EXAMPLES[] = {
        ROWS("id\tname\n1\t\"a\n2\t'007\\n\"\n",
             "{\"id\":1,\"name\":\"\\\"a\"}\n{\"id\":2,\"name\":\"'007\\\\n\\\"\"}",
             .format = "tsv"),
        ROWS("id\tname\n1\t12\" C:\\Users\n", "{\"id\":1,\"name\":\"12\\\" C:\\\\Users\"}", ),
        ROWS("1\t\\N\t\t\\\\N\\t\\101\\x42\\\n.\n\\.\n",
             "{\"id\":1,\"note\":\"\",\"name\":\"\\\\N\\tAB\\n.\"}", .format = "postgres-text",
             .flags.columns = "id,code,note,name"),
        ROWS("name\n\n \na,b\n", "{\"name\":\"\"}\n{\"name\":\" \"}\n{\"name\":\"a,b\"}",
             .format = "postgres-text", .table = 1),
        ROWS("id,name,code,note,card\n1,\"\"\",\",NULL,\"NULL\",\n",
             "{\"id\":1,\"name\":\"\\\",\",\"note\":\"NULL\",\"card\":\"\"}",
             .format = "postgres-csv", .flags.null = "NULL"),
        ROWS("id,data\n1,cafe\n2,AQ==",
             "{\"id\":1,\"data\":\"cafe\"}\n{\"id\":2,\"data\":\"AQ==\"}", ),
        CELL("data", "'cafe", "\"cafe\"", ),
        ROWS("{\"id\":1,\"data\":\"cafe\"}\n{\"id\":2,\"data\":\"AQ==\"}",
             "{\"id\":1,\"data\":\"cafe\"}\n{\"id\":2,\"data\":\"AQ==\"}", ),
        CELL("data", "0xCA-FE", "\"yv4=\"", .flags.bytes = "hex"),
        CELL("data", "\\xcafe", "\"yv4=\"", ),
        CELL("active", "t", "true", ),
        CELL("status", "On-hold", "2", ),
        CELL("status", "15", "3", .flags.enums = "names"),
        CELL("status", "15", "15", .flags.enums = "numbers"),
        CELL("sizes", "\"{1,-2}\"", "[1,-2]", ),
        CELL("shelf_life", "-1 days +02:00:00.5", "\"-79199.5s\"", ),
        CELL("shelf_life", "+0-0 -1 +2:00:00.5", "\"-79199.5s\"", ),
        CELL("seen", "1890-01-01 00:53:28+00:53:28", "\"1890-01-01T00:00:00Z\"", ),
        ROWS("{\"id\":1,\"unitPrice\":2,\"x\":3,\"code\":\"-\",\"data\":\"cafe\",\"status\":\"7\","
             "\"seen\":\"3.4.2026\"}",
             "{\"id\":1,\"data\":\"yv4=\",\"status\":7,\"seen\":\"2026-04-03T00:00:00Z\"}",
             .flags = {.ignore = "unit_price,x",
                       .null = "-",
                       .bytes = "hex",
                       .date_order = "dmy",
                       .time_zone = "UTC"}),
        ROWS("id,delta,delta %\n1,2,3", "{\"id\":1,\"delta\":2}", .flags.ignore = "delta %"),
    };
    (void)state;
    assert_rows(EXAMPLES, COUNT(EXAMPLES));
}

static void nothing_is_misread(void **state) {
    static const struct example EXAMPLES[] = {
        ROWS("id\tname\n1\t\"a\n2\tb\n3\tc\"\n", "--format tsv", ),
        ROWS("id|name\n1|\"a\n2|b\"\n", "line 2: double quotes join", ),
        ROWS("id\tname\n1\t\"Heroes\"\n", "line 2, column 2 (\"name\")", ),
        ROWS("id\tname\n1\ta\\tb\n", "--format postgres-text", ),
        ROWS("id\tactive\tcode\n1\tt\t\n", "if PostgreSQL wrote", ),
        ROWS("id,name,active\n1,'007,f\n", "if PostgreSQL wrote", ),
        ROWS("id\n1\n\n2\n", "line 3, column 1", .format = "postgres-csv"),
        ROWS("id\n1\n\\.\n2\n", "more text follows", .format = "postgres-text"),
        ROWS("id,name\n", "remove --columns", .format = "csv", .flags.columns = "id,name"),
        BAD_CELL("name", "\\N", "--null", ),
        BAD_CELL("name", "\"NULL\"", "is in quotes", .flags.null = "NULL"),
        BAD_CELL("status", "paid+", "is not one of", ),
        BAD_CELL("status", "-paid", "is not one of", ),
        BAD_CELL("status", "1-5", "is not one of", ),
        BAD_CELL("status", "15", "--enums", ),
        BAD_CELL("data", "cafe\n2,none", "line 2, column 2 (\"data\"): \"cafe\" could be hex", ),
        BAD_CELL("data", "123e4567-e89b-12d3-a456-426614174000", "--bytes hex", ),
        BAD_CELL("data", "text", "--bytes", .format = "postgres-csv"),
        BAD_CELL("sizes", "{NULL}", "array_remove", ),
        BAD_CELL("sizes", "{{1}}", "one dimension", ),
        BAD_CELL("shelf_life", "1 mon", "length varies", ),
        BAD_CELL("shelf_life", "1:30", "is not a duration", ),
        BAD_CELL("seen", "0044-03-15 00:00:00+00 BC", "outside the years", ),
        BAD_CELL("active", "1", "no column \"activ\"", .flags.ignore = "activ"),
        ROWS("{\"id\":1,\"active\":true}", "correct --ignore-columns", .flags.ignore = "2"),
        ROWS("{\"id\":1,\"data\":\"\"}\n{\"id\":2,\"data\":\"1c291ca3\"}\n{\"id\":3,\"data\":"
             "\"none\"}",
             "line 2: field data: \"1c291ca3\" could be hex", ),
        ROWS("{\"id\":1,\"data\":\"0123456789abcdef\"}", "--bytes hex", ),
        ROWS("{\"id\":1}", "--decimal comma does not apply", .flags.decimal = "comma"),
        ROWS("Title\nid;name;unit_price\n1;\"a\nb\";1\n\n2;c;4,5",
             "line 6, column 3 (\"unit_price\"): \"4,5\" has a decimal comma or a thousands "
             "separator; pass --decimal point", ),
        ROWS("id;unit_price\n1;1.234\n2;7", "line 2, column 2 (\"unit_price\"): in \"1.234\"", ),
        ROWS("id\n1.000", "--decimal comma", ),
        ROWS("id\n1 000", "--decimal comma", ),
        ROWS("id\n1.2E+17", "--exponents", ),
        ROWS("{\"id\":1.2E+17}", "line 1, column id: \"1.2E+17\" has an exponent", ),
        ROWS("id\n18446744073709551616", "is not a whole number from 0 to", ),
        ROWS("id\n1.5", "is not a whole number", ),
        BAD_CELL("unit_price", "\"4,5\"", "under --decimal point", .flags.decimal = "point"),
        BAD_CELL("unit_price", "\"0,125\"", "under --decimal point", .flags.decimal = "point"),
        BAD_CELL("unit_price", "4.5", "under --decimal comma", .flags.decimal = "comma"),
        BAD_CELL("unit_price", "$4", "is not a number", ),
        BAD_CELL("unit_price", "0x10", "is not a number", ),
        BAD_CELL("unit_price", "4,5", "line 2: the row has 3 cells, and the header has 2", ),
        BAD_CELL("weight", "1e39", "outside the range of a float", ),
        BAD_CELL("weight", "1e-60", "outside the range of a float", ),
        BAD_CELL("name", "1.23457E+17", "--exponents", ),
        BAD_CELL("name", "caf\xe9", "column 2 (\"name\"): \"caf\\xe9\" is not UTF-8; name", ),
        BAD_CELL("name", "5\" nail", "line 2, column 2: a double quote is out of place", ),
        BAD_CELL("name", "\"open\n2,b\n", "line 2, column 2: the cell's opening quote", ),
        BAD_CELL("code", "123456789", "line 2, column 2 (\"code\"): \"123456789\" does not fit", ),
        BAD_CELL("active", "2", "is not true, false", ),
        BAD_CELL("status", "\x1b[2J", "\"\\x1b[2J\" is not one of STATUS_OPEN, STATUS_PAID", ),
        BAD_CELL("sizes", "1;2", "is not JSON", ),
        BAD_CELL("data", "*", "base64", ),
        BAD_CELL("seen", "03/04/2026", "--date-order dmy", ),
        BAD_CELL("seen", "03/04/26", "no year of four digits", .flags.date_order = "dmy"),
        BAD_CELL("seen", "2026-03-04 09:30", "--time-zone", ),
        BAD_CELL("seen", "2026-02-30T00:00:00Z", "is not a valid date", ),
        BAD_CELL("seen", "2026-03-04 09:30 EST", "is not a valid date", .flags.time_zone = "UTC"),
        BAD_CELL("seen", "46085", "number for a date", ),
        BAD_CELL("seen", "13.04.2026", "has the day first", .flags.date_order = "mdy"),
        BAD_CELL("seen", "4/13/2026", "has the month first", ),
        BAD_CELL("name", "#REF!", "error value", ),
        BAD_CELL("delta", "#DIV/0!", "error value", .flags.verbatim = true),
        ROWS("id,nmae\n1,a\nid,name\n2,b", "line 1: \"id,nmae\" could be data", ),
        ROWS("Title\n1;a\nid,name\n2,b", "line 2: \"1;a\" could be data", ),
        ROWS("1, a\nid,name\n2,b", "pass --header-line 2", ),
        ROWS("di\n1\nid\n2", "line 2: \"1\" could be data", ),
        ROWS("nmae\na\nname\nb", "could be data", .table = 1),
        ROWS("id\n1", "line 2: this is not a header", .flags.header_line = "2"),
        BAD_CELL("seen", "2026-03-29 02:30", "does not exist", .flags.time_zone = "Europe/Oslo"),
        BAD_CELL("seen", "2026-10-25 02:30", "occurred twice", .flags.time_zone = "Europe/Oslo"),
        ROWS("\"id\",\"code\"\n\"1\",\"\"", "--quoted-empty", ),
        ROWS("id,cash,card\n1,0,x", "members of the same oneof", ),
        ROWS("id,name\n,x", "part of the table's key", ),
        ROWS("id,name\n1", "the row has 1 cell", ),
        ROWS("id,name\n1,a\nID,Name\n", "line 3: the header is repeated", ),
        ROWS("name,id\na,1\n\xef\xbb\xbfname,id\n", "line 3: the header is repeated", ),
        ROWS("id,nmae\n1,x", "line 1, column 2 (\"nmae\"): the table has no such field", ),
        ROWS("id,name,Name\n", "column 2 has the same field", ),
        ROWS("id,\n1,x", "--ignore-columns 2", ),
        ROWS("name\nx", "no column for the key field id", ),
        ROWS("1,tea\n2,rice", "is a header", ),
        ROWS("id\n1\n2\n01", "line 4: duplicate key: line 2 also has id 1", ),
        ROWS("id,code\n1,a\n2,\n3,\n4,a", "line 5: line 2 has the same code, and the index", ),
        ROWS("{\"id\":1}\n{\"name\":\"x\"}", "line 2: the key field id is missing", ),
        ROWS("{\"id\":1,\"other\":2}", "other", ),
        ROWS("{\"id\":1}\n{\"id\":", "line 2: each line must be one JSON object", ),
        ROWS("[{\"id\":1}]", "JSON array", ),
        ROWS("\xff\xfei\0d\0\n\0\0\xd8", "line 2: the text is not valid UTF-16LE",
             .file_bytes = 10),
        ROWS("id\n1", "is unknown", .flags.encoding = "no-such"),
        ROWS("PK\3\4", "workbook", ),
        ROWS(" \n", "empty", ),
    };
    static struct result got;
    (void)state;
    for (const struct example *example = EXAMPLES; example < EXAMPLES + COUNT(EXAMPLES);
         example++) {
        read_example(example, &got);
        if (got.error_count != 1 || !strstr(got.errors, example->wanted))
            fail_msg("%s\nwanted: %s\ngot: %s", example->file, example->wanted, got.errors);
    }
}

static void limits_hold_and_errors_are_counted(void **state) {
    static struct result got;
    static char file[8192];
    (void)state;
    snprintf(file, sizeof file, "id,name\n1,x%01994d", 0); /* 2,000 bytes as protobuf */
    read_example(&(struct example){.file = file}, &got);
    assert_int_equal(got.rows_bytes, 2001);
    snprintf(file, sizeof file, "id,name\n1,x%01995d", 0);
    read_example(&(struct example){.file = file}, &got);
    assert_non_null(strstr(got.errors, "max-transaction-bytes"));

    size_t at = (size_t)snprintf(file, sizeof file, "id,active\n");
    for (int i = 0; i < 300; i++)
        at += (size_t)snprintf(file + at, sizeof file - at, "%d,%s\n", i % 250, i < 9 ? "?" : "1");
    read_example(&(struct example){.file = file}, &got);
    assert_int_equal(got.error_count, 9 + 41);
    assert_null(strstr(got.errors, "line 5,"));
    assert_non_null(strstr(got.errors, "line 261: duplicate key: line 11 also"));
    assert_non_null(strstr(got.notes, "errors that are not shown: 30"));

    read_example(&(struct example){.file = "id,name\n1,=A1&B1\n2,'=1"}, &got);
    assert_non_null(strstr(got.notes, "imported as text with their \"=\": 1"));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(files_as_people_save_them), cmocka_unit_test(cells_have_their_values),
        cmocka_unit_test(files_of_other_programs), cmocka_unit_test(nothing_is_misread),
        cmocka_unit_test(limits_hold_and_errors_are_counted)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
