/* Reads the flags that say how a file is written. */
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/decimal.h"
#include "ctl/ctl.h"
#include "ctl/import/import_reader.h"

/* `choices` reads "a, b or c". Sets *ret_choice to the value's position from 1, or to 0 without one. */
static bool choose(const char *flag, const char *value, const char *choices, int *ret_choice,
                   char ret_error[IMPORT_MESSAGE_BYTES]) {
    *ret_choice = 0;
    if (!value)
        return true;
    for (const char *at = choices; *at; at += strncmp(at, " or ", 4) ? strspn(at, ", ") : 4) {
        const size_t length = strcspn(at, ", ");
        ++*ret_choice;
        if (strlen(value) == length && !strncasecmp(value, at, length))
            return true;
        at += length;
    }
    snprintf(ret_error, IMPORT_MESSAGE_BYTES, "%s takes %s, not %.100s", flag, choices, value);
    return false;
}

static bool read_delimiter(const char *value, char *ret_delimiter) {
    *ret_delimiter = !strcmp(value, "tab") || !strcmp(value, "\\t") ? (char)'\t' : *value;
    return *ret_delimiter == '\t' || (value[1] == '\0' && !strchr("\"\r\n", *value));
}

bool import_rules_read(const struct ctl_options *options, struct import_rules *ret_rules,
                       char ret_error[IMPORT_MESSAGE_BYTES]) {
    const struct ctl_import_flags *flags = &options->import;
    int format, decimal, dates, empty, bytes, enums;
    const bool is_json =
        options->format && !strcmp(options->format, "json"); /* as `sql` calls it */
    if (!choose("--format", is_json ? "jsonl" : options->format,
                "csv, jsonl, tsv, postgres-csv or postgres-text", &format, ret_error) ||
        !choose("--decimal", flags->decimal, "point or comma", &decimal, ret_error) ||
        !choose("--date-order", flags->date_order, "dmy or mdy", &dates, ret_error) ||
        !choose("--bytes", flags->bytes, "base64, hex or escape", &bytes, ret_error) ||
        !choose("--enums", flags->enums, "names or numbers", &enums, ret_error) ||
        !choose("--quoted-empty", flags->quoted_empty, "text or unset", &empty, ret_error))
        return false;
    *ret_rules =
        (struct import_rules){.format = (enum import_format)format,
                              .encoding = flags->encoding,
                              .decimal = "\0.,"[decimal],
                              .times.form = (enum timestamp_form)dates,
                              .quoted_empty = (enum import_empty)empty,
                              .bytes = (enum import_bytes)bytes,
                              .enums = (enum import_enums)enums,
                              .zone_name = flags->time_zone,
                              .query = flags->query,
                              .columns = flags->columns,
                              .null = flags->null,
                              .ignore = flags->ignore,
                              .exponents = flags->exponents,
                              .verbatim = flags->verbatim,
                              .needs_all_fields = options->replace && !flags->reset_missing};
    ret_rules->verbatim |= import_is_exact(ret_rules);
    if (!flags->null && import_is_postgres(ret_rules))
        ret_rules->null = format == IMPORT_FORMAT_POSTGRES_TEXT ? "\\N" : "";
    if (flags->columns && (!options->format || flags->header_line))
        snprintf(ret_error, IMPORT_MESSAGE_BYTES,
                 "--columns is for a file without a header: it needs --format, and excludes "
                 "--header-line");
    else if (options->format && flags->quoted_empty && import_has_no_quotes(ret_rules->format))
        snprintf(ret_error, IMPORT_MESSAGE_BYTES,
                 "--quoted-empty does not apply to --format %s, which has no quotes",
                 options->format);
    else if (flags->reset_missing && !options->replace)
        snprintf(ret_error, IMPORT_MESSAGE_BYTES, "--reset-missing needs --replace");
    else if (flags->header_line && (!decimal_read(flags->header_line, &ret_rules->header_line) ||
                                    ret_rules->header_line == 0))
        snprintf(ret_error, IMPORT_MESSAGE_BYTES,
                 "--header-line takes the number of a line, from 1, not %.100s",
                 flags->header_line);
    else if (flags->delimiter && !read_delimiter(flags->delimiter, &ret_rules->delimiter))
        snprintf(ret_error, IMPORT_MESSAGE_BYTES,
                 "--delimiter takes one character or `tab`, not %.100s", flags->delimiter);
    else if (flags->time_zone && !timestamp_zone_read(flags->time_zone, &ret_rules->times.zone))
        snprintf(ret_error, IMPORT_MESSAGE_BYTES,
                 "--time-zone takes UTC, an offset such as +01:00, or a name from " TIMESTAMP_ZONES
                 " (package tzdata) such as Europe/Oslo, not %.100s",
                 flags->time_zone);
    else
        return true;
    return false;
}
