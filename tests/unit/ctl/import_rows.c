/* Reads standard input as `maroonctl import` does, and prints the rows as JSON lines. It needs no cluster.
 *
 *     import_rows TABLE [--FLAG VALUE]... */
#include "import_fixture.h"

#include "common/buffer.h"
#include "transcode/transcode.h"

static void on_row(void *user, const struct import_row *row) {
    const struct import_table *table = user;
    char *json = NULL;
    if (gateway_transcode_out(table->type, row->bytes, row->length_bytes, &json))
        abort();
    printf("%llu %s\n", (unsigned long long)row->line, json);
    free(json);
}

static void on_advice(void *user, const char *text) {
    (void)user;
    fprintf(stderr, "%s\n", text);
}

static void on_message(void *user, bool is_error, const char *text) {
    (void)user;
    fprintf(stderr, "%s: %s\n", is_error ? "error" : "note", text);
}

static void read_flag(const char *name, const char *value, struct ctl_options *options) {
    struct ctl_import_flags *flags = &options->import;
    const struct {
        const char *name, **value;
    } texts[] = {{"--query", &flags->query},         {"--format", &options->format},
                 {"--columns", &flags->columns},     {"--decimal", &flags->decimal},
                 {"--null", &flags->null},           {"--date-order", &flags->date_order},
                 {"--time-zone", &flags->time_zone}, {"--header-line", &flags->header_line}};
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        if (strcmp(name, texts[i].name) == 0) {
            *texts[i].value = value;
            return;
        }
    abort();
}

int main(int count, char **arguments) {
    static struct ctl_options options;
    char error[IMPORT_MESSAGE_BYTES], block[4096];
    struct import_rules rules;
    struct buffer input = {0};
    struct import_table table = import_fixture_table(0);
    for (uint32_t i = 1; strcmp(strrchr(table.type->name, '.') + 1, arguments[1]) != 0; i++)
        table = import_fixture_table(i);
    for (int i = 2; i + 1 < count; i += 2)
        read_flag(arguments[i], arguments[i + 1], &options);
    if (!import_rules_read(&options, &rules, error))
        abort();
    for (size_t got; (got = fread(block, 1, sizeof block, stdin)) > 0;)
        buffer_add(&input, block, got);

    const uint64_t errors =
        import_file_read(&table, &rules, buffer_text(&input), input.length_bytes,
                         &(struct import_sink){on_row, on_message, &table, on_advice});
    buffer_free(&input);
    return errors > 0;
}
