/* The two files of an application in C. */
#include <string.h>

#include "sdk/generator/plugin.h"

static void add_file(struct plugin_output *output, const char *base, const char *ending,
                     char *content) {
    char name[PLUGIN_NAME_BYTES];
    snprintf(name, sizeof name, "%.480s%s", base, ending);
    plugin_add_file(output, name, content);
}

void plugin_write_c(struct plugin_output *output) {
    struct plugin_report *report = output->report;
    char base[PLUGIN_NAME_BYTES], *header = NULL, *source = NULL;
    size_t header_bytes, source_bytes;
    snprintf(base, sizeof base, "%s", output->schema->file);
    char *slash = strrchr(base, '/'), *last = slash != NULL ? slash + 1 : base;
    char *extension = strrchr(last, '.');
    if (extension != NULL)
        *extension = '\0';
    if (strpbrk(last, "\"\n") != NULL || strstr(base, "*/") != NULL)
        plugin_diagnose(report, PLUGIN_ERROR, "",
                        "C code cannot refer to a file whose path contains a double quote, a "
                        "newline or `*/`; rename the file");
    struct plugin_text text = {.schema = output->schema,
                               .out = plugin_must(open_memstream(&header, &header_bytes)),
                               .functions = {.scope = PLUGIN_SCOPE_FILE, .report = report},
                               .report = report};
    plugin_header(&text, last);
    (void)plugin_must(fclose(text.out) == 0 ? header : NULL);
    text.out = plugin_must(open_memstream(&source, &source_bytes));
    plugin_main_source(&text, last, output->set, output->set_bytes);
    (void)plugin_must(fclose(text.out) == 0 ? source : NULL);
    plugin_names_end(&text.functions);
    add_file(output, base, ".h", header);
    add_file(output, base, "_main.c", source);
}
