/* Fuzzes the readers of `maroonctl import`. The first byte selects the flags and a header, and the rest
 * is the file, whose last byte also selects the format. Every row must be valid protobuf,
 * and every message safe on a terminal. */
#include "proto/utf8.h"
#include "tests/unit/ctl/import_fixture.h"
#include "transcode/transcode.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void on_row(void *user, const struct import_row *row) {
    const struct import_table *table = user;
    char error[TRANSCODE_TEXT_BYTES];
    uint8_t *checked = NULL;
    size_t length_bytes;
    if (row->line == 0 || row->length_bytes > table->row_max_bytes ||
        gateway_transcode_check(table->type, row->bytes, row->length_bytes, &checked, &length_bytes,
                                error))
        abort();
    free(checked);
}

static void on_message(void *user, bool is_error, const char *text) {
    (void)user, (void)is_error;
    if (!utf8_is_valid(text, strlen(text)) || strpbrk(text, "\x1b\r\n"))
        abort();
}

static void on_advice(void *user, const char *text) {
    (void)user;
    if (!utf8_is_valid(text, strlen(text)) || strpbrk(text, "\x1b\r"))
        abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static const char *const QUERIES[] = {
        NULL, NULL, "select * from file",
        "select line id, to_integer(id, 2, ',', '$') delta, to_real(id) weight, to_timestamp(id, "
        "'dmy', 'UTC', 2000) seen, "
        "to_timestamp(id, 'days-1900') name from file"};
    static const char *const HEADERS[] = {"",
                                          "id,seen\n1,",
                                          "id;unit_price;delta\r\n1;",
                                          "id,name,code,note,card,cash\n",
                                          "id\tstatus\tactive\tweight\tlimit\tshelf_life\n1\t",
                                          "id|sizes|counts|address|data\n1|",
                                          "{\"id\":1,",
                                          "\xff\xfe"};
    if (size == 0)
        return 0;
    const char *header = HEADERS[data[0] & 7];
    const size_t header_bytes = strlen(header);
    const struct import_rules rules = {
        .format = (enum import_format)(data[size - 1] % (IMPORT_FORMAT_POSTGRES_TEXT + 1)),
        .bytes = (enum import_bytes)(data[0] >> 3 & 3),
        .decimal = "\0.,"[data[0] >> 3 & 3],
        .times.form = data[0] & 32 ? TIMESTAMP_DMY : TIMESTAMP_ANY,
        .times.zone = {data[0] & 64 ? TIMESTAMP_ZONE_NAMED : TIMESTAMP_ZONE_UNKNOWN, 0, "CET"},
        .query = QUERIES[size % 4],
        .ignore = data[0] & 128 ? "3,x" : NULL,
        .exponents = data[0] & 128};
    struct import_table table = import_fixture_table(0);
    char *file = ctl_must(malloc(header_bytes + size));
    /* NOLINTNEXTLINE(bugprone-not-null-terminated-result): the text ends with the allocation */
    memcpy(file + 1, header, header_bytes);
    memcpy(file + 1 + header_bytes, data + 1, size - 1);
    (void)import_file_read(
        &table, &rules, file + 1, header_bytes + size - 1,
        &(struct import_sink){on_row, on_message, &table, size % 16 == 0 ? on_advice : NULL});
    free(file);
    return 0;
}
